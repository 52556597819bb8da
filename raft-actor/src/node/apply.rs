//! Feeds committed entries to the state machine, in order, a bounded amount at a time.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use actix::Addr;
use raft_actor_core::{Entries, LogIndex};

use super::MemberSetup;
use super::context::{Order, PartContext};
use super::requests::pending::PendingRequests;
use super::snapshots::quiet::end_of_commands;
use super::time::log_time::LogTime;
use crate::builds::LastCommand;
use crate::callers::WaitingCallers;
use crate::handle::StopReason;
use crate::log_storage::{LogCache, LogError, LogReader};
use crate::state_machine::{Apply, InlineMachine, Query, RecordApplyLimit, StateMachineActor};
use crate::tasks::start_blocking;

/// Maximum size of the entries in one message to the state machine.
const APPLY_BATCH_BYTES_MAX: u64 = 1 << 20;

/// Maximum size of the entries that the state machine has been given but has not applied yet. Other committed entries
/// wait in the log, so that a slow state machine costs no memory.
const APPLY_INFLIGHT_BYTES_MAX: u64 = 8 << 20;

/// Tracks which entries the state machine has been given, and which ones it may be given next.
#[derive(Debug, Default)]
pub(super) struct ApplyProgress {
    /// The last entry that may be applied: committed, and durable on this member.
    target: LogIndex,
    /// The last entry that the state machine has been given.
    sent: LogIndex,
    /// The last index and the size of each batch that the state machine has not applied yet.
    pub(super) inflight: VecDeque<(LogIndex, u64)>,
    inflight_bytes: u64,
    /// Whether entries are being read from disk. The state machine gets nothing until the read has ended.
    reading: bool,
    /// Whether a snapshot is being installed.
    held: bool,
    /// Whether the state machine has stopped applying, at a command that this build does not understand.
    halted: bool,
    /// The entries after the first and before the second index give a state that may yet turn out wrong.
    unproven: (LogIndex, LogIndex),
    /// The state machine gets neither this entry nor a later one, because it has failed there, and only hands over now.
    fatal_entry: Option<LogIndex>,
    /// `None` unless the member takes [snapshots when it is quiet](super::snapshots::quiet).
    last_command: Option<LastCommand>,
}

/// The next entries to give to the state machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct NextBatch {
    from: LogIndex,
    through: LogIndex,
}

/// The result of reading entries for the state machine from the disk.
pub(crate) struct EntriesRead {
    batch: NextBatch,
    read: Result<Entries, LogError>,
}

impl ApplyProgress {
    /// Starts feeding the state machine after `applied`, the last entry that it has applied.
    pub(super) fn new(applied: LogIndex) -> Self {
        Self { target: applied, sent: applied, unproven: (applied, LogIndex::ZERO), ..Self::default() }
    }

    /// Returns whether the entries that end with `last` are the only ones that the state machine still has to apply.
    fn is_final_batch(&self, last: LogIndex) -> bool {
        self.inflight.is_empty() && !self.halted && last == self.target
    }

    /// Returns the index of the last entry that the state machine has been given.
    pub(super) fn sent(&self) -> LogIndex {
        self.sent
    }

    pub(super) fn last_command(&self) -> Option<LastCommand> {
        self.last_command
    }

    /// Returns the last entry that the state machine has to apply, unless it has stopped or loads a snapshot.
    pub(super) fn target(&self) -> Option<LogIndex> {
        (!self.halted && !self.held).then_some(self.target)
    }

    /// Returns the last entry that is committed, and durable on this member.
    pub(super) fn allowed(&self) -> LogIndex {
        self.target
    }

    /// Returns the entry that proves the replay right or wrong, if the state machine is on its way to it.
    pub(super) fn awaited_proof(&self) -> Option<LogIndex> {
        let (began_after, proof) = self.unproven;
        (began_after < self.sent && self.sent < proof && !self.halted).then_some(proof)
    }

    /// Allows all entries through `target` to be applied.
    pub(super) fn allow_through(&mut self, target: LogIndex) {
        let target = self.fatal_entry.map_or(target, |fatal| target.min(fatal.prev()));
        self.target = self.target.max(target);
    }

    /// Returns the next entries for the state machine, if there are any and it is not too far behind.
    fn next(&self) -> Option<NextBatch> {
        let has_capacity = self.inflight_bytes < APPLY_INFLIGHT_BYTES_MAX && !self.reading && !self.held;
        (has_capacity && self.sent < self.target).then(|| NextBatch { from: self.sent.next(), through: self.target })
    }

    /// Returns whether the state machine can be given entries now.
    pub(super) fn has_next(&self) -> bool {
        self.next().is_some()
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
    pub(super) fn record_snapshot_installed(&mut self, through: LogIndex) {
        self.held = false;
        self.halted = false;
        // A state machine that had stopped was given later entries, and has applied none of them.
        self.sent = through;
        self.unproven.1 = LogIndex::ZERO;
        self.fatal_entry.take_if(|fatal| *fatal <= through);
        self.target = self.target.max(through);
    }

    /// Records that the state machine has stopped applying. It still gets entries, so that it can fail their callers.
    /// These do not count towards the limit on unapplied bytes, because it does not apply them.
    fn halt(&mut self) {
        self.halted = true;
        self.inflight.clear();
        self.inflight_bytes = 0;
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

/// Gives a member's state machine its entries and its reads.
pub(super) struct MachineFeed {
    pub(super) progress: ApplyProgress,
    cache: Rc<RefCell<LogCache>>,
    reader: Arc<dyn LogReader>,
    /// Whether `reader` reads the log without accessing a disk.
    reader_is_fast: bool,
    pub(super) inline: Option<Rc<dyn InlineMachine>>,
    pub(super) actor: Addr<StateMachineActor>,
    /// What the state machine has last [reported](crate::state_machine::Applied::is_unchecked).
    pub(super) is_unchecked: bool,
    /// The applied entry from which on the length of the log is looked at again.
    pub(super) measures_log_at: LogIndex,
}

impl MachineFeed {
    pub(super) fn new(setup: &MemberSetup) -> Self {
        let streams = &setup.links.streams;
        let machine = &setup.machine;
        Self {
            progress: ApplyProgress {
                unproven: (setup.start.state.unproven_after, setup.start.state.unproven_before),
                fatal_entry: setup.start.builds.fatal_entry,
                last_command: setup.start.builds.takes_quiet_snapshots.then(LastCommand::default),
                ..ApplyProgress::new(setup.raft.applied())
            },
            is_unchecked: setup.start.state.is_unchecked(),
            measures_log_at: LogIndex::ZERO,
            cache: Rc::clone(&streams.cache),
            reader: Arc::clone(&streams.reader),
            reader_is_fast: streams.reader_is_fast,
            inline: machine.inline.clone(),
            actor: machine.actor.clone(),
        }
    }

    /// Gives the state machine the entries that it may apply, up to the limit for entries that it has not applied yet.
    pub(super) fn send_entries(
        &mut self,
        cx: &mut PartContext<'_>,
        log_time: &mut LogTime,
        pending: &mut PendingRequests,
    ) {
        while let Some(next) = self.progress.next() {
            let cached = self.cache.borrow().read(next.from, next.through, APPLY_BATCH_BYTES_MAX);
            match cached {
                Some(entries) => self.send_to_machine(cx, log_time, pending, entries),
                None if self.reader_is_fast => {
                    let read = self.reader.read(cx.group(), next.from, next.through, APPLY_BATCH_BYTES_MAX);
                    if !self.on_entries_read(cx, log_time, pending, next, read) {
                        return;
                    }
                }
                None => self.read_from_disk(cx, next),
            }
        }
        self.serve_confirmed_reads(pending);
    }

    /// Drops the entries from the cache that are applied and durable. A leader keeps those that a peer lacks.
    pub(super) fn drop_unneeded_entries(&self, cx: &PartContext<'_>) {
        let own = cx.raft.applied().min(cx.raft.durable());
        let through = cx.raft.peers().map(|(_, peer)| peer.matched).fold(own, LogIndex::min);
        self.cache.borrow_mut().drop_through(through);
    }

    /// Lets the state machine record that it has not applied the end of the log. One of those entries may have stopped the
    /// other members, and an operator can drop it only if this member can show that it has never applied it.
    pub(super) fn record_limit(&self, cx: &PartContext<'_>) {
        let log_end = cx.raft.log().last();
        if cx.raft.applied() < log_end.index {
            self.actor.do_send(RecordApplyLimit(log_end));
        }
    }

    fn read_from_disk(&mut self, cx: &PartContext<'_>, batch: NextBatch) {
        self.progress.reading = true;
        let reader = Arc::clone(&self.reader);
        let group = cx.group();
        let member = cx.address().clone();
        let read = start_blocking(move || reader.read(group, batch.from, batch.through, APPLY_BATCH_BYTES_MAX));
        actix_rt::spawn(async move {
            member.do_send(EntriesRead { batch, read: read.await.unwrap_or(Err(LogError::Stopped)) })
        });
    }

    pub(super) fn on_read_from_disk(
        &mut self,
        cx: &mut PartContext<'_>,
        log_time: &mut LogTime,
        pending: &mut PendingRequests,
        done: EntriesRead,
    ) {
        self.progress.reading = false;
        // Drop the entries if a snapshot has replaced them meanwhile.
        if !self.progress.is_next_to_apply(done.batch)
            || self.on_entries_read(cx, log_time, pending, done.batch, done.read)
        {
            self.send_entries(cx, log_time, pending);
        }
    }

    /// Gives entries that were read to the state machine. Returns whether to continue with the next ones.
    fn on_entries_read(
        &mut self,
        cx: &mut PartContext<'_>,
        log_time: &mut LogTime,
        pending: &mut PendingRequests,
        next: NextBatch,
        read: Result<Entries, LogError>,
    ) -> bool {
        match read {
            Ok(entries) if entries.first_index() == Some(next.from) => {
                self.send_to_machine(cx, log_time, pending, entries);
                true
            }
            // The log has lost this entry: it is committed, and it was durable on this member.
            Ok(_) => {
                let violation = format!("the log does not hold committed entry {}", next.from);
                cx.stop(StopReason::Broken { violation: violation.into() });
                false
            }
            Err(error) => {
                cx.stop(StopReason::Log(Arc::new(error)));
                false
            }
        }
    }

    fn send_to_machine(
        &mut self,
        cx: &mut PartContext<'_>,
        log_time: &mut LogTime,
        pending: &mut PendingRequests,
        entries: Entries,
    ) {
        // A state machine on this thread applies the latest entries in a direct call. It gets a backlog as messages, so
        // that other actors on the thread get their turns between two batches.
        let is_final_batch = entries.last_position().is_some_and(|last| self.progress.is_final_batch(last.index));
        self.progress.record_sent(&entries);
        log_time.note_commands(&entries);
        if let Some(last) = &mut self.progress.last_command
            && let Some(index) = end_of_commands(&entries)
        {
            *last = LastCommand { index, at: cx.now };
        }
        let apply = Apply { answers: pending.apply(&entries), entries };
        match &self.inline {
            Some(machine) if is_final_batch => {
                if let Some(applied) = machine.apply_now(apply) {
                    cx.order(Order::Applied(applied));
                }
            }
            Some(_) | None => self.actor.do_send(apply),
        }
        if self.progress.halted {
            // The state machine has stopped applying. Its actor fails the callers of these entries, but does not report
            // that to the node. So the node can forget the callers now.
            pending.applied(self.progress.sent());
        }
    }

    /// The state machine has stopped applying.
    pub(super) fn halt(&mut self, cx: &mut PartContext<'_>, log_time: &mut LogTime, pending: &mut PendingRequests) {
        self.progress.halt();
        pending.applied(self.progress.sent());
        self.send_entries(cx, log_time, pending);
    }

    /// Sends reads to the state machine once it has been given all entries that the reads must see. It handles its
    /// messages in order, so it applies those entries first.
    pub(super) fn serve_confirmed_reads(&self, pending: &mut PendingRequests) {
        let readable = pending.take_answerable_reads(self.progress.sent());
        if !readable.is_empty() {
            self.query(pending, readable);
        }
    }

    /// Gives reads to the state machine, which answers their callers.
    pub(super) fn query(&self, pending: &mut PendingRequests, reads: Vec<WaitingCallers>) {
        let answers = reads.into_iter().map(|waiting| pending.query(waiting)).collect();
        self.actor.do_send(Query { answers });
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
        feed.halt();
        assert!(!feed.is_final_batch(LogIndex::new(2)));
    }

    #[test]
    fn halted_machine_delays_no_caller() {
        let mut feed = ApplyProgress::new(LogIndex::ZERO);
        feed.allow_through(LogIndex::new(100));
        while let Some(next) = feed.next() {
            feed.record_sent(&entries(next.from.get(), 1 << 20));
        }
        feed.halt();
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
        feed.reading = true;
        feed.pause_for_snapshot();
        feed.reading = false;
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
        feed.reading = true;
        assert_eq!(feed.next(), None);
        feed.reading = false;
        assert_eq!(feed.next(), Some(NextBatch { from: LogIndex::new(5), through: LogIndex::new(6) }));
    }
}
