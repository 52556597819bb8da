//! Formats the results: as a table for readers and documents, and as JSON for programs.

use std::fmt;
use std::time::Duration;

use serde_json::{Value, json};

use super::mutation_list::Mutation;
use super::seed_search::Outcome;

/// Maximum length of a violation's description in the table.
const SHOWN_CHARS: usize = 160;

/// The result of one mutation.
#[derive(Debug)]
pub struct MutationResult {
    /// The mutation that was tested.
    pub mutation: Mutation,
    /// Whether the simulation has detected the mutation.
    pub outcome: Outcome,
    /// How long the test of the mutation took, including the build.
    pub took: Duration,
}

/// The header of the Markdown table of results.
pub(super) const HEAD: &str = "| mutation | caught by | seeds | seconds |\n|---|---|---|---|";

impl fmt::Display for MutationResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.mutation.name;
        let seconds = self.took.as_secs();
        match &self.outcome {
            Outcome::Caught { by, what: _, seeds } => write!(f, "| `{name}` | `{by}` | {seeds} | {seconds} |"),
            Outcome::Survived { seeds } => write!(f, "| `{name}` | **nothing** | over {seeds} | {seconds} |"),
            Outcome::Failed { .. } => write!(f, "| `{name}` | **an error** | | {seconds} |"),
        }
    }
}

impl MutationResult {
    /// Returns whether a check has found the mutation.
    pub fn is_caught(&self) -> bool {
        matches!(self.outcome, Outcome::Caught { .. })
    }

    /// Returns the description of the result in one line.
    pub(super) fn detail(&self) -> String {
        match &self.outcome {
            Outcome::Caught { what, .. } => what.replace('\n', " ").chars().take(SHOWN_CHARS).collect(),
            Outcome::Survived { .. } => format!("nothing found that: {}", self.mutation.breaks),
            Outcome::Failed { reason } => reason.clone(),
        }
    }

    /// Returns the result as JSON.
    pub(super) fn to_json(&self) -> Value {
        let Self { mutation, outcome, took } = self;
        let name = &mutation.name;
        let breaks = &mutation.breaks;
        let seconds = took.as_secs_f64();
        match outcome {
            Outcome::Caught { by, what, seeds } => json!({
                "mutation": name, "breaks": breaks, "outcome": "caught", "by": by, "what": what, "seeds": seeds,
                "seconds": seconds,
            }),
            Outcome::Survived { seeds } => json!({
                "mutation": name, "breaks": breaks, "outcome": "survived", "seeds": seeds, "seconds": seconds,
            }),
            Outcome::Failed { reason } => json!({
                "mutation": name, "breaks": breaks, "outcome": "failed", "reason": reason, "seconds": seconds,
            }),
        }
    }
}
