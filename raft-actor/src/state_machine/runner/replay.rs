//! Applies entries to a state machine whose group does not run yet.

use std::io;
use std::sync::Arc;

use raft_actor_core::Entries;

use super::machine_runner::MachineRunner;
use super::messages::Apply;
use super::service_state::ServiceState;
use super::setup::{LoadedMachineProgress, MachineActorSetup};
use crate::builds::{LoadOutcome, MigrationFailure};
use crate::callers::WriteError;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::parts::views::Views;

/// Applies entries with the code that a running member uses, but without callers and without a node. The text names the build
/// that is in charge before the first one.
pub(crate) struct Replay<S: StateMachine>(MachineRunner<S>, String);

impl<S: StateMachine> Replay<S> {
    pub(crate) fn new(machine: S, setup: MachineActorSetup) -> Self {
        let in_charge = setup.sessions.lock().charge.name();
        Self(MachineRunner::new(machine, Arc::new(Views::new()), setup), in_charge)
    }

    /// Applies the next entries. A state machine on disk commits them.
    pub(crate) fn apply(&mut self, entries: Entries) -> Result<(), MachineError> {
        self.0.apply_batch(Apply { entries, answers: Default::default() });
        if let ServiceState::Standby(progress) = &self.0.service {
            if !progress.is_blocked {
                return Ok(());
            }
            let name = &self.1;
            let source = io::Error::other(match &progress.load {
                LoadOutcome::Migrated { .. } => format!(
                    "this build migrates the state, so it never runs the commands of build {name}, even with the option accept_replay. \
                     Start that build for the recovery, and deploy this one afterwards"
                ),
                LoadOutcome::Failed(error)
                | LoadOutcome::HasDuplicates(error)
                | LoadOutcome::NotMigrated(MigrationFailure { why: error, .. }) => {
                    format!(
                        "this build cannot load the state ({error}). Start build {name} for the recovery, and deploy this one afterwards"
                    )
                }
                LoadOutcome::ChangesKeys(outboxes) => format!(
                    "this build would repeat the attempted jobs of {outboxes:?} under other keys, because it has renamed their outboxes. \
                     Start build {name} for the recovery, and deploy this one when these jobs have ended"
                ),
                LoadOutcome::Loaded { .. } | LoadOutcome::Diverged => format!(
                    "another build is in charge of this state, or of commands after it. Start that build for the recovery, and deploy \
                     this one afterwards. If both refuse, start the later one with the option accept_replay set to {name}: it then runs \
                     all these commands, which may change their results, and drops the fields that it lacks"
                ),
            });
            return Err(MachineError::Failed { action: "apply its log", source });
        }
        let Some(failure) = self.0.service.halt_failure() else { return Ok(()) };
        // This error goes to an operator, so it has the words that the error of a caller leaves out.
        let reason = match WriteError::from(failure) {
            WriteError::NodeStopped { reason, .. } => reason.to_string(),
            WriteError::CannotApply { reason, .. } => reason.to_string(),
            other => other.to_string(),
        };
        Err(MachineError::Failed { action: "apply its log", source: io::Error::other(reason) })
    }

    pub(crate) fn finish(self) -> (S, LoadedMachineProgress) {
        let state = self.0.state;
        let sessions = std::mem::take(&mut *state.sessions.shared().lock());
        (state.machine, LoadedMachineProgress { covered: state.covered, sessions, stored: state.commits.stored() })
    }
}
