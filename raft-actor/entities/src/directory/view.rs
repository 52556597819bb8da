//! This host's copy of the directory. Requests use only the copy, so they go on while the directory has no leader.

use std::sync::{Arc, Mutex, PoisonError};

use raft_actor::{RaftHandle, ReadError, WriteError};
use tokio::sync::Notify;

use super::{Directory, DirectoryCommand, DirectoryMachine, Report};

pub(crate) struct DirectoryView {
    pub(crate) raft: RaftHandle<DirectoryMachine>,
    latest: Mutex<Arc<Directory>>,
    /// Unlike a watch channel, this wakes tasks in a fixed order, as simulations need.
    has_changed: Notify,
}

impl DirectoryView {
    pub(crate) fn new(raft: RaftHandle<DirectoryMachine>) -> Self {
        Self { raft, latest: Mutex::default(), has_changed: Notify::new() }
    }

    /// Returns the directory as this host knows it. It may be outdated, but never goes back while the host runs.
    pub(crate) fn latest(&self) -> Arc<Directory> {
        Arc::clone(&self.latest.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the directory with all changes that were committed before this call.
    pub(crate) async fn linearizable(&self) -> Result<Arc<Directory>, ReadError> {
        self.publish(self.raft.read(()).await?);
        Ok(self.latest())
    }

    pub(crate) async fn wait_for(&self, is_wanted: impl Fn(&Directory) -> bool) -> Arc<Directory> {
        loop {
            let changed = self.has_changed.notified();
            let latest = self.latest();
            if is_wanted(&latest) {
                return latest;
            }
            changed.await;
        }
    }

    pub(crate) async fn changed_since(&self, seen: &Directory) {
        self.wait_for(|latest| latest.revision > seen.revision).await;
    }

    pub(crate) async fn report(&self, shard: u32, epoch: u64, report: Report) -> Result<u64, WriteError> {
        self.raft.write(DirectoryCommand::Report { shard, epoch, report }).await
    }

    /// Keeps the copy up to date, until the directory's member stops.
    pub(crate) async fn follow(&self) {
        let mut status = self.raft.watch();
        let mut copied = None;
        while let Ok(now) = status.wait_for(|now| Some(now.last_applied) != copied).await {
            match self.raft.read_local(()).await {
                Ok(directory) => {
                    self.publish(directory);
                    copied = Some(now.last_applied);
                }
                Err(_) if status.changed().await.is_err() => return,
                Err(_) => {}
            }
        }
    }

    fn publish(&self, directory: Directory) {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        if directory.revision > latest.revision {
            *latest = Arc::new(directory);
            self.has_changed.notify_waiters();
        }
    }
}
