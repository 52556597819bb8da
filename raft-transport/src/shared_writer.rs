//! The writing half of a connection, which any thread can use.

use std::convert::Infallible;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor::envelope::Envelope;
use raft_actor::envelope::codec::{self, EncodeError};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::stream::WriteHalf;

/// A buffer that has grown beyond this size is released when it is empty.
const KEPT_BUFFER_BYTES_MAX: usize = 1 << 20;
/// Size at which gathered messages are written at once. A system call costs little compared with so many bytes.
const GATHERED_BYTES_MAX: usize = 8 << 10;

/// The writing half of a connection. If no earlier data waits, the caller writes to the socket itself, which avoids a
/// switch to another thread. [`run`](SharedWriter::run) writes the data that the kernel did not accept at once.
pub(crate) struct SharedWriter {
    writer: WriteHalf,
    waiting: Mutex<WriteBuffer>,
    /// Notified when there is data for [`run`](SharedWriter::run).
    filled: Notify,
    /// Notified when less data waits than before.
    drained: Notify,
    bytes_max: usize,
    frame_bytes_max: u32,
}

#[derive(Default)]
struct WriteBuffer {
    /// The encoded messages, encrypted if the connection is.
    bytes: Vec<u8>,
    /// A buffer for a message that has to be encrypted. It is empty between uses.
    plain: Vec<u8>,
    /// Whether the buffered `bytes` are the next data for the socket, and no write of them has been tried yet.
    is_gathered: bool,
    /// Number of bytes that `run` is writing.
    writing: usize,
    /// Whether the other end has closed the connection or reads too slowly.
    closed: bool,
}

/// Why a message was not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PushError {
    /// The connection is closed.
    Closed,
    /// Too much data waits already. The pipe is closed now.
    Full,
    /// The message cannot be encoded, or is too large.
    Unsendable(EncodeError),
}

impl SharedWriter {
    /// Creates a pipe that holds at most `bytes_max` unsent bytes, or one larger message.
    pub(crate) fn new(writer: WriteHalf, bytes_max: usize, frame_bytes_max: u32) -> Self {
        let (filled, drained) = (Notify::new(), Notify::new());
        Self { writer, waiting: Mutex::default(), filled, drained, bytes_max, frame_bytes_max }
    }

    /// Writes a message, at once or after the earlier ones. Never blocks.
    pub(crate) fn push(&self, envelope: &Envelope) -> Result<(), PushError> {
        self.enqueue(envelope, true)
    }

    /// Like [`push`](Self::push), but leaves the writing to [`run`](Self::run), so that all messages until its next turn
    /// share a system call. Use this on the thread of `run`.
    pub(crate) fn push_deferred(&self, envelope: &Envelope) -> Result<(), PushError> {
        self.enqueue(envelope, false)
    }

    fn enqueue(&self, envelope: &Envelope, is_urgent: bool) -> Result<(), PushError> {
        let mut waiting = self.lock_buffer();
        if waiting.closed {
            return Err(PushError::Closed);
        }
        let idle = waiting.writing == 0 && (waiting.bytes.is_empty() || waiting.is_gathered);
        self.encode(envelope, &mut waiting)?;
        if !idle && waiting.bytes.len() + waiting.writing > self.bytes_max {
            *waiting = WriteBuffer { closed: true, ..WriteBuffer::default() };
            self.filled.notify_one();
            return Err(PushError::Full);
        }
        if idle {
            waiting.is_gathered = true;
            if is_urgent || waiting.bytes.len() >= GATHERED_BYTES_MAX.min(self.bytes_max) {
                self.write_gathered(&mut waiting);
            }
            if !waiting.bytes.is_empty() {
                self.filled.notify_one();
            }
        }
        Ok(())
    }

    /// Writes as much of the gathered data as the kernel accepts at once.
    fn write_gathered(&self, waiting: &mut WriteBuffer) {
        if std::mem::take(&mut waiting.is_gathered) {
            // This fails if the connection is broken. Ignore that, because `run` will report it.
            let written = self.writer.half.try_write(&waiting.bytes).unwrap_or(0);
            waiting.bytes.drain(..written);
        }
    }

    /// Appends a message to the waiting data.
    fn encode(&self, envelope: &Envelope, waiting: &mut WriteBuffer) -> Result<(), PushError> {
        let WriteBuffer { bytes, plain, .. } = waiting;
        let Some(session) = &self.writer.session else {
            return codec::encode(envelope, self.frame_bytes_max, bytes).map_err(PushError::Unsendable);
        };
        let encoded = codec::encode(envelope, self.frame_bytes_max, plain).map_err(PushError::Unsendable);
        // Encryption fails if the TLS session is broken. The task that reads from the session then ends the connection.
        let sealed = encoded.and_then(|()| session.encrypt(plain, bytes).map_err(|_| PushError::Closed));
        plain.clear();
        plain.shrink_to(KEPT_BUFFER_BYTES_MAX);
        sealed
    }

    /// Writes the data that could not be written at once. Ends when the connection breaks, when the other end reads
    /// nothing for `stall_timeout`, or when too much data waits.
    pub(crate) async fn run(&self, stall_timeout: Duration) -> io::Result<Infallible> {
        let mut buffer = Vec::new();
        loop {
            if !self.take(&mut buffer)? {
                self.filled.notified().await;
                continue;
            }
            let mut left = &buffer[..];
            while !left.is_empty() {
                let stalled = |_| io::Error::new(io::ErrorKind::TimedOut, "the other end accepts no more data");
                timeout(stall_timeout, self.writer.half.writable()).await.map_err(stalled)??;
                match self.writer.half.try_write(left) {
                    Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                    Ok(written) => left = &left[written..],
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            }
        }
    }

    /// Takes all waiting data. Returns whether there is any.
    fn take(&self, buffer: &mut Vec<u8>) -> io::Result<bool> {
        buffer.clear();
        buffer.shrink_to(KEPT_BUFFER_BYTES_MAX);
        let mut waiting = self.lock_buffer();
        if waiting.closed {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the other end reads too slowly"));
        }
        self.write_gathered(&mut waiting);
        std::mem::swap(&mut waiting.bytes, buffer);
        waiting.writing = buffer.len();
        drop(waiting);
        self.drained.notify_one();
        Ok(!buffer.is_empty())
    }

    /// Waits until at most half of the capacity is used.
    pub(crate) async fn wait_for_capacity(&self) {
        while self.bytes() > self.bytes_max / 2 {
            self.drained.notified().await;
        }
    }

    /// Returns the number of bytes that wait or are being written.
    fn bytes(&self) -> usize {
        let waiting = self.lock_buffer();
        waiting.bytes.len() + waiting.writing
    }

    /// Closes the pipe: drops the data that the kernel does not accept at once, and accepts no more messages.
    pub(crate) fn close(&self) {
        let mut waiting = self.lock_buffer();
        self.write_gathered(&mut waiting);
        *waiting = WriteBuffer { closed: true, ..WriteBuffer::default() };
    }

    fn lock_buffer(&self) -> MutexGuard<'_, WriteBuffer> {
        // If a thread has panicked while it held this lock, the state is still consistent, because no code of the user
        // runs under the lock.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Closes the pipe, because a host that stops may cancel [`run`](SharedWriter::run) before the last answers are written.
impl Drop for SharedWriter {
    fn drop(&mut self) {
        self.close();
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use raft_actor::envelope::{Body, ForwardReply};
    use tokio::io::AsyncReadExt;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::stream::Stream;

    const FRAME_BYTES_MAX: u32 = 32 << 20;

    async fn connected_writer(bytes_max: usize) -> (SharedWriter, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let here = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (_, writer) = Stream::Plain(here).into_split().unwrap();
        (SharedWriter::new(writer, bytes_max, FRAME_BYTES_MAX), listener.accept().await.unwrap().0)
    }

    /// Returns an answer of this size, and appends its frame to `sent`.
    fn reply_of_size(bytes: usize, sent: &mut Vec<u8>) -> Envelope {
        let reply = ForwardReply { id: sent.len() as u64, first: 0, outcomes: vec![Ok(Bytes::from(vec![7; bytes]))] };
        let envelope = Envelope { from: 1.into(), to: 0.into(), group: 1.into(), body: Body::ForwardReply(reply) };
        codec::encode(&envelope, FRAME_BYTES_MAX, sent).unwrap();
        envelope
    }

    #[tokio::test]
    async fn deferred_messages_are_flushed_on_close() {
        let ((pipe, mut there), mut sent, mut received) = (connected_writer(500).await, Vec::new(), Vec::new());
        while sent.len() < 2_000 || pipe.bytes() == 0 {
            pipe.push_deferred(&reply_of_size(10, &mut sent)).unwrap();
        }
        drop(pipe);
        there.read_to_end(&mut received).await.unwrap();
        assert_eq!(received, sent);
    }

    #[tokio::test]
    async fn partial_writes_keep_message_order() {
        let ((pipe, mut there), mut sent) = (connected_writer(usize::MAX).await, Vec::new());
        for bytes in [10, 16 << 20, 10] {
            pipe.push_deferred(&reply_of_size(bytes, &mut sent)).unwrap();
            pipe.push(&reply_of_size(10, &mut sent)).unwrap();
        }
        let mut received = vec![0; sent.len()];
        tokio::select! {
            read = there.read_exact(&mut received) => assert_eq!(read.unwrap(), sent.len()),
            Err(error) = pipe.run(Duration::from_secs(60)) => panic!("{error}"),
        }
        assert!(received == sent);
    }
}
