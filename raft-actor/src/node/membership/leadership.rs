//! Leadership transfers that were requested at this node, or forwarded to it (dissertation 3.10).

use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::{Input, NodeId, ProposalId, Time, TransferOutcome, TransferRefusal};

use crate::callers::Failure;
use crate::envelope::{Forward, ForwardError};
use crate::handle::{Asker, Leadership, StopReason, TransferError, TransferLeadership, decode_transfer};
use crate::node::RaftNode;
use crate::node::requests::leader_request::LeaderRequest;

/// Maximum number of transfers that a node keeps at a time.
const TRANSFERS_MAX: usize = 64;

/// A request to transfer leadership.
pub(crate) struct Transfer {
    /// The node that should lead. `None`: any node other than the leader.
    pub(crate) to: Option<NodeId>,
    pub(crate) deadline: Time,
    /// The leader that was asked for this transfer and may have begun it.
    pub(crate) asked: Option<NodeId>,
    pub(crate) asker: Asker<Result<Leadership, TransferError>>,
}

impl Transfer {
    pub(crate) fn answer(self, outcome: Result<Leadership, TransferError>) {
        self.asker.answer(outcome);
    }

    /// Answers the caller, because another leader was elected meanwhile. That is a success if the caller wanted this
    /// leader, or any new one.
    pub(crate) fn superseded_by(self, new: Leadership) {
        let Leadership { leader, term } = new;
        let is_wanted = self.to.is_none_or(|to| to == leader);
        self.answer(if is_wanted { Ok(new) } else { Err(TransferError::Superseded { leader, term }) });
    }
}

/// The transfers that this node's core has accepted and not answered.
#[derive(Default)]
pub(crate) struct Transfers {
    begun: Vec<(ProposalId, Transfer)>,
}

impl Transfers {
    /// Returns the earliest deadline of the transfers.
    pub(crate) fn earliest_deadline(&self) -> Time {
        self.begun.iter().map(|(_, transfer)| transfer.deadline).min().unwrap_or(Time::NEVER)
    }

    /// Fails the transfers whose deadlines have passed.
    pub(crate) fn expire(&mut self, now: Time) {
        for (_, transfer) in self.begun.extract_if(.., |(_, transfer)| transfer.deadline <= now) {
            transfer.answer(Err(TransferError::TimedOut {}));
        }
    }

    /// Fails all transfers, because the node stops.
    pub(crate) fn fail_all(&mut self, reason: &StopReason) {
        for (_, transfer) in self.begun.drain(..) {
            transfer.answer(Err(TransferError::NodeStopped { reason: reason.clone() }));
        }
    }
}

impl RaftNode {
    /// Begins a leadership transfer. Only called on the leader.
    pub(crate) fn begin_transfer(&mut self, transfer: Transfer, ctx: &mut Context<Self>) {
        let (id, to) = (ProposalId(self.requests.next_id()), transfer.to);
        self.transfers.begun.push((id, transfer));
        self.step(Input::TransferLeadership { id, to }, ctx);
    }

    /// Handles the core's answer to a transfer, which may come long after the request.
    pub(crate) fn transfer_answered(&mut self, id: ProposalId, outcome: TransferOutcome) {
        // Requests that had to wait for the leadership transfer can continue, here or at the new leader.
        self.retry_after_this_step();
        self.transfer_ended(id);
        let Some((_, transfer)) = self.transfers.begun.extract_if(.., |(begun, _)| *begun == id).next() else { return };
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
    pub(crate) fn transfer_forwarded_to_us(&mut self, origin: NodeId, forward: Forward, ctx: &mut Context<Self>) {
        let Some(to) = decode_transfer(&forward.requests) else {
            return self.refuse_forward(origin, &forward, ForwardError::BadRequest);
        };
        let timeout = Duration::from_millis(u64::from(forward.timeout_ms));
        let asker = Asker::remote(forward.id, self.outlet(origin));
        self.accept_transfer(TransferLeadership { to, timeout, asker }, ctx);
    }

    fn accept_transfer(&mut self, request: TransferLeadership, ctx: &mut Context<Self>) {
        let TransferLeadership { to, timeout, asker } = request;
        let waiting = self.to_leader.count(|request| matches!(request, LeaderRequest::Transfer(_)));
        if waiting + self.transfers.begun.len() >= TRANSFERS_MAX {
            return asker.answer(Err(TransferError::NoLeader { leader: self.raft.leader(), is_member: true }));
        }
        let deadline = self.clock.now().after(timeout);
        self.dispatch(LeaderRequest::Transfer(Transfer { to, deadline, asked: None, asker }), ctx);
    }
}

impl Handler<TransferLeadership> for RaftNode {
    type Result = ();

    fn handle(&mut self, request: TransferLeadership, ctx: &mut Context<Self>) {
        self.accept_transfer(request, ctx);
        self.status_is_stale = true;
        self.run_timers(ctx);
    }
}

impl From<Failure> for TransferError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoLeader { leader } => Self::NoLeader { leader, is_member: true },
            Failure::NotMember => Self::NoLeader { leader: None, is_member: false },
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
