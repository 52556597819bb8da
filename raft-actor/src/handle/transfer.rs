//! The message that asks a node to transfer the leadership, and its form on the wire if another node leads.

use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{NodeId, Term};
use serde::{Deserialize, Serialize};

use super::responder::{ForwardableOutcome, Responder};
use crate::callers::TransferError;
use crate::encoding::{decode_record, encode_to_bytes};
use crate::envelope::ForwardError;

/// The leader of the group, and its term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    /// The id of the node that leads the group.
    pub leader: NodeId,
    /// The term of this leader.
    pub term: Term,
}

/// Asks a node to transfer the leadership, and to send the outcome to the caller.
pub(crate) struct TransferLeadership {
    /// The new leader. With `None`, the leader chooses one.
    pub(crate) to: Option<NodeId>,
    pub(crate) timeout: Duration,
    pub(crate) responder: Responder<Result<Leadership, TransferError>>,
}

/// The leader's answer to a forwarded transfer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum TransferReply {
    Done(Leadership),
    NotVoter { to: NodeId },
    NobodyElse,
    InProgress { to: NodeId },
    TimedOut,
    Superseded(Leadership),
    CannotApply { to: NodeId },
}

impl ForwardableOutcome for Result<Leadership, TransferError> {
    fn to_wire(self) -> Result<Bytes, ForwardError> {
        let verdict = match self {
            Ok(leadership) => TransferReply::Done(leadership),
            Err(TransferError::NotVoter { to }) => TransferReply::NotVoter { to },
            Err(TransferError::NobodyElse {}) => TransferReply::NobodyElse,
            Err(TransferError::InProgress { to }) => TransferReply::InProgress { to },
            Err(TransferError::CannotApply { to }) => TransferReply::CannotApply { to },
            Err(TransferError::TimedOut {}) => TransferReply::TimedOut,
            Err(TransferError::Superseded { leader, term }) => TransferReply::Superseded(Leadership { leader, term }),
            // The node that forwarded the transfer tries the next leader, until the deadline.
            Err(TransferError::NoLeader { leader, .. }) => return Err(ForwardError::NotLeader { leader }),
            Err(TransferError::NodeStopped { .. }) => return Err(ForwardError::Unknown),
        };
        encode_to_bytes(&verdict).map_err(|_| ForwardError::Unknown)
    }
}

/// Decodes the leader's answer to a transfer that this node forwarded. Returns `None` if the leader did not start the
/// transfer, so that it can be sent again.
pub(crate) fn from_wire(outcome: Result<Bytes, ForwardError>) -> Option<Result<Leadership, TransferError>> {
    let unknown = Err(TransferError::TimedOut {});
    Some(match outcome {
        Ok(bytes) => match decode_record::<TransferReply>(&bytes) {
            Ok(TransferReply::Done(leadership)) => Ok(leadership),
            Ok(TransferReply::NotVoter { to }) => Err(TransferError::NotVoter { to }),
            Ok(TransferReply::NobodyElse) => Err(TransferError::NobodyElse {}),
            Ok(TransferReply::InProgress { to }) => Err(TransferError::InProgress { to }),
            Ok(TransferReply::CannotApply { to }) => Err(TransferError::CannotApply { to }),
            Ok(TransferReply::TimedOut) => unknown,
            Ok(TransferReply::Superseded(Leadership { leader, term })) => {
                Err(TransferError::Superseded { leader, term })
            }
            // A newer build sent an answer that this one does not know.
            Err(_) => unknown,
        },
        Err(ForwardError::NotLeader { .. } | ForwardError::ShuttingDown) => return None,
        Err(
            ForwardError::Overloaded
            | ForwardError::BadRequest
            | ForwardError::SessionExpired
            | ForwardError::Unknown
            | ForwardError::Forgotten,
        ) => unknown,
    })
}

/// Encodes a transfer for the leader.
pub(crate) fn encode(to: Option<NodeId>) -> Bytes {
    encode_to_bytes(&to).expect("MessagePack can hold an optional number")
}

/// Decodes a forwarded transfer. Returns `None` if it is not valid.
pub(crate) fn decode_request(requests: &[Bytes]) -> Option<Option<NodeId>> {
    match requests {
        [request] => decode_record(request).ok(),
        [] | [_, ..] => None,
    }
}
