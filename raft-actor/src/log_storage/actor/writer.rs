//! How nodes pass their writes to the log, and learn that they are durable. Both happen in batches.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use actix::prelude::*;
use raft_actor_core::{GroupId, WriteSeq};
use smallvec::SmallVec;

use super::Confirmation;
use crate::log_storage::{GroupWrite, LogCounters, LogCounts, LogError, LogStorage};
use crate::member_recipient::{MemberKey, MemberRecipient};

/// A write that a member orders from the log. The log confirms it with [`Persisted`].
#[derive(Debug)]
pub(crate) struct Persist {
    pub(crate) member: MemberKey,
    pub(crate) seq: WriteSeq,
    pub(crate) write: GroupWrite,
}

/// Asks the log to perform all writes that the nodes have queued.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Flush;

/// Tells a node that one sync has made the writes of these members durable, for each member up to the given number.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct Persisted(pub(crate) Vec<(MemberKey, WriteSeq)>);

/// Tells the log's actor that the log refused a write. The node had made it with a function call, without the actor.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct WriteRefused(pub(super) LogError);

/// The log itself. Only its actor locks it, unless nodes write to it with a function call.
#[derive(Clone)]
pub(crate) struct SharedStorage(Arc<Mutex<Box<dyn LogStorage>>>);

impl SharedStorage {
    pub(super) fn new(storage: Box<dyn LogStorage>) -> Self {
        Self(Arc::new(Mutex::new(storage)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Box<dyn LogStorage>> {
        // A log that cannot go on after a panic says so itself.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Data that a host's log shares with the nodes. Clones refer to the same data.
#[derive(Clone)]
pub(crate) struct SharedLogState {
    /// A queue for each node, in the order of their threads, so that no node waits for another one to ask for a sync.
    pub(super) queues: Vec<Arc<WriteQueue>>,
    pub(super) counters: Arc<LogCounters>,
}

/// The writes that one node has ordered and the log has not taken yet.
pub(crate) struct WriteQueue {
    writes: Mutex<Vec<Persist>>,
    node: MemberRecipient<Persisted>,
}

impl WriteQueue {
    pub(super) fn lock(&self) -> MutexGuard<'_, Vec<Persist>> {
        // No panic can leave the list half changed, so continue with a poisoned mutex.
        self.writes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SharedLogState {
    /// Takes the address of each node, in the order of their threads.
    pub(crate) fn new(nodes: impl IntoIterator<Item = MemberRecipient<Persisted>>) -> Self {
        let queue = |node| Arc::new(WriteQueue { writes: Mutex::default(), node });
        Self { queues: nodes.into_iter().map(queue).collect(), counters: Arc::default() }
    }

    /// Returns the counters of the log.
    pub(crate) fn counters(&self) -> Arc<LogCounters> {
        Arc::clone(&self.counters)
    }

    /// Returns a writer for each node that queues writes for the log's actor. `flush` is the address of that actor.
    pub(crate) fn queueing_writers(&self, flush: &Recipient<Flush>) -> Vec<LogWriter> {
        let writer = |queue| LogWriter::Sent { batch: Vec::new(), queue, flush: flush.clone() };
        self.queues.iter().cloned().map(writer).collect()
    }

    /// Returns a writer for each node that calls the log.
    pub(super) fn direct_writers(&self, storage: SharedStorage, refused: Recipient<WriteRefused>) -> Vec<LogWriter> {
        let has_failed = Arc::<AtomicBool>::default();
        let writer = |_| LogWriter::Here {
            storage: storage.clone(),
            refused: refused.clone(),
            has_failed: Arc::clone(&has_failed),
        };
        self.queues.iter().map(writer).collect()
    }

    pub(super) fn has_writes(&self) -> bool {
        self.queues.iter().any(|queue| !queue.lock().is_empty())
    }

    /// Returns the number of entries in all queued writes.
    pub(super) fn queued_entries(&self) -> u64 {
        let entries = |queue: &Arc<WriteQueue>| LogCounts::entries(queue.lock().iter().map(|p| p.write.log.as_ref()));
        self.queues.iter().map(entries).sum()
    }

    /// Takes all queued writes, each with the number of its thread. Those of one group stay in order, because it runs on
    /// one thread.
    pub(super) fn take_writes(&self) -> Vec<(usize, Persist)> {
        let mut writes = Vec::new();
        for (thread, queue) in self.queues.iter().enumerate() {
            writes.extend(queue.lock().drain(..).map(|write| (thread, write)));
        }
        writes
    }

    /// Tells each node with one message which writes of its members are durable.
    pub(super) fn confirm(&self, mut confirmations: Vec<Confirmation>) {
        confirmations.sort_unstable();
        for of_node in confirmations.chunk_by(|a, b| a.0 == b.0) {
            // The last write of a member confirms its earlier ones.
            let newest = of_node.chunk_by(|a, b| a.1 == b.1).filter_map(<[_]>::last);
            self.queues[of_node[0].0].node.do_send(Persisted(newest.map(|&(_, member, seq)| (member, seq)).collect()));
        }
    }
}

/// The way in which a node writes to its log: through the log's actor, or with a function call.
pub(crate) enum LogWriter {
    /// The node queues its writes for the log's actor, which performs the writes of all nodes together.
    Sent {
        /// The writes that were ordered since the last [`flush`](Self::flush).
        batch: Vec<Persist>,
        queue: Arc<WriteQueue>,
        /// The log's actor. It is notified when writes are added to the empty queue.
        flush: Recipient<Flush>,
    },
    /// The node calls the log directly. This log is volatile, so its writes need no sync.
    Here {
        storage: SharedStorage,
        /// The log's actor, which stops the host if the log fails.
        refused: Recipient<WriteRefused>,
        /// Whether the log has failed. After that, no write may be confirmed, because a confirmation also covers all
        /// earlier writes, and some of them are missing.
        has_failed: Arc<AtomicBool>,
    },
}

impl LogWriter {
    /// Orders a write. Returns whether it is durable at once. Otherwise [`Persisted`] follows some time after the next
    /// [`flush`](Self::flush).
    pub(crate) fn submit(&mut self, order: Persist) -> bool {
        match self {
            Self::Sent { batch, .. } => {
                batch.push(order);
                false
            }
            Self::Here { storage, refused, has_failed } => {
                // The flag is read and written under this lock.
                let mut storage = storage.lock();
                if has_failed.load(Ordering::Relaxed) {
                    return false;
                }
                let Err(error) = storage.write(&[order.write]).and_then(|()| storage.sync()) else { return true };
                has_failed.store(true, Ordering::Relaxed);
                refused.do_send(WriteRefused(error));
                false
            }
        }
    }

    /// Asks the processor for the memory that the next writes of these groups need, if they happen on this thread.
    pub(crate) fn prefetch(&self, groups: impl Iterator<Item = GroupId>) {
        if let Self::Here { storage, .. } = self {
            storage.lock().prefetch(&groups.collect::<SmallVec<[_; 16]>>());
        }
    }

    /// Passes the writes that were ordered since the last call to the log's actor.
    pub(crate) fn flush(&mut self) {
        if let Self::Sent { batch, queue, flush } = self
            && !batch.is_empty()
        {
            let mut writes = queue.lock();
            let was_empty = writes.is_empty();
            writes.append(batch);
            drop(writes);
            if was_empty {
                flush.do_send(Flush);
            }
        }
    }
}
