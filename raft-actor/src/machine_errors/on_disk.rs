//! Errors of state machines on disk.

use std::sync::Arc;
use std::{fmt, io};

use raft_actor_core::{GroupId, LogIndex};

/// The cluster and the group whose state a state machine holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateOwner {
    /// The name of the cluster.
    pub cluster: Arc<str>,
    /// The group in that cluster.
    pub group: GroupId,
}

impl fmt::Display for StateOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group {} of the cluster {:?}", self.group, self.cluster)
    }
}

/// Why a state machine cannot start or continue. The message says what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MachineError {
    /// The state machine's own storage failed, or the state machine panicked.
    #[error("the state machine cannot {action}: {source}")]
    Failed {
        /// What the state machine was asked to do, as a verb.
        action: &'static str,
        /// The error that the state machine returned, or the message of its panic.
        #[source]
        source: io::Error,
    },
    /// The state machine could not apply a command, and [reported](crate::ApplyContext::fail) this.
    #[error("the state machine cannot apply entry {index}: {source}")]
    Apply {
        /// The index of the entry. It will be applied at the next start.
        index: LogIndex,
        /// The error that the state machine reported for the command.
        #[source]
        source: io::Error,
    },
    /// The records that the state machine returned are not those that it was given.
    #[error(
        "the records that the state machine gives back are not those that it was given: {what}. Either it does not \
         write and remove them as it is told, in one transaction with its data, or its data was damaged: then remove \
         this node from the cluster, start with an empty machine and an empty directory, and add it again"
    )]
    Records {
        /// What is wrong with the records.
        what: &'static str,
    },
    /// A later version of the framework has written the records.
    #[error(
        "the records stored with the state machine have version {found}; this build reads up to {supported}: use a \
         newer build"
    )]
    Version {
        /// The format version of the stored records.
        found: u8,
        /// The newest version that this build reads.
        supported: u8,
    },
    /// The state machine belongs to another group or cluster.
    #[error("the state machine holds the state of {found}, not of {expected}; start each with its own")]
    OtherGroup {
        /// The group whose state the state machine holds.
        found: StateOwner,
        /// The group that was to be started with this state machine.
        expected: StateOwner,
    },
    /// The data of the state machine contains later entries than the records that are stored with it.
    #[error(
        "the state machine says that it holds the effects of entry {machine}, but the records stored with it end at \
         {records}: it has to write them in one transaction with its data. Its state cannot be trusted: remove this \
         node from the cluster, start with an empty machine and an empty directory, and add it again"
    )]
    Apart {
        /// The index that [`durable_through`](crate::StateMachine::durable_through) returned.
        machine: LogIndex,
        /// The last applied entry according to the records.
        records: LogIndex,
    },
}
