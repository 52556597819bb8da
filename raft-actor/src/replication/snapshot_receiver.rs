//! Receives snapshots: collects the chunks in a file, and passes the complete snapshot to the node.

use std::collections::VecDeque;

use actix::prelude::*;
use bytes::Bytes;
use raft_actor_core::{NodeId, Round, Term};

use super::StreamContext;
use super::blocking_io::run_blocking;
use super::snapshot_sender::StopSender;
use crate::envelope::{Body, Envelope, SnapshotChunk, SnapshotOutcome, SnapshotReply};
use crate::member_recipient::MemberRecipient;
use crate::state_machine::snapshots::{PartialSnapshot, ReceivedSnapshot, SnapshotError, SnapshotId, SnapshotStore};
use crate::transport::FlowControlCredit;

/// Progress is reported after this many bytes. If a whole window were written first, the disk would then be idle while the next
/// one travels.
const WRITE_BYTES_MAX: u64 = 1 << 20;

/// A chunk has arrived from the leader that the node follows.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) struct ChunkArrived {
    from: NodeId,
    chunk: SnapshotChunk,
    /// The chunk's share of the transport's flow control. Dropped once the chunk is written, which lets the sender
    /// continue.
    credit: FlowControlCredit,
}

/// A snapshot from a leader has arrived completely. It is checked and durable. `term` and `round` are those of the
/// transfer.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(crate) struct SnapshotReceived {
    pub(crate) from: NodeId,
    pub(crate) term: Term,
    pub(crate) round: Round,
    pub(crate) snapshot: ReceivedSnapshot,
}

/// Receives the snapshots of a group. Dropping it stops the receiver.
#[derive(Debug)]
pub(crate) struct SnapshotReceiverHandle(Addr<SnapshotReceiver>);

impl SnapshotReceiverHandle {
    /// Starts to wait for chunks. Reports every complete snapshot to `node`.
    pub(crate) fn start(context: StreamContext, node: MemberRecipient<SnapshotReceived>) -> Self {
        Self(SnapshotReceiver { context, node, current: None, serial: 0, last_failed: None }.start())
    }

    /// Accepts a chunk from the leader that the node follows.
    pub(crate) fn accept_chunk(&self, from: NodeId, chunk: SnapshotChunk, credit: FlowControlCredit) {
        self.0.do_send(ChunkArrived { from, chunk, credit });
    }
}

impl Drop for SnapshotReceiverHandle {
    fn drop(&mut self) {
        self.0.do_send(StopSender);
    }
}

/// Receives one snapshot at a time.
///
/// Disk work runs on another thread, one step at a time. Chunks that arrive meanwhile wait here. The transport's credit
/// limits how many can wait, and a correct sender never sends more than its window.
struct SnapshotReceiver {
    context: StreamContext,
    node: MemberRecipient<SnapshotReceived>,
    current: Option<IncomingSnapshot>,
    /// Numbers the snapshots that are received, so that late disk work for an earlier one is recognised.
    serial: u64,
    /// The last snapshot that could not be received, so that the warning is logged only once.
    last_failed: Option<SnapshotId>,
}

/// A snapshot that is being received.
struct IncomingSnapshot {
    serial: u64,
    id: SnapshotId,
    /// The latest leader that has sent chunks of this snapshot, with its term and round.
    from: NodeId,
    term: Term,
    round: Round,
    stage: ReceiveStage,
    /// Number of bytes on disk, counted from the beginning of the file.
    written: u64,
    /// Number of snapshot bytes accepted so far: those on disk plus those that wait to be written.
    accepted: u64,
    waiting: VecDeque<(u64, Bytes, FlowControlCredit)>,
}

/// The stage that an [`IncomingSnapshot`] has reached.
enum ReceiveStage {
    /// The receiver is finding out how much of the snapshot file already exists.
    Opening,
    /// The snapshot file is open, and chunks can be written to it.
    Ready(PartialSnapshot),
    /// Chunks are being written to the snapshot file.
    Writing,
    /// The complete snapshot file is being verified.
    Checking,
    /// The node has the complete snapshot.
    Delivered,
}

/// How much of an offered snapshot this member already has.
enum LocalSnapshotProgress {
    /// No chunks are needed: this snapshot, or a newer one, is already complete.
    Complete,
    /// The member has only the beginning of the snapshot file, possibly zero bytes.
    Partial(PartialSnapshot),
}

fn find_local_copy(store: &SnapshotStore, id: SnapshotId) -> Result<LocalSnapshotProgress, SnapshotError> {
    // This snapshot or a newer one is installed, or is about to be. Once the state machine has loaded it, the node
    // tells the sender that the snapshot is not needed any more.
    if store.newest().is_some_and(|newest| newest.id().position.index >= id.position.index) {
        return Ok(LocalSnapshotProgress::Complete);
    }
    match store.receive(id) {
        Ok(partial) => Ok(LocalSnapshotProgress::Partial(partial)),
        // The file is already complete. The core has not decided yet whether to install it, or it is being installed.
        Err(SnapshotError::Over { .. }) => Ok(LocalSnapshotProgress::Complete),
        Err(error) => Err(error),
    }
}

impl SnapshotReceiver {
    fn reply(&self, to: NodeId, id: SnapshotId, round: Round, received: u64, outcome: SnapshotOutcome) {
        let body = Body::SnapshotReply(SnapshotReply { id, round, received, outcome });
        self.context.outbound.send_urgent(Envelope { from: self.context.node, to, group: self.context.group, body });
    }

    /// Tells the sender how much of the current snapshot has arrived.
    fn report_progress(&self, outcome: SnapshotOutcome) {
        let Some(current) = &self.current else { return };
        let received = match outcome {
            SnapshotOutcome::Gap => current.accepted,
            SnapshotOutcome::Whole | SnapshotOutcome::Covered => current.id.size_bytes,
            SnapshotOutcome::Continue | SnapshotOutcome::Failed => current.written,
        };
        self.reply(current.from, current.id, current.round, received, outcome);
    }

    /// Opens the file of this chunk's snapshot, which replaces the current reception.
    fn begin_reception(&mut self, from: NodeId, chunk: &SnapshotChunk, ctx: &mut Context<Self>) {
        self.serial += 1;
        let SnapshotChunk { term, round, id, .. } = *chunk;
        self.current = Some(IncomingSnapshot {
            serial: self.serial,
            id,
            from,
            term,
            round,
            stage: ReceiveStage::Opening,
            written: 0,
            accepted: 0,
            waiting: VecDeque::new(),
        });
        self.open(ctx);
    }

    fn open(&mut self, ctx: &mut Context<Self>) {
        let Some(current) = &mut self.current else { return };
        current.stage = ReceiveStage::Opening;
        let store = self.context.snapshots.clone();
        let id = current.id;
        self.run_blocking(ctx, move || find_local_copy(&store, id), Self::on_file_opened);
    }

    /// Runs the disk operation `work`, and passes its result to `then`, unless another snapshot has replaced the
    /// current one meanwhile.
    fn run_blocking<T: Send + 'static>(
        &self,
        ctx: &mut Context<Self>,
        work: impl FnOnce() -> T + Send + 'static,
        then: impl FnOnce(&mut Self, T, &mut Context<Self>) + 'static,
    ) {
        let serial = self.serial;
        let done = run_blocking(self.context.reader_is_fast, work).into_actor(self);
        ctx.spawn(done.map(move |done, receiver, ctx| {
            if let Some(done) = done
                && receiver.current.as_ref().is_some_and(|current| current.serial == serial)
            {
                then(receiver, done, ctx);
            }
        }));
    }

    fn on_file_opened(&mut self, found: Result<LocalSnapshotProgress, SnapshotError>, ctx: &mut Context<Self>) {
        let Some(current) = &mut self.current else { return };
        match found {
            Ok(LocalSnapshotProgress::Partial(partial)) => {
                current.accepted = partial.received();
                self.on_chunks_written(Ok(partial), ctx);
            }
            Ok(LocalSnapshotProgress::Complete) => {
                current.stage = ReceiveStage::Delivered;
                self.report_progress(SnapshotOutcome::Whole);
            }
            Err(error) => self.fail(&error),
        }
    }

    /// Writes the waiting chunks, or verifies the file once it is complete.
    fn write_or_verify(&mut self, ctx: &mut Context<Self>) {
        let Some(current) = &mut self.current else { return };
        let ReceiveStage::Ready(mut partial) = std::mem::replace(&mut current.stage, ReceiveStage::Writing) else {
            unreachable!("only what is ready goes on");
        };
        if current.written == current.id.size_bytes {
            current.stage = ReceiveStage::Checking;
            self.run_blocking(ctx, move || partial.finish(), Self::on_file_verified);
        } else if current.waiting.is_empty() {
            current.stage = ReceiveStage::Ready(partial);
        } else {
            let count =
                current.waiting.iter().take_while(|(offset, ..)| *offset < current.written + WRITE_BYTES_MAX).count();
            let waiting: Vec<_> = current.waiting.drain(..count.max(1)).collect();
            let write = move || {
                let written = waiting.iter().try_for_each(|(offset, bytes, _)| partial.append(*offset, bytes));
                // Dropping the chunks also returns their flow-control credit to the transport.
                written.map(|()| partial)
            };
            self.run_blocking(ctx, write, Self::on_chunks_written);
        }
    }

    fn on_chunks_written(&mut self, partial: Result<PartialSnapshot, SnapshotError>, ctx: &mut Context<Self>) {
        let Some(current) = &mut self.current else { return };
        match partial {
            Ok(partial) => {
                current.written = partial.received();
                current.stage = ReceiveStage::Ready(partial);
                self.report_progress(SnapshotOutcome::Continue);
                self.write_or_verify(ctx);
            }
            Err(error) => self.fail(&error),
        }
    }

    fn on_file_verified(&mut self, checked: Result<ReceivedSnapshot, SnapshotError>, _: &mut Context<Self>) {
        let Some(current) = &mut self.current else { return };
        match checked {
            Ok(snapshot) => {
                current.stage = ReceiveStage::Delivered;
                crate::log::info!(node = %self.context.node, from = %current.from, position = %current.id.position,
                    bytes = current.id.size_bytes, "received a snapshot");
                let from = current.from;
                let term = current.term;
                let round = current.round;
                self.node.do_send(SnapshotReceived { from, term, round, snapshot });
                self.report_progress(SnapshotOutcome::Whole);
            }
            Err(error) => self.fail(&error),
        }
    }

    fn fail(&mut self, error: &SnapshotError) {
        self.report_progress(SnapshotOutcome::Failed);
        let Some(failed) = self.current.take() else { return };
        if self.last_failed.replace(failed.id) != Some(failed.id) {
            crate::log::warn!(node = %self.context.node, from = %failed.from, %error, "cannot receive a snapshot");
        }
    }
}

impl Actor for SnapshotReceiver {
    type Context = Context<Self>;
}

impl Handler<ChunkArrived> for SnapshotReceiver {
    type Result = ();

    fn handle(&mut self, ChunkArrived { from, chunk, credit }: ChunkArrived, ctx: &mut Context<Self>) {
        let Some(end) = chunk.end() else {
            return crate::log::debug!(%from, "a chunk reaches beyond its snapshot");
        };
        let Some(current) = self.current.as_mut().filter(|current| current.id == chunk.id) else {
            let ordered = |current: &IncomingSnapshot| (current.term, current.round) < (chunk.term, chunk.round);
            if self.current.as_ref().is_none_or(ordered) {
                self.begin_reception(from, &chunk, ctx);
            }
            return;
        };
        // The same file may come from another leader, or from the same leader in a later round. Reply to the latest.
        if (current.term, current.round) < (chunk.term, chunk.round) {
            current.from = from;
            current.term = chunk.term;
            current.round = chunk.round;
        }
        match &current.stage {
            // Chunks that arrive now are dropped and sent again, because the offset to continue from is not known yet.
            ReceiveStage::Opening => {}
            // The core may have dropped the snapshot after it was complete, so check again how much of the file exists.
            ReceiveStage::Delivered if chunk.is_question() => self.open(ctx),
            ReceiveStage::Checking | ReceiveStage::Delivered => self.report_progress(SnapshotOutcome::Whole),
            ReceiveStage::Ready(_) | ReceiveStage::Writing if chunk.offset > current.accepted => {
                self.report_progress(SnapshotOutcome::Gap)
            }
            ReceiveStage::Ready(_) | ReceiveStage::Writing if end <= current.accepted => {
                self.report_progress(SnapshotOutcome::Continue)
            }
            ReceiveStage::Ready(_) | ReceiveStage::Writing => {
                current.accepted = end;
                current.waiting.push_back((chunk.offset, chunk.bytes, credit));
                if matches!(current.stage, ReceiveStage::Ready(_)) {
                    self.write_or_verify(ctx);
                }
            }
        }
    }
}

impl Handler<StopSender> for SnapshotReceiver {
    type Result = ();

    fn handle(&mut self, _: StopSender, ctx: &mut Context<Self>) {
        ctx.stop();
    }
}
