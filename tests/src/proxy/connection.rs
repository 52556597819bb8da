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

use super::counts::{Recorded, add, one};
use super::frames::Frames;
use super::link::{Orders, Shared};
use super::{Cut, Flow, Weather};

/// Maximum number of bytes to read at a time.
const PIECE_BYTES: usize = 16 << 10;
/// Maximum number of pieces that were read and wait to be written. They accumulate only if the test delays the data.
const PIECES_MAX: usize = 64;

/// Why a connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    /// The test has requested a reset.
    Requested,
    /// The test has requested a reset at one end only.
    Abandoned,
    /// The test has requested a reset in the middle of a frame.
    Cut,
    /// Bytes were dropped while the test wanted that. Now data can pass again, but TCP never delivers data after a gap.
    Gap,
    /// One of the nodes has reset the connection.
    Broken,
}

/// The direction of data on a connection: from the node that opened it, or back to that node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    There,
    Back,
}

impl Way {
    fn other(self) -> Self {
        match self {
            Self::There => Self::Back,
            Self::Back => Self::There,
        }
    }

    /// Returns the counter for the bytes that got through.
    fn through(self, counts: &Recorded) -> &AtomicU64 {
        match self {
            Self::There => &counts.there_bytes,
            Self::Back => &counts.back_bytes,
        }
    }

    /// Returns the counter for the bytes that were dropped.
    fn swallowed(self, counts: &Recorded) -> &AtomicU64 {
        match self {
            Self::There => &counts.swallowed_there_bytes,
            Self::Back => &counts.swallowed_back_bytes,
        }
    }
}

impl Weather {
    fn flow(&self, way: Way) -> Flow {
        match way {
            Way::There => self.there,
            Way::Back => self.back,
        }
    }
}

impl Orders {
    fn flow(&self, way: Way) -> Flow {
        self.weather.flow(way)
    }
}

/// Data on its way from the reader of one direction to the writer.
enum Piece {
    Bytes(Vec<u8>),
    /// The sender has closed its direction of the connection.
    Close,
    /// The position at which the test wants the connection to be reset.
    Cut,
}

pub(super) struct Connection {
    shared: Arc<Shared>,
    orders: watch::Receiver<Orders>,
    /// The faults that the test had requested before this connection was opened. Those earlier resets do not affect it.
    opened_at: Orders,
}

impl Connection {
    pub(super) fn new(shared: Arc<Shared>, orders: watch::Receiver<Orders>) -> Self {
        let opened_at = *orders.borrow();
        Self { shared, orders, opened_at }
    }

    /// Forwards data between the two ends, until one of them or the test ends the connection.
    pub(super) async fn carry(self, mut client: TcpStream) {
        let opened = tokio::select! {
            biased;
            end = self.ended_by_test() => Err(end),
            opened = self.open(&mut client) => opened,
        };
        let mut server = match opened {
            Ok(server) => server,
            Err(end) => {
                end.count(&self.shared);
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
                    self.pump(Way::There, client_in, server_out),
                    self.pump(Way::Back, server_in, client_out),
                )
            };
            tokio::select! {
                biased;
                end = self.ended_by_test() => Err(end),
                result = both => result.map(drop),
            }
        };
        let Err(end) = ended else { return };
        end.count(&self.shared);
        reset_on_close(&client);
        reset_on_close(&server);
        drop(client);
        if end == End::Abandoned {
            self.until(|orders| orders.resets != self.opened_at.resets).await;
        }
    }

    async fn ended_by_test(&self) -> End {
        let Orders { resets, abandons, .. } = self.opened_at;
        self.until(|orders| orders.resets != resets || orders.abandons != abandons).await;
        if self.orders.borrow().resets != resets { End::Requested } else { End::Abandoned }
    }

    async fn until(&self, wanted: impl Fn(&Orders) -> bool) {
        let mut orders = self.orders.clone();
        let _orders = orders.wait_for(|orders| wanted(orders)).await.expect("the link owns the sender");
    }

    /// Connects to the target as soon as data can get there.
    async fn open(&self, client: &mut TcpStream) -> Result<TcpStream, End> {
        let (mut reader, _) = client.split();
        self.first_passes(&mut reader).await?;
        match TcpStream::connect(self.shared.target).await {
            Ok(server) => Ok(server),
            Err(_) => {
                one(&self.shared.counts.unreachable);
                self.passes(Way::Back).await;
                Err(End::Broken)
            }
        }
    }

    /// Waits until data can get to the target. Returns an error if bytes were lost meanwhile.
    async fn first_passes(&self, reader: &mut ReadHalf<'_>) -> Result<(), End> {
        let mut lost = false;
        let mut orders = self.orders.clone();
        loop {
            let flow = orders.borrow_and_update().flow(Way::There);
            match flow {
                Flow::Pass | Flow::Trickle { .. } | Flow::Delay(_) if lost => return Err(End::Gap),
                Flow::Pass | Flow::Trickle { .. } | Flow::Delay(_) => return Ok(()),
                Flow::Hold => orders.changed().await.expect("the link owns the sender"),
                Flow::Swallow => lost |= self.swallow(Way::There, reader).await,
            }
        }
    }

    /// Drops all data as long as the test wants that. Returns whether there was any.
    async fn swallow(&self, way: Way, reader: &mut ReadHalf<'_>) -> bool {
        let over = self.until(|orders| orders.flow(way) != Flow::Swallow);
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
                Ok(bytes) if bytes > 0 => add(way.swallowed(&self.shared.counts), bytes),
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
    async fn passes(&self, way: Way) {
        self.until(|orders| orders.flow(way).passes()).await;
    }

    /// Forwards the bytes of one direction. Returns when that direction was closed in order.
    async fn pump(&self, way: Way, reader: ReadHalf<'_>, writer: WriteHalf<'_>) -> Result<(), End> {
        let (pieces, to_write) = mpsc::channel(PIECES_MAX);
        tokio::try_join!(self.read(way, reader, pieces), self.write(way, writer, to_write)).map(drop)
    }

    async fn read(
        &self,
        way: Way,
        mut reader: ReadHalf<'_>,
        pieces: mpsc::Sender<(Instant, Piece)>,
    ) -> Result<(), End> {
        let mut orders = self.orders.clone();
        let mut cutter = Cutter::new(way);
        let mut buffer = vec![0; PIECE_BYTES];
        loop {
            let Orders { weather, .. } = *orders.borrow_and_update();
            let flow = weather.flow(way);
            let (room, delay, pause) = match flow {
                Flow::Pass => (PIECE_BYTES, Duration::ZERO, Duration::ZERO),
                Flow::Delay(delay) => (PIECE_BYTES, delay, Duration::ZERO),
                Flow::Trickle { bytes, pause } => (bytes.clamp(1, PIECE_BYTES), Duration::ZERO, pause),
                Flow::Hold => {
                    self.hold(&reader, &mut orders).await;
                    continue;
                }
                Flow::Swallow if self.swallow(way, &mut reader).await => {
                    self.passes(way).await;
                    return Err(End::Gap);
                }
                Flow::Swallow => continue,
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
                self.passes(way).await;
                return Err(End::Broken);
            };
            let (bytes, last) = match (bytes, cutter.find(&buffer[..bytes], weather.cut)) {
                (0, _) => (0, Some(Piece::Close)),
                (_, Some(bytes)) => (bytes, Some(Piece::Cut)),
                (bytes, None) => (bytes, None),
            };
            let due = Instant::now() + delay;
            let is_last = last.is_some();
            for piece in (bytes > 0).then(|| Piece::Bytes(buffer[..bytes].to_vec())).into_iter().chain(last) {
                // Sending fails only if the writing task has failed, and that ends the connection anyway.
                let _ = pieces.send((due, piece)).await;
            }
            if is_last {
                return Ok(());
            }
            self.count_piece(flow);
            tokio::time::sleep(pause).await;
        }
    }

    fn count_piece(&self, flow: Flow) {
        match flow {
            Flow::Trickle { .. } => one(&self.shared.counts.trickles),
            Flow::Delay(_) => one(&self.shared.counts.delays),
            Flow::Pass | Flow::Swallow | Flow::Hold => {}
        }
    }

    async fn hold(&self, reader: &ReadHalf<'_>, orders: &mut watch::Receiver<Orders>) {
        tokio::select! {
            biased;
            changed = orders.changed() => return changed.expect("the link owns the sender"),
            _ = reader.readable() => one(&self.shared.counts.held),
        }
        orders.changed().await.expect("the link owns the sender");
    }

    async fn write(
        &self,
        way: Way,
        mut writer: WriteHalf<'_>,
        mut pieces: mpsc::Receiver<(Instant, Piece)>,
    ) -> Result<(), End> {
        while let Some((due, piece)) = pieces.recv().await {
            tokio::time::sleep_until(due).await;
            let (written, bytes) = match piece {
                Piece::Bytes(bytes) => (writer.write_all(&bytes).await, bytes.len()),
                Piece::Close => (writer.shutdown().await, 0),
                Piece::Cut => return Err(End::Cut),
            };
            if written.is_err() {
                // The receiver is gone. The sender learns that from a notice in the opposite direction, so wait until
                // data can pass in that direction.
                self.passes(way.other()).await;
                return Err(End::Broken);
            }
            add(way.through(&self.shared.counts), bytes);
        }
        Ok(())
    }
}

impl End {
    fn count(self, shared: &Shared) {
        match self {
            Self::Requested => one(&shared.counts.resets),
            Self::Abandoned => one(&shared.counts.abandoned),
            Self::Cut => one(&shared.counts.cuts),
            Self::Gap => one(&shared.counts.broken),
            Self::Broken => {}
        }
    }
}

/// Finds the position in a stream at which the test wants the connection to be reset.
struct Cutter {
    frames: Option<Frames>,
    /// The position at which the test wants the connection reset, and how many frames were complete when it asked.
    asked: Option<(Cut, u64)>,
}

impl Cutter {
    fn new(way: Way) -> Self {
        Self { frames: (way == Way::There).then(Frames::default), asked: None }
    }

    fn find(&mut self, piece: &[u8], cut: Option<Cut>) -> Option<usize> {
        let frames = self.frames.as_mut()?;
        if self.asked.map(|(cut, _)| cut) != cut {
            self.asked = cut.map(|cut| (cut, frames.complete));
        }
        let since = self.asked.map_or(0, |(_, since)| since);
        frames.follow(piece, cut, since)
    }
}

/// Makes closing the stream send an RST.
fn reset_on_close(stream: &TcpStream) {
    // If setting the option fails, the connection is closed normally, but still counts as reset.
    let _ = SockRef::from(stream).set_linger(Some(Duration::ZERO));
}
