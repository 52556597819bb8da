//! Two builds with different rules run in one cluster. No check judges between them, and no member changes a result in silence.

use std::sync::atomic::{AtomicBool, Ordering};

use raft_actor::handle::{FaultCause, RepairError, RepairOptions};
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, DesiredMembership, RaftClient, RaftHost, StateMachine};
use raft_test_support::wait::eventually_async;
use raft_test_support::warnings::Warnings;
use serde::{Deserialize, Serialize};

use crate::site::{Build, Node, Site, host};
use crate::support::{Data, PATIENCE, Till};

#[actix_rt::test]
async fn check_across_executables_stops_no_member() {
    let site = Site::half_upgraded().await;
    site.check(1, 3).await;
    site.check(1, 3).await;
    assert_eq!(site.sums([1, 2, 3]).await, [1_100, 1_050, 1_050]);
}

#[actix_rt::test]
async fn followers_that_are_rolled_back_do_not_outvote_the_leader() {
    let mut site = Site::half_upgraded().await;
    for id in [2, 3] {
        site.run(id, Build::Old).await;
    }
    for id in 1..=3 {
        site.await_refusal(id, FaultCause::Diverged, "raftctl repair --from 1 --force").await;
    }
    let unforced = site.admin(1).repair(2, RepairOptions::default()).await;
    assert!(matches!(unforced, Err(RepairError::NeedsForce { .. })), "{unforced:?}");
    site.admin(1).repair(1, RepairOptions::default().force(true)).await.expect("the advice works");
    assert_eq!(site.sums([1, 2, 3]).await, [1_100; 3]);
}

#[actix_rt::test]
async fn leader_without_a_majority_of_its_build_records_its_answers() {
    let site = Site::half_upgraded().await;
    let record = || site.data.state_files(1).into_iter().find(|(name, _)| name.contains("state-record"));
    let before = record();
    let is_recorded = async || {
        site.admin(1).check_state().await.expect("served");
        (record() != before).then_some(())
    };
    eventually_async("the leader records a state", is_recorded).await;
}

#[actix_rt::test]
async fn replaced_disk_with_another_build_gets_a_snapshot() {
    let mut site = Site::founded().await;
    site.stop(3).await;
    site.admin(1).change_membership(DesiredMembership::of_voters([1, 2])).await.expect("served");
    std::fs::remove_dir_all(site.data.of_node(3)).expect("it exists");
    site.admin(1)
        .change_membership(DesiredMembership::of_voters([1, 2]).learners([3]).address(3, "local:3"))
        .await
        .expect("served");
    let raft = host(&site.data, &site.network, 3, 2).join().start(Till::default()).await.expect("starts");
    site.nodes.insert(3, Node::New(raft.with_timeout(PATIENCE)));
    assert_eq!(site.sum(3).await, 100);
}

#[actix_rt::test]
async fn rollback_keeps_the_results_that_the_new_build_has_answered() {
    let mut site = Site::founded().await;
    for id in [2, 3, 1] {
        site.run(id, Build::New).await;
        site.sum(id).await;
    }
    assert_eq!(site.pay(1, 10).await, 1_050);
    assert_eq!(site.sums([1, 2, 3]).await, [1_050; 3]);
    for id in 1..=3 {
        site.run(id, Build::Old).await;
        assert_eq!(site.sum(id).await, 1_050);
    }
}

#[actix_rt::test]
async fn members_that_refuse_their_replay_are_repaired_from_one_that_serves() {
    let site = Site::with_halted_followers().await;
    site.admin(3).repair(3, RepairOptions::default().force(true)).await.expect("repaired");
    assert_eq!(site.sums([1, 2, 3]).await, [195; 3]);
}

#[actix_rt::test]
async fn new_member_with_another_build_gets_a_snapshot() {
    let mut site = Site::founded().await;
    site.admin(1).snapshot().await.expect("it is taken");
    assert_eq!(site.pay(1, 9).await, 1_000);
    site.add_node_4(Build::New).await;
    assert_eq!(site.sum(4).await, 1_000);
}

#[actix_rt::test]
async fn new_member_with_another_build_gets_no_older_snapshot() {
    let mut site = Site::founded().await;
    site.add_node_4(Build::New).await;
    assert_eq!(site.sum(4).await, 100);
    assert_eq!(site.pay(1, 9).await, 1_000);
    site.run(5, Build::New).await;
    let wanted = DesiredMembership::of_voters([1, 2, 3, 4]).learners([5]).address(5, "local:5");
    site.admin(1).change_membership(wanted).await.expect("served");
    assert_eq!(site.sum(5).await, 1_000);
}

#[actix_rt::test]
async fn new_member_with_the_same_build_causes_no_snapshot() {
    let mut site = Site::founded().await;
    site.add_node_4(Build::Old).await;
    assert_eq!(site.read(4).await, (100, true));
    site.run(1, Build::Old).await;
    assert_eq!(site.read(1).await, (100, true));
}

static CAN_SAVE: AtomicBool = AtomicBool::new(true);

/// A sum that cannot be saved unless [`CAN_SAVE`] is set.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Fragile {
    #[serde(serialize_with = "serialize_if_possible")]
    sum: u64,
}

fn serialize_if_possible<S: serde::Serializer>(sum: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    if CAN_SAVE.load(Ordering::SeqCst) { sum.serialize(serializer) } else { Err(serde::ser::Error::custom("not now")) }
}

impl StateMachine for Fragile {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, cents: u64) {
        self.sum += cents;
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }
}

#[actix_rt::test]
async fn leader_warns_while_a_new_member_waits_for_a_snapshot_that_fails() {
    let warnings = Warnings::default();
    let _collecting = tracing::subscriber::set_default(warnings.clone());
    let data = Data::new();
    let network = LocalNetwork::default();
    let host = |id| {
        RaftHost::builder().allow_mixed_builds().node(id).data_dir(data.of_node(id)).transport(network.transport(id))
    };
    let leader =
        host(1).executable(1).peers([(1, "local:1")]).found_if_empty().start(Fragile::default()).await.expect("starts");
    let leader = leader.with_timeout(PATIENCE);
    leader.apply_once(100).await.expect("served");

    CAN_SAVE.store(false, Ordering::SeqCst);
    let newcomer = host(2).executable(2).peers([(1, "local:1")]).join();
    let newcomer = newcomer.start(Fragile::default()).await.expect("starts");
    let wanted = DesiredMembership::of_voters([1]).learners([2]).address(2, "local:2");
    leader.admin().change_membership(wanted).await.expect("served");
    let has_warned = || warnings.0.lock().unwrap().iter().any(|line| line.contains("node 2 is new, and still waits"));
    eventually_async("the leader warns", async || has_warned().then_some(())).await;

    CAN_SAVE.store(true, Ordering::SeqCst);
    assert_eq!(eventually_async("the new member serves", async || newcomer.read(()).await.ok()).await, 100);
}

/// A build with a changed rule and a new version of the commands.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Versioned {
    sum: u64,
}

impl StateMachine for Versioned {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = (u64, bool);

    fn apply(&mut self, _: &mut ApplyContext<'_>, cents: u64) -> u64 {
        self.sum += cents - 5;
        self.sum
    }

    fn query(&self, (): ()) -> (u64, bool) {
        (self.sum, true)
    }

    fn version(&self) -> u32 {
        1
    }
}

#[actix_rt::test]
async fn version_stays_while_a_member_refuses_its_replay() {
    let mut site = Site::founded().await;
    site.stop(3).await;
    site.stop(2).await;
    eventually_async("it records the state", async || site.data.has_record(1).then_some(())).await;
    let data = site.data.copy();
    site.stop(1).await;
    let network = LocalNetwork::default();
    let mut nodes = Vec::new();
    for id in 1..=3 {
        let raft = host(&data, &network, id, 3).start(Versioned::default()).await.expect("starts");
        nodes.push(raft.with_timeout(PATIENCE));
    }
    crate::support::refusal(&nodes[0], FaultCause::ReplayDiffers).await;
    for _ in 0..3 {
        eventually_async("a check ends", async || nodes[1].admin().check_state().await.ok()).await;
    }
    assert_eq!(nodes[1].status().commands_version, 0);
    nodes[1].admin().repair(2, RepairOptions::default().force(true)).await.expect("served");
    eventually_async("the version rises", async || (nodes[1].status().commands_version == 1).then_some(())).await;
}
