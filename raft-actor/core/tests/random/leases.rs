//! Lease reads in random runs, with clocks that are as wrong as the bound allows.

use raft_actor_core::{LeaseReadSettings, LeaseReadsChange};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

/// The lease settings of a run.
#[derive(Debug)]
pub(super) struct LeaseSetup {
    rng: ChaCha8Rng,
    /// The maximum clock error in percent. With `None` the cluster never has lease reads, and the errors of the clocks
    /// may be larger.
    drift_percent: Option<u8>,
}

impl LeaseSetup {
    /// Draws the lease settings from a separate random generator, so that runs without leases get the same random
    /// numbers as they would without this draw.
    pub(super) fn draw(seed: u64) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ 0x001e_a5e0);
        let drift_percent = [None, None, Some(5), Some(15), Some(30), Some(30)][rng.random_range(0..6)];
        Self { rng, drift_percent }
    }

    /// Returns lease settings for a configuration. They allow at least the real clock error of this run. Their election
    /// timeout may differ from the members' own.
    fn lease_reads(&mut self, drift_percent: u8) -> LeaseReadSettings {
        let election_timeout_ms_min = [60, 100, 100, 140][self.rng.random_range(0..4)];
        LeaseReadSettings {
            election_timeout_ms_min,
            drift_percent_max: drift_percent + self.rng.random_range(0..=1) * 5,
        }
    }

    /// Returns the lease settings of the first configuration.
    pub(super) fn founding(&mut self) -> Option<LeaseReadSettings> {
        let drift_percent = self.drift_percent.filter(|_| self.rng.random_bool(0.7))?;
        Some(self.lease_reads(drift_percent))
    }

    /// Returns the effect of a membership change on lease reads.
    pub(super) fn draw_lease_change(&mut self) -> LeaseReadsChange {
        match self.drift_percent {
            Some(_) if self.rng.random_bool(0.15) => LeaseReadsChange::Off,
            Some(drift_percent) if self.rng.random_bool(0.4) => LeaseReadsChange::On(self.lease_reads(drift_percent)),
            Some(_) | None => LeaseReadsChange::Keep,
        }
    }

    /// Returns a random speed of a member's clock within the bound, or `None` without a bound. Often it is the slowest
    /// or fastest one allowed.
    pub(super) fn clock_per_mille(&mut self) -> Option<u64> {
        let off = u64::from(self.drift_percent?) * 10;
        Some(
            [1000 - off, 1000, 1000 + off, self.rng.random_range(1000 - off..=1000 + off)][self.rng.random_range(0..4)],
        )
    }

    /// Returns whether a read may use the lease.
    pub(super) fn wants_lease(&mut self) -> bool {
        self.drift_percent.is_some() && self.rng.random_bool(0.7)
    }
}
