//! Leadership transfers that were requested at this node, or forwarded to it (dissertation 3.10).

use std::time::Duration;

use raft_actor_core::{LogPosition, NodeId, ProposalId, Time, TransferOutcome, TransferRefusal};

use crate::callers::Failure;
use crate::envelope::{Forward, ForwardError};
use crate::handle::{Leadership, Responder, StopReason, TransferError, TransferLeadership, decode_transfer};
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::parts::Part;
use crate::node::requests::incoming;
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
    pub(crate) responder: Responder<Result<Leadership, TransferError>>,
}

impl Transfer {
    pub(in crate::node) fn answer(self, outcome: Result<Leadership, TransferError>) {
        self.responder.answer(outcome);
    }

    /// Answers the caller, because another leader was elected meanwhile. That is a success if the caller wanted this
    /// leader, or any new one.
    pub(in crate::node) fn answer_superseded(self, new: Leadership) {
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
    fn from_setup(_: &MemberSetup) -> Self {
        Self::default()
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.begun.iter().map(|(_, transfer)| transfer.deadline).min().unwrap_or(Time::NEVER)
    }

    fn on_stop(&mut self, reason: &StopReason) {
        for (_, transfer) in self.begun.drain(..) {
            transfer.answer(Err(TransferError::NodeStopped { reason: reason.clone() }));
        }
    }
}

impl LeadershipTransfers {
    pub(in crate::node) fn accept(
        &self,
        cx: &mut PartContext<'_>,
        request: TransferLeadership,
        waiting_for_leader: usize,
    ) {
        let TransferLeadership { to, timeout, responder } = request;
        if waiting_for_leader + self.begun.len() >= TRANSFERS_MAX {
            return responder.answer(Err(TransferError::NoLeader { leader: cx.raft.leader(), is_member: true }));
        }
        let transfer = Transfer { to, deadline: cx.now.after(timeout), asked: None, responder };
        cx.order(Order::Dispatch(LeaderRequest::Transfer(transfer)));
    }

    /// Begins a leadership transfer. Only called on the leader.
    pub(in crate::node) fn begin(&mut self, cx: &mut PartContext<'_>, transfer: Transfer) {
        let id = ProposalId(cx.next_id());
        let to = transfer.to;
        self.begun.push((id, transfer));
        cx.order(Order::HandOver(id, to));
    }

    /// Transfers the leadership of a leader that is being removed while it is still a member (dissertation 3.10). So
    /// the others need not notice its absence first, and it learns the outcome of the requests that it has served. If
    /// the transfer fails, the leader completes the change by itself.
    pub(in crate::node) fn transfer_if_being_removed(&mut self, cx: &mut PartContext<'_>) {
        if !cx.raft.is_being_removed() {
            return;
        }
        let at = cx.raft.log().configured_at();
        if std::mem::replace(&mut self.transferred_for, at) != at {
            transfer_to_any_voter(cx);
        }
    }

    /// Handles the core's answer to a transfer, which may come long after the request.
    pub(in crate::node) fn on_core_decision(&mut self, id: ProposalId, outcome: TransferOutcome) {
        let Some((_, transfer)) = self.begun.extract_if(.., |(begun, _)| *begun == id).next() else { return };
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

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>) {
        for (_, transfer) in self.begun.extract_if(.., |(_, transfer)| transfer.deadline <= cx.now) {
            transfer.answer(Err(TransferError::TimedOut {}));
        }
    }
}

/// Transfers the leadership to any other voter. No caller waits for the outcome.
pub(in crate::node) fn transfer_to_any_voter(cx: &mut PartContext<'_>) {
    let id = ProposalId(cx.next_id());
    cx.order(Order::HandOver(id, None));
}

/// Decodes a transfer that another node has forwarded, or refuses it.
pub(in crate::node) fn decode_forward(
    cx: &PartContext<'_>,
    origin: NodeId,
    forward: &Forward,
) -> Option<TransferLeadership> {
    let Some(to) = decode_transfer(&forward.requests) else {
        incoming::refuse(cx, origin, forward, ForwardError::BadRequest);
        return None;
    };
    let timeout = Duration::from_millis(u64::from(forward.timeout_ms));
    let responder = Responder::remote(forward.id, incoming::reply_sender(cx, origin));
    Some(TransferLeadership { to, timeout, responder })
}

impl From<Failure> for TransferError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NoLeader { leader } | Failure::NoServingVoter { leader, .. } => {
                Self::NoLeader { leader, is_member: true }
            }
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
            | Failure::Refused(_)
            | Failure::Unreadable { .. }
            | Failure::SessionExpired => Self::TimedOut {},
        }
    }
}
