//! Feeds committed entries to the state machine, in order, a bounded amount at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use actix::prelude::*;
use raft_actor_core::{Entries, Input, LogIndex, Time};

use super::parts::Part;
use super::requests::{forwarding, reads};
use super::{NodeSetup, RaftNode, status};
use crate::callers::CANNOT_APPLY_ADVICE;
use crate::events::EventKind;
use crate::handle::{StopReason, UndecodableEntry};
use crate::log_storage::LogError;
use crate::state_machine::{Applied, Apply, StateMachineStopped};
use crate::tasks::start_blocking;

/// Maximum size of the entries in one message to the state machine.
const APPLY_BATCH_BYTES_MAX: u64 = 1 << 20;

/// Maximum size of the entries that the state machine has been given but has not applied yet. Other committed entries
/// wait in the log, so that a slow state machine costs no memory.
const APPLY_INFLIGHT_BYTES_MAX: u64 = 8 << 20;

/// Tracks which entries the state machine has been given, and which ones it may be given next.
#[derive(Debug)]
pub(super) struct ApplyProgress {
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
    /// The committed command that this build does not understand. The state machine has stopped applying there.
    halted: Option<UndecodableEntry>,
}

/// The next entries to give to the state machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct NextBatch {
    from: LogIndex,
    through: LogIndex,
}

impl ApplyProgress {
    /// Starts feeding the state machine after `applied`, the last entry that it has applied.
    fn new(applied: LogIndex) -> Self {
        Self {
            target: applied,
            sent: applied,
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            reading: false,
            held: false,
            halted: None,
        }
    }

    /// Returns whether the entries that end with `last` are the only ones that the state machine still has to apply.
    fn is_final_batch(&self, last: LogIndex) -> bool {
        self.inflight.is_empty() && !self.is_halted() && last == self.target
    }

    /// Returns the index of the last entry that the state machine has been given.
    pub(super) fn sent(&self) -> LogIndex {
        self.sent
    }

    /// Allows all entries through `target` to be applied.
    pub(super) fn allow_through(&mut self, target: LogIndex) {
        self.target = self.target.max(target);
    }

    /// Returns the next entries for the state machine, if there are any and it is not too far behind.
    fn next(&self) -> Option<NextBatch> {
        let has_capacity = self.inflight_bytes < APPLY_INFLIGHT_BYTES_MAX && !self.reading && !self.held;
        (has_capacity && self.sent < self.target).then(|| NextBatch { from: self.sent.next(), through: self.target })
    }

    /// The next batch is being read from disk. The state machine gets nothing until the read has ended.
    fn record_read_started(&mut self) {
        self.reading = true;
    }

    /// Records that reading entries from disk has ended, with or without success.
    fn record_read_done(&mut self) {
        self.reading = false;
    }

    /// Returns whether the entries that were read are still the next ones. A snapshot may have replaced them meanwhile.
    fn is_next_to_apply(&self, next: NextBatch) -> bool {
        !self.held && self.sent.next() == next.from
    }

    /// A snapshot is being installed. The state machine gets no entries until that has ended.
    pub(super) fn pause_for_snapshot(&mut self) {
        self.held = true;
    }

    /// The state machine has loaded a snapshot that covers the log through `through`. It continues from there, even if
    /// it had stopped applying.
    fn record_snapshot_installed(&mut self, through: LogIndex) {
        self.held = false;
        self.halted = None;
        self.sent = self.sent.max(through);
        self.target = self.target.max(through);
    }

    /// Records that the state machine has stopped applying. It still gets entries, so that it can fail their callers.
    /// These do not count towards the limit on unapplied bytes, because it does not apply them.
    fn halt(&mut self, at: UndecodableEntry) {
        self.halted = Some(at);
        self.inflight.clear();
        self.inflight_bytes = 0;
    }

    pub(super) fn is_halted(&self) -> bool {
        self.halted.is_some()
    }

    pub(super) fn cannot_apply(&self) -> Option<&UndecodableEntry> {
        self.halted.as_ref()
    }

    /// The state machine has been given these entries.
    fn record_sent(&mut self, entries: &Entries) {
        if let Some(last) = entries.last_position() {
            self.sent = last.index;
            if self.is_halted() {
                return;
            }
            let bytes = entries.size_bytes();
            self.inflight.push_back((last.index, bytes));
            self.inflight_bytes += bytes;
        }
    }

    /// The state machine has applied all entries through `through`.
    fn applied(&mut self, through: LogIndex) {
        while let Some((last, bytes)) = self.inflight.front().copied()
            && last <= through
        {
            self.inflight.pop_front();
            self.inflight_bytes -= bytes;
        }
    }
}

impl Part for ApplyProgress {
    fn from_setup(setup: &NodeSetup) -> Self {
        Self::new(setup.raft.status().applied)
    }

    fn on_applied(&mut self, applied: &Applied, _: Time) {
        self.applied(applied.through);
    }

    fn on_snapshot_installed(&mut self, applied: &Applied, _: Time) {
        self.record_snapshot_installed(applied.through);
    }
}

/// Gives the state machine the entries that it may apply, up to the limit for entries that it has not applied yet.
pub(super) fn send_entries_to_machine(node: &mut RaftNode, ctx: &mut Context<RaftNode>) {
    while let Some(next) = node.parts.feed.next() {
        let cached = node.context.cache.borrow().read(next.from, next.through, APPLY_BATCH_BYTES_MAX);
        match cached {
            Some(entries) => send_to_machine(node, entries),
            None if node.context.reader_is_fast => {
                let read = node.context.reader.read(node.group, next.from, next.through, APPLY_BATCH_BYTES_MAX);
                if !on_entries_read(node, next, read, ctx) {
                    return;
                }
            }
            None => read_from_disk(node, next, ctx),
        }
    }
    reads::serve_confirmed_reads(node);
}

fn read_from_disk(node: &mut RaftNode, next: NextBatch, ctx: &mut Context<RaftNode>) {
    node.parts.feed.record_read_started();
    let reader = Arc::clone(&node.context.reader);
    let group = node.group;
    let read = start_blocking(move || reader.read(group, next.from, next.through, APPLY_BATCH_BYTES_MAX));
    let done = read.into_actor(node).map(move |result, node, ctx| {
        node.parts.feed.record_read_done();
        // Drop the entries if a snapshot has replaced them meanwhile.
        if !node.parts.feed.is_next_to_apply(next)
            || on_entries_read(node, next, result.unwrap_or(Err(LogError::Stopped)), ctx)
        {
            send_entries_to_machine(node, ctx);
        }
        node.run_timers(ctx);
    });
    ctx.spawn(done);
}

/// Gives entries that were read to the state machine. Returns whether to continue with the next ones.
fn on_entries_read(
    node: &mut RaftNode,
    next: NextBatch,
    read: Result<Entries, LogError>,
    ctx: &mut Context<RaftNode>,
) -> bool {
    match read {
        Ok(entries) if entries.first_index() == Some(next.from) => {
            send_to_machine(node, entries);
            true
        }
        // The log has lost this entry: it is committed, and it was durable on this member.
        Ok(_) => {
            let violation = format!("the log does not hold committed entry {}", next.from);
            node.stop(StopReason::Broken { violation: violation.into() }, ctx);
            false
        }
        Err(error) => {
            node.stop(StopReason::Log(Arc::new(error)), ctx);
            false
        }
    }
}

fn send_to_machine(node: &mut RaftNode, entries: Entries) {
    // A state machine on this thread applies the latest entries in a direct call. It gets a backlog as messages, so
    // that other actors on the thread get their turns between two batches.
    let is_final_batch = entries.last_position().is_some_and(|last| node.parts.feed.is_final_batch(last.index));
    node.parts.feed.record_sent(&entries);
    node.parts.log_time.note_commands(&entries);
    let apply = Apply { answers: node.parts.pending.apply(&entries), entries };
    match &node.machine.inline {
        Some(machine) if is_final_batch => {
            node.completions.applied = machine.apply_now(apply).or(node.completions.applied)
        }
        Some(_) | None => node.machine.apply.do_send(apply),
    }
    if node.parts.feed.is_halted() {
        // The state machine has stopped applying. Its actor fails the callers of these entries, but does not report
        // that to the node. So the node can forget the callers now.
        node.parts.pending.applied(node.parts.feed.sent());
    }
}

/// This build does not understand a committed entry. The node continues as a follower, because its log and its vote
/// are still useful.
fn halt(node: &mut RaftNode, index: LogIndex, reason: Arc<str>, ctx: &mut Context<RaftNode>) {
    tracing::error!(node = %node.context.node, group = %node.group, %index, %reason,
        "this node cannot decode entry {index} and applies nothing any more. It leaves leading to the others. \
         {CANNOT_APPLY_ADVICE}");
    let kind = EventKind::CannotApply { index, reason: reason.to_string() };
    node.client_side.events.publish(node.raft.term(), node.clock.now(), vec![kind]);
    node.parts.feed.halt(UndecodableEntry::new(index, reason));
    node.parts.pending.applied(node.parts.feed.sent());
    send_entries_to_machine(node, ctx);
    node.raft.cannot_apply();
    node.step(Input::Stirred, ctx);
    // If no other member can lead, requests that wait for a leader must fail.
    forwarding::retry_soon(node);
    status::publish(node);
}

impl Handler<StateMachineStopped> for RaftNode {
    type Result = ();

    fn handle(&mut self, stopped: StateMachineStopped, ctx: &mut Context<Self>) {
        match stopped {
            StateMachineStopped::Failed(reason) => self.stop(reason, ctx),
            // The state machine has stopped, but this member's log and its vote are still useful.
            StateMachineStopped::Poisoned { index, error } => {
                halt(self, index, error, ctx);
                self.run_timers(ctx);
            }
        }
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
    fn slow_machine_gets_bounded_backlog() {
        let mut feed = ApplyProgress::new(LogIndex::ZERO);
        feed.allow_through(LogIndex::new(100));
        let mut handed = 0;
        while let Some(next) = feed.next() {
            feed.record_sent(&entries(next.from.get(), 1 << 20));
            handed += 1;
        }
        assert_eq!(handed, 8, "eight times a MiB fill the window");
        feed.applied(LogIndex::new(1));
        assert_eq!(feed.next().map(|next| next.from), Some(LogIndex::new(9)));
    }

    /// Only the last batch that may be applied is applied with a call, and only if it overtakes no other batch.
    #[test]
    fn only_final_batch_is_applied_inline() {
        let mut feed = ApplyProgress::new(LogIndex::ZERO);
        feed.allow_through(LogIndex::new(2));
        assert!(!feed.is_final_batch(LogIndex::new(1)), "there is more");
        assert!(feed.is_final_batch(LogIndex::new(2)));
        feed.record_sent(&entries(1, 1));
        assert!(!feed.is_final_batch(LogIndex::new(2)), "it would overtake the first");
        feed.applied(LogIndex::new(1));
        assert!(feed.is_final_batch(LogIndex::new(2)));
        feed.halt(UndecodableEntry::new(LogIndex::new(1), "unknown".into()));
        assert!(!feed.is_final_batch(LogIndex::new(2)));
    }

    #[test]
    fn halted_machine_delays_no_caller() {
        let mut feed = ApplyProgress::new(LogIndex::ZERO);
        feed.allow_through(LogIndex::new(100));
        while let Some(next) = feed.next() {
            feed.record_sent(&entries(next.from.get(), 1 << 20));
        }
        feed.halt(UndecodableEntry::new(LogIndex::new(1), "unknown".into()));
        while let Some(next) = feed.next() {
            feed.record_sent(&entries(next.from.get(), 1 << 20));
        }
        assert_eq!(feed.sent(), LogIndex::new(100));
    }

    /// No entries are applied while a snapshot is installed. Then applying continues after the snapshot.
    #[test]
    fn applying_pauses_during_snapshot_install() {
        let mut feed = ApplyProgress::new(LogIndex::new(4));
        feed.allow_through(LogIndex::new(6));
        let read = feed.next().expect("5 and 6");
        feed.record_read_started();
        feed.pause_for_snapshot();
        feed.record_read_done();
        assert!(!feed.is_next_to_apply(read), "what was read meanwhile is below the snapshot");
        assert_eq!(feed.next(), None);
        feed.record_snapshot_installed(LogIndex::new(9));
        assert!(!feed.is_next_to_apply(read));
        assert_eq!((feed.sent(), feed.next()), (LogIndex::new(9), None));
        feed.allow_through(LogIndex::new(10));
        assert_eq!(feed.next(), Some(NextBatch { from: LogIndex::new(10), through: LogIndex::new(10) }));
    }

    #[test]
    fn cached_entries_do_not_overtake_disk_read() {
        let mut feed = ApplyProgress::new(LogIndex::new(4));
        feed.allow_through(LogIndex::new(6));
        feed.record_read_started();
        assert_eq!(feed.next(), None);
        feed.record_read_done();
        assert_eq!(feed.next(), Some(NextBatch { from: LogIndex::new(5), through: LogIndex::new(6) }));
    }
}
