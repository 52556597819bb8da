//! Reads a data directory without changing anything.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use litemap::{Entry, LiteMap};
use raft_actor_core::{GroupId, SnapshotMeta};

use super::RecoveryError;
use super::inspection::{
    InspectedDamage, InspectedGroup, InspectedIdentity, InspectedSegment, InspectedSnapshot, Inspection,
};
use super::kept_range::GroupRecoveryOutcome;
use super::plan::awaits_repair;
use crate::log_storage::directory::{IDENTITY_FILE, LOCK_FILE, SNAPSHOTS_DIRECTORY, WAL_DIRECTORY, read_identity};
use crate::log_storage::disk::{Disk, Lock, ReadOnlyDisk, list_or_empty};
use crate::log_storage::{DataDirectory, Identity, LogError, SalvagedGroup, SalvagedLog, io_error};
use crate::state_machine::guard::EarlierStates;
use crate::state_machine::snapshots::{FoundSnapshot, list_snapshots};
use crate::state_machine::{ApplyNote, ApplyRecord, SnapshotError};

/// Shows what the data directory of a stopped node holds: who owns it, the groups with their terms, members and
/// entries, the files of the log, the snapshots, and everything that is damaged.
///
/// Nothing is changed, so it also works on a directory that a node refuses to open, and on a disk that is mounted
/// read-only. If a process uses the directory, only the identity is shown. While this function reads, no node can start
/// there.
///
/// # Errors
/// [`RecoveryError::NoData`] if this is no data directory. [`LogError::Version`] if a newer build wrote it. Errors of
/// the operating system.
pub fn inspect(path: impl AsRef<Path>) -> Result<Inspection, RecoveryError> {
    let path = path.as_ref();
    let disk = ReadOnlyDisk;
    DirectoryContents::check_has_node_data(&disk, path)?;
    match lock(&disk, path)? {
        Some(_lock) => Ok(DirectoryContents::read(&disk, path)?.inspection()),
        None => {
            let identity = read_identity(&disk, path).ok().flatten();
            Ok(Inspection { in_use: true, ..Inspection::of(path, identity.as_ref()) })
        }
    }
}

/// Like [`inspect`], on a given disk instead of the machine's file system, and without a lock: no process may use the
/// directory.
///
/// # Errors
/// As for [`inspect`].
pub fn inspect_on(disk: &Arc<dyn Disk>, path: impl AsRef<Path>) -> Result<Inspection, RecoveryError> {
    let path = path.as_ref();
    DirectoryContents::check_has_node_data(disk.as_ref(), path)?;
    Ok(DirectoryContents::read(disk.as_ref(), path)?.inspection())
}

pub(super) fn lock(disk: &dyn Disk, path: &Path) -> Result<Option<Box<dyn Lock>>, LogError> {
    let file = path.join(LOCK_FILE);
    disk.lock(&file).map_err(|source| LogError::Io { action: "lock", path: file, source })
}

/// Everything that a data directory holds.
pub(super) struct DirectoryContents {
    path: PathBuf,
    pub(super) identity: Result<Option<Identity>, LogError>,
    pub(super) log: SalvagedLog,
    /// The log as it was before its last repair. Empty unless that repair is still in progress.
    pub(super) before_repair: SalvagedLog,
    /// The snapshots of each group, newest first.
    pub(super) snapshots: LiteMap<GroupId, Vec<FoundSnapshot>>,
    /// How far the member of a host's only group has ever applied its log, if it has recorded that.
    pub(super) apply_record: Option<ApplyRecord>,
    /// The apply note of each group, completed by the states that the member has recorded.
    pub(super) notes: LiteMap<GroupId, ApplyNote>,
}

impl DirectoryContents {
    /// Fails unless the directory has an identity or a log.
    pub(super) fn check_has_node_data(disk: &dyn Disk, path: &Path) -> Result<(), RecoveryError> {
        let names = match disk.list(path) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Vec::new(),
            names => names.map_err(io_error("list", path))?,
        };
        let has_data = names.iter().any(|name| name == IDENTITY_FILE || name == WAL_DIRECTORY);
        if has_data { Ok(()) } else { Err(RecoveryError::NoData { path: path.to_owned() }) }
    }

    pub(super) fn read(disk: &dyn Disk, path: &Path) -> Result<Self, RecoveryError> {
        let identity = match read_identity(disk, path) {
            Err(error @ (LogError::Io { .. } | LogError::Version { .. })) => return Err(error.into()),
            identity => identity,
        };
        let wal = path.join(WAL_DIRECTORY);
        let mut log = SalvagedLog::read(disk, &wal)?;
        let is_marked = log.groups.values().any(|remains| awaits_repair(remains.hard_state));
        let before_repair =
            if is_marked { SalvagedLog::read_set_aside_segments(disk, &wal)? } else { SalvagedLog::default() };
        let mut snapshots = LiteMap::new_vec();
        for group in groups_with_snapshots(disk, path)?.into_iter().chain(log.groups.keys().copied()) {
            if let Entry::Vacant(place) = snapshots.entry(group) {
                place.insert(list_snapshots(disk, &DataDirectory::snapshot_directory(path, group), group)?);
            }
        }
        // If all records of a group are lost, only its snapshot shows that it exists.
        for (group, _) in snapshots.iter().filter(|(_, all)| !all.is_empty() && !log.damage.is_empty()) {
            let holes = log.holes.max(1);
            log.groups.entry(*group).or_insert_with(|| SalvagedGroup::new_after_holes(holes));
        }
        let apply_record = match &identity {
            Ok(Some(identity)) => super::evidence::read_record(disk, path, identity)?,
            Ok(None) | Err(_) => None,
        };
        let mut notes = LiteMap::new_vec();
        if let Ok(Some(Identity { directory, .. })) = identity {
            for group in log.groups.keys() {
                let files = DataDirectory::snapshot_directory(path, *group);
                let note = ApplyNote::read(disk, &files, directory).unwrap_or_default();
                let marked = EarlierStates::read(disk, &files, *group, directory).last.map(|(at, _)| at.index);
                notes.insert(*group, ApplyNote { applied: note.applied.max(marked.unwrap_or_default()), ..note });
            }
        }
        Ok(Self { path: path.to_owned(), identity, log, before_repair, snapshots, apply_record, notes })
    }

    /// Returns what the newest readable snapshot of a group covers.
    pub(super) fn newest_intact_snapshot(&self, group: GroupId) -> Option<&SnapshotMeta> {
        self.snapshots.get(&group)?.iter().find_map(|snapshot| snapshot.meta.as_ref().ok())
    }

    fn inspection(&self) -> Inspection {
        let identity = self.identity.as_ref().ok().and_then(Option::as_ref);
        let segments = self.log.segments.iter().map(|left| InspectedSegment {
            file: left.path().to_owned(),
            bytes: left.length,
            used_bytes: left.end,
            entries: left.entries.clone(),
        });
        Inspection {
            groups: self.log.groups.iter().map(|(group, remains)| self.group(*group, remains)).collect(),
            segments: segments.collect(),
            damage: self.damage(),
            ends_abruptly: self.log.is_unsettled,
            ..Inspection::of(&self.path, identity)
        }
    }

    /// Returns everything that cannot be read although it was durable.
    pub(super) fn damage(&self) -> Vec<InspectedDamage> {
        let in_log = self.log.damage.iter().map(|place| InspectedDamage {
            file: place.path.clone(),
            byte: place.offset,
            what: place.what.to_owned(),
        });
        let in_snapshots = self.snapshots.values().flatten().filter_map(|snapshot| match &snapshot.meta {
            Ok(_) => None,
            Err(error) => Some(snapshot_damage(&snapshot.path, error)),
        });
        let in_identity = self.identity.as_ref().err().and_then(|error| match error {
            LogError::Damaged { path, offset, what, .. } => {
                Some(InspectedDamage { file: path.clone(), byte: *offset, what: (*what).to_owned() })
            }
            _ => None,
        });
        in_identity.into_iter().chain(in_log).chain(in_snapshots).collect()
    }

    fn group(&self, group: GroupId, remains: &SalvagedGroup) -> InspectedGroup {
        let GroupRecoveryOutcome { choice, lost: not_kept, may_have_lost_more, configuration, .. } =
            GroupRecoveryOutcome::of(self, group, remains);
        let last = choice.map_or(remains.base, |choice| choice.last());
        let mut lost = choice.map_or(remains, |choice| choice.source.1).lost();
        if let Some((first, last)) = not_kept
            && !lost.iter().any(|(from, to)| (*from..=*to).contains(&first))
        {
            lost.retain(|(from, _)| *from < first);
            lost.push((first, last));
        }
        let snapshots = self.snapshots.get(&group).into_iter().flatten().map(|snapshot| InspectedSnapshot {
            file: snapshot.path.clone(),
            bytes: snapshot.id.size_bytes,
            last_index: snapshot.id.position.index,
            last_term: snapshot.id.position.term,
            is_intact: snapshot.meta.is_ok(),
        });
        InspectedGroup {
            group,
            is_destroyed: remains.is_destroyed(),
            term: remains.hard_state.term,
            vote: if remains.is_destroyed() { None } else { remains.hard_state.vote },
            voters: configuration.voters,
            voters_outgoing: configuration.voters_outgoing,
            learners: configuration.learners,
            first_log_index: remains.base.index.next(),
            last_log_index: last.index,
            last_log_term: last.term,
            snapshots: snapshots.collect(),
            lost: if remains.is_destroyed() { Vec::new() } else { lost },
            may_have_lost_more: may_have_lost_more && !remains.is_destroyed(),
            awaits_repair: awaits_repair(remains.hard_state),
            unfinished_entry: super::evidence::Progress::of(self, group, remains).unfinished.map(|entry| entry.index),
        }
    }
}

impl Inspection {
    fn of(path: &Path, identity: Option<&Identity>) -> Self {
        Self {
            path: path.to_owned(),
            in_use: false,
            identity: identity.map(|identity| InspectedIdentity {
                node_id: identity.node,
                cluster: identity.cluster.clone(),
                incarnation: identity.incarnation,
                directory_id: identity.directory,
            }),
            groups: Vec::new(),
            segments: Vec::new(),
            damage: Vec::new(),
            ends_abruptly: false,
        }
    }
}

fn snapshot_damage(path: &Path, error: &SnapshotError) -> InspectedDamage {
    let (byte, what) = match error {
        SnapshotError::Damaged { offset, what, .. } => (*offset, (*what).to_owned()),
        error => (0, error.to_string()),
    };
    InspectedDamage { file: path.to_owned(), byte, what }
}

/// Returns the groups that have a directory for snapshots.
fn groups_with_snapshots(disk: &dyn Disk, path: &Path) -> Result<Vec<GroupId>, LogError> {
    let directory = path.join(SNAPSHOTS_DIRECTORY);
    let names = list_or_empty(disk, &directory).map_err(io_error("list", &directory))?;
    Ok(names.iter().filter_map(|name| name.parse().ok().map(GroupId::new)).collect())
}
