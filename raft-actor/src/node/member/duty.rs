//! How a member becomes a standby, and how it takes charge.

use super::Member;
use crate::builds::StandbyProgress;
use crate::node::Turn;
use crate::node::condition::BuildCondition;
use crate::node::context::Order;
use crate::node::requests::leader_request::LeaderRequest;
use crate::state_machine::{DutyNotice, ReplayOtherBuild, SyncDatabase};

impl Member {
    pub(super) fn on_duty_notice(&mut self, notice: DutyNotice, turn: &mut Turn) {
        let cx = context!(self, turn);
        match notice {
            DutyNotice::Charge(charge) => self.parts.builds().on_charge(cx, &charge),
            DutyNotice::StandsBy(progress) => self.on_standby_progress(progress, turn),
            DutyNotice::IsInCharge => {
                self.condition.service.take_charge();
                self.parts.mark_builds();
            }
            // A snapshot that is being loaded replaces this state, or is refused.
            DutyNotice::Resumed(_) if self.parts.snapshot_fetch().progress().is_loading => {}
            DutyNotice::Resumed(position) => self.resume_unless_installing(position, turn),
            DutyNotice::RefusedSnapshot(position) => {
                self.parts.snapshot_fetch().finish();
                self.resume_unless_installing(position, turn);
            }
            DutyNotice::MustReplay(through) => self.machine.actor.do_send(ReplayOtherBuild { through }),
            DutyNotice::MayMoveState => self.parts.mark_builds(),
            DutyNotice::ReturnedReads => {
                for waiting in self.pending.take_returned_reads() {
                    cx.order(Order::Dispatch(LeaderRequest::Read { waiting, by_lease: false }));
                }
            }
        }
    }

    /// A standby reports its progress after each batch, and only its reports to the other members depend on that.
    fn on_standby_progress(&mut self, progress: StandbyProgress, turn: &mut Turn) {
        let was_standby = self.condition.service.is_standby();
        self.condition.service.stand_by(progress);
        self.parts.mark_builds();
        if !was_standby {
            self.machine.actor.do_send(SyncDatabase);
            self.begin_standing_by(turn);
        }
    }

    /// The member keeps its vote and its log, and passes all requests on to its leader.
    pub(super) fn begin_standing_by(&mut self, turn: &mut Turn) {
        self.change_condition().builds.holds_commands = true;
        self.machine.halt(context!(self, turn), &mut self.log_time, &mut self.pending);
        self.status.mark_urgent();
    }

    /// Returns whether the leader of a database has to wait with its first preamble, and so with its commands and reads: until its founders
    /// have one build, or until it has taken charge, because its build may have a migration.
    pub(super) fn awaits_build(&self) -> bool {
        self.versions.has_preambles() && (self.condition.builds.has_odd_founder || self.condition.service.is_standby())
    }

    pub(super) fn set_build_condition(&mut self, builds: BuildCondition) {
        self.links.handles.queue.refuse_unread_fields(builds.is_on, self.parts.builds().executable());
        let before = &self.condition.builds;
        let is_served_again = before.unserved.is_some() && builds.unserved.is_none();
        if is_served_again || (before.holds_commands && !builds.holds_commands) {
            self.parts.forwarding().retry_at_once();
        }
        if self.condition.builds.holds_migrations && !builds.holds_migrations {
            self.versions.on_members_change();
        }
        self.change_condition().builds = builds;
    }
}
