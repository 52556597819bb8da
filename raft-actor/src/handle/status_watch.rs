//! Waits for changes of a node's status.

use std::sync::Arc;

use futures_core::stream::BoxStream;
use futures_util::stream::unfold;
use raft_actor_core::Role;
use tokio::sync::watch;

use super::admin::wait_for_stop;
use super::{Status, StatusReader, StopReason};

/// Waits for changes of a node's status. It skips a status that was replaced before the caller looked.
///
/// ```
/// # use raft_actor::LocalCluster;
/// # use raft_actor::internal::test_counter::Counter;
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = LocalCluster::<Counter>::start(3).await?;
/// let raft = cluster.node(1);
/// let mut watch = raft.watch();
/// println!("now: {:?}", watch.changed().await?);
/// raft.write(5).await?;
/// watch.wait_for(|status| status.last_applied.get() >= 2).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct StatusWatch {
    status: StatusReader,
    stopped: watch::Receiver<Option<StopReason>>,
}

impl StatusWatch {
    pub(super) fn new(mut status: StatusReader, stopped: watch::Receiver<Option<StopReason>>) -> Self {
        status.changes.mark_changed();
        Self { status, stopped }
    }

    /// Returns the latest status. Never waits.
    pub fn latest(&self) -> Arc<Status> {
        self.status.read()
    }

    /// Waits for the next status. The first call returns the present status at once. Every later call waits for one
    /// that this watch has not returned.
    ///
    /// # Errors
    /// If the node has stopped, the reason why.
    pub async fn changed(&mut self) -> Result<Arc<Status>, StopReason> {
        if self.status.changes.changed().await.is_err() {
            return Err(wait_for_stop(&mut self.stopped).await);
        }
        Ok(self.status.read())
    }

    /// Waits until the status fulfils the condition. Returns at once if it already does.
    ///
    /// # Errors
    /// If the node stops before the condition is fulfilled, the reason why it stopped.
    pub async fn wait_for(&mut self, mut wanted: impl FnMut(&Status) -> bool) -> Result<Arc<Status>, StopReason> {
        self.status.changes.mark_unchanged();
        let mut status = self.status.read();
        while !wanted(&status) {
            status = self.changed().await?;
        }
        Ok(status)
    }

    /// Returns the statuses that [`changed`](Self::changed) would return, as a stream. It ends when the node stops.
    pub fn into_stream(self) -> BoxStream<'static, Arc<Status>> {
        Box::pin(unfold(self, |mut watch| async move { Some((watch.changed().await.ok()?, watch)) }))
    }

    /// Waits until this node is the leader.
    ///
    /// # Errors
    /// If the node stops before it becomes the leader, the reason why it stopped.
    pub async fn leading(&mut self) -> Result<Arc<Status>, StopReason> {
        self.wait_for(|status| status.role == Role::Leader).await
    }
}
