//! A state machine, a minimal executor, and functions that play the node's part at the queue.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::Duration;

use futures_util::FutureExt;
use raft_actor_core::Time;
use serde::{Deserialize, Serialize};

use crate::callers::slots::CallerFuture;
use crate::callers::{Failure, ReplySink, WaitingCallers};
use crate::clock::Clock;
use crate::envelope::ForwardReply;
use crate::handle::queue::RequestQueue;
use crate::handle::{ClientBatch, ClientQueue, QueueLimits, WriteBatch, WriteError};
use crate::state_machine::{ReadRequests, WriteRequests};
use crate::{ApplyContext, StateMachine};

/// A list of words. Writing a word returns the number of words, and a query returns the word at an index.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct WordList(Vec<String>);

impl StateMachine for WordList {
    type Command = String;
    type Response = u64;
    type Query = u64;
    type Answer = Option<String>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, word: String) -> u64 {
        self.0.push(word);
        self.0.len() as u64
    }

    fn query(&self, index: u64) -> Option<String> {
        self.0.get(usize::try_from(index).expect("a small number")).cloned()
    }
}

pub(super) type WordWrites = WriteRequests<WordList>;
pub(super) type WordReads = ReadRequests<WordList>;

pub(super) const SECOND: Duration = Duration::from_secs(1);

pub(super) fn words() -> (Arc<RequestQueue<WordList>>, ClientQueue) {
    RequestQueue::new(QueueLimits::default(), Clock::start())
}

pub(super) fn limited_queue(requests_max: u64, bytes_max: u64) -> (Arc<RequestQueue<WordList>>, ClientQueue) {
    RequestQueue::new(QueueLimits { requests_max, bytes_max, ..QueueLimits::default() }, Clock::start())
}

impl RequestQueue<WordList> {
    pub(super) fn write_word(&self, word: &str) -> CallerFuture<WordWrites> {
        self.write(word.to_owned(), SECOND)
    }

    pub(super) fn words(&self, n: usize) -> Vec<CallerFuture<WordWrites>> {
        (0..n).map(|n| self.write_word(&n.to_string())).collect()
    }
}

impl ClientQueue {
    /// Takes requests as a node does. `None` means that the queue is closed and empty.
    pub(crate) fn poll_batch(&self, cx: &mut Context<'_>) -> Poll<Option<ClientBatch>> {
        let is_closed = self.collect(cx.waker()).is_closed;
        match self.next_batch() {
            (batch, _) if !batch.is_empty() => Poll::Ready(Some(batch)),
            _ if is_closed => Poll::Ready(None),
            _ => Poll::Pending,
        }
    }

    /// Returns the batch of requests that a node would get if it polled the queue now.
    pub(crate) fn batch(&self) -> Option<ClientBatch> {
        match self.poll_batch(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(batch) => batch,
            Poll::Pending => None,
        }
    }

    pub(crate) fn writes(&self) -> WriteBatch {
        self.batch().and_then(|batch| batch.writes).expect("somebody wrote")
    }

    pub(crate) fn reads(&self) -> WaitingCallers {
        self.batch().and_then(|batch| batch.reads).expect("somebody reads")
    }
}

/// Answers each of these callers with a number: the first with `from`, the next with `from + 1`, and so on.
pub(super) fn answer(mut waiting: WaitingCallers, from: u64) {
    let mut answers = waiting.answers();
    for n in from..from + answers.len() as u64 {
        answers.answer::<WordWrites>(n);
    }
    waiting.complete();
}

/// Polls once, with a waker that does nothing.
pub(super) fn poll_once<F: Future + Unpin>(future: &mut F) -> Option<F::Output> {
    future.now_or_never()
}

/// Returns the output of a future that must be ready.
pub(super) fn expect_ready<F: Future + Unpin>(mut future: F) -> F::Output {
    poll_once(&mut future).expect("it is ready")
}

pub(super) fn expect_write_error(mut pending: CallerFuture<WordWrites>) -> WriteError {
    poll_once(&mut pending).expect("it is ready").expect_err("it failed")
}

/// Checks that the callers were answered with 0, 1, 2 and so on.
#[track_caller]
pub(super) fn assert_answered_in_order(callers: Vec<CallerFuture<WordWrites>>) {
    for (n, caller) in (0..).zip(callers) {
        assert_eq!(expect_ready(caller).expect("answered"), n);
    }
}

/// An executor without a timer, a reactor or spawning.
pub(super) fn block_on<F: Future>(future: F) -> F::Output {
    struct ThreadWaker(Thread);
    impl Wake for ThreadWaker {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let waker = Waker::from(Arc::new(ThreadWaker(std::thread::current())));
    let mut future = pin!(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => std::thread::park(),
        }
    }
}

/// Returns a function that stands in for sending replies to another node, and the list in which it stores them.
pub(super) fn reply_sink() -> (ReplySink, Arc<Mutex<Vec<ForwardReply>>>) {
    let replies = Arc::<Mutex<Vec<ForwardReply>>>::default();
    let kept = Arc::clone(&replies);
    (Arc::new(move |reply| kept.lock().expect("no panic").push(reply)), replies)
}

pub(super) fn timed_out() -> Failure {
    Failure::TimedOut { maybe_applied: true }
}

pub(super) fn far_deadline() -> Time {
    Time::from_millis(3_600_000)
}
