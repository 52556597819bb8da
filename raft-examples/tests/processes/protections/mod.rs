//! What protects a node from web pages, from old tokens and certificates, and from mistakes of its operator.

mod advice;
mod backups;
mod options;
mod reloads;
mod requests;
mod services;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::client::{Client, eventually};
use crate::process::{PortBlock, Process, node_args, spawn};

/// A directory and ports for a node that is a cluster by itself. Commands run in that directory.
struct Site {
    dir: TempDir,
    ports: PortBlock,
}

impl Site {
    fn new() -> Self {
        Self { dir: TempDir::new().expect("a temporary directory"), ports: PortBlock::reserve() }
    }

    /// Also creates a CA, and certificates for nodes 1 and 2 and for the client `ada`.
    fn with_certificates() -> Self {
        let site = Self::new();
        site.succeed("$CTL cert ca && $CTL cert node 1,2 --cluster test && $CTL cert client ada --cluster test");
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn args(&self, more: &str) -> Vec<String> {
        let mut args = node_args(1, Path::new("data"), &self.ports.raft(0), &self.ports.http(0), 300);
        args.push(format!("--peer=1={}", self.ports.raft(0)));
        args.extend(more.split_whitespace().map(str::to_owned));
        args
    }

    /// Starts the node with more options, and waits until it serves.
    fn start(&self, more: &str) -> Process {
        let mut node = Process::new(env!("CARGO_BIN_EXE_raft-kv"), self.args(more), &self.path("node.txt"));
        node.try_start(|command| command.current_dir(self.dir.path())).expect("the program can be started");
        eventually("the node serves", || {
            assert!(node.is_running(), "{}", node.printed());
            node.printed().contains(" serves http").then_some(())
        });
        node
    }

    fn client(&self) -> Client {
        self.ports.client(0)
    }

    /// Runs a line of the shell with the usual umask. `$KV` is the command of the node, `$CTL` is `raftctl`, and `$NODE` the
    /// node's HTTP address. Returns the exit code and all output.
    fn run(&self, line: &str) -> (Option<i32>, String) {
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("umask 022; exec 2>&1; {line}")])
            .current_dir(self.dir.path())
            .env_remove("RAFT_TOKEN");
        command.env("KV", format!("{} {}", env!("CARGO_BIN_EXE_raft-kv"), self.args("").join(" ")));
        command.env("CTL", env!("CARGO_BIN_EXE_raftctl")).env("NODE", self.ports.http(0)).stdout(Stdio::piped());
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
