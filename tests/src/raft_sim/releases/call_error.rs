//! Why a call has failed, in the same terms for a group and for an entity.

use std::fmt;

use raft_actor::WriteError;
use raft_actor_entities::EntityError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    Panicked,
    KeyReused,
    /// The node could not learn the outcome.
    Unknown,
    NodeStopped,
    Other,
}

pub(super) struct CallError {
    pub(super) cause: Cause,
    pub(super) maybe_applied: bool,
    text: String,
}

impl From<WriteError> for CallError {
    fn from(error: WriteError) -> Self {
        let cause = match error {
            WriteError::Panicked { .. } => Cause::Panicked,
            WriteError::KeyReused { .. } => Cause::KeyReused,
            WriteError::Unknown { .. } => Cause::Unknown,
            WriteError::ShuttingDown { .. } | WriteError::NodeStopped { .. } => Cause::NodeStopped,
            _ => Cause::Other,
        };
        Self { cause, maybe_applied: error.maybe_applied(), text: error.to_string() }
    }
}

impl From<EntityError> for CallError {
    fn from(error: EntityError) -> Self {
        let cause = match error {
            EntityError::Panicked { .. } => Cause::Panicked,
            EntityError::KeyReused { .. } => Cause::KeyReused,
            EntityError::HostStopped { .. } => Cause::NodeStopped,
            _ => Cause::Other,
        };
        Self { cause, maybe_applied: error.maybe_applied(), text: error.to_string() }
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
