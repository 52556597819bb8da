//! Serves clients: programs that use the cluster and run no node.
//!
//! The connection of a client carries requests in one direction and answers in the other. The host treats the requests
//! like those that other hosts forward, and also limits how many bytes of them it has not processed yet. Any other
//! kind of message closes the connection.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::{self, ThreadId};

use raft_actor::envelope::codec;
use raft_actor::envelope::codec::frame::{Frame, LENGTH_BYTES};
use raft_actor::envelope::{Body, Envelope, Forward, ForwardError, ForwardReply};
use raft_actor::transport::{ClientRequest, FlowControlCredit};
use raft_actor::{GroupId, NodeId};
use tokio::time::timeout;

use super::client_frames::ClientFrameReader;
use super::frames::FrameDecoder;
use super::receive::{self, CloseReason};
use super::{TcpCounterKind, TcpCounters, TransportState, handshake};
use crate::shared_writer::{PushError, SharedWriter};
use crate::stream::{ReadHalf, Stream};

/// The node id that stands for a client in messages.
pub(crate) const CLIENT_NODE_ID: NodeId = NodeId::new(0);

/// Offset of the kind in a frame without its length field.
const KIND_AT: usize = 1;
/// The kind of a frame with a [`Forward`].
const FORWARD: u8 = 32;

/// Runs the connection of a client after it was accepted.
pub(super) async fn serve(shared: &Rc<TransportState>, mut stream: Stream, address: SocketAddr) {
    let members = shared.outgoing.borrow().known_addresses().into_iter();
    let welcome = handshake::send_client_welcome(&mut stream, &shared.hello, members);
    if !matches!(timeout(shared.options.handshake_timeout, welcome).await, Ok(Ok(()))) {
        return shared.counters.increment(TcpCounterKind::HandshakeCutOff);
    }
    shared.counters.increment(TcpCounterKind::ClientsAdmitted);
    tracing::debug!(%address, "accepted a client");
    let (reader, writer) = match stream.into_split() {
        Ok(halves) => halves,
        Err(error) => return tracing::debug!(%address, %error, "closed the connection of a client"),
    };
    let pipe =
        Arc::new(SharedWriter::new(writer, shared.options.client_queue_bytes_max, shared.options.frame_bytes_max));
    let reason = tokio::select! {
        biased;
        Err(error) = pipe.run(shared.options.stall_timeout) => match error.kind() {
            io::ErrorKind::TimedOut => CloseReason::SlowClient,
            _ => CloseReason::ByPeer(Some(error)),
        },
        reason = read_requests(shared, reader, &pipe) => reason,
    };
    // No client is left to receive the remaining answers.
    pipe.close();
    shared.counters.increment(reason.count());
    tracing::debug!(%address, %reason, "closed the connection of a client");
}

/// Passes the client's requests to the host until the connection ends.
async fn read_requests(shared: &TransportState, reader: ReadHalf, pipe: &Arc<SharedWriter>) -> CloseReason {
    let frames = FrameDecoder::new(shared.options.frame_bytes_max);
    let mut reader = ClientFrameReader::new(reader, frames, Rc::clone(&shared.clients_frames));
    loop {
        // While a client does not read its answers, no further request is read from it, and no memory is reserved for
        // one.
        pipe.wait_for_capacity().await;
        let (frame, _claim) = match reader.next().await {
            Ok(frame) => frame,
            Err(reason) => return reason,
        };
        let bytes = frame.len();
        shared.counters.add(TcpCounterKind::BytesIn, LENGTH_BYTES + bytes);
        if frame.get(KIND_AT) != Some(&FORWARD) {
            // Do not decode it, because entries may take fifty times their bytes in memory.
            return match Frame::parse(&frame, codec::VERSION) {
                Ok(_) => CloseReason::Presumptuous,
                Err(error) => CloseReason::FrameBroken(error.into()),
            };
        }
        let decoded = codec::decode(&frame);
        // The decoded message has its own copy of the data, so release the frame.
        drop(frame);
        match decoded {
            Ok(envelope) => {
                let cost = receive::flow_control_bytes(shared, bytes, &envelope);
                let Envelope { group, body: Body::Forward(forward), .. } = envelope else {
                    return CloseReason::Presumptuous;
                };
                let credit = Arc::clone(&shared.clients_credit).acquire_many_owned(cost).await;
                shared.counters.increment(TcpCounterKind::MessagesIn);
                let request = pass_to_host(shared, group, forward, pipe);
                shared.inbound.asked(request, FlowControlCredit::new(credit.expect("a credit is never closed")));
            }
            Err(error) => {
                if let Some(reason) = receive::check_frame(shared, error) {
                    return reason;
                }
                tokio::task::yield_now().await;
            }
        }
    }
}

fn pass_to_host(shared: &TransportState, group: GroupId, forward: Forward, pipe: &Arc<SharedWriter>) -> ClientRequest {
    let (node, pipe, counters) = (shared.hello.node, Arc::clone(pipe), Arc::clone(&shared.counters));
    let home = thread::current().id();
    let replies = move |reply| write_reply((&pipe, home), &counters, (node, group), reply);
    ClientRequest { group, forward, replies: Arc::new(replies) }
}

/// Writes an answer to the client. Called on the thread that has the answer. `home` is the thread of the connection.
fn write_reply(
    (pipe, home): (&SharedWriter, ThreadId),
    counters: &TcpCounters,
    (from, group): (NodeId, GroupId),
    reply: ForwardReply,
) {
    let envelope = |reply| Envelope { from, to: CLIENT_NODE_ID, group, body: Body::ForwardReply(reply) };
    let (id, first, count) = (reply.id, reply.first, reply.outcomes.len());
    // One batch of entries often answers many messages of a client. Collect the answers for one write to the socket,
    // unless that would wake another thread.
    let write = if thread::current().id() == home { SharedWriter::push_deferred } else { SharedWriter::push };
    match write(pipe, &envelope(reply)) {
        Ok(()) => counters.increment(TcpCounterKind::MessagesOut),
        Err(PushError::Unsendable(error)) => {
            tracing::warn!(%error, "an answer to a client cannot be sent");
            counters.increment(TcpCounterKind::DroppedUnsendable);
            let outcomes = vec![Err(ForwardError::Unknown); count];
            // If the connection does not accept this short answer either, it is closed, and the client notices that.
            let _ = pipe.push(&envelope(ForwardReply { id, first, outcomes }));
        }
        // The client repeats the request over another connection.
        Err(PushError::Closed | PushError::Full) => {}
    }
}
