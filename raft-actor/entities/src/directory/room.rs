//! Says whether a host has room for a shard.

use std::collections::BTreeMap;

use raft_actor::NodeId;

/// A host keeps a margin of the shard's size, up to this many bytes, because it takes no commands long before its disk is full.
const MARGIN_BYTES_MAX: u64 = 64 << 20;

/// What the hosts have reported of their disks and their builds. By default, all have room.
#[derive(Debug, Clone, Default)]
pub(crate) struct Room {
    /// Zero for a disk that is nearly full. A host that is missing has not said it.
    pub(crate) free_bytes: BTreeMap<NodeId, u64>,
    pub(crate) shard_bytes: Vec<u64>,
    /// Whether any member is a standby. A move could then change which build has the majority of a shard, and delays the trials.
    pub(crate) is_rolling_out: bool,
}

impl Room {
    pub(crate) fn size(&self, shard: usize) -> u64 {
        self.shard_bytes.get(shard).copied().unwrap_or(0)
    }

    /// A shard needs twice its size, because it writes each snapshot beside the last one. `promised` is the size of the shards that
    /// are on their way to the host.
    pub(crate) fn fits(&self, shard: usize, host: NodeId, promised: u64) -> bool {
        let needed = self.size(shard).saturating_mul(2).saturating_add(self.size(shard).min(MARGIN_BYTES_MAX));
        self.free_bytes.get(&host).is_none_or(|free| *free > needed.saturating_add(promised))
    }
}
