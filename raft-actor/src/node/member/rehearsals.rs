//! Passes the commands of a supervised leader through its rehearsals.

use super::Member;
use crate::node::Turn;
use crate::node::requests::rehearsals::Leader;
use crate::state_machine::supervision::Rehearsed;

impl Member {
    pub(super) fn advance_rehearsals(&mut self, turn: &mut Turn) {
        let cx = context!(self, turn);
        let leader =
            Leader { proposals: &mut self.proposals, log_time: &mut self.log_time, queue: &self.links.handles.queue };
        if let Some(due) = self.parts.rehearsals().advance(cx, leader) {
            self.parts.machine_alarm().on_proposed(cx, &self.log_time, due, false);
        }
        if self.parts.rehearsals().is_asked {
            self.speed.rehearses_since.get_or_insert(turn.now);
        }
    }

    pub(super) fn on_rehearsed(&mut self, rehearsed: Rehearsed, turn: &mut Turn) {
        self.speed.rehearses_since = None;
        let cx = context!(self, turn);
        let leader =
            Leader { proposals: &mut self.proposals, log_time: &mut self.log_time, queue: &self.links.handles.queue };
        if self.parts.rehearsals().on_rehearsed(cx, leader, rehearsed).is_some() {
            self.parts.machine_alarm().on_failed(cx.now);
            // The operator's order has come during this rehearsal.
            if self.parts.rehearsals().failing.is_dropping() {
                self.parts.machine_alarm().retry_at_once();
            }
        }
    }
}
