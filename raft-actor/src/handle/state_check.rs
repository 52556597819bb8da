//! Compares the states of all members at one index.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{Configuration, LogIndex, NodeId};
use serde::Serialize;

use self::right_state::{SharedState, has_never_voted, only_acknowledged, states_of};
use super::{DirectRequest, RaftAdmin, ReadError};
use crate::envelope::{MemberDigest, Standing, Trust};
use crate::state_machine::guard::Verdict;

mod advice;
#[cfg(feature = "explore")]
pub mod explored;
mod right_state;

/// The result of comparing the states of all members. It serializes to the JSON of `POST /raft/check`. The JSON leaves out
/// `acknowledged`, `first_difference` and `advice` if they are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "operator-client", derive(serde::Deserialize))]
#[non_exhaustive]
pub struct StateCheck {
    /// The entry of the log at which the members took their digests.
    pub index: LogIndex,
    /// The digest of each member that gave one, as hexadecimal digits.
    pub digests: BTreeMap<NodeId, String>,
    /// Whether all members were compared, and none has diverged.
    pub agree: bool,
    /// The members that differ from the [`acknowledged`](Self::acknowledged) ones, or else from the majority of those with the same
    /// build. Without such a majority, all of them.
    pub diverged: BTreeSet<NodeId>,
    /// The members that could not be compared, each with the reason.
    pub not_compared: BTreeMap<NodeId, NotCompared>,
    /// The members with the state that more than half of all voters have. Empty if no state has so many.
    #[serde(default)]
    pub majority: BTreeSet<NodeId>,
    /// The members with the only state that has answered writes, if that is not the majority's. The others have applied these
    /// writes with another build.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub acknowledged: BTreeSet<NodeId>,
    /// Where this node's state began to differ from that of another member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_difference: Option<FirstDifference>,
    /// What has happened and what to do, if members have diverged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

/// The entries between which two states began to differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "operator-client", derive(serde::Deserialize))]
#[non_exhaustive]
pub struct FirstDifference {
    /// The last entry after which the states are known to have been equal.
    pub after: LogIndex,
    /// The first entry after which they are known to differ.
    pub index: LogIndex,
    /// The command at `index`, if it is known to be the cause. Only a [`LocalCluster`](crate::LocalCluster) and the command `dev` know that.
    pub command: Option<String>,
}

/// Why a check could not compare a member. The JSON has these names in snake case, such as `no_answer`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "operator-client", derive(serde::Deserialize))]
#[non_exhaustive]
pub enum NotCompared {
    /// It does not answer, or has not finished in time.
    NoAnswer,
    /// It has no digest at this index: it is a standby, its build gives no digest, its data cannot be read, or it has restarted
    /// or loaded a snapshot meanwhile.
    NoDigest,
    /// The members from which it differs run another executable.
    OtherBuild,
    /// A newer node has answered with a reason that this build does not know.
    #[serde(other)]
    Unknown,
}

/// Why the members were not compared. States that differ are no error, so also read `diverged` and `not_compared` of the
/// [`StateCheck`].
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum StateCheckError {
    /// The state machine gives no [digest](crate::StateMachine::digest), and serde does not save its state. Implement that
    /// method.
    #[error("this state machine gives no digest; see docs/guide/STATE_MACHINES.md#finding-members-that-diverge")]
    #[non_exhaustive]
    NoDigest {},
    /// This node has not computed its digest in time. Allow more time for a large state, and check that the cluster accepts
    /// writes.
    #[error(
        "the check has not ended in time; a large state needs a longer timeout, and the cluster has to take writes"
    )]
    #[non_exhaustive]
    TimedOut {},
    /// This node is a [standby](super::BuildStatus::is_standby), so it never reaches the entry of a check. Ask the leader.
    #[error("this node is a standby, so it has no state to compare; ask the leader")]
    #[non_exhaustive]
    Standby {},
    /// The node cannot serve a linearizable read, for example because there is no leader.
    #[error(transparent)]
    Unavailable(#[from] ReadError),
}

impl StateCheck {
    /// Judges the digests. Only members with the same build can diverge, so an upgrade that adds a field is no false alarm.
    pub(crate) fn of(index: LogIndex, members: &BTreeMap<NodeId, MemberDigest>, configuration: &Configuration) -> Self {
        let count = |wanted: &dyn Fn(u64, u64) -> bool| {
            members
                .values()
                .filter(|digest| matches!(digest, MemberDigest::Ready { build, hash, .. } if wanted(*build, *hash)))
                .count()
        };
        let with_hash = |wanted: u64| {
            let has_it =
                move |digest: &MemberDigest| matches!(digest, MemberDigest::Ready { hash, .. } if *hash == wanted);
            BTreeSet::from_iter(members.iter().filter(|(_, digest)| has_it(digest)).map(|(id, _)| *id))
        };
        let states = members.values().filter_map(|digest| digest.ready()).map(|(_, hash)| with_hash(hash));
        let majority = states.into_iter().find(|ids| is_majority(configuration, ids)).unwrap_or_default();
        let builds_of_majority =
            Vec::from_iter(majority.iter().filter_map(|id| members[id].ready()).map(|(build, _)| build));
        let mut check = Self { index, majority, ..Self::default() };
        for (&id, &digest) in members {
            let MemberDigest::Ready { build, hash, .. } = digest else {
                let reason =
                    if digest == MemberDigest::Pending { NotCompared::NoAnswer } else { NotCompared::NoDigest };
                check.not_compared.insert(id, reason);
                continue;
            };
            check.digests.insert(id, format!("{hash:016x}"));
            let of_build = count(&|its_build, _| its_build == build);
            let is_minority = 2 * count(&|its_build, its_hash| (its_build, its_hash) == (build, hash)) <= of_build;
            if !check.majority.contains(&id) && (is_minority || builds_of_majority.contains(&build)) {
                check.diverged.insert(id);
            } else if members.len() > 1 && count(&|_, its_hash| its_hash == hash) == 1 {
                check.not_compared.insert(id, NotCompared::OtherBuild);
            }
        }
        let has_several_states = BTreeSet::from_iter(check.digests.values()).len() > 1;
        if check.diverged.is_empty() && check.not_compared.is_empty() && has_several_states {
            // The members of each build agree only among themselves.
            let apart = members.keys().filter(|id| !check.majority.contains(id));
            check.not_compared.extend(apart.map(|id| (*id, NotCompared::OtherBuild)));
        }
        let states = states_of(members);
        if let Some(right) = only_acknowledged(&states)
            && right.members != check.majority
        {
            check.follow_acknowledged(right, members);
        }
        Self { agree: check.diverged.is_empty() && check.not_compared.is_empty(), ..check }
    }

    /// Judges the members by this state, and not by that of the majority.
    fn follow_acknowledged(&mut self, right: &SharedState, digests: &BTreeMap<NodeId, MemberDigest>) {
        self.acknowledged.clone_from(&right.members);
        for (&id, digest) in digests {
            let Some((build, _)) = digest.ready() else { continue };
            self.diverged.remove(&id);
            self.not_compared.remove(&id);
            if right.members.contains(&id) {
                continue;
            }
            if right.builds.contains(&build) {
                self.diverged.insert(id);
            } else {
                self.not_compared.insert(id, NotCompared::OtherBuild);
            }
        }
    }

    /// Adds where the states began to differ, and the advice.
    pub(crate) fn explained(
        self,
        first_difference: Option<FirstDifference>,
        digests: &BTreeMap<NodeId, MemberDigest>,
    ) -> Self {
        if self.diverged.is_empty() {
            return self;
        }
        let nodes = Vec::from_iter(self.diverged.iter().map(|id| id.get()));
        let place = match &first_difference {
            Some(FirstDifference { index, command: Some(command), .. }) => {
                format!(" The first command that they apply differently is entry {index}: {command}.")
            }
            Some(FirstDifference { after, index, .. }) => {
                format!(" The difference arose in entries {} to {index}.", after.next())
            }
            None => String::new(),
        };
        let advice = advice::for_divergence(&self, &states_of(digests));
        let advice = format!("the state has diverged on the nodes {nodes:?}.{place} {advice}");
        Self { first_difference, advice: Some(advice), ..self }
    }

    /// Returns what this check says of a member that has given a digest, or `None` while further answers could change that.
    pub(crate) fn verdict_on(
        self,
        member: NodeId,
        digests: &BTreeMap<NodeId, MemberDigest>,
        configuration: &Configuration,
        has_ended: bool,
    ) -> Option<Verdict> {
        let states = states_of(digests);
        let own = states.iter().find(|state| state.members.contains(&member))?.standing;
        let is_in_majority = self.majority.contains(&member);
        let is_outvoted = self.outvotes(member, digests, configuration);
        let is_majority_settled = self.state_of_majority(&states).is_some_and(SharedState::is_settled);
        let has_diverged = self.diverged.contains(&member);
        if !is_majority_settled && !has_ended {
            // A member that has yet to answer may have the only state that clients have seen.
            None
        } else if self.acknowledged.contains(&member) {
            Some(Verdict::Acknowledged)
        } else if !self.acknowledged.is_empty() {
            let finding = "this node serves nothing, because clients have seen another state";
            if has_diverged { Some(Verdict::Refuted(self.stored_reason(finding, digests))) } else { None }
        } else if self.agree {
            // No member has a state that could be better.
            Some(if own.is_confirmed() { Verdict::Agreed(Standing::default()) } else { Verdict::Unanimous })
        } else if is_in_majority {
            Some(self.verdict_on_majority(own, digests, configuration))
        } else if is_outvoted {
            let finding = "this node serves nothing, because most voters have another state";
            Some(Verdict::Outvoted(self.stored_reason(finding, digests)))
        } else if !has_ended {
            None
        } else if has_diverged {
            Some(Verdict::Disputed)
        } else {
            let has_other_builds =
                self.diverged.is_empty() && states.iter().any(|state| !state.members.contains(&member));
            let is_acknowledged = has_other_builds && own.is_confirmed() && own.has_answered;
            if is_acknowledged { Some(Verdict::Acknowledged) } else { None }
        }
    }

    /// Returns the verdict on the members of the majority, if some other member differs or was not compared. `shared`: their standing.
    fn verdict_on_majority(
        &self,
        shared: Standing,
        digests: &BTreeMap<NodeId, MemberDigest>,
        configuration: &Configuration,
    ) -> Verdict {
        let is_silent_learner =
            |id: &NodeId| digests[id] == MemberDigest::Pending && has_never_voted(configuration, *id);
        let lacks_only_learners = digests.keys().all(|id| self.majority.contains(id) || is_silent_learner(id));
        let has_computed = |id: &NodeId| match digests[id] {
            MemberDigest::Ready { standing, .. } => standing.trust != Trust::Copied,
            MemberDigest::Pending | MemberDigest::Missing => false,
        };
        let needs_copies = !is_majority(configuration, &self.majority.iter().copied().filter(has_computed).collect());
        let lacks_voter = self.not_compared.keys().any(|id| configuration.is_voter(*id));
        if shared.trust == Trust::Unconfirmed && lacks_only_learners {
            // Each member that may have answered a write has this state. A refuted state does not count, because a learner may have
            // refuted it.
            Verdict::Unanimous
        } else if shared.is_confirmed() && needs_copies && lacks_voter {
            // A copy repeats the mistake of its source, and the missing voter may differ from both. So the two keep their standings.
            Verdict::Agreed(Standing { trust: Trust::Disputed, ..shared })
        } else {
            Verdict::Agreed(shared)
        }
    }

    /// Returns the text that a member stores, where no purge would find a command.
    fn stored_reason(self, finding: &str, digests: &BTreeMap<NodeId, MemberDigest>) -> String {
        let place = self.first_difference.clone().map(|first| FirstDifference { command: None, ..first });
        format!("{finding}: {}", self.explained(place, digests).advice.unwrap_or_default())
    }

    /// Returns the members from which a repair needs no force.
    pub(super) fn preferred(&self) -> &BTreeSet<NodeId> {
        if self.acknowledged.is_empty() { &self.majority } else { &self.acknowledged }
    }

    fn state_of_majority<'a>(&self, states: &'a [SharedState]) -> Option<&'a SharedState> {
        states.iter().find(|state| state.members == self.majority)
    }

    /// Returns whether more than half of all voters have one confirmed state that differs from this member's, all with its build.
    fn outvotes(
        &self,
        member: NodeId,
        digests: &BTreeMap<NodeId, MemberDigest>,
        configuration: &Configuration,
    ) -> bool {
        let build_of = |id: &NodeId| digests.get(id).and_then(|digest| digest.ready()).map(|(build, _)| build);
        let alike = self.majority.iter().filter(|id| build_of(id) == build_of(&member)).copied().collect();
        let states = states_of(digests);
        let is_confirmed = self.state_of_majority(&states).is_some_and(SharedState::may_outvote);
        !self.majority.contains(&member) && is_majority(configuration, &alike) && is_confirmed
    }
}

/// Returns whether these members are more than half of all voters, in both sets of a joint configuration.
fn is_majority(configuration: &Configuration, members: &BTreeSet<NodeId>) -> bool {
    configuration.voter_sets().all(|voters| 2 * voters.intersection(members).count() > voters.len())
}

impl RaftAdmin {
    /// Compares the [digests](crate::StateMachine::digest) of all members at one new entry of the log, while writes go on.
    /// Any member accepts the request, and all of them show the result in [`Status::diverged`](super::Status::diverged).
    ///
    /// # Errors
    /// See [`StateCheckError`]. Members that differ or do not answer are no error.
    pub fn check_state(&self) -> impl Future<Output = Result<StateCheck, StateCheckError>> + Send + use<> {
        let admin = self.clone();
        async move {
            if admin.status().is_standby() {
                return Err(StateCheckError::Standby {});
            }
            // A member that has diverged answers no read, but still takes part.
            if admin.status().divergence().is_none() {
                admin.read_barrier().await?;
            }
            let outcome = admin.node.ask(|answer| DirectRequest::CheckState { timeout: admin.timeout, answer }).await;
            outcome.map_err(|reason| ReadError::NodeStopped { reason })?
        }
    }
}

#[cfg(test)]
mod tests {
    use raft_actor_core::{DirectoryId, TargetMembership};

    use super::*;

    /// Judges a group with this many voters. Further members are learners.
    fn check(voters: u64, builds_and_hashes: &[(u64, u64)]) -> (StateCheck, Vec<u64>) {
        let digests = builds_and_hashes.iter().map(|&(build, hash)| MemberDigest::Ready {
            build,
            hash,
            standing: Standing::default(),
            any_order: None,
        });
        let digests: BTreeMap<_, _> = (1..).map(NodeId::new).zip(digests).collect();
        let configuration = Configuration::of_voters((1..=voters).map(|id| (NodeId::new(id), "")));
        let check = StateCheck::of(LogIndex::new(1), &digests, &configuration).explained(None, &digests);
        let outvoted =
            digests.keys().filter(|id| check.outvotes(**id, &digests, &configuration)).map(|id| id.get()).collect();
        (check, outvoted)
    }

    /// Returns the members that have diverged, and those that were not compared.
    fn judge(builds_and_hashes: &[(u64, u64)]) -> (Vec<u64>, Vec<u64>) {
        let (check, _) = check(builds_and_hashes.len() as u64, builds_and_hashes);
        (check.diverged.iter().map(|id| id.get()).collect(), check.not_compared.keys().map(|id| id.get()).collect())
    }

    #[test]
    fn only_most_of_all_voters_with_its_build_outvote_a_member() {
        assert_eq!(check(3, &[(1, 7), (1, 8), (1, 7)]).1, [2]);
        assert_eq!(check(5, &[(1, 7), (1, 8), (1, 7)]).1, [0; 0], "two voters are silent");
        assert_eq!(check(4, &[(1, 7), (1, 8), (1, 7), (1, 8)]).1, [0; 0]);
        assert_eq!(check(3, &[(1, 7), (1, 8), (2, 7)]).1, [0; 0], "another build has given one of the two digests");
        assert_eq!(check(3, &[(1, 7), (2, 8), (1, 7)]).1, [0; 0]);
    }

    #[test]
    fn advice_keeps_the_state_of_the_voters_against_more_learners() {
        let (check, outvoted) = check(3, &[(1, 8), (1, 7), (1, 7), (1, 8), (1, 8)]);
        assert_eq!(
            (Vec::from_iter(check.diverged.iter().map(|id| id.get())), outvoted),
            (vec![1, 4, 5], vec![1, 4, 5])
        );
        assert!(check.advice.unwrap().contains("raftctl repair --from 2"));
    }

    #[test]
    fn members_outside_the_majority_have_diverged() {
        assert_eq!(judge(&[(1, 7)]), (vec![], vec![]));
        assert_eq!(judge(&[(1, 7), (1, 8), (1, 7)]), (vec![2], vec![]));
        assert_eq!(judge(&[(1, 7), (1, 8), (1, 9)]), (vec![1, 2, 3], vec![]));
        assert_eq!(judge(&[(1, 7), (1, 7), (1, 8), (1, 8)]), (vec![1, 2, 3, 4], vec![]));
    }

    #[test]
    fn another_build_is_no_alarm() {
        assert_eq!(judge(&[(2, 8), (2, 8), (1, 7), (1, 7), (1, 7)]), (vec![], vec![1, 2]));
        assert_eq!(judge(&[(1, 7), (2, 8), (1, 7)]), (vec![], vec![2]));
        assert_eq!(judge(&[(1, 7), (2, 7), (3, 7)]), (vec![], vec![]));
        assert_eq!(judge(&[(1, 7), (2, 8), (2, 9)]), (vec![2, 3], vec![1]));
    }

    const CONFIRMED: Standing = Standing::of(Trust::Confirmed);
    const SECONDHAND: Standing = Standing::of(Trust::Secondhand);
    const UNCONFIRMED: Standing = Standing::of(Trust::Unconfirmed);

    const fn answered(standing: Standing) -> Standing {
        Standing { has_answered: true, ..standing }
    }

    /// Judges three voters with one build, of which the first has a state of its own. Returns the advice, and the members that stop.
    fn judge_apart(first: Standing, others: Standing) -> (String, Vec<u64>) {
        judge_three(first, others, others)
    }

    fn judge_three(first: Standing, second: Standing, third: Standing) -> (String, Vec<u64>) {
        let digests = [(7, first), (8, second), (8, third)].map(|(hash, standing)| MemberDigest::Ready {
            build: 1,
            hash,
            standing,
            any_order: None,
        });
        let digests: BTreeMap<_, _> = (1..).map(NodeId::new).zip(digests).collect();
        let configuration = Configuration::of_voters((1..=3).map(|id| (NodeId::new(id), "")));
        let check = StateCheck::of(LogIndex::new(1), &digests, &configuration).explained(None, &digests);
        let stops = |id: &u64| {
            let verdict = check.clone().verdict_on(NodeId::new(*id), &digests, &configuration, true);
            matches!(verdict, Some(Verdict::Outvoted(_) | Verdict::Refuted(_)))
        };
        let stopped = (1..=3).filter(stops).collect();
        (check.advice.unwrap(), stopped)
    }

    #[test]
    fn member_that_has_answered_the_writes_wins_against_a_majority_with_another_rule() {
        // A check that has agreed has ended the member's record of its answers.
        for first in [answered(CONFIRMED), CONFIRMED] {
            let (advice, stopped) = judge_apart(first, UNCONFIRMED);
            assert_eq!(stopped, [2, 3]);
            assert!(advice.contains("raftctl repair --from 1;"), "{advice}");
        }
    }

    #[test]
    fn unconfirmed_majority_stops_no_member() {
        for first in [SECONDHAND, UNCONFIRMED, answered(UNCONFIRMED)] {
            let (advice, stopped) = judge_apart(first, UNCONFIRMED);
            assert_eq!(stopped, [0; 0]);
            assert!(advice.contains("cannot know"), "{advice}");
        }
    }

    #[test]
    fn disputed_state_does_not_win_by_its_copies() {
        let (advice, stopped) = judge_three(CONFIRMED, Standing::of(Trust::Disputed), Standing::of(Trust::Copied));
        assert_eq!(stopped, [0; 0]);
        assert!(advice.contains("cannot know") && advice.contains("Probably apply is not deterministic"), "{advice}");
    }

    #[test]
    fn copy_does_not_decide_between_its_source_and_another_member() {
        for (first, source) in [(CONFIRMED, CONFIRMED), (Standing::of(Trust::Disputed), answered(CONFIRMED))] {
            let (advice, stopped) = judge_three(first, source, Standing::of(Trust::Copied));
            assert_eq!(stopped, [0; 0]);
            assert!(advice.contains("cannot know"), "{advice}");
        }
        assert_eq!(judge_three(CONFIRMED, CONFIRMED, CONFIRMED).1, [1]);
        assert_eq!(judge_three(UNCONFIRMED, CONFIRMED, Standing::of(Trust::Copied)).1, [1]);
    }

    /// All members have replayed a write by a new rule, and two were replaced. The third has been rolled back, so it alone is right.
    #[test]
    fn secondhand_member_and_a_copy_do_not_win_against_an_unconfirmed_member() {
        let copied = Standing::of(Trust::Copied);
        let (advice, stopped) = judge_three(UNCONFIRMED, SECONDHAND, copied);
        assert_eq!(stopped, [0; 0]);
        assert!(advice.contains("cannot know"), "{advice}");

        // Nor do the two confirm each other while their builds differ, which would let them win a later check.
        let members = [(1, 7, UNCONFIRMED), (2, 8, SECONDHAND), (1, 8, copied)];
        let digests =
            members.map(|(build, hash, standing)| MemberDigest::Ready { build, hash, standing, any_order: None });
        let digests: BTreeMap<_, _> = (1..).map(NodeId::new).zip(digests).collect();
        let configuration = Configuration::of_voters((1..=3).map(|id| (NodeId::new(id), "")));
        let check = StateCheck::of(LogIndex::new(1), &digests, &configuration);
        let verdict = check.verdict_on(NodeId::new(2), &digests, &configuration, true);
        assert_eq!(verdict, Some(Verdict::Agreed(Standing::of(Trust::Disputed))));
    }

    /// Returns the verdict on three voters with one state of this standing. Node 4 is a learner, and has given this digest.
    fn verdict_beside_learner(
        standing: Standing,
        learner: MemberDigest,
        change: fn(&mut Configuration),
    ) -> Option<Verdict> {
        let mut configuration = Configuration::of_voters((1..=3).map(|id| (NodeId::new(id), "")));
        configuration.directories.extend((1..=3).map(|id| (NodeId::new(id), DirectoryId(7))));
        configuration.learners.insert(LEARNER);
        change(&mut configuration);
        let voter = MemberDigest::Ready { build: 1, hash: 7, standing, any_order: None };
        let digests = (1..).map(NodeId::new).zip([voter, voter, voter, learner]).collect();
        let check = StateCheck::of(LogIndex::new(1), &digests, &configuration);
        check.verdict_on(NodeId::new(1), &digests, &configuration, true)
    }

    const LEARNER: NodeId = NodeId::new(4);

    #[test]
    fn voters_confirm_their_state_without_a_learner_that_has_never_voted() {
        assert_eq!(verdict_beside_learner(UNCONFIRMED, MemberDigest::Pending, |_| {}), Some(Verdict::Unanimous));
    }

    #[test]
    fn voters_wait_for_a_learner_that_may_have_voted() {
        let was_demoted: fn(&mut Configuration) = |its| its.directories.extend([(LEARNER, DirectoryId(7))]);
        let records_no_disks: fn(&mut Configuration) = |its| its.directories.clear();
        let awaits_promotion: fn(&mut Configuration) =
            |its| its.wish = Some(TargetMembership { voters: its.members(), learners: BTreeSet::new() });
        for change in [was_demoted, records_no_disks, awaits_promotion] {
            assert_eq!(
                verdict_beside_learner(UNCONFIRMED, MemberDigest::Pending, change),
                Some(Verdict::Agreed(UNCONFIRMED))
            );
        }
    }

    #[test]
    fn voters_wait_for_a_learner_that_has_halted_or_refuted_them() {
        let refuted = Standing::of(Trust::Refuted);
        assert_eq!(verdict_beside_learner(refuted, MemberDigest::Pending, |_| {}), Some(Verdict::Agreed(refuted)));
        assert_eq!(
            verdict_beside_learner(UNCONFIRMED, MemberDigest::Missing, |_| {}),
            Some(Verdict::Agreed(UNCONFIRMED))
        );
    }

    #[test]
    fn copy_without_its_source_refutes_no_member() {
        let refuted = Standing::of(Trust::Refuted);
        assert_eq!(judge_apart(SECONDHAND, refuted).1, [2, 3]);
        let (advice, stopped) = judge_apart(Standing::of(Trust::Copied), refuted);
        assert_eq!(stopped, [0; 0]);
        assert!(advice.contains("cannot know"), "{advice}");
    }

    #[test]
    fn answers_do_not_confirm_a_majority() {
        for first in [CONFIRMED, answered(CONFIRMED), SECONDHAND, UNCONFIRMED, answered(UNCONFIRMED)] {
            let (advice, stopped) = judge_apart(first, answered(UNCONFIRMED));
            assert_eq!(stopped, [0; 0]);
            assert!(advice.contains("cannot know"), "{advice}");
        }
    }

    #[test]
    fn advice_leaves_the_choice_to_the_operator_if_the_outvoted_member_has_answered() {
        let (advice, stopped) = judge_apart(answered(CONFIRMED), CONFIRMED);
        assert_eq!(stopped, [1]);
        assert!(advice.contains("cannot know") && advice.contains("#which-state-is-right"), "{advice}");
    }
}
