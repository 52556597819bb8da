//! Writes the file of the record, from any thread and in order. It does not know what a record holds.

use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use crate::log_storage::{LogError, SealedFile};
use crate::state_machine::formats::snapshots::SnapshotStore;
use crate::tasks::start_blocking;

/// Keeps a writer open. No file changes after this was dropped, even if another thread still has the writer.
pub(super) struct WriterOwner<R> {
    writer: Arc<RecordWriter<R>>,
}

impl<R> WriterOwner<R> {
    /// `warn` is called when an attempt to store the record fails, unless the attempt before it has failed too.
    pub(super) fn new(files: SnapshotStore, warn: fn(&dyn Display)) -> Self {
        let (waiting, writing, has_failed) = Default::default();
        Self { writer: Arc::new(RecordWriter { files, waiting, writing, has_failed, warn }) }
    }

    pub(super) fn writer(&self) -> &Arc<RecordWriter<R>> {
        &self.writer
    }
}

impl<R> Drop for WriterOwner<R> {
    fn drop(&mut self) {
        self.writer.files.close();
    }
}

pub(super) struct RecordWriter<R> {
    /// It is closed later than the group's own store, because the state of a stop is written after the member has stopped.
    files: SnapshotStore,
    /// The newest record, until a thread begins to write it.
    waiting: Mutex<Option<R>>,
    /// Held while a record is written, so that an older one cannot overtake a newer one.
    writing: Mutex<()>,
    has_failed: AtomicBool,
    warn: fn(&dyn Display),
}

impl<R: SealedFile + Clone + Send + 'static> RecordWriter<R> {
    pub(super) fn files(&self) -> &SnapshotStore {
        &self.files
    }

    /// Returns whether the last attempt to store the record has failed.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    /// Returns when the record is durable, or has failed to become so.
    pub(super) fn store(&self, record: &R) {
        self.replace_waiting(record);
        self.write_waiting();
    }

    /// Stores the record on another thread. Only the newest record waits for a slow disk.
    pub(super) fn store_soon(self: &Arc<Self>, record: &R) {
        if !self.replace_waiting(record) {
            let writer = Arc::clone(self);
            drop(start_blocking(move || writer.write_waiting()));
        }
    }

    /// Returns whether an earlier record was waiting.
    fn replace_waiting(&self, record: &R) -> bool {
        let record = record.clone();
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner).replace(record).is_some()
    }

    fn write_waiting(&self) {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(record) = self.waiting.lock().unwrap_or_else(PoisonError::into_inner).take() else { return };
        self.note_outcome(self.files.store_record(&record));
    }

    fn note_outcome(&self, stored: Result<(), LogError>) {
        if !self.has_failed.swap(stored.is_err(), Ordering::Relaxed)
            && let Err(error) = stored
        {
            (self.warn)(&error);
        }
    }
}
