//! Checks that between two commands, log time advances no more than real time (`docs/reference/LIMITS.md#how-exact-log-time-is`).
//!
//! It compares the time that state machines get with the moment at which a leader appended the command. Clocks may be
//! fast, so these moments are those of a clock that always runs as fast as the fastest one, and makes all jumps.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::consensus::{LogIndex, LogPosition, NodeId, Time};

use crate::checker::{Verdict, Violation};

/// How old the time of a command may be, according to the manual, and a millisecond for rounding.
const ACCURACY: Duration = Duration::from_millis(11);

/// When entries were appended, and which times the commands among them had.
#[derive(Debug, Default)]
pub(crate) struct LogTimeRecords {
    /// When each entry was appended. A command is removed when it is applied for the first time.
    appended: BTreeMap<LogPosition, Time>,
    /// Each command whose log time was further behind real time than that of all before it. The last one sets the lowest
    /// limit for later commands.
    slowest: Vec<StampedCommand>,
}

#[derive(Debug, Clone, Copy)]
struct StampedCommand {
    position: LogPosition,
    appended: Time,
    time: Duration,
}

impl LogTimeRecords {
    /// Records that a leader has appended the entries after `before`, through `last`. `now`: the fastest clock's time.
    pub(crate) fn record_append(&mut self, before: LogIndex, last: LogPosition, now: Time) {
        for index in before.next().get()..=last.index.get() {
            self.appended.insert(LogPosition::new(last.term, LogIndex::new(index)), now);
        }
    }

    /// A recovery has begun a new history. A command that it has lost sets no limit for those of the new one, but
    /// the commands that it has kept still do.
    pub(crate) fn forget_lost(&mut self, has_survived: impl Fn(LogPosition) -> bool) {
        self.slowest.retain(|slowest| has_survived(slowest.position));
    }

    /// Checks the time that a state machine has got with the command at `position`.
    pub(super) fn check(&mut self, node: NodeId, position: LogPosition, time: Duration) -> Verdict {
        let Some(appended) = self.appended.remove(&position) else { return Ok(()) };
        let command = StampedCommand { position, appended, time };
        let slowest = self.slowest.last().copied().unwrap_or(command);
        let counted = time.saturating_sub(slowest.time);
        let passed = appended.since(slowest.appended);
        if counted > passed + ACCURACY {
            let from = slowest.position;
            let what =
                format!("log time advances by {counted:?} from {from} to {position}, but only {passed:?} have passed");
            return Err(Violation { invariant: "log_time_is_not_fast", node: Some(node), what });
        }
        if counted < passed || self.slowest.is_empty() {
            self.slowest.push(command);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use raft_actor::consensus::Term;

    use super::*;

    #[test]
    fn commands_that_survive_a_recovery_still_limit_log_time() {
        let at = |term, index| LogPosition::new(Term::new(term), LogIndex::new(index));
        let apply = |records: &mut LogTimeRecords, position: LogPosition, real_ms, log_ms| {
            records.record_append(position.index.prev(), position, Time::from_millis(real_ms));
            records.check(NodeId::new(1), position, Duration::from_millis(log_ms)).is_ok()
        };
        let mut records = LogTimeRecords::default();
        assert!(apply(&mut records, at(1, 1), 0, 0) && apply(&mut records, at(1, 2), 1_000, 100));
        records.forget_lost(|position| position == at(1, 1));
        assert!(!apply(&mut records, at(2, 2), 2_000, 2_500), "more than has passed since the first command");
        assert!(apply(&mut records, at(2, 3), 2_000, 2_000), "the lost command sets no limit");
    }
}
