//! How the state passes to the next build after a crash or a stop, and what callers see meanwhile.

mod diverged;
mod first_switch;
mod large_states;
mod probed;
mod quiet_snapshots;
mod several_groups;
mod views;

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use futures_util::future::join_all;
use raft_actor::consensus::Time;
use raft_actor::internal::clock::{Clock, SimulatedWork, TimeSource};
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{HostBuilder, Placement, RaftHost};
use raft_test_support::wait::wait_until;

use crate::support::{LONG_TIMEOUT, in_virtual_time, local_peers};

const OLD: u64 = 1;
const NEW: u64 = 2;
/// Virtual time in which a group does all that it wants to.
const SETTLING: Duration = Duration::from_secs(30);

#[replicated(supervised = false, date_and_random)]
#[derive(Default)]
struct Till {
    sum: u64,
    padding: String,
    later: Timers<till::Pay>,
}

#[handlers]
impl Till {
    fn pay(&mut self) {
        self.sum += 1;
    }

    fn pay_with_note(&mut self, note: String) {
        self.sum += u64::from(!note.is_empty());
    }

    fn pay_later(&mut self, delay: Duration, ctx: &mut ApplyContext<'_>) {
        self.later.set(till::Pay {}, delay, ctx);
    }

    fn resize(&mut self, bytes: usize) {
        self.padding = "x".repeat(bytes);
    }

    fn sum(&self) -> u64 {
        self.sum
    }
}

/// The voters of one group, on simulated disks.
struct Site {
    network: LocalNetwork,
    disks: Vec<SimDisk>,
    clock: Clock,
}

impl Site {
    fn new(voters: u64) -> Self {
        let disks = (1..=voters).map(SimDisk::new).collect();
        Self { network: LocalNetwork::default(), disks, clock: Clock::start() }
    }

    fn host(&self, id: u64, executable: u64) -> HostBuilder {
        let peers = local_peers(1..=self.disks.len() as u64);
        let host = RaftHost::builder().node(id).transport(self.network.transport(id)).peers(peers).found_if_empty();
        let host = host.disk(self.disks[id as usize - 1].process()).data_dir("/data").log_segment_bytes(64 << 10);
        host.placement(Placement::current_thread()).executable(executable)
    }

    /// Starts all voters with the old build, and lets that take charge.
    async fn found(&self, options: impl Fn(HostBuilder) -> HostBuilder) -> Vec<RaftHandle<Till>> {
        let nodes = join_all((1..=self.disks.len() as u64).map(|id| start(options(self.host(id, OLD))))).await;
        self.clock.sleep(SETTLING).await;
        assert!(nodes.iter().all(is_in_charge));
        nodes
    }

    /// Ends a node, which can write nothing to its disk any more.
    async fn kill<S: StateMachine>(&self, node: &RaftHandle<S>) {
        self.network.isolate(id_of(node));
        self.disks[id_of(node) as usize - 1].kill_process();
        node.shutdown().await;
        // `rejoin` would leave out the nodes that are down.
        for other in 1..=self.disks.len() as u64 {
            self.network.heal(id_of(node), other);
            self.network.heal(other, id_of(node));
        }
    }
}

async fn start(host: HostBuilder) -> RaftHandle<Till> {
    host.start(Till::default()).await.expect("it starts").with_timeout(LONG_TIMEOUT)
}

fn id_of<S: StateMachine>(node: &RaftHandle<S>) -> u64 {
    node.status().node_id.get()
}

fn is_in_charge<S: StateMachine>(node: &RaftHandle<S>) -> bool {
    node.status().builds.as_ref().is_some_and(|its| !its.is_standby && its.in_charge.as_ref() == Some(&its.own))
}

/// Node 3 falls silent in the way that `crash` has it. Node 2 and the leader then stop at once, while a client writes.
fn stop_just_after(crash: impl Fn(&LocalNetwork)) {
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = site.found(|host| host).await;
        nodes[0].admin().transfer_leadership(nodes[0].status().node_id).await.expect("it is up to date");
        nodes[0].pay().await.expect("all nodes run");
        crash(&site.network);
        nodes[1].shutdown().await;
        let late = nodes[0].with_timeout(Duration::from_millis(200)).pay().await;
        assert!(late.is_err());
        nodes[0].shutdown().await;
        site.kill(&nodes[2]).await;

        let rebuilt = join_all([1, 2].map(|id| start(site.host(id, NEW)))).await;
        assert_eq!(rebuilt[0].sum().await.expect("the new build serves"), 1);
    });
}

#[test]
fn stop_just_after_a_lost_connection_stores_all_commands() {
    stop_just_after(|network| network.isolate(3));
}

#[test]
fn stop_just_after_an_unnoticed_crash_stores_all_commands() {
    stop_just_after(|network| [1, 2].into_iter().for_each(|other| network.cut(3, other)));
}

/// The leader stops last, so it cannot commit the entry with the group's first state any more.
#[test]
fn stop_before_the_first_command_keeps_no_build_out() {
    in_virtual_time(async {
        let site = Site::new(3);
        let mut nodes = join_all([1, 2, 3].map(|id| start(site.host(id, OLD)))).await;
        wait_until(|| nodes.iter().all(is_in_charge)).await;
        nodes.sort_by_key(|node| node.status().leader_id == Some(node.status().node_id));
        for node in &nodes {
            node.shutdown().await;
        }
        let rebuilt = join_all(nodes[1..].iter().map(|node| start(site.host(id_of(node), NEW)))).await;
        assert_eq!(rebuilt[0].sum().await.expect("the new build serves"), 0);
    });
}

#[test]
fn leader_takes_commands_while_one_of_three_voters_is_stopped() {
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = site.found(|host| host).await;
        nodes[0].admin().transfer_leadership(nodes[0].status().node_id).await.expect("it is up to date");
        nodes[1].shutdown().await;
        for _ in 0..50 {
            nodes[0].with_timeout(Duration::from_millis(50)).pay().await.expect("a majority stays");
            site.clock.sleep(Duration::from_millis(130)).await;
        }
        assert_eq!(nodes[2].sum().await.expect("a majority stays"), 50);
    });
}

/// A clock by which the state machine is slow.
struct SlowMachine(Clock);

impl TimeSource for SlowMachine {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn wake_at(&self, time: Time, waker: &Waker) {
        let clock = self.0.clone();
        let waker = waker.clone();
        actix_rt::spawn(async move {
            clock.sleep_until(time).await;
            waker.wake();
        });
    }

    fn duration_of(&self, work: SimulatedWork) -> Duration {
        match work {
            SimulatedWork::Apply { .. } => Duration::from_millis(200),
            SimulatedWork::Load | SimulatedWork::Sync | SimulatedWork::Save => Duration::ZERO,
        }
    }
}

/// Node 3 misses a command, the switch, and more commands than its state machine gets at a time.
#[test]
fn local_reads_do_not_go_back_when_a_standby_takes_charge() {
    const PAYMENTS: u64 = 20;
    in_virtual_time(async {
        let site = Site::new(3);
        let nodes = site.found(|host| host).await;
        nodes[2].shutdown().await;
        nodes[0].resize(1).await.expect("a majority runs");
        join_all(nodes[..2].iter().map(|node| node.shutdown())).await;
        let rebuilt = join_all([1, 2].map(|id| start(site.host(id, NEW).snapshot_every(0)))).await;
        wait_until(|| rebuilt.iter().all(is_in_charge)).await;
        site.clock.sleep(SETTLING).await;
        for _ in 0..PAYMENTS {
            rebuilt[0].pay_with_note("x".repeat(600_000)).await.expect("a majority runs");
        }

        let late = start(site.host(3, NEW).clock(Clock::of(Arc::new(SlowMachine(site.clock.clone()))))).await;
        assert_eq!(late.ask_local(till::Sum {}).await.expect("the leader answers"), PAYMENTS);
        // It may have applied the first payments while it waited for the leader.
        let applied = late.status().last_applied;
        assert!(applied.plus(PAYMENTS / 2) <= rebuilt[0].status().last_applied, "it was not its own answer: {applied}");
        for _ in 0..300 {
            assert_eq!(late.ask_local(till::Sum {}).await.expect("it has a leader"), PAYMENTS);
            site.clock.sleep(Duration::from_millis(50)).await;
        }

        site.network.isolate(3);
        assert_eq!(late.ask_local(till::Sum {}).await.expect("it needs no leader any more"), PAYMENTS);
    });
}
