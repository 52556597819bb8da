//! Runs the members of an etcd cluster, each as a process.

use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, io};

use serde_json::Value;
use tempfile::TempDir;
use tokio::time::sleep;

use super::super::super::cluster::SLOW_TIMING;
use super::super::super::disk_latency::DiskLatencies;
use super::super::super::load;
use super::super::super::options::{ComparedSystem, RaftBench, ThreadLayout};
use super::super::super::process_cluster::ChildGuard;
use super::super::super::resource_usage::{MemoryUsage, ResourceMeter};
use super::super::super::result_row::{MeasuredSystem, Row};
use super::BenchError;
use super::grpc::GrpcClient;

/// How long to wait for a leader.
const ELECTION: Duration = Duration::from_secs(30);

/// How often a member is asked whether it is the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Maximum size of etcd's database. This is the highest value that etcd recommends, so that no run ends because the
/// database is full.
const QUOTA_BYTES: u64 = 8 << 30;

/// Checks that the program of etcd can be run.
pub(super) fn require_available(options: &RaftBench) -> Result<(), BenchError> {
    let ran = Command::new(&options.etcd).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    match ran {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(etcd_error(format!("{} --version: {status}", options.etcd.display()))),
        Err(source) => Err(BenchError::NoEtcd { program: options.etcd.clone(), source }),
    }
}

/// Measures the throughput once, on a new cluster of etcd.
pub(super) async fn measure(options: &RaftBench, clients: usize, connections: usize) -> Result<Row, BenchError> {
    let memory = MemoryUsage::watch();
    let mut members = EtcdCluster::start(options)?;
    let leader = members.await_leader_address().await?;
    let client = GrpcClient::connect(&leader, connections).await?;
    let meter = ResourceMeter::with_nodes(members.running.iter().map(|member| member.0.id()));
    let result = load::run(&[client], options, clients, &meter).await?;
    let memory = memory.read_peak();
    if members.await_leader_address().await? != leader {
        eprintln!("raft-bench: leadership changed during this run of etcd; it measured the election, too");
    }
    let EtcdCluster { running, directory, .. } = members;
    drop(running);
    let disk = DiskLatencies::measure(directory.path(), options.nodes())?;
    let (name, connections) = (ComparedSystem::Etcd.name(), Some(connections));
    let system =
        MeasuredSystem { name, threads: ThreadLayout::Processes, workers: None, through: Some("grpc"), connections };
    Ok(Row::new(options, system, clients, &result, memory, Some(disk)))
}

struct EtcdCluster {
    running: Vec<ChildGuard>,
    /// The address of each member for clients.
    addresses: Vec<String>,
    directory: TempDir,
}

impl EtcdCluster {
    /// Starts a new cluster with the same election timeout and heartbeat as raft-actor.
    fn start(options: &RaftBench) -> Result<Self, BenchError> {
        let parent = options.data_dir.clone().unwrap_or_else(env::temp_dir);
        let directory = tempfile::Builder::new().prefix("raft-bench-").tempdir_in(parent)?;
        // Keep the ports open until all have been chosen, so that all are different.
        let mut held = Vec::new();
        let mut port = || -> io::Result<String> {
            let listener = TcpListener::bind("127.0.0.1:0")?;
            let address = listener.local_addr()?.to_string();
            held.push(listener);
            Ok(address)
        };
        let clients = (0..options.nodes()).map(|_| port()).collect::<io::Result<Vec<_>>>()?;
        let peers = (0..options.nodes()).map(|_| port()).collect::<io::Result<Vec<_>>>()?;
        drop(held);
        let all = (1..).zip(&peers).map(|(id, peer)| format!("m{id}=http://{peer}")).collect::<Vec<_>>().join(",");
        let timing = options.timing(SLOW_TIMING);
        let mut running = Vec::new();
        for ((id, client), peer) in (1..).zip(&clients).zip(&peers) {
            let (client, peer) = (format!("http://{client}"), format!("http://{peer}"));
            let mut command = Command::new(&options.etcd);
            command.args(["--name", &format!("m{id}"), "--data-dir"]).arg(directory.path().join(format!("m{id}")));
            command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
            command.args(["--initial-cluster", &all, "--initial-cluster-state", "new"]);
            command.args(["--heartbeat-interval", &timing.heartbeat_ms.to_string()]);
            command.args(["--election-timeout", &timing.election_timeout_ms.to_string()]);
            command.args(["--quota-backend-bytes", &QUOTA_BYTES.to_string()]);
            command.args(["--logger", "zap", "--log-level", "fatal"]);
            let command = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::inherit());
            running.push(ChildGuard(command.spawn()?));
        }
        Ok(Self { running, addresses: clients, directory })
    }

    /// Waits for a leader, and returns its address for clients.
    async fn await_leader_address(&mut self) -> Result<String, BenchError> {
        let give_up = Instant::now() + ELECTION;
        loop {
            if let Some(leader) = self.addresses.iter().find(|address| reports_leadership(address)) {
                return Ok(leader.clone());
            }
            for member in &mut self.running {
                if let Some(status) = member.0.try_wait()? {
                    return Err(etcd_error(format!("a member has ended: {status}")));
                }
            }
            if Instant::now() > give_up {
                return Err(etcd_error(format!("no leader was elected within {} s", ELECTION.as_secs())));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns whether a member reports that it is the leader.
fn reports_leadership(address: &str) -> bool {
    let asked = ureq::post(format!("http://{address}/v3/maintenance/status")).send("{}");
    let body = asked.ok().and_then(|answer| answer.into_body().read_to_vec().ok());
    body.and_then(|body| serde_json::from_slice(&body).ok()).is_some_and(|status| is_leader(&status))
}

/// In etcd's JSON, numbers are strings, and a missing leader is omitted.
fn is_leader(status: &Value) -> bool {
    let leader = status["leader"].as_str();
    leader.is_some() && leader == status["header"]["member_id"].as_str()
}

fn etcd_error(reason: String) -> BenchError {
    BenchError::Peer { peer: ComparedSystem::Etcd.name(), reason }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn etcd_leader_is_the_member_naming_itself() {
        assert!(is_leader(&json!({"header": {"member_id": "7"}, "leader": "7"})));
        assert!(!is_leader(&json!({"header": {"member_id": "7"}, "leader": "8"})));
        assert!(!is_leader(&json!({"header": {"member_id": "7"}})));
        assert!(!is_leader(&json!({})));
    }
}
