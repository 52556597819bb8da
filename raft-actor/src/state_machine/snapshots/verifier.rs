//! Verifies a snapshot outside of a store, while it is still being written.

use std::path::Path;

use raft_actor_core::{GroupId, SnapshotMeta};

use super::SnapshotError;
use super::file::{from_format_error, verify_rest};
use super::format::{PART_BYTES_MAX, SnapshotParser};
use super::id::SnapshotId;
use crate::log_storage::disk::DiskFile;

/// Verifies the parts of a snapshot soon after they were written, while they are still in the page cache. So the disk
/// has to read nothing, however large the file is.
#[derive(Debug, Default)]
pub(crate) struct IncrementalVerifier {
    /// The parser that verifies the file. `None` until the header was verified.
    parser: Option<SnapshotParser>,
}

impl IncrementalVerifier {
    /// Verifies the parts that are complete if the first `length` bytes of the file are written. The last few megabytes
    /// wait for the next call, because a part that begins there may be incomplete.
    ///
    /// # Errors
    /// [`SnapshotError::Damaged`], [`SnapshotError::Version`], [`SnapshotError::Io`].
    pub(crate) fn verify_up_to(&mut self, file: &dyn DiskFile, path: &Path, length: u64) -> Result<(), SnapshotError> {
        let failed = |flaw| from_format_error(flaw, path);
        loop {
            let verified = self.parser.as_ref().map_or(0, |parser| parser.raw().1);
            if length.saturating_sub(verified) < PART_BYTES_MAX {
                return Ok(());
            }
            match &mut self.parser {
                Some(parser) => {
                    parser.next(file).map_err(failed)?;
                }
                None => self.parser = Some(SnapshotParser::begin(file).map_err(failed)?),
            }
        }
    }

    /// Verifies the rest of a complete file, and that it is the expected snapshot. Returns what it covers.
    ///
    /// # Errors
    /// As for [`verify_up_to`](Self::verify_up_to).
    pub(crate) fn finish(
        self,
        file: &dyn DiskFile,
        path: &Path,
        group: GroupId,
        id: SnapshotId,
    ) -> Result<SnapshotMeta, SnapshotError> {
        let parser = self
            .parser
            .map_or_else(|| SnapshotParser::begin(file), Ok)
            .map_err(|flaw| from_format_error(flaw, path))?;
        verify_rest(parser, file, path, group, id)
    }
}
