//! Three processes, each of which can run another build after a restart.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use raft_actor::internal::local_secret::{LocalRights, LocalSecret};
use raft_test_clusters::{Credential, DEADLINE, Login, ProcessCluster, Program, poll};
use serde_json::Value;

use super::build_binaries::Build;
use super::options::{self, Options};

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

pub(super) fn io_error(action: impl Into<String>) -> impl FnOnce(io::Error) -> ClusterError {
    let action = action.into();
    move |source| ClusterError::Io { action, source }
}

pub(super) struct Cluster {
    pub(super) processes: ProcessCluster,
    /// The name of each node's build.
    builds: [String; NODES],
    program: options::Program,
    /// The highest version of commands that nodes may use from their next start on. Without a limit, the cluster begins
    /// the version of the new build, and cannot go back.
    pub(super) commands_version_max: Option<u64>,
}

/// Returns whether a program has the option `--init`. One without it founds by `--peer` alone.
fn knows_init(program: &Path) -> bool {
    let help = std::process::Command::new(program).args(["node", "--help"]).output();
    help.is_ok_and(|help| String::from_utf8_lossy(&help.stdout).contains("--init"))
}

impl Cluster {
    /// Prepares a cluster that keeps its data and its output in `dir`. Starts no node.
    pub(super) fn new(dir: &Path, first: &Build, options: &Options) -> Result<Self, ClusterError> {
        fs::create_dir_all(dir).map_err(io_error(format!("create {}", dir.display())))?;
        let program = options.program;
        let snapshot_every = if program == options::Program::Kv { SNAPSHOT_EVERY } else { SNAPSHOT_EVERY_IN_GROUP };
        let mut processes = ProcessCluster::new(Program::plain(&first.program), options.election_timeout_ms);
        processes.dir = dir.to_owned();
        let mut processes = processes.with_founders(NODES, &format!("--snapshot-every {snapshot_every}"));
        processes.clients.iter_mut().for_each(|client| *client = client.impatient(WAIT_MAX));
        Ok(Self { processes, builds: Default::default(), program, commands_version_max: None })
    }

    /// Follows the changelog for nodes without a home directory: creates a local secret elsewhere, and names it in a variable. The
    /// clients get a token before the upgrade, because the old build ignores it. Returns the login for a scraper.
    pub(super) fn prepare_local_secret(&mut self) -> Result<Login, ClusterError> {
        let configuration = std::path::absolute(self.processes.path("etc")).map_err(io_error("find the directory"))?;
        let login_with = |rights| {
            let token = LocalSecret::open_in(configuration.join("raft-actor")).and_then(|secret| secret.token(rights));
            let login = Login::default();
            login.set(Credential::Token(token.map_err(io::Error::other).map_err(io_error("create the local secret"))?));
            Ok::<_, ClusterError>(login)
        };
        self.log_in(&login_with(LocalRights::Administer)?);
        self.set_variable("HOME", Some("/dev/null"));
        self.set_variable("XDG_CONFIG_HOME", Some(&configuration.to_string_lossy()));
        login_with(LocalRights::Read)
    }

    /// Sets the login with which the trial asks the nodes.
    pub(super) fn log_in(&mut self, login: &Login) {
        self.processes.clients.iter_mut().for_each(|client| *client = client.with_login(login));
    }

    /// Sets or removes a variable for the next start of each node.
    pub(super) fn set_variable(&mut self, name: &str, value: Option<&str>) {
        for node in &mut self.processes.nodes {
            match value {
                Some(value) => node.variables.insert(name.to_owned(), value.to_owned()),
                None => node.variables.remove(name),
            };
        }
    }

    /// Starts a node with this build.
    pub(super) fn start(&mut self, at: usize, build: &Build) -> Result<(), ClusterError> {
        let process = &mut self.processes.nodes[at];
        let path = &build.program;
        let is_current_server = build.name == Build::WORKSPACE && self.program != options::Program::Groups;
        process.program = if is_current_server { Program::server(path) } else { Program::plain(path) };
        process.may_found = process.may_found && knows_init(path);
        self.builds[at] = build.name.clone();
        // Builds without this option ignore the variable.
        let variable = match self.program {
            options::Program::Kv => "RAFT_KV_COMMANDS_VERSION",
            options::Program::Groups => "MANY_GROUPS_COMMANDS_VERSION",
            options::Program::Bank => "BANK_COMMANDS_VERSION",
        };
        let limit = self.commands_version_max.map(|version| (variable, version.to_string()));
        process.try_start(|command| command.envs(limit)).map_err(io_error(format!("run {}", path.display())))
    }

    /// Stops a node, and waits until its process has ended.
    pub(super) fn stop(&mut self, at: usize, kill: bool) -> Result<(), ClusterError> {
        let process = &mut self.processes.nodes[at];
        if !kill {
            process.try_signal("-TERM").map_err(io_error("run the command `kill`"))?;
            poll(|| process.has_exited())
                .ok_or_else(|| ClusterError::Late { what: format!("node {} stops", at + 1) })?;
        }
        process.kill();
        Ok(())
    }

    /// Deletes the data directory of a stopped node, which must then start with `--join`.
    pub(super) fn delete_data(&mut self, at: usize) -> Result<(), ClusterError> {
        self.processes.nodes[at].args = [self.processes.args(at), vec!["--join".to_owned()]].concat();
        let data_dir = self.processes.data_dir(at);
        fs::remove_dir_all(&data_dir).map_err(io_error(format!("delete {}", data_dir.display())))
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
        let at = self.processes.nodes.iter_mut().position(|node| node.has_exited().is_some())?;
        let build = self.builds[at].clone();
        let output = self.processes.nodes[at].last_lines();
        Some(ClusterError::Ended { node: at + 1, build, output })
    }

    /// Returns the node that leads in the latest term, if one says so.
    pub(super) fn leader(&self) -> Option<(usize, Value)> {
        self.processes.leader_among(0..NODES)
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
        let node = &self.processes.clients[self.leader()?.0];
        node.send("HEAD", "/watch", b"").ok().filter(|response| response.status == 200)?;
        node.send("GET", "/kv?limit=1", b"").ok()?.json()["index"].as_u64()
    }

    /// Returns whether the leader's log begins after the last entry of a node. That node then needs a snapshot.
    pub(super) fn has_purged(&self, last_log_index: u64) -> bool {
        self.leader().is_some_and(|(_, leader)| leader["first_log_index"].as_u64() > Some(last_log_index + 1))
    }

    /// Returns the last index in the log of a node.
    pub(super) fn last_log_index(&self, at: usize) -> Option<u64> {
        self.processes.clients[at].status().ok()?["last_log_index"].as_u64()
    }

    /// Returns whether a node has all entries except the last few.
    pub(super) fn has_caught_up(&self, at: usize) -> bool {
        let Some((leader, status)) = self.leader() else { return false };
        let matched = status["peers"][(at + 1).to_string()]["match_index"].as_u64().unwrap_or(0);
        leader == at || matched > 0 && Some(matched + LAG_MAX) >= status["last_log_index"].as_u64()
    }
}
