//! Follows the advice that the members print. The operator does what the first applicable instruction says, and nothing else.

use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_actor::handle::{RepairError, StateCheck};
use raft_simulator::Violation;

use super::advice::{self, Instruction, Whom};
use super::observer::{CORRECTED_BUILD, NEW_BUILD, OLD_BUILD, observe};
use super::operator::{Operator, shop};
use super::{Mistake, require};

/// The timeout of a check or a repair.
const TIMEOUT: Duration = Duration::from_secs(4);
/// How long the operator waits for members to start, and to elect a leader.
pub(super) const START_TICKS: u64 = 25;

/// Whether the operator reads the next instruction of an advice.
#[derive(PartialEq, Eq)]
enum Next {
    GoOn,
    Stop,
}

impl Next {
    fn go_on_if(holds: bool) -> Self {
        if holds { Self::GoOn } else { Self::Stop }
    }
}

impl Operator<'_> {
    /// Asks a member why it serves nothing, or else for a check, and follows the advice.
    pub(super) fn follow_advice(&mut self, node: NodeId, till: u64) -> Result<(), Violation> {
        let Some(status) = self.status(node, till) else { return Ok(()) };
        let text = match &status.cannot_apply {
            Some(entry) => Some(entry.reason.to_string()),
            None => self.check_state(node, till)?.and_then(|check| check.advice),
        };
        let Some(text) = text else { return Ok(()) };
        self.last_advice = format!("n{node} advises for till {till}: {text}");
        for instruction in advice::read(&text)? {
            if self.carry_out(instruction, node, till)? == Next::Stop {
                break;
            }
        }
        Ok(())
    }

    fn carry_out(&mut self, instruction: Instruction, adviser: NodeId, till: u64) -> Result<Next, Violation> {
        let nodes = self.machines.ids();
        match instruction {
            Instruction::StartAllMembers => {
                let halt = |operator: &Self| operator.status(adviser, till).map(|status| status.cannot_apply.clone());
                let before = halt(self);
                // The supervisor starts them.
                self.work_for(START_TICKS)?;
                // A host with a new disk has no member of the shard yet, and there is nothing more to start.
                let are_up = self.machines.ids().into_iter().all(|node| shop(node).is_some());
                return Ok(Next::go_on_if(are_up && halt(self) == before));
            }
            // The deploy goes on until that holds.
            Instruction::RunOneBuild => {
                let build_of = |node: &NodeId| observe(|seen| seen.server(*node).installed);
                return Ok(Next::go_on_if(nodes.iter().all(|node| build_of(node) == build_of(&adviser))));
            }
            Instruction::CheckAgain => {}
            Instruction::Repair { source: Some(source), is_forced } => {
                self.repair_as_advised(till, source, is_forced)?
            }
            Instruction::Repair { source: None, is_forced } => self.look_and_repair(till, is_forced)?,
            Instruction::RepairIfLost(source) if !self.is_lost(source) => return Ok(Next::GoOn),
            Instruction::RepairIfLost(_) => self.look_and_repair(till, true)?,
            Instruction::RepairIfRight(source) if self.is_lost(source) => return Ok(Next::GoOn),
            Instruction::RepairIfRight(source) if observe(|seen| seen.contradicts(source, till)) => {
                return Ok(Next::GoOn);
            }
            Instruction::RepairIfRight(_) => self.look_and_repair(till, true)?,
            Instruction::StartEarlierBuild(whom) => self.start_earlier_build(whom, adviser),
            Instruction::GoBackIfLost(source) if !self.is_lost(source) => return Ok(Next::GoOn),
            Instruction::GoBackIfLost(_) if nodes.iter().any(|node| shop(*node).is_none()) => {}
            // The advice is about to name the member that serves.
            Instruction::GoBackIfLost(_)
                if nodes.iter().any(|node| !self.is_lost(*node) && self.serves(*node, till)) => {}
            Instruction::GoBackIfLost(_) => self.start_earlier_build(Whom::All, adviser),
            Instruction::CorrectIfBuildServes => return self.correct_if_build_serves(adviser),
            Instruction::GoBackAndCorrect => {
                self.has_correction = true;
                self.start_earlier_build(Whom::Adviser, adviser);
            }
            Instruction::AcceptReplay(name) => self.accept_replay(adviser, till, name)?,
            Instruction::StartCorrectedBuild => require(false, "no_false_alarm", || self.last_advice.clone())?,
        }
        Ok(Next::Stop)
    }

    /// Returns whether a server has left the cluster, or has lost its disk.
    fn is_lost(&self, node: NodeId) -> bool {
        !self.machines.ids().contains(&node) || self.machines.is_joining(node)
    }

    pub(super) fn check_state(&mut self, node: NodeId, till: u64) -> Result<Option<StateCheck>, Violation> {
        let check =
            self.spawn(node, async move |shop| shop.member(till)?.with_timeout(TIMEOUT).check_state().await.ok());
        Ok(self.work_until_answered(check)?.flatten())
    }

    /// Repairs, and checks that no keeper has got a result with which the source contradicted the clients before.
    ///
    /// The members take the state that the source has at the entry of the repair, and not the one that it had when the operator began. A
    /// source that crashes in between may replay its log without the flaw. A successful repair has stored the state in the source's
    /// snapshot, so the source has passed the right results on if it has them afterwards.
    fn repair_as_advised(&mut self, till: u64, source: NodeId, is_forced: bool) -> Result<(), Violation> {
        let keepers = self.keepers(till);
        let wrong_before = observe(|seen| seen.contradicted_by(source, till));
        let repair = self.repair(till, source, is_forced, TIMEOUT);
        let has_begun = matches!(self.work_until_answered(repair)?.flatten(), Some(Ok(())));
        observe(|seen| seen.counts.mistake_repaired_as_advised += u64::from(has_begun));
        if !has_begun || keepers.is_empty() || wrong_before.is_empty() {
            return Ok(());
        }
        let has_corrected_itself = observe(|seen| seen.has_all(source, till, &wrong_before));
        observe(|seen| seen.counts.repair_source_corrected_itself += u64::from(has_corrected_itself));
        require(has_corrected_itself, "advice_overwrites_no_keeper", || {
            format!("{keepers:?} had what clients were told, and {}", self.last_advice)
        })
    }

    /// Repairs from the member that comes closest to what clients were told. The operator cannot read an outvoted member, but the manual
    /// says to choose that if it has led.
    fn look_and_repair(&mut self, till: u64, is_forced: bool) -> Result<(), Violation> {
        let candidates = self.machines.ids().into_iter().filter(|node| self.has_state(*node, till));
        let closest = candidates.map(|node| (observe(|seen| seen.count_missing(node, till)), node)).min();
        // Amid faults, the right member may only be absent. While clients write, it may be another one by the time of the repair.
        let Some((_, source)) = closest.filter(|(missing, _)| self.is_calm || (*missing == 0 && !self.clients_write))
        else {
            return Ok(());
        };
        observe(|seen| seen.counts.mistake_operator_looked += 1);
        let repair = self.repair(till, source, is_forced, TIMEOUT);
        if let Some(Err(RepairError::NeedsForce { .. })) = self.work_until_answered(repair)?.flatten() {
            let repair = self.repair(till, source, true, TIMEOUT);
            self.work_until_answered(repair)?;
        }
        Ok(())
    }

    /// The deploy stops that build cleanly, once it serves.
    fn start_earlier_build(&mut self, whom: Whom, adviser: NodeId) {
        let (present, went_back) = observe(|seen| (seen.server(adviser).process.build, seen.server(adviser).went_back));
        let other = if present == NEW_BUILD { OLD_BUILD } else { NEW_BUILD };
        let (nodes, earlier) = match whom {
            Whom::Adviser => (vec![adviser], other),
            // An outvoted member keeps its text when it goes back.
            Whom::These(nodes) => (nodes, if went_back { present } else { other }),
            Whom::All => (self.machines.ids(), other),
        };
        for node in nodes {
            if self.machines.ids().contains(&node) && observe(|seen| seen.server(node).installed) != earlier {
                self.restart_with(node, earlier, true);
                observe(|seen| {
                    seen.server(node).went_back = true;
                    seen.counts.mistake_went_back += 1;
                });
            }
        }
    }

    fn correct_if_build_serves(&mut self, adviser: NodeId) -> Result<Next, Violation> {
        self.check_files_are_left(adviser)?;
        let is_restarting = observe(|seen| seen.server(adviser).installed != seen.server(adviser).process.build);
        if is_restarting || self.plan.accepts_loss {
            return Ok(Next::Stop);
        }
        if !self.does_build_serve(adviser) {
            return Ok(Next::GoOn);
        }
        self.has_correction = true;
        self.restart_with(adviser, CORRECTED_BUILD, true);
        Ok(Next::Stop)
    }

    fn accept_replay(&mut self, node: NodeId, till: u64, name: String) -> Result<(), Violation> {
        // No build can compute a state again if a flaw strikes in each replay.
        let is_last_keeper = self.plan.mistake != Mistake::Flaw && self.keepers(till).into_iter().eq([node]);
        require(!is_last_keeper, "advice_overwrites_no_keeper", || format!("the only keeper {}", self.last_advice))?;
        let build = observe(|seen| {
            seen.counts.mistake_replay_accepted += 1;
            seen.server(node).accepts = Some(name);
            seen.server(node).installed
        });
        self.restart_with(node, build, true);
        Ok(())
    }
}
