//! Takes snapshots of the state, loads the snapshots of other members, and erases deleted data from a database.

use std::io;
use std::sync::Arc;

use raft_actor_core::LogPosition;

use super::machine_runner::MachineRunner;
use super::messages::SnapshotDone;
use super::service_state::ServiceState;
use crate::builds::{LoadOutcome, StandbyProgress, Unverified};
use crate::callers::StopReason;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::on_disk::cannot_erase;
use crate::state_machine::formats::snapshots::{ReceivedSnapshot, SnapshotError, SnapshotFile, SnapshotStore};
use crate::state_machine::parts::background::Priority;
use crate::state_machine::parts::guard::judge_foreign_load;
use crate::state_machine::parts::guard::{AnyState, Guarded, StateGuard};
use crate::state_machine::parts::migrating::ForeignLoad;
use crate::state_machine::parts::saving::SnapshotFuture;
use crate::state_machine::parts::streaming::{self, CheckState, StreamedSnapshot};
use crate::state_machine::parts::{disk_commits, saving};

const HAS_HALTED: SnapshotError = SnapshotError::Over { reason: "the state machine applies nothing any more" };
const IS_UNPROVEN: SnapshotError = SnapshotError::Over { reason: "the replay of the log has not been checked yet" };
const STOP_IS_NOT_STORED: SnapshotError =
    SnapshotError::Over { reason: "this node cannot record that its state has diverged" };

/// A snapshot that was loaded.
pub(crate) struct Restored {
    position: LogPosition,
    /// What this build has made of it, if another one is in charge.
    foreign: Option<LoadOutcome>,
    unverified: Option<Box<Unverified>>,
}

fn judge_trial(state: &dyn AnyState, snapshot: &SnapshotFile, trial: Option<ForeignLoad>) -> Option<LoadOutcome> {
    Some(judge_foreign_load(state, snapshot, trial?))
}

impl<S: StateMachine> MachineRunner<S> {
    /// Takes a read-only copy of the current state for a snapshot. Entries that are applied later are not part of it.
    pub(super) fn start_saving(
        &mut self,
        in_memory: Option<SnapshotStore>,
        priority: Priority,
    ) -> Result<SnapshotFuture, SnapshotError> {
        let machine = &mut self.state.machine;
        if in_memory.is_some() && (machine.on_disk().is_some() || machine.durable_through().is_some()) {
            return Err(SnapshotError::Over { reason: "a state on disk is not copied into memory" });
        }
        let may_save = match self.service {
            ServiceState::Serving | ServiceState::Diverged(_) => true,
            // A member that waits for one repair may be the only one with the state of an earlier repair.
            ServiceState::AwaitsRepair(_) => in_memory.is_none() && !self.is_unproven(),
            ServiceState::Halted(_) | ServiceState::Standby(_) | ServiceState::Failed(_) => false,
        };
        if !may_save {
            return Err(HAS_HALTED);
        }
        // Once the snapshot is written, the log is compacted up to it. But after a restart, a state machine on disk
        // continues from its own state and needs all later entries. So its state has to be durable first.
        if let Some(Err(error)) = self.state.machine.on_disk().map(disk_commits::sync) {
            self.fail(error);
            return Err(HAS_HALTED);
        }
        if self.is_unproven() {
            return Err(IS_UNPROVEN);
        }
        if !self.guard.with(StateGuard::ensure_stop_is_stored) {
            return Err(STOP_IS_NOT_STORED);
        }
        let frozen = self.state.copy_with(saving::freeze)?;
        let snapshots = in_memory.unwrap_or_else(|| self.store_for_own_snapshot());
        let meta = self.state.covered.clone();
        let sessions = self.state.sessions.shared().frozen();
        let clock = self.clock.clone();
        let began = clock.now();
        let save = Box::new(move || {
            let saved = saving::save::<S>(&snapshots, meta, &sessions, frozen);
            if saved.is_ok() {
                snapshots.note_save_time(clock.now().since(began));
            }
            saved
        });
        Ok(if self.saves_here {
            saving::save_inline(save, self.clock.clone())
        } else {
            saving::save_in_background(save, priority)
        })
    }

    /// While a build is in charge, the store keeps a snapshot that fails its check, unless the state is known to be wrong.
    fn store_for_own_snapshot(&self) -> SnapshotStore {
        let in_charge = if self.service.serves() { self.charge().release } else { None };
        self.state.snapshots.keeping_unverified(in_charge)
    }

    /// Freezes the state, and begins to write it on another thread. That thread drops `guard` when it has dropped the
    /// state.
    pub(super) fn start_streaming(&mut self, guard: Box<dyn Send>) -> Result<StreamedSnapshot, SnapshotError> {
        if !self.service.applies_entries() {
            return Err(HAS_HALTED);
        }
        if self.is_unproven() {
            return Err(IS_UNPROVEN);
        }
        let (format, write) = Guarded::freeze(&self.state)?;
        let check = S::checks_snapshots().then_some(saving::check::<S> as CheckState);
        // A frozen state may keep a database open that the next state machine needs.
        let guard = Box::new((guard, Arc::clone(&self.state.exists)));
        let group = self.state.snapshots.group();
        let meta = self.state.covered.clone();
        let bytes: Box<dyn io::Read + Send> = if self.saves_here {
            Box::new(io::Cursor::new(streaming::write_to_memory((group, &meta, format), write, check)?))
        } else {
            let node = self.feedback.snapshots.clone();
            let on_flaw = Box::new(move |error| node.do_send(SnapshotDone::BackupFailed(error)));
            let store = self.state.snapshots.clone();
            Box::new(streaming::stream(store, (meta.clone(), format), write, check, guard, on_flaw))
        };
        Ok(StreamedSnapshot { group, meta, format, bytes })
    }

    /// Makes a received snapshot the newest one of this member, and loads it into the state machine. This takes longer
    /// for a larger state, but ends early if the group stops.
    pub(super) fn adopt(&mut self, mut received: ReceivedSnapshot) -> Result<Restored, StopReason> {
        let unusable = |error| StopReason::Snapshot(Arc::new(error));
        let known = self.state.machine.version();
        let preloaded = received.take_preloaded().and_then(|state| state.downcast().ok());
        let snapshots = self.state.snapshots.clone();
        let decoder_error = self.service.decoder_error();
        let end = received.meta().position.index;
        let unverified = received.flaw().map(|flaw| Box::new(Unverified { end, flaw: flaw.clone() }));
        let (file, unadopted) = if decoder_error.is_some() && unverified.is_none() {
            // The snapshot may not list the command at which this member has stopped. So adopt the file only if this
            // build may pass that command, because the next start would not know of it.
            (snapshots.open_received(&received).map_err(unusable)?, Some(received))
        } else {
            // Adopt the file before loading it. If the process crashes in between, the next start loads it.
            (snapshots.adopt(received).map_err(unusable)?, None)
        };
        let mut body = snapshots.body(&file);
        let mut sessions = saving::load_sessions(&mut body).map_err(unusable)?;
        let machine = &mut self.state.machine;
        let is_trial = sessions.begin_trial(self.duty.executable);
        let mut trial = self.service.skip_load(is_trial)?;
        let mut unread = Default::default();
        if !is_trial {
            let loaded = saving::load_past(machine, known, (sessions, &mut body), decoder_error, preloaded);
            (sessions, unread) = loaded.map_err(unusable)?;
        } else if trial.is_none() {
            trial = Some(saving::load_foreign(machine, (&mut sessions, &mut body), preloaded));
        }
        drop(body);
        let must_commit =
            saving::confirm_loaded(machine.on_disk(), file.meta(), &mut sessions, &mut trial).map_err(unusable)?;
        let foreign = judge_trial(machine, &file, trial);
        let file = match unadopted {
            Some(received) => {
                drop(file);
                snapshots.adopt(received).map_err(unusable)?
            }
            None => file,
        };
        self.state.continue_from(file.meta().clone(), sessions);
        if unverified.is_none() {
            self.guard.with(|guard| guard.examine_received(&self.state, &file, &unread));
        }
        if must_commit {
            let state = &mut self.state;
            state.commits.commit_loaded(state.machine.on_disk(), &state.covered, state.sessions.shared())?;
        }
        Ok(Restored { position: self.state.covered.position, foreign, unverified })
    }

    /// Serves again, whatever has stopped it, because the state of another member has replaced its own. Halts if that has lost values.
    pub(super) fn continue_after_snapshot(&mut self, Restored { position, foreign, unverified }: Restored) {
        if !self.advance_limit(position) {
            return;
        }
        if let Some(load) = foreign {
            let progress = self.duty.progress_at(load, position.index);
            self.follow_charge_of_snapshot(Some(StandbyProgress { unverified, ..progress }));
            return self.feedback.restored(position);
        }
        if let Some(loss) = self.guard.get().loss() {
            self.follow_charge_of_snapshot(None);
            self.feedback.restored(position);
            return self.halt_at(loss);
        }
        self.service = ServiceState::Serving;
        self.guard.on_state_replaced(position.index);
        self.follow_charge_of_snapshot(None);
        self.waiters.state_replaced();
        self.publish_state();
        self.feedback.restored(position);
    }

    pub(super) fn erase_files(&mut self) -> io::Result<()> {
        let is_durable = self.state.machine.durable_through().is_some();
        let Some(disk) = self.state.machine.on_disk() else {
            return if is_durable { Err(cannot_erase()) } else { Ok(()) };
        };
        // A view may hold a transaction that keeps old pages. The next query publishes another one.
        self.publisher.withdraw();
        disk_commits::erase_deleted(disk).unwrap_or_else(|panic| {
            self.fail(panic);
            Err(io::Error::other("it has panicked"))
        })
    }
}
