//! What the operator does about a member that has lost a field.

use raft_actor::consensus::NodeId;
use raft_actor::handle::FaultCause;
use raft_simulator::Violation;

use super::observer::{CORRECTED_BUILD, NEW_BUILD, observe};
use super::operator::{Operator, name_to_accept};
use super::require;

/// How long the operator waits for members to start, and to elect a leader.
const START_TICKS: u64 = 25;

impl Operator<'_> {
    /// Gives a server that has lost a field the build that reads both names. All others get it later.
    pub(super) fn correct_loss(&mut self, node: NodeId) {
        if let Err(violation) = self.check_files_are_left(node) {
            observe(|seen| _ = seen.violation.get_or_insert(violation));
        }
        if !self.plan.accepts_loss {
            self.has_correction = true;
            self.target = Some(CORRECTED_BUILD);
            self.restart_with(node, CORRECTED_BUILD, false);
        }
    }

    /// Checks that a server has stored no state without its lost values.
    fn check_files_are_left(&self, node: NodeId) -> Result<(), Violation> {
        let disk = self.world.disk(node);
        for path in disk.files().into_iter().filter(|path| path.iter().any(|part| part == "snapshots")) {
            let has_loss = disk.with_durable(&path, |file| observe(|seen| seen.has_loss(file))).unwrap_or_default();
            require(!has_loss, "refusal_leaves_the_files", || format!("{} of n{node} lacks chips", path.display()))?;
        }
        Ok(())
    }

    /// Reads at each server after a correction. The observer sees whether it has all chips.
    pub(super) fn read_after_correction(&mut self, till: u64) {
        for node in self.machines.ids() {
            drop(self.spawn(node, async move |shop| {
                let is_answered = shop.clients[till as usize].bookings(true).await.is_some();
                observe(|seen| seen.counts.mistake_field_was_found += u64::from(is_answered));
            }));
        }
    }

    /// Ends the faults, gives all servers the new build, and accepts each loss with the value that its member names. The members then
    /// differ, because each has lost the chips of its own snapshot, so this ends the run.
    pub(super) fn accept_losses(&mut self) -> Result<(), Violation> {
        self.end_faults()?;
        self.clients_write = true;
        self.machines.ids().into_iter().for_each(|node| self.restart_with(node, NEW_BUILD, true));
        self.wait_for_starts()?;
        self.machines.ids().into_iter().try_for_each(|node| self.check_files_are_left(node))?;
        let mut accepting = Vec::new();
        for node in self.machines.ids() {
            let Some(name) = self.name_of_loss(node) else { continue };
            observe(|seen| {
                seen.server(node).accepts = Some(name);
                seen.has_accepted_loss = true;
                seen.has_differed = true;
                seen.counts.mistake_loss_accepted += 1;
            });
            self.restart_with(node, NEW_BUILD, true);
            accepting.push(node);
        }
        self.wait_for_starts()?;
        let is_refused = accepting.into_iter().any(|node| self.name_of_loss(node).is_some());
        require(!is_refused, "accepted_loss_ends_the_refusal", || self.describe())?;
        self.clients_write = false;
        self.wait_until_calm()
    }

    fn wait_for_starts(&mut self) -> Result<(), Violation> {
        self.wait_until_calm()?;
        self.work_for(START_TICKS)
    }

    /// Returns the value for `accept_replay` that a member of this server names.
    fn name_of_loss(&self, node: NodeId) -> Option<String> {
        let refuses = |till: &u64| self.cause(node, *till) == Some(FaultCause::ReplayDiffers);
        let status = self.status(node, (0..self.plan.tills).find(refuses)?)?;
        name_to_accept(&status.cannot_apply.as_ref()?.reason)
    }
}
