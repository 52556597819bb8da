//! How a leader repairs members that have lost entries. `log_repair` explains why this is sufficient.

use super::Leader;
use crate::common_state::CommonState;
use crate::{AppendEntriesReply, AppendOutcome, DamageId, LogIndex, LostEntriesReport, NodeId};

impl Leader {
    /// Checks whether a reply shows that its sender has lost log entries.
    ///
    /// If the sender's storage has found the damage, the reply says so. Otherwise the leader notices a loss when the
    /// sender refuses entries that it had acknowledged: its disk holds an older copy, or its log was truncated at a
    /// position that looks like its end. The next heartbeat then reports the loss, and the sender marks its log as
    /// damaged.
    pub(super) fn detect_loss(&mut self, from: NodeId, reply: &AppendEntriesReply, common: &mut CommonState) {
        let AppendEntriesReply { term: _, round, outcome, damage } = *reply;
        let last = common.log().last().index;
        let last_round = self.rounds.last();
        let is_peer = self.progress(from).is_some();
        let Some(progress) = self.peer_progress_mut(from) else { return };
        let (holds, is_contradicted) = match outcome {
            AppendOutcome::Matched { durable } => (durable, false),
            AppendOutcome::Conflict { refused, hint } => {
                // If this leader has compacted the entries around the hint, the result is its last compacted entry. That may
                // lie above the hint, and the peer does not hold the entries in between, so use at most the hint.
                let holds = common.log().last_index_at_most(hint.term, hint.index).index.min(hint.index);
                (holds, progress.is_contradicted_by(refused, round))
            }
            // The caller has dropped this reply, because it does not tell anything about the sender's log.
            AppendOutcome::Stale => return,
        };
        let lost = match damage {
            Some(damage)
                if progress.repair_target().is_some_and(|known| known.damage == damage) && !is_contradicted =>
            {
                return;
            }
            // This reply may be an old one, sent before the damage that it reports was repaired.
            Some(_) if !progress.is_after_match(round) => return,
            Some(damage) => damage,
            None if is_contradicted && is_peer => DamageId::found_by_leader(last_round),
            None => {
                let is_match = matches!(outcome, AppendOutcome::Matched { .. });
                let is_repaired = is_match && progress.record_repair(holds, last_round);
                self.has_match_moved |= is_repaired;
                return;
            }
        };
        let acknowledged = progress.acked_index();
        progress.mark_damaged(lost, holds, last, last_round);
        if is_peer && acknowledged > holds {
            common.losses.add(from, acknowledged, holds);
        }
        // Send a heartbeat now, because the next one may be far away in a quiescent group.
        self.wake(common);
        self.heartbeat_at = common.now;
    }
}

/// The cases in which this member, as a leader, noticed that a follower had lost acknowledged entries.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FollowerEntryLosses {
    latest: Option<LostEntriesReport>,
}

impl FollowerEntryLosses {
    fn add(&mut self, member: NodeId, acknowledged: LogIndex, holds: LogIndex) {
        let number = self.latest.map_or(1, |loss| loss.number + 1);
        self.latest = Some(LostEntriesReport { number, member, acknowledged, holds });
    }

    pub(crate) fn latest(&self) -> Option<LostEntriesReport> {
        self.latest
    }
}
