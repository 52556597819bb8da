//! Checks that the group serves again. Each check plays one run without faults or writes on a copy of the state.
//!
//! In that run, a standby gets only the snapshots that `needed_snapshot` asks for, and the operator accepts no replay.

use raft_actor::internal::explore::explored_builds::ExploredPlan;

use super::member::Process;
use super::{BuildBounds, Builds, NEW, OLD, Step};
use crate::models::{System, require};
use crate::search::{Violation, Witnesses};

/// Maximum number of rounds of such a run. The longest one elects two leaders, and needs a trial and a switch.
const ROUNDS_MAX: usize = 12;

impl Builds {
    /// Returns whether this member's disk has the state with which the build of the last switch through this entry takes charge.
    fn has_state_of_switch(&self, member: usize, last: u8) -> bool {
        let (charge, replayed_by) = self.log.switch_through(last);
        let stored = self.members[member].stored().applied;
        match replayed_by {
            Some(replayer) => usize::from(replayer) == member || stored >= charge.since,
            None if self.log.switch_through(charge.since.saturating_sub(1)).0.build.is_none() => true,
            None => self.log.reaches(stored, charge.since.saturating_sub(1)),
        }
    }

    /// A switch was just committed. If all members crash now, one member has to have its state, and any majority with that member has to
    /// suffice. If a voter with the old build has served until then, any majority has to suffice.
    pub(super) fn check_switch(&self) -> Result<(), Violation> {
        let (charge, replayed_by) = self.log.switch_through(self.log.commit);
        let has_state = |member: &usize| self.has_state_of_switch(*member, self.log.commit);
        let owners = Vec::from_iter((0..self.members.len()).filter(has_state));
        let is_needed = |member: usize| owners == [member] && (self.may_rest_on_one || replayed_by.is_some());
        let may_be_absent = |member: &usize| self.members.len() > 2 && !is_needed(*member);
        for absent in (0..self.members.len()).filter(may_be_absent).map(Some).chain([None]) {
            let serves = self.serves_after_restart(|member| charge.build.filter(|_| Some(member) != absent))?;
            require(
                serves,
                "switch_has_state",
                "after a switch, the new build serves on any majority, which in an outage may have to include one certain member",
            )?;
        }
        Ok(())
    }

    /// No member runs. One node with the build in charge has to suffice, and after clean stops the other build alone. No standby can give
    /// a database, so that node must have the state of the last switch, unless a snapshot has it.
    pub(super) fn check_outage(&self, witnesses: &Witnesses) -> Result<(), Violation> {
        let (charge, replayed_by) = self.log.switch_through(self.log.last());
        let Some(in_charge) = charge.build else { return Ok(()) };
        let other = if in_charge == OLD { NEW } else { OLD };
        let before_switch = charge.since.saturating_sub(1);
        let is_in_snapshot = self.members.iter().any(|member| self.log.reaches(member.snapshot.applied, before_switch));
        let suffices = |one: &usize| match replayed_by {
            Some(replayer) => usize::from(replayer) == *one,
            None => !self.left.is_on_disk || is_in_snapshot || self.has_state_of_switch(*one, self.log.last()),
        };
        let sufficient = Vec::from_iter((0..self.members.len()).filter(suffices));
        require(!sufficient.is_empty(), "recovers", "a member has the state of the last switch")?;
        for one in sufficient {
            let serves = self.serves_after_restart(|member| Some(if member == one { in_charge } else { other }))?;
            require(serves, "recovers", "the group serves again when one node has the build in charge")?;
        }
        let serves = self.serves_after_restart(|_| Some(other))?;
        if !serves {
            witnesses.add(super::NEEDS_OLD_BUILD);
        }
        let may_need_operator = self.has_crashed || self.members.iter().any(|member| member.stored().has_old_variant);
        require(
            serves || may_need_operator,
            "clean_stop",
            "after a clean stop of all members, another build needs no operator",
        )
    }

    /// A rollout has replaced a member. The group has to serve, whether or not that member ever becomes ready.
    pub(super) fn check_rollout(&self) -> Result<(), Violation> {
        require(
            self.clone().serves_in_the_end()?,
            "rollout_serves",
            "a rollout that obeys readiness ends, or stalls while serving",
        )
    }

    /// Crashes all members, and starts those to which `build_of` gives a build.
    fn serves_after_restart(&self, build_of: impl Fn(usize) -> Option<u8>) -> Result<bool, Violation> {
        let mut copy = self.clone();
        copy.leader = None;
        for (number, member) in copy.members.iter_mut().enumerate() {
            member.end(Process::Crashed);
            build_of(number).into_iter().for_each(|build| member.start(build));
        }
        copy.serves_in_the_end()
    }

    fn serves_in_the_end(mut self) -> Result<bool, Violation> {
        self.left = BuildBounds {
            accepts_replay: self.left.accepts_replay,
            broken_rule: self.left.broken_rule,
            is_on_disk: self.left.is_on_disk,
            ..BuildBounds::NONE
        };
        self.is_recovering = true;
        self.stale = None;
        self.lagging = None;
        for _ in 0..ROUNDS_MAX {
            let before = self.clone();
            self.play_round(&Witnesses::default())?;
            if self == before {
                return Ok(self.serving_leader().is_some());
            }
        }
        Ok(false)
    }

    fn play_round(&mut self, witnesses: &Witnesses) -> Result<(), Violation> {
        let first = self.members.iter().position(|member| member.is_up());
        let Some(leader) = self.view(None).serving_voter().or(self.leader.map(|leader| leader.member)).or(first) else {
            return Ok(());
        };
        self.take(&Step::Elect { leader, kept: self.log.last() }, witnesses)?;
        self.take(&Step::Commit, witnesses)?;
        self.apply(witnesses)?;
        let Some(leader) = self.leader.map(|leader| leader.member) else { return Ok(()) };
        let group = self.view(None);
        let is_paused = group.plan(self.report(leader), self.log.last(), false) == ExploredPlan::Pause;
        for to in 0..self.members.len() {
            let Some(standby) = self.members[to].standby else { continue };
            let needed =
                group.needed_snapshot(self.report(to), self.report(leader), is_paused.then(|| self.log.last()));
            let is_trial = !standby.is_timed && !standby.is_left_behind && self.serving_leader().is_some();
            if let Some(from) = self.serving_leader().filter(|_| needed.is_some() || is_trial) {
                self.take(&Step::Fetch { to, from }, witnesses)?;
            } else if needed.is_some() {
                for from in 0..self.members.len() {
                    self.take(&Step::Fetch { to, from }, witnesses)?;
                }
            }
        }
        self.take(&Step::Plan { unheard: None }, witnesses).map(drop)
    }
}
