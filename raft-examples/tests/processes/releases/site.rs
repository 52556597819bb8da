//! A cluster of tills, and the steps by which an operator deploys a release to it.

use raft_test_clusters::{Client, NoResponse, ProcessCluster, Response, poll};
use serde_json::Value;

use super::compiler::executable;
use super::edits::Release;
use super::load::Balancer;
use crate::raftctl::expect_success_on;

const ELECTION_TIMEOUT_MS: u64 = 1_000;
/// No trial fails only because the machine is busy. For the same reason, no quiet node takes a snapshot before a test kills it.
const OPTIONS: &str = "--switch-pause-max 20s --snapshot-every 100000";

#[derive(Debug, Clone, Copy)]
pub(super) enum Signal {
    Terminate,
    Kill,
}

/// Sends an action to the till. The action and its number are also the idempotency key.
pub(super) fn send(node: &Client, action: &str, number: u64) -> Result<Response, NoResponse> {
    let path = format!("/till/{action}/{number}");
    node.send_with("POST", &path, b"", &[("Idempotency-Key", &path)])
}

/// The nodes are counted from 0.
pub(super) struct Site {
    pub(super) cluster: ProcessCluster,
    pub(super) balancer: Balancer,
    /// The arguments of each member, without the options of a single start.
    args: Vec<Vec<String>>,
}

impl Site {
    /// Starts a cluster, and waits until this release is in charge.
    pub(super) fn found(release: Release, size: usize) -> Self {
        let cluster = ProcessCluster::new(executable(release), ELECTION_TIMEOUT_MS).with_founders(size, OPTIONS);
        let args = (0..size).map(|at| cluster.args(at)).collect();
        let site = Self { cluster: cluster.started(), balancer: Balancer::default(), args };
        site.await_all_serving();
        site.balancer.set_nodes(&site.cluster.clients);
        site
    }

    /// Returns a new cluster, whose founders have yet to be [started](Self::start).
    pub(super) fn without_processes(size: usize) -> Self {
        let cluster = ProcessCluster::new(executable(Release::First), ELECTION_TIMEOUT_MS).with_founders(size, OPTIONS);
        let args = (0..size).map(|at| cluster.args(at)).collect();
        let site = Self { cluster, balancer: Balancer::default(), args };
        site.balancer.set_nodes(&site.cluster.clients);
        site
    }

    pub(super) fn node(&self, at: usize) -> &Client {
        &self.cluster.clients[at]
    }

    /// Sends an action that must succeed, and returns its answer.
    #[track_caller]
    pub(super) fn call(&self, at: usize, action: &str, number: u64) -> Value {
        let answer = send(self.node(at), action, number).expect("the node runs");
        assert_eq!(answer.status, 200, "{action}: {}", answer.text);
        answer.json()
    }

    /// Returns what a node says about the builds, or `null` if it does not answer.
    pub(super) fn builds(&self, at: usize) -> Value {
        self.node(at).status().map(|mut status| status["builds"].take()).unwrap_or_default()
    }

    pub(super) fn readiness(&self, at: usize) -> Option<Response> {
        self.node(at).send("GET", "/health/ready", b"").ok()
    }

    /// Waits until `check` returns a value. A failure shows the status of each member.
    #[track_caller]
    pub(super) fn expect<T>(&self, claim: &str, mut check: impl FnMut() -> Option<T>) -> T {
        let Some(found) = poll(&mut check) else {
            let describe = |at| format!("{:?}\n{}\n", self.readiness(at), self.node(at).status().unwrap_or_default());
            panic!("it has not happened that {claim}:\n{}", String::from_iter((0..self.args.len()).map(describe)));
        };
        found
    }

    pub(super) fn stop(&mut self, at: usize, signal: Signal) {
        self.balancer.begin_outage(at);
        match signal {
            Signal::Terminate => self.cluster.terminate(at),
            Signal::Kill => self.cluster.nodes[at].kill(),
        }
    }

    /// Sends the signal to all members at once, and waits until they have ended.
    pub(super) fn stop_all(&mut self, signal: Signal) {
        self.balancer.begin_full_outage();
        let members = &mut self.cluster.nodes[..self.args.len()];
        match signal {
            Signal::Terminate => {
                members.iter().for_each(|node| node.try_signal("-TERM").expect("the node runs"));
                members.iter_mut().for_each(|node| assert!(node.exited().success(), "{}", node.last_lines()));
            }
            Signal::Kill => members.iter_mut().for_each(|node| node.kill()),
        }
    }

    pub(super) fn start(&mut self, at: usize, release: Release, options: &[&str]) {
        let args = self.args[at].iter().cloned().chain(options.iter().map(ToString::to_string));
        self.cluster.nodes[at].program = executable(release);
        self.cluster.nodes[at].restart_with(args.collect());
    }

    pub(super) fn start_all(&mut self, release: Release, options: &[&str]) {
        (0..self.args.len()).for_each(|at| self.start(at, release, options));
    }

    #[track_caller]
    pub(super) fn await_ready(&self, at: usize) {
        self.expect(&format!("node {} is ready", at + 1), || self.readiness(at).filter(|answer| answer.status == 200));
        self.balancer.end_outage(at);
    }

    /// Waits until all members are ready, and their build is in charge.
    #[track_caller]
    pub(super) fn await_all_serving(&self) {
        for at in 0..self.args.len() {
            let serves = |builds: &Value| builds["is_standby"] == false && builds["in_charge"] == builds["own"];
            self.expect(&format!("node {} runs the commands", at + 1), || Some(self.builds(at)).filter(serves));
            self.await_ready(at);
        }
        self.balancer.end_full_outage();
    }

    /// Restarts a member with this release, and waits until it is ready.
    #[track_caller]
    pub(super) fn replace(&mut self, at: usize, release: Release, signal: Signal) {
        self.restart(at, release, signal, &[]);
        self.await_ready(at);
    }

    /// Restarts a member with this release, without waiting for it.
    pub(super) fn restart(&mut self, at: usize, release: Release, signal: Signal, options: &[&str]) {
        // The member must not be down while its release is compiled.
        executable(release);
        println!("node {} gets {release:?} after {signal:?} {options:?}", at + 1);
        self.stop(at, signal);
        self.start(at, release, options);
    }

    /// Replaces one member after another, from this one on. The rollout knows nothing but their readiness.
    #[track_caller]
    pub(super) fn roll_out_from(&mut self, first: usize, release: Release, signal: Signal) {
        (first..self.args.len()).for_each(|at| self.replace(at, release, signal));
        self.await_all_serving();
    }

    pub(super) fn add_voter(&mut self, release: Release) {
        let at = self.args.len();
        let join = format!("--join {} {OPTIONS}", self.cluster.ports.raft(0));
        self.args.push(self.cluster.add(&join).args.clone());
        self.start(at, release, &[]);
        self.expect("the new node answers", || self.node(at).status().ok());
        expect_success_on(self.node(0), &["add", &format!("{}={}", at + 1, self.cluster.ports.raft(at))]);
        self.await_ready(at);
        self.balancer.set_nodes(&self.cluster.clients[..=at]);
    }

    pub(super) fn remove_last_voter(&mut self) {
        self.args.pop();
        let at = self.args.len();
        self.balancer.set_nodes(&self.cluster.clients[..at]);
        expect_success_on(self.node(0), &["remove", &(at + 1).to_string()]);
        self.cluster.nodes[at].kill();
    }
}
