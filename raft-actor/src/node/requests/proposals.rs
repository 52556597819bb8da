//! Passes commands to the core, on the leader.

use std::sync::Arc;

use actix::Context;
use raft_actor_core::{Commands, Input, LogIndex, LogPosition, ProposalId, ProposalOutcome, Role, Term, Time};

use super::commit_times::CommitLatencyTracker;
use super::leader_request::LeaderRequest;
use super::new_sessions::UnappliedSessionStarts;
use crate::callers::{Failure, WaitingCallers};
use crate::handle::{BecameLeader, WriteBatch};
use crate::node::parts::{Part, RoleChange};
use crate::node::snapshots::disk_space;
use crate::node::{NodeSetup, RaftNode};
use crate::state_machine::{Applied, command};

/// What a leader remembers of the commands that it proposes. Their callers wait in [`pending`](super::pending).
pub(crate) struct Proposals {
    /// The commands that were passed to the core, until the core appends or refuses them within the same step.
    proposing: Option<ProposalInFlight>,
    /// The term that this node leads and the index of its no-op, until the no-op is applied here.
    unapplied_noop: Option<(Term, LogIndex)>,
    new_sessions: UnappliedSessionStarts,
    commit_times: CommitLatencyTracker,
}

/// Commands that were passed to the core, which has yet to append or refuse them.
struct ProposalInFlight {
    /// The callers that have sent these commands.
    waiting: WaitingCallers,
    /// Whether the node has inserted an entry before these commands that tells the state machine the time.
    has_tick: bool,
    /// When the commands were passed to the consensus core.
    at: Time,
}

impl Proposals {
    /// Returns whether this node leads, and has yet to apply the entries of its predecessors.
    pub(crate) fn has_unapplied_noop(&self) -> bool {
        self.unapplied_noop.is_some()
    }

    /// Measures how long the commands up to index `through` took, which are committed now.
    pub(crate) fn committed(&mut self, through: LogIndex, now: Time) {
        self.commit_times.committed(through, now);
    }
}

impl Part for Proposals {
    fn from_setup(setup: &NodeSetup) -> Self {
        let new_sessions = UnappliedSessionStarts::new(setup.sessions.clone());
        let commit_times = CommitLatencyTracker::new(Arc::clone(&setup.commit_times));
        Self { proposing: None, unapplied_noop: None, new_sessions, commit_times }
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        self.commit_times.clear();
        self.unapplied_noop = change.noop.map(|index| (change.term, index));
        if change.role == Role::Leader {
            self.new_sessions.on_elected();
        }
    }

    fn on_applied(&mut self, applied: &Applied, _: Time) {
        self.new_sessions.applied(applied.through);
    }
}

/// Proposes the commands of callers, or parks or refuses them if this leader cannot take them now.
pub(super) fn propose(node: &mut RaftNode, batch: WriteBatch, ctx: &mut Context<RaftNode>) {
    if must_wait(node, &batch) {
        return node.parts.forwarding.park(LeaderRequest::Write(batch));
    }
    let Some(WriteBatch { mut commands, waiting }) = disk_space::refuse_if_full(node, batch) else { return };
    crate::node::initial_state::write_if_first(node, ctx);
    let uncommitted = uncommitted(node);
    let (new_sessions, is_applying) = (&mut node.parts.proposals.new_sessions, !node.parts.feed.is_halted());
    let now = node.clock.now();
    // A tick may precede the commands, unless the first one has a stamp itself.
    let may_tick = commands.iter().next().is_some_and(|first| !command::needs_time_stamp(first));
    let lag = uncommitted + commands.len() as u64 + u64::from(may_tick);
    node.parts.log_time.stamp(&mut commands, now, |framed, time_ms| {
        new_sessions.check(framed, time_ms, is_applying);
        command::note_commit_lag(framed, lag);
    });
    let has_tick = node.parts.log_time.tick(&mut commands, now, uncommitted);
    node.parts.proposals.proposing = Some(ProposalInFlight { waiting, has_tick, at: now });
    node.step(Input::Propose { id: ProposalId(0), commands }, ctx);
    // The core appends or refuses commands within the same step. If it has done neither, it has stopped.
    if let Some(ProposalInFlight { waiting, .. }) = node.parts.proposals.proposing.take() {
        node.parts.proposals.new_sessions.proposed(None);
        waiting.fail(node.failure_after_stop());
    }
}

/// Returns whether this leader cannot take these commands at the moment.
pub(super) fn must_wait(node: &RaftNode, batch: &WriteBatch) -> bool {
    // While leadership is transferred, commands wait until the next leader is known (dissertation 3.10). That takes
    // a minimum election timeout at most.
    node.raft.transfer_target().is_some()
        || must_wait_for_noop(node, batch)
        || node.parts.versions.delays_first_command()
}

/// Returns whether commands have to wait until this leader has applied the entries of its predecessors. Before
/// that, it knows neither the log time nor all sessions. Commands that it would refuse anyway do not wait.
fn must_wait_for_noop(node: &RaftNode, batch: &WriteBatch) -> bool {
    let frees_space = |command: &[u8]| disk_space::is_accepted_when_full(node, command);
    node.parts.proposals.unapplied_noop.is_some()
        && !node.parts.feed.is_halted()
        && (disk_space::disk_full_failure(node).is_none() || batch.commands.iter().any(frees_space))
}

/// Handles the consensus core's decision to append or refuse the commands that were just proposed.
pub(crate) fn on_core_decision(node: &mut RaftNode, outcome: ProposalOutcome) {
    let Some(ProposalInFlight { waiting, has_tick, at }) = node.parts.proposals.proposing.take() else { return };
    let failure = match outcome {
        ProposalOutcome::Appended { first } => {
            let first = LogPosition::new(first.term, first.index.plus(u64::from(has_tick)));
            let count = waiting.len() as u64;
            let last = first.index.plus(count).prev();
            node.parts.proposals.new_sessions.proposed(Some(last));
            node.parts.proposals.commit_times.appended(last, count, at);
            return node.parts.pending.propose(first, waiting);
        }
        // Nothing was appended. During a leadership transfer the node parks commands, so this should not happen.
        ProposalOutcome::HandingOver => Failure::NoLeader { leader: None },
        ProposalOutcome::NotLeader { leader } => Failure::NoLeader { leader },
        ProposalOutcome::Overloaded => Failure::Overloaded,
    };
    node.parts.proposals.new_sessions.proposed(None);
    node.parts.log_time.forget_last_stamp();
    waiting.fail(failure);
}

/// Returns whether this leader may append an entry of its own: it is not transferring its leadership, and has space.
pub(crate) fn may_propose_internal(node: &RaftNode) -> bool {
    node.raft.transfer_target().is_none() && disk_space::disk_full_failure(node).is_none()
}

/// Proposes commands for which no caller waits. Returns whether they were appended. The group must not be quiescent.
pub(crate) fn propose_internal(node: &mut RaftNode, commands: Commands, ctx: &mut Context<RaftNode>) -> bool {
    let last = node.raft.log().last();
    node.step(Input::Propose { id: ProposalId(0), commands }, ctx);
    node.raft.log().last() != last
}

/// Returns the number of entries in the log that are not known to be committed.
pub(crate) fn uncommitted(node: &RaftNode) -> u64 {
    node.raft.log().last().index.get().saturating_sub(node.raft.commit().get())
}

/// Tells the subscribers that this node leads, once its no-op is applied here (§8).
pub(crate) fn announce_leadership(node: &mut RaftNode, applied: LogIndex) {
    if let Some((term, _)) = node.parts.proposals.unapplied_noop.take_if(|(_, noop)| *noop <= applied) {
        node.client_side.subscriptions.publish(&BecameLeader { term });
        // Commands have waited for the no-op.
        if !node.parts.forwarding.is_empty() {
            node.parts.forwarding.retry_after_this_step();
        }
    }
}
