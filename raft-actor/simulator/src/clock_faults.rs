//! Errors of the simulated clocks.
//!
//! Raft is safe however wrong the clocks are, so without lease reads there is no limit to their errors. Lease reads
//! assume a maximum drift, and the simulated clocks keep to it. A run with worse clocks would only show that lease
//! reads need it.

use std::time::Duration;

use raft_actor::Settings;
use raft_actor::consensus::{LeaseReadSettings, NodeId};
use raft_actor::internal::clock::TimeSource;

use super::event_loop::{Engine, node_index};
use super::faults::FaultKind;
use super::seeded_rng::SimRng;
use super::virtual_time::CORRECT_RATE;

/// The maximum clock error that lease reads allow within a minimum election timeout: drift and jumps together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClockErrorBound {
    /// Maximum error of the clock's rate, in parts per million.
    rate_parts: u64,
    /// How far the clock jumps, at most once in two minimum election timeouts, in microseconds.
    jump_us: u64,
    timeout_us: u64,
}

/// Probability that a clock has the maximum error of its rate, in parts per million.
const EXTREME_PARTS: u32 = 700_000;

/// Range of clock rates in runs without a limit on clock errors, in parts per million of the correct rate.
const RATE_UNBOUNDED: std::ops::Range<u64> = 500_000..2_000_000;
/// Range of clock jumps in runs without a limit on clock errors, in microseconds.
const JUMP_US_UNBOUNDED: std::ops::Range<u64> = 1_000..10_001_000;

/// How far two calendars may differ and still agree, as the manual says.
const CALENDAR_OFFSET_MAX: Duration = Duration::from_secs(5);

/// Returns whether no majority of the voters' calendars agrees with this one, but a majority agrees with another. Of this many `voters`,
/// only the `reachable` ones can agree.
fn is_outvoted(calendar: Duration, reachable: &[Duration], voters: usize) -> bool {
    let has_majority = |own: Duration| {
        let agreeing = reachable.iter().filter(|other| other.abs_diff(own) <= CALENDAR_OFFSET_MAX);
        2 * agreeing.count() > voters
    };
    !has_majority(calendar) && reachable.iter().copied().any(has_majority)
}

impl ClockErrorBound {
    /// Chooses at random how much of the allowed error is drift, and how much is left for jumps.
    pub(super) fn draw(drift_percent_max: u8, settings: &Settings, chance: &mut SimRng) -> Self {
        let lease_reads =
            LeaseReadSettings { election_timeout_ms_min: settings.election_timeout_ms_min, drift_percent_max };
        let timeout_us = lease_reads.election_timeout_ms_min * 1_000;
        let leaps_percent = *chance.pick(&[0, 0, 50, 100]);
        let off_us = timeout_us * u64::from(drift_percent_max) / 100;
        let rate_parts = u64::from(drift_percent_max) * 10_000 * (100 - leaps_percent) / 100;
        Self { rate_parts, jump_us: off_us * leaps_percent / 100, timeout_us }
    }

    /// Returns a random rate for a clock, in parts per million of the correct rate.
    fn rate(&self, chance: &mut SimRng) -> u64 {
        let slowest = 1_000_000 - self.rate_parts;
        let fastest = 1_000_000 + self.rate_parts;
        if chance.happens(EXTREME_PARTS) {
            *chance.pick(&[slowest, fastest])
        } else {
            chance.between(slowest..=fastest)
        }
    }
}

impl Engine {
    /// Gives each clock a wrong rate from the beginning, if clock errors are limited.
    pub(super) fn skew_clocks(&mut self) {
        let Some(bound) = self.setup.clock_bound else { return };
        let mut chance = SimRng::for_purpose(self.setup.seed, 5);
        for node in &mut self.nodes {
            let rate = bound.rate(&mut chance);
            node.broken.own_rate = Some(rate);
            node.clock.set_rate(rate);
        }
    }

    /// Corrects the calendars, which have drifted apart with their clocks, if a group may be waiting for them. It gets its first date
    /// only when those of a majority agree.
    pub(super) fn correct_calendars_for_first_date(&self) {
        if self.setup.machine.needs_dates() && self.checks.has_group_without_date() {
            self.nodes.iter().for_each(|node| node.clock.set_calendar_error(0));
        }
    }

    /// Returns whether this voter must not lead because of its calendar. The jump or drift of a clock stays in its calendar after the
    /// fault has ended, and a leader compares calendars only at intervals. So it may rightly hand over when all else is mended.
    pub(super) fn has_wrong_calendar(&self, voter: NodeId) -> bool {
        self.is_outvoted_without(voter, None)
    }

    /// Like [`has_wrong_calendar`](Self::has_wrong_calendar), while another voter may be cut off.
    pub(super) fn is_outvoted_without(&self, voter: NodeId, cut_off: Option<NodeId>) -> bool {
        let calendar = |id: NodeId| self.node(id).clock.calendar_since_1970();
        let voters = self.voters();
        let reachable = Vec::from_iter(voters.iter().copied().filter(|id| Some(*id) != cut_off).map(calendar));
        self.setup.machine.needs_dates() && is_outvoted(calendar(voter), &reachable, voters.len())
    }

    /// Makes a clock jump, unless clock errors are limited and it has jumped recently.
    pub(super) fn inject_clock_jump(&mut self, victim: NodeId, die: u64) {
        let by_us = match self.setup.clock_bound {
            None => JUMP_US_UNBOUNDED.start + die % (JUMP_US_UNBOUNDED.end - JUMP_US_UNBOUNDED.start),
            Some(bound) => {
                let now_us = self.now_us();
                let node = self.node_mut(victim);
                if bound.jump_us == 0 || node.leaps_again_us > now_us {
                    return;
                }
                node.leaps_again_us = now_us + 2 * bound.timeout_us;
                bound.jump_us - (die % 4) * bound.jump_us / 8
            }
        };
        // A jump counts as a fault only if a process runs that can notice it.
        self.tally.add(FaultKind::ClockJump, u64::from(self.is_up(victim)));
        self.node(victim).clock.jump(Duration::from_micros(by_us));
        self.schedule_timer(node_index(victim));
    }

    /// Makes a clock run fast or slow until the fault ends.
    pub(super) fn inject_clock_drift(&mut self, fault: usize, victim: NodeId, die: u64) {
        let rate = match self.setup.clock_bound {
            None => RATE_UNBOUNDED.start + die % (RATE_UNBOUNDED.end - RATE_UNBOUNDED.start),
            Some(bound) => bound.rate(&mut SimRng::for_purpose(die, 0)),
        };
        let is_right = rate == self.node(victim).broken.own_rate.unwrap_or(CORRECT_RATE);
        self.tally.add(FaultKind::ClockDrift, u64::from(self.is_up(victim) && !is_right));
        self.node_mut(victim).broken.rate.activate(fault, rate);
        self.apply_clock_rate(victim);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In all other cases, a change of the leader after the faults is still a violation.
    #[test]
    fn only_a_leader_against_a_majority_may_hand_over() {
        for (seconds, expected) in [
            (&[100, 100, 100][..], false),
            (&[105, 100, 100], false),
            (&[106, 100, 100], true),
            (&[100, 106, 106], true),
            (&[100, 100, 200], false),
            (&[100, 200, 300], false),
            (&[100, 200], false),
            (&[100], false),
        ] {
            let voters = Vec::from_iter(seconds.iter().copied().map(Duration::from_secs));
            assert_eq!(is_outvoted(voters[0], &voters, voters.len()), expected, "{seconds:?}");
        }
    }

    #[test]
    fn leader_may_hand_over_if_its_majority_needs_a_voter_that_is_cut_off() {
        let calendars = [100, 104, 104, 108, 96].map(Duration::from_secs);
        assert!(!is_outvoted(calendars[0], &calendars, 6));
        assert!(is_outvoted(calendars[0], &calendars[..4], 6));
    }
}
