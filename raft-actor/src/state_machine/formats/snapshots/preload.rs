//! Loads a large snapshot into a second state while it is still being received.
//!
//! That state replaces the running one only when the file is complete, verified and adopted. If anything goes wrong before,
//! it is dropped, and the file is loaded in the usual way.

use std::any::Any;
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use super::SnapshotStore;
use super::file::SnapshotFile;
use super::format::SnapshotParser;
use super::id::SnapshotId;
use crate::log_storage::disk::DiskFile;

/// Minimum size of a snapshot that is worth a thread.
pub(super) const BYTES_MIN: u64 = 1 << 20;
/// How long half a state is kept while no further bytes arrive.
const GIVE_UP_AFTER: Duration = Duration::from_secs(60);

/// A state machine of any type.
pub(crate) type LoadedState = Box<dyn Any + Send>;
/// Reads a new state machine from its part of a snapshot.
pub(crate) type LoadState = fn(&mut dyn Read) -> io::Result<LoadedState>;

/// A thread that loads a state. If this is dropped, the thread ends with the bytes that have arrived.
pub(super) struct Preload {
    /// Takes the length of the file after each chunk.
    lengths: Sender<u64>,
    thread: JoinHandle<Option<LoadedState>>,
}

impl Preload {
    /// Returns `None` if no thread can be started.
    pub(super) fn start(
        store: SnapshotStore,
        file: Box<dyn DiskFile>,
        path: &Path,
        id: SnapshotId,
        load: LoadState,
    ) -> Option<Self> {
        let (lengths, arrived) = channel();
        let path = path.to_owned();
        let file = GrowingFile { file, arrived: Mutex::new((0, arrived)) };
        let thread = Builder::new().name("raft-preload".to_owned()).spawn(move || {
            let meta = SnapshotParser::begin(&file).ok()?.header().meta.clone();
            let file = SnapshotFile::new(id, meta, path, store.group(), Box::new(file));
            load(&mut store.body(&file)).ok()
        });
        Some(Self { lengths, thread: thread.ok()? })
    }

    pub(super) fn record_received(&self, length: u64) {
        // The thread may have given up. Ignore the error.
        let _ = self.lengths.send(length);
    }

    /// Waits for the state. Call this when the file is complete.
    pub(super) fn finish(self) -> Option<LoadedState> {
        drop(self.lengths);
        self.thread.join().ok()?
    }
}

/// A file that is being received. A read waits until its bytes have arrived.
#[derive(Debug)]
struct GrowingFile {
    file: Box<dyn DiskFile>,
    arrived: Mutex<(u64, Receiver<u64>)>,
}

impl DiskFile for GrowingFile {
    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let (length, later) = &mut *self.arrived.lock().unwrap_or_else(PoisonError::into_inner);
        while *length < offset + buffer.len() as u64 {
            *length = later.recv_timeout(GIVE_UP_AFTER).map_err(io::Error::other)?;
        }
        self.file.read_at(buffer, offset)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }
}
