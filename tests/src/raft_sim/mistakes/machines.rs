//! The servers of a cluster whose operator empties disks and replaces machines.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_actor::consensus::{GroupId, NodeId};
use raft_actor::{DesiredMembership, RaftHost};
use raft_actor_entities::EntityAdmin;
use raft_simulator::internal::programs::World;

/// Number of servers that can take the place of another one.
pub(in crate::raft_sim) const SPARES: u64 = 2;
/// The time between two requests for one change.
const ASK_EVERY: Duration = Duration::from_millis(700);
const TIMEOUT: Duration = Duration::from_secs(2);

pub(in crate::raft_sim) struct Machines {
    in_use: BTreeSet<NodeId>,
    spares: Vec<NodeId>,
    /// The servers with new disks, and when to ask for their addition again.
    joining: BTreeMap<NodeId, Duration>,
    /// The server that is removed once all have joined, and when to ask for that again.
    leaving: Option<(NodeId, Duration)>,
}

/// A request to the cluster.
#[derive(Clone, Copy)]
pub(in crate::raft_sim) enum Change {
    Add(NodeId),
    /// A plain group has to remove a voter before it can add its new disk.
    RemoveOldDisk(NodeId),
    Remove(NodeId),
    /// Ends the addition of a server that has left since. A late request can begin one, which would block all other changes.
    CancelAddition(NodeId),
}

impl Machines {
    /// Switches off all servers but the founders. No program may be installed yet.
    pub(in crate::raft_sim) fn new(world: &mut World, founders: u64) -> Self {
        let (in_use, spares): (Vec<_>, Vec<_>) = world.ids().into_iter().partition(|node| node.get() <= founders);
        spares.iter().for_each(|node| world.switch_off(*node));
        Self { in_use: BTreeSet::from_iter(in_use), spares, joining: BTreeMap::new(), leaving: None }
    }

    /// Returns the members, including those that join or leave.
    pub(in crate::raft_sim) fn ids(&self) -> Vec<NodeId> {
        self.in_use.iter().copied().collect()
    }

    pub(in crate::raft_sim) fn are_settled(&self) -> bool {
        self.joining.is_empty() && self.leaving.is_none()
    }

    /// Returns whether a server has a new disk, which has yet to become a voter.
    pub(in crate::raft_sim) fn is_joining(&self, node: NodeId) -> bool {
        self.joining.contains_key(&node)
    }

    pub(in crate::raft_sim) fn is_leaving(&self, node: NodeId) -> bool {
        self.leaving.is_some_and(|(leaving, _)| leaving == node)
    }

    /// Returns a server that can replace `old`, which leaves once that one has [joined](Self::join).
    pub(in crate::raft_sim) fn take_spare_for(&mut self, old: NodeId) -> Option<NodeId> {
        if !self.are_settled() {
            return None;
        }
        let spare = self.spares.pop()?;
        self.leaving = Some((old, Duration::ZERO));
        Some(spare)
    }

    /// Forgets all other servers, because this one has become a new cluster.
    pub(in crate::raft_sim) fn keep_only(&mut self, node: NodeId) {
        self.in_use = BTreeSet::from([node]);
    }

    /// Starts a server with an empty disk.
    pub(in crate::raft_sim) fn join(&mut self, world: &mut World, node: NodeId) {
        world.join_with_new_disk(node);
        self.in_use.insert(node);
        self.joining.insert(node, world.now());
    }

    /// Returns the requests that are due, and switches off a server that has left.
    pub(in crate::raft_sim) fn due_changes(&mut self, world: &mut World) -> Vec<Change> {
        if self.are_settled() {
            return Vec::new();
        }
        let now = world.now();
        let first = world.observe_group(GroupId::new(1));
        let Some(latest) = first.configurations.last() else { return Vec::new() };
        let is_committed = latest.is_settled() && first.configurations.len() == 1;
        let has_joined = |node: &NodeId| is_committed && first.complete.contains(node) && latest.is_member(*node);
        self.joining.retain(|node, ask_at| now < *ask_at || !has_joined(node));
        let mut changes = Vec::new();
        for (node, ask_at) in self.joining.iter_mut().filter(|(_, ask_at)| **ask_at <= now) {
            *ask_at = now + ASK_EVERY;
            let is_old_disk_voter = latest.is_voter(*node) && !first.complete.contains(node);
            changes.push(if is_old_disk_voter { Change::RemoveOldDisk(*node) } else { Change::Add(*node) });
        }
        let mut wished = latest.wish.iter().flat_map(|wish| &wish.voters);
        if !changes.is_empty()
            && let Some(gone) = wished.find(|node| !self.in_use.contains(node))
        {
            return vec![Change::CancelAddition(*gone)];
        }
        let Some((node, ask_at)) = self.leaving.filter(|_| self.joining.is_empty()) else { return changes };
        if is_committed && !latest.is_member(node) {
            world.switch_off(node);
            self.in_use.remove(&node);
            self.leaving = None;
        } else if ask_at <= now {
            self.leaving = Some((node, now + ASK_EVERY));
            changes.push(Change::Remove(node));
        }
        changes
    }
}

impl Change {
    /// Sends the request to a host. The operator does not need the answer, because it watches the members.
    pub(in crate::raft_sim) async fn request(self, host: &RaftHost, entities: Option<&EntityAdmin>) {
        let (Self::Add(node) | Self::RemoveOldDisk(node) | Self::Remove(node) | Self::CancelAddition(node)) = self;
        let address = format!("sim:{node}");
        if let Some(admin) = entities.map(|admin| admin.with_timeout(TIMEOUT)) {
            return drop(match self {
                Self::Add(_) | Self::RemoveOldDisk(_) => admin.add_host(node, &address).await,
                Self::Remove(_) | Self::CancelAddition(_) => admin.remove_host(node).await,
            });
        }
        let Some(member) = host.admins().pop() else { return };
        let status = member.status();
        let others = status.voters.iter().copied().filter(|voter| *voter != node);
        let former = DesiredMembership::of_voters(status.voters.clone()).learners(status.learners.clone());
        let next = match self {
            Self::Add(_) => DesiredMembership::of_voters(others.chain([node])).address(node, address),
            Self::RemoveOldDisk(_) | Self::Remove(_) => DesiredMembership::of_voters(others),
            Self::CancelAddition(_) => {
                return drop(
                    member.with_timeout(TIMEOUT).change_membership(DesiredMembership::of_voters(others)).await,
                );
            }
        };
        drop(member.with_timeout(TIMEOUT).replace_membership(former, next).await);
    }
}
