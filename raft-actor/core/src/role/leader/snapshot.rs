//! The sender's side of InstallSnapshot (§7): to which peers a leader sends a snapshot, and which entries it keeps for
//! them.

use super::Leader;
use crate::common_state::CommonState;
use crate::progress::Progress;
use crate::{Effect, Effects, LogIndex, NodeId, SendSnapshotOrder};

impl Leader {
    /// Orders the newest snapshot to be sent to a peer that needs compacted entries ("the leader must occasionally send
    /// snapshots to followers that lag behind", §7). It does so once, until the peer acknowledges it or sending fails.
    pub(super) fn send_snapshot_if_wanted(
        &mut self,
        common: &CommonState,
        peer: NodeId,
        progress: &mut Progress,
        effects: &mut Effects,
    ) {
        if !progress.wants_snapshot() {
            return;
        }
        // The snapshot covers all compacted entries, because only entries that a snapshot covers are compacted.
        let Some(snapshot) = common.compaction.snapshot() else { return };
        let position = snapshot.position;
        let round = self.rounds.next_round(common.now);
        progress.record_snapshot_sent(position.index, round);
        effects.push(Effect::SendSnapshot(SendSnapshotOrder { peer, term: common.term(), round, position }));
    }

    /// Returns the index after which active followers still need entries, so that these are not compacted yet. A peer that
    /// is being sent a snapshot needs the entries after it, or it would need another snapshot next.
    pub(crate) fn needed_after(&self, common: &CommonState) -> Option<LogIndex> {
        self.active_peers(common).map(Progress::needed_after).min()
    }

    /// Like [`needed_after`](Self::needed_after), only for the followers that catch up from a snapshot.
    pub(crate) fn needed_after_snapshot(&self, common: &CommonState) -> Option<LogIndex> {
        self.active_peers(common).filter(|peer| peer.follows_snapshot()).map(Progress::needed_after).min()
    }

    fn active_peers(&self, common: &CommonState) -> impl Iterator<Item = &Progress> {
        let patience = common.settings.election_timeout_min();
        self.peers().map(|(_, peer)| peer).filter(move |peer| common.now.since(peer.last_contact()) < patience)
    }
}
