//! Keeps the newest entries of a group's log in memory, on the node's thread.

use std::collections::VecDeque;

use raft_actor_core::{Entries, LogIndex, LogPosition, LogWrite};

/// The most recently written entries, which are read most often.
///
/// The node adds new entries at once, before the log has written them, so that replication and the state machine can
/// read entries that are not durable yet. Whenever it has applied entries, it drops those that neither needs, so that
/// the next entries reuse their memory. Beyond the size limit, it also drops the oldest durable entries. They are read
/// from the log storage if they are needed again.
#[derive(Debug, Default)]
pub(crate) struct LogCache {
    /// The entries, oldest first, in the pieces in which the node added them. No piece is empty.
    pub(crate) pieces: VecDeque<CachedPiece>,
    bytes: u64,
    bytes_max: u64,
}

/// Entries with their first index, last index and size, which take a while to compute.
#[derive(Debug)]
pub(crate) struct CachedPiece {
    first: LogIndex,
    last: LogIndex,
    bytes: u64,
    entries: Entries,
}

impl LogCache {
    /// Creates an empty cache. It keeps about `bytes_max` bytes, and more while entries are not durable.
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self { bytes_max, ..Self::default() }
    }

    /// Applies a change of the log to the cache.
    pub(crate) fn write(&mut self, write: &LogWrite) {
        match write {
            LogWrite::Append(entries) => self.push(entries.clone()),
            LogWrite::Replace(entries) => {
                if let Some(first) = entries.first_index() {
                    self.truncate_after(first.prev());
                }
                self.push(entries.clone());
            }
            LogWrite::Reset { .. } => {
                self.pieces.clear();
                self.bytes = 0;
            }
            LogWrite::Compact { through } => self.drop_through(*through),
        }
    }

    /// Returns the entries `from ..= through`, up to about `bytes_max` bytes but at least one entry. Returns `None` if
    /// the cache does not hold the first of them.
    pub(crate) fn read(&self, from: LogIndex, through: LogIndex, bytes_max: u64) -> Option<Entries> {
        // Replication usually reads the newest piece, and the state machine the oldest.
        match (self.pieces.back(), self.pieces.front()) {
            (Some(piece), _) | (_, Some(piece)) if (piece.first, piece.last) == (from, through) => {
                Some(piece.entries.clone())
            }
            _ => self.read_pieces(from, through, bytes_max),
        }
    }

    fn read_pieces(&self, from: LogIndex, through: LogIndex, bytes_max: u64) -> Option<Entries> {
        let start = self.find_chunk(from);
        let first = self.pieces.get(start)?;
        if first.first > from || from > through {
            return None;
        }
        if first.last >= through {
            return Some(first.entries.range(from, through));
        }
        let mut found = Entries::new();
        let mut bytes = 0;
        for piece in self.pieces.range(start..) {
            if piece.first > through || (bytes > 0 && bytes >= bytes_max) {
                break;
            }
            bytes += piece.bytes;
            found.append(piece.entries.range(from, through));
        }
        Some(found)
    }

    /// Returns the position in `pieces` of the first piece that ends at `from` or later. It is nearly always one of the
    /// last few, so search from the end in steps that double. A binary search over all pieces would touch memory that
    /// is not in the processor's caches.
    fn find_chunk(&self, from: LogIndex) -> usize {
        let ends_before = |at: usize| self.pieces[at].last < from;
        let mut end = self.pieces.len();
        let mut step = 1;
        let mut start = loop {
            match end.checked_sub(step) {
                None => break 0,
                Some(at) if ends_before(at) => break at + 1,
                Some(at) => {
                    end = at;
                    step *= 2;
                }
            }
        };
        while start < end {
            let middle = start.midpoint(end);
            if ends_before(middle) {
                start = middle + 1;
            } else {
                end = middle;
            }
        }
        start
    }

    /// Returns the entries `prev.index+1 ..= through.index`, if the cache holds all of them and the last one has the
    /// term of `through`.
    pub(crate) fn read_exactly(&self, prev: LogPosition, through: LogPosition) -> Option<Entries> {
        let found = self.read(prev.index.next(), through.index, u64::MAX)?;
        (found.last_position() == Some(through)).then_some(found)
    }

    /// Drops the oldest entries until the cache is within its size limit. Entries after index `durable` stay, because
    /// the log may not be able to return them yet.
    pub(crate) fn shrink(&mut self, durable: LogIndex) {
        while self.bytes > self.bytes_max && self.pieces.front().is_some_and(|piece| piece.last <= durable) {
            self.pop_front();
        }
    }

    fn push(&mut self, entries: Entries) {
        let (Some(first), Some(last)) = (entries.first_index(), entries.last_position()) else { return };
        let bytes = entries.size_bytes();
        self.bytes += bytes;
        self.pieces.push_back(CachedPiece { first, last: last.index, bytes, entries });
    }

    fn truncate_after(&mut self, through: LogIndex) {
        while let Some(mut piece) = self.pieces.pop_back() {
            self.bytes -= piece.bytes;
            piece.entries.truncate_after(through);
            if !piece.entries.is_empty() {
                self.push(piece.entries);
                return;
            }
        }
    }

    /// Drops the pieces that end at or before `through`. The log must have them, unless no reader needs them any more.
    pub(crate) fn drop_through(&mut self, through: LogIndex) {
        while self.pieces.front().is_some_and(|piece| piece.last <= through) {
            self.pop_front();
        }
    }

    fn pop_front(&mut self) {
        if let Some(piece) = self.pieces.pop_front() {
            self.bytes -= piece.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use raft_actor_core::{Entry, Payload};

    use super::*;
    use crate::tests::position;

    fn entries(term: u64, indexes: std::ops::RangeInclusive<u64>) -> Entries {
        let payload = Payload::Command(Bytes::from(vec![0; 76]));
        indexes.map(|index| Entry { position: position(term, index), payload: payload.clone() }).collect()
    }

    #[test]
    fn cache_read_spans_batches_and_stops_at_limit() {
        let mut cache = LogCache::new(1 << 20);
        cache.write(&LogWrite::Append(entries(1, 1..=3)));
        cache.write(&LogWrite::Append(entries(1, 4..=6)));
        let read = cache.read_exactly(position(1, 1), position(1, 5)).expect("all of it is here");
        assert_eq!((read.first_index(), read.len()), (Some(LogIndex::new(2)), 4));
    }

    #[test]
    fn cache_finds_every_entry() {
        let mut cache = LogCache::new(u64::MAX);
        let lengths = [1, 3, 1, 1, 2, 5, 1, 1, 1, 4, 1];
        let last = lengths.into_iter().fold(0, |last, length| {
            cache.write(&LogWrite::Append(entries(1, last + 1..=last + length)));
            last + length
        });
        for index in 1..=last {
            let found = cache.read(LogIndex::new(index), LogIndex::new(index), u64::MAX).expect("it was written");
            assert_eq!((found.first_index(), found.len()), (Some(LogIndex::new(index)), 1));
        }
        assert_eq!(cache.read(LogIndex::new(last + 1), LogIndex::new(last + 1), u64::MAX), None);
    }

    #[test]
    fn cache_drops_replaced_suffix() {
        let mut cache = LogCache::new(1 << 20);
        cache.write(&LogWrite::Append(entries(1, 1..=5)));
        cache.write(&LogWrite::Replace(entries(2, 3..=4)));
        assert_eq!(cache.read_exactly(position(1, 2), position(1, 4)), None);
        assert_eq!(cache.read_exactly(position(1, 2), position(2, 4)).map(|found| found.len()), Some(2));
        assert_eq!(cache.read(LogIndex::new(5), LogIndex::new(5), 1), None);
    }

    #[test]
    fn cache_keeps_a_piece_that_is_partly_needed() {
        let mut cache = LogCache::new(u64::MAX);
        cache.write(&LogWrite::Append(entries(1, 1..=2)));
        cache.write(&LogWrite::Append(entries(1, 3..=4)));
        cache.drop_through(LogIndex::new(3));
        assert_eq!(cache.bytes, entries(1, 3..=4).size_bytes());
        assert_eq!(cache.read_exactly(position(1, 3), position(1, 4)), Some(entries(1, 4..=4)));
    }

    #[test]
    fn cache_evicts_only_durable_entries() {
        let mut cache = LogCache::new(0);
        cache.write(&LogWrite::Append(entries(1, 1..=2)));
        cache.write(&LogWrite::Append(entries(1, 3..=4)));
        cache.shrink(LogIndex::new(3));
        assert_eq!(cache.read(LogIndex::new(2), LogIndex::new(4), u64::MAX), None);
        assert!(cache.read(LogIndex::new(3), LogIndex::new(4), u64::MAX).is_some());
        cache.shrink(LogIndex::new(4));
        assert_eq!(cache.bytes, 0);
    }
}
