//! Waits for the switch to the edited program, if that runs one build at a time.
//!
//! All nodes begin as standbys after an edit. They switch by themselves, because `dev` accepts any replay. But an edit that cannot
//! load the state, or that would drop values, stalls the switch.

use std::sync::Arc;
use std::time::Duration;

use raft_actor::Status;
use tokio::time::{Instant, sleep};

use super::one_state::{is_standby, members_of};
use crate::node_slot::NodeSlot;

/// Time between two looks at the nodes.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// How long a switch may wait for the same reason before it counts as stalled.
const STALLED_AFTER: Duration = Duration::from_secs(2);

/// Waits until no node is a standby, or until the switch has stalled.
pub(super) async fn wait(slots: &[Arc<NodeSlot>]) {
    let mut last_reason = None;
    let mut since = Instant::now();
    loop {
        let statuses = Vec::from_iter(members_of(slots).iter().map(|member| member.status()));
        let reason = statuses.iter().find_map(|status| waits_for(status)).map(str::to_owned);
        if reason != last_reason {
            last_reason = reason;
            since = Instant::now();
        }
        let is_stalled = last_reason.is_some() && since.elapsed() >= STALLED_AFTER;
        if is_stalled || !statuses.iter().any(|status| is_standby(status)) {
            return;
        }
        sleep(LOOK_EVERY).await;
    }
}

/// Returns what the switch waits for, if this member is a standby.
pub(super) fn waits_for(status: &Status) -> Option<&str> {
    status.builds.as_ref().filter(|builds| builds.is_standby)?.waits_for.as_deref()
}
