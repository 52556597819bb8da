//! The shape of a log: term and index of its entries, without their content.

use raft_actor::consensus::{LogIndex, LogPosition};

/// Term and index of each entry in a log, and which entries contain a configuration. By Log Matching (§5.3), term and
/// index of the last entry determine the whole log. This type finds the term at an index without walking back from the
/// last entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct LogPositions {
    base: LogPosition,
    last: LogPosition,
    /// The first entry of each sequence of entries with the same term.
    runs: Vec<LogPosition>,
    /// The entries that contain a configuration, including compacted ones.
    configurations: Vec<LogPosition>,
}

impl LogPositions {
    pub(super) fn base(&self) -> LogPosition {
        self.base
    }

    pub(super) fn last(&self) -> LogPosition {
        self.last
    }

    pub(super) fn configurations(&self) -> &[LogPosition] {
        &self.configurations
    }

    pub(super) fn position_at(&self, index: LogIndex) -> Option<LogPosition> {
        if index == self.base.index {
            return Some(self.base);
        }
        if index < self.base.index || index > self.last.index {
            return None;
        }
        // Try the last run of entries first, because most queries concern the end of the log.
        let latest = self.runs.last().filter(|run| run.index <= index);
        let run = latest.or_else(|| {
            let after = self.runs.partition_point(|run| run.index <= index);
            after.checked_sub(1).map(|at| &self.runs[at])
        });
        run.map(|run| LogPosition::new(run.term, index))
    }

    pub(super) fn contains(&self, position: LogPosition) -> bool {
        self.position_at(position.index) == Some(position)
    }

    /// Appends an entry.
    pub(super) fn push(&mut self, position: LogPosition, is_configuration: bool) {
        if self.runs.last().is_none_or(|run| run.term != position.term) {
            self.runs.push(position);
        }
        if is_configuration {
            self.configurations.push(position);
        }
        self.last = position;
    }

    /// Removes all entries after `through`. Returns how many configurations were removed.
    pub(super) fn truncate_after(&mut self, through: LogIndex) -> usize {
        let Some(last) = self.position_at(through) else { return 0 };
        self.last = last;
        while self.runs.last().is_some_and(|run| run.index > through) {
            self.runs.pop();
        }
        let before = self.configurations.len();
        self.configurations.retain(|at| at.index <= through);
        before - self.configurations.len()
    }

    /// Removes the entries through `base`, which a snapshot covers.
    pub(super) fn compact_through(&mut self, base: LogIndex) {
        if let Some(base) = self.position_at(base) {
            self.base = base;
            let needed = self.runs.partition_point(|run| run.index <= base.index).saturating_sub(1);
            self.runs.drain(..needed);
        }
    }

    /// Replaces the log with an empty one that continues after `base` and has these configurations.
    pub(super) fn reset(&mut self, base: LogPosition, configurations: Vec<LogPosition>) {
        *self = Self { base, last: base, runs: Vec::new(), configurations };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::tests::at;

    fn shape_of_terms(terms: &[u64]) -> LogPositions {
        let mut shape = LogPositions::default();
        for (index, term) in (1..).zip(terms) {
            shape.push(at(index, *term), false);
        }
        shape
    }

    #[test]
    fn log_shape_gives_entry_at_each_index() {
        let shape = shape_of_terms(&[1, 1, 3, 3, 4]);
        let held: Vec<_> = (0..7).map(|index| shape.position_at(LogIndex::new(index))).collect();
        let wanted = [at(0, 0), at(1, 1), at(2, 1), at(3, 3), at(4, 3), at(5, 4)];
        assert_eq!(held[..6], wanted.map(Some));
        assert_eq!(held[6], None);
    }

    #[test]
    fn truncation_restores_earlier_log_shape() {
        let mut longer = shape_of_terms(&[1, 1, 3]);
        longer.push(at(4, 3), true);
        longer.push(at(5, 4), true);
        assert_eq!(longer.truncate_after(LogIndex::new(3)), 2);
        assert_eq!(longer, shape_of_terms(&[1, 1, 3]));
        longer.truncate_after(LogIndex::ZERO);
        assert_eq!(longer, LogPositions::default());
    }

    #[test]
    fn compacted_log_shape_keeps_later_entries() {
        let mut shape = shape_of_terms(&[1, 1, 3, 3, 4]);
        shape.compact_through(LogIndex::new(3));
        assert_eq!(shape.position_at(LogIndex::new(2)), None);
        assert_eq!(shape.position_at(LogIndex::new(3)), Some(at(3, 3)));
        assert_eq!(shape.position_at(LogIndex::new(4)), Some(at(4, 3)));
        assert_eq!((shape.base(), shape.last()), (at(3, 3), at(5, 4)));
    }
}
