//! Makes a large file durable while it is written.

use std::io;
use std::sync::Arc;

use super::DiskFile;
use crate::log_storage::LogCounters;

/// Number of bytes that are written before the next sync.
const SYNC_EVERY_BYTES: usize = 1 << 20;
/// The same for a file on the disk of a busy log. A sync of the log waits for one such piece at most.
const BESIDE_BUSY_LOG_BYTES: usize = 256 << 10;
/// The same beside a quiet log. Few requests wait then, and the file is complete sooner.
const BESIDE_QUIET_LOG_BYTES: usize = 4 << 20;
/// A log is busy if it has taken this many entries while [`BESIDE_QUIET_LOG_BYTES`] of the file were written.
const BUSY_ENTRIES_MIN: u64 = 32;

/// Syncs a large file repeatedly while it is written. A single sync at the end would keep the disk busy with the whole
/// file at once, and the syncs of the log would wait for that: for 100 ms and more with a few dozen megabytes.
#[derive(Debug)]
pub(crate) struct GradualSync {
    every_bytes: usize,
    unsynced: usize,
    /// Set when a sync has failed. The system may then have dropped any part of the file, and later syncs would succeed all
    /// the same.
    has_failed: bool,
    log: Option<LogActivity>,
}

/// How much a log and the file beside it have grown since the size of the pieces was last chosen.
#[derive(Debug)]
struct LogActivity {
    counters: Arc<LogCounters>,
    entries_before: u64,
    file_bytes: usize,
}

impl LogActivity {
    /// Records a write to the file. From time to time, returns the size of the next pieces.
    fn record_write(&mut self, bytes: usize) -> Option<usize> {
        self.file_bytes += bytes;
        if self.file_bytes < BESIDE_QUIET_LOG_BYTES {
            return None;
        }
        let entries = self.counters.read().entries;
        let is_busy = entries - self.entries_before >= BUSY_ENTRIES_MIN;
        self.entries_before = entries;
        self.file_bytes = 0;
        Some(if is_busy { BESIDE_BUSY_LOG_BYTES } else { BESIDE_QUIET_LOG_BYTES })
    }
}

impl Default for GradualSync {
    fn default() -> Self {
        Self { every_bytes: SYNC_EVERY_BYTES, unsynced: 0, has_failed: false, log: None }
    }
}

impl GradualSync {
    /// Syncs in small pieces while many requests wait for the log on the same disk, and in large ones otherwise.
    pub(crate) fn beside_log(counters: Arc<LogCounters>) -> Self {
        let log = LogActivity { entries_before: counters.read().entries, counters, file_bytes: 0 };
        Self { every_bytes: BESIDE_BUSY_LOG_BYTES, log: Some(log), ..Self::default() }
    }

    /// Call this after each write. Syncs the file if enough bytes were written since the last time.
    ///
    /// # Errors
    /// If the file cannot be synced, now or earlier. It then has to be written again from the beginning.
    pub(crate) fn record_write(&mut self, file: &dyn DiskFile, bytes: usize) -> io::Result<()> {
        self.unsynced += bytes;
        self.every_bytes = self.log.as_mut().and_then(|log| log.record_write(bytes)).unwrap_or(self.every_bytes);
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
    use std::time::Duration;

    use super::*;
    use crate::log_storage::LogCounts;
    use crate::log_storage::sim_disk::SimDisk;

    #[test]
    fn pieces_are_small_only_while_the_log_is_busy() {
        let process = SimDisk::new(1).process();
        let counters = Arc::<LogCounters>::default();
        process.create_directory(Path::new("/data")).unwrap();
        let file = process.create(Path::new("/data/large")).unwrap();
        let mut sync = GradualSync::beside_log(Arc::clone(&counters));
        let mut count_syncs = |entries| {
            counters.record_sync(LogCounts { entries, ..LogCounts::default() }, Duration::ZERO);
            let is_synced = |_: &usize| {
                sync.record_write(file.as_ref(), BESIDE_BUSY_LOG_BYTES).unwrap();
                sync.unsynced == 0
            };
            (0..16).filter(is_synced).count()
        };
        // The size for a round of 4 MiB is chosen with the last write of the round before it.
        assert_eq!([0, 0, 31, 32, 32, 0, 0].map(&mut count_syncs), [15, 1, 1, 2, 16, 15, 1]);
    }

    /// A file is durable except for its last megabyte, and a failed sync is not forgotten.
    #[test]
    fn file_is_synced_every_megabyte() {
        let disk = SimDisk::new(1);
        let path = Path::new("/data/large");
        let piece = vec![7; SYNC_EVERY_BYTES / 4];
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
