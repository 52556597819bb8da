//! Looks whether the files that the host's next start needs are still there, and writes lost ones again.
//!
//! A running host reads most of its files only at its start, so it would not notice that a cleaner of old files has deleted them. A check
//! asks the file system for one name for each group and each segment of the log, and opens no file. The log checks its own files on its
//! thread, and all other work runs on a thread that may block.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use futures_util::future::select;
use raft_actor_core::Time;
use tokio::sync::oneshot;

use super::actor::HostActor;
use super::inbound::HostInbound;
use crate::clock::Clock;
use crate::log_storage::directory::{IDENTITY_FILE, LOCK_FILE};
use crate::log_storage::disk::Disk;
use crate::log_storage::lost_files::{FileChecks, LostFiles, ProgramFile};
use crate::log_storage::{LogStorageActor, RunOnLog};
use crate::replication::run_blocking;
use crate::state_machine::snapshots::SnapshotStore;

/// The pause between two checks, and what each group adds to it.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_PER_GROUP: Duration = Duration::from_millis(2);

/// How long after a loss the host writes files again, so that it does not race with an operator who deletes the whole directory. The
/// delay doubles with each attempt, up to the maximum.
const RESTORE_AFTER: Duration = Duration::from_millis(500);
const RESTORE_AFTER_MAX: Duration = Duration::from_secs(30);

/// Runs the checks of one host.
pub(super) struct FileWatch {
    directory: WatchedDirectory,
    checks: Arc<FileChecks>,
    log: Addr<LogStorageActor>,
    clock: Clock,
    is_on_one_thread: bool,
    restore_at: Time,
    restore_after: Duration,
}

#[derive(Clone)]
struct WatchedDirectory {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// Its gate owns the open data directory.
    inbound: Arc<HostInbound>,
}

impl FileWatch {
    /// Begins the checks of a host, if it has any.
    pub(super) fn start(host: &HostActor, ctx: &mut Context<HostActor>) {
        let resources = &host.resources;
        let (Some(checks), Some((disk, path))) = (resources.file_checks.clone(), resources.data_dir.clone()) else {
            return;
        };
        let watch = Self {
            directory: WatchedDirectory { disk, path, inbound: Arc::clone(&host.inbound) },
            checks,
            log: host.storage.clone(),
            clock: resources.clock.clone(),
            is_on_one_thread: resources.is_on_one_thread,
            restore_at: Time::NEVER,
            restore_after: RESTORE_AFTER,
        };
        watch.schedule(host, ctx);
    }

    fn schedule(self, host: &HostActor, ctx: &mut Context<HostActor>) {
        if host.is_ending {
            return;
        }
        let pause = PAUSE + PAUSE_PER_GROUP * u32::try_from(host.groups.len()).unwrap_or(u32::MAX);
        let paused = async move {
            select(pin!(self.checks.wanted.notified()), pin!(self.clock.sleep(pause))).await;
            self
        };
        let checked = paused.into_actor(host).then(|watch, host, _| {
            let stores = host.groups.values().map(|running| running.snapshots.clone()).collect();
            watch.check(stores).into_actor(host)
        });
        ctx.spawn(checked.map(|watch, host, ctx| {
            if let Some(watch) = watch {
                watch.schedule(host, ctx);
            }
        }));
    }

    /// Returns `None` if the log or the runtime has stopped.
    async fn check(mut self, stores: Vec<SnapshotStore>) -> Option<Self> {
        let of_program = self.checks.begin();
        let restores = self.clock.now() >= self.restore_at;
        let (answer, answered) = oneshot::channel();
        self.log.do_send(RunOnLog(Box::new(move |log| drop(answer.send(log.check_files(restores))))));
        let of_log = answered.await.ok()?;
        let directory = self.directory.clone();
        let work = move || {
            // Without its log, the path may name another directory by now, or one that the operator has emptied.
            if restores && of_log.is_empty() {
                directory.restore(&stores, &of_program);
            }
            directory.find_lost(of_log, &stores, &of_program)
        };
        let lost = run_blocking(self.is_on_one_thread, work).await?;
        self.plan_restore(&lost, restores);
        if self.checks.end(lost.clone()) != lost {
            let node = self.directory.inbound.gate.hello().node;
            match lost.describe() {
                Some(loss) => crate::log::warn!(%node, "do not stop this node now: {loss}"),
                None => crate::log::info!(%node, "this node has all files again that its next start needs"),
            }
        }
        Some(self)
    }

    fn plan_restore(&mut self, lost: &LostFiles, has_tried: bool) {
        if lost.own.is_empty() {
            self.restore_at = Time::NEVER;
            self.restore_after = RESTORE_AFTER;
        } else if has_tried || self.restore_at == Time::NEVER {
            self.restore_at = self.clock.now().after(self.restore_after);
            self.restore_after = (self.restore_after * 2).min(RESTORE_AFTER_MAX);
        }
    }
}

impl WatchedDirectory {
    fn restore(&self, stores: &[SnapshotStore], of_program: &[ProgramFile]) {
        if let Err(error) = self.inbound.gate.restore_lost_files(of_program) {
            crate::log::error!(%error, "this node cannot write a lost file again");
        }
        // One line is enough, because the snapshots of all groups usually fail for the same reason.
        let errors = Vec::from_iter(stores.iter().filter_map(|store| store.restore_lost_file().err()));
        if let Some(error) = errors.first() {
            crate::log::error!(%error, groups = errors.len(), "this node cannot write a lost snapshot again");
        }
    }

    fn find_lost(&self, of_log: Vec<PathBuf>, stores: &[SnapshotStore], of_program: &[ProgramFile]) -> LostFiles {
        let mut lost = LostFiles::default();
        lost.own.extend([IDENTITY_FILE, LOCK_FILE].map(|name| self.path.join(name)));
        for file in of_program {
            match file {
                ProgramFile::Own { name, .. } => lost.own.push(self.path.join(name)),
                ProgramFile::OfOperator(path) => lost.of_operator.push(path.clone()),
            }
        }
        lost.own.retain(|path| self.disk.is_missing(path));
        let is_empty = |path: &PathBuf| path.metadata().is_ok_and(|file| file.len() == 0);
        lost.of_operator.retain(|path| self.disk.is_missing(path) || is_empty(path));
        lost.own.extend(of_log);
        lost.own.extend(stores.iter().filter_map(SnapshotStore::lost_file));
        lost
    }
}
