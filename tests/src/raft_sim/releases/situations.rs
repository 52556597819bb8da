//! Counts how often each feature has really occurred together with a switch.

use std::collections::BTreeSet;

use super::checks::observe;
use super::handler_runs::{Run, Work};
use super::ledger::{Ledger, Sale, first_after_switch};
use super::operator::Operator;

impl Operator<'_> {
    /// Counts nothing unless this complete ledger proves that a switch was committed.
    pub(super) fn count_features(&mut self, ledger: &Ledger) {
        let switches = Vec::from_iter(first_after_switch(&ledger.sales));
        if switches.is_empty() {
            return;
        }
        let flipped_bits = self.world.ids().into_iter().map(|node| self.world.disk(node).happened().flipped_bits);
        let flipped_bits: u64 = flipped_bits.sum();
        let counts = self.world.situations_mut();
        counts.release_with_flipped_bit += flipped_bits;
        counts.release_with_replaced_disk += self.replaced_disks;
        counts.release_with_nested_actor += first_after_switch(&ledger.booked).count() as u64;
        counts.release_with_dates += switches.iter().filter(|sale| sale.ticket.is_some()).count() as u64;
        let leaves_unreadable_state = |pair: &&[Sale]| {
            let has_switched = pair[0].fee != pair[1].fee;
            has_switched && Some(pair[0].fee) == self.features.unreadable_fee
        };
        counts.release_with_unreadable_state += ledger.sales.windows(2).filter(leaves_unreadable_state).count() as u64;
        observe(|seen| {
            let rehearsed = BTreeSet::from_iter(seen.runs.rehearsed());
            let is_rehearsed = |sale: &Sale| rehearsed.contains(&Run { work: Work::Call, id: sale.id, fee: sale.fee });
            counts.release_with_supervision += switches.iter().filter(|sale| is_rehearsed(sale)).count() as u64;
            counts.release_with_panic_in_call += seen.panicked_calls;
            // The ledger has all timers, so another build has run these.
            let timers = seen.runs.panicked.iter().filter(|run| run.work == Work::Timer);
            counts.release_with_panic_in_timer += timers.count() as u64;
            counts.release_stop_left_call_open += seen.calls_left_open;
            counts.release_with_undone_error += seen.refused_seats.len() as u64;
            counts.release_with_feed += seen.watchers.switches_in_streams;
            counts.release_with_waiting_read += seen.watchers.waits_across_switches;
        });
    }
}
