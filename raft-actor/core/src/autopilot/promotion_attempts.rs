//! Measures whether future voters make progress, and remembers the servers whose addition was called off.
//!
//! An answer is no progress: a server with a full disk answers for ever, and so does one that is slower than the log
//! grows, or that crashes whenever it loads a snapshot. Only a new record counts: fewer missing entries than ever before
//! in this attempt, or more bytes of a snapshot than ever since that record.
//!
//! A server shows no progress while it loads a large snapshot. So each failure doubles the time that it gets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::NodeId;

/// How long a future voter may make no progress in its first attempt, or while a voter has to be replaced.
pub(super) const STALL_TIMEOUT_MIN: Duration = Duration::from_secs(10);
/// Maximum time without progress. A future voter that an operator has named gets this time from the start.
pub(super) const STALL_TIMEOUT_MAX: Duration = Duration::from_secs(300);
/// Maximum number of servers whose failures are remembered.
const FAILED_MAX: usize = 64;

/// The attempts to give servers a vote.
#[derive(Debug, Clone, Hash, Default)]
pub(super) struct PromotionAttempts {
    running: BTreeMap<NodeId, PromotionAttempt>,
    failed: BTreeMap<NodeId, PromotionFailureRecord>,
}

#[derive(Debug, Clone, Copy, Hash)]
struct PromotionAttempt {
    /// The smallest number of entries that the server has lacked.
    missing_min: u64,
    /// The largest part of a snapshot that the server has received since it last lacked fewer entries than ever.
    snapshot_bytes_max: u64,
    /// The time since the last progress.
    stalled: Duration,
}

#[derive(Debug, Clone, Copy, Hash, Default)]
struct PromotionFailureRecord {
    count: u32,
    /// The time until the server is tried again.
    pause: Duration,
}

impl PromotionAttempts {
    /// Forgets the progress that an earlier leadership of this member has measured.
    pub(super) fn reset_progress(&mut self) {
        self.running.clear();
    }

    /// Records that some time has passed, and how many entries each future voter lacks now.
    pub(super) fn record_progress(&mut self, future_voters: impl Iterator<Item = (NodeId, u64)>, passed: Duration) {
        let before = std::mem::take(&mut self.running);
        for (id, missing) in future_voters {
            let attempt = match before.get(&id) {
                Some(attempt) if missing >= attempt.missing_min => {
                    PromotionAttempt { stalled: attempt.stalled + passed, ..*attempt }
                }
                Some(_) | None => {
                    PromotionAttempt { missing_min: missing, snapshot_bytes_max: 0, stalled: Duration::ZERO }
                }
            };
            self.running.insert(id, attempt);
        }
        self.failed.values_mut().for_each(|failures| failures.pause = failures.pause.saturating_sub(passed));
    }

    pub(super) fn snapshot_received(&mut self, id: NodeId, bytes: u64) {
        if let Some(attempt) = self.running.get_mut(&id).filter(|attempt| bytes > attempt.snapshot_bytes_max) {
            attempt.snapshot_bytes_max = bytes;
            attempt.stalled = Duration::ZERO;
        }
    }

    /// Returns how long a future voter has made no progress.
    pub(super) fn stalled_for(&self, id: NodeId) -> Duration {
        self.running.get(&id).map_or(Duration::ZERO, |attempt| attempt.stalled)
    }

    /// Returns how long a future voter may make no progress.
    pub(super) fn stall_timeout(&self, id: NodeId) -> Duration {
        STALL_TIMEOUT_MIN.saturating_mul(2_u32.saturating_pow(self.failure_count(id))).min(STALL_TIMEOUT_MAX)
    }

    /// Records that the addition of a server is called off. It pauses for as long as it had time.
    pub(super) fn record_failure(&mut self, id: NodeId) {
        if self.failed.len() >= FAILED_MAX {
            self.failed.pop_first();
        }
        self.failed.insert(
            id,
            PromotionFailureRecord { count: self.failure_count(id).saturating_add(1), pause: self.stall_timeout(id) },
        );
    }

    /// Returns how often the addition of a server was called off.
    pub(super) fn failure_count(&self, id: NodeId) -> u32 {
        self.failed.get(&id).map_or(0, |failures| failures.count)
    }

    /// Returns whether a server may be tried now.
    pub(super) fn is_due(&self, id: NodeId) -> bool {
        self.failed.get(&id).is_none_or(|failures| failures.pause.is_zero())
    }

    /// Forgets the failures of servers that have got their votes.
    pub(super) fn forget_failures_of_promoted(&mut self, voters: &BTreeSet<NodeId>) {
        self.failed.retain(|id, _| !voters.contains(id));
    }
}
