//! The directory: the state machine of group 1, which says where each shard is and where it moves. Every host is a member.
//!
//! A move has three steps. The directory's leader sets the *target*. Each new host creates an empty member, and reports that it is
//! *prepared*. The shard's leader then changes the members, and reports that the shard has *settled*.
//!
//! **No host destroys a member that its shard counts on.** A host destroys one only while the directory lists it neither as a member
//! nor as prepared. It is added only after it has prepared, and stays listed from then on until the shard has settled without it.
//!
//! **The cluster has one version of commands:** that of this group, which rises when all hosts know it. The shards follow it. A host with
//! an older build cannot apply this log any further. So it never prepares a member, and no shard moves to it.

mod balance;
pub(crate) mod foresight;
pub(crate) mod plan;
pub(crate) mod room;
#[cfg(test)]
mod tests;
pub(crate) mod view;
mod voters;

use std::collections::BTreeMap;
use std::io;

use raft_actor::transport::DirectoryId;
use raft_actor::{ApplyContext, Digest, GroupId, NodeId, Snapshot, StateMachine};
use serde::{Deserialize, Serialize};

use crate::protocol::Hosts;

/// The group of shard 0. The other shards follow it.
const FIRST_GROUP: u64 = 2;
/// If a host fails while it founds a shard, the next attempt takes a group whose id is higher by this number.
const GROUPS_PER_ATTEMPT: u64 = 10_000;

/// Returns the shard of any group but the directory's.
pub(crate) fn shard_of_group(group: GroupId) -> Option<u32> {
    Some((group.get().checked_sub(FIRST_GROUP)? % GROUPS_PER_ATTEMPT) as u32)
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Directory {
    /// The number of commands so far.
    pub(crate) revision: u64,
    pub(crate) hosts: BTreeMap<NodeId, HostRecord>,
    /// The hosts that give up their shards, and then leave.
    pub(crate) draining: Hosts,
    /// Empty until the first leader has planned them.
    pub(crate) shards: imbl::Vector<Placement>,
    /// Whether the leader has found nothing to move since the last change.
    pub(crate) is_balanced: bool,
    /// Whether the shards are founded closed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) awaits_restore: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HostRecord {
    pub(crate) disk: DirectoryId,
    pub(crate) zone: Option<String>,
}

/// Where one shard is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Placement {
    pub(crate) group: GroupId,
    /// Rises with each change of the target, the members or the lost hosts. A report from an earlier epoch is ignored.
    pub(crate) epoch: u64,
    /// Empty while the shard is being founded. It gets no request until then, so its group can be given up for another one.
    pub(crate) members: Hosts,
    pub(crate) target: Option<Hosts>,
    /// The addresses for the group's first configuration, while the shard is being founded.
    pub(crate) founders: BTreeMap<NodeId, String>,
    pub(crate) prepared: Hosts,
    /// The hosts that have lost their member. They must be removed before they can be added again.
    pub(crate) lost: Hosts,
    /// The member that should lead.
    pub(crate) leader: NodeId,
    /// Whether an operator has chosen that member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_leader_pinned: bool,
}

impl Placement {
    pub(crate) fn is_founded(&self) -> bool {
        !self.members.is_empty()
    }

    /// Returns the members after the present move.
    pub(crate) fn planned(&self) -> &Hosts {
        self.target.as_ref().unwrap_or(&self.members)
    }

    /// Returns whether a host has reported a member, which the shard may count on.
    pub(crate) fn is_held_by(&self, host: NodeId) -> bool {
        self.members.contains(&host) || self.prepared.contains(&host)
    }

    pub(crate) fn names(&self, host: NodeId) -> bool {
        self.is_held_by(host) || self.planned().contains(&host)
    }

    /// Returns whether all planned members exist.
    pub(crate) fn is_prepared(&self) -> bool {
        self.planned().iter().all(|host| self.is_held_by(*host) && !self.lost.contains(host))
    }

    fn mark_lost(&mut self, host: NodeId) {
        if self.names(host) && self.lost.insert(host) {
            self.epoch += 1;
        }
    }
}

/// A command of the directory. Each may be applied twice, or late.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum DirectoryCommand {
    Register(NodeId, HostRecord),
    SetDraining(NodeId, bool),
    Plan(Plan),
    Report {
        shard: u32,
        epoch: u64,
        report: Report,
    },
    /// Only lets the leader check the balance again. The new revision also serves as the number of a backup or a restore.
    Review,
}

/// What the leader has decided. The rules run outside of the log, so that a later build may have other ones.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Plan {
    /// The plan is ignored if the directory has changed since this revision.
    pub(crate) revision: u64,
    pub(crate) changed: Vec<(u32, Placement)>,
    /// Hosts that have left the cluster and all shards.
    pub(crate) forgotten: Hosts,
    pub(crate) is_balanced: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) awaits_restore: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Report {
    Prepared(NodeId),
    Lost(NodeId),
    Settled,
}

impl Directory {
    pub(crate) fn shard(&self, shard: u32) -> Option<&Placement> {
        self.shards.get(shard as usize)
    }

    pub(crate) fn placement_of(&self, group: GroupId) -> Option<&Placement> {
        self.shard(shard_of_group(group)?).filter(|placement| placement.group == group)
    }

    pub(crate) fn shard_count(&self) -> u32 {
        self.shards.len() as u32
    }

    pub(crate) fn is_founded(&self) -> bool {
        !self.shards.is_empty() && self.shards.iter().all(Placement::is_founded)
    }

    pub(crate) fn has_shards_on(&self, host: NodeId) -> bool {
        self.shards.iter().any(|placement| placement.names(host))
    }

    fn apply(&mut self, command: DirectoryCommand) -> u64 {
        self.is_balanced = false;
        match command {
            DirectoryCommand::Register(host, record) => self.register(host, record),
            DirectoryCommand::SetDraining(host, true) => _ = self.draining.insert(host),
            DirectoryCommand::SetDraining(host, false) => _ = self.draining.remove(&host),
            DirectoryCommand::Plan(plan) if plan.revision == self.revision => self.follow(plan),
            DirectoryCommand::Report { shard, epoch, report } => self.record(shard, epoch, report),
            DirectoryCommand::Plan(_) | DirectoryCommand::Review => {}
        }
        self.revision += 1;
        self.revision
    }

    fn register(&mut self, host: NodeId, record: HostRecord) {
        let disk = record.disk;
        if self.hosts.insert(host, record).is_some_and(|before| before.disk != disk) {
            self.shards.iter_mut().for_each(|placement| placement.mark_lost(host));
        }
    }

    fn follow(&mut self, plan: Plan) {
        for (shard, placement) in plan.changed {
            match self.shards.get_mut(shard as usize) {
                Some(place) => *place = placement,
                None => self.shards.push_back(placement),
            }
        }
        self.hosts.retain(|host, _| !plan.forgotten.contains(host));
        self.draining = &self.draining - &plan.forgotten;
        self.is_balanced = plan.is_balanced;
        self.awaits_restore |= plan.awaits_restore;
    }

    fn record(&mut self, shard: u32, epoch: u64, report: Report) {
        let Some(placement) = self.shards.get_mut(shard as usize).filter(|placement| placement.epoch == epoch) else {
            return;
        };
        match report {
            Report::Prepared(host) => _ = placement.prepared.insert(host),
            Report::Lost(host) => placement.mark_lost(host),
            Report::Settled => {
                let Some(members) = placement.target.take() else { return };
                let (founders, prepared, lost) = Default::default();
                *placement =
                    Placement { epoch: epoch + 1, members, target: None, founders, prepared, lost, ..*placement };
            }
        }
    }
}

/// The directory, with the version of commands that this build's entities know.
pub(crate) struct DirectoryMachine {
    pub(crate) directory: Directory,
    pub(crate) version: u32,
}

impl Snapshot for DirectoryMachine {
    type Frozen = Directory;

    fn freeze(&self) -> Directory {
        self.directory.clone()
    }

    fn save(frozen: Directory, out: &mut dyn io::Write) -> io::Result<()> {
        Directory::save(frozen, out)
    }

    fn load(&mut self, input: &mut dyn io::Read) -> io::Result<()> {
        self.directory.load(input)
    }

    fn check_saved(saved: &mut dyn io::Read) -> io::Result<()> {
        Directory::check_saved(saved)
    }
}

impl StateMachine for DirectoryMachine {
    type Command = DirectoryCommand;
    /// The revision after the command.
    type Response = u64;
    type Query = ();
    type Answer = Directory;

    fn apply(&mut self, _: &mut ApplyContext<'_>, command: DirectoryCommand) -> u64 {
        self.directory.apply(command)
    }

    fn version(&self) -> u32 {
        self.version
    }

    /// The last revision that changes how shards behave. An existing cluster rises to it.
    fn first_revision() -> Option<u32> {
        Some(raft_actor::revision::ORDERING_KEYS)
    }

    fn query(&self, (): ()) -> Directory {
        self.directory.clone()
    }

    /// Moving shards to a new host is a way out of full disks.
    fn frees_space(_: &DirectoryCommand) -> bool {
        true
    }

    fn digest(&self) -> Option<Digest> {
        Some(Digest::of(self.directory.clone()))
    }
}
