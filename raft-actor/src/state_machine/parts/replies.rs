//! The answers to the callers of one batch of commands.

use bytes::Bytes;
use raft_actor_core::LogIndex;
use smallvec::SmallVec;

use super::requests::WriteRequests;
use crate::callers::{AnswerSink, Failure, Refusal};
use crate::encoding::{decode_for_caller, encode_answer, encode_to_bytes};
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::formats::entry::{LeaderStamp, REPLY_TO_TICK};

/// The size up to which a response fits into a message of the default size.
const RESPONSE_BYTES_MAX: usize = 30 << 20;

/// The callers of the entries in a batch. They usually wait for consecutive entries, which needs no allocation.
pub(crate) type BatchCallers = SmallVec<[(LogIndex, AnswerSink); 1]>;

/// The outcome of an entry for which a caller may wait.
pub(crate) enum CommandOutcome<S: StateMachine> {
    /// The response to a command that was applied, now or earlier. Includes the encoded response if that exists
    /// already, because a caller at another node needs it.
    Response(S::Response, Option<Bytes>),
    /// The entry had no command. It extended the lifetime of its session.
    KeptAlive(LeaderStamp),
    /// The entry was one of the library's own, which has no response.
    Done,
    /// The command was not applied now, for this reason.
    Failed(Failure),
}

impl<S: StateMachine> CommandOutcome<S> {
    /// Returns a remembered response, or `otherwise` if this build cannot decode it.
    pub(crate) fn repeated(remembered: &[u8], otherwise: Failure) -> Self {
        let response = Refusal::check(remembered).map_err(Failure::Refused);
        let response = response.and_then(|response| decode_for_caller(response).map_err(|_| otherwise));
        response.map_or_else(Self::Failed, |response| Self::Response(response, None))
    }

    /// Returns the response that a session remembers. An empty one could not be stored.
    pub(crate) fn repeated_in_session(remembered: &[u8]) -> Self {
        const REASON: &str = "the session has stored it in a form that the leader's build cannot decode";
        let otherwise =
            if remembered.is_empty() { Failure::Unknown } else { Failure::Unreadable { reason: REASON.into() } };
        Self::repeated(remembered, otherwise)
    }
}

/// Encodes a response that has to be remembered. If that fails or is too large, the state machine may repair the response.
pub(crate) fn encode_response<S: StateMachine>(response: &mut S::Response) -> Result<Bytes, rmp_serde::encode::Error> {
    let encoded = encode_answer(response);
    if encoded.as_ref().is_ok_and(|encoded| encoded.len() <= RESPONSE_BYTES_MAX) {
        return encoded;
    }
    (const { S::HOOKS.repair_response })(response, RESPONSE_BYTES_MAX);
    encode_answer(response)
}

/// The callers that wait for the entries of a batch.
pub(crate) struct BatchReplies<S: StateMachine> {
    /// The callers without an answer, in descending order of index, so that the next ones are last. Each item holds the index of an entry, and the callers
    /// that wait for that entry and for those directly after it.
    callers: BatchCallers,
    /// The outcomes that are held back until the end of the batch, for example because the view that other threads read
    /// does not contain these commands yet. `None` if each caller gets its answer at once.
    held: Option<Vec<(LogIndex, CommandOutcome<S>)>>,
}

impl<S: StateMachine> BatchReplies<S> {
    pub(crate) fn new(mut callers: BatchCallers, holds_back: bool) -> Self {
        let held = (holds_back && !callers.is_empty()).then(Vec::new);
        callers.reverse();
        Self { callers, held }
    }

    /// Returns whether a caller may wait for one of the entries that are left.
    pub(crate) fn has_callers(&self) -> bool {
        !self.callers.is_empty()
    }

    /// Answers the caller that waits for the entry at `index`, if there is one. Call this for each command, in order.
    pub(crate) fn reply_to(&mut self, index: LogIndex, outcome: CommandOutcome<S>) {
        match &mut self.held {
            _ if self.callers.is_empty() => {}
            Some(held) => held.push((index, outcome)),
            None => self.send(index, outcome),
        }
    }

    /// Sends the answers that had to wait for the end of the batch.
    pub(crate) fn send_deferred_replies(&mut self) {
        self.held.take().into_iter().flatten().for_each(|(index, outcome)| self.send(index, outcome));
    }

    /// Forgets the answers that were held back for the entries after `last`. Their callers still wait.
    pub(crate) fn discard_replies_after(&mut self, last: LogIndex) {
        self.held.iter_mut().for_each(|held| held.retain(|(index, _)| *index <= last));
    }

    fn send(&mut self, index: LogIndex, outcome: CommandOutcome<S>) {
        let next = self.callers.last_mut().filter(|(first, _)| *first <= index);
        let Some((_, callers)) = next else { return };
        match outcome {
            CommandOutcome::Response(_, Some(encoded)) if callers.is_next_remote() => {
                callers.answer_encoded(Ok(encoded))
            }
            CommandOutcome::Response(response, _) => callers.answer::<WriteRequests<S>>(response),
            CommandOutcome::KeptAlive(stamp) => callers.answer_encoded(encode_to_bytes(&stamp.lifetime_ms)),
            CommandOutcome::Done => callers.fail_next(&REPLY_TO_TICK),
            CommandOutcome::Failed(failure) => callers.fail_next(&failure),
        }
        if callers.is_empty() {
            self.callers.pop();
        }
    }

    /// Fails the callers that have no answer.
    pub(crate) fn fail_rest(&mut self, failure: &Failure) {
        self.callers.drain(..).rev().for_each(|(_, callers)| callers.fail(failure));
    }
}
