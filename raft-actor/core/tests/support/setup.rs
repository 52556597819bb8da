//! The initial state of a test cluster.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{Configuration, DirectoryId, Entry, HardState, LeaseReadSettings, NodeId, Settings, Term};

use super::cluster::Cluster;
use super::disk::DiskImage;
use super::member::Member;
use super::{node, voters};

/// Describes a cluster; [`ClusterSetup::start`] starts it.
#[derive(Debug, Clone)]
pub struct ClusterSetup {
    count: u64,
    configuration: Configuration,
    settings: Settings,
    seed: u64,
    images: BTreeMap<NodeId, DiskImage>,
    without_suffrage: Vec<NodeId>,
    joining: BTreeSet<NodeId>,
    has_disks: bool,
}

impl ClusterSetup {
    /// Describes the servers 1 to `count`: all of them voters, with empty logs.
    pub fn of(count: u64) -> Self {
        Self {
            count,
            configuration: voters(count),
            settings: Settings::default(),
            seed: 1,
            images: BTreeMap::new(),
            without_suffrage: Vec::new(),
            joining: BTreeSet::new(),
            has_disks: false,
        }
    }

    /// Sets the configuration that is in force before the first entry of the log.
    pub fn configuration(mut self, configuration: Configuration) -> Self {
        self.configuration = configuration;
        self
    }

    /// Switches lease reads on from the beginning, for clocks that are off by at most `drift_percent_max` percent.
    pub fn lease_reads(mut self, drift_percent_max: u8) -> Self {
        let election_timeout_ms_min = self.settings.election_timeout_ms_min;
        let lease_reads = LeaseReadSettings { election_timeout_ms_min, drift_percent_max };
        self.configuration = self.configuration.with_lease_reads(lease_reads);
        self
    }

    /// Shortens the minimum election timeout to 100 ms and the heartbeat interval to 10 ms.
    pub fn with_short_timeouts(self) -> Self {
        self.settings(|settings| {
            settings.election_timeout_ms_min = 100;
            settings.heartbeat_ms = 10;
        })
    }

    /// Changes the default settings.
    pub fn settings(mut self, change: impl FnOnce(&mut Settings)) -> Self {
        change(&mut self.settings);
        self
    }

    /// Sets the seed of all randomness.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// Sets the log of server `n`. Its term is at least that of the last entry.
    pub fn log(mut self, n: u64, entries: Vec<Entry>) -> Self {
        let image = self.images.entry(node(n)).or_default();
        let last = entries.last().map_or(Term::ZERO, |entry| entry.position.term);
        image.hard_state.term = image.hard_state.term.max(last);
        image.entries = entries;
        self
    }

    pub fn term(mut self, n: u64, term: u64) -> Self {
        let image = self.images.entry(node(n)).or_default();
        image.hard_state = HardState { term: Term::new(term), vote: None, damage: None };
        self
    }

    /// Starts server `n` without the right to vote.
    pub fn without_suffrage(mut self, n: u64) -> Self {
        self.without_suffrage.push(node(n));
        self
    }

    /// Adds server `n`, which is not a member: it has no configuration and waits to be added.
    pub fn joining(mut self, n: u64) -> Self {
        self.count = self.count.max(n);
        self.joining.insert(node(n));
        self
    }

    /// Gives each server a disk id that the others get to know. Server 4 has disk 40, and 41 after its disk was wiped.
    pub fn disks(mut self) -> Self {
        self.has_disks = true;
        self
    }

    /// Returns server `n` as a single member, without a cluster. It is not started yet.
    pub fn member(&self, n: u64) -> Member {
        let id = node(n);
        let image = self.images.get(&id).cloned().unwrap_or_default();
        let seed = self.seed.wrapping_mul(1_000_003).wrapping_add(n);
        let is_joining = self.joining.contains(&id);
        let configuration = if is_joining { Configuration::default() } else { self.configuration.clone() };
        let mut member = Member::new(id, self.settings.clone(), configuration, image, seed);
        member.suffrage = !self.without_suffrage.contains(&id);
        member.directory = self.has_disks.then_some(DirectoryId(10 * n));
        member
    }

    pub fn start(&self) -> Cluster {
        Cluster::start((1..=self.count).map(|n| (node(n), self.member(n))).collect())
    }

    /// Starts the cluster, and elects server 1.
    pub fn start_led_by_1(&self) -> Cluster {
        let mut cluster = self.start();
        cluster.elect(1);
        cluster
    }
}
