//! The steps of a restore.
//!
//! **Clients see all shards close at once, and open at once.** Both are commits in two phases, and the log of shard 0 decides:
//!
//! | | all shards promise | then shard 0 decides, and the others follow |
//! |---|---|---|
//! | closing | `Reserve`: this shard is unused, and stays so | `Begin`, or `CallOff` if a call came first anywhere |
//! | opening | `Seal`: all pages have arrived | `Finish` |
//!
//! Between its promise and the decision, a shard lets requests wait. If the host of the restore dies then, the shard asks shard 0.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};

use crate::protocol::batch::{BYTES_MAX, Piece};
use crate::protocol::{AdminError, EntityError, RestoreStep, ShardCommand, ShardResponse, Stage, UNEXPECTED};
use crate::routing::Router;
use crate::shard::old_rules::OldRule;
use crate::shard::old_rules::formats::needs_job_control;

/// Sends the commands of a backup or a restore.
#[derive(Clone, Copy)]
pub(crate) struct Steps<'a> {
    pub(crate) router: &'a Router,
    pub(crate) timeout: Duration,
}

impl Steps<'_> {
    pub(crate) async fn command(self, shard: u32, command: ShardCommand) -> Result<(), AdminError> {
        let response = self.router.write(shard, command, self.timeout).await??;
        if let ShardResponse::Done = response { Ok(()) } else { Err(UNEXPECTED.into()) }
    }

    /// Takes a step in the first of these shards, and then in all others.
    async fn take(self, shards: &[u32], restore: u64, step: &RestoreStep) -> Result<(), AdminError> {
        let mut steps = Vec::new();
        for shard in shards {
            steps.push(self.command(*shard, ShardCommand::Restore(restore, step.clone())));
        }
        let others = steps.split_off(steps.len().min(1));
        try_join_all(steps).await?;
        join_all(others).await.into_iter().collect()
    }

    async fn stage(self, shard: u32) -> Result<Stage, EntityError> {
        Ok(self.router.summary(shard, self.timeout).await?.1.stage)
    }

    /// Ends the wait of a shard whose restore does not go on.
    pub(crate) async fn decide_without_operator(self, shard: u32) -> Result<(), AdminError> {
        match self.stage(shard).await? {
            Stage::Reserved { restore } => match self.take(&[0, shard], restore, &RestoreStep::CallOff).await {
                Err(AdminError::Shard(EntityError::Restoring {})) => {
                    self.take(&[shard], restore, &RestoreStep::Begin).await
                }
                outcome => outcome,
            },
            Stage::Loaded { restore, backup, unix_time } if shard == 0 => {
                let pages = (0..self.router.shard_count(self.timeout).await?).map(|shard| (shard, 0)).collect();
                Import { restore, backup, pages, ..Import::default() }.end(self, unix_time).await
            }
            Stage::Loaded { restore, backup, unix_time } if self.stage(0).await? == (Stage::Restored { backup }) => {
                self.take(&[shard], restore, &RestoreStep::Finish { backup, unix_time }).await
            }
            Stage::Unused | Stage::Used | Stage::Restoring { .. } | Stage::Loaded { .. } | Stage::Restored { .. } => {
                Ok(())
            }
        }
    }
}

/// A restore in progress.
#[derive(Default)]
pub(crate) struct Import {
    restore: u64,
    backup: u64,
    /// The number of pages so far, for each shard that an earlier attempt has not completed.
    pages: BTreeMap<u32, u64>,

    has_one_phase: bool,
    lacks_job_control: bool,
}

impl Import {
    /// `number` draws the number of the restore.
    pub(crate) async fn begin(
        steps: Steps<'_>,
        shards: u32,
        backup: u64,
        number: impl Future<Output = Result<u64, AdminError>>,
    ) -> Result<Self, AdminError> {
        let cluster = steps.router.shard_count(steps.timeout).await?;
        if cluster != shards {
            return Err(AdminError::OtherShardCount { backup: shards, cluster });
        }
        let summaries = try_join_all((0..shards).map(|shard| steps.router.summary(shard, steps.timeout))).await?;
        let done = Stage::Restored { backup };
        let first = summaries[0].1.stage;
        if summaries.iter().all(|(_, summary)| summary.stage == done) {
            return Err(AdminError::NotEmpty { has_this_backup: true });
        }
        if matches!(first, Stage::Loaded { backup: loaded, .. } if loaded == backup) {
            return steps.decide_without_operator(0).await.map(|()| Self::default());
        }
        let mut import = Self { backup, ..Self::default() };
        for (shard, (_, summary)) in (0..).zip(summaries) {
            import.has_one_phase |= OldRule::RestoreInOnePhase.holds_at(summary.revision);
            import.lacks_job_control |= OldRule::NoJobControl.holds_at(summary.revision);
            match summary.stage {
                Stage::Loaded { .. } if first == done => steps.decide_without_operator(shard).await?,
                Stage::Unused | Stage::Reserved { .. } | Stage::Restoring { .. } | Stage::Loaded { .. } => {
                    _ = import.pages.insert(shard, 0)
                }
                Stage::Restored { .. } if summary.stage == done => {}
                Stage::Used | Stage::Restored { .. } => return Err(AdminError::NotEmpty { has_this_backup: false }),
            }
        }
        import.restore = number.await?;
        if !import.has_one_phase
            && let Err(error) = import.take(steps, RestoreStep::Reserve).await
        {
            // A shard that misses this asks shard 0 later.
            let _ = import.take(steps, RestoreStep::CallOff).await;
            return Err(error);
        }
        import.take(steps, RestoreStep::Begin).await.map(|()| import)
    }

    async fn take(&self, steps: Steps<'_>, step: RestoreStep) -> Result<(), AdminError> {
        steps.take(&Vec::from_iter(self.pages.keys().copied()), self.restore, &step).await
    }

    pub(crate) async fn add_page(&mut self, steps: Steps<'_>, shard: u32, page: Bytes) -> Result<(), AdminError> {
        let Some(number) = self.pages.get_mut(&shard) else { return Ok(()) };
        if self.lacks_job_control && needs_job_control(&page) {
            return Err(AdminError::OtherBuild {});
        }
        for piece in Piece::all_of(&page, BYTES_MAX) {
            steps
                .command(shard, ShardCommand::Restore(self.restore, RestoreStep::Page { number: *number, piece }))
                .await?;
        }
        *number += 1;
        Ok(())
    }

    pub(crate) async fn end(&self, steps: Steps<'_>, unix_time: Duration) -> Result<(), AdminError> {
        if !self.has_one_phase {
            self.take(steps, RestoreStep::Seal { backup: self.backup, unix_time }).await?;
        }
        self.take(steps, RestoreStep::Finish { backup: self.backup, unix_time }).await
    }
}
