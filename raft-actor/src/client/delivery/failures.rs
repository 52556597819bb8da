//! Why the last attempts of a host's workers have failed. That is in no log and no snapshot, because it differs between the members.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::envelope::JobFailure;

/// Maximum number of jobs whose reasons are kept. The one that has failed longest ago goes first.
const JOBS_MAX: usize = 1_024;
/// Maximum length of a reason, in characters.
pub(crate) const REASON_CHARS_MAX: usize = 300;

#[derive(Debug, Default)]
pub(super) struct RecentFailures(Mutex<VecDeque<JobFailure>>);

impl RecentFailures {
    fn lock(&self) -> MutexGuard<'_, VecDeque<JobFailure>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An attempt has ended. `reason` is `None` if it has succeeded, or has given none.
    pub(super) fn record(&self, id: &str, attempt: u32, reason: Option<&str>) {
        let mut failures = self.lock();
        failures.retain(|failure| failure.id != id);
        if let Some(reason) = reason {
            failures.truncate(JOBS_MAX - 1);
            let reason = reason.chars().take(REASON_CHARS_MAX).collect();
            failures.push_front(JobFailure { id: id.to_owned(), attempt, reason });
        }
    }

    /// Returns what is known of these jobs.
    pub(super) fn of(&self, ids: &[String]) -> Vec<JobFailure> {
        let ids = &ids[..ids.len().min(JOBS_MAX)];
        self.lock().iter().filter(|failure| ids.contains(&failure.id)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_bounded_and_end_with_a_success() {
        let failures = RecentFailures::default();
        let long = "é".repeat(10_000);
        (0..=JOBS_MAX).for_each(|job| failures.record(&job.to_string(), 1, Some(&long)));
        failures.record("1", 2, None);
        failures.record("2", 2, Some("timeout"));
        let found = failures.of(&["0", "1", "2", "3"].map(String::from));
        let found = Vec::from_iter(found.iter().map(|its| (its.id.as_str(), its.attempt, its.reason.chars().count())));
        assert_eq!(found, [("2", 2, 7), ("3", 1, REASON_CHARS_MAX)]);
    }
}
