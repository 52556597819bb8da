//! The writing half of a connection, which any thread can use.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor::envelope::Envelope;
use raft_actor::envelope::codec::{self, EncodeError};
use socket2::SockRef;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::stream::WriteHalf;

/// A buffer that has grown beyond this size is released when it is empty.
const KEPT_BUFFER_BYTES_MAX: usize = 1 << 20;
/// Size at which gathered messages are written at once. A system call costs little compared with so many bytes.
const GATHERED_BYTES_MAX: usize = 8 << 10;
/// Maximum time between two attempts to write to a full socket. The kernel reports a socket as writable only when a third
/// of its buffer is free, which takes a slow reader many seconds.
const RETRY_INTERVAL_MAX: Duration = Duration::from_millis(250);

/// The writing half of a connection. If no earlier data waits, the caller writes to the socket itself, which avoids a
/// switch to another thread. [`run`](SharedWriter::run) writes the data that the kernel did not accept at once.
pub(crate) struct SharedWriter {
    waiting: Mutex<WriteBuffer>,
    /// Notified when there is data for [`run`](SharedWriter::run).
    filled: Notify,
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
    /// `None` once the pipe is closed, so that those who still hold the pipe do not keep the socket open.
    socket: Option<Arc<WriteHalf>>,
}

/// Why a message was not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PushError {
    /// The connection is closed.
    Closed,
    /// The message cannot be encoded, or is too large.
    Unsendable(EncodeError),
}

impl SharedWriter {
    /// Creates a pipe. Its users have to limit the [`bytes`](Self::bytes) that wait in it.
    pub(crate) fn new(writer: WriteHalf, frame_bytes_max: u32) -> Self {
        let waiting = Mutex::new(WriteBuffer { socket: Some(Arc::new(writer)), ..WriteBuffer::default() });
        Self { waiting, filled: Notify::new(), frame_bytes_max }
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
        let idle = waiting.writing == 0 && (waiting.bytes.is_empty() || waiting.is_gathered);
        self.encode(envelope, &mut waiting)?;
        if idle {
            waiting.is_gathered = true;
            if is_urgent || waiting.bytes.len() >= GATHERED_BYTES_MAX {
                waiting.write_gathered();
            }
            if !waiting.bytes.is_empty() {
                self.filled.notify_one();
            }
        }
        Ok(())
    }

    /// Appends a message to the waiting data.
    fn encode(&self, envelope: &Envelope, waiting: &mut WriteBuffer) -> Result<(), PushError> {
        let WriteBuffer { bytes, plain, socket, .. } = waiting;
        let Some(session) = &socket.as_ref().ok_or(PushError::Closed)?.session else {
            return codec::encode(envelope, self.frame_bytes_max, bytes).map_err(PushError::Unsendable);
        };
        let encoded = codec::encode(envelope, self.frame_bytes_max, plain).map_err(PushError::Unsendable);
        // Encryption fails if the TLS session is broken. The task that reads from the session then ends the connection.
        let sealed = encoded.and_then(|()| session.encrypt(plain, bytes).map_err(|_| PushError::Closed));
        plain.clear();
        plain.shrink_to(KEPT_BUFFER_BYTES_MAX);
        sealed
    }

    /// Writes the data that could not be written at once. Reports each part to `on_written`, with its size and the time
    /// that it had to wait. Ends when the connection breaks, or when the other end reads nothing for `stall_timeout`.
    pub(crate) async fn run(
        &self,
        stall_timeout: Duration,
        on_written: impl Fn(usize, Duration),
    ) -> io::Result<Infallible> {
        let mut buffer = Vec::new();
        loop {
            let socket = self.take(&mut buffer)?;
            if buffer.is_empty() {
                self.filled.notified().await;
            }
            let mut left = &buffer[..];
            while !left.is_empty() {
                let began = Instant::now();
                let written = write_some(&socket, left, stall_timeout).await?;
                left = &left[written..];
                if left.is_empty() {
                    self.lock_buffer().writing = 0;
                }
                on_written(written, began.elapsed());
            }
        }
    }

    /// Takes all waiting data, and returns the socket for it.
    fn take(&self, buffer: &mut Vec<u8>) -> io::Result<Arc<WriteHalf>> {
        buffer.clear();
        buffer.shrink_to(KEPT_BUFFER_BYTES_MAX);
        let mut waiting = self.lock_buffer();
        waiting.write_gathered();
        std::mem::swap(&mut waiting.bytes, buffer);
        waiting.writing = buffer.len();
        waiting.socket.clone().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// Returns the number of bytes that wait or are being written.
    pub(crate) fn bytes(&self) -> usize {
        let waiting = self.lock_buffer();
        waiting.bytes.len() + waiting.writing
    }

    /// Closes the pipe: drops the data that the kernel does not accept at once, and accepts no more messages. The socket
    /// closes as soon as [`run`](Self::run) and the reading half are dropped.
    pub(crate) fn close(&self) {
        let mut waiting = self.lock_buffer();
        waiting.write_gathered();
        *waiting = WriteBuffer::default();
    }

    /// Closes the pipe, and lets the kernel drop its data, too. Otherwise the end of the connection would wait behind data
    /// that the other end never reads.
    pub(crate) fn reset(&self) {
        if let Some(socket) = &self.lock_buffer().socket {
            // This fails only if the connection has ended already.
            let _ = SockRef::from(socket.half.as_ref()).set_linger(Some(Duration::ZERO));
        }
        self.close();
    }

    fn lock_buffer(&self) -> MutexGuard<'_, WriteBuffer> {
        // If a thread has panicked while it held this lock, the state is still consistent, because no code of the user
        // runs under the lock.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WriteBuffer {
    /// Writes as much of the gathered data as the kernel accepts at once.
    fn write_gathered(&mut self) {
        let was_gathered = std::mem::take(&mut self.is_gathered);
        if was_gathered && let Some(socket) = &self.socket {
            // This fails if the connection is broken. Ignore that, because `run` will report it.
            let written = socket.half.try_write(&self.bytes).unwrap_or(0);
            self.bytes.drain(..written);
        }
    }
}

/// Waits until the kernel accepts some of these bytes, and returns their number.
async fn write_some(socket: &WriteHalf, bytes: &[u8], stall_timeout: Duration) -> io::Result<usize> {
    let began = Instant::now();
    loop {
        let written = match timeout(RETRY_INTERVAL_MAX.min(stall_timeout / 4), socket.half.writable()).await {
            Ok(ready) => ready.and_then(|()| socket.half.try_write(bytes)),
            Err(_) => SockRef::from(socket.half.as_ref()).send(bytes),
        };
        match written {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            written => return written,
        }
        if began.elapsed() >= stall_timeout {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the other end accepts no more data"));
        }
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

    async fn connected_writer() -> (SharedWriter, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let here = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (_, writer) = Stream::Plain(here).into_split().unwrap();
        (SharedWriter::new(writer, FRAME_BYTES_MAX), listener.accept().await.unwrap().0)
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
        let (pipe, mut there) = connected_writer().await;
        let mut sent = Vec::new();
        let mut received = Vec::new();
        while sent.len() < 2_000 || pipe.bytes() == 0 {
            pipe.push_deferred(&reply_of_size(10, &mut sent)).unwrap();
        }
        drop(pipe);
        there.read_to_end(&mut received).await.unwrap();
        assert_eq!(received, sent);
    }

    #[tokio::test]
    async fn socket_closes_while_the_pipe_is_still_held() {
        let (pipe, mut there) = connected_writer().await;
        pipe.close();
        assert_eq!(there.read(&mut [0]).await.unwrap(), 0);
        assert_eq!(pipe.push(&reply_of_size(10, &mut Vec::new())), Err(PushError::Closed));
    }

    #[tokio::test]
    async fn partial_writes_keep_message_order() {
        let (pipe, mut there) = connected_writer().await;
        let mut sent = Vec::new();
        for bytes in [10, 16 << 20, 10] {
            pipe.push_deferred(&reply_of_size(bytes, &mut sent)).unwrap();
            pipe.push(&reply_of_size(10, &mut sent)).unwrap();
        }
        let mut received = vec![0; sent.len()];
        tokio::select! {
            read = there.read_exact(&mut received) => assert_eq!(read.unwrap(), sent.len()),
            Err(error) = pipe.run(Duration::from_secs(60), |_, _| {}) => panic!("{error}"),
        }
        assert!(received == sent);
    }
}
