//! Lets the operator see the jobs that wait, pause them, and drop one that cannot succeed.

use bytes::Bytes;
use futures_util::future::join_all;
use raft_actor::internal::JobFailure;

use super::EntityAdmin;
use crate::protocol::{
    AdminError, EntityError, HostRequest, JobId, JobReport, ShardAnswer, ShardCommand, ShardQuery, UNEXPECTED, encode,
};
use crate::shard::old_rules::OldRule;

impl EntityAdmin {
    /// Returns the jobs of a shard that have no result yet, by their types.
    ///
    /// # Errors
    /// If the shard has no leader within the timeout, or one with an older build.
    pub async fn jobs(&self, shard: u32) -> Result<Vec<JobReport>, AdminError> {
        let answer = self.router.read(shard, ShardQuery::Jobs(shard), self.timeout).await??;
        let ShardAnswer::Jobs(reports) = answer else { return Err(UNEXPECTED.into()) };
        if reports.is_empty() {
            return Ok(reports);
        }
        Ok(self.router.within(self.timeout, Box::pin(self.jobs_at_present(shard))).await.flatten().unwrap_or(reports))
    }

    /// The state of an idle shard has the time of its last entry, so the ages need the clock of its leader. An older build does not tell that.
    /// The leader also runs the jobs, so it knows why they fail.
    async fn jobs_at_present(&self, shard: u32) -> Option<Vec<JobReport>> {
        let router = &self.router;
        let timeout = self.timeout;
        let (leader, _) = router.summary(shard, timeout).await.ok()?;
        let group = router.directory.latest().shard(shard)?.group;
        let time: Option<_> = router.ask_host(leader, HostRequest::LogTime(group), timeout).await.ok()?;
        let answer = router.read(shard, ShardQuery::JobsAt(shard, time?), timeout).await.ok()?;
        let Ok(ShardAnswer::Jobs(mut reports)) = answer else { return None };
        let failing = Vec::from_iter(reports.iter_mut().flat_map(|report| &mut report.oldest_failing));
        if !failing.is_empty() {
            let request = HostRequest::JobFailures(failing.iter().map(|job| job.id.clone()).collect());
            let failures: Vec<JobFailure> = router.ask_host(leader, request, timeout).await.unwrap_or_default();
            for job in failing {
                job.reason = failures.iter().find(|failure| failure.id == job.id).map(|failure| failure.reason.clone());
            }
        }
        Some(reports)
    }

    /// Keeps the workers of all hosts from claiming the jobs with this name, or lets them again. Running attempts go on. A pause is in
    /// backups, and one that is ordered before a restore holds after it.
    ///
    /// # Errors
    /// If `entities!` does not list the name, a host has an older build, or a shard has no leader within the timeout. Other shards may
    /// have obeyed then.
    pub async fn set_jobs_paused(&self, job: &str, is_paused: bool) -> Result<(), AdminError> {
        let router = &self.router;
        let known = self.router.options.jobs;
        if !known.contains(&job) {
            return Err(AdminError::UnknownName {
                what: format!("there is no such type of job; this build has {known:?}"),
            });
        }
        let order = |shard| async move {
            let (_, summary) = router.summary(shard, self.timeout).await?;
            if OldRule::NoJobControl.holds_at(summary.revision) {
                return Err(EntityError::NeedsUpgrade {});
            }
            let command = encode(ShardCommand::PauseJobs(job.into(), is_paused));
            router.write_in(&mut router.new_session(), shard, command, self.timeout).await.map(drop)
        };
        Ok(join_all((0..router.shard_count(self.timeout).await?).map(order))
            .await
            .into_iter()
            .collect::<Result<(), _>>()?)
    }

    /// Ends the job with this [id](crate::JobId) without a result, so that the next job of its entity begins. An attempt that is running
    /// may still be quicker. The first two parts of the id are enough.
    ///
    /// # Errors
    /// If that is not the oldest job of an entity, or its shard has no leader within the timeout.
    pub async fn drop_job(&self, id: &str) -> Result<(), AdminError> {
        let unknown = || AdminError::UnknownName {
            what: format!(
                "no job with the id {:?} is due. It may have ended, or wait for an earlier job of its entity",
                format!("{id:.50}")
            ),
        };
        let shards = self.router.shard_count(self.timeout).await?;
        let JobId(shard, number, origin) = JobId::parse(id).filter(|id| id.0 < shards).ok_or_else(unknown)?;
        let query = if origin == 0 { ShardQuery::JobOwner(number) } else { ShardQuery::OwnerByOrigin(number, origin) };
        let ShardAnswer::JobOwner(owner) = self.router.read(shard, query, self.timeout).await?? else {
            return Err(UNEXPECTED.into());
        };
        let finish = ShardCommand::FinishJob(owner.ok_or_else(unknown)?, number, Bytes::new());
        self.router.write(shard, finish, self.timeout).await??;
        Ok(())
    }
}
