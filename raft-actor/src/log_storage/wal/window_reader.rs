//! Reads the commands that a [`LogWindow`] has found.

use std::path::Path;

use raft_actor_core::LogIndex;

use super::salvage::SalvagedLog;
use super::scan::SegmentScanner;
use super::window::{LogWindow, WindowEntry};
use crate::log_storage::LogError;
use crate::log_storage::disk::Disk;

/// A filled window, with the open files of its log.
#[derive(Debug)]
pub(crate) struct WindowReader {
    pub(crate) window: LogWindow,
    log: SalvagedLog,
    /// The segment that was read last.
    open: Option<SegmentScanner>,
}

impl WindowReader {
    /// Scans the log in `directory`.
    pub(crate) fn scan(disk: &dyn Disk, directory: &Path, window: LogWindow) -> Result<Self, LogError> {
        let (log, window) = SalvagedLog::fill_window(disk, directory, window)?;
        Ok(Self { window, log, open: None })
    }

    /// Returns whether records of unknown kinds are lost. They may have replaced or added entries.
    pub(crate) const fn has_holes(&self) -> bool {
        self.log.holes > 0
    }

    /// Returns the payload of an entry, or `None` if its record is damaged or was overwritten.
    pub(crate) fn payload(&mut self, index: LogIndex, entry: WindowEntry) -> Result<Option<&[u8]>, LogError> {
        let record = SegmentScanner::reuse(&mut self.open, self.log.segment(entry.segment))?.record(entry.offset)?;
        Ok(record.filter(|(header, _)| header.index == index.get()).map(|(_, payload)| payload))
    }
}
