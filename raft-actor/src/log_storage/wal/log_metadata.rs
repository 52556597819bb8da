//! The state of a group's log without its entries.
//!
//! Every segment begins with this state, so that the segments before it can be removed. It is updated record by record,
//! in the same way when records are written and when they are read.

use std::collections::{BTreeMap, VecDeque};

use raft_actor_core::{Configuration, HardState, LogIndex, LogPosition, Term};
use serde::{Deserialize, Serialize};

/// The terms, bounds and configurations of one group's log, and the group's hard state.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct LogMetadata {
    pub(super) hard_state: HardState,
    /// The last entry that was compacted or replaced by a snapshot. The log continues after it.
    pub(super) base: LogPosition,
    /// Index of the last entry. Without entries, the index of `base`.
    pub(super) last: LogIndex,
    /// The configuration in force at `base`. Empty if only the snapshot contains it.
    pub(super) base_configuration: Configuration,
    /// The first entry of each term, in ascending order.
    terms: VecDeque<LogPosition>,
    /// The configurations among the entries, by index.
    configurations: BTreeMap<LogIndex, Configuration>,
}

impl LogMetadata {
    /// Returns the term of an entry, or of the last compacted one. `None` for any other index.
    pub(super) fn term_at(&self, index: LogIndex) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        if index < self.base.index || index > self.last {
            return None;
        }
        let begun = self.terms.partition_point(|first| first.index <= index);
        self.terms.get(begun.checked_sub(1)?).map(|first| first.term)
    }

    /// Returns the configuration in the entry at `index`, if that is a configuration entry.
    pub(super) fn configuration_at(&self, index: LogIndex) -> Option<&Configuration> {
        self.configurations.get(&index)
    }

    /// Returns the configurations among the entries, by index.
    pub(super) const fn configurations(&self) -> &BTreeMap<LogIndex, Configuration> {
        &self.configurations
    }

    /// Returns the last configuration in the log.
    pub(super) fn last_configuration(&self) -> &Configuration {
        self.configurations.last_key_value().map_or(&self.base_configuration, |(_, last)| last)
    }

    pub(super) fn append(
        &mut self,
        position: LogPosition,
        configuration: Option<Configuration>,
    ) -> Result<(), &'static str> {
        if position.index != self.last.next() {
            return Err("an entry does not follow on from the one before");
        }
        if self.terms.back().is_none_or(|first| first.term != position.term) {
            self.terms.push_back(position);
        }
        if let Some(configuration) = configuration {
            self.configurations.insert(position.index, configuration);
        }
        self.last = position.index;
        Ok(())
    }

    pub(super) fn truncate_after(&mut self, through: LogIndex) -> Result<(), &'static str> {
        if through < self.base.index {
            return Err("entries below the base are truncated");
        }
        self.last = self.last.min(through);
        while self.terms.back().is_some_and(|first| first.index > through) {
            self.terms.pop_back();
        }
        self.configurations.split_off(&through.next());
        Ok(())
    }

    pub(super) fn compact(&mut self, through: LogIndex) -> Result<(), &'static str> {
        if through <= self.base.index {
            return Ok(());
        }
        let term = self.term_at(through).ok_or("entries beyond the end are compacted")?;
        self.base = LogPosition::new(term, through);
        let begun = self.terms.partition_point(|first| first.index <= through);
        self.terms.drain(..begun);
        if through < self.last && self.terms.front().is_none_or(|first| first.index > through.next()) {
            // The first remaining entry has the same term as the last compacted one.
            self.terms.push_front(LogPosition::new(term, through.next()));
        }
        let kept = self.configurations.split_off(&through.next());
        if let Some((_, configuration)) = std::mem::replace(&mut self.configurations, kept).pop_last() {
            self.base_configuration = configuration;
        }
        Ok(())
    }

    pub(super) fn reset(&mut self, to: LogPosition) {
        *self = Self { hard_state: self.hard_state, base: to, last: to.index, ..Self::default() };
    }
}
