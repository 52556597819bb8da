//! The clients of a simulated cluster. Each waits for one request at a time.

use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use raft_actor::consensus::{NodeId, Time};

use super::any_types::{AnyRequest, Handle};
use super::client_sessions::SessionCommand;
use super::observed_machine::IndexedValue;

/// A request of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request<C, Q> {
    /// Replicate and apply this command.
    Write(C),
    /// Answer this query linearizably.
    Read(Q),
    /// Answer this query linearizably. The leader uses its lease, if it has one.
    ReadLease(Q),
    /// Answer this query from the state of the node that gets it, even if that state is old.
    ReadLocal(Q),
}

/// The outcome of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome<R, A> {
    /// The write was applied, with this response.
    Applied(R),
    /// The read was answered.
    Answered(A),
    /// The request certainly did not and will not happen.
    Failed,
    /// The write may have happened, or may still happen. For a read: it got no answer.
    Unknown,
}

/// The outcome of a request. An answer comes with the index of the last command in the state that gave it.
pub(super) type ClientOutcome = Outcome<IndexedValue<Box<dyn Any>>, IndexedValue<Box<dyn Any>>>;

/// The outcome of a request, and whether the servers had forgotten the client's session.
pub(super) type AttemptResult = (ClientOutcome, bool);

/// The future of a request in progress.
pub(super) type RequestFuture = Pin<Box<dyn Future<Output = AttemptResult>>>;

/// A request that a client waits for.
struct PendingRequest {
    request: u64,
    /// The number of this attempt to send the request. A request in a session may take many attempts.
    attempt: u64,
    number: Option<SessionCommand>,
    node: NodeId,
    answer_due: AnswerDeadline,
    asked_us: u64,
    future: RequestFuture,
}

/// A request as it is sent to a server.
pub(super) struct Attempt {
    pub(super) request: u64,
    /// The sequence number of a write in a session.
    pub(super) number: Option<SessionCommand>,
    pub(super) what: AnyRequest,
    pub(super) asked_us: u64,
}

/// The deadline for a server to answer its caller, even if it can only report a timeout.
#[derive(Debug, Clone, Copy)]
pub(super) struct AnswerDeadline {
    /// The process that got the request, identified by how often the server had been started.
    pub(super) run: u64,
    /// The deadline, by the server's own clock.
    pub(super) at: Time,
}

/// All clients of a cluster.
pub(super) struct Clients {
    waiting: Vec<Option<PendingRequest>>,
    /// The index of the Raft group that each client uses.
    groups: Vec<usize>,
    wakers: Vec<Waker>,
    ready: WokenClients,
    last_request: u64,
    last_attempt: u64,
}

/// The clients whose futures can make progress.
type WokenClients = Arc<Mutex<Vec<usize>>>;

struct ClientWaker {
    client: usize,
    ready: WokenClients,
}

impl Wake for ClientWaker {
    fn wake(self: Arc<Self>) {
        self.ready.lock().unwrap_or_else(PoisonError::into_inner).push(self.client);
    }
}

/// A request that has ended.
pub(super) struct FinishedRequest {
    pub(super) client: usize,
    pub(super) request: u64,
    pub(super) number: Option<SessionCommand>,
    pub(super) node: NodeId,
    /// When the request was sent to this server.
    pub(super) asked_us: u64,
    pub(super) outcome: ClientOutcome,
    /// Whether the servers had forgotten the client's session.
    pub(super) is_forgotten: bool,
}

impl Clients {
    pub(super) fn new() -> Self {
        Self {
            waiting: Vec::new(),
            groups: Vec::new(),
            wakers: Vec::new(),
            ready: WokenClients::default(),
            last_request: 0,
            last_attempt: 0,
        }
    }

    /// Adds a client of this group.
    pub(super) fn add(&mut self, group: usize) -> usize {
        let client = self.waiting.len();
        self.waiting.push(None);
        self.groups.push(group);
        self.wakers.push(Waker::from(Arc::new(ClientWaker { client, ready: Arc::clone(&self.ready) })));
        client
    }

    /// Returns the clients of this group.
    pub(super) fn of(&self, group: usize) -> impl Iterator<Item = usize> {
        self.groups.iter().enumerate().filter(move |(_, of)| **of == group).map(|(client, _)| client)
    }

    pub(super) fn group_of(&self, client: usize) -> usize {
        self.groups[client]
    }

    /// Returns the number for the next request.
    pub(super) fn next_request_id(&mut self) -> u64 {
        self.last_request += 1;
        self.last_request
    }

    /// Sends a request to `node`. Returns the number of the attempt.
    pub(super) fn send(
        &mut self,
        client: usize,
        node: NodeId,
        (handle, timeout): (&Handle, Duration),
        answer_due: AnswerDeadline,
        attempt: Attempt,
    ) -> u64 {
        let Attempt { request, number, what, asked_us } = attempt;
        let future = handle.typed.send(timeout, request, number.as_ref(), what);
        self.last_attempt += 1;
        let attempt = self.last_attempt;
        self.waiting[client] = Some(PendingRequest { request, attempt, number, node, answer_due, asked_us, future });
        self.ready.lock().unwrap_or_else(PoisonError::into_inner).push(client);
        attempt
    }

    /// If the client still waits for this attempt, returns its request, the node that has to answer, and the deadline.
    pub(super) fn awaited_attempt(&self, client: usize, attempt: u64) -> Option<(u64, NodeId, AnswerDeadline)> {
        let waiting = self.waiting[client].as_ref().filter(|waiting| waiting.attempt == attempt)?;
        Some((waiting.request, waiting.node, waiting.answer_due))
    }

    /// Returns the unanswered requests of this group, with the server that got each, and when.
    pub(super) fn in_progress(&self, group: usize) -> impl Iterator<Item = (u64, NodeId, u64)> {
        let of_group = self.waiting.iter().zip(&self.groups).filter(move |(_, of)| **of == group);
        of_group
            .filter_map(|(waiting, _)| waiting.as_ref())
            .map(|waiting| (waiting.request, waiting.node, waiting.asked_us))
    }

    pub(super) fn is_idle(&self, client: usize) -> bool {
        self.waiting[client].is_none()
    }

    /// Stops waiting for the client's request.
    pub(super) fn give_up(&mut self, client: usize) -> Option<FinishedRequest> {
        self.finish(client, (Outcome::Unknown, false))
    }

    fn finish(&mut self, client: usize, (outcome, is_forgotten): AttemptResult) -> Option<FinishedRequest> {
        let PendingRequest { request, number, node, asked_us, .. } = self.waiting[client].take()?;
        Some(FinishedRequest { client, request, number, node, asked_us, outcome, is_forgotten })
    }

    /// Returns a request that has ended, if there is one.
    pub(super) fn next_finished_request(&mut self) -> Option<FinishedRequest> {
        loop {
            let client = self.ready.lock().unwrap_or_else(PoisonError::into_inner).pop()?;
            let Some(waiting) = &mut self.waiting[client] else { continue };
            let mut cx = Context::from_waker(&self.wakers[client]);
            if let Poll::Ready(result) = waiting.future.as_mut().poll(&mut cx) {
                return self.finish(client, result);
            }
        }
    }
}
