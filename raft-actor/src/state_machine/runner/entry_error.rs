//! Why an entry was not applied.

use raft_actor_core::LogIndex;

use crate::callers::{Fault, FaultCause};
use crate::state_machine::api::nesting::UnknownInnerCommand;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::api::rollback::{NeedsOtherEngine, others_may_apply};

pub(super) enum EntryError {
    /// The state machine must not go past this entry, but its member goes on.
    CannotPass(Box<Fault>),
    /// The entry is a switch to another build.
    OtherBuild,
    /// The state machine's own storage failed.
    Storage(MachineError),
}

impl EntryError {
    pub(super) fn undecodable(index: LogIndex, error: String) -> Self {
        Fault::new(FaultCause::Undecodable, index, error).into()
    }

    /// Like [`undecodable`](Self::undecodable), for an entry on which all later commands depend.
    pub(super) fn essential(index: LogIndex, error: String) -> Self {
        Fault { is_essential: true, ..Fault::new(FaultCause::Undecodable, index, error) }.into()
    }

    /// Returns whether an accepted replay goes on without the entry, and logs that.
    pub(super) fn leave_out_if_possible(&self) -> bool {
        let Self::CannotPass(entry) = self else { return false };
        let skips = entry.cause == FaultCause::Undecodable && !entry.is_essential;
        if skips {
            crate::log::warn!(
                "the accepted replay leaves out entry {}, because this build does not know its command",
                entry.index
            );
        }
        skips
    }

    pub(super) fn unknown_entry(index: LogIndex) -> Self {
        Self::undecodable(index, "it is no command, or one of a newer build".to_owned())
    }

    pub(super) fn of_apply(index: LogIndex, error: std::io::Error) -> Self {
        if others_may_apply(&error) {
            let reason = format!(
                "this node cannot apply entry {index} as another build may: {error}. It serves again by itself, with the snapshot of \
                 another member. If it keeps waiting, start all stopped members, or start one member with that build"
            );
            return Fault::new(FaultCause::AwaitsSnapshot, index, reason).into();
        }
        if error.get_ref().is_some_and(|inner| inner.is::<NeedsOtherEngine>()) {
            return Self::essential(index, error.to_string());
        }
        match error.downcast::<UnknownInnerCommand>() {
            Ok(unknown) => Self::undecodable(index, unknown.to_string()),
            Err(source) => Self::Storage(MachineError::Apply { index, source }),
        }
    }
}

impl From<Fault> for EntryError {
    fn from(entry: Fault) -> Self {
        Self::CannotPass(Box::new(entry))
    }
}

impl From<MachineError> for EntryError {
    fn from(error: MachineError) -> Self {
        Self::Storage(error)
    }
}
