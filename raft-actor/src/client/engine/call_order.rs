//! Decides when the calls to one address are sent, so that they are applied in order, and each at most once.
//!
//! The calls are the consecutive commands of one *ordered session*. They end in order, and each attempt acknowledges those that have ended.
//!
//! **Order.** Members apply a command of such a session only if the one before it is applied or acknowledged, and never apply an
//! acknowledged one. So once a call is applied, no earlier one can follow, even if that has failed and a copy is still on its way. Before
//! [`ORDERED_CALLS`](crate::revision::ORDERED_CALLS), members lack the first rule. Only the oldest call is sent then, which needs none.
//!
//! **Backlog.** One call at a time may be too slow, and serving matters more than the order. So a backlog is sent at once at any revision.
//! That costs the order only if the *log* lacks the revision, however little of it this member has applied.
//!
//! **Retries.** Members refuse a command that comes too early as they refuse one without a session. After any error, all attempts in
//! flight end first, and then the remaining calls are sent again. The oldest cannot come too early, so each round gets further.
//!
//! **Expiry.** If the oldest call finds no session and is not in doubt, no later call was applied either. So it can open the session
//! again. It keeps the name, so that its acknowledgement still excludes the failed calls. The leader refuses that for an evicted name. A
//! new name is safe once no copy of a failed call can open the old one. Like every [session](super::sessions), this assumes that no message
//! travels for half a lifetime.
//!
//! If later calls may have overtaken the oldest, the lost session may have applied them. Those in doubt then fail, and the session takes
//! a new name, so that it applies no copy that is still on its way.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::Time;

use super::{Attempts, Repetition, Route, safe_time};
use crate::callers::WriteError;
use crate::state_machine::entry::{self, SessionHeader};
use crate::state_machine::sessions::ANSWERS_MAX;

/// Calls are a backlog if an answer leaves more than this many, or one that has waited this long.
const BACKLOG: (usize, Duration) = (8, Duration::from_millis(20));
/// The first call makes the leader raise the revision if it can. That takes a few round trips, so this many calls are never a backlog.
const ANSWERS_BEFORE_BACKLOG: u64 = 16;
/// Maximum size of the expected responses in flight. It lies below what a connection queues, and what the sessions remember.
const RESPONSE_BYTES_MAX: u64 = 8 << 20;
/// After a pause of this length, the next calls may be of another kind. So only this many go at first.
const AFTER_PAUSE: (Duration, usize) = (Duration::from_secs(1), 64);

/// The calls to one address that have not ended.
#[derive(Default)]
pub(crate) struct CallOrder {
    run: u64,
    renames: u32,
    name: String,
    lifetime: Duration,
    timeout: Duration,
    calls: VecDeque<OrderedCall>,
    /// Number of calls that have ended. The oldest of `calls` has the next sequence number.
    ended: u64,
    /// The place in `calls` at which this round goes on.
    next: usize,
    in_flight: usize,
    /// Maximum number of calls in flight. Panics and large responses lower it, and each other response adds one.
    window: usize,
    /// Whether an attempt of this round has failed.
    is_round_over: bool,
    /// Whether the session has answered since it was last found missing.
    is_open: bool,
    /// Whether the last call has failed. The next one goes alone, so that a run of failures does not fill the log with refused copies.
    has_failed: bool,
    answered_at: Time,
    answers: u64,
    /// Whether there has been a backlog since `calls` was last empty.
    has_backlog: bool,
    /// The highest sequence number that may have overtaken a lower one under this name, or 0.
    unordered_through: u64,
    /// Whether the calls that are in doubt at the end of this round must not be sent again.
    gives_up_doubts: bool,
    /// Until then, a copy of a failed call may open the session.
    keeps_name_until: Time,
    /// Whether the group's revision has the rule for ordered sessions.
    pub(crate) members_keep_order: bool,
}

struct OrderedCall {
    encoded: Bytes,
    /// When the call arrived, and later when it was first sent. With only the rest of its time, each call of a backlog could time out.
    waits_since: Time,
    attempts: Attempts,
    has_renamed: bool,
    outcome: Option<Result<(), WriteError>>,
}

/// One copy of a call on its way.
pub(crate) struct CallAttempt {
    sequence: u64,
    is_oldest: bool,
    may_open: bool,
    pub(crate) deadline: Time,
    call_deadline: Time,
}

/// What the driver does next.
pub(crate) enum CallStep {
    /// Write this command, and [report](CallOrder::on_outcome) its outcome.
    Send(CallAttempt, Bytes),
    /// The oldest call has ended.
    End(Result<(), WriteError>),
}

/// All names have one length, so that a command's size is known when it arrives.
fn session_name(run: u64, renames: u32) -> String {
    format!("{}{run:016x}{renames:08x}", entry::ORDERED_PREFIX)
}

impl CallOrder {
    /// `run`: a number that no other address of the group has had. `lifetime`: how long the cluster remembers an idle session.
    pub(crate) fn new(run: u64, lifetime: Duration, timeout: Duration) -> Self {
        Self { run, name: session_name(run, 0), lifetime, timeout, window: ANSWERS_MAX, ..Self::default() }
    }

    /// Returns the size of the header that each attempt puts before its command.
    pub(crate) fn header_bytes(&self) -> usize {
        entry::SESSION_HEAD_BYTES + self.name.len()
    }

    /// Returns whether calls were sent that the members may apply in another order.
    pub(crate) fn has_risked_order(&self) -> bool {
        self.unordered_through > 0
    }

    /// Adds a call with the state machine's own bytes.
    pub(crate) fn push(&mut self, encoded: Bytes, now: Time) {
        if self.calls.is_empty() && now.since(self.answered_at) > AFTER_PAUSE.0 {
            self.window = self.window.min(AFTER_PAUSE.1);
        }
        let attempts = Attempts::new(Repetition::SafeWrite, Route::Connection);
        self.calls.push_back(OrderedCall { encoded, waits_since: now, attempts, has_renamed: false, outcome: None });
    }

    /// Returns `None` only if there is no call, or an attempt is in flight. So the driver needs no timer.
    pub(crate) fn next_step(&mut self, now: Time) -> Option<CallStep> {
        if let Some(outcome) = self.calls.front_mut()?.outcome.take() {
            return Some(self.end_oldest(outcome, now));
        }
        if self.in_flight == 0 {
            self.next = 0;
            self.is_round_over = false;
            if std::mem::take(&mut self.gives_up_doubts) {
                for call in self.calls.iter_mut().filter(|call| call.attempts.maybe_applied()) {
                    call.outcome.get_or_insert(Err(WriteError::SessionExpired {}));
                }
            }
        }
        while self.calls.get(self.next)?.outcome.as_ref().is_some_and(is_answer) {
            self.next += 1;
        }
        let sends_many = self.members_keep_order || self.has_backlog;
        let window = if sends_many && self.is_open && !self.has_failed { self.window } else { 1 };
        let call = &self.calls[self.next];
        // The calls behind a failed one would come too early until that is acknowledged.
        if self.is_round_over || self.next >= window || call.outcome.is_some() {
            return None;
        }
        // No call times out only because many are before it.
        if now >= call.waits_since.max(self.answered_at).after(self.timeout) {
            let error = WriteError::TimedOut { maybe_applied: call.attempts.maybe_applied() };
            return (self.next == 0).then(|| self.end_oldest(Err(error), now));
        }
        Some(self.send_next(now))
    }

    fn send_next(&mut self, now: Time) -> CallStep {
        let mut framed = Vec::with_capacity(self.header_bytes() + self.calls[self.next].encoded.len());
        let call = &mut self.calls[self.next];
        let is_oldest = self.next == 0;
        if call.attempts.first_sent_at().is_none() {
            call.waits_since = now;
        }
        call.attempts.begin(now);
        self.next += 1;
        self.in_flight += 1;
        // Later, the cluster may have applied the call and forgotten the session.
        let safe_until = call.attempts.in_doubt_since().unwrap_or(now).after(safe_time(self.lifetime));
        let sequence = self.ended + self.next as u64;
        let may_open = !self.is_open && now < safe_until;
        if !is_oldest && !self.members_keep_order {
            self.unordered_through = self.unordered_through.max(sequence);
        }
        let call_deadline = call.waits_since.max(self.answered_at).after(self.timeout);
        let deadline = if may_open { call_deadline.min(safe_until) } else { call_deadline };
        let header = SessionHeader { client: &self.name, sequence, acknowledged: self.ended, may_open };
        entry::begin_in_session(&header, &mut framed).expect("the name is short, and the call has not ended");
        entry::ask_for_lifetime(&mut framed, self.lifetime);
        framed.extend_from_slice(&call.encoded);
        CallStep::Send(CallAttempt { sequence, is_oldest, may_open, deadline, call_deadline }, framed.into())
    }

    fn end_oldest(&mut self, outcome: Result<(), WriteError>, now: Time) -> CallStep {
        let is_in_doubt = self.calls.pop_front().is_some_and(|call| call.attempts.maybe_applied());
        self.ended += 1;
        self.next = self.next.saturating_sub(1);
        self.has_failed = !is_answer(&outcome);
        if !self.has_failed {
            self.is_open = true;
            self.answered_at = now;
            self.keeps_name_until = Time::ZERO;
            self.answers += 1;
            let is_late = self.calls.front().is_some_and(|call| now.since(call.waits_since) >= BACKLOG.1);
            self.has_backlog |= self.answers >= ANSWERS_BEFORE_BACKLOG && (self.calls.len() > BACKLOG.0 || is_late);
        } else if is_in_doubt && !self.is_open {
            self.keeps_name_until = now.after(safe_time(self.lifetime));
        }
        self.has_backlog &= !self.calls.is_empty();
        CallStep::End(outcome)
    }

    /// Returns how many calls that have not ended are before that of this attempt.
    pub(crate) fn place_of(&self, attempt: &CallAttempt) -> usize {
        usize::try_from(attempt.sequence - self.ended - 1).expect("it is within the window")
    }

    /// Records the size of a response.
    pub(crate) fn on_response(&mut self, bytes: u64) {
        let fitting = usize::try_from(RESPONSE_BYTES_MAX / bytes.max(1)).unwrap_or(ANSWERS_MAX);
        self.window = (self.window + 1).min(fitting).clamp(1, ANSWERS_MAX);
    }

    /// Records how an attempt has ended.
    pub(crate) fn on_outcome(&mut self, attempt: &CallAttempt, outcome: Result<(), WriteError>, now: Time) {
        let place = self.place_of(attempt);
        self.in_flight -= 1;
        self.is_round_over |= !is_answer(&outcome);
        let attempts = &mut self.calls[place].attempts;
        self.calls[place].outcome = match outcome {
            Ok(()) => Some(outcome),
            Err(WriteError::Panicked {}) => {
                self.window = self.window.div_ceil(2);
                Some(outcome)
            }
            // The address itself may have sent too many.
            Err(WriteError::Overloaded {}) if !attempt.is_oldest => {
                attempts.take_back();
                None
            }
            Err(WriteError::SessionExpired {}) => {
                attempts.take_back();
                (attempt.is_oldest && !self.reopen(attempt, now)).then_some(outcome)
            }
            Err(error) => {
                attempts.on_write_error(error, (attempt.deadline..attempt.call_deadline).contains(&now)).err().map(Err)
            }
        };
    }

    /// Lets the oldest call open the session again. Returns `false` if that is not safe, or of no use.
    fn reopen(&mut self, refused: &CallAttempt, now: Time) -> bool {
        let call = &mut self.calls[0];
        if call.attempts.maybe_applied() || (refused.may_open && (call.has_renamed || now < self.keeps_name_until)) {
            return false;
        }
        self.gives_up_doubts = self.unordered_through > refused.sequence;
        if refused.may_open || self.gives_up_doubts {
            self.unordered_through = 0;
            call.has_renamed = true;
            self.renames = self.renames.wrapping_add(1);
            self.name = session_name(self.run, self.renames);
        }
        self.is_open = false;
        true
    }
}

/// Returns whether the session remembers this outcome, so that the next call can follow.
fn is_answer(outcome: &Result<(), WriteError>) -> bool {
    matches!(outcome, Ok(()) | Err(WriteError::Panicked {} | WriteError::UnreadableResponse { .. }))
}

#[cfg(test)]
mod tests;
