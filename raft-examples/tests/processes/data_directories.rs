//! Directories that are missing, in use, damaged, or belong to another node.

use std::fs;
use std::path::Path;

use raft_test_clusters::{ProcessCluster, eventually};

use crate::kv;
use crate::raftctl::run_expecting_success;

/// Starts a process like the first node, with other values for these options. It must end by itself. Returns its output.
#[track_caller]
fn start_error(cluster: &ProcessCluster, options: &[(&str, &str)]) -> String {
    let mut process = cluster.process("refused", cluster.args(0));
    options.iter().fold(&mut process, |process, (option, value)| process.set(option, value)).restart();
    let status = process.exited();
    let printed = process.printed();
    assert!(!status.success(), "expected a refusal: {printed}");
    fs::remove_file(cluster.path("refused.txt")).expect("it printed something");
    printed
}

#[test]
fn wiped_directory_under_known_id_gets_no_vote() {
    let mut cluster = kv::start(3);
    cluster.write_until_accepted("x", "3");
    cluster.await_leader();
    let keeper = 0;
    let wiped = 1;
    let other = 2;
    cluster.destroy(wiped);
    // Stop one of the other two nodes. The one that is left would have a majority with the vote of the wiped node, but
    // the wiped node must not vote.
    cluster.nodes[other].kill();
    cluster.nodes[wiped].restart();
    eventually("the wiped node says so", || cluster.nodes[wiped].printed().contains("wiped").then_some(()));

    let reaches_a_majority = (0..4).any(|attempt| {
        let answer = cluster.clients[keeper].put(&format!("wiped-{attempt}"), "x", 700).expect("an answer");
        answer.status != 503
    });
    assert!(!reaches_a_majority, "a wiped node was counted");
    let role = cluster.clients[wiped].status().expect("an answer")["role"].clone();
    assert!(role != "leader" && role != "candidate", "{role}");

    cluster.nodes[other].restart();
    cluster.write_until_accepted("x", "4");
}

/// The old process keeps its connections open, as on a dead disk.
#[test]
fn add_gives_the_vote_to_a_new_disk_while_the_old_process_hangs() {
    let mut cluster = kv::start(3);
    let leader = cluster.await_leader();
    let hung = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    cluster.write_until_accepted("x", "3");
    cluster.nodes[hung].pause();
    let node = cluster.clients[other].base().to_owned();
    let new_address = format!("{}={}", hung + 1, cluster.ports.raft(3));
    let new = cluster.add(&format!("--join {}", cluster.ports.raft(leader)));
    new.set("--id", hung + 1).set("--election-timeout-ms", 1_000).set("--heartbeat-ms", 100).restart();
    eventually("the members show that the new disk has no vote", || {
        run_expecting_success(&["--node", &node, "members"]).contains("does not count (other disk)").then_some(())
    });
    run_expecting_success(&["--node", &node, "--timeout", "1m", "add", &new_address]);
    cluster.nodes[other].kill();
    eventually("the new disk votes", || {
        cluster.clients[leader].put("x", "4", 1_000).ok().filter(|answer| answer.status == 200)
    });
}

#[test]
fn second_process_on_the_same_directory_is_refused() {
    let mut cluster = kv::start(1);
    let printed = start_error(&cluster, &[("--listen", &cluster.ports.raft(1)), ("--http", &cluster.ports.http(1))]);
    assert!(printed.contains("in use by another process"), "{printed}");
    assert!(cluster.nodes[0].is_running());
    cluster.write_until_accepted("x", "3");
}

#[test]
fn port_in_use_is_reported_before_any_write() {
    let cluster = kv::start(1);
    let raft = cluster.ports.raft(1);
    let http = cluster.ports.http(1);
    for (free, option) in [(("--http", &*http), "--listen"), (("--listen", &*raft), "--http")] {
        let printed = start_error(&cluster, &[("--data-dir", "fresh"), free]);
        assert!(printed.contains("in use") && printed.contains(option), "{printed}");
    }
    assert!(!cluster.path("fresh").exists());
}

#[test]
fn directory_of_another_node_or_cluster_is_refused() {
    let mut cluster = kv::start(1);
    cluster.nodes[0].terminate();
    let printed = start_error(&cluster, &[("--cluster", "other")]);
    assert!(printed.contains("belongs to"), "{printed}");
    let printed = start_error(&cluster, &[("--id", "2"), ("--peer", &format!("2={}", cluster.ports.raft(0)))]);
    assert!(printed.contains("belongs to"), "{printed}");
}

#[test]
fn file_in_place_of_the_directory_is_refused() {
    let cluster = kv::start(1);
    let file = cluster.path("file");
    fs::write(&file, "not a directory").expect("the temporary directory");
    let file = file.display().to_string();
    let raft = cluster.ports.raft(1);
    let http = cluster.ports.http(1);
    let printed = start_error(&cluster, &[("--data-dir", &file), ("--listen", &raft), ("--http", &http)]);
    assert!(printed.contains(&file), "{printed}");
}

#[test]
fn mid_log_damage_is_refused_with_file_and_advice() {
    let mut cluster = kv::start(1);
    let value = "damage-me-".repeat(100);
    for turn in 0..20 {
        cluster.write_until_accepted(&format!("k{turn}"), &value);
    }
    cluster.nodes[0].terminate();
    let file = flip_a_byte_within(&cluster.data_dir(0).join("wal"), value.as_bytes());
    let printed = start_error(&cluster, &[]);
    assert!(printed.contains("damaged") && printed.contains(&file), "{printed}");
}

/// Flips a bit in the first file below `dir` that contains `pattern`. Returns the name of the file.
fn flip_a_byte_within(dir: &Path, pattern: &[u8]) -> String {
    let mut folders = vec![dir.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).expect("a directory") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                folders.push(path);
                continue;
            }
            let mut bytes = fs::read(&path).expect("a file");
            if let Some(at) = bytes.windows(pattern.len()).position(|window| window == pattern) {
                bytes[at + pattern.len() / 2] ^= 1;
                fs::write(&path, bytes).expect("a file");
                return path.file_name().expect("a name").to_string_lossy().into_owned();
            }
        }
    }
    panic!("the value stands nowhere below {}", dir.display());
}
