//! Tests when a lease read may be answered from a view.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft_actor_core::{LogIndex, Time};

use super::SharedLease;
use crate::clock::Clock;
use crate::state_machine::tests::ManualClock;

/// Returns a lease until 800 ms under which entry 5 is committed, and a clock.
fn lease() -> (SharedLease, Arc<ManualClock>, Clock) {
    let lease = SharedLease::default();
    let hands = Arc::<ManualClock>::default();
    let clock = Clock::of(Arc::clone(&hands) as _);
    lease.commit(LogIndex::new(5));
    lease.extend(Time::from_millis(800));
    (lease, hands, clock)
}

#[test]
fn view_answers_lease_reads_until_the_lease_ends() {
    let (lease, hands, clock) = lease();
    let allows_read = |lease: &SharedLease| lease.allows_read(LogIndex::new(5), &clock);
    hands.now_us.store(799_000, Ordering::Relaxed);
    assert!(allows_read(&lease));
    hands.now_us.store(800_000, Ordering::Relaxed);
    assert!(!allows_read(&lease));
    lease.extend(Time::from_millis(900));
    assert!(allows_read(&lease));
    lease.end();
    assert!(!allows_read(&lease), "the leader has begun a transfer, or no longer leads");
}

/// A follower may have answered a read of an entry as soon as that is committed. So an older view is stale, even at the
/// leader.
#[test]
fn view_behind_commit_answers_no_lease_read() {
    let (lease, _, clock) = lease();
    assert!(!lease.allows_read(LogIndex::new(4), &clock));
    assert!(lease.allows_read(LogIndex::new(6), &clock), "other entries may have been committed since");
    lease.commit(LogIndex::new(7));
    assert!(!lease.allows_read(LogIndex::new(6), &clock));
}

#[test]
fn lease_from_before_a_suspension_does_not_count() {
    let (lease, hands, clock) = lease();
    hands.suspended_ms.store(3_600_000, Ordering::Relaxed);
    assert!(!lease.allows_read(LogIndex::new(5), &clock));
    lease.extend(Time::from_millis(3_600_900));
    assert!(lease.allows_read(LogIndex::new(5), &clock), "a later lease does");
}
