//! Real processes with certificates that `raftctl cert` has created.

use std::path::{Path, PathBuf};
use std::process::Command;

use raft_kv::state_machine::{Command as Write, Kv};
use raft_transport::RemoteClient;
use raft_transport::tls::Tls;

use crate::background_writers::Writers;
use crate::kv;
use crate::rolling_restart::{self, restart};

/// Runs `raftctl cert` to create certificates, and returns its output.
fn run_raftctl_cert(dir: &Path, args: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftctl"));
    let output = command.arg("cert").args(args.split(' ')).arg("--dir").arg(dir).output().expect("raftctl");
    assert!(output.status.success(), "{args}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

/// Connects a client to the cluster, and writes something.
async fn connect_and_write(addresses: &[String], tls: Option<Tls>) -> Result<(), String> {
    let client = RemoteClient::<Kv>::builder("test", addresses.iter().cloned());
    let client = match tls {
        Some(tls) => client.tls(tls),
        None => client,
    };
    let kv = client.connect().await.map_err(|error| error.to_string())?;
    let outcomes = kv.write_many((0..100).map(|key| Write::Put { key: format!("k{key}"), value: "x".repeat(10_000) }));
    outcomes.await.into_iter().try_for_each(|outcome| outcome.map(drop).map_err(|error| error.to_string()))
}

#[test]
fn rolling_switch_to_tls_fails_no_write() {
    let mut cluster = kv::start(3);
    let dir: PathBuf = cluster.path("certs");
    run_raftctl_cert(&dir, "ca");
    let options = run_raftctl_cert(&dir, "node 1 2 3 --cluster test");
    run_raftctl_cert(&dir, "client counter --cluster test");
    let load = Writers::start(&cluster.clients, 2, rolling_restart::write_until_accepted);
    load.await_progress();
    for mode in ["prefer", "require"] {
        for (at, line) in options.lines().enumerate() {
            // `raftctl cert` has printed one line for each node. Take this node's TLS options from its line.
            let mut args = cluster.args(at);
            args.extend(line.split(' ').skip_while(|word| *word != "--tls-ca").map(str::to_owned));
            args.extend(["--tls-mode".to_owned(), mode.to_owned()]);
            restart(&mut cluster, &load, at, args);
        }
    }
    load.stop_and_verify(&cluster.clients);

    for client in &cluster.clients {
        let metrics = client.send("GET", "/raft/metrics", b"").expect("metrics");
        let value = |name: &str| metrics.metric(name).unwrap_or_else(|| panic!("{name}: {}", metrics.text));
        assert_eq!(value("raft_unencrypted_connections"), 0);
        assert!(value("raft_tls_certificate_expiry_timestamp_seconds") > 1_700_000_000);
    }

    let addresses: Vec<String> = (0..3).map(|at| cluster.ports.raft(at)).collect();
    let file = |name: &str| dir.join(name);
    let tls =
        Tls::from_files(file("ca.pem"), file("client-counter.pem"), file("client-counter.key")).expect("a client");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        connect_and_write(&addresses, Some(tls)).await.expect("it has a certificate");
        let refused = connect_and_write(&addresses, None).await.expect_err("it has none");
        assert!(refused.contains("accepts only connections with TLS"), "{refused}");
    });
}
