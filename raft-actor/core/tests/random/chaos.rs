//! One random run: a mix of faults that depends on the seed, then recovery.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{
    Configuration, Entry, Input, LogPosition, NodeId, Payload, PeerInput, ProposalId, ReadId, ReadKind, Role, Time,
    TransferOutcome,
};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use crate::support::cluster::ReadOutcome;
use crate::support::network::Packet;
use crate::support::{Cluster, ClusterSetup, at, membership, node, voters};

use crate::event_counts::EventCounts;

mod idle_recovery;
mod leases;
mod recovery;
mod snapshots;

use leases::LeaseSetup;
use snapshots::SnapshotProbabilities;

/// The probability of each fault in a run, per mille of the steps. It is drawn for each seed and is often zero, because
/// a run with few kinds of faults makes more progress than one with all of them.
#[derive(Debug)]
struct FaultMix {
    drop: u32,
    duplicate: u32,
    reorder: u32,
    partition: u32,
    heal: u32,
    /// How often a member is paused: it handles nothing for a while, and does not notice.
    pause: u32,
    crash: u32,
    restart: u32,
    unreachable: u32,
    propose: u32,
    read: u32,
    /// How often a membership change is requested.
    change: u32,
    /// How often the leader crashes during a membership change.
    crash_in_change: u32,
    /// How often a leadership transfer is requested.
    transfer: u32,
    /// The percentage of steps in which a member's disk completes writes (`disk`), its state machine works (`machine`),
    /// or it sends entries to a peer (`streams`).
    disk: u32,
    machine: u32,
    streams: u32,
    snapshots: SnapshotProbabilities,
    /// Maximum time between two steps, in microseconds.
    pause_us: u64,
    steps: u32,
}

impl FaultMix {
    fn draw(rng: &mut ChaCha8Rng) -> Self {
        let mut sometimes = |max: u32| if rng.random_bool(0.6) { rng.random_range(0..=max) } else { 0 };
        Self {
            drop: sometimes(150),
            duplicate: sometimes(100),
            reorder: sometimes(900),
            partition: sometimes(20),
            heal: 5 + sometimes(15),
            pause: sometimes(10),
            crash: sometimes(15),
            restart: 10 + sometimes(30),
            unreachable: sometimes(20),
            propose: 50 + sometimes(200),
            read: 5 + sometimes(60),
            change: sometimes(40),
            crash_in_change: sometimes(100),
            transfer: sometimes(30),
            disk: 10 + sometimes(90),
            machine: 10 + sometimes(90),
            streams: 2 + sometimes(98),
            snapshots: SnapshotProbabilities::draw(&mut sometimes),
            pause_us: 1000 + u64::from(sometimes(8_000)),
            steps: 1200,
        }
    }
}

/// Returns a configuration: mostly only voters, sometimes with a learner, sometimes joint (§6).
fn configuration(count: u64, rng: &mut ChaCha8Rng) -> Configuration {
    let mut configuration = voters(count);
    match rng.random_range(0..4) {
        0 if count > 3 => {
            configuration.voters.remove(&node(count));
            configuration.learners.insert(node(count));
        }
        1 if count > 3 => {
            configuration.voters_outgoing = (1..=3).map(node).collect();
            configuration.voters.remove(&node(1));
        }
        _ => {}
    }
    configuration
}

/// Returns the first log entry of all founders. New members learn the configuration from the log or from a snapshot.
fn first_entry(configuration: Configuration) -> Entry {
    Entry { position: at(1, 1), payload: Payload::Configuration(Box::new(configuration)) }
}

/// A cluster under random faults.
pub(crate) struct FaultyCluster {
    pub(crate) cluster: Cluster,
    rng: ChaCha8Rng,
    mix: FaultMix,
    count: u64,
    pub(crate) tally: EventCounts,
    proposed: BTreeMap<ProposalId, Vec<Bytes>>,
    /// The reads, each with the member that was asked. Reads at a member that crashes are removed.
    asked: BTreeMap<ReadId, NodeId>,
    /// The requested leadership transfers, each with the member that was asked. Those at a member that crashes are
    /// removed.
    handing_over: BTreeMap<ProposalId, NodeId>,
    /// The paused members, and when each one continues.
    paused: BTreeMap<u64, Time>,
    commands: u64,
    leases: LeaseSetup,
}

impl FaultyCluster {
    pub(crate) fn new(count: u64, seed: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mix = FaultMix::draw(&mut rng);
        let spares = rng.random_range(0..=2);
        let mut leases = LeaseSetup::draw(seed);
        let founding = first_entry(configuration(count, &mut rng).with_lease_reads(leases.founding()));
        let setup = (1..=count).fold(ClusterSetup::of(count), |setup, n| setup.log(n, vec![founding.clone()]));
        let setup = setup.seed(seed).configuration(Configuration::default()).settings(|settings| {
            settings.election_timeout_ms_min = 100;
            settings.heartbeat_ms = 20;
            settings.append_batch_bytes_max = [1, 100, 1000, 1 << 20][rng.random_range(0..4)];
            settings.inflight_appends_max = [1, 2, 8][rng.random_range(0..3)];
            settings.inflight_bytes_max = [100, 1000, 1 << 20][rng.random_range(0..3)];
            settings.storage_stall_ms_max = [None, Some(150)][rng.random_range(0..2)];
            snapshots::draw_snapshot_settings(settings, &mut rng);
        });
        let setup = (count + 1..=count + spares).fold(setup, |setup, n| setup.joining(n));
        let mut cluster = setup.start();
        cluster.label = format!("RAFT_SEEDS={seed}..{} with {count} members, {spares} spares; {mix:?}", seed + 1);
        let count = count + spares;
        for n in 1..=count {
            let member = cluster.member_mut(n);
            member.disk.held = true;
            member.machine.held = true;
            member.streams_held = true;
            member.snapshots.held = true;
            member.machine.on_disk = rng.random_bool(0.3);
            let clock_per_mille = if rng.random_bool(0.5) { 1000 } else { rng.random_range(700..1400) };
            member.clock_per_mille = leases.clock_per_mille().unwrap_or(clock_per_mille);
        }
        let (tally, proposed, asked, handing_over, paused) = Default::default();
        Self { cluster, rng, mix, count, tally, proposed, asked, handing_over, paused, commands: 0, leases }
    }

    fn random_chance(&mut self, per_mille: u32) -> bool {
        self.rng.random_range(0..1000) < per_mille
    }

    fn random_member(&mut self) -> u64 {
        self.rng.random_range(1..=self.count)
    }

    /// Returns a random member, in half of the cases the leader, because most events of interest happen there.
    fn leader_or_any(&mut self) -> u64 {
        let leader = self.cluster.leader().filter(|_| self.rng.random_bool(0.5));
        leader.unwrap_or_else(|| self.random_member())
    }

    fn is_up(&self, n: u64) -> bool {
        self.cluster.member(n).is_up()
    }

    /// Returns whether this member is running and not paused.
    fn is_up_and_unpaused(&self, n: u64) -> bool {
        self.is_up(n) && self.paused.get(&n).is_none_or(|until| *until <= self.cluster.now)
    }

    /// Runs the cluster with random faults.
    pub(crate) fn run_faults(&mut self) {
        for _ in 0..self.mix.steps {
            let pause = self.rng.random_range(0..=self.mix.pause_us);
            self.cluster.now = self.cluster.now.after(Duration::from_micros(pause));
            self.resume_paused();
            self.handle_deadlines();
            for n in 1..=self.count {
                self.run_pending_work(n);
            }
            self.deliver_messages();
            self.send_client_requests();
            self.inject_faults();
        }
        self.cluster.trace.push("-- the faults end --".to_owned());
    }

    /// Continues paused members. They may receive a read before they check the clock, and a paused leader may have been
    /// replaced.
    fn resume_paused(&mut self) {
        for n in 1..=self.count {
            if self.paused.contains_key(&n) && self.is_up_and_unpaused(n) {
                self.paused.remove(&n);
                if self.rng.random_bool(0.7) {
                    self.read(n);
                }
            }
        }
    }

    /// Handles the deadlines that have passed. Some are handled late.
    fn handle_deadlines(&mut self) {
        for n in 1..=self.count {
            if self.is_up_and_unpaused(n) && self.cluster.member(n).next_deadline() <= self.cluster.now {
                if self.rng.random_range(0..100) < 80 {
                    self.cluster.step(node(n), Input::Deadline);
                } else {
                    self.tally.count("late_deadlines", 1);
                }
            }
        }
    }

    /// Runs a member's simulated disk, its state machine and its orders to send entries, each with the probability of
    /// this run.
    fn run_pending_work(&mut self, n: u64) {
        if !self.is_up_and_unpaused(n) {
            return;
        }
        if self.rng.random_range(0..100) < self.mix.streams && !self.cluster.member(n).orders.is_empty() {
            let before = self.cluster.trace.len();
            self.cluster.run_replication_order(node(n));
            let void = self.cluster.trace[before..].iter().any(|line| line.ends_with(": overwritten"));
            self.tally.count("void_orders", usize::from(void));
        }
        let pending = self.cluster.member(n).disk.pending();
        if self.rng.random_range(0..100) < self.mix.disk && pending > 0 {
            let count = self.rng.random_range(1..=pending);
            self.cluster.sync(node(n), count);
        }
        if self.rng.random_range(0..100) < self.mix.machine && self.cluster.member(n).machine.has_work() {
            self.cluster.run_machine(node(n));
        }
        self.run_snapshot_work(n);
    }

    /// Delivers, duplicates, reorders or drops a few messages.
    fn deliver_messages(&mut self) {
        let backlog = self.cluster.network.in_flight.len();
        for _ in 0..1 + backlog / 8 {
            let waiting = self.cluster.network.in_flight.len();
            if waiting == 0 {
                return;
            }
            let reorder = self.random_chance(self.mix.reorder);
            let place = if reorder { self.rng.random_range(0..waiting) } else { 0 };
            self.tally.count("reordered", usize::from(place > 0));
            let Packet { from, to, message } = self.cluster.network.in_flight[place].clone();
            if self.is_up(to.get()) && !self.is_up_and_unpaused(to.get()) {
                continue;
            }
            if self.random_chance(self.mix.duplicate) {
                self.tally.count("duplicated", 1);
            } else {
                self.cluster.network.in_flight.remove(place);
            }
            if self.random_chance(self.mix.drop) || !self.is_up(to.get()) {
                // A lost snapshot message stands for a lost chunk of the snapshot. Its sender notices the loss later.
                self.tally.count("dropped", 1);
            } else {
                self.cluster.step(to, Input::Received { from, message });
            }
        }
    }

    fn send_client_requests(&mut self) {
        if self.random_chance(self.mix.propose) {
            let n = self.leader_or_any();
            self.propose(n);
        }
        if self.random_chance(self.mix.read) {
            let n = self.leader_or_any();
            if self.is_up_and_unpaused(n) {
                self.read(n);
            }
        }
        if self.random_chance(self.mix.transfer) {
            let n = self.leader_or_any();
            if self.is_up_and_unpaused(n) {
                self.transfer(n);
            }
        }
        if self.random_chance(self.mix.change) {
            let n = self.leader_or_any();
            if self.is_up_and_unpaused(n) {
                self.change_membership(n);
            }
        }
    }

    /// Asks a member to hand over its leadership to any other one, including one that cannot lead.
    fn transfer(&mut self, n: u64) {
        let to = if self.rng.random_bool(0.3) { None } else { Some(self.random_member()) };
        let id = self.cluster.new_transfer_id(n);
        self.handing_over.insert(id, node(n));
        self.cluster.step(node(n), Input::TransferLeadership { id, to: to.map(node) });
    }

    /// Asks for a random membership: it may add, remove or replace members, and exchange voters and learners.
    fn change_membership(&mut self, n: u64) {
        let mut voters = Vec::new();
        let mut learners = Vec::new();
        for member in 1..=self.count {
            match self.rng.random_range(0..100) {
                0..55 => voters.push(member),
                55..70 => learners.push(member),
                _ => {}
            }
        }
        let id = self.cluster.new_proposal_id();
        let membership = membership(&voters, &learners).lease_reads(self.leases.draw_lease_change());
        self.cluster.step(node(n), Input::ChangeMembership { id, membership });
        assert!(self.cluster.changes.contains_key(&id), "a change is answered at once");
    }

    fn read(&mut self, n: u64) {
        let input = if self.leases.wants_lease() {
            Input::Read { id: self.cluster.new_lease_read_id(), kind: ReadKind::ByLease }
        } else {
            Input::Read { id: self.cluster.new_read_id(), kind: ReadKind::AskAll }
        };
        if let Input::Read { id, .. } = input {
            self.asked.insert(id, node(n));
        }
        self.cluster.step(node(n), input);
    }

    fn propose(&mut self, n: u64) {
        if !self.is_up_and_unpaused(n) {
            return;
        }
        let batch = self.rng.random_range(1..=4_u64);
        let commands: Vec<Bytes> = (0..batch).map(|i| Bytes::from(format!("c{}", self.commands + i))).collect();
        self.commands += batch;
        let id = self.cluster.new_proposal_id();
        self.proposed.insert(id, commands.clone());
        self.cluster.step(node(n), Input::Propose { id, commands: commands.into() });
        assert!(self.cluster.proposals.contains_key(&id), "a proposal is answered at once");
    }

    fn inject_faults(&mut self) {
        if self.random_chance(self.mix.partition) {
            self.tally.count("partitions", 1);
            let n = self.leader_or_any();
            match self.rng.random_range(0..3) {
                0 => {
                    let to = self.random_member();
                    self.cluster.network.cut(node(n), node(to));
                }
                1 => self.cluster.partition(&[n]),
                _ => {
                    let group: Vec<u64> = (1..=self.count).filter(|_| self.rng.random_bool(0.5)).collect();
                    self.cluster.partition(&group);
                }
            }
        }
        if self.random_chance(self.mix.heal) {
            self.cluster.heal();
        }
        let n = self.leader_or_any();
        let peer = self.random_member();
        if self.random_chance(self.mix.unreachable) && self.is_up(n) && n != peer {
            let is_closed = self.random_chance(500);
            self.cluster.step(
                node(n),
                if is_closed {
                    Input::Peer(PeerInput::PeerProcessEnded(node(peer)))
                } else {
                    Input::Peer(PeerInput::Unreachable(node(peer)))
                },
            );
        }
        if self.random_chance(self.mix.unreachable) && n != peer && self.is_up(n) && self.is_up(peer) {
            let leader = self.cluster.status(n);
            if leader.role == Role::Leader {
                let told = Input::Committed { term: leader.term, through: leader.commit };
                self.cluster.step(node(peer), told);
            }
        }
        if self.random_chance(self.mix.pause) && self.is_up_and_unpaused(n) {
            self.tally.count("pauses", 1);
            let pause = Duration::from_millis(self.rng.random_range(20..800));
            self.paused.insert(n, self.cluster.now.after(pause));
        }
        if self.random_chance(self.mix.crash) && self.is_up(n) {
            self.crash(n);
        }
        if self.random_chance(self.mix.crash_in_change) && self.is_changing_membership(n) {
            self.tally.count("crashes_in_a_change", 1);
            self.crash(n);
        }
        if self.random_chance(self.mix.restart) && !self.is_up(peer) {
            self.cluster.restart(peer);
        }
    }

    /// Returns whether `n` leads and has not completed its membership change.
    fn is_changing_membership(&self, n: u64) -> bool {
        self.is_up(n) && self.cluster.role(n) == Role::Leader && {
            let status = self.cluster.status(n);
            !status.configuration.is_settled() || self.cluster.configured_at(n) > status.commit
        }
    }

    pub(super) fn crash(&mut self, n: u64) {
        self.tally.count("crashes", 1);
        let pending = self.cluster.member(n).disk.pending();
        if pending > 0 && self.rng.random_bool(0.5) {
            self.tally.count("torn_writes", 1);
            let writes = self.rng.random_range(0..=pending);
            let entries = self.rng.random_range(0..4);
            self.cluster.disk(node(n)).tear_write(writes, entries);
        }
        self.cluster.crash(n);
        self.asked.retain(|_, member| *member != node(n));
        self.handing_over.retain(|_, member| *member != node(n));
    }

    /// Counts the events that show in the checker, in the answers and in the trace.
    fn count_events(&mut self) {
        let cluster = &self.cluster;
        let tally = &mut self.tally;
        let served = cluster.reads.values().filter(|outcome| matches!(outcome, ReadOutcome::Ready(_))).count();
        tally.count("leaders", cluster.checker.leaders().len());
        tally.count("committed", cluster.checker.applied().len());
        tally.count("reads_served", served);
        tally.count("reads_served_by_lease", cluster.checker.lease_read_count());
        tally.count("reads_refused", cluster.reads.len() - served);
        tally.count("told_to_campaign", cluster.checker.timeout_now_count());
        for outcome in cluster.transfers.values() {
            let event = match outcome {
                TransferOutcome::Done { .. } => "transfers",
                TransferOutcome::TimedOut => "transfers_timed_out",
                TransferOutcome::Superseded { .. } => "transfers_superseded",
                TransferOutcome::Refused(_) => "transfers_refused",
            };
            tally.count(event, 1);
        }
        let configurations = cluster.checker.applied().iter().filter_map(|entry| match &entry.payload {
            Payload::Configuration(configuration) => Some((entry.position, configuration.is_joint())),
            Payload::Noop | Payload::Command(_) => None,
        });
        let configurations: Vec<(LogPosition, bool)> = configurations.collect();
        // A change is taken over if its joint configuration is ended by another leader than the one that began it.
        let pairs = configurations.windows(2).filter(|pair| pair[0].1);
        tally.count("changes_taken_over", pairs.filter(|pair| pair[0].0.term < pair[1].0.term).count());
        tally.count("changes", configurations.iter().filter(|(_, is_joint)| *is_joint).count());
        tally.count("changes_rolled_back", cluster.checker.configuration_count() - configurations.len());
        tally.count("changes_refused", cluster.changes.values().filter(|outcome| outcome.is_err()).count());
        for (event, words) in [
            ("truncations", " replace "),
            ("leaders_removed", " leader => learner"),
            ("snapshots_taken", " has stored its snapshot "),
            ("snapshots_failed", " cannot store its snapshot"),
            ("snapshots_sent", " orders its snapshot "),
            ("snapshots_given_up", " with its snapshot"),
            ("snapshots_dropped", " drops the snapshot "),
            ("snapshots_installed", " loads the snapshot "),
            ("compacts", " compact through "),
            ("resets", " reset to "),
            ("crashes_before_a_reset", " resets its log to "),
        ] {
            tally.count(event, cluster.trace.iter().filter(|line| line.contains(words)).count());
        }
    }
}
