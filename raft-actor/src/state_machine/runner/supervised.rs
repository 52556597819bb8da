//! Applies the entries that have a mark, and makes the forks on which a leader rehearses.

use std::sync::Arc;

use raft_actor_core::{Entries, LogPosition};

use super::halt_reason::HaltReason;
use super::machine_runner::MachineRunner;
use super::setup::LoadedMachineProgress;
use crate::callers::{Failure, Refusal};
use crate::state_machine::api::digest::Digest;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::formats::entry::{Command, DecodedEntry, Deduplication, Mark};
use crate::state_machine::parts::apply_note::HandlerNotes;
use crate::state_machine::parts::replies::{BatchReplies, CommandOutcome};
use crate::state_machine::parts::sessions::DuplicateCheck;
use crate::state_machine::parts::supervision::{Fork, Handlers, Original, Supervision};
use crate::state_machine::parts::views::Views;

impl<S: StateMachine> MachineRunner<S> {
    #[cold]
    pub(super) fn apply_marked(
        &mut self,
        position: LogPosition,
        mark: Mark<'_>,
        unmarked: &[u8],
        replies: &mut BatchReplies<S>,
    ) -> Result<(), HaltReason> {
        let outcome = match mark {
            Mark::Failed => self.skip_failed(&DecodedEntry::decode(unmarked)),
            Mark::Refused => self.skip_refused(&DecodedEntry::decode(unmarked)),
            Mark::Handlers(numbers) => {
                self.supervision.begin_marked_entry(position.index, numbers.to_vec());
                let applied = self.apply_entry(position, unmarked, replies);
                self.supervision.end_marked_entry();
                return applied;
            }
        };
        replies.reply_to(position.index, outcome);
        Ok(())
    }

    /// A session remembers the failure, so that a copy of the command cannot succeed after its caller was told. An idempotency key stays
    /// unused, so that the caller can repeat the request when a corrected build runs.
    fn skip_failed(&mut self, entry: &DecodedEntry<'_>) -> CommandOutcome<S> {
        let panicked = CommandOutcome::Failed(Failure::Refused(Refusal::Panicked));
        if let Some(Command { deduplication: Deduplication::Key { key, tick }, .. }) = entry.command() {
            self.state.sessions.tick(&tick);
            return self.look_up_key(&key).unwrap_or(panicked);
        }
        let Some(session) = entry.stored_session() else { return panicked };
        match self.state.sessions.look_up(&session) {
            DuplicateCheck::New => {
                self.state.sessions.remember(&session, Refusal::Panicked.encode());
                panicked
            }
            DuplicateCheck::Answered(answer) => CommandOutcome::repeated(&answer, Failure::Unknown),
            DuplicateCheck::Forgotten => CommandOutcome::Failed(Failure::SessionExpired),
        }
    }

    /// No session remembers a refusal, so that its caller can repeat the command.
    fn skip_refused(&mut self, entry: &DecodedEntry<'_>) -> CommandOutcome<S> {
        if let Some(session) = entry.stored_session() {
            self.state.sessions.pass_time(session.stamp.time_ms);
        }
        CommandOutcome::Failed(Failure::Overloaded)
    }
}

impl<S: StateMachine> Original for MachineRunner<S> {
    fn fork(&self) -> Option<Box<dyn Fork>> {
        let state = &self.state;
        let machine = state.machine.fork().filter(|_| self.service.applies_entries())?;
        let sessions = state.sessions.shared().lock().clone();
        let loaded = LoadedMachineProgress { covered: state.covered.clone(), sessions, stored: None };
        let setup =
            loaded.into_replay_setup(state.commits.owner().clone(), state.snapshots.clone(), self.clock.clone());
        let mut fork = Box::new(Self::new(machine, Arc::new(Views::new()), setup));
        fork.supervision = Supervision::of_fork();
        Some(fork)
    }

    fn digest(&self) -> Digest {
        Digest::of_machine(&self.state.machine)
    }

    fn note_rehearsal(&mut self) -> Option<HandlerNotes> {
        self.notes.as_mut()?.begin_rehearsal(self.clock.now(), &self.state.snapshots)
    }
}

impl<S: StateMachine> Fork for MachineRunner<S> {
    fn apply(&mut self, entries: &Entries) -> bool {
        let goes_on = self.apply_entries(entries, &mut BatchReplies::new(Default::default(), false)).is_ok();
        if let Some(changed) = self.state.machine.changed_topics() {
            changed.clear();
        }
        goes_on
    }

    fn position(&self) -> LogPosition {
        self.state.covered.position
    }

    fn handlers(&mut self) -> &mut Handlers {
        self.supervision.handlers()
    }

    fn type_name(&self) -> &'static str {
        std::any::type_name::<S>()
    }
}
