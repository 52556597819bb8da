//! Compares what the rule decides with the truth. A *keeper* is a member that has all results that clients were told.

use raft_actor::internal::explore::advises_repair_from_leader;
use raft_actor::internal::explore::explored_checks::ExploredVerdict;

use super::SurvivingState;
use super::exceptions::{Harm, Loss};
use super::member::{Member, Rollback};
use super::operator::{Advice, Outcome};
use super::truth::Causes;
use crate::search::Witnesses;

pub(crate) const OUTVOTES: &str = "a majority stops a wrong member";
pub(crate) const REFUTES: &str = "one member stops a wrong majority";
pub(crate) const ADVISES_REPAIR: &str = "a check names the right state";
pub(crate) const CANNOT_TELL: &str = "a check cannot tell";
pub(crate) const ROLLS_BACK: &str = "a rollback restores the results";
pub(crate) const NAMES_LEADER: &str = "a halted member names the leader with the right state";
/// The property says nothing of such a check. It counts as an exception, so that a report shows how often that happens.
pub(crate) const NO_KEEPER: &str = "members differ, and none has all results";

/// What one step has shown.
pub(super) struct Notes<'a> {
    pub(super) witnesses: &'a Witnesses,
    pub(super) losses: Vec<Loss>,
}

impl<'a> Notes<'a> {
    pub(super) fn new(witnesses: &'a Witnesses) -> Self {
        Self { witnesses, losses: Vec::new() }
    }
}

impl SurvivingState {
    /// A halted member has its results in its log and its record, from which the earlier build gets them again.
    fn is_keeper(&self, member: &Member) -> bool {
        match member.refused_replay() {
            Some((_, recorded)) => self.history.is_kept_by(recorded),
            None => self.history.is_kept_by(member.state()),
        }
    }

    fn has_keeper(&self) -> bool {
        self.members.iter().any(|member| self.is_keeper(member))
    }

    /// Describes the loss if the rule prefers the state of this member.
    fn loss(&self, harm: Harm, preferred: usize) -> Loss {
        let results = self.members[preferred].state().results;
        let alike = self.members.iter().map(Member::state).filter(|state| state.results == results);
        let causes = alike.map(|state| state.causes).fold(Causes::default(), Causes::or);
        let has_doubtful_keeper = self.members.iter().any(|its| self.is_keeper(its) && its.has_reason_to_doubt);
        Loss { harm, causes, has_flaw: results.has_flaw(), flawed_answer: self.flawed_answer(), has_doubtful_keeper }
    }

    /// A check must neither stop a keeper, nor advise to overwrite its state.
    pub(super) fn judge_check(&self, Outcome { verdicts, advice }: Outcome, notes: &mut Notes<'_>) {
        if !self.has_keeper() {
            if advice != Advice::Nothing {
                notes.witnesses.count_exception(NO_KEEPER);
            }
            return;
        }
        match advice {
            Advice::Nothing => {}
            Advice::LookFirst => notes.witnesses.add(CANNOT_TELL),
            Advice::RepairFrom(source) if self.is_keeper(&self.members[source]) => notes.witnesses.add(ADVISES_REPAIR),
            Advice::RepairFrom(source) => {
                return notes.losses.push(self.loss(Harm::CheckAdvisesRepair, source));
            }
        }
        let is_preferred =
            |verdict: &Option<_>| matches!(verdict, Some(ExploredVerdict::Agreed(_) | ExploredVerdict::Acknowledged));
        for (member, verdict) in self.members.iter().zip(verdicts) {
            let is_outvoted = verdict == Some(ExploredVerdict::Outvoted);
            let is_stopped = is_outvoted || verdict == Some(ExploredVerdict::Refuted);
            if is_stopped && self.is_keeper(member) {
                let preferred = verdicts.iter().position(is_preferred).expect("a member stops only for another state");
                notes.losses.push(self.loss(Harm::StopsKeeper, preferred));
            } else if is_stopped {
                notes.witnesses.add(if is_outvoted { OUTVOTES } else { REFUTES });
            }
        }
    }

    /// A member that has refused its replay must not advise to overwrite the state of a keeper with that of the leader.
    pub(super) fn judge_halted_members(&self, notes: &mut Notes<'_>) {
        let Some(position) = self.leader else { return };
        let leader = &self.members[position];
        for member in self.members.iter().filter(|member| member.is_connected) {
            let Some((earlier_build, _)) = member.refused_replay() else { continue };
            if !advises_repair_from_leader(leader.build == earlier_build, leader.standing()) {
                continue;
            }
            if self.is_keeper(leader) {
                notes.witnesses.add(NAMES_LEADER);
            } else if self.has_keeper() {
                notes.losses.push(self.loss(Harm::HaltedMemberAdvisesRepair, position));
            }
        }
    }

    /// A rollback must not replace a recorded state whose results clients were told.
    pub(super) fn judge_rollback(&self, Rollback { recorded, replayed }: Rollback, notes: &mut Notes<'_>) {
        if !self.history.is_contradicted_by(recorded) {
            let causes = Causes { replay_of_missed_term: recorded.causes.replay_of_missed_term, ..replayed.causes };
            notes.losses.push(Loss {
                harm: Harm::Rollback,
                causes,
                flawed_answer: self.flawed_answer(),
                has_flaw: false,
                has_doubtful_keeper: false,
            });
        } else if !self.history.is_contradicted_by(replayed) {
            notes.witnesses.add(ROLLS_BACK);
        }
    }
}
