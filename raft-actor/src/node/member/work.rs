//! The one loop that steps a member's core. The functions that take a step are private to this file, so all other code has to
//! queue its inputs.
//!
//! The attributes `inline` and `cold` on the path of a step, here and in the core, save 6 % of the processor time of
//! `raft-bench --clients 1`. That is the median of seven rounds, in which both builds shared one processor.

use raft_actor_core::Input;

use super::Member;
use crate::callers::Failure;
use crate::events::StateBeforeStep;
use crate::handle::StopReason;
use crate::node::Turn;
use crate::node::context::{CoreInput, Order};
use crate::node::membership::peer_addresses::ConfigurationMark;
use crate::remedy::Remedy;
use crate::state_machine::SyncDatabase;
use crate::state_machine::guard::GuardOrder;

impl Member {
    /// The loop: steps the queued inputs and carries out the queued orders, until there are no more.
    ///
    /// The node calls this after each task of the member. So a handler calls it only if it needs the outcome at once.
    #[inline]
    pub(in crate::node) fn work(&mut self, turn: &mut Turn) {
        if !turn.queue.is_empty() {
            self.empty_queue(turn);
        }
    }

    #[inline(never)]
    fn empty_queue(&mut self, turn: &mut Turn) {
        loop {
            if turn.queue.stop.is_some() || self.stopped.is_some() {
                return self.stop(turn);
            } else if let Some(input) = turn.queue.inputs.pop_front() {
                match input {
                    CoreInput::Propose(id, commands) => self.step(|| Input::Propose { id, commands }, turn),
                    CoreInput::Received(from, message) => {
                        self.step(|| Input::Received { from, message: message.into() }, turn)
                    }
                    CoreInput::Persisted(seq) => self.step(|| Input::Persisted(seq), turn),
                    CoreInput::Applied(index) => self.step(|| Input::Applied(index), turn),
                    CoreInput::Read(id, kind) => self.step(|| Input::Read { id, kind }, turn),
                    CoreInput::Other(input) => self.step(|| *input, turn),
                }
            } else if let Some(order) = turn.queue.orders.pop_front() {
                self.carry_out(order, turn);
            } else {
                return;
            }
        }
    }

    /// Passes one input to the core, and carries out the effects in their order. `input` builds it in the place where the core
    /// reads it, because an input is slow to move.
    #[inline]
    fn step(&mut self, input: impl FnOnce() -> Input, turn: &mut Turn) {
        self.log_time.count_time_if_quiescent(&self.raft, turn.now);
        if self.links.observer.is_some() || self.links.handles.events.has_listeners() {
            return self.step_observed(input(), turn);
        }
        self.raft.step(turn.now, input(), &mut turn.effects);
        self.after_step(None, turn);
    }

    #[inline(never)]
    fn step_observed(&mut self, input: Input, turn: &mut Turn) {
        let links = &self.links;
        let group = self.links.streams.group;
        links.observer.iter().for_each(|observer| observer.before(group, &self.raft, &input));
        let before = links.handles.events.before(&self.raft, &input);
        self.raft.step(turn.now, input, &mut turn.effects);
        self.after_step(before, turn);
    }

    fn after_step(&mut self, before: Option<StateBeforeStep>, turn: &mut Turn) {
        let links = &self.links;
        let effects = turn.effects.as_slice();
        if self.reads.publishes_lease(&self.raft) {
            let cx = context!(self, turn);
            self.reads.lease.publish(cx, &self.links.handles.queue);
        }
        links.observer.iter().for_each(|observer| observer.after(links.streams.group, &self.raft, effects));
        if let Some(before) = before {
            links.handles.events.after(before, turn.now, &self.raft, effects);
        }
        let cx = context!(self, turn);
        self.status.note_step(cx, &self.links.handles.events);
        let configuration = Some(ConfigurationMark::of(&self.raft));
        if self.configuration != configuration {
            self.configuration = configuration;
            self.on_configuration_change(turn);
        }
        if !turn.effects.is_empty() {
            let mut effects = std::mem::take(&mut turn.effects);
            for effect in effects.drain() {
                self.execute(effect, turn);
            }
            turn.effects = effects;
        }
    }

    /// Stops this member for good if it still runs, and answers the callers of the orders that are left. The node drops the
    /// member after its turn.
    #[cold]
    fn stop(&mut self, turn: &mut Turn) {
        if let Some(reason) = turn.queue.stop.take()
            && self.stopped.is_none()
        {
            let node = self.links.streams.node;
            let group = self.links.streams.group;
            if matches!(reason, StopReason::ShutDown | StopReason::Dropped) {
                crate::log::info!(%node, %group, %reason, remedy = reason.remedy().map(Remedy::logged), "node stops");
            } else {
                crate::log::error!(%node, %group, %reason, remedy = reason.remedy().map(Remedy::logged), "node stops");
            }
            let cx = context!(self, turn);
            self.status.publish(cx);
            self.machine.record_limit(cx);
            let builds = &self.condition.builds;
            if matches!(reason, StopReason::ShutDown) && builds.is_on {
                // A state in memory has taken a snapshot instead.
                self.machine.actor.do_send(SyncDatabase);
            } else if matches!(reason, StopReason::ShutDown) && !builds.is_founding {
                self.machine.actor.do_send(GuardOrder::SaveAtStop);
            }
            self.stopped = Some(reason);
        }
        let Some(reason) = &self.stopped else { return };
        let stopped = |maybe_applied| Failure::NodeStopped { reason: reason.clone(), maybe_applied };
        turn.queue.inputs.clear();
        for order in turn.queue.orders.drain(..) {
            match order {
                Order::Dispatch(request) | Order::ParkForRetry(request) => request.fail(stopped(false)),
                Order::ProposeAsLeader(_, batch) => batch.waiting.fail(stopped(false)),
                Order::ReadAt(_, waiting) => waiting.fail(stopped(false)),
                Order::ChangeInDoubt(_, change) | Order::WatchChange(_, change) => {
                    change.answer(Err(stopped(true).into()));
                }
                // No caller waits for these.
                Order::RetryParked
                | Order::FailReadsAfterRemoval
                | Order::Propose(_)
                | Order::Rehearse
                | Order::Applied(_)
                | Order::CheckChanges
                | Order::ChangeAutomatically(_)
                | Order::HandOver(..)
                | Order::SpreadTo(_)
                | Order::ReplanSpread
                | Order::CompactThrough(_)
                | Order::SetBuildCondition(_)
                | Order::CheckState
                | Order::CompareClocks
                | Order::SetClockVerdict(_)
                | Order::FetchOffered(_)
                | Order::FetchFromAny(_)
                | Order::EndFetch
                | Order::TakeSnapshot(_)
                | Order::SnapshotRequested => {}
            }
        }
    }
}
