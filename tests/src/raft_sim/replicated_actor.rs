//! The state machine of `--actors`: it has timers, an outbox and a feed, and applications wait for it.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::Message;
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::prelude::*;
use raft_simulator::{Request, SimClient, SimCluster, SimRng};
use serde::{Deserialize, Serialize};

const KEYS: u64 = 12;
/// Delays of timers in milliseconds. Equal ones become due together, and long ones outlast a quiescence.
const DELAYS_MS: [u64; 7] = [0, 3, 40, 300, 300, 2_000, 7_000];

/// Rings reminders. Each one counts for its key, and becomes an event and a job.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Reminders {
    timers: Timers<Ring>,
    /// The deadlines once more, as a second opinion on the timers.
    deadlines: BTreeMap<u64, Duration>,
    counts: BTreeMap<u64, u64>,
    jobs: Outbox<(u64, u64)>,
    events: Feed<(u64, u64)>,
}

impl Default for Reminders {
    fn default() -> Self {
        let jobs = Outbox::with_capacity(40);
        let events = Feed::with_limits(60, 1 << 20);
        Self { timers: Timers::default(), deadlines: BTreeMap::new(), counts: BTreeMap::new(), jobs, events }
    }
}

/// Sets the reminders of two keys, or cancels them.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
struct Set([u64; 2], Option<Duration>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Ring(u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Count(u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "(u64, Duration)")]
struct Position;

/// The events of the keys below a limit.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "FeedPage<(u64, u64)>")]
struct Events(LogIndex, u64);

impl Update<Set> for Reminders {
    fn update(&mut self, Set(keys, delay): Set, ctx: &mut ApplyContext<'_>) -> usize {
        for key in keys {
            assert_eq!(
                self.timers.cancel(&Ring(key)),
                self.deadlines.remove(&key).is_some(),
                "a timer is set until it rings"
            );
            if let Some(delay) = delay {
                self.timers.set(Ring(key), delay, ctx);
                self.deadlines.insert(key, ctx.time() + delay);
            }
            self.events.push((key, 0), ctx);
        }
        self.timers.len()
    }
}

impl Update<Ring> for Reminders {
    fn update(&mut self, Ring(key): Ring, ctx: &mut ApplyContext<'_>) {
        let deadline = self.deadlines.remove(&key).expect("a timer rings once");
        assert!(deadline <= ctx.time(), "a timer is never early");
        assert!(self.deadlines.values().all(|other| deadline <= *other), "timers ring in order");
        let count = self.counts.entry(key).or_default();
        *count += 1;
        self.events.push((key, *count), ctx);
        // The outbox is full while its workers are cut off.
        let _ = self.jobs.push((key, *count), ctx);
    }
}

impl Answer<Count> for Reminders {
    fn answer(&self, Count(key): Count, _: &QueryContext) -> u64 {
        self.counts.get(&key).copied().unwrap_or(0)
    }
}

impl Answer<Position> for Reminders {
    fn answer(&self, _: Position, ctx: &QueryContext) -> (u64, Duration) {
        (ctx.index().get(), ctx.time())
    }
}

impl Answer<Events> for Reminders {
    fn answer(&self, Events(after, below): Events, _: &QueryContext) -> FeedPage<(u64, u64)> {
        self.events.after(after, |(key, _)| *key < below)
    }
}

replicated_actor!(Reminders {
    commands { set: Set }
    queries { count: Count, position: Position, events: Events }
    timers { timers }
    outboxes { jobs: (u64, u64) }
    methods {
        fn version(&self) -> u32 {
            1
        }

        fn digest(&self) -> Option<raft_actor::Digest> {
            Some(raft_actor::Digest::of(self.clone()))
        }

        fn view(&self) -> Option<View<Self>> {
            Some(View::of(self.clone()))
        }
    }
});

/// Configures clusters with workers, a busy and a quiet consumer, and a waiter on every server.
pub(super) fn cluster(nodes: u64) -> SimCluster<Reminders> {
    let cluster = SimCluster::<Reminders>::of(nodes).outbox::<(u64, u64)>();
    cluster
        .feed(|after| Events(after, KEYS))
        .feed(|after| Events(after, 1))
        .server_task(wait_for_rings)
        .server_task(expect_no_divergence)
}

/// The members compare their digests every second, and no fault may cause a false alarm.
async fn expect_no_divergence(raft: SimClient<Reminders>) -> Result<(), String> {
    while raft.diverged().is_empty() {
        raft.sleep(Duration::from_millis(100)).await;
    }
    Err(format!("a check says that {:?} have diverged", raft.diverged()))
}

/// Waits for every second ring of a key.
async fn wait_for_rings(raft: SimClient<Reminders>) -> Result<(), String> {
    let key = raft.node().get();
    let mut seen = 0;
    loop {
        let wanted = seen + 2;
        let mut went_back = false;
        let is_done = |count: &u64| {
            went_back |= *count < std::mem::replace(&mut seen, *count);
            went_back || *count >= wanted
        };
        if raft.ask_until(Count(key), is_done).await.is_err() {
            raft.sleep(Duration::from_millis(300)).await;
        }
        if went_back {
            return Err(format!("the count of key {key} went back to {seen}"));
        }
    }
}

pub(super) fn request(
    _: usize,
    chance: &mut SimRng,
) -> Request<<Reminders as StateMachine>::Command, <Reminders as StateMachine>::Query> {
    let keys = [(); 2].map(|()| chance.between(0..=KEYS - 1));
    match chance.between(0..=9) {
        0..=4 => {
            Request::Write(Reminders::wrap_command(Set(keys, Some(Duration::from_millis(*chance.pick(&DELAYS_MS))))))
        }
        5 => Request::Write(Reminders::wrap_command(Set(keys, None))),
        6 | 7 => Request::Read(Reminders::wrap_query(Count(keys[0]))),
        8 => Request::ReadLease(Reminders::wrap_query(Position)),
        _ => Request::ReadLocal(Reminders::wrap_query(Position)),
    }
}
