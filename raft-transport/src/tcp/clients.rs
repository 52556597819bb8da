//! Serves clients: programs that use the cluster and run no node.
//!
//! The connection of a client carries requests in one direction and answers in the other. The host treats the requests
//! like those that other hosts forward, and also limits how many bytes of them it has not processed yet. Any other
//! kind of message closes the connection.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use raft_actor::envelope::{Body, Envelope, Forward, ForwardError, ForwardReply, codec};
use raft_actor::internal::frame::{Frame, LENGTH_BYTES};
use raft_actor::internal::remote::ClientNotice;
use raft_actor::transport::FlowControlCredit;
use raft_actor::{GroupId, NodeId};
use tokio::time::timeout;

use super::client_answers::ClientAnswers;
use super::client_frames::ClientFrameReader;
use super::client_roles::ClientRights;
use super::frames::FrameDecoder;
use super::receive::{self, CloseReason};
use super::{TcpCounterKind, TransportState, complain, handshake};
use crate::shared_writer::SharedWriter;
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
    let Ok(Ok(told)) = timeout(shared.options.handshake_timeout, welcome).await else {
        return shared.counters.increment(TcpCounterKind::HandshakeCutOff);
    };
    shared.counters.increment(TcpCounterKind::ClientsAdmitted);
    crate::log::debug!(%address, "accepted a client");
    let rights = ClientRights::of(&stream, &shared.hello.cluster, shared.listed_roles.clone());
    let (reader, writer) = match stream.into_split() {
        Ok(halves) => halves,
        Err(error) => return crate::log::debug!(%address, %error, "closed the connection of a client"),
    };
    let answers = ClientAnswers::new(shared, SharedWriter::new(writer, shared.options.frame_bytes_max));
    let reason = tokio::select! {
        biased;
        Err(error) = answers.pipe.run(shared.options.stall_timeout, |bytes, _| answers.on_written(bytes)) => {
            match error.kind() {
                io::ErrorKind::TimedOut => CloseReason::SlowClient,
                _ => CloseReason::Broken(error),
            }
        }
        never = tell_members(shared, &answers, told) => match never {},
        never = ask_postponed_reads(shared, &answers) => match never {},
        reason = read_requests(shared, reader, &answers, &rights) => reason,
    };
    if matches!(reason, CloseReason::SlowClient) {
        answers.pipe.reset();
        complain!(shared, %address, %reason, "closed the connection of a client");
    } else {
        crate::log::debug!(%address, %reason, "closed the connection of a client");
    }
    // No client is left to receive the remaining answers.
    answers.close();
    shared.counters.increment(reason.count());
}

/// Sends the addresses of the other hosts whenever they differ from those that the client was `told`.
async fn tell_members(
    shared: &TransportState,
    answers: &ClientAnswers,
    mut told: BTreeMap<NodeId, String>,
) -> Infallible {
    loop {
        let changed = shared.addresses_changed.notified();
        let members: BTreeMap<_, _> = shared.outgoing.borrow().known_addresses().into_iter().collect();
        if members != told {
            let notice = ClientNotice::Members(members.clone()).to_reply();
            answers.wait_for_room(&notice).await;
            answers.send_or_refuse(GroupId::new(0), notice);
            told = members;
        }
        changed.await;
    }
}

/// Puts reads to the host again when there is room for their answers. That room limits them, so they need no credit.
async fn ask_postponed_reads(shared: &TransportState, answers: &Arc<ClientAnswers>) -> Infallible {
    loop {
        shared.inbound.asked(answers.next_postponed().await, FlowControlCredit::none());
        tokio::task::yield_now().await;
    }
}

/// Answers requests that the client's role does not allow.
fn refuse(answers: &ClientAnswers, group: GroupId, forward: &Forward) {
    answers.send_or_refuse(group, ClientNotice::RoleTooLow(forward.id).to_reply());
    let outcomes = vec![Err(ForwardError::BadRequest); forward.requests.len()];
    answers.send_or_refuse(group, ForwardReply { id: forward.id, first: 0, outcomes });
}

/// Passes the client's requests to the host until the connection ends.
async fn read_requests(
    shared: &TransportState,
    reader: ReadHalf,
    answers: &Arc<ClientAnswers>,
    rights: &ClientRights,
) -> CloseReason {
    let frames = FrameDecoder::new(shared.options.frame_bytes_max);
    let mut reader = ClientFrameReader::new(reader, frames, Rc::clone(&shared.clients_frames));
    loop {
        // While a client does not read its answers, no further request is read from it, and no memory is reserved for
        // one.
        answers.wait_for_turn_to_read().await;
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
                if !rights.allow(forward.kind) {
                    refuse(answers, group, &forward);
                    tokio::task::yield_now().await;
                    continue;
                }
                let credit = Arc::clone(&shared.clients_credit).acquire_many_owned(cost).await;
                shared.counters.increment(TcpCounterKind::MessagesIn);
                let request = answers.accept(group, forward);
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
