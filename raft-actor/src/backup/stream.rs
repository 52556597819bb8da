//! A backup of a running node.

use std::fmt;
use std::io::{self, ErrorKind, Read};

use tokio::sync::OwnedSemaphorePermit;

use super::file::BackupInfo;
use super::format::{self, BackupHeader};
use crate::state_machine::StreamedSnapshot;
use crate::state_machine::snapshots::{SNAPSHOT_FORMAT, SnapshotFile};

pub(super) const WRITTEN_BY: &str = concat!("raft-actor ", env!("CARGO_PKG_VERSION"));

/// The content of a backup file, as a stream of bytes. Reading it may wait for the disk of the node.
///
/// A `Backup` needs little memory besides the buffer of its reader. It does not keep the node running, and can be read
/// to its end after the node has stopped or has taken other snapshots. While it exists, the node makes no other backup,
/// and its snapshot takes space on the disk. So drop it when its reader is gone.
pub struct Backup {
    info: BackupInfo,
    /// The bytes of the backup file that come before the snapshot, including the header.
    beginning: Vec<u8>,
    snapshot: SnapshotFile,
    /// Number of bytes of the backup that were read so far.
    offset: u64,
    _turn: OwnedSemaphorePermit,
}

impl Backup {
    pub(crate) fn new(
        cluster: &str,
        program: Option<&str>,
        snapshot: SnapshotFile,
        may_be_old: bool,
        turn: OwnedSemaphorePermit,
    ) -> Self {
        let header = BackupHeader {
            written_by: WRITTEN_BY.to_owned(),
            cluster: cluster.to_owned(),
            program: program.map(str::to_owned),
            group: snapshot.group(),
            configuration: snapshot.meta().configuration.clone(),
            // The default does no harm: if the snapshot file cannot be read, reading the backup fails, too.
            snapshot_format: snapshot.format().unwrap_or(SNAPSHOT_FORMAT),
            snapshot: Some(snapshot.id()),
            may_be_old,
        };
        let beginning = format::encode(&header);
        let info = BackupInfo::of(header, snapshot.id(), beginning.len() as u64);
        Self { info, beginning, snapshot, offset: 0, _turn: turn }
    }

    /// Returns what the backup contains, and its size.
    pub fn info(&self) -> &BackupInfo {
        &self.info
    }
}

impl Read for Backup {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.beginning.len() as u64;
        let count = match usize::try_from(self.offset).ok().and_then(|offset| self.beginning.get(offset..)) {
            Some(mut rest) if !rest.is_empty() => rest.read(buffer)?,
            Some(_) | None => self.snapshot.read_raw(buffer, self.offset - length)?,
        };
        self.offset += count as u64;
        if count == 0 && !buffer.is_empty() && self.offset < self.info.size_bytes {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "the snapshot on the node's disk was cut short"));
        }
        Ok(count)
    }
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backup").field("info", &self.info).field("offset", &self.offset).finish_non_exhaustive()
    }
}

/// The content of a backup file, [encoded while it is read](crate::RaftAdmin::stream_backup). Reading it waits for that.
///
/// Until it is read to its end or dropped, the node keeps the frozen state, and makes no other backup.
pub struct BackupStream(Box<dyn Read + Send>);

impl BackupStream {
    pub(crate) fn new(cluster: &str, program: Option<&str>, snapshot: StreamedSnapshot, may_be_old: bool) -> Self {
        let header = BackupHeader {
            written_by: WRITTEN_BY.to_owned(),
            cluster: cluster.to_owned(),
            program: program.map(str::to_owned),
            group: snapshot.group,
            configuration: snapshot.meta.configuration,
            snapshot_format: snapshot.format,
            snapshot: None,
            may_be_old,
        };
        Self(Box::new(io::Cursor::new(format::encode(&header)).chain(snapshot.bytes)))
    }
}

impl From<Backup> for BackupStream {
    fn from(backup: Backup) -> Self {
        Self(Box::new(backup))
    }
}

impl Read for BackupStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl fmt::Debug for BackupStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupStream").finish_non_exhaustive()
    }
}
