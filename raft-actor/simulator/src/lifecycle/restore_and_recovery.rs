//! Restores a backup or recovers a server amid the faults. The old members run on for a while, although the manual
//! forbids that. Then they are emptied and join, and the new cluster grows like any other.

use std::io::Read as _;
use std::ops::RangeInclusive;
use std::path::Path;
use std::task::Poll;

use raft_actor::backup::{BackupFile, BackupStream, BackupWriter, NewCluster};
use raft_actor::consensus::{LogIndex, NodeId};
use raft_actor::internal::backup::restore_on;
use raft_actor::internal::sim_disk::SimDisk;

use super::{LifecycleEvent, OperatorRequest, VOTERS_MIN};
use crate::checker::Violation;
use crate::disk_readers::GROUP;
use crate::event_loop::Engine;
use crate::lost_majority::RecoverySource;
use crate::seeded_rng::SimRng;
use crate::server_lifecycle::DATA_DIRECTORY;

/// The earliest time for the backup or the recovery, in microseconds. It does not depend on the length of the run.
const BEGINS_US: RangeInclusive<u64> = 3_000_000..=12_000_000;
/// Time between a backup and its restore, and how long old members keep running, in microseconds.
const WAITS_US: RangeInclusive<u64> = 500_000..=5_000_000;
/// The directory and the path of the backup, on a disk of its own.
const BACKUPS: &str = "/backups";
const BACKUP: &str = "/backups/latest";

/// A restore or recovery that is planned or in progress.
pub(super) struct RestoreOrRecovery {
    next: RestoreOrRecoveryStep,
    from_us: u64,
    /// Number of voters to which the new cluster grows.
    servers: u64,
}

enum RestoreOrRecoveryStep {
    /// Make a backup. A request for it may be in progress, with the last index that was committed before it.
    BackUp(Option<(LogIndex, OperatorRequest<BackupStream>)>),
    Restore(Box<BackupFile>),
    Recover,
    /// Empty the disks of the old members. This one is forgotten at first, and added with its old disk.
    EndOldCluster(Option<NodeId>),
}

impl RestoreOrRecovery {
    pub(super) fn has_happened(&self) -> bool {
        matches!(self.next, RestoreOrRecoveryStep::EndOldCluster(_))
    }
}

impl Engine {
    pub(super) fn plan_restore_or_recovery(&mut self, servers: u64) {
        let next = match () {
            () if self.setup.groups > 1 => return,
            () if self.setup.life.contains(&LifecycleEvent::Restore) => RestoreOrRecoveryStep::BackUp(None),
            () if self.setup.life.contains(&LifecycleEvent::Recovery) => RestoreOrRecoveryStep::Recover,
            () => return,
        };
        self.life.rebuild = Some(RestoreOrRecovery { next, from_us: self.life.chance.between(BEGINS_US), servers });
    }

    /// Takes the next step of the restore or recovery, if it is due.
    pub(super) fn advance_restore_or_recovery(&mut self) -> Result<(), Violation> {
        let now_us = self.now_us();
        if self.life.rebuild.as_ref().is_some_and(|rebuild| rebuild.has_happened() && rebuild.from_us <= now_us) {
            self.end_old_cluster();
        }
        let Some(rebuild) = self.life.rebuild.take_if(|rebuild| rebuild.from_us <= now_us) else { return Ok(()) };
        let (next, waits) = match rebuild.next {
            RestoreOrRecoveryStep::BackUp(pending) => {
                let next = self.advance_backup(pending)?;
                let is_done = matches!(next, RestoreOrRecoveryStep::Restore(_));
                (next, is_done)
            }
            RestoreOrRecoveryStep::Restore(backup) => (self.rebuild_cluster(Some(&backup))?, true),
            RestoreOrRecoveryStep::Recover if self.checks.voters_min(GROUP) >= VOTERS_MIN => {
                (self.rebuild_cluster(None)?, true)
            }
            next @ (RestoreOrRecoveryStep::Recover | RestoreOrRecoveryStep::EndOldCluster(_)) => (next, false),
        };
        let from_us = if waits { now_us + self.life.chance.between(WAITS_US) } else { now_us };
        self.life.rebuild = Some(RestoreOrRecovery { next, from_us, servers: rebuild.servers });
        Ok(())
    }

    /// Asks any server for a backup, or looks at its answer.
    fn advance_backup(
        &mut self,
        pending: Option<(LogIndex, OperatorRequest<BackupStream>)>,
    ) -> Result<RestoreOrRecoveryStep, Violation> {
        let now_us = self.now_us();
        let Some((committed, mut pending)) = pending else {
            let ids = self.ids();
            let id = *self.life.chance.pick(&ids);
            let Some(handle) = self.handle(id) else { return Ok(RestoreOrRecoveryStep::BackUp(None)) };
            let admin = handle.clone();
            let is_streamed = self.setup.streams_backups;
            let backup = async move {
                if is_streamed { admin.stream_backup().await } else { admin.backup().await.map(BackupStream::from) }
            };
            let committed = self.running().iter().map(|seen| seen.applied).max().unwrap_or_default();
            return Ok(RestoreOrRecoveryStep::BackUp(Some((
                committed,
                OperatorRequest::new(now_us, async move { backup.await.ok() }),
            ))));
        };
        let Poll::Ready(answer) = pending.poll(now_us) else {
            return Ok(RestoreOrRecoveryStep::BackUp(Some((committed, pending))));
        };
        let file = match answer.map(store_backup) {
            Some(Some(file)) => file,
            // Only a backup that is read from the node's disk can be damaged.
            Some(None) if self.setup.streams_backups => {
                let what = "a streamed backup does not pass its own checks".to_owned();
                return Err(Violation { invariant: "backup_is_complete", node: None, what });
            }
            Some(None) | None => return Ok(RestoreOrRecoveryStep::BackUp(None)),
        };
        let end = file.info().position;
        if end.index < committed {
            let what = format!("a backup ends at {end}, but {committed} was applied before it was requested");
            return Err(Violation { invariant: "backup_is_complete", node: None, what });
        }
        Ok(RestoreOrRecoveryStep::Restore(Box::new(file)))
    }

    /// Stops all servers, and begins a new cluster from a backup or from the disk of a server.
    fn rebuild_cluster(&mut self, backup: Option<&BackupFile>) -> Result<RestoreOrRecoveryStep, Violation> {
        let mut chance = SimRng::new(self.life.chance.number());
        // An old member that needs others to be elected cannot send its log to the empty disks that join.
        let needs_others = self.checks.voters_min(GROUP) >= VOTERS_MIN;
        self.crash_all_servers(&mut chance)?;
        let ids = self.ids();
        let above = self.index_above_history(&mut chance);
        let (first, source) = match backup {
            Some(backup) => (Some(*chance.pick(&ids)), RecoverySource::Backup(backup.info().position)),
            None => (self.recover_any_server(&mut chance)?, RecoverySource::OwnDisk { above }),
        };
        let Some(first) = first else {
            ids.into_iter().for_each(|id| self.schedule_restart(id));
            return Ok(RestoreOrRecoveryStep::Recover);
        };
        let others = ids.iter().copied().filter(|id| *id != first);
        let (old, empty): (Vec<_>, Vec<_>) =
            others.partition(|id| self.checks.has_log(*id) && !self.node(*id).is_wiped);
        let may_stay = |id: &NodeId| needs_others && self.node(*id).is_intact() && self.checks.is_voter(*id);
        let stays = Some(*chance.pick(&ids)).filter(|id| old.contains(id) && may_stay(id));
        match backup {
            Some(backup) => self.restore(first, backup, above)?,
            None => self.situations.recovered_amid_faults += 1,
        }
        self.begin_new_history(first, source, &old);
        // An empty disk would join whichever cluster reaches it first, so it stays down while the old one runs.
        empty.into_iter().for_each(|id| self.node_mut(id).is_lost = true);
        self.life.reborn = Some(first);
        self.life.joiners.remove(&first);
        ids.into_iter().for_each(|id| self.schedule_restart(id));
        Ok(RestoreOrRecoveryStep::EndOldCluster(stays))
    }

    /// Stops all servers, and begins a new cluster on one of them.
    pub(crate) fn restore_alone(&mut self, id: NodeId, backup: BackupStream) -> Result<(), Violation> {
        let what = "a backup does not pass its own checks".to_owned();
        let backup = store_backup(backup).ok_or(Violation { invariant: "backup_is_complete", node: None, what })?;
        let mut chance = SimRng::new(self.life.chance.number());
        self.crash_all_servers(&mut chance)?;
        self.restore(id, &backup, self.index_above_history(&mut chance))?;
        self.begin_new_history(id, RecoverySource::Backup(backup.info().position), &[]);
        self.life.reborn = Some(id);
        self.start(id);
        Ok(())
    }

    /// Restores a backup on an empty disk. The machine loses its power right afterwards.
    fn restore(&mut self, id: NodeId, backup: &BackupFile, above: LogIndex) -> Result<(), Violation> {
        self.wipe(id);
        let disk = self.node(id).disk.clone();
        disk.cancel_pending_faults();
        disk.set_room(None);
        let cluster = NewCluster::of(id).address(format!("sim:{id}")).seed(self.life.chance.number());
        // Positions in feeds and ids of messages are only unique if the indexes are.
        let keeps_indexes = self.life.chance.happens(500_000) && self.groups[0].applications.all.is_empty();
        let cluster = if keeps_indexes { cluster.keep_indexes() } else { cluster.above(above) };
        let restored = restore_on(&disk.process(), std::slice::from_ref(backup), Path::new(DATA_DIRECTORY), &cluster);
        restored.map_err(|error| {
            let what = format!("a backup cannot be restored on n{id}: {error}");
            Violation { invariant: "restore", node: Some(id), what }
        })?;
        disk.crash_machine();
        self.situations.restored_amid_faults += 1;
        Ok(())
    }

    /// Empties the disks of the old members, so that they join the new cluster.
    pub(super) fn end_old_cluster(&mut self) {
        let Some(RestoreOrRecovery { next: RestoreOrRecoveryStep::EndOldCluster(stays), servers, .. }) =
            self.life.rebuild.take()
        else {
            return;
        };
        for id in self.ids().into_iter().filter(|id| Some(*id) != stays) {
            self.remove_foreign_disk(id);
            self.node_mut(id).is_lost = false;
            self.schedule_restart(id);
        }
        self.grow_to(servers);
        if let Some(id) = stays {
            // It may still lead the old cluster, and would then send its log to the empty disks.
            self.crash(id);
            self.schedule_restart(id);
            let added_us = self.now_us() + self.life.chance.between(WAITS_US);
            let emptied_us = added_us + self.life.chance.between(WAITS_US);
            self.begin_replacement(id, added_us, Some(emptied_us), false);
        }
    }
}

/// Stores a backup in a file. Returns `None` if it cannot be read, or is damaged.
fn store_backup(mut backup: BackupStream) -> Option<BackupFile> {
    let disk = SimDisk::new(0).process();
    let mut bytes = Vec::new();
    backup.read_to_end(&mut bytes).ok()?;
    disk.create_directory(Path::new(BACKUPS)).expect("the disk is empty");
    let mut writer = BackupWriter::create_on(disk.clone(), Path::new(BACKUP), false).expect("the disk is empty");
    writer.append(&bytes).ok()?;
    writer.finish().ok()?;
    BackupFile::open_on(disk.as_ref(), Path::new(BACKUP), drop).ok()
}
