//! Watches the free space of the log's disk. Tells the nodes when they must take no more commands, and when they have to
//! free their logs. The module `reclaimer` decides the latter.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::{DiskSpace, GroupId};

use super::{LogReplyRecipients, LogStorageActor};
use crate::log_storage::LogError;
use crate::log_storage::machine_space::MachineSpace;
use crate::log_storage::reclaim_space::{
    GroupSpace, LogReclaimState, MeasuredSpace, SpaceReclaimer, allowance_bytes, kept_bytes,
};

/// Time between two measurements of the free space.
const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// Time between two measurements while space is being freed.
const MEASURE_SOON: Duration = Duration::from_millis(50);
/// The free space is also measured whenever this fraction of the log's reserve was written. A fast disk can take more
/// than the whole reserve in a second.
const MEASUREMENTS_PER_RESERVE: u64 = 8;
/// Maximum number of steps by which the log shrinks while writes wait. Freeing the active segment takes three, and only
/// the last one gives space back.
const SHRINK_STEPS_MAX: u32 = 4;

/// What the log tells a node about the space of its disk.
#[derive(Debug, Clone, Message)]
#[rtype(result = "()")]
pub(crate) enum DiskSpaceNotice {
    /// The node is to report here how much space its group takes up.
    Watched(Arc<GroupSpaceUsage>),
    /// How much space the log has for more entries.
    Changed(DiskSpace),
    /// Number of bytes of commands that the group may store from now on, although the disk is full.
    Allowance(u64),
    /// The node is to take a snapshot, compact its log except for this tail, and then call
    /// [`GroupSpaceUsage::report_reclaim_outcome`].
    FreeLog { tail_bytes_max: u64 },
}

/// The space that a group takes up. Its node writes it, and the log's actor reads it.
#[derive(Debug, Default)]
pub(crate) struct GroupSpaceUsage {
    /// Size of the applied entries in the log.
    pub(crate) log_bytes: AtomicU64,
    /// Size of the newest snapshot.
    pub(crate) snapshot_bytes: AtomicU64,
    /// The space that the state machine needs, if it tells that.
    pub(crate) machine: OnceLock<Arc<MachineSpace>>,
    is_freeing: AtomicBool,
    has_failed: AtomicBool,
}

impl GroupSpaceUsage {
    /// Reports the outcome of [`DiskSpaceNotice::FreeLog`]. The sizes must be up to date.
    pub(crate) fn report_reclaim_outcome(&self, has_failed: bool) {
        self.has_failed.store(has_failed, Ordering::Relaxed);
        self.is_freeing.store(false, Ordering::Release);
    }

    fn read(&self, group: GroupId) -> GroupSpace {
        let attempt = match (self.is_freeing.load(Ordering::Acquire), self.has_failed.load(Ordering::Relaxed)) {
            (true, _) => LogReclaimState::UnderWay,
            (false, true) => LogReclaimState::Failed,
            (false, false) => LogReclaimState::Succeeded,
        };
        let [log_bytes, snapshot_bytes] = [&self.log_bytes, &self.snapshot_bytes].map(|n| n.load(Ordering::Relaxed));
        let planned_bytes = self.machine.get().map(|machine| machine.planned_bytes(snapshot_bytes));
        GroupSpace { group, log_bytes, snapshot_bytes, planned_bytes, attempt }
    }
}

/// What the log's actor knows about the space of its disk.
#[derive(Default)]
pub(super) struct DiskSpaceMonitor {
    /// How much space there is for more entries, as the nodes were last told.
    level: DiskSpace,
    /// The allowance that the nodes were last told since the room changed.
    allowance_bytes: Option<u64>,
    usages: BTreeMap<GroupId, Arc<GroupSpaceUsage>>,
    reclaimer: SpaceReclaimer,
    /// Size of the entries that were written since the last measurement.
    pub(super) unmeasured_bytes: u64,
    /// The timer of the next measurement. `None` if the log does not know its free space.
    timer: Option<SpawnHandle>,
}

impl LogStorageActor {
    /// Begins to watch the space of a group that has started.
    pub(super) fn watch_group_space(&mut self, client: &LogReplyRecipients) {
        let usage = Arc::<GroupSpaceUsage>::default();
        self.watch.usages.insert(client.group, Arc::clone(&usage));
        client.space_notices.do_send(DiskSpaceNotice::Watched(usage));
        if self.watch.level != DiskSpace::Enough {
            client.space_notices.do_send(DiskSpaceNotice::Changed(self.watch.level));
        }
        if let Some(bytes) = self.watch.allowance_bytes {
            client.space_notices.do_send(DiskSpaceNotice::Allowance(bytes));
        }
    }

    /// Measures the free space if much was written since the last time, or if a write has found too little.
    pub(super) fn watch_space_if_due(&mut self, ctx: &mut Context<Self>) {
        let is_due = match self.watch.timer {
            Some(_) => self.watch.unmeasured_bytes > self.storage.lock().reserve_bytes() / MEASUREMENTS_PER_RESERVE,
            None => self.watch.level != DiskSpace::Enough,
        };
        if is_due {
            self.watch_space(ctx);
        }
    }

    /// Measures the free space now and from then on once a second, if the log knows it. Frees space if it is short.
    pub(super) fn watch_space(&mut self, ctx: &mut Context<Self>) {
        if let Some(timer) = self.watch.timer.take() {
            ctx.cancel_future(timer);
        }
        let Some(disk) = self.measure_space() else { return self.report_space() };
        let is_busy = match self.reclaim_space(disk) {
            Ok(is_busy) => is_busy,
            Err(error) => return self.fail(error, ctx),
        };
        let clock = self.clock.clone();
        let wait = if is_busy { MEASURE_SOON } else { MEASURE_EVERY };
        let later = async move { clock.sleep(wait).await }.into_actor(self);
        self.watch.timer = Some(ctx.spawn(later.map(|(), actor, ctx| {
            actor.watch.timer = None;
            // A sync also notices a deleted log. Without this one, an idle node would go on counting as a voter.
            let synced = if actor.syncing.is_none() { actor.storage.lock().sync() } else { Ok(()) };
            match synced {
                Ok(()) => actor.watch_space(ctx),
                Err(error) => actor.fail(error, ctx),
            }
        })));
    }

    /// Returns `None` if the log knows of no limit to its space.
    fn measure_space(&mut self) -> Option<MeasuredSpace> {
        let mut storage = self.storage.lock();
        let groups = self.watch.usages.iter().map(|(group, usage)| usage.read(*group));
        let kept_bytes = kept_bytes(groups, storage.reserve_bytes());
        storage.keep_free(kept_bytes);
        let free_bytes = storage.measure_room();
        let level = storage.room();
        self.share.counters.record_free_bytes(free_bytes);
        self.watch.unmeasured_bytes = 0;
        let free_bytes = free_bytes.or((level != DiskSpace::Enough).then_some(0))?;
        Some(MeasuredSpace { level, free_bytes, unit_bytes: storage.reserve_bytes() })
    }

    /// Frees space as far as necessary, and tells the nodes the outcome. Returns whether there may be more to do soon.
    fn reclaim_space(&mut self, mut disk: MeasuredSpace) -> Result<bool, LogError> {
        let runs = |group: &GroupId| self.clients.get(group).is_some_and(|client| client.space_notices.is_running());
        self.watch.usages.retain(|group, _| runs(group));
        let groups: Vec<GroupSpace> = self.watch.usages.iter().map(|(group, usage)| usage.read(*group)).collect();
        let mut steps = 0;
        while steps < SHRINK_STEPS_MAX && disk.is_short(&groups) && self.storage.lock().shrink()? {
            disk = self.measure_space().unwrap_or(disk);
            steps += 1;
        }
        let was_under_way = self.watch.reclaimer.is_in_progress();
        let plan = self.watch.reclaimer.plan(self.clock.now(), &disk, &groups);
        self.storage.lock().lend_reserve(plan.lends_reserve)?;
        self.report_space();
        for group in plan.groups {
            crate::log::info!(
                %group,
                free_bytes = disk.free_bytes,
                "the disk is short of space; a snapshot frees the log"
            );
            self.watch.usages[&group].is_freeing.store(true, Ordering::Release);
            self.clients[&group]
                .space_notices
                .do_send(DiskSpaceNotice::FreeLog { tail_bytes_max: plan.tail_bytes_max });
        }
        self.report_full_disk_allowance(disk.free_bytes);
        Ok(steps > 0 || was_under_way || self.watch.reclaimer.is_in_progress())
    }

    /// Tells the nodes if the log's space for more entries has changed since they were last told.
    pub(super) fn report_space(&mut self) {
        let level = self.storage.lock().room();
        if std::mem::replace(&mut self.watch.level, level) == level {
            return;
        }
        let free_bytes = self.share.counters.read().disk_free_bytes;
        match level {
            DiskSpace::Enough => {
                crate::log::info!(free_bytes, "the disk has space again; this node takes commands again")
            }
            DiskSpace::Low => crate::log::error!(
                free_bytes,
                "the disk is nearly full: this node takes no more commands from clients, and leaves leading to others. \
                 If no snapshot ends that, free some space or enlarge the disk; it notices that by itself"
            ),
            DiskSpace::Full => crate::log::error!(
                free_bytes,
                "the disk is full: this node stores only what the cluster cannot do without, in the space that it had \
                 reserved. If no snapshot ends that, free some space or enlarge the disk; it notices that by itself"
            ),
        }
        self.notify_all(&DiskSpaceNotice::Changed(level));
        self.watch.allowance_bytes = None;
        self.report_full_disk_allowance(0);
    }

    /// Tells the nodes how many commands they may store on a full disk, if that has changed.
    fn report_full_disk_allowance(&mut self, free_bytes: u64) {
        if self.watch.level != DiskSpace::Full {
            return;
        }
        // A snapshot that is being written may take the free space.
        let free_bytes = if self.watch.reclaimer.is_in_progress() { 0 } else { free_bytes };
        let storage = self.storage.lock();
        let left_bytes = storage.reserve_left_bytes().saturating_add(free_bytes);
        let bytes = allowance_bytes(left_bytes, storage.reserve_bytes(), self.clients.len());
        if self.watch.allowance_bytes.replace(bytes) != Some(bytes) {
            self.notify_all(&DiskSpaceNotice::Allowance(bytes));
        }
    }

    fn notify_all(&self, news: &DiskSpaceNotice) {
        self.clients.values().for_each(|client| client.space_notices.do_send(news.clone()));
    }
}
