//! Passes waiting reads to the state machine's actor, and interrupts them when its state may not change any more.
//!
//! A node that is cut off looks like one whose group is idle. So waiters stay only while the node is in contact with a
//! leader. Otherwise their callers read linearizably, which finds the next leader or fails at their timeout.

use actix::Context;
use bytes::Bytes;
use raft_actor_core::{Role, Time};

use crate::callers::observation;
use crate::envelope::ForwardError;
use crate::node::parts::Part;
use crate::node::{NodeSetup, RaftNode};
use crate::state_machine::waiters::{HOLD_MAX, RemoteWaiter, Waiter, WaiterLimit, WaitingCaller, WaitingReadsNotice};
use crate::transport::ClientRequest;

/// What a node knows of its waiting reads. The state machine's actor keeps them.
pub(crate) struct WaitingReads {
    limit: WaiterLimit,
    /// Whether the actor has got a waiter since the last interruption.
    has_passed_any: bool,
    /// How often waiters have arrived.
    pub(crate) arrived: u64,
}

impl WaitingReads {
    pub(crate) fn has_waiters(&self) -> bool {
        self.has_passed_any && self.limit.has_waiters()
    }
}

impl Part for WaitingReads {
    fn from_setup(setup: &NodeSetup) -> Self {
        Self { limit: setup.waiter_limit.clone(), has_passed_any: false, arrived: 0 }
    }

    /// Needs no deadline, because the core has one for its election timeout.
    fn poll(node: &mut RaftNode, now: Time, _: &mut Context<RaftNode>) {
        if node.parts.waiting_reads.has_passed_any && !will_learn_of_commits(node, now) {
            node.parts.waiting_reads.has_passed_any = false;
            node.machine.waiters.do_send(WaitingReadsNotice::Interrupt);
        }
    }
}

/// Returns whether this node will learn of new commits. A leader that is cut off steps down by itself.
fn will_learn_of_commits(node: &RaftNode, now: Time) -> bool {
    let is_in_contact = node.raft.role() == Role::Leader || node.raft.is_quiescent() || node.raft.hears_leader(now);
    is_in_contact && !node.parts.shutdown.has_begun()
}

pub(super) fn add(node: &mut RaftNode, waiters: Vec<Waiter>) {
    node.parts.waiting_reads.has_passed_any = true;
    node.parts.waiting_reads.arrived += 1;
    node.machine.waiters.do_send(WaitingReadsNotice::Add(waiters));
}

/// Accepts a remote client's message with waiting reads. Those that are malformed or too many are refused.
pub(super) fn add_remote(node: &mut RaftNode, ClientRequest { forward, replies, .. }: ClientRequest) {
    let until = node.clock.now().after(HOLD_MAX);
    let accept = |(position, request): (u32, &Bytes)| {
        let (replies, outcome) = (replies.clone(), Err(ForwardError::BadRequest));
        let mut remote = RemoteWaiter { replies, request: (forward.id, position), until, outcome, _permit: None };
        let (seen, query) = observation::decode_wait(request)?;
        remote.outcome = Err(ForwardError::Overloaded);
        remote._permit = Some(node.parts.waiting_reads.limit.admit(query).ok()?);
        remote.outcome = Err(ForwardError::Unknown);
        // Copy the query, so that it does not keep the whole message in memory.
        Some(Waiter { query: Bytes::copy_from_slice(query), seen, caller: WaitingCaller::Remote(remote) })
    };
    let waiters: Vec<Waiter> = (0..).zip(&forward.requests).filter_map(accept).collect();
    if !waiters.is_empty() {
        add(node, waiters);
    }
}
