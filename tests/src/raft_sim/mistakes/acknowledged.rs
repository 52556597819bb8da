//! Checks that no guard and no advice gives up the results that clients were told.
//!
//! Each booking has a check number of all bookings before it, so an acknowledgement confirms the whole state of the member that gave it.
//! A *keeper* is a member whose state has every acknowledged booking. The checks demand something only while a keeper exists:
//!
//! - If members with different states have both acknowledged payments, there is none. Each choice then loses a result.
//! - A keeper may be lost without any fault of a guard: its disk is emptied, or a changed build replays its last second after a crash.
//! - A state with a flaw makes no keeper. Members that compute one state from one log with one build confirm each other, so they may
//!   outvote a leader whose `apply` has gone wrong.
//!
//! Reads confirm nothing here. Each member of a rolling upgrade answers them from its own state, so there would hardly ever be a keeper.

use std::collections::BTreeSet;

use raft_actor::consensus::NodeId;
use raft_actor::handle::FaultCause;
use raft_simulator::Violation;

use super::observer::{FLAW_CENTS, Observer, Server, observe};
use super::operator::Operator;
use super::require;
use super::tills::Booking;

impl Server {
    /// Returns whether this server has these results only because it has joined later, without a snapshot, and has replayed their payments.
    ///
    /// It has answered none of these payments, and has got their results from no member. If the members that had them have lost them, and
    /// agree on others, no check can tell this server from one that has gone wrong. `docs/reference/LIMITS.md` names that gap of a program
    /// that is not strict and takes no snapshots. So such a server is no keeper against a majority.
    fn has_only_replayed(&self, bookings: &BTreeSet<Booking>) -> bool {
        let is_computed = |told: &Booking| self.computed.get(&told.id).is_some_and(|its| its.contains(&told.cents));
        bookings.is_subset(&self.told_before_replay) && bookings.iter().all(is_computed)
    }
}

impl Observer {
    /// Returns the last state of a server that callers could see.
    fn state_of(&self, node: NodeId, till: u64) -> &[Booking] {
        self.servers[&node].shown.get(&till).map_or(&[], |(_, bookings)| bookings)
    }

    fn told_of(&self, till: u64) -> impl Iterator<Item = &Booking> {
        self.told.iter().filter(move |booking| booking.id % self.plan.tills == till)
    }

    /// Returns how many acknowledged bookings a server lacks, or has with other results.
    pub(super) fn count_missing(&self, node: NodeId, till: u64) -> usize {
        let state = self.state_of(node, till);
        self.told_of(till).filter(|told| state.binary_search(told).is_err()).count()
    }

    /// Returns whether a server has these bookings, with the same results.
    pub(super) fn has_all(&self, node: NodeId, till: u64, bookings: &BTreeSet<Booking>) -> bool {
        let state = self.state_of(node, till);
        bookings.iter().all(|booking| state.binary_search(booking).is_ok())
    }

    /// Returns whether a server has another result than a client was told. One that only lags has none.
    pub(super) fn contradicts(&self, node: NodeId, till: u64) -> bool {
        !self.contradicted_by(node, till).is_empty()
    }

    /// Returns the acknowledged bookings for which most members have other results, if all that contradict clients agree with each other.
    fn lost_by_majority(&self, members: &[NodeId], till: u64) -> Option<BTreeSet<Booking>> {
        let wrong = Vec::from_iter(members.iter().copied().filter(|node| self.contradicts(*node, till)));
        let furthest = *wrong.iter().max_by_key(|node| self.state_of(**node, till).len())?;
        let agree = wrong.iter().all(|node| self.state_of(furthest, till).starts_with(self.state_of(*node, till)));
        (agree && 2 * wrong.len() > members.len()).then(|| self.contradicted_by(furthest, till))
    }

    /// Returns the acknowledged bookings for which a server has other results.
    pub(super) fn contradicted_by(&self, node: NodeId, till: u64) -> BTreeSet<Booking> {
        let state = self.state_of(node, till);
        let last = state.last().map_or(0, |booking| booking.index);
        self.told_of(till).filter(|told| told.index <= last && state.binary_search(told).is_err()).copied().collect()
    }
}

impl Operator<'_> {
    pub(super) fn keepers(&self, till: u64) -> BTreeSet<NodeId> {
        let lost = observe(|seen| seen.lost_by_majority(&self.machines.ids(), till));
        let is_keeper = |node: &NodeId| {
            let cause = self.cause(*node, till);
            observe(|seen| {
                let server = &seen.servers[node];
                let Some((build, state)) = server.shown.get(&till) else { return false };
                // What another build makes of the state is unknown until it serves or refuses.
                let is_kept = *build == server.installed || cause == Some(FaultCause::ReplayDiffers);
                let has_flaw = state.iter().any(|booking| booking.cents >= FLAW_CENTS);
                let is_given_up = cause == Some(FaultCause::AwaitsRepair) || self.machines.is_leaving(*node);
                let is_chance = lost.as_ref().is_some_and(|lost| server.has_only_replayed(lost));
                is_kept && !has_flaw && !is_given_up && !is_chance && seen.count_missing(*node, till) == 0
            })
        };
        self.machines.ids().into_iter().filter(is_keeper).collect()
    }

    /// Returns the members with other results than clients were told.
    pub(super) fn contradicting(&self, till: u64) -> BTreeSet<NodeId> {
        self.machines.ids().into_iter().filter(|node| observe(|seen| seen.contradicts(*node, till))).collect()
    }

    /// Checks a member that has just been outvoted.
    pub(super) fn check_outvoted(&self, node: NodeId, till: u64) -> Result<(), Violation> {
        let others = self.contradicting(till);
        let is_wronged = 2 * others.len() > self.machines.ids().len() && self.keepers(till).contains(&node);
        require(!is_wronged, "keeper_is_not_outvoted", || {
            format!("only n{node} has what clients of till {till} were told, and {others:?} outvote it")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::observer::NEW_BUILD;
    use super::super::{Mistake, Plan};
    use super::*;

    const FOUNDER: NodeId = NodeId::new(1);
    const NEW: NodeId = NodeId::new(2);

    fn booking(id: u64) -> Booking {
        serde_json::from_value(serde_json::json!({ "index": id, "id": id, "cents": 5, "check_number": 0 })).unwrap()
    }

    /// The payments 1 and 2 are answered before the new member joins, and 3 afterwards. Both members compute 1 and 3.
    fn let_member_join(is_strict: bool) {
        let plan = Plan {
            mistake: Mistake::Rule,
            is_strict,
            has_entities: false,
            tills: 1,
            keeps_log: false,
            check_state_every: None,
            follows_advice: true,
            has_workers: false,
            snapshot_entries: 0,
            accepts_loss: false,
        };
        Observer::install(plan, &[FOUNDER], std::rc::Rc::new(FOUNDER.into()));
        observe(|seen| {
            seen.told.extend([1, 2].map(booking));
            seen.on_empty_disk(NEW, NEW_BUILD);
            seen.told.insert(booking(3));
            for server in seen.servers.values_mut() {
                server.computed.extend([1, 3].map(|id| (id, BTreeSet::from([5]))));
            }
        });
    }

    fn has_only_replayed(node: NodeId, ids: &[u64]) -> bool {
        observe(|seen| seen.server(node).has_only_replayed(&ids.iter().copied().map(booking).collect()))
    }

    #[test]
    fn only_an_unguarded_member_that_was_deleted_may_replay_to_another_result() {
        let violation = |is_strict, deleted| {
            let_member_join(is_strict);
            observe(|seen| {
                let mut changed = booking(1);
                changed.cents = 6;
                seen.on_agreement(&[booking(1)]);
                seen.on_member_gone(deleted, 0);
                seen.on_applied(&[changed], true);
                seen.check_result(&changed);
                seen.violation.take().map(|violation| violation.invariant)
            })
        };
        assert_eq!(violation(false, FOUNDER), None);
        assert_eq!(violation(false, NEW), Some("results_never_change"), "the founder has kept its member");
        assert_eq!(violation(true, FOUNDER), Some("results_never_change"));
    }

    #[test]
    fn only_a_majority_that_agrees_has_lost_results() {
        let members = [1, 2, 3].map(NodeId::new);
        let lost_if_members_have = |all_cents: [u64; 3]| {
            let_member_join(false);
            observe(|seen| {
                for (node, cents) in members.into_iter().zip(all_cents) {
                    let mut result = booking(1);
                    result.cents = cents;
                    seen.server(node).shown.insert(0, (NEW_BUILD, vec![result]));
                }
                seen.lost_by_majority(&members, 0)
            })
        };
        assert_eq!(lost_if_members_have([6, 5, 6]), Some(BTreeSet::from([booking(1)])));
        assert_eq!(lost_if_members_have([6, 5, 5]), None);
        assert_eq!(lost_if_members_have([6, 5, 7]), None);
    }

    #[test]
    fn advice_may_overwrite_only_an_unguarded_new_member_that_has_replayed_the_results() {
        let_member_join(false);
        assert!(has_only_replayed(NEW, &[1]));
        assert!(!has_only_replayed(FOUNDER, &[1]));
        assert!(!has_only_replayed(NEW, &[1, 2]), "the second result comes from a snapshot");
        assert!(!has_only_replayed(NEW, &[1, 3]), "it was a member when the third was answered");
        observe(|seen| seen.on_agreement(&[1, 2, 3].map(booking)));
        assert!(!has_only_replayed(NEW, &[1]), "all members have agreed");

        let_member_join(true);
        assert!(!has_only_replayed(NEW, &[1]), "the program is guarded");
    }
}
