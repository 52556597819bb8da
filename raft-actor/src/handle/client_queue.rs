//! The node's side of the client queue.

use std::mem;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use actix::dev::OneshotSender;
use bytes::Bytes;
use raft_actor_core::{CommandPacker, Commands, Time};

use super::queue::{DrainedRequests, TypeErasedQueue};
use crate::callers::observation;
use crate::callers::permits::RequestCountAndBytes;
use crate::callers::{Failure, ReadBarrier, ReadError, ReplySink, WaitingCallers};
use crate::envelope::{Forward, ForwardKind};
use crate::host_build::while_leader_checks;
use crate::state_machine::views::SharedLease;

/// Maximum number of writes in one batch. It keeps the node responsive, and limits the size of an append to the
/// log.
pub(crate) const BATCH_WRITES_MAX: usize = 16_384;
/// Maximum number of bytes of commands in one batch. A single larger command is a batch of its own.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// The node's side of the client queue. It does not know the types of the requests.
///
/// Dropping it closes the queue, so that no caller waits for a node that has stopped.
pub(crate) struct ClientQueue {
    pub(crate) queue: Arc<dyn TypeErasedQueue>,
    /// Requests that were moved out of the shared client queue, and that the node has not processed yet. Only the node
    /// locks this mutex.
    staged: Mutex<ClientBatch>,
    /// Whether the requests of other nodes and of remote clients must have no field that this build skips.
    refuses_unread_fields: AtomicBool,
    /// The hash of this member's executable, once it refuses such fields.
    executable: AtomicU64,
}

/// What [`ClientQueue::collect`] has found.
pub(crate) struct CollectedRequests {
    /// The number of writes that wait on the node's side.
    pub(crate) writes: usize,
    /// Whether no more requests will come.
    pub(crate) is_closed: bool,
}

/// A batch of requests for the node.
#[derive(Default)]
pub(crate) struct ClientBatch {
    /// Commands to replicate.
    pub(crate) writes: Option<WriteBatch>,
    /// Callers of linearizable reads.
    pub(crate) reads: Option<WaitingCallers>,
    /// Callers of linearizable reads that may be answered with the leader's lease.
    pub(crate) lease_reads: Option<WaitingCallers>,
    /// Callers of reads that are answered from the present state of this node.
    pub(crate) local_reads: Option<WaitingCallers>,
}

/// Commands and their callers, in the same order and with the same length.
pub(crate) struct WriteBatch {
    /// The encoded commands.
    pub(crate) commands: Commands,
    /// The callers that wait for the responses.
    pub(crate) waiting: WaitingCallers,
}

impl WriteBatch {
    /// Returns the commands that are kept, if there are any. The callers of the others get the failure.
    pub(crate) fn keep_only(self, is_kept: &dyn Fn(&[u8]) -> bool, failure: Failure) -> Option<Self> {
        let Self { commands, mut waiting } = self;
        let mut taken = CommandPacker::default();
        let mut their_callers = waiting.split_to(0);
        let mut refused = 0;
        for command in commands.iter() {
            if is_kept(command) {
                waiting.split_to(std::mem::take(&mut refused)).fail(failure.clone());
                their_callers.append(waiting.split_to(1));
                taken.copy(command);
            } else {
                refused += 1;
            }
        }
        waiting.fail(failure);
        (!taken.is_empty()).then(|| Self { commands: taken.take(), waiting: their_callers })
    }
}

impl ClientQueue {
    pub(crate) fn new(queue: Arc<dyn TypeErasedQueue>) -> Self {
        Self {
            queue,
            staged: Mutex::default(),
            refuses_unread_fields: AtomicBool::new(false),
            executable: AtomicU64::new(0),
        }
    }

    /// While one build is in charge, a request may come from a later one. An order must then not succeed without its new coupon.
    pub(crate) fn refuse_unread_fields(&self, refuses: bool, executable: u64) {
        self.executable.store(executable, Ordering::Relaxed);
        self.refuses_unread_fields.store(refuses, Ordering::Relaxed);
    }

    /// Returns the positions of the queries that this build must not answer.
    fn unreadable_queries(&self, requests: &[Bytes]) -> Vec<usize> {
        if !self.refuses_unread_fields.load(Ordering::Relaxed) {
            return Vec::new();
        }
        let is_readable = |request: &Bytes| {
            self.queue.reads_query_completely(&observation::decode_read(request).unwrap_or(request.clone()))
        };
        (0..requests.len()).filter(|at| !is_readable(&requests[*at])).collect()
    }

    /// Returns whether this encoded query from another program has nothing that the build in charge would ignore.
    pub(crate) fn may_answer(&self, query: &[u8]) -> bool {
        !self.refuses_unread_fields.load(Ordering::Relaxed) || self.queue.reads_query_completely(query)
    }

    /// Moves the new requests to the node's side, where [`next_batch`](Self::next_batch) finds them. The next push wakes
    /// `waker`.
    pub(crate) fn collect(&self, waker: &Waker) -> CollectedRequests {
        let mut staged = self.lock_staged();
        let is_closed = self.stage_requests(&mut staged, Some(waker));
        CollectedRequests { writes: staged.writes.as_ref().map_or(0, |writes| writes.commands.len()), is_closed }
    }

    /// Returns as many of the collected requests as fit into one batch, and whether more are left.
    pub(crate) fn next_batch(&self) -> (ClientBatch, bool) {
        let mut staged = self.lock_staged();
        let mut batch = mem::take(&mut *staged);
        staged.writes = batch.writes.as_mut().and_then(WriteBatch::split_off_at_limit);
        (batch, staged.writes.is_some())
    }

    /// Returns the shared value through which the node publishes its leader lease to the callers' threads.
    pub(crate) fn lease(&self) -> &SharedLease {
        self.queue.lease()
    }

    /// Returns whether local reads need a read index too, because the member's own state is too far behind.
    pub(crate) fn is_state_behind(&self) -> bool {
        self.queue.is_state_behind().load(Ordering::Relaxed)
    }

    pub(crate) fn set_state_behind(&self, is_behind: bool) {
        self.queue.is_state_behind().store(is_behind, Ordering::Release);
    }

    /// Closes the queue. `failure` answers the callers in the queue and all later ones. It should say that nothing was
    /// applied, because that is true for all of them.
    pub(crate) fn close(&self, failure: Failure) {
        self.queue.close(failure.clone());
        let mut staged = self.lock_staged();
        self.stage_requests(&mut staged, None);
        let batch = mem::take(&mut *staged);
        drop(staged);
        batch.fail(&failure);
    }

    /// Fails the callers in the queue whose deadline has passed. Their commands are removed with them: they are told
    /// that nothing was applied, so the commands must not be applied later.
    pub(crate) fn expire(&self, now: Time) {
        if self.earliest_deadline() > now {
            return;
        }
        let mut staged = self.lock_staged();
        self.stage_requests(&mut staged, None);
        let batch = mem::take(&mut *staged);
        drop(staged); // the callers' wakers may run arbitrary code
        let mut left = batch.remove_expired(now, &Failure::TimedOut { maybe_applied: false });
        let mut staged = self.lock_staged();
        left.append(mem::take(&mut *staged));
        *staged = left;
    }

    /// Returns when to call [`expire`](ClientQueue::expire).
    pub(crate) fn earliest_deadline(&self) -> Time {
        let staged = self.lock_staged().waiting_mut().map(|waiting| waiting.earliest_deadline()).min();
        self.queue.earliest_deadline().min(staged.unwrap_or(Time::NEVER))
    }

    /// Accepts requests that another node forwarded, as if they came from callers at this node. The outcomes go to
    /// `outlet`. Requests that are refused get their outcome at once, which is `if_unreadable` for those that this build cannot read.
    pub(crate) fn accept_forward(
        &self,
        forward: Forward,
        now: Time,
        outlet: ReplySink,
        if_unreadable: &Failure,
    ) -> ClientBatch {
        if forward.requests.is_empty() {
            return ClientBatch::default();
        }
        let deadline = now.after(Duration::from_millis(u64::from(forward.timeout_ms)));
        let amount = RequestCountAndBytes {
            requests: forward.requests.len() as u64,
            bytes: forward.requests.iter().map(|request| request.len() as u64).sum(),
        };
        let sizes = forward.requests.iter().map(|request| request.len() as u64).collect();
        let permit = self.queue.admit(amount);
        let mut batch = ClientBatch::default();
        match forward.kind {
            kind @ (ForwardKind::Read | ForwardKind::LeaseRead | ForwardKind::ReadLocal) => {
                let unreadable = self.unreadable_queries(&forward.requests);
                let waiting = WaitingCallers::remote(forward.id, deadline, forward.requests, outlet);
                waiting.fail_each(&unreadable, if_unreadable);
                let place = match kind {
                    ForwardKind::LeaseRead => &mut batch.lease_reads,
                    ForwardKind::ReadLocal => &mut batch.local_reads,
                    ForwardKind::Read
                    | ForwardKind::Write
                    | ForwardKind::ReadIndex
                    | ForwardKind::LeaseReadIndex
                    | ForwardKind::Membership
                    | ForwardKind::Transfer => &mut batch.reads,
                };
                match permit {
                    Ok(permit) => *place = Some(waiting.with_capacity_held(permit)),
                    Err(failure) => waiting.fail(failure),
                }
            }
            ForwardKind::Write => {
                let nothing = vec![Bytes::new(); forward.requests.len()];
                let waiting = WaitingCallers::remote_with_sizes(forward.id, deadline, nothing, sizes, outlet);
                match permit {
                    Ok(permit) => {
                        let waiting = waiting.with_capacity_held(permit);
                        batch.writes = self.refuse_undecodable(forward.requests, waiting, if_unreadable)
                    }
                    Err(failure) => waiting.fail(failure),
                }
            }
            // Requests of these kinds do not go through the client queue, so refuse them here.
            ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex | ForwardKind::Membership | ForwardKind::Transfer => {
                WaitingCallers::remote(forward.id, deadline, forward.requests, outlet).fail(Failure::BadRequest);
            }
        }
        batch
    }

    /// Accepts a request of another node for the read index. If the queue is full, sends that node an error and returns
    /// `None`.
    pub(crate) fn accept_read_index_request(
        &self,
        forward: &Forward,
        now: Time,
        outlet: ReplySink,
    ) -> Option<WaitingCallers> {
        let deadline = now.after(Duration::from_millis(u64::from(forward.timeout_ms)));
        let waiting = WaitingCallers::remote(forward.id, deadline, vec![Bytes::new()], outlet);
        match self.queue.admit(RequestCountAndBytes { requests: 1, bytes: 0 }) {
            Ok(permit) => Some(waiting.with_capacity_held(permit)),
            Err(failure) => {
                waiting.fail(failure);
                None
            }
        }
    }

    /// Accepts a caller that waits until this node is up to date. If the queue is full, sends the caller an error and
    /// returns `None`.
    pub(crate) fn accept_barrier(
        &self,
        timeout: Duration,
        answer: OneshotSender<Result<(), ReadError>>,
    ) -> Option<WaitingCallers> {
        match self.queue.admit(RequestCountAndBytes { requests: 1, bytes: 0 }) {
            Ok(permit) => {
                Some(WaitingCallers::single::<ReadBarrier>((), answer, self.queue.deadline(timeout), (permit, 0)))
            }
            Err(failure) => {
                // The receiver may have been dropped; ignore the error.
                let _ = answer.send(Err(failure.into()));
                None
            }
        }
    }

    /// Refuses commands that cannot be decoded, because a committed one would stop the state machine of every member.
    /// Also refuses a command of a session that acknowledges its own or a later sequence number. Otherwise, the cluster
    /// would remember any number of answers for such a session.
    fn refuse_undecodable(
        &self,
        requests: Vec<Bytes>,
        mut waiting: WaitingCallers,
        failure: &Failure,
    ) -> Option<WriteBatch> {
        let mut accepted = ClientBatch::default();
        let small = requests.iter().map(Bytes::len).filter(|bytes| *bytes <= CommandPacker::COPIED_BYTES_MAX);
        let mut commands = CommandPacker::with_capacity(requests.len(), small.sum());
        let mut accept = |commands: &mut CommandPacker, waiting: &mut WaitingCallers| {
            if !commands.is_empty() {
                let commands = commands.take();
                let run = WriteBatch { waiting: waiting.split_to(commands.len()), commands };
                accepted.append(ClientBatch { writes: Some(run), ..ClientBatch::default() });
            }
        };
        let reads_all = self.refuses_unread_fields.load(Ordering::Relaxed);
        let executable = reads_all.then(|| self.executable.load(Ordering::Relaxed));
        let are_commands = while_leader_checks(executable, || self.queue.validate_commands(&requests, reads_all));
        for (is_command, request) in are_commands.into_iter().zip(requests) {
            if is_command {
                commands.push(request);
                continue;
            }
            accept(&mut commands, &mut waiting);
            waiting.split_to(1).fail(failure.clone());
        }
        accept(&mut commands, &mut waiting);
        accepted.writes
    }

    /// Returns whether these bytes are a command of the state machine that is not too large.
    pub(crate) fn is_valid_command(&self, command: &Bytes) -> bool {
        self.queue.validate_commands(std::slice::from_ref(command), false) == [true]
    }

    /// Enqueues an entry of the framework like the command of a caller that does not wait for its answer.
    pub(crate) fn write_unanswered(&self, framed: Bytes, deadline: Time) {
        drop(self.queue.write_encoded(framed, deadline));
    }

    /// Returns whether these bytes are a command that makes the state smaller.
    pub(crate) fn frees_space(&self, command: &[u8]) -> bool {
        self.queue.frees_space(command)
    }

    /// Moves all requests from the shared client queue to the end of `staged`. Returns whether the queue is closed.
    fn stage_requests(&self, staged: &mut ClientBatch, waker: Option<&Waker>) -> bool {
        let DrainedRequests { commands, writes, reads, lease_reads, local_reads, closed } = self.queue.drain(waker);
        let writes = writes.map(|waiting| WriteBatch { commands, waiting });
        staged.append(ClientBatch { writes, reads, lease_reads, local_reads });
        closed
    }

    fn lock_staged(&self) -> MutexGuard<'_, ClientBatch> {
        self.staged.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ClientQueue {
    fn drop(&mut self) {
        self.close(Failure::lost("node", false));
    }
}

impl ClientBatch {
    /// Returns whether the batch contains no request.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.writes.is_none() && self.reads.is_none() && self.lease_reads.is_none() && self.local_reads.is_none()
    }

    fn append(&mut self, more: Self) {
        match (&mut self.writes, more.writes) {
            (Some(writes), Some(more)) => writes.append(more),
            (writes @ None, more) => *writes = more,
            (Some(_), None) => {}
        }
        append(&mut self.reads, more.reads);
        append(&mut self.lease_reads, more.lease_reads);
        append(&mut self.local_reads, more.local_reads);
    }

    fn waiting_mut(&mut self) -> impl Iterator<Item = &mut WaitingCallers> {
        let writes = self.writes.as_mut().map(|writes| &mut writes.waiting);
        writes.into_iter().chain(&mut self.reads).chain(&mut self.lease_reads).chain(&mut self.local_reads)
    }

    /// Fails the callers whose deadline has passed, and returns the others.
    fn remove_expired(self, now: Time, failure: &Failure) -> Self {
        let reads = |waiting: WaitingCallers| {
            let mut left = None;
            waiting.remove_expired(now, failure).into_iter().for_each(|(_, run)| append(&mut left, Some(run)));
            left
        };
        Self {
            writes: self.writes.and_then(|writes| writes.remove_expired(now, failure)),
            reads: self.reads.and_then(reads),
            lease_reads: self.lease_reads.and_then(reads),
            local_reads: self.local_reads.and_then(reads),
        }
    }

    fn fail(self, failure: &Failure) {
        let writes = self.writes.map(|writes| writes.waiting);
        for waiting in writes.into_iter().chain(self.reads).chain(self.lease_reads).chain(self.local_reads) {
            waiting.fail(failure.clone());
        }
    }
}

fn append(waiting: &mut Option<WaitingCallers>, more: Option<WaitingCallers>) {
    match (waiting, more) {
        (Some(waiting), Some(more)) => waiting.append(more),
        (waiting @ None, more) => *waiting = more,
        (Some(_), None) => {}
    }
}

impl WriteBatch {
    fn append(&mut self, more: Self) {
        self.commands.append(more.commands);
        self.waiting.append(more.waiting);
    }

    /// Fails the callers whose deadline has passed, and removes their commands. Only because the commands are removed
    /// can these callers be told that nothing was applied.
    pub(crate) fn remove_expired(self, now: Time, failure: &Failure) -> Option<Self> {
        let Self { mut commands, waiting } = self;
        let mut runs = Vec::new();
        // Go backwards, so that earlier positions stay valid.
        for (first, waiting) in waiting.remove_expired(now, failure).into_iter().rev() {
            drop(commands.split_off(first + waiting.len()));
            runs.push(Self { commands: commands.split_off(first), waiting });
        }
        let mut left = runs.pop()?;
        runs.into_iter().rev().for_each(|run| left.append(run));
        Some(left)
    }

    /// Removes the commands that do not fit into one batch, and returns them.
    fn split_off_at_limit(&mut self) -> Option<Self> {
        let mut bytes = 0;
        let fit = self.commands.iter().take(BATCH_WRITES_MAX).take_while(|command| {
            bytes += command.len();
            bytes <= BATCH_BYTES_MAX
        });
        let n = fit.count().max(1);
        if n >= self.commands.len() {
            return None;
        }
        let later = self.commands.split_off(n);
        let first = self.waiting.split_to(n);
        Some(Self { commands: later, waiting: mem::replace(&mut self.waiting, first) })
    }
}
