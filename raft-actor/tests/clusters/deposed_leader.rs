//! The callers of a leader that was cut off and replaced.

use std::time::Duration;

use raft_actor::internal::test_counter::Counter;
use raft_actor::{LocalCluster, QueueLimits, Settings, WriteError};

/// The new leader's log is shorter. It may take a long time until it reaches the indexes of the lost entries, so the
/// callers must not have to wait for that.
#[tokio::test]
async fn deposed_leader_fails_callers_and_frees_capacity() {
    const CAPACITY: u64 = 64;
    let limits = QueueLimits { requests_max: CAPACITY, ..QueueLimits::default() };
    // The first leader has to stay until it is cut off, also on a busy machine.
    let settings = Settings { election_timeout_ms_min: 3_000, ..Settings::default() };
    let builder = LocalCluster::<Counter>::builder(3).settings(settings).queue_limits(limits);
    let cluster = builder.start(Counter::default).await.expect("starts");
    let leader = cluster.leader().await;
    let id = leader.status().node_id;
    leader.write(1).await.expect("a majority runs");
    cluster.network().isolate(id);
    let patient = leader.with_timeout(Duration::from_secs(3600));
    let lost: Vec<_> = (0..CAPACITY).map(|_| patient.write(1000)).collect();
    let other = cluster.running().find(|node| node.status().node_id != id).expect("two others");
    other.with_timeout(Duration::from_secs(30)).write(1).await.expect("two of three elect a leader");
    cluster.network().rejoin(id);
    for write in lost {
        #[expect(clippy::disallowed_methods, reason = "this test runs in real time")]
        let told = tokio::time::timeout(Duration::from_secs(60), write).await;
        match told.expect("long before the deadline, as soon as the successor's log has come over") {
            Err(error) => assert!(!error.maybe_applied(), "{error}"),
            Ok(sum) => panic!("nobody but the cut off leader had it, and yet the sum is {sum}"),
        }
    }
    let written = leader.with_timeout(Duration::from_secs(30)).write(1).await;
    assert!(!matches!(written, Err(WriteError::Overloaded { .. })), "the room came back");
    assert_eq!(written.expect("it forwards"), 3);
    cluster.shutdown().await;
}
