//! The service as three processes, with real ports and disks. `raft-examples/tests/processes` has many more such tests.

use std::ffi::OsString;

use raft_test_clusters::{ProcessCluster, Program, eventually, service_args};

const ELECTION_TIMEOUT_MS: u64 = 300;

fn run_node(args: Vec<OsString>) {
    let server = crate::server();
    let (config, options) = server.read_config(args, Vec::new()).expect("the options are valid");
    let node = server.run_config(config, options, None);
    actix_rt::System::new().block_on(node).expect("the node runs until it is killed");
}

#[test]
fn writes_survive_kill_9_of_the_leader() {
    if let Some(args) = service_args() {
        return run_node(args);
    }
    let program = Program::test("tests::writes_survive_kill_9_of_the_leader");
    let mut cluster = ProcessCluster::new(program, ELECTION_TIMEOUT_MS).with_founders(3, "").elected();
    cluster.write_until_accepted("before", "1");

    let leader = cluster.await_leader();
    cluster.nodes[leader].kill();
    cluster.write_until_accepted("after", "2");
    cluster.nodes[leader].restart();

    for node in &cluster.clients {
        for (key, value) in [("before", "1"), ("after", "2")] {
            // A node that starts, or knows no leader, gives no answer or status 503.
            let read = || node.get(key, 1_000).ok().filter(|answer| answer.status != 503);
            let answer = eventually("a linearizable read is answered", read);
            assert_eq!(answer.status, 200, "{answer:?}");
            assert_eq!(answer.text, value);
        }
    }
}
