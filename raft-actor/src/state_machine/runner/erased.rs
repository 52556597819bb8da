//! The runner without its type, as its actor sees it.

use std::time::Duration;

use raft_actor_core::{LogIndex, Time, prefetch};

use super::machine_runner::MachineRunner;
use super::messages::{Applied, Apply, DutyNotice};
use super::service_state::ServiceState;
use super::snapshots::Restored;
use crate::callers::{AnswerSink, StopReason};
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::on_disk::OnDisk;
use crate::state_machine::formats::snapshots::{ReceivedSnapshot, SnapshotError, SnapshotStore};
use crate::state_machine::parts::alarm;
use crate::state_machine::parts::alarm::DueAlarm;
use crate::state_machine::parts::apply_limit::ApplyLimit;
use crate::state_machine::parts::background::Priority;
use crate::state_machine::parts::guard::{Guarded, SaveAtStop, StateGuard, WriteState};
use crate::state_machine::parts::saving::SnapshotFuture;
use crate::state_machine::parts::streaming::StreamedSnapshot;
use crate::state_machine::parts::supervision::Original;
use crate::state_machine::parts::waiters::Waiters;

/// A state machine of any type, with its sessions, snapshots and views. The compiler generates the code behind this
/// trait again for each type of state machine, and the actor only once.
pub(crate) trait TypeErasedMachine: Original + Send {
    /// Applies the entries and answers their callers. Returns how far the state machine has applied the log. Returns
    /// `None` if the state machine has to stop; the node learns that from a message.
    fn apply_and_answer(&mut self, apply: Apply) -> Option<Applied>;

    /// Returns the record of how far the member has ever applied its log, if it keeps one.
    fn apply_limit(&mut self) -> Option<&mut ApplyLimit>;

    /// Asks the processor for the runner's memory.
    fn prefetch(&self);

    /// Like [`prefetch`](Self::prefetch), for the sessions and all else that this memory points to.
    fn prefetch_indirect(&self);

    /// Answers queries from the current state.
    fn answer_queries(&mut self, callers: &mut AnswerSink);

    /// Returns the waiting reads.
    fn waiters(&mut self) -> &mut Waiters;

    /// Checks some waiting reads against the current state. Returns when to continue.
    fn check_waiters(&mut self) -> Time;

    /// Returns the alarm, with the number of its commands that are due at this log time.
    fn due_alarm(&self, time: Duration, unix_ms: Option<u64>) -> Option<DueAlarm>;

    /// Publishes a view of the state if there is none. Call this after queries, because their callers have found no
    /// view to read from.
    fn publish_missing_view(&mut self);

    /// Takes a read-only copy of the current state for a snapshot. Entries that are applied later are not part of it.
    /// The snapshot goes into the group's store, unless one `in_memory` is given.
    fn begin_snapshot(
        &mut self,
        in_memory: Option<SnapshotStore>,
        priority: Priority,
    ) -> Result<SnapshotFuture, SnapshotError>;

    /// Takes a read-only copy of the current state, and returns the function that writes it with its sessions.
    fn freeze_state(&self) -> Result<WriteState, SnapshotError>;

    /// Like [`begin_snapshot`](Self::begin_snapshot), into a pipe for a backup.
    fn stream_snapshot(&mut self, guard: Box<dyn Send>) -> Result<StreamedSnapshot, SnapshotError>;

    /// Makes a received snapshot the newest one of this member, and loads it into the state machine. This takes longer
    /// for a larger state, but ends early if the group stops.
    fn restore(&mut self, received: ReceivedSnapshot) -> Result<Restored, StopReason>;

    /// Handles the outcome of [`restore`](Self::restore): tells the node that the snapshot is loaded, or stops the
    /// state machine.
    fn restored(&mut self, outcome: Result<Restored, StopReason>);

    /// See [`OnDisk::erase_deleted`](crate::OnDisk::erase_deleted).
    fn erase_deleted(&mut self) -> std::io::Result<()>;

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk>;

    fn service_state(&self) -> &ServiceState;

    /// See [`GuardOrder`](crate::state_machine::guard::GuardOrder) for these five.
    fn record_state(&mut self, check: LogIndex);
    fn on_digest(&mut self, check: LogIndex);
    fn on_all_agreed(&mut self);
    fn resume(&mut self, index: LogIndex);
    fn freeze_at_stop(&mut self) -> Option<SaveAtStop>;

    /// Runs the commands of another build, through the switch at this index.
    fn replay_other_build(&mut self, through: LogIndex);

    /// Returns whether this snapshot is not needed any more, and tells the node if so.
    fn refuses_snapshot(&self, snapshot: &ReceivedSnapshot) -> bool;

    /// Tells the node that reads wait for it again.
    fn announce_returned_reads(&self);

    /// Stops the group on this node.
    fn stop_group(&mut self, reason: StopReason);
}

impl<S: StateMachine> TypeErasedMachine for MachineRunner<S> {
    fn apply_and_answer(&mut self, apply: Apply) -> Option<Applied> {
        self.apply_batch(apply)
    }

    fn apply_limit(&mut self) -> Option<&mut ApplyLimit> {
        self.limit.as_deref_mut()
    }

    fn prefetch(&self) {
        prefetch::value(self);
    }

    fn prefetch_indirect(&self) {
        self.state.sessions.prefetch();
        self.publisher.prefetch();
        prefetch::value(&*self.apply_times);
    }

    fn answer_queries(&mut self, callers: &mut AnswerSink) {
        self.answer_each_query(callers);
    }

    fn waiters(&mut self) -> &mut Waiters {
        &mut self.waiters
    }

    fn check_waiters(&mut self) -> Time {
        self.check_some_waiters()
    }

    fn due_alarm(&self, time: Duration, unix_ms: Option<u64>) -> Option<DueAlarm> {
        alarm::due_alarm(&self.state.machine, &self.state.query_context(), time, unix_ms)
    }

    fn publish_missing_view(&mut self) {
        if !self.publisher.has_view() && self.service.applies_entries() {
            self.publish_state();
        }
    }

    fn begin_snapshot(
        &mut self,
        in_memory: Option<SnapshotStore>,
        priority: Priority,
    ) -> Result<SnapshotFuture, SnapshotError> {
        self.start_saving(in_memory, priority)
    }

    fn freeze_state(&self) -> Result<WriteState, SnapshotError> {
        Guarded::freeze(&self.state).map(|(_, write)| write)
    }

    fn stream_snapshot(&mut self, guard: Box<dyn Send>) -> Result<StreamedSnapshot, SnapshotError> {
        self.start_streaming(guard)
    }

    fn restore(&mut self, received: ReceivedSnapshot) -> Result<Restored, StopReason> {
        self.adopt(received)
    }

    fn restored(&mut self, outcome: Result<Restored, StopReason>) {
        match outcome {
            Ok(restored) => self.continue_after_snapshot(restored),
            Err(reason) => self.stop(reason),
        }
    }

    fn erase_deleted(&mut self) -> std::io::Result<()> {
        self.erase_files()
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        self.state.machine.on_disk()
    }

    fn service_state(&self) -> &ServiceState {
        &self.service
    }

    fn record_state(&mut self, check: LogIndex) {
        self.follow_check(check, StateGuard::record_state);
    }

    fn on_digest(&mut self, check: LogIndex) {
        self.follow_check(check, StateGuard::on_digest);
    }

    fn on_all_agreed(&mut self) {
        self.guard.with(StateGuard::on_all_agreed);
    }

    fn resume(&mut self, index: LogIndex) {
        self.resume_with_own_state(index);
    }

    fn freeze_at_stop(&mut self) -> Option<SaveAtStop> {
        if !self.service.applies_entries() {
            return None;
        }
        self.guard.with(|guard| guard.freeze_at_stop(&self.state))
    }

    fn replay_other_build(&mut self, through: LogIndex) {
        self.replay_through(through);
    }

    fn refuses_snapshot(&self, snapshot: &ReceivedSnapshot) -> bool {
        self.refuse_late_snapshot(snapshot)
    }

    fn announce_returned_reads(&self) {
        self.tell_node(DutyNotice::ReturnedReads);
    }

    fn stop_group(&mut self, reason: StopReason) {
        self.stop(reason);
    }
}
