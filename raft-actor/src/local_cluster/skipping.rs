//! Lets the log time and the date of a test's cluster jump.
//!
//! All hosts share one [`SkippedTime`], which they add to their calendars and to their counts of the log time. Their monotonic clocks do not
//! move, so no election and no call times out. Nor may a session end, because its client has seen no time pass. So such a leader grants the
//! longest lifetime, and a long jump is made in steps, between which all sessions are renewed.

use std::time::Duration;

use futures_util::future::join_all;

use crate::clock::{Clock, SkippedTime};
use crate::handle::{DirectRequest, RaftAdmin, WriteError};

/// Less than half of the longest lifetime of a session, which is 49 days.
const STEP_MAX: Duration = Duration::from_secs(20 * 86_400);
/// A thousand years. The date would soon leave what an entry can hold, and the steps would take minutes.
const JUMP_MAX: Duration = Duration::from_secs(1_000 * 365 * 86_400);
/// How long a step waits for a leader, and then for its timers.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long it waits for one leader, which may be cut off without knowing that.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(1);

/// Advances the time of the hosts that share `skipped`. `groups`: the running members of each of their groups.
///
/// # Panics
/// If a group has no leader, or its timers do not come to an end.
pub async fn advance(skipped: &SkippedTime, groups: &[Vec<RaftAdmin>], mut time: Duration) {
    assert!(time <= JUMP_MAX, "a cluster can advance by a thousand years at most");
    // A group without a leader would not count the jump.
    join_all(groups.iter().map(|members| settle(members))).await;
    while !time.is_zero() {
        let step = time.min(STEP_MAX);
        time -= step;
        skipped.add(step);
        join_all(groups.iter().map(|members| settle(members))).await;
    }
}

/// Waits until a group has fired all timers that are due, and renews its sessions.
async fn settle(members: &[RaftAdmin]) {
    let clock = Clock::start();
    let deadline = clock.now().after(TIMEOUT);
    loop {
        for member in members {
            let has_caught_up = member.node.ask(DirectRequest::FollowSkippedTime).await.unwrap_or(false);
            if has_caught_up && renew_sessions(member).await {
                return;
            }
        }
        assert!(
            clock.now() < deadline,
            "the time cannot advance, because a group has had no leader for {TIMEOUT:?}, or its timers are still due"
        );
        clock.sleep(LOOK_EVERY).await;
    }
}

/// Returns whether a majority has the new time. A session with a lifetime of the test's own choice may have ended, as it should.
async fn renew_sessions(leader: &RaftAdmin) -> bool {
    let clients = leader.node.backlog.clients();
    let queue = &leader.node.queue;
    for keep_alive in clients.iter().filter_map(|client| crate::remote::wire::keep_alive(client, 0).ok()) {
        match queue.write_encoded(keep_alive, queue.deadline(ATTEMPT_TIMEOUT)).await {
            // Only a remote client can take the answer, so a success is `Unknown` here. The barrier shows that the leader has stayed.
            Ok(()) | Err(WriteError::Unknown { .. } | WriteError::SessionExpired {}) => {}
            Err(_) => return false,
        }
    }
    leader.with_timeout(ATTEMPT_TIMEOUT).read_barrier().await.is_ok()
}
