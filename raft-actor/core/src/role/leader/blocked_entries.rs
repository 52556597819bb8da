//! Decides when a leader gives way because its entries reach no majority, although its heartbeats do.
//!
//! That happens behind a path that drops large packets. The followers hear their leader, so none of them campaigns, and no write
//! ends. A follower that is only slow or full must cause no election, because another leader would wait for it too. So the rule
//! asks whether entries *arrive*, and not whether they are acknowledged. Each of these counts:
//!
//! - The follower acknowledges entries.
//! - It answers the question that travels behind the entries. It does that without waiting for its disk.
//! - It says that its disk is full, or it gets a snapshot.
//! - The node [reports](crate::LeaderInput::EntriesProgress) that bytes arrive, or that it holds the entries back itself.
//!
//! A leader may step down at any time, so no safety depends on this rule.

use std::time::Duration;

use super::{Leader, NextRole};
use crate::common_state::CommonState;
use crate::progress::Progress;
use crate::{LogIndex, NodeId, PeerState, Time};

/// For how many election timeouts no entry may arrive, and the least time for that. TCP may pause for a few retransmissions.
const PATIENCE_TIMEOUTS: u32 = 3;
const PATIENCE_MIN: Duration = Duration::from_secs(3);
/// How often the patience doubles at most. If no other voter can be elected, the leader returns although it stands back. It then serves
/// reads for longer each time.
const DOUBLINGS_MAX: u32 = 4;

/// A commit index that entries wait behind, and since when they do.
#[derive(Debug, Clone, Copy)]
pub(super) struct StalledCommit {
    commit: LogIndex,
    since: Time,
}

impl Leader {
    pub(crate) fn record_entries_progress(&mut self, peer: NodeId, at: Time) {
        if let Some(progress) = self.peer_progress_mut(peer) {
            progress.record_arrival(at);
        }
    }

    /// Gives way if entries have reached no majority for long, and the voters without them are a majority by themselves.
    pub(crate) fn check_replication(&mut self, common: &mut CommonState) -> NextRole {
        let commit = common.commit();
        self.stalled.take_if(|stalled| stalled.commit != commit);
        if commit == common.log().last().index {
            return NextRole::Stay;
        }
        let since = self.stalled.get_or_insert(StalledCommit { commit, since: common.now }).since;
        let is_blocked = common.now.since(since.max(self.majority_reached_at(common))) >= patience(common);
        if !is_blocked || !self.have_others_a_majority(common) {
            return NextRole::Stay;
        }
        common.precedences.give_way(&common.settings, common.now);
        NextRole::BecomeFollower
    }

    /// Returns the latest time at which a majority got this leader's entries.
    fn majority_reached_at(&self, common: &CommonState) -> Time {
        let reached_at = |id| match self.progress(id) {
            Some(progress) if self.is_excused(common, id, progress) => common.now,
            Some(progress) => progress.arrived_at(),
            None if id == common.id => common.now,
            None => Time::ZERO,
        };
        common.quorum.quorum_value(reached_at).unwrap_or(common.now)
    }

    /// Returns whether a peer gets no entries for another reason than the path to it.
    fn is_excused(&self, common: &CommonState, id: NodeId, progress: &Progress) -> bool {
        progress.acked_index() == common.log().last().index
            || self.is_full(common, id)
            || (progress.status().state == PeerState::Snapshot && self.is_responsive(common, progress))
            || (progress.acked_index() == LogIndex::ZERO
                && !common.identities.may_get_entries(id, common.log().configuration()))
    }

    /// A voter that holds the blocked entries would elect only another holder. If that one's paths are bad too, it cannot commit its
    /// no-op, and serves no read. So holders count only while this leader serves none either.
    fn have_others_a_majority(&self, common: &CommonState) -> bool {
        let held_by = |id| self.progress(id).map_or(common.log().last().index, Progress::acked_index);
        let unblocked = common.quorum.quorum_value(held_by).unwrap_or(LogIndex::ZERO).max(common.commit());
        let can_vote = |peer: &Progress| {
            let is_no_worse = peer.acked_index() <= unblocked || common.commit() < self.noop;
            self.is_responsive(common, peer) && peer.repair_target().is_none() && is_no_worse
        };
        common.quorum.quorum_value(|id| self.progress(id).is_some_and(can_vote)) == Some(true)
    }
}

fn patience(common: &CommonState) -> Duration {
    let first = common.settings.election_timeout_min().saturating_mul(PATIENCE_TIMEOUTS).max(PATIENCE_MIN);
    if !common.precedences.stands_back(common.now) {
        return first;
    }
    first.saturating_mul(1 << common.precedences.times_given_way(&common.settings, common.now).min(DOUBLINGS_MAX))
}
