//! The state machine of `--actors`: it has timers, an outbox and a feed, and a nested actor. Applications wait for it.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::nested::Tell;
use raft_actor::prelude::*;
use raft_simulator::{Request, SimClient, SimCluster, SimRng};

const KEYS: u64 = 12;
/// Delays of timers in milliseconds. Equal ones become due together, and long ones outlast a quiescence.
const DELAYS_MS: [u64; 7] = [0, 3, 40, 300, 300, 2_000, 7_000];
const SETTLES_AFTER: Duration = Duration::from_millis(300);

/// Rings reminders. Each one counts for its key, and becomes an event and a job. A second actor settles them.
#[replicated(version = 1)]
pub(super) struct Reminders {
    timers: Timers<reminders::Ring>,
    /// The deadlines once more, as a second opinion on the timers.
    deadlines: BTreeMap<u64, Duration>,
    counts: BTreeMap<u64, u64>,
    jobs: Outbox<(u64, u64)>,
    events: Feed<(u64, u64)>,
    /// The number of rings that the second actor has settled.
    confirmed: u64,
    #[actor]
    ledger: Ledger,
}

impl Default for Reminders {
    fn default() -> Self {
        Self {
            timers: Timers::default(),
            deadlines: BTreeMap::new(),
            counts: BTreeMap::new(),
            jobs: Outbox::with_capacity(40),
            events: Feed::with_limits(60, 1 << 20),
            confirmed: 0,
            ledger: Ledger::default(),
        }
    }
}

#[handlers]
impl Reminders {
    /// Sets the reminders of two keys, or cancels them.
    fn set(&mut self, keys: [u64; 2], delay: Option<Duration>, ctx: &mut ApplyContext<'_>) -> usize {
        assert!(self.is_balanced(), "two actors change together, or neither does");
        for key in keys {
            assert_eq!(
                self.timers.cancel(&reminders::Ring { key }),
                self.deadlines.remove(&key).is_some(),
                "a timer is set until it rings"
            );
            if let Some(delay) = delay {
                self.timers.set(reminders::Ring { key }, delay, ctx);
                self.deadlines.insert(key, ctx.time() + delay);
            }
            self.events.push((key, 0), ctx);
        }
        self.timers.len()
    }

    fn ring(&mut self, key: u64, ctx: &mut ApplyContext<'_>) {
        let deadline = self.deadlines.remove(&key).expect("a timer rings once");
        assert!(deadline <= ctx.time(), "a timer is never early");
        assert!(self.deadlines.values().all(|other| deadline <= *other), "timers ring in order");
        let count = self.counts.entry(key).or_default();
        *count += 1;
        self.events.push((key, *count), ctx);
        // The outbox is full while its workers are cut off.
        let _ = self.jobs.push((key, *count), ctx);
        ctx.tell::<Ledger>(ledger::Note);
    }

    fn confirm(&mut self, rings: u64) {
        self.confirmed += rings;
    }

    /// Returns whether each actor has got all that the other has told it.
    fn is_balanced(&self) -> bool {
        self.counts.values().sum::<u64>() == self.ledger.open + self.ledger.settled
            && self.confirmed == self.ledger.settled
    }

    fn count(&self, key: u64) -> u64 {
        self.counts.get(&key).copied().unwrap_or(0)
    }

    fn position(&self, ctx: &QueryContext) -> (u64, Duration) {
        (ctx.index().get(), ctx.time())
    }

    /// Returns the events of the keys below a limit.
    fn rings(&self, after: LogIndex, below: u64) -> FeedPage<(u64, u64)> {
        self.events.after(after, |(key, _)| *key < below)
    }

    #[state_machine]
    fn digest(&self) -> Option<raft_actor::Digest> {
        Some(raft_actor::Digest::of(self.clone()))
    }

    #[state_machine]
    fn view(&self) -> Option<View<Self>> {
        Some(View::of(self.clone()))
    }
}

/// Collects rings, and settles them after a delay or at a client's call. Each settlement becomes a job.
#[replicated]
pub(super) struct Ledger {
    open: u64,
    settled: u64,
    due: Timers<ledger::Settle>,
    bills: Outbox<u64>,
}

impl Default for Ledger {
    fn default() -> Self {
        Self { open: 0, settled: 0, due: Timers::default(), bills: Outbox::with_capacity(40) }
    }
}

#[handlers]
impl Ledger {
    fn note(&mut self, ctx: &mut ApplyContext<'_>) {
        assert_eq!(self.due.is_empty(), self.open == 0, "the timer of a nested actor is set until it fires");
        if self.open == 0 {
            self.due.set(ledger::Settle, SETTLES_AFTER, ctx);
        }
        self.open += 1;
    }

    fn settle(&mut self, ctx: &mut ApplyContext<'_>) -> u64 {
        self.due.cancel(&ledger::Settle);
        let rings = std::mem::take(&mut self.open);
        if rings > 0 {
            self.settled += rings;
            let _ = self.bills.push(self.settled, ctx);
            ctx.tell::<Reminders>(reminders::Confirm { rings });
        }
        self.settled
    }
}

/// Configures clusters with workers, a busy and a quiet consumer, and a waiter on every server.
pub(super) fn cluster(nodes: u64) -> SimCluster<Reminders> {
    let cluster = SimCluster::<Reminders>::of(nodes).outbox::<(u64, u64)>().outbox_of::<reminders::ToLedger, u64>();
    cluster
        .feed(|after| reminders::Rings { after, below: KEYS })
        .feed(|after| reminders::Rings { after, below: 1 })
        .server_task(wait_for_rings)
        .server_task(expect_no_divergence)
        .server_task(expect_balance)
}

/// No read may see a state in which only one of the two actors has changed.
async fn expect_balance(raft: SimClient<Reminders>) -> Result<(), String> {
    while raft.ask_until(reminders::IsBalanced, |is_balanced| !is_balanced).await.is_err() {
        raft.sleep(Duration::from_millis(300)).await;
    }
    Err("an actor has changed without the one that it has told".to_owned())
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
        if raft.ask_until(reminders::Count { key }, is_done).await.is_err() {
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
            let delay = Some(Duration::from_millis(*chance.pick(&DELAYS_MS)));
            Request::Write(Reminders::wrap_command(reminders::Set { keys, delay }))
        }
        5 => Request::Write(Reminders::wrap_command(reminders::Set { keys, delay: None })),
        6 if keys[1] == 0 => Request::Write(Reminders::wrap_command(reminders::ToLedger(ledger::Settle))),
        6 | 7 => Request::Read(Reminders::wrap_query(reminders::Count { key: keys[0] })),
        8 => Request::ReadLease(Reminders::wrap_query(reminders::Position)),
        _ => Request::ReadLocal(Reminders::wrap_query(reminders::Position)),
    }
}
