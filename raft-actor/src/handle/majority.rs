//! Asks whether the group can do without a node, and changes its members although it cannot.

use raft_actor_core::{ChangeOrigin, DesiredMembership, LogPosition, NodeId, QuorumShortfall};
use tokio::sync::oneshot;

use super::membership::ChangePurpose;
use super::{DirectRequest, MembershipError, RaftAdmin, StopReason};

/// The reason why a node should not be stopped now.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum CanStopError {
    /// The other voters that are present are no majority. Start the missing voters before you stop this node.
    #[error("do not stop node {node} now: {shortfall}")]
    #[non_exhaustive]
    MajorityAtRisk {
        /// The node that was to be stopped.
        node: NodeId,
        /// The voters, and why too few of them count.
        shortfall: QuorumShortfall,
    },
    /// The node has lost a file that its next start needs, and has not written it again yet. Keep it running.
    #[error("do not stop node {node} now: {detail}")]
    #[non_exhaustive]
    FileLost {
        /// The node that was to be stopped.
        node: NodeId,
        /// Which file it has lost, and what to do.
        detail: String,
    },
    /// The group has no such member. This is an error, so that a wrong number does not pass for a permission.
    #[error("node {node} is no member of the cluster; check the number. A node that was removed can always be stopped")]
    #[non_exhaustive]
    NotMember {
        /// The node that was to be stopped.
        node: NodeId,
    },
    /// No leader could be found before the deadline. Nothing was checked. Ask again, perhaps at another node.
    #[error("no leader can say whether the node is needed; stop nothing until there is one, or ask another member")]
    #[non_exhaustive]
    NoLeader {
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
    },
    /// The leader has not answered before the deadline, or runs a build that does not know the question. Nothing was checked. Ask
    /// again, perhaps at another node.
    #[error(
        "the leader has not said whether the node is needed; ask again. A leader with an older build cannot say it"
    )]
    #[non_exhaustive]
    NoAnswer {},
    /// The node that received the question has stopped. Nothing was checked. Ask again, perhaps at another node.
    #[error("this node stopped: {}", reason.for_callers())]
    #[non_exhaustive]
    NodeStopped {
        /// The reason why it stopped.
        reason: StopReason,
    },
}

impl RaftAdmin {
    /// Returns whether this member was told to shut down while workers were busy. It serves during their
    /// [grace period](crate::HostBuilder::stop_grace), but it is not ready, and counts as absent for [`can_stop`](Self::can_stop).
    pub fn is_stopping(&self) -> bool {
        self.node.workers.is_stopping()
    }

    /// Asks whether the group keeps a majority if `node` is stopped now. Any member accepts the question.
    ///
    /// The leader asks all members. A voter counts if it answers, holds all committed entries, and has neither a full
    /// nor a damaged disk. A refusal can take an election timeout. The answer reserves nothing, so stop one node at a
    /// time. On a host with several groups, ask each of them.
    ///
    /// A voter that [cannot apply the log](crate::Status::cannot_apply) counts for the majority, but one voter that can lead has to remain.
    /// If all voters answer that they cannot apply the log, there is no leader, and any one may stop.
    ///
    /// `node` itself looks for the files that its next start needs, unless it does not answer within an election timeout.
    ///
    /// # Errors
    /// If stopping the node is not safe, or not known to be.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let admin = cluster.node(1).admin();
    /// admin.can_stop(3.into()).await?;
    /// cluster.node(3).admin().shutdown().await;
    /// assert!(admin.can_stop(2.into()).await.is_err());
    /// # Ok(())
    /// # }
    /// ```
    pub fn can_stop(&self, node: NodeId) -> impl Future<Output = Result<(), CanStopError>> + Send + use<> {
        let answer = self.request_membership(DesiredMembership::default(), None, ChangePurpose::AskToStop(node));
        let (loss, lost) = oneshot::channel();
        self.node.requests.do_send(DirectRequest::AskLostFile { node, timeout: self.timeout, loss });
        async move {
            if let Ok(detail) = lost.await {
                return Err(CanStopError::FileLost { node, detail });
            }
            answer.await.map(drop).map_err(|error| match error {
                MembershipError::MajorityAtRisk { shortfall } => CanStopError::MajorityAtRisk { node, shortfall },
                MembershipError::Outdated {} => CanStopError::NotMember { node },
                MembershipError::NoLeader { leader, .. } => CanStopError::NoLeader { leader },
                MembershipError::NodeStopped { reason, .. } => CanStopError::NodeStopped { reason },
                MembershipError::Invalid(_)
                | MembershipError::BadAddress { .. }
                | MembershipError::InProgress {}
                | MembershipError::Superseded {}
                | MembershipError::NotCaughtUp { .. }
                | MembershipError::TimedOut { .. }
                | MembershipError::Unknown {} => CanStopError::NoAnswer {},
            })
        }
    }

    /// Like [`change_membership`](Self::change_membership), or with `former` like
    /// [`replace_membership`](Self::replace_membership), but also if the voters that are present would not be a majority
    /// afterwards. **The group then stands still until enough voters are back**, and the change cannot be withdrawn.
    ///
    /// If the leader changes while new voters catch up, the next one checks the majority again. Repeat the call then.
    ///
    /// # Errors
    /// Those of `replace_membership`, except [`MembershipError::MajorityAtRisk`].
    pub fn force_membership(
        &self,
        former: Option<DesiredMembership>,
        membership: DesiredMembership,
    ) -> impl Future<Output = Result<LogPosition, MembershipError>> + Send + use<> {
        self.request_membership(membership, former, ChangePurpose::Change(ChangeOrigin::Forced))
    }
}
