//! Decides to which disk each group of a host has bound each of its voters. These are pure functions.
//!
//! A voter that returns with an empty disk has forgotten its votes and the entries that it has acknowledged. So a group
//! counts a voter with one disk only, until it has removed that voter (`directories` in the consensus crate has the
//! argument). That disk is, in this order:
//!
//! 1. the one that the group's latest configuration records,
//! 2. the one that this host knew before another group gave the node a new disk ([`DiskOrigin::bound`]),
//! 3. the one with which this host has met the node ([`Identity::peers`]).
//!
//! The third is shared by all groups, so that a thousand groups cost no more writes than one. Before it is replaced,
//! [`DiskBindings::bindings_to_keep`] names the groups that store it as their second. So the disk to which a group has
//! bound a voter changes only with that group's own log. A new group has bound no disk for a member that it has
//! [not met](DiskOrigin::unmet).
//!
//! Each group's core ignores the replies of other disks by itself. To refuse their connections as well tells the
//! operator what is wrong, and keeps a second process with the same id from displacing the first.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use raft_actor_core::{DirectoryId, GroupId, LogIndex, NodeId};

use crate::log_storage::Identity;
use crate::log_storage::directory::DiskOrigin;
use crate::node::MembersChanged;

/// The members of a group, as this host's log has them.
#[derive(Debug, Clone, Hash)]
pub(super) struct GroupMembers {
    /// The members of the committed configuration and of later ones, which may still be committed.
    pub(super) all: BTreeSet<NodeId>,
    /// The index of the latest configuration, and whether it is known to be committed.
    pub(super) latest: LogIndex,
    pub(super) is_committed: bool,
    /// The voters and learners of the latest configuration, and the directories that it records.
    pub(super) voters: BTreeSet<NodeId>,
    pub(super) learners: BTreeSet<NodeId>,
    pub(super) directories: BTreeMap<NodeId, DirectoryId>,
    /// Whether the log has lost entries, so that it may lack configurations which this host has known.
    pub(super) is_damaged: bool,
}

impl GroupMembers {
    pub(super) fn of(changed: &MembersChanged) -> Self {
        Self {
            all: changed.members.clone(),
            latest: changed.latest,
            is_committed: changed.committed >= changed.latest,
            voters: changed.voters.clone(),
            learners: changed.learners.clone(),
            directories: changed.directories.clone(),
            is_damaged: changed.is_damaged,
        }
    }
}

/// The disk with which a node connects, and what the node says about it.
#[derive(Clone, Copy)]
pub(super) struct PresentedDisk<'a> {
    pub(super) directory: DirectoryId,
    /// The configurations that name this directory in the node's own log.
    pub(super) configured: &'a BTreeMap<GroupId, LogIndex>,
    /// The groups that the node waits to be added to.
    pub(super) joining: &'a BTreeSet<GroupId>,
}

/// Everything that a host knows about the disks of others.
pub(super) struct DiskBindings<'a> {
    pub(super) groups: &'a LiteMap<GroupId, GroupMembers>,
    pub(super) identity: &'a Identity,
    pub(super) origin: &'a DiskOrigin,
}

impl DiskBindings<'_> {
    /// Returns the disk with which `node` counts in `group` as long as no configuration records one.
    pub(super) fn initial_disk(&self, group: GroupId, node: NodeId) -> Option<DirectoryId> {
        let kept = self.origin.bound.get(&group).and_then(|bound| bound.get(&node));
        let is_member = self.groups.get(&group).is_some_and(|members| members.all.contains(&node));
        kept.or_else(|| self.identity.peers.get(&node).filter(|_| is_member)).copied()
    }

    /// Returns whether `group` has bound no disk for `node` yet, because this host has not met it since it created the
    /// group.
    fn is_unmet(&self, group: GroupId, members: &GroupMembers, node: NodeId) -> bool {
        let is_listed = self.origin.unmet.get(&node).is_some_and(|groups| groups.contains(&group));
        is_listed && !members.directories.contains_key(&node)
    }

    /// Returns whether a group would bind the disk with which `node` connects now. That has to be durable first.
    pub(super) fn is_first_binding(&self, node: NodeId) -> bool {
        let is_known = self.identity.peers.contains_key(&node);
        self.groups.iter().any(|(group, members)| {
            let is_unrecorded = members.voters.contains(&node) && !members.directories.contains_key(&node);
            is_unrecorded && (!is_known || self.is_unmet(*group, members, node))
        })
    }

    /// Returns the disk to which `group` has bound `node`. `None` if the node is no voter, or was never met.
    pub(super) fn disk_of_voter(&self, group: GroupId, node: NodeId) -> Option<DirectoryId> {
        let members = self.groups.get(&group).filter(|members| members.voters.contains(&node))?;
        members.directories.get(&node).copied().or_else(|| self.initial_disk(group, node))
    }

    /// Returns the disk because of which `node` may not connect with `theirs`. `None` if it may.
    ///
    /// If a configuration that names their disk is later than ours, our log is outdated: we were away for long, or have
    /// joined and still replay old entries. The node may then be the leader that we need. `answers` is the disk with which
    /// the node answers this host at present. `may_be_member` says whether its known disk counts without a group.
    pub(super) fn conflicting_disk(
        &self,
        node: NodeId,
        theirs: PresentedDisk<'_>,
        answers: Option<DirectoryId>,
        may_be_member: impl FnOnce() -> bool,
    ) -> Option<DirectoryId> {
        let PresentedDisk { directory, configured, joining } = theirs;
        let is_later =
            |(group, theirs)| self.groups.get(group).is_some_and(|ours: &GroupMembers| ours.latest.lt(theirs));
        if configured.iter().any(is_later) {
            return None;
        }
        let (known, mut objection) = (self.identity.peers.get(&node).copied(), None);
        let (mut is_awaited, mut is_in_use, mut rejoins) = (false, false, false);
        for (group, members) in self.groups.iter().filter(|(_, members)| members.all.contains(&node)) {
            if self.is_unmet(*group, members, node) {
                is_awaited = true;
                continue;
            }
            // A learner may have any disk, but it does not take the place of one that still answers. A member that is
            // being removed keeps its disk until the removal is committed.
            let is_learner = members.learners.contains(&node);
            let wanted = if is_learner { answers } else { self.disk_of_voter(*group, node).or(known) };
            objection = Some(wanted.filter(|wanted| *wanted != directory)?);
            is_in_use |= members.all.contains(&self.identity.node);
            rejoins |= joining.contains(group);
        }
        // A new group takes a disk that the older groups have not added yet, if that disk waits for them. One that does not
        // may have founded all its groups again by mistake. A group that has removed this host learns of no new disk.
        let objection = objection.filter(|_| !is_awaited || (is_in_use && !rejoins));
        objection.or_else(|| known.filter(|known| *known != directory && may_be_member()))
    }

    /// Returns the groups that have to keep the disk with which this host knows `node`, before that is replaced. These
    /// are the groups in which the node is a voter without a record, or may be one again if entries are overwritten.
    /// A log that damage has emptied may have named any node.
    pub(super) fn bindings_to_keep(&self, node: NodeId) -> Vec<GroupId> {
        let is_recorded = |members: &GroupMembers| members.is_committed && members.directories.contains_key(&node);
        let may_name =
            |members: &GroupMembers| members.all.contains(&node) || (members.is_damaged && members.all.is_empty());
        let unrecorded = self.groups.iter().filter(|(_, members)| may_name(members) && !is_recorded(members));
        unrecorded.filter(|(group, members)| !self.is_unmet(**group, members, node)).map(|(group, _)| *group).collect()
    }
}
