//! The results of checks.

use std::fmt;

use raft_actor::consensus::NodeId;

/// A property that does not hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The name of the property, which never changes, for example `election_safety`.
    pub invariant: &'static str,
    /// The server that violates it, if it is a single one.
    pub node: Option<NodeId>,
    /// A description with the values that were found.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.what)
    }
}

impl std::error::Error for Violation {}

/// The result of a check.
pub type Verdict = Result<(), Violation>;

/// Returns a violation with this invariant, node and message, unless the condition holds.
macro_rules! ensure {
    ($invariant:literal, $node:expr, $holds:expr, $($what:tt)+) => {
        if !$holds {
            let node: Option<raft_actor::consensus::NodeId> = $node.into();
            return Err($crate::checker::Violation { invariant: $invariant, node, what: format!($($what)+) });
        }
    };
}
pub(super) use ensure;
