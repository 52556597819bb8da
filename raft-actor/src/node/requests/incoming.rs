//! Requests that arrive over the network: those that another node has forwarded, and those of remote clients.

use std::sync::Arc;

use bytes::Bytes;
use raft_actor_core::NodeId;

use super::duplicates::RecentForwards;
use super::proposals::Proposals;
use crate::callers::{Failure, ReplySink, UNSENDABLE_ANSWER, observation};
use crate::envelope::{Forward, ForwardError, ForwardKind, ForwardReply, PeerMessage};
use crate::handle::{ClientBatch, ClientQueue};
use crate::node::context::PartContext;
use crate::node::messages::SendReply;
use crate::node::snapshots::disk_space;
use crate::transport::ClientRequest;
use crate::transport::client_notice::ClientNotice;

/// Upper bounds for the size of a reply without its outcomes, and for what each outcome adds to its answer.
const REPLY_OVERHEAD_BYTES: u64 = 64;
const OUTCOME_OVERHEAD_BYTES: u64 = 16;

/// Returns whether to serve requests that another node has forwarded. Otherwise they were sent back, or are a copy.
pub(in crate::node) fn may_serve_forward(
    cx: &PartContext<'_>,
    recent: &mut RecentForwards,
    origin: NodeId,
    forward: &Forward,
) -> bool {
    if !recent.is_new(origin, forward.id) {
        // A transport may deliver a message twice. The first copy was answered, or will be. Serving the second one
        // could apply its commands twice.
        crate::log::debug!(%origin, id = forward.id, "a Forward came again");
        return false;
    }
    let may_repeat = match forward.kind {
        ForwardKind::Write | ForwardKind::Membership | ForwardKind::Transfer => false,
        ForwardKind::Read
        | ForwardKind::LeaseRead
        | ForwardKind::ReadLocal
        | ForwardKind::ReadIndex
        | ForwardKind::LeaseReadIndex => true,
    };
    if !may_repeat && forward.term.is_some_and(|term| !cx.raft.remembers_leading(term)) {
        // This request was sent to this node when it led, before it restarted. It may already have been served.
        // Serving it again, or answering "not the leader" (the sender would retry), could apply it twice.
        refuse(cx, origin, forward, ForwardError::Forgotten);
        return false;
    }
    if !cx.is_leader() {
        refuse(cx, origin, forward, ForwardError::NotLeader { leader: cx.raft.leader() });
    }
    cx.is_leader()
}

/// What a remote client wants.
enum ClientNeed {
    /// To know whether this node is in contact with its group.
    Ping,
    /// Answers once they have changed.
    Wait,
    /// Answers from the state of this node.
    LocalState,
    /// Writes or reads that only a leader serves.
    Leader,
    /// Only nodes ask for a read index, and only operators change the membership or the leader.
    NotForClients,
}

impl ClientNeed {
    fn of(forward: &Forward) -> Self {
        match (forward.kind, &forward.requests[..]) {
            (ForwardKind::ReadLocal, [only]) if *only == observation::encode_ping() => Self::Ping,
            (ForwardKind::ReadLocal, [first, ..]) if observation::is_wait(first) => Self::Wait,
            (ForwardKind::ReadLocal, _) => Self::LocalState,
            (ForwardKind::Write | ForwardKind::Read | ForwardKind::LeaseRead, _) => Self::Leader,
            (
                ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex | ForwardKind::Membership | ForwardKind::Transfer,
                _,
            ) => Self::NotForClients,
        }
    }
}

/// A request of a remote client that this node serves.
#[expect(clippy::large_enum_variant, reason = "nearly all requests are of the large kind")]
pub(in crate::node) enum AcceptedClientRequest {
    Batch(ClientBatch),
    Waiters(ClientRequest),
}

/// Accepts a remote client's request, or refuses it with the leader's id. The request is never forwarded: the client
/// connects to the leader itself, so its next requests take no detour.
pub(in crate::node) fn accept_or_refuse(
    cx: &mut PartContext<'_>,
    queue: &ClientQueue,
    proposals: &Proposals,
    mut request: ClientRequest,
) -> Option<AcceptedClientRequest> {
    if cx.condition.builds.is_on
        && matches!(ClientNeed::of(&request.forward), ClientNeed::Leader | ClientNeed::LocalState)
    {
        request.blame_build_for_bad_requests();
    }
    if request.forward.kind == ForwardKind::Write && disk_space::is_full(cx) {
        request.notify(ClientNotice::DiskFull);
    }
    let error = match ClientNeed::of(&request.forward) {
        // A node that was removed or is cut off learns of no new members, so an idle client has to move on.
        ClientNeed::Ping if !cx.has_contact_with_leader() => ForwardError::NotLeader { leader: None },
        ClientNeed::Wait | ClientNeed::LocalState if cx.service().passes_queries_on() && !cx.is_leader() => {
            ForwardError::NotLeader { leader: cx.raft.leader() }
        }
        ClientNeed::Ping | ClientNeed::Wait => return Some(AcceptedClientRequest::Waiters(request)),
        ClientNeed::Leader if !cx.is_leader() => {
            // The leader that this node knows may have failed. A quiescent group would not notice that.
            cx.wake_group();
            if cx.service().has_fault() && cx.raft.leader().is_none() {
                request.notify(ClientNotice::CannotApply);
            }
            ForwardError::NotLeader { leader: cx.raft.leader() }
        }
        ClientNeed::Leader | ClientNeed::LocalState => {
            let if_unreadable = match (may_be_left_behind(cx, proposals), cx.service().serves()) {
                (false, _) => Failure::BadRequest,
                // The client repeats the request here, and keeps the connection for its other reads.
                (true, true) => Failure::Overloaded,
                (true, false) => Failure::NoLeader { leader: None },
            };
            let batch = queue.accept_forward(request.forward, cx.now, request.replies, &if_unreadable);
            return Some(AcceptedClientRequest::Batch(batch));
        }
        ClientNeed::NotForClients => ForwardError::BadRequest,
    };
    request.refuse(error);
    None
}

/// Accepts the commands or queries that another node has forwarded.
pub(in crate::node) fn accept_from_node(
    cx: &PartContext<'_>,
    queue: &ClientQueue,
    proposals: &Proposals,
    origin: NodeId,
    mut forward: Forward,
) -> ClientBatch {
    queue.follow_defaults_note(&mut forward);
    let if_unreadable =
        if may_be_left_behind(cx, proposals) { Failure::NoLeader { leader: None } } else { Failure::BadRequest };
    queue.accept_forward(forward, cx.now, reply_sender(cx, origin), &if_unreadable)
}

/// Returns whether this member leads, and another build may be in charge without its knowledge.
///
/// A leader learns of a switch from its state machine, so a sender may have seen the next build serve by then. Such a leader lets the sender
/// repeat a request that it cannot read. This build never appends that request, so the order of one leader's commands stays.
fn may_be_left_behind(cx: &PartContext<'_>, proposals: &Proposals) -> bool {
    let builds = &cx.condition.builds;
    builds.is_on && cx.is_leader() && (builds.holds_commands || proposals.has_unapplied_noop())
}

/// Answers all forwarded requests with an error.
pub(in crate::node) fn refuse(cx: &PartContext<'_>, origin: NodeId, forward: &Forward, error: ForwardError) {
    let outcomes = forward.requests.iter().map(|_| Err(error)).collect();
    cx.send(origin, PeerMessage::ForwardReply(ForwardReply { id: forward.id, first: 0, outcomes }));
}

/// Sends answers to the node `origin`, in messages of at most `bytes_max`. The transport would drop a larger one, and its callers would
/// take that for a lost leader.
pub(in crate::node) fn send_reply(cx: &PartContext<'_>, origin: NodeId, reply: ForwardReply, bytes_max: u64) {
    if fits_in_message(&reply.outcomes, bytes_max) {
        cx.send(origin, PeerMessage::ForwardReply(reply));
        return;
    }
    for (first, outcome) in (reply.first..).zip(reply.outcomes) {
        let mut outcomes = vec![outcome];
        if !fits_in_message(&outcomes, bytes_max) {
            crate::log::warn!(%origin, bytes_max, "an answer is too large for a message; return less data, or raise frame_bytes_max");
            outcomes = vec![Ok(UNSENDABLE_ANSWER)];
        }
        cx.send(origin, PeerMessage::ForwardReply(ForwardReply { id: reply.id, first, outcomes }));
    }
}

fn fits_in_message(outcomes: &[Result<Bytes, ForwardError>], bytes_max: u64) -> bool {
    let answer_bytes: usize = outcomes.iter().flatten().map(Bytes::len).sum();
    REPLY_OVERHEAD_BYTES + outcomes.len() as u64 * OUTCOME_OVERHEAD_BYTES + answer_bytes as u64 <= bytes_max
}

/// Returns a function that sends answers to the node `origin`, which forwarded the requests. Any thread may call
/// it.
pub(in crate::node) fn reply_sender(cx: &PartContext<'_>, origin: NodeId) -> ReplySink {
    let member = cx.address().clone();
    Arc::new(move |reply| member.do_send(SendReply { to: origin, reply }))
}
