//! Checks that all members get the same date and seed with a command, and that the date never goes back.

use std::collections::BTreeMap;

use raft_actor::consensus::{LogIndex, NodeId};
use raft_actor::internal::DateAndSeed;

use crate::checker::{Verdict, Violation};

/// What each command has got, if the state machine needs dates.
#[derive(Debug, Default)]
pub(crate) struct DateRecords(BTreeMap<LogIndex, DateAndSeed>);

impl DateRecords {
    pub(crate) fn record(&mut self, node: NodeId, index: LogIndex, given: DateAndSeed) -> Verdict {
        let violation = |invariant, what| Err(Violation { invariant, node: Some(node), what });
        let known = *self.0.entry(index).or_insert(given);
        if known != given {
            let what = format!("n{node} gets {given:?} at {index}, but others got another date or seed: {known:?}");
            return violation("one_date_and_seed", what);
        }
        match self.0.range(..index).next_back() {
            Some((before, earlier)) if earlier.now() > given.now() => {
                violation("date_never_goes_back", format!("{earlier:?} at {before} is later than {given:?} at {index}"))
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn at(&self, index: LogIndex) -> Option<DateAndSeed> {
        self.0.get(&index).copied()
    }

    /// A restore or a recovery has lost the commands after `end`.
    pub(crate) fn forget_after(&mut self, end: LogIndex) {
        self.0.split_off(&end.next());
    }
}
