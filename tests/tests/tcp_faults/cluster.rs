//! Three hosts, with a proxy for each direction between them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use raft_actor::{HostBuilder, RaftHandle, Settings, Status};
use raft_test_clusters::{DEADLINE, TcpCluster, eventually_async};
use raft_tests::proxy::{FlowMode, LinkFaults, ProxyMesh};
use raft_transport::{TcpCounterKind, TcpCounters, TcpOptions};
use tokio::sync::Mutex;

use crate::write_outcomes::{LedgerLine, LineCounter, WriteOutcomes};

/// Timeout of client requests. It is short, so that a client soon continues after a failure.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of clients that write during `run_load`.
const CLIENTS: usize = 9;
/// Number of concurrent writes during `commits`.
const LINES_AT_A_TIME: usize = 16;

/// Election timeouts for tests without a change of the leader. They are long, so that a busy machine does not cause an
/// election.
pub(crate) const SLOW_ELECTIONS: Settings = settings(2_500, 100);
/// Election timeouts for tests that need an election.
pub(crate) const FAST_ELECTIONS: Settings = settings(500, 50);

const fn settings(election_timeout_ms_min: u64, heartbeat_ms: u64) -> Settings {
    Settings {
        election_timeout_ms_min,
        heartbeat_ms,
        append_batch_bytes_max: 64 << 10,
        inflight_appends_max: 8,
        inflight_bytes_max: WINDOW_BYTES,
        ..Settings::DEFAULT
    }
}

/// Maximum size of unacknowledged entries that a leader sends to one follower.
pub(crate) const WINDOW_BYTES: u64 = 512 << 10;

/// Returns options for the TCP transport with short timeouts.
pub(crate) fn options() -> TcpOptions {
    TcpOptions {
        handshake_timeout: Duration::from_millis(500),
        reconnect_delay_min: Duration::from_millis(2),
        reconnect_delay_max: Duration::from_millis(20),
        ..TcpOptions::default()
    }
}

pub(crate) struct Cluster {
    pub(crate) mesh: ProxyMesh,
    pub(crate) nodes: Vec<Node>,
    known: Mutex<WriteOutcomes>,
    hosts: TcpCluster<RaftHandle<LineCounter>>,
}

pub(crate) struct Node {
    pub(crate) raft: RaftHandle<LineCounter>,
    pub(crate) counters: Arc<TcpCounters>,
}

impl Node {
    pub(crate) fn count(&self, count: TcpCounterKind) -> u64 {
        self.counters.get(count)
    }

    pub(crate) fn status(&self) -> Arc<Status> {
        self.raft.status()
    }
}

/// A term and its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TermAndLeader {
    /// The leader's index in the list of nodes.
    pub(crate) leader: usize,
    pub(crate) term: u64,
}

impl Cluster {
    /// Starts three durable nodes, and waits until they have a leader and all connections are open. Also returns that
    /// leader.
    pub(crate) async fn start(settings: Settings, options: TcpOptions) -> (Self, TermAndLeader) {
        Self::start_nodes(settings, options, None).await
    }

    /// Starts the nodes with lease reads if the maximum clock drift is given.
    pub(crate) async fn start_nodes(
        settings: Settings,
        options: TcpOptions,
        lease_drift_percent_max: Option<u8>,
    ) -> (Self, TermAndLeader) {
        let mut hosts = TcpCluster::new("fire", 3);
        hosts.settings = settings;
        hosts.options = options;
        let mesh = ProxyMesh::between(&mut hosts.ports, 3);
        let adjust = |host: HostBuilder| host.log_segment_bytes(4 << 20).lease_reads(lease_drift_percent_max);
        let hosts = hosts.found(|host| adjust(host).start(LineCounter::default())).await;
        let node =
            |id| Node { raft: hosts.host(id).with_timeout(CLIENT_TIMEOUT), counters: hosts.counters[&id].clone() };
        let cluster = Self { mesh, nodes: (1..=3).map(node).collect(), known: Mutex::default(), hosts };
        cluster.await_leader().await;
        cluster.await_connected().await;
        let reign = cluster.await_leader().await;
        (cluster, reign)
    }

    /// Waits until all nodes agree on the leader.
    pub(crate) async fn await_leader(&self) -> TermAndLeader {
        self.await_leader_among(&[0, 1, 2]).await
    }

    /// Waits until these nodes agree on one of them as leader.
    pub(crate) async fn await_leader_among(&self, nodes: &[usize]) -> TermAndLeader {
        let (leader, term) = self.hosts.leader_among(&Vec::from_iter(nodes.iter().copied().map(node_id_at))).await;
        TermAndLeader { leader: index_of(leader), term }
    }

    /// Returns the followers of `leader`.
    pub(crate) fn followers(leader: usize) -> [usize; 2] {
        [(leader + 1) % 3, (leader + 2) % 3]
    }

    /// Checks that this leader still leads in the same term, and that no node has entered a later one.
    #[track_caller]
    pub(crate) fn assert_still_leads(&self, reign: TermAndLeader) {
        for (at, node) in self.nodes.iter().enumerate() {
            let status = node.status();
            assert_eq!(status.term.get(), reign.term, "node {at} is in another term: {status:?}");
        }
        let leader = self.nodes[reign.leader].status();
        assert_eq!(leader.leader_id.map(|id| index_of(id.get())), Some(reign.leader), "it stepped down: {leader:?}");
    }

    /// Sets the behaviour of all links from and to `node`. The other links work.
    pub(crate) fn set_flows_of(&self, node: usize, from_it: FlowMode, to_it: FlowMode) {
        self.mesh.set(|from, to| match (from == node, to == node) {
            // Nodes reply over connections of their own. So the direction `back`, towards the node that connected, only
            // carries the notice that the connection has ended.
            (true, _) => LinkFaults { there: from_it, back: to_it, ..LinkFaults::default() },
            (_, true) => LinkFaults { there: to_it, back: from_it, ..LinkFaults::default() },
            (false, false) => LinkFaults::default(),
        });
    }

    /// Writes a line of text, `bytes` long, on node `at`, and records the outcome. Returns whether it was acknowledged.
    pub(crate) async fn write(&self, at: usize, bytes: usize) -> bool {
        let number = self.known.lock().await.next_line_number();
        let outcome = self.nodes[at].raft.write(LedgerLine { number, padding: "x".repeat(bytes) }).await;
        self.known.lock().await.record_outcome(number, &outcome);
        outcome.is_ok()
    }

    /// Writes lines of text, each `bytes` long, on node `at` until this number of them was acknowledged.
    pub(crate) async fn commit_lines(&self, at: usize, lines: usize, bytes: usize) {
        let give_up = Instant::now() + DEADLINE;
        let mut acknowledged = 0;
        while acknowledged < lines {
            assert!(Instant::now() < give_up, "node {at} commits nothing: {:?}", self.nodes[at].status());
            let batch = (lines - acknowledged).min(LINES_AT_A_TIME);
            let outcomes = futures_util::future::join_all((0..batch).map(|_| self.write(at, bytes))).await;
            acknowledged += outcomes.into_iter().filter(|acknowledged| *acknowledged).count();
        }
    }

    /// Runs some clients on every node, which write until they are told to stop.
    pub(crate) async fn run_load(&self, bytes: usize, stop: &AtomicBool) {
        let clients = (0..CLIENTS).map(async |client| {
            while !stop.load(Ordering::Relaxed) {
                self.write(client % 3, bytes).await;
            }
        });
        futures_util::future::join_all(clients).await;
    }

    pub(crate) async fn acknowledged(&self) -> usize {
        self.known.lock().await.acknowledged()
    }

    /// Waits until another line is acknowledged.
    pub(crate) async fn await_next_ack(&self) {
        let before = self.acknowledged().await;
        eventually_async("a line is acknowledged", async || (self.acknowledged().await > before).then_some(())).await;
    }

    /// Waits until every node is connected to all others.
    pub(crate) async fn await_connected(&self) {
        eventually_async("all connections are open", async || {
            let up = |node: &Node| node.count(TcpCounterKind::Connected) - node.count(TcpCounterKind::Disconnected);
            self.nodes.iter().all(|node| up(node) == 2).then_some(())
        })
        .await;
    }

    /// Waits until the counter `count` of node `at` has grown from `before` by at least `more`.
    pub(crate) async fn await_count(&self, at: usize, count: TcpCounterKind, before: u64, more: u64) {
        let node = &self.nodes[at];
        let claim = format!("{count:?} of node {at} grows from {before} by {more}");
        eventually_async(&claim, async || (node.count(count) >= before + more).then_some(())).await;
    }

    /// Returns the sum of a counter over all nodes.
    pub(crate) fn total_count(&self, count: TcpCounterKind) -> u64 {
        self.nodes.iter().map(|node| node.count(count)).sum()
    }

    /// Ends all faults. Then every node must catch up, commit writes, and have all acknowledged lines.
    pub(crate) async fn heal_and_check(self) {
        self.mesh.heal();
        self.await_connected().await;
        self.await_leader().await;
        for at in 0..3 {
            self.commit_lines(at, 1, 10).await;
        }
        let mut states = Vec::new();
        for node in &self.nodes {
            let state = eventually_async("a read is answered", async || node.raft.read(()).await.ok()).await;
            self.known.lock().await.check(&state);
            states.push(state);
        }
        assert!(states.windows(2).all(|pair| pair[0] == pair[1]), "the nodes' states differ");
        for impossible in
            [TcpCounterKind::IgnoredMalformed, TcpCounterKind::ClosedFrameBroken, TcpCounterKind::ClosedMisaddressed]
        {
            assert_eq!(self.total_count(impossible), 0, "a broken link must not damage messages: {impossible:?}");
        }
        self.hosts.shut_down().await;
    }
}

fn node_id_at(place: usize) -> u64 {
    u64::try_from(place).expect("few nodes") + 1
}

fn index_of(id: u64) -> usize {
    usize::try_from(id - 1).expect("few nodes")
}
