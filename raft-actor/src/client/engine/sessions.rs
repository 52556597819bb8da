//! Numbers the commands of a session, so that each is applied once (§8, dissertation 6.3).
//!
//! The cluster remembers a name for one lifetime after each command. A client relies on half of that, the *safe time*.
//! The other half is for messages on their way, and for clocks that differ.
//!
//! A client learns the lifetime from a keep-alive, and the next leader may have another setting. So each command that may open the session
//! also names the lifetime on which its client relies, and the leader grants at least that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::Time;

use crate::encoding::write_to_exact_buffer;
use crate::state_machine::entry::{self, Sequence, SessionHeader};
use crate::state_machine::sessions::ANSWERS_MAX;

/// How long a group remembers an idle session, unless its options say otherwise.
pub const DEFAULT_LIFETIME: Duration = Duration::from_secs(3_600);
/// A client that does not know the lifetime asks for at least this one, because its next commands may have longer timeouts.
const ASKED_LIFETIME_MIN: Duration = Duration::from_secs(120);
/// How long a name must be idle before its first keep-alive, whose answer tells the lifetime.
const FIRST_KEEP_ALIVE_AFTER: Duration = Duration::from_secs(1);
/// Minimum time between two keep-alives.
const KEEP_ALIVE_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// Returns how long a client relies on the cluster's memory. It is never zero, so that a first attempt has some time.
pub(crate) fn safe_time(lifetime: Duration) -> Duration {
    (lifetime / 2).max(Duration::from_millis(1))
}

/// Decides which attempts may open a session under one name.
///
/// A command is applied twice if the cluster applies it, forgets the name, opens it again, and then gets a retry. Any
/// command of the session can be the one that opens it again. So a command is retried after its safe time only if no
/// attempt since the end of that time could open the session, and no later one can.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Opening {
    is_allowed: bool,
    /// No attempt that may open the session was sent later.
    last_at: Time,
}

impl Opening {
    pub(crate) const ALLOWED: Self = Self { is_allowed: true, last_at: Time::ZERO };

    /// Returns what is known of a name that the client has given up by `now`.
    pub(crate) fn ended_by(now: Time) -> Self {
        Self { is_allowed: false, last_at: now }
    }

    /// Returns whether an attempt may open the session, or `None` if it must not be sent at all.
    pub(crate) fn admit(&mut self, now: Time, safe_until: Time) -> Option<bool> {
        if self.last_at >= safe_until {
            return None;
        }
        self.is_allowed &= now < safe_until;
        if self.is_allowed {
            self.last_at = self.last_at.max(now);
        }
        Some(self.is_allowed)
    }
}

/// The client's side of a session under one name.
#[derive(Debug)]
pub struct ClientSession {
    name: Arc<str>,
    lifetime: Duration,
    next: u64,
    outstanding: BTreeSet<u64>,
    opening: Opening,
    /// When the cluster last showed that it knows the name.
    confirmed_at: Option<Time>,
    keep_alive_interval: Duration,
    keep_alive: KeepAlive,
}

#[derive(Debug, Clone, Copy)]
enum KeepAlive {
    None,
    UnderWay,
    LostAt(Time),
}

impl ClientSession {
    /// Begins a session under a name that no client has used. An unknown `lifetime` counts as the default, because with a
    /// shorter guess, a first command would not survive an outage that its timeout allows.
    pub fn new(name: Arc<str>, lifetime: Option<Duration>) -> Self {
        Self {
            name,
            lifetime: lifetime.unwrap_or(DEFAULT_LIFETIME),
            next: 1,
            outstanding: BTreeSet::new(),
            opening: Opening::ALLOWED,
            confirmed_at: None,
            keep_alive_interval: FIRST_KEEP_ALIVE_AFTER,
            keep_alive: KeepAlive::None,
        }
    }

    /// Returns the name by which the cluster knows the session.
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// Returns how long copies of a command's first attempt may be sent without asking for a new [header](Self::header).
    pub fn safe_time(&self) -> Duration {
        safe_time(self.lifetime)
    }

    /// Returns whether the next command should begin a new session, because the cluster may have forgotten this one. That
    /// is safe, because no command is in progress.
    pub fn is_stale(&self, now: Time) -> bool {
        let used_at = self.confirmed_at.or((self.next > 1).then_some(self.opening.last_at));
        self.has_failed_to_open()
            || (self.outstanding.is_empty() && used_at.is_some_and(|at| now.since(at) > self.safe_time()))
    }

    /// Returns whether all commands have ended without an answer, and no further one may open the session.
    pub(crate) fn has_failed_to_open(&self) -> bool {
        self.outstanding.is_empty() && self.confirmed_at.is_none() && !self.opening.is_allowed
    }

    /// Returns whether the cluster would remember the answers to all commands in progress and to one more.
    pub fn has_capacity(&self) -> bool {
        self.next - self.acknowledged() <= ANSWERS_MAX as u64
    }

    /// Numbers a command, which is in progress until [`end_command`](Self::end_command). Check the
    /// [capacity](Self::has_capacity) first, or a retry may find its answer forgotten.
    pub fn begin_command(&mut self) -> u64 {
        self.outstanding.insert(self.next);
        self.next += 1;
        self.next - 1
    }

    /// Returns the header for an attempt that is sent now. Returns `None` if the command has been
    /// [in doubt](super::Attempts::in_doubt_since) for so long that another attempt could apply it twice.
    pub fn header(&mut self, sequence: u64, in_doubt_since: Option<Time>, now: Time) -> Option<Sequence<'_>> {
        let safe_until = in_doubt_since.map_or(Time::NEVER, |since| since.after(self.safe_time()));
        let may_open = self.opening.admit(now, safe_until)?;
        Some(Sequence { client: &self.name, sequence, acknowledged: self.acknowledged(), may_open })
    }

    /// Like [`header`](Self::header), but returns the whole command. It names the lifetime on which this session relies.
    pub fn frame(&mut self, sequence: u64, in_doubt_since: Option<Time>, now: Time, encoded: &[u8]) -> Option<Bytes> {
        let lifetime = self.lifetime;
        let Sequence { client, sequence, acknowledged, may_open } = self.header(sequence, in_doubt_since, now)?;
        let write = |framed: &mut Vec<u8>| {
            entry::begin_in_session(&SessionHeader { client, sequence, acknowledged, may_open }, framed).ok_or(())?;
            entry::ask_for_lifetime(framed, lifetime);
            framed.extend_from_slice(encoded);
            Ok::<_, ()>(())
        };
        write_to_exact_buffer(write).ok()
    }

    /// Lets a session without commands rely on no longer a lifetime than this timeout needs. Otherwise short-lived clients would fill a
    /// cluster whose sessions are meant to end soon.
    pub fn fit_lifetime_to(&mut self, timeout: Duration) {
        if self.next == 1 {
            self.lifetime = self.lifetime.min(timeout.saturating_mul(2).max(ASKED_LIFETIME_MIN));
        }
    }

    /// Records that a command is never sent again, so that the cluster may forget its answer.
    pub fn end_command(&mut self, sequence: u64) {
        self.outstanding.remove(&sequence);
    }

    /// Records an answer, which shows that the cluster knew the name at this time. If it does not know the name later, it
    /// has forgotten commands, so no attempt may open the session any more.
    pub fn confirm(&mut self, at: Time) {
        self.opening.is_allowed = false;
        self.confirmed_at = self.confirmed_at.max(Some(at));
    }

    /// Returns the sequence number through which all commands have ended.
    fn acknowledged(&self) -> u64 {
        self.outstanding.first().unwrap_or(&self.next) - 1
    }

    /// Returns when to send a [keep-alive](crate::remote::keep_alive), which only a driver that was not given the lifetime
    /// needs. Returns `None` if the cluster does not know the session, or if commands keep it alive.
    pub fn next_keep_alive_time(&self) -> Option<Time> {
        if !self.outstanding.is_empty() {
            return None;
        }
        let confirmed_at = self.confirmed_at?;
        match self.keep_alive {
            KeepAlive::None => Some(confirmed_at.after(self.keep_alive_interval)),
            KeepAlive::LostAt(at) => Some(at.after(FIRST_KEEP_ALIVE_AFTER.min(self.keep_alive_interval))),
            KeepAlive::UnderWay => None,
        }
    }

    /// Begins a keep-alive if one is due, and returns the sequence number that it acknowledges.
    pub fn begin_keep_alive(&mut self, now: Time) -> Option<u64> {
        (self.next_keep_alive_time()? <= now).then(|| {
            self.keep_alive = KeepAlive::UnderWay;
            self.acknowledged()
        })
    }

    /// Records the answer to a keep-alive, which is the lifetime of sessions. `None` means that it has failed.
    pub fn end_keep_alive(&mut self, now: Time, lifetime: Option<Duration>) {
        let Some(lifetime) = lifetime else {
            self.keep_alive = KeepAlive::LostAt(now);
            return;
        };
        self.keep_alive = KeepAlive::None;
        self.lifetime = lifetime;
        // With three keep-alives in each lifetime, the session survives if two of them are lost.
        self.keep_alive_interval = (lifetime / 3).max(KEEP_ALIVE_INTERVAL_MIN);
        self.confirm(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::from_millis(1_000 * seconds)
    }

    /// Returns a session with a safe time of five seconds, and this many commands in progress.
    fn session_with(commands: usize) -> ClientSession {
        let mut session = ClientSession::new("first".into(), Some(Duration::from_secs(10)));
        (0..commands).for_each(|_| _ = session.begin_command());
        session
    }

    /// Returns what an attempt acknowledges, and whether it may open the session.
    fn send(session: &mut ClientSession, sequence: u64, in_doubt_since: Option<u64>, now: u64) -> Option<(u64, bool)> {
        session.header(sequence, in_doubt_since.map(at), at(now)).map(|header| (header.acknowledged, header.may_open))
    }

    #[test]
    fn command_acks_received_responses() {
        let mut session = session_with(3);
        assert_eq!(send(&mut session, 3, None, 0), Some((0, true)));
        session.confirm(at(0));
        session.end_command(2);
        assert_eq!(send(&mut session, 3, None, 0), Some((0, false)), "the first is still in progress");
        session.end_command(1);
        assert_eq!(send(&mut session, 3, Some(0), 99), Some((2, false)));
    }

    #[test]
    fn next_command_opens_session_if_first_ones_fail() {
        let mut session = session_with(2);
        send(&mut session, 1, None, 0);
        session.end_command(1);
        assert_eq!(send(&mut session, 2, None, 99), Some((1, true)));
    }

    #[test]
    fn no_command_opens_session_after_a_late_retry() {
        let mut session = session_with(2);
        assert_eq!(send(&mut session, 1, Some(0), 4), Some((0, true)));
        assert_eq!(send(&mut session, 1, Some(0), 5), Some((0, false)));
        assert_eq!(send(&mut session, 2, None, 11), Some((0, false)), "it could overtake the retry");
    }

    #[test]
    fn command_is_not_retried_if_another_may_have_reopened_session() {
        let mut session = session_with(2);
        assert_eq!(send(&mut session, 2, None, 11), Some((0, true)));
        session.confirm(at(11));
        assert_eq!(send(&mut session, 1, Some(0), 12), None);
    }

    #[test]
    fn commands_in_flight_are_limited_by_response_cache() {
        assert!(session_with(ANSWERS_MAX - 1).has_capacity());
        let mut session = session_with(ANSWERS_MAX);
        session.end_command(2);
        assert!(!session.has_capacity(), "the first is still to be remembered");
        session.end_command(1);
        assert!(session.has_capacity());
    }

    #[test]
    fn only_idle_session_becomes_stale() {
        let mut session = session_with(1);
        session.confirm(at(0));
        assert!(!session.is_stale(at(6)));
        session.end_command(1);
        assert!(!session.is_stale(at(5)) && session.is_stale(at(6)));
    }

    #[test]
    fn unanswered_name_becomes_stale_too() {
        assert!(!session_with(0).is_stale(at(99)), "the cluster cannot have forgotten it");
        for (retried_at, stale_at) in [(4, 10), (5, 5)] {
            let mut session = session_with(1);
            send(&mut session, 1, Some(0), retried_at);
            session.end_command(1);
            assert_eq!((retried_at..99).find(|now| session.is_stale(at(*now))), Some(stale_at));
        }
    }

    /// Under a new name, a later command would not keep a delayed copy of an earlier one from being applied.
    #[test]
    fn session_of_unknown_lifetime_survives_an_outage() {
        let mut session = ClientSession::new("first".into(), None);
        session.begin_command();
        assert_eq!(send(&mut session, 1, Some(0), 60), Some((0, true)));
        session.confirm(at(60));
        session.end_command(1);
        assert!(!session.is_stale(at(120)));
    }

    #[test]
    fn idle_session_sends_keep_alives_by_lifetime() {
        let mut session = session_with(1);
        session.end_command(1);
        assert_eq!(session.next_keep_alive_time(), None, "the cluster does not know it");
        session.confirm(at(0));
        assert_eq!([0, 1, 1].map(|now| session.begin_keep_alive(at(now))), [None, Some(1), None]);
        session.end_keep_alive(at(1), None);
        assert_eq!(session.next_keep_alive_time(), Some(at(2)), "lost: again in a moment");
        session.end_keep_alive(at(2), Some(Duration::from_secs(30)));
        assert_eq!((session.next_keep_alive_time(), session.safe_time().as_secs()), (Some(at(12)), 15));
    }
}
