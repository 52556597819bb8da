//! Lets leaders send heartbeats less often while their thread is behind with many groups.
//!
//! Entries count as heartbeats. But once a group waits for its turn longer than a heartbeat interval, it also sends real
//! ones. They cost as much as its writes, so all groups wait even longer, and the throughput of the thread falls by half.
//!
//! The core has a single deadline, so the leader's check of its quorum and the end of a transfer are late, too. A late
//! deadline is always safe, because a pause of the thread has the same effect. In particular, a lease ends by the time,
//! and not at a deadline.

use std::time::Duration;

use raft_actor_core::{Raft, Role, Time};

/// Minimum number of heartbeats within a minimum election timeout. One of them may be lost, and the next one late.
const HEARTBEATS_MIN: u64 = 3;

/// Returns when the core has to be told that its deadline has passed. Whether that is late is decided only at the core's
/// deadline, and again after each heartbeat interval, because the node may have caught up by then.
pub(crate) fn next_deadline(raft: &Raft, now: Time, is_behind: bool) -> Time {
    let deadline = raft.next_deadline();
    let settings = raft.settings();
    if now < deadline || !is_behind || raft.role() != Role::Leader {
        return deadline;
    }
    let delay_ms = (settings.election_timeout_ms_min / HEARTBEATS_MIN).saturating_sub(settings.heartbeat_ms);
    deadline.after(Duration::from_millis(delay_ms)).min(now.after(Duration::from_millis(settings.heartbeat_ms)))
}
