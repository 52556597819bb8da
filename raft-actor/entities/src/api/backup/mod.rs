//! Backs up all shards as one [consistent cut](crate::shard::cut), and restores them. Only one page is in memory at a time.

mod export;
pub(crate) mod file;
pub(crate) mod salvage;
pub(crate) mod stored;
pub(crate) mod typed;

use std::io;
use std::pin::pin;
use std::time::SystemTime;

use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::stream::BoxStream;
use futures_util::{Stream, TryStreamExt};
use raft_actor::collections::HistoryId;
use xxhash_rust::xxh3::xxh3_64;

use super::admin::EntityAdmin;
use crate::directory::DirectoryCommand;
use crate::host::restore::{Import, Steps};
use crate::protocol::{AdminError, ShardSummary};
use export::{Export, Source};
use file::{BackupCheck, BackupSummary, Record};

impl EntityAdmin {
    /// Makes a backup of all shards while they serve, and returns its bytes.
    ///
    /// It holds every call that was answered before this one. Each message between entities is in it exactly once or, if the change
    /// of its sender is not, not at all. Later calls may be in it for some shards and not for others.
    ///
    /// # Errors
    /// If a shard has no leader within the timeout, or another backup begins before this one is read.
    pub async fn backup(&self) -> Result<BoxStream<'static, Result<Bytes, AdminError>>, AdminError> {
        let shards = self.router.shard_count(self.timeout).await?;
        let summaries = try_join_all((0..shards).map(|shard| self.router.summary(shard, self.timeout))).await?;
        let cut = self.next_cut(&Vec::from_iter(summaries.into_iter().map(|(_, summary)| summary))).await?;
        let mut export = Export::new(self.clone(), cut, vec![Source::Leader; shards as usize]);
        export.keep_copies(0).await?;
        export.history = self.hash_of_histories(shards).await?;
        export.into_stream(None)
    }

    /// Returns `None` if the history of a shard has no name yet.
    async fn hash_of_histories(&self, shards: u32) -> Result<Option<u64>, AdminError> {
        let histories = try_join_all((0..shards).map(|shard| self.router.history(shard, self.timeout))).await?;
        let bytes = Vec::from_iter(histories.iter().flat_map(|history| history.get().to_le_bytes()));
        Ok((!histories.contains(&HistoryId::default())).then(|| xxh3_64(&bytes)))
    }

    /// Returns a number for which none of these shards had made a copy when it gave its summary. So each copy for it is newer than that.
    ///
    /// Version 0.1.2 takes the directory's revision, and does not report its number. So the number keeps up with the revision if it can.
    async fn next_cut(&self, summaries: &[ShardSummary]) -> Result<u64, AdminError> {
        let latest = summaries.iter().filter_map(|summary| summary.cut).max().unwrap_or(0);
        let revision = if summaries.iter().any(|summary| summary.cut.is_none()) {
            self.write(DirectoryCommand::Review).await?
        } else {
            self.with_timeout(self.router.election_timeout()).write(DirectoryCommand::Review).await.unwrap_or(0)
        };
        Ok(revision.max(latest.saturating_add(1)))
    }

    /// Restores a backup into a new cluster, which may have any number of hosts. It needs the same number of shards, and must not have
    /// handled a call, which [`await_restore`](crate::EntityOptions::await_restore) ensures. Clients see all of the backup or nothing.
    /// `now` is the present time, by which the indexes of entities continue above all that they have had.
    ///
    /// # Errors
    /// [`AdminError::NotEmpty`] and [`AdminError::OtherShardCount`] leave the cluster as it was. After other errors, entities may answer
    /// [`Restoring`](crate::EntityError::Restoring) until a restore has succeeded.
    pub async fn restore(
        &self,
        backup: impl Stream<Item = io::Result<Bytes>>,
        now: SystemTime,
    ) -> Result<BackupSummary, AdminError> {
        let mut backup = pin!(backup);
        let mut reader = BackupCheck::default();
        let mut import = Import::default();
        while let Some(bytes) = backup.try_next().await? {
            reader.append(&bytes);
            while let Some(record) = reader.next_record()? {
                match record {
                    Record::Begin { shards, id, .. } => {
                        import = Import::begin(self.steps(), shards, id, self.write(DirectoryCommand::Review)).await?
                    }
                    Record::Page { shard, page } => import.add_page(self.steps(), shard, page).await?,
                    Record::End { .. } => {}
                }
            }
        }
        let summary = reader.finish()?;
        let unix_time = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        import.end(self.steps(), unix_time).await?;
        Ok(summary)
    }

    fn steps(&self) -> Steps<'_> {
        Steps { router: &self.router, timeout: self.timeout }
    }
}
