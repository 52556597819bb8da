//! Applies the commands of the application, each at most once if it has a session or an idempotency key.

use std::any::type_name;

use raft_actor_core::{LogIndex, LogPosition};

use super::entry_error::EntryError;
use super::machine_runner::MachineRunner;
use crate::callers::{Failure, Refusal};
use crate::encoding::bytes_to_remember;
use crate::encoding::skipped::note_lost_fields;
use crate::revision;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::needs::Needs;
use crate::state_machine::api::rollback::Rollback;
use crate::state_machine::formats::entry::{Command, CommandKey, Deduplication, StampedSession, Tick};
use crate::state_machine::parts::guard::GuardNotice;
use crate::state_machine::parts::replies::{BatchReplies, CommandOutcome, encode_response};
use crate::state_machine::parts::sessions::DuplicateCheck;

impl<S: StateMachine> MachineRunner<S> {
    pub(super) fn apply_command(
        &mut self,
        position: LogPosition,
        command: &Command<'_>,
        replies: &mut BatchReplies<S>,
    ) -> Result<(), EntryError> {
        self.guard.admit_command(position).map_err(EntryError::CannotPass)?;
        if !self.supervision.begin_command(position.index, command.bytes, type_name::<S>()) {
            return Ok(());
        }
        let outcome = match &command.deduplication {
            Deduplication::None => self.apply_plain(position, command.bytes)?,
            Deduplication::Session(session) => {
                self.apply_in_session(position, command.bytes, session, replies.has_callers())?
            }
            Deduplication::Key { key, tick } => self.apply_keyed(position, command.bytes, key, tick)?,
        };
        if self.guard.compares_commands() {
            self.guard.with(|guard| guard.compare_command(&mut self.state, command.bytes))?;
        }
        if replies.has_callers() {
            self.guard.before_answer(position.index);
        }
        replies.reply_to(position.index, outcome);
        Ok(())
    }

    fn apply_plain(&mut self, position: LogPosition, bytes: &[u8]) -> Result<CommandOutcome<S>, EntryError> {
        let command = self.decode_command(position.index, bytes)?;
        let response = self.apply_to_machine(position, command)?;
        self.state.commit_after_command()?;
        if self.has_undone_panic() {
            return Ok(self.fail_undone_command());
        }
        Ok(CommandOutcome::Response(response, None))
    }

    /// Returns whether the state machine has rolled back the last command, because its handler has panicked.
    fn has_undone_panic(&self) -> bool {
        self.state.rollbacks.last == Some(Rollback::Panicked)
    }

    #[cold]
    fn fail_undone_command(&self) -> CommandOutcome<S> {
        self.guard.get().notify(GuardNotice::UndonePanic);
        CommandOutcome::Failed(Failure::Refused(Refusal::Panicked))
    }

    /// Applies a command of a session, unless it was applied before. `is_awaited`: whether a caller may wait for it.
    fn apply_in_session(
        &mut self,
        position: LogPosition,
        bytes: &[u8],
        session: &StampedSession<'_>,
        is_awaited: bool,
    ) -> Result<CommandOutcome<S>, EntryError> {
        let command = self.decode_command(position.index, bytes)?;
        let outcome = match self.state.sessions.look_up(session) {
            DuplicateCheck::New => {
                let mut response = self.apply_to_machine(position, command)?;
                if self.has_undone_panic() {
                    self.state.sessions.remember(session, Refusal::Panicked.encode());
                    self.state.commit_after_command()?;
                    return Ok(self.fail_undone_command());
                }
                let answer = encode_response::<S>(&mut response);
                let for_caller = if is_awaited { answer.as_ref().ok().cloned() } else { None };
                // An answer that cannot be encoded cannot be repeated. A client that retries is told that the outcome
                // is unknown.
                let answer = bytes_to_remember(&mut response, answer);
                let needs = self.state.sessions.remember(session, answer);
                self.news.needs.add(needs);
                CommandOutcome::Response(response, for_caller)
            }
            DuplicateCheck::Answered(answer) => CommandOutcome::repeated_in_session(&answer),
            DuplicateCheck::Forgotten => CommandOutcome::Failed(Failure::SessionExpired),
        };
        self.state.commit_after_command()?;
        Ok(outcome)
    }

    /// Applies a command unless its key is known.
    fn apply_keyed(
        &mut self,
        position: LogPosition,
        bytes: &[u8],
        key: &CommandKey,
        tick: &Tick<'_>,
    ) -> Result<CommandOutcome<S>, EntryError> {
        self.state.sessions.tick(tick);
        if let Some(outcome) = self.refuse_before_revision().or_else(|| self.look_up_key(key)) {
            self.state.commit_if_alone()?;
            return Ok(outcome);
        }
        let command = self.decode_command(position.index, bytes)?;
        let mut response = self.apply_to_machine(position, command)?;
        let encoded = encode_response::<S>(&mut response).ok();
        let bytes_max = self.backlog.key_limits().bytes_max;
        let may_succeed_later = self.state.rollbacks.last.is_some()
            && self.state.sessions.versions().revision >= revision::FAILED_FUNCTIONS;
        if !may_succeed_later {
            self.state.sessions.shared().lock().remember_key(key, encoded.as_deref().unwrap_or_default(), bytes_max);
        }
        self.state.offer_commit()?;
        self.state.commit_if_alone()?;
        if self.has_undone_panic() {
            return Ok(self.fail_undone_command());
        }
        Ok(CommandOutcome::Response(response, encoded))
    }

    /// Returns the outcome of a command with a key, if the group's revision has no keys yet. A member of an earlier build applies nothing
    /// either, and gives the same answer.
    fn refuse_before_revision(&mut self) -> Option<CommandOutcome<S>> {
        if self.state.sessions.versions().revision >= revision::IDEMPOTENCY_KEYS {
            return None;
        }
        self.news.needs.add(Needs::rules_of(revision::IDEMPOTENCY_KEYS));
        Some(CommandOutcome::Failed(Failure::SessionExpired))
    }

    /// Returns the outcome of a command that its key keeps from being applied.
    pub(super) fn look_up_key(&self, key: &CommandKey) -> Option<CommandOutcome<S>> {
        let first = self.state.sessions.shared().lock().look_up_key(key);
        match first {
            Ok(first) => Some(CommandOutcome::repeated(&first?, Failure::Refused(Refusal::ResultErased))),
            Err(refusal) => Some(CommandOutcome::Failed(Failure::Refused(refusal))),
        }
    }

    pub(super) fn apply_keep_alive(&mut self, session: &StampedSession<'_>) -> CommandOutcome<S> {
        if self.state.sessions.keep_alive(session) {
            CommandOutcome::KeptAlive(session.stamp)
        } else {
            CommandOutcome::Failed(Failure::SessionExpired)
        }
    }

    /// Decodes the command from the log's bytes even on the node that encoded it. If the encoding loses something, all members then still
    /// apply the same command.
    fn decode_command(&self, index: LogIndex, bytes: &[u8]) -> Result<S::Command, EntryError> {
        let decode = (const { S::HOOKS.command_decoder })(&self.state.machine);
        let command = decode(bytes).map_err(|error| EntryError::undecodable(index, error))?;
        if self.guard.is_inherited(index) {
            note_lost_fields(bytes, &command);
        }
        Ok(command)
    }

    fn apply_to_machine(&mut self, position: LogPosition, command: S::Command) -> Result<S::Response, EntryError> {
        let _span = self.guard.begin_command(position.index);
        let _recording = if self.guard.is_replayed(position.index) { None } else { self.record_handlers() };
        self.state.apply(position, command, self.supervision.supervisor(), &mut self.news.needs)
    }
}
