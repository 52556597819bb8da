//! The actor that owns a host's log.

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use indexmap::IndexMap;
use raft_actor_core::{GroupId, Time, WriteSeq};
use rustc_hash::FxBuildHasher;

use super::{GroupWrite, LogCounts, LogError, LogStorage};
use crate::busy_poll::CpuYielder;
use crate::clock::{Clock, SimulatedWork};
use crate::member_recipient::{MemberKey, MemberRecipient};
use crate::remedy::Remedy;

mod disk_space;
mod writer;

use disk_space::DiskSpaceMonitor;
pub(crate) use disk_space::{DiskSpaceNotice, GroupSpaceUsage};
use writer::{Flush, SharedStorage, WriteRefused};
pub(crate) use writer::{LogWriter, Persist, Persisted, SharedLogState};

/// How long the log must receive no writes before it does work that can wait, such as preparing a file for later
/// entries.
const IDLE_AFTER: Duration = Duration::from_millis(20);

/// How long a log on its own thread waits for more writes that it can sync together. This is shorter than a sync.
const GROUP_COMMIT_DELAY: Duration = Duration::from_micros(100);
/// Maximum number of times that a waiting log looks for more writes, in case the clock stands still.
const POLLS_MAX: usize = 10_000;

/// Tells a node that the log has failed or that its actor has ended. The content of the disk is unknown until the log
/// is opened again.
#[derive(Debug, Clone, Message)]
#[rtype(result = "()")]
pub(crate) struct StorageFailed {
    /// The log's error. `None` if the actor ended without an error.
    pub(crate) error: Option<Arc<LogError>>,
}

/// Tells the log's actor where to report failures and the disk's space to the member of a group.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct LogReplyRecipients {
    pub(crate) group: GroupId,
    pub(crate) failed: MemberRecipient<StorageFailed>,
    pub(crate) space_notices: MemberRecipient<DiskSpaceNotice>,
}

/// Tells the log's actor that a group's node has stopped. The actor drops the group's writes that are not in the log
/// yet.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct ForgetLogReplyRecipients(pub(crate) GroupId);

/// Gives the log to a function, which runs on the log's thread after all writes that were ordered before.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct RunOnLog(pub(crate) LogTask);

type LogTask = Box<dyn FnOnce(&mut dyn LogStorage) + Send>;

/// Closes the log, after performing all writes that were ordered before.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct CloseLog;

/// Asks the log to free the space it has reserved, because the disk is too full for something else, such as a snapshot.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct ReleaseSpace;

/// Owns a [`LogStorage`]. Performs one write and one sync for all writes that nodes have queued since the last sync
/// (group commit).
///
/// The actor runs on a thread of its own, or on the node's thread if the log is volatile. It ends after a failed write
/// or sync, and is never restarted.
pub(crate) struct LogStorageActor {
    storage: SharedStorage,
    clients: IndexMap<GroupId, LogReplyRecipients, FxBuildHasher>,
    clock: Clock,
    /// Writes of groups whose [`LogReplyRecipients`] has not arrived yet. Writes do not go through the actor's mailbox, so they
    /// may overtake that message. They wait here for it, each with the number of its thread.
    early: Vec<(usize, Persist)>,
    queue: Vec<GroupWrite>,
    /// The confirmation of each write in `queue`.
    confirmations: Vec<Confirmation>,
    /// Whether the actor has a thread to itself. It may then block while it waits for more writes.
    is_alone: bool,
    yielder: CpuYielder,
    /// Number of entries in the previous write.
    entries_before: u64,
    /// Data that was written and whose sync is not finished. In a simulation, this sync takes virtual time.
    syncing: Option<UnsyncedWrites>,
    share: SharedLogState,
    idle_timer: Option<SpawnHandle>,
    /// Whether there were writes since the idle timer started.
    wrote_lately: bool,
    watch: DiskSpaceMonitor,
}

/// Data that was written and not synced yet.
struct UnsyncedWrites {
    /// When the write to the log began, to measure how long it takes together with its sync.
    began: Time,
    confirmations: Vec<Confirmation>,
    counts: LogCounts,
}

/// The number of a thread, a member on that thread, and the number of the member's write.
type Confirmation = (usize, MemberKey, WriteSeq);

impl LogStorageActor {
    pub(crate) fn new(storage: Box<dyn LogStorage>, clock: Clock, share: SharedLogState) -> Self {
        Self {
            storage: SharedStorage::new(storage),
            clock,
            clients: IndexMap::default(),
            early: Vec::new(),
            queue: Vec::new(),
            confirmations: Vec::new(),
            is_alone: false,
            yielder: CpuYielder::default(),
            entries_before: 0,
            syncing: None,
            share,
            idle_timer: None,
            wrote_lately: false,
            watch: DiskSpaceMonitor::default(),
        }
    }

    /// Starts the log on a thread of its own.
    pub(crate) fn start_on_own_thread(
        arbiter: &ArbiterHandle,
        storage: Box<dyn LogStorage>,
        clock: Clock,
        share: SharedLogState,
    ) -> Addr<Self> {
        Self::start_in_arbiter(arbiter, move |_| {
            let mut log = Self::new(storage, clock, share);
            log.is_alone = true;
            log
        })
    }

    /// Starts the log on the host's thread. Also returns a writer for each thread of groups. If the log needs no disk,
    /// these write to it with a function call.
    pub(crate) fn start_on_node_thread(self) -> (Addr<Self>, Vec<LogWriter>) {
        let is_immediate = self.storage.lock().is_volatile() && self.clock.takes_no_time();
        // Only the actor watches the free space, so it has to see the writes to a log whose space is limited.
        let here = (is_immediate && self.storage.lock().measure_room().is_none()).then(|| self.storage.clone());
        let share = self.share.clone();
        let actor = self.start();
        let writers = match here {
            Some(storage) => share.direct_writers(storage, actor.clone().recipient()),
            None => share.queueing_writers(&actor.clone().recipient()),
        };
        (actor, writers)
    }

    /// Waits briefly for more writes if the queued ones have less than half as many entries as the previous write.
    /// Clients that were answered together send their next requests one after another. Syncing after the first few
    /// would make the rest wait for another sync.
    fn wait_for_more_writes(&mut self) {
        let until = self.clock.now().after(GROUP_COMMIT_DELAY);
        let is_little = || {
            let ordered = self.share.queued_entries();
            0 < ordered && 2 * ordered < self.entries_before
        };
        for _ in 0..POLLS_MAX {
            if !is_little() || self.clock.now() >= until || !self.yielder.try_yield() {
                break;
            }
        }
    }

    /// Takes all writes that the nodes have queued.
    fn take_writes(&mut self) {
        let orders = self.share.take_writes();
        for (thread, order) in std::mem::take(&mut self.early).into_iter().chain(orders) {
            if !self.clients.contains_key(&order.write.group) {
                self.early.push((thread, order));
                continue;
            }
            self.confirmations.push((thread, order.member, order.seq));
            self.queue.push(order.write);
        }
    }

    /// Performs and syncs all queued writes, unless a sync is in progress. In that case they are performed after it.
    fn flush(&mut self, ctx: &mut Context<Self>) -> Result<(), LogError> {
        if self.syncing.is_some() {
            return Ok(());
        }
        if self.is_alone {
            self.wait_for_more_writes();
        }
        self.take_writes();
        if self.queue.is_empty() {
            return Ok(());
        }
        self.wrote_lately = true;
        let began = self.clock.now();
        self.share.counters.sync_timer().begin(began);
        self.storage.lock().write(&self.queue)?;
        self.report_space();
        self.watch.unmeasured_bytes += self.queue.iter().map(GroupWrite::entry_bytes).sum::<u64>();
        let counts = LogCounts::for_one_sync(&self.queue);
        self.entries_before = counts.entries;
        self.queue.clear();
        self.syncing = Some(UnsyncedWrites { began, confirmations: std::mem::take(&mut self.confirmations), counts });
        let duration = self.clock.duration_of(SimulatedWork::Sync);
        if duration.is_zero() {
            return self.sync();
        }
        let clock = self.clock.clone();
        let synced = async move { clock.sleep(duration).await }.into_actor(self);
        ctx.spawn(synced.map(|(), actor, ctx| {
            let outcome = actor.sync().and_then(|()| actor.flush(ctx));
            actor.continue_work(outcome, ctx);
        }));
        Ok(())
    }

    /// Syncs what was written, and tells the nodes.
    fn sync(&mut self) -> Result<(), LogError> {
        let Some(UnsyncedWrites { began, confirmations, counts }) = self.syncing.take() else { return Ok(()) };
        self.storage.lock().sync()?;
        let now = self.clock.now();
        self.share.counters.sync_timer().end(now);
        self.share.counters.record_sync(counts, now.since(began));
        self.share.confirm(confirmations);
        Ok(())
    }

    /// Performs and syncs all queued writes at once, without waiting for more.
    fn flush_now(&mut self, ctx: &mut Context<Self>) -> Result<(), LogError> {
        self.sync()?;
        self.flush(ctx)?;
        self.sync()
    }

    fn continue_work(&mut self, outcome: Result<(), LogError>, ctx: &mut Context<Self>) {
        match outcome {
            Ok(()) => {
                self.schedule_idle_work(ctx);
                self.watch_space_if_due(ctx);
            }
            Err(error) => self.fail(error, ctx),
        }
    }

    fn fail(&mut self, error: LogError, ctx: &mut Context<Self>) {
        crate::log::error!(%error, remedy = error.remedy().map(Remedy::logged), "the log stops");
        self.notify_nodes(Some(Arc::new(error)));
        ctx.stop();
    }

    fn notify_nodes(&mut self, error: Option<Arc<LogError>>) {
        for client in std::mem::take(&mut self.clients).into_values() {
            client.failed.do_send(StorageFailed { error: error.clone() });
        }
    }

    fn schedule_idle_work(&mut self, ctx: &mut Context<Self>) {
        if self.storage.lock().is_volatile() || self.idle_timer.is_some() {
            return;
        }
        let clock = self.clock.clone();
        let quiet = async move { clock.sleep(IDLE_AFTER).await }.into_actor(self);
        self.idle_timer = Some(ctx.spawn(quiet.map(|(), actor, ctx| {
            actor.idle_timer = None;
            // Do no deferred work in a short pause between two writes, because the next write would have to wait for
            // it.
            let has_orders = actor.share.has_writes();
            if std::mem::take(&mut actor.wrote_lately) || has_orders || actor.syncing.is_some() {
                return actor.schedule_idle_work(ctx);
            }
            let idle = actor.storage.lock().idle();
            match idle {
                Ok(true) => actor.schedule_idle_work(ctx),
                Ok(false) => {}
                Err(error) => actor.fail(error, ctx),
            }
        })));
    }
}

impl Actor for LogStorageActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.set_mailbox_capacity(0);
        self.schedule_idle_work(ctx);
        self.watch_space(ctx);
    }
}

/// Only notifies the nodes and never writes, because this also runs after a panic.
impl Drop for LogStorageActor {
    fn drop(&mut self) {
        self.notify_nodes(None);
    }
}

impl Handler<LogReplyRecipients> for LogStorageActor {
    type Result = ();

    fn handle(&mut self, client: LogReplyRecipients, ctx: &mut Context<Self>) {
        self.watch_group_space(&client);
        self.clients.insert(client.group, client);
        if !self.early.is_empty() {
            ctx.notify(Flush);
        }
    }
}

impl Handler<ForgetLogReplyRecipients> for LogStorageActor {
    type Result = ();

    fn handle(&mut self, ForgetLogReplyRecipients(group): ForgetLogReplyRecipients, _: &mut Context<Self>) {
        self.take_writes();
        self.early.retain(|(_, order)| order.write.group != group);
        self.clients.swap_remove(&group);
    }
}

impl Handler<RunOnLog> for LogStorageActor {
    type Result = ();

    fn handle(&mut self, RunOnLog(work): RunOnLog, ctx: &mut Context<Self>) {
        if let Err(error) = self.flush_now(ctx) {
            // The log has failed, so drop `work` without running it. Its sender notices that.
            return self.fail(error, ctx);
        }
        work(self.storage.lock().as_mut());
        self.wrote_lately = true;
        self.schedule_idle_work(ctx);
    }
}

impl Handler<Flush> for LogStorageActor {
    type Result = ();

    fn handle(&mut self, _: Flush, ctx: &mut Context<Self>) {
        let outcome = self.flush(ctx);
        self.continue_work(outcome, ctx);
    }
}

impl Handler<WriteRefused> for LogStorageActor {
    type Result = ();

    fn handle(&mut self, WriteRefused(error): WriteRefused, ctx: &mut Context<Self>) {
        self.fail(error, ctx);
    }
}

impl Handler<ReleaseSpace> for LogStorageActor {
    type Result = ();

    fn handle(&mut self, _: ReleaseSpace, ctx: &mut Context<Self>) {
        let outcome = self.storage.lock().make_room();
        if let Err(error) = outcome {
            self.fail(error, ctx);
        }
    }
}

impl Handler<CloseLog> for LogStorageActor {
    type Result = ();

    fn handle(&mut self, _: CloseLog, ctx: &mut Context<Self>) {
        match self.flush_now(ctx) {
            Ok(()) => {
                let closed = self.storage.lock().close();
                if let Err(error) = closed {
                    crate::log::warn!(%error, "the log is not sealed; all that was acknowledged is in it");
                }
            }
            Err(error) => self.fail(error, ctx),
        }
        ctx.stop();
    }
}

#[cfg(test)]
mod tests;
