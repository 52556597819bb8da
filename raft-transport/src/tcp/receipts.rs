//! The only data that travels backwards on a connection between hosts: one byte for each block that the receiver has read.
//!
//! The sender needs these receipts for its [`LinkWindow`]. The acknowledgements of TCP would not do, because they end at a proxy.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::transport::LinkMonitor;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf, ReadHalf};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::handshake::{ConnectionKind, Welcome};
use super::link_window::{BLOCK_BYTES, LinkWindow, OwnQueueSeenAt};
use crate::stream::Stream;

const RECEIPT: u8 = 0x06;
const RECEIPTS_AT_ONCE: usize = 256;

/// How long entries and snapshots may wait in the network. Snapshots accept less, so they give way to entries.
const ENTRIES_DELAY_MAX: Duration = Duration::from_millis(200);
const SNAPSHOTS_DELAY_MAX: Duration = Duration::from_millis(100);

/// The receipts that the sender on one connection waits for.
pub(super) struct Receipts {
    /// `None` if the peer sends no receipts.
    window: Option<RefCell<LinkWindow>>,
    arrived: Notify,
    /// Where to report that data arrives, and at which peer.
    monitor: Option<(LinkMonitor, NodeId)>,
}

impl Receipts {
    pub(super) fn new(lane: ConnectionKind, welcome: &Welcome, monitor: Option<(LinkMonitor, NodeId)>) -> Self {
        let delay_max = if lane == ConnectionKind::Bulk { SNAPSHOTS_DELAY_MAX } else { ENTRIES_DELAY_MAX };
        let window = welcome.receipts.then(|| RefCell::new(LinkWindow::new(delay_max, Instant::now())));
        Self { window, arrived: Notify::new(), monitor }
    }

    fn report_arrival(&self) {
        if let Some((monitor, peer)) = &self.monitor {
            monitor.record_arrival(*peer);
        }
    }

    /// Waits until the window has space, and returns the number of bytes that may be written.
    pub(super) async fn wait_for_space(&self) -> usize {
        let Some(window) = &self.window else { return usize::MAX };
        loop {
            let free_bytes = window.borrow_mut().free_bytes(Instant::now());
            if free_bytes > 0 {
                return free_bytes;
            }
            self.arrived.notified().await;
        }
    }

    pub(super) fn record_written(&self, bytes: usize) {
        match &self.window {
            Some(window) => window.borrow_mut().record_written(bytes, Instant::now()),
            // Nothing better is known about this peer.
            None => self.report_arrival(),
        }
    }

    /// Reads receipts until the connection ends, and returns why it has ended.
    pub(super) async fn read_until_closed(
        &self,
        mut reader: ReadHalf<Stream>,
        own_queue: &OwnQueueSeenAt,
    ) -> io::Error {
        let mut buffer = [0; RECEIPTS_AT_ONCE];
        loop {
            let bytes = match reader.read(&mut buffer).await {
                Ok(0) => return io::Error::other("closed by the peer"),
                Ok(count) => &buffer[..count],
                Err(error) => return error,
            };
            let now = Instant::now();
            let record =
                || self.window.as_ref().is_some_and(|window| window.borrow_mut().record_receipt(own_queue, now));
            if !bytes.iter().all(|byte| *byte == RECEIPT && record()) {
                return io::Error::other("the peer has sent unexpected data");
            }
            self.report_arrival();
            self.arrived.notify_one();
        }
    }
}

/// Reads an accepted connection, and sends receipts if the peer has asked for them.
pub(super) struct ConfirmingReader<'a> {
    stream: &'a mut Stream,
    unconfirmed_bytes: Option<usize>,
}

impl<'a> ConfirmingReader<'a> {
    pub(super) fn new(stream: &'a mut Stream, sends_receipts: bool) -> Self {
        Self { stream, unconfirmed_bytes: sends_receipts.then_some(0) }
    }
}

impl AsyncRead for ConfirmingReader<'_> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { stream, unconfirmed_bytes } = self.get_mut();
        let mut stream = Pin::new(&mut **stream);
        let before = buffer.filled().len();
        let read = stream.as_mut().poll_read(cx, buffer);
        let Some(unconfirmed) = unconfirmed_bytes else { return read };
        *unconfirmed = unconfirmed.saturating_add(buffer.filled().len() - before);
        // Errors of writing are ignored, so that the last messages of a peer that has gone are still read.
        while let due @ 1.. = (*unconfirmed / BLOCK_BYTES).min(RECEIPTS_AT_ONCE)
            && let Poll::Ready(Ok(sent @ 1..)) = stream.as_mut().poll_write(cx, &[RECEIPT; RECEIPTS_AT_ONCE][..due])
        {
            *unconfirmed -= sent * BLOCK_BYTES;
        }
        let _ = stream.poll_flush(cx);
        read
    }
}
