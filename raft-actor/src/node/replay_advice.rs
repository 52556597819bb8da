//! Keeps the advice of a member that has refused its replay true while the cluster changes.
//!
//! The earlier build is the way back only while no other build has answered writes, because it would apply those by its own rules. So the
//! member asks the leader for its standing, and advises a repair if the leader serves with another build.

use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{NodeId, Time};

use super::MemberSetup;
use super::context::{Order, PartContext};
use super::parts::{Part, RoleChange};
use crate::envelope::{Carried, Standing};
use crate::executable::{Executable, PeerExecutables};
use crate::handle::FaultCause;
use crate::state_machine::guard::{RecentDigests, RefusedReplay, WayOn};

const ASK_EVERY: Duration = Duration::from_secs(1);
/// A new leader answers only after its own replay, and serves from then on. So the first questions to it follow each other quickly.
const ASK_QUICKLY_EVERY: Duration = Duration::from_millis(20);
const QUICK_QUESTIONS: u32 = 250;

pub(crate) struct ReplayAdvice {
    refused: Option<Box<RefusedReplay>>,
    /// The earlier build, if the replay has lost its values. Every write that this member has answered is then one of that build.
    lost_values_of: Option<Executable>,
    way_on: WayOn,
    ask_at: Time,
    quick_questions_left: u32,
    own: Option<Arc<RecentDigests>>,
    executables: Arc<PeerExecutables>,
}

/// Returns the way on, given the answer of the member `peer`. `is_earlier_build`: whether it runs or needs the build that
/// the replay needs. All writes that it has answered are then those of that build.
fn choose(peer: NodeId, is_earlier_build: bool, serves: bool, standing: Standing) -> WayOn {
    if is_earlier_build {
        WayOn::EarlierBuild
    } else if serves && standing.is_settled() {
        WayOn::RepairFrom(peer)
    } else if serves || standing.has_answered {
        WayOn::LookAt(peer)
    } else {
        WayOn::EarlierBuild
    }
}

/// Returns whether a member that has refused its replay advises a repair from a leader that serves. `is_earlier_build`: whether that
/// leader runs the build that the replay needs.
#[cfg(feature = "explore")]
pub fn advises_repair_from_leader(
    is_earlier_build: bool,
    standing: crate::state_machine::guard::ExploredStanding,
) -> bool {
    match choose(NodeId::new(1), is_earlier_build, true, standing.0) {
        WayOn::RepairFrom(_) => true,
        WayOn::EarlierBuild | WayOn::LookAt(_) => false,
    }
}

impl ReplayAdvice {
    pub(super) fn begin(&mut self, refused: Box<RefusedReplay>) {
        self.refused = Some(refused);
        self.way_on = WayOn::EarlierBuild;
        self.ask_at = Time::ZERO;
    }

    pub(super) fn on_refused_loss(&mut self, earlier: Executable) {
        self.lost_values_of = Some(earlier);
    }

    /// Tells a member that has refused its replay whether this one serves. `is_replaying`: whether that is still open.
    pub(super) fn answer(&self, cx: &PartContext<'_>, asker: NodeId, is_replaying: bool) {
        if !is_replaying && let Some(own) = &self.own {
            let serves = !cx.service().has_fault();
            let needs = match &self.refused {
                Some(refused) if self.is_needed(cx) => Some(refused.earlier),
                Some(_) | None if serves => None,
                Some(_) | None => self.lost_values_of,
            };
            cx.send(asker, Carried::Standing { serves, standing: own.standing(), needs });
        }
    }

    pub(super) fn on_answer(
        &mut self,
        cx: &mut PartContext<'_>,
        from: NodeId,
        serves: bool,
        standing: Standing,
        needs: Option<Executable>,
    ) {
        if !self.is_needed(cx) {
            return;
        }
        let Some(refused) = &self.refused else { return };
        if cx.raft.leader() == Some(from) {
            self.quick_questions_left = 0;
        }
        // A member that the advice names keeps that place until it says otherwise itself, or another one serves.
        if !serves && self.way_on.member().is_some_and(|named| named != from) {
            return;
        }
        let executable = self.executables.other_than_own(from);
        let is_earlier_build = [executable, needs].contains(&Some(refused.earlier));
        let way_on = choose(from, is_earlier_build, serves, standing);
        if way_on != self.way_on {
            cx.order(Order::Advise(Box::new(refused.with_advice(way_on))));
            self.way_on = way_on;
        }
    }

    fn is_needed(&self, cx: &PartContext<'_>) -> bool {
        self.refused.is_some() && cx.service().fault_of(FaultCause::ReplayDiffers).is_some()
    }

    pub(super) fn run(&mut self, cx: &PartContext<'_>) {
        if !self.is_needed(cx) || cx.now < self.ask_at {
            return;
        }
        let pause = if self.quick_questions_left > 0 { ASK_QUICKLY_EVERY } else { ASK_EVERY };
        self.quick_questions_left = self.quick_questions_left.saturating_sub(1);
        self.ask_at = cx.now.after(pause);
        let members = cx.raft.log().configuration();
        let named = self.way_on.member().filter(|named| members.is_member(*named));
        let leader = cx.raft.leader().filter(|leader| *leader != cx.node() && Some(*leader) != named);
        for member in leader.into_iter().chain(named) {
            cx.send(member, Carried::AsksStanding);
        }
    }
}

impl Part for ReplayAdvice {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            refused: None,
            lost_values_of: None,
            way_on: WayOn::EarlierBuild,
            ask_at: Time::ZERO,
            quick_questions_left: 0,
            own: setup.digests.clone(),
            executables: Arc::clone(&setup.executables),
        }
    }

    fn next_deadline(&self, cx: &PartContext<'_>) -> Time {
        if self.is_needed(cx) { self.ask_at } else { Time::NEVER }
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        self.quick_questions_left = if change.leader.is_some() { QUICK_QUESTIONS } else { 0 };
        self.ask_at = Time::ZERO;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envelope::Trust;

    const PEER: NodeId = NodeId::new(3);

    #[test]
    fn earlier_build_is_advised_only_if_no_other_build_has_answered() {
        let confirmed = Standing::default();
        let unconfirmed = Standing::of(Trust::Unconfirmed);
        assert_eq!(choose(PEER, true, true, confirmed), WayOn::EarlierBuild);
        assert_eq!(choose(PEER, false, true, confirmed), WayOn::RepairFrom(PEER));
        assert_eq!(choose(PEER, false, true, unconfirmed), WayOn::LookAt(PEER));
        let secondhand = Standing::of(Trust::Secondhand);
        assert_eq!(choose(PEER, false, true, secondhand), WayOn::LookAt(PEER));
        assert_eq!(choose(PEER, false, false, unconfirmed), WayOn::EarlierBuild);
        assert_eq!(choose(PEER, false, false, Standing { has_answered: true, ..unconfirmed }), WayOn::LookAt(PEER));
    }
}
