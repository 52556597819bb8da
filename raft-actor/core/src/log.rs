//! The core's view of the log: terms, sizes and configurations, but not the commands.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::commands::to_u64;
use crate::{
    Configuration, Entries, Entry, LogIndex, LogPosition, NodeId, Payload, SameTermRun, SnapshotMeta, Term, prefetch,
};

/// The term and size of every entry above the log's base, and every configuration.
///
/// The base is the last entry that was compacted, which a snapshot covers, or [`LogPosition::ZERO`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Log {
    base: LogPosition,
    /// The term and index of the entry that holds the configuration in force at the last compacted entry (the base). That
    /// entry is the base or an earlier one.
    base_configured_at: LogPosition,
    /// The term and index of the first entry of each term in the log, in ascending order.
    runs: VecDeque<LogPosition>,
    /// For each entry from `base.index + 1` on, the total size in bytes of all entries up to and including it. With
    /// running sums, a binary search finds the end of a batch.
    sums_bytes: VecDeque<u64>,
    /// The configuration in force at the last compacted entry, and all later configurations, by index.
    configurations: BTreeMap<LogIndex, Configuration>,
    /// The term and index of the latest of them. Every step needs that, so it is not looked up each time.
    configured_at: LogPosition,
    /// The last entry, or the base if there is none. Every step needs it, too.
    last: LogPosition,
    /// The lowest index, from the base on, that is known to have the term of `last`.
    last_term_from: LogIndex,
}

impl Log {
    /// Returns an empty log that continues after `base`, where `configuration` is in force.
    pub fn new(base: LogPosition, configuration: Configuration) -> Self {
        let mut configurations = BTreeMap::new();
        configurations.insert(base.index, configuration);
        let mut log = Self { base, base_configured_at: base, configured_at: base, configurations, ..Self::default() };
        log.find_last();
        log
    }

    /// Returns an empty log that continues after a snapshot.
    pub(crate) fn after(snapshot: &SnapshotMeta) -> Self {
        let mut log = Self::new(snapshot.position, Configuration::default());
        log.adopt_snapshot_configuration(snapshot);
        log
    }

    /// Copies from a snapshot the configuration that is in force at the last compacted entry. A log that was read from the
    /// disk may lack that configuration, because its entry can be compacted.
    pub fn adopt_snapshot_configuration(&mut self, snapshot: &SnapshotMeta) {
        if snapshot.configured_at.index <= self.base.index {
            self.configurations = self.configurations.split_off(&self.base.index.next());
            self.configurations.insert(snapshot.configured_at.index, snapshot.configuration.clone());
            self.base_configured_at = snapshot.configured_at;
            self.find_latest_configuration();
        }
    }

    /// Returns the position of the last compacted entry.
    pub fn base(&self) -> LogPosition {
        self.base
    }

    /// Returns the first index that the log can hold.
    pub fn first_index(&self) -> LogIndex {
        self.base.index.next()
    }

    /// Returns the position of the last entry. If the log is empty, returns the base: the last entry before it.
    #[inline]
    pub fn last(&self) -> LogPosition {
        self.last
    }

    /// Returns the term of the entry at `index`, if it is in the log or is the last entry before it.
    #[inline]
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        // Check the last term first, because nearly all lookups are for its entries.
        if self.last_term_from <= index {
            (index <= self.last.index).then_some(self.last.term)
        } else if index <= self.base.index {
            (index == self.base.index).then_some(self.base.term)
        } else {
            Some(self.earlier_term_at(index))
        }
    }

    #[inline(never)]
    fn earlier_term_at(&self, index: LogIndex) -> Term {
        self.runs[self.runs.partition_point(|run| run.index <= index) - 1].term
    }

    /// Computes `last` and `last_term_from` after a change of the entries.
    fn find_last(&mut self) {
        let run = self.runs.back().unwrap_or(&self.base);
        self.last = LogPosition::new(run.term, self.base.index.plus(to_u64(self.sums_bytes.len())));
        self.last_term_from = run.index;
    }

    /// Returns the position of the first entry of each term in the log, by ascending term.
    pub fn terms(&self) -> impl ExactSizeIterator<Item = LogPosition> {
        self.runs.iter().copied()
    }

    /// Returns whether the log holds exactly this entry (Log Matching, §5.3).
    pub fn contains(&self, position: LogPosition) -> bool {
        self.term_at(position.index) == Some(position.term)
    }

    /// Appends an entry.
    ///
    /// # Panics
    /// If its index leaves a gap or its term is lower than the last one. The caller must check remote input first.
    pub fn push(&mut self, entry: &Entry) {
        let configuration = match &entry.payload {
            Payload::Configuration(configuration) => Some(&**configuration),
            Payload::Noop | Payload::Command(_) => None,
        };
        self.push_metadata(entry.position, entry.size_bytes(), configuration);
    }

    /// Appends an entry like [`Log::push`]. A storage can use this if it knows the term, index and size of an entry
    /// without reading it.
    pub fn push_metadata(&mut self, position: LogPosition, size_bytes: u32, configuration: Option<&Configuration>) {
        let sum_bytes = self.check_and_record_next_term(position);
        self.sums_bytes.push_back(sum_bytes.saturating_add(u64::from(size_bytes)));
        self.find_last();
        if let Some(configuration) = configuration {
            self.configurations.insert(position.index, configuration.clone());
            self.configured_at = position;
        }
    }

    /// Checks that the next entry may have this term and index, and records its term if that is a new one. Returns the
    /// total size of all entries in the log so far, in bytes.
    fn check_and_record_next_term(&mut self, position: LogPosition) -> u64 {
        let last = self.last();
        assert_eq!(position.index, last.index.next(), "a log has no gaps");
        assert!(position.term >= last.term, "terms in a log never decrease: {position} after {last}");
        if self.runs.is_empty() || last.term < position.term {
            self.runs.push_back(position);
            self.last_term_from = position.index;
        }
        self.sums_bytes.back().copied().unwrap_or(0)
    }

    /// Appends entries. Panics like [`Log::push`].
    pub(crate) fn append(&mut self, entries: &Entries) {
        for run in entries.runs() {
            match run {
                // A run may hold thousands of commands. The only work for each of them is to record its size.
                SameTermRun::Commands(first, commands) => {
                    let before_bytes = self.check_and_record_next_term(first);
                    self.sums_bytes.extend(commands.cumulative_bytes().map(|sum_bytes| before_bytes + sum_bytes));
                    self.last = run.last();
                }
                SameTermRun::Noop(position) => self.push_metadata(position, Entry::size_bytes_of(0), None),
                SameTermRun::Configuration(position, configuration) => {
                    let size_bytes = Entry::size_bytes_of(configuration.size_bytes());
                    self.push_metadata(position, size_bytes, Some(configuration));
                }
            }
        }
    }

    /// Removes the entries up to and including `through`, but keeps the configuration that is in force at that index.
    ///
    /// # Panics
    /// If the log ends before `through`.
    pub fn compact(&mut self, through: LogIndex) {
        if through <= self.base.index {
            return;
        }
        let Some(term) = self.term_at(through) else {
            panic!("cannot compact through {through}: the log ends at {}", self.last());
        };
        let base = LogPosition::new(term, through);
        let configured_at = self.configurations.range(..=through).next_back().map(|(index, _)| *index);
        let configured_at = configured_at.expect("the log always knows the configuration at its base");
        self.base_configured_at = self.position_of_configuration(configured_at);
        self.configurations = self.configurations.split_off(&configured_at);
        let compacted_bytes = self.bytes_through(through);
        self.sums_bytes.drain(..self.entries_through(through));
        self.sums_bytes.iter_mut().for_each(|sum_bytes| *sum_bytes -= compacted_bytes);
        // If the next entry has the same term as the last compacted one, the log's entries of that term now begin with it.
        let goes_on = self.runs.partition_point(|run| run.index <= through.next());
        self.runs.drain(..goes_on.saturating_sub(1));
        if let Some(first) = self.runs.front_mut().filter(|first| first.index <= through) {
            first.index = through.next();
        }
        self.base = base;
        if self.sums_bytes.is_empty() {
            self.runs.clear();
        }
        self.find_last();
    }

    /// Returns how far to compact the log so that the remaining entries up to `through` take at most `bytes_max` bytes:
    /// the lowest such index, but at least the base.
    pub(crate) fn compaction_point_keeping(&self, bytes_max: u64, through: LogIndex) -> LogIndex {
        let end_bytes = self.bytes_through(through);
        let too_early = self.sums_bytes.partition_point(|sum_bytes| end_bytes.saturating_sub(*sum_bytes) > bytes_max);
        let is_all = end_bytes <= bytes_max;
        let skipped = if is_all { 0 } else { too_early.saturating_add(1) };
        self.base.index.plus(u64::try_from(skipped).unwrap_or(u64::MAX)).min(through.max(self.base.index))
    }

    /// Removes all entries above `through`. A configuration among them is rolled back to the one before.
    pub fn truncate_after(&mut self, through: LogIndex) {
        assert!(through >= self.base.index, "cannot truncate into the snapshot: {through} < {}", self.base);
        self.sums_bytes.truncate(self.entries_through(through));
        while self.runs.back().is_some_and(|run| run.index > through) {
            self.runs.pop_back();
        }
        self.find_last();
        self.configurations.split_off(&through.next());
        self.find_latest_configuration();
    }

    fn find_latest_configuration(&mut self) {
        if let Some((&index, _)) = self.configurations.last_key_value() {
            self.configured_at = self.position_of_configuration(index);
        }
    }

    /// Returns the last entry at or below `limit` whose term is at most `term`, or the last compacted entry if there is
    /// none.
    pub fn last_index_at_most(&self, term: Term, limit: LogIndex) -> LogPosition {
        let limit = limit.min(self.last().index);
        let runs_at_most = self.runs.partition_point(|run| run.term <= term);
        let end = self.runs.get(runs_at_most).map_or(self.last().index, |run| run.index.prev());
        let index = end.min(limit).max(self.base.index);
        LogPosition::new(self.term_at(index).unwrap_or(self.base.term), index)
    }

    /// Returns the latest configuration, committed or not (§6).
    pub fn configuration(&self) -> &Configuration {
        self.configuration_entry().1
    }

    /// Returns the index of the latest configuration, and the configuration.
    pub fn configuration_entry(&self) -> (LogIndex, &Configuration) {
        let (index, configuration) =
            self.configurations.last_key_value().expect("the log always knows the configuration at its base");
        (*index, configuration)
    }

    /// Returns the term and index of the entry that holds the latest configuration. They identify that configuration.
    pub fn configured_at(&self) -> LogPosition {
        self.configured_at
    }

    /// Returns the term and index of the entry that holds the configuration in force at the last compacted entry. The log
    /// does not remember earlier configurations.
    pub(crate) fn base_configured_at(&self) -> LogPosition {
        self.base_configured_at
    }

    /// Returns the term and index of the configuration at `index`. The log must still know that configuration.
    pub(crate) fn position_of_configuration(&self, index: LogIndex) -> LogPosition {
        match self.term_at(index) {
            Some(term) if index > self.base.index => LogPosition::new(term, index),
            Some(_) | None => self.base_configured_at,
        }
    }

    /// Returns all members of the configuration in force at `commit` and of the later ones, which may still be rolled
    /// back.
    pub fn members_from(&self, commit: LogIndex) -> BTreeSet<NodeId> {
        self.configurations_from(commit).flat_map(Configuration::members).collect()
    }

    /// Returns the configurations with an index in `from ..= through`, in order.
    pub fn configurations(
        &self,
        from: LogIndex,
        through: LogIndex,
    ) -> impl Iterator<Item = (LogIndex, &Configuration)> {
        let all = self.configurations.range(from..=through.max(from));
        all.map(|(index, configuration)| (*index, configuration)).filter(move |(index, _)| *index <= through)
    }

    /// Returns the configuration in force at `commit` and all later ones.
    pub fn configurations_from(&self, commit: LogIndex) -> impl Iterator<Item = &Configuration> {
        let above = self.configurations.range(commit.next()..).map(|(_, configuration)| configuration);
        self.configuration_through(commit).into_iter().chain(above)
    }

    /// Returns the latest configuration at or below `index`.
    pub(crate) fn configuration_through(&self, index: LogIndex) -> Option<&Configuration> {
        self.configurations.range(..=index).next_back().map(|(_, configuration)| configuration)
    }

    /// Returns whether `id` is a voter in the configuration in force at `commit` or in a later one. The later ones may
    /// still be rolled back, so such a server campaigns: it cannot know whether it is still needed (dissertation
    /// 4.2.2).
    pub(crate) fn may_be_voter(&self, id: NodeId, commit: LogIndex) -> bool {
        self.configurations_from(commit).any(|configuration| configuration.is_voter(id))
    }

    /// Returns the last index and the size of the next batch after the index `after`, or `None` if the log ends there.
    /// The batch has at most `bytes_max` bytes, but always at least one entry.
    pub fn batch_end(&self, after: LogIndex, bytes_max: u64) -> Option<(LogIndex, u64)> {
        let last = self.last().index;
        if after >= last {
            return None;
        }
        let before_bytes = self.bytes_through(after);
        let all_bytes = self.bytes_through(last) - before_bytes;
        // Nearly always all remaining entries fit, so check that first. The binary search below would read memory that
        // is in no cache.
        if all_bytes <= bytes_max {
            return Some((last, all_bytes));
        }
        let limit_bytes = before_bytes.saturating_add(bytes_max);
        let fitting = self.sums_bytes.partition_point(|sum_bytes| *sum_bytes <= limit_bytes);
        let end =
            self.base.index.plus(u64::try_from(fitting).unwrap_or(u64::MAX)).max(after.max(self.base.index).next());
        Some((end, self.bytes_through(end) - before_bytes))
    }

    /// Returns the total size of the entries in `after+1 ..= through`, in bytes.
    pub(crate) fn bytes_between(&self, after: LogIndex, through: LogIndex) -> u64 {
        self.bytes_through(through).saturating_sub(self.bytes_through(after))
    }

    /// Returns the total size in bytes of the uncompacted entries up to and including `index`.
    fn bytes_through(&self, index: LogIndex) -> u64 {
        let entries = self.entries_through(index);
        entries.checked_sub(1).and_then(|at| self.sums_bytes.get(at)).copied().unwrap_or(0)
    }

    /// Returns the number of entries in the log up to and including `index`.
    fn entries_through(&self, index: LogIndex) -> usize {
        usize::try_from(index.since(self.base.index)).unwrap_or(usize::MAX).min(self.sums_bytes.len())
    }

    /// Asks the processor for the memory that the next write needs.
    pub(crate) fn prefetch(&self) {
        prefetch::back(&self.sums_bytes);
    }
}

#[cfg(test)]
mod tests;
