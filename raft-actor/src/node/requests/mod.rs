//! The requests of clients, from the moment the node accepts them until they are answered.
//!
//! ```text
//! this node's handles --+                +--> proposals, reads --> pending --> state machine    if this node leads
//!                       +--> dispatch ---+
//! incoming -------------+                +--> forwarding --> the leader's incoming              otherwise
//! ```

use actix::prelude::*;
use raft_actor_core::{ReadId, Role};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use super::RaftNode;
use super::membership::{changes, leadership, removal};
use crate::callers::Failure;
use crate::handle::{ClientBatch, DirectRequest, StopReason};

mod commit_times;
pub(super) mod duplicates;
pub(super) mod forwarding;
pub(super) mod incoming;
pub(super) mod leader_only;
pub(super) mod leader_request;
mod new_sessions;
pub(super) mod pending;
pub(super) mod proposals;
pub(super) mod reads;
mod reply_timeouts;
pub(super) mod waiting_reads;

use leader_request::LeaderRequest;

/// Numbers the requests that a node sends to its core and to other nodes.
pub(super) struct RequestIds(u64);

impl RequestIds {
    /// `run` differs each time the node starts, so that an answer to a request from before a restart is not mistaken
    /// for the answer to a new one.
    pub(super) fn new(run: u64) -> Self {
        // Begin in the lower half of all numbers, so that the ids never run out.
        Self(ChaCha8Rng::seed_from_u64(run).random::<u64>() >> 1)
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

impl StreamHandler<ClientBatch> for RaftNode {
    fn handle(&mut self, batch: ClientBatch, ctx: &mut Context<Self>) {
        accept_batch(self, batch, ctx);
        self.parts.status.mark_stale();
        self.run_timers(ctx);
    }

    /// Called when the queue of client requests was closed. Unless the node has closed it itself, the last handle was
    /// dropped.
    fn finished(&mut self, ctx: &mut Context<Self>) {
        if !self.parts.shutdown.has_begun() {
            self.stop(StopReason::Dropped, ctx);
        }
    }
}

impl Handler<DirectRequest> for RaftNode {
    type Result = ();

    fn handle(&mut self, request: DirectRequest, ctx: &mut Context<Self>) {
        match request {
            DirectRequest::Barrier { timeout, answer } => {
                if let Some(waiting) = self.client_side.queue.accept_barrier(timeout, answer) {
                    dispatch(self, LeaderRequest::Read { waiting, by_lease: false }, ctx);
                }
            }
            DirectRequest::Read(waiting) => dispatch(self, LeaderRequest::Read { waiting, by_lease: false }, ctx),
            DirectRequest::Wait(waiter) => waiting_reads::add(self, vec![waiter]),
            DirectRequest::WriteAsLeader(term, batch) => {
                self.parts.leader_only.push(term, batch);
                self.parts.status.mark_stale();
            }
        }
        self.run_timers(ctx);
    }
}

fn accept_batch(node: &mut RaftNode, batch: ClientBatch, ctx: &mut Context<RaftNode>) {
    let ClientBatch { writes, reads, lease_reads, local_reads } = batch;
    if let Some(waiting) = local_reads {
        reads::query(node, vec![waiting]);
    }
    if let Some(writes) = writes {
        dispatch(node, LeaderRequest::Write(writes), ctx);
    }
    for (waiting, by_lease) in [(reads, false), (lease_reads, true)] {
        if let Some(waiting) = waiting {
            dispatch(node, LeaderRequest::Read { waiting, by_lease }, ctx);
        }
    }
}

/// Serves a request if this node leads. Otherwise forwards it to the leader, or parks it until there is one.
pub(crate) fn dispatch(node: &mut RaftNode, request: LeaderRequest, ctx: &mut Context<RaftNode>) {
    node.wake_group(ctx);
    if node.raft.role() == Role::Leader {
        return serve(node, request, ctx);
    }
    match forwarding::known_leader(node) {
        // No request is forwarded twice. So send it back to the node that forwarded it, which tries the next leader.
        leader if request.is_remote() => request.fail(Failure::NoLeader { leader }),
        // This node was removed and gets no more of the log, so it cannot answer reads. The leader would only tell it
        // the read index.
        Some(_) if request.is_read() && removal::is_removed(node) => request.fail(Failure::NotMember),
        Some(leader) => forwarding::forward(node, leader, request),
        None => forwarding::park(node, request),
    }
}

/// Serves a request. Only called on the leader.
fn serve(node: &mut RaftNode, request: LeaderRequest, ctx: &mut Context<RaftNode>) {
    match request {
        LeaderRequest::Write(batch) => proposals::propose(node, batch, ctx),
        LeaderRequest::Read { waiting, by_lease } => {
            let id = ReadId(node.ids.next_id());
            node.parts.pending.ask(id, waiting);
            reads::request_read_index(node, id, by_lease, ctx);
        }
        LeaderRequest::Change(change) => changes::begin(node, change, ctx),
        LeaderRequest::Transfer(transfer) => leadership::begin(node, transfer, ctx),
    }
}
