//! All unanswered requests of a client.
//!
//! A request is in exactly one place. It waits for a sequence number in its session, waits to be sent, is in progress,
//! or was sent back and waits for its next attempt. It leaves through [`PendingRequests::complete_request`], once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::NodeId;
use raft_actor::envelope::{Body, Envelope, Forward, ForwardError, ForwardKind, ForwardReply};
use raft_actor::internal::engine::{Attempts, LeaderSearch, Next, Repetition, Route};
use raft_actor::internal::remote::ClientNotice;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::connection::{Connection, WaitStart};
use super::connection_pool::ConnectionPool;
use super::error::{RemoteError, WaitingFor};
use super::options::ClientOptions;
use crate::shared_writer::PushError;
use crate::tcp::CLIENT_NODE_ID;

mod search;
mod sessions;
mod silence;
mod timers;
mod waiting_reads;

use sessions::{SessionKey, SessionQueue};

/// Maximum total size of the requests in one message. A larger request is sent alone.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of requests in one message.
const MESSAGE_REQUESTS_MAX: usize = 4_096;

pub(super) type Outcome = Result<Bytes, RemoteError>;

/// A request of a caller.
pub(super) struct PendingRequest {
    pub(super) kind: ForwardKind,
    /// The encoded command or query.
    pub(super) bytes: Bytes,
    /// The session and the sequence number of the command.
    number: Option<(SessionKey, u64)>,
    pub(super) deadline: Instant,
    pub(super) waiter: OutcomeRecipient,
    attempts: Attempts,
    /// Why the latest attempt brought no answer. Reported to the caller if the deadline passes.
    trouble: Option<WaitingFor>,
}

/// The receiver of a request's outcome.
pub(super) enum OutcomeRecipient {
    Caller(oneshot::Sender<Outcome>),
    /// The caller of a command that already has its header, with an idempotency key.
    KeyedCaller(oneshot::Sender<Outcome>),
    /// No caller: this request only tells the cluster that the session is still in use.
    KeepAlive(SessionKey),
}

impl PendingRequest {
    pub(super) fn new(
        kind: ForwardKind,
        repetition: Repetition,
        bytes: Bytes,
        deadline: Instant,
        waiter: OutcomeRecipient,
    ) -> Self {
        let attempts = Attempts::new(repetition, Route::Connection);
        Self { kind, bytes, number: None, deadline, waiter, attempts, trouble: None }
    }
}

/// Requests that were sent in one message.
struct InflightBatch {
    /// What the node has said about this message.
    notice: Option<ClientNotice>,
    /// The requests. Answered ones are `None`.
    requests: Vec<Option<PendingRequest>>,
    left: usize,
}

/// The connection that requests are sent over.
struct ActiveConnection {
    connection: Arc<Connection>,
    /// Whether the client will leave this node once the requests in progress are answered.
    leaving: bool,
    /// When the node last answered, or when the connection was opened.
    heard_at: Instant,
    /// Since when the node owes an answer and has given none. Requests that expire do not end this wait.
    silent_since: Option<WaitStart>,
}

/// Where the client's background task should connect next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NextConnectTarget {
    /// The address of the leader, as far as the client knows.
    Address(String),
    /// No particular node: the client tries the next of its known addresses.
    Elsewhere,
}

/// All unanswered requests. Each is in exactly one place; see the module documentation.
pub(super) struct PendingRequests {
    options: Arc<ClientOptions>,
    pool: Arc<ConnectionPool>,
    search: search::Search,
    epoch: timers::Epoch,
    sessions: BTreeMap<u64, SessionQueue>,
    /// The answer to the latest keep-alive.
    session_lifetime: Option<Duration>,
    next_session: u64,
    next_flight: u64,
    /// The id of the last message with requests that had waited for the present connection.
    last_repeated_flight: u64,
    /// Requests to send: commands, linearizable reads, local reads.
    queues: [VecDeque<PendingRequest>; 3],
    parked: Vec<PendingRequest>,
    retry_at: Option<Instant>,
    leader_search: LeaderSearch,
    /// Whether the latest answer said that there is no known leader.
    leaderless: bool,
    flights: BTreeMap<u64, InflightBatch>,
    /// The waiting reads, by the ids of their messages.
    waits: BTreeMap<u64, waiting_reads::WaitingRead>,
    line: Option<ActiveConnection>,
    patience: Duration,
    /// The node to which the client should change.
    destination: Option<NextConnectTarget>,
    count: usize,
    bytes: usize,
    closed: bool,
    /// Outcomes to deliver after the lock is released.
    settled: Vec<(oneshot::Sender<Outcome>, Outcome)>,
    /// When the background task has to call `on_timer` next, which handles deadlines and delays. `None` if there are
    /// none.
    alarm: Option<Instant>,
}

impl PendingRequests {
    pub(super) fn new(options: Arc<ClientOptions>, pool: Arc<ConnectionPool>) -> Self {
        Self {
            leader_search: LeaderSearch::new(options.retry_delay_min, options.retry_delay_max),
            patience: options.patience,
            options,
            search: search::Search::default(),
            sessions: BTreeMap::new(),
            session_lifetime: None,
            epoch: timers::Epoch(pool.environment.now()),
            next_session: 0,
            // The connection may still carry replies to an earlier client of the same group.
            next_flight: pool.environment.random() >> 32,
            last_repeated_flight: 0,
            pool,
            queues: Default::default(),
            parked: Vec::new(),
            retry_at: None,
            leaderless: false,
            flights: BTreeMap::new(),
            waits: BTreeMap::new(),
            line: None,
            destination: None,
            count: 0,
            bytes: 0,
            closed: false,
            settled: Vec::new(),
            alarm: None,
        }
    }

    /// Accepts a request. Returns an error if a limit is exceeded or the client is closed.
    pub(super) fn push(
        &mut self,
        request: PendingRequest,
        session: Option<u64>,
        now: Instant,
    ) -> Result<(), RemoteError> {
        let bytes = request.bytes.len();
        if self.closed {
            return Err(RemoteError::Closed { maybe_applied: false });
        }
        if self.count >= self.options.requests_max || self.bytes + bytes > self.options.bytes_max {
            return Err(RemoteError::Overloaded {});
        }
        self.count += 1;
        self.bytes += bytes;
        self.wake_at(request.deadline);
        match session {
            Some(id) => {
                self.sessions.get_mut(&id).expect("the caller keeps its session open").held.push_back(request);
                self.release_held(id, now);
            }
            None => self.enqueue(request),
        }
        Ok(())
    }

    fn enqueue(&mut self, request: PendingRequest) {
        self.queues[queue_index(request.kind)].push_back(request);
    }

    /// Returns whether no request is in progress. Then a new request should be sent at once. Otherwise it should wait,
    /// so that it can share a message with others.
    pub(super) fn is_idle(&self) -> bool {
        self.flights.is_empty()
    }

    /// Sends all waiting requests, if there is a connection.
    pub(super) fn flush(&mut self, now: Instant) {
        for at in 0..self.queues.len() {
            while !self.queues[at].is_empty() && self.line.as_ref().is_some_and(|line| !line.leaving) {
                self.send_batch(at, now);
            }
        }
    }

    /// Sends requests of one kind, as many as fit into one message.
    fn send_batch(&mut self, at: usize, now: Instant) {
        let mut requests = Vec::new();
        let mut framed = Vec::new();
        let mut bytes = 0;
        let mut latest = now;
        let time = self.epoch.time(now);
        while let Some(request) = self.queues[at].front()
            && requests.len() < MESSAGE_REQUESTS_MAX
            && (requests.is_empty() || bytes + request.bytes.len() <= MESSAGE_BYTES_MAX)
            && let Some(mut request) = self.queues[at].pop_front()
        {
            if request.trouble.is_some()
                && request.attempts.is_too_late_to_retry(time, self.epoch.time(request.deadline))
            {
                self.parked.push(request);
                continue;
            }
            let Some(frame) = self.encode_request(&request, now) else {
                self.give_up(request, ForwardError::SessionExpired, None, now);
                continue;
            };
            bytes += frame.len();
            latest = latest.max(request.deadline);
            request.attempts.begin(time);
            framed.push(frame);
            requests.push(Some(request));
        }
        let Some(Some(first)) = requests.first() else { return };
        let sent = self.send_forward(first.kind, framed, latest - now);
        match sent {
            Ok(id) => {
                self.flights.insert(id, InflightBatch { notice: None, left: requests.len(), requests });
                self.expect_answer(now);
            }
            // The connection is closed. The background task notices that too, and connects again.
            Err(PushError::Closed) => {
                self.line = None;
                for mut request in requests.into_iter().flatten() {
                    request.attempts.take_back();
                    self.enqueue(request);
                }
            }
            Err(PushError::Unsendable(_)) => {
                let bytes = bytes as u64;
                let bytes_max = self.options.frame_bytes_max.into();
                for mut request in requests.into_iter().flatten() {
                    request.attempts.take_back();
                    self.complete_request(request, Err(RemoteError::TooLarge { bytes, bytes_max }), now);
                }
            }
        }
    }

    /// Sends a message with requests, and returns its id.
    fn send_forward(&mut self, kind: ForwardKind, requests: Vec<Bytes>, timeout: Duration) -> Result<u64, PushError> {
        let line = self.line.as_ref().ok_or(PushError::Closed)?;
        self.next_flight += 1;
        let id = self.next_flight;
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let body = Body::Forward(Forward { id, timeout_ms, kind, term: None, requests });
        line.connection
            .send(&Envelope { from: CLIENT_NODE_ID, to: line.connection.node, group: self.options.group, body })
            .map(|()| id)
    }

    /// Processes an answer from the node that the client is connected to.
    pub(super) fn on_reply(&mut self, mut reply: ForwardReply, now: Instant) {
        self.on_wait_reply(&mut reply);
        let ForwardReply { id, first, outcomes } = reply;
        let first = usize::try_from(first).unwrap_or(usize::MAX);
        for (at, outcome) in outcomes.into_iter().enumerate() {
            let Some(flight) = self.flights.get_mut(&id) else { break };
            // The message's list no longer contains a request whose deadline has passed, so skip its answer.
            let place = flight.requests.get_mut(first.saturating_add(at));
            let Some(request) = place.and_then(Option::take) else { continue };
            let notice = flight.notice.clone();
            flight.left -= 1;
            if flight.left == 0 {
                self.flights.remove(&id);
            }
            self.handle_outcome(request, outcome, notice.as_ref(), now);
        }
        self.end_silence(now);
    }

    /// Keeps a notice about a message until the outcomes of its requests arrive.
    pub(super) fn on_notice(&mut self, notice: ClientNotice, now: Instant) {
        self.end_silence(now);
        if let ClientNotice::DiskFull(id)
        | ClientNotice::GroupDestroyed(id)
        | ClientNotice::GroupUnknown(id)
        | ClientNotice::UnknownToBuild(id)
        | ClientNotice::RoleTooLow(id)
        | ClientNotice::CannotApply(id) = &notice
            && let Some(flight) = self.flights.get_mut(id)
        {
            flight.notice = Some(notice);
        }
    }

    fn handle_outcome(
        &mut self,
        mut request: PendingRequest,
        outcome: Result<Bytes, ForwardError>,
        notice: Option<&ClientNotice>,
        now: Instant,
    ) {
        let error = match outcome {
            Ok(answer) => {
                // Any node answers a local read, so that does not end the search for the leader.
                if request.kind != ForwardKind::ReadLocal {
                    self.on_leader_found();
                }
                self.reset_patience();
                let outcome = if let OutcomeRecipient::KeyedCaller(_) = request.waiter {
                    request.attempts.take_back();
                    super::keyed::outcome_of(answer, request.attempts.maybe_applied())
                } else {
                    Ok(answer)
                };
                return self.complete_request(request, outcome, now);
            }
            Err(error) => error,
        };
        // This is also the answer of a healthy node to a ping.
        if error == ForwardError::BadRequest {
            self.reset_patience();
        }
        match (request.attempts.on_error(error), error) {
            (Next::FindLeader(_), ForwardError::ShuttingDown) => self.on_group_missing(request, notice, now),
            (Next::FindLeader(hint), _) => self.follow_redirect(hint, request, notice, now),
            (Next::Pause, ForwardError::Overloaded) => {
                let is_full = matches!(notice, Some(ClientNotice::DiskFull(_)));
                self.retry_later(request, if is_full { WaitingFor::DiskFull } else { WaitingFor::Overloaded }, now);
            }
            (Next::Pause, _) => self.retry_later(request, WaitingFor::Unanswered, now),
            _ => self.give_up(request, error, notice, now),
        }
    }

    /// Fails a request that the engine does not repeat.
    fn give_up(&mut self, request: PendingRequest, error: ForwardError, notice: Option<&ClientNotice>, now: Instant) {
        let may_pass = matches!(notice, Some(ClientNotice::UnknownToBuild(_)));
        let is_forbidden = matches!(notice, Some(ClientNotice::RoleTooLow(_)));
        let maybe_applied = request.attempts.maybe_applied();
        let error = match error {
            ForwardError::BadRequest if !maybe_applied && is_forbidden => RemoteError::RoleTooLow {},
            ForwardError::BadRequest if !maybe_applied && may_pass => RemoteError::UnknownToLeader {},
            ForwardError::BadRequest if !maybe_applied => RemoteError::BadRequest {},
            ForwardError::SessionExpired => RemoteError::SessionExpired { maybe_applied },
            _ => RemoteError::Unknown { maybe_applied },
        };
        self.complete_request(request, Err(error), now);
    }

    /// Sends the request again after a delay.
    fn retry_later(&mut self, mut request: PendingRequest, trouble: WaitingFor, now: Instant) {
        request.trouble = Some(trouble);
        self.parked.push(request);
        if self.retry_at.is_none() {
            let at = now + self.leader_search.begin_pause(self.pool.environment.random());
            self.retry_at = Some(at);
            self.wake_at(at);
        }
    }

    /// Removes a request, and keeps its outcome for the caller.
    fn complete_request(&mut self, request: PendingRequest, outcome: Outcome, now: Instant) {
        self.count -= 1;
        self.bytes -= request.bytes.len();
        if let Some((key, sequence)) = &request.number {
            self.on_command_done(key, *sequence, &outcome, now);
        }
        match request.waiter {
            OutcomeRecipient::Caller(caller) | OutcomeRecipient::KeyedCaller(caller) => {
                self.settled.push((caller, outcome))
            }
            OutcomeRecipient::KeepAlive(key) => self.on_keep_alive_done(&key, &outcome, now),
        }
    }

    /// Sends the waiting requests over a new connection.
    pub(super) fn on_connected(&mut self, connection: Arc<Connection>, now: Instant) {
        self.line = Some(ActiveConnection { connection, leaving: false, heard_at: now, silent_since: None });
        self.destination = None;
        self.schedule_ping();
        self.flush(now);
        self.last_repeated_flight = self.next_flight;
    }

    /// Handles the loss of the connection. The answers to all requests in progress are lost with it.
    pub(super) fn on_disconnected(&mut self, now: Instant) {
        self.line = None;
        self.interrupt_waiting_reads();
        for flight in std::mem::take(&mut self.flights).into_values() {
            for mut request in flight.requests.into_iter().flatten() {
                match request.attempts.on_error(ForwardError::Unknown) {
                    // The wait for the next connection is the pause.
                    Next::Pause | Next::FindLeader(_) => self.enqueue(request),
                    _ => self.give_up(request, ForwardError::Unknown, None, now),
                }
            }
        }
    }

    /// Returns the node that the client is connected to.
    pub(super) fn connected_node(&self) -> Option<NodeId> {
        self.line.as_ref().map(|line| line.connection.node)
    }

    /// Returns whether the client should change to another node.
    pub(super) fn is_leaving(&self) -> bool {
        self.destination.is_some()
    }

    /// Fails all requests, because the client or its runtime has ended.
    pub(super) fn close(&mut self, now: Instant) {
        self.closed = true;
        self.interrupt_waiting_reads();
        self.line = None;
        let held = self.sessions.values_mut().flat_map(|session| std::mem::take(&mut session.held));
        let mut all: Vec<PendingRequest> = held.collect();
        all.extend(self.queues.iter_mut().flat_map(std::mem::take));
        all.append(&mut self.parked);
        let flights = std::mem::take(&mut self.flights).into_values();
        all.extend(flights.flat_map(|flight| flight.requests.into_iter().flatten()));
        for request in all {
            let maybe_applied = request.attempts.maybe_applied();
            self.complete_request(request, Err(RemoteError::Closed { maybe_applied }), now);
        }
    }

    /// Returns the outcomes to deliver after the lock is released.
    pub(super) fn take_outcomes(&mut self) -> Vec<(oneshot::Sender<Outcome>, Outcome)> {
        std::mem::take(&mut self.settled)
    }

    /// Returns when the background task has to call `on_timer` next, if that is known.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.alarm
    }

    fn wake_at(&mut self, at: Instant) {
        self.alarm = Some(self.alarm.map_or(at, |alarm| alarm.min(at)));
    }
}

/// Returns the index of the queue for this kind of request.
fn queue_index(kind: ForwardKind) -> usize {
    match kind {
        ForwardKind::Write => 0,
        ForwardKind::Read | ForwardKind::LeaseRead => 1,
        // Clients send only `ReadLocal` of these kinds. The others are sent between hosts.
        ForwardKind::ReadLocal
        | ForwardKind::ReadIndex
        | ForwardKind::LeaseReadIndex
        | ForwardKind::Membership
        | ForwardKind::Transfer => 2,
    }
}
