//! A server that has destroyed its member of a group gets a new member of that group. These are pure functions.
//!
//! The new member has the id and the disk of the old one, so no other member can tell them apart. The server may never
//! have been removed, and stale leaders and candidates may count it in any case. So the new member has to keep the old
//! one's promises, without its log and its vote.
//!
//! **The rule:** the new member begins in the old one's term, as a member that has lost all its entries (`log_repair`).
//!
//! # Why this is safe
//!
//! Let T be the old member's last durable term. It has sent no vote and no acknowledgement in a later term.
//!
//! - *Stale leaders.* The new member refuses leaders of terms before T, as the old one did. So it neither stores their
//!   entries nor confirms their reads.
//! - *Acknowledgements and leases.* The argument of `log_repair` holds however many entries are lost. A late reply of
//!   the old member is a reply from before the loss.
//! - *Votes.* The new member votes only after a leader of T or a later term has named a repair target, and only for a
//!   candidate whose log reaches an entry of that leader's term. Such a candidate campaigns in a term after T, in which
//!   the old member has not voted. So the old vote need not be kept.
//! - *Old configurations.* The new member does not campaign before it holds that leader's log through the target. So a
//!   configuration that it only passes on the way gives it no right, even if it is the only voter there.
//! - *Late repair targets.* A target counts only for the damage id that it names. The damage id is a hash of the old member's term,
//!   last entry and own damage id. If these are equal at two destructions, the server has acknowledged no further entry in
//!   between, so a target for the first is high enough for the second. Other damage ids are equal with a chance of 2^-61.

use rand::Rng;

use crate::{DamageId, HardState, LogPosition, SeededRng};

/// The highest three bits of the damage id of a member that rejoins are 001. No other [`DamageId`] has these.
const REJOINS: u64 = 1 << 61;

impl HardState {
    /// Returns the hard state with which a new member begins, with an empty log, after this server has destroyed a member
    /// with this hard state whose log ended at `last`.
    #[must_use]
    pub fn for_rejoin(self, last: LogPosition) -> Self {
        // The old damage id comes first. At the end, it could cancel out the hash from which it was made.
        let state = self.damage.map(|id| id.0).into_iter().chain([self.term.get(), last.term.get(), last.index.get()]);
        let hash = state.fold(0, |hash: u64, number| SeededRng::from_seed(hash ^ number).next_u64());
        Self { term: self.term, vote: None, damage: Some(DamageId(REJOINS | (hash % REJOINS))) }
    }
}

impl DamageId {
    /// Returns whether the entries were lost by a fault. Otherwise they were destroyed on purpose, and the member
    /// [rejoins](HardState::for_rejoin). The rules are the same for both, but only a fault is reported.
    pub fn is_fault(self) -> bool {
        self.0 / REJOINS != 1
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{LogIndex, Round, Term};

    #[test]
    fn different_members_leave_different_damage_ids() {
        let mut ids = BTreeSet::new();
        for (term, last_term, index) in [(0, 0, 0), (2, 0, 0), (2, 2, 2), (2, 2, 3), (3, 2, 3), (3, 3, 2), (3, 3, 3)] {
            let mut state = HardState { term: Term::new(term), ..HardState::default() };
            for _ in 0..3 {
                state = state.for_rejoin(LogPosition::new(Term::new(last_term), LogIndex::new(index)));
                assert_eq!(state.term.get(), term);
                assert!(state.damage.is_some_and(|id| !id.is_fault() && ids.insert(id)));
            }
        }
    }

    #[test]
    fn other_marks_are_faults() {
        let others = [DamageId(0), DamageId(1 << 32), DamageId::GIVEN_UP, DamageId::found_by_leader(Round::ZERO)];
        assert!(others.into_iter().all(DamageId::is_fault));
    }
}
