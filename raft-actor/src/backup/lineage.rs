//! Tells whether two backups come from one history of a group.

use std::collections::BTreeSet;
use std::path::Path;

use raft_actor_core::DirectoryId;

use super::error::{BackupError, io_error};
use super::file_slice::FileSlice;
use super::format;
use crate::history::{HistoryId, IndexGaps};
use crate::log_storage::disk::{Disk, HostDisk};
use crate::state_machine::Sessions;
use crate::state_machine::snapshots::BodyReader;

/// What a backup says about the history that it comes from.
#[derive(Debug)]
pub struct BackupLineage {
    history: HistoryId,
    gaps: IndexGaps,
    /// The name of the founding, and the disks of the members.
    disks: BTreeSet<DirectoryId>,
}

impl BackupLineage {
    /// Reads the beginning of a backup, and none of its state.
    ///
    /// # Errors
    /// If the file is no backup of a group, or its beginning cannot be read.
    pub fn read(path: &Path) -> Result<Self, BackupError> {
        let file = HostDisk::default().open_to_read(path).map_err(io_error("open", path))?;
        let (header, start) = format::read(file.as_ref(), path)?;
        let snapshot = FileSlice { file, start, progress: Box::new(|_| ()) };
        let mut body = BodyReader::of_any_file(Box::new(snapshot), path);
        let sessions = Sessions::load(&mut body).map_err(io_error("read", path))?;
        let configuration = header.configuration;
        let members = configuration.voters.iter().filter_map(|voter| configuration.directories.get(voter).copied());
        let disks = members.chain(configuration.founding()).collect();
        Ok(Self { history: sessions.history, gaps: sessions.gaps.clone(), disks })
    }

    /// Returns whether both backups certainly come from one history.
    ///
    /// A history has no name before the [revision with histories](crate::revision::HISTORIES). But a disk belongs to one founding or
    /// restore, so a common disk proves that. Only a recovery keeps a disk, and it adds a gap.
    pub fn is_same(&self, other: &Self) -> bool {
        if self.history.is_unnamed() || other.history.is_unnamed() {
            self.gaps == other.gaps && !self.disks.is_disjoint(&other.disks)
        } else {
            self.history == other.history
        }
    }
}

#[cfg(test)]
mod tests {
    use raft_actor_core::LogIndex;

    use super::*;

    fn lineage(history: u64, disks: &[u64]) -> BackupLineage {
        let disks = disks.iter().copied().map(DirectoryId).collect();
        BackupLineage { history: HistoryId::new(history), gaps: IndexGaps::default(), disks }
    }

    #[test]
    fn only_a_name_or_a_disk_proves_one_history() {
        assert!(lineage(5, &[1]).is_same(&lineage(5, &[2])), "all members were replaced");
        assert!(!lineage(5, &[1]).is_same(&lineage(6, &[1])), "a recovery");
        assert!(lineage(0, &[1, 2]).is_same(&lineage(5, &[2, 3])), "the history got its name later");
        assert!(!lineage(0, &[1]).is_same(&lineage(0, &[2])), "another founding");
        assert!(!lineage(0, &[]).is_same(&lineage(0, &[])), "nothing tells");
        let mut recovered = lineage(0, &[1]);
        recovered.gaps.add(LogIndex::new(4), LogIndex::new(10));
        assert!(!recovered.is_same(&lineage(0, &[1])));
    }
}
