//! The operator who deploys, rolls back and replaces machines. The seed chooses each step.

use std::time::Duration;

use raft_actor::consensus::Role;
use raft_actor::handle::FaultCause;
use raft_simulator::Violation;

use super::Mistake;
use super::observer::{CORRECTED_BUILD, NEW_BUILD, OLD_BUILD, observe};
use super::operator::{Operator, TICK};

/// Maximum number of ticks that the operator watches a replacement before the next step.
const REPLACEMENT_TICKS: u64 = 30;

impl Operator<'_> {
    pub(super) fn deploy_amid_faults(&mut self, duration: Duration) -> Result<(), Violation> {
        let end = self.world.now() + duration;
        self.clients_write = true;
        self.work_for(5)?;
        while self.world.now() < end {
            // Without writes, a difference meets the next deploy unchanged.
            self.clients_write = self.chance.happens(400_000);
            match self.chance.between(0..=9) {
                0..=3 => self.deploy()?,
                4 if !self.plan.keeps_log => self.replace_machine()?,
                5 => self.answer_refusals(),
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
            self.continue_replacements();
            self.pause(TICK)?;
        }
        Ok(())
    }

    pub(super) fn continue_replacements(&mut self) {
        for change in self.machines.due_changes(self.world) {
            let node = self.any_node();
            drop(self.spawn(node, async move |shop| change.request(&shop.host, shop.entities.as_ref()).await));
        }
    }

    /// Ends the deploys with the choice of one build for all servers.
    pub(super) fn choose_last_build(&mut self) {
        self.clients_write = false;
        self.target = Some(self.next_build());
    }
}
