//! Passes a snapshot from the thread that writes it to a thread that reads it, without a file.

use std::fmt::Debug;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use raft_actor_core::{GroupId, SnapshotMeta};

use super::SnapshotStore;
use super::format::SnapshotWriter;
use crate::log_storage::disk::DiskFile;

/// Size of the pieces in a pipe, and their maximum number.
const PIECE_BYTES: usize = 256 << 10;
const PIECES: usize = 4;
/// How often a writer that waits for its reader checks whether its group has stopped.
const CHECK_EVERY: Duration = Duration::from_millis(50);

/// The writing end of a pipe. Writing waits while the pipe is full, and fails once the reader is dropped or the group
/// has stopped. Unless it is [ended](Self::end) with success, the reader gets an error.
#[derive(Debug)]
pub(crate) struct PipeWriter {
    piece: Vec<u8>,
    /// Takes the pieces. An empty one is the end.
    filled: SyncSender<io::Result<Vec<u8>>>,
    /// Returns the buffers that were read.
    emptied: Receiver<Vec<u8>>,
    store: SnapshotStore,
    has_failed: bool,
}

/// The reading end of a pipe.
#[derive(Debug)]
pub(crate) struct PipeReader {
    piece: io::Cursor<Vec<u8>>,
    filled: Receiver<io::Result<Vec<u8>>>,
    emptied: SyncSender<Vec<u8>>,
    has_ended: bool,
}

/// Creates a pipe that breaks when `store` is closed.
pub(crate) fn pipe(store: &SnapshotStore) -> (PipeWriter, PipeReader) {
    // There are fewer buffers than places in each channel, so sending never waits.
    let (fill, filled) = sync_channel(2 * PIECES);
    let (empty, emptied) = sync_channel(2 * PIECES);
    (2..PIECES).for_each(|_| drop(empty.send(Vec::new())));
    let writer = PipeWriter { piece: Vec::new(), filled: fill, emptied, store: store.clone(), has_failed: false };
    (writer, PipeReader { piece: io::Cursor::default(), filled, emptied: empty, has_ended: false })
}

impl PipeWriter {
    /// Tells the reader that all bytes were written, or why not.
    pub(crate) fn end(mut self, outcome: io::Result<()>) {
        let outcome = outcome.and_then(|()| self.flush());
        // The reader may have been dropped. Ignore the error.
        drop(self.filled.send(outcome.map(|()| Vec::new())));
    }

    /// Returns whether a write has failed, because the reader has left or the group has stopped.
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn send_piece(&mut self) -> io::Result<()> {
        self.filled.send(Ok(std::mem::take(&mut self.piece))).map_err(|_| ErrorKind::BrokenPipe)?;
        self.piece = self.next_buffer()?;
        self.piece.clear();
        Ok(())
    }

    /// Waits for a buffer that the reader has emptied.
    fn next_buffer(&self) -> io::Result<Vec<u8>> {
        loop {
            if self.store.is_closed() {
                return Err(io::Error::other("the node has stopped"));
            }
            match self.emptied.recv_timeout(CHECK_EVERY) {
                Ok(buffer) => return Ok(buffer),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err(ErrorKind::BrokenPipe.into()),
            }
        }
    }
}

impl Write for PipeWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.piece.len() == PIECE_BYTES {
            self.flush()?;
        }
        let count = bytes.len().min(PIECE_BYTES - self.piece.len());
        self.piece.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.piece.is_empty() {
            return Ok(());
        }
        self.send_piece().inspect_err(|_| self.has_failed = true)
    }
}

impl Read for PipeReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.piece.read(buffer)?;
        if count > 0 || buffer.is_empty() || self.has_ended {
            return Ok(count);
        }
        let next = self.filled.recv().map_err(|_| io::Error::other("the snapshot was not written to its end"))??;
        self.has_ended = next.is_empty();
        // The writer may have ended. Ignore the error.
        drop(self.emptied.send(std::mem::replace(&mut self.piece, io::Cursor::new(next)).into_inner()));
        self.piece.read(buffer)
    }
}

/// Writes the file of a snapshot to `out`. `fill` writes the state machine's part. If it fails, the file gets no end.
pub(crate) fn write_snapshot(
    out: &mut (impl Write + Send + Debug),
    (group, meta, format): (GroupId, &SnapshotMeta, u32),
    fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let file = StreamAsFile(Mutex::new(out));
    let mut writer = SnapshotWriter::begin(&file, group, meta, format)?;
    let filled = fill(&mut writer);
    writer.failed.take().map_or(filled, Err)?;
    writer.end().map(drop)
}

/// A stream, for a [`SnapshotWriter`], which writes its file from the beginning to the end.
#[derive(Debug)]
struct StreamAsFile<W>(Mutex<W>);

impl<W: Write + Send + Debug> DiskFile for StreamAsFile<W> {
    fn length(&self) -> io::Result<u64> {
        Err(ErrorKind::Unsupported.into())
    }

    fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> {
        Err(ErrorKind::Unsupported.into())
    }

    fn write_at(&self, bytes: &[u8], _: u64) -> io::Result<()> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write_all(bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }
}
