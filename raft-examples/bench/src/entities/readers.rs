//! Measures how much scans and idle followers delay the other users of a shard.

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures_util::future::try_join;
use futures_util::{StreamExt, TryStreamExt, stream};
use hdrhistogram::Histogram;
use raft_actor_entities::prelude::*;
use raft_actor_entities::shard_of;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::accounts::{AccountKey, AccountSequence, Bank};
use super::shop::{Add, BuyersAfter, Cart, Contents, Product, SoldTo};
use super::{EntitiesBench, Outcome};
use crate::report::Report;
use crate::result_row::{quantile_us, rounded};

/// The time between two events.
const EVENT_INTERVAL: Duration = Duration::from_millis(10);

/// Latencies without and with the other readers.
struct Latencies {
    alone_ns: Histogram<u64>,
    beside_ns: Histogram<u64>,
}

impl Latencies {
    fn new() -> Outcome<Self> {
        Ok(Self { alone_ns: Histogram::new(3)?, beside_ns: Histogram::new(3)? })
    }

    fn print(&self, report: &Report, mut row: serde_json::Value, mut text: String) {
        for (name, latencies_ns) in [("alone", &self.alone_ns), ("beside", &self.beside_ns)] {
            let [p50, p99, max] = [0.5, 0.99, 1.0].map(|quantile| quantile_us(latencies_ns, quantile));
            row[name] = json!({ "count": latencies_ns.len(), "p50_us": p50, "p99_us": p99, "max_us": max });
            text += &format!("\n  {name:6}  p50 {p50:.0} us, p99 {p99:.0} us, slowest {max:.0} us");
        }
        report.print_either(&row, &text);
    }
}

/// Times the calls of one client during a scan of all carts, and then for as long without one.
pub(super) async fn measure_scan(bench: &EntitiesBench, shop: &Entities<Bank>, report: &Report) -> Outcome<()> {
    let users = AccountSequence::new(bench.entities, bench.shards);
    let mut latencies = Latencies::new()?;
    let call_while = async |goes_on: &dyn Fn() -> bool, latencies_ns: &mut Histogram<u64>| -> Outcome<()> {
        while goes_on() {
            let began = Instant::now();
            shop.entity::<Cart>(AccountKey::of(users.next())).call(Add::of(0)).await?;
            latencies_ns.record(began.elapsed().as_nanos() as u64)?;
        }
        Ok(())
    };
    let mut seconds = 0.0;
    let mut scanned = 0;
    for run in 1..=bench.repeat {
        report.show_progress(&format!("scan {run} of {}", bench.repeat));
        let began = Instant::now();
        let is_scanning = Cell::new(true);
        let scan = async {
            let count = shop.scan::<Cart>().ask(Contents).try_fold(0_u64, async |count, _| Ok(count + 1)).await?;
            is_scanning.set(false);
            Ok(count)
        };
        ((), scanned) = try_join(call_while(&|| is_scanning.get(), &mut latencies.beside_ns), scan).await?;
        let took = began.elapsed();
        call_while(&|| began.elapsed() < 2 * took, &mut latencies.alone_ns).await?;
        seconds += took.as_secs_f64() / f64::from(bench.repeat);
    }
    let row = json!({ "measured": "scan", "entities": scanned, "seconds": rounded(seconds, 100.0) });
    latencies.print(
        report,
        row,
        format!("calls, alone and beside a scan of {scanned} carts that takes {seconds:.2} s:"),
    );
    Ok(())
}

/// Times events from the call to their follower, in a shard without other followers and in one with many.
pub(super) async fn measure_followers(bench: &EntitiesBench, shop: &Entities<Bank>, report: &Report) -> Outcome<()> {
    report.show_progress(&format!("{} idle followers", bench.followers));
    let keys = (0_u64..).map(|number| format!("followed-{number}")).filter(|key| shard_of(key, bench.shards) == 0);
    let mut follows = keys.map(async |key| {
        let product = shop.entity::<Product>(key);
        product.call(SoldTo("ada".to_owned())).await?;
        let mut events = product.follow(LogIndex::ZERO, BuyersAfter);
        events.try_next().await?;
        Outcome::Ok((product, events))
    });
    let (busy, mut events) = follows.next().expect("the keys have no end").await?;
    let mut time_events = async |latencies_ns: &mut Histogram<u64>| -> Outcome<()> {
        // With the default options, that includes the renewal of all waits.
        let end = Instant::now() + Duration::from_secs(bench.seconds) * (bench.repeat + 1);
        while Instant::now() < end {
            let call = async {
                sleep(EVENT_INTERVAL).await;
                let began = Instant::now();
                Outcome::Ok(busy.call(SoldTo("grace".to_owned())).await.map(|()| began)?)
            };
            let (began, arrived) =
                try_join(call, async { Ok(events.try_next().await.map(|_| Instant::now())?) }).await?;
            latencies_ns.record((arrived - began).as_nanos() as u64)?;
        }
        Ok(())
    };
    let mut latencies = Latencies::new()?;
    let mut idle = JoinSet::new();
    time_events(&mut latencies.alone_ns).await?;
    let mut follows = stream::iter(follows.take(bench.followers as usize)).buffer_unordered(64);
    while let Some((_, mut events)) = follows.try_next().await? {
        idle.spawn_local(async move { events.next().await });
    }
    time_events(&mut latencies.beside_ns).await?;
    if let Some(ended) = idle.try_join_next() {
        return Err(format!("an idle follower has ended with {:?}", ended?).into());
    }
    let text = format!("from a call to its follower, alone and beside {} idle followers:", idle.len());
    latencies.print(report, json!({ "measured": "followers", "followers": idle.len() }), text);
    Ok(())
}
