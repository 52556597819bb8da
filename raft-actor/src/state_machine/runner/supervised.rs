//! Connects a state machine to its [supervision](crate::state_machine::supervision): applies marked entries, and makes forks.

use std::sync::Arc;

use bytes::Bytes;
use raft_actor_core::{Commands, Entries, LogPosition};

use super::{HaltReason, MachineRunner};
use crate::callers::{Failure, Refusal};
use crate::state_machine::replies::{BatchReplies, CommandOutcome};
use crate::state_machine::sessions::DuplicateCheck;
use crate::state_machine::supervision::{Fork, Handlers, mark};
use crate::state_machine::views::Views;
use crate::state_machine::{LoadedMachineProgress, StateMachine, command};

impl<S: StateMachine> MachineRunner<S> {
    #[cold]
    pub(super) fn apply_marked(
        &mut self,
        position: LogPosition,
        (marked, framed): (Vec<u16>, &[u8]),
        replies: &mut BatchReplies<S>,
    ) -> Result<(), HaltReason> {
        if marked.is_empty() {
            replies.reply_to(position.index, self.skip_command(framed));
            return Ok(());
        }
        if marked == [mark::REFUSED] {
            let stamp = command::parse(framed).and_then(|parsed| parsed.once);
            self.time_ms = self.time_ms.max(stamp.map_or(0, |(_, stamp)| stamp.time_ms));
            replies.reply_to(position.index, CommandOutcome::Failed(Failure::Overloaded));
            return Ok(());
        }
        let of_fork = self.handlers.is_some();
        self.handlers.get_or_insert_default().marked = marked;
        self.covered.position.index = position.index.prev();
        let outcome =
            self.apply(&Entries::of_commands(position, Commands::from(vec![Bytes::copy_from_slice(framed)])), replies);
        self.handlers.take_if(|handlers| {
            handlers.marked.clear();
            !of_fork
        });
        outcome
    }

    /// A session remembers the failure, so that a copy of the command cannot succeed after its caller was told. An idempotency key stays
    /// unused, so that the caller can repeat the request when a corrected build runs.
    fn skip_command(&mut self, framed: &[u8]) -> CommandOutcome<S> {
        let Some((once, stamp)) = command::parse(framed).and_then(|parsed| parsed.once) else {
            return CommandOutcome::Failed(Failure::Refused(Refusal::Panicked));
        };
        self.time_ms = self.time_ms.max(stamp.time_ms);
        if let Some(keyed) = command::keyed::parse(framed) {
            self.sessions.keep_alive(&once, stamp);
            return self.look_up_key(&keyed).unwrap_or(CommandOutcome::Failed(Failure::Refused(Refusal::Panicked)));
        }
        match self.sessions.look_up(&once, stamp) {
            DuplicateCheck::New => {
                self.sessions.lock().remember(once.client, once.sequence, Refusal::Panicked.encode());
                CommandOutcome::Failed(Failure::Refused(Refusal::Panicked))
            }
            DuplicateCheck::Answered(answer) => CommandOutcome::repeated(&answer, Failure::Unknown),
            DuplicateCheck::Forgotten => CommandOutcome::Failed(Failure::SessionExpired),
        }
    }

    pub(super) fn new_fork(&self) -> Option<Box<dyn Fork>> {
        let machine = self.machine.fork().filter(|_| self.halted.is_none())?;
        let loaded = LoadedMachineProgress {
            covered: self.covered.clone(),
            sessions: self.sessions.lock().clone(),
            stored: None,
        };
        let setup = loaded.into_replay_setup(self.owner.clone(), self.snapshots.clone(), self.clock.clone());
        let mut fork = Box::new(Self::new(machine, Arc::new(Views::new()), setup));
        fork.handlers = Some(Box::default());
        Some(fork)
    }
}

impl<S: StateMachine> Fork for MachineRunner<S> {
    fn apply(&mut self, entries: &Entries) -> bool {
        let goes_on = Self::apply(self, entries, &mut BatchReplies::new(Default::default(), false)).is_ok();
        self.machine.changed_topics().into_iter().for_each(|changed| changed.clear());
        goes_on
    }

    fn position(&self) -> LogPosition {
        self.covered.position
    }

    fn handlers(&mut self) -> &mut Handlers {
        self.handlers.get_or_insert_default()
    }

    fn type_name(&self) -> &'static str {
        std::any::type_name::<S>()
    }
}
