//! Runs five processes with a proxy between each pair, and causes faults while clients send requests.
//!
//! Every kind of fault happens at least once, alone and later combined with another one. A fault counts when there is
//! evidence that it happened, and a run fails if one kind is missing. A single clock records all requests and
//! responses. At the end, the test checks that they are linearizable for each key, and that all writes have one order.
//!
//! The seed chooses the nodes, times and details of the faults. It makes runs differ, but does not make them
//! repeatable, because the processes and the kernel are real.

mod disk_faults;
mod fault;
mod network_faults;
mod status_poller;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raft_test_clusters::{DEADLINE, Process, ProcessCluster, eventually};
use raft_tests::kv::load::{Load, LoadPlan};
use raft_tests::length::scaled;
use raft_tests::proxy::ProxyMesh;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use crate::kv;
use fault::Fault;
use status_poller::StatusPoller;

const NODES: usize = 5;
/// Number of combinations of two faults in each round.
const DOUBLE_FAULTS: u64 = 6;

/// The faults strike nodes, connections and disks.
#[test]
fn history_is_linearizable_under_all_faults() {
    let seed = env_number("RAFT_KV_NEMESIS_SEED").unwrap_or_else(rand::random);
    let at_least = Duration::from_secs(env_number("RAFT_KV_NEMESIS_SECONDS").unwrap_or(0));
    println!("RAFT_KV_NEMESIS_SEED={seed}");
    let mut nemesis = Nemesis::start(seed);
    let started = Instant::now();
    let mut rounds = 0;
    while rounds == 0 || started.elapsed() < at_least {
        nemesis.run_round();
        rounds += 1;
    }
    println!("{rounds} rounds in {:?}", started.elapsed());
    nemesis.check_run();
}

fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| value.parse().unwrap_or_else(|_| panic!("{name}={value:?} is not a number")))
}

/// Causes faults in a cluster of processes while clients use it.
struct Nemesis {
    cluster: ProcessCluster,
    mesh: ProxyMesh,
    load: Load,
    watch: StatusPoller,
    chance: StdRng,
    happened: BTreeMap<Fault, usize>,
}

impl Nemesis {
    fn start(seed: u64) -> Self {
        let (cluster, mesh) = kv::start_with_proxies(NODES);
        let pause = Duration::from_millis(4);
        let plan = LoadPlan { clients: 10, keys: 4, reads_percent: 35, pause, timeout_ms: 1_500, retries: false, seed };
        let load = Load::start(&cluster.clients, plan);
        let watch = StatusPoller::start(&cluster.clients);
        load.await_progress();
        Self { cluster, mesh, load, watch, chance: StdRng::seed_from_u64(seed), happened: BTreeMap::new() }
    }

    /// Causes every kind of fault once, and then some combinations. A short test run takes a few of each.
    fn run_round(&mut self) {
        let mut faults = Fault::ALL.to_vec();
        faults.shuffle(&mut self.chance);
        faults.truncate(scaled(faults.len() as u64) as usize);
        for fault in faults {
            self.load.next_keys();
            self.inject_fault(fault);
            self.await_recovery(&format!("{fault:?}"));
        }
        for _ in 0..scaled(DOUBLE_FAULTS) {
            self.load.next_keys();
            let line = self.pick_fault(&Fault::NETWORK_FAULTS);
            let process = self.pick_fault(&Fault::COMBINABLE);
            self.begin_network_fault(line);
            // Do not wait for new writes during both faults, because they may leave no majority.
            self.inject_process_fault(process, false);
            self.sleep_fault_duration();
            self.end_network_fault(line);
            self.await_recovery(&format!("{line:?} and {process:?}"));
        }
    }

    /// Causes one fault. A majority of the nodes is left, and must continue to commit writes.
    fn inject_fault(&mut self, fault: Fault) {
        if Fault::NETWORK_FAULTS.contains(&fault) {
            self.begin_network_fault(fault);
            self.load.await_progress();
            self.sleep_fault_duration();
            self.end_network_fault(fault);
        } else {
            self.inject_process_fault(fault, true);
        }
    }

    fn inject_process_fault(&mut self, fault: Fault, alone: bool) {
        let victim = self.pick_victim();
        match fault {
            Fault::Pause => self.pause(victim, alone),
            Fault::Kill => self.kill(victim, alone),
            Fault::KillAll => self.kill_all(),
            Fault::Terminate => self.terminate(victim),
            Fault::WriteFails => self.make_writes_fail(victim),
            Fault::TornTail => self.tear_the_tail(victim),
            Fault::Damage => self.corrupt_synced_record(victim),
            Fault::Wipe => self.wipe_disk(victim),
            Fault::Halves | Fault::OneWay | Fault::Bridge | Fault::LostLeader | Fault::Resets | Fault::BadLines => {
                unreachable!("{fault:?} is one of the lines")
            }
        }
        self.count_fault(fault);
    }

    fn pause(&mut self, victim: usize, alone: bool) {
        self.cluster.nodes[victim].pause();
        let asked = self.cluster.clients[victim].impatient(Duration::from_millis(300));
        eventually("a process that is stopped answers no more", || asked.status().is_err().then_some(()));
        if alone {
            self.load.await_progress();
        }
        self.sleep_fault_duration();
        self.cluster.nodes[victim].resume();
    }

    fn kill(&mut self, victim: usize, alone: bool) {
        self.cluster.nodes[victim].kill();
        if alone {
            self.load.await_progress();
        }
        self.cluster.nodes[victim].restart();
    }

    fn kill_all(&mut self) {
        self.cluster.nodes.iter_mut().for_each(Process::kill);
        self.cluster.nodes.iter_mut().for_each(Process::restart);
    }

    fn terminate(&mut self, victim: usize) {
        self.cluster.terminate(victim);
        self.load.await_progress();
        self.cluster.nodes[victim].restart();
    }

    /// Returns the leader, or a random node.
    fn pick_victim(&mut self) -> usize {
        let anybody = self.chance.random_range(0..NODES);
        if self.chance.random() { self.cluster.leader().unwrap_or(anybody) } else { anybody }
    }

    fn pick_fault(&mut self, faults: &[Fault]) -> Fault {
        faults[self.chance.random_range(0..faults.len())]
    }

    fn count_fault(&mut self, fault: Fault) {
        *self.happened.entry(fault).or_default() += 1;
    }

    /// Waits for the duration of a fault, from less than an election timeout to several. This is not a wait for an
    /// event.
    fn sleep_fault_duration(&mut self) {
        std::thread::sleep(Duration::from_millis(self.chance.random_range(50..1_500)));
    }

    /// Waits until all nodes run and the clients are served.
    fn await_recovery(&mut self, after: &str) {
        eventually(&format!("all nodes run after {after}"), || {
            for node in &mut self.cluster.nodes {
                assert!(node.is_running(), "a node ended by itself after {after}:\n{}", node.printed());
            }
            let all = self.cluster.clients.iter().all(|client| client.impatient(DEADLINE).status().is_ok());
            all.then_some(())
        });
        self.load.await_progress();
        println!("{after}: {}", self.load.summary());
    }

    /// Checks everything that must be true of the whole run.
    fn check_run(mut self) {
        for fault in Fault::ALL.iter().filter(|_| scaled(100) >= 100) {
            assert!(self.happened.contains_key(fault), "{fault:?} did not happen: {:?}", self.happened);
        }
        println!("faults: {:?}", self.happened);
        println!("lines: {:?}", self.mesh.counts());
        kv::stop_and_check(&mut self.cluster, self.load);
        println!("terms: {}", self.watch.stop());
    }
}
