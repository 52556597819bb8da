//! The settings of a member.

use std::time::Duration;

/// Maximum of [`Settings::election_priority`], and its default.
pub const ELECTION_PRIORITY_MAX: u8 = 3;

/// Time spans and limits of a member. The defaults suit a local network.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// Shortest election timeout, in milliseconds. A follower campaigns if it hears from no leader for a random time in
    /// `[min, max)` (§5.2). At least 1.
    pub election_timeout_ms_min: u64,
    /// Upper end of the range of election timeouts, in milliseconds. With 0, it is twice the minimum; otherwise it must
    /// be at least the minimum. A narrow range makes split votes likely, and an empty range makes nearly every vote
    /// split (§9.3, Figure 16). The time that slow elections get in addition is limited to a multiple of this range.
    pub election_timeout_ms_max: u64,
    /// How soon this member campaigns compared with others, from 0 to [`ELECTION_PRIORITY_MAX`], the default. Each step
    /// below the default adds a minimum election timeout to its own timeouts (or the width of their range, if that is
    /// larger). So members with a higher priority are elected first, if they can be, and a leader that chooses its
    /// successor prefers them. The priority changes no votes. If no other member can be elected, this one is, only later.
    pub election_priority: u8,
    /// Maximum time between two heartbeats of a leader, in milliseconds. It should be well below the election timeout.
    /// At least 1.
    pub heartbeat_ms: u64,
    /// A group becomes quiescent when it has been idle for this time, in milliseconds, and all members are up to date.
    /// Its leader then sends no heartbeats. With 0, groups are never quiescent. Use this only with hosts that tell each
    /// other that they are alive ([`Input::HostSilent`](crate::Input::HostSilent)).
    pub rest_after_ms: u64,
    /// Maximum time between two heartbeats of a quiescent leader, in milliseconds. A follower stops being quiescent if
    /// it hears nothing from its leader for twice this time, even if the leader's host is alive.
    pub rest_ms_max: u64,
    /// Maximum size of the entries in one AppendEntries, in bytes. A single larger entry is sent alone.
    pub append_batch_bytes_max: u64,
    /// Maximum number of AppendEntries with entries that are in flight to one follower. At least 1.
    pub inflight_appends_max: usize,
    /// Maximum size of the entries that are in flight to one follower, in bytes. The leader sends less if the link
    /// is measured to be slow.
    pub inflight_bytes_max: u64,
    /// A storage counts as stuck if it has not confirmed a write for this time, in milliseconds. A leader with a stuck
    /// storage steps down if a majority of the voters is much faster, and in any case after eight times as long. Other
    /// members with a stuck storage neither campaign nor vote. At least 1. With `None`, it is 1 s or two
    /// election timeouts, whichever is longer.
    pub storage_stall_ms_max: Option<u64>,
    /// Maximum size of the entries that are appended but not yet committed, in bytes. Above it a leader refuses
    /// proposals.
    pub uncommitted_bytes_max: u64,
    /// Number of entries to apply after a snapshot before the next one is taken (§7). With 0, the number of entries
    /// triggers no snapshot.
    pub snapshot_entries: u64,
    /// Size of the entries to apply after a snapshot before the next one is taken, in bytes. With 0, the size of the
    /// entries triggers no snapshot.
    pub snapshot_bytes: u64,
    /// Number of entries that the log keeps although the newest snapshot covers them, so that a follower that lags a
    /// little needs no snapshot. The log keeps more of them for an active follower that needs them.
    pub log_tail_entries: u64,
    /// Maximum size of the entries that the log keeps although the newest snapshot covers them, in bytes. This limit
    /// holds even if a follower needs older entries. Only for a follower that catches up from a snapshot, the log may exceed
    /// it by the size of that snapshot.
    pub log_tail_bytes_max: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl Settings {
    /// The default settings, as a constant.
    pub const DEFAULT: Self = Self {
        election_timeout_ms_min: 1000,
        election_timeout_ms_max: 0,
        election_priority: ELECTION_PRIORITY_MAX,
        heartbeat_ms: 100,
        rest_after_ms: 0,
        rest_ms_max: 30_000,
        append_batch_bytes_max: 1 << 20,
        inflight_appends_max: 8,
        inflight_bytes_max: 8 << 20,
        storage_stall_ms_max: None,
        uncommitted_bytes_max: 64 << 20,
        snapshot_entries: 0,
        snapshot_bytes: 0,
        log_tail_entries: 1_000,
        log_tail_bytes_max: 64 << 20,
    };

    /// Returns the shortest election timeout.
    pub fn election_timeout_min(&self) -> Duration {
        Duration::from_millis(self.election_timeout_ms_min.max(1))
    }

    /// Returns the end of the range of election timeouts. It is never below the shortest one.
    pub fn election_timeout_max(&self) -> Duration {
        let min = self.election_timeout_min();
        if self.election_timeout_ms_max == 0 {
            min.saturating_mul(2)
        } else {
            Duration::from_millis(self.election_timeout_ms_max).max(min)
        }
    }

    /// Returns how much longer this member's election timeouts are than those of a member with the highest priority.
    pub fn election_delay(&self) -> Duration {
        let below = ELECTION_PRIORITY_MAX.saturating_sub(self.election_priority);
        let min = self.election_timeout_min();
        let max = self.election_timeout_max();
        min.max(max.saturating_sub(min)) * u32::from(below)
    }

    /// Returns the time between heartbeats.
    pub fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms.max(1))
    }

    /// Returns how long a group must be idle before it becomes quiescent, or `None` if it never does.
    pub fn quiesce_after(&self) -> Option<Duration> {
        (self.rest_after_ms > 0).then(|| Duration::from_millis(self.rest_after_ms))
    }

    /// Returns the time between two heartbeats of a quiescent leader.
    pub fn quiescence_max(&self) -> Duration {
        Duration::from_millis(self.rest_ms_max.max(self.heartbeat_ms).max(1))
    }

    /// Returns how old an unconfirmed write may become before the storage counts as stuck.
    pub fn storage_stall_max(&self) -> Duration {
        let default_ms = self.election_timeout_ms_min.saturating_mul(2).max(1000);
        Duration::from_millis(self.storage_stall_ms_max.unwrap_or(default_ms).max(1))
    }
}
