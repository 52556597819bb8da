//! What a leader knows about full disks of its followers. The module `disk_space` has the rules and their argument.

use super::Leader;
use crate::common_state::CommonState;
use crate::{LogIndex, NodeId};

/// Number of heartbeat intervals for which a follower counts as full after it has said so. It repeats that with each
/// heartbeat, so two messages in a row may be lost.
const FULL_FOR_HEARTBEATS: u32 = 3;

impl Leader {
    /// Records that a follower has said that its disk is full.
    pub(crate) fn mark_follower_full(&mut self, common: &CommonState, id: NodeId) {
        self.full.retain(|_, until| common.now < *until);
        self.full.insert(id, common.now.after(common.settings.heartbeat() * FULL_FOR_HEARTBEATS));
    }

    /// Returns whether this follower has lately said that its disk is full.
    pub(crate) fn is_full(&self, common: &CommonState, id: NodeId) -> bool {
        self.full.get(&id).is_some_and(|until| common.now < *until)
    }

    /// Returns whether no entry can be committed without a follower whose disk is full.
    pub(crate) fn needs_full_followers(&self, common: &CommonState) -> bool {
        if !self.full.keys().any(|id| self.is_full(common, *id) && common.quorum.contains(*id)) {
            return false;
        }
        let stores = |id| match self.progress(id) {
            Some(progress) => !self.is_full(common, id) && self.is_responsive(common, progress),
            None => id == common.id,
        };
        common.quorum.quorum_value(stores) == Some(false)
    }

    /// Returns the entry about which to ask a follower that has not acknowledged the entries through `sent_through`. A
    /// full follower that is needed is asked about the last entry, so that it stores all entries up to that one.
    pub(super) fn entry_to_probe(&self, common: &CommonState, id: NodeId, sent_through: LogIndex) -> LogIndex {
        let is_needed = self.is_full(common, id) && common.quorum.contains(id) && self.needs_full_followers(common);
        if is_needed { common.log().last().index } else { sent_through }
    }
}
