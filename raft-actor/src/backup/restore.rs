//! Turns a backup into the data directory of a node that begins a new cluster alone.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use raft_actor_core::{Configuration, HardState, LogIndex, LogPosition, LogWrite, NodeId, SnapshotMeta};

use super::error::{BackupError, io_error};
use super::file::BackupFile;
use crate::history::{index_above, restore_index_at, term_above};
use crate::log_storage::disk::{Disk, HostDisk};
use crate::log_storage::{DataDirectory, GroupWrite, Identity, LogStorage, Wal, WalOptions};
use crate::recovery::identity::new_cluster_identity;
use crate::state_machine::snapshots::SnapshotStore;
use crate::state_machine::{Sessions, SnapshotError};

/// Maximum index above which a cluster can continue. It leaves room for more entries than any cluster writes.
const ABOVE_MAX: u64 = 1 << 59;

/// The settings of the new cluster that is restored from a backup: its name, and the only node that it has at first.
#[derive(Debug, Clone)]
#[must_use]
pub struct NewCluster {
    node: NodeId,
    name: Option<String>,
    address: Option<String>,
    seed: Option<u64>,
    now: Option<SystemTime>,
    above: Option<LogIndex>,
    keeps_indexes: bool,
}

impl NewCluster {
    /// Creates the settings for a new cluster whose only member is this node.
    pub fn of(node: impl Into<NodeId>) -> Self {
        Self { node: node.into(), name: None, address: None, seed: None, now: None, above: None, keeps_indexes: false }
    }

    /// Sets the name of the cluster. Default: the one in the backup.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Sets the address where the node listens for other nodes. Default: the address that it had when the backup was
    /// made.
    pub fn address(mut self, address: impl Into<String>) -> Self {
        self.address = Some(address.into());
        self
    }

    /// Sets the time by which indexes and terms continue above all that the cluster has ever used, so that fencing tokens
    /// never fall and no position in a feed has two meanings. Pass `SystemTime::now()`, as `raftctl restore` does, to be
    /// told if the clock is behind the backup. By default, [`restore`] reads the clock itself, and continues far above
    /// the backup if the clock is behind.
    ///
    /// The numbers are derived from the time, so this also holds if a backup is restored twice, or an older one after a
    /// newer one. It needs a clock that is right, and groups that have written fewer than four million entries a
    /// second, on average since their last restore.
    pub fn at(mut self, now: SystemTime) -> Self {
        self.now = Some(now);
        self
    }

    /// Lets the indexes continue above this one, whatever the backup and the [time](Self::at) say.
    pub fn above(mut self, index: LogIndex) -> Self {
        self.above = Some(index);
        self
    }

    /// Lets the indexes continue after the backup's last entry, so that those of later writes are **used again**. The
    /// cluster then cannot tell an old position in a feed from a new one: all consumers have to read the state again.
    pub fn keep_indexes(mut self) -> Self {
        self.keeps_indexes = true;
        self
    }

    /// Sets the seed of the random numbers that identify the new cluster and the directory. Default: a random number from
    /// the operating system. Only simulations need this.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Returns the identity of the new cluster's first node. It differs from all other identities, so that no member of
    /// the old cluster is admitted. The node may vote at once, because there are no other initial members to wait for.
    #[expect(clippy::disallowed_methods, reason = "new clusters without a given seed must all differ")]
    fn identity(&self, name: &str) -> Identity {
        let identity = new_cluster_identity(self.node, name, self.seed.unwrap_or_else(rand::random));
        Identity { has_log: true, ..identity }
    }
}

/// What [`restore`] has created.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RestoreReport {
    /// The name of the new cluster.
    pub cluster: String,
    /// The only node of the new cluster.
    pub node: NodeId,
    /// Where this node listens for others.
    pub address: String,
    /// The new entries of every group have higher indexes than this one, and than the last entry of its backup.
    pub continues_above: LogIndex,
}

/// Creates a data directory with the state of a backup. The directory must be empty or absent. Its node begins a new
/// cluster, in which it is the only member, and other nodes can [join](crate::HostBuilder::join). Members of the old
/// cluster are refused.
///
/// A host with several groups has a backup for each. Pass all of them at once.
///
/// If this fails, or the machine crashes, the directory cannot be used by a node. Call it again.
///
/// Start the first node with the restored directory and the old [name of the cluster](crate::HostBuilder::cluster), which a restore keeps
/// by default. If the state is in a database, start it with an empty one, because it refuses the old database. Start the other nodes with
/// empty directories, and [add them](crate::RaftAdmin::change_membership).
///
/// # Indexes and terms
/// Clients may still hold indexes of the old cluster, for example as the fencing tokens of locks, so the new indexes must be higher. A backup
/// cannot show how far the old cluster has counted since, so the new numbers come from the wall clock. The first index is 4 000 000 times the
/// seconds since the start of 2025, and the first term is 250 times these seconds.
///
/// These numbers are above all earlier ones, whichever backup you restore, and however often. They can repeat if the clock is behind, or if
/// the old cluster has used more than four million indexes or 250 terms per second, on average since its last restore. See also
/// [`NewCluster::above`] and [`NewCluster::keep_indexes`].
///
/// A consumer can resume a feed from any index up to the end of the backup, if the feed still has it. From a later index, it gets
/// [`Compacted`](crate::collections::Compacted). A consumer that names the history (timeline id) of its position always gets that error,
/// also with `keep_indexes`.
///
/// # Errors
/// [`BackupError::Directory`] if the directory is not empty or cannot be written, [`BackupError::NoAddress`],
/// [`BackupError::Together`], [`BackupError::ClockBehind`], and the errors of [`BackupFile::open`] if a file was damaged since it was opened.
#[expect(clippy::disallowed_methods, reason = "the new indexes and terms must be above all others")]
pub fn restore(
    backups: &[BackupFile],
    data_dir: impl AsRef<Path>,
    cluster: &NewCluster,
) -> Result<RestoreReport, BackupError> {
    let disk: Arc<dyn Disk> = Arc::new(HostDisk::default());
    restore_at(&disk, backups, data_dir.as_ref(), cluster, cluster.now.or(Some(SystemTime::now())))
}

/// Like [`restore`], on a given disk instead of the machine's file system, and without its clock.
///
/// # Errors
/// As for [`restore`].
pub fn restore_on(
    disk: &Arc<dyn Disk>,
    backups: &[BackupFile],
    data_dir: &Path,
    cluster: &NewCluster,
) -> Result<RestoreReport, BackupError> {
    restore_at(disk, backups, data_dir, cluster, cluster.now)
}

fn restore_at(
    disk: &Arc<dyn Disk>,
    backups: &[BackupFile],
    data_dir: &Path,
    cluster: &NewCluster,
    now: Option<SystemTime>,
) -> Result<RestoreReport, BackupError> {
    let plan = plan_new_cluster(backups, cluster, now)?;
    let mut directory = DataDirectory::begin_restore(Arc::clone(disk), data_dir)?;
    let filled = write_logs_and_snapshots(disk, backups, &directory, &plan, now).and_then(|()| {
        // Writing the node's identity makes the directory valid, in one step.
        Ok(directory.finish_restore(&cluster.identity(&plan.cluster))?)
    });
    match filled {
        Ok(()) => Ok(plan),
        Err(error) => {
            directory.abandon_restore();
            Err(error)
        }
    }
}

/// Determines the new cluster, before anything is written.
fn plan_new_cluster(
    backups: &[BackupFile],
    cluster: &NewCluster,
    now: Option<SystemTime>,
) -> Result<RestoreReport, BackupError> {
    let together = |what| BackupError::Together { what };
    let first = backups.first().ok_or_else(|| together("there is no backup to restore"))?.info();
    for (at, backup) in backups.iter().enumerate() {
        let info = backup.info();
        if info.cluster != first.cluster {
            return Err(together("the backups are of different clusters; restore each into a directory of its own"));
        }
        if backups[..at].iter().any(|other| other.info().group == info.group) {
            return Err(together("two of the backups are of the same group; choose one of them"));
        }
    }
    let name = cluster.name.clone().unwrap_or_else(|| first.cluster.clone());
    if name.is_empty() || name.len() > 255 {
        return Err(together("the cluster's name must have between 1 and 255 bytes"));
    }
    let known = || backups.iter().find_map(|backup| backup.info().configuration.addresses.get(&cluster.node));
    let address = cluster.address.as_ref().or_else(known).cloned();
    let address = address.ok_or(BackupError::NoAddress { node: cluster.node })?;
    let indexes = || backups.iter().map(|backup| backup.info().position.index);
    let index = indexes().max().unwrap_or_default();
    let chosen = match (cluster.now.map(restore_index_at), cluster.above) {
        (_, above) if cluster.keeps_indexes => above,
        (Some(by_clock), None) if by_clock <= index => return Err(BackupError::ClockBehind { index }),
        (None, None) => Some(index_above(term_above(first.position.term, now), index)),
        (by_clock, above) => by_clock.max(above),
    };
    let continues_above = chosen.max(indexes().min()).unwrap_or_default();
    if continues_above.get() > ABOVE_MAX {
        return Err(together("the index to continue above must not be higher than 2^59"));
    }
    Ok(RestoreReport { cluster: name, node: cluster.node, address, continues_above })
}

/// Writes the logs and the snapshots.
fn write_logs_and_snapshots(
    disk: &Arc<dyn Disk>,
    backups: &[BackupFile],
    directory: &DataDirectory,
    plan: &RestoreReport,
    now: Option<SystemTime>,
) -> Result<(), BackupError> {
    let covered: Vec<SnapshotMeta> = backups.iter().map(|backup| restored_snapshot_meta(backup, plan, now)).collect();
    // Write the log first. An older build knows nothing of interrupted restores, but refuses a directory that has a log
    // and no identity.
    let mut log = Wal::open_on(Arc::clone(disk), directory.wal_path(), WalOptions::default())?;
    let writes: Vec<GroupWrite> =
        backups.iter().zip(&covered).map(|(backup, covered)| first_log_write(backup, covered)).collect();
    log.write(&writes)?;
    log.sync()?;
    log.close()?;
    for (backup, covered) in backups.iter().zip(&covered) {
        let group = backup.info().group;
        let snapshot = backup.snapshot();
        let store = SnapshotStore::open(Arc::clone(disk), &directory.snapshots_path(group), group);
        let copy = |out: &mut dyn io::Write| {
            let mut body = snapshot.body();
            let mut sessions = Sessions::load(&mut body)?;
            sessions.gaps.add(backup.info().position.index, covered.position.index);
            sessions.history = sessions.history.in_term(covered.position.term);
            sessions.save(out)?;
            io::copy(&mut body, out).map(drop)
        };
        let check = |saved: &mut dyn io::Read| {
            let checked = io::copy(saved, &mut io::sink());
            checked.map(drop).map_err(|source| SnapshotError::Machine { action: "read back", source })
        };
        let format = snapshot.format().map_err(io_error("read", snapshot.path()))?;
        match store.and_then(|store| store.write_checked(covered, format, copy, check)) {
            Ok(_) => {}
            // The backup file was intact when it was opened, so report this as a failure to read it.
            Err(SnapshotError::Machine { action: "save", source }) => {
                return Err(io_error("read", snapshot.path())(source));
            }
            Err(error) => return Err(BackupError::Snapshot(error)),
        }
    }
    Ok(())
}

/// Returns what the restored snapshot covers: the last entry of the backup and the indexes that are left out after it,
/// in a term of the new cluster and with the new node as the only member.
fn restored_snapshot_meta(backup: &BackupFile, plan: &RestoreReport, now: Option<SystemTime>) -> SnapshotMeta {
    let info = backup.info();
    let term = term_above(info.position.term, now);
    let position = LogPosition::new(term, info.position.index.max(plan.continues_above));
    let configuration = Configuration::of_voters([(plan.node, plan.address.clone())]);
    let configuration = configuration.with_lease_reads(info.configuration.lease_reads);
    SnapshotMeta { position, configuration, configured_at: LogPosition::new(term, info.position.index) }
}

/// Returns the first write to the log of a group: it begins after the snapshot.
fn first_log_write(backup: &BackupFile, covered: &SnapshotMeta) -> GroupWrite {
    GroupWrite {
        group: backup.info().group,
        hard_state: Some(HardState { term: covered.position.term, vote: None, damage: None }),
        log: Some(LogWrite::Reset { to: covered.position }),
    }
}
