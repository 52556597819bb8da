//! The processes of a search, and the events that may happen at them.

use std::ops::Range;

use raft_actor_core::{DirectoryId, NodeId, Role};

use super::process::{Event, Process};
use crate::cluster::{Budget, Cost, FOUNDING_TERM, NodeSet};

/// What may happen in a search. Requests are lost and repeated without a budget.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IdentityBounds {
    /// A later process of a node has a new disk.
    pub(crate) processes: &'static [ProcessSetup],
    /// Whether a process keeps running after a later one of its node has begun.
    pub(crate) overlaps: bool,
    /// Whether a new disk learns from its host that its node has had another.
    pub(crate) knows_of_replacement: bool,
    /// How often each process may hear a node from another disk than the last time.
    pub(crate) disk_changes: u8,
    /// Number of terms after the founding.
    pub(crate) terms: u64,
    /// The nodes that may campaign for the first term, and for later ones.
    pub(crate) first_candidates: NodeSet,
    pub(crate) later_candidates: NodeSet,
    /// Number of AppendEntries of each leader that may arrive.
    pub(crate) appends: u64,
    /// How often each kind of event may happen in all processes together. Other kinds never happen.
    pub(crate) budgets: &'static [(Budget, u32)],
    /// The voters that the leaders of the latest group are asked for, in this order.
    pub(crate) changes: &'static [NodeSet],
    /// The nodes that may crash, or destroy the group and rejoin it.
    pub(crate) restartable: NodeSet,
    /// Whether reads begin at followers. Otherwise they begin at outdated leaders.
    pub(crate) reads_at_followers: bool,
}

/// How a process starts on its empty disk.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProcessSetup {
    pub(crate) node: u64,
    pub(crate) creation: Creation,
    /// Whether the operator means an earlier group, whose id the other processes use again.
    pub(crate) is_of_earlier_group: bool,
}

/// The `GroupOptions` with which a process creates its member.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Creation {
    Founders(NodeSet),
    Members(NodeSet),
    Join,
}

impl ProcessSetup {
    pub(super) fn id(&self) -> NodeId {
        NodeId::new(self.node)
    }
}

impl IdentityBounds {
    pub(super) fn places_of(&self, node: NodeId) -> impl Iterator<Item = usize> {
        (0..self.processes.len()).filter(move |place| self.processes[*place].id() == node)
    }

    /// Returns how many disks the node of a process has had before.
    pub(super) fn earlier_disks(&self, me: usize) -> usize {
        self.places_of(self.processes[me].id()).take_while(|other| *other < me).count()
    }

    pub(super) fn directory(&self, me: usize) -> DirectoryId {
        DirectoryId(self.processes[me].node * 10 + self.earlier_disks(me) as u64)
    }

    /// Returns the name of a process in stories. The second process of node 3 is `n3'`.
    pub(super) fn name(&self, me: usize) -> String {
        format!("n{}{}", self.processes[me].node, "'".repeat(self.earlier_disks(me)))
    }

    pub(super) fn describe(&self, me: usize) -> String {
        let list = |nodes: NodeSet| nodes.nodes().map(|id| format!(" n{id}")).collect::<String>();
        let options = match self.processes[me].creation {
            Creation::Founders(nodes) => format!("with the founders{}", list(nodes)),
            Creation::Members(nodes) => format!("with the members{}", list(nodes)),
            Creation::Join => "by joining it".to_owned(),
        };
        let group = if self.processes[me].is_of_earlier_group { "an earlier" } else { "the" };
        format!("# {} creates {group} group {options}.", self.name(me))
    }

    /// Returns what can happen at a process, apart from messages and reads.
    pub(super) fn events(&self, process: &Process) -> Vec<(Event, Cost)> {
        let raft = process.raft();
        let mut events = Vec::new();
        let is_among = |nodes: NodeSet| nodes.nodes().any(|id| id == raft.id());
        if raft.role() == Role::Leader {
            events.push((Event::Heartbeat, Cost::Spends(Budget::Heartbeats)));
            events.push((Event::Propose, Cost::Spends(Budget::Writes)));
            let changes = (0..).zip(self.changes).filter(|_| process.is_of_earlier_group() == Some(false));
            events.extend(changes.map(|(nth, voters)| (Event::Change(*voters), Cost::SpendsNth(Budget::Changes, nth))));
        }
        if raft.term().get() < FOUNDING_TERM + self.terms {
            let candidates =
                if raft.term().get() > FOUNDING_TERM { self.later_candidates } else { self.first_candidates };
            events.extend(is_among(candidates).then_some((Event::Campaign, Cost::Spends(Budget::Campaigns))));
        }
        if is_among(self.restartable) {
            events.push((Event::Crash, Cost::Spends(Budget::Crashes)));
            events.push((Event::Rejoin, Cost::Spends(Budget::Rejoins)));
        }
        events
    }

    /// Returns the terms of the senders whose introductions reach a process without a budget. These are the introductions
    /// with which blank founders get a first entry, and a first candidate.
    pub(super) fn awaited_terms(&self, process: &Process) -> Range<u64> {
        let raft = process.raft();
        if raft.awaited_founders().is_empty() {
            0..0
        } else if self.first_candidates.nodes().any(|id| id == raft.id()) {
            0..FOUNDING_TERM + 1
        } else {
            raft.term().get() + 1..FOUNDING_TERM + 1
        }
    }

    /// Returns whether a process is within the bounds after an event.
    pub(super) fn admits(&self, event: Event, process: &Process) -> bool {
        let is_idle = event == Event::Campaign && matches!(process.raft().role(), Role::Follower | Role::Learner);
        process.raft().term().get() <= FOUNDING_TERM + self.terms
            && process.disk_changes <= self.disk_changes
            && !is_idle
    }
}
