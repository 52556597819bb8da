//! Passes each effect of the core to the actor or the part that it is meant for.

use raft_actor_core::{
    Effect, Input, LeaderInput, LogIndex, NodeId, ProposalOutcome, SendSnapshotOrder, SnapshotInput,
};

use super::Member;
use crate::clock_rule::ClockVerdict;
use crate::envelope::Body;
use crate::handle::StopReason;
use crate::log_storage::{GroupWrite, Persist};
use crate::node::Turn;
use crate::node::condition::Belonging;
use crate::node::context::Order;
use crate::node::parts::RoleChange;
use crate::node::requests::proposals::{OwnEntry, Proposer};
use crate::node::requests::reads;
use crate::node::snapshots::new_members;

impl Member {
    #[inline(always)]
    pub(super) fn execute(&mut self, effect: Effect, turn: &mut Turn) {
        let cx = context!(self, turn);
        match effect {
            Effect::Persist { seq, hard_state, log } => {
                if let Some(write) = &log {
                    let mut cache = self.links.streams.cache.borrow_mut();
                    cache.shrink(cx.raft.durable());
                    cache.write(write);
                }
                let write = GroupWrite { group: cx.group(), hard_state, log };
                if turn.log.submit(Persist { member: self.key, seq, write }) {
                    cx.input(Input::Persisted(seq));
                }
            }
            Effect::Send { to, message } => {
                if cx.raft.must_introduce_candidate(&message) {
                    self.parts.introductions().offer(cx);
                } else if cx.raft.must_confirm_vote(&message) {
                    self.parts.introductions().answer(cx, to);
                }
                // A question about entries must not overtake them, or they would be read and sent again. The core repeats
                // it, like any message that is lost.
                let is_urgent = cx.raft.is_urgent(to, &message);
                let would_overtake =
                    !is_urgent && matches!(self.streams.get(&to), Some(stream) if stream.waits_for_disk());
                if !would_overtake {
                    cx.send_body(to, is_urgent, Body::Raft(message));
                } else {
                    cx.input(Input::Leader(LeaderInput::EntriesProgress { peer: to, at: cx.now }));
                }
            }
            Effect::Replicate(order) => {
                if !new_members::begins_the_log(&order) || self.may_catch_up(order.peer, turn) {
                    self.streams.entry(order.peer).or_default().execute_order(&self.links.streams, order)
                }
            }
            Effect::Apply { through } => {
                self.proposals.committed(through, cx.now);
                // The state machine gets the entries in the second half of the turn.
                self.machine.progress.allow_through(through);
            }
            Effect::TakeSnapshot if cx.service().only_fetches_snapshots() => {
                cx.input(Input::Snapshot(SnapshotInput::Failed))
            }
            Effect::TakeSnapshot => self.parts.snapshots().take(cx, &self.machine.progress),
            Effect::SendSnapshot(order) => self.send_snapshot(order, turn),
            Effect::InstallSnapshot(meta) => {
                self.parts.snapshots().install(cx, &mut self.machine.progress, meta.position)
            }
            Effect::DropSnapshot { position } => self.parts.snapshots().drop_received(position),
            Effect::Proposed { id: _, outcome } => self.on_proposed(outcome, turn),
            Effect::MembershipChange { id: _, outcome } => self.parts.changes().on_core_decision(cx, outcome),
            Effect::Transfer { id, outcome } => {
                // Requests that had to wait for the leadership transfer can continue, here or at the new leader.
                cx.order(Order::RetryParked);
                self.parts.shutdown().transfer_ended(id);
                self.parts.leadership().on_core_decision(id, outcome);
            }
            Effect::ReadReady { id, index } => {
                self.pending.confirm(id, cx.raft.term(), index);
                self.machine.serve_confirmed_reads(&mut self.pending);
            }
            Effect::ReadRefused { id, leader: _ } => reads::retry_refused_reads(cx, &mut self.pending, id),
            Effect::RoleChanged { role, term, leader, noop } => {
                self.on_role_change(&RoleChange { role, term, leader, noop, now: turn.now }, turn);
            }
            Effect::Halt { violation } => cx.stop(StopReason::Broken { violation: violation.into() }),
        }
    }

    #[cold]
    fn send_snapshot(&mut self, order: SendSnapshotOrder, turn: &mut Turn) {
        if self.condition.service.is_standby() {
            // A standby leads only until a voter serves, so it looks for one whenever it does a leader's work.
            self.parts.mark_builds();
        }
        let peer = order.peer;
        let may_send = self.condition.service.may_send_snapshot_as_leader()
            && (!self.parts.new_members().is_empty(peer) || self.may_catch_up(peer, turn));
        if may_send {
            self.parts.snapshot_transfers().send(&self.links.streams, order);
        } else {
            self.links.streams.cannot_send_to(peer);
        }
        let cx = context!(self, turn);
        self.parts.repairs().on_snapshot_ordered(cx, peer);
    }

    /// Returns whether `peer`, which has no commands yet, may get this leader's snapshot or log as they are.
    #[cold]
    fn may_catch_up(&mut self, peer: NodeId, turn: &mut Turn) -> bool {
        let cx = context!(self, turn);
        let has_unapplied_noop = self.proposals.has_unapplied_noop();
        let may_catch_up = !new_members::may_have_commands(cx, &self.log_time, has_unapplied_noop)
            || self.parts.new_members().may_catch_up(cx, peer, has_unapplied_noop);
        if may_catch_up {
            self.parts.new_members().on_catch_up_begun(peer);
        } else {
            cx.input(Input::Leader(LeaderInput::EntriesProgress { peer, at: cx.now }));
        }
        may_catch_up
    }

    /// Tells the part that has proposed commands whether the core has appended them.
    fn on_proposed(&mut self, outcome: ProposalOutcome, turn: &mut Turn) {
        let cx = context!(self, turn);
        let Some((proposer, first)) = self.proposals.on_core_decision(cx, &mut self.log_time, outcome) else { return };
        if first.is_err() && self.proposals.is_supervised {
            self.parts.rehearsals().on_refused();
        }
        if let (Proposer::Own(OwnEntry::Repair(_) | OwnEntry::Switch(_) | OwnEntry::Verdict(_)), Ok(at)) =
            (&proposer, &first)
        {
            self.parts
                .state_checks()
                .on_states_decided(at.index, matches!(proposer, Proposer::Own(OwnEntry::Verdict(_))));
        }
        match (proposer, first) {
            (Proposer::Callers(waiting), Ok(first)) => self.pending.propose(first, waiting),
            (Proposer::Callers(waiting), Err(failure)) => waiting.fail(failure),
            (Proposer::Rehearsed(batches), Ok(mut first)) => {
                for waiting in batches {
                    let next = first.index.plus(waiting.len() as u64);
                    self.pending.propose(first, waiting);
                    first.index = next;
                }
            }
            (Proposer::Rehearsed(batches), Err(failure)) => {
                batches.into_iter().for_each(|waiting| waiting.fail(failure.clone()))
            }
            (Proposer::Own(OwnEntry::Version(version)), first) => self.versions.on_proposed(version, first.is_ok()),
            (Proposer::Own(OwnEntry::Time), Ok(_)) => self.log_time.on_recorded(cx.now),
            (Proposer::Own(OwnEntry::Purge(_, answer)), Ok(position)) => drop(answer.send(position)),
            (Proposer::Own(OwnEntry::Repair(_)), first) => self.parts.repairs().on_proposed(first.ok()),
            (Proposer::Own(OwnEntry::Switch(_)), first) => {
                self.parts.builds().on_switch_proposed(first.ok().map(|at| at.index))
            }
            (Proposer::Own(OwnEntry::Time | OwnEntry::Purge(..)), Err(_))
            | (Proposer::Own(OwnEntry::Date | OwnEntry::Verdict(_)), _) => {}
            (Proposer::Own(OwnEntry::Alarm(due)), first) => {
                self.parts.machine_alarm().on_proposed(cx, &self.log_time, due, first.is_ok())
            }
        }
    }

    fn on_role_change(&mut self, change: &RoleChange, turn: &mut Turn) {
        if let Some(verdict) = &mut self.condition.clocks {
            **verdict = ClockVerdict::default();
        }
        let cx = context!(self, turn);
        self.status.announce_role(cx, &self.links.handles.subscriptions, change);
        self.log_time.leader_changed(change.noop, change.now);
        self.leader_has = LogIndex::ZERO;
        self.proposals.on_role_change(change);
        self.reads.on_role_change(cx);
        self.versions.on_role_change(&mut self.reads, change);
        self.commit_notices.on_role_change();
        self.precedence.repeat_soon();
        self.parts.on_role_change(change);
        self.parts.leadership().transfer_if_being_removed(cx);
    }

    /// Tells the transport, the parts and the host that the log has another latest configuration, or has committed it.
    #[cold]
    pub(super) fn on_configuration_change(&mut self, turn: &mut Turn) {
        let streams = &self.links.streams;
        let change = self.parts.peer_addresses().follow(streams.group, &self.raft, turn.now, &*streams.outbound);
        if change.left.contains(&self.raft.id()) {
            self.condition.belonging = Belonging::HasLeft;
        }
        self.parts.mark_all();
        let cx = context!(self, turn);
        self.streams.retain(|peer, _| !change.is_gone(*peer));
        self.status.mark_urgent();
        self.versions.on_members_change();
        self.precedence.repeat_soon();
        self.parts.on_members_change(&change);
        // A new member needs the introduction before the first entries.
        self.parts.introductions().offer(cx);
        if self.parts.removal().update_from_members(cx, &mut self.status) {
            reads::fail_reads_after_removal(cx, &mut self.pending);
        }
        self.parts.leadership().transfer_if_being_removed(cx);
        self.links.on_members_change.do_send(change);
    }
}
