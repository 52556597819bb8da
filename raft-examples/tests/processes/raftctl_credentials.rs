//! The credentials of `raftctl`: the local secret, the secret of a cluster, and certificates with lesser rights.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::{Command, ExitCode, Stdio};
use std::thread;

use clap::Parser;
use raft_test_clusters::{Client, ProcessCluster, spawn};

use crate::kv;

/// Runs a line of the shell in the cluster's directory, which also has the local secret. `$NODE` is the HTTP address of the first
/// node. Returns the exit code and all output.
pub(crate) fn shell(cluster: &ProcessCluster, line: &str) -> (Option<i32>, String) {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("umask 022; exec 2>&1; {line}")]).current_dir(&cluster.dir).stdout(Stdio::piped());
    command.env("CTL", env!("CARGO_BIN_EXE_raftctl")).env("NODE", cluster.ports.http(0));
    command.env("XDG_CONFIG_HOME", &cluster.dir).env_remove("RAFT_TOKEN").env_remove("RAFT_SECRET_FILE");
    let output = spawn(&mut command).wait_with_output().expect("a child of ours");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[track_caller]
pub(crate) fn succeed(cluster: &ProcessCluster, line: &str) -> String {
    let (code, said) = shell(cluster, line);
    assert_eq!(code, Some(0), "{line}: {said}");
    said
}

#[track_caller]
fn fail(cluster: &ProcessCluster, line: &str, code: i32, says: &str) {
    let (found, said) = shell(cluster, line);
    assert!(found == Some(code) && said.contains(says), "{line}: exit code {found:?}, {said}");
}

/// Starts the nodes without `--insecure`, with the local secret in the cluster's directory, and waits until they are ready.
pub(crate) fn start_protected(mut cluster: ProcessCluster) -> ProcessCluster {
    for node in &mut cluster.nodes {
        node.is_insecure = false;
        node.variables.insert("XDG_CONFIG_HOME".to_owned(), cluster.dir.display().to_string());
    }
    let mut cluster = cluster.started();
    cluster.expect("all nodes are ready", |cluster| {
        let is_ready = |node: &Client| node.send("GET", "/health/ready", b"").is_ok_and(|answer| answer.status == 200);
        cluster.clients.iter().all(is_ready).then_some(())
    });
    cluster
}

/// Starts nodes with the secret in the file `secret`.
pub(crate) fn start_with_secret(size: usize, options: &str) -> ProcessCluster {
    let cluster = kv::cluster();
    succeed(&cluster, "$CTL secret > secret");
    start_protected(cluster.with_founders(size, &format!("--secret secret {options}")))
}

#[test]
fn local_secret_needs_no_option_and_a_refusal_says_where_it_is() {
    let cluster = kv::cluster();
    // An operator may create it before the node's first start.
    fail(&cluster, "$CTL --node $NODE status", 1, "does not answer");
    let token = succeed(&cluster, "cat raft-actor/administer.token");
    let cluster = start_protected(cluster.with_founders(1, ""));
    assert_eq!(succeed(&cluster, "cat raft-actor/administer.token"), token);
    succeed(&cluster, "HTTP_PROXY=http://127.0.0.1:1 $CTL --node $NODE backup all");
    let place = cluster.path("raft-actor/administer.token").display().to_string();
    fail(&cluster, "XDG_CONFIG_HOME=$PWD/other $CTL --node $NODE status", 1, &place);
    fail(&cluster, "XDG_CONFIG_HOME=/dev/null $CTL --node $NODE status", 1, "cannot keep the local secret");
}

#[test]
fn token_does_not_follow_a_redirect() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address");
    let server = thread::spawn(move || {
        ["307 Temporary Redirect\r\nLocation: /other", "404 Not Found"].map(|answer| {
            let (mut client, _) = listener.accept().expect("raftctl connects");
            let lines = BufReader::new(&client).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            let has_token = Vec::from_iter(lines).iter().any(|line| line.contains("Bearer"));
            write!(client, "HTTP/1.1 {answer}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n").expect("a socket");
            has_token
        })
    });
    fail(&kv::cluster(), &format!("$CTL --node {address} status"), 1, "HTTP 404");
    assert_eq!(server.join().expect("no panic"), [true, false]);
}

#[test]
fn secret_reaches_all_nodes_and_no_other_secret_does() {
    let cluster = start_with_secret(3, "");
    assert_eq!(succeed(&cluster, "ls -l secret | cut -c 1-10"), "-rw-------\n");
    succeed(&cluster, "USER=ada SUDO_USER= $CTL --node http://$NODE --secret secret snapshot");
    assert!(cluster.nodes[0].printed().contains("raft:administer/ada sends POST"), "{}", cluster.nodes[0].printed());
    succeed(&cluster, "RAFT_TOKEN=forgotten RAFT_SECRET_FILE=secret $CTL --node $NODE members");
    // The first node names the others by http:// URLs.
    let record = "$CTL --node $NODE --secret secret record events > said 2>&1 &
        until [ $(grep -s '\"event\":\"status\"' events | wc -l) -ge 3 ]; do kill -0 $! || exit 1; sleep 0.1; done; kill $!";
    succeed(&cluster, record);

    fail(&cluster, "$CTL --node $NODE status", 1, "--secret FILE");
    fail(&cluster, "$CTL secret > other; $CTL --node $NODE --secret other --insecure status", 1, "another secret");
    fail(&cluster, "cp secret open; chmod 644 open; $CTL --node $NODE --secret open status", 1, "chmod o-rw");
    fail(&cluster, "$CTL --node $NODE --secret=\"$(cat secret)\" status", 2, "expected the path of a file");
}

#[test]
fn plain_node_is_asked_only_with_insecure() {
    let cluster = start_protected(kv::cluster().with_founders(1, ""));
    fail(&cluster, "$CTL secret > secret; $CTL --node $NODE --secret secret status", 1, "add --insecure");
    succeed(&cluster, "$CTL --node $NODE --secret secret --insecure backup all");
}

#[test]
fn backup_job_gets_backups_under_any_address_and_nothing_more() {
    let cluster = start_with_secret(1, "");
    for role in ["backup", "read"] {
        succeed(&cluster, &format!("$CTL cert client {role} --cluster test --role {role} --secret secret"));
    }
    // The certificate of the node does not name this form of its address.
    let unnamed = cluster.ports.http(0).replace("127.0.0.1", "http://0.0.0.0");
    let ask = |role: &str, command: &str| {
        format!(
            "$CTL --node {unnamed} --ca certs/ca.pem --cert certs/client-{role}.pem --key certs/client-{role}.key {command}"
        )
    };
    succeed(&cluster, &ask("backup", "backup backups --keep 1"));
    assert!(succeed(&cluster, &ask("backup", "backup backups --keep 1")).contains("removed"));
    fail(&cluster, &ask("backup", "snapshot"), 1, "may only backup");
    succeed(&cluster, &ask("read", "members"));
    fail(&cluster, &ask("read", "backup all"), 1, "may only read");

    let with_more_keys =
        "$CTL secret > next; cat secret >> next; $CTL cert client late --cluster test --role read --secret next";
    fail(&cluster, "$CTL cert client any --cluster test --secret secret", 1, "--role");
    fail(&cluster, with_more_keys, 1, "does not have the CAs of this secret");
    assert_eq!(
        succeed(&cluster, "$CTL cert ca --secret next --dir new > said; ls new; grep -c BEGIN new/ca.pem"),
        "ca.pem\n2\n"
    );
}

#[test]
fn plain_cluster_gets_a_secret_and_rotates_it_under_load() {
    let build = env!("CARGO_BIN_EXE_raft-kv");
    let words = ["raft-upgrade", "--secret", "--from", build, "--to", build, "--clients", "3"];
    let mut printed = Vec::new();
    let outcome = raft_tests::upgrade::main(&raft_tests::upgrade::Options::parse_from(words), &mut printed);
    let outcome = outcome.map_err(|error| error.to_string());
    assert_eq!(outcome, Ok(ExitCode::SUCCESS), "{}", String::from_utf8_lossy(&printed));
}
