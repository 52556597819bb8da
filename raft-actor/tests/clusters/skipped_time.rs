//! A test advances the time of its cluster.

use std::time::{Duration, SystemTime};

use raft_actor::prelude::*;

use crate::support::LONG_TIMEOUT;

const HOUR: Duration = Duration::from_secs(3_600);

#[replicated(date_timers)]
#[derive(Default)]
struct Alarms {
    rung: Vec<u32>,
    delays: Timers<alarms::Ring>,
    dates: DateTimers<alarms::Ring>,
}

#[handlers]
impl Alarms {
    fn set(&mut self, hours: u32, ctx: &mut ApplyContext<'_>) {
        self.delays.set(alarms::Ring { hours }, HOUR * hours, ctx);
        self.dates.set(alarms::Ring { hours }, ctx.now() + HOUR * hours);
    }

    fn ring(&mut self, hours: u32) {
        self.rung.push(hours);
    }

    fn times(&mut self, ctx: &mut ApplyContext<'_>) -> (Duration, SystemTime) {
        (ctx.time(), ctx.now())
    }

    fn rung(&self) -> Vec<u32> {
        self.rung.clone()
    }
}

/// Returns the whole hours by which the log time and the date have advanced.
async fn hours_since(raft: &RaftHandle<Alarms>, (time, date): (Duration, SystemTime)) -> [u64; 2] {
    let now = raft.times().await.expect("served");
    // The two clocks have a resolution of their own.
    [now.0 - time, now.1.duration_since(date).expect("later")].map(|passed| (passed.as_secs() + 60) / 3_600)
}

#[actix_rt::test]
async fn only_timers_that_are_due_fire_and_sessions_outlast_years() {
    let cluster = LocalCluster::<Alarms>::start(3).await.expect("it starts");
    let raft = cluster.node(2).with_timeout(LONG_TIMEOUT);
    let began = raft.times().await.expect("served");
    for hours in [4, 6, 20_000] {
        raft.set(hours).await.expect("served");
    }
    cluster.advance(4 * HOUR).await;
    assert_eq!(raft.rung().await.expect("served"), [4, 4]);
    assert_eq!(hours_since(&raft, began).await, [4, 4]);

    let calls = async {
        for _ in 0..50 {
            raft.times().await.expect("no call notices the jump");
        }
    };
    tokio::join!(cluster.advance(20_000 * HOUR), calls);
    assert_eq!(raft.rung().await.expect("served"), [4, 4, 6, 6, 20_000, 20_000]);
    assert_eq!(hours_since(&raft, began).await, [20_004, 20_004]);
    cluster.shutdown().await;
}

#[actix_rt::test]
async fn jump_counts_once_after_a_failover_and_a_restart() {
    let mut cluster = LocalCluster::<Alarms>::builder(3).durable().start(Alarms::default).await.expect("it starts");
    let began = cluster.node(1).with_timeout(LONG_TIMEOUT).times().await.expect("served");
    for id in 1..=3 {
        cluster.advance(HOUR).await;
        cluster.stop(id).await;
        cluster.advance(HOUR).await;
        cluster.restart(id).await.expect("it starts");
        assert_eq!(hours_since(&cluster.node(id).with_timeout(LONG_TIMEOUT), began).await, [2 * id; 2]);
    }
    cluster.shutdown().await;
}

#[actix_rt::test]
async fn jump_waits_for_the_successor_of_a_leader_that_is_cut_off() {
    let cluster = LocalCluster::<Alarms>::start(3).await.expect("it starts");
    cluster.node(1).with_timeout(LONG_TIMEOUT).set(1).await.expect("served");
    let last = raft_actor::NodeId::new(3);
    cluster.node(3).with_timeout(LONG_TIMEOUT).transfer_leadership(last).await.expect("all nodes run");
    cluster.network().isolate(last);
    cluster.advance(HOUR).await;
    assert_eq!(cluster.node(1).with_timeout(LONG_TIMEOUT).rung().await.expect("served"), [1, 1]);
}
