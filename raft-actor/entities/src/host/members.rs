//! Creates and destroys this host's members of shards.
//!
//! It does one thing at a time, and acts only on a directory that is newer than the host's start and names the host's present disk.
//! So it never undoes what it has reported, and never takes a new disk for the member that the old one held.
//!
//! A member that cannot take part is reported as lost, like one on a lost disk. The shard removes it, and only then is it destroyed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use actix::prelude::{Actor, Context, Handler};
use futures_util::future::{LocalBoxFuture, join_all, join3};
use futures_util::{StreamExt, stream};
use raft_actor::consensus::Time;
use raft_actor::internal::{HostExtension, founded_by_majority};
use raft_actor::state_machine::SnapshotError;
use raft_actor::{BecameLeader, GroupError, GroupId, GroupOptions, LogIndex, RaftAdmin, RaftHost, StartError};
use tokio::sync::Notify;
use tokio::task::{JoinHandle, spawn_local};

use super::any_shard::{MemberStart, ShardMember, StartShard};
use super::{courier, mover};
use crate::directory::{Directory, DirectoryCommand, HostRecord, Placement, Report, shard_of_group};
use crate::protocol::Share;
use crate::routing::Router;
use crate::routing::leading::is_standby;
use crate::shard::member::Signals;

/// Maximum number of shards that load their snapshots at the same time.
const OPENING_MAX: usize = 4;
/// How long a member that has failed waits for its next start, in election timeouts.
const RESTART_AFTER: u32 = 10;

pub(super) struct LocalMembers {
    host: RaftHost,
    router: Arc<Router>,
    start_shard: StartShard,
    running: BTreeMap<GroupId, (RaftAdmin, OwnedTask)>,
    /// When each member was last started, with or without success.
    started_at: BTreeMap<GroupId, Time>,
    /// The members that cannot start, because their files are damaged.
    damaged: BTreeSet<GroupId>,
    /// While this has an owner, the host offers no new version of commands.
    version_holders: Weak<()>,
}

struct ElectionListener(Arc<Notify>);

impl Actor for ElectionListener {
    type Context = Context<Self>;
}

impl Handler<BecameLeader> for ElectionListener {
    type Result = ();

    fn handle(&mut self, _: BecameLeader, _: &mut Context<Self>) {
        self.0.notify_waiters();
    }
}

/// Only the directory changes the members, the leaders and the versions of shards.
fn group_options() -> GroupOptions {
    HostExtension::following_versions(
        GroupOptions::default().add_nodes(false).replace_after(None).spread_leaders(false),
    )
}

/// Returns whether another replica can make up for an error. A build that cannot load a snapshot would fail with that one, too.
fn is_damage(error: &GroupError) -> bool {
    const EIO: i32 = 5;
    match error {
        GroupError::Start(StartError::Snapshot(SnapshotError::Io { source, .. })) => {
            cfg!(unix) && source.raw_os_error() == Some(EIO)
        }
        GroupError::Start(
            StartError::Snapshot(SnapshotError::Damaged { .. })
            | StartError::SnapshotMissing { .. }
            | StartError::NobodyToRepair { .. },
        ) => true,
        _ => false,
    }
}

impl LocalMembers {
    pub(super) fn new(host: RaftHost, router: Arc<Router>, start_shard: StartShard, version_holders: Weak<()>) -> Self {
        let (running, started_at, damaged) = Default::default();
        Self { host, router, start_shard, running, started_at, damaged, version_holders }
    }

    /// Returns the groups of shards on this host's disk.
    fn stored(&self) -> BTreeMap<GroupId, u32> {
        self.host.groups().into_keys().filter_map(|group| Some((group, shard_of_group(group)?))).collect()
    }

    /// Starts the members on the disk, without waiting for the directory.
    pub(super) async fn open_all(&mut self) -> Result<(), StartError> {
        let stored = self.stored();
        self.router.health.lock().share = if stored.is_empty() { Share::New } else { Share::Restarted };
        let opening =
            stream::iter(stored).map(async |(group, shard)| (group, shard, self.start(shard, group, None).await));
        for (group, shard, outcome) in opening.buffer_unordered(OPENING_MAX).collect::<Vec<_>>().await {
            match outcome {
                Ok(member) => drop(self.running.insert(group, member)),
                Err(error) if is_damage(&error) => {
                    self.started_at.insert(group, self.router.now());
                    self.record_failed_start(shard, group, &error);
                }
                Err(GroupError::Start(error)) => return Err(error),
                Err(_) => return Err(StartError::Crashed),
            }
        }
        Ok(())
    }

    fn record_failed_start(&mut self, shard: u32, group: GroupId, error: &GroupError) {
        let node = self.router.node;
        self.running.remove(&group);
        self.router.health.record_failure(group, error, LogIndex::ZERO);
        if !is_damage(error) {
            crate::log::error!(
                %node,
                shard,
                %group,
                %error,
                "this host cannot start its member of a shard, and will try again"
            );
        } else if self.damaged.insert(group) {
            crate::log::error!(%node, shard, %group, %error,
                "this host's copy of a shard is damaged. The host rebuilds it by itself if the shard has a leader; check the disk");
        }
    }

    /// Opens a member, or creates it with these options.
    async fn start(
        &self,
        shard: u32,
        group: GroupId,
        new: Option<GroupOptions>,
    ) -> Result<(RaftAdmin, OwnedTask), GroupError> {
        let signals = Arc::new(Signals::on_host_with(self.router.host.build().cloned()));
        let may_start_threads = !self.router.host.is_on_one_thread();
        let start = MemberStart {
            is_new: new.is_some(),
            may_start_threads,
            signals: Arc::clone(&signals),
            key_limits: self.router.host.key_limits(),
            job_bytes_max: self.router.options.job_bytes_max,
        };
        let state = (self.start_shard)(&self.host, group, new.unwrap_or_else(group_options), start).await?;
        let raft = state.admin();
        let member = ShardMember {
            shard,
            raft: raft.clone(),
            state,
            router: Arc::clone(&self.router),
            elected: Arc::default(),
            signals,
        };
        let version_hold = if is_standby(&raft.status()) { self.version_holders.upgrade() } else { None };
        let tasks = OwnedTask::spawn(async move {
            let _listed = member.router.leading.add_member(shard, member.raft.clone());
            let listener = ElectionListener(Arc::clone(&member.elected)).start();
            member.raft.subscribe::<BecameLeader>(listener.clone());
            // Each future is polled only when it was woken itself, because the courier is woken often.
            let mut moving = stream::FuturesUnordered::from_iter([mover::run(&member)]);
            tokio::select! {
                biased;
                _ = member.raft.stopped() => {}
                _ = join3(courier::run(&member), moving.next(), hold_until_in_charge(&member.raft, version_hold)) => {}
            }
        });
        Ok((raft, tasks))
    }

    pub(super) async fn follow_directory(&mut self) {
        let router = Arc::clone(&self.router);
        let mut record = None;
        // A removed host gets no further entries, so it never sees its registration. If it repeated that, it would return each time that
        // the leader has forgotten it.
        let mut registered_at = 0;
        loop {
            let retry_at = router.now().after(router.election_timeout() / 10);
            self.restart_failed().await;
            if record.is_none() {
                record = router.directory.linearizable().await.ok().map(|directory| own_record(&router, &directory));
                router.health.lock().is_current = record.is_some();
            }
            let directory = router.directory.latest();
            let Some(record) = &record else {
                router.host.clock().sleep_until(retry_at).await;
                continue;
            };
            if directory.hosts.get(&router.node) == Some(record) {
                self.create_missing(&directory).await;
                self.destroy_unneeded(&directory).await;
            } else if directory.revision >= registered_at {
                match router.directory.raft.write(DirectoryCommand::Register(router.node, record.clone())).await {
                    Ok(revision) => registered_at = revision,
                    Err(error) => crate::log::debug!(%error, "this host cannot offer itself for shards yet"),
                }
            }
            router.within(router.election_timeout(), router.directory.changed_since(&directory)).await;
        }
    }

    async fn restart_failed(&mut self) {
        for (group, shard) in self.stored() {
            if self.running.get(&group).is_none_or(|(raft, _)| self.router.health.notice_failure(raft)) {
                self.try_to_start(shard, group, None).await;
            }
        }
    }

    async fn try_to_start(&mut self, shard: u32, group: GroupId, new: Option<GroupOptions>) {
        let now = self.router.now();
        let pause = self.router.election_timeout() * RESTART_AFTER;
        if self.started_at.get(&group).is_some_and(|last| now.since(*last) < pause) {
            return;
        }
        self.started_at.insert(group, now);
        match self.start(shard, group, new).await {
            Ok(member) => {
                self.running.insert(group, member);
                self.damaged.remove(&group);
            }
            Err(GroupError::HostStopped) => {}
            Err(error) => self.record_failed_start(shard, group, &error),
        }
    }

    /// Returns whether a member can never take the place that the directory gives it.
    ///
    /// A founder has the first entry, and any other member has caught up before it counts. So a member without entries is a founder
    /// that has crashed while it stored that entry. It has opened as one that joins, and such a disk never gets a founder's vote.
    async fn is_lost(&self, shard: u32, placement: &Placement) -> bool {
        let is_founder_or_member = !placement.is_founded() || placement.members.contains(&self.router.node);
        let status =
            if is_founder_or_member { self.running.get(&placement.group).map(|(raft, _)| raft.status()) } else { None };
        if self.damaged.contains(&placement.group) {
            // Without a leader, the damaged files may be the last copy. An operator can still put good ones back.
            !placement.is_founded()
                || (placement.is_held_by(self.router.node) && self.goes_on_elsewhere(shard, placement.group).await)
        } else {
            status.is_some_and(|status| status.last_log_index == LogIndex::ZERO && !status.damaged)
        }
    }

    async fn create_missing(&mut self, directory: &Directory) {
        let router = Arc::clone(&self.router);
        let stored = self.stored();
        let mut reports = Vec::new();
        let is_own = |placement: &Placement| placement.names(router.node) && !placement.lost.contains(&router.node);
        for (shard, placement) in (0..).zip(&directory.shards).filter(|(_, placement)| is_own(placement)) {
            let group = placement.group;
            let is_held = placement.is_held_by(router.node);
            let mut is_stored = stored.contains_key(&group);
            if (is_held && !is_stored) || self.is_lost(shard, placement).await {
                reports.push((shard, placement.epoch, Report::Lost(router.node)));
                continue;
            }
            if !is_held && self.damaged.contains(&group) && self.goes_on_elsewhere(shard, group).await {
                is_stored = !self.destroy(shard, group).await;
            }
            if !is_stored {
                // The directory lets only one disk of each host found a group.
                let options = if placement.is_founded() {
                    group_options().rejoin()
                } else {
                    founded_by_majority(group_options(), placement.founders.clone())
                };
                self.try_to_start(shard, group, Some(options)).await;
            }
            if !is_held && self.running.contains_key(&group) {
                reports.push((shard, placement.epoch, Report::Prepared(router.node)));
            }
        }
        // A report that is lost is made again in the next round.
        let revisions =
            join_all(reports.into_iter().map(|(shard, epoch, report)| router.directory.report(shard, epoch, report)))
                .await;
        let last = revisions.into_iter().flatten().max().unwrap_or(0);
        router.within(router.election_timeout(), router.directory.wait_for(|latest| latest.revision >= last)).await;
    }

    async fn destroy_unneeded(&mut self, directory: &Directory) {
        let node = self.router.node;
        let is_unneeded = async |(group, shard): (GroupId, u32)| {
            let placement = directory.shard(shard)?;
            let has_moved =
                placement.group == group && !placement.names(node) && self.goes_on_elsewhere(shard, group).await;
            (has_moved || placement.group > group).then_some((group, shard))
        };
        for (group, shard) in join_all(self.stored().into_iter().map(is_unneeded)).await.into_iter().flatten() {
            self.destroy(shard, group).await;
        }
        // A member that could not even be created is no concern once the shard goes elsewhere.
        let stored = self.stored();
        let is_named = |group| directory.placement_of(group).is_some_and(|placement| placement.names(node));
        let unneeded = self.started_at.extract_if(.., |group, _| !stored.contains_key(group) && !is_named(*group));
        unneeded.for_each(|(group, _)| self.router.health.forget(group));
    }

    /// Returns whether the member is gone.
    async fn destroy(&mut self, shard: u32, group: GroupId) -> bool {
        let node = self.router.node;
        let outcome = self.host.destroy_group(group).await;
        match &outcome {
            Ok(()) => crate::log::info!(%node, shard, "a shard has left this host"),
            Err(GroupError::HostStopped) => {}
            Err(error) => crate::log::warn!(%node, shard, %error, "this host cannot delete a shard that has left it"),
        }
        self.running.remove(&group);
        self.started_at.remove(&group);
        self.damaged.remove(&group);
        self.router.health.forget(group);
        outcome.is_ok()
    }

    /// A second opinion before data is deleted: the shard has a leader, and this host is not among its voters.
    async fn goes_on_elsewhere(&self, shard: u32, group: GroupId) -> bool {
        let has_leader = self.router.summary(shard, 2 * self.router.election_timeout()).await.is_ok();
        let status = self.running.get(&group).map(|(raft, _)| raft.status());
        has_leader
            && status.is_none_or(|status| {
                status.leader_id.is_none() || status.was_removed || !status.voters.contains(&status.node_id)
            })
    }
}

/// A shard may fail its trial, and then needs the earlier build, which could not start once the directory's version has risen.
async fn hold_until_in_charge(member: &RaftAdmin, version_hold: Option<Arc<()>>) {
    if version_hold.is_some() {
        // An error means that the member has stopped.
        let _ = member.watch().wait_for(|status| !is_standby(status)).await;
    }
}

/// A host that has lost its label keeps its zone, because two members of a shard could otherwise move into one zone.
fn own_record(router: &Router, directory: &Directory) -> HostRecord {
    let labels = router.directory.raft.admin().labels().remove(&router.node);
    let disk = router.host.directory();
    let mut zone = labels.and_then(|mut labels| labels.remove(raft_actor::internal::ZONE_LABEL));
    if zone.is_none()
        && let Some(former) = directory.hosts.get(&router.node).and_then(|record| record.zone.as_ref())
    {
        crate::log::warn!(
            node = %router.node,
            "this host has no label zone any more, so it keeps its zone {former:?}. Give it the label again"
        );
        zone = Some(former.clone());
    }
    HostRecord { disk, zone }
}

/// A task that ends when this is dropped.
pub(super) struct OwnedTask(pub(super) JoinHandle<()>);

impl OwnedTask {
    pub(super) fn spawn(task: impl Future<Output = ()> + 'static) -> Self {
        Self(spawn_local(Box::pin(task) as LocalBoxFuture<'static, ()>))
    }
}

impl Drop for OwnedTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}
