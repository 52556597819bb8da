//! Two builds with different rules run in one cluster, and neither a guard nor its advice gives up what clients were told.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use raft_actor::handle::{FaultCause, RepairError, RepairOptions};
use raft_actor::transport::LocalNetwork;
use raft_actor::{
    ApplyContext, DesiredMembership, HostBuilder, NodeId, RaftAdmin, RaftClient, RaftHandle, RaftHost, Role,
    StateMachine,
};
use raft_test_support::wait::eventually_async;
use serde::{Deserialize, Serialize};

use crate::support::{Data, PATIENCE, Till};
use raft_test_support::warnings::Warnings;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Build {
    /// Takes no fee.
    Old,
    /// Takes a fee of 5.
    New,
}

enum Node {
    Old(RaftHandle<Till<0>>),
    New(RaftHandle<Till<5>>),
}

/// Three founders, and any nodes that join.
struct Site {
    data: Data,
    network: LocalNetwork,
    nodes: BTreeMap<u64, Node>,
}

fn host(data: &Data, network: &LocalNetwork, id: u64, executable: u64) -> HostBuilder {
    let host =
        RaftHost::builder().allow_mixed_builds().node(id).data_dir(data.of_node(id)).transport(network.transport(id));
    let host = host.peers((1..=3).map(|id| (id, format!("local:{id}")))).found_if_empty().executable(executable);
    if id > 3 { host.join() } else { host }
}

impl Site {
    async fn start(data: Data, build: Build) -> Self {
        let mut site = Self { data, network: LocalNetwork::default(), nodes: BTreeMap::new() };
        for id in 1..=3 {
            site.run(id, build).await;
        }
        site
    }

    /// Node 1 leads, and all members have agreed on a sum of 100.
    async fn founded() -> Self {
        let site = Self::start(Data::new(), Build::Old).await;
        site.let_lead(1).await;
        assert_eq!(site.pay(1, 1).await, 100);
        site.await_agreement(1).await;
        site
    }

    /// Both followers run the new build, and the old leader has answered that the sum is 1 100.
    async fn half_upgraded() -> Self {
        let mut site = Self::founded().await;
        for id in [2, 3] {
            site.run(id, Build::New).await;
            assert_eq!(site.sum(id).await, 100);
        }
        assert_eq!(site.pay(1, 10).await, 1_100);
        assert_eq!(site.sums([2, 3]).await, [1_050; 2]);
        site
    }

    /// All run the new build. Nodes 1 and 2 refuse their replay, and node 3 has answered that the sum is 195.
    async fn with_halted_followers() -> Self {
        let mut site = Self::founded().await;
        site.run(3, Build::New).await;
        assert_eq!(site.sum(3).await, 100);
        let site = site.crash(Build::New).await;
        for id in [1, 2] {
            site.await_refusal(id, FaultCause::ReplayDiffers, "raftctl repair --from 3 --force").await;
        }
        assert_eq!(site.pay(3, 1).await, 195);
        site
    }

    async fn assert_node_3_wins(&self) {
        let names_others = async || self.admin(3).check_state().await.ok().filter(|check| check.diverged.len() == 2);
        eventually_async("the check prefers node 3", names_others).await;
        for id in [1, 2] {
            self.await_refusal(id, FaultCause::Diverged, "clients have seen another state").await;
        }
        assert_eq!(self.sum(3).await, 195);
    }

    async fn stop(&mut self, id: u64) {
        if self.nodes.contains_key(&id) {
            self.admin(id).shutdown().await;
            self.nodes.remove(&id);
        }
    }

    async fn run(&mut self, id: u64, build: Build) {
        self.stop(id).await;
        let host = host(&self.data, &self.network, id, build as u64 + 1);
        let node = match build {
            Build::Old => Node::Old(host.start(Till::default()).await.expect("starts").with_timeout(PATIENCE)),
            Build::New => Node::New(host.start(Till::default()).await.expect("starts").with_timeout(PATIENCE)),
        };
        self.nodes.insert(id, node);
    }

    /// Runs the old rule in this executable, without automatic checks. Returns what the node adds to each payment by mistake.
    async fn run_unchecked(&mut self, id: u64, executable: u64) -> Arc<AtomicU64> {
        self.stop(id).await;
        let flaw = Arc::default();
        let host = host(&self.data, &self.network, id, executable).check_state_every(Duration::ZERO);
        let raft = host.start(Till::with_flaw(Arc::clone(&flaw))).await.expect("starts");
        self.nodes.insert(id, Node::Old(raft.with_timeout(PATIENCE)));
        flaw
    }

    /// Lets the power fail once each node has a record, and starts all founders with this build.
    async fn crash(mut self, build: Build) -> Self {
        eventually_async("each node records the state", async || {
            (1..=3).all(|id| self.data.has_record(id)).then_some(())
        })
        .await;
        let left = self.data.copy();
        for id in 1..=3 {
            self.stop(id).await;
        }
        Self::start(left, build).await
    }

    fn admin(&self, id: u64) -> RaftAdmin {
        match &self.nodes[&id] {
            Node::Old(raft) => raft.admin().with_timeout(PATIENCE),
            Node::New(raft) => raft.admin().with_timeout(PATIENCE),
        }
    }

    async fn let_lead(&self, id: u64) {
        let admin = self.admin(id);
        let leads = async || {
            drop(admin.transfer_leadership(Some(NodeId::new(id))).await);
            (admin.status().role == Role::Leader).then_some(())
        };
        eventually_async("the node leads", leads).await;
    }

    async fn await_agreement(&self, id: u64) {
        let agrees = async || self.admin(id).check_state().await.ok().filter(|check| check.agree);
        eventually_async("all members agree", agrees).await;
    }

    /// Pays 100 cents so many times, and returns the last answer.
    async fn pay(&self, id: u64, times: u32) -> u64 {
        let mut sum = 0;
        for _ in 0..times {
            sum = match &self.nodes[&id] {
                Node::Old(raft) => raft.apply_once(100).await.expect("served"),
                Node::New(raft) => raft.apply_once(100).await.expect("served"),
            };
        }
        sum
    }

    /// Waits until the node serves.
    async fn read(&self, id: u64) -> (u64, bool) {
        let read = async || match &self.nodes[&id] {
            Node::Old(raft) => raft.read(()).await.ok(),
            Node::New(raft) => raft.read(()).await.ok(),
        };
        eventually_async("the node serves", read).await
    }

    async fn sum(&self, id: u64) -> u64 {
        self.read(id).await.0
    }

    async fn sums<const N: usize>(&self, ids: [u64; N]) -> Vec<u64> {
        futures_util::future::join_all(ids.map(|id| self.sum(id))).await
    }

    /// Waits until the node serves nothing, with these words in its reason.
    async fn await_refusal(&self, id: u64, cause: FaultCause, words: &str) {
        let has_words = async || {
            let entry = self.admin(id).status().cannot_apply.clone();
            entry.filter(|entry| entry.cause == cause && entry.reason.contains(words))
        };
        eventually_async(words, has_words).await;
    }

    async fn add_node_4(&mut self, build: Build) {
        self.run(4, build).await;
        let wanted = DesiredMembership::of_voters([1, 2, 3, 4]).address(4, "local:4");
        self.admin(1).change_membership(wanted).await.expect("served");
    }
}

#[actix_rt::test]
async fn rollback_returns_to_the_results_that_the_old_leader_has_answered() {
    let mut site = Site::half_upgraded().await;
    for id in [2, 3] {
        site.run(id, Build::Old).await;
        assert_eq!(site.sum(id).await, 1_100);
    }
    site.await_agreement(1).await;
}

#[actix_rt::test]
async fn rollback_also_corrects_the_writes_that_a_follower_has_missed() {
    let mut site = Site::founded().await;
    site.stop(2).await;
    assert_eq!(site.pay(1, 10).await, 1_100);
    site.run(2, Build::New).await;
    assert_eq!(site.sum(2).await, 1_050);
    eventually_async("the log is compacted", async || (site.admin(2).status().snapshot_index.get() > 0).then_some(()))
        .await;
    site.run(2, Build::Old).await;
    assert_eq!(site.sum(2).await, 1_100);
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
async fn followers_with_a_wrong_snapshot_do_not_outvote_the_leader_after_a_rollback() {
    let mut site = Site::half_upgraded().await;
    for id in [2, 3] {
        site.admin(id).snapshot().await.expect("it is taken");
        site.run(id, Build::Old).await;
    }
    let advice = "raftctl repair --from 1;";
    let names_leader = async || site.admin(1).check_state().await.ok()?.advice.filter(|text| text.contains(advice));
    eventually_async("the check names the leader", names_leader).await;
    for id in [2, 3] {
        site.await_refusal(id, FaultCause::Diverged, "clients have seen another state").await;
    }
    assert_eq!(site.sum(1).await, 1_100);
    assert!(site.admin(1).repair(2, RepairOptions::default()).await.is_err(), "the majority needs force");
    site.admin(1).repair(1, RepairOptions::default()).await.expect("the advice needs no force");
    assert_eq!(site.sums([1, 2, 3]).await, [1_100; 3]);
}

#[actix_rt::test]
async fn rollback_with_a_wrong_snapshot_is_checked_unasked() {
    let mut site = Site::half_upgraded().await;
    site.admin(1).check_state().await.expect("served");
    site.admin(2).snapshot().await.expect("it is taken");
    site.run(2, Build::Old).await;
    site.await_refusal(2, FaultCause::Diverged, "clients have seen another state").await;
    assert_eq!(site.sum(1).await, 1_100);
}

#[actix_rt::test]
async fn followers_that_were_upgraded_first_do_not_outvote_the_last_leader() {
    let mut site = Site::half_upgraded().await;
    site.run(1, Build::New).await;
    assert_eq!(site.sum(1).await, 1_100);
    site.admin(1).check_state().await.expect("served");
    for id in [2, 3] {
        site.await_refusal(id, FaultCause::Diverged, "raftctl repair --from 1;").await;
    }
    assert_eq!(site.pay(2, 1).await, 1_195);
}

#[actix_rt::test]
async fn refuted_followers_are_repaired_after_their_leader_is_lost() {
    let mut site = Site::half_upgraded().await;
    site.run(1, Build::New).await;
    assert_eq!(site.sum(1).await, 1_100);
    site.admin(1).check_state().await.expect("served");
    for id in [2, 3] {
        site.await_refusal(id, FaultCause::Diverged, "If that node is lost, choose another one").await;
    }
    site.let_lead(1).await;
    site.stop(1).await;
    // This attempt waits for node 1 for longer than an election timeout.
    let unforced = site.admin(2).with_timeout(Duration::from_secs(3)).repair(2, RepairOptions::default()).await;
    assert!(unforced.is_err(), "a refuted source needs force");

    let forced = site.admin(2).repair(2, RepairOptions::default().force(true)).await;
    let Err(RepairError::Incomplete { reason, .. }) = forced else { panic!("{forced:?}") };
    assert_eq!(reason, "node 1 does not answer");
    assert_eq!(site.sums([2, 3]).await, [1_050; 2]);
}

#[actix_rt::test]
async fn check_says_that_it_cannot_know_if_both_builds_have_answered() {
    let mut site = Site::half_upgraded().await;
    site.let_lead(2).await;
    assert_eq!(site.pay(2, 1).await, 1_145);
    assert_eq!(site.sum(1).await, 1_200);
    site.run(1, Build::New).await;
    let advice = async || site.admin(2).check_state().await.ok()?.advice;
    let advice = eventually_async("the members differ", advice).await;
    assert!(advice.contains("cannot know which state is right"), "{advice}");
    assert_eq!(site.sums([1, 2, 3]).await, [1_200, 1_145, 1_145]);
}

#[actix_rt::test]
async fn member_that_refuses_its_replay_advises_a_repair_while_another_one_serves() {
    let site = Site::with_halted_followers().await;
    site.admin(3).repair(3, RepairOptions::default().force(true)).await.expect("the advice works");
    assert_eq!(site.sums([1, 2, 3]).await, [195; 3]);
}

#[actix_rt::test]
async fn rollback_of_halted_members_keeps_the_leaders_results() {
    let mut site = Site::with_halted_followers().await;
    for id in [3, 2, 1] {
        site.run(id, Build::Old).await;
    }
    site.assert_node_3_wins().await;
}

#[actix_rt::test]
async fn halted_members_that_return_without_the_leader_do_not_confirm_each_other() {
    let mut site = Site::with_halted_followers().await;
    site.stop(3).await;
    for id in [2, 1] {
        site.run(id, Build::Old).await;
    }
    assert_eq!(site.sums([1, 2]).await, [200; 2]);
    let have_compared = async || site.admin(1).check_state().await.ok().filter(|check| check.majority.len() == 2);
    eventually_async("the two compare their states", have_compared).await;
    site.run(3, Build::Old).await;
    site.assert_node_3_wins().await;
}

#[actix_rt::test]
async fn rollback_corrects_the_writes_that_a_follower_has_got_from_the_new_build() {
    let mut site = Site::founded().await;
    site.stop(2).await;
    assert_eq!(site.pay(1, 10).await, 1_100);
    site.sum(3).await;
    site.stop(1).await;
    // Only node 3 has the whole log, so it leads.
    for id in [3, 2] {
        site.run(id, Build::New).await;
    }
    assert_eq!(site.sum(2).await, 1_050);
    site.run(2, Build::Old).await;
    assert_eq!(site.sum(2).await, 1_100);
}

/// Node 4 joins, and is down as a learner. Each voter applies a payment of another executable with the same rule, and a check finds them
/// equal. Then node 3 goes wrong.
async fn with_flaw_after_upgrade(has_node_4_voted: bool) -> Site {
    let mut site = Site { data: Data::new(), network: LocalNetwork::default(), nodes: BTreeMap::new() };
    for id in 1..=4 {
        site.run_unchecked(id, 1).await;
    }
    site.let_lead(1).await;
    if has_node_4_voted {
        site.add_node_4(Build::Old).await;
    }
    let wanted = DesiredMembership::of_voters([1, 2, 3]).learners([4]).address(4, "local:4");
    site.admin(1).change_membership(wanted).await.expect("served");
    site.stop(4).await;

    site.run_unchecked(2, 2).await;
    let flaw = site.run_unchecked(3, 2).await;
    for (leader, sum) in [(1, 100), (2, 200)] {
        site.let_lead(leader).await;
        site.pay(leader, 1).await;
        assert_eq!(site.sums([1, 2, 3]).await, [sum; 3]);
    }
    site.run_unchecked(1, 2).await;
    let are_equal = async || site.admin(2).check_state().await.ok().filter(|check| check.majority.len() == 3);
    eventually_async("the voters are equal", are_equal).await;

    flaw.store(1, Ordering::Relaxed);
    site.let_lead(2).await;
    site.pay(2, 1).await;
    site
}

#[actix_rt::test]
async fn learner_that_is_down_in_an_upgrade_does_not_keep_a_wrong_voter_serving() {
    let site = with_flaw_after_upgrade(false).await;
    let is_stopped = async || {
        drop(site.admin(2).check_state().await);
        site.admin(3).status().cannot_apply.clone()
    };
    assert_eq!(eventually_async("node 3 stops serving", is_stopped).await.cause, FaultCause::Diverged);
    assert_eq!(site.sums([1, 2]).await, [300; 2]);
}

#[actix_rt::test]
async fn voters_do_not_confirm_their_state_without_a_former_voter() {
    let site = with_flaw_after_upgrade(true).await;
    let finds_difference = async || site.admin(2).check_state().await.ok().filter(|check| check.majority.len() == 2);
    let advice = eventually_async("node 3 differs", async || finds_difference().await?.advice).await;
    assert!(advice.contains("check again when the nodes [4]"), "{advice}");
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
