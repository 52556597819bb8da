//! Applies commands with idempotency keys.

use raft_actor_core::LogPosition;

use super::{HaltReason, MachineRunner};
use crate::callers::{Failure, Refusal};
use crate::revision;
use crate::state_machine::StateMachine;
use crate::state_machine::command::keyed::KeyedCommand;
use crate::state_machine::replies::{CommandOutcome, encode_response};

impl<S: StateMachine> MachineRunner<S> {
    /// Applies a command unless its key is known. The sessions already have the time of its entry.
    pub(super) fn apply_keyed(
        &mut self,
        position: LogPosition,
        keyed: &KeyedCommand<'_>,
    ) -> Result<CommandOutcome<S>, HaltReason> {
        if self.version.revision < revision::IDEMPOTENCY_KEYS {
            // A member of an earlier build applies nothing either, and gives the same answer.
            self.needs.add(super::Needs::rules_of(revision::IDEMPOTENCY_KEYS));
            return Ok(CommandOutcome::Failed(Failure::SessionExpired));
        }
        if let Some(outcome) = self.look_up_key(keyed) {
            return Ok(outcome);
        }
        let mut response = match self.decode(position.index, keyed.command) {
            Ok(command) => self.apply_to_machine(position, command)?,
            Err(error) => return Err(HaltReason::undecodable(position.index, error)),
        };
        let encoded = encode_response::<S>(&mut response).ok();
        let limits = self.backlog.as_ref().map(|backlog| backlog.key_limits).unwrap_or_default();
        self.sessions.lock().remember_key(keyed, encoded.as_deref().unwrap_or_default(), limits.bytes_max);
        if self.commits_each_command {
            self.commit_or_defer().map_err(HaltReason::Failed)?;
        }
        Ok(CommandOutcome::Response(response, encoded))
    }

    /// Returns the outcome of a command that its key keeps from being applied.
    pub(super) fn look_up_key(&self, keyed: &KeyedCommand<'_>) -> Option<CommandOutcome<S>> {
        let first = self.sessions.lock().look_up_key(keyed);
        match first {
            Ok(first) => Some(CommandOutcome::repeated(&first?, Failure::Refused(Refusal::ResultErased))),
            Err(refusal) => Some(CommandOutcome::Failed(Failure::Refused(refusal))),
        }
    }
}
