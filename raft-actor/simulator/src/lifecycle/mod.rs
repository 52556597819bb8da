//! The events in the life of a cluster that need an operator, amid the faults of a run.
//!
//! The operator does what the manual says, and makes the mistakes that it warns of.
//!
//! | to see | read |
//! |---|---|
//! | how a cluster grows, and how disks are replaced | `simulated_operator` |
//! | servers of another history, and the checks that they stay out | `foreign_cluster_disks` |
//! | an earlier cluster of the same name, whose volumes return | `earlier_cluster` |
//! | a restore or a recovery, after which the faults go on | `restore_and_recovery` |

mod earlier_cluster;
mod foreign_cluster_disks;
mod restore_and_recovery;
mod simulated_operator;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_actor::internal::sim_disk::SimDisk;

use crate::checker::Violation;
use crate::event_loop::Engine;
use crate::faults::{Fault, FaultKind};
use crate::seeded_rng::SimRng;
use crate::sim_setup::SimSetup;

pub(crate) use foreign_cluster_disks::ForeignDiskOrigin;
use foreign_cluster_disks::ForeignServers;
use restore_and_recovery::RestoreOrRecovery;
use simulated_operator::Operator;

/// The streams of random numbers for the operator and for the plan of lost disks: see [`SimRng::for_purpose`].
const OPERATOR: u64 = 20;
const LOST_DISKS: u64 = 21;
/// The number of the first fault that costs a disk. It does not depend on the length of the run.
const LOST_DISKS_FROM: usize = 1_000_000;
/// Time between two lost disks, in microseconds.
const LOST_DISK_GAP_US: RangeInclusive<u64> = 1_000_000..=8_000_000;
/// Time between two actions of the operator.
const OPERATOR_INTERVAL: Duration = Duration::from_millis(100);
/// How long the operator waits for the answer to a request, in microseconds.
const OPERATOR_TIMEOUT_US: u64 = 3_000_000;
/// Minimum number of voters of a group that may lose a disk.
const VOTERS_MIN: usize = 3;

/// Something that an operator does with a cluster while faults occur: see [`Faults::with`](crate::Faults::with).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum LifecycleEvent {
    /// One server founds the cluster, and the others are added one by one.
    Growth,
    /// All groups but the first run on only some of the servers.
    DifferentHosts,
    /// Disks are lost and replaced. The operator adds a new disk to some groups long before the others, and may first
    /// start it with the founding options, or create its groups again.
    NewDisks,
    /// An earlier cluster had the same name and options. Its volumes return in place of lost disks, and are added.
    SecondFounding,
    /// A backup is restored while the old members still run. Only for clusters with one group.
    Restore,
    /// A server is recovered while the old members still run. Only for clusters with one group.
    Recovery,
}

impl LifecycleEvent {
    /// All events.
    pub const ALL: &'static [Self] =
        &[Self::Growth, Self::DifferentHosts, Self::NewDisks, Self::SecondFounding, Self::Restore, Self::Recovery];

    /// Returns the word for this event in lists of faults.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Growth => "growth",
            Self::DifferentHosts => "different_hosts",
            Self::NewDisks => "new_disks",
            Self::SecondFounding => "second_founding",
            Self::Restore => "restore",
            Self::Recovery => "early_recovery",
        }
    }
}

/// The state of a cluster's life.
pub(crate) struct ClusterLifecycleState {
    chance: SimRng,
    operator: Operator,
    foreign: ForeignServers,
    rebuild: Option<RestoreOrRecovery>,
    /// The disks of the earlier cluster of the same name.
    volumes: BTreeMap<NodeId, SimDisk>,
    /// The servers whose options say that they join, although they are among the founders.
    joiners: BTreeSet<NodeId>,
    /// The server that was restored or recovered, if its options name no other founder.
    reborn: Option<NodeId>,
}

impl ClusterLifecycleState {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            chance: SimRng::for_purpose(seed, OPERATOR),
            operator: Operator::default(),
            foreign: ForeignServers::default(),
            rebuild: None,
            volumes: BTreeMap::new(),
            joiners: BTreeSet::new(),
            reborn: None,
        }
    }
}

/// A request of the operator that is not answered yet.
struct OperatorRequest<T> {
    answer: Pin<Box<dyn Future<Output = Option<T>>>>,
    until_us: u64,
}

impl<T> OperatorRequest<T> {
    fn new(now_us: u64, answer: impl Future<Output = Option<T>> + 'static) -> Self {
        Self { answer: Box::pin(answer), until_us: now_us + OPERATOR_TIMEOUT_US }
    }

    /// Returns the answer, or `None` if the request has failed or takes too long.
    fn poll(&mut self, now_us: u64) -> Poll<Option<T>> {
        match self.answer.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Pending if now_us >= self.until_us => Poll::Ready(None),
            polled => polled,
        }
    }
}

/// Plans the loss of disks, in addition to the other faults of a run of this length.
pub(crate) fn plan_lost_disks(seed: u64, life: &BTreeSet<LifecycleEvent>, length_us: u64) -> Vec<Fault> {
    let loses_disks = life.contains(&LifecycleEvent::NewDisks) || life.contains(&LifecycleEvent::SecondFounding);
    let mut chance = SimRng::for_purpose(seed, LOST_DISKS);
    let mut planned = Vec::new();
    let mut at_us = chance.between(LOST_DISK_GAP_US);
    while loses_disks && at_us < length_us {
        let number = LOST_DISKS_FROM + planned.len();
        let rng = [chance.number(), chance.number(), chance.number()];
        planned.push(Fault { number, kind: FaultKind::WipedDisk, at_us, duration_us: 0, rng });
        at_us += chance.between(LOST_DISK_GAP_US);
    }
    planned
}

impl SimSetup {
    /// Returns the configuration of a cluster with these events in its life.
    pub(crate) fn with_lifecycle(self, life: BTreeSet<LifecycleEvent>) -> Self {
        let founders = if life.contains(&LifecycleEvent::Growth) { 1 } else { self.founders };
        Self { founders, joiners: self.founders + self.joiners - founders, life, ..self }
    }
}

impl Engine {
    /// Returns whether an operator looks after this cluster.
    pub(crate) fn has_operator(&self) -> bool {
        !self.setup.life.is_empty()
    }

    /// Returns the founders that a server's options name, and whether they say that it joins.
    pub(crate) fn start_options(&self, id: NodeId) -> (Vec<NodeId>, bool) {
        let all = || (1..=self.setup.founders).map(NodeId::from).collect();
        let founders = self.life.reborn.map_or_else(all, |reborn| vec![reborn]);
        let joins = !founders.contains(&id) || self.life.joiners.contains(&id);
        // The founders of a program may all have left.
        (if joins && self.setup.runs_program { self.ids() } else { founders }, joins)
    }

    /// Changes a server's options, so that it joins the cluster if its disk is empty.
    pub(crate) fn configure_to_join(&mut self, id: NodeId) {
        self.life.joiners.insert(id);
    }

    /// Chooses the hosts and the founders of all groups but the first. No server may have been started yet.
    pub(crate) fn choose_group_hosts(&mut self) {
        if !self.setup.life.contains(&LifecycleEvent::DifferentHosts) {
            return;
        }
        let ids = self.ids();
        for group in &mut self.groups[1..] {
            for id in &ids {
                let is_needed = group.founders.contains(id) && group.founders.len() <= VOTERS_MIN;
                let is_needed = is_needed || ids.len() - group.elsewhere.len() <= VOTERS_MIN;
                if !is_needed && self.life.chance.happens(500_000) {
                    group.founders.remove(id);
                    group.elsewhere.insert(*id);
                }
            }
            self.situations.group_on_some_hosts += u64::from(!group.elsewhere.is_empty());
        }
    }

    /// Runs the simulation for this long, while the operator looks after a cluster of `servers` voters.
    pub(crate) fn run_with_operator(&mut self, servers: u64, lasting: Duration) -> Result<(), Violation> {
        if !self.has_operator() {
            return self.run_for(lasting);
        }
        let end = self.now() + lasting;
        if self.setup.life.contains(&LifecycleEvent::Growth) {
            self.grow_to(servers);
        }
        self.plan_restore_or_recovery(servers);
        while self.now() < end {
            self.run_for(OPERATOR_INTERVAL.min(end - self.now()))?;
            self.checks.at(self.now_us());
            self.advance_restore_or_recovery()?;
            self.poll_operator();
        }
        self.life.rebuild.take_if(|rebuild| !rebuild.has_happened());
        self.run_until_idle()
    }

    /// Ends the faults, and checks that each new disk gets its vote in all groups. Then every server hosts every group.
    pub(crate) fn finish_operator_work(&mut self, limit: Duration) -> Result<(), Violation> {
        if !self.has_operator() {
            return Ok(());
        }
        self.end_old_cluster();
        self.heal_all();
        self.life.operator.skip_remaining_delays();
        let end = self.now() + limit;
        while let Some(node) = self.life.operator.replaced_server() {
            if self.now() >= end {
                let what = format!("the new disk of n{node} lacks a vote {}s after the faults", limit.as_secs());
                return Err(Violation { invariant: "liveness", node: Some(node), what });
            }
            self.poll_operator();
            self.run_for(OPERATOR_INTERVAL)?;
        }
        self.host_groups_everywhere();
        Ok(())
    }

    /// Stops the operator's work, and takes the disks of other histories out of the servers.
    pub(crate) fn stop_operator(&mut self) {
        self.life.operator = Operator::default();
        for id in self.ids() {
            self.remove_foreign_disk(id);
        }
    }

    /// Returns whether every group has enough voters to lose one, and none of them is being replaced.
    pub(crate) fn has_voters_to_spare(&self) -> bool {
        let mut groups = self.groups.iter().filter(|group| !group.is_over);
        let are_enough = groups.all(|group| self.checks.voters_min(group.id) >= VOTERS_MIN);
        are_enough && self.life.operator.replaced_server().is_none() && !self.life.foreign.has_any()
    }
}
