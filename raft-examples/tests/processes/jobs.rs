//! An outbox whose nodes and workers are killed. The nodes are further processes of this test program.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use actix::prelude::*;
use raft_actor::RaftHost;
use raft_actor::consensus::Settings;
use raft_actor::prelude::*;
use raft_test_clusters::{DEADLINE, Process, ProcessCluster, Program, eventually_async, service_args};
use raft_tests::length::scaled;
use raft_transport::{RemoteClient, Tcp};
use serde::{Deserialize, Serialize};

use crate::kv;

const TEST: &str = "jobs::no_job_is_lost_while_leaders_are_killed";

#[derive(Clone, Default, Serialize, Deserialize)]
struct Jobs {
    jobs: Outbox<u64>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<u64, OutboxFull>")]
struct Submit(u64);

impl Update<Submit> for Jobs {
    fn update(&mut self, Submit(job): Submit, ctx: &mut ApplyContext<'_>) -> Result<u64, OutboxFull> {
        self.jobs.push(job, ctx)
    }
}

replicated_actor!(Jobs { commands { submit: Submit } outboxes { jobs: u64 } });

struct Worker;

impl Actor for Worker {
    type Context = Context<Self>;
}

impl Handler<Delivery<u64>> for Worker {
    type Result = Result<(), Retry>;

    fn handle(&mut self, job: Delivery<u64>, _: &mut Context<Self>) -> Self::Result {
        // The work takes long enough that kills interrupt it.
        std::thread::sleep(Duration::from_millis(20));
        println!("done {} {} in attempt {}", job.message, job.id, job.attempt);
        Ok(())
    }
}

/// The arguments are the node's id, and the addresses of all three nodes.
async fn run_node(args: &[std::ffi::OsString]) {
    let words: Vec<&str> = args[1..=4].iter().map(|word| word.to_str().expect("text")).collect();
    let id: usize = words[0].parse().expect("an id");
    let settings = Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() };
    let host =
        RaftHost::builder().node(id as u64).cluster("jobs").data_dir(words[0]).settings(settings).snapshot_every(50);
    let host =
        host.transport(Tcp::bind(words[id]).expect("a free port")).peers((1_u64..).zip(words[1..].iter().copied()));
    let raft = host.start(Jobs::default()).await.expect("starts");
    let options = DeliveryOptions::default().claim_for(Duration::from_secs(1));
    raft.deliver_with(Worker.start().recipient(), options).await.expect("the node runs until it is killed");
}

#[actix::test]
async fn no_job_is_lost_while_leaders_are_killed() {
    if let Some(args) = service_args() {
        return run_node(&args).await;
    }
    let mut cluster = ProcessCluster::new(Program::test(TEST), kv::ELECTION_TIMEOUT_MS);
    let addresses = [0, 1, 2].map(|at| cluster.ports.raft(at));
    (1..=3).for_each(|id| cluster.add_command(&format!("{id} {}", addresses.join(" "))).restart());
    let nodes = &mut cluster.nodes;
    let client = eventually_async("the client connects", async || {
        let client = RemoteClient::<Jobs>::connect("jobs", addresses.clone()).await;
        client.inspect_err(|error| assert!(nodes.iter_mut().all(Process::is_running), "{error}")).ok()
    })
    .await
    .with_timeout(DEADLINE);
    let mut submitted = BTreeMap::new();
    for job in 0..40 * (1 + scaled(8)) {
        submitted.insert(job, client.call(Submit(job)).await.expect("served").expect("room"));
        if let Some(leader) = client.connected_to().filter(|_| job % 40 == 30) {
            let node = &mut nodes[leader.get() as usize - 1];
            node.kill();
            node.restart();
        }
    }
    let all_done = client.ask_until(AskOutbox::<u64>::default(), |jobs| jobs.pending == 0);
    let status = tokio::time::timeout(DEADLINE, all_done).await.expect("all jobs end").expect("served");
    assert_eq!(status.pushed, submitted.len() as u64);
    let printed: String = nodes.iter().map(Process::printed).collect();
    let attempts: Vec<&str> = printed.lines().filter_map(|line| Some(line.split_once("done ")?.1)).collect();
    assert_eq!(attempts.iter().collect::<BTreeSet<_>>().len(), attempts.len(), "an attempt is made once");
    let done: BTreeSet<&str> = attempts.iter().filter_map(|line| line.split(" in ").next()).collect();
    let expected: Vec<String> = submitted.iter().map(|(job, id)| format!("{job} {id}")).collect();
    assert_eq!(done, expected.iter().map(String::as_str).collect());
}
