//! Jobs, changes, scans and idempotency keys, at their limits and in the data of released builds.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use actix::Message;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use raft_actor::transport::LocalNetwork;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Done, EntityHost, Job};
use raft_test_support::wait::wait_until;
use serde::{Deserialize, Serialize};

use crate::backups::back_up;
use crate::office::{Outcome, PATIENCE, in_time};

const SENDS_TWO_MAILS: u64 = u64::MAX;

static QUERIES: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Cart {
    calls: u64,
    results: Vec<u64>,
    later: Timers<Act>,
}

/// Returns the number of calls in this life.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
enum Act {
    Square(u64),
    Mail(u32),
    Squares(u32),
    Publish(usize),
    /// Passes the act to a timer, or as a message to another cart.
    Later(Box<Act>),
    Tell(Box<Act>),
    Delete,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Square(u64);

/// No entity takes its result.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Mail;

#[derive(Debug, Serialize, Deserialize)]
struct Note(Bytes);

/// It is counted if it says so.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "(u64, Vec<u64>)")]
struct Show(bool);

impl Update<Act> for Cart {
    fn update(&mut self, act: Act, ctx: &mut ApplyContext<'_>) -> u64 {
        match act {
            Act::Square(number) => _ = ctx.start(Square(number)),
            Act::Mail(count) => (0..count).for_each(|_| _ = ctx.start(Mail)),
            Act::Squares(count) => (0..count).for_each(|_| _ = ctx.start(Square(0))),
            Act::Publish(length) => ctx.publish(Note(vec![7; length].into())),
            Act::Later(act) => self.later.set(*act, Duration::ZERO, ctx),
            Act::Tell(act) => ctx.send::<Cart>("told", *act),
            Act::Delete => ctx.delete(),
        }
        self.calls += 1;
        self.calls
    }
}

impl Update<Done<Square>> for Cart {
    fn update(&mut self, done: Done<Square>, ctx: &mut ApplyContext<'_>) {
        match done.result {
            0 => _ = ctx.start(Square(0)),
            SENDS_TWO_MAILS => (0..2).for_each(|_| _ = ctx.start(Mail)),
            _ => {}
        }
        self.results.push(done.result);
    }
}

impl Answer<Show> for Cart {
    fn answer(&self, Show(is_counted): Show, _: &QueryContext) -> (u64, Vec<u64>) {
        QUERIES.fetch_add(is_counted.into(), Relaxed);
        (self.calls, self.results.clone())
    }
}

replicated_actor!(Cart { commands { act: Act, squared: Done<Square> } queries { show: Show } timers { later } });
entities!(Shop { cart: Cart } jobs { square: Square, mail: Mail } changes { note: Note });

async fn start(shards: u32) -> Outcome<(LocalEntityCluster<Shop>, Entities<Shop>)> {
    let cluster = LocalEntityCluster::<Shop>::start(1, EntityOptions::new(shards)).await?;
    let shop = cluster.node(1).with_timeout(PATIENCE);
    Ok((cluster, shop))
}

fn run_squares(shop: &Entities<Shop>) {
    actix_rt::spawn(shop.work(DeliveryOptions::default(), async |job: Job<Square>| Ok(job.message.0.pow(2))));
}

#[actix_rt::test]
async fn full_kind_of_jobs_refuses_calls_and_holds_timers_and_messages_back() -> Outcome {
    let (cluster, shop) = start(1).await?;
    let cart = |key: &str| shop.entity::<Cart>(key);
    let jobs = async || cluster.admin(1).activity(0).await.map(|shard| shard.jobs);
    cart("bulk").call(Act::Mail(65_536)).await?;
    assert!(matches!(cart("new").call(Act::Mail(1)).await, Err(EntityError::TooManyJobs { .. })));
    assert!(cart("new").once(Some("k")).call(Act::Mail(1)).await.is_err());
    assert_eq!((cart("new").ask(Show(false)).await?.0, cart("other").call(Act::Square(1)).await?), (0, 1));
    cart("a").call(Act::Tell(Act::Mail(65_536).into())).await?;
    cluster.admin(1).wait_until_delivered().await?;
    // Entities that have not met a full queue yet may pass its limit a few times.
    while cart("told").call(Act::Mail(1)).await.is_ok() {}
    let before = jobs().await?;
    let told = cart("told").ask(Show(false)).await?.0;
    cart("a").call(Act::Tell(Act::Mail(1).into())).await?;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!((jobs().await?, cluster.admin(1).activity(0).await?.waiting_messages), (before, 1));

    let budget = std::sync::Arc::new(AtomicU64::new(20));
    let spend = move |_: Job<Mail>| {
        std::future::ready(
            budget.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1)).map(drop).map_err(|_| Retry),
        )
    };
    actix_rt::spawn(shop.work(DeliveryOptions::default(), spend));
    in_time(cart("told").ask_until(Show(false), |(calls, _)| *calls > told)).await?;
    Ok(())
}

#[actix_rt::test]
async fn results_come_in_order_and_never_to_another_life() -> Outcome {
    let (_cluster, shop) = start(2).await?;
    let cart = shop.entity::<Cart>("a");
    let gone = shop.entity::<Cart>("gone");
    for act in [Act::Square(2), Act::Delete, Act::Square(3), Act::Later(Act::Square(4).into())] {
        cart.call(act).await?;
    }
    gone.call(Act::Square(5)).await?;
    gone.call(Act::Delete).await?;
    run_squares(&shop);
    assert_eq!(in_time(cart.ask_until(Show(false), |(_, results)| results.len() >= 2)).await?.1, [9, 16]);
    assert_eq!(shop.scan::<Cart>().keys().try_collect::<Vec<_>>().await?, ["a"]);
    Ok(())
}

#[actix_rt::test]
async fn consumer_that_falls_behind_is_told_and_goes_on_after_a_scan() -> Outcome {
    let (_cluster, shop) = start(1).await?;
    for _ in 0..9 {
        shop.entity::<Cart>("a").call(Act::Publish(4 << 20)).await?;
    }
    let shard = shop.shards().await?.remove(0);
    assert!(matches!(shard.changes::<Note>(LogIndex::ZERO).try_next().await, Err(FollowError::Compacted(_))));
    let mut changes = shard.changes::<Note>(shard.position().await?);
    assert_eq!(changes.try_next().await?.map(|batch| batch.events.len()), Some(0));
    shop.entity::<Cart>("b").call(Act::Publish(1)).await?;
    shop.entity::<Cart>("b").call(Act::Delete).await?;
    let events = in_time(changes.try_next()).await?.ok_or("it goes on")?.events;
    assert_eq!(Vec::from_iter(events.iter().map(|(key, note)| (key.as_str(), note.0.len()))), [("b", 1)]);
    Ok(())
}

#[actix_rt::test]
async fn mirror_begins_with_a_scan_and_scans_again_after_a_gap() -> Outcome {
    let (_cluster, shop) = start(1).await?;
    shop.entity::<Cart>("silent").call(Act::Mail(0)).await?;
    let (sender, mut updates) = tokio::sync::mpsc::unbounded_channel();
    // An update ends when the test drops its guard.
    let store = move |update| {
        let (guard, dropped) = tokio::sync::oneshot::channel::<()>();
        drop(sender.send((update, guard)));
        async { dropped.await.or(Ok(())) }
    };
    actix_rt::spawn(shop.mirror(|cart: Cart| Note(vec![0; cart.calls as usize].into()), async |_| Ok(0), store));
    let mut stored = 0;
    for (replaces_all, events, next_sizes) in
        [(true, "silent=1 ", vec![5]), (false, "a=5 ", vec![4 << 20; 20]), (true, "a=21 silent=1 ", vec![])]
    {
        let (update, _guard) = in_time(updates.recv()).await.ok_or("it goes on")?;
        let found = String::from_iter(update.events.iter().map(|(key, note)| format!("{key}={} ", note.0.len())));
        assert_eq!((update.replaces_all, &*found, update.old_position), (replaces_all, events, stored));
        stored = update.new_position;
        for size in next_sizes {
            shop.entity::<Cart>("a").call(Act::Publish(size)).await?;
        }
    }
    Ok(())
}

#[actix_rt::test]
async fn scan_takes_many_pages_and_a_write_asks_no_other_entity() -> Outcome {
    let (_cluster, shop) = start(2).await?;
    let keys = BTreeSet::from_iter((0..2_000).map(|number| number.to_string()));
    futures_util::future::try_join_all(keys.iter().map(|key| shop.entity::<Cart>(key).call(Act::Mail(0)))).await?;
    assert_eq!(shop.scan::<Cart>().ask(Show(false)).map_ok(|(key, _)| key).try_collect::<BTreeSet<_>>().await?, keys);

    for cart in keys.iter().take(200).map(|key| shop.entity::<Cart>(key)) {
        actix_rt::spawn(cart.ask_until(Show(true), |_| false));
    }
    wait_until(|| QUERIES.load(Relaxed) >= 200).await;
    for calls in 1..=50 {
        let busy = shop.entity::<Cart>("busy");
        tokio::try_join!(busy.ask_until(Show(false), move |(now, _)| *now >= calls), busy.call(Act::Mail(0)))?;
    }
    // Each write would cost about 100 queries. A wait that begins or is renewed costs one.
    assert!(QUERIES.load(Relaxed) <= 1_000, "{QUERIES:?}");
    Ok(())
}

#[actix_rt::test]
async fn results_that_replace_their_jobs_pass_the_ceiling() -> Outcome {
    let (_cluster, shop) = start(1).await?;
    shop.entity::<Cart>("a").call(Act::Squares(4 * 65_536 + 9)).await?;
    assert!(
        matches!(shop.entity::<Cart>("b").call(Act::Mail(1)).await, Err(EntityError::TooManyJobs { .. })),
        "of any kind"
    );
    run_squares(&shop);
    in_time(shop.entity::<Cart>("a").ask_until(Show(false), |(_, results)| results.len() > 20)).await?;
    Ok(())
}

#[actix_rt::test]
async fn job_does_not_run_again_while_its_result_waits() -> Outcome {
    let (cluster, shop) = start(1).await?;
    // The first few results may pass the ceiling. The others are more than a worker keeps overdue attempts.
    for cart in 0..50 {
        shop.entity::<Cart>(cart.to_string()).call(Act::Square(1)).await?;
    }
    shop.entity::<Cart>("bulk").call(Act::Mail(4 * 65_536)).await?;
    let (record, mut runs) = tokio::sync::mpsc::unbounded_channel();
    let moment = Duration::from_millis(100);
    let options = DeliveryOptions::default().claim_for(moment).renew_up_to(Duration::ZERO).retry_delays(moment, moment);
    actix_rt::spawn(shop.work(options, move |job: Job<Square>| {
        std::future::ready(record.send(job.attempt).map(|()| SENDS_TWO_MAILS).map_err(|_| Retry))
    }));
    // Retries take turns with these first attempts.
    for _ in 0..50 {
        assert_eq!(in_time(runs.recv()).await, Some(1), "only first attempts reach the worker");
    }
    let mut failing = cluster.admin(1).jobs(0).await?.into_iter().flat_map(|kind| kind.oldest_failing);
    assert!(failing.any(|job| job.attempts > 1));
    Ok(())
}

#[actix_rt::test]
async fn restore_brings_all_pages_of_jobs_and_keys_to_a_consumer_that_has_waited() -> Outcome {
    let (old, shop) = start(1).await?;
    let (new, restored) = start(1).await?;
    let call = |shop: &Entities<Shop>, number: u64| {
        shop.entity::<Cart>(number.to_string()).once(Some("k")).call(Act::Publish(1))
    };
    futures_util::future::try_join_all((0..3_000).map(|number| call(&shop, number))).await?;
    shop.entity::<Cart>("bulk").call(Act::Mail(30_000)).await?;
    shop.entity::<Cart>("a").call(Act::Square(7)).await?;
    let shard = restored.shards().await?.remove(0);
    let early = shard.changes::<Note>(LogIndex::new(1 << 30)).try_next().await?.ok_or("it answers")?;
    assert_eq!((shard.position().await?, early.position.get()), (LogIndex::ZERO, 1 << 30));

    new.admin(1).restore(stream::iter([Ok(back_up(old.admin(1)).await?.into())]), SystemTime::now()).await?;
    assert!(matches!(shard.changes::<Note>(early.position).try_next().await, Err(FollowError::Compacted(_))));
    assert_eq!(futures_util::future::try_join_all((0..3_000).map(|number| call(&restored, number))).await?, [1; 3_000]);
    assert_eq!(new.admin(1).activity(0).await?.jobs, 30_001);
    run_squares(&restored);
    in_time(restored.entity::<Cart>("a").ask_until(Show(false), |(_, results)| *results == [49])).await?;
    Ok(())
}

async fn open(data: &Path) -> Outcome<EntityHost<Shop>> {
    let host =
        RaftHost::builder().node(1).data_dir(data).log_segment_bytes(64 << 10).peers([(1, "local:1")]).found_if_empty();
    Ok(EntityHost::start(host.transport(LocalNetwork::default().transport(1)), EntityOptions::new(1)).await?)
}

/// Makes the same calls before and after a snapshot, each time with a job that has ended and one that waits.
async fn write_fixture(to: &Path) -> Outcome {
    fs::create_dir(to)?;
    let host = open(&to.join("data")).await?;
    let cart = host.entities().entity::<Cart>("a");
    for round in 0..2 {
        cart.clone().once(Some(round.to_string())).call(Act::Publish(round)).await?;
        cart.call(Act::Square(2 + round as u64)).await?;
        let worker =
            host.entities().work(DeliveryOptions::default(), async |job: Job<Square>| Ok(job.message.0.pow(2)));
        tokio::select! { _ = worker => {}, done = cart.ask_until(Show(false), move |(_, results)| results.len() > round) => drop(done?) }
        host.entities().entity::<Cart>("b").call(Act::Mail(1)).await?;
        for group in host.admin().host().admins().into_iter().filter(|_| round == 0) {
            group.snapshot().await?;
        }
    }
    fs::write(to.join("backup"), back_up(host.admin()).await?)?;
    host.shutdown().await;
    Ok(())
}

/// Run it with `WRITE_OUTSIDE_FIXTURE=1` only for a new directory.
#[actix_rt::test]
async fn released_jobs_changes_and_keys_open() -> Outcome {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/3");
    let copy = tempfile::tempdir()?;
    if std::env::var_os("WRITE_OUTSIDE_FIXTURE").is_some() {
        write_fixture(&fixture).await?;
    }
    assert!(std::process::Command::new("cp").arg("-R").arg(fixture.join("data")).arg(copy.path()).status()?.success());
    let reopened = open(&copy.path().join("data")).await?;
    let (cluster, restored) = start(1).await?;
    cluster
        .admin(1)
        .restore(stream::iter([fs::read(fixture.join("backup")).map(Bytes::from)]), SystemTime::now())
        .await?;
    for shop in [reopened.entities().with_timeout(PATIENCE), restored] {
        let cart = shop.entity::<Cart>("a");
        assert_eq!(cart.clone().once(Some("0")).call(Act::Publish(0)).await?, 1);
        assert_eq!(cart.clone().once(Some("1")).call(Act::Publish(1)).await?, 3);
        assert!(matches!(cart.clone().once(Some("1")).call(Act::Delete).await, Err(EntityError::KeyReused { .. })));
        assert_eq!(cart.ask(Show(false)).await?, (4, vec![4, 9]));
        let notes =
            shop.shards().await?[0].changes::<Note>(LogIndex::ZERO).try_next().await?.ok_or("there are events")?;
        assert_eq!(Vec::from_iter(notes.events.iter().map(|(_, note)| note.0.len())), [0, 1]);
        let (sender, mut mails) = tokio::sync::mpsc::channel(9);
        actix_rt::spawn(shop.work(DeliveryOptions::default(), move |job: Job<Mail>| {
            std::future::ready(sender.try_send(job.id).map_err(|_| Retry))
        }));
        let ids: BTreeSet<_> = in_time(stream::poll_fn(|cx| mails.poll_recv(cx)).take(2).collect()).await;
        assert_eq!(
            Vec::from_iter(ids.iter().map(|id| id.to_string().split('-').count())),
            [2, 2],
            "they get no origin"
        );
    }
    Ok(())
}
