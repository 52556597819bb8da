//! Limits the memory for answers that wait for their clients.
//!
//! The size of an answer is known only when the host has computed it, and the host cannot wait for one client. So the
//! answer to a read that finds no room is dropped, and the read is put to the host again when the client has taken
//! enough of the earlier answers. That is safe, because a read changes nothing and its caller is still waiting. The
//! client notices only the delay.
//!
//! A command cannot be run again, so responses get more room. Beyond that, the client is told that the outcome is unknown,
//! and its session repeats the command.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Duration;

use bytes::Bytes;
use raft_actor::envelope::{Body, Envelope, Forward, ForwardError, ForwardKind, ForwardReply};
use raft_actor::internal::remote::{ClientNotice, UNSENDABLE_ANSWER};
use raft_actor::transport::ClientRequest;
use raft_actor::{GroupId, NodeId};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{CLIENT_NODE_ID, TcpCounterKind, TcpCounters, TransportState};
use crate::shared_writer::{PushError, SharedWriter};

/// Size up to which a reply is always accepted, because it takes no more memory than its request did.
const TINY_BYTES: usize = 128;
/// Size up to which a reply may overtake postponed ones. A client for which no more than this waits has room for one reply
/// of any size, so no client waits for others.
const SMALL_BYTES: usize = 16 << 10;
/// How many times the limit of one client the answers to reads of all clients may take together.
const SHARED_FACTOR: usize = 4;
/// How many times its limit the responses to the commands of a client may take. For all clients, it is this many times
/// the shared limit.
const RESPONSES_FACTOR: usize = 4;
/// A client that is behind has to take this many bytes for each further message that is read from it.
const BYTES_PER_REQUEST: usize = 64 << 10;
/// Maximum number of such messages that a client can save up.
const SAVED_REQUESTS_MAX: usize = 256;
/// The memory that a kept read takes in addition to its query.
const READ_OVERHEAD_BYTES: usize = 64;

/// The answers for one client. Any thread may add to them.
pub(super) struct ClientAnswers {
    pub(super) pipe: SharedWriter,
    node: NodeId,
    counters: Arc<TcpCounters>,
    /// The thread of the connection.
    home: ThreadId,
    bytes_max: usize,
    /// The bytes that wait for all clients of the host.
    shared_bytes: Arc<AtomicUsize>,
    /// The size of the queries that are kept, so that they can be asked again.
    kept_bytes: Arc<AtomicUsize>,
    /// The expected size of the answers to reads that are being asked again.
    reserved_bytes: AtomicUsize,
    backlog: Mutex<Backlog>,
    /// Notified when there may be more room, or another postponed read.
    changed: Notify,
}

#[derive(Default)]
struct Backlog {
    postponed: VecDeque<PostponedReads>,
    /// This client's part of `shared_bytes`.
    counted_bytes: usize,
    /// The bytes that the client has taken, and that have not been spent on reading its requests.
    taken_bytes: usize,
}

/// A message with reads, which is kept until they are answered.
struct KeptReads {
    group: GroupId,
    forward: Forward,
    arrived_at: Instant,
    bytes: usize,
    total: Arc<AtomicUsize>,
}

/// Reads whose answers, of this size, found no room.
struct PostponedReads {
    reads: Arc<KeptReads>,
    range: Range<usize>,
    bytes: usize,
}

/// Room for the answers to reads that are being asked again.
struct Reservation(Arc<ClientAnswers>, AtomicUsize);

impl ClientAnswers {
    pub(super) fn new(shared: &TransportState, pipe: SharedWriter) -> Arc<Self> {
        Arc::new(Self {
            pipe,
            node: shared.hello.node,
            counters: Arc::clone(&shared.counters),
            home: thread::current().id(),
            bytes_max: shared.options.client_queue_bytes_max,
            shared_bytes: Arc::clone(&shared.clients_answer_bytes),
            kept_bytes: Arc::default(),
            reserved_bytes: AtomicUsize::new(0),
            backlog: Mutex::default(),
            changed: Notify::new(),
        })
    }

    /// Returns the request for the host. Its answers go to this client.
    pub(super) fn accept(self: &Arc<Self>, group: GroupId, forward: Forward) -> ClientRequest {
        let is_read = matches!(forward.kind, ForwardKind::Read | ForwardKind::LeaseRead | ForwardKind::ReadLocal);
        let answers = Arc::clone(self);
        let kept = is_read.then(|| self.keep(group, &forward)).flatten();
        let replies = move |reply| match &kept {
            Some(reads) => answers.send_or_postpone(reads, reply, false),
            None => answers.send_or_refuse(group, reply),
        };
        ClientRequest { group, forward, replies: Arc::new(replies) }
    }

    /// Keeps a copy of reads, unless the client has too many in progress.
    fn keep(&self, group: GroupId, forward: &Forward) -> Option<Arc<KeptReads>> {
        let bytes = forward.requests.iter().map(|query| query.len() + READ_OVERHEAD_BYTES).sum();
        (self.kept_bytes.load(Ordering::Relaxed) <= self.bytes_max).then(|| {
            self.kept_bytes.fetch_add(bytes, Ordering::Relaxed);
            let forward = forward.clone();
            let total = Arc::clone(&self.kept_bytes);
            Arc::new(KeptReads { group, forward, arrived_at: Instant::now(), bytes, total })
        })
    }

    fn send_or_postpone(&self, reads: &Arc<KeptReads>, reply: ForwardReply, was_postponed: bool) {
        let bytes = size_of_outcomes(&reply);
        let mut backlog = self.lock();
        let has_room = if bytes <= TINY_BYTES || reply.id != reads.forward.id {
            true
        } else if was_postponed {
            // Its room was reserved, but the answer may have grown.
            self.is_within(self.pipe.bytes(), bytes, self.bytes_max, 2 * SHARED_FACTOR)
        } else if bytes <= SMALL_BYTES {
            self.is_within(self.pipe.bytes(), bytes, self.bytes_max, SHARED_FACTOR)
        } else {
            backlog.postponed.is_empty() && self.has_room_for_large(bytes)
        };
        if has_room {
            return self.send(&mut backlog, reads.group, reply);
        }
        // Computing answers that are dropped may take long. The client must not take that for silence, and ask again.
        self.send(&mut backlog, reads.group, ClientNotice::Postponed(reply.id).to_reply());
        let first = reply.first as usize;
        let postponed = PostponedReads { reads: Arc::clone(reads), range: first..first + reply.outcomes.len(), bytes };
        if was_postponed {
            backlog.postponed.push_front(postponed)
        } else {
            backlog.postponed.push_back(postponed)
        }
        self.changed.notify_waiters();
    }

    /// Sends a reply that cannot be computed again. Without room, its answers are replaced with errors.
    pub(super) fn send_or_refuse(&self, group: GroupId, mut reply: ForwardReply) {
        let bytes = size_of_outcomes(&reply);
        let mut backlog = self.lock();
        let own_max = self.bytes_max.saturating_mul(RESPONSES_FACTOR);
        if bytes > TINY_BYTES && !self.is_within(self.pipe.bytes(), bytes, own_max, SHARED_FACTOR * RESPONSES_FACTOR) {
            let answers = reply.outcomes.iter_mut().filter(|outcome| outcome.is_ok());
            answers.for_each(|answer| *answer = Err(ForwardError::Unknown));
        }
        self.send(&mut backlog, group, reply);
    }

    /// Large answers get half of the limit, so that small ones can pass them.
    fn has_room_for_large(&self, bytes: usize) -> bool {
        let waiting = self.pipe.bytes() + self.reserved_bytes.load(Ordering::Relaxed);
        self.is_within(waiting, bytes, self.bytes_max / 2, SHARED_FACTOR)
    }

    /// Returns whether `bytes` more may wait, if this client may have `own_max`, and all clients `shared_factor` times the
    /// configured limit.
    fn is_within(&self, waiting: usize, bytes: usize, own_max: usize, shared_factor: usize) -> bool {
        let shared_max = self.bytes_max.saturating_mul(shared_factor);
        waiting <= SMALL_BYTES
            || (waiting + bytes <= own_max && self.shared_bytes.load(Ordering::Relaxed) + bytes <= shared_max)
    }

    fn send(&self, backlog: &mut Backlog, group: GroupId, reply: ForwardReply) {
        let envelope = |reply| Envelope { from: self.node, to: CLIENT_NODE_ID, group, body: Body::ForwardReply(reply) };
        let whole = envelope(reply);
        // One batch of entries often answers many messages of a client. Collect the answers for one write to the socket,
        // unless that would wake another thread.
        let write = if thread::current().id() == self.home { SharedWriter::push_deferred } else { SharedWriter::push };
        match write(&self.pipe, &whole) {
            Ok(()) => self.counters.increment(TcpCounterKind::MessagesOut),
            Err(PushError::Unsendable(error)) => {
                crate::log::warn!(%error, "an answer to a client cannot be sent");
                self.counters.increment(TcpCounterKind::DroppedUnsendable);
                if let Body::ForwardReply(reply) = whole.body {
                    self.send_singly(reply, envelope);
                }
            }
            // The client repeats the request over another connection.
            Err(PushError::Closed) => {}
        }
        self.count_waiting(backlog, self.pipe.bytes());
    }

    /// Sends each outcome of a reply that is too large in a message of its own, or says that it fits into none.
    #[cold]
    fn send_singly(&self, reply: ForwardReply, envelope: impl Fn(ForwardReply) -> Envelope) {
        let id = reply.id;
        for (first, outcome) in (reply.first..).zip(reply.outcomes) {
            let push = |outcome| self.pipe.push(&envelope(ForwardReply { id, first, outcomes: vec![outcome] }));
            if let Err(PushError::Unsendable(_)) = push(outcome) {
                // This fails only if the connection is closed, and the client notices that.
                let _ = push(Ok(UNSENDABLE_ANSWER));
            }
        }
    }

    /// Updates this client's part of the bytes that wait for all clients. The first few do not count.
    fn count_waiting(&self, backlog: &mut Backlog, bytes: usize) {
        let bytes = bytes.saturating_sub(SMALL_BYTES);
        let before = std::mem::replace(&mut backlog.counted_bytes, bytes);
        if bytes != before {
            self.shared_bytes.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed);
        }
    }

    /// Records that the client has taken bytes that had to wait.
    pub(super) fn on_written(&self, bytes: usize) {
        let mut backlog = self.lock();
        backlog.taken_bytes = (backlog.taken_bytes + bytes).min(SAVED_REQUESTS_MAX * BYTES_PER_REQUEST);
        self.count_waiting(&mut backlog, self.pipe.bytes());
        self.changed.notify_waiters();
    }

    /// Waits until another message may be read from the client. While it is behind, that depends on how much it takes. So
    /// a client that reads gets its commands through, and one that does not causes no further work.
    pub(super) async fn wait_for_turn_to_read(&self) {
        self.wait_for(|backlog| {
            let is_behind = !backlog.postponed.is_empty() || self.pipe.bytes() > SMALL_BYTES.max(self.bytes_max / 2);
            backlog.taken_bytes = if is_behind { backlog.taken_bytes.checked_sub(BYTES_PER_REQUEST)? } else { 0 };
            Some(())
        })
        .await;
    }

    /// Waits until a reply of this size would not be refused.
    pub(super) async fn wait_for_room(&self, reply: &ForwardReply) {
        let bytes = size_of_outcomes(reply);
        self.wait_for(|_| self.is_within(self.pipe.bytes(), bytes, self.bytes_max, SHARED_FACTOR).then_some(())).await;
    }

    /// Waits until there is room for the answers to the oldest postponed reads, and returns these for the host.
    pub(super) async fn next_postponed(self: &Arc<Self>) -> ClientRequest {
        loop {
            let PostponedReads { reads, range, bytes } = self
                .wait_for(|backlog| {
                    backlog.postponed.front().filter(|oldest| self.has_room_for_large(oldest.bytes))?;
                    backlog.postponed.pop_front()
                })
                .await;
            self.reserved_bytes.fetch_add(bytes, Ordering::Relaxed);
            let reservation = Reservation(Arc::clone(self), AtomicUsize::new(bytes));
            let group = reads.group;
            let first = u32::try_from(range.start).unwrap_or(u32::MAX);
            let Forward { id, timeout_ms, kind, term, ref requests } = reads.forward;
            let requests = requests.get(range).unwrap_or_default().to_vec();
            // The timeout of a waiting read says only how long the node holds it.
            let is_late =
                kind != ForwardKind::ReadLocal && reads.arrived_at.elapsed() > Duration::from_millis(timeout_ms.into());
            let replies = move |mut reply: ForwardReply| {
                reply.first = if reply.id == id { reply.first.saturating_add(first) } else { reply.first };
                reservation.0.send_or_postpone(&reads, reply, true);
                reservation.release();
            };
            let forward = Forward { id, timeout_ms, kind, term, requests };
            let request = ClientRequest { group, forward, replies: Arc::new(replies) };
            if !is_late {
                return request;
            }
            request.refuse(ForwardError::Unknown);
        }
    }

    async fn wait_for<T>(&self, mut check: impl FnMut(&mut Backlog) -> Option<T>) -> T {
        if let Some(found) = check(&mut self.lock()) {
            return found;
        }
        loop {
            let changed = self.changed.notified();
            if let Some(found) = check(&mut self.lock()) {
                return found;
            }
            changed.await;
        }
    }

    /// Closes the connection, and frees its memory. The host may hold requests of the client for some seconds more.
    pub(super) fn close(&self) {
        self.pipe.close();
        let mut backlog = self.lock();
        backlog.postponed.clear();
        self.count_waiting(&mut backlog, 0);
    }

    fn lock(&self) -> MutexGuard<'_, Backlog> {
        // No code of the user runs under the lock, so the state is consistent even after a panic.
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reservation {
    fn release(&self) {
        self.0.reserved_bytes.fetch_sub(self.1.swap(0, Ordering::Relaxed), Ordering::Relaxed);
        self.0.changed.notify_waiters();
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
    }
}

impl Drop for KeptReads {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

fn size_of_outcomes(reply: &ForwardReply) -> usize {
    reply.outcomes.iter().flatten().map(Bytes::len).sum()
}
