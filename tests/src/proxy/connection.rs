//! One connection through the proxy: two sockets, and a task for each direction.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::frame_boundaries::FrameTracker;
use super::link::{LinkState, RequestedFaults};
use super::link_counters::{AtomicCounts, add, increment};
use super::{CutPoint, FlowMode, LinkFaults};

/// Maximum number of bytes to read at a time.
const PIECE_BYTES: usize = 16 << 10;
/// Maximum number of pieces that were read and wait to be written. They accumulate only if the test delays the data.
const PIECES_MAX: usize = 64;

/// Why a connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CloseReason {
    /// The test has requested a reset.
    Requested,
    /// The test has requested a reset at one end only.
    Abandoned,
    /// The test has requested that all packets are dropped.
    Forgotten,
    /// The test has requested a reset in the middle of a frame.
    Cut,
    /// Bytes were dropped while the test wanted that. Now data can pass again, but TCP never delivers data after a gap.
    Gap,
    /// One of the nodes has reset the connection.
    Broken,
}

/// The direction of data on a connection: from the node that opened it, or back to that node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    There,
    Back,
}

impl Direction {
    fn opposite(self) -> Self {
        match self {
            Self::There => Self::Back,
            Self::Back => Self::There,
        }
    }

    /// Returns the counter for the bytes that got through.
    fn forwarded_bytes(self, counts: &AtomicCounts) -> &AtomicU64 {
        match self {
            Self::There => &counts.there_bytes,
            Self::Back => &counts.back_bytes,
        }
    }

    /// Returns the counter for the bytes that were dropped.
    fn dropped_bytes(self, counts: &AtomicCounts) -> &AtomicU64 {
        match self {
            Self::There => &counts.swallowed_there_bytes,
            Self::Back => &counts.swallowed_back_bytes,
        }
    }
}

impl LinkFaults {
    fn flow(&self, way: Direction) -> FlowMode {
        match way {
            Direction::There => self.there,
            Direction::Back => self.back,
        }
    }
}

/// Data on its way from the reader of one direction to the writer.
enum Chunk {
    Bytes(Vec<u8>),
    /// The sender has closed its direction of the connection.
    Close,
    /// The position at which the test wants the connection to be reset.
    Cut,
}

pub(super) struct Connection {
    shared: Arc<LinkState>,
    orders: watch::Receiver<RequestedFaults>,
    /// The faults that the test had requested before this connection was opened. Those earlier resets do not affect it.
    opened_at: RequestedFaults,
}

impl Connection {
    pub(super) fn new(shared: Arc<LinkState>, orders: watch::Receiver<RequestedFaults>) -> Self {
        let opened_at = *orders.borrow();
        Self { shared, orders, opened_at }
    }

    /// Forwards data between the two ends, until one of them or the test ends the connection.
    pub(super) async fn forward(self, mut client: TcpStream) {
        let opened = tokio::select! {
            biased;
            end = self.wait_until_ended_by_test() => Err(end),
            opened = self.open(&mut client) => opened,
        };
        let mut server = match opened {
            Ok(server) => server,
            Err(end) => {
                end.record_in_counters(&self.shared);
                return reset_on_close(&client);
            }
        };
        // Send small pieces at once, so that each fault happens without delay.
        let _ = (client.set_nodelay(true), server.set_nodelay(true));
        let ended = {
            let (client_in, client_out) = client.split();
            let (server_in, server_out) = server.split();
            let both = async {
                tokio::try_join!(
                    self.forward_direction(Direction::There, client_in, server_out),
                    self.forward_direction(Direction::Back, server_in, client_out),
                )
            };
            tokio::select! {
                biased;
                end = self.wait_until_ended_by_test() => Err(end),
                result = both => result.map(drop),
            }
        };
        let Err(end) = ended else { return };
        end.record_in_counters(&self.shared);
        reset_on_close(&client);
        reset_on_close(&server);
        if end == CloseReason::Forgotten {
            [&client, &server].into_iter().for_each(drop_arriving_packets);
        } else {
            drop(client);
        }
        if matches!(end, CloseReason::Abandoned | CloseReason::Forgotten) {
            self.await_faults(|orders| orders.resets != self.opened_at.resets).await;
        }
    }

    async fn wait_until_ended_by_test(&self) -> CloseReason {
        let RequestedFaults { resets, abandons, forgets, .. } = self.opened_at;
        self.await_faults(|now| (now.resets, now.abandons, now.forgets) != (resets, abandons, forgets)).await;
        let now = *self.orders.borrow();
        if now.resets != resets {
            CloseReason::Requested
        } else if now.abandons != abandons {
            CloseReason::Abandoned
        } else {
            CloseReason::Forgotten
        }
    }

    async fn await_faults(&self, wanted: impl Fn(&RequestedFaults) -> bool) {
        let mut orders = self.orders.clone();
        let _orders = orders.wait_for(|orders| wanted(orders)).await.expect("the link owns the sender");
    }

    /// Connects to the target as soon as data can get there.
    async fn open(&self, client: &mut TcpStream) -> Result<TcpStream, CloseReason> {
        let (mut reader, _) = client.split();
        self.await_first_flow(&mut reader).await?;
        match TcpStream::connect(self.shared.target).await {
            Ok(server) => Ok(server),
            Err(_) => {
                increment(&self.shared.counts.unreachable);
                self.await_flow(Direction::Back).await;
                Err(CloseReason::Broken)
            }
        }
    }

    /// Waits until data can get to the target. Returns an error if bytes were lost meanwhile.
    async fn await_first_flow(&self, reader: &mut ReadHalf<'_>) -> Result<(), CloseReason> {
        let mut lost = false;
        let mut orders = self.orders.clone();
        loop {
            let flow = orders.borrow_and_update().faults.flow(Direction::There);
            match flow {
                FlowMode::Pass | FlowMode::Trickle { .. } | FlowMode::Delay(_) if lost => return Err(CloseReason::Gap),
                FlowMode::Pass | FlowMode::Trickle { .. } | FlowMode::Delay(_) => return Ok(()),
                FlowMode::Hold => orders.changed().await.expect("the link owns the sender"),
                FlowMode::Swallow => lost |= self.discard(Direction::There, reader).await,
            }
        }
    }

    /// Drops all data as long as the test wants that. Returns whether there was any.
    async fn discard(&self, way: Direction, reader: &mut ReadHalf<'_>) -> bool {
        let over = self.await_faults(|orders| orders.faults.flow(way) != FlowMode::Swallow);
        tokio::pin!(over);
        let mut buffer = vec![0; PIECE_BYTES];
        let mut lost = false;
        loop {
            let read = tokio::select! {
                biased;
                () = &mut over => return lost,
                read = reader.read(&mut buffer) => read,
            };
            lost = true;
            match read {
                Ok(bytes) if bytes > 0 => add(way.dropped_bytes(&self.shared.counts), bytes),
                Ok(_) | Err(_) => {
                    // The sender has closed the connection. The notice of that is dropped like the data, so wait until
                    // data may pass again.
                    over.await;
                    return lost;
                }
            }
        }
    }

    /// Waits until data can pass in this direction.
    async fn await_flow(&self, way: Direction) {
        self.await_faults(|orders| orders.faults.flow(way).passes()).await;
    }

    /// Forwards the bytes of one direction. Returns when that direction was closed in order.
    async fn forward_direction(
        &self,
        way: Direction,
        reader: ReadHalf<'_>,
        writer: WriteHalf<'_>,
    ) -> Result<(), CloseReason> {
        let (pieces, to_write) = mpsc::channel(PIECES_MAX);
        tokio::try_join!(self.read(way, reader, pieces), self.write(way, writer, to_write)).map(drop)
    }

    async fn read(
        &self,
        way: Direction,
        mut reader: ReadHalf<'_>,
        pieces: mpsc::Sender<(Instant, Chunk)>,
    ) -> Result<(), CloseReason> {
        let mut orders = self.orders.clone();
        let mut cutter = CutFinder::new(way);
        let mut buffer = vec![0; PIECE_BYTES];
        loop {
            let RequestedFaults { faults, .. } = *orders.borrow_and_update();
            let flow = faults.flow(way);
            let (room, delay, pause) = match flow {
                FlowMode::Pass => (PIECE_BYTES, Duration::ZERO, Duration::ZERO),
                FlowMode::Delay(delay) => (PIECE_BYTES, delay, Duration::ZERO),
                FlowMode::Trickle { bytes, pause } => (bytes.clamp(1, PIECE_BYTES), Duration::ZERO, pause),
                FlowMode::Hold => {
                    self.hold(&reader, &mut orders).await;
                    continue;
                }
                FlowMode::Swallow if self.discard(way, &mut reader).await => {
                    self.await_flow(way).await;
                    return Err(CloseReason::Gap);
                }
                FlowMode::Swallow => continue,
            };
            let read = tokio::select! {
                biased;
                changed = orders.changed() => {
                    changed.expect("the link owns the sender");
                    continue;
                }
                read = reader.read(&mut buffer[..room]) => read,
            };
            let Ok(bytes) = read else {
                self.await_flow(way).await;
                return Err(CloseReason::Broken);
            };
            let (bytes, last) = match (bytes, cutter.find(&buffer[..bytes], faults.cut)) {
                (0, _) => (0, Some(Chunk::Close)),
                (_, Some(bytes)) => (bytes, Some(Chunk::Cut)),
                (bytes, None) => (bytes, None),
            };
            let due = Instant::now() + delay;
            let is_last = last.is_some();
            for piece in (bytes > 0).then(|| Chunk::Bytes(buffer[..bytes].to_vec())).into_iter().chain(last) {
                // Sending fails only if the writing task has failed, and that ends the connection anyway.
                let _ = pieces.send((due, piece)).await;
            }
            if is_last {
                return Ok(());
            }
            self.count_chunk(flow);
            tokio::time::sleep(pause).await;
        }
    }

    fn count_chunk(&self, flow: FlowMode) {
        match flow {
            FlowMode::Trickle { .. } => increment(&self.shared.counts.trickles),
            FlowMode::Delay(_) => increment(&self.shared.counts.delays),
            FlowMode::Pass | FlowMode::Swallow | FlowMode::Hold => {}
        }
    }

    async fn hold(&self, reader: &ReadHalf<'_>, orders: &mut watch::Receiver<RequestedFaults>) {
        tokio::select! {
            biased;
            changed = orders.changed() => return changed.expect("the link owns the sender"),
            _ = reader.readable() => increment(&self.shared.counts.held),
        }
        orders.changed().await.expect("the link owns the sender");
    }

    async fn write(
        &self,
        way: Direction,
        mut writer: WriteHalf<'_>,
        mut pieces: mpsc::Receiver<(Instant, Chunk)>,
    ) -> Result<(), CloseReason> {
        while let Some((due, piece)) = pieces.recv().await {
            tokio::time::sleep_until(due).await;
            let (written, bytes) = match piece {
                Chunk::Bytes(bytes) => (writer.write_all(&bytes).await, bytes.len()),
                Chunk::Close => (writer.shutdown().await, 0),
                Chunk::Cut => return Err(CloseReason::Cut),
            };
            if written.is_err() {
                // The receiver is gone. The sender learns that from a notice in the opposite direction, so wait until
                // data can pass in that direction.
                self.await_flow(way.opposite()).await;
                return Err(CloseReason::Broken);
            }
            add(way.forwarded_bytes(&self.shared.counts), bytes);
        }
        Ok(())
    }
}

impl CloseReason {
    fn record_in_counters(self, shared: &LinkState) {
        match self {
            Self::Requested => increment(&shared.counts.resets),
            Self::Abandoned | Self::Forgotten => increment(&shared.counts.abandoned),
            Self::Cut => increment(&shared.counts.cuts),
            Self::Gap => increment(&shared.counts.broken),
            Self::Broken => {}
        }
    }
}

/// Finds the position in a stream at which the test wants the connection to be reset.
struct CutFinder {
    frames: Option<FrameTracker>,
    /// The position at which the test wants the connection reset, and how many frames were complete when it asked.
    asked: Option<(CutPoint, u64)>,
}

impl CutFinder {
    fn new(way: Direction) -> Self {
        Self { frames: (way == Direction::There).then(FrameTracker::default), asked: None }
    }

    fn find(&mut self, piece: &[u8], cut: Option<CutPoint>) -> Option<usize> {
        let frames = self.frames.as_mut()?;
        if self.asked.map(|(cut, _)| cut) != cut {
            self.asked = cut.map(|cut| (cut, frames.complete));
        }
        let since = self.asked.map_or(0, |(_, since)| since);
        frames.advance(piece, cut, since)
    }
}

/// Makes closing the stream send an RST.
fn reset_on_close(stream: &TcpStream) {
    // If setting the option fails, the connection is closed normally, but still counts as reset.
    let _ = SockRef::from(stream).set_linger(Some(Duration::ZERO));
}

/// Makes the kernel drop all packets for this stream, so that it acknowledges neither data nor keepalive probes.
#[cfg(target_os = "linux")]
fn drop_arriving_packets(stream: &TcpStream) {
    // This instruction of a Berkeley packet filter returns how many bytes of the packet to keep.
    const RETURN_CONSTANT: u16 = 0x06;
    let keep_nothing = socket2::SockFilter::new(RETURN_CONSTANT, 0, 0, 0);
    SockRef::from(stream).attach_filter(&[keep_nothing]).expect("the filter is valid");
}

#[cfg(not(target_os = "linux"))]
fn drop_arriving_packets(_: &TcpStream) {}
