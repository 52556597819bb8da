//! Lets a node serve alone after the majority of its cluster was lost for good.
//!
//! 1. Keep a copy of the data directory.
//! 2. Append a configuration to the log of each group, in a new term, in which this node is the only member. It records
//!    a new id for the data directory. If the log is damaged or is cut at a fatal entry, write a new one.
//! 3. Replace the identity: a new incarnation, and the id from step 2.
//!
//! After a crash during the recovery, the node does not serve. Before step 2, it needs the other members. Between steps
//! 2 and 3, the log records another directory id than the identity file, so the node neither votes nor campaigns. The
//! next recovery sees from the log how far the last one came, and continues.
//!
//! The new incarnation keeps the hosts of the old cluster out. Their logs may hold other entries at the same indexes, so
//! no entry or vote of theirs may count from now on.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use raft_actor_core::{Entries, Entry, LogPosition, LogWrite, Payload};

use super::directory_contents::DirectoryContents;
use super::evidence::{Evidence, GROUP};
use super::identity::new_cluster_identity;
use super::plan::{Cut, RecoveryPlan, RecoveryReport};
use super::{RecoveryError, directory_copy};
use crate::log_storage::directory::{DiskOrigin, evidence_file, read_identity_file};
use crate::log_storage::disk::{Disk, HostDisk, Lock, ReadOnlyDisk};
use crate::log_storage::{
    DataDirectory, GroupWrite, Identity, LogError, LogStorage, Wal, WalOptions, io_error, rewrite,
};
use crate::state_machine::SnapshotError;
use crate::state_machine::snapshots::APPLY_RECORD_FILE;
use crate::transport::DirectoryId;

/// The application's files that [`recover`] copies.
const COPIED_BY_DEFAULT: &[&str] = &["state", "program"];

/// Returns what [`recover`] would do, without changing anything. The node must not run.
///
/// # Errors
/// As for [`recover`].
pub fn plan(path: impl AsRef<Path>) -> Result<RecoveryReport, RecoveryError> {
    plan_with(path.as_ref(), None)
}

/// Returns what [`recover_past_fatal_entry`] would do, without changing anything. The node must not run.
///
/// # Errors
/// As for [`recover_past_fatal_entry`].
pub fn plan_past_fatal_entry(path: impl AsRef<Path>, evidence: &[PathBuf]) -> Result<RecoveryReport, RecoveryError> {
    plan_with(path.as_ref(), Some(Cut::Proven(&Evidence::read_all(evidence)?)))
}

fn plan_with(path: &Path, cut: Option<Cut<'_>>) -> Result<RecoveryReport, RecoveryError> {
    let (_lock, identity, origin) = open_to_read(path)?;
    let survey = DirectoryContents::read(&ReadOnlyDisk, path)?;
    let mut plan = RecoveryPlan::of(&survey, (&identity, &origin), None)?;
    cut.map_or(Ok(()), |cut| plan.drop_fatal_entry(cut))?;
    Ok(plan.report())
}

/// Locks the data directory of a node without changing it.
pub(super) fn open_to_read(path: &Path) -> Result<(Box<dyn Lock>, Identity, DiskOrigin), RecoveryError> {
    let no_data = || RecoveryError::NoData { path: path.to_owned() };
    DirectoryContents::check_has_node_data(&ReadOnlyDisk, path)?;
    let lock = super::directory_contents::lock(&ReadOnlyDisk, path)?;
    let lock = lock.ok_or_else(|| LogError::Locked { path: path.to_owned() })?;
    let (identity, origin) = read_identity_file(&ReadOnlyDisk, path)?.ok_or_else(no_data)?;
    Ok((lock, identity, origin))
}

/// Lets a stopped node serve alone, after a majority of its cluster was lost for good. In every group of the host, the
/// node becomes the only member. A copy of the data directory is kept.
///
/// Writes that were acknowledged may be missing, if this node did not have them. Writes that were in progress may have
/// happened. If several nodes are left, recover only one: the one whose last entry has the highest term, and among
/// those the highest index. All others, and those that return later, must join with empty directories.
///
/// The new terms and indexes are above all old ones; this relies on the machine's clock if the cluster was restored or
/// recovered before. For that, the node's next start applies the log and takes a snapshot. A consumer that resumes a feed
/// from an index that may be lost gets [`Compacted`](crate::collections::Compacted).
///
/// If the process or the machine crashes, call this again. On a node that is the only member of its groups already, it
/// does nothing.
///
/// # What is kept
/// The node commits all entries in its log, and does not serve until the recovery is complete. It refuses to start with a build that does
/// not know all commands in the log. A client session that began after the end of this log counts as expired. The copy of the directory
/// holds the identity file, the log, the snapshots and `state/`.
///
/// A consumer can resume a feed from any index that the node knew to be committed. At later indexes, the old cluster may have committed
/// other entries. The new indexes and terms are chosen as for a [restore](crate::backup::restore()).
///
/// | special case | result |
/// |---|---|
/// | The log is damaged | The recovery keeps the newest readable snapshot and the entries after it. It stops at the first entry that is unreadable, or that may not belong after the previous one. It also reads the files `damaged-*.wal` of an earlier repair. The report names the lost entries |
/// | A disk sector is lost | The report may warn that further entries are lost, and that the last remaining entries may be failed writes. After this warning, empty the database of an on-disk state machine, unless the database stores the library's records |
/// | The very end of the log is lost | The report says that the log ends abruptly, unless the loss [left no trace](crate::manual::internals::disk_format#limits-of-the-log) |
/// | The state machine is on disk | Its database stays as it is, even if it has applied entries that the damaged log has lost |
///
/// # Errors
/// If the directory is in use, if it has lost too much, or if it cannot be written to.
pub fn recover(path: impl AsRef<Path>) -> Result<RecoveryReport, RecoveryError> {
    recover_copying(path, COPIED_BY_DEFAULT)
}

/// Like [`recover`]. Of the application's files and directories in the data directory, the copy has those with these names,
/// instead of `state` and `program`.
///
/// # Errors
/// As for [`recover`].
#[expect(clippy::disallowed_methods, reason = "the new incarnation and terms must differ from all others")]
pub fn recover_copying(path: impl AsRef<Path>, names: &[&str]) -> Result<RecoveryReport, RecoveryError> {
    let disk: Arc<dyn Disk> = Arc::new(HostDisk::default());
    recover_at(&disk, path.as_ref(), rand::random(), Some(SystemTime::now()), names, None)
}

/// Like [`recover_copying`], for a node that has stopped at a *fatal entry*: a committed command at which the state
/// machine fails on every member. The recovery drops that entry and all later ones, and keeps every acknowledged write.
///
/// `evidence` has the copies of the files that [`write_evidence`](crate::internal::recovery::write_evidence) has written on the other
/// members. Call this without any to learn which are needed. The other members join with empty directories afterwards.
/// A member need not have reached the entry to give evidence.
///
/// In a database, several commands share a commit, and fail together. None of them is acknowledged, and the recovery drops all entries
/// after the last commit. At its next start, a member commits these commands one by one. So restart the members once before you recover:
/// they then stop at the very command that fails, and keep those before it.
///
/// # When nothing can be proved
/// - A process that is aborted (`panic = "abort"`, out of memory) or hangs in the entry leaves no record that it has stopped there.
/// - A member that had the entry in an earlier run may have applied it then, and fail only now that it replays its log. A member that is
///   killed just after it has received the entry looks the same. A member records how far it got when it stops gracefully, and a voter also
///   after two election timeouts without a leader.
/// - If the disk of a member is lost, or its log is damaged, nothing shows what that member has acknowledged.
/// - On a host with several groups or with entities, a recovery would lose writes of the other groups.
///
/// [`drop_without_proof`](crate::internal::recovery::drop_without_proof) is for these cases.
///
/// # Errors
/// [`RecoveryError::Cut`] unless it is certain that no member has ever applied the entry. Otherwise as for [`recover`].
#[expect(clippy::disallowed_methods, reason = "the new incarnation and terms must differ from all others")]
pub fn recover_past_fatal_entry(
    path: impl AsRef<Path>,
    evidence: &[PathBuf],
    names: &[&str],
) -> Result<RecoveryReport, RecoveryError> {
    let disk: Arc<dyn Disk> = Arc::new(HostDisk::default());
    let others = Evidence::read_all(evidence)?;
    recover_at(&disk, path.as_ref(), rand::random(), Some(SystemTime::now()), names, Some(Cut::Proven(&others)))
}

/// Like [`recover`], on a given disk instead of the machine's file system, and without its clock. `seed` must be a new
/// random number each time.
///
/// # Errors
/// As for [`recover`].
pub fn recover_on(disk: &Arc<dyn Disk>, path: impl AsRef<Path>, seed: u64) -> Result<RecoveryReport, RecoveryError> {
    recover_at(disk, path.as_ref(), seed, None, COPIED_BY_DEFAULT, None)
}

/// Opens and locks the data directory of a node. Creates none.
pub(super) fn open(disk: &Arc<dyn Disk>, path: &Path) -> Result<(DataDirectory, Identity), RecoveryError> {
    let no_data = || RecoveryError::NoData { path: path.to_owned() };
    DirectoryContents::check_has_node_data(disk.as_ref(), path)?;
    let directory = DataDirectory::open_on(Arc::clone(disk), path)?;
    let identity = directory.identity().cloned().ok_or_else(no_data)?;
    Ok((directory, identity))
}

pub(super) fn recover_at(
    disk: &Arc<dyn Disk>,
    path: &Path,
    seed: u64,
    now: Option<SystemTime>,
    copied: &[&str],
    cut: Option<Cut<'_>>,
) -> Result<RecoveryReport, RecoveryError> {
    let (mut directory, identity) = open(disk, path)?;
    let survey = DirectoryContents::read(disk.as_ref(), path)?;
    let mut plan = RecoveryPlan::of(&survey, (&identity, directory.origin()), now)?;
    cut.map_or(Ok(()), |cut| plan.drop_fatal_entry(cut))?;
    let mut recovery = plan.report();
    if !plan.is_needed() {
        return Ok(recovery);
    }
    let snapshots = survey.snapshots.iter().flat_map(|(group, all)| all.iter().map(|snapshot| (*group, snapshot)));
    recovery.copy = match plan.begun_with {
        Some(_) => directory_copy::newest(disk.as_ref(), path)?,
        None => Some(directory_copy::copy_directory(disk.as_ref(), path, snapshots.clone(), copied)?),
    };
    let mut next = new_cluster_identity(identity.node, &identity.cluster, seed);
    next.directory = plan.begun_with.unwrap_or(next.directory);
    // Remove damaged snapshots, because a node refuses to start on one even if it does not need it. The copy of the
    // data directory still has the file.
    for (_, damaged) in snapshots.filter(|(_, snapshot)| snapshot.meta.is_err()) {
        let failed = |source| SnapshotError::Io { action: "remove", path: damaged.path.clone(), source };
        disk.remove(&damaged.path).map_err(failed)?;
    }
    if plan.needs_new_log() {
        rewrite(disk, &directory.wal_path(), &plan.new_log(next.directory))?;
    } else {
        append(disk, &directory, &plan, next.directory)?;
    }
    // These files describe a member of the old cluster.
    remove_if_present(disk.as_ref(), &directory.snapshots_path(GROUP).join(APPLY_RECORD_FILE))?;
    remove_if_present(disk.as_ref(), &path.join(evidence_file(identity.node)))?;
    directory.store(&next)?;
    directory.claim_log(&next);
    Ok(recovery)
}

pub(super) fn remove_if_present(disk: &dyn Disk, file: &Path) -> Result<(), LogError> {
    match disk.remove(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error("remove", file)(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Appends the new configurations to an intact log.
fn append(
    disk: &Arc<dyn Disk>,
    directory: &DataDirectory,
    plan: &RecoveryPlan<'_>,
    id: DirectoryId,
) -> Result<(), RecoveryError> {
    let node = directory.identity().expect("it was read").node;
    let options = WalOptions { create: false, repair: false, ..WalOptions::default() };
    let mut wal = Wal::open_on(Arc::clone(disk), directory.wal_path(), options)?;
    let mut writes = Vec::new();
    for (group, next) in plan.groups_needing_configuration(id) {
        let last = next.choice.last();
        if wal.recover(group)?.log.last() != last {
            // The last run ended after it stored a snapshot of the leader, and before it reset the log.
            writes.push(GroupWrite { group, hard_state: None, log: Some(LogWrite::Reset { to: last }) });
        }
        let position = LogPosition::new(next.term, last.index.next());
        let configuration = Payload::Configuration(Box::new(next.configuration(node, id)));
        let entry = Entry { position, payload: configuration };
        let log = Some(LogWrite::Append(Entries::from(vec![entry])));
        writes.push(GroupWrite { group, hard_state: Some(next.hard_state()), log });
    }
    wal.write(&writes)?;
    wal.sync()?;
    Ok(wal.close()?)
}
