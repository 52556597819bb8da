//! What protects a node from web pages, from old tokens and certificates, and from mistakes of its operator.

mod advice;
mod backups;
mod both_servers;
mod caches;
mod defaults;
mod embedded;
mod embedded_mains;
mod embedded_middleware;
mod front_ends;
mod options;
mod own_origins;
mod public_port;
mod reloads;
mod requests;
mod services;
mod streams;
mod streams_in_browsers;

use std::process::{Command, Stdio};

use raft_test_clusters::{Client, Process, ProcessCluster, Program, spawn};

use ureq::tls::{Certificate, RootCerts, TlsConfig};

use crate::kv;

/// A node that is a cluster by itself. Commands run in its directory.
struct Site {
    cluster: ProcessCluster,
}

impl Site {
    fn new() -> Self {
        Self { cluster: kv::cluster().with_founders(1, "") }
    }

    /// Also creates a CA, and certificates for nodes 1 and 2 and for the client `ada`.
    fn with_certificates() -> Self {
        let site = Self::new();
        site.succeed("$CTL cert ca && $CTL cert node 1,2 --cluster test && $CTL cert client ada --cluster test");
        site
    }

    /// Returns the TLS settings of an HTTP client that trusts the CA of this site.
    fn client_tls(&self) -> TlsConfig {
        let ca = Certificate::from_pem(self.succeed("cat certs/ca.pem").as_bytes()).expect("a certificate");
        #[allow(deprecated, reason = "only for its lack of post-quantum algorithms")]
        let algorithms = raft_transport::tls::rustls::crypto::ring::default_provider();
        let trusting = TlsConfig::builder().root_certs(RootCerts::new_with_certs(&[ca]));
        trusting.unversioned_rustls_crypto_provider(algorithms.into()).build()
    }

    /// Returns a process for the node, with more options.
    fn node(&self, program: Program, more: &str) -> Process {
        let args = self.cluster.args(0).into_iter().chain(more.split_whitespace().map(str::to_owned));
        Process::new(program, args.collect(), &self.cluster.dir, "node")
    }

    fn start(&self, more: &str) -> Process {
        self.node(kv::program(), more).serving()
    }

    fn client(&self) -> Client {
        self.cluster.ports.client(0)
    }

    /// Runs a line of the shell with the usual umask. `$KV` is the command of the node, `$CTL` is `raftctl`, and `$NODE` the
    /// node's HTTP address. Returns the exit code and all output.
    fn run(&self, line: &str) -> (Option<i32>, String) {
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("umask 022; exec 2>&1; {line}")])
            .current_dir(&self.cluster.dir)
            .env_remove("RAFT_TOKEN");
        command.env("KV", format!("{} {}", env!("CARGO_BIN_EXE_raft-kv"), self.cluster.args(0).join(" ")));
        command
            .env("CTL", env!("CARGO_BIN_EXE_raftctl"))
            .env("NODE", self.cluster.ports.http(0))
            .stdout(Stdio::piped());
        let output = spawn(&mut command).wait_with_output().expect("a child of ours");
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> String {
        let (code, said) = self.run(line);
        assert_eq!(code, Some(0), "{line}: {said}");
        said
    }

    /// Runs a line that must end with this exit code, and say this.
    #[track_caller]
    fn fail(&self, line: &str, code: i32, says: &str) {
        let (found, said) = self.run(line);
        assert!(found == Some(code) && said.contains(says), "{line}: exit code {found:?}, {said}");
    }
}

/// The options for the certificate of node 1.
const TLS: &str = "--tls-ca certs/ca.pem --tls-cert certs/node-1.pem --tls-key certs/node-1.key";
