//! Reads the messages of one accepted peer.

use std::io;
use std::sync::Arc;

use bytes::BytesMut;
use futures_util::StreamExt;
use raft_actor::NodeId;
use raft_actor::envelope::Envelope;
use raft_actor::envelope::codec::{self, DecodeError};
use raft_actor::internal::frame;
use raft_actor::transport::{DirectoryId, FlowControlCredit};
use tokio::sync::Semaphore;
use tokio_util::codec::FramedRead;

use super::frames::{FrameDecoder, FrameTooLarge};
use super::handshake::ConnectionKind;
use super::receipts::ConfirmingReader;
use super::{KEPT_BUFFER_BYTES_MAX, TcpCounterKind, TransportState};

/// Size of the buffer for one read from the socket.
pub(super) const READ_BUFFER_BYTES: usize = 64 << 10;
/// The cost of a message in addition to its size, which also limits the number of tiny messages.
const MESSAGE_OVERHEAD_BYTES: usize = 256;

/// Why a connection was closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("closed by the peer")]
    ByPeer,
    #[error("broken: {0}")]
    Broken(io::Error),
    #[error("a frame exceeds the limit")]
    FrameTooLarge,
    #[error("{0}")]
    FrameBroken(DecodeError),
    #[error("it carried a message from {from} to {to}")]
    Misaddressed { from: NodeId, to: NodeId },
    #[error("the client sent a message that only hosts may send")]
    Presumptuous,
    #[error("the client does not read its answers")]
    SlowClient,
    #[error("the client takes too long for a large request, and others wait for memory")]
    SlowFrame,
}

impl CloseReason {
    pub(super) fn count(&self) -> TcpCounterKind {
        match self {
            Self::ByPeer | Self::Broken(_) => TcpCounterKind::ClosedByPeer,
            Self::FrameTooLarge => TcpCounterKind::ClosedFrameTooLarge,
            Self::FrameBroken(_) => TcpCounterKind::ClosedFrameBroken,
            Self::Misaddressed { .. } => TcpCounterKind::ClosedMisaddressed,
            Self::Presumptuous => TcpCounterKind::ClosedPresumptuous,
            Self::SlowClient | Self::SlowFrame => TcpCounterKind::ClosedSlowClient,
        }
    }

    pub(super) fn from_read_error(error: io::Error) -> Self {
        match error.get_ref() {
            Some(inner) if inner.is::<FrameTooLarge>() => Self::FrameTooLarge,
            Some(_) | None => Self::Broken(error),
        }
    }
}

/// Passes the messages of `peer` to the host until the connection ends. The caller closes it.
pub(super) async fn run(
    shared: &TransportState,
    stream: ConfirmingReader<'_>,
    (peer, lane): (NodeId, ConnectionKind),
    directory: DirectoryId,
    credit: Arc<Semaphore>,
) -> CloseReason {
    let frames = FrameDecoder::new(shared.options.frame_bytes_max);
    let mut reader = FramedRead::with_capacity(stream, frames, READ_BUFFER_BYTES);
    while let Some(frame) = reader.next().await {
        let frame = match frame {
            Ok(frame) => frame,
            Err(error) => return CloseReason::from_read_error(error),
        };
        shared.counters.add(TcpCounterKind::BytesIn, frame::LENGTH_BYTES + frame.len());
        if lane == ConnectionKind::Bulk {
            shared.counters.add(TcpCounterKind::BulkBytesIn, frame::LENGTH_BYTES + frame.len());
        }
        match codec::decode(&frame) {
            Ok(envelope) if envelope.from != peer || envelope.to != shared.hello.node => {
                return CloseReason::Misaddressed { from: envelope.from, to: envelope.to };
            }
            Ok(envelope) => {
                // This waits while the host has too many unprocessed messages of this peer. Meanwhile the socket is not
                // read, so TCP slows the sender down.
                let cost = flow_control_bytes(shared, frame.len(), &envelope);
                let permit = Arc::clone(&credit).acquire_many_owned(cost).await.expect("a credit is never closed");
                shared.counters.increment(TcpCounterKind::MessagesIn);
                shared.inbound.deliver(envelope, FlowControlCredit::new(permit).sent_from(directory));
            }
            Err(error) => {
                if let Some(reason) = check_frame(shared, error) {
                    return reason;
                }
                // A valid message may have to wait above, which lets other tasks run. An invalid one does not, so yield
                // here. Otherwise a stream of invalid messages would occupy the thread.
                tokio::task::yield_now().await;
            }
        }
        let buffered = frame.len();
        drop(frame);
        shrink_buffer(reader.read_buffer_mut(), buffered);
    }
    CloseReason::ByPeer
}

/// Returns how many bytes a message counts towards the limit for unprocessed bytes from its sender.
pub(super) fn flow_control_bytes(shared: &TransportState, frame_bytes: usize, envelope: &Envelope) -> u32 {
    let cost = frame_bytes.saturating_add(MESSAGE_OVERHEAD_BYTES).saturating_add(envelope.items_bytes());
    u32::try_from(cost).unwrap_or(u32::MAX).min(shared.options.credit_bytes)
}

/// Releases a large buffer after a frame of this size, because the next frame is probably smaller.
pub(crate) fn shrink_buffer(buffer: &mut BytesMut, frame_bytes: usize) {
    if frame_bytes > KEPT_BUFFER_BYTES_MAX && buffer.is_empty() {
        *buffer = BytesMut::with_capacity(READ_BUFFER_BYTES);
    }
}

/// Decides whether to close the connection. The data after a damaged frame cannot be trusted. An intact frame with
/// invalid content is ignored, because closing the connection would also lose the valid messages.
pub(super) fn check_frame(shared: &TransportState, error: DecodeError) -> Option<CloseReason> {
    match error {
        DecodeError::Frame(_) => return Some(CloseReason::FrameBroken(error)),
        DecodeError::UnknownKind { .. } => shared.counters.increment(TcpCounterKind::IgnoredUnknownKind),
        // The header or payload is malformed, or a later version of the codec reports a new error.
        _ => shared.counters.increment(TcpCounterKind::IgnoredMalformed),
    }
    crate::log::debug!(%error, "ignored a message");
    None
}
