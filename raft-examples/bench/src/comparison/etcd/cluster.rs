//! Runs the members of an etcd cluster, each as a process.

use std::cell::Cell;
use std::process::{Command, Stdio};
use std::rc::Rc;

use serde_json::Value;

use super::super::super::cluster::SLOW_TIMING;
use super::super::super::disk_latency::DiskLatencies;
use super::super::super::load;
use super::super::super::options::{ComparedSystem, RaftBench, ReadKind, ThreadLayout};
use super::super::super::processes::{ANSWER_TIMEOUT, Addresses, Processes, poll};
use super::super::super::resource_usage::MemoryUsage;
use super::super::super::result_row::{MeasuredSystem, Row};
use super::super::super::target_system::Target;
use super::super::super::write_counter::Payload;
use super::BenchError;
use super::grpc::GrpcClient;

/// Maximum size of etcd's database. This is the highest value that etcd recommends, so that no run ends because the
/// database is full.
const QUOTA_BYTES: u64 = 8 << 30;

/// Checks that the program of etcd can be run.
pub(crate) fn require_available(options: &RaftBench) -> Result<(), BenchError> {
    let ran = Command::new(&options.etcd).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    match ran {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(etcd_error(format!("{} --version: {status}", options.etcd.display()))),
        Err(source) => Err(BenchError::NoEtcd { program: options.etcd.clone(), source }),
    }
}

/// Measures the throughput once, on a new cluster of etcd. The clients are spread over the members at these positions, of which 0 is the
/// leader's.
pub(crate) async fn measure_at(
    options: &RaftBench,
    clients: usize,
    connections: usize,
    positions: &[usize],
) -> Result<Row, BenchError> {
    let memory = MemoryUsage::watch();
    let mut members = start(options)?;
    let leader = await_leader_address(&mut members).await?;
    let mut addresses = Vec::from_iter(members.running().map(|(_, http)| http.to_owned()));
    addresses.sort_by_key(|address| *address != leader);
    let mut nodes = Vec::new();
    for at in positions {
        nodes.push(GrpcClient::connect(&addresses[*at], connections).await?);
    }
    if options.reads() > 0 {
        // The first write creates the key that all reads ask for.
        nodes[0].write(Payload(vec![b'a'; options.payload()].into())).await.map_err(etcd_error)?;
    }
    let result = load::run(&[InTurn::new(nodes)], options, clients, &members.resource_meter()).await?;
    let memory = memory.read_peak();
    if await_leader_address(&mut members).await? != leader {
        eprintln!("raft-bench: leadership changed during this run of etcd; it measured the election, too");
    }
    let directory = members.stop();
    let disk = DiskLatencies::measure(directory.path(), options.nodes())?;
    let name = ComparedSystem::Etcd.name();
    let connections = Some(connections);
    let system =
        MeasuredSystem { name, threads: ThreadLayout::Processes, workers: None, through: Some("grpc"), connections };
    Ok(Row::new(options, system, clients, &result, memory, Some(disk)))
}

/// Sends each request to the next of these members, as a load balancer does.
#[derive(Clone)]
struct InTurn {
    members: Rc<[GrpcClient]>,
    requests: Rc<Cell<usize>>,
}

impl InTurn {
    fn new(members: Vec<GrpcClient>) -> Self {
        Self { members: members.into(), requests: Rc::default() }
    }

    fn next(&self) -> &GrpcClient {
        &self.members[self.requests.replace(self.requests.get() + 1) % self.members.len()]
    }
}

impl Target for InTurn {
    async fn write(&self, data: Payload) -> Result<(), String> {
        self.next().write(data).await
    }

    async fn write_many(&self, data: Payload, writes: usize) -> Result<(), String> {
        self.next().write_many(data, writes).await
    }

    async fn read(&self, kind: ReadKind) -> Result<(), String> {
        self.next().read(kind).await
    }
}

/// Starts a new cluster with the same election timeout and heartbeat as raft-actor.
fn start(options: &RaftBench) -> Result<Processes, BenchError> {
    let mut members = Processes::new(options)?;
    let timing = options.timing(SLOW_TIMING);
    let all = members.addresses.iter().map(|(id, member)| format!("m{id}=http://{}", member.raft));
    let all = all.collect::<Vec<_>>().join(",");
    for id in 1..=options.nodes() {
        let Addresses { raft, http } = &members.addresses[&id];
        let client = format!("http://{http}");
        let peer = format!("http://{raft}");
        let mut command = Command::new(&options.etcd);
        command.args(["--name", &format!("m{id}")]);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(["--initial-cluster", &all, "--initial-cluster-state", "new"]);
        command.args(["--heartbeat-interval", &timing.heartbeat_ms.to_string()]);
        command.args(["--election-timeout", &timing.election_timeout_ms.to_string()]);
        command.args(["--quota-backend-bytes", &QUOTA_BYTES.to_string()]);
        command.args(["--logger", "zap", "--log-level", "fatal"]);
        members.spawn(id, command)?;
    }
    Ok(members)
}

/// Waits for a leader, and returns its address for clients.
async fn await_leader_address(members: &mut Processes) -> Result<String, BenchError> {
    let outcome = poll(|| {
        let leader = members.running().find(|(_, http)| reports_leadership(http)).map(|(_, http)| Ok(http.to_owned()));
        leader.or_else(|| members.find_ended().map(|status| Err(format!("a member has ended: {status}"))))
    });
    let no_leader = || Err(format!("no leader was elected within {} s", ANSWER_TIMEOUT.as_secs()));
    outcome.await.unwrap_or_else(no_leader).map_err(etcd_error)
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
