//! The user's program: a till that books payments, as one group or as entities. The observer tells it which build it is.

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use raft_actor::StartError;
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Entity, EntityAdmin, EntityHost, EntityOptions, entities, shard_of};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::observer::observe;
use super::{Mistake, Plan, chips, workers};
use crate::raft_sim::releases::entity_shops::INDEXES_PER_ENTRY;

/// How the memo of each payment begins. Its id follows. A till keeps only the last memo.
pub(super) const MEMO: &str = "secret-";

/// Only some payments put a receipt into the outbox, because each costs two more entries.
pub(super) fn has_receipt(id: u64) -> bool {
    id.is_multiple_of(5)
}

#[derive(actix::Message, Serialize, Deserialize)]
#[rtype(result = "Booking")]
pub(super) struct Payment {
    id: u64,
    memo: String,
}

/// Returns the index of the log entry that is applied. An entity's index also counts the messages within that entry.
fn entry_of(ctx: &ApplyContext<'_>) -> u64 {
    ctx.index().get() / if observe(|seen| seen.plan.has_entities) { INDEXES_PER_ENTRY } else { 1 }
}

/// The result of a payment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Booking {
    pub(super) index: u64,
    pub(super) id: u64,
    pub(super) cents: u64,
    /// Depends on the cents of this booking and of all earlier ones.
    check_number: u32,
}

#[derive(actix::Message, Serialize, Deserialize)]
#[rtype(result = "Vec<Booking>")]
pub(super) struct Bookings;

/// A message that only a member with a flaw sends.
#[derive(actix::Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(super) struct Ring;

macro_rules! till {
    ($name:ident, $bell:ident { $($(#[$attribute:meta])* $field:ident: $type:ty = $value:expr),* }) => {
        #[derive(Clone, Default, Serialize, Deserialize)]
        pub(super) struct $bell(u64);

        impl Update<Ring> for $bell {
            fn update(&mut self, _: Ring, _: &mut ApplyContext<'_>) {
                self.0 += 1;
            }
        }

        replicated_actor!($bell { commands { ring: Ring } });

        #[derive(Clone, Deserialize)]
        pub(super) struct $name {
            price: u64,
            #[serde(deserialize_with = "decode_bookings")]
            bookings: Vec<Booking>,
            memo: String,
            /// Together with `tokens`, these are the till's chips. A stored till has at most one of the two.
            #[serde(default, deserialize_with = "chips::decode_old_name", alias = "unwritten:chips")]
            chips: usize,
            #[serde(default, deserialize_with = "chips::decode_new_name", alias = "unwritten:tokens")]
            tokens: usize,
            #[serde(default)]
            receipts: Outbox<u64>,
            #[serde(skip)]
            is_constructed: bool,
            $($(#[$attribute])* $field: $type,)*
        }

        impl $name {
            fn all_chips(&self) -> usize {
                self.chips + self.tokens
            }
        }

        // The name of the chips depends on the build, which no attribute can express.
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, encoder: S) -> Result<S::Ok, S::Error> {
                let name_of_chips = chips::stored_name();
                let count = 3 + [$(stringify!($field)),*].len() + usize::from(name_of_chips.is_some()) + usize::from(has_workers());
                let mut fields = encoder.serialize_struct(stringify!($name), count)?;
                fields.serialize_field("price", &self.price)?;
                fields.serialize_field("bookings", &self.bookings)?;
                fields.serialize_field("memo", &self.memo)?;
                if let Some(name) = name_of_chips {
                    fields.serialize_field(name, &self.all_chips())?;
                    if self.all_chips() != self.bookings.len() {
                        observe(|seen| seen.on_loss_encoded(&self.memo, name, self.all_chips()));
                    }
                }
                if has_workers() {
                    fields.serialize_field("receipts", &self.receipts)?;
                } else {
                    fields.skip_field("receipts")?;
                }
                $(fields.serialize_field(stringify!($field), &self.$field)?;)*
                fields.end()
            }
        }

        impl Default for $name {
            fn default() -> Self {
                let price = observe(|seen| if seen.runs_new_build_with(Mistake::Default) { 200 } else { 100 });
                Self {
                    price,
                    bookings: Vec::new(),
                    memo: String::new(),
                    chips: 0,
                    tokens: 0,
                    receipts: Outbox::default(),
                    is_constructed: true,
                    $($field: $value,)*
                }
            }
        }

        impl Update<Payment> for $name {
            fn update(&mut self, Payment { id, memo }: Payment, ctx: &mut ApplyContext<'_>) -> Booking {
                let fee = observe(|seen| if seen.runs_new_build_with(Mistake::Rule) { 5 } else { 1 });
                let flaw = observe(|seen| seen.take_flaw());
                if observe(|seen| seen.sends_message_with(flaw)) {
                    ctx.send::<$bell>("bell", Ring);
                }
                let cents = self.price - fee + flaw;
                let earlier = self.bookings.last().map_or(0, |last| last.check_number);
                let check_number = earlier.wrapping_mul(31).wrapping_add(cents as u32);
                let booking = Booking { index: entry_of(ctx), id, cents, check_number };
                self.bookings.push(booking);
                self.memo = memo;
                self.chips += 1;
                if has_receipt(id) && has_workers() {
                    self.receipts.push(id, ctx).expect("a run has few payments");
                }
                observe(|seen| seen.on_applied(&self.bookings, self.is_constructed));
                observe(|seen| seen.on_chip_added(id, self.all_chips(), self.bookings.len()));
                booking
            }
        }

        impl Answer<Bookings> for $name {
            fn answer(&self, _: Bookings, _: &QueryContext) -> Vec<Booking> {
                observe(|seen| seen.on_served(&self.bookings));
                observe(|seen| seen.on_chips_served(self.all_chips(), self.bookings.len()));
                self.bookings.clone()
            }
        }

        replicated_actor!($name { commands { pay: Payment } queries { bookings: Bookings } outboxes { receipts: u64 } });
    };
}

fn decode_bookings<'de, D: Deserializer<'de>>(decoder: D) -> Result<Vec<Booking>, D::Error> {
    Vec::deserialize(decoder).inspect(|bookings| observe(|seen| seen.on_decoded(bookings)))
}

/// A run without workers hides the outbox from the library.
fn has_workers() -> bool {
    observe(|seen| seen.plan.has_workers)
}

fn seven() -> u64 {
    7
}

till!(Till, Bell { drawer: u32 = 3 });
till!(SafelyChangedTill, NewBell { drawer: Option<u32> = Some(3), #[serde(default = "seven")] added: u64 = 7 });
entities!(pub(super) Tills { till: Till, bell: Bell });
entities!(pub(super) SafelyChangedTills { till: SafelyChangedTill, bell: NewBell });

/// A client of any build. `None` stands for an error.
pub(super) trait TillClient {
    fn pay(&self, id: u64) -> LocalBoxFuture<'static, Option<Booking>>;
    fn bookings(&self, is_local: bool) -> LocalBoxFuture<'static, Option<Vec<Booking>>>;
    /// Runs a worker, and says why it has ended before its host.
    fn deliver_receipts(&self) -> LocalBoxFuture<'static, Option<String>>;
}

struct Client<S, C>(C, std::marker::PhantomData<S>);

trait AnyTill:
    HandlesCommand<Payment>
    + HandlesQuery<Bookings>
    + HandlesCommand<OutboxStep<u64>>
    + HandlesQuery<AskOutbox<u64>>
    + Entity
{
}

impl AnyTill for Till {}
impl AnyTill for SafelyChangedTill {}

impl<S: AnyTill, C: RaftClient<S>> TillClient for Client<S, C> {
    fn pay(&self, id: u64) -> LocalBoxFuture<'static, Option<Booking>> {
        Box::pin(self.0.call(Payment { id, memo: format!("{MEMO}{id:06}") }).map(Result::ok))
    }

    fn bookings(&self, is_local: bool) -> LocalBoxFuture<'static, Option<Vec<Booking>>> {
        Box::pin(if is_local { self.0.ask_local(Bookings) } else { self.0.ask(Bookings) }.map(Result::ok))
    }

    fn deliver_receipts(&self) -> LocalBoxFuture<'static, Option<String>> {
        let work = |receipt: Delivery<u64>| {
            observe(|seen| seen.delivered.insert(receipt.message));
            std::future::ready(Ok(()))
        };
        Box::pin(self.0.deliver_to(workers::options(), work).map(workers::early_end))
    }
}

/// A running process.
pub(super) struct Shop {
    pub(super) host: RaftHost,
    pub(super) entities: Option<EntityAdmin>,
    pub(super) clients: Vec<Box<dyn TillClient>>,
    group_of: Box<dyn Fn(u64) -> Option<GroupId>>,
}

impl Shop {
    /// Returns this host's member of a till's group, once that runs.
    pub(super) fn member(&self, till: u64) -> Option<RaftAdmin> {
        let group = (self.group_of)(till)?;
        self.host.admins().into_iter().find(|admin| admin.group() == group)
    }
}

pub(super) async fn start(builder: HostBuilder, plan: Plan, hosts: usize) -> Result<Rc<Shop>, StartError> {
    if observe(|seen| seen.runs_new_build_with(Mistake::None)) {
        start_as::<SafelyChangedTill>(builder, plan, hosts).await.map(Rc::new)
    } else {
        start_as::<Till>(builder, plan, hosts).await.map(Rc::new)
    }
}

async fn start_as<S: AnyTill>(builder: HostBuilder, plan: Plan, hosts: usize) -> Result<Shop, StartError> {
    if !plan.has_entities {
        let (host, raft) = builder.start_host_with(S::default()).await?;
        let group = raft.admin().group();
        let clients: Vec<Box<dyn TillClient>> = vec![Box::new(Client::<S, _>(raft, Default::default()))];
        return Ok(Shop { host, entities: None, clients, group_of: Box::new(move |_| Some(group)) });
    }
    let shards = plan.tills as u32;
    let host = EntityHost::<S::Types>::start(builder, EntityOptions::new(shards).replicas(hosts)).await?;
    let client = |shard| -> Box<dyn TillClient> {
        let key = (0_u32..).map(|key| key.to_string()).find(|key| shard_of(key, shards) == shard);
        Box::new(Client::<S, _>(host.entities().entity::<S>(key.unwrap_or_default()), Default::default()))
    };
    let clients = (0..shards).map(client).collect();
    let admin = host.admin().clone();
    let group_of = Box::new(move |till| Some(admin.shards().get(till as usize)?.group));
    Ok(Shop { host: host.admin().host().clone(), entities: Some(host.admin().clone()), clients, group_of })
}
