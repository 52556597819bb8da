//! The retry rule: whether a request is sent again, and whether it may have been applied.
//!
//! An attempt is *in doubt* from the moment at which it is sent, and only its own refusal ends that. So a deadline, a
//! broken connection or a shutdown needs no bookkeeping to report the truth.

use std::time::Duration;

use raft_actor_core::{NodeId, Time};

use crate::callers::WriteError;
use crate::envelope::ForwardError;

/// Maximum number of attempts with an unknown outcome. Each may have appended the command again. It is applied only
/// once, but each copy takes space in the log.
const UNKNOWN_OUTCOMES_MAX: u32 = 16;
/// The time that must be left for another attempt after a refusal, unless that is more than a third of the timeout.
const LAST_ATTEMPT_NEEDS: Duration = Duration::from_millis(200);

/// What a second copy of a request would do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Repetition {
    /// Nothing, because it is a read.
    Read,
    /// No harm, because the command has a session or a key, or is idempotent.
    SafeWrite,
    /// The command would be applied twice.
    UnsafeWrite,
}

/// How attempts reach a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Route {
    /// Over an open connection or a node's own queue, which deliver each attempt at most once.
    Connection,
    /// As [messages between hosts](crate::internal::HostExtension::send), which may arrive twice, and are also sent to hosts
    /// that are down.
    BetweenHosts,
}

/// What a driver does after an attempt has failed, unless the deadline comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub enum Next {
    /// Send the request to another node. The [search](super::LeaderSearch) judges this hint.
    FindLeader(Option<NodeId>),
    /// Send the request to the same node after a pause.
    Pause,
    /// Report the error to the caller.
    GiveUp,
}

/// The attempts of one request.
#[derive(Debug, Clone)]
pub struct Attempts {
    repetition: Repetition,
    route: Route,
    /// Number of attempts that were sent and not refused.
    doubts: u32,
    /// When the first of them was sent. It has no meaning while there is none.
    doubted_at: Time,
    first_sent_at: Option<Time>,
}

impl Attempts {
    /// Returns the state of a request that has not been sent.
    pub fn new(repetition: Repetition, route: Route) -> Self {
        Self { repetition, route, doubts: 0, doubted_at: Time::ZERO, first_sent_at: None }
    }

    /// Records that an attempt is sent.
    pub fn begin(&mut self, now: Time) {
        if self.doubts == 0 {
            self.doubted_at = now;
        }
        self.doubts = self.doubts.saturating_add(1);
        self.first_sent_at.get_or_insert(now);
    }

    /// Records that the latest attempt has had no effect, for example because it could not be sent after all.
    pub fn take_back(&mut self) {
        self.doubts = self.doubts.saturating_sub(1);
    }

    /// Decides what follows when the latest attempt ends with `error`. A lost answer counts as `Unknown`.
    pub fn on_error(&mut self, error: ForwardError) -> Next {
        if !matches!(error, ForwardError::Unknown | ForwardError::Forgotten) {
            self.take_back();
        }
        match error {
            ForwardError::NotLeader { leader } => Next::FindLeader(leader),
            ForwardError::ShuttingDown => Next::FindLeader(None),
            ForwardError::Overloaded => Next::Pause,
            ForwardError::BadRequest => self.after_lasting_refusal(),
            // Under a new name, the cluster would not recognise a command that it has applied.
            ForwardError::SessionExpired => Next::GiveUp,
            ForwardError::Unknown | ForwardError::Forgotten => self.after_unknown_outcome(),
        }
    }

    /// Decides what follows a refusal that will probably last, such as that of a full disk.
    pub fn on_lasting_refusal(&mut self) -> Next {
        self.take_back();
        self.after_lasting_refusal()
    }

    /// Another leader may have accepted an earlier attempt. Between hosts, that doubt has to be settled, because the calls of a
    /// refused batch are sent again singly. On a connection, the caller is told of it, so that later commands do not wait.
    fn after_lasting_refusal(&self) -> Next {
        let is_in_doubt = self.repetition != Repetition::Read && self.doubts > 0;
        if is_in_doubt && self.route == Route::BetweenHosts { Next::Pause } else { Next::GiveUp }
    }

    fn after_unknown_outcome(&self) -> Next {
        match self.route {
            _ if self.repetition == Repetition::UnsafeWrite => Next::GiveUp,
            Route::Connection if self.doubts < UNKNOWN_OUTCOMES_MAX => Next::Pause,
            Route::Connection => Next::GiveUp,
            // Each message to a dead host ends like this, so one failover would use up the limit.
            Route::BetweenHosts => Next::FindLeader(None),
        }
    }

    /// Decides whether a handle sends its command again, or returns the error for the caller. Its node has already
    /// searched for the leader and paused. `is_cut_short`: the attempt's deadline has passed, but not the caller's.
    pub(crate) fn on_write_error(&mut self, error: WriteError, is_cut_short: bool) -> Result<(), WriteError> {
        let has_earlier_doubts = self.doubts > 1;
        if !error.maybe_applied() {
            self.take_back();
        }
        let is_late = is_cut_short && matches!(error, WriteError::TimedOut { .. } | WriteError::NoLeader { .. });
        if (is_late || matches!(error, WriteError::Unknown {})) && self.after_unknown_outcome() != Next::GiveUp {
            return Ok(());
        }
        // The error only describes the last attempt.
        Err(if has_earlier_doubts { error.adjusted_for_retry() } else { error })
    }

    /// Returns whether the command may have been applied, or may still be.
    pub fn maybe_applied(&self) -> bool {
        self.repetition != Repetition::Read && self.in_doubt_since().is_some()
    }

    /// Returns when the first attempt was sent that may have had an effect.
    pub fn in_doubt_since(&self) -> Option<Time> {
        match self.route {
            Route::Connection => (self.doubts > 0).then_some(self.doubted_at),
            // A refusal proves nothing, because the network may have doubled the message.
            Route::BetweenHosts => self.first_sent_at,
        }
    }

    /// Returns when the first attempt was sent.
    pub fn first_sent_at(&self) -> Option<Time> {
        self.first_sent_at
    }

    /// Returns whether a request that was only refused so far is near its deadline. If that passed in the middle of another
    /// attempt, the caller would be told "may have been applied" instead of the reason for the refusals.
    pub fn is_too_late_to_retry(&self, now: Time, deadline: Time) -> bool {
        let Some(at) = self.first_sent_at else { return false };
        let is_refused = self.in_doubt_since().is_none();
        is_refused && deadline.since(now) < (deadline.since(at) / 3).min(LAST_ATTEMPT_NEEDS)
    }
}

#[cfg(test)]
mod tests {
    use ForwardError::{BadRequest, Overloaded, SessionExpired, ShuttingDown, Unknown};
    use Repetition::{Read, SafeWrite, UnsafeWrite};
    use Route::{BetweenHosts, Connection};

    use super::*;

    /// Returns what follows the last of these errors, and whether the request may have been applied.
    fn after(repetition: Repetition, route: Route, errors: &[ForwardError]) -> (Next, bool) {
        let mut attempts = Attempts::new(repetition, route);
        let mut next = Next::Pause;
        for error in errors {
            attempts.begin(Time::ZERO);
            next = attempts.on_error(*error);
        }
        (next, attempts.maybe_applied())
    }

    #[test]
    fn refusal_clears_only_its_own_attempt() {
        assert_eq!(after(SafeWrite, Connection, &[Overloaded, SessionExpired]), (Next::GiveUp, false));
        assert_eq!(after(SafeWrite, Connection, &[Unknown, SessionExpired]), (Next::GiveUp, true));
        assert_eq!(after(SafeWrite, BetweenHosts, &[Overloaded]), (Next::Pause, true));
    }

    #[test]
    fn write_without_session_is_repeated_only_after_refusals() {
        assert_eq!(after(UnsafeWrite, Connection, &[ShuttingDown]), (Next::FindLeader(None), false));
        assert_eq!(after(UnsafeWrite, Connection, &[Unknown]), (Next::GiveUp, true));
    }

    #[test]
    fn bad_request_leaves_an_earlier_attempt_in_doubt() {
        assert_eq!(after(SafeWrite, Connection, &[BadRequest]), (Next::GiveUp, false));
        assert_eq!(after(SafeWrite, Connection, &[Unknown, BadRequest]), (Next::GiveUp, true));
        assert_eq!(after(SafeWrite, BetweenHosts, &[Unknown, BadRequest]), (Next::Pause, true));
        assert_eq!(after(Read, Connection, &[Unknown, BadRequest]), (Next::GiveUp, false));
    }

    #[test]
    fn unknown_outcomes_are_limited_on_a_connection() {
        let errors = [Unknown; UNKNOWN_OUTCOMES_MAX as usize];
        assert_eq!(after(SafeWrite, Connection, &errors[1..]), (Next::Pause, true));
        assert_eq!(after(SafeWrite, Connection, &errors), (Next::GiveUp, true));
        assert_eq!(after(SafeWrite, BetweenHosts, &errors), (Next::FindLeader(None), true));
    }

    #[test]
    fn error_of_a_handle_covers_all_attempts() {
        for maybe_applied in [false, true] {
            let mut attempts = Attempts::new(SafeWrite, Connection);
            attempts.begin(Time::ZERO);
            attempts.on_write_error(WriteError::TimedOut { maybe_applied }, true).unwrap();
            attempts.begin(Time::ZERO);
            let error = attempts.on_write_error(WriteError::Overloaded {}, false).unwrap_err();
            assert_eq!(error.maybe_applied(), maybe_applied);
        }
    }
}
