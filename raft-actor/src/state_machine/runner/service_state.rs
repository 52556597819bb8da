//! Whether a member's state machine serves, and why not. The node has a later view of this, which `node/condition/service.rs` explains.

use std::sync::Arc;

use crate::builds::StandbyProgress;
use crate::callers::{Failure, Fault, FaultCause, StopReason};
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::parts::migrating::ForeignLoad;

/// What a state machine still does. Unless it has failed, its member votes and stores the log in every state.
///
/// | state | applies entries | answers callers | serves again after |
/// |---|---|---|---|
/// | `Serving` | yes | yes | |
/// | `Diverged` | yes | no | a verdict that names its state, a repair, or a snapshot |
/// | `AwaitsRepair` | no | no | the snapshot of the repair, or the operator's choice of this member's state |
/// | `Halted` | no | no | a snapshot that covers the entry, or a restart with another build |
/// | `Standby` | only neutral ones | no | a switch to its build, or a snapshot in which that is in charge |
/// | `Failed` | no | no | a restart |
#[derive(Debug)]
pub(crate) enum ServiceState {
    Serving,
    /// The [verdict](crate::verdict) of a check has not named its state.
    Diverged(Box<Fault>),
    /// It has stopped before the entry of a repair, or before a command that only another build may apply. The state before that entry is sound.
    AwaitsRepair(Box<Fault>),
    /// It cannot decode an entry, a handler has panicked, or its replay differs. The `cause` says which.
    Halted(Box<Fault>),
    /// Another build is in charge.
    Standby(Box<StandbyProgress>),
    /// Its storage has failed, or it has panicked and is either on disk or not supervised. The group stops on this node.
    Failed(Box<StopReason>),
}

impl ServiceState {
    /// Returns the state of a machine that applies entries. `divergence`: why the guard does not let it serve.
    pub(super) fn running(divergence: Option<Fault>) -> Self {
        match divergence {
            Some(entry) => Self::Diverged(Box::new(entry)),
            None => Self::Serving,
        }
    }

    /// Returns the state of a machine that cannot go past this entry.
    pub(super) fn stopped_at(entry: Fault) -> Self {
        match entry.cause {
            FaultCause::AwaitsRepair | FaultCause::AwaitsSnapshot => Self::AwaitsRepair(Box::new(entry)),
            FaultCause::Undecodable | FaultCause::Panicked | FaultCause::ReplayDiffers | FaultCause::Diverged => {
                Self::Halted(Box::new(entry))
            }
        }
    }

    #[inline]
    pub(crate) fn serves(&self) -> bool {
        match self {
            Self::Serving => true,
            Self::Diverged(_) | Self::AwaitsRepair(_) | Self::Halted(_) | Self::Standby(_) | Self::Failed(_) => false,
        }
    }

    #[inline]
    pub(crate) fn applies_entries(&self) -> bool {
        match self {
            Self::Serving | Self::Diverged(_) => true,
            Self::AwaitsRepair(_) | Self::Halted(_) | Self::Standby(_) | Self::Failed(_) => false,
        }
    }

    pub(crate) fn is_standby(&self) -> bool {
        match self {
            Self::Standby(_) => true,
            Self::Serving | Self::Diverged(_) | Self::AwaitsRepair(_) | Self::Halted(_) | Self::Failed(_) => false,
        }
    }

    /// Returns whether the state machine takes part in a purge.
    pub(crate) fn may_erase_deleted(&self) -> bool {
        match self {
            Self::Serving | Self::Diverged(_) => true,
            // It follows the log by snapshots.
            Self::Standby(progress) => progress.failure_of_database().is_none(),
            // It may not have applied the deletions.
            Self::AwaitsRepair(_) | Self::Halted(_) | Self::Failed(_) => false,
        }
    }

    /// Returns whether a database may be asked to make its commits durable.
    pub(crate) fn may_sync(&self) -> bool {
        match self {
            Self::Serving | Self::Diverged(_) | Self::AwaitsRepair(_) | Self::Halted(_) => true,
            Self::Standby(progress) => progress.failure_of_database().is_none(),
            Self::Failed(_) => false,
        }
    }

    /// Returns the outcome of a trial that must not run, because a database has failed at an earlier one, and so is never used again.
    /// Its member still stores the snapshot, votes, and reports that failure. Any other load stops it, and the next start repeats that.
    pub(super) fn skip_load(&self, is_trial: bool) -> Result<Option<ForeignLoad>, StopReason> {
        let Self::Standby(progress) = self else { return Ok(None) };
        let Some(failure) = progress.failure_of_database() else { return Ok(None) };
        if is_trial {
            return Ok(Some(ForeignLoad::Plain(Err(failure.to_owned()))));
        }
        let source = std::io::Error::other(format!("it has failed its trial ({failure}), so start this node again"));
        Err(StopReason::Machine(Arc::new(MachineError::Failed { action: "load the state of its build", source })))
    }

    /// If the state machine has halted at an entry, loading a snapshot shows whether it may continue. If it has failed, its group is
    /// stopping anyway.
    pub(crate) fn may_load_snapshot(&self) -> bool {
        match self {
            Self::Serving | Self::Diverged(_) | Self::AwaitsRepair(_) | Self::Halted(_) | Self::Standby(_) => true,
            Self::Failed(_) => false,
        }
    }

    /// Returns the error that every caller gets, unless the state machine serves.
    pub(crate) fn refusal(&self) -> Option<Failure> {
        match self {
            Self::Serving => None,
            Self::Diverged(entry) | Self::AwaitsRepair(entry) | Self::Halted(entry) => Some(entry.failure(true)),
            Self::Standby(_) => Some(Failure::Unknown),
            Self::Failed(reason) => {
                Some(Failure::NodeStopped { reason: StopReason::clone(reason), maybe_applied: true })
            }
        }
    }

    /// Like [`refusal`](Self::refusal), but only if the state machine applies no more entries.
    pub(super) fn halt_failure(&self) -> Option<Failure> {
        if self.applies_entries() { None } else { self.refusal() }
    }

    /// Returns the error of the decoder, if the state machine has halted at a command that it cannot decode.
    pub(super) fn decoder_error(&self) -> Option<String> {
        let Self::Halted(entry) = self else { return None };
        if entry.cause == FaultCause::Undecodable { Some(entry.reason.to_string()) } else { None }
    }
}
