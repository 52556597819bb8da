//! The settings of a member.

use std::time::Duration;

/// Maximum of [`Settings::election_priority`], and its default.
pub const ELECTION_PRIORITY_MAX: u8 = 3;

/// Timeouts and limits of the protocol. Pass them to `HostBuilder::settings`, for example as
/// `Settings { heartbeat_ms: 50, ..Settings::default() }`.
///
/// The defaults suit three to seven machines in one data centre. Give all members the same values, unless a field says otherwise.
/// `LocalCluster` has a minimum election timeout of 300 ms and a heartbeat every 50 ms, so that tests are quick.
///
/// Pre-vote is always on: a node asks whether it could win before it raises its term. So a node that returns from a network
/// partition does not disturb a healthy leader. Only the target of a leadership transfer skips the pre-vote.
///
/// With serde, the settings can be part of your own configuration file. A missing field gets its default, and an unknown field is
/// an error.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// Shortest election timeout, in milliseconds. A follower campaigns if it hears from no leader for a random time in
    /// `[min, max)` (§5.2). At least 1. Lower it for a faster failover when a machine dies, and raise it if elections happen
    /// without a cause. Default: 1000.
    pub election_timeout_ms_min: u64,
    /// Upper end of the range of election timeouts, in milliseconds. With 0, it is twice the minimum; otherwise it must be at
    /// least the minimum. A narrow range makes split votes likely, and an empty range makes nearly every vote split (§9.3, Figure
    /// 16). The time that slow elections get in addition is limited to a multiple of this range. Default: 0.
    pub election_timeout_ms_max: u64,
    /// How soon this member campaigns compared with others, from 0 to [`ELECTION_PRIORITY_MAX`], the default. Each step below the
    /// default adds a minimum election timeout to its own timeouts (or the width of their range, if that is larger). So members
    /// with a higher priority are elected first, if they can be, and a leader that chooses its successor prefers them. The
    /// priority changes no votes. If no other member can be elected, this one is, only later. It may differ between members.
    /// Default: 3.
    pub election_priority: u8,
    /// Maximum time between two heartbeats of a leader, in milliseconds, from 1 to half of the minimum election timeout. Keep it
    /// at a tenth of that timeout. Default: 100.
    pub heartbeat_ms: u64,
    /// A group becomes quiescent when it has been idle for this time, in milliseconds, and all members are up to date. Its leader
    /// then sends no heartbeats. With 0, groups are never quiescent. Use this only with hosts that tell each other that they are
    /// alive ([`PeerInput::HostSilent`](crate::PeerInput::HostSilent)). Prefer `quiesce_after` of the builders. A group with
    /// `GroupOptions` ignores this field. Default: 0.
    pub rest_after_ms: u64,
    /// Maximum time between two heartbeats of a quiescent leader, in milliseconds. A follower stops being quiescent if it hears
    /// nothing from its leader for twice this time, even if the leader's host is alive. Default: 30 000.
    pub rest_ms_max: u64,
    /// Maximum size of the entries in one AppendEntries, in bytes. A single larger entry is sent alone. It must be at least 1 MiB
    /// below the transport's `frame_bytes_max`. Default: 1 MiB.
    pub append_batch_bytes_max: u64,
    /// Maximum number of AppendEntries with entries that are in flight to one follower. At least 1. Raise it if a long round trip
    /// limits the throughput. Default: 8.
    pub inflight_appends_max: usize,
    /// Maximum size of the entries that are in flight to one follower, in bytes. The leader sends less if the link is measured to
    /// be slow. Raise it together with `inflight_appends_max`. Default: 8 MiB.
    pub inflight_bytes_max: u64,
    /// A storage counts as stuck if it has not confirmed a write for this time, in milliseconds. A leader with a stuck
    /// storage steps down if a majority of the voters is much faster, and in any case after eight times as long. Other
    /// members with a stuck storage neither campaign nor vote. At least 1. With `None`, it is 1 s or two
    /// election timeouts, whichever is longer.
    ///
    /// Keep it above any normal fsync of the slowest disk. It may differ between members. Default: `None`.
    pub storage_stall_ms_max: Option<u64>,
    /// Maximum size of the entries that are appended but not yet committed, in bytes. Above it a leader refuses proposals. Lower
    /// it to refuse writes sooner when followers are slow. Default: 64 MiB.
    pub uncommitted_bytes_max: u64,
    /// Number of entries to apply after a snapshot before the next one is taken (§7). With 0, the number of entries triggers no
    /// snapshot. `snapshot_every` of the builders overrides it. Default: 0.
    pub snapshot_entries: u64,
    /// Size of the entries to apply after a snapshot before the next one is taken, in bytes. With 0, the size of the entries
    /// triggers no snapshot. `snapshot_every_bytes` of the builders overrides it. Default: 0.
    pub snapshot_bytes: u64,
    /// Number of entries that the log keeps although the newest snapshot covers them, so that a follower that lags a little needs
    /// no snapshot. The log keeps more of them for an active follower that needs them. `log_tail` of the builders overrides it.
    /// Default: 1000.
    pub log_tail_entries: u64,
    /// Maximum size of the entries that the log keeps although the newest snapshot covers them, in bytes. This limit holds even
    /// if a follower needs older entries. Only for a follower that catches up from a snapshot, the log may exceed it by the size
    /// of that snapshot. Raise it so that slow followers can catch up without a snapshot. Default: 64 MiB.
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
