//! How a member stops serving because of its state machine, and how it serves again.

use raft_actor_core::{Input, LogPosition, MachineInput, SnapshotInput};

use super::Member;
use crate::events::EventKind;
use crate::handle::{Fault, FaultCause};
use crate::node::Turn;
use crate::node::context::Order;
use crate::node::snapshot_fetch::Fetched;
use crate::remedy::Remedy;
use crate::state_machine::guard::{GuardNotice, GuardOrder};

impl Member {
    pub(super) fn on_guard_notice(&mut self, notice: GuardNotice, turn: &mut Turn) {
        match notice {
            GuardNotice::CheckReached(index) => {
                let cx = context!(self, turn);
                self.parts.state_checks().begin(cx, index);
            }
            GuardNotice::AwaitedDigestReady(check) => self.machine.actor.do_send(GuardOrder::ReadDigest(check)),
            GuardNotice::NeedsCheck => context!(self, turn).order(Order::CheckState),
            GuardNotice::MustSaveState => self.parts.state_checks().save_state(context!(self, turn)),
            GuardNotice::Diverged(entry) => self.stop_serving(entry, turn),
            GuardNotice::Agrees if self.condition.service.has_diverged() => {
                let cx = context!(self, turn);
                crate::log::info!(node = %cx.node(), group = %cx.group(), "this node has the right state, and serves again");
                cx.input(Input::Machine(MachineInput::CanApply));
                self.change_condition().service.end_divergence();
                self.status.mark_urgent();
            }
            GuardNotice::Agrees => {}
            GuardNotice::AdoptedStopState(meta) => {
                self.parts.new_members().on_replay_ended(meta.position.index);
                self.parts.snapshots().on_stop_state_adopted(context!(self, turn), *meta);
            }
            GuardNotice::NeedsSnapshot(index) => {
                let cx = context!(self, turn);
                self.parts.snapshot_fetch().fetch_from_any(cx, index);
            }
            GuardNotice::AwaitsStateOf(source) => self.parts.snapshot_fetch().set_source(source),
            GuardNotice::RefusedMigration(reason) => self.status.set_refused_migration(reason),
            GuardNotice::UndonePanic => {
                let cx = context!(self, turn);
                self.parts.rehearsals().failing.count_undone_panic(cx);
            }
            GuardNotice::Resumed(position) => self.resume_unless_installing(position, turn),
        }
    }

    /// The member continues as a follower, because its log and its vote are still useful.
    pub(super) fn stop_serving(&mut self, entry: Fault, turn: &mut Turn) {
        self.change_condition().service.stop_at(entry.clone());
        let cx = context!(self, turn);
        let node = cx.node();
        let group = cx.group();
        let index = entry.index;
        let explanation = entry.explanation();
        match entry.cause {
            FaultCause::Undecodable => crate::log::error!(%node, %group, %index,
                "{explanation}. If no build can decode it, the entry can be dropped: raftctl recover --fatal-entry"),
            FaultCause::ReplayDiffers | FaultCause::Diverged | FaultCause::Panicked => {
                crate::log::error!(%node, %group, %index, remedy = entry.remedy().map(Remedy::logged), "{explanation}")
            }
            FaultCause::AwaitsRepair | FaultCause::AwaitsSnapshot => {
                crate::log::warn!(%node, %group, %index, "{explanation}");
                self.parts.snapshot_fetch().fetch_from_any(cx, index);
            }
        }
        let kind = EventKind::CannotApply { index, reason: entry.reason.to_string() };
        self.links.handles.events.publish(cx.raft.term(), cx.now, vec![kind]);
        if !cx.service().applies_entries() {
            self.machine.halt(cx, &mut self.log_time, &mut self.pending);
        }
        cx.input(Input::Machine(MachineInput::CannotApply));
        self.status.mark_urgent();
        // If no other member can lead, requests that wait for a leader must fail.
        self.parts.forwarding().retry_soon(cx.now);
    }

    /// The state machine has loaded a snapshot that the member has fetched, or that the core has got from the leader.
    pub(super) fn on_restored(&mut self, position: LogPosition, turn: &mut Turn) {
        let cx = context!(self, turn);
        self.parts.state_checks().on_state_replaced(position.index);
        if let Some(fetched) = self.parts.snapshot_fetch().finish() {
            if !cx.service().is_standby() {
                crate::log::info!(node = %cx.node(), group = %cx.group(), "this node has taken the state of the repair");
            }
            match fetched {
                Fetched::Verified(meta) => cx.input(Input::Snapshot(SnapshotInput::Taken(*meta))),
                // The core would cut the log.
                Fetched::Unverified => self.parts.builds().on_unverified_loaded(),
            }
            self.resume_unless_installing(position, turn);
        } else {
            cx.input(Input::Snapshot(SnapshotInput::Installed(position)));
            self.resume(position, turn);
        }
    }

    /// Resumes with a state that has not come through the core, and lets the core campaign again.
    pub(super) fn resume_unless_installing(&mut self, position: LogPosition, turn: &mut Turn) {
        // A snapshot of the leader that is being installed replaces this state, and the log after it.
        if self.raft.installing().is_none() {
            context!(self, turn).input(Input::Machine(MachineInput::CanApply));
            self.resume(position, turn);
        }
    }

    /// Gives the state machine the entries after its state, which ends at `position`.
    fn resume(&mut self, position: LogPosition, turn: &mut Turn) {
        let applied = self.parts.snapshots().report_of_installed(position);
        self.machine.progress.record_snapshot_installed(position.index);
        self.log_time.on_snapshot_loaded(position.index, applied.time_ms, turn.now);
        self.status.mark_urgent();
        self.pending.on_snapshot_installed(position.index);
        self.change_condition().service.resume();
        if self.condition.service.is_standby() {
            self.begin_standing_by(turn);
        }
        self.resume_after_apply(&applied, turn);
    }
}
