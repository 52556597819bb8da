//! The requests of clients that this node serves, from the moment it accepts them until they are answered.
//!
//! A command is in exactly one state: *proposed* (in the log, identified by its term and index) or *applying* (the
//! state machine has it). A read is *asked* (the core is confirming its read index), *confirmed* (waits until the state
//! machine has the entry with that index) or *querying* (the state machine has it). Dropping the callers of a request
//! answers them, so that none can be forgotten.
//!
//! Requests that wait for a leader are in [`forwarding`](super::forwarding).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use raft_actor_core::{Entries, LogIndex, LogPosition, ReadId, Term, Time};

use crate::callers::{AnswerSink, Failure, WaitingCallers};
use crate::handle::StopReason;
use crate::state_machine::BatchCallers;

/// The callers of consecutive commands in this node's log.
pub(in crate::node) struct ProposalCallers {
    /// The term and index of the first command.
    first: LogPosition,
    waiting: WaitingCallers,
}

impl ProposalCallers {
    fn last_index(&self) -> LogIndex {
        self.first.index.plus(count(&self.waiting)).prev()
    }

    /// Splits off the callers of the entries below `end`.
    fn split_below(&mut self, end: LogIndex) -> Self {
        let below = end.prev().since(self.first.index.prev()).min(count(&self.waiting));
        let part = Self {
            first: self.first,
            waiting: self.waiting.split_to(usize::try_from(below).expect("no more than the callers there are")),
        };
        self.first.index = self.first.index.plus(below);
        part
    }
}

/// The requests that this node serves and has not answered yet.
#[derive(Default)]
pub(crate) struct PendingRequests {
    pub(in crate::node) proposed: VecDeque<ProposalCallers>,
    /// Reads whose read index the core has yet to confirm.
    asked: BTreeMap<ReadId, WaitingCallers>,
    /// The reads in `asked` that other nodes have forwarded. Those nodes answer the reads themselves, and only need the
    /// read index from this one.
    indexes: BTreeSet<ReadId>,
    /// Reads that wait until the state machine has been given the entry with this index.
    confirmed: Vec<(LogIndex, WaitingCallers)>,
    /// The callers of commands that were given to the state machine, with the index of their last command.
    pub(in crate::node) applying: VecDeque<(LogIndex, WaitingCallers)>,
    /// Reads that were given to the state machine, oldest first.
    querying: VecDeque<WaitingCallers>,
    /// A lower bound for the deadlines of all waiting callers.
    earliest_deadline: Time,
}

impl PendingRequests {
    pub(crate) fn new() -> Self {
        Self { earliest_deadline: Time::NEVER, ..Self::default() }
    }

    fn note_deadline(&mut self, waiting: &WaitingCallers) {
        self.earliest_deadline = self.earliest_deadline.min(waiting.earliest_deadline());
    }

    /// Returns whether no caller waits for an answer.
    pub(crate) fn is_empty(&self) -> bool {
        let has_writes = !self.proposed.is_empty() || !self.applying.is_empty();
        let has_reads = !self.asked.is_empty() || !self.confirmed.is_empty();
        !has_writes && !has_reads && self.querying.iter().all(WaitingCallers::is_answered)
    }

    /// Returns whether callers wait for a commit, or for a read index.
    pub(crate) fn awaits_core(&self) -> bool {
        !self.proposed.is_empty() || !self.asked.is_empty()
    }

    /// Adds the callers of commands that were appended to the log. `first`: the term and index of the first command.
    pub(crate) fn propose(&mut self, first: LogPosition, waiting: WaitingCallers) {
        if waiting.is_empty() {
            return;
        }
        self.note_deadline(&waiting);
        self.proposed.push_back(ProposalCallers { first, waiting });
    }

    /// Adds reads whose read index the core has to confirm.
    pub(crate) fn ask(&mut self, id: ReadId, waiting: WaitingCallers) {
        self.note_deadline(&waiting);
        self.asked.insert(id, waiting);
    }

    /// Returns whether these reads still wait for their read index.
    pub(crate) fn is_asked(&self, id: ReadId) -> bool {
        self.asked.contains_key(&id)
    }

    /// Adds the request of another node for a read index.
    pub(crate) fn add_read_index_request(&mut self, id: ReadId, waiting: WaitingCallers) {
        self.ask(id, waiting);
        self.indexes.insert(id);
    }

    /// The core has confirmed the read index. `term`: the term that this node leads.
    pub(crate) fn confirm(&mut self, id: ReadId, term: Term, index: LogIndex) {
        match self.asked.remove(&id) {
            Some(mut waiting) if self.indexes.remove(&id) => {
                waiting.answers().answer_encoded(Ok(encode_read_index(term, index)));
                waiting.complete();
            }
            Some(waiting) => self.wait_for_index(index, waiting),
            None => {}
        }
    }

    /// Adds reads that this node answers once all entries through `index` are applied.
    pub(crate) fn wait_for_index(&mut self, index: LogIndex, waiting: WaitingCallers) {
        self.note_deadline(&waiting);
        self.confirmed.push((index, waiting));
    }

    /// Removes reads that the core cannot confirm.
    pub(crate) fn refuse(&mut self, id: ReadId) -> Option<WaitingCallers> {
        self.indexes.remove(&id);
        self.asked.remove(&id)
    }

    /// Removes the reads whose read index is after `last`.
    pub(crate) fn take_reads_beyond(&mut self, last: LogIndex) -> Vec<WaitingCallers> {
        self.confirmed.extract_if(.., |(index, _)| *index > last).map(|(_, waiting)| waiting).collect()
    }

    /// Removes the reads that may be answered once all entries through `sent` are applied.
    pub(crate) fn take_answerable_reads(&mut self, sent: LogIndex) -> Vec<WaitingCallers> {
        if self.confirmed.is_empty() {
            return Vec::new();
        }
        self.confirmed.extract_if(.., |(index, _)| *index <= sent).map(|(_, waiting)| waiting).collect()
    }

    /// Records reads that are now given to the state machine. Returns the handle through which it answers their
    /// callers.
    pub(crate) fn query(&mut self, mut waiting: WaitingCallers) -> AnswerSink {
        self.note_deadline(&waiting);
        while self.querying.front().is_some_and(WaitingCallers::is_answered) {
            self.querying.pop_front().into_iter().for_each(WaitingCallers::complete);
        }
        let answers = waiting.answers();
        self.querying.push_back(waiting);
        answers
    }

    /// Removes the reads that the state machine has given back.
    pub(crate) fn take_returned_reads(&mut self) -> Vec<WaitingCallers> {
        let mut returned = Vec::new();
        for mut waiting in std::mem::take(&mut self.querying) {
            if waiting.take_returned() { returned.push(waiting) } else { self.querying.push_back(waiting) }
        }
        returned
    }

    /// Records that the state machine gets these entries now. Returns the handles for answering the callers whose
    /// commands are among them, each with the index of the first command of its batch.
    ///
    /// A command is identified by the term and index of its entry (Log Matching, §5.3). If the entry at its index has
    /// another term, the command was certainly not applied, and its caller learns that (§8). The same is true for
    /// commands at later indexes whose term is older than that of the last entry, because terms in a log never
    /// decrease.
    pub(crate) fn apply(&mut self, entries: &Entries) -> BatchCallers {
        // A follower usually has no callers.
        if self.proposed.is_empty() { BatchCallers::new() } else { self.take_callers_of(entries) }
    }

    fn take_callers_of(&mut self, entries: &Entries) -> BatchCallers {
        let (Some(first), Some(last)) = (entries.first_index(), entries.last_position()) else {
            return BatchCallers::new();
        };
        let mut answers = BatchCallers::new();
        // Take each item from the front, and put what is left of it at the back. That keeps the order, and the buffer.
        for _ in 0..self.proposed.len() {
            let Some(mut proposed) = self.proposed.pop_front() else { break };
            debug_assert!(proposed.last_index() >= first, "the callers of all earlier entries were answered with them");
            let mut reached = proposed.split_below(last.index.next());
            if last.rules_out(proposed.first) {
                proposed.waiting.fail(Failure::NoLeader { leader: None });
            } else if !proposed.waiting.is_empty() {
                self.proposed.push_back(proposed);
            }
            if reached.waiting.is_empty() {
                continue;
            }
            let overwritten =
                first_of_other_term(entries, reached.first.term, reached.first.index, reached.last_index());
            let mut ours = reached.split_below(overwritten);
            reached.waiting.fail(Failure::NoLeader { leader: None });
            if !ours.waiting.is_empty() {
                answers.push((ours.first.index, ours.waiting.answers()));
                self.applying.push_back((ours.last_index(), ours.waiting));
            }
        }
        answers
    }

    /// The state machine has answered all callers through this index.
    pub(crate) fn applied(&mut self, through: LogIndex) {
        while self.applying.front().is_some_and(|(last, _)| *last <= through) {
            if let Some((_, waiting)) = self.applying.pop_front() {
                waiting.complete();
            }
        }
    }

    /// Fails the callers whose deadlines have passed.
    pub(crate) fn fail_expired(&mut self, now: Time) {
        if now < self.earliest_deadline {
            return;
        }
        let unknown = Failure::TimedOut { maybe_applied: true };
        let unread = Failure::TimedOut { maybe_applied: false };
        let mut earliest = Time::NEVER;
        let mut expire_callers = |waiting: &mut WaitingCallers, failure: &Failure| {
            waiting.expire(now, failure.clone());
            earliest = earliest.min(waiting.earliest_deadline());
        };
        self.proposed.iter_mut().for_each(|proposed| expire_callers(&mut proposed.waiting, &unknown));
        self.applying.iter_mut().for_each(|(_, waiting)| expire_callers(waiting, &unknown));
        self.asked.values_mut().for_each(|waiting| expire_callers(waiting, &unread));
        self.confirmed.iter_mut().for_each(|(_, waiting)| expire_callers(waiting, &unread));
        self.querying.iter_mut().for_each(|waiting| expire_callers(waiting, &unread));
        // Remove expired reads. Otherwise they would take up capacity of the queue while this node lags behind.
        self.confirmed.retain(|(_, waiting)| waiting.earliest_deadline() != Time::NEVER);
        self.querying.retain(|waiting| !waiting.is_answered());
        self.earliest_deadline = earliest;
    }

    pub(crate) fn next_deadline(&self) -> Time {
        self.earliest_deadline
    }

    /// The snapshot has replaced entries, so the outcome of their commands is unknown.
    pub(crate) fn on_snapshot_installed(&mut self, through: LogIndex) {
        for mut proposed in std::mem::take(&mut self.proposed) {
            proposed.split_below(through.next()).waiting.fail(Failure::Unknown);
            if !proposed.waiting.is_empty() {
                self.proposed.push_back(proposed);
            }
        }
    }

    pub(crate) fn on_stop(&mut self, reason: &StopReason) {
        let untouched = Failure::NodeStopped { reason: reason.clone(), maybe_applied: false };
        let unknown = Failure::NodeStopped { reason: reason.clone(), maybe_applied: true };
        self.proposed.drain(..).for_each(|proposed| proposed.waiting.fail(unknown.clone()));
        self.applying.drain(..).for_each(|(_, waiting)| waiting.fail(unknown.clone()));
        let asked = std::mem::take(&mut self.asked).into_values();
        let readers = asked.chain(self.confirmed.drain(..).map(|(_, waiting)| waiting)).chain(self.querying.drain(..));
        readers.for_each(|waiting| waiting.fail(untouched.clone()));
        self.earliest_deadline = Time::NEVER;
    }
}

/// Encodes the answer to a request for a read index: the leader's term, and the index.
fn encode_read_index(term: Term, index: LogIndex) -> Bytes {
    Bytes::from([term.get().to_le_bytes(), index.get().to_le_bytes()].concat())
}

/// Decodes what [`encode_read_index`] returned.
pub(crate) fn decode_read_index(answer: &[u8]) -> Option<(Term, LogIndex)> {
    let (term, index) = answer.split_first_chunk()?;
    let index = index.try_into().ok()?;
    Some((Term::new(u64::from_le_bytes(*term)), LogIndex::new(u64::from_le_bytes(index))))
}

fn count(waiting: &WaitingCallers) -> u64 {
    u64::try_from(waiting.len()).unwrap_or(u64::MAX)
}

/// Returns the first index in `from ..= through` at which `entries` have another term than `term`. Returns the index
/// after `through` if there is none.
fn first_of_other_term(entries: &Entries, term: Term, from: LogIndex, through: LogIndex) -> LogIndex {
    // If the last entry has that term, so have the entries of the batch before it (Log Matching, §5.3).
    if entries.runs().any(|run| run.first().term == term && (run.first().index..=run.last().index).contains(&through)) {
        return through.next();
    }
    let range = entries.range(from, through);
    range.iter().find(|entry| entry.position.term != term).map_or(through.next(), |entry| entry.position.index)
}

#[cfg(test)]
mod tests;
