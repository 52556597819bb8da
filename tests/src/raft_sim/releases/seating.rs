//! A nested actor of the shop, with a table and atomic handlers. Each tip asks for a seat, and many find theirs taken.

use std::time::Duration;

use raft_actor::collections::StateMap;
use raft_actor::nested::Tell;
use raft_actor::prelude::*;
use raft_actor::state_machine::Digest;
use serde::{Deserialize, Serialize};

use super::checks::observe;

const SEATS: u64 = 3;
const KEPT_FOR: Duration = Duration::from_millis(700);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Reservation {
    seat: u64,
    is_confirmed: bool,
}

#[indexes(key = u64)]
impl Reservation {
    #[index(unique)]
    fn by_seat(&self) -> u64 {
        self.seat
    }

    #[index(each)]
    fn by_doubt(&self) -> Option<()> {
        (!self.is_confirmed).then_some(())
    }
}

#[replicated]
#[derive(Default)]
pub(super) struct Seating {
    /// Its keys are the ids of tips.
    reservations: Table<u64, Reservation>,
    reserved: Vec<u64>,
    confirmed: Vec<u64>,
    ends: Timers<seating::Release>,
    news: Feed<u64>,
}

#[handlers(atomic)]
impl Seating {
    /// Makes a change of each kind before it can fail.
    pub(super) fn reserve(&mut self, id: u64, ctx: &mut ApplyContext<'_>) -> Result<(), TableError> {
        self.reserved.push(id);
        self.ends.set(seating::Release { id }, KEPT_FOR, ctx);
        self.news.push(id, ctx);
        ctx.tell::<Self>(seating::Confirm { id });
        self.reservations.insert(id, Reservation { seat: SEATS + id, is_confirmed: false })?;
        self.reservations.update(&id, |reservation| reservation.seat = id % SEATS)
    }

    fn confirm(&mut self, id: u64) {
        self.confirmed.push(id);
        let updated = self.reservations.update(&id, |reservation| reservation.is_confirmed = true);
        require(updated.is_ok(), "error_changes_nothing", || {
            format!("the refused reservation {id} has told a message")
        });
    }

    /// The first reservation stays for ever, and its timer must not fire again.
    fn release(&mut self, id: u64) -> Result<(), ()> {
        let removed = self.reservations.remove(&id);
        require(removed.is_some(), "error_changes_nothing", || format!("the refused reservation {id} has a timer"));
        if self.reserved.first() == Some(&id) { Err(()) } else { Ok(()) }
    }
}

fn require(holds: bool, invariant: &'static str, what: impl FnOnce() -> String) {
    observe(|seen| seen.require(holds, invariant, what));
}

/// Reserves a seat in a shop, and checks that an error leaves the digest of the whole shop as it was.
pub(super) fn reserve_in<S: Clone + Serialize + Send + 'static>(
    shop: &mut S,
    seating: fn(&mut S) -> &mut Seating,
    id: u64,
    ctx: &mut ApplyContext<'_>,
) {
    let before = Digest::of(shop.clone());
    if let Err(error) = seating(shop).reserve(id, ctx) {
        observe(|seen| seen.refused_seats.insert(id));
        let is_unchanged = before.equals(Digest::of(shop.clone()));
        require(is_unchanged, "error_changes_nothing", || format!("reservation {id} has failed with: {error}"));
    }
}

impl Seating {
    /// Checks a state between two commands. Its indexes have been kept up, or were built by a load.
    pub(super) fn check(&self) {
        let Self { reservations, reserved, confirmed, .. } = self;
        let has_first = reserved.first().is_none_or(|first| reservations.contains_key(first));
        let waiting = self.ends.len();
        let has_its_timers = (reservations.len().saturating_sub(1)..=reservations.len()).contains(&waiting);
        require(reserved == confirmed && has_first && has_its_timers, "error_changes_nothing", || {
            format!(
                "{reserved:?} were reserved and {confirmed:?} confirmed, and {reservations:?} have {waiting} timers"
            )
        });
        let by_seat = StateMap::from_iter(reservations.iter().map(|(id, reservation)| (reservation.seat, *id)));
        let found = reservations.by(Reservation::BY_SEAT).map(|found| found.cursor());
        let is_right = by_seat.len() == reservations.len()
            && found.eq(by_seat)
            && reservations.by(Reservation::BY_DOUBT).count() == 0;
        require(is_right, "indexes_follow_rows", || format!("the rows are {reservations:?}"));
    }
}
