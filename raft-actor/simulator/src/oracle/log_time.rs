//! Checks that between two commands, log time advances no more than real time (`docs/reference/STATE_MACHINE_DETAILS.md`).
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
    /// The command whose log time is furthest behind real time. It sets the lowest limit for later commands.
    slowest: Option<StampedCommand>,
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

    /// A recovery has begun a new history. A command that it has lost sets no limit for those of the new one.
    pub(crate) fn forget_lost(&mut self, has_survived: impl Fn(LogPosition) -> bool) {
        self.slowest = self.slowest.filter(|slowest| has_survived(slowest.position));
    }

    /// Checks the time that a state machine has got with the command at `position`.
    pub(super) fn check(&mut self, node: NodeId, position: LogPosition, time: Duration) -> Verdict {
        let Some(appended) = self.appended.remove(&position) else { return Ok(()) };
        let command = StampedCommand { position, appended, time };
        let slowest = *self.slowest.get_or_insert(command);
        let (counted, passed) = (time.saturating_sub(slowest.time), appended.since(slowest.appended));
        if counted > passed + ACCURACY {
            let from = slowest.position;
            let what =
                format!("log time advances by {counted:?} from {from} to {position}, but only {passed:?} have passed");
            return Err(Violation { invariant: "log_time_is_not_fast", node: Some(node), what });
        }
        if counted < passed {
            self.slowest = Some(command);
        }
        Ok(())
    }
}
