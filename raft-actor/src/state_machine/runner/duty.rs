//! Applies the rule of [one build at a time](crate::builds) to the log: a member stops before a switch to another build, follows the log
//! as a standby, and takes charge at a switch to its own.

use raft_actor_core::{Entries, LogIndex, LogPosition, Payload};

use super::entry_error::EntryError;
use super::machine_runner::MachineRunner;
use super::messages::DutyNotice;
use super::service_state::ServiceState;
use crate::builds::{Charge, EntryKind, LoadOutcome, StandbyProgress, Switch};
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::formats::entry::DecodedEntry;
use crate::state_machine::formats::snapshots::ReceivedSnapshot;

impl<S: StateMachine> MachineRunner<S> {
    pub(super) fn charge(&self) -> Charge {
        self.state.sessions.shared().lock().charge.clone()
    }

    pub(super) fn tell_node(&self, notice: DutyNotice) {
        self.feedback.duty.do_send(notice);
    }

    fn may_pass(&self, index: LogIndex, entry: EntryKind<'_>) -> bool {
        let is_accepted = index <= self.duty.replays_through;
        let Some(own) = self.duty.executable else { return true };
        is_accepted || self.charge().may_pass(own, entry)
    }

    /// Passes a switch that keeps this build in charge, or fails.
    pub(super) fn apply_switch(&mut self, switch: &Switch) -> Result<(), EntryError> {
        let index = self.applied();
        if !self.may_pass(index, EntryKind::Switch(switch)) {
            return Err(EntryError::OtherBuild);
        }
        self.enter_switch(switch, index);
        Ok(())
    }

    fn enter_switch(&mut self, switch: &Switch, index: LogIndex) {
        let charge = self.state.sessions.enter_switch(switch, index);
        // Only a snapshot tells the next build that it must not replay the log.
        self.news.ends_replay = true;
        self.record_own_charge(&charge);
        self.tell_node(DutyNotice::Charge(charge));
    }

    fn record_own_charge(&mut self, charge: &Charge) {
        self.duty.has_been_in_charge = !self.guard.get().knows_later_switch(charge.since);
        self.guard.with(|guard| guard.on_switch(charge));
    }

    /// Stops serving, because the next of these entries is a switch that puts another build in charge.
    pub(super) fn give_up_charge(&mut self, entries: &Entries) {
        let load = match self.guard.get().divergence() {
            Some(_) => LoadOutcome::Diverged,
            None => LoadOutcome::Loaded { dropped: Default::default() },
        };
        let report = self.report();
        self.feedback.applied.do_send(report);
        self.stand_by(self.duty.progress_at(load, self.applied()));
        self.follow_as_standby(entries);
    }

    /// Continues with a snapshot that was just loaded. `foreign`: what this build has made of it, if another one is in charge there.
    pub(super) fn follow_charge_of_snapshot(&mut self, foreign: Option<StandbyProgress>) {
        self.duty.replays_through = LogIndex::ZERO;
        let charge = self.charge();
        if charge.is_unset() {
            return;
        }
        if foreign.is_none() {
            self.record_own_charge(&charge);
        }
        self.tell_node(DutyNotice::Charge(charge));
        match foreign {
            Some(progress) => self.stand_by(progress),
            None => self.tell_node(DutyNotice::IsInCharge),
        }
    }

    fn stand_by(&mut self, progress: StandbyProgress) {
        self.stop_serving(ServiceState::Standby(Box::new(progress.clone())));
        self.tell_node(DutyNotice::StandsBy(progress));
    }

    /// Applies the neutral entries that directly follow a standby's state, and searches all others for switches. If the member takes
    /// charge, the rest of the entries is left to the caller.
    #[cold]
    pub(super) fn follow_as_standby(&mut self, entries: &Entries) {
        let ServiceState::Standby(progress) = &self.service else { return };
        let mut progress = StandbyProgress::clone(progress);
        for entry in entries.range(progress.scanned.next(), LogIndex::new(u64::MAX)).iter() {
            let position = entry.position;
            progress.scanned = position.index;
            let decoded = match &entry.payload {
                Payload::Command(framed) => Some(DecodedEntry::decode(framed)),
                Payload::Noop | Payload::Configuration(_) => None,
            };
            let kind = match &decoded {
                Some(decoded) => decoded.kind_for_builds(),
                None => EntryKind::Neutral,
            };
            progress.is_blocked = progress.is_blocked || !self.may_pass(position.index, kind);
            match kind {
                EntryKind::Switch(switch) if progress.is_blocked => self.note_switch(switch, position.index, &progress),
                EntryKind::Switch(switch) => return self.take_charge(switch, position, &progress.load),
                EntryKind::Neutral | EntryKind::Command if progress.is_blocked => {}
                EntryKind::Neutral => {
                    self.apply_neutral(position, &entry.payload, decoded.as_ref());
                    progress.reached = position.index;
                }
                EntryKind::Command => unreachable!("a standby passes no command"),
            }
        }
        self.service = ServiceState::Standby(Box::new(progress.clone()));
        self.tell_node(DutyNotice::StandsBy(progress));
    }

    fn apply_neutral(&mut self, position: LogPosition, payload: &Payload, decoded: Option<&DecodedEntry<'_>>) {
        self.state.covered.position = position;
        if let Payload::Configuration(configuration) = payload {
            self.state.covered.configuration.clone_from(configuration);
            self.state.covered.configured_at = position;
        } else if let Some(decoded) = decoded
            && let Some(session) = decoded.stored_session()
        {
            self.state.sessions.keep_alive(&session);
        }
    }

    /// A blocked standby has found a switch, which may ask it to replay.
    fn note_switch(&mut self, switch: &Switch, index: LogIndex, progress: &StandbyProgress) {
        self.tell_node(DutyNotice::Charge(switch.charge_at(index)));
        let is_chosen = switch.replayed_by.is_some() && switch.replayed_by == self.duty.node;
        let has_build = matches!(self.duty.executable, Some(own) if switch.to.contains(own));
        if is_chosen && has_build && progress.may_replay() {
            self.tell_node(DutyNotice::MustReplay(index));
        }
    }

    fn take_charge(&mut self, switch: &Switch, position: LogPosition, load: &LoadOutcome) {
        self.state.covered.position = position;
        self.serve_loaded_state();
        if let LoadOutcome::Migrated { .. } = load {
            // A member that has started late has not compared its result, so a check has to follow.
            self.guard.note_change();
        }
        self.enter_switch(switch, position.index);
        self.tell_node(DutyNotice::Resumed(position));
    }

    fn serve_loaded_state(&mut self) {
        self.service = ServiceState::Serving;
        self.guard.on_state_replaced(self.state.applied());
        self.waiters.state_replaced();
        self.tell_node(DutyNotice::IsInCharge);
    }

    /// Runs all commands through the switch at this index, which has named this member.
    pub(super) fn replay_through(&mut self, index: LogIndex) {
        if matches!(&self.service, ServiceState::Standby(progress) if progress.may_replay()) && self.applied() < index {
            crate::log::warn!(
                "this node runs the commands of entries {} to {index} with another build than the one that has answered them, as it was \
                 told to",
                self.applied().next()
            );
            self.duty.replays_through = index;
            self.serve_loaded_state();
            self.tell_node(DutyNotice::Resumed(self.state.covered.position));
        }
    }

    /// Returns whether an accepted replay goes on without the entry that has caused this error. A rollback cannot run a new handler.
    #[cold]
    pub(super) fn skips_in_accepted_replay(&self, error: &EntryError) -> bool {
        self.is_in_accepted_replay() && error.leave_out_if_possible()
    }

    /// Returns whether the node has sent these entries before it learnt that a replay goes back. It sends them again.
    pub(super) fn is_ahead_of_replay(&self, entries: &Entries) -> bool {
        self.is_in_accepted_replay() && entries.first_index() > Some(self.applied().next())
    }

    /// Returns whether the state mixes the results of two builds, and its charge does not say so yet.
    #[inline]
    pub(super) fn is_in_accepted_replay(&self) -> bool {
        self.applied() < self.duty.replays_through
    }

    /// Returns whether a snapshot that the member has fetched as a standby comes too late, because it has taken charge meanwhile.
    pub(super) fn refuse_late_snapshot(&self, snapshot: &ReceivedSnapshot) -> bool {
        let is_useless = snapshot.meta().position.index <= self.applied() || snapshot.flaw().is_some();
        let is_late = self.service.applies_entries() && is_useless && !self.charge().is_unset();
        if is_late {
            self.tell_node(DutyNotice::RefusedSnapshot(self.state.covered.position));
        }
        is_late
    }
}
