//! Lets the operator see the jobs that wait, and drop one that cannot succeed.

use bytes::Bytes;

use crate::routing::UNEXPECTED;
use crate::shard::protocol::{ShardAnswer, ShardCommand, ShardQuery, ShardResponse};
use crate::{AdminError, EntityAdmin, JobReport};

impl EntityAdmin {
    /// Returns the jobs of a shard that have no result yet, by their types.
    ///
    /// # Errors
    /// If the shard has no leader within the timeout, or one with an older build.
    pub async fn jobs(&self, shard: u32) -> Result<Vec<JobReport>, AdminError> {
        let answer = self.router.read(shard, ShardQuery::Jobs(shard), self.timeout).await?;
        if let ShardAnswer::Jobs(report) = answer { Ok(report) } else { Err(UNEXPECTED.into()) }
    }

    /// Ends the job with this [id](crate::JobId) without a result, so that the next job of its entity begins. An attempt that is running
    /// goes on, and may still be quicker.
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
        let parsed = id.split_once('-').and_then(|(shard, number)| shard.parse().ok().zip(number.parse().ok()));
        let (shard, number) = parsed.filter(|(shard, _): &(u32, u64)| *shard < shards).ok_or_else(unknown)?;
        let ShardAnswer::JobOwner(owner) = self.router.read(shard, ShardQuery::JobOwner(number), self.timeout).await?
        else {
            return Err(UNEXPECTED.into());
        };
        let finish = ShardCommand::FinishJob(owner.ok_or_else(unknown)?, number, Bytes::new());
        let response = self.router.write(shard, finish, self.timeout).await?;
        if let ShardResponse::Refused(refusal) = response { Err(refusal.into()) } else { Ok(()) }
    }
}
