//! Passes each step of a core, and each message of its node, to the checks.

use std::sync::Arc;

use raft_actor::consensus::notation::TracedMemberState;
use raft_actor::consensus::{Effect, GroupId, Input, NodeId, Raft, ReadKind, Role};
use raft_actor::envelope::Envelope;
use raft_actor::internal::clock::TimeSource as _;
use raft_actor::internal::observer::Observer;

use super::{ClusterChecks, ObservedState, unreadable_log_violation};
use crate::virtual_time::NodeClock;

impl ClusterChecks {
    pub(crate) fn observer(&self, node: NodeId, clock: Arc<NodeClock>) -> Arc<dyn Observer> {
        Arc::new(StepObserver { checks: self.clone(), node, clock })
    }
}

/// Passes the steps of one server's Raft cores to the checks.
struct StepObserver {
    checks: ClusterChecks,
    node: NodeId,
    clock: Arc<NodeClock>,
}

impl Observer for StepObserver {
    /// Checks a message against the state that its node has when it sends it. Any later wait, also in a queue of the
    /// same host, is a delay of the network.
    fn on_send(&self, envelope: &Envelope) {
        let state = &mut *self.checks.lock_state();
        state.follow(envelope.group, envelope.from);
        let case = state.group_checks(envelope.group);
        let verdict = case.checker.check_sent_message(envelope, &case.disks);
        state.record_result(verdict);
    }

    fn before(&self, group: GroupId, raft: &Raft, input: &Input) {
        let state = &mut *self.checks.lock_state();
        let case = state.group_checks(group);
        let looked = case.disks.reread(self.node);
        state.record_result(looked.map_err(|damage| unreadable_log_violation(self.node, &damage)));
        state.follow(group, self.node);
        let case = state.group_checks(group);
        if !case.checker.is_running(self.node)
            && let Some(disk) = case.disks.reader(self.node)
        {
            let verdict = case.checker.started(self.node, raft, disk);
            state.record_result(verdict);
            state.new_members.iter_mut().for_each(|new| new.push((group, self.node)));
        }
        let checker = &mut state.group_checks(group).checker;
        checker.before(self.node, input, self.clock.now());
        if let Input::Read { id, kind: ReadKind::ForFollower { from, term } } = *input
            && term == raft.term()
        {
            checker.before_follower_read(self.node, id, from, term);
        }
        state.before = Some(TracedMemberState::from(raft));
    }

    fn after(&self, group: GroupId, raft: &Raft, effects: &[Effect]) {
        let state = &mut *self.checks.lock_state();
        let case = state.group_checks(group);
        let verdict = case.checker.after(self.node, raft, effects, &case.disks);
        state.record_result(verdict);
        let verdict = state.replacing.check_leader_step(self.node, raft, effects, state.now);
        state.record_result(verdict);
        let after = TracedMemberState::from(raft);
        if let Some(before) = state.before.take() {
            state.trace.step(state.now, before, after, effects);
        }
        let TracedMemberState { role, term, commit, .. } = after;
        let applied = raft.applied();
        let last = raft.log().last().index;
        let seen = ObservedState { node: self.node, role, term, commit, applied, last };
        let case = state.group_checks(group);
        let now = self.clock.now();
        if role == Role::Leader && raft.next_deadline() <= now {
            case.overdue.entry(self.node).or_insert(now);
        } else if case.overdue.remove(&self.node).is_some_and(|since| since < now) {
            case.late_heartbeats += 1;
        }
        if let Some(before) =
            case.seen.insert(self.node, seen).filter(|before| role == Role::Leader && before.last < last)
        {
            case.oracle.stamps.record_append(before.last, raft.log().last(), self.clock.fastest_clock_time());
        }
        state.steps += 1;
    }
}
