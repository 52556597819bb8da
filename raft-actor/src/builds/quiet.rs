//! When a member takes a snapshot because its group has become quiet.
//!
//! Another build cannot continue after a crash if a command follows the last snapshot. So a member with a small state takes a snapshot
//! soon after the last command. The last snapshot says little about the present size, so the member first measures its state.
//!
//! **The budget is that of the host.** Each snapshot costs the time in which [`BYTES_PER_HOUR`] pay for it, and none begins while more than [`CREDIT`] is
//! unpaid. So the snapshots of any hour cost at most that hour, the credit, and one more snapshot, which is less than 100 MB.
//!
//! **A database** passes in place, so it only makes its last commits durable. That needs no budget.
//!
//! No result depends on this rule. If a snapshot is missing, the next build only refuses to serve.

use std::time::Duration;

use raft_actor_core::{LogIndex, Time};

/// How long no command must have come.
pub(crate) const QUIET_TIME: Duration = Duration::from_secs(5);
/// Maximum size of a state, including its sessions.
pub(super) const STATE_BYTES_MAX: u64 = 4 << 20;
/// How long a member does not measure a state again that was too large.
const REST_AFTER_LARGE_STATE: Duration = Duration::from_secs(600);

const BYTES_PER_HOUR: u64 = 80_000_000;
/// A member that finds no credit waits longer each time, because other groups of its host may take the next one. This limits the doublings.
const DOUBLINGS_MAX: u32 = 7;
const CREDIT: Duration = Duration::from_secs(600);
/// What a snapshot costs in addition to the state: its header, and the rest of a block on the disk.
const OVERHEAD_BYTES: u64 = 8 << 10;

/// The last entry that another build [may not pass](super::EntryKind::Command), and when the state machine was given it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LastCommand {
    pub(crate) index: LogIndex,
    pub(crate) at: Time,
}

/// What the members of a host have spent.
#[derive(Debug, Default)]
pub(crate) struct QuietBudget {
    /// The time through which the budget is spent.
    paid_until: Time,
}

#[derive(Debug, Default)]
pub(crate) struct QuietRule {
    /// Only a later command makes a snapshot due. So one that has failed is not repeated in a loop.
    tried_through: LogIndex,
    /// No state is measured before this time, because the last one was too large, or the budget was spent.
    rests_until: Time,
    /// How often in a row the member has found the budget spent.
    misses: u32,
}

impl QuietRule {
    /// Returns when to measure the state, unless another command comes. `snapshot`: the end of the newest snapshot.
    pub(crate) fn due_at(&self, last: LastCommand, snapshot: LogIndex) -> Time {
        if last.index <= snapshot.max(self.tried_through) {
            return Time::NEVER;
        }
        last.at.after(QUIET_TIME).max(self.rests_until)
    }

    /// Returns whether a snapshot may begin now. Otherwise it is due again later.
    pub(crate) fn finds_credit(&mut self, now: Time, budget: &QuietBudget) -> bool {
        let has_credit_at = Time::ZERO.after(budget.paid_until.since(Time::ZERO).saturating_sub(CREDIT));
        if has_credit_at <= now {
            return true;
        }
        self.rests_until = has_credit_at.max(now.after(QUIET_TIME * ((1 << self.misses) - 1)));
        self.misses = DOUBLINGS_MAX.min(self.misses + 1);
        false
    }

    /// A database has made this command durable.
    pub(crate) fn on_synced(&mut self, last: LastCommand) {
        self.tried_through = last.index;
    }

    /// Returns whether to take the snapshot, and if so pays for it. The state had `bytes` after the command `measured`.
    pub(crate) fn on_measured(
        &mut self,
        now: Time,
        measured: LastCommand,
        bytes: u64,
        last: LastCommand,
        budget: &mut QuietBudget,
    ) -> bool {
        if bytes > STATE_BYTES_MAX {
            self.tried_through = measured.index;
            self.rests_until = now.after(REST_AFTER_LARGE_STATE);
            return false;
        }
        // A further command may have made the state large, and another group may have taken the credit.
        if last != measured || !self.finds_credit(now, budget) {
            return false;
        }
        let cost_ms = ((bytes + OVERHEAD_BYTES) * 3_600_000).div_ceil(BYTES_PER_HOUR);
        self.tried_through = measured.index;
        self.misses = 0;
        budget.paid_until = budget.paid_until.max(now).after(Duration::from_millis(cost_ms));
        true
    }
}
