//! Each stall and refusal of one build at a time names its cause. These tests follow its advice to the letter.

mod answers;
mod crashes;
mod indexes;
mod outboxes;
mod pauses;

use raft_actor::handle::BuildStatus;
use raft_actor::transport::LocalNetwork;
use raft_actor::{HostBuilder, RaftAdmin, RaftHandle, StateMachine};
use raft_test_support::wait::eventually_async;
use tempfile::TempDir;

use crate::support::{LONG_TIMEOUT, host_on_disk, local_peers};

const OLD: u64 = 1;
const NEW: u64 = 2;

struct Site {
    data: TempDir,
    network: LocalNetwork,
    nodes: Vec<Option<RaftAdmin>>,
}

impl Site {
    /// Starts all nodes with the old build, and returns the last one when that build is in charge.
    async fn found<S: StateMachine + Default>(count: u64) -> (Self, RaftHandle<S>) {
        let data = TempDir::new().expect("a directory");
        let mut site = Self { data, network: LocalNetwork::default(), nodes: (0..count).map(|_| None).collect() };
        let nodes = site.run_all::<S>(OLD, |host| host).await;
        for raft in &nodes {
            wait_until_in_charge(raft).await;
        }
        (site, nodes.into_iter().last().expect("there is a node"))
    }

    async fn stop(&mut self, id: u64) {
        if let Some(node) = self.nodes[id as usize - 1].take() {
            node.shutdown().await;
        }
    }

    async fn run<S: StateMachine + Default>(&mut self, id: u64, build: u64) -> RaftHandle<S> {
        self.run_with(id, build, |host| host).await
    }

    /// Restarts a node with the build that has this number.
    async fn run_with<S: StateMachine + Default>(
        &mut self,
        id: u64,
        build: u64,
        options: impl Fn(HostBuilder) -> HostBuilder,
    ) -> RaftHandle<S> {
        self.stop(id).await;
        let host = host_on_disk(&self.network, self.data.path(), id)
            .peers(local_peers(1..=self.nodes.len() as u64))
            .found_if_empty();
        let host = options(host.executable(build).one_build_at_a_time());
        let raft = host.start(S::default()).await.expect("it starts").with_timeout(LONG_TIMEOUT);
        self.nodes[id as usize - 1] = Some(raft.admin());
        raft
    }

    /// Stops all nodes, and then starts them with this build.
    async fn run_all<S: StateMachine + Default>(
        &mut self,
        build: u64,
        options: impl Fn(HostBuilder) -> HostBuilder,
    ) -> Vec<RaftHandle<S>> {
        let ids = 1..=self.nodes.len() as u64;
        for id in ids.clone() {
            self.stop(id).await;
        }
        let mut nodes = Vec::new();
        for id in ids {
            nodes.push(self.run_with(id, build, &options).await);
        }
        nodes
    }
}

async fn wait_for_builds<S: StateMachine>(
    raft: &RaftHandle<S>,
    claim: &str,
    holds: impl Fn(&BuildStatus) -> bool,
) -> BuildStatus {
    let look = async || {
        let builds = raft.status().builds.as_deref()?.clone();
        if holds(&builds) { Some(builds) } else { None }
    };
    eventually_async(claim, look).await
}

async fn wait_until_in_charge<S: StateMachine>(raft: &RaftHandle<S>) {
    let serves = |builds: &BuildStatus| builds.in_charge.as_ref() == Some(&builds.own) && !builds.is_standby;
    wait_for_builds(raft, "its build is in charge", serves).await;
}

async fn wait_until_ready_as_standby<S: StateMachine>(raft: &RaftHandle<S>) {
    wait_for_builds(raft, "it passes its trial", |builds| builds.is_standby && builds.not_ready.is_none()).await;
}

/// Waits until a standby says these words, and returns all that it says.
async fn refusal<S: StateMachine>(raft: &RaftHandle<S>, words: &str) -> (String, BuildStatus) {
    let says_words = |builds: &BuildStatus| builds.not_ready.as_ref().is_some_and(|text| text.contains(words));
    let builds = wait_for_builds(raft, words, says_words).await;
    (builds.not_ready.clone().expect("it has said that"), builds)
}

fn word_after<'a>(text: &'a str, words: &str) -> &'a str {
    let (_, rest) = text.split_once(words).unwrap_or_else(|| panic!("{words:?} is not in: {text}"));
    rest.split([';', ' ']).next().expect("a text has a first part")
}
