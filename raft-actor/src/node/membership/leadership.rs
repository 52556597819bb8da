//! Leadership transfers that were requested at this node, or forwarded to it (dissertation 3.10).

use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::{Input, LogPosition, NodeId, ProposalId, Time, TransferOutcome, TransferRefusal};

use crate::callers::Failure;
use crate::envelope::{Forward, ForwardError};
use crate::handle::{Leadership, Responder, StopReason, TransferError, TransferLeadership, decode_transfer};
use crate::node::parts::Part;
use crate::node::requests::incoming;
use crate::node::requests::leader_request::LeaderRequest;
use crate::node::{NodeSetup, RaftNode, requests};

/// Maximum number of transfers that a node keeps at a time.
const TRANSFERS_MAX: usize = 64;

/// A request to transfer leadership.
pub(crate) struct Transfer {
    /// The node that should lead. `None`: any node other than the leader.
    pub(crate) to: Option<NodeId>,
    pub(crate) deadline: Time,
    /// The leader that was asked for this transfer and may have begun it.
    pub(crate) asked: Option<NodeId>,
    pub(crate) responder: Responder<Result<Leadership, TransferError>>,
}

impl Transfer {
    pub(crate) fn answer(self, outcome: Result<Leadership, TransferError>) {
        self.responder.answer(outcome);
    }

    /// Answers the caller, because another leader was elected meanwhile. That is a success if the caller wanted this
    /// leader, or any new one.
    pub(crate) fn answer_superseded(self, new: Leadership) {
        let Leadership { leader, term } = new;
        let is_wanted = self.to.is_none_or(|to| to == leader);
        self.answer(if is_wanted { Ok(new) } else { Err(TransferError::Superseded { leader, term }) });
    }
}

/// The transfers that this node's core has accepted and not answered.
#[derive(Default)]
pub(crate) struct LeadershipTransfers {
    begun: Vec<(ProposalId, Transfer)>,
    /// The term and index of the configuration that removes this leader, if the leader has already tried to transfer
    /// its leadership because of that configuration.
    transferred_for: LogPosition,
}

impl Part for LeadershipTransfers {
    fn from_setup(_: &NodeSetup) -> Self {
        Self::default()
    }

    fn next_deadline(&self, _: &RaftNode) -> Time {
        self.begun.iter().map(|(_, transfer)| transfer.deadline).min().unwrap_or(Time::NEVER)
    }

    fn expire(node: &mut RaftNode, now: Time) {
        for (_, transfer) in node.parts.leadership.begun.extract_if(.., |(_, transfer)| transfer.deadline <= now) {
            transfer.answer(Err(TransferError::TimedOut {}));
        }
    }

    fn on_stop(&mut self, reason: &StopReason) {
        for (_, transfer) in self.begun.drain(..) {
            transfer.answer(Err(TransferError::NodeStopped { reason: reason.clone() }));
        }
    }
}

/// Begins a leadership transfer. Only called on the leader.
pub(crate) fn begin(node: &mut RaftNode, transfer: Transfer, ctx: &mut Context<RaftNode>) {
    let (id, to) = (ProposalId(node.ids.next_id()), transfer.to);
    node.parts.leadership.begun.push((id, transfer));
    node.step(Input::TransferLeadership { id, to }, ctx);
}

/// Transfers the leadership to any other voter. No caller waits for the outcome.
pub(crate) fn transfer_to_any_voter(node: &mut RaftNode, ctx: &mut Context<RaftNode>) {
    let id = ProposalId(node.ids.next_id());
    node.step(Input::TransferLeadership { id, to: None }, ctx);
}

/// Transfers the leadership of a leader that is being removed while it is still a member (dissertation 3.10). So
/// the others need not notice its absence first, and it learns the outcome of the requests that it has served. If
/// the transfer fails, the leader completes the change by itself.
pub(crate) fn transfer_if_being_removed(node: &mut RaftNode, ctx: &mut Context<RaftNode>) {
    if !node.raft.is_being_removed() {
        return;
    }
    let at = node.raft.log().configured_at();
    if std::mem::replace(&mut node.parts.leadership.transferred_for, at) != at {
        transfer_to_any_voter(node, ctx);
    }
}

/// Handles the core's answer to a transfer, which may come long after the request.
pub(crate) fn on_core_decision(node: &mut RaftNode, id: ProposalId, outcome: TransferOutcome) {
    // Requests that had to wait for the leadership transfer can continue, here or at the new leader.
    node.parts.forwarding.retry_after_this_step();
    node.parts.shutdown.transfer_ended(id);
    let begun = &mut node.parts.leadership.begun;
    let Some((_, transfer)) = begun.extract_if(.., |(begun, _)| *begun == id).next() else { return };
    transfer.answer(match outcome {
        TransferOutcome::Done { leader, term } => Ok(Leadership { leader, term }),
        TransferOutcome::Superseded { leader, term } => Err(TransferError::Superseded { leader, term }),
        TransferOutcome::TimedOut => Err(TransferError::TimedOut {}),
        TransferOutcome::Refused(refusal) => Err(match refusal {
            TransferRefusal::NotLeader { leader } => TransferError::NoLeader { leader, is_member: true },
            TransferRefusal::NotVoter { to } => TransferError::NotVoter { to },
            TransferRefusal::NobodyElse => TransferError::NobodyElse {},
            TransferRefusal::InProgress { to } => TransferError::InProgress { to },
            TransferRefusal::CannotApply { to } => TransferError::CannotApply { to },
            // A later version of the core may have more reasons to refuse a transfer. None of them means that the
            // transfer has begun.
            _ => TransferError::TimedOut {},
        }),
    });
}

/// Accepts a transfer that another node has forwarded.
pub(crate) fn accept_forwarded(node: &mut RaftNode, origin: NodeId, forward: Forward, ctx: &mut Context<RaftNode>) {
    let Some(to) = decode_transfer(&forward.requests) else {
        return incoming::refuse(node, origin, &forward, ForwardError::BadRequest);
    };
    let timeout = Duration::from_millis(u64::from(forward.timeout_ms));
    let responder = Responder::remote(forward.id, incoming::reply_sender(node, origin));
    accept(node, TransferLeadership { to, timeout, responder }, ctx);
}

fn accept(node: &mut RaftNode, request: TransferLeadership, ctx: &mut Context<RaftNode>) {
    let TransferLeadership { to, timeout, responder } = request;
    let waiting = node.parts.forwarding.count(|request| matches!(request, LeaderRequest::Transfer(_)));
    if waiting + node.parts.leadership.begun.len() >= TRANSFERS_MAX {
        return responder.answer(Err(TransferError::NoLeader { leader: node.raft.leader(), is_member: true }));
    }
    let deadline = node.clock.now().after(timeout);
    requests::dispatch(node, LeaderRequest::Transfer(Transfer { to, deadline, asked: None, responder }), ctx);
}

impl Handler<TransferLeadership> for RaftNode {
    type Result = ();

    fn handle(&mut self, request: TransferLeadership, ctx: &mut Context<Self>) {
        accept(self, request, ctx);
        self.parts.status.mark_stale();
        self.run_timers(ctx);
    }
}

impl From<Failure> for TransferError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoLeader { leader } => Self::NoLeader { leader, is_member: true },
            Failure::NotMember => Self::NoLeader { leader: None, is_member: false },
            Failure::NotLeading { .. } => Self::NoLeader { leader: None, is_member: true },
            Failure::CannotApply { .. } => Self::NoLeader { leader: None, is_member: true },
            Failure::NodeStopped { reason, .. } => Self::NodeStopped { reason },
            // These failures only occur for commands and queries.
            Failure::TimedOut { .. }
            | Failure::Unknown
            | Failure::Overloaded
            | Failure::DiskFull { .. }
            | Failure::ShuttingDown
            | Failure::BadRequest
            | Failure::NotEncodable { .. }
            | Failure::UnknownToLeader
            | Failure::TooLarge { .. }
            | Failure::QueryPanicked
            | Failure::SessionExpired => Self::TimedOut {},
        }
    }
}
