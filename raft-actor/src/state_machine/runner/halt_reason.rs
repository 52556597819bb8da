//! Why a state machine applies no more entries.

use raft_actor_core::LogIndex;

use crate::callers::{CannotApplyCause, UndecodableEntry};
use crate::state_machine::MachineError;
use crate::state_machine::nesting::UnknownInnerCommand;

pub(super) enum HaltReason {
    /// It cannot go past an entry, but its member goes on.
    Poison(Box<UndecodableEntry>),
    /// The state machine's own storage failed.
    Failed(MachineError),
}

impl HaltReason {
    pub(super) fn undecodable(index: LogIndex, error: String) -> Self {
        Self::Poison(Box::new(UndecodableEntry::new(CannotApplyCause::Undecodable, index, error)))
    }

    pub(super) fn of_apply(index: LogIndex, error: std::io::Error) -> Self {
        match error.downcast::<UnknownInnerCommand>() {
            Ok(unknown) => Self::undecodable(index, unknown.to_string()),
            Err(source) => Self::Failed(MachineError::Apply { index, source }),
        }
    }
}
