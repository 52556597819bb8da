//! Decides when a leader whose disk confirms no write steps down.
//!
//! Such a leader answers no write, even if its followers still commit entries. But an election only helps if a majority
//! has faster disks. So after [`storage_stall_max`](crate::Settings::storage_stall_max), the leader steps down only if it has
//! also waited several times as long as the others needed to commit an entry without it. If all disks are slow, or if every
//! majority needs this one, it stays. A disk that takes many times that limit counts as hung, whatever the others do.

use super::Leader;
use crate::Time;
use crate::common_state::CommonState;

/// How many times as long as the majority the leader waits. With equal disks it may need twice as long, because its write may
/// have waited for an earlier sync.
const SLOWER_FACTOR: u32 = 4;
/// After this many times the limit for a write, the disk counts as hung.
const HUNG_FACTOR: u32 = 8;

/// A write that was the leader's oldest unconfirmed one when the others committed an entry without the leader.
#[derive(Debug, Clone, Copy)]
pub(super) struct OvertakenWrite {
    ordered_at: Time,
    overtaken_at: Time,
}

impl Leader {
    /// Records the first moment at which a majority is ahead of the leader's oldest unconfirmed write.
    pub(super) fn note_faster_majority(&mut self, common: &CommonState) {
        if common.commit() > common.outbox.durable()
            && let Some(ordered_at) = common.outbox.oldest_unconfirmed()
            && self.overtaken.is_none_or(|write| write.ordered_at != ordered_at)
        {
            self.overtaken = Some(OvertakenWrite { ordered_at, overtaken_at: common.now });
        }
    }

    /// Returns when this leader steps down, unless its disk confirms a write before.
    pub(super) fn storage_deadline(&self, common: &CommonState) -> Time {
        let Some(ordered_at) = common.outbox.oldest_unconfirmed() else { return Time::NEVER };
        let stall = common.settings.storage_stall_max();
        let hung = stall.saturating_mul(HUNG_FACTOR);
        ordered_at.after(match self.overtaken.filter(|write| write.ordered_at == ordered_at) {
            Some(write) => write.overtaken_at.since(ordered_at).saturating_mul(SLOWER_FACTOR).clamp(stall, hung),
            None => hung,
        })
    }
}
