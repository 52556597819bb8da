//! Directories that are missing, in use, damaged, or belong to another node.

use std::fs;
use std::path::Path;

use crate::client::eventually;
use crate::cluster::{Cluster, start_kv};
use crate::process::{PortBlock, node_args};
use crate::raftctl::run_expecting_success;

/// Replaces the value of an option.
fn with_option(mut args: Vec<String>, option: &str, value: &str) -> Vec<String> {
    let at = args.iter().position(|arg| arg == option).expect("the option is there");
    args[at + 1] = value.to_owned();
    args
}

/// Starts a process that is expected to end by itself. Returns its output.
#[track_caller]
fn start_error(cluster: &Cluster, args: Vec<String>) -> String {
    let mut process = start_kv(args, &cluster.dir.path().join("refused.txt"));
    let status = process.exited();
    let printed = process.printed();
    assert!(!status.success(), "expected a refusal: {printed}");
    fs::remove_file(cluster.dir.path().join("refused.txt")).expect("it printed something");
    printed
}

#[test]
fn wiped_directory_under_known_id_gets_no_vote() {
    let mut cluster = Cluster::start(3);
    cluster.write_until_accepted("x", "3");
    cluster.await_leader();
    let (keeper, wiped, other) = (0, 1, 2);
    cluster.nodes[wiped].kill();
    fs::remove_dir_all(cluster.data_dir(wiped)).expect("the directory of the killed node");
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
    let mut cluster = Cluster::start(3);
    let leader = cluster.await_leader();
    let (hung, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.write_until_accepted("x", "3");
    cluster.nodes[hung].pause();
    let ports = PortBlock::reserve();
    let (node, new_address) = (cluster.clients[other].base().to_owned(), format!("{}={}", hung + 1, ports.raft(0)));
    let mut args = node_args(hung + 1, &cluster.dir.path().join("new"), &ports.raft(0), &ports.http(0), 1_000);
    args.extend(["--join".to_owned(), cluster.raft_address(leader)]);
    let _new = start_kv(args, &cluster.dir.path().join("new.txt"));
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
    let mut cluster = Cluster::start(1);
    let ports = PortBlock::reserve();
    let args = with_option(cluster.args(0), "--listen", &ports.raft(0));
    let printed = start_error(&cluster, with_option(args, "--http", &ports.http(0)));
    assert!(printed.contains("in use by another process"), "{printed}");
    assert!(cluster.nodes[0].is_running());
    cluster.write_until_accepted("x", "3");
}

#[test]
fn port_in_use_is_reported_before_any_write() {
    let cluster = Cluster::start(1);
    let ports = PortBlock::reserve();
    let fresh = with_option(cluster.args(0), "--data-dir", &cluster.dir.path().join("fresh").display().to_string());
    let taken_raft = with_option(fresh.clone(), "--http", &ports.http(0));
    let taken_http = with_option(fresh, "--listen", &ports.raft(0));
    for (args, option) in [(taken_raft, "--listen"), (taken_http, "--http")] {
        let printed = start_error(&cluster, args);
        assert!(printed.contains("in use") && printed.contains(option), "{printed}");
    }
    assert!(!cluster.dir.path().join("fresh").exists());
}

#[test]
fn directory_of_another_node_or_cluster_is_refused() {
    let mut cluster = Cluster::start(1);
    cluster.nodes[0].terminate();
    let printed = start_error(&cluster, with_option(cluster.args(0), "--cluster", "other"));
    assert!(printed.contains("belongs to"), "{printed}");
    let id = with_option(cluster.args(0), "--id", "2");
    let peer = id.iter().find(|arg| arg.starts_with("1=")).expect("a peer").replacen("1=", "2=", 1);
    let printed = start_error(&cluster, with_option(id, "--peer", &peer));
    assert!(printed.contains("belongs to"), "{printed}");
}

#[test]
fn file_in_place_of_the_directory_is_refused() {
    let cluster = Cluster::start(1);
    let file = cluster.dir.path().join("file");
    fs::write(&file, "not a directory").expect("the temporary directory");
    let ports = PortBlock::reserve();
    let args = with_option(cluster.args(0), "--data-dir", &file.display().to_string());
    let args = with_option(with_option(args, "--listen", &ports.raft(0)), "--http", &ports.http(0));
    let printed = start_error(&cluster, args);
    assert!(printed.contains(&file.display().to_string()), "{printed}");
}

#[test]
fn mid_log_damage_is_refused_with_file_and_advice() {
    let mut cluster = Cluster::start(1);
    let value = "damage-me-".repeat(100);
    for turn in 0..20 {
        cluster.write_until_accepted(&format!("k{turn}"), &value);
    }
    cluster.nodes[0].terminate();
    let file = flip_a_byte_within(&cluster.data_dir(0), value.as_bytes());
    let printed = start_error(&cluster, cluster.args(0));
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
