//! Tests of `WaitingCallers`, in which a node keeps the callers that wait for an answer.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Waker};
use std::time::Duration;

use raft_actor_core::Time;
use serde::{Deserialize, Serialize};

use super::support::*;
use crate::callers::Failure;
use crate::clock::Clock;
use crate::handle::queue::RequestQueue;
use crate::handle::{QueueLimits, ReadError, WriteError};
use crate::state_machine::ReadRequests;
use crate::state_machine::views::Consistency;
use crate::tests::CountingWaker;
use crate::{ApplyContext, StateMachine};

#[test]
fn dropped_batch_reports_maybe_applied() {
    let (queue, node) = words();
    let callers = queue.words(200);
    drop(node.writes());
    for caller in callers {
        let error = expect_write_error(caller);
        assert!(matches!(error, WriteError::NodeStopped { maybe_applied: true, .. }), "{error}");
    }
}

#[test]
fn failed_batch_gives_every_caller_the_reason() {
    let (queue, node) = words();
    let callers = queue.words(3);
    node.writes().waiting.fail(Failure::NoLeader { leader: Some(2.into()) });
    for caller in callers {
        let error = expect_write_error(caller);
        assert_eq!(error.leader(), Some(2.into()));
        assert!(!error.maybe_applied());
    }
}

#[test]
fn caller_gets_only_its_first_outcome() {
    let (queue, node) = words();
    let callers = queue.words(3);
    let mut waiting = node.writes().waiting;
    let mut answers = waiting.answers();
    answers.answer::<WordWrites>(0);
    waiting.expire(far_deadline(), timed_out());
    answers.answer::<WordWrites>(1);
    answers.answer::<WordWrites>(2);
    waiting.fail(Failure::Unknown);
    let outcomes: Vec<_> = callers.into_iter().map(|caller| expect_ready(caller).ok()).collect();
    assert_eq!(outcomes, [Some(0), None, None]);
}

#[test]
fn split_of_waiting_callers_keeps_their_order() {
    let (queue, node) = words();
    let mut callers = queue.words(100);
    let mut waiting = node.writes().waiting;
    callers.extend(queue.words(100));
    waiting.append(node.writes().waiting);
    assert_eq!(waiting.len(), 200);
    let mut from = 0;
    for n in [1, 62, 1, 1, 0, 35, 60, 40] {
        let part = waiting.split_to(n);
        assert_eq!(part.len(), n);
        answer(part, from);
        from += n as u64;
    }
    assert!(waiting.is_empty());
    assert_answered_in_order(callers);
}

#[test]
fn expiry_fails_only_due_callers_and_keeps_slots() {
    let (queue, node) = words();
    let timeouts = [0, 7200, 0, 7200].map(Duration::from_secs);
    let callers = timeouts.map(|timeout| queue.write(String::new(), timeout));
    let mut waiting = node.writes().waiting;
    assert!(waiting.earliest_deadline() < far_deadline());
    assert!(waiting.latest_deadline() > far_deadline());
    waiting.expire(far_deadline(), timed_out());
    assert_eq!(waiting.len(), 4);
    assert!(waiting.earliest_deadline() > far_deadline());
    answer(waiting, 10);
    let outcomes = callers.map(|caller| expect_ready(caller).map_err(|error| error.maybe_applied()));
    assert!(matches!(outcomes, [Err(true), Ok(11), Err(true), Ok(13)]), "{outcomes:?}");
}

#[test]
fn earliest_deadline_is_a_lower_bound() {
    let (queue, node) = words();
    let _callers = queue.words(2);
    let mut waiting = node.writes().waiting;
    let earliest = waiting.earliest_deadline();
    let mut answers = waiting.answers();
    answers.answer::<WordWrites>(0);
    answers.answer::<WordWrites>(1);
    assert_eq!(waiting.earliest_deadline(), earliest, "it may be stale");
    waiting.expire(far_deadline(), timed_out());
    assert_eq!(waiting.earliest_deadline(), Time::NEVER);
}

#[test]
fn capacity_returns_once_when_all_are_answered() {
    let (queue, node) = limited_queue(2, 1 << 20);
    let _callers = queue.words(2);
    let mut waiting = node.writes().waiting;
    let mut answers = waiting.answers();
    answers.answer::<WordWrites>(0);
    assert!(!waiting.is_answered());
    assert!(matches!(expect_write_error(queue.write_word("still full")), WriteError::Overloaded {}));
    answers.answer::<WordWrites>(1);
    assert!(waiting.is_answered());
    let _more = queue.words(2);
    waiting.complete();
    drop(answers);
    assert!(matches!(expect_write_error(queue.write_word("full again")), WriteError::Overloaded {}));
}

#[test]
fn capacity_returns_when_node_drops_batch_first() {
    let (queue, node) = limited_queue(2, 1 << 20);
    let _callers = queue.words(2);
    let mut waiting = node.writes().waiting;
    let answers = waiting.answers();
    drop(waiting);
    let _more = queue.words(2);
    drop(answers);
    assert!(matches!(expect_write_error(queue.write_word("full again")), WriteError::Overloaded {}));
}

#[test]
fn dropped_answers_fail_their_callers() {
    let (queue, node) = words();
    let callers = queue.words(3);
    let mut waiting = node.writes().waiting;
    let mut answers = waiting.answers();
    answers.answer::<WordWrites>(0);
    drop(answers);
    assert!(waiting.is_answered());
    let outcomes: Vec<_> = callers.into_iter().map(|caller| expect_ready(caller).ok()).collect();
    assert_eq!(outcomes, [Some(0), None, None]);
}

#[test]
fn caller_is_woken_through_its_latest_waker() {
    let (queue, node) = words();
    let mut caller = queue.write_word("a");
    let old = Arc::new(CountingWaker::default());
    let new = Arc::new(CountingWaker::default());
    for wakes in [&old, &new] {
        let waker = Waker::from(Arc::clone(wakes));
        assert!(std::pin::Pin::new(&mut caller).poll(&mut Context::from_waker(&waker)).is_pending());
    }
    answer(node.writes().waiting, 0);
    assert_eq!((old.count(), new.count()), (0, 1));
    assert_eq!(expect_ready(caller).expect("answered"), 0);
}

#[test]
fn waiting_query_is_read_and_answered_in_place() {
    let (queue, node) = words();
    let reader = queue.read(42, Consistency::Linearizable, SECOND);
    let mut waiting = node.reads();
    let mut answers = waiting.answers();
    assert_eq!(answers.input::<WordReads>(), Some(42));
    answers.answer::<WordReads>(Some("answer".to_owned()));
    assert_eq!(expect_ready(reader).expect("answered").as_deref(), Some("answer"));
}

#[test]
fn abandoned_query_is_not_run() {
    let (queue, node) = words();
    drop(queue.read(1, Consistency::Linearizable, SECOND));
    let expired = queue.read(2, Consistency::Linearizable, Duration::ZERO);
    let asked = queue.read(3, Consistency::Linearizable, Duration::from_secs(7200));
    let mut waiting = node.reads();
    waiting.expire(far_deadline(), timed_out());
    let mut answers = waiting.answers();
    let mut inputs = Vec::new();
    while !answers.is_empty() {
        match answers.input::<WordReads>() {
            Some(input) => {
                inputs.push(input);
                answers.answer::<WordReads>(None);
            }
            None => answers.skip(),
        }
    }
    assert_eq!(inputs, [3]);
    assert!(matches!(expect_ready(expired), Err(ReadError::TimedOut {})));
    assert_eq!(expect_ready(asked).expect("answered"), None);
}

/// A state machine whose queries and answers are counted while they are alive.
#[derive(Clone, Default, Serialize, Deserialize)]
struct CountingMachine;

static ALIVE: AtomicUsize = AtomicUsize::new(0);

#[derive(Serialize, Deserialize)]
struct TrackedValue;

impl TrackedValue {
    fn new() -> Self {
        ALIVE.fetch_add(1, Ordering::SeqCst);
        Self
    }
}

impl Drop for TrackedValue {
    fn drop(&mut self) {
        ALIVE.fetch_sub(1, Ordering::SeqCst);
    }
}

impl StateMachine for CountingMachine {
    type Command = ();
    type Response = ();
    type Query = TrackedValue;
    type Answer = TrackedValue;
    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}
    fn query(&self, query: TrackedValue) -> TrackedValue {
        query
    }
}

#[test]
fn abandoned_queries_and_answers_are_freed_at_once() {
    let (queue, node) = RequestQueue::<CountingMachine>::new(QueueLimits::default(), Clock::start());
    let mut kept = queue.read(TrackedValue::new(), Consistency::Local, SECOND); // keeps the page of all slots alive
    let fetched_never = queue.read(TrackedValue::new(), Consistency::Local, SECOND);
    let failed = queue.read(TrackedValue::new(), Consistency::Local, SECOND);
    let mut waiting = node.batch().and_then(|batch| batch.local_reads).expect("reads");
    let mut answers = waiting.answers();
    drop(answers.input::<ReadRequests<CountingMachine>>());
    answers.answer::<ReadRequests<CountingMachine>>(TrackedValue::new());
    drop(answers.input::<ReadRequests<CountingMachine>>());
    answers.answer::<ReadRequests<CountingMachine>>(TrackedValue::new());
    assert_eq!(ALIVE.load(Ordering::SeqCst), 3, "two answers and a query");
    drop(fetched_never);
    assert_eq!(ALIVE.load(Ordering::SeqCst), 2);
    waiting.fail(Failure::Unknown);
    assert_eq!(ALIVE.load(Ordering::SeqCst), 1);
    drop(failed);
    assert!(poll_once(&mut kept).expect("ready").is_ok());
    assert_eq!(ALIVE.load(Ordering::SeqCst), 0);
}
