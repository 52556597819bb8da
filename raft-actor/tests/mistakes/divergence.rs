//! A member whose state differs does no harm, and can be repaired.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt;
use raft_actor::handle::{FaultCause, RepairError, RepairOptions, Repaired};
use raft_actor::transport::LocalNetwork;
use raft_actor::{
    DesiredMembership, LocalCluster, LocalClusterBuilder, NodeId, RaftClient, RaftHost, ReadError, Role, StateMachine,
};
use raft_test_support::wait::eventually_async;

use crate::support::{Data, PATIENCE, Till, pay_ten, refusal, sums};

type Cluster = LocalCluster<Till<0>>;

/// Returns what each node adds to a payment by mistake, until it restarts.
pub(crate) async fn start_with_flaws(
    builder: LocalClusterBuilder,
    amounts: [u64; 3],
) -> (Cluster, [Arc<AtomicU64>; 3]) {
    let flaws = amounts.map(|amount| Arc::new(AtomicU64::new(amount)));
    let unused = Mutex::new(flaws.clone().into_iter());
    let machine = move || Till::with_flaw(unused.lock().unwrap().next().unwrap_or_default());
    (builder.start(machine).await.expect("starts"), flaws)
}

pub(crate) async fn let_lead<S: StateMachine>(cluster: &LocalCluster<S>, id: u64) {
    let raft = cluster.node(id).with_timeout(PATIENCE);
    let leads = async || {
        drop(raft.transfer_leadership(Some(NodeId::new(id))).await);
        (raft.status().role == Role::Leader).then_some(())
    };
    eventually_async("the node leads", leads).await;
}

/// Pays ten times in a cluster that node 2 leads, and whose nodes add these amounts to each payment. They make no further mistake, also after a restart.
async fn diverged(builder: LocalClusterBuilder, amounts: [u64; 3]) -> Cluster {
    let (cluster, flaws) = start_with_flaws(builder, amounts).await;
    let_lead(&cluster, 2).await;
    pay_ten(&cluster).await;
    for (raft, amount) in cluster.running().zip(amounts) {
        let has_applied = async || {
            let has_sum = raft.read_local(()).await.is_ok_and(|(sum, _)| sum == 1_000 + 10 * amount);
            (has_sum || raft.status().cannot_apply.is_some()).then_some(())
        };
        eventually_async("each node applies the payments", has_applied).await;
    }
    flaws.iter().for_each(|flaw| flaw.store(0, Ordering::Relaxed));
    cluster
}

async fn repair(cluster: &Cluster, asked: u64, from: u64, force: bool) -> Result<Repaired, RepairError> {
    cluster.node(asked).admin().with_timeout(PATIENCE).repair(from, RepairOptions::default().force(force)).await
}

async fn only_sums(cluster: &Cluster) -> Vec<u64> {
    for raft in cluster.running() {
        eventually_async("each node serves", async || raft.status().cannot_apply.is_none().then_some(())).await;
    }
    sums(cluster).await.into_iter().map(|(sum, _)| sum).collect()
}

#[actix_rt::test]
async fn member_in_the_minority_serves_nothing_but_votes_and_stores() {
    let data = Data::new();
    let mut cluster = diverged(data.builder(), [1, 0, 0]).await;
    let reason = refusal(cluster.node(1), FaultCause::Diverged).await.reason;
    assert!(reason.contains("raftctl repair --from 2"), "{reason}");
    // With a snapshot, the wrong state survives the restart.
    cluster.node(1).with_timeout(PATIENCE).snapshot().await.expect("its log must not grow for ever");
    cluster.restart(1).await.expect("starts");

    let one = cluster.node(1).with_timeout(PATIENCE);
    assert!(matches!(one.read_local(()).await, Err(ReadError::CannotApply { .. })));
    assert!(matches!(one.read(()).await, Err(ReadError::CannotApply { .. })));
    assert!(one.admin().backup().await.is_err() && one.admin().backup_local().await.is_err());
    assert!(one.admin().stream_backup_local().await.is_err());
    let two = cluster.node(2).with_timeout(PATIENCE);
    assert_eq!(two.apply_once(1).await.expect("served"), 1_001);
    assert!(two.transfer_leadership(Some(NodeId::new(1))).await.is_err());
    cluster.stop(3).await;
    assert_eq!(two.apply_once(1).await.expect("nodes 1 and 2 are a majority"), 1_002);
}

#[actix_rt::test]
async fn member_serves_again_when_a_check_agrees() {
    let data = Data::new();
    let mut cluster = diverged(data.builder(), [1, 0, 0]).await;
    refusal(cluster.node(1), FaultCause::Diverged).await;
    cluster.restart(1).await.expect("starts");
    assert_eq!(only_sums(&cluster).await, [1_000; 3], "the replay makes no mistake");
}

#[actix_rt::test]
async fn repair_gives_all_members_one_state_and_keeps_the_old_ones_from_a_purge() {
    let data = Data::new();
    let mut cluster = diverged(data.builder(), [1, 0, 0]).await;
    refusal(cluster.node(1), FaultCause::Diverged).await;
    let refused = repair(&cluster, 2, 1, false).await;
    assert!(matches!(refused, Err(RepairError::NeedsForce { .. })), "{refused:?}");
    assert!(matches!(repair(&cluster, 2, 9, true).await, Err(RepairError::Refused { .. })));

    let repaired = repair(&cluster, 1, 3, false).await.expect("repaired");
    assert_eq!(repaired.repaired, [1, 2].map(NodeId::new).into());
    assert_eq!(only_sums(&cluster).await, [1_000; 3]);
    for node in 1..=3 {
        cluster.restart(node).await.expect("starts");
    }
    assert_eq!(only_sums(&cluster).await, [1_000; 3]);

    let old_state = &repaired.old_states[&NodeId::new(1)];
    assert!(old_state.starts_with(data.of_node(1).to_str().unwrap()));
    assert!(raft_actor::backup::BackupFile::open(old_state).expect("a backup").info().may_be_old);
    let overlooked = cluster.node(1).admin().purge(Duration::from_secs(5)).await.expect_err("the files have old data");
    assert!(overlooked.to_string().contains(old_state), "{overlooked}");
    repaired.old_states.values().for_each(|file| std::fs::remove_file(file).expect("it exists"));
    cluster.node(1).admin().purge(PATIENCE).await.expect("purged");
}

#[actix_rt::test]
async fn record_that_cannot_be_read_fails_the_start() {
    let data = Data::new();
    let mut cluster = diverged(data.builder(), [1, 0, 0]).await;
    refusal(cluster.node(1), FaultCause::Diverged).await;
    cluster.stop(1).await;
    let record = data.of_node(1).join("snapshots/1/written-state-record.tmp");
    std::fs::remove_file(&record).expect("it exists");
    std::fs::create_dir(&record).expect("the name is free");
    let error = cluster.restart(1).await.expect_err("the node cannot know that it has diverged").to_string();
    assert!(error.contains(&format!("cannot read {}", record.display())), "{error}");
}

#[actix_rt::test]
async fn unfinished_record_holds_up_no_purge() {
    let data = Data::new();
    let (cluster, _) = start_with_flaws(data.builder().check_state_every(Duration::ZERO), [0; 3]).await;
    pay_ten(&cluster).await;
    let unfinished = data.of_node(1).join("snapshots/1/written-state-record.tmp.tmp");
    std::fs::write(unfinished, "a write that has failed").expect("the directory exists");
    cluster.node(1).admin().purge(PATIENCE).await.expect("purged");
}

#[actix_rt::test]
async fn forced_repair_replaces_the_majority_and_its_sessions() {
    let data = Data::new();
    let cluster = diverged(data.builder(), [1, 0, 0]).await;
    refusal(cluster.node(1), FaultCause::Diverged).await;
    let pay = async || cluster.node(2).with_timeout(PATIENCE).once(Some("bill 7")).apply_once(5).await.expect("served");
    assert_eq!(pay().await, 1_005);
    repair(&cluster, 2, 1, true).await.expect("repaired");
    assert_eq!(only_sums(&cluster).await, [1_015; 3]);
    assert_eq!(pay().await, 1_015, "node 1 has remembered this response");
}

#[actix_rt::test]
async fn member_that_was_absent_gets_the_repair_when_it_returns() {
    let data = Data::new();
    let mut cluster = diverged(data.builder(), [1, 2, 3]).await;
    cluster.stop(3).await;
    cluster.node(2).with_timeout(PATIENCE).read(()).await.expect("served");
    assert!(matches!(repair(&cluster, 1, 2, false).await, Err(RepairError::NeedsForce { .. })));
    let incomplete = repair(&cluster, 1, 2, true).await.expect_err("node 3 lacks the state");
    assert!(incomplete.to_string().contains("node 3 does not answer"), "{incomplete}");
    cluster.restart(3).await.expect("starts");
    let has_it = async || cluster.node(3).read(()).await.ok().map(|(sum, _)| sum);
    assert_eq!(eventually_async("node 3 serves", has_it).await, 1_020);
}

#[actix_rt::test]
async fn stopped_member_needs_force_while_a_voter_is_absent() {
    let data = Data::new();
    let mut cluster = diverged(data.builder(), [1, 0, 0]).await;
    refusal(cluster.node(1), FaultCause::Diverged).await;
    cluster.stop(3).await;
    let refused = repair(&cluster, 2, 1, false).await.expect_err("it needs force").to_string();
    assert!(refused.contains("a check has stopped node 1"), "{refused}");
}

/// Node 1 has diverged, and leads. It has the last payment only in its snapshot. Node 2 lacks that payment, and node 3 is down.
async fn with_stranded_follower(data: &Data) -> Cluster {
    let no_tail = raft_actor::Settings { log_tail_entries: 0, log_tail_bytes_max: 0, ..Default::default() };
    let mut cluster = diverged(data.builder().settings(no_tail), [1, 0, 0]).await;
    refusal(cluster.node(1), FaultCause::Diverged).await;
    cluster.stop(2).await;
    assert_eq!(cluster.node(3).with_timeout(PATIENCE).apply_once(5).await.expect("served"), 1_005);
    let paid_at = cluster.node(3).status().last_log_index;
    let is_compacted = async || {
        drop(cluster.node(1).with_timeout(PATIENCE).snapshot().await);
        (cluster.node(1).status().first_log_index > paid_at).then_some(())
    };
    eventually_async("node 1 compacts its log", is_compacted).await;
    cluster.stop(3).await;
    cluster.restart(2).await.expect("starts");

    let admin = cluster.node(2).admin().with_timeout(Duration::from_secs(3));
    let is_explained = async || match admin.repair(2, RepairOptions::default()).await {
        Err(RepairError::Refused { reason, .. }) if reason.contains("lacks committed entries") => Some(reason),
        Ok(_) | Err(_) => None,
    };
    let reason = eventually_async("the repair says why it cannot begin", is_explained).await;
    assert!(reason.starts_with("node 2 lacks") && reason.contains("That leader, node 1, has diverged"), "{reason}");
    cluster
}

#[actix_rt::test]
async fn stranded_follower_catches_up_when_a_right_member_returns() {
    let data = Data::new();
    let mut cluster = with_stranded_follower(&data).await;
    cluster.restart(3).await.expect("starts");
    let has_payment = async || cluster.node(2).read(()).await.ok().map(|(sum, _)| sum);
    assert_eq!(eventually_async("node 2 serves", has_payment).await, 1_005);
    repair(&cluster, 2, 2, true).await.expect("repaired");
    assert_eq!(only_sums(&cluster).await, [1_005; 3]);
}

#[actix_rt::test]
async fn diverged_leader_passes_its_snapshot_on_only_in_a_forced_repair() {
    let data = Data::new();
    let cluster = with_stranded_follower(&data).await;
    assert!(matches!(repair(&cluster, 2, 1, false).await, Err(RepairError::NeedsForce { .. })));
    assert!(cluster.node(2).status().last_log_index < cluster.node(1).status().snapshot_index);
    let incomplete = repair(&cluster, 2, 1, true).await.expect_err("node 3 lacks the state").to_string();
    assert!(incomplete.contains("has not ended: node 3 does not answer."), "{incomplete}");
    assert_eq!(only_sums(&cluster).await, [1_015; 2]);
}

#[actix_rt::test]
async fn recovery_of_a_stranded_follower_keeps_its_state() {
    let data = Data::new();
    with_stranded_follower(&data).await.shutdown().await;
    raft_actor::recovery::recover(data.of_node(2)).expect("recovers");
    let transport = LocalNetwork::default().transport(2);
    let host = RaftHost::builder()
        .allow_mixed_builds()
        .node(2)
        .cluster("local")
        .data_dir(data.of_node(2))
        .transport(transport);
    let raft = host.join().start(Till::<0>::default()).await.expect("starts").with_timeout(PATIENCE);
    assert_eq!(raft.apply_once(1).await.expect("served"), 1_001, "only the missing payment is lost");
}

#[actix_rt::test]
async fn learner_is_refused_as_the_source() {
    let data = Data::new();
    let mut cluster = diverged(data.builder(), [0; 3]).await;
    cluster.join(4).await.expect("starts");
    let wanted = DesiredMembership::of_voters([1, 2, 3]).learners([4]).address(4, "local:4");
    cluster.node(1).with_timeout(PATIENCE).change_membership(wanted).await.expect("served");
    let refused = repair(&cluster, 1, 4, true).await.expect_err("no voter could lead").to_string();
    assert!(refused.contains("promote it first"), "{refused}");
}

#[actix_rt::test]
async fn overlapping_repairs_end_with_one_state() {
    let data = Data::new();
    let cluster = diverged(data.builder(), [1, 2, 3]).await;
    let (one, two) = futures_util::future::join(repair(&cluster, 1, 1, true), repair(&cluster, 2, 2, true)).await;
    assert!(one.is_ok() || two.is_ok(), "{one:?} {two:?}");
    let sums = only_sums(&cluster).await;
    assert!(sums == [1_010; 3] || sums == [1_020; 3], "{sums:?}");
}

#[actix_rt::test]
async fn test_fails_with_the_first_command_that_differs() {
    let builder = Cluster::builder(3).compare_each_command(PATIENCE);
    let (cluster, flaws) = start_with_flaws(builder, [0; 3]).await;
    pay_ten(&cluster).await;
    cluster.assert_same_state().await;
    flaws[2].store(1, Ordering::Relaxed);
    for cents in [77, 88] {
        cluster.node(1).with_timeout(PATIENCE).apply_once(cents).await.expect("served");
    }
    let panic =
        std::panic::AssertUnwindSafe(cluster.assert_same_state()).catch_unwind().await.expect_err("node 3 differs");
    let message = panic.downcast_ref::<String>().expect("a text");
    assert!(
        message.contains("on the nodes [3]") && message.contains(": 77.") && message.contains("clock"),
        "{message}"
    );
    std::panic::AssertUnwindSafe(cluster.shutdown()).catch_unwind().await.expect_err("its end fails the test too");
}
