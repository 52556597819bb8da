//! How nodes pass their writes to the log, from any thread of a host.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use actix::prelude::*;
use raft_actor_core::{GroupId, HardState, LogWrite, WriteSeq};

use crate::log_storage::{GroupWrite, LogCounters, LogCounts, LogError, LogStorage};
use crate::scheduler::{Flush, Persisted, WakeScheduler, WritesDurableNotice};

/// A write that a node orders from the log. The log confirms it with [`Persisted`].
#[derive(Debug)]
pub(crate) struct Persist {
    pub(crate) group: GroupId,
    pub(crate) seq: WriteSeq,
    pub(crate) hard_state: Option<HardState>,
    pub(crate) log: Option<LogWrite>,
}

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
    /// A queue for each thread of groups, so that no thread waits for another one to ask for a sync.
    pub(super) queues: Vec<Arc<WriteQueue>>,
    pub(super) counters: Arc<LogCounters>,
}

/// The writes that the nodes of one thread have ordered and the log has not taken yet.
pub(crate) struct WriteQueue {
    writes: Mutex<Vec<Persist>>,
    /// Tells these nodes which writes are durable.
    scheduler: WakeScheduler,
}

impl WriteQueue {
    pub(super) fn lock(&self) -> MutexGuard<'_, Vec<Persist>> {
        // No panic can leave the list half changed, so continue with a poisoned mutex.
        self.writes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SharedLogState {
    /// Takes the scheduler of each thread of groups, in the order of their numbers.
    pub(crate) fn new(schedulers: &[WakeScheduler]) -> Self {
        let queue = |scheduler| Arc::new(WriteQueue { writes: Mutex::default(), scheduler });
        Self { queues: schedulers.iter().cloned().map(queue).collect(), counters: Arc::default() }
    }

    /// Returns the counters of the log.
    pub(crate) fn counters(&self) -> Arc<LogCounters> {
        Arc::clone(&self.counters)
    }

    /// Returns a writer for each thread that queues writes for the log's actor. `flush` is the address of that actor.
    pub(crate) fn queueing_writers(&self, flush: &Recipient<Flush>) -> Vec<LogWriter> {
        let writer = |queue| LogWriter::Sent { queue, counters: self.counters(), flush: flush.clone() };
        self.queues.iter().cloned().map(writer).collect()
    }

    /// Returns a writer for each thread that calls the log.
    pub(super) fn direct_writers(&self, storage: SharedStorage, refused: Recipient<WriteRefused>) -> Vec<LogWriter> {
        vec![LogWriter::Here { storage, refused, has_failed: Arc::default() }; self.queues.len()]
    }

    pub(super) fn has_writes(&self) -> bool {
        self.queues.iter().any(|queue| !queue.lock().is_empty())
    }

    /// Returns the number of entries in all queued writes.
    pub(super) fn queued_entries(&self) -> u64 {
        self.queues.iter().map(|queue| LogCounts::entries(queue.lock().iter().map(|write| write.log.as_ref()))).sum()
    }

    /// Takes all queued writes. Those of one group stay in order, because it runs on one thread.
    pub(super) fn take_writes(&self) -> Vec<Persist> {
        let mut writes = Vec::new();
        self.queues.iter().for_each(|queue| writes.append(&mut queue.lock()));
        writes
    }

    /// Tells nodes that their writes are durable. Each notice comes with the number of its node's thread.
    pub(super) fn confirm(&self, notices: impl Iterator<Item = (usize, WritesDurableNotice)>) {
        let mut by_thread = vec![Vec::new(); self.queues.len()];
        notices.for_each(|(thread, notice)| by_thread[thread].push(notice));
        self.queues.iter().zip(by_thread).for_each(|(queue, notices)| queue.scheduler.confirm(notices));
    }
}

/// The way in which a node writes to its log: through the log's actor, or with a function call.
#[derive(Clone)]
pub(crate) enum LogWriter {
    /// The node queues its writes for the log's actor, which performs the writes of all nodes together.
    Sent {
        queue: Arc<WriteQueue>,
        counters: Arc<LogCounters>,
        /// The log's actor. It is notified when a write is added to the empty queue.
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
    /// Returns the free space of the log's disk in bytes, as measured during the last second. `None` if it is unknown.
    pub(crate) fn disk_free_bytes(&self) -> Option<u64> {
        match self {
            Self::Sent { counters, .. } => counters.read().disk_free_bytes,
            Self::Here { .. } => None,
        }
    }

    /// Orders a write. Returns its confirmation if it is durable at once. Otherwise [`Persisted`] follows later.
    pub(crate) fn submit(&self, Persist { group, seq, hard_state, log }: Persist) -> Option<Persisted> {
        match self {
            Self::Sent { queue, flush, .. } => {
                let mut writes = queue.lock();
                writes.push(Persist { group, seq, hard_state, log });
                let is_first = writes.len() == 1;
                drop(writes);
                if is_first {
                    queue.scheduler.request_flush(flush);
                }
                None
            }
            Self::Here { storage, refused, has_failed } => {
                // The flag is read and written under this lock.
                let mut storage = storage.lock();
                if has_failed.load(Ordering::Relaxed) {
                    return None;
                }
                match storage.write(&[GroupWrite { group, hard_state, log }]).and_then(|()| storage.sync()) {
                    Ok(()) => Some(Persisted { seq }),
                    Err(error) => {
                        has_failed.store(true, Ordering::Relaxed);
                        refused.do_send(WriteRefused(error));
                        None
                    }
                }
            }
        }
    }
}
