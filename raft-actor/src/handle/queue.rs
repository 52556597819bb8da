//! The client queue. It is separate from the node's inbox.
//!
//! An actix mailbox only limits `try_send`, and each request costs an allocation and a message between threads. In this
//! queue, a caller first takes capacity, or gets `Overloaded` at once. It then pushes its request under a mutex, and
//! wakes the node only if the node had found the queue empty. The node takes everything out of the queue at once.
//!
//! [`RequestQueue<S>`] is the callers' side, which knows the types. [`ClientQueue`] is the node's side, which does not.

use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use futures_core::future::BoxFuture;
use raft_actor_core::{CommandPacker, Commands, Time};

use super::ClientQueue;
use crate::busy_poll::{self, gathering};
use crate::callers::WriteError;
use crate::callers::incoming_callers::IncomingCallers;
use crate::callers::permits::{AdmissionControl, Permit, QueueLimits, RequestCountAndBytes};
use crate::callers::slots::{CallerFuture, ReturnedQueryRunner, SlotPage, WakeUp};
use crate::callers::{Failure, RequestKind, WaitingCallers};
use crate::clock::Clock;
use crate::encoding::blanks::write_again;
use crate::encoding::skipped::is_read_completely;
use crate::encoding::{decode, decode_for_caller, encode_command, with_scratch, write_to_exact_buffer};
use crate::state_machine::CommandCheck;
use crate::state_machine::entry::{self, DecodedEntry, Deduplication, SessionHeader};
use crate::state_machine::views::{Consistency, SharedLease, Views};
use crate::state_machine::{ReadRequests, StateMachine, WriteRequests};

/// An idle node is woken once a quarter of the waiting callers have sent another request. If the node waited for all
/// callers, callers and node would take turns. If it did not wait, it would do most of its work for batches of only a
/// few requests.
const GATHERED_SHARE: u64 = 4;
/// Maximum number of commands enqueued while holding the queue's mutex.
const ENQUEUE_BATCH_MAX: usize = 64;
/// Maximum total size in bytes of the commands that are enqueued while holding the queue's mutex. It limits the memory
/// of commands that have been encoded but not yet admitted to the queue.
const ENQUEUE_BYTES_MAX: usize = 32 * 1024;

/// The callers' side of the queue. It can be used from any thread. Callers only wait for the mutex, which is held for a
/// few memory accesses.
pub(crate) struct RequestQueue<S: StateMachine> {
    /// Read-only views of the state that the state machine publishes. Callers that can read from a view do not enter
    /// the queue.
    views: Arc<Views<S>>,
    inner: Mutex<QueueState<S>>,
    limits: QueueLimits,
    clock: Clock,
    pub(crate) command_check: OnceLock<CommandCheck>,
}

struct QueueState<S: StateMachine> {
    /// The reason why the queue is closed. Once it is set, every new caller is refused with it.
    closed: Option<Failure>,
    admission: AdmissionControl,
    writes: IncomingCallers<WriteRequests<S>>,
    /// The commands of the callers in `writes`, in the same order. The leader may put a time stamp before them.
    commands: CommandPacker,
    reads: IncomingCallers<ReadRequests<S>>,
    lease_reads: IncomingCallers<ReadRequests<S>>,
    local_reads: IncomingCallers<ReadRequests<S>>,
    /// Tells the node that this queue has requests. The node sets it when it empties the queue. The push that makes the
    /// queue non-empty takes the waker out and wakes the node.
    node: Option<Waker>,
    /// The busy-polling thread that has postponed waking the node, if there is one.
    gatherer: Option<usize>,
}

/// A caller that was refused, and the reason. It contains the waiter, because the refusal may have to go through
/// actix's reply channel.
pub(crate) struct RefusedCaller<R: RequestKind> {
    pub(crate) error: R::Error,
    pub(crate) waiter: WakeUp<R>,
}

/// The slot in which a caller waits: the page that contains the slot, and the slot's index in that page.
pub(crate) type SlotRef<R> = (Arc<SlotPage<R>>, usize);

/// A command in the form in which it is stored in the log.
enum EncodedCommand {
    /// A small command, stored in this byte range of a separate buffer.
    Small(Range<usize>),
    Own(Bytes),
}

impl EncodedCommand {
    fn len(&self) -> usize {
        match self {
            Self::Small(place) => place.len(),
            Self::Own(bytes) => bytes.len(),
        }
    }
}

impl<S: StateMachine> RequestQueue<S> {
    /// Returns an empty queue: the callers' side and the node's side.
    pub(crate) fn new(limits: QueueLimits, clock: Clock) -> (Arc<Self>, ClientQueue) {
        let queue = Arc::new(Self::empty(limits, clock));
        let face = ClientQueue::new(Arc::clone(&queue) as Arc<dyn TypeErasedQueue>);
        (queue, face)
    }

    fn empty(limits: QueueLimits, clock: Clock) -> Self {
        let views = Arc::new(Views::new());
        let resume = Some(Self::returned_query_runner(Arc::clone(&views)));
        let inner = QueueState {
            closed: None,
            admission: AdmissionControl::new(limits),
            writes: IncomingCallers::new(None),
            commands: CommandPacker::leaving_room(entry::TICK_BYTES),
            reads: IncomingCallers::new(resume.clone()),
            lease_reads: IncomingCallers::new(resume.clone()),
            local_reads: IncomingCallers::new(resume),
            node: None,
            gatherer: None,
        };
        Self { views, inner: Mutex::new(inner), limits, clock, command_check: OnceLock::new() }
    }

    /// Returns the function with which a caller runs a query that the state machine's actor has given back. It answers
    /// the query from the published view of the state.
    fn returned_query_runner(views: Arc<Views<S>>) -> ReturnedQueryRunner<ReadRequests<S>> {
        Arc::new(move |take| views.answer_returned_query(take))
    }

    /// Enqueues a command, and returns a future for its outcome.
    pub(crate) fn write(&self, command: S::Command, timeout: Duration) -> CallerFuture<WriteRequests<S>> {
        pending(self.push_write(command, timeout, WakeUp::Future))
    }

    /// Enqueues commands one after another, and returns a future for the outcome of each.
    pub(crate) fn write_many(
        &self,
        commands: impl IntoIterator<Item = S::Command>,
        timeout: Duration,
    ) -> Vec<CallerFuture<WriteRequests<S>>> {
        let mut commands = commands.into_iter().fuse();
        let mut lined_up = Vec::with_capacity(commands.size_hint().0);
        while with_scratch(|scratch| self.enqueue_batch(&mut commands, timeout, scratch, &mut lined_up)) {}
        lined_up
    }

    /// Enqueues one batch of commands. Returns whether there may be more.
    fn enqueue_batch(
        &self,
        commands: &mut impl Iterator<Item = S::Command>,
        timeout: Duration,
        scratch: &mut Vec<u8>,
        lined_up: &mut Vec<CallerFuture<WriteRequests<S>>>,
    ) -> bool {
        let mut encoded = Vec::new();
        let mut bytes = 0;
        while encoded.len() < ENQUEUE_BATCH_MAX
            && bytes < ENQUEUE_BYTES_MAX
            && let Some(command) = commands.next()
        {
            let command = self.encode_plain(command, scratch);
            bytes += command.as_ref().map_or(0, EncodedCommand::len);
            encoded.push(command);
        }
        if encoded.is_empty() {
            return false;
        }
        let deadline = self.deadline(timeout);
        let mut inner = self.lock();
        lined_up.extend(encoded.into_iter().map(|encoded| match encoded {
            Ok(encoded) => pending(inner.push_write(encoded, scratch, deadline, WakeUp::Future)),
            Err(failure) => CallerFuture::ready(Err(failure.into())),
        }));
        inner.wake_node();
        true
    }

    /// Encodes a command of a session. The session may have to send it several times.
    pub(crate) fn encode_session_command(
        &self,
        (once, lifetime): (&SessionHeader<'_>, Duration),
        command: S::Command,
    ) -> Result<Bytes, Failure> {
        write_to_exact_buffer(|framed| {
            entry::begin_in_session(once, framed).ok_or(Failure::BadRequest)?;
            entry::ask_for_lifetime(framed, lifetime);
            self.encode(command, framed, 0)
        })
    }

    /// Encodes a command that does not go through the queue.
    pub(crate) fn encode_unqueued_command(&self, command: S::Command) -> Result<Bytes, Failure> {
        write_to_exact_buffer(|framed| {
            entry::write_plain_header(framed);
            self.encode(command, framed, 0)
        })
    }

    /// Enqueues a command that [`encode_session_command`](Self::encode_session_command) has encoded.
    pub(crate) fn enqueue_encoded_command(&self, framed: Bytes, deadline: Time) -> CallerFuture<WriteRequests<S>> {
        let mut inner = self.lock();
        let place = inner.push_write(EncodedCommand::Own(framed), &[], deadline, WakeUp::Future);
        inner.wake_node();
        pending(place)
    }

    /// Answers a query from a view of the state machine, or enqueues it. Returns a future for the answer.
    pub(crate) fn read(
        &self,
        query: S::Query,
        consistency: Consistency,
        timeout: Duration,
    ) -> CallerFuture<ReadRequests<S>> {
        match self.views.answer(query, consistency, &self.clock) {
            Ok(outcome) => CallerFuture::ready(outcome),
            Err(query) => pending(self.push_read(query, consistency, timeout, WakeUp::Future)),
        }
    }

    /// Returns the shared value through which the state machine publishes read-only views of its state.
    pub(crate) fn views(&self) -> &Arc<Views<S>> {
        &self.views
    }

    /// Encodes a command and enqueues it.
    pub(crate) fn push_write(
        &self,
        command: S::Command,
        timeout: Duration,
        waiter: WakeUp<WriteRequests<S>>,
    ) -> Result<SlotRef<WriteRequests<S>>, RefusedCaller<WriteRequests<S>>> {
        with_scratch(|scratch| {
            let encoded = match self.encode_plain(command, scratch) {
                Ok(encoded) => encoded,
                Err(failure) => return Err(refused(failure, waiter)),
            };
            let deadline = self.deadline(timeout);
            let mut inner = self.lock();
            let place = inner.push_write(encoded, scratch, deadline, waiter)?;
            inner.wake_node();
            Ok(place)
        })
    }

    /// Encodes a command without a session, and appends it to `out`.
    fn encode_plain(&self, command: S::Command, out: &mut Vec<u8>) -> Result<EncodedCommand, Failure> {
        let begin = out.len();
        entry::write_plain_header(out);
        self.encode(command, out, begin).inspect_err(|_| out.truncate(begin))?;
        if out.len() - begin <= CommandPacker::COPIED_BYTES_MAX {
            return Ok(EncodedCommand::Small(begin..out.len()));
        }
        let own = Bytes::copy_from_slice(&out[begin..]);
        out.truncate(begin);
        Ok(EncodedCommand::Own(own))
    }

    fn check(&self, command: &S::Command) -> Result<(), String> {
        self.command_check.get().map_or(Ok(()), |check| check(command))
    }

    /// Appends an encoded command to `out`. The frame of the command begins at `begin`.
    pub(super) fn encode(&self, command: S::Command, out: &mut Vec<u8>, begin: usize) -> Result<(), Failure> {
        self.check(&command).map_err(|reason| Failure::NotEncodable { reason: reason.into() })?;
        // If a committed command could not be decoded, no member could apply anything after it. So `encode_command`
        // also checks that the command can be decoded.
        if let Err(error) = encode_command(command, out) {
            crate::log::warn!(%error, "a command was refused: it cannot be encoded and decoded again");
            return Err(Failure::NotEncodable { reason: error.for_callers().into() });
        }
        let bytes = (out.len() - begin) as u64;
        let bytes_max = self.limits.effective_command_bytes_max();
        if bytes > bytes_max {
            return Err(Failure::TooLarge { bytes, bytes_max });
        }
        Ok(())
    }

    /// Enqueues a query.
    pub(crate) fn push_read(
        &self,
        query: S::Query,
        consistency: Consistency,
        timeout: Duration,
        waiter: WakeUp<ReadRequests<S>>,
    ) -> Result<SlotRef<ReadRequests<S>>, RefusedCaller<ReadRequests<S>>> {
        let deadline = self.deadline(timeout);
        let mut inner = self.lock();
        // A query is not encoded here, so its size is unknown. The limits only count reads, not their bytes.
        if let Err(failure) = inner.admit(RequestCountAndBytes { requests: 1, bytes: 0 }) {
            drop(inner);
            return Err(refused(failure, waiter));
        }
        let lane = match consistency {
            Consistency::Linearizable => &mut inner.reads,
            Consistency::Lease => &mut inner.lease_reads,
            Consistency::Local => &mut inner.local_reads,
        };
        let (page, index) = lane.push(deadline, query, waiter, 0);
        let place = (Arc::clone(page), index);
        inner.wake_node();
        Ok(place)
    }

    pub(super) fn limits(&self) -> QueueLimits {
        self.limits
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Returns the present time of the node's clock.
    pub(crate) fn now(&self) -> Time {
        self.clock.now()
    }

    /// Returns the deadline of a caller that begins to wait now. It is always less than [`Time::NEVER`], which means
    /// that no caller waits.
    pub(crate) fn deadline(&self, timeout: Duration) -> Time {
        let forever = Time::from_micros(Time::NEVER.as_micros() - 1);
        self.clock.now().after(timeout).min(forever)
    }

    /// Returns the number and size of the requests in progress, both in the queue and at the node.
    #[cfg(test)]
    pub(crate) fn in_use(&self) -> RequestCountAndBytes {
        self.lock().admission.in_use()
    }

    fn lock(&self) -> MutexGuard<'_, QueueState<S>> {
        // No user code runs while this lock is held, so the data is consistent even if the lock is poisoned.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn refused<R: RequestKind>(failure: Failure, waiter: WakeUp<R>) -> RefusedCaller<R> {
    RefusedCaller { error: failure.into(), waiter }
}

fn pending<R: RequestKind>(place: Result<SlotRef<R>, RefusedCaller<R>>) -> CallerFuture<R> {
    match place {
        Ok((page, index)) => CallerFuture::waiting(page, index),
        Err(refused) => CallerFuture::ready(Err(refused.error)),
    }
}

impl<S: StateMachine> QueueState<S> {
    fn admit(&mut self, amount: RequestCountAndBytes) -> Result<(), Failure> {
        if let Some(failure) = &self.closed {
            return Err(failure.clone());
        }
        if self.admission.try_take(amount) { Ok(()) } else { Err(Failure::Overloaded) }
    }

    /// Enqueues a command. The bytes of a small command are in `buffer`.
    fn push_write(
        &mut self,
        command: EncodedCommand,
        buffer: &[u8],
        deadline: Time,
        waiter: WakeUp<WriteRequests<S>>,
    ) -> Result<SlotRef<WriteRequests<S>>, RefusedCaller<WriteRequests<S>>> {
        let bytes = command.len() as u64;
        if let Err(failure) = self.admit(RequestCountAndBytes { requests: 1, bytes }) {
            return Err(refused(failure, waiter));
        }
        match command {
            EncodedCommand::Small(place) => self.commands.copy(&buffer[place]),
            EncodedCommand::Own(bytes) => self.commands.push(bytes),
        }
        let (page, index) = self.writes.push(deadline, (), waiter, bytes);
        Ok((Arc::clone(page), index))
    }
}

/// Wakes the node if the push made the queue non-empty. It first releases the mutex, because a waker may run arbitrary
/// code.
trait PendingNodeWakeup {
    fn wake_node(self);
}

impl<S: StateMachine> PendingNodeWakeup for MutexGuard<'_, QueueState<S>> {
    fn wake_node(mut self) {
        let thread = busy_poll::polling_thread();
        // If the node is faster than its callers, few of them wait for the node. Most wait for their own thread.
        let callers = self.admission.in_use().requests.max(thread.map_or(0, |thread| thread.answered_tasks));
        let gathers = if self.closed.is_some() { 0 } else { callers / GATHERED_SHARE };
        let gathering_thread = if self.closed.is_none() { gathering::gathering_thread() } else { None };
        let polling_thread = if gathers > 0 { thread.map(|thread| thread.id) } else { None };
        let here = gathering_thread.or(polling_thread);
        let (node, gathers) = match self.gatherer {
            // This thread is already going to wake the node, once its other tasks have sent their requests, too.
            Some(_) if self.gatherer == here => (None, 0),
            None if here.is_some() => (self.node.clone(), gathers),
            // If another thread was going to wake the node later, do not rely on that. Wake the node now.
            Some(_) | None => (self.node.take(), 0),
        };
        self.gatherer = if self.node.is_some() { here } else { None };
        let is_gathered = self.gatherer.is_some() && gathering_thread.is_some();
        drop(self);
        busy_poll::note_activity();
        match node {
            Some(node) if is_gathered => gathering::wake_after_other_tasks(node),
            Some(node) => busy_poll::wake_node(node, gathers),
            None => {}
        }
    }
}

/// The requests that the node has taken out of the client queue at once.
#[derive(Default)]
pub(crate) struct DrainedRequests {
    /// One command for each caller of `writes`.
    pub(crate) commands: Commands,
    pub(crate) writes: Option<WaitingCallers>,
    pub(crate) reads: Option<WaitingCallers>,
    pub(crate) lease_reads: Option<WaitingCallers>,
    pub(crate) local_reads: Option<WaitingCallers>,
    pub(crate) closed: bool,
}

/// The queue as the node uses it, without the types of the requests.
pub(crate) trait TypeErasedQueue: Send + Sync {
    /// Takes all requests out of the queue. If a waker is given, the next push wakes it.
    fn drain(&self, waker: Option<&Waker>) -> DrainedRequests;
    /// Refuses all later callers. Returns `false` if the queue was already closed.
    fn close(&self, failure: Failure) -> bool;
    /// Returns the earliest deadline of the callers in the queue.
    fn earliest_deadline(&self) -> Time;
    /// Returns the deadline of a caller that begins to wait now.
    fn deadline(&self, timeout: Duration) -> Time;
    /// Returns the shared value through which the node publishes its leader lease to the callers' threads.
    fn lease(&self) -> &SharedLease;
    /// Returns the flag that keeps local reads from the state and from its views.
    fn is_state_behind(&self) -> &AtomicBool;
    /// Reserves queue capacity for requests that another node has forwarded.
    fn admit(&self, amount: RequestCountAndBytes) -> Result<Permit, Failure>;
    /// Returns whether these bytes are a command that [frees space](StateMachine::frees_space).
    fn frees_space(&self, bytes: &[u8]) -> bool;

    /// Enqueues a command at once. The future drops its response.
    fn write_encoded(&self, framed: Bytes, deadline: Time) -> BoxFuture<'static, Result<(), WriteError>>;
    /// Returns for each request whether it is a command of this state machine that is not too large. A command of a
    /// session must also acknowledge only sequence numbers below its own.
    /// With `reads_all`, this build must also read all fields of the command.
    fn validate_commands(&self, requests: &[Bytes], reads_all: bool) -> Vec<bool>;

    /// Returns whether this build reads all of an encoded query.
    fn reads_query_completely(&self, query: &[u8]) -> bool;
    /// Decodes a command or a query, and encodes it again.
    fn reread(&self, is_command: bool, call: &[u8]) -> Option<Vec<u8>>;
}

impl<S: StateMachine> TypeErasedQueue for RequestQueue<S> {
    fn deadline(&self, timeout: Duration) -> Time {
        RequestQueue::deadline(self, timeout)
    }

    fn drain(&self, waker: Option<&Waker>) -> DrainedRequests {
        let mut guard = self.lock();
        let inner = &mut *guard;
        let drained = DrainedRequests {
            writes: inner.writes.take(&inner.admission),
            commands: inner.commands.take(),
            reads: inner.reads.take(&inner.admission),
            lease_reads: inner.lease_reads.take(&inner.admission),
            local_reads: inner.local_reads.take(&inner.admission),
            closed: inner.closed.is_some(),
        };
        if let Some(waker) = waker {
            // If a thread was going to wake the node later, that thread still does so, which does no harm.
            inner.node = Some(waker.clone());
            inner.gatherer = None;
        }
        drained
    }

    fn lease(&self) -> &SharedLease {
        self.views.lease()
    }

    fn is_state_behind(&self) -> &AtomicBool {
        &self.views.is_state_behind
    }

    fn close(&self, failure: Failure) -> bool {
        self.views.close();
        let mut inner = self.lock();
        let first = inner.closed.is_none();
        if first {
            inner.closed = Some(failure);
        }
        inner.wake_node();
        first
    }

    fn earliest_deadline(&self) -> Time {
        let inner = self.lock();
        let reads = [&inner.reads, &inner.lease_reads, &inner.local_reads].map(IncomingCallers::earliest_deadline);
        reads.into_iter().fold(inner.writes.earliest_deadline(), Time::min)
    }

    fn admit(&self, amount: RequestCountAndBytes) -> Result<Permit, Failure> {
        let mut inner = self.lock();
        inner.admit(amount)?;
        Ok(inner.admission.permit(amount))
    }

    fn write_encoded(&self, framed: Bytes, deadline: Time) -> BoxFuture<'static, Result<(), WriteError>> {
        let response = self.enqueue_encoded_command(framed, deadline);
        Box::pin(async { response.await.map(drop) })
    }

    fn frees_space(&self, bytes: &[u8]) -> bool {
        let command = DecodedEntry::decode(bytes).command();
        let command = command.and_then(|command| decode::<S::Command>(command.bytes).ok());
        command.is_some_and(|command| (const { S::HOOKS.is_taken_on_low_disk })(&command))
    }

    fn reads_query_completely(&self, query: &[u8]) -> bool {
        is_read_completely(query, &|compare| decode::<S::Query>(query).map(|query| compare(&query)).is_ok())
    }

    fn reread(&self, is_command: bool, call: &[u8]) -> Option<Vec<u8>> {
        if is_command {
            write_again(&decode_for_caller::<S::Command>(call).ok()?)
        } else {
            write_again(&decode_for_caller::<S::Query>(call).ok()?)
        }
    }

    fn validate_commands(&self, requests: &[Bytes], reads_all: bool) -> Vec<bool> {
        let is_valid_command = |bytes: &[u8]| {
            let is_valid = |compare: &dyn Fn(&dyn crate::encoding::writer::Writable)| {
                decode::<S::Command>(bytes).is_ok_and(|command| {
                    compare(&command);
                    self.check(&command).is_ok()
                })
            };
            if reads_all { is_read_completely(bytes, &is_valid) } else { is_valid(&|_| {}) }
        };
        let is_valid = |bytes: &Bytes| {
            bytes.len() as u64 <= self.limits.effective_command_bytes_max()
                && may_be_forwarded(bytes, &is_valid_command)
        };
        requests.iter().map(is_valid).collect()
    }
}

/// Returns whether a leader takes this entry from another node or from a client.
fn may_be_forwarded(framed: &[u8], is_valid_command: &dyn Fn(&[u8]) -> bool) -> bool {
    match DecodedEntry::decode(framed) {
        DecodedEntry::Command(command) => match command.deduplication {
            Deduplication::Session(session) if !session.header.is_plausible() => false,
            Deduplication::None | Deduplication::Session(_) | Deduplication::Key { .. } => {
                is_valid_command(command.bytes)
            }
        },
        DecodedEntry::KeepAlive(_)
        | DecodedEntry::Tick(_)
        | DecodedEntry::InitialState { .. }
        | DecodedEntry::FirstState { .. }
        | DecodedEntry::Check(_) => true,
        DecodedEntry::Version { .. }
        | DecodedEntry::Preamble(_)
        | DecodedEntry::Date(_)
        | DecodedEntry::Purge { .. }
        | DecodedEntry::Repair { .. }
        | DecodedEntry::Verdict { .. }
        | DecodedEntry::Switch(_)
        | DecodedEntry::Marked { .. }
        | DecodedEntry::Unknown => false,
    }
}
