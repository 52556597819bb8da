//! The messages between servers (Figures 2 and 13; PreVote: dissertation 9.6; TimeoutNow: dissertation 3.10).

use serde::{Deserialize, Serialize};

use crate::{DamageId, Entries, LogIndex, LogPosition, Round, SnapshotMeta, Term};

/// A message between two members of a group. The sender's id is passed separately.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks whether the receiver would vote for the sender. It does not change the receiver's state.
    PreVote(PreVote),
    /// The reply to [`PreVote`].
    PreVoteReply(PreVoteReply),
    /// Asks for the receiver's vote.
    RequestVote(RequestVote),
    /// The reply to [`RequestVote`].
    RequestVoteReply(RequestVoteReply),
    /// Sends new entries. Without any it is a heartbeat.
    AppendEntries(AppendEntries),
    /// The reply to [`AppendEntries`] and to [`InstallSnapshot`].
    AppendEntriesReply(AppendEntriesReply),
    /// Tells the receiver that a snapshot of the leader has arrived. The leader sends one to a member that needs compacted
    /// entries.
    InstallSnapshot(InstallSnapshot),
    /// Tells the receiver to campaign at once, because the leader hands over its leadership.
    TimeoutNow(TimeoutNow),
}

/// Asks whether the sender could win an election, before it increases any server's term (dissertation 9.6).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PreVote {
    /// The term in which the sender would campaign: its own term plus one.
    pub term: Term,
    /// The position of the sender's last entry (§5.4.1).
    pub last: LogPosition,
}

/// Answers a [`PreVote`]. A voter also sends a denial in reply to [`TimeoutNow`] if it must not lead: its state machine
/// cannot apply the log, or its storage is short of space. A follower whose disk is full sends one after each
/// [`AppendEntries`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PreVoteReply {
    /// If granted, the term of the request. If denied, the replier's own term.
    pub term: Term,
    /// Whether the replier would vote for the sender now.
    pub granted: bool,
}

/// Asks for a vote (§5.2).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestVote {
    /// The candidate's term.
    pub term: Term,
    /// The position of the candidate's last entry (§5.4.1).
    pub last: LogPosition,
    /// Whether the leader itself told the candidate to campaign (TimeoutNow, dissertation 3.10). Only then may the
    /// candidate disturb a leader that is alive.
    #[serde(default)]
    pub leadership_transfer: bool,
}

/// Answers a [`RequestVote`]. A granted vote is durable before this reply is sent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestVoteReply {
    /// The replier's term.
    pub term: Term,
    /// Whether the replier granted its vote in the term of this reply.
    pub granted: bool,
}

/// Replicates entries from the leader. Without entries it is a heartbeat (§5.2, §5.3).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendEntries {
    /// The leader's term.
    pub term: Term,
    /// The position of the entry right before the first of `entries`.
    pub prev: LogPosition,
    /// Entries that follow `prev` without a gap.
    pub entries: Entries,
    /// The leader's commit index. It may lie beyond the receiver's log.
    pub commit: LogIndex,
    /// The number of this message, called its round. The reply repeats it.
    pub round: Round,
    /// Set only in a heartbeat, when the group is idle. A receiver whose log is durable and committed through `prev`
    /// becomes quiescent: it expects no further heartbeats until its node [reports](crate::PeerInput::HostSilent) that the
    /// leader's host is silent.
    #[serde(default)]
    pub rest: bool,
    /// Set only in a heartbeat to a receiver that has lost entries. It names the entries that the receiver must hold to
    /// be repaired.
    #[serde(default)]
    pub repair: Option<RepairTarget>,
}

/// The entries that a member must hold to be repaired, after it has lost some. The leader names them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RepairTarget {
    /// The loss of entries that this repair is for. After another loss, the leader must name the needed entries again.
    pub damage: DamageId,
    /// The index of the leader's last entry when it first heard that the member has lost entries. A member that durably
    /// holds the leader's log through this index has recovered all entries that it may have lost.
    pub through: LogIndex,
}

/// Reports that a snapshot of the leader has arrived (Figure 13, §7).
///
/// In the paper this message carries a chunk of the snapshot. Here the nodes transfer the chunks, and no core sends
/// this message. When the whole snapshot is on the receiver's disk and its checksum is right, the receiver's node
/// passes this message to its own core. Term and round are those of the [`SendSnapshotOrder`](crate::SendSnapshotOrder)
/// with which the leader sent the snapshot. The reply is an [`AppendEntriesReply`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct InstallSnapshot {
    /// The leader's term.
    pub term: Term,
    /// The number that the leader gave this message when it ordered the snapshot to be sent. The reply repeats it.
    pub round: Round,
    /// The last entry that the snapshot covers, and the configuration in force at that entry.
    pub snapshot: SnapshotMeta,
}

/// Answers an [`AppendEntries`] or an [`InstallSnapshot`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendEntriesReply {
    /// The replier's term.
    pub term: Term,
    /// The number (round) of the message that this answers.
    pub round: Round,
    /// How far the replier's log matches the leader's, or why the request was refused.
    pub outcome: AppendOutcome,
    /// Set if the replier's log is damaged and not repaired yet. Then the outcome only tells the leader which entries
    /// to send next. It is not an acknowledgement and counts towards no majority.
    #[serde(default)]
    pub damage: Option<DamageId>,
}

/// Tells a voter to campaign at once, without waiting for an election timeout (dissertation 3.10).
///
/// The target answers by campaigning in a later term, or with a [`FollowerNotice`](crate::FollowerNotice) if it must not lead.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TimeoutNow {
    /// The leader's term.
    pub term: Term,
}

/// The result of an AppendEntries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AppendOutcome {
    /// The replier's log equals the leader's up to this index, and is durable there.
    Matched {
        /// Highest index known to match *and* to be durable at the replier.
        durable: LogIndex,
    },
    /// The replier's log has no entry with the index and term of `prev` (§5.3).
    Conflict {
        /// The index of the refused `prev`.
        refused: LogIndex,
        /// The last entry at which the logs of the replier and the leader may agree. They certainly differ above it.
        /// Its term lets the leader skip a whole term in one round trip.
        hint: LogPosition,
    },
    /// The request had an outdated term. The reply carries the newer one.
    Stale,
}

impl Message {
    /// Returns the message's term. For a PreVote it is the term in which the sender would campaign.
    pub fn term(&self) -> Term {
        match self {
            Self::PreVote(m) => m.term,
            Self::PreVoteReply(m) => m.term,
            Self::RequestVote(m) => m.term,
            Self::RequestVoteReply(m) => m.term,
            Self::AppendEntries(m) => m.term,
            Self::AppendEntriesReply(m) => m.term,
            Self::InstallSnapshot(m) => m.term,
            Self::TimeoutNow(m) => m.term,
        }
    }

    /// Returns the message's name in the paper.
    pub fn name(&self) -> &'static str {
        match self {
            Self::PreVote(_) => "PreVote",
            Self::PreVoteReply(_) => "PreVoteReply",
            Self::RequestVote(_) => "RequestVote",
            Self::RequestVoteReply(_) => "RequestVoteReply",
            Self::AppendEntries(_) => "AppendEntries",
            Self::AppendEntriesReply(_) => "AppendEntriesReply",
            Self::InstallSnapshot(_) => "InstallSnapshot",
            Self::TimeoutNow(_) => "TimeoutNow",
        }
    }
}
