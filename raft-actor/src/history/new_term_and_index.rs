//! Chooses the indexes and terms with which a cluster begins anew, so that they are above all that it has used.
//!
//! Applications use both as fencing tokens, and indexes as positions in feeds. A backup does not show how far the cluster went after it, nor whether it
//! was restored before. Nothing but the time is shared by all these clusters, so the time chooses the numbers.
//!
//! **The rule:** a cluster that begins anew at time *t* begins at index *t* × [`INDEXES_PER_MS`] and at term *t* /
//! [`MS_PER_TERM`]. Each earlier cluster began at zero, or by this rule at an earlier time. If it has used fewer numbers
//! than the clock has counted since, all of them are lower. This holds for any backup, in any order, as long as the
//! clocks are right to within the time between two beginnings. No margin is added, because it would put a cluster ahead
//! of the clock, and the next one would begin below it.
//!
//! Until the year 2094, indexes stay below 2^53, so readers of JSON get them exactly.

use std::time::{Duration, SystemTime};

use raft_actor_core::{LogIndex, TERM_JUMP_MAX, Term};

/// Distance between the terms of the old cluster and those of the new one. The old cluster never reaches the new terms.
/// So if one of its members were added to the new cluster by mistake, with its old log, no entry of that log could be
/// taken for one of the new cluster (§5.3, the log matching property).
pub(crate) const TERMS_APART: u64 = 1_000_000;
/// The time from which the numbers are counted: the beginning of 2025, after that of 1970.
const EPOCH: Duration = Duration::from_secs(1_735_689_600);
/// Maximum number of entries that a group writes in a millisecond, on average since it was restored.
const INDEXES_PER_MS: u64 = 4_000;
/// Minimum duration of a term in milliseconds, on average since the group was restored or recovered.
const MS_PER_TERM: u64 = 4;
pub(crate) const INDEXES_PER_TERM: u64 = MS_PER_TERM * INDEXES_PER_MS;
/// Maximum time that counts, so that a clock that is far ahead gives no term that a joining node would refuse.
const MS_MAX: u64 = TERM_JUMP_MAX / 2 * MS_PER_TERM;

fn unix_millis(now: SystemTime) -> u64 {
    let since = now.duration_since(SystemTime::UNIX_EPOCH + EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX).min(MS_MAX)
}

/// Returns the index after which a cluster continues that is restored at this time.
pub(crate) fn restore_index_at(now: SystemTime) -> LogIndex {
    LogIndex::new(unix_millis(now) * INDEXES_PER_MS)
}

/// Returns the index that the clock would choose together with this term. It is 0 for the terms of a cluster that has
/// never begun anew.
pub(crate) fn first_index_of(term: Term) -> LogIndex {
    let term = Some(term.get()).filter(|term| *term >= TERMS_APART).unwrap_or(0);
    LogIndex::new(term.min(MS_MAX / MS_PER_TERM) * INDEXES_PER_TERM)
}

/// Returns the index above which a cluster continues that begins anew in this term, after its entry `last`. If no clock
/// has chosen the term, or the cluster is ahead of the clock, the index is only known to be above those of the cluster
/// that the data comes from.
pub(crate) fn index_above(term: Term, last: LogIndex) -> LogIndex {
    let by_clock = Some(first_index_of(term)).filter(|index| *index > last);
    by_clock.unwrap_or(LogIndex::new(last.get().saturating_add(TERMS_APART * INDEXES_PER_TERM)))
}

/// Returns the first term of a cluster that begins anew with data of the term `old`. Without a clock, or with one that
/// is behind, it is only known to be above the terms of the cluster that the data comes from.
pub(crate) fn term_above(old: Term, now: Option<SystemTime>) -> Term {
    let by_clock = now.map(|now| Term::new(unix_millis(now) / MS_PER_TERM)).filter(|term| *term > old);
    by_clock.unwrap_or(Term::new(old.get().saturating_add(TERMS_APART)))
}
