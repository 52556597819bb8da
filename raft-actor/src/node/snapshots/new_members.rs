//! Lets a new member begin with a snapshot if its replay could give another state than the group has.
//!
//! A leader's own build gets the leader's state from the leader's snapshot and log, once the entries that an earlier build has applied have
//! left that log. Nothing says so of another build. So the leader first compacts its log. Until then, it sends that member neither the
//! first entries nor an older snapshot, which the core takes for a fault of the network. A member with the leader's build causes no
//! snapshot, because a later start would load it, and so reset the fields that serde skips.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use litemap::LiteMap;
use raft_actor_core::{Configuration, DirectoryId, Input, LogIndex, NodeId, SendEntriesOrder, Time};

use crate::executable::PeerExecutables;
use crate::node::context::{Order, PartContext};
use crate::node::parts::{Part, RoleChange};
use crate::node::time::log_time::LogTime;
use crate::node::{MemberSetup, MembersChanged};

/// The leader warns at this interval while new members wait for its snapshot.
const WARN_EVERY: Duration = Duration::from_secs(10);

pub(crate) struct NewMembers {
    executables: Arc<PeerExecutables>,
    may_take_snapshots: bool,
    /// The last entry that not even this build may replay.
    unreplayable_through: LogIndex,
    /// For each new member with another build, the last entry that it must not replay. It does not rise, so that the wait ends.
    joined_at: LiteMap<NodeId, LogIndex>,
    /// The members that have no commands, and have not been sent any since they showed that.
    empty: BTreeSet<NodeId>,
    elected_at: Time,
    /// When each member that waits for the snapshot began to wait, or was last named in a warning.
    waiting_since: LiteMap<NodeId, Time>,
}

/// Returns whether the order takes its peer to have at most the group's first entry, which is no command.
#[inline]
pub(in crate::node) fn begins_the_log(order: &SendEntriesOrder) -> bool {
    order.prev.index <= LogIndex::new(1)
}

/// Returns whether this leader's log may have a command. It knows that only when it has applied its no-op. Until then, any entry between
/// the first one and the no-op may be one.
pub(in crate::node) fn may_have_commands(cx: &PartContext<'_>, log_time: &LogTime, has_unapplied_noop: bool) -> bool {
    log_time.has_commands() || (has_unapplied_noop && cx.raft.log().last().index.get() > 2)
}

/// How far a new leader has come with its no-op.
#[derive(Clone, Copy)]
struct NoopWait {
    is_committed: bool,
    /// Whether the leader was elected at least half an election timeout ago.
    is_long: bool,
}

impl NoopWait {
    /// Returns whether the no-op may need the acknowledgement of `peer`, which has no commands.
    ///
    /// Not every peer is a member: a new leader also sends to removed members, and such an id may have a new disk by now.
    fn needs(self, peer: NodeId, has_own_build: bool, configuration: &Configuration) -> bool {
        let may_be_founder = configuration.is_member(peer) && !configuration.learners.contains(&peer);
        may_be_founder && !self.is_committed && (self.is_long || has_own_build)
    }
}

impl NewMembers {
    /// A replay through this entry would give another state than this member has.
    pub(in crate::node) fn on_replay_ended(&mut self, through: LogIndex) {
        self.unreplayable_through = self.unreplayable_through.max(through);
    }

    /// Returns whether this leader, which has not applied its no-op, has to send its log to `peer` nevertheless.
    fn needs_late_founder(&self, cx: &PartContext<'_>, peer: NodeId) -> bool {
        let wait = NoopWait {
            is_committed: cx.raft.log().term_at(cx.raft.commit()) == Some(cx.raft.term()),
            is_long: cx.now.since(self.elected_at) >= cx.raft.settings().election_timeout_min() / 2,
        };
        let has_own_build = self.executables.other_than_own(peer).is_none();
        wait.needs(peer, has_own_build, cx.raft.log().configuration())
    }

    pub(in crate::node) fn on_empty_log(&mut self, cx: &PartContext<'_>, peer: NodeId) {
        if cx.raft.log().configuration().is_member(peer) {
            self.empty.insert(peer);
        }
    }

    /// The core is about to meet `peer` with this disk. If that replaces another one, the core takes it to be empty without asking.
    pub(in crate::node) fn on_disk(&mut self, cx: &PartContext<'_>, peer: NodeId, disk: DirectoryId) {
        if cx.raft.disk_of(peer).is_some_and(|earlier| earlier != disk) {
            self.joined_at.remove(&peer);
            self.on_empty_log(cx, peer);
        }
    }

    pub(in crate::node) fn is_empty(&self, peer: NodeId) -> bool {
        self.empty.contains(&peer)
    }

    pub(in crate::node) fn on_catch_up_begun(&mut self, peer: NodeId) {
        self.empty.remove(&peer);
        self.waiting_since.remove(&peer);
    }

    fn warn_of_long_wait(&mut self, cx: &PartContext<'_>, peer: NodeId) {
        let Some(since) = self.waiting_since.get(&peer).copied() else {
            self.waiting_since.insert(peer, cx.now);
            return;
        };
        if cx.now.since(since) >= WARN_EVERY {
            self.waiting_since.insert(peer, cx.now);
            crate::log::warn!(node = %cx.node(), group = %cx.group(),
                "node {peer} is new, and still waits for a snapshot of this leader. A large state takes its time. If this log says that \
                 no snapshot could be taken, correct the cause that it names");
        }
    }

    /// Returns whether this leader may send its snapshot or its log to `peer`, which has no commands. If not, it compacts its log, and the
    /// core soon tries again.
    /// `has_unapplied_noop`: whether the leader has yet to apply the entries of its predecessors.
    pub(in crate::node) fn may_catch_up(
        &mut self,
        cx: &mut PartContext<'_>,
        peer: NodeId,
        has_unapplied_noop: bool,
    ) -> bool {
        if !self.may_take_snapshots {
            return true;
        }
        if has_unapplied_noop {
            return self.needs_late_founder(cx, peer);
        }
        if self.executables.other_than_own(peer).is_some() && !self.joined_at.contains_key(&peer) {
            crate::log::info!(node = %cx.node(), group = %cx.group(),
                "node {peer} is new and runs another build, so it gets a snapshot in place of the log");
            self.joined_at.insert(peer, cx.raft.commit());
        }
        let through = self.joined_at.get(&peer).copied().unwrap_or_default().max(self.unreplayable_through);
        if cx.raft.log().base().index >= through {
            return true;
        }
        self.warn_of_long_wait(cx, peer);
        if cx.raft.applied() >= through {
            cx.order(Order::CompactThrough(through));
        }
        // The core tries again after a heartbeat, which a quiescent leader would not send.
        if cx.raft.is_quiescent() {
            cx.input(Input::Woken);
        }
        false
    }
}

impl Part for NewMembers {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            executables: Arc::clone(&setup.executables),
            may_take_snapshots: setup.start.may_take_snapshots,
            unreplayable_through: setup.start.state.inherited_through,
            joined_at: LiteMap::new(),
            empty: BTreeSet::new(),
            elected_at: Time::ZERO,
            waiting_since: LiteMap::new(),
        }
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        self.elected_at = change.now;
        self.joined_at = LiteMap::new();
        self.empty.clear();
        self.waiting_since = LiteMap::new();
    }

    fn on_members_change(&mut self, change: &MembersChanged) {
        self.joined_at.retain(|peer, _| !change.left.contains(peer));
        self.empty.retain(|peer| !change.left.contains(peer));
        self.waiting_since.retain(|peer, _| !change.left.contains(peer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_voter_gets_the_log_before_the_leader_has_applied_it() {
        let [voter, learner, removed] = [2, 3, 4].map(NodeId::new);
        let mut configuration = Configuration::of_voters([(NodeId::new(1), ""), (voter, "")]);
        configuration.learners.insert(learner);
        let wait = NoopWait { is_committed: false, is_long: true };
        assert_eq!([voter, learner, removed].map(|peer| wait.needs(peer, true, &configuration)), [true, false, false]);
    }
}
