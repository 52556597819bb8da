//! Verifies a snapshot piece by piece, while it is being written or sent.

use std::path::Path;

use raft_actor_core::{GroupId, SnapshotMeta};

use super::SnapshotError;
use super::file::{damaged, from_format_error};
use super::format::{PART_BYTES_MAX, SnapshotHeader, SnapshotParser};
use super::id::SnapshotId;
use crate::log_storage::disk::DiskFile;

/// Verifies the parts of a snapshot soon after they were written, while they are still in the page cache. So the disk
/// has to read nothing, however large the file is.
#[derive(Debug, Default)]
pub(crate) struct IncrementalVerifier {
    /// The parser that verifies the file. `None` until the header was verified.
    parser: Option<Box<SnapshotParser>>,
    /// Whether a complete file was verified to its end.
    is_done: bool,
}

impl IncrementalVerifier {
    /// Verifies the parts that are complete if the first `length` bytes of the file are written. The last few megabytes
    /// wait for the next call, because a part that begins there may be incomplete.
    ///
    /// # Errors
    /// [`SnapshotError::Damaged`], [`SnapshotError::Version`], [`SnapshotError::Io`].
    pub(crate) fn verify_up_to(&mut self, file: &dyn DiskFile, path: &Path, length: u64) -> Result<(), SnapshotError> {
        self.verify_parts_before(file, path, (length + 1).saturating_sub(PART_BYTES_MAX))
    }

    /// Verifies all parts that begin before `end`.
    fn verify_parts_before(&mut self, file: &dyn DiskFile, path: &Path, end: u64) -> Result<(), SnapshotError> {
        let failed = |flaw| from_format_error(flaw, path);
        while self.parser.as_ref().map_or(0, |parser| parser.raw().1) < end {
            match &mut self.parser {
                Some(parser) => parser.next(file).map(|_| ()).map_err(failed)?,
                None => self.parser = Some(Box::new(SnapshotParser::begin(file).map_err(failed)?)),
            }
        }
        Ok(())
    }

    /// Verifies the bytes of a complete file before `end`. Near its end, also verifies that it is the expected snapshot.
    pub(super) fn verify_complete_file_through(
        &mut self,
        file: &dyn DiskFile,
        path: &Path,
        (group, id): (GroupId, SnapshotId),
        end: u64,
    ) -> Result<(), SnapshotError> {
        if self.is_done {
            return Ok(());
        }
        if end.saturating_add(PART_BYTES_MAX) < id.size_bytes {
            return self.verify_parts_before(file, path, end);
        }
        std::mem::take(self).finish_with_header(file, path, group, Some(id))?;
        self.is_done = true;
        Ok(())
    }

    /// Verifies the rest of a complete file, and that it is the snapshot `id`, if one is expected. Returns which
    /// one it is, and what it covers.
    ///
    /// # Errors
    /// As for [`verify_up_to`](Self::verify_up_to). An unverified snapshot counts as damaged.
    pub(crate) fn finish(
        self,
        file: &dyn DiskFile,
        path: &Path,
        group: GroupId,
        id: Option<SnapshotId>,
    ) -> Result<(SnapshotId, SnapshotMeta), SnapshotError> {
        let (found, header) = self.finish_with_header(file, path, group, id)?;
        if header.flaw.is_some() {
            return Err(damaged(path, 0, "the build that has written it could not read it back"));
        }
        Ok((found, header.meta))
    }

    /// Like [`finish`](Self::finish), but also accepts an unverified snapshot.
    pub(super) fn finish_with_header(
        self,
        file: &dyn DiskFile,
        path: &Path,
        group: GroupId,
        id: Option<SnapshotId>,
    ) -> Result<(SnapshotId, SnapshotHeader), SnapshotError> {
        let failed = |flaw| from_format_error(flaw, path);
        let mut parser =
            self.parser.map_or_else(|| SnapshotParser::begin(file).map_err(failed), |parser| Ok(*parser))?;
        let found = parser.verify(file).map_err(failed)?;
        if parser.header().group != group {
            return Err(damaged(path, 0, "it is the snapshot of another group"));
        }
        if id.is_some_and(|id| id != found) {
            return Err(damaged(path, 0, "it is another snapshot than its name says"));
        }
        Ok((found, parser.header().clone()))
    }
}
