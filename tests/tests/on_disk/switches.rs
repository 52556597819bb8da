//! A database passes to the next build, although it loses the commits that it has not synced, and a load may fail or change it.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use raft_actor::handle::BuildStatus;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, Digest, OnDisk, RaftClient, RaftHandle, Records, Snapshot, StateMachine};
use raft_test_clusters::TcpCluster;
use raft_test_support::wait::wait_until;

/// Each build adds its number to a payment.
const OLD: u64 = 1;
const NEW: u64 = 2;
/// It destroys the sum before its load fails.
const FAILS: u64 = 3;
/// Its load doubles the sum.
const CONVERTS: u64 = 4;

#[derive(Clone, Default)]
struct Content {
    sum: u64,
    records: BTreeMap<Vec<u8>, Vec<u8>>,
}

/// What outlasts a process.
#[derive(Default)]
struct Files {
    synced: Content,
    loads: usize,
    saves: usize,
    refuses_saves: bool,
}

type SharedFiles = Arc<Mutex<Files>>;

fn lock(files: &SharedFiles) -> MutexGuard<'_, Files> {
    files.lock().expect("no panic")
}

struct Ledger {
    build: u64,
    content: Content,
    files: SharedFiles,
    has_failed: bool,
}

impl StateMachine for Ledger {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, cents: u64) -> u64 {
        self.content.sum += cents + self.build;
        self.content.sum
    }

    fn query(&self, (): ()) -> u64 {
        self.content.sum
    }

    fn digest(&self) -> Option<Digest> {
        Some(Digest::of(self.content.sum))
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        Some(self)
    }
}

impl OnDisk for Ledger {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        assert!(!self.has_failed, "a failed load is committed");
        for (key, value) in records.iter() {
            match value {
                Some(value) => self.content.records.insert(key.to_vec(), value.to_vec()),
                None => self.content.records.remove(key),
            };
        }
        Ok(())
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        Ok(Vec::from_iter(self.content.records.clone()))
    }

    fn sync(&mut self) -> io::Result<()> {
        assert!(!self.has_failed, "a failed load is synced");
        lock(&self.files).synced = self.content.clone();
        Ok(())
    }
}

impl Snapshot for Ledger {
    type Frozen = (u64, SharedFiles);

    fn freeze(&self) -> Self::Frozen {
        (self.content.sum, Arc::clone(&self.files))
    }

    fn save((sum, files): Self::Frozen, out: &mut dyn io::Write) -> io::Result<()> {
        if lock(&files).refuses_saves {
            return Err(io::Error::other("the test delays this snapshot"));
        }
        lock(&files).saves += 1;
        out.write_all(&sum.to_le_bytes())
    }

    fn load(&mut self, input: &mut dyn io::Read) -> io::Result<()> {
        lock(&self.files).loads += 1;
        if self.build == FAILS {
            self.has_failed = true;
            lock(&self.files).synced = Content::default();
            return Err(io::Error::other("a row is unreadable"));
        }
        let mut sum = [0; 8];
        input.read_exact(&mut sum)?;
        self.content.sum = u64::from_le_bytes(sum) * if self.build == CONVERTS { 2 } else { 1 };
        Ok(())
    }
}

struct Cluster {
    hosts: TcpCluster<RaftHandle<Ledger>>,
    files: BTreeMap<u64, SharedFiles>,
}

impl Cluster {
    /// The old build is in charge, and has taken one payment since its last snapshot.
    async fn with_sum_of_101(members: u64) -> Self {
        let mut hosts = TcpCluster::new("ledger", members);
        hosts.local_network = Some(LocalNetwork::default());
        let mut cluster = Self { hosts, files: (1..=members).map(|id| (id, SharedFiles::default())).collect() };
        for id in 1..=members {
            cluster.restart(id, OLD).await;
        }
        for id in 1..=members {
            cluster.wait(id, |builds| builds.in_charge.is_some() && !builds.needs_earlier_build).await;
        }
        assert_eq!(cluster.pay(1).await, 101);
        cluster
    }

    async fn restart(&mut self, id: u64, build: u64) {
        self.hosts.stop(id).await;
        let files = Arc::clone(&self.files[&id]);
        let content = lock(&files).synced.clone();
        let ledger = Ledger { build, content, files, has_failed: false };
        let start = async |host: raft_actor::HostBuilder| {
            let raft = host.executable(build).log_segment_bytes(64 << 10).start(ledger).await?;
            Ok(raft.with_timeout(std::time::Duration::from_secs(60)))
        };
        self.hosts.start(id, start).await;
    }

    async fn pay(&self, id: u64) -> u64 {
        self.hosts.host(id).apply_once(100).await.expect("served")
    }

    async fn wait(&self, id: u64, is_done: impl Fn(&BuildStatus) -> bool) {
        wait_until(|| self.hosts.host(id).status().builds.as_deref().is_some_and(&is_done)).await;
    }

    async fn await_failed_trial(&self, id: u64) {
        self.wait(id, |builds| builds.not_ready.as_ref().is_some_and(|why| why.contains("a row is unreadable"))).await;
    }

    fn files(&self, id: u64) -> MutexGuard<'_, Files> {
        lock(&self.files[&id])
    }

    fn saves(&self) -> usize {
        self.files.keys().map(|id| self.files(*id).saves).sum()
    }
}

#[actix_rt::test]
async fn stop_syncs_the_database_and_the_next_build_loads_nothing() {
    let mut cluster = Cluster::with_sum_of_101(1).await;
    let saves = cluster.saves();
    cluster.hosts.stop(1).await;
    assert_eq!(cluster.saves(), saves);
    cluster.restart(1, NEW).await;
    assert_eq!(cluster.pay(1).await, 203);
    assert_eq!(cluster.files(1).loads, 0);
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn idle_database_passes_to_the_next_build_after_a_crash() {
    let mut cluster = Cluster::with_sum_of_101(1).await;
    let saves = cluster.saves();
    wait_until(|| cluster.files(1).synced.sum == 101).await;
    cluster.hosts.crash(1).await;
    assert_eq!(cluster.saves(), saves);
    cluster.restart(1, NEW).await;
    assert_eq!(cluster.pay(1).await, 203);
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn status_asks_for_the_old_build_until_a_snapshot_follows_the_switch() {
    let mut cluster = Cluster::with_sum_of_101(1).await;
    cluster.files(1).refuses_saves = true;
    cluster.restart(1, NEW).await;
    assert_eq!(cluster.pay(1).await, 203);
    cluster.wait(1, |builds| builds.needs_earlier_build).await;
    cluster.hosts.stop(1).await;
    cluster.files(1).refuses_saves = false;
    cluster.restart(1, NEW).await;
    assert_eq!(cluster.pay(1).await, 305);
    cluster.wait(1, |builds| builds.is_on_disk && !builds.needs_earlier_build).await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn failed_trial_is_not_copied_again_and_the_old_build_loses_nothing() {
    let mut cluster = Cluster::with_sum_of_101(3).await;
    cluster.restart(1, FAILS).await;
    cluster.await_failed_trial(1).await;
    let saves = cluster.saves();
    cluster.restart(1, FAILS).await;
    cluster.await_failed_trial(1).await;
    assert_eq!(cluster.pay(1).await, 202);
    assert_eq!(cluster.saves(), saves, "the restart has asked for another snapshot");

    let loads = cluster.files(1).loads;
    cluster.hosts.host(1).admin().snapshot().await.expect("the standby still shortens its log");
    assert_eq!(cluster.files(1).loads, loads, "the database is used after its failure");

    cluster.restart(1, OLD).await;
    assert_eq!(cluster.hosts.host(1).read(()).await.expect("served"), 202);
    cluster.wait(1, |builds| !builds.is_standby).await;
    cluster.hosts.shut_down().await;
}

#[actix_rt::test]
async fn only_the_build_of_a_trial_continues_with_its_result() {
    let mut cluster = Cluster::with_sum_of_101(3).await;
    cluster.restart(1, CONVERTS).await;
    cluster.wait(1, |builds| builds.not_ready.is_none()).await;
    assert_eq!(cluster.files(1).synced.sum, 202);
    for id in 1..=3 {
        cluster.hosts.stop(id).await;
    }
    let loads = cluster.files(1).loads;
    cluster.restart(1, CONVERTS).await;
    assert_eq!(cluster.files(1).loads, loads);
    for id in 1..=3 {
        cluster.restart(id, OLD).await;
    }
    assert_eq!(cluster.hosts.host(1).read(()).await.expect("served"), 101);
    cluster.hosts.shut_down().await;
}
