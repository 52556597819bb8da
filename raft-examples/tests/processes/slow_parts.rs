//! Links and disks that take several election timeouts make a cluster slow, but cost it no leader.

use std::time::Duration;

use raft_test_clusters::{Client, ProcessCluster, eventually, spawn};
use raft_tests::proxy::{FlowMode, LinkFaults};

use crate::kv;

/// Writes a value at the leader. Returns the parts that it has named as slow meanwhile, if the write has succeeded without
/// an election. Callers try again, because a busy machine can cause one, too.
fn write_in_one_term(cluster: &mut ProcessCluster, value: &str) -> Option<Vec<String>> {
    let leader = cluster.await_leader();
    let client: &Client = &cluster.clients[leader].impatient(Duration::from_secs(30));
    let term = client.status().ok()?["term"].clone();
    let mut named = Vec::new();
    let answer = std::thread::scope(|scope| {
        let write = scope.spawn(|| client.put("key", value, 20_000));
        eventually("the write ends", || {
            let status = client.status().ok()?;
            let slow = status["slow"].as_array().into_iter().flatten();
            named.extend(slow.filter_map(|slow| slow["part"].as_str()).map(str::to_owned));
            write.is_finished().then_some(())
        });
        write.join().expect("no panic")
    });
    (answer.ok()?.status == 200 && client.status().ok()?["term"] == term).then_some(named)
}

#[test]
fn large_value_passes_a_slow_link_without_an_election() {
    let (mut cluster, mesh) = kv::start_with_proxies(3);
    let there = FlowMode::Trickle { bytes: 1_000, pause: Duration::from_millis(10) };
    mesh.set(|_, _| LinkFaults { there, ..LinkFaults::default() });
    eventually("a value that takes two seconds is written, and the link is named", || {
        write_in_one_term(&mut cluster, &"x".repeat(200_000))?.contains(&"link".to_owned()).then_some(())
    });
}

#[cfg(target_os = "linux")]
#[test]
fn slow_disks_elect_a_leader_that_stays() {
    let mut cluster = kv::start(3);
    let library = cluster.path("slow_sync.so");
    let flag = cluster.path("is-slow");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/slow_sync.c");
    let mut compiler = spawn(std::process::Command::new("cc").args(["-shared", "-fPIC", source, "-o"]).arg(&library));
    assert!(compiler.wait().expect("the compiler runs").success());
    cluster.write_until_accepted("key", "first");
    for node in &mut cluster.nodes {
        node.kill();
        node.try_start(|command| command.env("LD_PRELOAD", &library).env("SLOW_SYNC_FLAG", &flag)).expect("it starts");
    }
    let leader = cluster.await_leader();
    std::fs::write(&flag, "").expect("the directory is writable");
    cluster.nodes[leader].kill();
    eventually("another leader is elected", || cluster.leader());
    eventually("a value is written, and the disks are named", || {
        write_in_one_term(&mut cluster, "second")?.contains(&"disk".to_owned()).then_some(())
    });
    eventually("a write that has too little time says what is slow", || {
        let leader = cluster.leader()?;
        let answer = cluster.clients[leader].put("key", "third", 100).ok().filter(|answer| answer.status == 503)?;
        answer.json()["detail"].as_str()?.contains("disk").then_some(())
    });
}
