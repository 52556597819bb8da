//! Checks the content of answers by applying the log again on a separate state machine.
//!
//! The [oracle](super::oracle) knows which state each answer claims to come from. This module produces that state
//! again, on a state machine that never crashes and gets each command once. Its responses and its answers to queries
//! must equal those of the servers.

use std::collections::BTreeMap;

use raft_actor::consensus::{LogIndex, NodeId};
use raft_actor::{ApplyContext, QueryContext, StateMachine};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::checker::{Verdict, Violation};
use super::clients::Request;
use super::invariant_checks::StateHashes;
use super::observed_machine::{MachineFactory, state_hash};
use super::oracle::{AppliedCommand, Oracle};
use super::responses::{ADVICE, RecentResponses, format_encoded, format_value};
use super::stable_hash::hash_of;

#[cfg(test)]
mod tests;

/// Applies the log that the [`Oracle`] has recorded to a separate state machine.
#[derive(Debug)]
pub(crate) struct ReplayChecker<S: StateMachine> {
    fresh: MachineFactory<S>,
    machine: S,
    /// The last command that was applied.
    applied: LogIndex,
    /// Whether the log can be applied from its beginning. That requires a new state machine that contains no command
    /// yet.
    is_possible: bool,
    /// The encoded command or query of each request. Commands are kept, because [`finish`](ReplayChecker::finish)
    /// applies them again.
    asked: BTreeMap<u64, Request<Vec<u8>, Vec<u8>>>,
    /// Answers that arrived after the replay had passed the state that they come from, by the index of that state.
    /// [`finish`](ReplayChecker::finish) checks them.
    late: BTreeMap<LogIndex, Vec<RecordedAnswer>>,
}

#[derive(Debug)]
pub(super) struct RecordedAnswer {
    /// The number of the request. 0 for a waiting read.
    pub(super) request: u64,
    pub(super) query: Vec<u8>,
    pub(super) ctx: QueryContext,
    /// See [`hash_of_answer`].
    pub(super) answer: Option<u64>,
}

/// Returns the hash of an answer that follows from the log. Returns `None` for a page of a feed that needs events which
/// only some members still hold for their consumers. The consumers of the simulation check those events.
pub(super) fn hash_of_answer(answer: &impl Serialize) -> Option<u64> {
    const MARK: &[u8] = b"\xb1from_feed_reserve";
    let is_marked = encode(answer).is_some_and(|bytes| bytes.windows(MARK.len()).any(|window| window == MARK));
    (!is_marked).then(|| hash_of(answer))
}

impl<S: StateMachine> ReplayChecker<S> {
    /// Creates a replay on state machines that `fresh` returns. If a new state machine already has a state, for example
    /// from a disk, the log cannot be applied from the beginning, and nothing is checked.
    pub(super) fn with_factory(fresh: MachineFactory<S>) -> Self {
        let machine = fresh.create_empty();
        let is_possible = machine.durable_through().is_none_or(|index| index == LogIndex::ZERO);
        let asked = BTreeMap::new();
        let late = BTreeMap::new();
        Self { fresh, machine, applied: LogIndex::ZERO, is_possible, asked, late }
    }

    /// Restarts the replay from the first command. Answers from states after `end` are forgotten, because these states
    /// are lost.
    pub(super) fn restart(&mut self, end: LogIndex) {
        self.machine = self.fresh.create_empty();
        self.applied = LogIndex::ZERO;
        self.late.split_off(&end.next());
    }

    /// Records a client's request.
    pub(crate) fn called(&mut self, request: u64, what: &Request<S::Command, S::Query>) {
        let encoded = match what {
            Request::Write(command) => encode(command).map(Request::Write),
            Request::Read(query) => encode(query).map(Request::Read),
            Request::ReadLease(query) => encode(query).map(Request::ReadLease),
            Request::ReadLocal(query) => encode(query).map(Request::ReadLocal),
        };
        // A command that cannot be encoded cannot be sent, so it will not be in the log.
        if let Some(encoded) = encoded {
            self.asked.insert(request, encoded);
        }
    }

    /// Returns the content of a request, to repeat it. Returns `None` if the request has ended.
    pub(super) fn pending_request(&self, request: u64) -> Option<Request<S::Command, S::Query>> {
        match self.asked.get(&request)? {
            Request::Write(command) => decode(command).map(Request::Write),
            Request::Read(query) => decode(query).map(Request::Read),
            Request::ReadLease(query) => decode(query).map(Request::ReadLease),
            Request::ReadLocal(query) => decode(query).map(Request::ReadLocal),
        }
    }

    /// Replays the commands that the servers have applied since the last call. `words` provides the servers' responses
    /// for error messages.
    ///
    /// # Errors
    /// If a response differs from that of the servers.
    pub(crate) fn follow(&mut self, oracle: &Oracle, words: &RecentResponses) -> Verdict {
        if !self.is_possible {
            return Ok(());
        }
        for applied in oracle.commands_after(self.applied) {
            let Some(response) = apply_next(&mut self.machine, &self.asked, applied, oracle) else { return Ok(()) };
            self.applied = applied.position.index;
            if hash_of(&response) != applied.response {
                let AppliedCommand { request, position, .. } = applied;
                let command =
                    self.asked.get(request).map(|asked| format_encoded(request_bytes(asked))).unwrap_or_default();
                let first = words.describe_first_response(position.index);
                let second = format_value(&response);
                let what = format!(
                    "{first} to {command}, request {request} at {position}, but a new state machine responds {second} \
                     after the same commands: {ADVICE}"
                );
                return Err(Violation { invariant: "response_of_a_replay", node: None, what });
            }
        }
        Ok(())
    }

    /// Checks the answer to a client's query. It comes from the state whose last command is at `index`, and
    /// [`follow`](Self::follow) must have reached that state.
    ///
    /// # Errors
    /// If the replay's state machine gives another answer in that state. If the replay has already passed that state,
    /// [`finish`](Self::finish) reports the error instead.
    pub(super) fn answered(
        &mut self,
        request: u64,
        (index, ctx): (LogIndex, QueryContext),
        answer: &S::Answer,
    ) -> Verdict {
        let Some(asked) = self.asked.remove(&request) else { return Ok(()) };
        if !self.is_possible {
            return Ok(());
        }
        let answered =
            RecordedAnswer { request, query: request_bytes(&asked).to_vec(), ctx, answer: hash_of_answer(answer) };
        if index == self.applied {
            return answered.compare(&self.machine, index);
        }
        self.defer_answer_check(index, answered);
        Ok(())
    }

    /// Keeps an answer from the state whose last command is at `index`.
    pub(super) fn defer_answer_check(&mut self, index: LogIndex, answered: RecordedAnswer) {
        self.late.entry(index).or_default().push(answered);
    }

    /// Returns the state after the commands that were [followed](Self::follow), with the context of a query there.
    pub(super) fn state(&self, oracle: &Oracle) -> Option<(&S, QueryContext)> {
        self.is_possible.then(|| (&self.machine, query_context_at(self.applied, oracle)))
    }

    /// Applies the log to a new state machine, and shows the state after each command.
    pub(super) fn for_each_state(&self, oracle: &Oracle, mut look: impl FnMut(&S, QueryContext)) {
        let mut machine = self.fresh.create_empty();
        for applied in oracle.commands_after(LogIndex::ZERO) {
            apply_next(&mut machine, &self.asked, applied, oracle);
            look(&machine, query_context_at(applied.position.index, oracle));
        }
    }

    /// Records that a request got no answer. If it may still happen, its content is kept.
    pub(crate) fn unanswered(&mut self, request: u64, may_still_happen: bool) {
        if !may_still_happen {
            self.asked.remove(&request);
        }
    }

    /// Checks the answers from earlier states, and the states that the servers had after some entries or after loading
    /// a snapshot. It applies the log to another new state machine.
    ///
    /// # Errors
    /// If an answer or a state differs.
    pub(crate) fn finish(&self, oracle: &Oracle, states: &StateHashes) -> Verdict {
        let last = self.late.last_key_value().map(|(last, _)| *last);
        let Some(last) = last.max(states.last_key_value().map(|(last, _)| *last)) else { return Ok(()) };
        if !self.is_possible {
            return Ok(());
        }
        let mut machine = self.fresh.create_empty();
        self.compare_answers_at(LogIndex::ZERO, &machine)?;
        for applied in oracle.commands_after(LogIndex::ZERO).take_while(|applied| applied.position.index <= last) {
            let index = applied.position.index;
            if apply_next(&mut machine, &self.asked, applied, oracle).is_none() {
                return Ok(());
            }
            self.compare_answers_at(index, &machine)?;
            if let Some((node, state)) = states.get(&index) {
                compare_state(&machine, index, *node, *state)?;
            }
        }
        Ok(())
    }

    fn compare_answers_at(&self, index: LogIndex, machine: &S) -> Verdict {
        self.late.get(&index).into_iter().flatten().try_for_each(|answered| answered.compare(machine, index))
    }
}

/// Compares the state that `node` had after the entry at `index` with the state of the replay's state machine.
fn compare_state<S: StateMachine>(machine: &S, index: LogIndex, node: NodeId, seen: u64) -> Verdict {
    // Ignore a state that cannot be saved, because that error was already reported when a server had this state.
    let is_other = state_hash(machine).is_ok_and(|state| state != seen);
    if !is_other {
        return Ok(());
    }
    let what = format!(
        "after entry {index}, the state machine of n{node} is saved as other bytes than a new one that has applied the \
         same commands: {ADVICE}"
    );
    Err(Violation { invariant: "state_of_a_replay", node: Some(node), what })
}

impl RecordedAnswer {
    fn compare<S: StateMachine>(&self, machine: &S, index: LogIndex) -> Verdict {
        let Self { request, query, ctx, answer: told } = self;
        // A node can answer its own clients' queries without encoding them. A query that cannot be encoded is not
        // checked.
        let Some(query) = decode(query) else { return Ok(()) };
        let answer = machine.query_at(ctx, query);
        if told.is_none_or(|told| hash_of(&answer) == told) || hash_of_answer(&answer).is_none() {
            return Ok(());
        }
        let query = format_encoded(&self.query);
        let answer = format_value(&answer);
        let what = format!(
            "request {request} asked for {query} and was answered from the state after entry {index}, but a new state \
             machine that has applied the same commands answers {answer}: {ADVICE}; and query must depend on the state \
             alone"
        );
        Err(Violation { invariant: "answer_of_a_replay", node: None, what })
    }
}

/// Applies the next command and returns its response. Returns `None` if the client was told that the command failed,
/// because the oracle has already reported that.
fn apply_next<S: StateMachine>(
    machine: &mut S,
    asked: &BTreeMap<u64, Request<Vec<u8>, Vec<u8>>>,
    next: &AppliedCommand,
    oracle: &Oracle,
) -> Option<S::Response> {
    let command = asked.get(&next.request).map(request_bytes).or_else(|| oracle.internal_command(next.request))?;
    let command = decode(command).expect("it was applied, so it can be decoded");
    let time = oracle.time_at(next.position.index);
    let version = oracle.version_at(next.position.index);
    let mut ctx = ApplyContext::at_time(next.position, time).with_version(version);
    ctx.nesting.set_date_and_seed(oracle.dates.at(next.position.index));
    let (revision, history) = oracle.revision_at(next.position.index);
    Some(machine.apply(&mut ctx.with_revision(revision).with_history(history), command))
}

fn query_context_at(index: LogIndex, oracle: &Oracle) -> QueryContext {
    QueryContext::for_test(index.get(), oracle.time_at(index)).with_version(oracle.version_at(index))
}

fn request_bytes(asked: &Request<Vec<u8>, Vec<u8>>) -> &[u8] {
    match asked {
        Request::Write(bytes) | Request::Read(bytes) | Request::ReadLease(bytes) | Request::ReadLocal(bytes) => bytes,
    }
}

fn encode(value: &impl Serialize) -> Option<Vec<u8>> {
    rmp_serde::to_vec_named(value).ok()
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    raft_actor::internal::remote::decode(bytes).ok()
}
