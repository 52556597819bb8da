//! Does the same work on the openraft crate.
//!
//! Wherever the setup leaves a choice, the benchmark takes the one that favours openraft; see `docs/internals/BENCHMARKS.md`.

use std::collections::BTreeSet;
use std::io;
use std::iter::repeat_n;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use futures_util::TryStreamExt;
use openraft::raft::WriteOption;
use openraft::{Config, Raft, ReadPolicy};
use tempfile::TempDir;
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::task::LocalSet;

use super::super::load::{self, LoadResult};
use super::super::options::{ComparedSystem, LogStorageKind, RaftBench, ReadKind};
use super::super::resource_usage::ResourceMeter;
use super::super::target_system::Target;
use super::super::temporary_directory;
use super::super::write_counter::Payload;
use super::log_file::LogFile;
use super::network::Network;
use super::store::{LogStore, Machine, Types};
use super::{BenchError, Placement};

/// How long to wait for a leader.
const ELECTION: Duration = Duration::from_secs(30);

/// Succeeds, because this build contains openraft.
#[expect(clippy::unnecessary_wraps, reason = "a build without it has an error here")]
pub(super) fn require_built_in() -> Result<(), BenchError> {
    Ok(())
}

/// Measures the throughput once, on a new cluster of openraft.
pub(super) async fn run(options: &RaftBench, clients: usize, placement: Placement) -> Result<LoadResult, BenchError> {
    match placement {
        Placement::Workers(workers) => run_on_workers(options, clients, workers).await,
        Placement::WithClients => run_on_one_thread(options.clone(), clients).await,
    }
}

/// Runs the nodes in a runtime of their own, and the clients on the calling thread.
async fn run_on_workers(options: &RaftBench, clients: usize, workers: usize) -> Result<LoadResult, BenchError> {
    let runtime = Builder::new_multi_thread().worker_threads(workers).thread_name("openraft").enable_all().build()?;
    let cluster = runtime.spawn(Cluster::start(options.clone())).await.map_err(io::Error::other)??;
    let result = load::run(&[cluster.leader_client()], options, clients, &ResourceMeter::default()).await;
    runtime.spawn(cluster.shutdown()).await.map_err(io::Error::other)??;
    // End the runtime, so that its threads do not take processor time from the next run. Dropping a runtime needs a
    // thread that may block.
    thread::spawn(move || drop(runtime)).join().map_err(|_| io::Error::other("openraft's runtime does not end"))?;
    result
}

/// Runs nodes and clients on one thread.
async fn run_on_one_thread(options: RaftBench, clients: usize) -> Result<LoadResult, BenchError> {
    let (done, result) = oneshot::channel();
    thread::Builder::new().name("openraft".to_owned()).spawn(move || {
        let outcome = Builder::new_current_thread().enable_all().build().map_err(BenchError::Io).and_then(|runtime| {
            LocalSet::new().block_on(&runtime, async {
                let cluster = Cluster::start(options.clone()).await?;
                let result = load::run(&[cluster.leader_client()], &options, clients, &ResourceMeter::default()).await;
                cluster.shutdown().await?;
                result
            })
        });
        // Sending cannot fail, because the receiver exists until the result has arrived.
        drop(done.send(outcome));
    })?;
    result.await.map_err(|_| io::Error::other("openraft's thread ended while it was measured"))?
}

/// Connected nodes. The first of them is the leader.
struct Cluster {
    network: Network,
    nodes: Vec<Raft<Types, Machine>>,
    /// The number of writes that the leader's state machine has counted.
    writes: Arc<AtomicU64>,
    directory: TempDir,
}

impl Cluster {
    async fn start(options: RaftBench) -> Result<Self, BenchError> {
        let nodes = options.nodes();
        let directory = temporary_directory(options.data_dir.as_deref())?;
        let config = Arc::new(openraft_config().validate().map_err(openraft_error)?);
        let network = Network::default();
        let mut cluster = Self { network: network.clone(), nodes: Vec::new(), writes: Arc::default(), directory };
        for id in 1..=nodes {
            let machine = Machine::default();
            if id == 1 {
                cluster.writes = Arc::clone(&machine.writes);
            }
            let file = match options.store {
                LogStorageKind::Memory => None,
                LogStorageKind::Wal => Some(LogFile::create(cluster.directory.path(), id)?),
            };
            let config = Arc::clone(&config);
            let log = LogStore::new(file);
            let node = Raft::new(id, config, network.clone(), log, machine).await.map_err(openraft_error)?;
            network.insert(id, node.clone());
            cluster.nodes.push(node);
        }
        let leader = &cluster.nodes[0];
        leader.initialize((1..=nodes).collect::<BTreeSet<u64>>()).await.map_err(openraft_error)?;
        for node in &cluster.nodes {
            // A node that has applied an entry has a leader. Only the first node has asked for votes, so that is the
            // leader.
            node.wait(Some(ELECTION))
                .applied_index_at_least(Some(1), "the first entry of a leader")
                .await
                .map_err(openraft_error)?;
        }
        leader.wait(Some(ELECTION)).current_leader(1, "the first node leads").await.map_err(openraft_error)?;
        Ok(cluster)
    }

    fn leader_client(&self) -> LeaderClient {
        LeaderClient { raft: self.nodes[0].clone(), writes: Arc::clone(&self.writes) }
    }

    async fn shutdown(self) -> Result<(), BenchError> {
        if self.nodes[0].current_leader().await != Some(1) {
            eprintln!("raft-bench: leadership changed during this run of openraft; it measured the election, too");
        }
        self.network.close();
        for node in &self.nodes {
            node.shutdown().await.map_err(openraft_error)?;
        }
        Ok(())
    }
}

/// A client of the leader.
#[derive(Clone)]
struct LeaderClient {
    raft: Raft<Types, Machine>,
    writes: Arc<AtomicU64>,
}

impl Target for LeaderClient {
    async fn write(&self, data: Payload) -> Result<(), String> {
        self.raft.client_write(data).await.map(drop).map_err(|error| error.to_string())
    }

    async fn write_many(&self, data: Payload, writes: usize) -> Result<(), String> {
        let answers = self.raft.client_write_many(repeat_n(data, writes), WriteOption::default()).await;
        let mut answers = answers.map_err(|error| error.to_string())?;
        while let Some(answer) = answers.try_next().await.map_err(|error| error.to_string())? {
            answer.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    async fn read(&self, kind: ReadKind) -> Result<(), String> {
        let policy = match kind {
            ReadKind::Linearizable => Some(ReadPolicy::ReadIndex),
            ReadKind::Lease => Some(ReadPolicy::LeaseRead),
            ReadKind::Stale => None,
        };
        if let Some(policy) = policy {
            self.raft.ensure_linearizable(policy).await.map_err(|error| error.to_string())?;
        }
        // The answer of a read is the number of writes, as with raft-actor.
        std::hint::black_box(self.writes.load(Ordering::Acquire));
        Ok(())
    }
}

/// The settings of openraft's own minimal benchmark. Its snapshots, one for every 5000 entries, cost less than a log
/// that keeps growing.
fn openraft_config() -> Config {
    Config {
        election_timeout_min: 200,
        election_timeout_max: 2000,
        max_payload_entries: 1024,
        purge_batch_size: 1024,
        ..Config::default()
    }
}

fn openraft_error(error: impl std::fmt::Display) -> BenchError {
    BenchError::Peer { peer: ComparedSystem::Openraft.name(), reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use clap::Parser;
    use openraft::EntryPayload;

    use super::super::log_file::{Change, read_changes};
    use super::*;

    fn options(arguments: &[&str]) -> RaftBench {
        RaftBench::try_parse_from([&["raft-bench", "--peer", "openraft"], arguments].concat()).expect("valid")
    }

    #[tokio::test]
    async fn openraft_answers_only_applied_writes() {
        let cluster = Cluster::start(options(&[])).await.expect("three nodes start");
        let leader = cluster.leader_client();
        let data = Payload(Bytes::from_static(b"some data"));
        for _ in 0..10 {
            leader.write(data.clone()).await.expect("it is answered");
        }
        leader.write_many(data, 90).await.expect("all of them are answered");
        leader.read(ReadKind::Linearizable).await.expect("the leader leads");
        assert_eq!(leader.writes.load(Ordering::Acquire), 100);
        cluster.shutdown().await.expect("all nodes stop");
    }

    /// The sizes make batches that fit into the zeros of a file, and large and small ones that make it grow.
    #[tokio::test]
    async fn majority_has_vote_and_answered_writes_in_its_files() {
        let cluster = Cluster::start(options(&["--store", "wal"])).await.expect("three nodes start");
        let mut answered = Vec::new();
        for bytes in [10, 3 << 20, 20, 30] {
            let data = Bytes::from(vec![7; bytes]);
            cluster.leader_client().write_many(Payload(data.clone()), 2).await.expect("both are answered");
            answered.extend([data.clone(), data]);
            let has_all = |id: &u64| {
                let mut has_voted = false;
                let mut entries = Vec::new();
                for change in read_changes(cluster.directory.path(), *id) {
                    match change {
                        Change::Vote(_) => has_voted = true,
                        Change::Append(more) => entries.extend(more),
                        Change::TruncateAfter(last) => entries.retain(|entry| Some(entry.log_id) <= last),
                    }
                }
                let writes = entries.iter().filter_map(|entry| match &entry.payload {
                    EntryPayload::Normal(data) => Some(&data.0),
                    EntryPayload::Blank | EntryPayload::Membership(_) => None,
                });
                has_voted && writes.eq(&answered)
            };
            assert!((1..=3).filter(has_all).count() >= 2, "after the writes of {bytes} bytes");
        }
        cluster.shutdown().await.expect("all nodes stop");
    }

    #[tokio::test]
    async fn clients_run_against_every_openraft_placement() {
        for placement in [Placement::Workers(1), Placement::Workers(2), Placement::WithClients] {
            let options = options(&["--seconds", "1", "--batch", "3"]);
            let run = run(&options, 8, placement);
            let result = LocalSet::new().run_until(run).await.expect("somebody is answered");
            assert_eq!(result.errors, 0, "{placement:?}");
            assert_eq!(result.latencies_ns.len() % 3, 0, "each write of a batch counts");
        }
    }
}
