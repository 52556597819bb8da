//! The values that describe a Raft group: ids, positions in the log, members and settings.

#[doc(inline)]
pub use raft_actor_core::{
    AbsenceReason, DesiredMembership, ELECTION_PRIORITY_MAX, GroupId, InvalidMembership, LEASE_DRIFT_PERCENT_MAX,
    LeaseReadSettings, LeaseReadsChange, LogIndex, LogPosition, NodeId, QuorumShortfall, Role, Settings, Term,
};
