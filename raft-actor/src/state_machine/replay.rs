//! Applies entries to a state machine whose group does not run yet.

use std::io;
use std::sync::Arc;

use raft_actor_core::{Entries, SnapshotMeta};
use tokio::sync::watch;

use super::actor::{Apply, MachineActorSetup, MachineReportRecipients, TypeErasedMachine};
use super::guard::{GuardSetup, StateGuard};
use super::on_disk::StoredRecordTracker;
use super::runner::MachineRunner;
use super::snapshots::SnapshotStore;
use super::views::Views;
use super::{MachineError, Sessions, StateMachine, StateOwner};
use crate::callers::WriteError;
use crate::clock::Clock;
use crate::member_recipient::MemberRecipient;

/// How far a loaded state machine has applied the log, and what else belongs to its state.
pub(crate) struct LoadedMachineProgress {
    /// The last entry that the state machine has applied, and the configuration at that entry.
    pub(crate) covered: SnapshotMeta,
    /// The sessions of clients at that entry, with the answers that are remembered for them.
    pub(crate) sessions: Sessions,
    /// Which position and configuration a state machine on disk has already stored. `None` if it has stored none.
    pub(crate) stored: Option<StoredRecordTracker>,
}

impl LoadedMachineProgress {
    /// Returns the setup for a [`Replay`] from here.
    pub(crate) fn into_replay_setup(
        self,
        owner: StateOwner,
        snapshots: SnapshotStore,
        clock: Clock,
    ) -> MachineActorSetup {
        let Self { covered, sessions, stored } = self;
        let feedback = MachineReportRecipients {
            applied: MemberRecipient::absent(),
            stopped: MemberRecipient::absent(),
            snapshots: MemberRecipient::absent(),
        };
        let guard = StateGuard::new(GuardSetup::without_member(clock.clone()), covered.position.index);
        MachineActorSetup {
            owner,
            covered,
            sessions: sessions.into(),
            stored,
            limit: None,
            backlog: None,
            notes: None,
            halts_at_panic: false,
            failing_handlers: None,
            snapshots,
            saves_here: true,
            guard,
            budget: Arc::default(),
            feedback,
            clock,
            apply_times: Arc::default(),
            exists: watch::Sender::new(()),
        }
    }
}

/// Applies entries with the code that a running member uses, but without callers and without a node.
pub(crate) struct Replay<S: StateMachine>(MachineRunner<S>);

impl<S: StateMachine> Replay<S> {
    pub(crate) fn new(machine: S, setup: MachineActorSetup) -> Self {
        Self(MachineRunner::new(machine, Arc::new(Views::new()), setup))
    }

    /// Applies the next entries. A state machine on disk commits them.
    pub(crate) fn apply(&mut self, entries: Entries) -> Result<(), MachineError> {
        self.0.apply_and_answer(Apply { entries, answers: Default::default() });
        let Some(failure) = self.0.halt_reason() else { return Ok(()) };
        Err(MachineError::Failed {
            action: "apply its log",
            source: io::Error::other(WriteError::from(failure.clone())),
        })
    }

    pub(crate) fn finish(self) -> (S, LoadedMachineProgress) {
        let MachineRunner { machine, covered, sessions, stored, .. } = self.0;
        let sessions = std::mem::take(&mut *sessions.lock());
        (machine, LoadedMachineProgress { covered, sessions, stored })
    }
}
