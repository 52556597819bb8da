//! What the leader of a database knows of the builds of its members while a migration is pending.

use raft_actor_core::NodeId;

use super::{CommandVersions, PeerVersion};
use crate::node::context::PartContext;

impl CommandVersions {
    #[inline]
    pub(in crate::node) fn has_preambles(&self) -> bool {
        self.has_preambles
    }

    fn has_pending_migration(&self) -> bool {
        self.migrations > self.in_use.commands
    }

    /// Returns whether a leader has to know the versions of the other members. A migration that is held or has failed raises no version.
    pub(super) fn needs_answers(&self) -> bool {
        self.can_upgrade() || self.has_pending_migration()
    }

    /// Records how many migrations a member lists, if this leader waits for its answer to the question with this id.
    pub(in crate::node) fn note_migrations_of(&mut self, member: NodeId, id: u64, migrations: u32) {
        if matches!(self.others.get(&member), Some(PeerVersion::Asked { id: asked, .. }) if *asked == id) {
            self.older_builds.retain(|known| *known != member);
            self.older_builds.extend((migrations < self.migrations).then_some(member));
        }
    }

    /// Returns whether a connected member has answered that it lacks a pending migration of this leader.
    ///
    /// A member that has not answered counts as absent. If it had the leader's build and counted as older, one call would halt all members.
    pub(in crate::node) fn has_older_build(&self, cx: &PartContext<'_>) -> bool {
        let is_connected = |member: &NodeId| {
            let has_answered = matches!(self.others.get(member), Some(PeerVersion::Understands(_)));
            has_answered && cx.raft.log().configuration().is_member(*member)
        };
        self.has_pending_migration() && self.older_builds.iter().any(is_connected)
    }

    /// Returns the highest version that the next entry may have. Until a proposed migration is applied, it may still succeed.
    pub(in crate::node) fn version_of_next_entry(&self, cx: &PartContext<'_>) -> u32 {
        let is_undecided = cx.raft.applied() < self.proposed_at;
        if is_undecided { self.in_use.highest(self.appended).commands } else { self.in_use.commands }
    }
}
