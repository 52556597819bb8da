//! The user's program in several builds: a shop that takes a fee for each order, sets a timer, and sends receipts. No build has a version.

use std::time::Duration;

use actix::Message;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, ready};
use raft_actor::prelude::*;
use raft_actor::{HostBuilder, RaftAdmin, RaftHost, StartError, WriteError};
use serde::{Deserialize, Serialize};

use super::checks::observe;
use crate::raft_sim::mistakes::workers;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Build {
    /// The first build, before it has asked for one build at a time.
    Mixed = 1,
    First,
    /// It has another fee, and coupons in its command, response and state.
    Second,
    /// It differs from the second build only in its fee.
    Third,
    /// It has renamed a field of the second build, so it must never take charge.
    Moved,
}

impl Build {
    pub(super) const ALL: [Self; 5] = [Self::Mixed, Self::First, Self::Second, Self::Third, Self::Moved];

    /// Returns the name that a status gives it.
    pub(super) fn name(self) -> String {
        format!("{:08x}", self as u64)
    }

    pub(super) fn knows_coupons(self) -> bool {
        !matches!(self, Self::Mixed | Self::First)
    }
}

/// What an order has cost. Each build has another fee.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sale {
    pub(super) id: u64,
    pub(super) fee: u64,
    /// The number of earlier sales.
    pub(super) position: usize,
}

/// The fee of the builds that know no coupons.
pub(super) const FIRST_FEE: u64 = 10;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Ledger {
    pub(super) sales: Vec<Sale>,
    /// The orders whose timers have fired.
    pub(super) fired: Vec<u64>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Order {
    pub(super) id: u64,
    pub(super) has_key: bool,
    pub(super) has_coupon: bool,
}

pub(super) fn has_receipt(id: u64) -> bool {
    id.is_multiple_of(5)
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Due(u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Ledger")]
struct Show;

pub(super) trait Client {
    fn buy(&self, order: Order) -> LocalBoxFuture<'_, Result<Sale, WriteError>>;
    fn ledger(&self) -> LocalBoxFuture<'_, Option<Ledger>>;
    /// Runs a worker, and says why it has ended before its host.
    fn deliver_receipts(&self) -> LocalBoxFuture<'static, Option<String>>;
}

pub(super) struct Process {
    pub(super) build: Build,
    pub(super) host: RaftHost,
    pub(super) admin: RaftAdmin,
    pub(super) client: Box<dyn Client>,
}

macro_rules! build {
    ($module:ident, fee: $fee:expr, sales: $sales:ident $(, $coupon:ident)?) => {
        mod $module {
            use super::*;

            #[derive(Message, Serialize, Deserialize)]
            #[rtype(result = "Bought")]
            pub(super) struct Buy {
                id: u64,
                $(#[serde(default)] $coupon: bool,)?
            }

            #[derive(Serialize, Deserialize)]
            pub(super) struct Bought {
                sale: Sale,
                $(#[serde(default)] $coupon: bool,)?
            }

            #[derive(Clone, Default, Serialize, Deserialize)]
            pub(super) struct Shop {
                #[serde(default)]
                $sales: Vec<Sale>,
                fired: Vec<u64>,
                later: Timers<Due>,
                receipts: Outbox<u64>,
                $(#[serde(default)] $coupon: Vec<u64>,)?
            }

            impl Update<Buy> for Shop {
                fn update(&mut self, Buy { id $(, $coupon)? }: Buy, ctx: &mut ApplyContext<'_>) -> Bought {
                    observe(|seen| seen.on_command(ctx.index(), $fee));
                    let sale = Sale { id, fee: $fee, position: self.$sales.len() };
                    self.$sales.push(sale);
                    $(self.$coupon.extend($coupon.then_some(id));)?
                    self.later.set(Due(id), Duration::from_millis(200), ctx);
                    if has_receipt(id) {
                        self.receipts.push(id, ctx).expect("a run has few orders");
                    }
                    Bought { sale $(, $coupon)? }
                }
            }

            impl Update<Due> for Shop {
                fn update(&mut self, Due(id): Due, ctx: &mut ApplyContext<'_>) {
                    observe(|seen| seen.on_command(ctx.index(), $fee));
                    self.fired.push(id);
                }
            }

            impl Answer<Show> for Shop {
                fn answer(&self, _: Show, _: &QueryContext) -> Ledger {
                    Ledger { sales: self.$sales.clone(), fired: self.fired.clone() }
                }
            }

            replicated_actor!(Shop { commands { buy: Buy } queries { show: Show } timers { later } outboxes { receipts: u64 } });

            impl Client for RaftHandle<Shop> {
                fn buy(&self, order: Order) -> LocalBoxFuture<'_, Result<Sale, WriteError>> {
                    let buy = Buy { id: order.id $(, $coupon: order.has_coupon)? };
                    let key = order.has_key.then(|| order.id.to_string());
                    Box::pin(async move { Ok(self.once(key).call(buy).await?.sale) })
                }

                fn ledger(&self) -> LocalBoxFuture<'_, Option<Ledger>> {
                    Box::pin(self.ask(Show).map(Result::ok))
                }

                fn deliver_receipts(&self) -> LocalBoxFuture<'static, Option<String>> {
                    let work = |receipt: Delivery<u64>| {
                        observe(|seen| seen.receipts.insert(receipt.message));
                        ready(Ok::<(), Retry>(()))
                    };
                    Box::pin(self.deliver_to(workers::options(), work).map(workers::early_end))
                }
            }

            pub(super) async fn start(builder: HostBuilder, build: Build) -> Result<Process, StartError> {
                let (host, raft) = builder.start_and_show_host(Shop::default()).await?;
                Ok(Process { build, host, admin: raft.admin(), client: Box::new(raft) })
            }
        }
    };
}

build!(first, fee: FIRST_FEE, sales: sales);
build!(second, fee: 20, sales: sales, coupon);
build!(third, fee: 30, sales: sales, coupon);
build!(moved, fee: 40, sales: orders, coupon);

pub(super) async fn start(builder: HostBuilder, build: Build) -> Result<Process, StartError> {
    let builder = builder.executable(build as u64);
    match build {
        Build::Mixed => first::start(builder, build).await,
        Build::First => first::start(builder.one_build_at_a_time(), build).await,
        Build::Second => second::start(builder.one_build_at_a_time(), build).await,
        Build::Third => third::start(builder.one_build_at_a_time(), build).await,
        Build::Moved => moved::start(builder.one_build_at_a_time(), build).await,
    }
}
