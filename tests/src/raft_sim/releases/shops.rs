//! The user's program in several builds, of which none has a version. A shop takes a fee for each order, sets a timer, and sends receipts.
//!
//! The [features](super::features) of the run decide whether it also draws tickets, fills a feed, and uses its nested actor, the books.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, ready};
use futures_util::stream::BoxStream;
use raft_actor::client::FollowError;
use raft_actor::collections::{FeedEvent, StateMap};
use raft_actor::internal::disk::Disk;
use raft_actor::nested::Tell;
use raft_actor::prelude::*;
use raft_actor::{GroupError, GroupOptions, HostBuilder, RaftHost, ReadError, StartError};
use serde::{Deserialize, Serialize};

use super::call_error::CallError;
use super::checks::observe;
use super::features::{Features, Kind};
use super::flaws::{is_odd_member, read_notes, writes_note};
use super::handler_runs::{CloneMark, Run, Work};
use super::ledger::{Ledger, Order, Sale, Ticket, has_receipt};
use super::migrations::to_cents;
use super::process::{Client, Process, group_of};
use super::seating::{Seating, reserve_in};
use super::{disk_shop, entity_shops};
use crate::raft_sim::mistakes::workers;

pub(super) const TIMER_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Build {
    /// The first build, while it allows mixed builds.
    Mixed = 1,
    First,
    /// It has another fee, and coupons in its command, response and state.
    Second,
    /// It differs from the second build only in its fee.
    Third,
    /// It has renamed a field of the second build, so it must never take charge.
    Moved,
    /// Another executable of the first build. Only founders run it.
    Recompiled,
    /// It stores cents, where the builds before it store euros. Its migration may have a flaw.
    Cents,
    /// It differs from that build in its fee, and its migration is right.
    LaterCents,
}

impl Build {
    pub(super) const ALL: [Self; 5] = [Self::Mixed, Self::First, Self::Second, Self::Third, Self::Moved];
    /// The builds without a schema that can take charge.
    pub(super) const RELEASES: [Self; 3] = [Self::First, Self::Second, Self::Third];
    pub(super) const MIGRATING: [Self; 2] = [Self::Cents, Self::LaterCents];

    /// Returns the name that a status gives it.
    pub(super) fn name(self) -> String {
        format!("{:08x}", self as u64)
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        let mut builds = Self::ALL.into_iter().chain(Self::MIGRATING).chain([Self::Recompiled]);
        builds.find(|build| build.name() == name)
    }

    pub(super) fn knows_coupons(self) -> bool {
        !matches!(self, Self::Mixed | Self::First | Self::Recompiled)
    }

    pub(super) const fn stores_cents(self) -> bool {
        matches!(self, Self::Cents | Self::LaterCents)
    }

    pub(super) const fn fee(self) -> u64 {
        match self {
            Self::Mixed | Self::First | Self::Recompiled => 10,
            Self::Second => 20,
            Self::Third => 30,
            Self::Moved => 40,
            Self::Cents => 50,
            Self::LaterCents => 60,
        }
    }
}

fn features() -> Features {
    observe(|seen| seen.features)
}

/// Reports a run of a handler, and returns its record.
fn record(run: Run, position: usize, mark: &CloneMark, ctx: &mut ApplyContext<'_>) -> Sale {
    run.report(mark, ctx);
    let ticket = features().has_dates.then(|| {
        let date = ctx.now().duration_since(UNIX_EPOCH).expect("the simulated calendars begin later");
        Ticket(date.as_micros() as u64, ctx.random().u64())
    });
    Sale { id: run.id, fee: run.fee, position, ticket }
}

fn group_options() -> GroupOptions {
    GroupOptions::default().founders((1..=features().voters).map(|node| (node, format!("sim:{node}"))))
}

fn to_start_error(error: GroupError) -> StartError {
    match error {
        GroupError::Start(error) => error,
        _ => StartError::Crashed,
    }
}

/// Stops the host when one of its groups stops, so that the next process opens that group again.
fn process_of_host(build: Build, host: RaftHost, shops: Vec<Box<dyn Client>>) -> Result<Process, StartError> {
    let members = host.admins();
    if members.len() < shops.len() {
        return Err(StartError::Crashed);
    }
    for member in &members {
        let stopped = member.stopped();
        let host = host.clone();
        tokio::task::spawn_local(async move {
            stopped.await;
            host.shutdown().await;
        });
    }
    let first = members.into_iter().find(|member| member.group() == group_of(0)).ok_or(StartError::Crashed)?;
    Ok(Process::of_groups(build, host, first, shops))
}

/// Defines one build. Its builder turns supervision on, which is the same as the default of `#[replicated]`.
macro_rules! build {
    ($module:ident, $build:ident, options: [$($option:ident)?], sales: $sales:ident $(, $coupon:ident)? $(; $migrate:ident)?) => {
        mod $module {
            use super::super::*;

            const FEE: u64 = Build::$build.fee();
            const UNITS_PER_EURO: u64 = if Build::$build.stores_cents() { 100 } else { 1 };

            $(fn $migrate(mut shop: Shop) -> Shop {
                shop.takings = to_cents(shop.takings, Build::$build, shop.sales.len());
                shop.books.sum *= 100;
                shop
            })?

            #[derive(Clone, Serialize, Deserialize)]
            struct Bought {
                sale: Sale,
                $(#[serde(default)] $coupon: bool,)?
            }

            #[replicated(supervised = false $(, $option)? $(, schema = 1, migrate(0 = $migrate))?)]
            #[derive(Default)]
            struct Shop {
                #[serde(default)]
                $sales: StateMap<usize, Sale>,
                takings: u64,
                fired: Vec<Sale>,
                thanked: Vec<u64>,
                #[serde(deserialize_with = "read_notes::<FEE, _>")]
                notes: Vec<u64>,
                later: Timers<shop::Expire>,
                receipts: Outbox<u64>,
                news: Feed<Sale>,
                $(#[serde(default)] $coupon: Vec<u64>,)?
                #[actor]
                books: Books,
                #[actor]
                seating: Seating,
                #[serde(skip)]
                mark: CloneMark,
            }

            #[handlers]
            impl Shop {
                fn buy(&mut self, id: u64, $(#[serde(default, rename = "coupon")] $coupon: bool,)? ctx: &mut ApplyContext<'_>) -> Bought {
                    let run = Run { work: Work::Call, id, fee: FEE };
                    let sale = record(run, self.$sales.len(), &self.mark, ctx);
                    self.$sales.insert(sale.position, sale);
                    self.takings += FEE * UNITS_PER_EURO;
                    $(self.$coupon.extend($coupon.then_some(id));)?
                    self.later.set(shop::Expire { id }, TIMER_DELAY, ctx);
                    if writes_note(FEE, id) || is_odd_member() {
                        self.notes.push(id);
                    }
                    if has_receipt(id) {
                        self.receipts.push(id, ctx).expect("a run has few orders");
                    }
                    if features().has_feed {
                        self.news.push(sale, ctx);
                    }
                    if features().has_nested_actor {
                        ctx.tell::<Books>(books::Enter { sale });
                    } else {
                        run.panic_at_bug(&self.mark);
                    }
                    Bought { sale $(, $coupon)? }
                }

                fn expire(&mut self, id: u64, ctx: &mut ApplyContext<'_>) {
                    let run = Run { work: Work::Timer, id, fee: FEE };
                    self.fired.push(record(run, self.fired.len(), &self.mark, ctx));
                    run.panic_at_bug(&self.mark);
                }

                fn thank(&mut self, id: u64, ctx: &mut ApplyContext<'_>) {
                    self.thanked.push(id);
                    reserve_in(self, |shop| &mut shop.seating, id, ctx);
                }

                fn show(&self) -> Ledger {
                    self.seating.check();
                    Ledger {
                        sales: self.$sales.values().copied().collect(),
                        fired: self.fired.clone(),
                        thanked: self.thanked.clone(),
                        booked: self.books.booked.clone(),
                        tips: self.books.tips.clone(),
                        paid_out: self.books.paid_out.clone(),
                        takings_cents: self.takings * 100 / UNITS_PER_EURO,
                        booked_cents: self.books.sum * 100 / UNITS_PER_EURO,
                        is_migrated: Build::$build.stores_cents(),
                        journal: None,
                    }
                }

                fn sale_at(&self, position: usize) -> Option<Sale> {
                    self.$sales.get(&position).copied()
                }

                fn news(&self, after: LogIndex) -> FeedPage<Sale> {
                    self.news.after(after, |_| true)
                }
            }

            #[replicated]
            #[derive(Default)]
            struct Books {
                booked: Vec<Sale>,
                sum: u64,
                tips: Vec<u64>,
                paid_out: Vec<u64>,
                payouts: Timers<books::PayOut>,
                #[serde(skip)]
                mark: CloneMark,
            }

            #[handlers]
            impl Books {
                /// A panic here has to undo the changes of both actors.
                fn enter(&mut self, sale: Sale) {
                    self.booked.push(sale);
                    self.sum += sale.fee * UNITS_PER_EURO;
                    Run { work: Work::Call, id: sale.id, fee: FEE }.panic_at_bug(&self.mark);
                }

                fn tip(&mut self, id: u64, ctx: &mut ApplyContext<'_>) {
                    Run { work: Work::Tip, id, fee: FEE }.report(&self.mark, ctx);
                    self.tips.push(id);
                    self.payouts.set(books::PayOut { id }, TIMER_DELAY, ctx);
                    ctx.tell::<Shop>(shop::Thank { id });
                }

                fn pay_out(&mut self, id: u64) {
                    self.paid_out.push(id);
                }

                fn entry(&self, position: usize) -> Option<Sale> {
                    self.booked.get(position).copied()
                }
            }

            impl Client for RaftHandle<Shop> {
                fn order(&self, order: Order) -> LocalBoxFuture<'_, Result<Sale, CallError>> {
                    let buy = shop::Buy { id: order.id $(, $coupon: order.has_coupon)? };
                    let key = order.has_key.then(|| order.id.to_string());
                    Box::pin(async move { Ok(self.once(key).call(buy).await?.sale) })
                }

                fn give_tip(&self, id: u64) -> LocalBoxFuture<'_, Result<(), CallError>> {
                    Box::pin(async move { Ok(self.books().tip(id).await?) })
                }

                fn ledger(&self) -> LocalBoxFuture<'_, Option<Ledger>> {
                    Box::pin(self.show().map(Result::ok))
                }

                fn await_sale(&self, position: usize) -> LocalBoxFuture<'_, Result<Option<Sale>, ReadError>> {
                    if features().has_nested_actor {
                        self.books().ask_until(books::Entry { position }, Option::is_some)
                    } else {
                        Box::pin(self.ask_until(shop::SaleAt { position }, Option::is_some))
                    }
                }

                fn follow_sales(&self, after: LogIndex) -> BoxStream<'static, Result<FeedEvent<Sale>, FollowError<ReadError>>> {
                    self.follow(after, |after| shop::News { after })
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
                if features().kind == Kind::Actor {
                    let (host, raft) = builder.start_and_show_host(Shop::default()).await?;
                    return Ok(Process::of_groups(build, host, raft.admin(), vec![Box::new(raft)]));
                }
                let host = builder.start_host().await?;
                let mut shops: Vec<Box<dyn Client>> = Vec::new();
                for shop in 0..features().shops {
                    let opened = host.open_or_create_group(group_of(shop), Shop::default(), group_options()).await;
                    shops.push(Box::new(opened.map_err(to_start_error)?));
                }
                process_of_host(build, host, shops)
            }
        }
    };
}

/// Defines all builds with these options of `#[replicated]`.
macro_rules! builds {
    ($module:ident, options: $options:tt) => {
        mod $module {
            use super::{Build, HostBuilder, Process, StartError};

            build!(first, First, options: $options, sales: sales);
            build!(second, Second, options: $options, sales: sales, coupon);
            build!(third, Third, options: $options, sales: sales, coupon);
            build!(moved, Moved, options: $options, sales: orders, coupon);

            pub(super) async fn start(builder: HostBuilder, build: Build) -> Result<Process, StartError> {
                match build {
                    Build::Mixed | Build::First | Build::Recompiled => first::start(builder, build).await,
                    Build::Second => second::start(builder, build).await,
                    Build::Third => third::start(builder, build).await,
                    Build::Moved => moved::start(builder, build).await,
                    Build::Cents | Build::LaterCents => super::migrating::start(builder, build).await,
                }
            }
        }
    };
}

builds!(undated, options: []);
builds!(dated, options: [date_and_random]);

mod migrating {
    use super::{Build, HostBuilder, Process, StartError};

    build!(cents, Cents, options: [date_and_random], sales: sales, coupon; migrate_to_cents);
    build!(later_cents, LaterCents, options: [date_and_random], sales: sales, coupon; migrate_to_cents);

    pub(super) async fn start(builder: HostBuilder, build: Build) -> Result<Process, StartError> {
        if build == Build::Cents {
            cents::start(builder, build).await
        } else {
            later_cents::start(builder, build).await
        }
    }
}

/// `disk` is the one of this process, if the state is on disk.
pub(super) async fn start(
    mut builder: HostBuilder,
    build: Build,
    disk: Option<Arc<dyn Disk>>,
) -> Result<Process, StartError> {
    builder = builder.executable(build as u64);
    if build == Build::Mixed {
        builder = builder.allow_mixed_builds();
    }
    if features().is_supervised {
        builder = builder.supervised();
    }
    if let Some(disk) = disk {
        disk_shop::start(builder, build, disk).await
    } else if features().kind == Kind::Entities {
        entity_shops::start(builder, build).await
    } else if features().has_dates {
        dated::start(builder, build).await
    } else {
        undated::start(builder, build).await
    }
}
