//! Connects the [order of calls](CallOrder) to the client queue and to the senders.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use tokio::sync::oneshot;

use super::FailedMessages;
use crate::callers::permits::{AdmissionControl, Permit, RequestCountAndBytes};
use crate::callers::slots::CallerFuture;
use crate::callers::{Failure, WriteError};
use crate::client::engine::{CallAttempt, CallOrder, CallStep};
use crate::contained_panics::contain_panic;
use crate::encoding::{encoded_size, write_to_exact_buffer};
use crate::handle::queue::RequestQueue;
use crate::revision;
use crate::state_machine::{StateMachine, WriteRequests};

type Reply<R> = oneshot::Sender<Result<R, WriteError>>;

/// Returns the revision that this member has applied.
pub(in crate::handle) type RevisionSource = Box<dyn Fn() -> u32 + Send>;

struct Caller<R> {
    message: &'static str,
    reply: Reply<R>,
    /// Waits here until the earlier calls have ended.
    response: Option<R>,
    /// Dropping these wakes the messages that wait for this call to end.
    followers: Vec<oneshot::Sender<()>>,
    _capacity: Permit,
}

/// The calls of a gateway that have not ended.
pub(super) struct Calls<S: StateMachine> {
    queue: Arc<RequestQueue<S>>,
    order: CallOrder,
    /// One for each call of `order`.
    callers: VecDeque<Caller<S::Response>>,
    in_flight: VecDeque<(CallAttempt, CallerFuture<WriteRequests<S>>)>,
    /// The client queue does not count the messages that wait here, so they have its limits once more.
    admission: AdmissionControl,
    revision: RevisionSource,
    failed: Arc<FailedMessages>,
    has_warned_of_order: bool,
    /// Whether the gateway's context polls these calls.
    pub(super) is_driven: bool,
}

impl<S: StateMachine> Calls<S> {
    pub(super) fn new(
        queue: Arc<RequestQueue<S>>,
        order: CallOrder,
        revision: RevisionSource,
        failed: Arc<FailedMessages>,
    ) -> Self {
        let admission = AdmissionControl::new(queue.limits());
        Self {
            queue,
            order,
            callers: VecDeque::new(),
            in_flight: VecDeque::new(),
            admission,
            revision,
            failed,
            has_warned_of_order: false,
            is_driven: false,
        }
    }

    /// Takes the capacity for a message of this size.
    pub(super) fn admit(&mut self, bytes: usize) -> Result<Permit, Failure> {
        let amount = RequestCountAndBytes { requests: 1, bytes: bytes as u64 };
        self.admission.try_take(amount).then(|| self.admission.permit(amount)).ok_or(Failure::Overloaded)
    }

    /// Adds a call, or refuses it. `command` is `None` if making it has panicked.
    pub(super) fn push(&mut self, message: &'static str, command: Option<S::Command>, reply: Reply<S::Response>) {
        // The user's code encodes the command. If it panics, the gateway must keep running for all other senders.
        let encoded = command.and_then(|command| contain_panic(|| self.encode(command)).ok());
        match encoded.unwrap_or_else(|| Err(Failure::NotEncodable { reason: "it panicked".into() })) {
            Ok((encoded, _capacity)) => {
                self.order.push(encoded, self.queue.now());
                self.callers.push_back(Caller { message, reply, response: None, followers: Vec::new(), _capacity });
            }
            Err(failure) => self.answer(message, reply, Err(failure.into())),
        }
    }

    fn encode(&mut self, command: S::Command) -> Result<(Bytes, Permit), Failure> {
        // The limits include the header.
        let header_bytes = self.order.header_bytes();
        let mut encoded = write_to_exact_buffer(|framed| {
            framed.resize(header_bytes, 0);
            self.queue.encode(command, framed, 0)
        })?;
        let capacity = self.admit(encoded.len())?;
        bytes::Buf::advance(&mut encoded, header_bytes);
        Ok((encoded, capacity))
    }

    /// Drops `signal` when the present calls have ended.
    pub(super) fn drop_after_calls(&mut self, signal: oneshot::Sender<()>) {
        if let Some(last) = self.callers.back_mut() {
            last.followers.push(signal);
        }
    }

    /// Sends and answers calls. Is ready when none is left.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // A command that is sent from now on follows the entry with this revision in the log.
        self.order.members_keep_order = self.order.members_keep_order || (self.revision)() >= revision::ORDERED_CALLS;
        loop {
            let now = self.queue.now();
            while let Some(step) = self.order.next_step(now) {
                match step {
                    CallStep::Send(attempt, framed) => {
                        let outcome = self.queue.enqueue_encoded_command(framed, attempt.deadline);
                        self.in_flight.push_back((attempt, outcome));
                    }
                    CallStep::End(outcome) => self.end_oldest(outcome),
                }
            }
            if self.order.has_risked_order() && !std::mem::replace(&mut self.has_warned_of_order, true) {
                self.failed.warn_of_order();
            }
            let sent = self.in_flight.len();
            while let Some((attempt, outcome)) = self.in_flight.front_mut()
                && let Poll::Ready(outcome) = Pin::new(outcome).poll(cx)
            {
                let caller = &mut self.callers[self.order.place_of(attempt)];
                let now = if outcome.is_ok() { now } else { self.queue.now() };
                outcome.iter().for_each(|response| self.order.on_response(size_of_response(response)));
                self.order.on_outcome(attempt, outcome.map(|response| caller.response = Some(response)), now);
                self.in_flight.pop_front();
            }
            if self.in_flight.len() == sent {
                return if sent == 0 { Poll::Ready(()) } else { Poll::Pending };
            }
        }
    }

    fn end_oldest(&mut self, outcome: Result<(), WriteError>) {
        let caller = self.callers.pop_front().expect("each call has a caller");
        let outcome = outcome.map(|()| caller.response.expect("it was kept with the outcome"));
        self.answer(caller.message, caller.reply, outcome);
    }

    fn answer(&self, message: &'static str, reply: Reply<S::Response>, outcome: Result<S::Response, WriteError>) {
        if let Err(error) = &outcome {
            self.failed.record(message, error, self.queue.now());
        }
        _ = reply.send(outcome);
    }
}

/// The user's code encodes the response, and must not stop the gateway.
fn size_of_response(response: &impl serde::Serialize) -> u64 {
    contain_panic(|| encoded_size(response)).unwrap_or(0)
}

/// The host's thread may end before the gateway has seen the last outcomes.
impl<S: StateMachine> Drop for Calls<S> {
    fn drop(&mut self) {
        while !self.callers.is_empty() {
            self.end_oldest(Err(Failure::lost("gateway", true).into()));
        }
    }
}
