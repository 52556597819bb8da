//! Numbers the commands of a session, so that each is applied once (§8, dissertation 6.3).

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use raft_actor::remote::{SESSION_WINDOW, Sequence};
use tokio::time::Instant;

use super::requests::PendingRequest;

/// How long a session must be idle before its first sign of life, a message that keeps the session from expiring. The
/// answer contains the lifetime of sessions, from which the client computes when to send the next ones.
const FIRST_KEEP_ALIVE_AFTER: Duration = Duration::from_secs(1);
/// Minimum time between two signs of life, the messages that keep an idle session from expiring.
const KEEP_ALIVE_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// A session and its commands.
pub(super) struct Session {
    name: Arc<str>,
    next: u64,
    outstanding: BTreeSet<u64>,
    /// Commands that wait for a sequence number, because too many others are in progress.
    held: VecDeque<PendingRequest>,
    /// When the cluster last confirmed that it knows the session. `None` if it never did.
    known_at: Option<Instant>,
    keep_alive_interval: Duration,
    /// The state of the message that keeps the idle session from expiring: none is pending, one waits for its answer,
    /// or the last one was lost at a given time.
    keep_alive: KeepAlive,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KeepAlive {
    None,
    UnderWay,
    LostAt(Instant),
}

/// The sequence number of a command.
#[derive(Debug, Clone)]
pub(super) struct SequenceNumber {
    /// The id of the session within this client.
    pub(super) session: u64,
    /// The name of the session in the cluster.
    client: Arc<str>,
    sequence: u64,
}

impl SequenceNumber {
    /// Returns the name of the session in the cluster.
    pub(super) fn client(&self) -> &str {
        &self.client
    }
}

impl Session {
    pub(super) fn new(name: Arc<str>) -> Self {
        Self {
            name,
            next: 1,
            outstanding: BTreeSet::new(),
            held: VecDeque::new(),
            known_at: None,
            keep_alive_interval: FIRST_KEEP_ALIVE_AFTER,
            keep_alive: KeepAlive::None,
        }
    }

    fn first_outstanding(&self) -> u64 {
        self.outstanding.first().copied().unwrap_or(self.next)
    }

    /// Returns the next sequence number. Returns `None` while too many commands are in progress, because the cluster
    /// remembers only a limited number of answers for each session.
    pub(super) fn next_sequence_number(&mut self, session: u64) -> Option<SequenceNumber> {
        if self.next - self.first_outstanding() >= SESSION_WINDOW {
            return None;
        }
        let sequence = self.next;
        self.next += 1;
        self.outstanding.insert(sequence);
        Some(SequenceNumber { session, client: Arc::clone(&self.name), sequence })
    }

    /// Keeps a command until a sequence number is available for it.
    pub(super) fn hold_command(&mut self, request: PendingRequest) {
        self.held.push_back(request);
    }

    /// Returns the commands for which sequence numbers are available now.
    pub(super) fn release_held(&mut self, session: u64) -> Vec<PendingRequest> {
        let mut released = Vec::new();
        while !self.held.is_empty()
            && let Some(number) = self.next_sequence_number(session)
            && let Some(mut request) = self.held.pop_front()
        {
            request.number = Some(number);
            released.push(request);
        }
        released
    }

    /// Returns the commands that wait for a sequence number.
    pub(super) fn held_mut(&mut self) -> &mut VecDeque<PendingRequest> {
        &mut self.held
    }

    /// Returns the header of a command, or `None` if its session has ended.
    pub(super) fn sequence<'a>(&self, number: &'a SequenceNumber) -> Option<Sequence<'a>> {
        (number.client == self.name).then(|| Sequence {
            client: &number.client,
            sequence: number.sequence,
            acknowledged: self.first_outstanding() - 1,
            may_open: self.known_at.is_none(),
        })
    }

    /// Records that the client no longer waits for the answer to the command with this sequence number. `answered_at`
    /// is set if the answer has arrived.
    pub(super) fn mark_done(&mut self, number: &SequenceNumber, answered_at: Option<Instant>) {
        if number.client == self.name {
            self.outstanding.remove(&number.sequence);
            self.known_at = answered_at.or(self.known_at);
        }
    }

    /// Replaces an expired session with a new one for later commands. The commands in progress belong to the old one.
    pub(super) fn replace_expired(&mut self, client: &str, name: Arc<str>) {
        if *client == *self.name {
            let held = std::mem::take(&mut self.held);
            *self = Self { held, ..Self::new(name) };
        }
    }

    /// Begins a sign of life, the message that keeps an idle session from expiring, if one is due. Returns the
    /// session's name and the sequence number up to which all answers have arrived.
    pub(super) fn begin_keep_alive(&mut self, now: Instant) -> Option<(Arc<str>, u64)> {
        (self.next_keep_alive_time()? <= now).then(|| {
            self.keep_alive = KeepAlive::UnderWay;
            (Arc::clone(&self.name), self.first_outstanding() - 1)
        })
    }

    /// Returns when to send the next message that keeps the idle session from expiring. Returns `None` if the cluster
    /// does not know the session, or if commands keep it alive.
    pub(super) fn next_keep_alive_time(&self) -> Option<Instant> {
        let known_at = self.known_at.filter(|_| self.outstanding.is_empty())?;
        match self.keep_alive {
            KeepAlive::None => Some(known_at + self.keep_alive_interval),
            KeepAlive::LostAt(at) => Some(at + FIRST_KEEP_ALIVE_AFTER.min(self.keep_alive_interval)),
            KeepAlive::UnderWay => None,
        }
    }

    /// Records the answer to a sign of life, which contains the lifetime of sessions. `None` means that the answer was
    /// lost.
    pub(super) fn keep_alive_answered(&mut self, client: &str, now: Instant, lifetime: Option<Duration>) {
        if *client != *self.name {
            return;
        }
        match lifetime {
            Some(lifetime) => {
                self.keep_alive = KeepAlive::None;
                self.known_at = Some(now);
                // With three signs of life in each lifetime, the session survives if two of them are lost.
                self.keep_alive_interval = (lifetime / 3).max(KEEP_ALIVE_INTERVAL_MIN);
            }
            None => self.keep_alive = KeepAlive::LostAt(now),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acknowledged(session: &Session, number: &SequenceNumber) -> (u64, u64, bool) {
        let said = session.sequence(number).unwrap();
        (said.sequence, said.acknowledged, said.may_open)
    }

    #[test]
    fn command_acks_received_responses() {
        let mut session = Session::new("first".into());
        let numbers: Vec<SequenceNumber> = (0..3).map(|_| session.next_sequence_number(0).unwrap()).collect();
        assert_eq!(acknowledged(&session, &numbers[2]), (3, 0, true));
        session.mark_done(&numbers[1], Some(Instant::now()));
        assert_eq!(acknowledged(&session, &numbers[2]), (3, 0, false), "the first is still in progress");
        session.mark_done(&numbers[0], None);
        assert_eq!(acknowledged(&session, &numbers[2]), (3, 2, false));
    }

    /// The first command fails without an answer, so the cluster may not know the session. If a later command could not
    /// open the session, the cluster would report that it has expired, although it never began.
    #[test]
    fn next_command_opens_session_if_first_ones_fail() {
        let mut session = Session::new("first".into());
        let first = session.next_sequence_number(0).unwrap();
        session.mark_done(&first, None);
        let second = session.next_sequence_number(0).unwrap();
        assert_eq!(acknowledged(&session, &second), (2, 1, true));
    }

    #[test]
    fn commands_in_flight_are_limited_by_response_cache() {
        let mut session = Session::new("first".into());
        let numbers: Vec<SequenceNumber> = std::iter::from_fn(|| session.next_sequence_number(0)).take(5_000).collect();
        assert_eq!(numbers.len() as u64, SESSION_WINDOW);
        session.mark_done(&numbers[1], None);
        assert!(session.next_sequence_number(0).is_none(), "the first is still to be remembered");
        session.mark_done(&numbers[0], None);
        assert_eq!(session.next_sequence_number(0).unwrap().sequence, SESSION_WINDOW + 1);
    }

    #[test]
    fn commands_of_expired_session_are_not_resent() {
        let mut session = Session::new("first".into());
        let old = session.next_sequence_number(0).unwrap();
        let name = Arc::clone(&session.name);
        session.replace_expired(&name, "second".into());
        assert!(session.sequence(&old).is_none());
        let new = session.next_sequence_number(0).unwrap();
        session.replace_expired(&name, "second".into());
        let header = acknowledged(&session, &new);
        assert_eq!(header, (1, 0, true), "the expiry is reported for each command of the old one");
    }

    #[test]
    fn idle_session_sends_keep_alives_by_lifetime() {
        let mut session = Session::new("first".into());
        let start = Instant::now();
        assert_eq!(session.next_keep_alive_time(), None, "the cluster does not know it");
        let first = session.next_sequence_number(0).unwrap();
        session.mark_done(&first, Some(start));
        let due = session.next_keep_alive_time().unwrap();
        assert_eq!(session.begin_keep_alive(start), None, "not yet");
        let (name, acknowledged) = session.begin_keep_alive(due).unwrap();
        assert_eq!((acknowledged, session.begin_keep_alive(due)), (1, None), "one at a time");
        session.keep_alive_answered(&name, due, None);
        assert!(session.next_keep_alive_time().unwrap() > due, "lost: again in a moment");
        session.keep_alive_answered(&name, due, Some(Duration::from_secs(30)));
        assert_eq!(session.next_keep_alive_time(), Some(due + Duration::from_secs(10)));
    }
}
