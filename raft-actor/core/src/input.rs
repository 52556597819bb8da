//! Inputs: the events that a member reacts to.

use crate::{
    Commands, DesiredMembership, DirectoryId, LogIndex, LogPosition, Message, NodeId, ProposalId, ReadId, SnapshotMeta,
    Term, WriteSeq,
};

/// An event for a member; the argument of `Raft::step`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The time returned by `Raft::next_deadline` was reached.
    Deadline,
    /// A message arrived.
    Received {
        /// The server that sent the message.
        from: NodeId,
        /// The Raft message that arrived.
        message: Message,
    },
    /// A request from clients to append these commands. Either all of them are appended, at consecutive indexes, or
    /// none; see [`Effect::Proposed`](crate::Effect::Proposed).
    Propose {
        /// The id of this request. The answer carries the same id.
        id: ProposalId,
        /// The commands to append.
        commands: Commands,
    },
    /// A request from clients for a linearizable read (§8). One id may stand for many reads.
    Read {
        /// The id of this request. The answer carries the same id.
        id: ReadId,
    },
    /// A request from clients for a linearizable read that may use the leader's lease, which is faster (dissertation
    /// 6.4.1). It is answered like [`Input::Read`]. If the leader has no valid lease, a quorum confirms the read, as
    /// for [`Input::Read`].
    ReadByLease {
        /// The id of this request. The answer carries the same id.
        id: ReadId,
    },
    /// A request to change the membership (§6); see [`Effect::MembershipChange`](crate::Effect::MembershipChange).
    ChangeMembership {
        /// The id of this request. The answer carries the same id.
        id: ProposalId,
        /// The wanted membership.
        membership: DesiredMembership,
    },
    /// A request to hand the leadership to another voter (dissertation 3.10); see
    /// [`Effect::Transfer`](crate::Effect::Transfer).
    TransferLeadership {
        /// The id of this request. The answer carries the same id.
        id: ProposalId,
        /// The voter that should lead. With `None`, the leader chooses the voter that holds most of its log.
        to: Option<NodeId>,
    },
    /// The leader of `term` has reported, outside AppendEntries, that the log is committed through `through`. This
    /// spares a follower that answers reads (dissertation 6.4) the wait for the next AppendEntries.
    Committed {
        /// The leader's term.
        term: Term,
        /// The leader's commit index.
        through: LogIndex,
    },
    /// The storage has made all writes up to and including this one durable.
    Persisted(WriteSeq),
    /// The state machine has applied all entries up to and including this index.
    Applied(LogIndex),
    /// A request for a snapshot now, regardless of the settings. The core orders one with
    /// [`Effect::TakeSnapshot`](crate::Effect::TakeSnapshot), and the result of that effect answers the request. It
    /// orders none if a snapshot is already being taken, or if no entry was applied since the last one
    /// ([`Raft::is_taking_snapshot`](crate::Raft::is_taking_snapshot) tells which).
    TakeSnapshot,
    /// The newest snapshot of this member can no longer be read. The core orders a new one
    /// ([`Effect::TakeSnapshot`](crate::Effect::TakeSnapshot)), even if it covers the same entries, unless a snapshot
    /// is already being taken or installed.
    SnapshotLost,
    /// A snapshot of this member's own state machine is on stable storage, under its final name.
    SnapshotTaken(SnapshotMeta),
    /// The ordered snapshot could not be taken. The core orders another one after the usual interval.
    SnapshotFailed,
    /// The snapshot of [`Effect::InstallSnapshot`](crate::Effect::InstallSnapshot) that covers the log through this
    /// position is on stable storage under its final name, *and* the state machine has loaded it.
    SnapshotInstalled(LogPosition),
    /// A [`SendEntriesOrder`](crate::SendEntriesOrder) or a [`SendSnapshotOrder`](crate::SendSnapshotOrder) for this
    /// peer could not be carried out, or the connection to the peer broke.
    Unreachable(NodeId),
    /// The process that runs this peer has ended, as far as the node can tell. So the peer is also
    /// [`Unreachable`](Self::Unreachable). If it was the leader, its followers campaign without waiting for their
    /// election timeouts, one after another in the order of their ids, and may vote for each other at once. Where the
    /// configuration allows [`LeaseReadSettings`](crate::LeaseReadSettings), members still wait a whole election
    /// timeout after they last heard the leader.
    HungUp(NodeId),
    /// The process that runs this peer has been silent for a minimum election timeout, or has reported that it no
    /// longer runs this group. The node repeats this input while that is so. It only matters while the receiving member
    /// [is quiescent](crate::Raft::is_quiescent) and expects no heartbeats. If this peer is its leader, the member then
    /// campaigns unless it hears from the leader again.
    HostSilent(NodeId),
    /// Wakes a quiescent member, because a local request needs the group. The member then expects heartbeats from its
    /// leader again.
    Stirred,
    /// The next messages of a server come from this data directory. The node sends this input when a server connects, and
    /// before each message that it [receives](Input::Received) from another directory than the last one.
    Met {
        /// The id of the server that has connected.
        peer: NodeId,
        /// The id of that server's data directory, as the server reported it.
        directory: DirectoryId,
    },
    /// All other founders of the cluster have recorded the id of this member's data directory, so they would notice if
    /// its disk were wiped. From now on the member votes and campaigns.
    SuffrageGranted,
}
