//! Makes backups of a running node.

use std::sync::Arc;

use tokio::sync::OwnedSemaphorePermit;

use super::admin::RaftAdmin;
use super::{DirectRequest, ReadError, TakeSnapshotError};
use crate::backup::{Backup, BackupStream, TakeBackupError};
use crate::state_machine::SnapshotError;
use crate::state_machine::snapshots::SnapshotFile;

impl RaftAdmin {
    /// Makes a backup of this node's group while it serves; see [`backup`](crate::backup).
    ///
    /// It holds the state after one entry of the log. Everything that was acknowledged before the call is part of it,
    /// whichever node acknowledged it. The node takes a snapshot for this, and then compacts the log that it covers.
    /// If the snapshot does not fit on the disk, the node keeps it in memory, unless the state machine is on disk.
    ///
    /// Any node will do. Ask a follower if the leader is busy. The timeout applies to the confirmation of the leader, and
    /// again to the snapshot, which takes longer for a larger state. If it was too short, the snapshot is completed
    /// nevertheless, and the next call is faster.
    ///
    /// # Errors
    /// [`TakeBackupError::InProgress`] at once while another [`Backup`] of this node exists, and the errors of
    /// [`read_barrier`](Self::read_barrier) and [`snapshot`](Self::snapshot).
    pub fn backup(&self) -> impl Future<Output = Result<Backup, TakeBackupError>> + Send + use<> {
        self.clone().take_backup(false)
    }

    /// Like [`backup`](Self::backup), but needs no leader. The backup holds what this node has applied, and is
    /// [marked](crate::backup::BackupInfo::may_be_old) as possibly old. A node that was restarted without a leader has
    /// applied only its last snapshot.
    ///
    /// # Errors
    /// [`TakeBackupError::InProgress`], [`TakeBackupError::NothingApplied`], and the errors of [`snapshot`](Self::snapshot).
    pub fn backup_local(&self) -> impl Future<Output = Result<Backup, TakeBackupError>> + Send + use<> {
        self.clone().take_backup(true)
    }

    async fn take_backup(self, may_be_old: bool) -> Result<Backup, TakeBackupError> {
        let turn = self.prepare_backup(may_be_old).await?;
        let snapshot = if may_be_old && self.status().is_standby() {
            // Only a leader could give it a newer one.
            self.snapshot_file(false).await?.map_err(TakeSnapshotError::Failed)
        } else {
            self.new_snapshot_file().await
        };
        let snapshot = match snapshot {
            // If that fails as well, the lack of space is the error that the caller can do something about.
            Err(TakeSnapshotError::Failed(full)) if full.is_out_of_space() => {
                self.snapshot_file(true).await?.map_err(|_| TakeSnapshotError::Failed(full))?
            }
            taken => taken?,
        };
        Ok(Backup::new(&self.status().cluster, self.node.program_name.as_deref(), snapshot, may_be_old, turn))
    }

    /// Like [`backup`](Self::backup), but the state is frozen and then encoded while you read it. So the backup needs no
    /// room on the node's disk, and its first bytes come at once. Its size is not known in advance, it breaks off if the
    /// node stops, and builds before this one cannot restore it. With
    /// [`Placement::current_thread`](crate::Placement::current_thread), all of it is encoded into memory first.
    ///
    /// # Errors
    /// As for [`backup`](Self::backup). Later errors, such as a state that cannot be saved, are errors of reading.
    pub fn stream_backup(&self) -> impl Future<Output = Result<BackupStream, TakeBackupError>> + Send + use<> {
        self.clone().take_backup_stream(false)
    }

    /// Like [`stream_backup`](Self::stream_backup), but needs no leader; see [`backup_local`](Self::backup_local).
    ///
    /// # Errors
    /// As for [`backup_local`](Self::backup_local).
    pub fn stream_backup_local(&self) -> impl Future<Output = Result<BackupStream, TakeBackupError>> + Send + use<> {
        self.clone().take_backup_stream(true)
    }

    async fn take_backup_stream(self, may_be_old: bool) -> Result<BackupStream, TakeBackupError> {
        if self.status().is_standby() {
            return self.take_backup(may_be_old).await.map(BackupStream::from);
        }
        let guard = Box::new(self.prepare_backup(may_be_old).await?);
        let answer = self.node.ask(|answer| DirectRequest::SnapshotStream(guard, answer)).await;
        let snapshot = answer.map_err(|reason| TakeSnapshotError::NodeStopped { reason })?;
        let snapshot = snapshot.map_err(|error| TakeSnapshotError::Failed(Arc::new(error)))?;
        Ok(BackupStream::new(&self.status().cluster, self.node.program_name.as_deref(), snapshot, may_be_old))
    }

    /// Takes the right to make the next backup, and waits until the state is recent enough for it.
    async fn prepare_backup(&self, may_be_old: bool) -> Result<OwnedSemaphorePermit, TakeBackupError> {
        let turn = Arc::clone(&self.node.backups).try_acquire_owned().map_err(|_| TakeBackupError::InProgress {})?;
        if let Some(entry) = self.status().divergence() {
            return Err(ReadError::from(entry.failure(false)).into());
        } else if !may_be_old {
            self.read_barrier().await?;
        } else if self.status().last_applied.get() == 0 {
            return Err(TakeBackupError::NothingApplied {});
        }
        Ok(turn)
    }

    /// Takes a snapshot on the disk, and returns it.
    async fn new_snapshot_file(&self) -> Result<SnapshotFile, TakeSnapshotError> {
        self.snapshot().await?;
        if let Ok(snapshot) = self.snapshot_file(false).await? {
            return Ok(snapshot);
        }
        // If nothing was applied for a while, the snapshot may be old, and its file may have been damaged since. The node
        // takes another one in its place.
        self.snapshot().await?;
        self.snapshot_file(false).await?.map_err(TakeSnapshotError::Failed)
    }

    /// Returns the newest snapshot of this node, after all of it was verified, or a new one `in_memory`.
    async fn snapshot_file(
        &self,
        in_memory: bool,
    ) -> Result<Result<SnapshotFile, Arc<SnapshotError>>, TakeSnapshotError> {
        let request = if in_memory { DirectRequest::SnapshotInMemory } else { DirectRequest::SnapshotFile };
        self.node.ask(request).await.map_err(|reason| TakeSnapshotError::NodeStopped { reason })
    }
}
