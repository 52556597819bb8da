//! A group whose program was lenient in an earlier release only pages until its members have agreed.

use std::sync::atomic::Ordering;

use raft_actor::RaftClient;
use raft_actor::handle::FaultCause;
use raft_test_support::wait::{eventually_async, wait_until};

use crate::divergence::{let_lead, start_with_flaws};
use crate::support::{Data, PATIENCE, Till, pay_ten, refusal, sums};

const FIELD: &[u8] = b"is_strict";

fn record_of(data: &Data, node: u64) -> std::path::PathBuf {
    data.of_node(node).join("snapshots/1/written-state-record.tmp")
}

fn place_of_field(record: &[u8]) -> Option<usize> {
    record.windows(FIELD.len()).position(|word| word == FIELD)
}

/// Returns a stopped group with a sum of 1 000. Its records lack the field that releases with a lenient mode did not write.
async fn lenient_group() -> Data {
    let data = Data::new();
    let cluster = data.start::<Till<0>>().await;
    pay_ten(&cluster).await;
    cluster.assert_same_state().await;
    cluster.shutdown().await;
    for node in 1..=3 {
        let mut record = std::fs::read(record_of(&data, node)).expect("it exists");
        let at = place_of_field(&record).expect("a new group is strict");
        record[at] = b'_';
        record.truncate(record.len() - 4);
        record.extend(crc32fast::hash(&record).to_le_bytes());
        std::fs::write(record_of(&data, node), record).expect("the directory exists");
    }
    data
}

#[actix_rt::test]
async fn member_that_differs_serves_until_all_have_agreed_once() {
    let data = lenient_group().await;
    let (cluster, flaws) = start_with_flaws(data.builder().check_state_every(Default::default()), [0; 3]).await;
    let admin = cluster.node(2).admin().with_timeout(PATIENCE);
    let_lead(&cluster, 2).await;
    sums(&cluster).await;
    flaws[0].store(1, Ordering::Relaxed);
    cluster.node(2).with_timeout(PATIENCE).apply_once(100).await.expect("served");
    let finds_difference = async || admin.check_state().await.ok().filter(|check| check.diverged.len() == 1);
    eventually_async("a check finds the difference", finds_difference).await;
    wait_until(|| cluster.running().all(|raft| !raft.status().diverged.is_empty())).await;
    assert_eq!(sums(&cluster).await, [(1_101, true), (1_100, true), (1_100, true)]);

    admin.repair(2, Default::default()).await.expect("repaired");
    let is_stored = |node| place_of_field(&std::fs::read(record_of(&data, node)).expect("it exists")).is_some();
    eventually_async("all members store that they have agreed", async || {
        drop(admin.check_state().await);
        (1..=3).all(is_stored).then_some(())
    })
    .await;

    // A load has replaced the flaw of node 1, so only the state of the source can go wrong again.
    let_lead(&cluster, 3).await;
    flaws[1].store(1, Ordering::Relaxed);
    cluster.node(3).with_timeout(PATIENCE).apply_once(100).await.expect("served");
    drop(cluster.node(3).admin().with_timeout(PATIENCE).check_state().await);
    refusal(cluster.node(2), FaultCause::Diverged).await;
}

#[actix_rt::test]
async fn replay_that_differs_after_a_crash_halts_no_member() {
    let stopped = lenient_group().await;
    let (cluster, flaws) = start_with_flaws(stopped.builder().check_state_every(Default::default()), [0; 3]).await;
    sums(&cluster).await;
    flaws[0].store(1, Ordering::Relaxed);
    cluster.node(2).with_timeout(PATIENCE).apply_once(100).await.expect("served");
    sums(&cluster).await;
    let crashed = stopped.crash(cluster).await;

    // The replay of the first payments now differs from the state that all members have recorded.
    let (cluster, _) = start_with_flaws(crashed.builder(), [1, 2, 3]).await;
    assert_eq!(sums(&cluster).await, [(1_111, true), (1_122, true), (1_133, true)]);
}
