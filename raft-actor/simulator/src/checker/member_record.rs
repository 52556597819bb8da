//! The state that the checker keeps for each server.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft_actor::consensus::{
    AppendOutcome, DamageId, HardState, Input, LogIndex, LogPosition, Message, NodeId, PeerInput, ProposalId, Raft,
    ReadId, ReadKind, RequestVote, Role, SnapshotInput, Term, Time, WriteSeq,
};

use super::destroyed_groups::TombstoneProgress;
use super::leadership::LeaderContactTimes;
use super::leadership_transfer::StaleLeaderBeliefs;
use super::log_positions::LogPositions;

/// The checker's record of one server, whether it is running or not.
#[derive(Debug, Default)]
pub(super) struct MemberRecord {
    /// The content of the server's disk when it was last read.
    pub(super) durable: DurableSummary,
    /// Writes of the server's latest run that may not be durable yet, oldest first.
    pub(super) writes: VecDeque<PendingWrite>,
    /// The server's current run. `None` if its process does not run.
    pub(super) run: Option<ProcessRunRecord>,
    /// How often the server was started.
    pub(super) runs: u64,
    /// Whether the server's disk was damaged since the last start.
    pub(super) may_have_lost: bool,
    /// Whether this server's disk, or an earlier one, was ever damaged.
    pub(super) was_ever_damaged: bool,
    /// Whether this server was ever allowed to vote, with this disk or an earlier one.
    pub(super) had_suffrage: bool,
    /// The index of the last command in the state that the state machine loaded before the server's current core was
    /// created.
    pub(super) loaded: Option<LogIndex>,
    /// The last command in the state that the state machine keeps on disk. `None` if it keeps none there.
    pub(super) held: Option<LogIndex>,
    /// The last entry that the server's newest snapshot covered when its last run ended. The log may have been compacted
    /// up to that entry.
    pub(super) covered: LogIndex,
    pub(super) tombstone: TombstoneProgress,
    /// Whether the server's present disk holds a member that has run.
    pub(super) is_stored: bool,
}

/// The checker's copy of a disk's content: term and vote, the shape of the log, and the end of the snapshot.
#[derive(Debug, Default, Clone)]
pub(super) struct DurableSummary {
    pub(super) hard_state: HardState,
    pub(super) log: LogPositions,
    /// The last entry that the newest snapshot on the disk covers.
    pub(super) snapshot: LogPosition,
}

impl DurableSummary {
    /// Returns whether this entry is in the log or covered by the snapshot.
    pub(super) fn holds(&self, position: LogPosition) -> bool {
        self.log.contains(position) || position.index < self.snapshot.index || position == self.snapshot
    }
}

/// A write that was ordered and is not confirmed yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingWrite {
    pub(super) seq: WriteSeq,
    /// When the write was ordered, by the server's own clock.
    pub(super) ordered_at: Time,
    pub(super) hard_state: Option<HardState>,
    /// The last entry in the log after this write, if it changes the log.
    pub(super) end: Option<LogPosition>,
    /// The index from which the write removes entries, if it removes any.
    pub(super) removes_from: Option<LogIndex>,
}

/// One run of a server, from its start to its end.
#[derive(Debug)]
pub(super) struct ProcessRunRecord {
    /// The state of the server's core after its latest step.
    pub(super) state: CoreState,
    /// The input of the core's current step.
    pub(super) cause: InputSummary,
    /// The server's log, including writes that are not durable yet.
    pub(super) log: LogPositions,
    /// The last entry that the server read from its disk at the start.
    pub(super) read_back: LogIndex,
    /// The term in which the server is known to lead.
    pub(super) leads_in: Option<Term>,
    /// The last entry that the leader had when it was elected. `None` once the leader has committed an entry of its own
    /// term.
    pub(super) inherited: Option<LogPosition>,
    /// The server's last campaign: the term, and the last entry in its log at that time.
    pub(super) campaign: Option<(Term, LogPosition)>,
    /// Entries that the server has sent to each peer as a leader, and that are not acknowledged yet.
    pub(super) windows: BTreeMap<NodeId, VecDeque<SentBatch>>,
    /// Unanswered reads, each with the last index that was committed when the read arrived.
    pub(super) reads: BTreeMap<ReadId, LogIndex>,
    /// Unanswered transfers of the leadership.
    pub(super) handing_over: BTreeSet<ProposalId>,
    /// The last term in which the member could not apply its log. A repair may end that while the member hands over.
    pub(super) unable_in: Option<Term>,
    pub(super) unheard: StaleLeaderBeliefs,
    pub(super) leadership: LeaderContactTimes,
    /// The indexes through which the server's state machine was told to apply entries (`apply_ordered`), has applied
    /// them (`machine_applied`), and has reported them as applied (`machine_reported`).
    pub(super) apply_ordered: LogIndex,
    pub(super) machine_applied: LogIndex,
    pub(super) machine_reported: LogIndex,
    /// The number of steps that the core has taken, and the step at which its whole log is checked again.
    pub(super) steps: u64,
    pub(super) recheck_at: u64,
}

/// A batch of entries that was sent to a peer: its last index and its size.
#[derive(Debug, Clone, Copy)]
pub(super) struct SentBatch {
    pub(super) through: LogIndex,
    pub(super) bytes: u64,
}

/// One step of a member: its state before and after it has processed an input.
#[derive(Clone, Copy)]
pub(super) struct Step<'a> {
    pub(super) id: NodeId,
    pub(super) before: &'a CoreState,
    pub(super) after: &'a CoreState,
}

impl<'a> Step<'a> {
    pub(super) fn new(id: NodeId, before: &'a CoreState, after: &'a CoreState) -> Self {
        Self { id, before, after }
    }
}

/// The parts of a member's state that are cheap to read at every step.
#[derive(Debug, Clone, Copy)]
pub(super) struct CoreState {
    pub(super) role: Role,
    pub(super) term: Term,
    pub(super) vote: Option<NodeId>,
    pub(super) damage: Option<DamageId>,
    pub(super) commit: LogIndex,
    pub(super) applied: LogIndex,
    pub(super) durable: LogIndex,
    pub(super) base: LogPosition,
    pub(super) last: LogPosition,
    pub(super) snapshot: LogPosition,
    pub(super) configured_at: LogIndex,
    pub(super) can_apply: bool,
}

impl CoreState {
    pub(super) fn capture(raft: &Raft) -> Self {
        let log = raft.log();
        Self {
            role: raft.role(),
            term: raft.term(),
            vote: raft.vote(),
            damage: raft.damage(),
            commit: raft.commit(),
            applied: raft.applied(),
            durable: raft.durable(),
            base: log.base(),
            last: log.last(),
            snapshot: raft.snapshot().map_or(LogPosition::ZERO, |snapshot| snapshot.position),
            configured_at: log.configuration_entry().0,
            can_apply: raft.can_apply(),
        }
    }

    pub(super) fn leads(&self) -> bool {
        self.role == Role::Leader
    }
}

/// The parts of an input that the checks need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InputSummary {
    Deadline,
    Proposal {
        commands: usize,
    },
    Read(ReadId),
    ReadByLease(ReadId),
    /// A read that began at a follower, when this index was committed.
    FollowerRead {
        id: ReadId,
        committed: LogIndex,
    },
    Transfer(ProposalId),
    Persisted(WriteSeq),
    Applied(LogIndex),
    Matched {
        peer: NodeId,
        durable: LogIndex,
    },
    Refused {
        peer: NodeId,
    },
    Unreachable {
        peer: NodeId,
    },
    /// A snapshot of the leader is durable and loaded.
    Installed(LogPosition),
    VoteAsked {
        candidate: NodeId,
        term: Term,
        last: LogPosition,
        is_handed_over: bool,
    },
    /// A message from the leader of `term` has arrived. It has no effect if the server is already in a later term.
    Heard {
        term: Term,
    },
    PreVoteAsked {
        term: Term,
        last: LogPosition,
    },
    Other,
}

impl InputSummary {
    pub(super) fn from_input(input: &Input) -> Self {
        match input {
            Input::Deadline => Self::Deadline,
            Input::Propose { commands, .. } => Self::Proposal { commands: commands.len() },
            Input::Read { id, kind: ReadKind::ByLease } => Self::ReadByLease(*id),
            Input::Read { id, kind: ReadKind::AskAll | ReadKind::AskNearest | ReadKind::ForFollower { .. } } => {
                Self::Read(*id)
            }
            Input::TransferLeadership { id, to: _ } => Self::Transfer(*id),
            Input::Persisted(seq) => Self::Persisted(*seq),
            Input::Applied(index) => Self::Applied(*index),
            Input::Snapshot(SnapshotInput::Installed(position)) => Self::Installed(*position),
            Input::Peer(PeerInput::Unreachable(peer)) | Input::Peer(PeerInput::PeerProcessEnded(peer)) => {
                Self::Unreachable { peer: *peer }
            }
            Input::Received { from: peer, message: Message::AppendEntriesReply(reply) } => match reply.outcome {
                AppendOutcome::Matched { durable } => Self::Matched { peer: *peer, durable },
                AppendOutcome::Conflict { .. } => Self::Refused { peer: *peer },
                AppendOutcome::Stale => Self::Other,
            },
            Input::Received { from: candidate, message: Message::RequestVote(request) } => {
                let RequestVote { term, last, leadership_transfer: is_handed_over } = *request;
                Self::VoteAsked { candidate: *candidate, term, last, is_handed_over }
            }
            Input::Received { from: _, message: Message::AppendEntries(request) } => Self::Heard { term: request.term },
            Input::Received { from: _, message: Message::PreVote(request) } => {
                Self::PreVoteAsked { term: request.term, last: request.last }
            }
            Input::Received { .. }
            | Input::Committed { .. }
            | Input::ChangeMembership { .. }
            | Input::Woken
            | Input::Snapshot(_)
            | Input::Disk(_)
            | Input::Machine(_)
            | Input::Peer(_)
            | Input::Identity(_)
            | Input::Leader(_) => Self::Other,
        }
    }
}

impl ProcessRunRecord {
    pub(super) fn new(raft: &Raft, log: LogPositions) -> Self {
        let state = CoreState::capture(raft);
        Self {
            state,
            cause: InputSummary::Other,
            read_back: log.last().index,
            log,
            leads_in: None,
            inherited: None,
            campaign: None,
            windows: BTreeMap::new(),
            reads: BTreeMap::new(),
            handing_over: BTreeSet::new(),
            unable_in: None,
            unheard: StaleLeaderBeliefs::default(),
            leadership: LeaderContactTimes::default(),
            apply_ordered: state.applied,
            machine_applied: state.applied,
            machine_reported: state.applied,
            steps: 0,
            recheck_at: 0,
        }
    }
}
