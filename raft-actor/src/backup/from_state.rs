//! A backup of a state that no cluster has had yet.

use std::io::{self, Read, Write};
use std::path::Path;

use raft_actor_core::{Configuration, GroupId, LogIndex, LogPosition, SnapshotMeta, Term};

use super::error::{BackupError, io_error};
use super::file::BackupInfo;
use super::format::{self, BackupHeader};
use super::stream::WRITTEN_BY;
use super::writer::BackupWriter;
use crate::state_machine::StateMachine;
use crate::state_machine::snapshots::{format_version_for, write_snapshot};
use crate::state_machine::{Sessions, Versions};

/// Writes a backup file with this state, so that a new cluster of this name can begin with existing data. The file names the state's
/// [schema](crate::migrations), so no migration runs twice. The backup has no members, so [`restore`](super::restore) needs an address.
///
/// # Errors
/// As for [`BackupWriter::create`], or if the state cannot be saved.
pub fn save<S: StateMachine>(path: impl AsRef<Path>, cluster: &str, state: &S) -> Result<BackupInfo, BackupError> {
    let path = path.as_ref();
    let mut saved = (const { S::HOOKS.schema }).prefix();
    S::save(state.freeze(), &mut saved).map_err(io_error("write", path))?;
    write_from_state(path, cluster, &mut saved.as_slice())
}

/// Like [`save`], for the bytes that [`Snapshot::load`](crate::Snapshot::load) reads.
///
/// If the state declares a schema, begin with its [prefix](crate::migrations::Schema::prefix). Otherwise the bytes count as schema 0, and
/// are migrated.
///
/// # Errors
/// As for [`BackupWriter::create`], or if `state` cannot be read.
pub fn write_from_state(path: &Path, cluster: &str, state: &mut dyn Read) -> Result<BackupInfo, BackupError> {
    let position = LogPosition::new(Term::new(1), LogIndex::new(1));
    let group = GroupId::new(1);
    let meta = SnapshotMeta { position, configuration: Configuration::default(), configured_at: position };
    let header = BackupHeader {
        written_by: WRITTEN_BY.to_owned(),
        cluster: cluster.to_owned(),
        program: None,
        group,
        configuration: meta.configuration.clone(),
        snapshot_format: format_version_for(Versions::default()),
        snapshot: None,
        may_be_old: false,
    };
    let mut writer = BackupWriter::create(path)?;
    writer.append(&format::encode(&header))?;
    let mut fill = |out: &mut dyn Write| Sessions::default().save(out).and_then(|()| io::copy(state, out).map(drop));
    write_snapshot(&mut writer, (group, &meta, header.snapshot_format), &mut fill).map_err(io_error("write", path))?;
    writer.finish()
}
