//! What a leader knows about full disks of its followers. The module `room` has the rules and their argument.

use super::Leader;
use crate::shared::Shared;
use crate::{LogIndex, NodeId};

/// Number of heartbeat intervals for which a follower counts as full after it has said so. It repeats that with each
/// heartbeat, so two messages in a row may be lost.
const FULL_FOR_HEARTBEATS: u32 = 3;

impl Leader {
    /// Records that a follower has said that its disk is full.
    pub(super) fn hear_full(&mut self, shared: &Shared, id: NodeId) {
        self.full.retain(|_, until| shared.now < *until);
        self.full.insert(id, shared.now.after(shared.settings.heartbeat() * FULL_FOR_HEARTBEATS));
    }

    /// Returns whether this follower has lately said that its disk is full.
    pub(crate) fn is_full(&self, shared: &Shared, id: NodeId) -> bool {
        self.full.get(&id).is_some_and(|until| shared.now < *until)
    }

    /// Returns whether no entry can be committed without a follower whose disk is full.
    pub(crate) fn needs_full_followers(&self, shared: &Shared) -> bool {
        if !self.full.keys().any(|id| self.is_full(shared, *id) && shared.quorum.contains(*id)) {
            return false;
        }
        let stores = |id| match self.progress(id) {
            Some(progress) => !self.is_full(shared, id) && self.answers(shared, progress),
            None => id == shared.id,
        };
        shared.quorum.reached(stores) == Some(false)
    }

    /// Returns the entry about which to ask a follower that has not acknowledged the entries through `sent_through`. A
    /// full follower that is needed is asked about the last entry, so that it stores all entries up to that one.
    pub(super) fn entry_to_ask_about(&self, shared: &Shared, id: NodeId, sent_through: LogIndex) -> LogIndex {
        let is_needed = self.is_full(shared, id) && shared.quorum.contains(id) && self.needs_full_followers(shared);
        if is_needed { shared.log().last().index } else { sent_through }
    }
}
