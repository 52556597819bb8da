//! Requests that arrive over the network: those that another node has forwarded, and those of remote clients.

use std::sync::Arc;

use actix::WeakAddr;
use actix::prelude::*;
use raft_actor_core::{NodeId, Role};

use super::{accept_batch, reads, waiting_reads};
use crate::callers::{ReplySink, observation};
use crate::envelope::{Body, Envelope, Forward, ForwardError, ForwardKind, ForwardReply};
use crate::node::membership::{changes, leadership};
use crate::node::messages::SendEnvelope;
use crate::node::questions::PeerQuestion;
use crate::node::snapshots::disk_space::disk_full_failure;
use crate::node::{RaftNode, RemoteClientRequest};
use crate::transport::ClientRequest;
use crate::transport::client_notice::ClientNotice;

/// Serves requests that another node has forwarded, or sends them back. They are never forwarded again.
pub(crate) fn receive(node: &mut RaftNode, origin: NodeId, forward: Forward, ctx: &mut Context<RaftNode>) {
    // A member may repeat a question with the same id, and needs an answer each time.
    if let Some(question) = PeerQuestion::decode(&forward) {
        return question.answer(node, origin, forward.id);
    }
    if !node.parts.recent_forwards.is_new(origin, forward.id) {
        // A transport may deliver a message twice. The first copy was answered, or will be. Serving the second one
        // could apply its commands twice.
        tracing::debug!(%origin, id = forward.id, "a Forward came again");
        return;
    }
    let may_repeat = match forward.kind {
        ForwardKind::Write | ForwardKind::Membership | ForwardKind::Transfer => false,
        ForwardKind::Read
        | ForwardKind::LeaseRead
        | ForwardKind::ReadLocal
        | ForwardKind::ReadIndex
        | ForwardKind::LeaseReadIndex => true,
    };
    if !may_repeat && forward.term.is_some_and(|term| !node.raft.remembers_leading(term)) {
        // This request was sent to this node when it led, before it restarted. It may already have been served.
        // Serving it again, or answering "not the leader" (the sender would retry), could apply it twice.
        return refuse(node, origin, &forward, ForwardError::Forgotten);
    }
    if node.raft.role() != Role::Leader {
        let error = ForwardError::NotLeader { leader: node.raft.leader() };
        return refuse(node, origin, &forward, error);
    }
    match forward.kind {
        ForwardKind::Membership => changes::accept_forwarded(node, origin, forward, ctx),
        ForwardKind::Transfer => leadership::accept_forwarded(node, origin, forward, ctx),
        ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex => reads::reply_read_index(node, origin, &forward, ctx),
        ForwardKind::Write | ForwardKind::Read | ForwardKind::LeaseRead | ForwardKind::ReadLocal => {
            let outlet = reply_sender(node, origin);
            accept_forward(node, forward, outlet, ctx);
        }
    }
}

/// Serves a remote client's request, or refuses it with the leader's id. The request is never forwarded: the client
/// connects to the leader itself, so its next requests take no detour.
fn serve_remote_client(node: &mut RaftNode, request: ClientRequest, ctx: &mut Context<RaftNode>) {
    if request.forward.kind == ForwardKind::Write && disk_full_failure(node).is_some() {
        request.notify(ClientNotice::DiskFull);
    }
    match (request.forward.kind, node.raft.role()) {
        // A node that was removed or is cut off learns of no new members, so an idle client has to move on.
        (ForwardKind::ReadLocal, Role::Follower | Role::Candidate | Role::Learner)
            if request.forward.requests == [observation::encode_ping()]
                && !(node.raft.is_quiescent() || node.raft.hears_leader(node.clock.now())) =>
        {
            request.refuse(ForwardError::NotLeader { leader: None });
        }
        (ForwardKind::ReadLocal, _)
            if request.forward.requests.first().is_some_and(|first| observation::is_wait(first)) =>
        {
            waiting_reads::add_remote(node, request);
        }
        (ForwardKind::ReadLocal, _)
        | (ForwardKind::Write | ForwardKind::Read | ForwardKind::LeaseRead, Role::Leader) => {
            accept_forward(node, request.forward, request.replies, ctx);
        }
        (
            ForwardKind::Write | ForwardKind::Read | ForwardKind::LeaseRead,
            Role::Follower | Role::Candidate | Role::Learner,
        ) => {
            // The leader that this node knows may have failed. A quiescent group would not notice that, so wake the
            // group.
            node.wake_group(ctx);
            request.refuse(ForwardError::NotLeader { leader: node.raft.leader() });
        }
        // Clients have no use for these requests: only nodes ask for a read index, and only operators change the
        // membership or the leader.
        (ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex | ForwardKind::Membership | ForwardKind::Transfer, _) => {
            request.refuse(ForwardError::BadRequest)
        }
    }
}

/// Accepts requests whose callers are at another node, or are remote clients.
fn accept_forward(node: &mut RaftNode, forward: Forward, outlet: ReplySink, ctx: &mut Context<RaftNode>) {
    let batch = node.client_side.queue.accept_forward(forward, node.clock.now(), outlet);
    accept_batch(node, batch, ctx);
}

/// Answers all forwarded requests with an error.
pub(crate) fn refuse(node: &mut RaftNode, origin: NodeId, forward: &Forward, error: ForwardError) {
    let outcomes = forward.requests.iter().map(|_| Err(error)).collect();
    node.send(origin, Body::ForwardReply(ForwardReply { id: forward.id, first: 0, outcomes }));
}

/// Returns a function that sends answers to the node `origin`, which forwarded the requests. Any thread may call
/// it.
pub(crate) fn reply_sender(node: &RaftNode, origin: NodeId) -> ReplySink {
    let (from, group) = (node.context.node, node.group);
    let addr = node.address.clone();
    Arc::new(move |reply| {
        let envelope = Envelope { from, to: origin, group, body: Body::ForwardReply(reply) };
        if let Some(addr) = addr.as_ref().and_then(WeakAddr::upgrade) {
            addr.do_send(SendEnvelope(envelope));
        }
    })
}

impl Handler<RemoteClientRequest> for RaftNode {
    type Result = ();

    fn handle(&mut self, RemoteClientRequest { request, credit }: RemoteClientRequest, ctx: &mut Context<Self>) {
        serve_remote_client(self, request, ctx);
        drop(credit);
        self.parts.status.mark_stale();
        self.run_timers(ctx);
    }
}

impl Handler<SendEnvelope> for RaftNode {
    type Result = ();

    fn handle(&mut self, SendEnvelope(envelope): SendEnvelope, _: &mut Context<Self>) {
        self.context.outbound.send(envelope);
    }
}
