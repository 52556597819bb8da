//! Counts the faults and other events of random runs, because runs without them would test nothing.

use std::collections::BTreeMap;

/// The events that 50 runs must show.
const USUAL: &str = "dropped duplicated reordered partitions crashes torn_writes truncations late_deadlines pauses \
    leaders committed reads_served reads_served_by_lease reads_refused \
    changes changes_refused changes_rolled_back crashes_in_a_change leaders_removed \
    told_to_campaign transfers transfers_timed_out transfers_refused \
    snapshots_taken snapshots_failed snapshots_sent snapshots_given_up snapshots_dropped compacts resets";
/// The events that 150 runs must show.
const RARE: &str = "void_orders changes_taken_over crashes_before_a_reset";

/// The number of events of each kind.
#[derive(Debug, Default)]
pub(crate) struct EventCounts {
    runs: u64,
    events: BTreeMap<&'static str, usize>,
}

impl EventCounts {
    pub(crate) fn count(&mut self, event: &'static str, times: usize) {
        *self.events.entry(event).or_default() += times;
    }

    pub(crate) fn add_run(&mut self, run: Self) {
        self.runs += 1;
        run.events.into_iter().for_each(|(event, times)| self.count(event, times));
    }

    /// Checks that each of these events has occurred, if there were at least `runs_min` runs.
    pub(crate) fn require(&self, runs_min: u64, events: &str) {
        for event in events.split_whitespace().filter(|_| self.runs >= runs_min) {
            assert!(self.events.get(event) > Some(&0), "{event} never occurred: {self:?}");
        }
    }

    /// Checks that every fault has occurred, and that the clusters still served requests.
    pub(crate) fn assert_all_faults_occurred(&self) {
        self.require(50, USUAL);
        self.require(150, RARE);
    }
}
