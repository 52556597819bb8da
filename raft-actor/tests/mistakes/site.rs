//! A cluster whose nodes each run a build of their own.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use raft_actor::handle::FaultCause;
use raft_actor::transport::LocalNetwork;
use raft_actor::{DesiredMembership, HostBuilder, NodeId, RaftAdmin, RaftClient, RaftHandle, RaftHost, Role};
use raft_test_support::wait::eventually_async;

use crate::support::{Data, PATIENCE, Till};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Build {
    /// Takes no fee.
    Old,
    /// Takes a fee of 5.
    New,
}

pub(crate) enum Node {
    Old(RaftHandle<Till<0>>),
    New(RaftHandle<Till<5>>),
}

/// Three founders, and any nodes that join.
pub(crate) struct Site {
    pub(crate) data: Data,
    pub(crate) network: LocalNetwork,
    pub(crate) nodes: BTreeMap<u64, Node>,
}

pub(crate) fn host(data: &Data, network: &LocalNetwork, id: u64, executable: u64) -> HostBuilder {
    let host =
        RaftHost::builder().allow_mixed_builds().node(id).data_dir(data.of_node(id)).transport(network.transport(id));
    let host = host.peers((1..=3).map(|id| (id, format!("local:{id}")))).found_if_empty().executable(executable);
    if id > 3 { host.join() } else { host }
}

impl Site {
    pub(crate) async fn start(data: Data, build: Build) -> Self {
        let mut site = Self { data, network: LocalNetwork::default(), nodes: BTreeMap::new() };
        for id in 1..=3 {
            site.run(id, build).await;
        }
        site
    }

    /// Node 1 leads, and all members have agreed on a sum of 100.
    pub(crate) async fn founded() -> Self {
        let site = Self::start(Data::new(), Build::Old).await;
        site.let_lead(1).await;
        assert_eq!(site.pay(1, 1).await, 100);
        site.await_agreement(1).await;
        site
    }

    /// Both followers run the new build, and the old leader has answered that the sum is 1 100.
    pub(crate) async fn half_upgraded() -> Self {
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
    pub(crate) async fn with_halted_followers() -> Self {
        let mut site = Self::founded().await;
        site.run(3, Build::New).await;
        assert_eq!(site.sum(3).await, 100);
        let site = site.crash(Build::New).await;
        for id in [1, 2] {
            site.await_refusal(id, FaultCause::ReplayDiffers, "if another member has answered writes with this build")
                .await;
        }
        assert_eq!(site.pay(3, 1).await, 195);
        site
    }

    /// Starts three nodes with one build and without automatic checks, and lets node 1 lead. Also returns what each node adds to a payment.
    pub(crate) async fn unchecked() -> (Self, [Arc<AtomicU64>; 3]) {
        let mut site = Self { data: Data::new(), network: LocalNetwork::default(), nodes: BTreeMap::new() };
        let flaws = [site.run_unchecked(1, 1).await, site.run_unchecked(2, 1).await, site.run_unchecked(3, 1).await];
        site.let_lead(1).await;
        (site, flaws)
    }

    pub(crate) async fn stop(&mut self, id: u64) {
        if self.nodes.contains_key(&id) {
            self.admin(id).shutdown().await;
            self.nodes.remove(&id);
        }
    }

    pub(crate) async fn run(&mut self, id: u64, build: Build) {
        self.stop(id).await;
        let host = host(&self.data, &self.network, id, build as u64 + 1);
        let node = match build {
            Build::Old => Node::Old(host.start(Till::default()).await.expect("starts").with_timeout(PATIENCE)),
            Build::New => Node::New(host.start(Till::default()).await.expect("starts").with_timeout(PATIENCE)),
        };
        self.nodes.insert(id, node);
    }

    /// Runs the old rule in this executable, without automatic checks. Returns what the node adds to each payment by mistake.
    pub(crate) async fn run_unchecked(&mut self, id: u64, executable: u64) -> Arc<AtomicU64> {
        self.run_with(id, |host| host.executable(executable)).await
    }

    /// Like [`run_unchecked`](Self::run_unchecked), with further options.
    pub(crate) async fn run_with(
        &mut self,
        id: u64,
        options: impl FnOnce(HostBuilder) -> HostBuilder,
    ) -> Arc<AtomicU64> {
        self.stop(id).await;
        let flaw = Arc::default();
        let host = options(host(&self.data, &self.network, id, 1).check_state_every(Duration::ZERO));
        let raft = host.start(Till::with_flaw(Arc::clone(&flaw))).await.expect("starts");
        self.nodes.insert(id, Node::Old(raft.with_timeout(PATIENCE)));
        flaw
    }

    /// Lets the power fail once each node has a record, and starts all founders with this build.
    pub(crate) async fn crash(mut self, build: Build) -> Self {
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

    /// Stops a node, and leaves its disk as a power failure would have.
    pub(crate) async fn kill(&mut self, id: u64) {
        let left = self.data.copy();
        self.stop(id).await;
        std::fs::remove_dir_all(self.data.of_node(id)).expect("it exists");
        std::fs::rename(left.of_node(id), self.data.of_node(id)).expect("the name is free");
    }

    /// Returns the handle of a node with the old rule.
    pub(crate) fn handle(&self, id: u64) -> &RaftHandle<Till<0>> {
        let Node::Old(raft) = &self.nodes[&id] else { panic!("node {id} runs the new build") };
        raft
    }

    /// Waits until a check has compared so many members.
    pub(crate) async fn check(&self, id: u64, members: usize) {
        let compares = async || self.admin(id).check_state().await.ok().filter(|check| check.digests.len() == members);
        eventually_async("a check compares the members", compares).await;
    }

    pub(crate) fn admin(&self, id: u64) -> RaftAdmin {
        match &self.nodes[&id] {
            Node::Old(raft) => raft.admin().with_timeout(PATIENCE),
            Node::New(raft) => raft.admin().with_timeout(PATIENCE),
        }
    }

    pub(crate) async fn let_lead(&self, id: u64) {
        let admin = self.admin(id);
        let leads = async || {
            drop(admin.transfer_leadership(Some(NodeId::new(id))).await);
            (admin.status().role == Role::Leader).then_some(())
        };
        eventually_async("the node leads", leads).await;
    }

    pub(crate) async fn await_agreement(&self, id: u64) {
        let agrees = async || self.admin(id).check_state().await.ok().filter(|check| check.agree);
        eventually_async("all members agree", agrees).await;
    }

    /// Pays 100 cents so many times, and returns the last answer.
    pub(crate) async fn pay(&self, id: u64, times: u32) -> u64 {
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
    pub(crate) async fn read(&self, id: u64) -> (u64, bool) {
        let read = async || match &self.nodes[&id] {
            Node::Old(raft) => raft.read(()).await.ok(),
            Node::New(raft) => raft.read(()).await.ok(),
        };
        eventually_async("the node serves", read).await
    }

    pub(crate) async fn sum(&self, id: u64) -> u64 {
        self.read(id).await.0
    }

    pub(crate) async fn sums<const N: usize>(&self, ids: [u64; N]) -> Vec<u64> {
        futures_util::future::join_all(ids.map(|id| self.sum(id))).await
    }

    /// Waits until the node serves nothing, with these words in its reason.
    pub(crate) async fn await_refusal(&self, id: u64, cause: FaultCause, words: &str) {
        let has_words = async || {
            let entry = self.admin(id).status().cannot_apply.clone();
            entry.filter(|entry| entry.cause == cause && entry.reason.contains(words))
        };
        eventually_async(words, has_words).await;
    }

    pub(crate) async fn add_node_4(&mut self, build: Build) {
        self.run(4, build).await;
        let wanted = DesiredMembership::of_voters([1, 2, 3, 4]).address(4, "local:4");
        self.admin(1).change_membership(wanted).await.expect("served");
    }
}
