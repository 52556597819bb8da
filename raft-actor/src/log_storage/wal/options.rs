//! The settings of a write-ahead log.

/// Settings of a [`Wal`](super::Wal).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WalOptions {
    /// Size of a segment in bytes, limited to 16 KiB ..= 1 GiB. The default is 64 MiB. A larger batch gets a larger
    /// segment of its own. The value may change from one opening to the next.
    pub segment_bytes: u64,
    /// Whether to create a log if there is none. If this is unset, opening a missing log fails with
    /// [`LogError::Damaged`](crate::log_storage::LogError::Damaged).
    pub create: bool,
    /// Whether to repair a log with damage in the middle: it is cut there and marked, so that the other voters of its
    /// groups restore what was lost ([RECOVERY](crate::manual::operate::recovery)). If this is unset or a repair is
    /// impossible, opening such a log fails with [`LogError::Damaged`](crate::log_storage::LogError::Damaged).
    pub repair: bool,
}

impl Default for WalOptions {
    fn default() -> Self {
        Self { segment_bytes: 64 << 20, create: true, repair: true }
    }
}

impl WalOptions {
    /// Returns the size of a segment in bytes, within its limits.
    pub(super) fn segment_limit_bytes(&self) -> u64 {
        self.segment_bytes.clamp(16 << 10, 1 << 30)
    }
}
