//! Remembers how long a snapshot takes to write. Each release restarts the node, so the time is kept in a file.
//!
//! Only estimates depend on it. So a file that is missing or damaged counts as none, and one that cannot be written causes no error.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::store::{SnapshotStore, lock};
use crate::log_storage::SealedFile;

const FILE: &str = "save-time";
/// Minimum size of a snapshot whose time is kept. A smaller one fits any pause, and is not worth two more calls of fsync.
const KEPT_BYTES_MIN: u64 = 1 << 20;

/// The last snapshot that this member has written itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SaveTime {
    took: Duration,
    size_bytes: u64,
}

impl SealedFile for SaveTime {
    const MAGIC: &[u8; 8] = b"raft-sv\n";
}

impl SaveTime {
    /// Returns the time for a snapshot of this size, which the member may have received. That of a small one is mostly fsync.
    fn scaled_to(self, size_bytes: u64) -> Duration {
        let factor = size_bytes.max(KEPT_BYTES_MIN) as f64 / self.size_bytes.max(KEPT_BYTES_MIN) as f64;
        Duration::try_from_secs_f64(self.took.as_secs_f64() * factor).unwrap_or(self.took)
    }
}

impl SnapshotStore {
    fn newest_bytes(&self) -> u64 {
        self.newest().map_or(0, |newest| newest.id().size_bytes)
    }

    pub(super) fn read_save_time(&self) {
        if self.newest_bytes() >= KEPT_BYTES_MIN
            && let Ok(Some(stored)) = SaveTime::read(self.shared.disk.as_ref(), &self.shared.directory.join(FILE))
        {
            *lock(&self.shared.save_time) = stored;
        }
    }

    /// This member has just written the newest snapshot in this time. The call may wait for the disk.
    pub(crate) fn note_save_time(&self, took: Duration) {
        let measured = SaveTime { took, size_bytes: self.newest_bytes() };
        *lock(&self.shared.save_time) = measured;
        if measured.size_bytes >= KEPT_BYTES_MIN
            && let Ok(_open) = self.shared.keep_open()
            && let Err(error) = measured.store(self.shared.disk.as_ref(), &self.shared.directory, FILE)
        {
            crate::log::debug!(%error, "the time of the snapshot is not kept for the next start");
        }
    }

    /// Returns about how long a snapshot as large as the newest one takes to write, or zero if this member has never written one.
    pub(crate) fn save_time(&self) -> Duration {
        let measured = *lock(&self.shared.save_time);
        measured.scaled_to(self.newest_bytes())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::log_storage::disk::Disk;
    use crate::state_machine::snapshots::MemoryDisk;

    #[test]
    fn file_has_its_documented_bytes() {
        let disk = MemoryDisk::default();
        let directory = Path::new(MemoryDisk::DIRECTORY);
        let time = SaveTime { took: Duration::from_millis(2_500), size_bytes: 100 << 20 };
        time.store(&disk, directory, FILE).unwrap();
        let path = directory.join("save-time");
        let bytes = b"raft-sv\n\x82\xa4took\x82\xa4secs\x02\xa5nanos\xce\x1d\xcd\x65\x00\xaasize_bytes\xce\x06\x40\x00\x00\x66\xb4\x30\x89";
        let mut stored = [0; 100];
        let length = disk.open(&path).unwrap().read_at(&mut stored, 0).unwrap();
        assert_eq!(&stored[..length], bytes);
        assert_eq!(SaveTime::read(&disk, &path).unwrap(), Some(time));
    }

    #[test]
    fn time_follows_the_size_of_large_snapshots_only() {
        let large = SaveTime { took: Duration::from_secs(2), size_bytes: 100 << 20 };
        assert_eq!(large.scaled_to(300 << 20), Duration::from_secs(6));
        let small = SaveTime { took: Duration::from_millis(5), size_bytes: 100 };
        assert_eq!(small.scaled_to(100_000), small.took);
    }
}
