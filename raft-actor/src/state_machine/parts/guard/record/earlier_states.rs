//! Reads the record of a member that does not run.

use std::path::Path;

use raft_actor_core::{DirectoryId, GroupId, LogPosition};

use super::StateRecord;
use crate::encoding::StateHash;
use crate::executable::Build;
use crate::log_storage::SealedFile;
use crate::log_storage::disk::Disk;
use crate::state_machine::formats::snapshots::{STATE_RECORD_FILE, STOP_STATE_FILE, SnapshotFile};

/// What the record of a member says of its past, for a replay without that member.
#[derive(Default)]
pub(crate) struct EarlierStates {
    pub(crate) build: Build,
    /// The last recorded state.
    pub(crate) last: Option<(LogPosition, StateHash)>,
    /// The state of the last stop, if the member has not replayed its log up to there since.
    pub(crate) at_stop: Option<SnapshotFile>,
}

impl EarlierStates {
    /// `path`: the directory of the group's snapshots. This changes no file.
    ///
    /// The callers rescue data from a failing disk, so a record that cannot be read only causes a warning.
    pub(crate) fn read(disk: &dyn Disk, path: &Path, group: GroupId, directory: DirectoryId) -> Self {
        let record = StateRecord::read(disk, &path.join(STATE_RECORD_FILE)).unwrap_or_else(|error| {
            crate::log::warn!(%group, %error, "the state record cannot be read, so nothing checks that a replay gives the earlier results");
            None
        });
        let mut record = match record {
            Some(record) if record.directory == Some(directory) => record,
            Some(_) | None => return Self::default(),
        };
        let at_stop = match record.at_stop {
            Some(id) => SnapshotFile::open(disk, &path.join(STOP_STATE_FILE), group, id).ok(),
            None => None,
        };
        Self { build: record.build, last: record.states.pop().map(|state| (state.position, state.hash)), at_stop }
    }
}
