//! Applies the entries that have a mark, and makes the forks on which a leader rehearses.

use std::sync::Arc;

use raft_actor_core::{Entries, LogIndex, LogPosition};

use super::entry_error::EntryError;
use super::machine_runner::MachineRunner;
use super::setup::LoadedMachineProgress;
use super::state::MachineState;
use crate::callers::{Failure, Refusal};
use crate::state_machine::api::digest::Digest;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::formats::entry::{Command, DecodedEntry, Deduplication, Mark};
use crate::state_machine::parts::apply_note::HandlerNotes;
use crate::state_machine::parts::replies::{BatchReplies, CommandOutcome};
use crate::state_machine::parts::sessions::DuplicateCheck;
use crate::state_machine::parts::slow_clones::SlowClones;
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
    ) -> Result<(), EntryError> {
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
            DuplicateCheck::Answered(answer) => CommandOutcome::repeated_in_session(&answer),
            DuplicateCheck::Forgotten => CommandOutcome::Failed(Failure::SessionExpired),
        }
    }

    /// No session remembers a refusal, so that its caller can repeat the command.
    fn skip_refused(&mut self, entry: &DecodedEntry<'_>) -> CommandOutcome<S> {
        if let Some(session) = entry.stored_session() {
            self.state.sessions.skip_to(session.stamp.time_ms);
        }
        CommandOutcome::Failed(Failure::Overloaded)
    }
}

impl<S: StateMachine> Original for MachineRunner<S> {
    fn fork(&self) -> Option<Box<dyn Fork>> {
        let state = &self.state;
        let machine = state.machine.fork()?;
        if !self.service.applies_entries() {
            return None;
        }
        let sessions = state.sessions.shared().lock().clone();
        let loaded = LoadedMachineProgress { covered: state.covered.clone(), sessions, stored: None };
        let setup =
            loaded.into_replay_setup(state.commits.owner().clone(), state.snapshots.clone(), self.clock.clone());
        let mut fork = Box::new(Self::new(machine, Arc::new(Views::new()), setup));
        fork.supervision = Supervision::of_fork();
        fork.duty = self.duty.clone();
        Some(fork)
    }

    fn digest(&self) -> Digest {
        Digest::of_machine(&self.state.machine)
    }

    fn is_initial(&self) -> bool {
        !self.state.sessions.has_time_begun()
    }

    fn slow_clones(&self) -> (&SlowClones, &'static str) {
        (&self.state.slow_clones, std::any::type_name::<S>())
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

    fn move_to(&mut self, index: LogIndex) {
        self.state.covered.position.index = index;
    }

    fn handlers(&mut self) -> &mut Handlers {
        self.supervision.handlers()
    }

    fn type_name(&self) -> &'static str {
        std::any::type_name::<S>()
    }

    fn into_clone(self: Box<Self>) -> Option<Box<dyn Send>> {
        MachineState::<S>::is_cloned().then(|| Box::new(self.state.machine) as Box<dyn Send>)
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use raft_actor_core::{Commands, Configuration, GroupId, SnapshotMeta, Term};
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::clock::Clock;
    use crate::state_machine::snapshots::SnapshotStore;
    use crate::state_machine::{ApplyContext, Sessions, StateOwner, entry};

    /// Each command has the handlers 0 and 1, which list their numbers here. The command says whether handler 1 panics.
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct TwoHandlers(Vec<u16>);

    impl StateMachine for TwoHandlers {
        type Command = bool;
        type Response = ();
        type Query = ();
        type Answer = ();

        fn apply(&mut self, ctx: &mut ApplyContext<'_>, panics: bool) {
            for number in [0, 1] {
                if ctx.nesting.begin_handler(number, &String::new) {
                    assert!(!(panics && number == 1), "it was asked to");
                    self.0.push(number);
                }
            }
        }

        fn query(&self, (): ()) {}
    }

    /// A runner goes on after a panic once a repair, a snapshot or the state of a stop has replaced its state.
    #[test]
    fn mark_of_an_entry_that_has_panicked_skips_no_later_handler() {
        let group = GroupId::new(1);
        let covered = SnapshotMeta {
            position: LogPosition::ZERO,
            configuration: Configuration::default(),
            configured_at: LogPosition::ZERO,
        };
        let loaded = LoadedMachineProgress { covered, sessions: Sessions::default(), stored: None };
        let owner = StateOwner { cluster: "tests".into(), group };
        let setup = loaded.into_replay_setup(owner, SnapshotStore::in_memory(group), Clock::start());
        let mut runner = MachineRunner::new(TwoHandlers::default(), Arc::new(Views::new()), setup);
        let at = |index, framed| {
            Entries::of_commands(LogPosition::new(Term::new(1), LogIndex::new(index)), Commands::from(vec![framed]))
        };

        let marked = at(1, entry::failed_handlers_entry(&[0], &entry::plain(&true)));
        assert!(catch_unwind(AssertUnwindSafe(|| Fork::apply(&mut runner, &marked))).is_err());
        assert!(runner.state.machine.0.is_empty(), "the mark skips handler 0");

        assert!(Fork::apply(&mut runner, &at(2, entry::plain(&false))));
        assert_eq!(runner.state.machine.0, [0, 1]);
    }
}
