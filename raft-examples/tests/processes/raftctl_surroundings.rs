//! `raftctl` with a shell that runs its advice, behind a proxy, and on a network share.

use raft_test_clusters::{ProcessCluster, Program, eventually};
use raft_test_support::tools;

use crate::backup::run_in_shell;
use crate::bank::wait_for_turn;
use crate::examples::example_path;
use crate::nginx::start_nginx;
use crate::raftctl;
use crate::raftctl::{expect_success_on, run_expecting_failure};

/// Starts one host of the example `bank`, and founds its cluster with these words.
fn start_bank(init: &[&str]) -> ProcessCluster {
    wait_for_turn();
    let mut cluster = ProcessCluster::new(Program::server(example_path("bank")), 1_000);
    cluster.add("--join").restart();
    cluster.expect("the host answers", |cluster| cluster.clients[0].status().ok());
    expect_success_on(&cluster.clients[0], init);
    cluster
}

#[test]
fn printed_commands_end_the_holds_of_any_keys() {
    let cluster = start_bank(&["init"]);
    let host = &cluster.clients[0];
    let keys = ["--to=-1001234", "--to=--all", "--to=it's a \\", "--to=a\tb\n", r#"--to-json="a\u0000b""#];
    for key in keys {
        let set_aside = ["--node", host.base(), "messages", "set-aside", key];
        eventually("the shards take the filter", || raftctl::run(&set_aside).status.success().then_some(()));
    }
    let printed_commands = || {
        let listing = expect_success_on(host, &["messages"]);
        Vec::from_iter(listing.lines().filter_map(|line| Some(line.split_once("you run: raftctl ")?.1.to_owned())))
    };
    let commands = printed_commands();
    assert_eq!(commands.len(), keys.len(), "{commands:?}");
    for (at, command) in commands.iter().enumerate() {
        run_in_shell(&cluster.dir, &format!("$0 {command}"));
        assert_eq!(printed_commands(), commands[at + 1..]);
    }
}

#[test]
fn restore_names_the_limit_of_a_proxy() {
    let Some(nginx) = tools::find("nginx") else { return };
    let cluster = start_bank(&["init", "--for-restore"]);
    let address = cluster.ports.app(0);
    let node = cluster.clients[0].base();
    let http = format!("client_max_body_size 10; server {{ listen {address}; location / {{ proxy_pass {node}; }} }}");
    let _nginx = start_nginx(&nginx, &cluster.dir, &address, &http);
    let backup = concat!(env!("CARGO_MANIFEST_DIR"), "/../raft-actor/entities/tests/released/1/backup");
    let refusal = run_expecting_failure(&["--node", &address, "--json", "restore", backup]);
    assert!(refusal.contains("proxy") && refusal.contains("limit") && !refusal.contains("--node"), "{refusal}");
}

#[cfg(target_os = "linux")]
#[test]
fn backups_on_a_share_without_directory_sync_are_pruned() {
    let cluster = crate::kv::start(1);
    cluster.write_until_accepted("a", "1");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/no_directory_sync.c");
    let backup = format!("LD_PRELOAD=$PWD/share.so $0 --node {} backup share --keep 1", cluster.clients[0].base());
    run_in_shell(&cluster.dir, &format!("cc -shared -fPIC '{source}' -o share.so && {backup}"));
    assert!(run_in_shell(&cluster.dir, &backup).contains("\nremoved share/test-"));
    assert_eq!(run_in_shell(&cluster.dir, "ls share").lines().count(), 1);
}
