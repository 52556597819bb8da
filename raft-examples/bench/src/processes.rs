//! Runs the nodes of every measured cluster whose nodes are processes, whatever their program is.

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::options::RaftBench;
use super::resource_usage::ResourceMeter;
use super::temporary_directory;

/// How long to wait for an answer of the cluster.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// How often the nodes are asked while the benchmark waits for them.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The addresses of one node.
pub(super) struct Addresses {
    pub(super) raft: String,
    pub(super) http: String,
}

/// The nodes, with their addresses and their directory. Dropping this kills them.
pub(super) struct Processes {
    /// The addresses of all nodes, even of those that do not run. The ids are 1, 2, 3 and so on.
    pub(super) addresses: BTreeMap<u64, Addresses>,
    running: BTreeMap<u64, ChildGuard>,
    directory: TempDir,
}

/// A process that is killed when it is dropped.
struct ChildGuard(Child);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        // Ignore errors, because the process may already have ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Processes {
    /// Chooses the directory and the addresses of the founders. No node runs yet.
    pub(super) fn new(options: &RaftBench) -> io::Result<Self> {
        let directory = temporary_directory(options.data_dir.as_deref())?;
        let mut processes = Self { addresses: BTreeMap::new(), running: BTreeMap::new(), directory };
        processes.choose_addresses(options.nodes())?;
        Ok(processes)
    }

    /// Chooses the addresses of further nodes, and returns the id of the last one.
    pub(super) fn choose_addresses(&mut self, nodes: u64) -> io::Result<u64> {
        // Keep the ports open until all have been chosen, so that all are different.
        let mut held = Vec::new();
        for _ in 0..nodes {
            let raft = TcpListener::bind("127.0.0.1:0")?;
            let http = TcpListener::bind("127.0.0.1:0")?;
            let addresses = Addresses { raft: raft.local_addr()?.to_string(), http: http.local_addr()?.to_string() };
            self.addresses.insert(self.addresses.len() as u64 + 1, addresses);
            held.extend([raft, http]);
        }
        Ok(self.addresses.len() as u64)
    }

    /// Runs `command` as this node. Adds the option `--data-dir`, which is the same at each start of the node.
    pub(super) fn spawn(&mut self, id: u64, mut command: Command) -> io::Result<()> {
        command.arg("--data-dir").arg(self.directory().join(id.to_string()));
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::inherit()).spawn()?;
        self.running.insert(id, ChildGuard(child));
        Ok(())
    }

    /// Kills a node with SIGKILL.
    pub(super) fn kill(&mut self, id: u64) {
        self.running.remove(&id);
    }

    /// Returns the id and the HTTP address of each node that was started and not killed.
    pub(super) fn running(&self) -> impl Iterator<Item = (u64, &str)> {
        self.running.keys().map(|id| (*id, self.addresses[id].http.as_str()))
    }

    /// Returns the exit status of a node that has ended by itself.
    #[cfg(feature = "etcd")]
    pub(super) fn find_ended(&mut self) -> Option<std::process::ExitStatus> {
        self.running.values_mut().find_map(|node| node.0.try_wait().ok().flatten())
    }

    pub(super) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns a meter for the running processes.
    pub(super) fn resource_meter(&self) -> ResourceMeter {
        ResourceMeter::with_nodes(self.running.values().map(|node| node.0.id()))
    }

    /// Kills all nodes, and returns the directory with their data. Dropping that value removes the directory.
    pub(super) fn stop(self) -> TempDir {
        self.directory
    }
}

/// Asks until there is an answer. Returns `None` after [`ANSWER_TIMEOUT`].
pub(super) async fn poll<T>(mut ask: impl FnMut() -> Option<T>) -> Option<T> {
    let give_up = Instant::now() + ANSWER_TIMEOUT;
    loop {
        let answer = ask();
        if answer.is_some() || Instant::now() > give_up {
            return answer;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
