//! Sends a snapshot to one peer: the bytes of the file, in chunks, starting where the previous transfer stopped.

use actix::prelude::*;
use bytes::Bytes;
use raft_actor_core::{SendSnapshotOrder, Time};

use super::blocking_io::run_blocking;
use super::send_window::SendWindow;
use super::{DataForPeerUnreadable, StreamContext};
use crate::envelope::{Body, Envelope, SnapshotChunk, SnapshotOutcome, SnapshotReply};
use crate::state_machine::snapshots::{IncrementalVerifier, SnapshotError, SnapshotFile};

/// The peer has replied to a chunk.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct ReplyArrived(pub(super) SnapshotReply);

/// Stops the actor immediately.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct StopSender;

/// A transfer in progress. Dropping it stops the transfer.
#[derive(Debug)]
pub(crate) struct OutgoingTransfer(Addr<SnapshotSender>);

impl OutgoingTransfer {
    /// Starts to send `file` as the core ordered.
    pub(crate) fn start(context: StreamContext, order: SendSnapshotOrder, file: SnapshotFile) -> Self {
        Self(SnapshotSender::new(context, order, file).start())
    }

    /// Passes on a reply from the peer.
    pub(crate) fn accept_reply(&self, reply: SnapshotReply) {
        self.0.do_send(ReplyArrived(reply));
    }
}

impl Drop for OutgoingTransfer {
    fn drop(&mut self) {
        // Stop the sender at once. Its timer would otherwise keep the transport alive while the host shuts down.
        self.0.do_send(StopSender);
    }
}

/// Sends a snapshot until the peer needs no more of it, or has not replied for too long.
///
/// It keeps the file open, so that the file can be read even after a newer snapshot has replaced it. Memory use is
/// bounded by one window that is read ahead, plus the chunks that wait in the transport.
struct SnapshotSender {
    context: StreamContext,
    order: SendSnapshotOrder,
    file: SnapshotFile,
    window: SendWindow,
    /// When the peer last replied.
    heard_at: Time,
    /// Knows how much of the file was verified. `None` while the file is being read on another thread.
    verifier: Option<IncrementalVerifier>,
    /// Whether the peer has the complete file. It may still have to install it.
    is_complete: bool,
    /// Whether to give up, because the peer cannot take the snapshot or this node cannot read it.
    has_failed: bool,
}

impl SnapshotSender {
    fn new(context: StreamContext, order: SendSnapshotOrder, file: SnapshotFile) -> Self {
        let window = SendWindow::new(file.id().size_bytes, context.snapshot_limits);
        let heard_at = context.clock.now();
        Self {
            context,
            order,
            file,
            window,
            heard_at,
            verifier: Some(IncrementalVerifier::default()),
            is_complete: false,
            has_failed: false,
        }
    }

    fn send(&self, offset: u64, bytes: Bytes) -> bool {
        let SendSnapshotOrder { peer, term, round, position: _ } = self.order;
        let chunk = SnapshotChunk { term, round, id: self.file.id(), offset, bytes };
        let from = self.context.node;
        let group = self.context.group;
        self.context.outbound.send(Envelope { from, to: peer, group, body: Body::SnapshotChunk(chunk) })
    }

    /// Asks how much of the file the peer has. The question carries the offset after the last byte sent, so that the
    /// reply reveals whether chunks were lost.
    fn probe(&mut self) {
        self.window.allow_gap_resend();
        self.send(self.window.next(), Bytes::new());
    }

    /// Tells the node that the snapshot is damaged, so that it takes a new one. That takes time, so this transfer gives
    /// up only when its timer next expires.
    fn cannot_read(&mut self, error: SnapshotError) {
        self.has_failed = true;
        self.context.cannot_read(DataForPeerUnreadable::Snapshot { id: self.file.id(), error });
    }

    /// Verifies, reads and sends as many bytes as the window allows. The file was intact when it was written or opened,
    /// but that may be long ago, and a peer must never receive damaged bytes.
    fn send_window(&mut self, ctx: &mut Context<Self>) {
        let sendable = self.window.sendable_range();
        if self.is_complete || self.has_failed || sendable.is_empty() {
            return;
        }
        let Some(mut verifier) = self.verifier.take() else { return };
        let file = self.file.clone();
        let offset = sendable.start;
        let length = usize::try_from(sendable.end - sendable.start).unwrap_or(usize::MAX);
        let read = run_blocking(self.context.reader_is_fast, move || {
            (file.verify_through(&mut verifier, sendable.end).and_then(|()| file.read_at(offset, length)), verifier)
        });
        ctx.spawn(read.into_actor(self).map(move |done, sender, ctx| {
            let Some((read, verifier)) = done else { return ctx.stop() };
            sender.verifier = Some(verifier);
            sender.read_done(offset, read, ctx);
        }));
    }

    fn read_done(&mut self, offset: u64, read: Result<Bytes, SnapshotError>, ctx: &mut Context<Self>) {
        let bytes = match read {
            Ok(bytes) => bytes,
            Err(error) => return self.cannot_read(error),
        };
        // If the offsets differ, the peer has asked for another part of the file while this one was being read. Do not
        // send it then.
        if offset == self.window.next() && self.send_chunks(offset, bytes) {
            self.send_window(ctx);
        }
    }

    /// Sends the bytes in chunks. Returns whether the transport took all of them. If not, the sender later asks the
    /// peer how much it has, and sends the rest.
    fn send_chunks(&mut self, mut offset: u64, mut bytes: Bytes) -> bool {
        let chunk_bytes = usize::try_from(self.context.snapshot_limits.chunk_bytes).unwrap_or(usize::MAX);
        while !bytes.is_empty() {
            let chunk = bytes.split_to(bytes.len().min(chunk_bytes));
            let end = offset + chunk.len() as u64;
            if !self.send(offset, chunk) {
                return false;
            }
            offset = end;
            self.window.record_sent(end);
        }
        self.window.time_last_chunk(self.context.clock.now());
        true
    }

    fn start_timer(&self, ctx: &mut Context<Self>) {
        let clock = self.context.clock.clone();
        let pause = self.context.snapshot_limits.ask_after;
        let slept = async move { clock.sleep(pause).await };
        ctx.spawn(slept.into_actor(self).map(|(), sender, ctx| sender.on_timer(ctx)));
    }

    fn on_timer(&mut self, ctx: &mut Context<Self>) {
        let silence = self.context.clock.now().since(self.heard_at);
        if self.has_failed || silence >= self.context.snapshot_limits.give_up_after {
            return self.give_up(ctx);
        }
        if self.is_complete || silence >= self.context.snapshot_limits.ask_after {
            self.probe();
        }
        self.send_window(ctx);
        self.start_timer(ctx);
    }

    /// Ends the transfer, and tells the node that the snapshot could not be sent. The core determines again what the
    /// peer needs, once the peer can be reached.
    fn give_up(&mut self, ctx: &mut Context<Self>) {
        crate::log::debug!(peer = %self.order.peer, snapshot = %self.file.id().position, "gave up sending a snapshot");
        self.context.cannot_send_to(self.order.peer);
        ctx.stop();
    }
}

impl Actor for SnapshotSender {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.probe();
        self.start_timer(ctx);
    }
}

impl Handler<ReplyArrived> for SnapshotSender {
    type Result = ();

    fn handle(&mut self, ReplyArrived(reply): ReplyArrived, ctx: &mut Context<Self>) {
        let SnapshotReply { id, round, received, outcome } = reply;
        if (id, round) != (self.file.id(), self.order.round) || received > id.size_bytes {
            return crate::log::debug!(peer = %self.order.peer, ?reply, "answers another sending");
        }
        self.heard_at = self.context.clock.now();
        self.is_complete = outcome == SnapshotOutcome::Whole;
        match outcome {
            SnapshotOutcome::Continue => self.window.acknowledge(received),
            SnapshotOutcome::Gap => self.window.record_gap(received),
            SnapshotOutcome::Whole => {}
            SnapshotOutcome::Covered => return ctx.stop(),
            // Do not report the failed transfer at once, because the peer's problem will probably persist for a while.
            SnapshotOutcome::Failed => self.has_failed = true,
        }
        self.window.adapt(self.heard_at);
        self.send_window(ctx);
    }
}

impl Handler<StopSender> for SnapshotSender {
    type Result = ();

    fn handle(&mut self, _: StopSender, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}
