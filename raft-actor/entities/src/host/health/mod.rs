//! Judges the cluster as a whole.
//!
//! | file | what it does |
//! |---|---|
//! | `own` | watches this host's members, because ages and rates need a memory, and makes its report |
//! | `survey` | asks all hosts for their reports |
//! | `judge`, `view` | compare the reports with the directory's plan. All commands, metrics and pages read the result |
//! | `large_packets` | notices that only the small packets of this host arrive |
//! | `readiness` | decides whether clients should use this host |
//!
//! Nothing here is replicated, and no decision about safety depends on it. Any host can ask, and needs no leader for that.

mod judge;
pub(crate) mod large_packets;
pub(crate) mod own;
pub(crate) mod readiness;
pub(crate) mod survey;
#[cfg(test)]
mod tests;
pub(crate) mod view;
