//! The operator who deploys, rolls back and replaces machines, and who repairs only on advice. The seed chooses each step.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_actor::consensus::{NodeId, Role};
use raft_actor::handle::FaultCause;
use raft_simulator::Violation;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::comparison::PATIENCE;
use super::observer::{CORRECTED_BUILD, NEW_BUILD, OLD_BUILD, observe};
use super::operator::{Operator, TICK};
use super::{Mistake, require};

/// Maximum number of ticks that the operator watches a replacement before the next step.
const REPLACEMENT_TICKS: u64 = 30;
/// Maximum number of times that the operator looks at the cluster after the faults.
const LOOKS_MAX: usize = 100;

impl Operator<'_> {
    pub(super) fn deploy_amid_faults(&mut self, duration: Duration) -> Result<(), Violation> {
        self.is_calm = false;
        let end = self.world.now() + duration;
        self.clients_write = true;
        self.work_for(5)?;
        while self.world.now() < end {
            // Each payment may be acknowledged by a member with another state, which leaves no keeper. So clients often pause.
            self.clients_write = self.chance.happens(400_000);
            match self.chance.between(0..=9) {
                0..=3 => self.deploy()?,
                4 if !self.plan.keeps_log => self.replace_machine()?,
                5 => {
                    let node = self.any_node();
                    let till = self.chance.between(0..=self.plan.tills - 1);
                    self.follow_advice(node, till)?;
                }
                _ => {}
            }
            let ticks = self.chance.between(1..=15);
            self.work_for(ticks)?;
        }
        Ok(())
    }

    /// Mostly returns the build that fewer servers have.
    fn next_build(&mut self) -> u64 {
        if self.has_correction {
            return CORRECTED_BUILD;
        }
        let nodes = self.machines.ids();
        let upgraded = nodes.iter().filter(|node| observe(|seen| seen.server(**node).installed) == NEW_BUILD).count();
        let is_new = self.chance.happens(if 2 * upgraded > nodes.len() { 300_000 } else { 850_000 });
        if is_new && self.plan.mistake != Mistake::Flaw { NEW_BUILD } else { OLD_BUILD }
    }

    /// Gives a build to one server, to the followers, or to all, in turn or at once.
    fn deploy(&mut self) -> Result<(), Violation> {
        let build = self.next_build();
        let mut nodes = self.machines.ids();
        match self.chance.between(0..=2) {
            0 => nodes = vec![self.any_node()],
            1 => nodes.retain(|node| self.status(*node, 0).is_none_or(|status| status.role != Role::Leader)),
            _ => {}
        }
        let clean_parts = *self.chance.pick(&[0, 500_000, 1_000_000, 1_000_000]);
        let ticks_between = *self.chance.pick(&[0, 0, 3, 6]);
        for node in nodes {
            let is_clean = self.chance.happens(clean_parts);
            self.restart_with(node, build, is_clean);
            self.work_for(ticks_between)?;
        }
        Ok(())
    }

    /// Empties the disk of a server, or lets a spare one take its place.
    fn replace_machine(&mut self) -> Result<(), Violation> {
        let old = self.any_node();
        // The source of a repair may be the only member that can end it.
        let is_repairing = (0..self.plan.tills).any(|till| self.is_repairing(till));
        if is_repairing || !self.machines.are_settled() || !self.world.can_spare(old) {
            return Ok(());
        }
        let spare = if self.chance.happens(500_000) { self.machines.take_spare_for(old) } else { None };
        let new = spare.unwrap_or(old);
        let build = self.next_build();
        observe(|seen| seen.on_empty_disk(new, build));
        self.world.note(new, if build == OLD_BUILD { "joins with the old build" } else { "joins with the new build" });
        self.machines.join(self.world, new);
        for _ in 0..REPLACEMENT_TICKS {
            self.work_for(u64::from(!self.machines.are_settled()))?;
        }
        Ok(())
    }

    fn is_repairing(&self, till: u64) -> bool {
        self.machines.ids().into_iter().any(|node| self.cause(node, till) == Some(FaultCause::AwaitsRepair))
    }

    /// Lets clients work, and replacements go on.
    pub(super) fn work_for(&mut self, ticks: u64) -> Result<(), Violation> {
        for _ in 0..ticks {
            if self.clients_write {
                let node = self.any_node();
                let till = self.chance.between(0..=self.plan.tills - 1);
                self.pay(node, till);
                self.read(till);
                let has_flaw = self.plan.mistake == Mistake::Flaw && self.chance.happens(80_000);
                observe(|seen| seen.server(node).has_flaw |= has_flaw);
            }
            for change in self.machines.due_changes(self.world) {
                let node = self.any_node();
                drop(self.spawn(node, async move |shop| change.request(&shop.host, shop.entities.as_ref()).await));
            }
            self.pause(TICK)?;
        }
        Ok(())
    }

    /// Returns `None` if the server does not run, or ends.
    pub(super) fn work_until_answered<R>(&mut self, mut request: oneshot::Receiver<R>) -> Result<Option<R>, Violation> {
        let end = self.world.now() + PATIENCE;
        loop {
            match request.try_recv() {
                Err(TryRecvError::Empty) => self.work_for(1)?,
                outcome => return Ok(outcome.ok()),
            }
            require(self.world.now() < end, "every_caller_is_answered", || self.describe())?;
        }
    }

    /// Ends the faults, gives all servers one build by clean stops, and follows each advice until the members agree. No client writes
    /// meanwhile, and no disk is lost. So if a till has a keeper, all members must end with its results.
    pub(super) fn settle(&mut self) -> Result<(), Violation> {
        self.clients_write = false;
        self.end_faults()?;
        self.is_calm = true;
        let is_new = self.plan.mistake != Mistake::Flaw && self.chance.happens(500_000);
        let chosen = if is_new { NEW_BUILD } else { OLD_BUILD };
        let advice_parts = *self.chance.pick(&[0, 500_000, 1_000_000]);
        let mut promised = BTreeSet::new();
        let mut disputed = BTreeSet::new();
        for _ in 0..LOOKS_MAX {
            self.wait_until_calm()?;
            self.work_for(8)?;
            if self.has_correction {
                self.read_after_going_back()?;
            }
            let build = if self.has_correction { CORRECTED_BUILD } else { chosen };
            let is_deployed =
                self.machines.ids().into_iter().all(|node| observe(|seen| seen.server(node).installed) == build);
            if self.machines.are_settled() {
                let kept =
                    (0..self.plan.tills).filter(|till| !self.is_repairing(*till) && !self.keepers(*till).is_empty());
                promised.extend(kept);
                disputed.extend(promised.iter().copied().filter(|till| !self.contradicting(*till).is_empty()));
            }
            if is_deployed && self.machines.are_settled() && self.do_members_agree()? {
                observe(|seen| seen.counts.mistake_advice_kept_results += disputed.len() as u64);
                return promised.into_iter().try_for_each(|till| self.check_results_are_kept(till));
            }
            // A server that went back on advice has to pass its replay before it is stopped again.
            let is_next = |node: &NodeId| {
                let is_ready = (0..self.plan.tills).all(|till| self.has_state(*node, till));
                let (installed, went_back) =
                    observe(|seen| (seen.server(*node).installed, seen.server(*node).went_back));
                installed != build && (is_ready || !went_back)
            };
            let next = Vec::from_iter(self.machines.ids().into_iter().filter(is_next));
            if next.is_empty() || self.chance.happens(advice_parts / 2) {
                let node = self.any_node();
                let till = self.chance.between(0..=self.plan.tills - 1);
                self.follow_advice(node, till)?;
            } else {
                let node = *self.chance.pick(&next);
                self.restart_with(node, build, true);
            }
        }
        require(false, "advice_leads_out", || format!("{}; {}", self.describe(), self.last_advice))
    }

    fn do_members_agree(&mut self) -> Result<bool, Violation> {
        for till in 0..self.plan.tills {
            let node = self.any_node();
            let all_serve = self.machines.ids().into_iter().all(|node| self.serves(node, till));
            if !all_serve || !self.check_state(node, till)?.is_some_and(|check| check.agree) {
                return Ok(false);
            }
        }
        self.work_for(1)?;
        Ok(true)
    }

    fn check_results_are_kept(&self, till: u64) -> Result<(), Violation> {
        let wrong = self.contradicting(till);
        require(wrong.is_empty(), "advice_keeps_acknowledged_results", || {
            format!("till {till} had a keeper, and now {wrong:?} have other results; last, {}", self.last_advice)
        })
    }
}
