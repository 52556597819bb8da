//! Drives the sessions of a client: holds commands until they get a number, and sends keep-alives.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor::envelope::ForwardKind;
use raft_actor::internal::engine::{ClientSession, Repetition};
use raft_actor::internal::remote;
use tokio::time::Instant;

use super::{Outcome, OutcomeRecipient, PendingRequest, PendingRequests};
use crate::client::deadline_after;
use crate::client::error::RemoteError;

/// A session and the commands that wait for it.
pub(super) struct SessionQueue {
    pub(super) session: ClientSession,
    /// Commands that wait for a sequence number, because too many others are in progress.
    pub(super) held: VecDeque<PendingRequest>,
}

/// Identifies the session in which a request was begun.
pub(in crate::client) struct SessionKey {
    /// The id within this client, which stays when the session is replaced.
    id: u64,
    name: Arc<str>,
}

impl PendingRequests {
    /// Opens another session.
    pub(in crate::client) fn open_session(&mut self) -> u64 {
        self.next_session += 1;
        self.sessions.insert(self.next_session, SessionQueue { session: self.new_session(), held: VecDeque::new() });
        self.next_session
    }

    /// Closes a session that is no longer used.
    pub(in crate::client) fn close_session(&mut self, id: u64, now: Instant) {
        for request in self.sessions.remove(&id).into_iter().flat_map(|queue| queue.held) {
            self.complete_request(request, Err(RemoteError::Closed { maybe_applied: false }), now);
        }
    }

    fn new_session(&self) -> ClientSession {
        ClientSession::new(self.pool.environment.session_name(), self.session_lifetime)
    }

    /// Begins a new session for later commands. The commands in progress belong to the old one.
    fn replace_session(&mut self, id: u64) {
        let session = self.new_session();
        self.sessions.entry(id).and_modify(|queue| queue.session = session);
    }

    /// Returns a session, unless it was closed or replaced.
    fn session_mut(&mut self, key: &SessionKey) -> Option<&mut ClientSession> {
        self.sessions.get_mut(&key.id).map(|queue| &mut queue.session).filter(|session| *session.name() == key.name)
    }

    /// Numbers and queues as many held commands as the session has capacity for.
    pub(super) fn release_held(&mut self, id: u64, now: Instant) {
        let Some(queue) = self.sessions.get(&id).filter(|queue| !queue.held.is_empty()) else { return };
        if queue.session.is_stale(self.epoch.time(now)) {
            self.replace_session(id);
        }
        while let Some(SessionQueue { session, held }) = self.sessions.get_mut(&id)
            && session.has_capacity()
            && let Some(mut request) = held.pop_front()
        {
            if self.session_lifetime.is_none() {
                session.fit_lifetime_to(request.deadline - now);
            }
            request.number = Some((SessionKey { id, name: Arc::clone(session.name()) }, session.begin_command()));
            self.enqueue(request);
        }
    }

    /// Returns the encoded request with its header, or `None` if its session cannot take it any more.
    pub(super) fn encode_request(&mut self, request: &PendingRequest, now: Instant) -> Option<Bytes> {
        match (request.kind, &request.number, &request.waiter) {
            (ForwardKind::Write, Some((key, sequence)), OutcomeRecipient::Caller(_)) => {
                let now = self.epoch.time(now);
                self.session_mut(key)?.frame(*sequence, request.attempts.in_doubt_since(), now, &request.bytes)
            }
            (ForwardKind::Write, None, OutcomeRecipient::Caller(_)) => remote::frame(None, &request.bytes).ok(),
            _ => Some(request.bytes.clone()),
        }
    }

    pub(super) fn on_command_done(&mut self, key: &SessionKey, sequence: u64, outcome: &Outcome, now: Instant) {
        let time = self.epoch.time(now);
        let Some(session) = self.session_mut(key) else { return };
        session.end_command(sequence);
        if outcome.is_ok() {
            session.confirm(time);
        }
        self.continue_session(key.id, outcome, now);
    }

    pub(super) fn on_keep_alive_done(&mut self, key: &SessionKey, outcome: &Outcome, now: Instant) {
        let lifetime_ms = outcome.as_ref().ok().and_then(|answer| remote::decode::<u32>(answer).ok());
        let time = self.epoch.time(now);
        let lifetime = lifetime_ms.map(|ms| Duration::from_millis(ms.into()));
        self.session_lifetime = lifetime.or(self.session_lifetime);
        let Some(session) = self.session_mut(key) else { return };
        session.end_keep_alive(time, lifetime);
        self.continue_session(key.id, outcome, now);
    }

    fn continue_session(&mut self, id: u64, outcome: &Outcome, now: Instant) {
        if matches!(outcome, Err(RemoteError::SessionExpired { .. })) {
            self.replace_session(id);
        }
        self.release_held(id, now);
        if let Some(due) = self.sessions.get(&id).and_then(|queue| queue.session.next_keep_alive_time()) {
            self.wake_at(self.epoch.instant(due));
        }
    }

    pub(super) fn send_keep_alives(&mut self, now: Instant) {
        let mut due = Vec::new();
        let deadline = deadline_after(self.options.timeout, now);
        for (id, SessionQueue { session, .. }) in &mut self.sessions {
            if let Some(acknowledged) = session.begin_keep_alive(self.epoch.time(now))
                && let Ok(bytes) = remote::keep_alive(session.name(), acknowledged)
            {
                let waiter = OutcomeRecipient::KeepAlive(SessionKey { id: *id, name: Arc::clone(session.name()) });
                due.push(PendingRequest::new(ForwardKind::Write, Repetition::SafeWrite, bytes, deadline, waiter));
            }
        }
        for request in due {
            self.count += 1;
            self.bytes += request.bytes.len();
            self.enqueue(request);
        }
    }
}
