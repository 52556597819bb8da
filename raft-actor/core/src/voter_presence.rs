//! Decides whether a group can do without some of its voters: after a change of the members, or while one is stopped.
//! These are pure functions.
//!
//! **The rule: the voters that are present must be a majority of every set of voters that has to decide afterwards.**
//!
//! A configuration counts as soon as it is appended (§6). Once a joint configuration is in the log, nothing commits and
//! no leader is elected without a majority of the new voters, so not even a change back. No data is at risk, but the
//! group stands still until an absent voter returns, or for good.
//!
//! # Who is present
//!
//! What a leader has heard before a question says nothing: the voter may have died a moment ago, the group may be
//! quiescent, or the leader may be new. So each decision begins a [`PresenceCheck`]. A member is present if
//!
//! - it has answered a message that was sent after the check began, so it was alive after the question was asked,
//! - its log is not damaged, because a damaged member acknowledges nothing (`log_repair`),
//! - its disk is not full, because a full member stores no commands (`disk_space`), and
//! - it holds all entries that were committed when the check began, because commits would wait until it does.
//!
//! A voter may still fail right after its answer. No rule can prevent that, and the group then does what it would do if
//! the voter had failed right after the change.
//!
//! # Who asks
//!
//! | | the present voters must be a majority | a future voter counts |
//! |---|---|---|
//! | an operator's change | of the old voters and of the new ones | yes |
//! | an automatic change (`autopilot`) | of the old voters and of the new ones | no, unless there is only one voter |
//! | stopping a voter | without that voter | no |
//!
//! A change is checked when it is requested. If it then waits for future voters to catch up, it is checked again before
//! its configuration becomes joint. So a future voter that has not caught up may count the first time.
//!
//! If too many voters are full or behind, the group commits no commands, and an operator's change may be the way out.
//! Such voters still vote and store configurations. So while the present voters are no majority even before the change,
//! an operator's change may count them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Configuration, LogIndex, NodeId, Round, Term, Time};

/// The source of a membership change. It decides which voters the change may rely on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum ChangeOrigin {
    /// An operator or the application has requested the change.
    #[default]
    Operator,
    /// An operator wants the change even if it leaves the group without a majority.
    Forced,
    /// The leader makes the change by itself; see [`Autopilot`](crate::Autopilot).
    Automatic,
}

impl ChangeOrigin {
    /// Returns whether a request for these voters has to wait for a [`PresenceCheck`]. It need not if it changes no
    /// majority, if that change has had its check, or if the leader refuses it in any case.
    pub fn needs_check(self, latest: &Configuration, voters: &BTreeSet<NodeId>) -> bool {
        let is_refused = voters.is_empty() || latest.is_joint();
        self != Self::Forced && !is_refused && *voters != latest.voters && voters != latest.next_voters()
    }
}

/// The reason why a voter does not count as present.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[serde(rename = "Absence")]
pub enum AbsenceReason {
    /// It has not answered the leader.
    Silent,
    /// It has lost entries, and is being repaired.
    Damaged,
    /// Its disk is full.
    Full,
    /// It lacks committed entries.
    Behind,
    /// It has no vote yet.
    New,
    /// It is the member that is to be stopped, or its stop has begun.
    Stopped,
    /// Its state machine cannot apply the log, and neither can that of another voter that would be left.
    CannotApply,
}

/// A set of voters of which too few are present for a majority.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[serde(rename = "Shortfall")]
pub struct QuorumShortfall {
    /// The voters of which a majority is needed.
    pub voters: BTreeSet<NodeId>,
    /// Those of them that do not count, with the reasons.
    pub absent: BTreeMap<NodeId, AbsenceReason>,
}

impl fmt::Display for QuorumShortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let voters: Vec<String> = self.voters.iter().map(ToString::to_string).collect();
        let left = voters.len().saturating_sub(self.absent.len());
        let needed = majority(voters.len());
        write!(f, "{left} of the voters {} would be left, and a majority is {needed}", voters.join(", "))?;
        let stopped = self.absent.values().filter(|absence| **absence == AbsenceReason::Stopped).count();
        self.absent.iter().try_for_each(|(id, absence)| match absence {
            AbsenceReason::Silent => write!(f, "; node {id} does not answer"),
            AbsenceReason::Damaged => write!(f, "; node {id} is being repaired"),
            AbsenceReason::Full => write!(f, "; the disk of node {id} is full"),
            AbsenceReason::Behind => write!(f, "; node {id} has not caught up"),
            AbsenceReason::New => write!(f, "; node {id} has no vote yet"),
            AbsenceReason::Stopped if stopped > 1 => write!(f, "; node {id} would be down"),
            AbsenceReason::Stopped => Ok(()),
            AbsenceReason::CannotApply => write!(f, "; node {id} cannot apply the log, so it cannot lead"),
        })
    }
}

/// The moment at which a leader began to find out which members are present; see
/// [`Raft::begin_presence_check`](crate::Raft::begin_presence_check).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct PresenceCheck {
    pub(crate) term: Term,
    /// The number of the last message that was sent before the check. Only answers to later ones count.
    pub(crate) after: Round,
    /// The commit index when the check began.
    pub(crate) committed: LogIndex,
    pub(crate) until: Time,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(PresenceCheck { relative: [until], exact: [term, after, committed] });

impl PresenceCheck {
    /// Returns when the members have had a minimum election timeout to answer.
    pub fn deadline(&self) -> Time {
        self.until
    }
}

/// What a [`PresenceCheck`] has found so far.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct PresenceFindings {
    /// The members that are not present.
    pub(crate) absent: BTreeMap<NodeId, AbsenceReason>,
    /// The learners that would get a vote without a second check, if they answer.
    pub(crate) caught_up: BTreeSet<NodeId>,
    /// Whether the deadline of the check has passed.
    pub(crate) is_over: bool,
}

impl PresenceFindings {
    /// Returns these findings with further members absent, which still answer although their stops have begun.
    #[must_use]
    pub fn without(&self, stopping: impl IntoIterator<Item = NodeId>) -> Self {
        let mut findings = self.clone();
        for id in stopping {
            findings.absent.entry(id).or_insert(AbsenceReason::Stopped);
        }
        findings
    }

    /// Returns whether the voters of `current` may change to `voters`, or `None` while that depends on answers that may
    /// still arrive.
    pub fn allows_change(
        &self,
        current: &Configuration,
        voters: &BTreeSet<NodeId>,
        origin: ChangeOrigin,
    ) -> Option<Result<(), QuorumShortfall>> {
        if *voters == current.voters {
            return Some(Ok(()));
        }
        let may_answer = |id: &NodeId| !self.is_over && self.absence(*id) == Some(AbsenceReason::Silent);
        if voters.difference(&current.voters).any(|id| self.caught_up.contains(id) && may_answer(id)) {
            return None;
        }
        let absence = |id: NodeId| match origin {
            ChangeOrigin::Forced => None,
            _ if current.is_voter(id) => self.absence(id),
            ChangeOrigin::Automatic if current.voters.len() > 1 => Some(AbsenceReason::New),
            ChangeOrigin::Automatic | ChangeOrigin::Operator if self.caught_up.contains(&id) => self.absence(id),
            ChangeOrigin::Automatic | ChangeOrigin::Operator => None,
        };
        let before = has_majority(&current.voters, absence);
        if before.is_err() && origin == ChangeOrigin::Operator && self.is_complete() {
            let cannot_vote = |id| absence(id).filter(|absence| absence.prevents_changes());
            return Some(has_majority(voters, cannot_vote).and(has_majority(&current.voters, cannot_vote)));
        }
        self.outcome_if_final(has_majority(voters, absence).and(before))
    }

    /// Returns whether the group keeps a majority while `stopped` does not run, or `None` while that depends on answers
    /// that may still arrive. `in_force` are the committed configuration and the later ones, which may be rolled back.
    pub fn allows_stop<'a>(
        &self,
        in_force: impl IntoIterator<Item = &'a Configuration>,
        stopped: NodeId,
    ) -> Option<Result<(), QuorumShortfall>> {
        let keeps_majority = |voters: &BTreeSet<NodeId>| match voters.contains(&stopped) {
            true => {
                has_majority(voters, |id| if id == stopped { Some(AbsenceReason::Stopped) } else { self.absence(id) })
            }
            // These voters do not need the member. Their answers show that this leader still knows the members.
            false => has_majority(voters, |id| self.absence(id).filter(|absence| *absence == AbsenceReason::Silent)),
        };
        self.outcome_if_final(in_force.into_iter().flat_map(Configuration::voter_sets).try_for_each(keeps_majority))
    }

    /// Returns whether one of `voters` could lead while `stopped` does not run, or `None` while that depends on answers
    /// that may still arrive. `can_apply` says whether a member applies the log, if it has answered that.
    ///
    /// A voter that cannot apply the log counts for a majority, but does not lead (`leader_eligibility`).
    pub fn leaves_a_leader(
        &self,
        voters: &BTreeSet<NodeId>,
        stopped: NodeId,
        can_apply: impl Fn(NodeId) -> Option<bool>,
    ) -> Option<Result<(), QuorumShortfall>> {
        let absence = |id: NodeId| match can_apply(id) {
            _ if id == stopped => Some(AbsenceReason::Stopped),
            Some(true) => self.absence(id),
            Some(false) => Some(AbsenceReason::CannotApply),
            None => Some(AbsenceReason::Silent),
        };
        let is_needless = !voters.contains(&stopped) || can_apply(stopped) == Some(false);
        if is_needless || voters.iter().any(|id| absence(*id).is_none()) {
            return Some(Ok(()));
        }
        let is_final = self.is_over || (self.is_complete() && voters.iter().all(|id| can_apply(*id).is_some()));
        is_final.then(|| has_majority(voters, absence))
    }

    /// Returns whether a member has had all the time to answer, and has not.
    pub(crate) fn is_silent(&self, id: NodeId) -> bool {
        self.is_over && self.absence(id) == Some(AbsenceReason::Silent)
    }

    pub(crate) fn absence(&self, id: NodeId) -> Option<AbsenceReason> {
        self.absent.get(&id).copied()
    }

    /// Returns whether waiting longer would change nothing.
    fn is_complete(&self) -> bool {
        self.is_over || self.absent.values().all(|absence| *absence == AbsenceReason::Full)
    }

    fn outcome_if_final(&self, outcome: Result<(), QuorumShortfall>) -> Option<Result<(), QuorumShortfall>> {
        (outcome.is_ok() || self.is_complete()).then_some(outcome)
    }
}

impl AbsenceReason {
    /// Returns whether such a voter cannot even help to commit a configuration.
    fn prevents_changes(self) -> bool {
        !matches!(self, Self::Full | Self::Behind)
    }
}

/// The rule itself: the voters that are not absent must be a majority.
fn has_majority(
    voters: &BTreeSet<NodeId>,
    absence: impl Fn(NodeId) -> Option<AbsenceReason>,
) -> Result<(), QuorumShortfall> {
    let mut absent = BTreeMap::new();
    absent.extend(voters.iter().filter_map(|id| Some((*id, absence(*id)?))));
    let is_majority = voters.len() - absent.len() >= majority(voters.len());
    if is_majority { Ok(()) } else { Err(QuorumShortfall { voters: voters.clone(), absent }) }
}

/// Returns the size of the smallest majority of this many voters.
fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests;
