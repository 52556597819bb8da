//! Finds the groups of a host that an operator has to look at.

use std::time::Duration;

use raft_actor_core::DiskSpace;

use super::{RaftAdmin, Status};

/// The conditions of the alerts in `docs/deploy/alerts.yml` that concern one group, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum GroupProblem {
    Stopped,
    Diverged,
    CannotApply,
    NoLeader,
    LogDamaged,
    DiskFull,
    MemberMissing,
    Slow,
    NoSnapshots,
    /// This host waits to be added to the group, or was removed from it.
    NotMember,
}

impl GroupProblem {
    pub(super) const ALL: [Self; 10] = {
        use GroupProblem::*;
        [Stopped, Diverged, CannotApply, NoLeader, LogDamaged, DiskFull, MemberMissing, Slow, NoSnapshots, NotMember]
    };

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Stopped => "stopped",
            Self::Diverged => "diverged",
            Self::CannotApply => "cannot_apply",
            Self::NoLeader => "no_leader",
            Self::LogDamaged => "log_damaged",
            Self::DiskFull => "disk_full",
            Self::MemberMissing => "member_missing",
            Self::Slow => "slow",
            Self::NoSnapshots => "no_snapshots",
            Self::NotMember => "not_member",
        }
    }

    fn holds(self, status: &Status, has_stopped: bool) -> bool {
        let mut peers = status.peers.values();
        match self {
            Self::Stopped => has_stopped,
            Self::Diverged => !status.diverged.is_empty(),
            Self::CannotApply => status.cannot_apply.is_some(),
            Self::NoLeader => status.leader_id.is_none() && !Self::NotMember.holds(status, has_stopped),
            Self::LogDamaged => status.damaged,
            Self::DiskFull => status.disk_room != DiskSpace::Enough,
            Self::MemberMissing => {
                let is_silent =
                    |peer: &super::PeerStatus| peer.last_contact.is_none_or(|ago| ago >= Duration::from_secs(10));
                let lacks_vote = status.lacks_own_vote() || (!status.peers.is_empty() && !status.uncounted.is_empty());
                lacks_vote || (!status.rests && peers.any(is_silent))
            }
            Self::Slow => {
                let lag = |index: raft_actor_core::LogIndex| status.commit_index.get().saturating_sub(index.get());
                !status.slow.is_empty()
                    || (lag(status.last_applied) > 10_000 && !status.is_standby())
                    || peers.any(|peer| lag(peer.match_index) > 100_000)
            }
            Self::NoSnapshots => {
                let is_long = status.last_applied.get().saturating_sub(status.snapshot_index.get()) > 500_000;
                let has_failed = status.snapshot_failure.is_some() && !Self::NotMember.holds(status, has_stopped);
                (is_long && !status.snapshot_postponed) || has_failed
            }
            Self::NotMember => status.was_removed || (status.voters.is_empty() && status.awaited_founders.is_empty()),
        }
    }
}

impl RaftAdmin {
    /// Returns the worst problem of this group, as far as this member knows.
    pub(crate) fn problem(&self) -> Option<GroupProblem> {
        let status = self.status();
        let has_stopped = self.node.stopped.borrow().is_some();
        GroupProblem::ALL.into_iter().find(|problem| problem.holds(&status, has_stopped))
    }
}
