//! The length of long test runs.

/// Returns how many seeds, cases or seconds a long run has, given its full length. `RAFT_TEST_PERCENT` scales it: 2 by
/// default, 100 in `.ci/run`, and more for a soak test.
pub fn scaled(full: u64) -> u64 {
    let percent = std::env::var("RAFT_TEST_PERCENT").map_or(2, |text| text.parse().expect("a number of percent"));
    (full * percent).div_ceil(100).max(1)
}

/// Returns whether runs have less than their full length. A long test then ends after its first stage.
pub fn is_short_run() -> bool {
    scaled(100) < 100
}
