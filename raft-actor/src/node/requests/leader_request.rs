//! Requests that only a leader can serve.

use bytes::Bytes;
use raft_actor_core::{Configuration, Time};

use crate::callers::{Failure, WaitingCallers};
use crate::envelope::ForwardKind;
use crate::handle::{TransferError, WriteBatch, encode_transfer, encode_wanted};
use crate::node::membership::changes::Change;
use crate::node::membership::leadership::Transfer;

/// A request that only a leader can serve, from callers at this node or at the node that forwarded it.
pub(crate) enum LeaderRequest {
    /// Commands to replicate, and the callers that wait for their responses.
    Write(WriteBatch),
    /// Callers of linearizable reads. The queries stay with the callers until the state machine answers them.
    /// `by_lease`: the leader may rely on its lease instead of asking a majority.
    Read { waiting: WaitingCallers, by_lease: bool },
    /// A request to change the membership. Boxed, because it is much larger than the other requests.
    Change(Box<Change>),
    /// A request to transfer the leadership.
    Transfer(Transfer),
}

impl LeaderRequest {
    /// Returns whether another node forwarded this request. Such a request is never forwarded again.
    pub(crate) fn is_remote(&self) -> bool {
        match self {
            Self::Write(WriteBatch { waiting, .. }) | Self::Read { waiting, .. } => waiting.is_remote(),
            Self::Change(change) => change.responder.is_remote(),
            Self::Transfer(transfer) => transfer.responder.is_remote(),
        }
    }

    pub(crate) fn is_read(&self) -> bool {
        matches!(self, Self::Read { .. })
    }

    /// Returns whether this request may be sent again if its answer is lost. A read changes nothing. A repeated
    /// leadership transfer joins the one that is in progress, or finds that another node leads.
    pub(crate) fn may_repeat(&self) -> bool {
        matches!(self, Self::Read { .. } | Self::Transfer(_))
    }

    /// Returns what kind of request the leader gets. For reads, that is only a request for the read index, unless it `has_queries`.
    pub(crate) fn kind(&self, has_queries: bool) -> ForwardKind {
        match self {
            Self::Read { by_lease: false, .. } if has_queries => ForwardKind::Read,
            Self::Read { by_lease: true, .. } if has_queries => ForwardKind::LeaseRead,
            Self::Write(_) => ForwardKind::Write,
            Self::Read { by_lease: false, .. } => ForwardKind::ReadIndex,
            Self::Read { by_lease: true, .. } => ForwardKind::LeaseReadIndex,
            Self::Change(_) => ForwardKind::Membership,
            Self::Transfer(_) => ForwardKind::Transfer,
        }
    }

    /// Encodes the queries of reads, for a leader that has to answer them.
    pub(crate) fn encode_queries(&self) -> Option<Vec<Bytes>> {
        if let Self::Read { waiting, .. } = self { waiting.encode_queries() } else { None }
    }

    /// Encodes the request for the leader.
    pub(crate) fn encode(&self) -> Vec<Bytes> {
        match self {
            Self::Write(batch) => batch.commands.each().collect(),
            // The leader only tells the read index. This node answers the reads (dissertation 6.4).
            Self::Read { .. } => vec![Bytes::new()],
            Self::Change(change) => encode_wanted(&change.wanted, change.instead_of.as_ref(), change.purpose),
            Self::Transfer(transfer) => vec![encode_transfer(transfer.to)],
        }
    }

    /// Returns the earliest deadline of the callers, or an earlier time.
    pub(crate) fn earliest_deadline(&self) -> Time {
        match self {
            Self::Write(WriteBatch { waiting, .. }) | Self::Read { waiting, .. } => waiting.earliest_deadline(),
            Self::Change(change) => change.deadline,
            Self::Transfer(transfer) => transfer.deadline,
        }
    }

    /// Returns the time at which the deadlines of all callers have passed.
    pub(crate) fn latest_deadline(&self) -> Time {
        match self {
            Self::Write(WriteBatch { waiting, .. }) | Self::Read { waiting, .. } => waiting.latest_deadline(),
            Self::Change(change) => change.deadline,
            Self::Transfer(transfer) => transfer.deadline,
        }
    }

    /// Fails all callers.
    pub(crate) fn fail(self, failure: Failure) {
        match self {
            Self::Write(WriteBatch { waiting, .. }) | Self::Read { waiting, .. } => waiting.fail(failure),
            Self::Change(change) => change.answer(Err(failure.into())),
            Self::Transfer(transfer) => transfer.answer(Err(failure.into())),
        }
    }

    /// Fails the callers of a parked request whose deadlines have passed. Returns the request if others still wait.
    pub(crate) fn expire_parked(self, now: Time, failure: Failure) -> Option<Self> {
        if now < self.earliest_deadline() {
            return Some(self);
        }
        match self {
            // These callers learn that nothing was applied, so their commands must not be applied later.
            Self::Write(batch) => batch.remove_expired(now, &failure).map(Self::Write),
            Self::Read { mut waiting, by_lease } => {
                waiting.expire(now, failure);
                (waiting.earliest_deadline() != Time::NEVER).then_some(Self::Read { waiting, by_lease })
            }
            Self::Change(_) | Self::Transfer(_) => {
                self.fail(failure);
                None
            }
        }
    }

    /// Fails the callers of a forwarded request whose deadlines have passed. Returns the request if others still wait.
    /// `latest`: the configuration as this node knows it.
    pub(crate) fn expire_forwarded(mut self, now: Time, latest: &Configuration) -> Option<Self> {
        if now < self.earliest_deadline() {
            return Some(self);
        }
        match self {
            // Only the callers are removed, not their commands, because the leader's answer refers to each command by
            // its position in the request.
            Self::Write(ref mut batch) => batch.waiting.expire(now, Failure::TimedOut { maybe_applied: true }),
            Self::Read { ref mut waiting, .. } => waiting.expire(now, Failure::TimedOut { maybe_applied: false }),
            Self::Change(change) => {
                change.time_out(latest);
                return None;
            }
            Self::Transfer(transfer) => {
                transfer.answer(Err(TransferError::TimedOut {}));
                return None;
            }
        }
        (self.earliest_deadline() != Time::NEVER).then_some(self)
    }
}
