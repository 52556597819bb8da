//! Writes the lock, the identity and the program's files of an open data directory again, after they were deleted.

use super::{DataDirectory, IDENTITY_FILE};
use crate::log_storage::error::io_error;
use crate::log_storage::lost_files::ProgramFile;
use crate::log_storage::{LogError, disk};

impl DataDirectory {
    /// Writes the files that are missing. Call this only if the open log has just found all its files in this directory.
    ///
    /// **Why this is safe.** Other members count the votes and entries of whichever node has this identity. So it may only lie beside the log
    /// that has them, and not beside a copy or in a directory that was emptied. If the log is lost after that check, the directory is
    /// like one that never lost its identity: the identity says that there is a log, so a start refuses the directory without one.
    pub(crate) fn restore_lost_files(&mut self, of_program: &[ProgramFile]) -> Result<(), LogError> {
        self.lock.replace_if_lost()?;
        if self.disk.is_missing(&self.path.join(IDENTITY_FILE))
            && let Some(identity) = self.identity.clone()
            && identity.has_log
        {
            self.store(&identity)?;
            self.claim_log(&identity);
        }
        for file in of_program {
            let ProgramFile::Own { name, content } = file else { continue };
            let path = self.path.join(name);
            if self.disk.is_missing(&path) {
                disk::replace(self.disk.as_ref(), &self.path, name, content).map_err(io_error("write", &path))?;
            }
        }
        Ok(())
    }
}
