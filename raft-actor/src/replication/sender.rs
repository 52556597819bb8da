//! Sends a snapshot to one peer: the bytes of the file, in chunks, starting where the previous transfer stopped.

use actix::prelude::*;
use bytes::Bytes;
use raft_actor_core::{NodeId, SnapshotOrder, Time};

use super::disk_work::beside;
use super::window::Window;
use super::{StreamContext, Unreadable};
use crate::envelope::{Body, Envelope, SnapshotChunk, SnapshotOutcome, SnapshotReply};
use crate::state_machine::snapshots::{SnapshotError, SnapshotFile};

/// The peer has replied to a chunk.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct Answered(pub(super) SnapshotReply);

/// Stops the actor immediately.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct Cease;

/// A transfer in progress. Dropping it stops the transfer.
#[derive(Debug)]
pub(crate) struct SnapshotSending(Addr<SnapshotSender>);

impl SnapshotSending {
    /// Starts to send `file` as the core ordered.
    pub(crate) fn start(context: StreamContext, order: SnapshotOrder, file: SnapshotFile) -> Self {
        Self(SnapshotSender::new(context, order, file).start())
    }

    /// Passes on a reply from the peer.
    pub(crate) fn answered(&self, reply: SnapshotReply) {
        self.0.do_send(Answered(reply));
    }
}

impl Drop for SnapshotSending {
    fn drop(&mut self) {
        // Stop the sender at once. Its timer would otherwise keep the transport alive while the host shuts down.
        self.0.do_send(Cease);
    }
}

/// Sends a snapshot until the peer needs no more of it, or has not replied for too long.
///
/// It keeps the file open, so that the file can be read even after a newer snapshot has replaced it. Memory use is
/// bounded by one window that is read ahead, plus the chunks that wait in the transport.
struct SnapshotSender {
    context: StreamContext,
    order: SnapshotOrder,
    file: SnapshotFile,
    window: Window,
    /// When the peer last replied.
    heard_at: Time,
    /// Whether the file is being verified or read on another thread.
    is_reading: bool,
    /// Whether the whole file was verified.
    is_sound: bool,
    /// Whether the peer has the complete file. It may still have to install it.
    is_whole: bool,
    /// Whether to give up, because the peer cannot take the snapshot or this node cannot read it.
    is_in_vain: bool,
}

impl SnapshotSender {
    fn new(context: StreamContext, order: SnapshotOrder, file: SnapshotFile) -> Self {
        let window = Window::new(file.id().size_bytes, context.pace);
        let heard_at = context.clock.now();
        Self {
            context,
            order,
            file,
            window,
            heard_at,
            is_reading: false,
            is_sound: false,
            is_whole: false,
            is_in_vain: false,
        }
    }

    fn send(&self, offset: u64, bytes: Bytes) -> bool {
        let SnapshotOrder { peer, term, round, position: _ } = self.order;
        let chunk = SnapshotChunk { term, round, id: self.file.id(), offset, bytes };
        let (from, group) = (self.context.node, self.context.group);
        self.context.outbound.send(Envelope { from, to: peer, group, body: Body::SnapshotChunk(chunk) })
    }

    /// Asks how much of the file the peer has. The question carries the offset after the last byte sent, so that the
    /// reply reveals whether chunks were lost.
    fn ask(&mut self) {
        self.window.asked();
        self.send(self.window.next(), Bytes::new());
    }

    /// Verifies the whole file. It was intact when it was written or opened, but that may be long ago, and a peer must
    /// never receive damaged bytes.
    fn look_through(&mut self, ctx: &mut Context<Self>) {
        self.is_reading = true;
        let file = self.file.clone();
        let looked = beside(self.context.reader_is_fast, move || file.verify());
        ctx.spawn(looked.into_actor(self).map(|looked, sender, ctx| {
            sender.is_reading = false;
            match looked {
                Some(Ok(())) => {
                    sender.is_sound = true;
                    sender.go_on(ctx);
                }
                Some(Err(error)) => sender.cannot_read(error),
                None => ctx.stop(),
            }
        }));
    }

    /// Tells the node that the snapshot is damaged, so that it takes a new one. That takes time, so this transfer gives
    /// up only when its timer next expires.
    fn cannot_read(&mut self, error: SnapshotError) {
        self.is_in_vain = true;
        self.context.cannot_read(Unreadable::Snapshot { id: self.file.id(), error });
    }

    /// Reads and sends as many bytes as the window allows, once the file is verified.
    fn go_on(&mut self, ctx: &mut Context<Self>) {
        let room = self.window.room();
        if self.is_reading || self.is_whole || self.is_in_vain || room.is_empty() {
            return;
        }
        if !self.is_sound {
            return self.look_through(ctx);
        }
        self.is_reading = true;
        let (file, offset) = (self.file.clone(), room.start);
        let length = usize::try_from(room.end - room.start).unwrap_or(usize::MAX);
        let read = beside(self.context.reader_is_fast, move || file.read_at(offset, length));
        ctx.spawn(read.into_actor(self).map(move |read, sender, ctx| sender.read_done(offset, read, ctx)));
    }

    fn read_done(&mut self, offset: u64, read: Option<Result<Bytes, SnapshotError>>, ctx: &mut Context<Self>) {
        self.is_reading = false;
        let bytes = match read {
            Some(Ok(bytes)) => bytes,
            Some(Err(error)) => return self.cannot_read(error),
            None => return ctx.stop(),
        };
        // If the offsets differ, the peer has asked for another part of the file while this one was being read. Do not
        // send it then.
        if offset == self.window.next() && self.send_all(offset, bytes) {
            self.go_on(ctx);
        }
    }

    /// Sends the bytes in chunks. Returns whether the transport took all of them. If not, the sender later asks the
    /// peer how much it has, and sends the rest.
    fn send_all(&mut self, mut offset: u64, mut bytes: Bytes) -> bool {
        let chunk_bytes = usize::try_from(self.context.pace.chunk_bytes).unwrap_or(usize::MAX);
        while !bytes.is_empty() {
            let chunk = bytes.split_to(bytes.len().min(chunk_bytes));
            let end = offset + chunk.len() as u64;
            if !self.send(offset, chunk) {
                return false;
            }
            offset = end;
            self.window.sent(end);
        }
        true
    }

    fn wake_later(&self, ctx: &mut Context<Self>) {
        let (clock, pause) = (self.context.clock.clone(), self.context.pace.ask_after);
        let slept = async move { clock.sleep(pause).await };
        ctx.spawn(slept.into_actor(self).map(|(), sender, ctx| sender.woken(ctx)));
    }

    fn woken(&mut self, ctx: &mut Context<Self>) {
        let silence = self.context.clock.now().since(self.heard_at);
        if self.is_in_vain || silence >= self.context.pace.give_up_after {
            return self.give_up(ctx);
        }
        if self.is_whole || silence >= self.context.pace.ask_after {
            self.ask();
        }
        self.go_on(ctx);
        self.wake_later(ctx);
    }

    /// Ends the transfer, and tells the node that the snapshot could not be sent. The core determines again what the
    /// peer needs, once the peer can be reached.
    fn give_up(&mut self, ctx: &mut Context<Self>) {
        tracing::debug!(peer = %self.peer(), snapshot = %self.file.id().position, "gave up sending a snapshot");
        self.context.cannot_send_to(self.peer());
        ctx.stop();
    }

    fn peer(&self) -> NodeId {
        self.order.peer
    }
}

impl Actor for SnapshotSender {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.ask();
        self.wake_later(ctx);
    }
}

impl Handler<Answered> for SnapshotSender {
    type Result = ();

    fn handle(&mut self, Answered(reply): Answered, ctx: &mut Context<Self>) {
        let SnapshotReply { id, round, received, outcome } = reply;
        if (id, round) != (self.file.id(), self.order.round) || received > id.size_bytes {
            return tracing::debug!(peer = %self.peer(), ?reply, "answers another sending");
        }
        self.heard_at = self.context.clock.now();
        self.is_whole = outcome == SnapshotOutcome::Whole;
        match outcome {
            SnapshotOutcome::Continue => self.window.reached(received),
            SnapshotOutcome::Gap => self.window.lost_behind(received),
            SnapshotOutcome::Whole => {}
            SnapshotOutcome::Covered => return ctx.stop(),
            // Do not report the failed transfer at once, because the peer's problem will probably persist for a while.
            SnapshotOutcome::Failed => self.is_in_vain = true,
        }
        self.go_on(ctx);
    }
}

impl Handler<Cease> for SnapshotSender {
    type Result = ();

    fn handle(&mut self, _: Cease, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}
