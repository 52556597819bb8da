//! A state machine that remembers its commands, and a record of the answers to clients.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::{ApplyContext, StateMachine, WriteError};
use serde::{Deserialize, Serialize};

/// A state machine that counts how often each command, a numbered line of text, was applied.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct LineCounter(BTreeMap<u64, u32>);

/// A command of the ledger: one line of text.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LedgerLine {
    /// The number that identifies this command.
    pub(crate) number: u64,
    /// Padding that makes the command as long as a test needs.
    pub(crate) padding: String,
}

impl StateMachine for LineCounter {
    type Command = LedgerLine;
    type Response = ();
    type Query = ();
    type Answer = BTreeMap<u64, u32>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, line: LedgerLine) {
        *self.0.entry(line.number).or_default() += 1;
    }

    fn query(&self, (): ()) -> Self::Answer {
        self.0.clone()
    }
}

/// The writes of the clients: whether they were acknowledged, or their outcome is unknown.
#[derive(Debug, Default)]
pub(crate) struct WriteOutcomes {
    next: u64,
    acknowledged: BTreeSet<u64>,
    unknown: BTreeSet<u64>,
}

impl WriteOutcomes {
    /// Returns a new number, which identifies the next line of text.
    pub(crate) fn next_line_number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    /// Records an outcome.
    pub(crate) fn record_outcome(&mut self, line: u64, outcome: &Result<(), WriteError>) {
        match outcome {
            Ok(()) => drop(self.acknowledged.insert(line)),
            Err(error) if error.maybe_applied() => drop(self.unknown.insert(line)),
            Err(_) => {}
        }
    }

    pub(crate) fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// Checks that no acknowledged line is lost, no refused line was applied, and none was applied twice.
    #[track_caller]
    pub(crate) fn check(&self, found: &BTreeMap<u64, u32>) {
        for line in &self.acknowledged {
            assert!(found.contains_key(line), "line {line} was acknowledged and is lost");
        }
        for (line, times) in found {
            assert_eq!(*times, 1, "line {line} was applied {times} times");
            let possible = self.acknowledged.contains(line) || self.unknown.contains(line);
            assert!(possible, "line {line} was refused, but was applied");
        }
    }
}
