//! Compares the states of all members at one index.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{LogIndex, NodeId};
use serde::Serialize;
use tokio::sync::oneshot;

use super::admin::wait_for_answer;
use super::{DirectRequest, RaftAdmin, ReadError};
use crate::envelope::MemberDigest;

/// The result of comparing the states of all members. It serializes to the JSON of `POST /raft/check`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct StateCheck {
    /// The entry of the log at which the members took their digests.
    pub index: LogIndex,
    /// The digest of each member that gave one, as hexadecimal digits.
    pub digests: BTreeMap<NodeId, String>,
    /// Whether all members were compared, and none has diverged.
    pub agree: bool,
    /// The members that differ from the majority of those with the same build. Without such a majority, all of them.
    pub diverged: BTreeSet<NodeId>,
    /// The members of which the check says nothing.
    pub not_compared: BTreeMap<NodeId, NotCompared>,
}

/// Why a check says nothing of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NotCompared {
    /// It does not answer, or has not finished in time.
    NoAnswer,
    /// It has no digest at this index: its build gives none, its data cannot be read, or it has restarted or loaded a snapshot meanwhile.
    NoDigest,
    /// No other member that gave a digest runs the same executable, or has the same digest.
    OtherBuild,
}

/// Why the members were not compared.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum StateCheckError {
    /// The state machine gives no [digest](crate::StateMachine::digest).
    #[error("this state machine gives no digest; see docs/guide/STATE_MACHINES.md#finding-members-that-diverge")]
    #[non_exhaustive]
    NoDigest {},
    /// This node has no digest yet.
    #[error(
        "the check has not ended in time; a large state needs a longer timeout, and the cluster has to take writes"
    )]
    #[non_exhaustive]
    TimedOut {},
    /// The node cannot serve a linearizable read, for example because there is no leader.
    #[error(transparent)]
    Unavailable(#[from] ReadError),
}

impl StateCheck {
    /// Judges the digests. Only members with the same build can diverge, so an upgrade that adds a field is no false alarm.
    pub(crate) fn of(index: LogIndex, members: &BTreeMap<NodeId, MemberDigest>) -> Self {
        let count = |wanted: &dyn Fn(u64, u64) -> bool| {
            members
                .values()
                .filter(|digest| matches!(digest, MemberDigest::Ready { build, hash } if wanted(*build, *hash)))
                .count()
        };
        let mut check = Self { index, ..Self::default() };
        for (&id, &digest) in members {
            let MemberDigest::Ready { build, hash } = digest else {
                let reason =
                    if digest == MemberDigest::Pending { NotCompared::NoAnswer } else { NotCompared::NoDigest };
                check.not_compared.insert(id, reason);
                continue;
            };
            check.digests.insert(id, format!("{hash:016x}"));
            let of_build = count(&|its_build, _| its_build == build);
            if 2 * count(&|its_build, its_hash| (its_build, its_hash) == (build, hash)) <= of_build {
                check.diverged.insert(id);
            } else if members.len() > 1 && count(&|_, its_hash| its_hash == hash) == 1 {
                check.not_compared.insert(id, NotCompared::OtherBuild);
            }
        }
        Self { agree: check.diverged.is_empty() && check.not_compared.is_empty(), ..check }
    }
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
            admin.read_barrier().await?;
            let (answer, answered) = oneshot::channel();
            admin.node.requests.do_send(DirectRequest::CheckState { timeout: admin.timeout, answer });
            let outcome = wait_for_answer(answered, &mut admin.node.stopped.clone()).await;
            outcome.map_err(|reason| ReadError::NodeStopped { reason })?
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the members that have diverged, and those that were not compared.
    fn judge(builds_and_hashes: &[(u64, u64)]) -> (Vec<u64>, Vec<u64>) {
        let digests = builds_and_hashes.iter().map(|&(build, hash)| MemberDigest::Ready { build, hash });
        let check = StateCheck::of(LogIndex::new(1), &(1..).map(NodeId::new).zip(digests).collect());
        (check.diverged.iter().map(|id| id.get()).collect(), check.not_compared.keys().map(|id| id.get()).collect())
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
        assert_eq!(judge(&[(1, 7), (2, 8), (1, 7)]), (vec![], vec![2]));
        assert_eq!(judge(&[(1, 7), (2, 7), (3, 7)]), (vec![], vec![]));
        assert_eq!(judge(&[(1, 7), (2, 8), (2, 9)]), (vec![2, 3], vec![1]));
    }
}
