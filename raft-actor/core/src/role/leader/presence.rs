//! How a leader finds out which members are present. `presence` says what that means, and what follows from it.

use super::Leader;
use crate::progress::Progress;
use crate::shared::Shared;
use crate::{Absence, NodeId, Presence, PresenceCheck, Room, Time};

impl Leader {
    pub(crate) fn begin_presence_check(&self, shared: &Shared, now: Time) -> PresenceCheck {
        let until = now.after(shared.settings.election_timeout_min());
        PresenceCheck { term: shared.term(), after: self.rounds.last(), committed: shared.commit(), until }
    }

    /// Returns what a check of this leadership has found by `now`.
    pub(crate) fn presence(&self, shared: &Shared, check: &PresenceCheck, now: Time) -> Presence {
        let mut presence = Presence { is_over: now >= check.until, ..Presence::default() };
        if shared.space.room == Room::Full {
            presence.absent.insert(shared.id, Absence::Full);
        }
        for (id, progress) in self.peers() {
            presence.absent.extend(self.absence(shared, id, progress, check).map(|absence| (id, absence)));
            if !shared.quorum.contains(id) && self.has_caught_up(shared, id) {
                presence.caught_up.insert(id);
            }
        }
        presence
    }

    fn absence(&self, shared: &Shared, id: NodeId, progress: &Progress, check: &PresenceCheck) -> Option<Absence> {
        if progress.echoed() <= check.after {
            Some(Absence::Silent)
        } else if progress.repair().is_some() {
            Some(Absence::Damaged)
        } else if self.is_full(shared, id) {
            Some(Absence::Full)
        } else {
            (progress.matched() < check.committed).then_some(Absence::Behind)
        }
    }
}
