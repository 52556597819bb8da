//! The reasons why a host cannot create, open or destroy a group.

use raft_actor_core::GroupId;

use super::StartError;

/// Why a group was not created, opened or destroyed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GroupError {
    /// The host already has this group.
    #[error("group {group} exists on this host; open it")]
    Exists {
        /// The id of the group that already exists.
        group: GroupId,
    },
    /// The host does not have this group.
    #[error("there is no group {group} on this host; create it")]
    Unknown {
        /// The id of the group that was not found.
        group: GroupId,
    },
    /// The group runs already.
    #[error("group {group} runs on this host already; use the handle that opening it has returned")]
    Running {
        /// The id of the group that already runs.
        group: GroupId,
    },
    /// The group was destroyed on this host, which has forgotten its votes and the entries that it has acknowledged
    /// there.
    #[error("group {group} was destroyed on this host; take another id, or create it with GroupOptions::rejoin")]
    Destroyed {
        /// The id of the destroyed group.
        group: GroupId,
    },
    /// The group cannot [return](super::GroupOptions::rejoin) to this host, because its tombstone lacks the old member's
    /// term, or the log storage cannot replace a tombstone.
    #[error(
        "group {group} cannot return to this host: an earlier release has destroyed it, or the log storage cannot \
         replace its tombstone; use another host"
    )]
    CannotRejoin {
        /// The id of the destroyed group.
        group: GroupId,
    },
    /// Another caller is creating, opening or destroying the group.
    #[error("group {group} is being created, opened or destroyed at this moment; try again when that is done")]
    Busy {
        /// The id of the group that another caller is working on.
        group: GroupId,
    },
    /// The group cannot start because of its settings, log, snapshot or state machine.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The host is stopping or has stopped.
    #[error("the host has stopped; start it again")]
    HostStopped,
}
