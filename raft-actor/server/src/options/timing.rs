//! The times of the Raft protocol, which both commands have.

use std::time::Duration;

use clap::Args;

use super::error::OptionsError;
use crate::input::{parse_time, parse_time_within};

/// Default number of entries between two snapshots.
pub(super) const SNAPSHOT_EVERY: u64 = 100_000;

/// Times of the protocol.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Timing {
    /// A follower that hears no leader for this long (up to twice as long, at random) starts an election
    #[arg(long, default_value_t = 1000, value_name = "MS", value_parser = parse_milliseconds)]
    pub(crate) election_timeout_ms: u64,
    /// How often a leader sends a heartbeat
    #[arg(long, default_value_t = 100, value_name = "MS", value_parser = parse_milliseconds)]
    pub(crate) heartbeat_ms: u64,
    /// Start the cluster with lease reads, for clocks that are off by at most this
    /// percentage of the election timeout. Give all first members the same value. Below 10, reads may be stale while
    /// chrony adjusts a clock at its default maximum speed. Without this option, such reads ask a majority like all
    /// others
    #[arg(
        long,
        value_name = "PERCENT",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "10",
        value_parser = parse_drift_percent
    )]
    pub(crate) lease_reads: Option<u8>,
    /// How long the cluster remembers a client that numbers its writes after its last write, for example 90s, 30m or 1h
    #[arg(
        long,
        default_value = "1h",
        value_name = "TIME",
        value_parser = |text: &str| parse_time_within(text, "1ms", "49d")
    )]
    pub(crate) session_ttl: Duration,
}

/// Parses a number of milliseconds, or a time with a unit: `1000`, `1000ms`, `1s`.
fn parse_milliseconds(text: &str) -> Result<u64, String> {
    let ms = match text.trim().parse() {
        Ok(ms) => ms,
        Err(_) if text.contains('M') => parse_time(text)?.as_millis(),
        Err(_) => parse_time(text).map_err(|_| "expected milliseconds, as in 1000, 1000ms or 1s")?.as_millis(),
    };
    let ms = u64::try_from(ms).ok().filter(|ms| (1..=24 * 3_600_000).contains(ms));
    ms.ok_or_else(|| "it has to be at least 1 ms, and at most a day".into())
}

/// Parses a percentage, with or without its sign.
fn parse_drift_percent(text: &str) -> Result<u8, String> {
    let percent = text.trim().trim_end_matches('%').parse().ok().filter(|percent| *percent <= 49);
    percent.ok_or_else(|| format!("{text} is not in 0..=49"))
}

impl Timing {
    pub(super) fn check(self) -> Result<(), OptionsError> {
        let Self { heartbeat_ms, election_timeout_ms, lease_reads: _, session_ttl: _ } = self;
        if heartbeat_ms.saturating_mul(2) <= election_timeout_ms {
            Ok(())
        } else {
            Err(OptionsError::Heartbeat { heartbeat_ms, election_timeout_ms })
        }
    }
}
