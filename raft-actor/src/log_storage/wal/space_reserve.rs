//! Reserves disk space, so that the log can continue when the disk is full.
//!
//! A node must be able to write votes and terms although the disk is full, or it has to stop. So the log keeps a file
//! whose space is allocated and which it does not use. If a batch fits nowhere else, that file becomes the next segment.
//! No other program can take its space, not even in the moment in which the disk becomes full.
//!
//! [`DiskSpace`] tells the nodes to accept no more commands, both before the reserve is needed and while it is in use. The
//! reserve is large enough for the writes that they have already ordered by then. When the disk has space again, the
//! log creates another reserve.
//!
//! A snapshot that fits nowhere else may borrow three quarters of the reserve, because it lets the log shrink. The disk
//! counts as full meanwhile, so that no commands compete for the rest.

use std::io::ErrorKind;

use raft_actor_core::DiskSpace;

use super::Wal;
use super::active_segment::MissingResource;
use super::files::SpareFile;
use crate::log_storage::LogError;
use crate::log_storage::error::{io_error, is_out_of_space_error};

/// Maximum size of the reserve in bytes. A leader may have this many bytes of entries that are not committed yet
/// (`Settings::uncommitted_bytes_max`). If segments are smaller, the reserve has the size of a segment.
const RESERVE_BYTES_MAX: u64 = 64 << 20;

/// The state of the file that reserves space for a full disk.
#[derive(Debug)]
pub(super) enum SpaceReserve {
    /// The reserve file is not created yet, there is no space for it, or it has become a segment of the log.
    Missing,
    /// The reserve file exists, and its space is allocated.
    Ready(SpareFile),
    /// The reserve file is shortened, because a snapshot has borrowed its space.
    Lent(SpareFile),
    /// There is no reserve file, because the file system cannot allocate space without writing it.
    Unsupported,
}

impl SpaceReserve {
    /// Returns the size of the reserve file in bytes.
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::Ready(file) | Self::Lent(file) => file.length,
            Self::Missing | Self::Unsupported => 0,
        }
    }
}

/// The free space that the log leaves to the snapshots of state machines.
#[derive(Debug, Default)]
pub(super) struct KeptSpace {
    pub(super) wanted_bytes: u64,
    /// The space that was kept at the last measurement.
    kept_bytes: u64,
}

impl KeptSpace {
    /// Returns the space to keep now. That is none if the disk never had it, or has suddenly lost much of it to other files, because
    /// refusing commands would then save no snapshot. But a log that refuses commands for it does not give it up.
    fn update(&mut self, free_bytes: u64, level: DiskSpace) -> u64 {
        let is_lost = level == DiskSpace::Enough && self.kept_bytes.saturating_sub(free_bytes) > RESERVE_BYTES_MAX;
        let keeps = self.wanted_bytes <= free_bytes || (self.kept_bytes > 0 && !is_lost);
        self.kept_bytes = if keeps { self.wanted_bytes } else { 0 };
        self.kept_bytes
    }
}

impl Wal {
    /// Returns the size of a complete reserve in bytes.
    pub(super) fn full_reserve_bytes(&self) -> u64 {
        self.limit_bytes.min(RESERVE_BYTES_MAX)
    }

    /// Measures the free space, and creates the reserve if it is missing. Returns the free space of the disk in bytes, if
    /// that is known.
    pub(super) fn measure_free_space(&mut self) -> Option<u64> {
        let reserve_bytes = self.full_reserve_bytes();
        let mut free = self.query_free_bytes()?;
        // An attempt that fails takes all free space for a moment, so make it only if it can succeed. A log that was
        // just opened does not know yet whether the file exists.
        let may_fit = free + self.reserve.bytes() >= reserve_bytes || self.space_level == DiskSpace::Enough;
        if matches!(self.reserve, SpaceReserve::Missing | SpaceReserve::Lent(_)) && may_fit && !self.is_lending {
            self.reserve = self.open_reserve(reserve_bytes);
            free = self.query_free_bytes()?;
        }
        let usable = match &self.reserve {
            SpaceReserve::Missing | SpaceReserve::Lent(_) => 0,
            SpaceReserve::Ready(_) => free + reserve_bytes,
            SpaceReserve::Unsupported => free,
        };
        // Accept commands again only when there is more space than when the log began to refuse them. Otherwise the
        // leadership would go back and forth. The smallest gain for which a snapshot is taken has to be enough.
        let enough = 2 * reserve_bytes + if self.space_level == DiskSpace::Enough { 0 } else { reserve_bytes / 8 };
        let kept_bytes = self.kept_space.update(free, self.space_level);
        self.space_level = match usable {
            usable if usable < reserve_bytes => DiskSpace::Full,
            usable if usable.saturating_sub(kept_bytes) < enough => DiskSpace::Low,
            _ => DiskSpace::Enough,
        };
        self.free_bytes = free;
        // The limits are two segments apart, because the log prepares up to that much space.
        self.is_scarce = self.space_level != DiskSpace::Enough
            || free.saturating_sub(kept_bytes) < if self.is_scarce { 4 } else { 2 } * reserve_bytes;
        if matches!(self.active.shortage, MissingResource::None | MissingResource::Disk) {
            self.active.shortage = if self.is_scarce { MissingResource::Disk } else { MissingResource::None };
        }
        Some(free)
    }

    /// Frees all but a quarter of the reserve, wherever it is: in its own file, or in the active segment.
    pub(super) fn release_most_of_reserve(&mut self) -> Result<(), LogError> {
        let kept_bytes = self.full_reserve_bytes() / 4;
        self.reserve = match std::mem::replace(&mut self.reserve, SpaceReserve::Missing) {
            SpaceReserve::Ready(reserve) => {
                reserve
                    .file
                    .truncate(kept_bytes)
                    .map_err(io_error("shorten the reserve in", self.files.directory()))?;
                self.space_level = DiskSpace::Full;
                SpaceReserve::Lent(SpareFile { length: kept_bytes, ..reserve })
            }
            other @ (SpaceReserve::Missing | SpaceReserve::Lent(_) | SpaceReserve::Unsupported) => other,
        };
        self.active.shorten(kept_bytes)
    }

    fn query_free_bytes(&self) -> Option<u64> {
        self.files.disk().free_bytes(self.files.directory()).unwrap_or_else(|error| {
            crate::log::warn!(%error, "cannot find out how much space the disk has; the log goes on until it is full");
            None
        })
    }

    fn open_reserve(&self, bytes: u64) -> SpaceReserve {
        match self.files.open_reserve(bytes) {
            Ok(file) => SpaceReserve::Ready(file),
            // Hitting the limit on the size of a file (`ulimit -f`) does not mean that the disk is full.
            Err(error) if is_out_of_space_error(&error) && error.kind() != ErrorKind::FileTooLarge => {
                SpaceReserve::Missing
            }
            Err(error) => {
                let is_usual = matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::FileTooLarge);
                if !is_usual {
                    crate::log::warn!(%error, "the log cannot keep space in reserve for a full disk");
                }
                SpaceReserve::Unsupported
            }
        }
    }

    /// Continues the log in the reserve file, because the disk has no other space. If there is no such file, returns
    /// `no_room`, the error of the batch that did not fit.
    pub(super) fn continue_in_reserve(&mut self, no_room: LogError) -> Result<(), LogError> {
        let (SpaceReserve::Ready(reserve) | SpaceReserve::Lent(reserve)) =
            std::mem::replace(&mut self.reserve, SpaceReserve::Missing)
        else {
            return Err(no_room);
        };
        self.active.undo_partial_write(self.buffer.len(), &no_room)?;
        self.space_level = DiskSpace::Full;
        self.spare = Some(reserve);
        if let Some(no_room) = self.roll_segment()? {
            return Err(no_room);
        }
        self.active.shortage = MissingResource::Disk;
        Ok(())
    }
}
