//! Lets the work of a leader that writes dates wait until it has [compared the clocks](crate::node::time::clock_poll).

use super::Member;
use crate::clock_rule::{ClockVerdict, ComparisonNeed, OwnClock};
use crate::node::Turn;

impl Member {
    /// Returns whether an entry with a date has to wait for a comparison of the clocks. Begins one if that is due.
    #[inline(always)]
    pub(super) fn awaits_clocks(&mut self) -> bool {
        self.condition.clocks.is_some() && self.compare_clocks_if_due()
    }

    #[inline(never)]
    fn compare_clocks_if_due(&mut self) -> bool {
        let need = self.condition.clock_agreement().need(OwnClock::from(&self.links.streams.clock));
        if need != ComparisonNeed::Nothing {
            self.parts.clock_poll().want_verdict();
        }
        need == ComparisonNeed::First || self.proposals.awaits_first_date(&self.condition)
    }

    #[cold]
    pub(super) fn set_clock_verdict(&mut self, verdict: Box<ClockVerdict>, turn: &mut Turn) {
        self.change_condition().clocks = Some(verdict);
        let cx = context!(self, turn);
        self.proposals.write_date_if_due(cx);
        // Later commands must not overtake those that have waited.
        self.parts.forwarding().retry_at_once();
        self.parts.forwarding().run(cx);
    }
}
