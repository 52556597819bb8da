//! Tests of `raft-kv dev`, the first command of the README.

use raft_test_clusters::{Process, Program, eventually};

use crate::examples::example_path;
use crate::kv;

#[test]
fn dev_serves_through_every_node_and_keeps_its_data() {
    let mut dev = kv::start_dev(3);
    let process = &mut dev.nodes[0];
    let nodes = &dev.clients;
    let put = eventually("a write is accepted", || nodes[0].put("x", "3", 5000).ok().filter(|put| put.status == 200));
    assert!(put.json()["index"].is_u64() && put.json()["previous"].is_null(), "{put:?}");
    assert_eq!(nodes[2].get("x", 5000).expect("an answer").text, "3");
    let printed = process.printed();
    assert!(printed.contains("starting raft-kv with 3 nodes") && printed.contains("leads"), "{printed}");
    let first_try = format!("curl -X PUT {}/kv/x -d 3", dev.ports.http(0));
    assert!(printed.contains(&first_try), "{printed}");

    assert!(process.terminate().success(), "{}", process.printed());
    process.restart();
    let value = eventually("it serves again", || nodes[1].get("x", 5000).ok().filter(|get| get.status == 200));
    assert_eq!(value.text, "3");
}

#[test]
fn dev_refuses_changed_node_count_on_same_data() {
    let mut dev = kv::start_dev(1);
    dev.terminate(0);
    let process = dev.nodes[0].set("--nodes", 3);
    process.restart();
    assert!(!process.exited().success());
    assert!(process.printed().contains("--nodes 1"), "{}", process.printed());
}

#[test]
fn program_refuses_the_directory_of_another_one_unless_it_was_renamed() {
    let mut dev = kv::start_dev(1);
    let process = &mut dev.nodes[0];
    let nodes = &dev.clients;
    assert_eq!(nodes[0].put("x", "3", 20_000).expect("an answer").status, 200);
    assert!(process.terminate().success());
    let mut other = Process::new(Program::server(example_path("bank")), process.args.clone(), &dev.dir, "bank");
    other.restart();
    assert_eq!(other.exited().code(), Some(2));
    assert!(other.printed().contains("holds the data of the program raft-kv"), "{}", other.printed());

    let record = dev.dir.join("data/1/program");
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
    let mut dev = kv::cluster().with_dev(1);
    dev.nodes[0].set("--commands-version", 1).restart();
    let version = || dev.clients[0].status().ok()?["commands_version"].as_u64().filter(|version| *version > 0);
    assert_eq!(eventually("a version is agreed", version), 1);
}

#[test]
fn dev_finds_its_nodes_again_on_other_ports() {
    let mut before = kv::start_dev(3);
    assert_eq!(before.clients[1].put("x", "3", 20_000).expect("an answer").status, 200);
    before.terminate(0);
    let mut after = kv::cluster().with_dev(3);
    after.nodes[0].set("--data-dir", before.path("data").display()).restart();
    after.await_leader();
    assert_eq!(after.clients[0].get("x", 20_000).expect("an answer").text, "3");
}
