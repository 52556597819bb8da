//! Inputs: the events that a member reacts to. They are never stored or sent, so they may change freely.

use crate::{
    ChangeOrigin, Commands, DesiredMembership, DirectoryId, DiskSpace, FollowerNotice, Introduction, LogIndex,
    LogPosition, Message, NodeId, Precedence, ProposalId, ReadId, SnapshotMeta, SuccessorRank, Term, Time, WriteSeq,
};

/// An event for a member; the argument of [`Raft::step`](crate::Raft::step).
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
    /// A request for a linearizable read (§8). One id may stand for many reads.
    Read {
        /// The id of this request. The answer carries the same id.
        id: ReadId,
        /// How the leader confirms that it still leads.
        kind: ReadKind,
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
    /// Wakes a quiescent member, because a local request needs the group. The member then expects heartbeats from its
    /// leader again.
    Woken,
    /// News of this member's snapshots.
    Snapshot(SnapshotInput),
    /// News of the space on this member's disk.
    Disk(DiskInput),
    /// News of this member's state machine.
    Machine(MachineInput),
    /// News of another server.
    Peer(PeerInput),
    /// News of the disks and the founding, which decide whose messages count.
    Identity(IdentityInput),
    /// What only a leader needs to know.
    Leader(LeaderInput),
}

/// How a leader confirms that it still leads, before it answers an [`Input::Read`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadKind {
    /// It sends heartbeats to all followers at once, and waits for a quorum (dissertation 6.4).
    AskAll,
    /// Like [`AskAll`](Self::AskAll), but it first asks only one near follower, if the two are a quorum.
    AskNearest,
    /// It relies on its lease, which is faster (dissertation 6.4.1). Without a valid lease, this is [`AskAll`](Self::AskAll).
    ByLease,
    /// A follower asks for a read index. The leader sends no heartbeats if the two are a quorum. The node must have reported the
    /// disk that has sent the request as [met](IdentityInput::Met).
    ForFollower {
        /// The follower.
        from: NodeId,
        /// The term that the follower's core had after all reads of this request had begun.
        term: Term,
    },
}

/// News of a member's snapshots.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "an `Input` with a message is as large")]
pub enum SnapshotInput {
    /// A request for a snapshot now, regardless of the settings. The core orders one with
    /// [`Effect::TakeSnapshot`](crate::Effect::TakeSnapshot), and the result of that effect answers the request. It
    /// orders none if a snapshot is already being taken, or if no entry was applied since the last one
    /// ([`Raft::is_taking_snapshot`](crate::Raft::is_taking_snapshot) tells which).
    Requested,
    /// The newest snapshot of this member can no longer be read. The core orders a new one
    /// ([`Effect::TakeSnapshot`](crate::Effect::TakeSnapshot)), even if it covers the same entries, unless a snapshot
    /// is already being taken or installed.
    Lost,
    /// A snapshot of this member's own state machine is on stable storage, under its final name.
    Taken(SnapshotMeta),
    /// The ordered snapshot could not be taken. The core orders another one after the usual interval.
    Failed,
    /// The snapshot of [`Effect::InstallSnapshot`](crate::Effect::InstallSnapshot) that covers the log through this
    /// position is on stable storage under its final name, *and* the state machine has loaded it.
    Installed(LogPosition),
    /// Postpones snapshots that are due by [`snapshot_entries`](crate::Settings::snapshot_entries), until the entries
    /// since the last snapshot also have this size in bytes. With a multiple of that snapshot's size, snapshots take a
    /// fixed share of the disk's work, however large the state is (dissertation 5.1.3).
    Postpone(u64),
    /// The size of the newest snapshot in bytes. While a follower catches up from a snapshot, the log may exceed
    /// [`log_tail_bytes_max`](crate::Settings::log_tail_bytes_max) by this much.
    Size(u64),
}

/// News of the space on a member's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DiskInput {
    /// How much space the storage has for more entries. At the start it is [`DiskSpace::Enough`]. With less, the member
    /// leaves the leadership to others. With [`DiskSpace::Full`], it stores only the commands that the leader cannot
    /// commit without it.
    ///
    /// The core does not refuse the commands of clients by itself. The node should do that, and should
    /// [transfer](Input::TransferLeadership) the leadership.
    Space(DiskSpace),
    /// How many bytes of commands this member may store from now on while its storage is [full](DiskSpace::Full). Each
    /// change of the space sets this to half of [`uncommitted_bytes_max`](crate::Settings::uncommitted_bytes_max).
    FullDiskAllowance(u64),
    /// Lowers [`log_tail_bytes_max`](crate::Settings::log_tail_bytes_max) to this number of bytes, because the disk is
    /// short of space. `None` ends that. The log is compacted when the next snapshot is
    /// [requested](SnapshotInput::Requested), and again when that snapshot is durable.
    LogTailLimit(Option<u64>),
}

/// News of a member's state machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum MachineInput {
    /// The state machine cannot apply a committed entry, or its state is wrong. That lasts until [`CanApply`](Self::CanApply),
    /// or until a snapshot from the leader is [installed](SnapshotInput::Installed). The member votes, stores
    /// and acknowledges as before, but it does not lead; see the rules in `leader_eligibility`.
    CannotApply,
    /// The state machine has the right state again, and applies the log. This ends [`CannotApply`](Self::CannotApply).
    CanApply,
    /// Whether the state machine is far behind the committed entries, as while it replays its log. Such a member refuses to
    /// take over the leadership, and campaigns only after all others have had their turn, whatever its priority.
    FarBehind(bool),
}

/// News of another server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerInput {
    /// A [`SendEntriesOrder`](crate::SendEntriesOrder) or a [`SendSnapshotOrder`](crate::SendSnapshotOrder) for this
    /// peer could not be carried out, or the connection to the peer broke.
    Unreachable(NodeId),
    /// The process that runs this peer has ended, as far as the node can tell. So the peer is also
    /// [`Unreachable`](Self::Unreachable). If it was the leader, its followers campaign without waiting for their
    /// election timeouts, one after another in the order of their ids, and may vote for each other at once. Where the
    /// configuration allows [`LeaseReadSettings`](crate::LeaseReadSettings), members still wait a whole election
    /// timeout after they last heard the leader.
    PeerProcessEnded(NodeId),
    /// The process that runs this peer has been silent for a minimum election timeout, or has reported that it no
    /// longer runs this group. The node repeats this input while that is so. It only matters while the receiving member
    /// [is quiescent](crate::Raft::is_quiescent) and expects no heartbeats. If this peer is its leader, the member then
    /// campaigns unless it hears from the leader again.
    HostSilent(NodeId),
    /// The node has received a follower's notice. Only the leader of `term` uses it.
    FollowerNotice {
        /// The follower.
        from: NodeId,
        /// The follower's term.
        term: Term,
        /// What the follower says.
        notice: FollowerNotice,
    },
    /// The node has received the report of another member; see [`Raft::precedence`](crate::Raft::precedence).
    Precedence {
        /// The member that has reported.
        from: NodeId,
        /// Its precedence.
        precedence: Precedence,
    },
}

/// News of the disks and the founding, which decide whose messages count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IdentityInput {
    /// The next messages of a server come from this data directory. The node sends this input when a server connects, and
    /// before each message that it [receives](Input::Received) from another directory than the last one.
    Met {
        /// The id of the server that has connected.
        peer: NodeId,
        /// The id of that server's data directory, as the server reported it.
        directory: DirectoryId,
    },
    /// An introduction has arrived from the disk with which `from` was last [met](Self::Met).
    Introduced {
        /// The server that introduces itself.
        from: NodeId,
        /// What it says of its log and its disk.
        introduction: Box<Introduction>,
    },
    /// The host's identity file binds `peer` to this disk. The peer counts with that disk as long as it is a voter whose disk no
    /// configuration records. The host has to report this before it reports the peer as [met](Self::Met).
    DiskBound {
        /// The server that the disk belongs to.
        peer: NodeId,
        /// The id of its data directory.
        directory: DirectoryId,
    },
    /// Whether this member's disk has joined the group instead of founding it. Such a disk does not get the vote that a
    /// first member with the same id had. The host has to remember this across restarts.
    Joined(bool),
    /// This member's node has had another disk before, which may have founded this group, too.
    ReplacesDisk,
    /// No other node has the group; see [`IntroductionRules::searches_group`](crate::IntroductionRules::searches_group).
    GroupIsNew,
    /// All other founders of the cluster have recorded the id of this member's data directory, so they would notice if
    /// its disk were wiped. From now on the member votes and campaigns.
    MayVote,
}

/// What a member needs to know only while it leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderInput {
    /// Whenever this member leads, it checks which voters are present before a change that has waited for future voters
    /// becomes joint. That takes one more round of heartbeats. Without this input, the change becomes joint as soon as
    /// the future voters have caught up.
    CheckPresenceBeforePromotions,
    /// The source of the next [`Input::ChangeMembership`], which is
    /// [`ChangeOrigin::Operator`] otherwise. Only this leader remembers that a change is forced.
    NextChangeOrigin(ChangeOrigin),
    /// How well a voter would lead. Only a leader uses that, for the [transfers](Input::TransferLeadership) of its term.
    Successor {
        /// The voter that is judged.
        voter: NodeId,
        /// The judgement.
        rank: SuccessorRank,
    },
    /// Bytes of this leader's entries have arrived at a peer, or the node holds these entries back itself. In both cases, the path
    /// to that peer does not count as blocked.
    EntriesProgress {
        /// The receiver of the entries.
        peer: NodeId,
        /// When that was the case.
        at: Time,
    },
    /// Lets a leader give way if its entries have reached no majority for three election timeouts, and a majority without them answers. The node
    /// should send this a few times a second while entries wait for their commit, each time after the
    /// [progress](Self::EntriesProgress) that it knows of. Without this input, no leader gives way.
    CheckReplication,
}
