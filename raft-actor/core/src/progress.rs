//! The replication state of one peer, as its leader sees it (§5.3; pipelining: dissertation 10.2.1).
//!
//! A peer begins in state *probe*: the leader guesses where the logs agree and sends one message at a time. A refusal
//! carries a hint that skips a whole term. The first accepted message changes the state to *replicate*: several
//! messages may be in flight, limited in number, and in bytes by what the link carries (`inflight_window`). Two messages may
//! leave at once, and further ones are spread over the measured round trip. Entries that wait meanwhile travel in the next
//! message, so higher load makes larger batches and not more messages.
//!
//! A lost message cannot block the window for ever. If a message has been in flight for longer than a heartbeat while
//! the peer does answer, the leader sends an empty message to ask whether the entries arrived. A refusal changes the
//! state back to probe.
//!
//! If the peer needs entries that are compacted, the state changes to *snapshot* (§7). The leader sends a snapshot, and
//! apart from that only heartbeats, until the peer acknowledges an index from which the log continues, in reply to any
//! message. If sending the snapshot fails, the state changes back to probe.

use std::collections::VecDeque;
use std::time::Duration;

use crate::{
    DamageId, InflightWindow, Log, LogIndex, LogPosition, PeerState, PeerStatus, RepairTarget, Round, Settings, Time,
    prefetch,
};

/// The replication state of one peer.
#[derive(Debug, Clone)]
pub(crate) struct Progress {
    /// The highest index that is known to be durable on the peer and to match the leader's log. It decreases only if
    /// the peer has lost entries.
    matched: LogIndex,
    /// The number of the last message sent before the peer's match index last changed, or its repair ended. If the peer
    /// answers a later message by refusing an entry at or below that index, it has lost that entry.
    matched_since: Round,
    /// Set while the peer has lost entries: the id of that loss, and the index through which the peer must hold the log
    /// to be repaired.
    repair: Option<RepairTarget>,
    /// The next index to send. Always above `matched`.
    next: LogIndex,
    state: PeerState,
    /// The snapshot that is being sent to the peer.
    snapshot: Option<InflightSnapshot>,
    /// Set while the peer cannot be reached. Until it answers, it is sent neither entries nor snapshots, only
    /// heartbeats.
    unreachable: bool,
    /// The messages with entries that are in flight, oldest first.
    inflight: VecDeque<InflightAppend>,
    inflight_bytes: u64,
    window: InflightWindow,
    /// Whether the peer was sent a snapshot, and has not reached the end of the log since.
    follows_snapshot: bool,
    /// The number of the last message sent before this server became a peer, lost entries or changed its disk. Replies
    /// to that message and to earlier ones are ignored.
    joined_after: Round,
    /// The number of the last message sent before the current state was entered. Refusals of that message and of
    /// earlier ones are outdated.
    state_since: Round,
    /// The last empty message that asked whether entries arrived: its number, and when it was sent.
    asked: Option<(Round, Time)>,
    /// The same for an earlier question, whose answer may still be on its way.
    awaited_answer: Option<(Round, Time)>,
    /// The smoothed time between sending entries and receiving their acknowledgement.
    round_trip: Duration,
    /// The highest number of a message that the peer has answered.
    echoed: Round,
    /// When the latest message that the peer has answered was sent. The peer still followed this leader at that time.
    contact: Time,
    /// When the peer was last heard from.
    heard_at: Option<Time>,
    /// When entries were last known to arrive at the peer; see `blocked_entries`.
    arrived_at: Time,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(Progress {
    relative: [inflight, asked, contact],
    exact: [matched, matched_since, repair, next, state, snapshot, unreachable, inflight_bytes, joined_after,
        state_since, round_trip, echoed],
    // No explored log fills the smallest window, and no explored snapshot has a size. No explored input checks the arrivals.
    left_out: [window, follows_snapshot, arrived_at, awaited_answer],
    // Otherwise it only serves the status.
    only_if: |_progress, key| key.checks_presence => heard_at
});

/// A message with entries that is in flight.
#[derive(Debug, Clone)]
struct InflightAppend {
    round: Round,
    prev: LogIndex,
    through: LogIndex,
    bytes: u64,
    /// The size of the messages that were in flight when this one was sent.
    bytes_before: u64,
    sent_at: Time,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(InflightAppend {
    relative: [sent_at],
    exact: [round, prev, through, bytes],
    // It only serves the window.
    left_out: [bytes_before]
});

/// A snapshot that is being sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct InflightSnapshot {
    round: Round,
    /// The snapshot covers at least this index, so the peer needs the entries after it next.
    covered: LogIndex,
}

/// The entries to send in one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AppendBatch {
    pub(crate) prev: LogPosition,
    pub(crate) through: LogPosition,
    bytes: u64,
}

/// What the leader does when a peer refuses an AppendEntries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RejectionAction {
    /// The leader accepts the refusal, and continues to send from another index.
    Used,
    /// The refusal is outdated and changes nothing.
    Late,
}

/// Number of messages with entries that may always be in flight, regardless of the round trip.
const APPENDS_UNPACED: usize = 2;

/// A message may be lost if it has been in flight for longer than this many round trips (and a heartbeat).
const LOSS_ROUND_TRIPS: u32 = 4;

/// Maximum time that counts as a round trip. Otherwise one pause of a process or a disk would slow the pace of
/// many later messages.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

impl Progress {
    /// Returns the state of a new peer, when the leader is elected or the peer is added. The first guess is that the
    /// peer's log ends like the leader's, at `last` (§5.3). `last_round` is the number of the last message sent to any
    /// peer.
    pub(crate) fn new(last: LogIndex, last_round: Round, now: Time) -> Self {
        Self {
            matched: LogIndex::ZERO,
            matched_since: last_round,
            repair: None,
            next: last.next(),
            state: PeerState::Probe,
            snapshot: None,
            unreachable: false,
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            window: InflightWindow::default(),
            follows_snapshot: false,
            joined_after: last_round,
            state_since: last_round,
            asked: None,
            awaited_answer: None,
            round_trip: Duration::ZERO,
            echoed: Round::ZERO,
            contact: now,
            heard_at: None,
            arrived_at: now,
        }
    }

    /// Returns the index through which the peer's log counts towards majorities: zero while the peer lacks entries that
    /// it had acknowledged.
    pub(crate) fn matched(&self) -> LogIndex {
        if self.repair.is_some() { LogIndex::ZERO } else { self.matched }
    }

    /// Returns the index through which the peer has acknowledged the log. For a damaged peer this is the part that it
    /// has recovered, which does not count towards majorities yet.
    pub(crate) fn acked_index(&self) -> LogIndex {
        self.matched
    }

    /// Restarts replication because the peer has another disk. That disk may lack all entries that the peer
    /// acknowledged before, and replies to earlier messages are outdated.
    pub(crate) fn reset_for_new_disk(&mut self, last_round: Round) {
        *self = Self::new(LogIndex::ZERO, last_round, self.contact);
    }

    /// Returns the entries that the peer must hold to be repaired, if it has lost some.
    pub(crate) fn repair_target(&self) -> Option<RepairTarget> {
        self.repair
    }

    /// Returns whether the peer has lost entries that it had acknowledged, because it refused index `refused` in reply
    /// to message number `round`. Acknowledged entries keep matching while this leader leads, but a refusal of an
    /// earlier message may arrive late.
    pub(crate) fn is_contradicted_by(&self, refused: LogIndex, round: Round) -> bool {
        refused <= self.matched && self.is_after_match(round)
    }

    /// Returns whether message number `round` was sent after the peer acknowledged its current match index. Only the
    /// reply to such a message can show that the peer has lost acknowledged entries.
    pub(crate) fn is_after_match(&self, round: Round) -> bool {
        round > self.matched_since
    }

    /// Records that the peer has lost entries, which this leader did not know. The peer may have lost every entry that
    /// it ever acknowledged, and may still hold the log through `guess`. `last` is the leader's last index,
    /// `last_round` the number of the last message sent to any peer.
    pub(crate) fn mark_damaged(&mut self, damage: DamageId, guess: LogIndex, last: LogIndex, last_round: Round) {
        self.repair = Some(RepairTarget { damage, through: last });
        self.matched = LogIndex::ZERO;
        self.matched_since = last_round;
        self.next = guess.next();
        // Ignore the replies to all messages sent so far, because the peer may have sent them before it lost entries.
        self.joined_after = last_round;
        self.enter_state(PeerState::Probe, last_round);
    }

    /// Records that the peer durably holds the log through `durable` and reports no damage. Returns whether this
    /// completes a repair. The replies to messages through `last_round` may then still report the damage.
    pub(crate) fn record_repair(&mut self, durable: LogIndex, last_round: Round) -> bool {
        let is_repaired = self.repair.take_if(|target| target.through <= durable).is_some();
        if is_repaired {
            self.matched_since = last_round;
        }
        is_repaired
    }

    /// Returns whether a reply to message number `round` counts. It does not if the server has since been removed and
    /// added again, has lost entries, or has changed its disk.
    pub(crate) fn is_current_round(&self, round: Round) -> bool {
        round > self.joined_after
    }

    pub(crate) fn next(&self) -> LogIndex {
        self.next
    }

    /// Returns the highest number of a message that the peer has answered.
    pub(crate) fn acked_round(&self) -> Round {
        self.echoed
    }

    /// Returns when the latest message that the peer has answered was sent.
    pub(crate) fn last_contact(&self) -> Time {
        self.contact
    }

    pub(crate) fn arrived_at(&self) -> Time {
        self.arrived_at
    }

    pub(crate) fn record_arrival(&mut self, at: Time) {
        self.arrived_at = self.arrived_at.max(at);
    }

    pub(crate) fn status(&self) -> PeerStatus {
        PeerStatus { matched: self.matched(), state: self.state, last_contact: self.heard_at }
    }

    /// Returns the next batch, if there are entries to send and the window has space.
    pub(crate) fn next_batch(&mut self, log: &Log, settings: &Settings, now: Time) -> Option<AppendBatch> {
        let prev_index = self.next.prev();
        if prev_index < log.base().index && !self.unreachable && self.state != PeerState::Snapshot {
            // The entries that the peer needs are compacted, so it needs a snapshot (§7).
            self.enter_state(PeerState::Snapshot, self.state_since);
        }
        if self.next > log.last().index || !self.has_capacity(settings, now) {
            return None;
        }
        let prev_term = log.term_at(prev_index)?;
        let bytes_max = settings.append_batch_bytes_max.min(self.window.message_bytes_max());
        let (through, bytes) = log.batch_end(prev_index, bytes_max)?;
        if !self.window.admits(self.inflight_bytes, bytes) {
            return None;
        }
        let through_term = log.term_at(through).expect("a batch never ends after the log");
        Some(AppendBatch {
            prev: LogPosition::new(prev_term, prev_index),
            through: LogPosition::new(through_term, through),
            bytes,
        })
    }

    /// Returns whether the peer has been sent the whole log, and needs no snapshot. That is so in most steps.
    pub(crate) fn has_nothing_to_get(&self, log: &Log) -> bool {
        self.next > log.last().index && self.state != PeerState::Snapshot
    }

    fn has_capacity(&self, settings: &Settings, now: Time) -> bool {
        let appends_max = settings.inflight_appends_max.max(1);
        match self.state {
            PeerState::Snapshot => false,
            PeerState::Probe => !self.unreachable && self.inflight.is_empty(),
            PeerState::Replicate if self.inflight.len() >= appends_max => false,
            PeerState::Replicate if self.inflight_bytes >= settings.inflight_bytes_max && self.inflight_bytes > 0 => {
                false
            }
            PeerState::Replicate if self.inflight.len() < APPENDS_UNPACED => true,
            PeerState::Replicate => {
                let pace = self.round_trip / u32::try_from(appends_max).unwrap_or(u32::MAX);
                self.inflight.back().is_none_or(|latest| now.since(latest.sent_at) >= pace)
            }
        }
    }

    /// Returns whether the peer can have the whole log well before a leadership transfer ends.
    pub(crate) fn is_close_behind(&self, log: &Log, settings: &Settings, now: Time) -> bool {
        self.state == PeerState::Replicate
            && self.repair.is_none()
            && self.next > log.base().index
            && log.bytes_between(self.next.prev(), log.last().index) <= settings.append_batch_bytes_max
            && self.oldest_inflight().is_none_or(|sent_at| now.since(sent_at) < settings.election_timeout_min() / 2)
    }

    /// Returns whether the peer needs a snapshot and none is being sent to it.
    pub(crate) fn wants_snapshot(&self) -> bool {
        self.state == PeerState::Snapshot && self.snapshot.is_none()
    }

    /// Returns whether a snapshot is being sent to the peer.
    pub(crate) fn is_receiving_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    /// Records that a snapshot of the log through `covered` was sent as message number `round`.
    pub(crate) fn record_snapshot_sent(&mut self, covered: LogIndex, round: Round) {
        self.snapshot = Some(InflightSnapshot { round, covered });
        self.follows_snapshot = true;
    }

    /// Returns whether the peer is being sent a snapshot, or the entries that were appended meanwhile.
    pub(crate) fn follows_snapshot(&self) -> bool {
        self.follows_snapshot
    }

    /// Returns when the oldest entries in flight were sent.
    pub(crate) fn oldest_inflight(&self) -> Option<Time> {
        self.inflight.front().map(|oldest| oldest.sent_at)
    }

    /// Returns the index after which the peer needs entries: the last one that the snapshot on its way covers, or the
    /// last one that the peer is known to hold.
    pub(crate) fn needed_after(&self) -> LogIndex {
        self.snapshot.map_or(self.matched, |snapshot| snapshot.covered.max(self.matched))
    }

    /// Records that `batch` was sent in message number `round`.
    pub(crate) fn record_sent(&mut self, batch: &AppendBatch, round: Round, now: Time) {
        let AppendBatch { prev, through, bytes } = *batch;
        self.inflight.push_back(InflightAppend {
            round,
            prev: prev.index,
            through: through.index,
            bytes,
            bytes_before: self.inflight_bytes,
            sent_at: now,
        });
        self.inflight_bytes += bytes;
        self.next = through.index.next();
    }

    /// Records that the peer has answered message number `round`, which was sent at `sent_at`.
    pub(crate) fn record_reply(&mut self, round: Round, sent_at: Time, now: Time) {
        self.unreachable = false;
        self.heard_at = Some(now);
        // Replies can arrive out of order. A reply to an older message adds nothing.
        self.echoed = self.echoed.max(round);
        self.contact = self.contact.max(sent_at);
    }

    /// Records the peer's reply to message number `round`: its log matches the leader's through `durable`, and is
    /// durable there. `last_round` is the number of the last message sent to any peer. Returns whether `matched`
    /// changed.
    pub(crate) fn record_ack(
        &mut self,
        durable: LogIndex,
        round: Round,
        last_round: Round,
        log: &Log,
        settings: &Settings,
        now: Time,
    ) -> bool {
        let has_moved = durable > self.matched;
        if has_moved {
            self.matched = durable;
            self.matched_since = last_round;
        }
        if has_moved || self.awaited_answer.take_if(|(asked, _)| *asked == round).is_some() {
            self.arrived_at = now;
        }
        self.next = self.next.max(self.matched.next());
        if self.state == PeerState::Snapshot {
            self.on_ack_during_snapshot(has_moved, round, last_round, log);
        } else if self.ack_resolves_probe(round) {
            // The leader has found where the logs agree, so start to pipeline messages.
            self.state = PeerState::Replicate;
        }
        while self.inflight.front().is_some_and(|oldest| oldest.through <= self.matched) {
            let done = self.inflight.pop_front().expect("just seen");
            self.inflight_bytes -= done.bytes;
            let took = now.since(done.sent_at);
            self.record_round_trip(took.min(ROUND_TRIP_MAX));
            self.window.record_ack(done.bytes_before, done.bytes, took, settings.election_timeout_min());
        }
        self.follows_snapshot &= self.matched < log.last().index;
        has_moved
    }

    /// Handles an acknowledgement from a peer that waits for a snapshot.
    fn on_ack_during_snapshot(&mut self, has_moved: bool, round: Round, last_round: Round, log: &Log) {
        if self.matched >= log.base().index {
            // This leader's log still holds all entries that the peer lacks, so send entries again. The peer got this
            // far with the snapshot or, if this reply is late, with entries.
            self.enter_state(PeerState::Replicate, last_round);
        } else if self.snapshot.is_some_and(|sent| round >= sent.round && (has_moved || self.matched >= sent.covered)) {
            // The peer still lacks compacted entries, so it needs another snapshot. Either it has installed this one, and
            // the log was compacted beyond it meanwhile. Or it has installed an older one, and may have dropped this one.
            self.snapshot = None;
        }
    }

    /// Returns whether the acknowledgement of message number `round` shows where the logs agree, which ends the state
    /// *probe*.
    fn ack_resolves_probe(&self, round: Round) -> bool {
        if self.state != PeerState::Probe {
            return false;
        }
        match self.inflight.front() {
            // No message is in flight, so replication can continue after the peer's match index.
            None => self.next == self.matched.next(),
            Some(probe) => {
                let was_asked = self.asked.is_some_and(|(asked, _)| asked == round);
                self.matched >= probe.prev || round == probe.round || was_asked
            }
        }
    }

    fn record_round_trip(&mut self, sample: Duration) {
        self.round_trip = if self.round_trip.is_zero() { sample } else { (self.round_trip * 7 + sample) / 8 };
    }

    /// Records the peer's reply to message number `round`: it has no entry at `refused` that matches the leader's.
    /// `last_round` is the number of the last message sent to any peer.
    pub(crate) fn record_refusal(
        &mut self,
        refused: LogIndex,
        hint: LogPosition,
        round: Round,
        last_round: Round,
        log: &Log,
    ) -> RejectionAction {
        // Acknowledged entries keep matching while this leader leads, so a refusal at or below `matched` is outdated.
        // So is every refusal while a snapshot is being sent, because no entries are sent meanwhile.
        if round <= self.state_since || refused <= self.matched || self.state == PeerState::Snapshot {
            return RejectionAction::Late;
        }
        let candidate = log.last_index_at_most(hint.term, hint.index);
        self.next = candidate.index.max(self.matched).next();
        let is_compacted = hint.index < log.base().index && self.matched < log.base().index;
        self.enter_state(if is_compacted { PeerState::Snapshot } else { PeerState::Probe }, last_round);
        RejectionAction::Used
    }

    /// Records that the messages in flight are lost.
    pub(crate) fn mark_unreachable(&mut self, last_round: Round) {
        self.next = match self.state {
            // The peer has neither confirmed nor refuted the guess where the logs agree, so keep it. `matched` may
            // still be zero, and starting there would send the whole log to a peer that may already have it.
            PeerState::Probe => self.inflight.front().map_or(self.next, |probe| probe.prev.next()),
            PeerState::Replicate | PeerState::Snapshot => self.matched.next(),
        };
        self.enter_state(PeerState::Probe, last_round);
        self.unreachable = true;
    }

    fn enter_state(&mut self, state: PeerState, last_round: Round) {
        self.state = state;
        self.state_since = last_round;
        self.snapshot = None;
        self.inflight.clear();
        self.inflight_bytes = 0;
        self.asked = None;
    }

    /// Returns whether the leader should ask if the entries in flight have arrived, because the reply takes unusually
    /// long.
    ///
    /// The round trip may stem from a stall that is over, and commits may wait for this peer. So the leader asks after
    /// one election timeout at the latest. That does not harm a slow peer, because the question follows the entries.
    pub(crate) fn should_probe(&self, settings: &Settings, now: Time) -> bool {
        let patience =
            (self.round_trip * LOSS_ROUND_TRIPS).min(settings.election_timeout_min()).max(settings.heartbeat());
        self.inflight.front().is_some_and(|oldest| now.since(oldest.sent_at) >= patience)
            && self.asked.is_none_or(|(_, asked_at)| now.since(asked_at) >= patience)
    }

    /// Records that the leader asked, in message number `round`, whether all entries before `next` have arrived.
    pub(crate) fn record_probe(&mut self, round: Round, settings: &Settings, now: Time) {
        self.asked = Some((round, now));
        if self.awaited_answer.is_none_or(|(_, asked_at)| now.since(asked_at) >= settings.election_timeout_min()) {
            self.awaited_answer = self.asked;
        }
    }

    /// Returns a description of this state if its values contradict each other. Only the invariants call this.
    pub(crate) fn broken_invariant(&self, last: LogIndex) -> Option<String> {
        let bytes: u64 = self.inflight.iter().map(|inflight| inflight.bytes).sum();
        let is_sound = self.matched < self.next
            && self.matched <= last
            && self.next <= last.next()
            && bytes == self.inflight_bytes
            && self.inflight.iter().is_sorted_by(|a, b| a.round < b.round && a.through == b.prev)
            && (self.state != PeerState::Probe || self.inflight.len() <= 1)
            && (self.state != PeerState::Snapshot || self.inflight.is_empty())
            && (self.state == PeerState::Snapshot || self.snapshot.is_none());
        (!is_sound).then(|| format!("unsound progress with last index {last}: {self:?}"))
    }

    /// Asks the processor for the memory that the next write needs.
    pub(crate) fn prefetch(&self) {
        prefetch::back(&self.inflight);
    }
}

#[cfg(test)]
mod tests;
