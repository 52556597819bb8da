//! Decides whether a node may connect with another disk than the one that its groups count. These are pure functions.
//!
//! Safety does not depend on this, because each group's core checks the disk of every message (its module `identity`). But the
//! transport reaches one process for each node. So a refusal keeps a second process with the same id from displacing the
//! member, and tells the operator what is wrong.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use raft_actor_core::{DirectoryId, GroupId, LogIndex, NodeId};

use crate::log_storage::Identity;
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
}

/// Everything that a host knows about the disks of others.
pub(super) struct KnownDisks<'a> {
    pub(super) groups: &'a LiteMap<GroupId, GroupMembers>,
    pub(super) identity: &'a Identity,
}

impl KnownDisks<'_> {
    /// Returns whether the disk in the identity file is all that a group has for a vote of `node`: it is a voter without a record,
    /// or may be one again if entries are overwritten. A log that damage has emptied may have named any node.
    pub(super) fn may_lack_record(&self, node: NodeId) -> bool {
        self.groups.values().any(|members| {
            let is_recorded = members.is_committed && members.directories.contains_key(&node);
            (members.voters.contains(&node) && !is_recorded) || (members.is_damaged && members.all.is_empty())
        })
    }

    /// Returns whether a group has replaced this disk since the configuration that the node's own log ends with.
    pub(super) fn is_retired(&self, node: NodeId, theirs: PresentedDisk<'_>) -> bool {
        theirs.configured.iter().any(|(group, index)| {
            self.groups.get(group).is_some_and(|ours| {
                ours.latest > *index && ours.directories.get(&node).is_some_and(|disk| *disk != theirs.directory)
            })
        })
    }

    /// Returns the disk that the groups of `node` expect, unless one of them takes `theirs`.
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
        let PresentedDisk { directory, configured } = theirs;
        let is_later =
            |(group, theirs)| self.groups.get(group).is_some_and(|ours: &GroupMembers| ours.latest.lt(theirs));
        if configured.iter().any(is_later) {
            return None;
        }
        let known = self.identity.peers.get(&node).copied();
        let mut objection = None;
        for members in self.groups.values().filter(|members| members.all.contains(&node)) {
            // A learner may have any disk, but it does not take the place of one that still answers. A member that is
            // being removed keeps its disk until the removal is committed.
            let is_learner = members.learners.contains(&node);
            let wanted = if is_learner { answers } else { members.directories.get(&node).copied().or(known) };
            objection = Some(wanted.filter(|wanted| *wanted != directory)?);
        }
        objection.or_else(|| known.filter(|known| *known != directory && may_be_member()))
    }
}
