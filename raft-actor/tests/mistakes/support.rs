//! A till in several builds, and clusters that outlive their builds.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_actor::handle::{Fault, FaultCause};
use raft_actor::{ApplyContext, LocalCluster, LocalClusterBuilder, RaftClient, RaftHandle, StateMachine};
use raft_test_support::wait::eventually_async;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// Keeps `FEE` of each payment, and begins with `FIRST`. Each pair of numbers is another build.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Till<const FEE: u64, const FIRST: u64 = 0> {
    sum: u64,
    /// Only the constructor sets this, so it shows whether a state was loaded.
    #[serde(skip)]
    is_constructed: bool,
    /// What this member adds to each payment by mistake.
    #[serde(skip)]
    flaw: Arc<AtomicU64>,
}

impl Till<0> {
    pub(crate) fn with_flaw(flaw: Arc<AtomicU64>) -> Self {
        Self { flaw, ..Self::default() }
    }
}

impl<const FEE: u64, const FIRST: u64> Default for Till<FEE, FIRST> {
    fn default() -> Self {
        Self { sum: FIRST, is_constructed: true, flaw: Arc::default() }
    }
}

impl<const FEE: u64, const FIRST: u64> StateMachine for Till<FEE, FIRST> {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = (u64, bool);

    fn apply(&mut self, _: &mut ApplyContext<'_>, cents: u64) -> u64 {
        self.sum += cents.checked_sub(FEE).expect("the fee is covered") + self.flaw.load(Ordering::Relaxed);
        self.sum
    }

    fn query(&self, (): ()) -> (u64, bool) {
        (self.sum, self.is_constructed)
    }
}

/// A state machine that answers like a [`Till`].
pub(crate) trait AnyTill: StateMachine<Command = u64, Response = u64, Query = (), Answer = (u64, bool)> {}

impl<S: StateMachine<Command = u64, Response = u64, Query = (), Answer = (u64, bool)>> AnyTill for S {}

/// The data directories of three nodes.
pub(crate) struct Data(TempDir);

impl Data {
    pub(crate) fn new() -> Self {
        Self(TempDir::new().expect("a directory"))
    }

    /// The guards are about builds that mix, so the cluster allows that. Its members may be meant to diverge.
    pub(crate) fn builder(&self) -> LocalClusterBuilder {
        LocalCluster::<Till<0>>::builder(3)
            .data_dir(self.0.path())
            .allow_mixed_builds()
            .compare_each_command(Duration::ZERO)
    }

    pub(crate) async fn start<S: StateMachine + Default>(&self) -> LocalCluster<S> {
        self.builder().start(S::default).await.expect("starts")
    }

    pub(crate) fn of_node(&self, node: u64) -> PathBuf {
        self.0.path().join(node.to_string())
    }

    /// Returns the names and contents of the files beside a node's log.
    pub(crate) fn state_files(&self, node: u64) -> Vec<(String, Vec<u8>)> {
        let files = std::fs::read_dir(self.of_node(node).join("snapshots/1")).expect("it exists").flatten();
        let read =
            |file: std::fs::DirEntry| Some((file.file_name().into_string().ok()?, std::fs::read(file.path()).ok()?));
        let mut files = Vec::from_iter(files.filter_map(read));
        files.sort();
        files
    }

    /// Returns what a power failure would leave of an idle cluster, once each node has recorded a state by itself.
    pub(crate) async fn crash_after_check<S: StateMachine>(&self, cluster: LocalCluster<S>) -> Self {
        eventually_async("each node records the state", async || {
            cluster.running().all(|raft| self.has_record(raft.status().node_id.get())).then_some(())
        })
        .await;
        self.crash(cluster).await
    }

    pub(crate) async fn crash<S: StateMachine>(&self, cluster: LocalCluster<S>) -> Self {
        let left = self.copy();
        cluster.shutdown().await;
        left
    }

    /// Returns what a power failure would leave of idle nodes.
    pub(crate) fn copy(&self) -> Self {
        let left = Self::new();
        copy(self.0.path(), left.0.path());
        left
    }

    /// Returns whether a node has recorded a state.
    pub(crate) fn has_record(&self, node: u64) -> bool {
        let has_state = |bytes: &[u8]| bytes.windows(5).any(|word| word == b"whole");
        self.state_files(node).iter().any(|(name, bytes)| name == "written-state-record.tmp" && has_state(bytes))
    }
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a directory");
    for file in std::fs::read_dir(from).expect("a directory").flatten() {
        let target = to.join(file.file_name());
        // A temporary file may be gone by now.
        if file.path().is_dir() { copy(&file.path(), &target) } else { drop(std::fs::copy(file.path(), target)) }
    }
}

/// Pays 100 cents ten times, and returns the acknowledged sum. All payments travel together, so that no check comes between them.
pub(crate) async fn pay_ten<S: AnyTill>(cluster: &LocalCluster<S>) -> u64 {
    let raft = cluster.leader().await.with_timeout(PATIENCE);
    let sums = futures_util::future::try_join_all((0..10).map(|_| raft.apply_once(100))).await.expect("served");
    sums.into_iter().max().expect("ten")
}

/// Reads the sum at each node, and whether its constructor's fields are still there.
pub(crate) async fn sums<S: AnyTill>(cluster: &LocalCluster<S>) -> Vec<(u64, bool)> {
    let mut sums = Vec::new();
    for raft in cluster.running() {
        sums.push(raft.with_timeout(PATIENCE).read(()).await.expect("served"));
    }
    sums
}

pub(crate) async fn refusal<S: StateMachine>(raft: &RaftHandle<S>, cause: FaultCause) -> Fault {
    let found = async || raft.status().cannot_apply.clone().filter(|entry| entry.cause == cause);
    eventually_async("the node stops serving", found).await
}
