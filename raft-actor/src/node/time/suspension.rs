//! Keeps a leader from relying on a lease that ended while its computer was suspended.
//!
//! A lease depends on the computer's clock, which stands still during a suspension. Meanwhile another leader may have
//! been elected. So a node that notices a suspension uses no lease, until every round of messages that it sent before
//! is too old to extend one.
//!
//! Threads that read from a view do not ask the node. They compare the end of the lease with a clock that also runs while
//! the computer is suspended. That clock is ahead of the node's by the time of all suspensions, `s`, which never
//! decreases. A lease that rests on a round sent when `s` was `s0` ends at `until + s0` on that clock. The node does not
//! store `s0` for each round. It adds `known`, which is at most `s0`:
//!
//! - `known` is a measured value of `s`, and measured values are never too large.
//! - When `known` changes, there are no leases for the duration of a lease. A lease that is still valid afterwards rests
//!   on a round that was sent after the change, so `s0` was measured later than `known`.
//!
//! So a suspension that the node has not noticed yet, whenever it happens, only lets the lease end earlier for these
//! threads.

use std::time::Duration;

use raft_actor_core::Time;

/// The measured time of suspension may vary by this much, because two clocks are read one after the other.
const JITTER: Duration = Duration::from_millis(1);

/// Whether the computer was suspended, and how long leases are void because of that.
#[derive(Debug)]
pub(crate) struct SuspendDetector {
    /// How long the computer had been suspended in total when this was last checked.
    known: Duration,
    /// The time from which leases are valid again.
    void_until: Time,
}

impl SuspendDetector {
    /// `suspended`: how long the computer has been suspended in total, when the node starts.
    pub(super) fn new(suspended: Duration) -> Self {
        Self { known: suspended, void_until: Time::ZERO }
    }

    /// Returns whether the node may rely on its clock for leases. `lease`: how long a lease lasts after the leader has
    /// sent the round of messages that extends it.
    pub(crate) fn allows_leases(&mut self, suspended: Duration, now: Time, lease: Duration) -> bool {
        if suspended > self.known + JITTER {
            self.known = suspended;
            self.void_until = now.after(lease);
        }
        now >= self.void_until
    }

    /// Converts the end of a lease to the clock that includes suspensions. Returns `None` if leases are void at present.
    /// `now`: when the node has last read its clock.
    pub(crate) fn lease_end(&self, until: Time, now: Time) -> Option<Time> {
        (now >= self.void_until).then(|| until.after(self.known))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_lease_after_suspension_until_rounds_expire() {
        let at_ms = |ms: u64| Time::from_micros(ms * 1_000);
        let lease = Duration::from_millis(800);
        let hour = Duration::from_secs(3_600);
        let mut suspension = SuspendDetector::new(hour);
        assert!(suspension.allows_leases(hour + JITTER / 2, at_ms(10), lease), "it was long before");
        assert!(!suspension.allows_leases(2 * hour, at_ms(20), lease));
        assert!(!suspension.allows_leases(2 * hour, at_ms(819), lease));
        assert!(suspension.allows_leases(2 * hour, at_ms(820), lease));
    }
    /// Moves the computer's clocks, the node's checks and its rounds of messages through suspensions at any moment, and
    /// compares the published end of the lease with the true one.
    #[test]
    fn suspension_only_shortens_published_lease() {
        let lease = Duration::from_millis(80);
        let step = Duration::from_millis(10);
        for suspended_at in 0..60_u32 {
            for lasts in [Duration::from_micros(500), Duration::from_millis(30), Duration::from_secs(60)] {
                let mut now = Time::from_millis(1);
                let mut suspended = Duration::ZERO;
                let mut published = 0;
                let mut suspension = SuspendDetector::new(suspended);
                // The last round of messages that the followers have answered: when it was sent, and how long the
                // computer had been suspended by then.
                let mut round = (now, suspended);
                for moment in 0..60 {
                    // The node reads its clock first, and only later how long the computer has been suspended.
                    let stepped_at = now;
                    if moment == suspended_at {
                        suspended += lasts;
                    }
                    let until = round.0.after(lease);
                    if moment % 3 == 0 && suspension.allows_leases(suspended, stepped_at, lease) && until > stepped_at {
                        let end = suspension.lease_end(until, stepped_at).expect("leases hold");
                        assert!(end <= until.after(round.1), "suspended at {suspended_at} for {lasts:?}");
                        published += 1;
                    }
                    now = now.after(step);
                    if moment % 2 == 0 {
                        round = (now, suspended);
                    }
                }
                assert!(published > 10, "leases hold again after a suspension");
            }
        }
    }
}
