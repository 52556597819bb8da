//! Tests the checks of waiters, on a clock that only queries move.

use std::cell::Cell;
use std::sync::Mutex;

use super::*;
use crate::callers::observation::fingerprint;
use crate::clock::TimeSource;
use crate::state_machine::tests::ManualClock;

/// Waiters of a state machine whose queries take 10 us each.
struct Fixture {
    waiters: Waiters,
    clock: Arc<ManualClock>,
    queries: Cell<u64>,
    topic: Option<u64>,
    is_busy: bool,
}

impl Fixture {
    fn new() -> Self {
        Self { waiters: Waiters::new(), clock: Arc::default(), queries: Cell::new(0), topic: None, is_busy: false }
    }

    fn add(&mut self, index: u64, caller: WaiterReply) {
        let seen =
            LastSeenAnswer { index: LogIndex::new(index), fingerprint: fingerprint(b"old"), is_busy: self.is_busy };
        self.waiters.add(Waiter { query: Bytes::new(), seen, caller });
    }

    /// Adds a caller that has seen the answer "old" at this index.
    fn add_local(&mut self, index: u64) -> oneshot::Receiver<ObservedAnswer> {
        let (sender, receiver) = oneshot::channel();
        self.add(index, WaiterReply::Local(sender));
        receiver
    }

    /// Checks the waiters against a new state that gives this answer.
    fn check(&mut self, index: u64, answer: &'static str) -> Time {
        self.waiters.state_changed();
        let index = LogIndex::new(index);
        let clock = Clock::of(Arc::clone(&self.clock) as _);
        self.waiters.check(
            index,
            &clock,
            &|_, seen| {
                self.clock.now_us.fetch_add(10, Ordering::Relaxed);
                self.queries.update(|count| count + 1);
                Ok((fingerprint(answer.as_bytes()) != seen)
                    .then(|| ObservedAnswer::new(answer.into(), index, Duration::ZERO)))
            },
            &|_| self.topic,
        )
    }
}

#[test]
fn waiter_wakes_only_for_another_answer_of_a_later_state() {
    let mut fixture = Fixture::new();
    let mut caller = fixture.add_local(5);
    for (index, answer) in [(4, "older"), (5, "old"), (6, "old")] {
        assert_eq!(fixture.check(index, answer), Time::NEVER);
        assert_eq!(caller.try_recv(), Err(oneshot::error::TryRecvError::Empty));
    }
    fixture.check(7, "new");
    assert_eq!(caller.try_recv(), Ok(ObservedAnswer::new("new".into(), LogIndex::new(7), Duration::ZERO)));
}

#[test]
fn waiter_with_a_topic_is_checked_only_when_that_has_changed() {
    let mut fixture = Fixture { topic: Some(7), ..Fixture::new() };
    let mut callers = [(); 2].map(|()| fixture.add_local(1));
    let _ahead = fixture.add_local(3);
    for (index, changed, queries) in [(1, 7, 0), (2, 6, 0), (3, 8, 0), (4, 8, 0), (5, 7, 3), (6, 0, 3)] {
        fixture.waiters.wake_topics(Some(&[changed]));
        fixture.check(index, "old");
        assert_eq!((fixture.queries.get(), fixture.waiters.by_topic.len()), (queries, 2 + usize::from(index >= 3)));
    }
    fixture.waiters.state_replaced();
    fixture.check(9, "new");
    assert!(callers.iter_mut().all(|caller| caller.try_recv().is_ok()));
}

/// The state changes every 100 us for ten seconds.
#[test]
fn waiter_checks_share_the_thread_and_miss_no_waiter() {
    let mut fixture = Fixture::new();
    let mut callers: Vec<_> = (0..10_000).map(|_| fixture.add_local(0)).collect();
    while fixture.clock.now() < Time::from_millis(10_000) {
        let began = fixture.clock.now_us.fetch_add(100, Ordering::Relaxed) + 100;
        fixture.check(began, "old");
        assert!(fixture.clock.now().as_micros() - began <= 200, "a slice is short");
    }
    assert!((25_000..26_000).contains(&fixture.queries.get()), "{:?} queries in 2.5 % of the time", fixture.queries);
    while let next = fixture.check(u64::MAX, "new")
        && next != Time::NEVER
    {
        fixture.clock.now_us.store(next.as_micros(), Ordering::Relaxed);
    }
    assert!(callers.iter_mut().all(|caller| caller.try_recv().is_ok()));
}

#[test]
fn busy_waiter_passes_idle_ones_until_it_is_idle_itself() {
    let mut fixture = Fixture::new();
    let _idle = Vec::from_iter((0..5_000).map(|_| fixture.add_local(1)));
    while fixture.check(2, "old") <= fixture.clock.now() {}
    fixture.is_busy = true;
    let mut busy = fixture.add_local(2);
    fixture.check(3, "old");
    fixture.check(4, "new");
    assert!(busy.try_recv().is_ok(), "the pause of the others does not hold it up");

    let _silent = fixture.add_local(4);
    fixture.check(5, "old");
    assert_eq!(fixture.waiters.busy.len(), 1);
    fixture.clock.now_us.fetch_add(10_000_000, Ordering::Relaxed);
    fixture.check(6, "old");
    assert_eq!(fixture.waiters.busy.len(), 0);
}

#[test]
fn callers_share_the_bytes_of_an_equal_answer() {
    let mut fixture = Fixture::new();
    let callers = [(); 2].map(|()| fixture.add_local(1));
    let index = LogIndex::new(2);
    let observe = |_: &[u8], _| Ok(Some(ObservedAnswer::new(b"new".to_vec().into(), index, Duration::ZERO)));
    fixture.waiters.check(index, &Clock::of(Arc::clone(&fixture.clock) as _), &observe, &|_| None);
    let [first, second] = callers.map(|mut caller| caller.try_recv().unwrap());
    assert_eq!(first.answer().as_ptr(), second.answer().as_ptr());
    assert!(fixture.waiters.last_answer.is_empty());
}

#[test]
fn pause_of_the_process_in_a_check_delays_waiters_by_one_second() {
    let mut fixture = Fixture::new();
    let mut caller = fixture.add_local(1);
    let clock = Clock::of(Arc::clone(&fixture.clock) as _);
    fixture.waiters.check(
        LogIndex::new(2),
        &clock,
        &|_, _| {
            fixture.clock.now_us.store(60_000_000, Ordering::Relaxed);
            Ok(None)
        },
        &|_| None,
    );
    assert_eq!(fixture.check(3, "new"), Time::from_millis(61_000));
    fixture.clock.now_us.store(61_000_000, Ordering::Relaxed);
    fixture.check(3, "new");
    assert!(caller.try_recv().is_ok());
}

#[test]
fn abandoned_waiters_use_bounded_memory_in_idle_group() {
    let mut fixture = Fixture::new();
    let clock = Clock::of(Arc::clone(&fixture.clock) as _);
    for _ in 0..10_000 {
        let _caller = fixture.add_local(1);
        fixture.waiters.check(LogIndex::new(1), &clock, &|_, _| Ok(None), &|_| None);
        assert!(fixture.waiters.len() <= 66);
    }
}

#[test]
fn remote_waiter_gets_one_outcome_on_timeout_or_interrupt() {
    let mut fixture = Fixture::new();
    let replies = Arc::<Mutex<Vec<ForwardReply>>>::default();
    for (position, until) in [(0, Time::from_millis(1_000)), (1, Time::from_millis(9_000))] {
        let replies = Arc::clone(&replies);
        let replies = Arc::new(move |reply| replies.lock().unwrap().push(reply));
        let outcome = Err(ForwardError::Unknown);
        fixture.add(
            1,
            WaiterReply::Remote(RemoteWaiter { replies, request: (7, position), until, outcome, _permit: None }),
        );
    }
    assert_eq!(fixture.check(1, "old"), Time::from_millis(1_000));
    fixture.clock.now_us.store(1_000_000, Ordering::Relaxed);
    assert_eq!(fixture.check(1, "old"), Time::from_millis(9_000));
    fixture.waiters.interrupt();
    let reply = |first, outcome| ForwardReply { id: 7, first, outcomes: vec![outcome] };
    assert_eq!(
        *replies.lock().unwrap(),
        [reply(0, Ok(Bytes::from_static(b"\xc0"))), reply(1, Err(ForwardError::Unknown))]
    );
}

#[test]
fn large_queries_count_for_each_kib() {
    let limit = WaiterLimit::new(3);
    assert!(matches!(limit.admit(&[0; 4_000]), Err(ReadError::TooManyWaiters { max: 3 })));
    let permits = (limit.admit(&[0; 2_048]).unwrap(), limit.admit(&[]).unwrap());
    assert!(limit.admit(&[0]).is_err());
    assert_eq!(limit.count(), 2);
    drop(permits);
    assert_eq!(limit.count(), 0);
}

#[test]
fn arrivals_with_a_topic_earn_no_pause() {
    let mut fixture = Fixture { topic: Some(7), ..Fixture::new() };
    let _callers = Vec::from_iter((0..10_000).map(|_| fixture.add_local(1)));
    (0..500).for_each(|_| _ = fixture.check(2, "old"));
    assert_eq!(fixture.waiters.by_topic.len(), 10_000, "each slice has checked 20");
}
