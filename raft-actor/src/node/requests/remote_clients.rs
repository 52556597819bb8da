//! Requests of clients that run no node.

use actix::prelude::*;
use raft_actor_core::Role;

use crate::envelope::{ForwardError, ForwardKind};
use crate::node::{RaftNode, RemoteClientRequest};
use crate::transport::ClientRequest;

impl Handler<RemoteClientRequest> for RaftNode {
    type Result = ();

    fn handle(&mut self, RemoteClientRequest { request, credit }: RemoteClientRequest, ctx: &mut Context<Self>) {
        self.serve_remote_client(request, ctx);
        drop(credit);
        self.status_is_stale = true;
        self.run_timers(ctx);
    }
}

impl RaftNode {
    /// Serves a remote client's request, or refuses it with the leader's id. The request is never forwarded: the client
    /// connects to the leader itself, so its next requests take no detour.
    fn serve_remote_client(&mut self, request: ClientRequest, ctx: &mut Context<Self>) {
        match (request.forward.kind, self.raft.role()) {
            (ForwardKind::ReadLocal, _)
            | (ForwardKind::Write | ForwardKind::Read | ForwardKind::LeaseRead, Role::Leader) => {
                self.accept_forward(request.forward, request.replies, ctx);
            }
            (
                ForwardKind::Write | ForwardKind::Read | ForwardKind::LeaseRead,
                Role::Follower | Role::Candidate | Role::Learner,
            ) => {
                // The leader that this node knows may have failed. A quiescent group would not notice that, so wake the
                // group.
                self.wake_group(ctx);
                request.refuse(ForwardError::NotLeader { leader: self.raft.leader() });
            }
            // Clients have no use for these requests: only nodes ask for a read index, and only operators change the
            // membership or the leader.
            (
                ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex | ForwardKind::Membership | ForwardKind::Transfer,
                _,
            ) => request.refuse(ForwardError::BadRequest),
        }
    }
}
