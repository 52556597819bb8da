//! Decides which members are useful as a leader. These are pure functions.
//!
//! A member's state machine may be unable to apply a committed entry: its program is too old to know the command, or so
//! new that it can no longer read it. Such a member is still a good follower. It stores and acknowledges entries and
//! votes, so the cluster keeps its majority. But a leader answers a write once its own state machine has applied it, so
//! this member would answer none. Therefore:
//!
//! - It does not campaign. It refuses [`TimeoutNow`](crate::TimeoutNow), so that the leader chooses another voter
//!   (`role/leader/leadership_transfer`).
//! - If it leads, it appends nothing more and hands over its leadership. If no voter takes over, it steps down
//!   (`role/leader/leadership_transfer`).
//!
//! **One exception.** The latest entries may be only on members that cannot apply the log. These members must refuse
//! their votes to a voter that lacks the entries (§5.4.1), even if it could apply them. If they did not campaign
//! either, the group would never have a leader. So a member that received a pre-vote request from a voter with an
//! outdated log does campaign. As the leader it accepts no commands, brings that voter up to date and hands over to it.
//!
//! That voter may be unable to campaign: its log is damaged, or it lacks the configuration that promotes it. So damaged
//! members and learners also send a pre-vote request when they hear no leader, one that no voter grants
//! (`role/candidate.rs:signal_need_for_leader`).
//!
//! A member whose state machine is only *far behind* would answer no write for a long time. It refuses TimeoutNow as well,
//! but it does campaign once the others have had their turn, because it may be the only one that can be elected.

use std::time::Duration;

use crate::Settings;

/// Returns how long after the last message of a leader even a member with the lowest priority has campaigned.
pub(crate) fn turn_of_others(settings: &Settings) -> Duration {
    let lowest = Settings { election_priority: 0, ..settings.clone() };
    lowest.election_timeout_max().saturating_add(lowest.election_delay())
}

/// Returns whether a member may campaign. `waited` is the time since the last pre-vote request from a voter with an
/// outdated log, if there was one. `election_timeout` is the longest possible election timeout. A voter that still
/// needs a leader asks again within that time, or a little later if its priority is low. If it has not asked for twice
/// that time, it no longer needs this member.
pub(crate) fn may_lead(can_apply: bool, waited: Option<Duration>, election_timeout: Duration) -> bool {
    can_apply || waited.is_some_and(|waited| waited <= election_timeout * 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member that cannot apply the log leads only to help a voter that lacks entries.
    #[test]
    fn member_unable_to_apply_leads_only_to_replicate() {
        let timeout = Duration::from_millis(200);
        assert!(may_lead(true, None, timeout));
        assert!(!may_lead(false, None, timeout));
        assert!(may_lead(false, Some(timeout), timeout));
        let leads = may_lead(false, Some(timeout * 3), timeout);
        assert!(!leads, "that voter has been repaired by another leader, or is gone");
    }
}
