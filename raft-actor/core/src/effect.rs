//! Effects: what a member's core orders its node to do, for example to write, to send or to apply entries.

use crate::{
    Entries, HardState, LogIndex, LogPosition, MembershipRefusal, Message, NodeId, ProposalId, ReadId, Role, Round,
    SnapshotMeta, Term, TransferOutcome, WriteSeq,
};

/// One piece of work that `Raft::step` orders from the node, the code that runs this member. The node carries out
/// effects in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Make this write durable, then report that with [`Input::Persisted`](crate::Input::Persisted) and `seq`. Carry
    /// out writes in order. The report of one write also confirms all writes before it.
    ///
    /// [`Effect::Replicate`] and [`Effect::Apply`] must be able to read the new entries in `log` as soon as the node
    /// has received this effect, even if they are not durable yet.
    Persist {
        /// The number of this write.
        seq: WriteSeq,
        /// The new term, vote and flag for a damaged log, if any of them changed.
        hard_state: Option<HardState>,
        /// The change to the log, if any.
        log: Option<LogWrite>,
    },
    /// Send this message now. All state that it depends on is already durable.
    Send {
        /// The member to send the message to.
        to: NodeId,
        /// The Raft message to send.
        message: Message,
    },
    /// Read these entries from the log and send them to a peer.
    Replicate(SendEntriesOrder),
    /// Pass the committed entries up to and including `through` to the state machine, then report that with
    /// [`Input::Applied`](crate::Input::Applied). These entries are durable on this member.
    Apply {
        /// The last index to apply.
        through: LogIndex,
    },
    /// Take a snapshot of the state machine in its current state and make it durable. Then report the result with
    /// [`SnapshotInput::Taken`](crate::SnapshotInput::Taken) or
    /// [`SnapshotInput::Failed`](crate::SnapshotInput::Failed). The state machine goes on applying entries meanwhile.
    TakeSnapshot,
    /// Send a peer the newest snapshot.
    SendSnapshot(SendSnapshotOrder),
    /// Install this snapshot, which was received from the leader:
    ///
    /// 1. Rename its file to its final name, durably.
    /// 2. Let the state machine load it, after the entries that it was already told to apply.
    /// 3. Report that with [`SnapshotInput::Installed`](crate::SnapshotInput::Installed).
    ///
    /// Until then, the core orders no other entries to be applied and no other installation. A member that cannot carry
    /// this out has to stop.
    InstallSnapshot(SnapshotMeta),
    /// A snapshot that was received with a [`Message::InstallSnapshot`] is not needed, and its file may be deleted.
    /// Keep this member's own snapshot, even if it covers the same entries, and a snapshot that is being installed.
    DropSnapshot {
        /// The last entry that the snapshot covers.
        position: LogPosition,
    },
    /// Answers [`Input::Propose`](crate::Input::Propose).
    Proposed {
        /// The id of the proposal.
        id: ProposalId,
        /// The position at which the commands were appended, or the reason why they were refused.
        outcome: ProposalOutcome,
    },
    /// Answers [`Input::ChangeMembership`](crate::Input::ChangeMembership).
    ///
    /// On success, the leader has appended the first configuration of the change. It takes effect at once, but is not
    /// committed yet. This leader or the next one completes the change without another request, as soon as the future
    /// voters have caught up. The change is complete when this configuration or a later one is both settled
    /// ([`Configuration::is_settled`](crate::Configuration::is_settled)) and committed. If another entry is committed
    /// at the index of the first configuration, the change did not happen.
    MembershipChange {
        /// The id of the request.
        id: ProposalId,
        /// The term and index of the first configuration of the change, or the reason why nothing was appended.
        outcome: Result<LogPosition, MembershipRefusal>,
    },
    /// Answers [`Input::TransferLeadership`](crate::Input::TransferLeadership), at the latest a minimum election
    /// timeout after the request.
    Transfer {
        /// The id of the request.
        id: ProposalId,
        /// Whether the leadership was transferred, or why it was not.
        outcome: TransferOutcome,
    },
    /// Answers [`Input::Read`](crate::Input::Read) and [`ReadKind::ByLease`](crate::ReadKind::ByLease): serve the
    /// read as soon as the state machine has applied `index`.
    ReadReady {
        /// The id of the read.
        id: ReadId,
        /// The read index: the last entry that the read must see.
        index: LogIndex,
    },
    /// Answers [`Input::Read`](crate::Input::Read) and [`ReadKind::ByLease`](crate::ReadKind::ByLease): this member
    /// cannot confirm the read. Nothing was read.
    ReadRefused {
        /// The id of the read.
        id: ReadId,
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// The role, the term or the known leader changed.
    RoleChanged {
        /// The member's role after the change.
        role: Role,
        /// The member's term after the change.
        term: Term,
        /// The leader of that term, if known.
        leader: Option<NodeId>,
        /// For a leader, the index of the no-op that it appended first in its term. Once this member has applied that
        /// entry, it knows all committed entries and can serve every request.
        noop: Option<LogIndex>,
    },
    /// This member's own state is broken. Stop it at once, and do not restart it before the cause is known.
    Halt {
        /// The violated invariant, with the values.
        violation: String,
    },
}

/// A change to the durable log.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum LogWrite {
    /// Append these entries (at least one) to the end of the log.
    Append(Entries),
    /// Remove the log's entries from the index of the first new entry on, then append these new entries (at least one;
    /// §5.3).
    Replace(Entries),
    /// Remove all entries, because a durable snapshot replaces them. The next entry will follow the last one that the
    /// snapshot covers.
    Reset {
        /// The last entry that the snapshot covers.
        to: LogPosition,
    },
    /// Remove the oldest entries, up to and including the index `through`. A durable snapshot covers them.
    Compact {
        /// The last index to remove.
        through: LogIndex,
    },
}

/// The result of a batch of proposals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProposalOutcome {
    /// The commands are in this leader's log, at consecutive indexes starting at `first`. They are not committed yet.
    Appended {
        /// The term and index of the first command.
        first: LogPosition,
    },
    /// Nothing was appended: this member does not lead.
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// Nothing was appended: too many bytes are appended and not yet committed
    /// ([`Settings::uncommitted_bytes_max`](crate::Settings::uncommitted_bytes_max)). A later attempt can succeed.
    Overloaded,
    /// Nothing was appended: this leader is handing over its leadership (dissertation 3.10). Within a minimum election
    /// timeout either another member leads or this one accepts commands again.
    HandingOver,
}

/// Tells the node to read the entries `prev+1 ..= through` from the log, and to send them to a peer as one
/// AppendEntries.
///
/// If the last entry that was read does not have the term and index of `through`, the entries were overwritten since.
/// Then drop the order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SendEntriesOrder {
    /// The peer to send the entries to.
    pub peer: NodeId,
    /// The leader's term.
    pub term: Term,
    /// The term and index of the entry right before the first one to send.
    pub prev: LogPosition,
    /// The term and index of the last entry to send. It comes after `prev`.
    pub through: LogPosition,
    /// The leader's commit index.
    pub commit: LogIndex,
    /// The number of this message. The receiver's reply echoes it.
    pub round: Round,
}

/// Tells the node to send the newest snapshot to a peer, in chunks.
///
/// Meanwhile the leader sends the peer only heartbeats. It sends entries again when one of these happens:
///
/// - The peer acknowledges the log through the end of the snapshot
///   ([`AppendOutcome::Matched`](crate::AppendOutcome::Matched), in reply to any message).
/// - The node reports [`PeerInput::Unreachable`](crate::PeerInput::Unreachable).
///
/// The receiver's node passes `term` and `round` to its core in [`InstallSnapshot`](crate::InstallSnapshot).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SendSnapshotOrder {
    /// The peer to send the snapshot to.
    pub peer: NodeId,
    /// The leader's term.
    pub term: Term,
    /// The number of this message. The receiver's reply echoes it.
    pub round: Round,
    /// The last entry that the newest snapshot covers. A newer snapshot may be sent instead.
    pub position: LogPosition,
}

/// The effects of one or more steps, in order. Reuse one collection to save allocations.
#[derive(Debug, Default)]
pub struct Effects {
    list: Vec<Effect>,
}

impl Effects {
    /// Returns an empty collection.
    pub const fn new() -> Self {
        Self { list: Vec::new() }
    }

    /// Appends an effect.
    pub fn push(&mut self, effect: Effect) {
        self.list.push(effect);
    }

    /// Removes and returns all effects, oldest first. The allocation is kept.
    pub fn drain(&mut self) -> impl Iterator<Item = Effect> {
        self.list.drain(..)
    }

    /// Returns the number of effects.
    pub fn len(&self) -> usize {
        self.list.len()
    }

    /// Removes all effects except the oldest `len`.
    pub(crate) fn truncate(&mut self, len: usize) {
        self.list.truncate(len);
    }

    /// Returns the effects from position `first` on, for modification.
    pub(crate) fn iter_mut_from(&mut self, first: usize) -> impl Iterator<Item = &mut Effect> {
        self.list.iter_mut().skip(first)
    }

    /// Returns the effects, oldest first.
    pub fn as_slice(&self) -> &[Effect] {
        &self.list
    }

    /// Returns whether there are no effects.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }
}
