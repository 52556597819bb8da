//! What the tasks of a host have seen of its health. They share it through the router.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use raft_actor::consensus::Time;
use raft_actor::{GroupId, LogIndex, NodeId, RaftAdmin, StopReason};

use super::ages::MessageAges;
use crate::protocol::{NotReady, Share};

/// For how many election timeouts a host remembers who has asked it.
const ASKERS_KEPT_FOR: u32 = 30;

#[derive(Default)]
pub(crate) struct OwnHealth(Mutex<Observations>);

#[derive(Default)]
pub(crate) struct Observations {
    pub(crate) members: BTreeMap<GroupId, MemberHistory>,
    /// Why a member has failed, and which entry it has to apply to be over that.
    pub(crate) failures: BTreeMap<GroupId, (String, LogIndex)>,
    pub(crate) moving_since: BTreeMap<u32, Time>,
    pub(crate) draining_since: BTreeMap<NodeId, Time>,
    pub(crate) share: Share,
    /// Whether this host's copy of the directory is newer than its start.
    pub(crate) is_current: bool,
    pub(crate) started_at: Time,
    pub(crate) disk_hangs: bool,
    /// Whether a report was made, or a short check has timed out, since the last regular check of the disk.
    pub(crate) is_disk_of_interest: bool,
    /// The hosts that have asked for a report, with the revision of their directory, and when.
    pub(crate) askers: BTreeMap<NodeId, (u64, Time)>,
    /// When each host has last said that its large packets are dropped.
    pub(crate) large_packets_dropped_at: BTreeMap<NodeId, Time>,
    /// Whether that is true of this host, and not of all others.
    pub(crate) is_behind_wrong_mtu: bool,
    /// The last verdict on this host's readiness.
    pub(crate) verdict: Option<Result<(), NotReady>>,
    /// What the directory's leader has last said of absent hosts, and when.
    pub(crate) absences: Option<(BTreeMap<NodeId, Duration>, Time)>,
}

#[derive(Default)]
pub(crate) struct MemberHistory {
    pub(crate) applied: LogIndex,
    /// The applied index of which `ages` and `calls` know.
    pub(crate) read_through: LogIndex,
    pub(crate) stuck_since: Option<Time>,
    /// The commit index at the last look but one, and at the last.
    pub(crate) committed: [LogIndex; 2],
    pub(crate) calls: VecDeque<(u64, Time)>,
    pub(crate) ages: MessageAges,
}

impl MemberHistory {
    pub(crate) fn calls_per_second(&self) -> Option<u64> {
        let &(first, from) = self.calls.front()?;
        let &(last, to) = self.calls.back()?;
        (last.saturating_sub(first) * 1_000).checked_div(to.since(from).as_millis() as u64)
    }
}

impl OwnHealth {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Observations> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record_failure(&self, group: GroupId, reason: &dyn std::fmt::Display, at: LogIndex) {
        self.lock().failures.insert(group, (format!("{:.500}", reason.to_string()), at));
    }

    /// Records why a member has stopped, unless it runs or was shut down. Returns whether it has failed.
    pub(crate) fn notice_failure(&self, member: &RaftAdmin) -> bool {
        let Some(reason) = member.stopped().now_or_never().filter(|reason| !matches!(reason, StopReason::ShutDown))
        else {
            return false;
        };
        let at =
            if let StopReason::ApplyPanicked { index, .. } = reason { index } else { member.status().commit_index };
        self.record_failure(member.group(), &reason, at);
        true
    }

    pub(crate) fn forget(&self, group: GroupId) {
        let mut own = self.lock();
        own.members.remove(&group);
        own.failures.remove(&group);
    }

    /// Returns the hosts that have lately asked for a report, and the revisions of their directories.
    pub(crate) fn askers(&self, now: Time, election_timeout: Duration) -> Vec<(NodeId, u64)> {
        let askers = &mut self.lock().askers;
        askers.retain(|_, (_, at)| now.since(*at) < election_timeout * ASKERS_KEPT_FOR);
        askers.iter().map(|(host, (revision, _))| (*host, *revision)).collect()
    }

    pub(crate) fn has_failures(&self) -> bool {
        !self.lock().failures.is_empty()
    }
}
