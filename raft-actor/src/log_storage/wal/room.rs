//! Reserves disk space, so that the log can continue when the disk is full.
//!
//! A node must be able to write votes and terms although the disk is full, or it has to stop. So the log keeps a file
//! whose space is allocated and which it does not use. If a batch fits nowhere else, that file becomes the next segment.
//! No other program can take its space, not even in the moment in which the disk becomes full.
//!
//! [`Room`] tells the nodes to accept no more commands, both before the reserve is needed and while it is in use. The
//! reserve is large enough for the writes that they have already ordered by then. When the disk has space again, the
//! log creates another reserve.

use std::io::ErrorKind;

use raft_consensus::Room;

use super::Wal;
use super::active::Shortage;
use super::files::Spare;
use crate::log_storage::LogError;
use crate::log_storage::error::lacks_room;

/// Maximum size of the reserve in bytes. A leader may have this many bytes of entries that are not committed yet
/// (`Settings::uncommitted_bytes_max`). If segments are smaller, the reserve has the size of a segment.
const RESERVE_BYTES_MAX: u64 = 64 << 20;

/// The state of the file that reserves space for a full disk.
#[derive(Debug)]
pub(super) enum Reserve {
    /// The reserve file is not created yet, there is no space for it, or it has become a segment of the log.
    Missing,
    /// The reserve file exists, and its space is allocated.
    Ready(Spare),
    /// There is no reserve file, because the file system cannot allocate space without writing it.
    Unsupported,
}

impl Wal {
    /// Measures the free space, and creates the reserve if it is missing. Returns the free space of the disk in bytes, if
    /// that is known.
    pub(super) fn measure(&mut self) -> Option<u64> {
        let reserve_bytes = self.limit_bytes.min(RESERVE_BYTES_MAX);
        let mut free = self.free_bytes()?;
        if matches!(self.reserve, Reserve::Missing) {
            self.reserve = self.open_reserve(reserve_bytes);
            free = self.free_bytes()?;
        }
        let usable = match &self.reserve {
            Reserve::Missing => 0,
            Reserve::Ready(_) => free + reserve_bytes,
            Reserve::Unsupported => free,
        };
        // Accept commands again only when there is clearly more space than when the log began to refuse them. Otherwise
        // the leadership would go back and forth.
        let enough = if self.room == Room::Enough { 2 * reserve_bytes } else { 3 * reserve_bytes };
        self.room = match usable {
            usable if usable < reserve_bytes => Room::Full,
            usable if usable < enough => Room::Low,
            _ => Room::Enough,
        };
        if self.room == Room::Enough && self.active.shortage == Shortage::Disk {
            self.active.shortage = Shortage::None;
        }
        Some(free)
    }

    fn free_bytes(&self) -> Option<u64> {
        self.files.free_bytes().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot find out how much space the disk has; the log goes on until it is full");
            None
        })
    }

    fn open_reserve(&self, bytes: u64) -> Reserve {
        match self.files.open_reserve(bytes) {
            Ok(file) => Reserve::Ready(file),
            // Hitting the limit on the size of a file (`ulimit -f`) does not mean that the disk is full.
            Err(error) if lacks_room(&error) && error.kind() != ErrorKind::FileTooLarge => Reserve::Missing,
            Err(error) => {
                let is_usual = matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::FileTooLarge);
                if !is_usual {
                    tracing::warn!(%error, "the log cannot keep space in reserve for a full disk");
                }
                Reserve::Unsupported
            }
        }
    }

    /// Continues the log in the reserve file, because the disk has no other space. If there is no such file, returns
    /// `no_room`, the error of the batch that did not fit.
    pub(super) fn continue_in_reserve(&mut self, no_room: LogError) -> Result<(), LogError> {
        let Reserve::Ready(reserve) = std::mem::replace(&mut self.reserve, Reserve::Missing) else {
            return Err(no_room);
        };
        self.active.undo(self.buffer.len(), &no_room)?;
        self.room = Room::Full;
        self.spare = Some(reserve);
        if let Some(no_room) = self.roll()? {
            return Err(no_room);
        }
        self.active.shortage = Shortage::Disk;
        Ok(())
    }
}
