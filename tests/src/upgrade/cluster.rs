//! Three processes, each of which can run another build after a restart.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use serde_json::Value;

use super::build_binaries::Build;
use super::options::{Options, Program};
use crate::kv::client::{Client, DEADLINE, poll};
use crate::kv::process::{PortBlock, Process, node_args};

pub(super) const NODES: usize = 3;

/// How long to wait for the status of a node.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Number of entries after which a node takes a snapshot. It is small, so that nodes get snapshots of the other build.
const SNAPSHOT_EVERY: u64 = 300;
/// The same for one of many groups, which gets only a small share of the writes.
const SNAPSHOT_EVERY_IN_GROUP: u64 = 20;
/// How many entries a node that returns may lack and still count as caught up. Clients write continually.
const LAG_MAX: u64 = 200;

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
    #[error("not within {} s: {what}", DEADLINE.as_secs())]
    Late {
        /// A description of the event that did not happen.
        what: String,
    },
}

fn io_error(action: impl Into<String>) -> impl FnOnce(io::Error) -> ClusterError {
    let action = action.into();
    move |source| ClusterError::Io { action, source }
}

pub(super) struct Cluster {
    /// Each node's process, and the name of its build.
    nodes: Vec<(Process, String)>,
    pub(super) clients: Vec<Client>,
    /// The highest version of commands that nodes may use from their next start on. Without a limit, the cluster begins
    /// the version of the new build, and cannot go back.
    pub(super) commands_version_max: Option<u64>,
    pub(super) ports: PortBlock,
    data_dirs: [PathBuf; NODES],
    /// Whether a node has lost its disk, so that it must start with `--join`.
    joins: [bool; NODES],
}

impl Cluster {
    /// Prepares a cluster that keeps its data and its output in `dir`. Starts no node.
    pub(super) fn new(dir: &Path, options: &Options) -> Result<Self, ClusterError> {
        fs::create_dir_all(dir).map_err(io_error(format!("create {}", dir.display())))?;
        let ports = PortBlock::reserve();
        let data_dirs: [_; NODES] = std::array::from_fn(|at| dir.join(format!("data-{}", at + 1)));
        let snapshot_every = if options.program == Program::Kv { SNAPSHOT_EVERY } else { SNAPSHOT_EVERY_IN_GROUP };
        let node = |at: usize| {
            let mut args =
                node_args(at + 1, &data_dirs[at], &ports.raft(at), &ports.http(at), options.election_timeout_ms);
            args.extend(["--snapshot-every".to_owned(), snapshot_every.to_string()]);
            args.extend(
                (0..NODES).flat_map(|peer| ["--peer".to_owned(), format!("{}={}", peer + 1, ports.raft(peer))]),
            );
            (Process::new("raft-kv", args, &dir.join(format!("node-{}.txt", at + 1))), String::new())
        };
        let clients = (0..NODES).map(|at| ports.client(at).impatient(WAIT_MAX)).collect();
        let nodes = (0..NODES).map(node).collect();
        Ok(Self { nodes, clients, commands_version_max: None, ports, data_dirs, joins: [false; NODES] })
    }

    /// Starts a node with this build.
    pub(super) fn start(&mut self, at: usize, build: &Build) -> Result<(), ClusterError> {
        let (process, name) = &mut self.nodes[at];
        (process.program, *name) = (build.program.clone(), build.name.clone());
        // Builds without this option ignore the variable.
        let limit = self.commands_version_max.map(|version| ("RAFT_KV_COMMANDS_VERSION", version.to_string()));
        process
            .try_start(|command| command.envs(limit).args(self.joins[at].then_some("--join")))
            .map_err(io_error(format!("run {}", build.program.display())))
    }

    /// Stops a node, and waits until its process has ended.
    pub(super) fn stop(&mut self, at: usize, kill: bool) -> Result<(), ClusterError> {
        let (process, _) = &mut self.nodes[at];
        if !kill {
            process.try_signal("-TERM").map_err(io_error("run the command `kill`"))?;
            poll(|| process.has_exited())
                .ok_or_else(|| ClusterError::Late { what: format!("node {} stops", at + 1) })?;
        }
        process.kill();
        Ok(())
    }

    /// Deletes the data directory of a stopped node.
    pub(super) fn delete_data(&mut self, at: usize) -> Result<(), ClusterError> {
        self.joins[at] = true;
        fs::remove_dir_all(&self.data_dirs[at]).map_err(io_error(format!("delete {}", self.data_dirs[at].display())))
    }

    /// Polls until `found` returns a value. Fails if a node ends meanwhile.
    pub(super) fn wait_for<T>(
        &mut self,
        what: &str,
        mut found: impl FnMut(&Self) -> Option<T>,
    ) -> Result<T, ClusterError> {
        let result = poll(|| found(self).map(Ok).or_else(|| self.check_none_exited().map(Err)));
        result.unwrap_or_else(|| Err(ClusterError::Late { what: what.to_owned() }))
    }

    /// Returns an error if a node has ended by itself.
    fn check_none_exited(&mut self) -> Option<ClusterError> {
        (1..).zip(&mut self.nodes).find_map(|(node, (process, build))| {
            process.has_exited().map(|_| ClusterError::Ended {
                node,
                build: build.clone(),
                output: process.last_lines(),
            })
        })
    }

    /// Returns the node that leads in the latest term, if one says so.
    pub(super) fn leader(&self) -> Option<(usize, Value)> {
        let statuses = self.clients.iter().enumerate().filter_map(|(at, client)| Some((at, client.status().ok()?)));
        statuses.filter(|(_, status)| status["role"] == "leader").max_by_key(|(_, status)| status["term"].as_u64())
    }

    /// Returns the version of commands that the cluster uses, once that is the latest that the leader's build knows.
    pub(super) fn settled_commands_version(&self) -> Option<u64> {
        let (_, leader) = self.leader()?;
        let version = |field: &str| leader[field].as_u64().unwrap_or(0);
        (version("commands_version") == version("commands_version_max")).then(|| version("commands_version"))
    }

    /// Returns the index of a listing. A watch from there must miss nothing.
    pub(super) fn listing_index(&self) -> Option<u64> {
        // The history begins shortly after the version. A listing from before that may be too old to watch from.
        let node = &self.clients[self.leader()?.0];
        node.send("HEAD", "/watch", b"").ok().filter(|response| response.status == 200)?;
        node.send("GET", "/kv?limit=1", b"").ok()?.json()["index"].as_u64()
    }

    /// Returns whether the leader's log begins after the last entry of a node. That node then needs a snapshot.
    pub(super) fn has_purged(&self, last_log_index: u64) -> bool {
        self.leader().is_some_and(|(_, leader)| leader["first_log_index"].as_u64() > Some(last_log_index + 1))
    }

    /// Returns the last index in the log of a node.
    pub(super) fn last_log_index(&self, at: usize) -> Option<u64> {
        self.clients[at].status().ok()?["last_log_index"].as_u64()
    }

    /// Returns whether a node has all entries except the last few.
    pub(super) fn has_caught_up(&self, at: usize) -> bool {
        let Some((leader, status)) = self.leader() else { return false };
        let matched = status["peers"][(at + 1).to_string()]["match_index"].as_u64().unwrap_or(0);
        leader == at || matched > 0 && Some(matched + LAG_MAX) >= status["last_log_index"].as_u64()
    }
}
