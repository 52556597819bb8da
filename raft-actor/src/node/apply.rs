//! Feeds committed entries to the state machine, in order, a bounded amount at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use actix::prelude::*;
use raft_actor_core::{Entries, LogIndex};

use super::RaftNode;
use crate::callers::{Failure, Waiting};
use crate::handle::StopReason;
use crate::log_storage::LogError;
use crate::state_machine::{Apply, Query};
use crate::tasks::blocking;

/// Maximum size of the entries in one message to the state machine.
const APPLY_BATCH_BYTES_MAX: u64 = 1 << 20;

/// Maximum size of the entries that the state machine has been given but has not applied yet. Other committed entries
/// wait in the log, so that a slow state machine costs no memory.
const APPLY_INFLIGHT_BYTES_MAX: u64 = 8 << 20;

/// Tracks which entries the state machine has been given, and which ones it may be given next.
#[derive(Debug)]
pub(super) struct ApplyFeed {
    /// The last entry that may be applied: committed, and durable on this member.
    target: LogIndex,
    /// The last entry that the state machine has been given.
    sent: LogIndex,
    /// The last index and the size of each batch that the state machine has not applied yet.
    inflight: VecDeque<(LogIndex, u64)>,
    inflight_bytes: u64,
    /// Whether entries are being read from disk.
    reading: bool,
    /// Whether a snapshot is being installed.
    held: bool,
    /// Whether the state machine has stopped applying, because this build does not understand a committed command.
    halted: bool,
}

/// The next entries to give to the state machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct NextBatch {
    from: LogIndex,
    through: LogIndex,
}

impl ApplyFeed {
    /// Starts feeding the state machine after `applied`, the last entry that it has applied.
    pub(super) fn new(applied: LogIndex) -> Self {
        Self {
            target: applied,
            sent: applied,
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            reading: false,
            held: false,
            halted: false,
        }
    }

    /// Returns whether the entries that end with `last` are the only ones that the state machine still has to apply.
    fn is_final_batch(&self, last: LogIndex) -> bool {
        self.inflight.is_empty() && !self.halted && last == self.target
    }

    /// Returns the index of the last entry that the state machine has been given.
    pub(super) fn sent(&self) -> LogIndex {
        self.sent
    }

    /// Allows all entries through `target` to be applied.
    pub(super) fn allow(&mut self, target: LogIndex) {
        self.target = self.target.max(target);
    }

    /// Returns the next entries for the state machine, if there are any and it is not too far behind.
    fn next(&self) -> Option<NextBatch> {
        let has_capacity = self.inflight_bytes < APPLY_INFLIGHT_BYTES_MAX && !self.reading && !self.held;
        (has_capacity && self.sent < self.target).then(|| NextBatch { from: self.sent.next(), through: self.target })
    }

    /// The next batch is being read from disk. The state machine gets nothing until the read has ended.
    fn reading(&mut self) {
        self.reading = true;
    }

    /// Records that reading entries from disk has ended, with or without success.
    fn read_done(&mut self) {
        self.reading = false;
    }

    /// Returns whether the entries that were read are still the next ones. A snapshot may have replaced them meanwhile.
    fn expects(&self, next: NextBatch) -> bool {
        !self.held && self.sent.next() == next.from
    }

    /// A snapshot is being installed. The state machine gets no entries until that has ended.
    pub(super) fn hold(&mut self) {
        self.held = true;
    }

    /// The state machine has loaded a snapshot that covers the log through `through`. It continues from there, even if
    /// it had stopped applying.
    pub(super) fn installed(&mut self, through: LogIndex) {
        self.held = false;
        self.halted = false;
        self.sent = self.sent.max(through);
        self.target = self.target.max(through);
    }

    /// Records that the state machine has stopped applying. It still gets entries, so that it can fail their callers.
    /// These do not count towards the limit on unapplied bytes, because it does not apply them.
    fn halt(&mut self) {
        self.halted = true;
        self.inflight.clear();
        self.inflight_bytes = 0;
    }

    pub(super) fn is_halted(&self) -> bool {
        self.halted
    }

    /// The state machine has been given these entries.
    fn record_sent(&mut self, entries: &Entries) {
        if let Some(last) = entries.last_position() {
            self.sent = last.index;
            if self.halted {
                return;
            }
            let bytes = entries.size_bytes();
            self.inflight.push_back((last.index, bytes));
            self.inflight_bytes += bytes;
        }
    }

    /// The state machine has applied all entries through `through`.
    pub(super) fn applied(&mut self, through: LogIndex) {
        while let Some((last, bytes)) = self.inflight.front().copied()
            && last <= through
        {
            self.inflight.pop_front();
            self.inflight_bytes -= bytes;
        }
    }
}

impl RaftNode {
    /// Gives the state machine the entries that it may apply, up to the limit for entries that it has not applied yet.
    pub(super) fn feed_machine(&mut self, ctx: &mut Context<Self>) {
        while let Some(next) = self.feed.next() {
            let cached = self.cache.borrow().read(next.from, next.through, APPLY_BATCH_BYTES_MAX);
            match cached {
                Some(entries) => self.send_to_machine(entries),
                None if self.context.reader_is_fast => {
                    let read = self.context.reader.read(self.group, next.from, next.through, APPLY_BATCH_BYTES_MAX);
                    if !self.read_to_apply(next, read, ctx) {
                        return;
                    }
                }
                None => self.read_to_apply_from_disk(next, ctx),
            }
        }
        self.serve_reads();
    }

    fn read_to_apply_from_disk(&mut self, next: NextBatch, ctx: &mut Context<Self>) {
        self.feed.reading();
        let reader = Arc::clone(&self.context.reader);
        let group = self.group;
        let read = blocking(move || reader.read(group, next.from, next.through, APPLY_BATCH_BYTES_MAX));
        let done = read.into_actor(self).map(move |result, node, ctx| {
            node.feed.read_done();
            if !node.feed.expects(next) {
                // Meanwhile, a snapshot has replaced the entries that were read.
                node.feed_machine(ctx);
                return node.run_timers(ctx);
            }
            let read = result.unwrap_or(Err(LogError::Stopped));
            if node.read_to_apply(next, read, ctx) {
                node.feed_machine(ctx);
            }
            node.run_timers(ctx);
        });
        ctx.spawn(done);
    }

    /// Gives entries that were read to the state machine. Returns whether to continue with the next ones.
    fn read_to_apply(&mut self, next: NextBatch, read: Result<Entries, LogError>, ctx: &mut Context<Self>) -> bool {
        match read {
            Ok(entries) if entries.first_index() == Some(next.from) => {
                self.send_to_machine(entries);
                true
            }
            // The log has lost this entry: it is committed, and it was durable on this member.
            Ok(_) => {
                let violation = format!("the log does not hold committed entry {}", next.from);
                self.stop(StopReason::Broken { violation: violation.into() }, ctx);
                false
            }
            Err(error) => {
                self.stop(StopReason::Log(Arc::new(error)), ctx);
                false
            }
        }
    }

    fn send_to_machine(&mut self, entries: Entries) {
        // A state machine on this thread applies the latest entries in a direct call. It gets a backlog as messages, so
        // that other actors on the thread get their turns between two batches.
        let is_final_batch = entries.last_position().is_some_and(|last| self.feed.is_final_batch(last.index));
        self.feed.record_sent(&entries);
        self.log_time.applies(&entries);
        let apply = Apply { answers: self.requests.apply(&entries), entries };
        match &self.machine.here {
            Some(machine) if is_final_batch => {
                self.completions.applied = machine.apply_now(apply).or(self.completions.applied)
            }
            Some(_) | None => self.machine.apply.do_send(apply),
        }
        if self.feed.is_halted() {
            // The state machine has stopped applying. Its actor fails the callers of these entries, but does not report
            // that to the node. So the node can forget the callers now.
            self.requests.applied(self.feed.sent());
        }
    }

    /// The state machine has stopped applying. It still gets the entries, so that it can fail their callers.
    pub(super) fn machine_halted(&mut self, ctx: &mut Context<Self>) {
        self.feed.halt();
        self.requests.applied(self.feed.sent());
        self.feed_machine(ctx);
    }

    /// Sends reads to the state machine once it has been given all entries that the reads must see. It handles its
    /// messages in order, so it applies those entries first.
    pub(super) fn serve_reads(&mut self) {
        let sent: LogIndex = self.feed.sent();
        let readable = self.requests.take_readable(sent);
        if !readable.is_empty() {
            self.query(readable);
        }
    }

    /// Fails the reads that need entries which this node will not get, because it was removed.
    pub(super) fn fail_unreadable(&mut self) {
        let last = self.raft.log().last().index;
        self.requests.take_unreadable(last).into_iter().for_each(|waiting| waiting.fail(Failure::NotMember));
    }

    pub(super) fn query(&mut self, reads: Vec<Waiting>) {
        let answers = reads.into_iter().map(|waiting| self.requests.query(waiting)).collect();
        self.machine.query.do_send(Query { answers });
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use raft_actor_core::{Entry, LogPosition, Payload, Term};

    use super::*;

    fn entries(from: u64, bytes: usize) -> Entries {
        let payload = Payload::Command(Bytes::from(vec![0; bytes]));
        Entries::from(vec![Entry { position: LogPosition::new(Term::new(1), LogIndex::new(from)), payload }])
    }

    #[test]
    fn a_slow_machine_gets_no_more_than_fits() {
        let mut feed = ApplyFeed::new(LogIndex::ZERO);
        feed.allow(LogIndex::new(100));
        let mut handed = 0;
        while let Some(next) = feed.next() {
            feed.record_sent(&entries(next.from.get(), 1 << 20));
            handed += 1;
        }
        assert_eq!(handed, 8, "eight times a MiB fill the window");
        feed.applied(LogIndex::new(1));
        assert_eq!(feed.next().map(|next| next.from), Some(LogIndex::new(9)));
    }

    #[test]
    fn only_the_last_of_what_may_be_applied_is_applied_on_the_spot_and_nothing_before_it_is_elsewhere() {
        let mut feed = ApplyFeed::new(LogIndex::ZERO);
        feed.allow(LogIndex::new(2));
        assert!(!feed.is_final_batch(LogIndex::new(1)), "there is more");
        assert!(feed.is_final_batch(LogIndex::new(2)));
        feed.record_sent(&entries(1, 1));
        assert!(!feed.is_final_batch(LogIndex::new(2)), "it would overtake the first");
        feed.applied(LogIndex::new(1));
        assert!(feed.is_final_batch(LogIndex::new(2)));
        feed.halt();
        assert!(!feed.is_final_batch(LogIndex::new(2)));
    }

    #[test]
    fn a_state_machine_that_has_stopped_applying_delays_no_caller() {
        let mut feed = ApplyFeed::new(LogIndex::ZERO);
        feed.allow(LogIndex::new(100));
        while let Some(next) = feed.next() {
            feed.record_sent(&entries(next.from.get(), 1 << 20));
        }
        feed.halt();
        while let Some(next) = feed.next() {
            feed.record_sent(&entries(next.from.get(), 1 << 20));
        }
        assert_eq!(feed.sent(), LogIndex::new(100));
    }

    #[test]
    fn while_a_snapshot_is_installed_nothing_is_handed_over_and_afterwards_what_follows_it() {
        let mut feed = ApplyFeed::new(LogIndex::new(4));
        feed.allow(LogIndex::new(6));
        let read = feed.next().expect("5 and 6");
        feed.reading();
        feed.hold();
        feed.read_done();
        assert!(!feed.expects(read), "what was read meanwhile is below the snapshot");
        assert_eq!(feed.next(), None);
        feed.installed(LogIndex::new(9));
        assert!(!feed.expects(read));
        assert_eq!((feed.sent(), feed.next()), (LogIndex::new(9), None));
        feed.allow(LogIndex::new(10));
        assert_eq!(feed.next(), Some(NextBatch { from: LogIndex::new(10), through: LogIndex::new(10) }));
    }

    #[test]
    fn nothing_overtakes_a_read_from_disk() {
        let mut feed = ApplyFeed::new(LogIndex::new(4));
        feed.allow(LogIndex::new(6));
        feed.reading();
        assert_eq!(feed.next(), None);
        feed.read_done();
        assert_eq!(feed.next(), Some(NextBatch { from: LogIndex::new(5), through: LogIndex::new(6) }));
    }
}
