//! A complete, durable snapshot file.

use std::fmt;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use raft_actor_core::{GroupId, SnapshotMeta};

use super::format::{FormatError, SnapshotParser, VERSION, VERSION_AT, VerifiedBlock};
use super::id::SnapshotId;
use super::verifier::IncrementalVerifier;
use crate::log_storage::disk::{Disk, DiskFile};
use crate::machine_errors::snapshot::{SnapshotError, io_error};

/// Advice for a snapshot that is found damaged when it is opened.
const ADVICE: &str = "Move the file away and start again: what the log still holds is then applied anew. If the log \
                      does not reach back far enough, the start says so; then remove this node from the cluster, let it \
                      join with an empty directory and add it again, or, if it is the only voter, restore a \
                      backup (raftctl restore)";

/// Advice for a damaged snapshot while the state machine still holds its state.
const IS_REPLACED: &str = "It is not sent to anybody; another one is taken in its place";

/// A complete, durable snapshot. Clones refer to the same file. Its bytes stay readable as long as a clone exists, even
/// if a newer snapshot has replaced it and removed its name.
#[derive(Clone)]
pub(crate) struct SnapshotFile {
    inner: Arc<OpenSnapshot>,
}

struct OpenSnapshot {
    id: SnapshotId,
    meta: SnapshotMeta,
    path: PathBuf,
    group: GroupId,
    file: Box<dyn DiskFile>,
}

impl fmt::Debug for SnapshotFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SnapshotFile").field(&self.inner.id).finish()
    }
}

impl SnapshotFile {
    pub(crate) fn new(
        id: SnapshotId,
        meta: SnapshotMeta,
        path: PathBuf,
        group: GroupId,
        file: Box<dyn DiskFile>,
    ) -> Self {
        Self { inner: Arc::new(OpenSnapshot { id, meta, path, group, file }) }
    }

    /// Opens a file, and reads all of it to verify it.
    pub(crate) fn open(disk: &dyn Disk, path: &Path, group: GroupId, id: SnapshotId) -> Result<Self, SnapshotError> {
        let file = disk.open(path).map_err(io_error("open", path))?;
        let (_, meta) = IncrementalVerifier::default().finish(file.as_ref(), path, group, Some(id))?;
        Ok(Self::new(id, meta, path.to_owned(), group, file))
    }

    /// Returns the open file, if no other clone of this snapshot exists.
    pub(super) fn into_file(self) -> Option<Box<dyn DiskFile>> {
        Arc::into_inner(self.inner).map(|inner| inner.file)
    }

    /// Returns the snapshot's identity.
    pub(crate) fn id(&self) -> SnapshotId {
        self.inner.id
    }

    /// Returns the last entry that the snapshot covers, and the configuration at that entry.
    pub(crate) fn meta(&self) -> &SnapshotMeta {
        &self.inner.meta
    }

    /// Returns the group whose state this is.
    pub(crate) fn group(&self) -> GroupId {
        self.inner.group
    }

    /// Returns the path that the file had when it was opened.
    pub(crate) fn path(&self) -> &Path {
        &self.inner.path
    }

    /// Reads the version of the file's format.
    pub(crate) fn format(&self) -> io::Result<u32> {
        let mut version = [0; 4];
        self.inner.file.read_at(&mut version, VERSION_AT)?;
        Ok(u32::from_le_bytes(version))
    }

    /// Reads the whole file again, to verify that it is still what was written.
    ///
    /// # Errors
    /// [`SnapshotError::Damaged`] if the content has changed, [`SnapshotError::Io`].
    pub(crate) fn verify(&self) -> Result<(), SnapshotError> {
        self.verify_through(&mut IncrementalVerifier::default(), self.id().size_bytes)
    }

    /// Like [`verify`](Self::verify), for the bytes before `end` that `verifier` has not seen yet.
    pub(crate) fn verify_through(&self, verifier: &mut IncrementalVerifier, end: u64) -> Result<(), SnapshotError> {
        let OpenSnapshot { id, meta: _, path, group, file } = &*self.inner;
        verifier.verify_complete_file_through(file.as_ref(), path, (*group, *id), end).map_err(|error| match error {
            SnapshotError::Damaged { path, offset, what, advice: _ } => {
                SnapshotError::Damaged { path, offset, what, advice: IS_REPLACED }
            }
            error => error,
        })
    }

    /// Reads raw bytes of the file, to send them: at most `length` bytes from `offset` on, and fewer at the end of the
    /// file.
    pub(crate) fn read_at(&self, offset: u64, length: usize) -> Result<Bytes, SnapshotError> {
        let left = usize::try_from(self.inner.id.size_bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut buffer = vec![0; length.min(left)];
        let count = self.inner.file.read_at(&mut buffer, offset).map_err(io_error("read", &self.inner.path))?;
        if count < buffer.len() {
            return Err(damaged(&self.inner.path, offset + count as u64, "the file is cut short"));
        }
        Ok(buffer.into())
    }

    /// Reads raw bytes of the file into `buffer`, from `offset` on. Returns how many it read: fewer than the buffer can
    /// hold only at the end of the file.
    pub(crate) fn read_raw(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.file.read_at(buffer, offset)
    }

    /// Returns the state machine's part of the file. Every byte is verified before it is returned. Damage that appeared
    /// after the file was opened causes an error.
    pub(crate) fn body(&self) -> BodyReader {
        BodyReader { source: BodySource::Snapshot(self.clone()), state: BodyState::Begin }
    }
}

/// Reads the state machine's part of a snapshot; see [`SnapshotFile::body`].
pub(crate) struct BodyReader {
    source: BodySource,
    state: BodyState,
}

enum BodySource {
    Snapshot(SnapshotFile),
    AnyFile(Box<dyn DiskFile>, PathBuf),
}

impl BodySource {
    fn file_and_path(&self) -> (&dyn DiskFile, &Path) {
        match self {
            Self::Snapshot(snapshot) => (snapshot.inner.file.as_ref(), &snapshot.inner.path),
            Self::AnyFile(file, path) => (file.as_ref(), path),
        }
    }
}

enum BodyState {
    Begin,
    /// The block that the parser read last, and how many of its bytes were returned.
    Block(Box<SnapshotParser>, usize),
    Over,
    /// Reading has failed. The position in the file is unknown after that, so nothing more can be read.
    Failed,
}

impl BodyReader {
    /// Reads a file without verifying all of it first. Each block is still checked before it is returned.
    pub(crate) fn of_any_file(file: Box<dyn DiskFile>, path: &Path) -> Self {
        Self { source: BodySource::AnyFile(file, path.to_owned()), state: BodyState::Begin }
    }

    /// Reads the next block of the state machine's part.
    fn advance(&mut self) -> Result<(), FormatError> {
        let (file, _) = self.source.file_and_path();
        let mut parser = match std::mem::replace(&mut self.state, BodyState::Failed) {
            BodyState::Begin => Box::new(SnapshotParser::begin(file)?),
            BodyState::Block(parser, _) => parser,
            BodyState::Over | BodyState::Failed => return Ok(()),
        };
        self.state = match parser.next(file)? {
            VerifiedBlock::Machine => BodyState::Block(parser, 0),
            VerifiedBlock::End(_) => BodyState::Over,
        };
        Ok(())
    }
}

impl Read for BodyReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        loop {
            match &mut self.state {
                BodyState::Block(parser, next) if *next < parser.content().len() => {
                    let count = (&parser.content()[*next..]).read(buffer)?;
                    *next += count;
                    return Ok(count);
                }
                BodyState::Begin | BodyState::Block(..) => {}
                BodyState::Over => return Ok(0),
                BodyState::Failed => return Err(io::Error::other("an earlier read of this snapshot failed")),
            }
            match self.advance() {
                Ok(()) => {}
                Err(FormatError::Io(error)) => return Err(error),
                Err(flaw) => {
                    let (_, path) = self.source.file_and_path();
                    let error = from_format_error(flaw, path);
                    return Err(io::Error::new(io::ErrorKind::InvalidData, error));
                }
            }
        }
    }
}

pub(super) fn damaged(path: &Path, offset: u64, what: &'static str) -> SnapshotError {
    SnapshotError::Damaged { path: path.to_owned(), offset, what, advice: ADVICE }
}

pub(super) fn from_format_error(flaw: FormatError, path: &Path) -> SnapshotError {
    match flaw {
        FormatError::Io(source) => io_error("read", path)(source),
        FormatError::Damaged { offset, what } => damaged(path, offset, what),
        FormatError::Version { found } => SnapshotError::Version { path: path.to_owned(), found, supported: VERSION },
    }
}
