//! Finds the addresses for the search for a leader, and concludes that a group is destroyed.

use std::time::Duration;

use litemap::LiteMap;
use raft_actor::NodeId;
use raft_actor::internal::remote::ClientNotice;
use tokio::time::Instant;

use super::{NextConnectTarget, PendingRequest, PendingRequests};
use crate::client::address_book::Round;
use crate::client::error::{RemoteError, WaitingFor};
use crate::client::lock;

/// How long an unreachable node is avoided, even if another node names it as the leader.
const AVOID_FOR: Duration = Duration::from_secs(1);
/// How long the refusal of a node counts. The group may have moved there afterwards.
const REFUSAL_LIFETIME: Duration = Duration::from_secs(30);

/// What a client has found out since a leader last answered it.
#[derive(Default)]
pub(super) struct Search {
    round: Round,
    /// The address that was tried last.
    tried: Option<String>,
    /// The leader that answered last.
    served_by: Option<NodeId>,
    /// When each node last refused a request, and why.
    refusals: LiteMap<NodeId, (Instant, Refusal)>,
}

/// Why a node has not served a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Refusal {
    /// The host has the group, or does not say whether it has.
    ForNow,
    NeverHadGroup,
    DestroyedGroup,
}

impl PendingRequests {
    /// Returns the address that the client should connect to next, or `None` if there is no address.
    pub(in crate::client) fn next_address(&mut self) -> Option<String> {
        let Search { round, tried, .. } = &mut self.search;
        let book = lock(&self.pool.book);
        *tried = match self.destination.take() {
            Some(NextConnectTarget::Address(address)) => Some(address),
            Some(NextConnectTarget::Elsewhere) | None => {
                let other = book.next(round).filter(|next| Some(*next) != tried.as_deref());
                other.or_else(|| book.next(round)).map(str::to_owned)
            }
        };
        tried.clone()
    }

    pub(super) fn on_leader_found(&mut self) {
        self.leader_search.on_leader_found();
        self.leaderless = false;
        self.search.served_by = self.connected_node();
        self.search.refusals.clear();
    }

    /// Handles the answer of a node that is not the leader. The answer may name the leader.
    pub(super) fn follow_redirect(
        &mut self,
        leader: Option<NodeId>,
        request: PendingRequest,
        notice: Option<&ClientNotice>,
        now: Instant,
    ) {
        self.record_refusal(Refusal::ForNow, now);
        let since = now.checked_sub(AVOID_FOR).unwrap_or(now);
        let leader = self.connected_node().and_then(|here| self.leader_search.useful_hint(here, leader));
        let address = leader.and_then(|leader| lock(&self.pool.book).address_of(leader, since).map(str::to_owned));
        match address {
            Some(address) => {
                if self.destination.replace(NextConnectTarget::Address(address)).is_none() {
                    self.leader_search.on_redirect();
                }
                self.leave_node();
                self.enqueue(request);
            }
            None => {
                self.leaderless = true;
                let is_halted = matches!(notice, Some(ClientNotice::CannotApply(_)));
                self.retry_later(request, if is_halted { WaitingFor::CannotApply } else { WaitingFor::NoLeader }, now);
            }
        }
    }

    /// Handles the answer of a node that does not run the group, or is shutting down.
    pub(super) fn on_group_missing(&mut self, request: PendingRequest, notice: Option<&ClientNotice>, now: Instant) {
        let refusal = match notice {
            Some(ClientNotice::GroupDestroyed(_)) => Refusal::DestroyedGroup,
            Some(ClientNotice::GroupUnknown(_)) => Refusal::NeverHadGroup,
            Some(_) | None => Refusal::ForNow,
        };
        self.record_refusal(refusal, now);
        if self.is_group_destroyed(request.attempts.first_sent_at().map_or(now, |at| self.epoch.instant(at))) {
            let error = RemoteError::GroupDestroyed { maybe_applied: request.attempts.maybe_applied() };
            return self.complete_request(request, Err(error), now);
        }
        self.leaderless = true;
        let trouble =
            request.trouble.filter(|trouble| matches!(trouble, WaitingFor::NoLeader | WaitingFor::CannotApply));
        self.retry_later(request, trouble.unwrap_or(WaitingFor::NoSuchGroup), now);
    }

    fn record_refusal(&mut self, refusal: Refusal, now: Instant) {
        let Some(node) = self.connected_node() else { return };
        self.search.refusals.retain(|_, (at, _)| now - *at < REFUSAL_LIFETIME);
        if self.search.refusals.insert(node, (now, refusal)).is_none() {
            self.leader_search.on_new_node();
        }
    }

    /// Returns whether the group is gone for good. One host cannot tell, because a group that has moved is destroyed on
    /// its former hosts, too. So every host must have said that it does not have the group.
    fn is_group_destroyed(&self, asked_at: Instant) -> bool {
        let Search { refusals, served_by, .. } = &self.search;
        let lacks_group = |node| refusals.get(&node).is_some_and(|(_, refusal)| *refusal != Refusal::ForNow);
        refusals.values().any(|(_, refusal)| *refusal == Refusal::DestroyedGroup)
            && refusals.values().all(|(_, refusal)| *refusal != Refusal::ForNow)
            && served_by.is_none_or(lacks_group)
            && lock(&self.pool.book).holds_for_all_nodes(asked_at, lacks_group)
    }
}
