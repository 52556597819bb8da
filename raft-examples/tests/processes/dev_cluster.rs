//! Tests of `raft-kv dev`, the first command of the README.

use tempfile::TempDir;

use crate::client::{Client, eventually};
use crate::cluster::start_kv;
use crate::examples::example_path;
use crate::process::{PortBlock, Process};

pub(crate) fn dev_args(dir: &TempDir, ports: &PortBlock, nodes: usize) -> Vec<String> {
    dev_args_with_timeout(dir, ports, nodes, 300)
}

pub(crate) fn dev_args_with_timeout(
    dir: &TempDir,
    ports: &PortBlock,
    nodes: usize,
    election_timeout_ms: u64,
) -> Vec<String> {
    let mut args: Vec<String> = ["dev"].map(str::to_owned).into();
    let mut option = |name: &str, value: String| args.extend([name.to_owned(), value]);
    option("--nodes", nodes.to_string());
    option("--http-base", ports.port(0).to_string());
    option("--raft-base", ports.port(5).to_string());
    option("--data-dir", dir.path().join("data").display().to_string());
    option("--election-timeout-ms", election_timeout_ms.to_string());
    option("--heartbeat-ms", (election_timeout_ms / 10).to_string());
    args
}

/// Starts `raft-kv dev` with at most four nodes, and waits until they know a leader.
pub(crate) fn start_dev_cluster(dir: &TempDir, ports: &PortBlock, nodes: usize) -> (Process, Vec<Client>) {
    let mut process = start_kv(dev_args(dir, ports, nodes), &dir.path().join("dev.txt"));
    let clients: Vec<Client> = (0..nodes).map(|at| ports.client(at)).collect();
    eventually("it serves", || {
        assert!(process.is_running(), "{}", process.printed());
        let leads = |client: &Client| client.status().is_ok_and(|status| status["leader_id"].is_u64());
        clients.iter().all(leads).then_some(())
    });
    (process, clients)
}

#[test]
fn dev_serves_through_every_node_and_keeps_its_data() {
    let (dir, ports) = (TempDir::new().expect("a temporary directory"), PortBlock::reserve());
    let (mut process, nodes) = start_dev_cluster(&dir, &ports, 3);
    let put = eventually("a write is accepted", || nodes[0].put("x", "3", 5000).ok().filter(|put| put.status == 200));
    assert!(put.json()["index"].is_u64() && put.json()["previous"].is_null(), "{put:?}");
    assert_eq!(nodes[2].get("x", 5000).expect("an answer").text, "3");
    let printed = process.printed();
    assert!(printed.contains("starting raft-kv with 3 nodes") && printed.contains("leads"), "{printed}");
    let first_try = format!("curl -X PUT {}/kv/x -d 3", ports.http(0));
    assert!(printed.contains(&first_try), "{printed}");

    assert!(process.terminate().success(), "{}", process.printed());
    process.restart();
    let value = eventually("it serves again", || nodes[1].get("x", 5000).ok().filter(|get| get.status == 200));
    assert_eq!(value.text, "3");
}

#[test]
fn dev_refuses_changed_node_count_on_same_data() {
    let (dir, ports) = (TempDir::new().expect("a temporary directory"), PortBlock::reserve());
    let (mut process, _) = start_dev_cluster(&dir, &ports, 1);
    assert!(process.terminate().success());
    let mut process = start_kv(dev_args(&dir, &ports, 3), &dir.path().join("dev.txt"));
    assert!(!process.exited().success());
    assert!(process.printed().contains("--nodes 1"), "{}", process.printed());
}

#[test]
fn program_refuses_the_directory_of_another_one_unless_it_was_renamed() {
    let (dir, ports) = (TempDir::new().expect("a temporary directory"), PortBlock::reserve());
    let (mut process, nodes) = start_dev_cluster(&dir, &ports, 1);
    assert_eq!(nodes[0].put("x", "3", 20_000).expect("an answer").status, 200);
    assert!(process.terminate().success());
    let mut other = Process::new(example_path("bank"), dev_args(&dir, &ports, 1), &dir.path().join("bank.txt"));
    other.restart();
    assert_eq!(other.exited().code(), Some(2));
    assert!(other.printed().contains("holds the data of the program raft-kv"), "{}", other.printed());

    let record = dir.path().join("data/1/program");
    std::fs::write(&record, "former-name").expect("a file");
    process.restart();
    assert_eq!(process.exited().code(), Some(2));
    assert!(process.printed().contains(&format!("delete the file {}", record.display())), "{}", process.printed());
    std::fs::remove_file(record).expect("a file");
    process.restart();
    eventually("it has its data", || nodes[0].get("x", 5000).ok().filter(|get| get.text == "3"));
}

#[test]
fn dev_keeps_the_version_of_commands_that_it_is_given() {
    let (dir, ports) = (TempDir::new().expect("a temporary directory"), PortBlock::reserve());
    let args = [dev_args(&dir, &ports, 1), vec!["--commands-version=1".to_owned()]].concat();
    let _process = start_kv(args, &dir.path().join("dev.txt"));
    let version = || ports.client(0).status().ok()?["commands_version"].as_u64().filter(|version| *version > 0);
    assert_eq!(eventually("a version is agreed", version), 1);
}

#[test]
fn dev_finds_its_nodes_again_on_other_ports() {
    let (dir, before) = (TempDir::new().expect("a temporary directory"), PortBlock::reserve());
    let (mut process, nodes) = start_dev_cluster(&dir, &before, 3);
    assert_eq!(nodes[1].put("x", "3", 20_000).expect("an answer").status, 200);
    assert!(process.terminate().success());
    let after = PortBlock::reserve();
    let (_process, nodes) = start_dev_cluster(&dir, &after, 3);
    assert_eq!(nodes[0].get("x", 20_000).expect("an answer").text, "3");
}
