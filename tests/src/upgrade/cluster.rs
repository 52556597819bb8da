//! Three `raft-kv` processes, each of which can run another build after a restart.

use std::fs::File;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use std::{fs, io};

use serde_json::Value;

use super::client::Client;

pub(super) const NODES: usize = 3;

/// How long to wait for something that a working cluster does within seconds.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(10);
/// Number of entries after which a node takes a snapshot. It is small, so that nodes get snapshots of the other build.
const SNAPSHOT_EVERY: u64 = 300;
/// How many entries a node that returns may lack and still count as caught up. Clients write continually.
const LAG_MAX: u64 = 200;
/// Number of last lines of a node's output in an error.
const OUTPUT_LINES: usize = 20;

/// Why the cluster cannot continue.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// A process cannot be started, or a file cannot be written.
    #[error("cannot {action}: {source}")]
    Io {
        /// The operation that failed.
        action: String,
        /// The error that the operating system reported.
        source: io::Error,
    },
    /// A node has ended by itself.
    #[error("node {node} ({build}) has ended by itself; the end of its output:\n{output}")]
    Ended {
        /// The id of the node whose process has ended.
        node: usize,
        /// The name of the build that the node ran.
        build: String,
        /// The last lines that the node printed.
        output: String,
    },
    /// An event that is expected of a working cluster has not happened in time.
    #[error("not within {} s: {what}", PATIENCE.as_secs())]
    Late {
        /// A description of the event that did not happen.
        what: String,
    },
}

fn io_error(action: impl Into<String>) -> impl FnOnce(io::Error) -> ClusterError {
    let action = action.into();
    move |source| ClusterError::Io { action, source }
}

/// A node, and the process that runs it.
struct Node {
    args: Vec<String>,
    output: PathBuf,
    /// The running process, and the name of its build.
    running: Option<(Child, String)>,
    client: Client,
}

pub(super) struct Cluster {
    nodes: Vec<Node>,
}

impl Cluster {
    /// Prepares a cluster that keeps its data and its output in `dir`. Starts no node.
    pub(super) fn new(dir: &Path, election_timeout_ms: u64) -> Result<Self, ClusterError> {
        fs::create_dir_all(dir).map_err(io_error(format!("create {}", dir.display())))?;
        let ports = free_ports()?;
        let http = |at: usize| format!("127.0.0.1:{}", ports[at]);
        let raft = |at: usize| format!("127.0.0.1:{}", ports[NODES + at]);
        let node = |at: usize| {
            let mut args = vec!["node".to_owned()];
            let mut option = |name: &str, value: String| args.extend([name.to_owned(), value]);
            option("--id", (at + 1).to_string());
            option("--cluster", "upgrade".to_owned());
            option("--data-dir", dir.join(format!("data-{}", at + 1)).display().to_string());
            option("--listen", raft(at));
            option("--http", http(at));
            option("--election-timeout-ms", election_timeout_ms.to_string());
            option("--heartbeat-ms", (election_timeout_ms / 10).to_string());
            option("--snapshot-every", SNAPSHOT_EVERY.to_string());
            (0..NODES).for_each(|peer| option("--peer", format!("{}={}", peer + 1, raft(peer))));
            let output = dir.join(format!("node-{}.txt", at + 1));
            Node { args, output, running: None, client: Client::new(&http(at)) }
        };
        Ok(Self { nodes: (0..NODES).map(node).collect() })
    }

    /// Returns a client of each node.
    pub(super) fn clients(&self) -> Vec<Client> {
        self.nodes.iter().map(|node| node.client.another()).collect()
    }

    /// Starts a node with this program.
    pub(super) fn start(&mut self, at: usize, program: &Path, build: &str) -> Result<(), ClusterError> {
        let node = &mut self.nodes[at];
        let output = File::options().create(true).append(true).open(&node.output);
        let output = output.map_err(io_error(format!("write to {}", node.output.display())))?;
        let errors = output.try_clone().map_err(io_error("open a file twice"))?;
        let child = Command::new(program)
            .args(&node.args)
            .env("RUST_LOG", "info")
            .stdin(Stdio::null())
            .stdout(output)
            .stderr(errors)
            .spawn()
            .map_err(io_error(format!("run {}", program.display())))?;
        node.running = Some((child, build.to_owned()));
        Ok(())
    }

    /// Stops a node, and waits until its process has ended.
    pub(super) fn stop(&mut self, at: usize, kill: bool) -> Result<(), ClusterError> {
        let Some((mut child, build)) = self.nodes[at].running.take() else { return Ok(()) };
        if kill {
            child.kill().map_err(io_error("kill a node"))?;
        } else {
            let sent = Command::new("kill").args(["-TERM", &child.id().to_string()]).status();
            sent.map_err(io_error("run the command `kill`"))?;
        }
        let begun = Instant::now();
        while child.try_wait().map_err(io_error("wait for a node"))?.is_none() {
            if begun.elapsed() > PATIENCE {
                self.nodes[at].running = Some((child, build));
                return Err(ClusterError::Late { what: format!("node {} stops", at + 1) });
            }
            thread::sleep(POLL_EVERY);
        }
        Ok(())
    }

    /// Polls until `found` returns a value. Fails if a node ends meanwhile.
    pub(super) fn wait_for<T>(
        &mut self,
        what: &str,
        mut found: impl FnMut(&Self) -> Option<T>,
    ) -> Result<T, ClusterError> {
        let begun = Instant::now();
        loop {
            if let Some(result) = found(self) {
                return Ok(result);
            }
            for (at, node) in self.nodes.iter_mut().enumerate() {
                if let Some((child, build)) = &mut node.running
                    && child.try_wait().map_err(io_error("look after a node"))?.is_some()
                {
                    let (build, output) = (build.clone(), last_lines(&node.output));
                    return Err(ClusterError::Ended { node: at + 1, build, output });
                }
            }
            if begun.elapsed() > PATIENCE {
                return Err(ClusterError::Late { what: what.to_owned() });
            }
            thread::sleep(POLL_EVERY);
        }
    }

    /// Returns the status of each running node that answers.
    fn statuses(&self) -> impl Iterator<Item = (usize, Value)> {
        let running = self.nodes.iter().enumerate().filter(|(_, node)| node.running.is_some());
        running.filter_map(|(at, node)| Some((at, node.client.status()?)))
    }

    /// Returns the node that leads in the latest term, if one says so.
    pub(super) fn leader(&self) -> Option<(usize, Value)> {
        let leading = self.statuses().filter(|(_, status)| status["role"] == "leader");
        leading.max_by_key(|(_, status)| status["term"].as_u64())
    }

    /// Returns whether the leader's log begins after the last entry of a node. That node then needs a snapshot.
    pub(super) fn has_purged(&self, last_log_index: u64) -> bool {
        self.leader().is_some_and(|(_, leader)| leader["first_log_index"].as_u64() > Some(last_log_index + 1))
    }

    /// Returns the last index in the log of a node.
    pub(super) fn last_log_index(&self, at: usize) -> Option<u64> {
        self.nodes[at].client.status()?["last_log_index"].as_u64()
    }

    /// Returns whether a node has all entries except the last few.
    pub(super) fn has_caught_up(&self, at: usize) -> bool {
        let Some((leader, status)) = self.leader() else { return false };
        let matched = status["peers"][(at + 1).to_string()]["match_index"].as_u64().unwrap_or(0);
        leader == at || matched > 0 && Some(matched + LAG_MAX) >= status["last_log_index"].as_u64()
    }

    /// Returns whether all nodes have logs of the same length, and have applied them completely.
    pub(super) fn is_level(&self) -> bool {
        let mut indexes: Vec<Option<u64>> = self
            .statuses()
            .flat_map(|(_, status)| ["last_applied", "last_log_index"].map(|field| status[field].as_u64()))
            .collect();
        let is_complete = indexes.len() == 2 * NODES;
        indexes.dedup();
        is_complete && indexes.len() == 1
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for (child, _) in self.nodes.iter_mut().filter_map(|node| node.running.as_mut()) {
            // Killing a process fails if it has already ended.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn last_lines(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(OUTPUT_LINES)..].join("\n")
}

/// Finds neighbouring ports that are free now. They are below the range from which systems take the ports of outgoing
/// connections, so that they stay free while a node is down.
fn free_ports() -> Result<Vec<u16>, ClusterError> {
    let mut last = None;
    for _ in 0..100 {
        let random = u16::try_from(RandomState::new().build_hasher().finish() % 2_000).expect("below 2 000");
        let first = 12_000 + random * 8;
        let ports: Vec<u16> = (first..).take(2 * NODES).collect();
        let bound: io::Result<Vec<TcpListener>> =
            ports.iter().map(|port| TcpListener::bind(("127.0.0.1", *port))).collect();
        match bound {
            Ok(_) => return Ok(ports),
            Err(error) => last = Some(error),
        }
    }
    Err(io_error("find free ports")(last.expect("it was tried")))
}
