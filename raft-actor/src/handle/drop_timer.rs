//! Drops a timer whose handler panics.

use raft_actor_core::NodeId;

use super::{DirectRequest, RaftAdmin};

/// Why no timer was dropped, or why that is unknown.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum DropTimerError {
    /// Only the leader knows which timer fails. Ask the leader.
    #[error(
        "only the leader knows which timer fails; ask {}",
        leader.map_or("again when there is one".to_owned(), |id| format!("node {id}"))
    )]
    #[non_exhaustive]
    NotLeader {
        /// The leader, as far as this node knows.
        leader: Option<NodeId>,
    },
    /// No timer fails any more.
    #[error("no timer fails, so none was dropped. For the timers of entities, use raftctl messages")]
    #[non_exhaustive]
    NoneFails {},
    /// The state machine has an alarm of its own, and no timers of [`replicated_actor!`](crate::replicated_actor). Such an alarm
    /// needs a corrected build.
    #[error("the alarm is handwritten, so only a command or a build of the application can remove it")]
    #[non_exhaustive]
    Handwritten {},
    /// The leader has changed or stopped, the deadline has passed, or another such request is in progress. Look at
    /// `failing_timer` in the leader's status before you repeat the request.
    #[error("it is unknown whether the timer was dropped; look at the status of the leader before you try again")]
    #[non_exhaustive]
    Unknown {},
}

impl RaftAdmin {
    /// Removes the [timer that fails](super::Status::failing_timer) for good, without running its handler. Returns its name.
    ///
    /// # Errors
    /// See [`DropTimerError`]. This node has to lead.
    pub fn drop_failing_timer(&self) -> impl Future<Output = Result<String, DropTimerError>> + Send + use<> {
        let admin = self.clone();
        Box::pin(async move {
            let outcome = admin.node.ask(|answer| DirectRequest::DropTimer(admin.timeout, answer)).await;
            outcome.unwrap_or(Err(DropTimerError::Unknown {}))
        })
    }
}
