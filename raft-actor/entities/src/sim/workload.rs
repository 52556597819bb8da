//! What a test provides for a simulated run, and what it gets.

use std::error::Error;
use std::fmt;
use std::ops::{Deref, RangeInclusive};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join};
use raft_actor::{GroupId, Role};

use super::hosts::Hosts;
use crate::api::admin::EntityAdmin;
use crate::api::backup::file::SalvageReport;
use crate::api::client::Entities;
use crate::protocol::{Layout, ShardCommand};
use crate::shard::types::EntityTypes;

/// The result of a workload's step. An error or a panic fails the run. A [`Violation`](super::Violation) keeps the name of its check.
pub type CheckResult = Result<(), Box<dyn Error>>;

/// The requests and the checks of a simulated run. Take time and random numbers only from the caller, so that a seed repeats.
pub trait EntityWorkload<T: EntityTypes>: Send + Sync + 'static {
    /// Sends the next request of a client. Requests fail amid faults, so return an error only for a wrong result. The future is
    /// dropped if its host crashes, and its call may then have been applied.
    fn request(&self, caller: &SimCaller<T>) -> impl Future<Output = CheckResult>;

    /// Runs on each host from its start until it stops, also in a restored cluster. It suits [workers](Entities::work) and the
    /// [tasks of shards](Entities::at_leaders), whose error at the stop of their host you should ignore.
    fn background(&self, _caller: &SimCaller<T>) -> impl Future<Output = CheckResult> {
        async { Ok(()) }
    }

    /// Runs after the faults, before the simulator waits for all messages. For example, it ends a storm that the requests have begun.
    fn settle(&self, _caller: &SimCaller<T>) -> impl Future<Output = CheckResult> {
        async { Ok(()) }
    }

    /// Checks the entities after the faults, when the requests have ended and all messages have arrived. It runs once more in a
    /// [restored](SimCaller::restored_from) cluster. By default, only the checks of the simulator run.
    fn check(&self, _caller: &SimCaller<T>) -> impl Future<Output = CheckResult> {
        async { Ok(()) }
    }
}

/// The [`Entities`] of a simulated host, with the time and the random numbers of the run.
pub struct SimCaller<T: EntityTypes> {
    pub(super) entities: Entities<T>,
    pub(super) admin: EntityAdmin,
    pub(super) hosts: Rc<Hosts>,
}

impl<T: EntityTypes> SimCaller<T> {
    /// Returns a random number of the range.
    ///
    /// # Panics
    /// If the range is empty.
    pub fn between(&self, range: RangeInclusive<u64>) -> u64 {
        self.hosts.between(range)
    }

    /// Returns the virtual time since this cluster was started. No fault of a clock affects it.
    pub fn now(&self) -> Duration {
        (self.hosts.now)()
    }

    /// Waits for this long, by the host's clock.
    pub async fn sleep(&self, duration: Duration) {
        self.admin.router.sleep(duration).await;
    }

    /// Returns the operator's handle of this host. Leave adding and removing hosts to the simulator.
    pub fn admin(&self) -> &EntityAdmin {
        &self.admin
    }

    /// In a restored cluster, returns [when](Self::now) its backup began in the original one.
    pub fn restored_from(&self) -> Option<Duration> {
        self.hosts.restored_from.get()
    }

    /// In a cluster that was restored from a [salvage](super::cluster::SimEntityCluster::salvage_onto), returns its report. Of the shards that are
    /// possibly old, it lists only those that have really lost committed entries.
    pub fn salvage(&self) -> Option<SalvageReport> {
        self.hosts.salvage.borrow().clone()
    }

    /// Watches two shards for 20 election timeouts. Returns `false` as soon as this host does not lead `from`, or one of them is slow to
    /// take a write. After `true`, no fault excuses a timer of `from` that was due before, or a message from there to `to` that was next.
    pub async fn stay_healthy(&self, from: u32, to: u32) -> bool {
        stay_healthy(&self.admin, from, to).await.is_some()
    }

    /// Drops all messages between the members of a group, so that it cannot serve. The next call ends that. The
    /// [operator's handle](Self::admin) names the groups of the shards and of the directory.
    pub fn stall(&self, group: Option<GroupId>) {
        self.hosts.stalled.set(group);
        self.hosts.has_stalled_directory.update(|before| before || group == Some(raft_actor::internal::remote::GROUP));
    }
}

fn stay_healthy(admin: &EntityAdmin, from: u32, to: u32) -> LocalBoxFuture<'_, Option<()>> {
    Box::pin(async move {
        let router = &admin.router;
        let group = admin.router.directory.latest().shard(from)?.group;
        let member = admin.host().admins().into_iter().find(|member| member.group() == group)?;
        let term = member.status().term;
        let pause = router.election_timeout() / 4;
        for shard in [from, to].repeat(40) {
            Some(member.status()).filter(|status| (status.role, status.term) == (Role::Leader, term))?;
            // A founded shard ignores this command, and a full disk refuses it.
            join(router.write(shard, ShardCommand::Found(Layout::default()), pause), router.sleep(pause))
                .await
                .0
                .map(drop)
                .ok()?;
        }
        Some(())
    })
}

impl<T: EntityTypes> Deref for SimCaller<T> {
    type Target = Entities<T>;

    fn deref(&self) -> &Entities<T> {
        &self.entities
    }
}

impl<T: EntityTypes> fmt::Debug for SimCaller<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SimCaller").field(&self.admin).finish()
    }
}
