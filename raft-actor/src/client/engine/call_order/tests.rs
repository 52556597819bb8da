//! Runs the rule against the members' sessions.

use super::*;
use crate::revision::ORDERED_CALLS;
use crate::state_machine::Versions;
use crate::state_machine::entry::LeaderStamp;
use crate::state_machine::sessions::{DuplicateCheck, Sessions};

const LIFETIME_MS: u32 = 60_000;

struct Bench {
    order: CallOrder,
    sessions: Sessions,
    now_ms: u64,
    evicted: Vec<String>,
    applied: Vec<u8>,
    outcomes: Vec<Result<(), WriteError>>,
}

impl Bench {
    /// Call 0 has opened the session.
    fn new(revision: u32) -> Self {
        let mut order = CallOrder::new(7, Duration::from_millis(LIFETIME_MS.into()), Duration::from_secs(5));
        order.members_keep_order = revision >= ORDERED_CALLS;
        let mut sessions = Sessions::default();
        sessions.raise_versions(Versions { commands: 0, revision });
        let mut bench = Self { order, sessions, now_ms: 1, evicted: vec![], applied: vec![], outcomes: vec![] };
        bench.push(0..1);
        bench.finish();
        bench
    }

    fn push(&mut self, calls: std::ops::Range<u8>) {
        calls.for_each(|call| self.order.push(vec![call].into(), Time::from_millis(self.now_ms)));
    }

    fn round(&mut self) -> Vec<(CallAttempt, Bytes)> {
        let mut sent = Vec::new();
        while let Some(step) = self.order.next_step(Time::from_millis(self.now_ms)) {
            match step {
                CallStep::Send(attempt, framed) => sent.push((attempt, framed)),
                CallStep::End(outcome) => self.outcomes.push(outcome),
            }
        }
        sent
    }

    fn apply(&mut self, framed: &[u8]) -> Result<(), WriteError> {
        let once = entry::session_of(framed).header;
        if self.evicted.iter().any(|name| name == once.client) {
            return Err(WriteError::SessionExpired {});
        }
        match self.sessions.look_up(&once, LeaderStamp { time_ms: self.now_ms, lifetime_ms: LIFETIME_MS }) {
            DuplicateCheck::New => {
                self.applied.extend(entry::DecodedEntry::decode(framed).command().unwrap().bytes);
                self.sessions.remember(once.client, once.sequence, Bytes::from_static(b"\x01"));
            }
            DuplicateCheck::Answered(_) => {}
            DuplicateCheck::Forgotten => return Err(WriteError::SessionExpired {}),
        }
        Ok(())
    }

    fn report(&mut self, attempt: &CallAttempt, outcome: Result<(), WriteError>) {
        self.order.on_outcome(attempt, outcome, Time::from_millis(self.now_ms));
    }

    /// Runs a round without faults, which takes a second. Returns its size.
    fn deliver(&mut self) -> usize {
        let round = self.round();
        self.now_ms += 1_000;
        for (attempt, framed) in &round {
            let outcome = self.apply(framed);
            self.report(attempt, outcome);
        }
        round.len()
    }

    fn finish(&mut self) -> Vec<usize> {
        std::iter::repeat_with(|| self.deliver()).take_while(|size| *size > 0).collect()
    }
}

/// Each of the first five attempts meets each of seven fates. Delayed copies arrive after each round, the newest first.
#[test]
fn calls_keep_their_order_under_all_short_runs_of_faults() {
    for (revision, plan) in (0..7_u32.pow(5)).flat_map(|plan| [(0, plan), (ORDERED_CALLS, plan)]) {
        let mut bench = Bench::new(revision);
        let mut fates = plan;
        let mut delayed = Vec::<Bytes>::new();
        bench.push(1..5);
        while bench.outcomes.len() < 5 {
            let late = std::mem::take(&mut delayed);
            for (attempt, framed) in bench.round() {
                match fates % 7 {
                    1 | 2 => delayed.push(framed.clone()),
                    3 => drop(bench.apply(&framed)),
                    5 => bench.sessions.erase_answers(),
                    6 => bench.evicted.push(bench.order.name.clone()),
                    _ => {}
                }
                let outcome = match fates % 7 {
                    1 => Err(WriteError::TimedOut { maybe_applied: true }),
                    2 | 3 => Err(WriteError::Unknown {}),
                    4 => Err(WriteError::Overloaded {}),
                    _ => bench.apply(&framed),
                };
                bench.report(&attempt, outcome);
                fates /= 7;
            }
            late.iter().rev().for_each(|framed| drop(bench.apply(framed)));
        }
        assert!(bench.applied.is_sorted_by(|a, b| a < b), "{revision}, {plan}: {:?}", bench.applied);
        for (call, outcome) in (0..).zip(&bench.outcomes) {
            let is_unknown = outcome.as_ref().is_err_and(WriteError::maybe_applied);
            assert!(is_unknown || outcome.is_ok() == bench.applied.contains(&call), "{revision}, {plan}: call {call}");
        }
    }
}

#[test]
fn refusal_fails_only_its_own_call() {
    let mut bench = Bench::new(ORDERED_CALLS);
    bench.push(1..6);
    for (call, (attempt, framed)) in (1..).zip(bench.round()) {
        let outcome = if call == 2 { Err(WriteError::DiskFull { free_bytes: None }) } else { bench.apply(&framed) };
        bench.report(&attempt, outcome);
    }
    assert_eq!((bench.finish(), bench.applied), (vec![1, 2], vec![0, 1, 3, 4, 5]));
}

#[test]
fn calls_in_flight_fit_remembered_responses() {
    let mut bench = Bench::new(ORDERED_CALLS);
    (0..5).for_each(|_| bench.push(0..250));
    assert_eq!(bench.finish(), [1_024, 226]);
}

#[test]
fn large_response_lowers_the_calls_in_flight() {
    let mut bench = Bench::new(5);
    bench.order.on_response(1 << 20);
    bench.push(0..40);
    assert_eq!(bench.finish().into_iter().max(), Some(8));
}

#[test]
fn old_revision_gets_many_calls_only_from_a_backlog() {
    let mut bench = Bench::new(4);
    bench.push(1..100);
    assert_eq!(bench.finish(), [vec![1; 15], vec![84]].concat());
    bench.push(100..105);
    for _ in 100..105 {
        let [(attempt, framed)] = &bench.round()[..] else { panic!("a few calls with fast answers are no backlog") };
        let outcome = bench.apply(framed);
        bench.report(attempt, outcome);
    }
    bench.push(105..110);
    assert_eq!((bench.finish(), bench.applied), (vec![1, 4], Vec::from_iter(0..110)));
}

/// Returns the attempts of calls 16 to 19. The address knows nothing of the revision.
fn backlog_in_flight(revision: u32) -> (Bench, Vec<(CallAttempt, Bytes)>) {
    let mut bench = Bench::new(revision);
    bench.order.members_keep_order = false;
    bench.push(1..20);
    (1..16).for_each(|_| assert_eq!(bench.deliver(), 1));
    let round = bench.round();
    (bench, round)
}

#[test]
fn backlog_keeps_its_order_before_the_member_has_replayed_the_revision() {
    let (mut bench, round) = backlog_in_flight(ORDERED_CALLS);
    for (attempt, framed) in round.iter().rev() {
        let outcome = bench.apply(framed);
        bench.report(attempt, outcome);
    }
    bench.finish();
    assert_eq!(bench.applied, Vec::from_iter(0..20));
}

#[test]
fn call_that_has_overtaken_is_not_applied_again_in_a_new_session() {
    let (mut bench, round) = backlog_in_flight(4);
    round[1..3].iter().for_each(|(_, framed)| bench.apply(framed).unwrap());
    bench.sessions = Sessions::default();
    let outcomes = [bench.apply(&round[0].1), Err(WriteError::Unknown {}), Ok(()), bench.apply(&round[3].1)];
    round.iter().zip(outcomes).for_each(|((attempt, _), outcome)| bench.report(attempt, outcome));
    bench.deliver();
    round[1..3].iter().for_each(|(_, late_copy)| drop(bench.apply(late_copy)));
    bench.finish();
    assert_eq!(bench.applied[16..], [17, 18, 16, 19]);
    assert!(matches!(&bench.outcomes[16..], [Ok(()), Err(error), Ok(()), Ok(())] if error.maybe_applied()));
}

#[test]
fn expiry_and_eviction_fail_no_call() {
    let mut bench = Bench::new(ORDERED_CALLS);
    bench.now_ms += 2 * u64::from(LIFETIME_MS);
    bench.push(1..4);
    assert_eq!((bench.finish(), bench.order.renames), (vec![3, 1, 2], 0));
    bench.evicted.push(bench.order.name.clone());
    bench.push(4..7);
    assert_eq!((bench.finish(), bench.order.renames), (vec![3, 1, 1, 2], 1));
    assert_eq!(bench.applied, Vec::from_iter(0..7));
}

#[test]
fn name_stays_while_a_failed_call_may_open_it() {
    let mut bench = Bench::new(ORDERED_CALLS);
    bench.evicted.push(bench.order.name.clone());
    bench.push(1..3);
    bench.deliver();
    let (opening, _) = bench.round().remove(0);
    bench.report(&opening, Err(WriteError::TimedOut { maybe_applied: true }));
    bench.finish();
    bench.now_ms += u64::from(LIFETIME_MS / 2);
    bench.push(3..4);
    bench.finish();
    assert_eq!(bench.applied, [0, 3]);
}

/// The stored form of call 2, which acknowledges nothing. Old members apply it without call 1, so new ones must do so beside them.
#[test]
fn stored_call_waits_for_its_predecessor_from_revision_5() {
    let stored = [&[1][..], &[0; 12], &[1, 2], &[0; 15], b"\x1a\0>000000000000000900000000\x09"].concat();
    assert_eq!([4, 5].map(|revision| Bench::new(revision).apply(&stored).is_ok()), [true, false]);
}
