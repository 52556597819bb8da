//! Applies entries to a state machine whose group does not run yet.

use std::io;
use std::sync::Arc;

use raft_actor_core::Entries;

use super::machine_runner::MachineRunner;
use super::messages::Apply;
use super::setup::{LoadedMachineProgress, MachineActorSetup};
use crate::callers::WriteError;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::parts::views::Views;

/// Applies entries with the code that a running member uses, but without callers and without a node.
pub(crate) struct Replay<S: StateMachine>(MachineRunner<S>);

impl<S: StateMachine> Replay<S> {
    pub(crate) fn new(machine: S, setup: MachineActorSetup) -> Self {
        Self(MachineRunner::new(machine, Arc::new(Views::new()), setup))
    }

    /// Applies the next entries. A state machine on disk commits them.
    pub(crate) fn apply(&mut self, entries: Entries) -> Result<(), MachineError> {
        self.0.apply_batch(Apply { entries, answers: Default::default() });
        let Some(failure) = self.0.service.halt_failure() else { return Ok(()) };
        Err(MachineError::Failed { action: "apply its log", source: io::Error::other(WriteError::from(failure)) })
    }

    pub(crate) fn finish(self) -> (S, LoadedMachineProgress) {
        let state = self.0.state;
        let sessions = std::mem::take(&mut *state.sessions.shared().lock());
        (state.machine, LoadedMachineProgress { covered: state.covered, sessions, stored: state.commits.stored() })
    }
}
