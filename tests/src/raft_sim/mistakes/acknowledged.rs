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

use super::observer::{FLAW_CENTS, Observer, observe};
use super::operator::Operator;
use super::require;
use super::tills::Booking;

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

    /// Returns the acknowledged bookings for which a server has other results.
    pub(super) fn contradicted_by(&self, node: NodeId, till: u64) -> BTreeSet<Booking> {
        let state = self.state_of(node, till);
        let last = state.last().map_or(0, |booking| booking.index);
        self.told_of(till).filter(|told| told.index <= last && state.binary_search(told).is_err()).copied().collect()
    }
}

impl Operator<'_> {
    pub(super) fn keepers(&self, till: u64) -> BTreeSet<NodeId> {
        let is_keeper = |node: &NodeId| {
            let cause = self.cause(*node, till);
            observe(|seen| {
                let server = &seen.servers[node];
                let Some((build, state)) = server.shown.get(&till) else { return false };
                // What another build makes of the state is unknown until it serves or refuses.
                let is_kept = *build == server.installed || cause == Some(FaultCause::ReplayDiffers);
                let has_flaw = state.iter().any(|booking| booking.cents >= FLAW_CENTS);
                let is_given_up = cause == Some(FaultCause::AwaitsRepair) || self.machines.is_leaving(*node);
                is_kept && !has_flaw && !is_given_up && seen.count_missing(*node, till) == 0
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
