//! How a member becomes a standby, and how it takes charge.

use super::Member;
use crate::builds::StandbyProgress;
use crate::node::Turn;
use crate::node::builds::BuildCondition;
use crate::node::context::Order;
use crate::node::requests::leader_request::LeaderRequest;
use crate::state_machine::guard::{DutyNotice, GuardOrder};

impl Member {
    pub(super) fn on_duty_notice(&mut self, notice: DutyNotice, turn: &mut Turn) {
        let cx = context!(self, turn);
        match notice {
            DutyNotice::Charge(charge) => self.parts.builds().on_charge(cx, &charge),
            DutyNotice::Standby(progress) => self.on_standby_progress(progress, turn),
            // A snapshot that is being loaded replaces this state, or is refused.
            DutyNotice::Resumed(_) if self.parts.repairs().is_loading() => {}
            DutyNotice::Resumed(position) => self.continue_after_repair(position, turn),
            DutyNotice::RefusedSnapshot(position) => {
                self.parts.repairs().on_restored();
                self.continue_after_repair(position, turn);
            }
            DutyNotice::MustReplay(index) => {
                self.machine.actor.do_send(GuardOrder::ReplayThrough(index));
            }
            DutyNotice::ReturnedReads => {
                for waiting in self.pending.take_returned_reads() {
                    cx.order(Order::Dispatch(LeaderRequest::Read { waiting, by_lease: false }));
                }
            }
        }
    }

    /// A member stays a standby until it gets the entries after its new state again, which `continue_after` sees to.
    fn on_standby_progress(&mut self, progress: Option<StandbyProgress>, turn: &mut Turn) {
        let begins = progress.is_some() && !self.condition.is_standby;
        self.parts.builds().set_standby(progress);
        if begins {
            self.stand_by(turn);
        }
    }

    /// The member keeps its vote and its log, and passes all requests on to its leader.
    pub(super) fn stand_by(&mut self, turn: &mut Turn) {
        let condition = self.change_condition();
        condition.is_standby = true;
        condition.builds.holds_commands = true;
        condition.cannot_apply = None;
        self.machine.halt(context!(self, turn), &mut self.log_time, &mut self.pending);
        self.status.mark_urgent();
    }

    pub(super) fn set_build_condition(&mut self, builds: BuildCondition) {
        self.links.handles.queue.refuse_unread_fields(builds.is_on);
        if self.condition.builds.holds_commands && !builds.holds_commands {
            self.parts.forwarding().retry_at_once();
        }
        self.change_condition().builds = builds;
    }
}
