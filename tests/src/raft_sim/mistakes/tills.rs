//! The user's program: a till that books payments, as one group or as entities. The observer tells it which build it is.

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use raft_actor::consensus::GroupId;
use raft_actor::{ApplyContext, HostBuilder, RaftAdmin, RaftClient, RaftHost, StartError, StateMachine};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Entity, EntityHost, EntityOptions, entities, shard_of};
use serde::{Deserialize, Serialize};

use super::observer::observe;
use super::{Mistake, Plan};

/// How the memo of each payment begins. Its id follows. A till keeps only the last memo.
pub(super) const MEMO: &str = "secret-";

#[derive(Serialize, Deserialize)]
pub(super) struct Payment {
    id: u64,
    memo: String,
}

/// The result of a payment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Booking {
    pub(super) index: u64,
    pub(super) id: u64,
    pub(super) cents: u64,
}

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

        #[derive(Clone, Serialize, Deserialize)]
        pub(super) struct $name {
            price: u64,
            bookings: Vec<Booking>,
            memo: String,
            #[serde(skip)]
            is_constructed: bool,
            $($(#[$attribute])* $field: $type,)*
        }

        impl Default for $name {
            fn default() -> Self {
                let price = observe(|seen| if seen.runs_new_build_with(Mistake::Default) { 200 } else { 100 });
                Self { price, bookings: Vec::new(), memo: String::new(), is_constructed: true, $($field: $value,)* }
            }
        }

        impl StateMachine for $name {
            type Command = Payment;
            type Response = Booking;
            type Query = ();
            type Answer = Vec<Booking>;

            fn apply(&mut self, ctx: &mut ApplyContext<'_>, Payment { id, memo }: Payment) -> Booking {
                let fee = observe(|seen| if seen.runs_new_build_with(Mistake::Rule) { 5 } else { 1 });
                let flaw = observe(|seen| seen.take_flaw());
                if observe(|seen| seen.sends_message_with(flaw)) {
                    ctx.send::<$bell>("bell", Ring);
                }
                let cents = self.price - fee + flaw;
                let booking = Booking { index: ctx.index().get(), id, cents };
                self.bookings.push(booking);
                self.memo = memo;
                observe(|seen| seen.on_applied(&self.bookings, self.is_constructed));
                booking
            }

            fn query(&self, (): ()) -> Vec<Booking> {
                observe(|seen| seen.on_served(&self.bookings));
                self.bookings.clone()
            }
        }
    };
}

fn seven() -> u64 {
    7
}

till!(
    Till,
    Bell {
        #[serde(default = "seven")]
        removed: u64 = 7,
        drawer: u32 = 3
    }
);
till!(SafelyChangedTill, NewBell { drawer: Option<u32> = Some(3), #[serde(default = "seven")] added: u64 = 7 });
entities!(pub(super) Tills { till: Till, bell: Bell });
entities!(pub(super) SafelyChangedTills { till: SafelyChangedTill, bell: NewBell });

/// A client of any build. `None` stands for an error.
pub(super) trait TillClient {
    fn pay(&self, id: u64) -> LocalBoxFuture<'static, Option<Booking>>;
    fn bookings(&self, is_local: bool) -> LocalBoxFuture<'static, Option<Vec<Booking>>>;
}

struct Client<S, C>(C, std::marker::PhantomData<S>);

trait AnyTill: StateMachine<Command = Payment, Response = Booking, Query = (), Answer = Vec<Booking>> + Entity {}

impl AnyTill for Till {}
impl AnyTill for SafelyChangedTill {}

impl<S: AnyTill, C: RaftClient<S>> TillClient for Client<S, C> {
    fn pay(&self, id: u64) -> LocalBoxFuture<'static, Option<Booking>> {
        Box::pin(self.0.apply_once(Payment { id, memo: format!("{MEMO}{id:06}") }).map(Result::ok))
    }

    fn bookings(&self, is_local: bool) -> LocalBoxFuture<'static, Option<Vec<Booking>>> {
        Box::pin(if is_local { self.0.read_local(()) } else { self.0.read(()) }.map(Result::ok))
    }
}

/// A running process.
pub(super) struct Shop {
    pub(super) host: RaftHost,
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
        return Ok(Shop { host, clients, group_of: Box::new(move |_| Some(group)) });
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
    Ok(Shop { host: host.admin().host().clone(), clients, group_of })
}
