//! Tests of what callers are told, depending on the applied entries and on the clock.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use raft_actor_core::{Entry, Payload};

use super::*;
use crate::WriteError;
use crate::clock::Clock;
use crate::handle::{ClientQueue, QueueLimits, RequestQueue};
use crate::state_machine::WriteRequests;
use crate::test_counter::Counter;

type Caller = Pin<Box<dyn Future<Output = Result<u64, WriteError>>>>;

const HOUR: Duration = Duration::from_secs(3600);

struct Node {
    queue: Arc<RequestQueue<Counter>>,
    face: ClientQueue,
    requests: PendingRequests,
}

impl Node {
    fn new() -> Self {
        let limits = QueueLimits { requests_max: 100, ..QueueLimits::default() };
        let (queue, face) = RequestQueue::<Counter>::new(limits, Clock::start());
        Self { queue, face, requests: PendingRequests::new() }
    }

    fn write(&self, timeout: Duration) -> Caller {
        Box::pin(self.queue.write(1, timeout))
    }

    /// Appends this many commands to the log, the first one at `first`.
    fn propose(&mut self, callers: usize, term: u64, first: u64) -> Vec<Caller> {
        let callers = (0..callers).map(|_| self.write(HOUR)).collect();
        let waiting = self.face.writes().waiting;
        self.requests.propose(LogPosition::new(Term::new(term), LogIndex::new(first)), waiting);
        callers
    }

    /// Gives these entries to the state machine, which answers each caller with the index of its command.
    fn apply(&mut self, first: u64, terms: &[u64]) {
        let entries = entries(first, terms);
        let through = entries.last_position().expect("some").index;
        for (index, mut answers) in self.requests.apply(&entries) {
            for answer in index.get().. {
                if answers.is_empty() {
                    break;
                }
                answers.answer::<WriteRequests<Counter>>(answer);
            }
        }
        self.requests.applied(through);
    }

    fn has_full_capacity(&self) -> bool {
        let callers: Vec<Caller> = (0..100).map(|_| self.write(HOUR)).collect();
        let all = callers.into_iter().all(|caller| caller.now_or_never().is_none());
        let _ = self.face.batch();
        all
    }
}

fn entries(first: u64, terms: &[u64]) -> Entries {
    let entry = |(index, term): (u64, &u64)| Entry {
        position: LogPosition::new(Term::new(*term), LogIndex::new(index)),
        payload: Payload::Noop,
    };
    (first..).zip(terms).map(entry).collect()
}

/// Returns what each caller was told: the index of its command, `unknown` or `not applied`. Or `waits`, if it has no
/// answer.
fn caller_outcomes(callers: &mut [Caller]) -> Vec<String> {
    let told = |caller: &mut Caller| match caller.now_or_never() {
        None => "waits".to_owned(),
        Some(Ok(index)) => index.to_string(),
        Some(Err(error)) if error.maybe_applied() => "unknown".to_owned(),
        Some(Err(_)) => "not applied".to_owned(),
    };
    callers.iter_mut().map(told).collect()
}

#[test]
fn callers_are_answered_by_position_in_any_batching() {
    let mut node = Node::new();
    let mut first = node.propose(3, 1, 5);
    let mut second = node.propose(2, 1, 8);
    node.apply(1, &[1, 1, 1, 1, 1]);
    node.apply(6, &[1, 1, 1]);
    assert_eq!(caller_outcomes(&mut first), ["5", "6", "7"]);
    assert_eq!(caller_outcomes(&mut second), ["8", "waits"]);
    node.apply(9, &[1, 1]);
    assert_eq!(second.remove(1).now_or_never().and_then(Result::ok), Some(9));
}

#[test]
fn command_overwritten_by_other_term_is_not_applied() {
    let mut node = Node::new();
    let mut callers = node.propose(4, 3, 5);
    node.apply(5, &[3, 3, 4, 4]);
    assert_eq!(caller_outcomes(&mut callers), ["5", "6", "not applied", "not applied"]);
}

/// Terms in a log never decrease, so no entry of an earlier term can follow an applied entry of a later one.
#[test]
fn later_term_fails_higher_positions_and_frees_them() {
    let mut node = Node::new();
    let mut callers = node.propose(100, 3, 50);
    assert!(matches!(node.write(HOUR).now_or_never(), Some(Err(WriteError::Overloaded {}))));
    node.apply(50, &[4]);
    assert_eq!(caller_outcomes(&mut callers), vec!["not applied"; 100]);
    assert!(node.has_full_capacity(), "the log may never grow as long again");
}

#[test]
fn same_term_entry_resolves_no_higher_position() {
    let mut node = Node::new();
    let mut callers = node.propose(2, 3, 50);
    node.apply(40, &[2, 3]);
    assert_eq!(caller_outcomes(&mut callers), ["waits", "waits"]);
}

/// The node led two terms. Its second term began at a lower index than its first term had reached.
#[test]
fn overlapping_positions_are_kept_apart_by_term() {
    let mut node = Node::new();
    let mut lost = node.propose(4, 3, 10);
    let mut kept = node.propose(2, 5, 9);
    node.apply(8, &[5, 5, 5, 5]);
    assert_eq!(caller_outcomes(&mut lost), vec!["not applied"; 4]);
    assert_eq!(caller_outcomes(&mut kept), ["9", "10"]);
}

#[test]
fn timeout_after_append_reports_maybe_applied() {
    let mut node = Node::new();
    let mut callers = node.propose(2, 1, 1);
    node.requests.fail_expired(Time::from_millis(7_200_000));
    assert_eq!(caller_outcomes(&mut callers), ["unknown", "unknown"]);
    assert_eq!(node.requests.earliest_deadline, Time::NEVER);
    node.apply(1, &[1, 1]);
    assert!(node.has_full_capacity());
}

/// Answers to an earlier run of this node may still be in flight, and arrive at this run.
#[test]
fn request_ids_differ_across_restarts() {
    let names = |run| {
        let mut ids = crate::node::requests::RequestIds::new(run);
        [ids.next_id(), ids.next_id()]
    };
    let one = names(1);
    let other = names(2);
    assert_eq!(one[1], one[0] + 1);
    assert!(one.iter().all(|id| !other.contains(id)), "{one:?} {other:?}");
}

#[test]
fn all_callers_are_answered_when_the_node_stops() {
    let mut node = Node::new();
    let mut proposed = node.propose(1, 1, 1);
    let mut applying = node.propose(1, 1, 2);
    let answers = node.requests.apply(&entries(1, &[1, 1]));
    node.requests.on_stop(&StopReason::ShutDown);
    drop(answers);
    for mut unknown in [proposed.remove(0), applying.remove(0)] {
        assert_eq!(caller_outcomes(std::slice::from_mut(&mut unknown)), ["unknown"]);
    }
}

#[test]
fn mutated_read_indexes_are_refused_or_round_trip() {
    let sample = encode_read_index(Term::new(3), LogIndex::new(70));
    let mut accepted = 0;
    for bytes in crate::fuzz::mutations(&[&sample[..]]) {
        let Some((term, index)) = decode_read_index(&bytes) else { continue };
        assert_eq!(encode_read_index(term, index).to_vec(), bytes);
        accepted += 1;
    }
    assert!(accepted > 0);
}
