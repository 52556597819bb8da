//! The operator's handle of a cluster of entities.

mod health;
pub(crate) mod hosts;
mod jobs;
mod messages;
mod placing;

use std::fmt;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all, try_join_all};
use raft_actor::{DesiredMembership, GroupId, MembershipError, NodeId, RaftAdmin, RaftHost, WriteError};

use crate::directory::{Directory, DirectoryCommand, Placement, shard_of_group};
use crate::protocol::{AdminError, EntityError, Hosts, ShardSummary};
use crate::routing::Router;
use crate::routing::leading::leads_in_charge;

/// Operates the whole cluster, through any of its hosts. It needs a tokio runtime with timers.
#[derive(Clone)]
pub struct EntityAdmin {
    host: RaftHost,
    pub(crate) router: Arc<Router>,
    pub(crate) timeout: Duration,
    pub(crate) types: KnownNames,
    /// The hosts that were added through this handle or its clones.
    added: Arc<Mutex<Hosts>>,
}

/// Where a shard is, according to the directory.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShardPlacement {
    /// The number of the shard, from 0.
    pub shard: u32,
    /// Its Raft group.
    pub group: GroupId,
    /// The hosts that hold it. Empty while it is being founded.
    pub members: Vec<NodeId>,
    /// The hosts that will hold it, while it moves.
    pub moving_to: Option<Vec<NodeId>>,
    /// The member that leads it when all are healthy.
    pub planned_leader: NodeId,
}

/// What a shard holds, according to its leader.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShardActivity {
    /// The host that leads the shard.
    pub leader: NodeId,
    /// The number of its entities.
    pub entities: u64,
    /// The number of messages that it has sent, and does not know to have arrived.
    pub waiting_messages: u64,
    /// The size of its longest queue; see [`queue_bytes_max`](crate::EntityOptions::queue_bytes_max).
    pub longest_queue_bytes: u64,
    /// The number of its queues that refuse calls.
    pub full_queues: u64,
    /// The number of messages that it has [set aside](EntityAdmin::set_aside), and not applied or dropped yet.
    pub set_aside_messages: u64,
    /// The number of its [jobs](crate::EntityContext::start) without a result.
    pub jobs: u64,
    /// The number of those of which an attempt has failed.
    pub failing_jobs: u64,
    /// Whether it serves only when a restore has succeeded.
    pub is_restoring: bool,
}

impl ShardActivity {
    fn of(leader: NodeId, summary: &ShardSummary) -> Self {
        let ShardSummary { entities, waiting_messages, longest_queue_bytes, full_queues, set_aside_messages, .. } =
            *summary;
        Self {
            leader,
            entities,
            waiting_messages,
            longest_queue_bytes,
            full_queues,
            set_aside_messages,
            jobs: summary.jobs,
            failing_jobs: summary.failing_jobs,
            is_restoring: summary.stage.is_restoring(),
        }
    }
}

impl EntityAdmin {
    pub(crate) fn new(host: RaftHost, router: Arc<Router>, types: KnownNames) -> Self {
        Self { host, router, types, timeout: Duration::from_secs(60), added: Arc::default() }
    }

    fn added(&self) -> MutexGuard<'_, Hosts> {
        self.added.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the same handle with another timeout. The default is one minute. A backup or a restore has it for each of its steps.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(Duration::from_secs(365 * 86_400)), ..self.clone() }
    }

    /// Returns this host, for the status and the metrics of its groups.
    pub fn host(&self) -> &RaftHost {
        &self.host
    }

    /// Returns this host's member of the directory, which is group 1. Its members are the hosts of the cluster. If it
    /// [stops](RaftAdmin::stopped), restart the host.
    pub fn directory(&self) -> RaftAdmin {
        self.router.directory.raft.admin()
    }

    /// Returns where the shards are, as far as this host knows. Never waits.
    pub fn shards(&self) -> Vec<ShardPlacement> {
        let list = |hosts: &Hosts| hosts.iter().copied().collect();
        let describe = |(shard, placement): (u32, &Placement)| ShardPlacement {
            shard,
            group: placement.group,
            members: list(&placement.members),
            moving_to: placement.target.as_ref().map(list),
            planned_leader: placement.leader,
        };
        (0..).zip(&self.router.directory.latest().shards).map(describe).collect()
    }

    /// Returns the hosts that are [being removed](Self::remove_host). Never waits.
    pub fn draining(&self) -> Vec<NodeId> {
        self.router.directory.latest().draining.iter().copied().collect()
    }

    /// Asks the leader of a shard. That wakes the shard if it is quiescent.
    ///
    /// # Errors
    /// If the shard has no leader within the timeout.
    pub async fn activity(&self, shard: u32) -> Result<ShardActivity, EntityError> {
        let (leader, summary) = self.router.summary(shard, self.timeout).await?;
        Ok(ShardActivity::of(leader, &summary))
    }

    /// Returns what the shards hold that this host leads, for metrics. It asks no other host, and wakes no shard. A shard that does not
    /// answer within the timeout is left out.
    pub async fn local_activity(&self) -> Vec<ShardActivity> {
        let mut led = self.host.admins();
        led.retain(|member| shard_of_group(member.group()).is_some() && leads_in_charge(&member.status()));
        let summaries = join_all(led.iter().map(|member| self.router.local_summary(member, self.timeout))).await;
        summaries.iter().flatten().map(|summary| ShardActivity::of(self.router.node, summary)).collect()
    }

    /// Returns how many calls and queries through this host have failed since its start, for metrics. A handler's own errors are results.
    pub fn failed_calls(&self) -> u64 {
        self.router.failed_calls.load(Ordering::Relaxed)
    }

    /// Returns how often the [tasks at the leaders](crate::Entities::at_leaders) of this host have failed since its start, for metrics.
    pub fn failed_tasks(&self) -> u64 {
        self.router.failed_tasks.load(Ordering::Relaxed)
    }

    /// Adds a host that was started with [`join`](raft_actor::HostBuilder::join), also one that has lost its disk, or calls off its
    /// removal. The host then [gets its share](Self::wait_for_share) of the shards.
    ///
    /// # Errors
    /// If the directory has no leader, or the address is invalid.
    pub async fn add_host(&self, host: impl Into<NodeId>, address: &str) -> Result<(), AdminError> {
        let host = host.into();
        let directory = self.directory().with_timeout(self.timeout);
        let deadline = self.router.now().after(self.timeout);
        self.added().insert(host);
        self.write(DirectoryCommand::SetDraining(host, false)).await?;
        let disk_in = |directory: &Directory| directory.hosts.get(&host).map(|record| record.disk);
        let former_disk = disk_in(&*self.router.directory.linearizable().await?);
        // A voter is tied to its disk, so a new disk begins as a learner.
        let has_other_disk =
            directory.joining().iter().any(|waiting| waiting.node_id == host && waiting.has_other_disk);
        loop {
            directory.read_barrier().await?;
            let status = directory.status();
            let (voters, learners) = status.members_after_change();
            let former = DesiredMembership::of_voters(voters.to_vec()).learners(learners.to_vec());
            let mut wanted = former.clone().address(host, address);
            if has_other_disk || !wanted.voters.contains(&host) {
                wanted.voters.remove(&host);
                wanted.learners.insert(host);
            }
            match directory.replace_membership(former, wanted).await {
                Err(
                    MembershipError::Outdated { .. }
                    | MembershipError::InProgress { .. }
                    | MembershipError::Superseded { .. }
                    | MembershipError::Unknown { .. },
                ) if self.router.now() < deadline => {
                    self.router.sleep(self.router.election_timeout() / 10).await;
                }
                outcome => break outcome.map(drop)?,
            }
        }
        // Until the new disk is registered, the shards look complete, and a caller would not wait for them to be rebuilt.
        let is_registered = self.router.directory.wait_for(|latest| !has_other_disk || disk_in(latest) != former_disk);
        self.router.within(self.timeout, is_registered).await.map(drop).ok_or(AdminError::StillMoving {})
    }

    /// Moves all shards away from a host, and then removes it. The host may be dead. If fewer hosts remain than a shard should have
    /// members, the shards have fewer members afterwards; [`check_removal`](Self::check_removal) finds that out before.
    ///
    /// # Errors
    /// After [`AdminError::StillMoving`], the removal goes on by itself.
    pub async fn remove_host(&self, host: impl Into<NodeId>) -> Result<(), AdminError> {
        let host = host.into();
        let directory = self.router.directory.linearizable().await?;
        if directory.hosts.keys().all(|other| *other == host || directory.draining.contains(other)) {
            return Err(AdminError::LastHost(host));
        }
        let revision = self.write(DirectoryCommand::SetDraining(host, true)).await?;
        let is_removed = async {
            if host == self.router.node {
                // A removed host gets no further entries of the directory.
                self.directory()
                    .watch()
                    .wait_for(|status| status.was_removed || !status.addresses.contains_key(&host))
                    .await
                    .is_ok()
            } else {
                let latest = self
                    .router
                    .directory
                    .wait_for(|latest| latest.revision >= revision && !latest.draining.contains(&host))
                    .await;
                !latest.hosts.contains_key(&host)
            }
        };
        self.router
            .within(self.timeout, is_removed)
            .await
            .filter(|is_removed| *is_removed)
            .map(drop)
            .ok_or(AdminError::StillMoving {})
    }

    /// Waits until all hosts that were added have joined, and no shard has to move. Their leaders follow within a few seconds.
    /// It does not wait for a host that has been absent for [`rebuild_after`](crate::EntityOptions::rebuild_after), unless that
    /// host was [added](Self::add_host) through this one and has never joined, for example because its address is wrong.
    ///
    /// # Errors
    /// [`AdminError::StillMoving`] after the timeout.
    pub async fn wait_until_balanced(&self) -> Result<(), AdminError> {
        let view = &self.router.directory;
        let balanced = async {
            // The leader has to confirm the balance after this call, because a host may just have been added.
            let revision = self.write(DirectoryCommand::Review).await?;
            let have_joined = |latest: &Directory| {
                let members = &view.raft.status().addresses;
                self.added().iter().all(|host| latest.hosts.contains_key(host) || !members.contains_key(host))
            };
            view.wait_for(|latest| latest.revision >= revision && latest.is_balanced && have_joined(latest)).await;
            Ok(())
        };
        self.router.within(self.timeout, balanced).await.unwrap_or(Err(AdminError::StillMoving {}))
    }

    /// Waits for a moment at which no message between entities is on its way, for example at the end of a test. Messages that are
    /// [set aside](Self::set_aside) count only once they are released.
    ///
    /// # Errors
    /// If a shard has no leader, or there is no such moment within the timeout.
    pub async fn wait_until_delivered(&self) -> Result<(), AdminError> {
        let shards = self.router.shard_count(self.timeout).await?;
        let deadline = self.router.now().after(self.timeout);
        let mut arrived_before = None;
        while self.router.now() < deadline {
            let summaries = try_join_all((0..shards).map(|shard| self.router.summary(shard, self.timeout))).await?;
            let sent: u64 = summaries.iter().map(|(_, summary)| summary.sent_messages).sum();
            // The shards answer at different times. So compare what was sent by now with what had arrived a round earlier.
            if arrived_before == Some(sent) {
                return Ok(());
            }
            arrived_before = Some(sent - summaries.iter().map(|(_, summary)| summary.waiting_messages).sum::<u64>());
            arrived_before.take_if(|_| summaries.iter().any(|(_, summary)| summary.is_redelivering));
            self.router.sleep(Duration::from_millis(20)).await;
        }
        Err(AdminError::StillDelivering {})
    }

    /// Changes the directory, and returns its revision. A new leader may overwrite the command, so it is written again.
    pub(crate) fn write(&self, command: DirectoryCommand) -> BoxFuture<'_, Result<u64, AdminError>> {
        Box::pin(async move {
            let router = &self.router;
            let pause = self.router.election_timeout() / 20;
            let deadline = router.now().after(self.timeout);
            loop {
                let session = router.directory.raft.with_timeout(deadline.since(router.now())).session();
                match session.write(command.clone()).await {
                    Err(WriteError::NoLeader { is_member: true, .. }) if router.now().after(2 * pause) < deadline => {
                        router.sleep(pause).await
                    }
                    outcome => return Ok(outcome?),
                }
            }
        })
    }
}

impl fmt::Debug for EntityAdmin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntityAdmin").field("node", &self.router.node).finish_non_exhaustive()
    }
}

/// The entity types and commands of this build.
#[derive(Clone)]
pub(crate) struct KnownNames {
    pub(crate) types: Arc<[&'static str]>,
    pub(crate) check_message: fn(&[u8]) -> Result<(), String>,
}
