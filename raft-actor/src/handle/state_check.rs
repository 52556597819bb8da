//! Compares the states of all members at one index.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{Configuration, LogIndex, NodeId};
use serde::Serialize;

use super::{DirectRequest, RaftAdmin, ReadError};
use crate::envelope::{MemberDigest, ReadyDigest, VerdictStatus};
use crate::verdict::{Evidence, advise_after_check, is_majority};

/// The result of comparing the states of all members. It serializes to the JSON of `POST /raft/check`. The JSON leaves out
/// `first_difference` and `advice` if they are empty.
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
    /// The members that differ from the majority of those with the same build. Without such a majority, all of them.
    /// A state that only stopped members have counts as no majority.
    pub diverged: BTreeSet<NodeId>,
    /// The members that could not be compared, each with the reason.
    pub not_compared: BTreeMap<NodeId, NotCompared>,
    /// The members with the state that more than half of all voters have. Empty if no state has so many.
    #[serde(default)]
    pub majority: BTreeSet<NodeId>,
    /// Where this node's state began to differ from that of another member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_difference: Option<FirstDifference>,
    /// What has happened and what to do, if members have diverged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// The members from which a repair needs no force.
    #[serde(skip)]
    pub(super) safe_sources: BTreeSet<NodeId>,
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
            members.values().filter(|digest| digest.ready().is_some_and(|its| wanted(its.build, its.hash))).count()
        };
        let with_hash = |wanted: u64| {
            let has_it = move |digest: &MemberDigest| digest.ready().is_some_and(|its| its.hash == wanted);
            BTreeSet::from_iter(members.iter().filter(|(_, digest)| has_it(digest)).map(|(id, _)| *id))
        };
        // Members that a verdict has stopped for good may replay their logs to one state, which then still does not count.
        let counting =
            || members.values().filter_map(|its| its.ready()).filter(|its| its.status != VerdictStatus::Stopped);
        let states = counting().map(|its| with_hash(its.hash));
        let majority = states.into_iter().find(|ids| is_majority(configuration, ids)).unwrap_or_default();
        let builds_of_majority =
            Vec::from_iter(majority.iter().filter_map(|id| members[id].ready()).map(|its| its.build));
        let mut check = Self { index, majority, ..Self::default() };
        for (&id, &digest) in members {
            let MemberDigest::Ready(ReadyDigest { build, hash, .. }) = digest else {
                let reason =
                    if digest == MemberDigest::Pending { NotCompared::NoAnswer } else { NotCompared::NoDigest };
                check.not_compared.insert(id, reason);
                continue;
            };
            check.digests.insert(id, format!("{hash:016x}"));
            let of_build = count(&|its_build, _| its_build == build);
            let is_minority = 2 * count(&|its_build, its_hash| (its_build, its_hash) == (build, hash)) <= of_build;
            let is_rejected = counting().all(|its| its.hash != hash);
            if !check.majority.contains(&id) && (is_minority || is_rejected || builds_of_majority.contains(&build)) {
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
        Self { agree: check.diverged.is_empty() && check.not_compared.is_empty(), ..check }
    }

    pub(crate) fn is_in_majority(&self, member: NodeId) -> bool {
        self.majority.contains(&member)
    }

    /// Returns whether most voters have one state, and a member that has not stopped for good has another. A verdict then follows, which
    /// also binds the members whose digests are still missing.
    pub(crate) fn has_outvoted_member(&self, digests: &BTreeMap<NodeId, MemberDigest>) -> bool {
        let may_serve = |member| digests[member].ready().is_some_and(|its| its.status != VerdictStatus::Stopped);
        !self.majority.is_empty() && self.diverged.iter().any(may_serve)
    }

    /// Adds where the states began to differ, and what follows from the leader's state. `evidence` is `None` if no leader is known.
    pub(crate) fn explained(
        mut self,
        first_difference: Option<FirstDifference>,
        evidence: Option<&Evidence<'_>>,
    ) -> Self {
        self.safe_sources = match evidence.and_then(|evidence| Some((evidence, evidence.members_like_leader()?))) {
            Some((evidence, _)) if evidence.majority_against_leader().is_some() => BTreeSet::new(),
            Some((_, alike)) => alike,
            None => self.majority.clone(),
        };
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
        let advice = advise_after_check(evidence);
        let advice = format!("the state has diverged on the nodes {nodes:?}.{place} {advice}");
        Self { first_difference, advice: Some(advice), ..self }
    }
}

impl RaftAdmin {
    /// Compares the [digests](crate::StateMachine::digest) of all members at one new entry of the log, while writes go on.
    /// Any member accepts the request, and all of them show the result in [`Status::diverged`](super::Status::diverged). If they differ,
    /// [only one state goes on serving](crate::manual::operate::recovery#a-diverged-member).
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
    use super::*;

    /// Judges a group with this many voters, which node 1 leads. Further members are learners.
    fn check(voters: u64, builds_and_hashes: &[(u64, u64)]) -> StateCheck {
        let digests = builds_and_hashes.iter().map(|&(build, hash)| MemberDigest::Ready(ReadyDigest::of(build, hash)));
        let digests: BTreeMap<_, _> = (1..).map(NodeId::new).zip(digests).collect();
        let configuration = Configuration::of_voters((1..=voters).map(|id| (NodeId::new(id), "")));
        let evidence = Evidence { digests: &digests, configuration: &configuration, leader: NodeId::new(1) };
        StateCheck::of(LogIndex::new(1), &digests, &configuration).explained(None, Some(&evidence))
    }

    /// Returns the members that have diverged, and those that were not compared.
    fn judge(builds_and_hashes: &[(u64, u64)]) -> (Vec<u64>, Vec<u64>) {
        let check = check(builds_and_hashes.len() as u64, builds_and_hashes);
        (check.diverged.iter().map(|id| id.get()).collect(), check.not_compared.keys().map(|id| id.get()).collect())
    }

    #[test]
    fn advice_keeps_the_state_of_the_voters_against_more_learners() {
        let check = check(3, &[(1, 7), (1, 8), (1, 7), (1, 8), (1, 8)]);
        assert_eq!(Vec::from_iter(check.diverged.iter().map(|id| id.get())), [2, 4, 5]);
        assert!(check.advice.unwrap().contains("raftctl repair --from 1,"));
    }

    #[test]
    fn repair_needs_no_force_only_from_the_state_that_goes_on_serving() {
        let sources = |hashes: [u64; 3]| {
            Vec::from_iter(check(3, &hashes.map(|hash| (1, hash))).safe_sources.iter().map(|id| id.get()))
        };
        assert_eq!([[7, 8, 7], [7, 8, 9], [7, 8, 8]].map(sources), [vec![1, 3], vec![1], vec![]]);
    }

    #[test]
    fn members_outside_the_majority_have_diverged() {
        assert_eq!(judge(&[(1, 7)]), (vec![], vec![]));
        assert_eq!(judge(&[(1, 7), (1, 8), (1, 7)]), (vec![2], vec![]));
        assert_eq!(judge(&[(1, 7), (1, 8), (1, 9)]), (vec![1, 2, 3], vec![]));
        assert_eq!(judge(&[(1, 7), (1, 7), (1, 8), (1, 8)]), (vec![1, 2, 3, 4], vec![]));
    }

    #[test]
    fn stopped_member_is_no_reason_to_judge_without_a_slow_one() {
        let is_decided = |status| {
            let right = MemberDigest::Ready(ReadyDigest::of(1, 7));
            let wrong = MemberDigest::Ready(ReadyDigest { status, ..ReadyDigest::of(1, 8) });
            let digests = BTreeMap::from_iter((1..).map(NodeId::new).zip([right, right, wrong, MemberDigest::Pending]));
            let configuration = Configuration::of_voters((1..=3).map(|id| (NodeId::new(id), "")));
            StateCheck::of(LogIndex::new(1), &digests, &configuration).has_outvoted_member(&digests)
        };
        assert_eq!([VerdictStatus::Serves, VerdictStatus::Stopped].map(is_decided), [true, false]);
    }

    #[test]
    fn another_build_is_no_alarm() {
        assert_eq!(judge(&[(2, 8), (2, 8), (1, 7), (1, 7), (1, 7)]), (vec![], vec![1, 2]));
        assert_eq!(judge(&[(1, 7), (2, 8), (1, 7)]), (vec![], vec![2]));
        assert_eq!(judge(&[(1, 7), (2, 7), (3, 7)]), (vec![], vec![]));
        assert_eq!(judge(&[(1, 7), (2, 8), (2, 9)]), (vec![2, 3], vec![1]));
    }
}
