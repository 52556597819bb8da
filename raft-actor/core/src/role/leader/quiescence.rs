//! Quiescence: in an idle group the leader sends no heartbeats, and its followers expect none.
//!
//! Only the availability of a leader depends on this, never which entries are committed. A quiescent leader still asks
//! a quorum before it serves a request that needs one, and a quiescent follower votes by the usual rules. If the leader
//! is gone, three things end the quiescence of its followers:
//!
//! - The leader's host reports that it is alive, once for all its groups. When it falls silent, its followers stop
//!   being quiescent ([`PeerInput::HostSilent`](crate::PeerInput::HostSilent)).
//! - Any activity in the group ends it as well: a request, a message from a member that is not quiescent, or one from a
//!   server that could be elected.
//! - The leader sends a heartbeat every [`rest_ms_max`](crate::Settings::rest_ms_max), and followers stay quiescent for
//!   at most twice that time without one.
//!
//! Leases (dissertation 6.4.1) are independent of all this. A leader's lease relies on heartbeats that were answered,
//! so it expires while the leader is quiescent. The next read then wakes the group and is confirmed by a quorum. A
//! follower's lease promise counts from when the follower itself heard the leader. The events that end its quiescence
//! can only extend the promise: when woken, the follower acts as if it had heard the leader just then, and the silence
//! of a host does not change when it last did. So quiescence makes no vote possible earlier than without it.
//!
//! A leader becomes quiescent after all other members. It asks them to with a heartbeat
//! ([`AppendEntries::rest`](crate::AppendEntries::rest)), and the acknowledged index in the reply shows which of them
//! did.

use super::Leader;
use crate::common_state::CommonState;
use crate::{NodeId, Round, Time};

/// A leader's progress towards quiescence of its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quiescence {
    /// The group is not quiescent. It was last active at `since`.
    Active { since: Time },
    /// The leader asks the other members to become quiescent, in all heartbeats from this message number on.
    Requested { first: Round },
    /// All members are quiescent.
    Reached,
}

impl Leader {
    pub(crate) fn is_quiescent(&self) -> bool {
        self.quiescence == Quiescence::Reached
    }

    /// Wakes the leader, or restarts the idle time, because the group is active.
    pub(crate) fn wake(&mut self, common: &CommonState) {
        if self.is_quiescent() {
            // Let the other members know at once that there is a leader.
            self.heartbeat_at = common.now;
            self.quorum_check_at = common.now.after(common.settings.election_timeout_min());
            self.woken_at = Some(common.now);
        }
        self.quiescence = Quiescence::Active { since: common.now };
    }

    /// Handles the report that a host has gone silent. If a member runs there, the leader stops being quiescent and
    /// checks its quorum.
    pub(crate) fn on_host_silent(&mut self, host: NodeId, common: &CommonState) {
        if self.is_quiescent() && self.progress(host).is_some() {
            self.wake(common);
        }
    }

    /// Returns whether this leader counts as alive when a server asks for a pre-vote or a vote: it is in contact with
    /// its quorum, is quiescent, or was woken a moment ago and is about to ask its quorum. This is not enough to serve
    /// requests: a lease relies only on heartbeats that were answered.
    pub(crate) fn is_alive(&self, common: &CommonState) -> bool {
        let timeout = common.settings.election_timeout_min();
        self.is_quiescent()
            || self.is_in_contact(common)
            || self.woken_at.is_some_and(|woken| common.now.since(woken) < timeout)
    }

    /// Returns whether the next heartbeats should ask the other members to become quiescent.
    pub(super) fn requests_quiescence(&mut self, common: &CommonState) -> bool {
        let is_idle = match self.quiescence {
            Quiescence::Active { since } => {
                common.settings.quiesce_after().is_some_and(|quiesce_after| common.now.since(since) >= quiesce_after)
            }
            Quiescence::Requested { .. } => true,
            Quiescence::Reached => {
                // Check that a quorum answers this heartbeat. If it does not, this member no longer leads.
                self.quorum_check_at = common.now.after(common.settings.election_timeout_min());
                true
            }
        };
        if !is_idle || !self.has_no_work(common) {
            if !matches!(self.quiescence, Quiescence::Active { .. }) {
                self.quiescence = Quiescence::Active { since: common.now };
            }
            return false;
        }
        if !matches!(self.quiescence, Quiescence::Requested { .. }) {
            self.quiescence = Quiescence::Requested { first: self.rounds.last().next() };
        }
        true
    }

    /// Becomes quiescent if all other members are.
    pub(super) fn become_quiescent_if_all_are(&mut self, common: &CommonState) {
        let Quiescence::Requested { first } = self.quiescence else { return };
        if self.peers.iter().all(|peer| peer.progress.acked_round() >= first) && self.has_no_work(common) {
            self.quiescence = Quiescence::Reached;
            self.heartbeat_at = common.now.after(common.settings.quiescence_max());
            self.quorum_check_at = self.heartbeat_at.after(common.settings.election_timeout_min());
        }
    }

    /// Returns whether no work is left: all entries are committed, and durable on all members.
    fn has_no_work(&self, common: &CommonState) -> bool {
        let last = common.log().last().index;
        common.commit() == last
            && common.outbox.durable() == last
            && common.outbox.oldest_unconfirmed().is_none()
            && common.transfer.is_none()
            && self.reads.is_empty()
            && self.removed.is_empty()
            && !self.may_need_configuration
            && common.log().configuration().is_settled()
            && self.peers.iter().all(|peer| peer.progress.matched() == last)
    }
}
