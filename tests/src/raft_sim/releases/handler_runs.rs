//! Checks from inside the handlers which build runs each command, and lets one build panic.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::ApplyContext;
use raft_actor::consensus::LogIndex;

use super::checks::{Seen, observe};

/// Tells a rehearsal from a real run without asking the library. A member constructs or loads its real state, and rehearses on a clone.
#[derive(Default)]
pub(super) struct CloneMark {
    is_clone: bool,
}

impl Clone for CloneMark {
    fn clone(&self) -> Self {
        Self { is_clone: true }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Call,
    Timer,
    Tip,
    /// An entity gets the message about a sale.
    Booking,
}

/// A run of a handler for the order or the tip with this id, in the build with this fee.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Run {
    pub(super) work: Work,
    pub(super) id: u64,
    pub(super) fee: u64,
}

#[derive(Default)]
pub(super) struct HandlerRuns {
    /// The fee of the build that has really run the command at each index, in the group of each shop.
    fees: BTreeMap<(usize, LogIndex), u64>,
    rehearsed: BTreeSet<(LogIndex, Run)>,
    /// The runs on a real state.
    pub(super) real: BTreeSet<Run>,
    pub(super) panicked: BTreeSet<Run>,
}

impl HandlerRuns {
    /// A restored cluster uses the indexes again.
    pub(super) fn on_restore(&mut self) {
        self.fees.clear();
        self.rehearsed.clear();
    }

    pub(super) fn rehearsed(&self) -> impl Iterator<Item = Run> {
        self.rehearsed.iter().map(|(_, run)| *run)
    }
}

impl Run {
    pub(super) fn report(self, mark: &CloneMark, ctx: &ApplyContext<'_>) {
        let index = ctx.index();
        observe(|seen| if mark.is_clone { seen.on_rehearsal(index, self) } else { seen.on_real_run(index, self) });
    }

    /// Panics without a line on standard error, if this build has a bug for this work.
    pub(super) fn panic_at_bug(self, mark: &CloneMark) {
        let features = observe(|seen| seen.features);
        let is_fatal = match self.work {
            Work::Call => features.has_fatal_call(self.id),
            Work::Timer => features.has_fatal_timer(self.id),
            Work::Tip | Work::Booking => false,
        };
        if is_fatal && features.panicking_fee == Some(self.fee) {
            observe(|seen| {
                seen.runs.panicked.insert(self);
                // Another build has rehearsed the commands of an accepted replay.
                let may_panic = mark.is_clone || seen.accepts_replay;
                seen.require(may_panic, "only_rehearsals_panic", || format!("{self:?} panics in a real state"));
            });
            std::panic::resume_unwind(Box::new("a planted panic"));
        }
    }
}

impl Seen {
    /// A leader may give up what it has rehearsed, and another build may then use the same index. That changes no state and answers no
    /// caller, so a rehearsal does not count as the command's build.
    fn on_rehearsal(&mut self, index: LogIndex, run: Run) {
        self.require(self.features.is_supervised, "only_supervision_rehearses", || format!("{run:?} runs on a clone"));
        self.runs.rehearsed.insert((index, run));
    }

    fn on_real_run(&mut self, index: LogIndex, run: Run) {
        self.runs.real.insert(run);
        let shop = match run.work {
            Work::Call | Work::Timer => self.features.shop_of(run.id),
            Work::Tip => 0,
            Work::Booking => self.features.shop_of(run.id + 1),
        };
        let earlier = self.runs.fees.insert((shop, index), run.fee);
        if self.accepts_replay {
            return;
        }
        self.require(earlier.is_none_or(|fee| fee == run.fee), "command_has_one_build", || {
            format!("entry {index} of shop {shop} has run with the fees {earlier:?} and {}", run.fee)
        });
        // The rehearsal of another build says nothing about the panics of this one.
        let needs_rehearsal = self.features.is_supervised && earlier.is_none();
        let is_rehearsed = self.runs.rehearsed.contains(&(index, run));
        self.require(is_rehearsed || !needs_rehearsal, "command_is_rehearsed_by_its_build", || {
            format!("entry {index} has {run:?} without such a rehearsal")
        });
    }
}
