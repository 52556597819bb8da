//! Tests that the checker accepts correct behaviour and refuses violations.

use raft_actor::consensus::{LogIndex, LogPosition, NodeId, Term};

mod destroyed_groups;
mod durable_before_send;
mod leadership;
mod leases;
mod log_repair;
mod majority_loss_recovery;
mod model_cluster;
mod no_false_alarms;
mod rare_situations;
mod safety_properties;
mod sessions;
mod snapshots;
mod step_invariants;

/// Returns the id of server `n`.
fn node(n: u64) -> NodeId {
    NodeId::from(n)
}

/// Returns the log position with this index and term. Traces show it in the same order: `index@term`.
pub(super) fn at(index: u64, term: u64) -> LogPosition {
    LogPosition::new(Term::new(term), LogIndex::new(index))
}

/// Asserts that the verdict reports a violation of this invariant.
#[track_caller]
fn assert_violation(verdict: super::Verdict, invariant: &str) {
    let violation = verdict.expect_err("this breaks a rule");
    assert_eq!(violation.invariant, invariant, "{violation}");
}
