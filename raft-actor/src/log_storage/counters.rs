//! Counts the work of a host's log, and keeps what it has measured.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor_core::LogWrite;
use serde::Serialize;

use super::GroupWrite;
use crate::latency::{Histogram, WorkTimer};

/// Number of syncs, writes and entries since the host started, for all its groups together. Shows how many writes share
/// a sync.
///
/// The counts are all zero if the log does not use a disk. This struct also reports the free space of the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[non_exhaustive]
pub struct LogCounts {
    /// Number of syncs that made writes durable. Syncs of deferred work are not counted.
    pub syncs: u64,
    /// Number of writes by groups: the entries of one replication, a vote, or a compaction.
    pub writes: u64,
    /// Number of entries written.
    pub entries: u64,
    /// Free space of the log's disk in bytes, as measured during the last second. `None` if it is unknown.
    pub disk_free_bytes: Option<u64>,
}

/// The value that is stored when the free space of the disk is not known.
const UNKNOWN: u64 = u64::MAX;

/// The counters, written by the log and readable from any thread.
#[derive(Debug)]
pub(crate) struct LogCounters {
    syncs: AtomicU64,
    writes: AtomicU64,
    entries: AtomicU64,
    disk_free_bytes: AtomicU64,
    /// How long each write took together with its sync.
    pub(crate) sync_times: Histogram,
    sync_timer: Mutex<WorkTimer>,
}

impl Default for LogCounters {
    fn default() -> Self {
        let zero = AtomicU64::default;
        Self {
            syncs: zero(),
            writes: zero(),
            entries: zero(),
            disk_free_bytes: AtomicU64::new(UNKNOWN),
            sync_times: Histogram::default(),
            sync_timer: Mutex::default(),
        }
    }
}

impl LogCounters {
    /// Returns the timer of the latest writes with their syncs.
    pub(crate) fn sync_timer(&self) -> MutexGuard<'_, WorkTimer> {
        // The timer is changed by single assignments, so continue with a poisoned mutex.
        self.sync_timer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the counts of one sync to the totals. `took` is the duration of the sync together with its write.
    pub(super) fn record_sync(&self, done: LogCounts, took: Duration) {
        self.sync_times.record(took, 1);
        self.syncs.fetch_add(done.syncs, Ordering::Relaxed);
        self.writes.fetch_add(done.writes, Ordering::Relaxed);
        self.entries.fetch_add(done.entries, Ordering::Relaxed);
    }

    /// Records the free space of the disk in bytes, if it is known.
    pub(super) fn record_free_bytes(&self, free_bytes: Option<u64>) {
        self.disk_free_bytes.store(free_bytes.unwrap_or(UNKNOWN), Ordering::Relaxed);
    }

    /// Returns the log's counts. Each is exact, but they are read one by one, so they may be from slightly different
    /// moments.
    pub(crate) fn read(&self) -> LogCounts {
        let free = self.disk_free_bytes.load(Ordering::Relaxed);
        LogCounts {
            disk_free_bytes: Some(free).filter(|free| *free != UNKNOWN),
            syncs: self.syncs.load(Ordering::Relaxed),
            writes: self.writes.load(Ordering::Relaxed),
            entries: self.entries.load(Ordering::Relaxed),
        }
    }
}

impl LogCounts {
    /// Returns the counts of one sync that makes these writes durable.
    pub(super) fn for_one_sync(writes: &[GroupWrite]) -> Self {
        let entries = Self::entries(writes.iter().map(|write| write.log.as_ref()));
        Self { syncs: 1, writes: writes.len() as u64, entries, disk_free_bytes: None }
    }

    /// Returns the number of entries that these writes add to the log.
    pub(super) fn entries<'a>(writes: impl Iterator<Item = Option<&'a LogWrite>>) -> u64 {
        let entries = writes.map(|write| match write {
            Some(LogWrite::Append(entries) | LogWrite::Replace(entries)) => entries.len() as u64,
            Some(LogWrite::Reset { .. } | LogWrite::Compact { .. }) | None => 0,
        });
        entries.sum()
    }
}
