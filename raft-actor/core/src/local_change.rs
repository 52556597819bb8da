//! Changes at a member's own node, and in what that node knows of others.

use crate::{
    ChangeOrigin, DirectoryId, DiskSpace, FollowerNotice, NodeId, Precedence, ReadId, SuccessorRank, Term, Time,
};

/// A change at a member's own node; the argument of [`Raft::step_local`](crate::Raft::step_local).
///
/// It is an input like any [`Input`](crate::Input). It has a type of its own, because programs match all variants of
/// `Input`, so that enum cannot grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum LocalChange {
    /// The state machine cannot apply a committed entry, or its state is wrong. That lasts until [`CanApply`](Self::CanApply),
    /// or until a snapshot from the leader is [installed](crate::Input::SnapshotInstalled). The member votes, stores
    /// and acknowledges as before, but it does not lead; see the rules in `leader_eligibility`.
    CannotApply,
    /// The host first met `peer` with this disk. The peer counts with that disk as long as it is a voter whose disk no
    /// configuration records. This is only for peers that send no [`Introduction`](crate::Introduction). The host has to
    /// remember the disk across restarts, and to report it before it reports the peer as [met](crate::Input::Met).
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
    /// Which build runs on the disk with which `peer` was last [met](crate::Input::Met).
    PeerBuild {
        /// The server that has connected.
        peer: NodeId,
        /// Whether it sends an [`Introduction`](crate::Introduction). If not, its founding is taken on trust.
        sends_introductions: bool,
    },
    /// How much space the storage has for more entries. At the start it is [`DiskSpace::Enough`]. With less, the member
    /// leaves the leadership to others. With [`DiskSpace::Full`], it stores only the commands that the leader cannot
    /// commit without it.
    ///
    /// The core does not refuse the commands of clients by itself. The node should do that, and should
    /// [transfer](crate::Input::TransferLeadership) the leadership.
    DiskSpace(DiskSpace),
    /// How many bytes of commands this member may store from now on while its storage is [full](DiskSpace::Full). Each
    /// change of the space sets this to half of [`uncommitted_bytes_max`](crate::Settings::uncommitted_bytes_max).
    FullDiskAllowance(u64),
    /// Lowers [`log_tail_bytes_max`](crate::Settings::log_tail_bytes_max) to this number of bytes, because the disk is
    /// short of space. `None` ends that. The log is compacted when the next snapshot is
    /// [requested](crate::Input::TakeSnapshot), and again when that snapshot is durable.
    LogTailLimit(Option<u64>),
    /// Postpones snapshots that are due by [`snapshot_entries`](crate::Settings::snapshot_entries), until the entries
    /// since the last snapshot also have this size in bytes. With a multiple of that snapshot's size, snapshots take a
    /// fixed share of the disk's work, however large the state is (dissertation 5.1.3).
    PostponeSnapshots(u64),
    /// Whenever this member leads, it checks which voters are present before a change that has waited for future voters
    /// becomes joint. That takes one more round of heartbeats. Without this input, the change becomes joint as soon as
    /// the future voters have caught up.
    CheckPresenceBeforePromotions,
    /// The source of the next [`Input::ChangeMembership`](crate::Input::ChangeMembership), which is
    /// [`ChangeOrigin::Operator`] otherwise. Only this leader remembers that a change is forced.
    NextChangeOrigin(ChangeOrigin),
    /// The size of the newest snapshot in bytes. While a follower catches up from a snapshot, the log may exceed
    /// [`log_tail_bytes_max`](crate::Settings::log_tail_bytes_max) by this much.
    SnapshotSize(u64),
    /// Whether the state machine is far behind the committed entries, as while it replays its log. Such a member refuses to
    /// take over the leadership, and campaigns only after all others have had their turn, whatever its priority.
    FarBehind(bool),
    /// How well a voter would lead. Only a leader uses that, for the [transfers](crate::Input::TransferLeadership) of its term.
    Successor {
        /// The voter that is judged.
        voter: NodeId,
        /// The judgement.
        rank: SuccessorRank,
    },
    /// The node has received a follower's notice. Only the leader of `term` uses it.
    FollowerNotice {
        /// The follower.
        from: NodeId,
        /// The follower's term.
        term: Term,
        /// What the follower says.
        notice: FollowerNotice,
    },
    /// The state machine has the right state again, and applies the log. This ends [`CannotApply`](Self::CannotApply).
    CanApply,
    /// The node has received the report of another member; see [`Raft::precedence`](crate::Raft::precedence).
    Precedence {
        /// The member that has reported.
        from: NodeId,
        /// Its precedence.
        precedence: Precedence,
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
    /// A follower asks for a read index. It is answered like [`Input::Read`](crate::Input::Read), but without heartbeats if the follower
    /// and this leader are a quorum. The node must have reported the disk that has sent the request as [met](crate::Input::Met).
    FollowerRead {
        /// The id of this request. The answer carries the same id.
        id: ReadId,
        /// The follower.
        from: NodeId,
        /// The term that the follower's core had after all reads of this request had begun.
        term: Term,
    },
    /// Like [`Input::Read`](crate::Input::Read), but the leader first asks only one near follower, if the two are a quorum.
    ClientRead {
        /// The id of this request. The answer carries the same id.
        id: ReadId,
    },
}
