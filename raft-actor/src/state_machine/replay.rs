//! Applies entries to a state machine whose group does not run yet.

use std::io;
use std::sync::Arc;

use actix::dev::channel::channel;
use actix::{Actor, Addr, Context, Handler, Message};
use raft_actor_core::{Entries, SnapshotMeta};
use tokio::sync::watch;

use super::actor::{Apply, MachineActorSetup, MachineReportRecipients, TypeErasedMachine};
use super::on_disk::StoredRecordTracker;
use super::runner::MachineRunner;
use super::snapshots::SnapshotStore;
use super::views::Views;
use super::{MachineError, Sessions, StateMachine, StateOwner};
use crate::callers::WriteError;
use crate::clock::Clock;

/// How far a loaded state machine has applied the log, and what else belongs to its state.
pub(crate) struct LoadedMachineProgress {
    /// The last entry that the state machine has applied, and the configuration at that entry.
    pub(crate) covered: SnapshotMeta,
    /// The sessions of clients at that entry, with the answers that are remembered for them.
    pub(crate) sessions: Sessions,
    /// Which position and configuration a state machine on disk has already stored. `None` if it has stored none.
    pub(crate) stored: Option<StoredRecordTracker>,
}

/// Applies entries with the code that a running member uses, but without callers and without a node.
pub(crate) struct Replay<S: StateMachine>(MachineRunner<S>);

impl<S: StateMachine> Replay<S> {
    pub(crate) fn new(
        machine: S,
        LoadedMachineProgress { covered, sessions, stored }: LoadedMachineProgress,
        owner: StateOwner,
        snapshots: SnapshotStore,
        clock: Clock,
    ) -> Self {
        let node = Addr::<AbsentNode>::new(channel(1).0);
        let (applied, stopped) = (node.clone().recipient(), node.clone().recipient());
        let setup = MachineActorSetup {
            owner,
            covered,
            sessions: sessions.into(),
            stored,
            snapshots,
            saves_here: true,
            feedback: MachineReportRecipients { applied, stopped, snapshots: node.recipient() },
            clock,
            apply_times: Arc::default(),
            exists: watch::Sender::new(()),
        };
        Self(MachineRunner::new(machine, Arc::new(Views::new()), setup))
    }

    /// Applies the next entries. A state machine on disk commits them.
    pub(crate) fn apply(&mut self, entries: Entries) -> Result<(), MachineError> {
        self.0.apply_and_answer(Apply { entries, answers: Vec::new() });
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

/// Stands in for the node. It is never started, so the reports to it are dropped.
struct AbsentNode;

impl Actor for AbsentNode {
    type Context = Context<Self>;
}

impl<M: Message<Result = ()>> Handler<M> for AbsentNode {
    type Result = ();

    fn handle(&mut self, _: M, _: &mut Self::Context) {}
}
