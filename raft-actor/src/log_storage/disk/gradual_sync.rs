//! Makes a large file durable while it is written.

use std::io;

use super::DiskFile;

/// Number of bytes that are written before the next sync.
const SYNC_EVERY_BYTES: usize = 1 << 20;
/// The same for a file on the disk of a log that requests wait for. A sync of the log waits for one such piece at most.
const BESIDE_LOG_BYTES: usize = 256 << 10;

/// Syncs a large file repeatedly while it is written. A single sync at the end would keep the disk busy with the whole
/// file at once, and the syncs of the log would wait for that: for 100 ms and more with a few dozen megabytes.
#[derive(Debug)]
pub(crate) struct GradualSync {
    every_bytes: usize,
    unsynced: usize,
    /// Set when a sync has failed. The system may then have dropped any part of the file, and later syncs would succeed all
    /// the same.
    has_failed: bool,
}

impl Default for GradualSync {
    fn default() -> Self {
        Self { every_bytes: SYNC_EVERY_BYTES, unsynced: 0, has_failed: false }
    }
}

impl GradualSync {
    /// Syncs in smaller pieces, because requests wait for a log on the same disk.
    pub(crate) fn beside_log() -> Self {
        Self { every_bytes: BESIDE_LOG_BYTES, ..Self::default() }
    }

    /// Call this after each write. Syncs the file if enough bytes were written since the last time.
    ///
    /// # Errors
    /// If the file cannot be synced, now or earlier. It then has to be written again from the beginning.
    pub(crate) fn record_write(&mut self, file: &dyn DiskFile, bytes: usize) -> io::Result<()> {
        self.unsynced += bytes;
        if self.unsynced < self.every_bytes && !self.has_failed {
            return Ok(());
        }
        self.end(file)
    }

    /// Makes everything durable that was written.
    ///
    /// # Errors
    /// Fails if the file cannot be synced, now or earlier, as in [`record_write`](Self::record_write).
    pub(crate) fn end(&mut self, file: &dyn DiskFile) -> io::Result<()> {
        if self.has_failed {
            return Err(io::Error::other("an earlier sync of this file failed"));
        }
        self.unsynced = 0;
        file.sync_data().inspect_err(|_| self.has_failed = true)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::log_storage::sim_disk::SimDisk;

    /// A file is durable except for its last megabyte, and a failed sync is not forgotten.
    #[test]
    fn file_is_synced_every_megabyte() {
        let (disk, path, piece) = (SimDisk::new(1), Path::new("/data/large"), vec![7; SYNC_EVERY_BYTES / 4]);
        let process = disk.process();
        process.create_directory(Path::new("/data")).unwrap();
        let file = process.create(path).unwrap();
        process.sync_directory(Path::new("/data")).unwrap();
        let mut sync = GradualSync::default();
        let mut write = |number: usize| {
            file.write_at(&piece, (number * piece.len()) as u64).unwrap();
            sync.record_write(file.as_ref(), piece.len())
        };
        (0..10).for_each(|number| write(number).unwrap());
        assert!(disk.with_durable(path, |durable| durable.len()).unwrap() >= 2 * SYNC_EVERY_BYTES);
        disk.fail_next_sync();
        write(10).unwrap();
        assert!(write(11).is_err());
        assert!(write(12).is_err(), "the next sync would succeed, but a part may be lost");
        assert!(sync.end(file.as_ref()).is_err());
    }
}
