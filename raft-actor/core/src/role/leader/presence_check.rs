//! How a leader finds out which members are present. `voter_presence` says what that means, and what follows from it.

use super::Leader;
use crate::common_state::CommonState;
use crate::progress::Progress;
use crate::{AbsenceReason, DiskSpace, NodeId, PresenceCheck, PresenceFindings, Time};

impl Leader {
    pub(crate) fn begin_presence_check(&self, common: &CommonState, now: Time) -> PresenceCheck {
        let until = now.after(common.settings.election_timeout_min());
        PresenceCheck { term: common.term(), after: self.rounds.last(), committed: common.commit(), until }
    }

    /// Returns what a check of this leadership has found by `now`.
    pub(crate) fn presence(&self, common: &CommonState, check: &PresenceCheck, now: Time) -> PresenceFindings {
        let mut presence = PresenceFindings { is_over: now >= check.until, ..PresenceFindings::default() };
        if common.space.level == DiskSpace::Full {
            presence.absent.insert(common.id, AbsenceReason::Full);
        }
        for (id, progress) in self.peers() {
            presence.absent.extend(self.absence(common, id, progress, check).map(|absence| (id, absence)));
            if !common.quorum.contains(id) && self.has_caught_up(common, id) {
                presence.caught_up.insert(id);
            }
        }
        presence
    }

    fn absence(
        &self,
        common: &CommonState,
        id: NodeId,
        progress: &Progress,
        check: &PresenceCheck,
    ) -> Option<AbsenceReason> {
        if progress.acked_round() <= check.after {
            Some(AbsenceReason::Silent)
        } else if progress.repair_target().is_some() {
            Some(AbsenceReason::Damaged)
        } else if self.is_full(common, id) {
            Some(AbsenceReason::Full)
        } else {
            (progress.matched() < check.committed).then_some(AbsenceReason::Behind)
        }
    }
}
