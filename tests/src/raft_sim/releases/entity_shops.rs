//! The shop as an entity. Each shard has one shop, which sends its sales to a journal in the next shard.
//!
//! One set of types stands for all builds, because each further set would take long to compile. So the handlers and the decoders ask
//! which build their node runs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::Message;
use futures_util::future::LocalBoxFuture;
use raft_actor::{HostBuilder, StartError};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityHost, shard_of};
use raft_simulator::Violation;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use super::call_error::CallError;
use super::checks::{Seen, observe};
use super::handler_runs::{CloneMark, Run, Work};
use super::ledger::{Ledger, Order, Sale};
use super::operator::{Launch, Operator, Signal};
use super::process::{Client, Process};
use super::shops::{Build, TIMER_DELAY};

/// An entry of a shard holds many calls, and each of them gets an index of its own.
pub(in crate::raft_sim) const INDEXES_PER_ENTRY: u64 = 256;

fn running_build() -> Build {
    observe(|seen| seen.running_build())
}

/// Returns the key of the shop and of the journal in this shard.
fn key_in(shard: usize) -> String {
    let shards = observe(|seen| seen.features.shops);
    let is_in_shard = |key: &String| shard_of(key, shards as u32) as usize == shard % shards;
    (0_u32..).map(|key| key.to_string()).find(is_in_shard).expect("each shard has keys")
}

fn report(work: Work, id: u64, ctx: &ApplyContext<'_>) -> u64 {
    let fee = running_build().fee();
    Run { work, id, fee }.report(&CloneMark::default(), ctx);
    fee
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Shop {
    #[serde(deserialize_with = "read_sales")]
    sales: Vec<Sale>,
    fired: Vec<Sale>,
    later: Timers<Expire>,
}

/// The build with the moved field cannot read the first shop. So it fails its trial in one shard, and passes it in the others.
fn read_sales<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Sale>, D::Error> {
    let sales = Vec::<Sale>::deserialize(from)?;
    let is_first_shop = sales.first().is_some_and(|sale| observe(|seen| seen.features.shop_of(sale.id)) == 0);
    if is_first_shop && running_build() == Build::Moved { Err(D::Error::missing_field("sales")) } else { Ok(sales) }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Sale")]
struct Buy(u64);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Expire(u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Ledger")]
struct Show;

impl Update<Buy> for Shop {
    fn update(&mut self, Buy(id): Buy, ctx: &mut ApplyContext<'_>) -> Sale {
        let sale = Sale { id, fee: report(Work::Call, id, ctx), position: self.sales.len(), ticket: None };
        self.sales.push(sale);
        self.later.set(Expire(id), TIMER_DELAY, ctx);
        let coupon = running_build().knows_coupons().then_some(id);
        let journal = key_in(observe(|seen| seen.features.shop_of(id)) + 1);
        ctx.send::<Journal>(
            journal,
            Enter { sale, sent_at: LogIndex::new(ctx.index().get() / INDEXES_PER_ENTRY), coupon },
        );
        sale
    }
}

impl Update<Expire> for Shop {
    fn update(&mut self, Expire(id): Expire, ctx: &mut ApplyContext<'_>) {
        self.fired.push(Sale { id, fee: report(Work::Timer, id, ctx), position: self.fired.len(), ticket: None });
    }
}

impl Answer<Show> for Shop {
    fn answer(&self, _: Show, _: &QueryContext) -> Ledger {
        Ledger::of_sales(self.sales.clone(), self.fired.clone())
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Journal {
    booked: Vec<Sale>,
}

/// Each build that knows coupons sends one with each sale.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
#[serde(remote = "Self")]
struct Enter {
    sale: Sale,
    sent_at: LogIndex,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    coupon: Option<u64>,
}

#[derive(Deserialize)]
struct EnterWithoutCoupon {
    sale: Sale,
    sent_at: LogIndex,
}

impl Serialize for Enter {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, to)
    }
}

impl<'de> Deserialize<'de> for Enter {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        if running_build().knows_coupons() {
            return Self::deserialize(from);
        }
        let EnterWithoutCoupon { sale, sent_at } = EnterWithoutCoupon::deserialize(from)?;
        observe(|seen| seen.messages.read_without_coupon.insert(sale.id));
        Ok(Self { sale, sent_at, coupon: None })
    }
}

impl Update<Enter> for Journal {
    fn update(&mut self, message: Enter, ctx: &mut ApplyContext<'_>) {
        let fee = report(Work::Booking, message.sale.id, ctx);
        observe(|seen| seen.on_message(&message, fee));
        self.booked.push(message.sale);
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<Sale>")]
struct Entries;

impl Answer<Entries> for Journal {
    fn answer(&self, _: Entries, _: &QueryContext) -> Vec<Sale> {
        self.booked.clone()
    }
}

replicated_actor!(Shop { commands { buy: Buy } queries { show: Show } timers { later } });
replicated_actor!(Journal { commands { enter: Enter } queries { entries: Entries } });
entities!(Market { shop: Shop, journal: Journal });

struct ShopClient {
    market: Entities<Market>,
    shop: String,
    journal: String,
}

impl Client for ShopClient {
    fn order(&self, order: Order) -> LocalBoxFuture<'_, Result<Sale, CallError>> {
        let key = order.has_key.then(|| order.id.to_string());
        Box::pin(async move { Ok(self.market.entity::<Shop>(self.shop.as_str()).once(key).call(Buy(order.id)).await?) })
    }

    /// Reads the journal first, so that the shop has all its sales.
    fn ledger(&self) -> LocalBoxFuture<'_, Option<Ledger>> {
        Box::pin(async move {
            let journal = self.market.entity::<Journal>(self.journal.as_str()).ask(Entries).await.ok()?;
            let ledger = self.market.entity::<Shop>(self.shop.as_str()).ask(Show).await.ok()?;
            Some(Ledger { journal: Some(journal), ..ledger })
        })
    }
}

pub(super) async fn start(builder: HostBuilder, build: Build) -> Result<Process, StartError> {
    let features = observe(|seen| seen.features);
    let options = EntityOptions::new(features.shops as u32).replicas(features.voters as usize);
    let host = EntityHost::<Market>::start(builder, options.rebuild_after(Duration::from_secs(3_600))).await?;
    let client = |shop| -> Box<dyn Client> {
        Box::new(ShopClient { market: host.entities().clone(), shop: key_in(shop), journal: key_in(shop + 1) })
    };
    let shops = (0..features.shops).map(client).collect();
    let entities = host.admin().clone();
    Ok(Process { build, host: entities.host().clone(), admin: entities.directory(), entities: Some(entities), shops })
}

/// What the journals have got. Each set has ids of orders.
#[derive(Default)]
pub(super) struct Messages {
    crossed_builds: BTreeSet<u64>,
    read_without_coupon: BTreeSet<u64>,
    /// The messages that have arrived with their coupon, although a build without coupons has read them before.
    waited: BTreeSet<u64>,
    /// The messages that have lost their coupon, with the index of the entry that has sent them.
    stripped: BTreeMap<u64, LogIndex>,
}

impl Seen {
    /// `fee`: that of the build which handles the message.
    fn on_message(&mut self, message: &Enter, fee: u64) {
        let Sale { id, fee: fee_of_sender, .. } = message.sale;
        let messages = &mut self.messages;
        if fee != fee_of_sender {
            messages.crossed_builds.insert(id);
        }
        if message.coupon.is_none() && fee_of_sender != Build::First.fee() {
            messages.stripped.insert(id, message.sent_at);
        } else if message.coupon.is_some() && messages.read_without_coupon.contains(&id) {
            messages.waited.insert(id);
        }
    }
}

impl Operator<'_> {
    /// Notes how far each shard has come under a build without coupons.
    pub(super) fn look_for_rollbacks(&mut self) {
        for process in self.machines.ids().into_iter().filter_map(|node| self.process(node)) {
            for shop in 0..self.features.shops {
                let Some(status) = process.member(shop).map(|member| member.status()) else { continue };
                let in_charge = status.builds.as_ref().and_then(|builds| builds.in_charge.as_ref());
                if in_charge.and_then(|name| Build::named(name)).is_some_and(|build| !build.knows_coupons()) {
                    observe(|seen| {
                        let through = &mut seen.shops[shop].without_coupons_through;
                        *through = status.last_applied.max(*through);
                    });
                }
            }
        }
    }

    /// A message may lose its coupon only if its sender has gone back to a build without coupons too. It would otherwise wait for ever.
    pub(super) fn check_messages(&mut self) -> Result<(), Violation> {
        observe(|seen| {
            let has_gone_back = |id, sent_at| seen.shops[seen.features.shop_of(id)].without_coupons_through >= sent_at;
            let lost = seen.messages.stripped.iter().find(|(id, sent_at)| !has_gone_back(**id, **sent_at));
            let lost = lost.map(|(id, _)| *id);
            seen.require(lost.is_none(), "messages_keep_their_fields", || {
                format!("order {lost:?} has lost its coupon")
            });
            let counts = self.world.situations_mut();
            counts.message_crossed_builds += seen.messages.crossed_builds.len() as u64;
            counts.message_waited_for_build += seen.messages.waited.len() as u64;
        });
        self.pause()
    }

    /// Most hosts get a build that fails its trial in the first shard. That shard serves on, and the others switch. Then the target
    /// has to take all shards.
    pub(super) fn correct_partial_rollout(&mut self, old: Build) -> Result<(), Violation> {
        let nodes = self.machines.ids();
        let (flawed, rest) = nodes.split_at(nodes.len() / 2 + 1);
        for node in flawed {
            self.restart(*node, Launch::of(Build::Moved), Signal::Term);
            self.wait_for("canary_starts", |operator| operator.is_current(*node))?;
            self.wait_for_sale("shard_serves_after_its_failed_trial")?;
        }
        self.wait_for("other_shards_switch", |operator| {
            let Some(process) = operator.process(flawed[0]) else { return false };
            let has = |shop, build: Build| process.builds(shop).is_some_and(|its| its.in_charge == Some(build.name()));
            has(0, old) && (1..operator.features.shops).all(|shop| has(shop, Build::Moved))
        })?;
        self.wait_for("stalled_rollout_names_the_cause", |operator| operator.has_failed_trial(flawed[0]))?;
        (0..3).try_for_each(|_| self.wait_for_sale("shard_serves_after_its_failed_trial"))?;
        self.world.situations_mut().shard_outlasted_failed_trial += 1;
        for node in flawed.iter().chain(rest) {
            self.restart(*node, Launch::of(self.target), Signal::Term);
            // The first host cannot become ready before the switch. But the others must not lose their majority when the next one stops.
            self.wait_for("corrected_build_takes_all_shards", |operator| operator.follows_leaders(*node))?;
            self.wait_for_sale("corrected_build_takes_all_shards")?;
        }
        self.wait_for_target("corrected_build_takes_all_shards")
    }
}
