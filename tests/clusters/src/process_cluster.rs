//! Nodes that are processes, with the command line of `raft-actor-server`.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::TempDir;

use crate::{Client, PortBlock, Process, Program, eventually};

/// A cluster named `test`. Its nodes are counted from 0, so node `at` has the id `at + 1`. A test adds nodes, and then
/// starts them.
pub struct ProcessCluster {
    /// The processes. They are dropped before their directory, because they print their output if the test has failed.
    pub nodes: Vec<Process>,
    /// A client of each node.
    pub clients: Vec<Client>,
    /// The addresses, also for nodes that were not added.
    pub ports: PortBlock,
    /// The directory in which the processes run. It has their data and their output.
    pub dir: PathBuf,
    program: Program,
    election_timeout_ms: u64,
    founder_args: Vec<Vec<String>>,
    _temporary: TempDir,
}

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

impl ProcessCluster {
    /// Returns a cluster without nodes, in a temporary directory.
    pub fn new(program: Program, election_timeout_ms: u64) -> Self {
        let ports = PortBlock::reserve();
        let _temporary = TempDir::new().expect("a temporary directory");
        let dir = _temporary.path().to_owned();
        let (nodes, clients, founder_args) = Default::default();
        Self { nodes, clients, ports, dir, program, election_timeout_ms, founder_args, _temporary }
    }

    /// Adds the initial members, which know each other by `--peer`, and get `--init` at their first start. Spaces separate their further options.
    pub fn with_founders(mut self, size: usize, options: &str) -> Self {
        for at in 0..size {
            let peers = Vec::from_iter((0..size).map(|to| format!("--peer {}={}", to + 1, self.ports.route(at, to))));
            let args = self.add(&format!("{} {options}", peers.join(" "))).args.clone();
            self.founder_args.push(args);
        }
        self
    }

    /// Adds one process that runs all nodes with the command `dev`.
    pub fn with_dev(mut self, size: usize) -> Self {
        let [http, raft, _] = self.ports.bases();
        let data = self.path("data").display().to_string();
        let line = format!("dev --nodes {size} --http-base {http} --raft-base {raft} {} --data-dir", self.timing());
        self.add_command(&line).args.push(data);
        self.clients = (0..size).map(|at| self.ports.client(at)).collect();
        self
    }

    /// Adds a node without peers, with these further options.
    pub fn add(&mut self, options: &str) -> &mut Process {
        self.add_command(&self.node_args(self.nodes.len(), options).join(" "))
    }

    /// Adds a node with a whole command line of its own.
    pub fn add_command(&mut self, line: &str) -> &mut Process {
        let at = self.nodes.len();
        self.clients.push(self.ports.client(at));
        self.nodes.push(self.process(&format!("node-{}", at + 1), words(line)));
        // One node has many threads, however few cores the machine has.
        self.nodes[at].threads = (at == 1).then_some(8);
        &mut self.nodes[at]
    }

    /// Returns a process of the cluster's program that is none of its nodes. Its output goes to `NAME.txt`.
    pub fn process(&self, name: &str, args: Vec<String>) -> Process {
        Process::new(self.program.clone(), args, &self.dir, name)
    }

    /// Starts all nodes, without waiting for them.
    pub fn started(mut self) -> Self {
        self.nodes.iter_mut().for_each(Process::restart);
        self
    }

    /// Starts all nodes, and waits until one of them leads.
    pub fn elected(self) -> Self {
        let mut cluster = self.started();
        cluster.expect("a leader is elected", Self::leader);
        cluster
    }

    /// Starts more nodes that know the address of the first one, and wait to be added. Returns their Raft addresses.
    pub fn start_joining_nodes(&mut self, count: usize) -> Vec<String> {
        let first = self.nodes.len();
        let join = format!("--join {}", self.ports.raft(0));
        (0..count).for_each(|_| self.add(&join).restart());
        (first..first + count).map(|at| self.ports.raft(at)).collect()
    }

    /// Returns the command line of a node without peers, with these further options.
    pub fn node_args(&self, at: usize, options: &str) -> Vec<String> {
        let id = at + 1;
        let raft = self.ports.raft(at);
        let http = self.ports.http(at);
        let timing = self.timing();
        words(&format!(
            "node --cluster test --id {id} --listen {raft} --http {http} {timing} --data-dir data-{id} {options}"
        ))
    }

    fn timing(&self) -> String {
        format!("--election-timeout-ms {} --heartbeat-ms {}", self.election_timeout_ms, self.election_timeout_ms / 10)
    }

    /// Returns the command line with which a founder was added.
    pub fn args(&self, at: usize) -> Vec<String> {
        self.founder_args[at].clone()
    }

    /// Returns the path of a file in the cluster's directory.
    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.dir.join(name)
    }

    /// Returns the data directory of a node.
    pub fn data_dir(&self, at: usize) -> PathBuf {
        self.path(format!("data-{}", at + 1))
    }

    /// Stops a node with SIGTERM, and checks that it exits without an error.
    #[track_caller]
    pub fn terminate(&mut self, at: usize) {
        let status = self.nodes[at].terminate();
        assert!(status.success(), "{status}: {}", self.nodes[at].printed());
    }

    /// Kills a node, and deletes its data.
    pub fn destroy(&mut self, at: usize) {
        self.nodes[at].kill();
        std::fs::remove_dir_all(self.data_dir(at)).expect("the node has a directory");
    }

    /// Like [`eventually`], but fails at once if a node does not run.
    #[track_caller]
    pub fn expect<T>(&mut self, claim: &str, mut check: impl FnMut(&Self) -> Option<T>) -> T {
        eventually(claim, || {
            self.nodes.iter_mut().for_each(|node| assert!(node.is_running(), "a node has ended:\n{}", node.printed()));
            check(self)
        })
    }

    /// Returns the leader with the highest term, if a node reports that it leads.
    pub fn leader(&self) -> Option<usize> {
        self.leader_among(0..self.clients.len()).map(|(at, _)| at)
    }

    /// Like [`leader`](Self::leader), but asks only these nodes. Also returns the leader's status.
    pub fn leader_among(&self, nodes: impl IntoIterator<Item = usize>) -> Option<(usize, Value)> {
        let statuses = nodes.into_iter().filter_map(|at| Some((at, self.clients[at].status().ok()?)));
        statuses.filter(|(_, status)| status["role"] == "leader").max_by_key(|(_, status)| status["term"].as_u64())
    }

    /// Waits until all running nodes report the same leader in the same term.
    pub fn await_leader(&mut self) -> usize {
        eventually("all nodes agree on a leader", || {
            let mut named = Vec::new();
            for (at, client) in self.clients.iter().enumerate() {
                // The further nodes of `dev` have no process of their own.
                if self.nodes.get_mut(at).is_none_or(Process::is_running) {
                    let status = client.status().ok()?;
                    named.push((status["leader_id"].as_u64()?, status["term"].as_u64()?));
                }
            }
            named.dedup();
            let (leader, _) = (named.len() == 1).then(|| named[0])?;
            usize::try_from(leader - 1).ok()
        })
    }

    /// Repeats a write through all nodes of `raft-kv` until one accepts it.
    pub fn write_until_accepted(&self, key: &str, value: &str) {
        eventually("a write is accepted", || {
            self.clients.iter().any(|node| node.put(key, value, 1000).is_ok_and(|a| a.status == 200)).then_some(())
        });
    }
}
