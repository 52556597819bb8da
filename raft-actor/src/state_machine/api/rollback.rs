//! What a database tells the framework of a command that it has rolled back.

use std::io;

use super::nesting::Nesting;

/// Why a state machine on disk has rolled a command back, if the command may succeed later. From
/// [revision 6](crate::revision::FAILED_FUNCTIONS) on, its idempotency key then stays unused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rollback {
    /// The command needs a later build or a later migration. Its caller gets the response.
    TooEarly,
    /// Its handler has panicked. Its caller gets [`Panicked`](crate::WriteError::Panicked) in place of the response.
    Panicked,
}

/// The error of [`Nesting::halt_until_snapshot`].
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct OthersMayApply(String);

/// The error of [`Nesting::halt_for_other_engine`].
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct NeedsOtherEngine(String);

/// For a state machine on disk, which can roll a command back.
impl Nesting<'_> {
    /// Says why this command has changed nothing. All members must say the same. `None` withdraws an earlier report.
    pub fn report_rollback(&mut self, rollback: Option<Rollback>) {
        self.rollback = rollback;
    }

    /// Reports that another build may apply this command in another way. The member then serves nothing, until it gets the snapshot of a
    /// member that has passed the command. The state must be unchanged. Has no effect unless the member [may wait](Self::may_await_snapshot).
    pub fn halt_until_snapshot(&mut self, reason: String) {
        if self.may_await_snapshot {
            self.failed.get_or_insert_with(|| io::Error::other(OthersMayApply(reason)));
        }
    }

    /// Like [`halt_at_unknown_command`](Self::halt_at_unknown_command), if this build could run none of the leader's commands. An
    /// accepted replay halts too, because it would otherwise leave them all out.
    pub fn halt_for_other_engine(&mut self, reason: String) {
        self.failed.get_or_insert_with(|| io::Error::other(NeedsOtherEngine(reason)));
    }

    /// Returns `false` if this build has to decide the command: because it is in charge, or because all members have halted here, so
    /// that `apply` runs again.
    pub fn may_await_snapshot(&self) -> bool {
        self.may_await_snapshot
    }

    /// Lets the member replace its log by a snapshot, because another build may apply this command in another way.
    pub fn end_replay(&mut self) {
        self.ends_replay = true;
    }
}

pub(crate) fn others_may_apply(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<OthersMayApply>())
}
