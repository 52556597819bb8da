//! New clusters whose first members are interrupted or misconfigured.

use std::path::Path;
use std::time::Duration;

use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{RaftHandle, Settings, StartError};

use crate::support::{host_on_disk, local_peers};

async fn start(
    network: &LocalNetwork,
    place: &Path,
    node: u64,
    peers: std::ops::RangeInclusive<u64>,
) -> Result<RaftHandle<Counter>, StartError> {
    let settings = Settings { election_timeout_ms_min: 100, heartbeat_ms: 20, ..Settings::default() };
    let builder = host_on_disk(network, place, node).log_segment_bytes(64 << 10).settings(settings);
    builder.peers(local_peers(peers)).found_if_empty().start(Counter::default()).await
}

/// A founder may vote once all others have confirmed that they know its data directory. The confirmations from before a
/// restart are not on its disk, so the others have to confirm it again.
#[tokio::test]
async fn founder_restarted_before_confirmation_gets_vote() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let start = |node| start(&network, place.path(), node, 1..=3);
    let first = start(1).await.expect("starts");
    let second = start(2).await.expect("starts");
    first.shutdown().await;
    let first = start(1).await.expect("starts again");
    let third = start(3).await.expect("starts");
    // Stop the third host. The other two can then only commit an entry if the first one has its vote.
    third.shutdown().await;
    let written = first.with_timeout(Duration::from_secs(30)).write(1).await;
    assert_eq!(written.expect("two of three have a vote"), 1);
    first.shutdown().await;
    second.shutdown().await;
}

/// With other peers, the first entry of this host's log would differ from that of the other founders.
#[tokio::test]
async fn unconfirmed_founder_refuses_changed_peers() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let host = start(&network, place.path(), 1, 1..=3).await.expect("starts");
    host.shutdown().await;
    let error = start(&network, place.path(), 1, 1..=2).await.expect_err("it was told of three");
    assert!(matches!(error, StartError::OtherFounders { .. }), "{error}");
    let host = start(&network, place.path(), 1, 1..=3).await.expect("starts with the same list");
    host.shutdown().await;
}
