//! The measured cluster, if each node is a process, usually of `raft-kv`. The clients run in this process.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, io};

use raft_transport::RemoteClient;
use raft_transport::client::ClientOptions;
use tempfile::TempDir;
use tokio::time::sleep;

use super::heartbeat_gaps::LeaderContact;
use super::http_client::HttpClient;
use super::key_sequence::KeySequence;
use super::kv_protocol::{self, Kv, Query};
use super::options::{RaftBench, ReadKind, Timing};
use super::resource_usage::ResourceMeter;
use super::target_system::Target;
use super::write_counter::Payload;
use super::{BenchError, certificates};

const CLUSTER: &str = "bench";

/// How long to wait for an answer of the cluster.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// How often a node is asked whether it is the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The running nodes, with their addresses and directory.
pub(super) struct ProcessCluster {
    program: PathBuf,
    /// The options that only this program has.
    own_options: Vec<String>,
    timing: Timing,
    snapshot_every: Option<u64>,
    lease_reads: bool,
    /// The Raft address and the HTTP address of each node.
    addresses: BTreeMap<u64, (String, String)>,
    /// Nodes with higher ids join the cluster.
    founders: u64,
    running: BTreeMap<u64, ChildGuard>,
    directory: TempDir,
    /// The directory with the nodes' certificates, or `None` without TLS.
    certificates: Option<PathBuf>,
}

/// A process that is killed when it is dropped.
pub(super) struct ChildGuard(pub(super) Child);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        // Ignore errors, because the process may already have ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl ProcessCluster {
    pub(super) async fn start(options: &RaftBench, timing: Timing) -> Result<Self, BenchError> {
        let program = env::current_exe()?.with_file_name(format!("raft-kv{}", env::consts::EXE_SUFFIX));
        if !program.is_file() {
            return Err(BenchError::NoProgram { program });
        }
        Self::start_program(program, Vec::new(), options, timing).await
    }

    /// Starts a cluster of any program that is built on the server.
    pub(super) async fn start_program(
        program: PathBuf,
        own_options: Vec<String>,
        options: &RaftBench,
        timing: Timing,
    ) -> Result<Self, BenchError> {
        let parent = options.data_dir.clone().unwrap_or_else(env::temp_dir);
        let directory = tempfile::Builder::new().prefix("raft-bench-").tempdir_in(parent)?;
        let mut addresses = BTreeMap::new();
        // Keep the ports open until all have been chosen, so that all are different.
        let mut held = Vec::new();
        for id in 1..=options.nodes() {
            let (raft, http) = (TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?);
            addresses.insert(id, (raft.local_addr()?.to_string(), http.local_addr()?.to_string()));
            held.extend([raft, http]);
        }
        drop(held);
        let certificates = options.tls.then(|| directory.path().join("certs"));
        if let Some(certificates) = &certificates {
            certificates::create(certificates, CLUSTER, options.nodes())?;
        }
        let timing = options.timing(timing);
        let mut processes = Self {
            program,
            own_options,
            timing,
            snapshot_every: options.snapshot_every,
            lease_reads: options.read_kind == ReadKind::Lease,
            addresses,
            founders: options.nodes(),
            running: BTreeMap::new(),
            directory,
            certificates,
        };
        for id in 1..=options.nodes() {
            processes.restart(id)?;
        }
        processes.leader().await?;
        Ok(processes)
    }

    /// Starts a stopped node with its former data.
    pub(super) fn restart(&mut self, id: u64) -> Result<(), BenchError> {
        let (raft, http) = &self.addresses[&id];
        let mut command = Command::new(&self.program);
        command
            .args(["node", "--cluster", CLUSTER, "--listen", raft, "--http", http, "--json"])
            .args(&self.own_options);
        command.args(["--id", &id.to_string(), "--data-dir"]).arg(self.directory.path().join(id.to_string()));
        command.args(["--election-timeout-ms", &self.timing.election_timeout_ms.to_string()]);
        command.args(["--heartbeat-ms", &self.timing.heartbeat_ms.to_string()]);
        if let Some(entries) = self.snapshot_every {
            command.args(["--snapshot-every", &entries.to_string()]);
        }
        if self.lease_reads {
            command.arg("--lease-reads");
        }
        if env::var_os("RUST_LOG").is_none() {
            command.env("RUST_LOG", "error");
        }
        if id > self.founders {
            command.arg("--join");
        }
        for (peer, (raft, _)) in self.addresses.range(..=self.founders.max(id)) {
            command.args(["--peer", &format!("{peer}={raft}")]);
        }
        if let Some(dir) = &self.certificates {
            command.arg("--tls-ca").arg(dir.join("ca.pem"));
            command.arg("--tls-cert").arg(dir.join(format!("node-{id}.pem")));
            command.arg("--tls-key").arg(dir.join(format!("node-{id}.key")));
        }
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::inherit()).spawn()?;
        self.running.insert(id, ChildGuard(child));
        Ok(())
    }

    /// Starts one more node, and returns the command that asks node `through` to add it.
    pub(super) async fn start_new_node(&mut self, through: u64) -> Result<Command, BenchError> {
        let ports = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
        let [raft, http] = ports.map(|port| port.local_addr().map(|address| address.to_string()));
        let (id, raft, http) = (self.addresses.len() as u64 + 1, raft?, http?);
        self.addresses.insert(id, (raft.clone(), http.clone()));
        self.restart(id)?;
        let give_up = Instant::now() + ANSWER_TIMEOUT;
        while fetch_status(&http).is_none() && Instant::now() < give_up {
            sleep(POLL_INTERVAL).await;
        }
        Ok(self.raftctl(through, &["add", &format!("{id}={raft}")]))
    }

    /// Returns a command that runs the `raftctl` beside the nodes' program.
    pub(super) fn raftctl(&self, id: u64, arguments: &[&str]) -> Command {
        let mut command = Command::new(self.program.with_file_name(format!("raftctl{}", env::consts::EXE_SUFFIX)));
        command.args(["--node", &format!("http://{}", self.addresses[&id].1), "--timeout", "10m"]).args(arguments);
        command
    }

    pub(super) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Kills a node with SIGKILL.
    pub(super) fn kill(&mut self, id: u64) {
        self.running.remove(&id);
    }

    /// Waits for a leader, and returns its id.
    pub(super) async fn leader(&self) -> Result<u64, BenchError> {
        let give_up = Instant::now() + ANSWER_TIMEOUT;
        loop {
            let leads = |id: &u64| fetch_status(&self.addresses[id].1).is_some_and(|status| status["role"] == "leader");
            if let Some(leader) = self.running.keys().copied().find(leads) {
                return Ok(leader);
            }
            if Instant::now() > give_up {
                return Err(BenchError::NoLeader { seconds: ANSWER_TIMEOUT.as_secs() });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until all nodes run and have applied everything that any of them knows to be committed now.
    pub(super) async fn wait_until_applied(&self) -> Result<(), BenchError> {
        let give_up = Instant::now() + ANSWER_TIMEOUT;
        let field = |id: &u64, name: &str| fetch_status(&self.addresses[id].1).and_then(|status| status[name].as_u64());
        let committed = self.running.keys().filter_map(|id| field(id, "commit_index")).max();
        while !self.running.keys().all(|id| field(id, "last_applied") >= committed) {
            if Instant::now() > give_up {
                return Err(BenchError::NoLeader { seconds: ANSWER_TIMEOUT.as_secs() });
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns a client of the whole cluster.
    pub(super) async fn client(&self) -> Result<KvClient, BenchError> {
        let addresses = self.addresses.values().map(|(raft, _)| raft.clone());
        let mut client = RemoteClient::builder(CLUSTER, addresses);
        if let Some(dir) = &self.certificates {
            client = certificates::configure_client(dir, client)?;
        }
        let mut options = ClientOptions::default();
        let timeout = std::mem::replace(&mut options.timeout, ANSWER_TIMEOUT);
        let kv = client.options(options).connect().await.map_err(io::Error::other)?.with_timeout(timeout);
        Ok(KvClient { kv, keys: KeySequence::default() })
    }

    pub(super) fn http_addresses(&self) -> impl Iterator<Item = &str> {
        self.addresses.values().map(|(_, http)| http.as_str())
    }

    /// Returns a client of the leader's HTTP interface.
    pub(super) async fn http_client(&self) -> Result<HttpClient, BenchError> {
        let leader = self.leader().await?;
        Ok(HttpClient::new(&self.addresses[&leader].1))
    }

    /// Returns each node's term and the longest time that it has not heard from its leader. Both are zero for a node
    /// that does not answer.
    pub(super) fn leader_contacts(&self) -> Vec<Vec<LeaderContact>> {
        let seen = self.running.keys().map(|id| {
            let status = fetch_status(&self.addresses[id].1);
            let field = |name: &str| status.as_ref().and_then(|status| status[name].as_u64()).unwrap_or(0);
            LeaderContact { term: field("term"), longest_silence_ms: field("longest_silence_ms") }
        });
        vec![seen.collect()]
    }

    /// Returns a meter for the running processes.
    pub(super) fn resource_meter(&self) -> ResourceMeter {
        ResourceMeter::with_nodes(self.running.values().map(|running| running.0.id()))
    }

    /// Stops all nodes, and returns the temporary directory with their data. Dropping that value removes the directory.
    pub(super) fn stop(self) -> TempDir {
        self.directory
    }
}

fn fetch_status(http: &str) -> Option<serde_json::Value> {
    fetch_json(http, "/raft/status")
}

pub(super) fn fetch_json(http: &str, path: &str) -> Option<serde_json::Value> {
    let body = ureq::get(format!("http://{http}{path}")).call().ok()?.into_body().read_to_vec().ok()?;
    serde_json::from_slice(&body).ok()
}

/// A client of the whole cluster, for nodes that are processes. All simulated clients share it.
#[derive(Clone)]
pub(super) struct KvClient {
    kv: RemoteClient<Kv>,
    keys: KeySequence,
}

impl KvClient {
    pub(super) fn into_inner(self) -> RemoteClient<Kv> {
        self.kv
    }

    fn put_command(&self, data: &Payload) -> kv_protocol::Command {
        let value = str::from_utf8(&data.0).expect("the payload is letters").to_owned();
        kv_protocol::Command::Put { key: self.keys.next(), value }
    }
}

impl Target for KvClient {
    async fn write(&self, data: Payload) -> Result<(), String> {
        self.kv.write(self.put_command(&data)).await.map(drop).map_err(|error| error.to_string())
    }

    async fn write_many(&self, data: Payload, writes: usize) -> Result<(), String> {
        let outcomes = self.kv.write_many((0..writes).map(|_| self.put_command(&data))).await;
        outcomes.into_iter().try_for_each(|outcome| outcome.map(drop).map_err(|error| error.to_string()))
    }

    async fn read(&self, kind: ReadKind) -> Result<(), String> {
        let query = Query::Get { key: KeySequence::READ.to_owned() };
        let answer = match kind {
            // This client does not support lease reads. Measure those through HTTP.
            ReadKind::Linearizable | ReadKind::Lease => self.kv.read(query),
            ReadKind::Stale => self.kv.read_local(query),
        };
        answer.await.map(drop).map_err(|error| error.to_string())
    }
}
