//! The receiver's side of AppendEntries: checks whether a message is well-formed, and whether its entries fit the log
//! (§5.3). These are pure functions.

use crate::{AppendEntries, Entries, Log, LogIndex, LogPosition};

/// The result of comparing an AppendEntries with the receiver's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LogMatch {
    /// The receiver's log has no entry with the index and term of `prev`.
    Refused {
        /// The last entry that the leader's log may share with the receiver's. After it, the two logs certainly differ.
        hint: LogPosition,
    },
    /// Once `change` is made, the receiver's log equals the leader's up to and including the index `verified`.
    Accepted {
        /// The change to make to the receiver's log.
        change: ReceiverLogChange,
        /// The index of the message's last entry, or of `prev` if it has no entries.
        verified: LogIndex,
    },
    /// The message contradicts a committed entry. No correct leader sends that (Leader Completeness, §5.4).
    ConflictsWithCommitted,
}

impl LogMatch {
    /// Returns the index of the first entry in the receiver's log that the AppendEntries would replace, if any.
    pub(crate) fn first_replaced(&self) -> Option<LogIndex> {
        match self {
            Self::Accepted { change: ReceiverLogChange::Replace(entries), .. } => entries.first_index(),
            Self::Accepted { change: ReceiverLogChange::Nothing | ReceiverLogChange::Append(_), .. }
            | Self::Refused { .. }
            | Self::ConflictsWithCommitted => None,
        }
    }
}

/// The change that an AppendEntries makes to the receiver's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReceiverLogChange {
    /// The receiver's log already holds all entries of the message.
    Nothing,
    /// Append these entries (at least one) to the end of the log.
    Append(Entries),
    /// Remove the log's entries from the index of the first new entry on, then append these new entries (at least one).
    Replace(Entries),
}

/// Returns whether an AppendEntries is consistent in itself: its entries have no gaps, and their terms neither decrease
/// nor exceed the message's own term. Entries are stored in runs of one term without gaps, so only the borders between
/// runs need a check.
pub(crate) fn is_well_formed(message: &AppendEntries) -> bool {
    let mut before = message.prev;
    // Index 0 stands for the position before the log's first entry. No entry is there, so its term must be 0, too.
    if before.term > message.term || (before.index == LogIndex::ZERO && before != LogPosition::ZERO) {
        return false;
    }
    for run in message.entries.runs() {
        let LogPosition { term, index } = run.first();
        // For the highest possible index, `next` returns that same index. No entry can follow it.
        if index != before.index.next() || index == before.index || term < before.term {
            return false;
        }
        before = run.last();
    }
    before.term <= message.term
}

/// Compares a well-formed AppendEntries with the receiver's `log`, whose entries are committed up to the index
/// `commit`.
pub(crate) fn match_log(log: &Log, commit: LogIndex, prev: LogPosition, entries: Entries) -> LogMatch {
    // Below the log's base (the last compacted entry), `prev` cannot be compared. Entries there are committed, so every
    // correct leader has the same ones.
    if prev.index >= log.base().index && !log.contains(prev) {
        return conflict_with_hint(log, commit, prev);
    }
    let verified = entries.last_position().map_or(prev.index, |last| last.index);
    let Some(first_new) = first_missing_entry(log, &entries) else {
        return LogMatch::Accepted { change: ReceiverLogChange::Nothing, verified };
    };
    if first_new.index <= commit {
        return LogMatch::ConflictsWithCommitted;
    }
    let all_new = entries.first_index() == Some(first_new.index);
    let new = if all_new { entries } else { entries.range(first_new.index, verified) };
    // Truncate only on a real conflict (§5.3). A late or repeated message may cover fewer entries than the log holds,
    // and must not remove the entries after them.
    let change = if first_new.index <= log.last().index {
        ReceiverLogChange::Replace(new)
    } else {
        ReceiverLogChange::Append(new)
    };
    LogMatch::Accepted { change, verified }
}

fn conflict_with_hint(log: &Log, commit: LogIndex, prev: LogPosition) -> LogMatch {
    if prev.index <= commit {
        return LogMatch::ConflictsWithCommitted;
    }
    // Terms never decrease along a log, so up to `prev` the leader has no entry of a later term than that of `prev`.
    // Entries of later terms in this log cannot match. With the hint, the leader skips all of them in one round trip
    // (the optimization at the end of §5.3).
    LogMatch::Refused { hint: log.last_index_at_most(prev.term, prev.index.prev()) }
}

/// Returns the term and index of the first of `entries` that `log` does not hold.
fn first_missing_entry(log: &Log, entries: &Entries) -> Option<LogPosition> {
    let last = log.last().index;
    if entries.first_index()? > last {
        return entries.first_position();
    }
    entries
        .positions()
        .find(|position| position.index > last || (position.index >= log.base().index && !log.contains(*position)))
}

#[cfg(test)]
mod tests;
