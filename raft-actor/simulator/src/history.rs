//! Records what clients requested, when, and what they were told. It does not depend on how requests are processed.
//!
//! The simulator uses virtual time. Tests of real processes use one clock for all clients.
//! [`linearizable`](super::linearizable) checks the history.

use std::fmt;

/// Identifies a key in a history. The code that records the history maps these numbers to the real keys.
pub type Key = u64;

/// Identifies a value. If each write uses its own value, a history shows which write a read has seen.
pub type Value = u64;

/// An operation on one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Read the key, linearizably.
    Get,
    /// Set the key to this value.
    Put(Value),
    /// Remove the key.
    Delete,
    /// Set the key to a value if it has the expected one.
    Cas {
        /// The expected value. `None` means that the key must be absent.
        expect: Option<Value>,
        /// The value to store if the key has the expected value.
        value: Value,
    },
}

/// The answer that a client got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// The answer to [`Action::Get`]: the value of the key.
    Found(Option<Value>),
    /// The answer to a write that was applied.
    Changed {
        /// The index of the write in the log, if the answer contains it. Writes take effect in the order of these
        /// indexes.
        index: Option<u64>,
        /// The previous value of the key. For a compare-and-swap, it is the expected one.
        previous: Option<Value>,
    },
    /// The answer to a compare-and-swap that changed nothing.
    Mismatch {
        /// The value that the key has instead of the expected one.
        current: Option<Value>,
    },
}

/// How an operation ended for its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The operation was carried out, with this answer.
    Done(Answer),
    /// The operation certainly did not and will not happen (`maybe_applied: false`).
    Failed,
    /// There was no answer, or one with `maybe_applied: true`. The operation may have happened, or may still happen.
    Unknown,
}

/// One operation of one client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Operation {
    /// The client that called the operation. It is only shown in counterexamples; the check does not use it.
    pub client: u64,
    /// The key that the operation reads or writes.
    pub key: Key,
    /// The read, write, removal or compare-and-swap that the client requested.
    pub action: Action,
    /// When the request was sent, in microseconds. Read the clock before sending.
    pub called_us: u64,
    /// When the answer arrived, in microseconds. Read the clock after its arrival. `None` if there was no answer;
    /// operations with [`Outcome::Done`] need a time.
    pub returned_us: Option<u64>,
    /// How the operation ended for its client.
    pub outcome: Outcome,
}

/// Identifies an operation of a [`History`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperationId(usize);

/// Collects operations in the order in which they were called.
#[derive(Debug, Clone, Default)]
pub struct History {
    operations: Vec<Operation>,
}

impl History {
    /// Records the call of an operation. Its outcome is unknown until [`returned`](History::returned) is called.
    pub fn called(&mut self, client: u64, key: Key, action: Action, at_us: u64) -> OperationId {
        let returned_us = None;
        let outcome = Outcome::Unknown;
        self.operations.push(Operation { client, key, action, called_us: at_us, returned_us, outcome });
        OperationId(self.operations.len() - 1)
    }

    /// Records how an operation ended.
    ///
    /// # Panics
    /// If the operation has already ended, or if it ends before it was called.
    pub fn returned(&mut self, id: OperationId, at_us: u64, outcome: Outcome) {
        let operation = &mut self.operations[id.0];
        assert_eq!(operation.returned_us, None, "an operation returns only once: {operation}");
        assert!(at_us >= operation.called_us, "returned at {at_us}, before it was called: {operation}");
        operation.returned_us = Some(at_us);
        operation.outcome = outcome;
    }

    /// Returns all operations so far.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }
}

/// Formats an optional value.
struct DisplayOption(Option<Value>);

impl fmt::Display for DisplayOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(value) => write!(f, "{value}"),
            None => f.write_str("nothing"),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Get => f.write_str("get"),
            Self::Put(value) => write!(f, "put {value}"),
            Self::Delete => f.write_str("delete"),
            Self::Cas { expect, value } => write!(f, "cas {} to {value}", DisplayOption(expect)),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Found(value) => write!(f, "found {}", DisplayOption(value)),
            Self::Changed { index: Some(index), previous } => {
                write!(f, "done at {index}, had {}", DisplayOption(previous))
            }
            Self::Changed { index: None, previous } => write!(f, "done, had {}", DisplayOption(previous)),
            Self::Mismatch { current } => write!(f, "mismatch, has {}", DisplayOption(current)),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done(answer) => write!(f, "{answer}"),
            Self::Failed => f.write_str("failed, not carried out"),
            Self::Unknown => f.write_str("unknown"),
        }
    }
}

/// Formats an operation as one line: `client 3 [120 .. 250] put 7 -> done at 12, had nothing`.
impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {} [{} .. ", self.client, self.called_us)?;
        match self.returned_us {
            Some(returned) => write!(f, "{returned}]")?,
            None => f.write_str("]")?,
        }
        write!(f, " {} -> {}", self.action, self.outcome)
    }
}
