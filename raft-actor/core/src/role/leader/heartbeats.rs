//! The messages of a leader that have no entries: heartbeats and probes.

use super::{Leader, ReplicatedPeer};
use crate::check_quorum::AppendRoundTracker;
use crate::common_state::CommonState;
use crate::{AppendEntries, Effects, Entries, LogIndex, LogPosition, Message, NodeId, RepairTarget, Time};

impl Leader {
    /// Sends a heartbeat to all peers (§5.2).
    pub(super) fn send_heartbeats(&mut self, common: &mut CommonState, effects: &mut Effects) {
        self.heartbeat_at = common.now.after(common.settings.heartbeat());
        self.reads.on_round_started(self.rounds.last().next());
        self.first_follower.must_ask_all = false;
        self.first_follower.ask_all_at = Time::NEVER;
        let rest = self.requests_quiescence(common);
        let first = self.rounds.last().next();
        for at in 0..self.peers.len() {
            self.send_heartbeat(common, at, rest, effects);
        }
        self.first_follower.on_heartbeats_sent(first..=self.rounds.last(), common.now);
        self.send_removal_notices(common, effects);
    }

    /// Sends a heartbeat to the peer at this position.
    pub(super) fn send_heartbeat(&mut self, common: &mut CommonState, at: usize, rest: bool, effects: &mut Effects) {
        let ReplicatedPeer { id, progress } = &self.peers[at];
        // The heartbeat refers to an entry that the peer is known to hold. So it never fails the log check, even if
        // it overtakes entries that are in flight.
        let matched = progress.acked_index();
        let prev = common.log().term_at(matched).map_or(LogPosition::ZERO, |term| LogPosition::new(term, matched));
        let about = HeartbeatFields { rest, repair: progress.repair_target() };
        send_empty(&mut self.rounds, common, *id, (prev, matched), about, effects);
    }

    /// Asks a peer whether the entries in flight have arrived, if it answers other messages but has not acknowledged
    /// these for long.
    pub(super) fn probe_if_overdue(&mut self, common: &mut CommonState, peer: NodeId, effects: &mut Effects) {
        let now = common.now;
        let waits = |other: &ReplicatedPeer| other.id == peer && other.progress.oldest_inflight().is_some();
        let Some(at) = self.peers.iter().position(waits) else { return };
        let sent_through = self.entry_to_probe(common, peer, self.peers[at].progress.next().prev());
        let progress = &mut self.peers[at].progress;
        if let Some(term) = common.log().term_at(sent_through)
            && progress.should_probe(&common.settings, now)
        {
            let prev = LogPosition::new(term, sent_through);
            progress.record_probe(self.rounds.last().next(), &common.settings, now);
            send_empty(&mut self.rounds, common, peer, (prev, sent_through), HeartbeatFields::default(), effects);
        }
    }
}

/// The optional fields of an AppendEntries that only heartbeats use.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct HeartbeatFields {
    rest: bool,
    repair: Option<RepairTarget>,
}

/// Sends an AppendEntries without entries. Its commit index is at most `commit_max`.
pub(super) fn send_empty(
    rounds: &mut AppendRoundTracker,
    common: &mut CommonState,
    to: NodeId,
    (prev, commit_max): (LogPosition, LogIndex),
    HeartbeatFields { rest, repair }: HeartbeatFields,
    effects: &mut Effects,
) {
    let message = AppendEntries {
        term: common.term(),
        prev,
        entries: Entries::new(),
        commit: common.commit().min(commit_max),
        round: rounds.next_round(common.now),
        rest,
        repair,
    };
    common.send(to, Message::AppendEntries(message), effects);
}
