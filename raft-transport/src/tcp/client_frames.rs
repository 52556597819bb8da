//! Limits the memory for large requests of clients while they arrive.
//!
//! Any number of clients may begin a large frame, and nothing forces them to complete it. So all large frames share one
//! budget. While it is used up, a frame is not read further until others are complete. The oldest frame may always
//! continue, so at least one can be completed. If it takes too long while others wait, its client is disconnected.
//! Frames that fit into a normal read buffer need no budget, and neither do those of other hosts.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use litemap::LiteMap;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::frames::{FrameDecoder, FrameSplitResult};
use super::receive::{CloseReason, READ_BUFFER_BYTES};

/// How long a large frame may take while others wait for memory.
pub(super) const FRAME_TIMEOUT: Duration = Duration::from_secs(2);

/// Size of a frame up to which a client needs no memory from the shared budget.
const SMALL_BYTES: usize = 2 * READ_BUFFER_BYTES;

/// The memory that all large frames of clients share.
#[derive(Debug)]
pub(super) struct ClientFrameBudget {
    bytes_max: usize,
    patience: Duration,
    state: RefCell<FrameBudgetState>,
    /// Notified when memory becomes free, when another frame becomes the oldest, or when one begins to wait.
    changed: Notify,
}

#[derive(Debug, Default)]
struct FrameBudgetState {
    /// The memory of each frame, oldest first.
    frames: LiteMap<u64, usize>,
    next: u64,
    /// Number of frames that wait for memory.
    waiting: usize,
}

impl ClientFrameBudget {
    /// Creates a budget. The oldest frame may exceed `bytes_max`.
    pub(super) fn new(bytes_max: usize, patience: Duration) -> Rc<Self> {
        Rc::new(Self { bytes_max, patience, state: RefCell::default(), changed: Notify::new() })
    }

    fn new_claim(self: &Rc<Self>) -> FrameMemoryClaim {
        let mut state = self.state.borrow_mut();
        let id = state.next;
        state.next += 1;
        state.frames.insert(id, 0);
        FrameMemoryClaim { budget: Rc::clone(self), id, late_at: Cell::new(Instant::now() + self.patience) }
    }

    /// Lets a frame use this many bytes of the shared memory budget in total, if possible. Returns whether it may.
    fn grant(&self, id: u64, bytes: usize) -> bool {
        let mut state = self.state.borrow_mut();
        let others: usize = state.frames.iter().filter(|(other, _)| **other != id).map(|(_, bytes)| bytes).sum();
        let is_oldest = state.frames.first().is_some_and(|(first, _)| *first == id);
        let may = is_oldest || others.saturating_add(bytes) <= self.bytes_max;
        if may {
            state.frames.insert(id, bytes);
        }
        may
    }
}

/// The memory of one frame. Dropping it returns the memory to the budget.
#[derive(Debug)]
pub(super) struct FrameMemoryClaim {
    budget: Rc<ClientFrameBudget>,
    id: u64,
    /// When the frame begins to count as slow.
    late_at: Cell<Instant>,
}

/// Counts a frame as waiting for memory while this value exists.
struct MemoryWaitGuard<'a>(&'a ClientFrameBudget);

impl<'a> MemoryWaitGuard<'a> {
    fn new(budget: &'a ClientFrameBudget) -> Self {
        budget.state.borrow_mut().waiting += 1;
        budget.changed.notify_waiters();
        Self(budget)
    }
}

impl Drop for MemoryWaitGuard<'_> {
    fn drop(&mut self) {
        self.0.state.borrow_mut().waiting -= 1;
    }
}

impl FrameMemoryClaim {
    /// Waits until the frame may use `bytes` in total.
    async fn grow(&self, bytes: usize) {
        if self.budget.grant(self.id, bytes) {
            return;
        }
        let _waiting = MemoryWaitGuard::new(&self.budget);
        loop {
            let changed = self.budget.changed.notified();
            if self.budget.grant(self.id, bytes) {
                // The client could not continue while its frame waited for memory, so the time limit of the frame
                // starts again.
                return self.late_at.set(Instant::now() + self.budget.patience);
            }
            changed.await;
        }
    }

    /// Waits until the frame has taken too long while others wait for memory.
    async fn wait_until_too_slow(&self) {
        sleep_until(self.late_at.get()).await;
        loop {
            let changed = self.budget.changed.notified();
            if self.budget.state.borrow().waiting > 0 {
                return;
            }
            changed.await;
        }
    }
}

impl Drop for FrameMemoryClaim {
    fn drop(&mut self) {
        self.budget.state.borrow_mut().frames.remove(&self.id);
        self.budget.changed.notify_waiters();
    }
}

/// Reads the frames of one client.
pub(super) struct ClientFrameReader<R> {
    reader: R,
    frames: FrameDecoder,
    buffer: BytesMut,
    budget: Rc<ClientFrameBudget>,
    /// The part of the shared memory that the current frame uses, if the frame is large.
    claim: Option<FrameMemoryClaim>,
}

impl<R: AsyncRead + Unpin> ClientFrameReader<R> {
    pub(super) fn new(reader: R, frames: FrameDecoder, budget: Rc<ClientFrameBudget>) -> Self {
        Self { reader, frames, buffer: BytesMut::new(), budget, claim: None }
    }

    /// Returns the next frame and its memory. The caller keeps the memory until the host has accepted the frame.
    pub(super) async fn next(&mut self) -> Result<(BytesMut, Option<FrameMemoryClaim>), CloseReason> {
        loop {
            let room = match self.frames.split_frame(&mut self.buffer).map_err(|_| CloseReason::FrameTooLarge)? {
                FrameSplitResult::Whole(frame) => {
                    let claim = self.claim.take();
                    if claim.is_some() {
                        // Copy the data that follows the frame. Otherwise it would keep the frame's whole memory in
                        // use.
                        self.buffer = BytesMut::from(&self.buffer[..]);
                    }
                    return Ok((frame, claim));
                }
                FrameSplitResult::Part(room) => room,
            };
            let bytes = self.buffer.len() + room;
            if bytes > SMALL_BYTES {
                self.claim.get_or_insert_with(|| self.budget.new_claim()).grow(bytes).await;
            }
            self.buffer.reserve(room);
            let read = match &self.claim {
                Some(claim) => tokio::select! {
                    biased;
                    read = self.reader.read_buf(&mut self.buffer) => read,
                    () = claim.wait_until_too_slow() => {
                        // Release the memory, because other frames are waiting for it.
                        self.claim = None;
                        self.buffer = BytesMut::new();
                        return Err(CloseReason::SlowFrame);
                    }
                },
                None => self.reader.read_buf(&mut self.buffer).await,
            };
            match read {
                Ok(0) if self.buffer.is_empty() => return Err(CloseReason::ByPeer),
                Ok(0) => return Err(CloseReason::Broken(io::ErrorKind::UnexpectedEof.into())),
                Ok(_) => {}
                Err(error) => return Err(CloseReason::Broken(error)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::io::AsyncWriteExt;

    use super::*;

    const FRAME: usize = 1 << 20;

    fn connected_reader(
        budget: &Rc<ClientFrameBudget>,
    ) -> (tokio::io::DuplexStream, ClientFrameReader<tokio::io::DuplexStream>) {
        let (client, host) = tokio::io::duplex(2 * FRAME);
        let limit = u32::try_from(FRAME).unwrap();
        (client, ClientFrameReader::new(host, FrameDecoder::new(limit), Rc::clone(budget)))
    }

    async fn send(client: &mut tokio::io::DuplexStream, bytes: usize) {
        client.write_all(&u32::try_from(FRAME).unwrap().to_be_bytes()).await.unwrap();
        client.write_all(&vec![7; bytes]).await.unwrap();
    }

    /// Every client that keeps sending gets its frame through.
    #[tokio::test]
    async fn partial_client_frames_share_one_budget() {
        let budget = ClientFrameBudget::new(FRAME, Duration::from_secs(600));
        let mut clients: Vec<_> = (0..50).map(|_| connected_reader(&budget)).collect();
        for (client, frames) in &mut clients {
            send(client, FRAME / 2).await;
            assert!(frames.next().now_or_never().is_none(), "half of it is missing");
        }
        let held: usize = clients.iter().map(|(_, frames)| frames.buffer.capacity()).sum();
        assert!(held <= 3 * FRAME + 50 * 2 * SMALL_BYTES, "{held}");
        let reading = clients.iter_mut().map(|(client, frames)| async move {
            client.write_all(&vec![7; FRAME / 2]).await.unwrap();
            frames.next().await.expect("a frame").0.len()
        });
        assert_eq!(futures_util::future::join_all(reading).await, vec![FRAME; 50]);
        assert!(budget.state.borrow().frames.is_empty());
    }

    #[tokio::test]
    async fn slow_client_is_disconnected_when_others_wait() {
        let budget = ClientFrameBudget::new(FRAME, Duration::ZERO);
        let (mut slow, mut from_slow) = connected_reader(&budget);
        let (mut quick, mut from_quick) = connected_reader(&budget);
        send(&mut slow, FRAME - 1).await;
        send(&mut quick, FRAME).await;
        let slow_one = async { from_slow.next().await.map(|_| ()) };
        let quick_one = async { from_quick.next().await.map(|(frame, _)| frame.len()) };
        let (slow_one, quick_one) = tokio::join!(slow_one, quick_one);
        assert!(matches!(slow_one, Err(CloseReason::SlowFrame)), "{slow_one:?}");
        assert_eq!(quick_one.expect("there is memory now"), FRAME);
    }
}
