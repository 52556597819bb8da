//! When the nodes take snapshots.

use raft_actor::HostBuilder;
use raft_actor::internal::mark_snapshot_every_as_default;

/// How many times as large as the last snapshot the log grows before the next one (dissertation 5.1.3).
const EXPANSION: u32 = 4;
/// Maximum size of the entries between two snapshots. It limits the disk space and the time of a restart.
const LOG_BYTES_MAX: u64 = 1 << 30;

/// What the number of `--snapshot-every` means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SnapshotPolicy {
    /// The operator has set `--snapshot-every`, so only that number of entries decides when a snapshot is taken.
    AsOrdered,
    /// `--snapshot-every` has its default value. The nodes then take snapshots of a large state less often, because
    /// each snapshot writes all of it. With one build at a time, a quiet node also takes one.
    BySize,
}

impl SnapshotPolicy {
    /// Adds this snapshot policy to the settings of a node.
    pub(super) fn apply_to(self, host: HostBuilder) -> HostBuilder {
        match self {
            Self::AsOrdered => host,
            Self::BySize => {
                mark_snapshot_every_as_default(host).snapshot_expansion(EXPANSION).snapshot_every_bytes(LOG_BYTES_MAX)
            }
        }
    }
}
