//! The measured cluster, if each node is a process of a server such as `raft-kv`. The clients run in this process.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, io};

use raft_actor::StateMachine;
use raft_actor::internal::local_secret::{LocalRights, LocalSecret};
use raft_transport::RemoteClient;
use raft_transport::client::ClientOptions;
use tempfile::TempDir;

use super::distance::Relay;
use super::heartbeat_gaps::LeaderContact;
use super::http_client::HttpClient;
use super::key_sequence::KeySequence;
use super::kv_protocol::{self, Kv, Query};
use super::options::{RaftBench, ReadKind, Timing};
use super::processes::{ANSWER_TIMEOUT, Addresses, Processes, poll};
use super::resource_usage::ResourceMeter;
use super::target_system::Target;
use super::write_counter::Payload;
use super::{BenchError, certificates};

const CLUSTER: &str = "bench";

/// The running nodes, and the options with which they start.
pub(super) struct ProcessCluster {
    program: PathBuf,
    /// The options that only this program has.
    own_options: Vec<String>,
    timing: Timing,
    snapshot_every: Option<u64>,
    lease_reads: bool,
    /// Nodes with higher ids join the cluster.
    founders: u64,
    nodes: Processes,
    /// Through these, the others reach each node if the nodes are apart.
    relays: BTreeMap<u64, Relay>,
    /// The directory with the nodes' certificates, or `None` without TLS.
    certificates: Option<PathBuf>,
}

impl ProcessCluster {
    pub(super) async fn start(options: &RaftBench, timing: Timing) -> Result<Self, BenchError> {
        Self::start_program(find_raft_kv()?, Vec::new(), options, timing).await
    }

    /// Starts a cluster of any program that is built on the server.
    pub(super) async fn start_program(
        program: PathBuf,
        own_options: Vec<String>,
        options: &RaftBench,
        timing: Timing,
    ) -> Result<Self, BenchError> {
        Self::start_apart(program, own_options, None, options, timing).await
    }

    /// Like [`start_program`](Self::start_program), with a round trip between any two nodes.
    pub(super) async fn start_apart(
        program: PathBuf,
        own_options: Vec<String>,
        round_trip: Option<Duration>,
        options: &RaftBench,
        timing: Timing,
    ) -> Result<Self, BenchError> {
        let nodes = Processes::new(options)?;
        let mut relays = BTreeMap::new();
        if let Some(round_trip) = round_trip {
            for (id, addresses) in &nodes.addresses {
                relays.insert(*id, Relay::start(addresses.raft.clone(), round_trip)?);
            }
        }
        let certificates = options.tls.then(|| nodes.directory().join("certs"));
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
            founders: options.nodes(),
            nodes,
            relays,
            certificates,
        };
        for id in 1..=options.nodes() {
            processes.start_node(id, true)?;
        }
        processes.leader().await?;
        Ok(processes)
    }

    /// Starts a stopped node with its former data.
    pub(super) fn restart(&mut self, id: u64) -> Result<(), BenchError> {
        self.start_node(id, false)
    }

    fn start_node(&mut self, id: u64, founds: bool) -> Result<(), BenchError> {
        let Addresses { raft, http } = &self.nodes.addresses[&id];
        let mut command = Command::new(&self.program);
        command
            .args(["node", "--cluster", CLUSTER, "--listen", raft, "--http", http, "--json"])
            .args(&self.own_options);
        command.args(["--id", &id.to_string()]);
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
        if founds {
            command.arg("--init");
        }
        if id > self.founders {
            command.arg("--join");
        }
        for (peer, Addresses { raft, .. }) in self.nodes.addresses.range(..=self.founders.max(id)) {
            let address = self.relays.get(peer).map_or(raft, |relay| &relay.address);
            command.args(["--peer", &format!("{peer}={address}")]);
        }
        if let Some(dir) = &self.certificates {
            command.arg("--tls-ca").arg(dir.join("ca.pem"));
            command.arg("--tls-cert").arg(dir.join(format!("node-{id}.pem")));
            command.arg("--tls-key").arg(dir.join(format!("node-{id}.key")));
        }
        Ok(self.nodes.spawn(id, command)?)
    }

    /// Sets the program of all later starts.
    pub(super) fn set_program(&mut self, program: PathBuf) {
        self.program = program;
    }

    /// Starts one more node, and returns the command that asks node `through` to add it.
    pub(super) async fn start_new_node(&mut self, through: u64) -> Result<Command, BenchError> {
        let id = self.nodes.choose_addresses(1)?;
        self.restart(id)?;
        let Addresses { raft, http } = &self.nodes.addresses[&id];
        // If the node does not answer, the command will report that.
        poll(|| fetch_status(http)).await;
        Ok(self.raftctl(through, &["add", &format!("{id}={raft}")]))
    }

    /// Returns a command that runs the `raftctl` beside the nodes' program.
    pub(super) fn raftctl(&self, id: u64, arguments: &[&str]) -> Command {
        let mut command = Command::new(self.program.with_file_name(format!("raftctl{}", env::consts::EXE_SUFFIX)));
        command
            .args(["--node", &format!("http://{}", self.nodes.addresses[&id].http), "--timeout", "10m"])
            .args(arguments);
        command
    }

    pub(super) fn directory(&self) -> &Path {
        self.nodes.directory()
    }

    /// Kills a node with SIGKILL.
    pub(super) fn kill(&mut self, id: u64) {
        self.nodes.kill(id);
    }

    /// Waits for a leader, and returns its id.
    pub(super) async fn leader(&self) -> Result<u64, BenchError> {
        let leads = |(id, http)| (fetch_status(http)?["role"] == "leader").then_some(id);
        poll(|| self.nodes.running().find_map(leads)).await.ok_or_else(no_leader)
    }

    /// Waits until all nodes run and have applied everything that any of them knows to be committed now.
    pub(super) async fn wait_until_applied(&self) -> Result<(), BenchError> {
        let field = |http: &str, name: &str| fetch_status(http).and_then(|status| status[name].as_u64());
        let committed = self.nodes.running().filter_map(|(_, http)| field(http, "commit_index")).max();
        let have_applied = || self.nodes.running().all(|(_, http)| field(http, "last_applied") >= committed);
        poll(|| have_applied().then_some(())).await.ok_or_else(no_leader)
    }

    /// Returns a client of the whole cluster.
    pub(super) async fn client(&self) -> Result<KvClient, BenchError> {
        Ok(KvClient { kv: self.connect().await?, keys: KeySequence::default() })
    }

    /// Returns a client of the whole cluster, for any state machine.
    pub(super) async fn connect<S: StateMachine>(&self) -> Result<RemoteClient<S>, BenchError> {
        let addresses = self.nodes.addresses.values().map(|node| node.raft.clone());
        let mut client = RemoteClient::builder(CLUSTER, addresses);
        if let Some(dir) = &self.certificates {
            client = certificates::configure_client(dir, client)?;
        }
        let mut options = ClientOptions::default();
        let timeout = std::mem::replace(&mut options.timeout, ANSWER_TIMEOUT);
        Ok(client.options(options).connect().await.map_err(io::Error::other)?.with_timeout(timeout))
    }

    pub(super) fn http_address(&self, id: u64) -> &str {
        &self.nodes.addresses[&id].http
    }

    pub(super) fn http_addresses(&self) -> impl Iterator<Item = &str> {
        self.nodes.addresses.values().map(|node| node.http.as_str())
    }

    /// Returns a client of the leader's HTTP interface.
    pub(super) async fn http_client(&self) -> Result<HttpClient, BenchError> {
        let leader = self.leader().await?;
        Ok(HttpClient::new(&self.nodes.addresses[&leader].http))
    }

    /// Returns each node's term and the longest time that it has not heard from its leader. Both are zero for a node
    /// that does not answer.
    pub(super) fn leader_contacts(&self) -> Vec<Vec<LeaderContact>> {
        let seen = self.nodes.running().map(|(_, http)| {
            let status = fetch_status(http);
            let field = |name: &str| status.as_ref().and_then(|status| status[name].as_u64()).unwrap_or(0);
            LeaderContact { term: field("term"), longest_silence_ms: field("longest_silence_ms") }
        });
        vec![seen.collect()]
    }

    /// Returns a meter for the running processes.
    pub(super) fn resource_meter(&self) -> ResourceMeter {
        self.nodes.resource_meter()
    }

    /// Stops all nodes, and returns the temporary directory with their data. Dropping that value removes the directory.
    pub(super) fn stop(self) -> TempDir {
        self.nodes.stop()
    }
}

/// Returns the `raft-kv` beside this program.
pub(super) fn find_raft_kv() -> Result<PathBuf, BenchError> {
    let program = env::current_exe()?.with_file_name(format!("raft-kv{}", env::consts::EXE_SUFFIX));
    if program.is_file() { Ok(program) } else { Err(BenchError::NoProgram { program }) }
}

/// Returns an example that was built like this program.
pub(super) fn find_example(name: &str) -> Result<PathBuf, Box<dyn std::error::Error>> {
    let own = env::current_exe()?;
    let file = format!("{name}{}", env::consts::EXE_SUFFIX);
    let places = [own.with_file_name("examples").join(&file), own.with_file_name(file)];
    let missing = || {
        format!("{name} is not measured until you build it: cargo build --release -p raft-examples --example {name}")
    };
    Ok(places.into_iter().find(|place| place.is_file()).ok_or_else(missing)?)
}

fn no_leader() -> BenchError {
    BenchError::NoLeader { seconds: ANSWER_TIMEOUT.as_secs() }
}

fn fetch_status(http: &str) -> Option<serde_json::Value> {
    fetch_json(http, "/raft/status")
}

pub(super) fn fetch_json(http: &str, path: &str) -> Option<serde_json::Value> {
    let token = LocalSecret::open().and_then(|secret| secret.token(LocalRights::Administer)).ok()?;
    let request = ureq::get(format!("http://{http}{path}")).header("Authorization", format!("Bearer {token}"));
    let body = request.call().ok()?.into_body().read_to_vec().ok()?;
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
