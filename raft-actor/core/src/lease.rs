//! Leases, with which a leader answers reads without asking a quorum (dissertation 6.4.1).
//!
//! After a member has heard from a leader, it helps to elect no other leader for a minimum election timeout `m`. This
//! is its lease promise. The member counts `m` from when it *heard* the leader. The leader counts from when it *sent*
//! the message that the member echoed, which was earlier. So if less than `m` has passed since the leader sent messages
//! that a quorum has echoed, then every quorum contains a member that still keeps its promise. There is no other
//! leader, this leader knows all committed entries, and it may answer a read from its own state.
//!
//! The two clocks differ. Assume that no clock is off by more than `d` over a span of `m`, whether it runs fast, runs
//! slow or jumps. When a member's clock shows that `m` has passed, the member has kept its promise for at least
//! `m - d`. When a leader's clock shows a span, at most that span plus `d` has passed. Hence a lease lasts `m - 2d` by
//! the leader's clock.
//!
//! The argument also needs the following, each ensured at its place in the code:
//! - A member keeps its promise in every term that it enters meanwhile. It neither votes for another candidate nor
//!   campaigns itself (`CommonState::withholds_vote`).
//! - Quiescence does not end the promise, and neither do reports about the leader's host
//!   ([`HostSilent`](crate::PeerInput::HostSilent), [`HungUp`](crate::PeerInput::PeerProcessEnded)). A quiescent leader receives no
//!   echoes, so its lease expires as if it were isolated (`role/leader/quiescence`).
//! - A restarted member does not know when it last heard a leader, so it acts as if it had heard one just then.
//! - A member learns the promise from the configuration in its log. So a leader counts only members that durably hold
//!   its no-op and the latest configuration of its log: no other configuration can follow that one in their logs
//!   (`role/leader/lease`).
//! - [`TimeoutNow`](crate::TimeoutNow) starts an election in spite of all promises. Because it may arrive late, a
//!   leader that has sent it has no lease for the rest of its term.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Maximum of [`LeaseReadSettings::election_timeout_ms_min`]: ten minutes.
pub const LEASE_TIMEOUT_MS_MAX: u64 = 600_000;

/// Maximum of [`LeaseReadSettings::drift_percent_max`]. At 50 %, the possible errors of two clocks would use up the
/// whole lease.
pub const LEASE_DRIFT_PERCENT_MAX: u8 = 49;

/// Allows leaders to answer reads by a lease, and holds the values that the lease relies on. It is part of the
/// configuration, so that all members use the same values, whatever their own settings are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename = "LeaseReads")]
pub struct LeaseReadSettings {
    /// How long a member helps to elect no other leader after it has heard from a leader, and after its start, in
    /// milliseconds. From 1 to [`LEASE_TIMEOUT_MS_MAX`]. It should not exceed the members' shortest election timeout,
    /// or their first attempts to campaign fail.
    pub election_timeout_ms_min: u64,
    /// Maximum error of a member's clock over the time `election_timeout_ms_min`, in percent: the difference between
    /// the time that the clock shows and the time that has really passed. At most [`LEASE_DRIFT_PERCENT_MAX`]. If a
    /// clock is off by more, a read may be stale. Time daemons also adjust the speed of the monotonic clock, chrony by
    /// up to 8.3 %, so use 10.
    pub drift_percent_max: u8,
}

impl LeaseReadSettings {
    /// Returns whether these values are in range.
    pub fn is_sound(&self) -> bool {
        (1..=LEASE_TIMEOUT_MS_MAX).contains(&self.election_timeout_ms_min)
            && self.drift_percent_max <= LEASE_DRIFT_PERCENT_MAX
    }

    /// Returns how long a member keeps its lease promise, by its own clock.
    pub fn promise(&self) -> Duration {
        Duration::from_millis(self.election_timeout_ms_min.min(LEASE_TIMEOUT_MS_MAX))
    }

    /// Returns how long a lease lasts, by the leader's clock.
    pub fn lease(&self) -> Duration {
        // Subtract the maximum error twice, because the leader's clock may be slow while the other member's clock is
        // fast.
        let counted_percent = 100_u32.saturating_sub(2 * u32::from(self.drift_percent_max));
        self.promise() * counted_percent / 100
    }
}

/// The effect of a membership change on lease reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename = "LeaseChange")]
pub enum LeaseReadsChange {
    /// Lease reads stay as they are.
    #[default]
    Keep,
    /// Lease reads are switched off: a quorum confirms every read.
    Off,
    /// Lease reads are switched on with these values.
    On(LeaseReadSettings),
}

impl LeaseReadsChange {
    /// Returns whether lease reads stay as they are.
    pub fn is_keep(&self) -> bool {
        *self == Self::Keep
    }

    pub(crate) fn apply(self, current: Option<LeaseReadSettings>) -> Option<LeaseReadSettings> {
        match self {
            Self::Keep => current,
            Self::Off => None,
            Self::On(lease_reads) => Some(lease_reads),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lease_settings(election_timeout_ms_min: u64, drift_percent_max: u8) -> LeaseReadSettings {
        LeaseReadSettings { election_timeout_ms_min, drift_percent_max }
    }

    /// A lease expires before the promise that it relies on, for all clocks whose drift is within the bound.
    #[test]
    fn lease_expires_before_follower_promise() {
        for drift_percent_max in [0, 1, 5, 10, 25, 49] {
            let lease_reads = lease_settings(1000, drift_percent_max);
            let off = lease_reads.promise() * u32::from(drift_percent_max) / 100;
            let longest_lease = lease_reads.lease() + off;
            let shortest_promise = lease_reads.promise() - off;
            assert!(longest_lease <= shortest_promise, "{drift_percent_max} %");
        }
        assert_eq!(lease_settings(1000, 10).lease(), Duration::from_millis(800));
    }

    /// Returns how much longer the lease lasts than the voter's promise, in milliseconds of real time, if the time
    /// daemon slows the leader's clock and speeds up the voter's clock by `slew` each.
    fn lease_excess_ms(drift_percent_max: u8, slew: f64) -> f64 {
        let lease_reads = lease_settings(1000, drift_percent_max);
        let true_ms = |by_clock: Duration, rate: f64| by_clock.as_secs_f64() * 1000.0 / rate;
        true_ms(lease_reads.lease(), 1.0 - slew) - true_ms(lease_reads.promise(), 1.0 + slew)
    }

    /// Checks the figures that docs/guide/READS.md#lease-reads gives.
    #[test]
    fn slewed_clocks_need_ten_percent_drift_bound() {
        let chrony = 0.083_333;
        let kernel = 0.1;
        let others = 0.000_5;
        assert!((lease_excess_ms(1, chrony) - 146.0).abs() < 0.5, "{}", lease_excess_ms(1, chrony));
        assert!(
            lease_excess_ms(8, chrony) < 0.0 && lease_excess_ms(10, chrony) < -50.0 + 0.5,
            "{}",
            lease_excess_ms(10, chrony)
        );
        assert!(lease_excess_ms(10, kernel) < 0.0 && lease_excess_ms(1, others) < 0.0);
    }

    #[test]
    fn invalid_values_give_no_lease_or_endless_promise() {
        assert!(
            lease_settings(1, 0).is_sound() && lease_settings(LEASE_TIMEOUT_MS_MAX, LEASE_DRIFT_PERCENT_MAX).is_sound()
        );
        for unsound in [
            lease_settings(0, 10),
            lease_settings(1000, 50),
            lease_settings(LEASE_TIMEOUT_MS_MAX + 1, 10),
            lease_settings(u64::MAX, u8::MAX),
        ] {
            assert!(!unsound.is_sound(), "{unsound:?}");
            assert!(unsound.promise() <= Duration::from_millis(LEASE_TIMEOUT_MS_MAX));
        }
        assert_eq!(lease_settings(1000, 50).lease(), Duration::ZERO);
        assert_eq!(lease_settings(u64::MAX, u8::MAX).lease(), Duration::ZERO);
    }
}
