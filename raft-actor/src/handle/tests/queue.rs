//! Tests of the client queue.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use raft_actor_core::Time;
use serde::{Deserialize, Serialize};

use super::support::*;
use crate::callers::Failure;
use crate::clock::Clock;
use crate::encoding::decode;
use crate::envelope::{Forward, ForwardError, ForwardKind};
use crate::handle::queue::RequestQueue;
use crate::handle::{QueueLimits, ReadError, WriteError};
use crate::state_machine::entry::plain;
use crate::state_machine::views::Consistency;
use crate::tests::CountingWaker;
use crate::{ApplyContext, StateMachine};

#[test]
fn write_is_in_the_queue_before_its_future_is_polled() {
    let (queue, node) = words();
    drop(queue.write_word("never polled"));
    let batch = node.writes();
    assert_eq!(decode::<String>(&batch.commands.iter().next().expect("it")[1..]).expect("a word"), "never polled");
    assert_eq!(batch.waiting.len(), 1);
}

#[test]
fn commands_of_any_size_keep_bytes_and_order() {
    let (queue, node) = words();
    let sizes = [0, 1, 4090, 4096, 5, 100_000, 7, 4097, 3, 0];
    let mut seen = Vec::new();
    for round in 0..3 {
        let texts: Vec<_> = sizes.iter().map(|size| "x".repeat(size + round)).collect();
        let callers: Vec<_> = texts.iter().map(|text| queue.write(text.clone(), SECOND)).collect();
        let batch = node.writes();
        let decoded: Vec<String> = batch.commands.iter().map(|bytes| decode(&bytes[1..]).expect("a word")).collect();
        assert_eq!(decoded, texts);
        // Keep the commands, so that the shared buffer cannot be reused. Later commands must not overwrite earlier
        // ones.
        seen.push((batch.commands, texts));
        drop(callers);
    }
    for (commands, texts) in seen {
        let decoded: Vec<String> = commands.iter().map(|bytes| decode(&bytes[1..]).expect("a word")).collect();
        assert_eq!(decoded, texts);
    }
}

#[test]
fn batch_enqueue_equals_single_enqueues() {
    let (queue, node) = limited_queue(1000, 1 << 20);
    let mut sizes = [5; 200];
    sizes[3] = 5_000;
    sizes[70] = 100_000;
    sizes[100] = 2 << 20;
    let texts = sizes.map(|size| "x".repeat(size));
    // The iterator that makes the commands may itself write to the queue.
    let mut inner = None;
    let mut write_meanwhile = || _ = inner.get_or_insert_with(|| queue.write_word("inner"));
    let commands = texts.iter().inspect(|_| write_meanwhile()).cloned();
    let mut callers = queue.write_many(commands, SECOND);
    assert_eq!(callers.len(), texts.len());
    let is_too_large = matches!(expect_write_error(callers.remove(100)), WriteError::TooLarge { .. });
    assert!(is_too_large, "the others are none the worse for it");
    let batch = node.writes();
    let decoded = batch.commands.iter().map(|bytes| decode::<String>(&bytes[1..]).expect("a word"));
    let accepted = texts.iter().enumerate().filter(|(at, _)| *at != 100).map(|(_, text)| text.as_str());
    assert!(decoded.eq(std::iter::once("inner").chain(accepted)));
    answer(batch.waiting, 0);
    assert!((1..).zip(callers).all(|(n, caller)| expect_ready(caller).expect("answered") == n));
}

#[test]
fn items_after_iterator_end_are_not_written() {
    let (queue, node) = words();
    let commands = ["a", "", "b"].into_iter().map_while(|word| (!word.is_empty()).then(|| word.to_owned()));
    assert_eq!(queue.write_many(commands, SECOND).len(), 1);
    assert_eq!(node.writes().commands.len(), 1);
}

#[test]
fn only_push_into_empty_queue_wakes_node() {
    let (queue, node) = words();
    let wakes = Arc::new(CountingWaker::default());
    let waker = Waker::from(Arc::clone(&wakes));
    let mut cx = Context::from_waker(&waker);
    assert!(node.poll_batch(&mut cx).is_pending());
    let _callers = (queue.write_word("a"), queue.write_word("b"), queue.read(0, Consistency::Local, SECOND));
    assert_eq!(wakes.count(), 1);
    assert!(node.poll_batch(&mut cx).is_ready());
    let _more = (queue.write_word("c"), queue.write_word("d"));
    assert_eq!(wakes.count(), 2);
}

/// A request that arrives after the node has collected the others waits for the next turn, and wakes the node for it.
#[test]
fn node_misses_no_wakeup_for_new_requests() {
    let (queue, node) = words();
    let wakes = Arc::new(CountingWaker::default());
    let waker = Waker::from(Arc::clone(&wakes));
    let _caller = queue.write_word("a");
    assert_eq!(node.collect(&waker).writes, 1);
    let _callers = [queue.write_word("b"), queue.write_word("c")];
    let (batch, has_more) = node.next_batch();
    assert_eq!((batch.writes.map(|writes| writes.commands.len()), has_more, wakes.count()), (Some(1), false, 1));
    assert_eq!(node.collect(&waker).writes, 2);
}

#[test]
fn writes_reads_and_local_reads_queue_separately() {
    let (queue, node) = words();
    let _a = queue.write_word("a");
    let _b = queue.read(1, Consistency::Linearizable, SECOND);
    let _c = queue.read(2, Consistency::Local, SECOND);
    let _d = queue.read(3, Consistency::Local, SECOND);
    let batch = node.batch().expect("a batch");
    assert_eq!(batch.writes.expect("writes").waiting.len(), 1);
    assert_eq!(batch.reads.expect("reads").len(), 1);
    assert_eq!(batch.local_reads.expect("local reads").len(), 2);
    assert!(node.batch().is_none());
}

#[test]
fn full_queue_refuses_until_requests_complete() {
    let (queue, node) = limited_queue(3, 1 << 20);
    let callers = queue.words(3);
    assert!(matches!(expect_write_error(queue.write_word("too many")), WriteError::Overloaded {}));
    assert!(matches!(expect_ready(queue.read(0, Consistency::Local, SECOND)), Err(ReadError::Overloaded {})));
    drop(callers);
    assert!(matches!(
        expect_write_error(queue.write_word("callers gave up, the node did not")),
        WriteError::Overloaded {}
    ));
    let batch = node.writes();
    assert!(matches!(expect_write_error(queue.write_word("the node has them")), WriteError::Overloaded {}));
    let mut waiting = batch.waiting;
    waiting.split_to(1).complete();
    let mut kept = queue.write_word("room for one");
    assert!(poll_once(&mut kept).is_none());
    assert!(matches!(expect_write_error(queue.write_word("and no more")), WriteError::Overloaded {}));
}

#[test]
fn queue_capacity_is_also_counted_in_bytes() {
    let word = "x".repeat(97); // 100 bytes when encoded
    let (queue, node) = limited_queue(1000, 1000);
    let _callers: Vec<_> = (0..10).map(|_| queue.write_word(&word)).collect();
    assert!(matches!(expect_write_error(queue.write_word("")), WriteError::Overloaded {}));
    let mut waiting = node.writes().waiting;
    let first = waiting.split_to(3);
    first.complete();
    let more: Vec<_> = (0..4).map(|_| queue.write_word(&word)).collect();
    let refused = more.into_iter().map(|mut caller| poll_once(&mut caller).is_some()).collect::<Vec<_>>();
    assert_eq!(refused, [false, false, false, true]);
}

#[test]
fn command_larger_than_queue_reports_its_size() {
    let (queue, _node) = limited_queue(10, 1000);
    let error = expect_write_error(queue.write_word(&"x".repeat(2000)));
    assert!(matches!(error, WriteError::TooLarge { bytes: 2004, bytes_max: 1000 }), "{error}");
    assert!(!error.maybe_applied());
}

/// The transport could not send an oversized command. It would be sent again and again, and would block all later ones.
#[test]
fn oversized_command_is_refused_even_if_forwarded() {
    let (queue, node) = words();
    let word = "x".repeat(8 << 20);
    let refused = expect_write_error(queue.write_word(&word));
    assert!(matches!(refused, WriteError::TooLarge { bytes_max, .. } if bytes_max == 8 << 20), "{refused}");
    let (outlet, replies) = reply_sink();
    let requests = vec![plain(&word)];
    let forward = Forward { id: 1, timeout_ms: 1000, kind: ForwardKind::Write, term: None, requests };
    assert!(node.accept_forward(forward, Time::ZERO, outlet, &Failure::BadRequest).writes.is_none());
    assert_eq!(replies.lock().expect("no panic")[0].outcomes, [Err(ForwardError::BadRequest)]);
}

#[test]
fn closing_fails_queued_and_later_requests() {
    let (queue, node) = words();
    let caller = queue.write_word("in line");
    let reader = queue.read(0, Consistency::Linearizable, SECOND);
    node.close(Failure::ShuttingDown);
    assert!(matches!(expect_write_error(caller), WriteError::ShuttingDown {}));
    assert!(matches!(expect_ready(reader), Err(ReadError::ShuttingDown {})));
    assert!(matches!(expect_write_error(queue.write_word("late")), WriteError::ShuttingDown {}));
    assert!(matches!(node.poll_batch(&mut Context::from_waker(Waker::noop())), Poll::Ready(None)));
}

#[test]
fn closing_wakes_the_node_so_that_its_stream_ends() {
    let (_queue, node) = words();
    let wakes = Arc::new(CountingWaker::default());
    let waker = Waker::from(Arc::clone(&wakes));
    assert!(node.poll_batch(&mut Context::from_waker(&waker)).is_pending());
    node.close(Failure::ShuttingDown);
    assert_eq!(wakes.count(), 1);
}

#[test]
fn requests_already_taken_survive_closing() {
    let (queue, node) = words();
    let caller = queue.write_word("taken");
    let batch = node.writes();
    node.close(Failure::ShuttingDown);
    answer(batch.waiting, 7);
    assert_eq!(expect_ready(caller).expect("answered"), 7);
}

#[test]
fn stopped_node_fails_all_queued_requests() {
    let (queue, node) = words();
    let caller = queue.write_word("in line");
    drop(node);
    for error in [expect_write_error(caller), expect_write_error(queue.write_word("late"))] {
        assert!(matches!(error, WriteError::NodeStopped { maybe_applied: false, .. }), "{error}");
    }
}

#[test]
fn expired_command_leaves_queue_order_intact() {
    let (queue, node) = limited_queue(5, 1 << 20);
    let timeouts = [0, 7200, 0, 0, 7200].map(Duration::from_secs);
    let words = ["a", "b", "c", "d", "e"];
    let callers = std::array::from_fn::<_, 5, _>(|n| queue.write(words[n].to_owned(), timeouts[n]));
    assert!(node.earliest_deadline() < far_deadline());
    node.expire(far_deadline());
    assert!(node.earliest_deadline() > far_deadline());
    let last = [queue.write_word("f"), queue.write_word("g"), queue.write_word("h")];

    let batch = node.writes();
    let commands: Vec<String> = batch.commands.iter().map(|bytes| decode(&bytes[1..]).expect("a word")).collect();
    assert_eq!(commands, ["b", "e", "f", "g", "h"], "who was told `not applied` must not be applied");
    answer(batch.waiting, 0);
    let outcomes = callers.map(|caller| expect_ready(caller).map_err(|error| error.maybe_applied()));
    assert!(matches!(outcomes, [Err(false), Ok(0), Err(false), Err(false), Ok(1)]), "{outcomes:?}");
    assert_eq!(last.map(|caller| expect_ready(caller).expect("answered")), [2, 3, 4]);
}

#[test]
fn expired_reads_leave_the_queue() {
    let (queue, node) = words();
    let expired = queue.read(0, Consistency::Linearizable, Duration::ZERO);
    let local = queue.read(1, Consistency::Local, Duration::ZERO);
    node.expire(far_deadline());
    assert!(matches!(expect_ready(expired), Err(ReadError::TimedOut {})));
    assert!(matches!(expect_ready(local), Err(ReadError::TimedOut {})));
    assert!(node.batch().is_none());
}

#[test]
fn each_poll_returns_a_limited_batch() {
    let (queue, node) = words();
    let callers = queue.words(20_000);
    let first = node.writes();
    assert_eq!((first.commands.len(), first.waiting.len()), (16_384, 16_384));
    let second = node.writes();
    assert_eq!((second.commands.len(), second.waiting.len()), (3616, 3616));
    answer(first.waiting, 0);
    answer(second.waiting, 16_384);
    assert_answered_in_order(callers);
}

#[test]
fn batch_is_limited_in_bytes_but_never_empty() {
    let limits = QueueLimits { command_bytes_max: 16 << 20, ..QueueLimits::default() };
    let (queue, node) = RequestQueue::<WordList>::new(limits, Clock::start());
    let large = "x".repeat(5 << 20);
    let larger = "x".repeat(9 << 20);
    let _callers: Vec<_> = [&large, &large, &larger].map(|word| queue.write_word(word)).into();
    for _ in 0..3 {
        assert_eq!(node.writes().commands.len(), 1);
    }
    assert!(node.batch().is_none());
}

/// A command that no member could decode, because it has `skip_serializing_if` without `default`. This mistake is easy
/// to make.
#[derive(Clone, Default, Serialize, Deserialize)]
struct UndecodableCommand {
    #[serde(skip_serializing_if = "is_zero")]
    value: u64,
}

fn is_zero(value: &u64) -> bool {
    *value == 0
}

impl StateMachine for UndecodableCommand {
    type Command = Self;
    type Response = ();
    type Query = ();
    type Answer = ();
    fn apply(&mut self, _: &mut ApplyContext<'_>, _: Self) {}
    fn query(&self, (): ()) {}
}

#[test]
fn undecodable_command_never_reaches_log() {
    let (queue, node) = RequestQueue::<UndecodableCommand>::new(QueueLimits::default(), Clock::start());
    let refused = expect_ready(queue.write(UndecodableCommand { value: 0 }, SECOND));
    let Err(WriteError::BadRequest { reason: Some(reason) }) = refused else { panic!("it is not refused") };
    assert_eq!(&*reason, "check its serde attributes; the log of this node has the error");
    let _fine = queue.write(UndecodableCommand { value: 1 }, SECOND);
    assert!(node.writes().commands.iter().eq([b"\0\x81\xa5value\x01"]));
}

/// A value whose `Serialize` implementation itself writes to the queue.
struct ReentrantCommand(Arc<RequestQueue<WordList>>);

impl Serialize for ReentrantCommand {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        drop(self.0.write_word("inner"));
        serializer.serialize_unit()
    }
}

#[test]
fn encoding_runs_outside_the_lock() {
    let (queue, node) = words();
    let mut out = Vec::new();
    crate::encoding::encode_into(&ReentrantCommand(Arc::clone(&queue)), &mut out).expect("encodes");
    assert_eq!(node.writes().commands.len(), 1);
}

#[test]
fn maximum_timeout_still_has_a_deadline() {
    let (queue, node) = words();
    let mut caller = queue.write(String::new(), Duration::MAX);
    let waiting = node.writes().waiting;
    assert!(waiting.earliest_deadline() < raft_actor_core::Time::NEVER, "never is for those nobody waits for");
    assert!(poll_once(&mut caller).is_none());
}
