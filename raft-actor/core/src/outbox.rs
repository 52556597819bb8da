//! Holds outgoing messages back until the state that they depend on is durable.
//!
//! Every message that a member sends passes through the outbox. It waits there until the state that it promises is
//! durable (Figure 2: "updated on stable storage before responding to RPCs"):
//!
//! - A message waits for the term and vote under which it was sent.
//! - An acknowledgement of entries also waits for those entries.
//! - A reply to a heartbeat acknowledges only entries that are already durable. So it waits for the term alone, and
//!   slow disks do not depose a healthy leader.
//!
//! Writes are identified by [`WriteSeq`], not by index. Two leaders can make a member write the same index twice, and
//! the confirmation of the first write must not count for the second (the ABA race).

use std::collections::VecDeque;
use std::mem::{discriminant, take};

use crate::{
    AppendEntriesReply, AppendOutcome, Effect, Effects, HardState, LogIndex, LogWrite, Message, NodeId, Round, Time,
    WriteSeq, prefetch,
};

/// The writes that were ordered from the storage, how far they are durable, and the messages that wait for them.
#[derive(Debug, Clone)]
pub(crate) struct PeerOutbox {
    /// The current term and vote, and whether the log is marked as damaged.
    hard_state: HardState,
    /// The write that makes `hard_state` durable. While `hard_state_changed` is set, that write is not ordered yet.
    hard_state_seq: WriteSeq,
    hard_state_changed: bool,
    hard_state_durable: HardState,
    /// The durable copy of the log equals the log up to this index.
    durable: LogIndex,
    /// The last write that was ordered.
    ordered: WriteSeq,
    /// The last write that was confirmed.
    persisted: WriteSeq,
    /// The writes that are ordered but not confirmed, oldest first.
    writes: VecDeque<PendingWrite>,
    held: Vec<HeldMessage>,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(PeerOutbox {
    relative: [hard_state_seq, ordered, persisted, writes, held],
    exact: [hard_state, hard_state_changed, hard_state_durable, durable]
});

/// A write that is ordered but not confirmed.
#[derive(Debug, Clone)]
struct PendingWrite {
    seq: WriteSeq,
    ordered_at: Time,
    hard_state: Option<HardState>,
    /// The log is durable up to this index once the write is confirmed. It is lowered if these entries are overwritten
    /// before that.
    through: LogIndex,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(PendingWrite {
    relative: [seq],
    exact: [hard_state, through],
    // It only decides whether the storage is stuck.
    left_out: [ordered_at]
});

/// A message that waits for a write to be confirmed.
#[derive(Debug, Clone)]
struct HeldMessage {
    after: WriteSeq,
    to: NodeId,
    message: Message,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(HeldMessage { relative: [after], exact: [to, message] });

/// Maximum number of waiting messages, so that a peer that sends requests under many server ids cannot exhaust the
/// memory.
const HELD_MAX: usize = 1024;

/// The error that the storage confirmed a write that was never ordered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct UnrequestedWriteError {
    pub(crate) ordered: WriteSeq,
}

impl PeerOutbox {
    /// Returns an outbox for the state that was read at the start. That state is durable, because opening the storage
    /// made it so.
    pub(crate) fn new(hard_state: HardState, durable: LogIndex) -> Self {
        Self {
            hard_state,
            hard_state_seq: WriteSeq::ZERO,
            hard_state_changed: false,
            hard_state_durable: hard_state,
            durable,
            ordered: WriteSeq::ZERO,
            persisted: WriteSeq::ZERO,
            writes: VecDeque::new(),
            held: Vec::new(),
        }
    }

    pub(crate) fn hard_state(&self) -> HardState {
        self.hard_state
    }

    pub(crate) fn hard_state_durable(&self) -> HardState {
        self.hard_state_durable
    }

    /// Returns whether the current term and vote are durable.
    pub(crate) fn is_hard_state_durable(&self) -> bool {
        !self.hard_state_changed && self.persisted >= self.hard_state_seq
    }

    /// Returns the index up to which the log is durable.
    pub(crate) fn durable(&self) -> LogIndex {
        self.durable
    }

    pub(crate) fn last_write_seq(&self) -> WriteSeq {
        self.ordered
    }

    pub(crate) fn persisted_through(&self) -> WriteSeq {
        self.persisted
    }

    #[cfg(feature = "explore")]
    pub(crate) fn held_messages(&self) -> usize {
        self.held.len()
    }

    /// Returns when the oldest unconfirmed write was ordered.
    pub(crate) fn oldest_unconfirmed(&self) -> Option<Time> {
        self.writes.front().map(|write| write.ordered_at)
    }

    /// Changes the term, the vote, or whether the log is marked as damaged. The next write to the log includes this
    /// change. If the log does not change, [`PeerOutbox::flush`] writes it.
    pub(crate) fn set_hard_state(&mut self, hard_state: HardState) {
        let is_marked = hard_state.damage.is_some() && self.hard_state.damage.is_none();
        if hard_state.term != self.hard_state.term || is_marked {
            // Drop the waiting messages. A reply of an earlier term must not leave any more, because the next leader
            // may already be overwriting the entries that it acknowledges. And a member that has just learned of lost
            // entries must acknowledge nothing.
            self.held.clear();
        }
        self.hard_state = hard_state;
        self.hard_state_changed = true;
        self.hard_state_seq = self.ordered.next();
    }

    /// Orders a change of the log.
    pub(crate) fn write_log(&mut self, now: Time, write: LogWrite, effects: &mut Effects) {
        let through = match &write {
            LogWrite::Append(entries) => entries.last_position().expect("an append is never empty").index,
            LogWrite::Replace(entries) => {
                self.forget_durable_from(entries.first_index().expect("a replacement is never empty"));
                entries.last_position().expect("a replacement is never empty").index
            }
            LogWrite::Reset { to } => {
                self.forget_durable_from(LogIndex::ZERO);
                // Drop the waiting replies. The entries that they acknowledge are being removed, or will be
                // acknowledged together with the snapshot.
                self.held.retain(|held| !matches!(held.message, Message::AppendEntriesReply(_)));
                to.index
            }
            LogWrite::Compact { .. } => self.durable_index_after_pending(),
        };
        self.submit_write(now, through, Some(write), effects);
    }

    /// Orders the write of a changed term or vote, if no change of the log has included it.
    pub(crate) fn flush(&mut self, now: Time, effects: &mut Effects) {
        if self.hard_state_changed {
            self.submit_write(now, self.durable_index_after_pending(), None, effects);
        }
    }

    fn submit_write(&mut self, now: Time, through: LogIndex, log: Option<LogWrite>, effects: &mut Effects) {
        let seq = self.ordered.next();
        self.ordered = seq;
        let hard_state = take(&mut self.hard_state_changed).then_some(self.hard_state);
        self.writes.push_back(PendingWrite { seq, ordered_at: now, hard_state, through });
        effects.push(Effect::Persist { seq, hard_state, log });
    }

    /// Returns the index up to which the log is durable once all ordered writes are confirmed.
    fn durable_index_after_pending(&self) -> LogIndex {
        self.writes.back().map_or(self.durable, |write| write.through)
    }

    /// Records that the entries from `index` on are being overwritten, so that confirmations of earlier writes do not
    /// count for them.
    fn forget_durable_from(&mut self, index: LogIndex) {
        self.durable = self.durable.min(index.prev());
        self.writes.iter_mut().for_each(|write| write.through = write.through.min(index.prev()));
    }

    /// Records that the storage has confirmed all writes through `seq`, and sends the messages that waited for them.
    pub(crate) fn confirm(&mut self, seq: WriteSeq, effects: &mut Effects) -> Result<(), UnrequestedWriteError> {
        if seq > self.ordered {
            return Err(UnrequestedWriteError { ordered: self.ordered });
        }
        self.persisted = self.persisted.max(seq);
        while self.writes.front().is_some_and(|write| write.seq <= seq) {
            let write = self.writes.pop_front().expect("just seen");
            self.durable = self.durable.max(write.through);
            self.hard_state_durable = write.hard_state.unwrap_or(self.hard_state_durable);
        }
        self.release_messages(effects);
        Ok(())
    }

    /// Sends a message once the current term and vote are durable.
    pub(crate) fn send(&mut self, to: NodeId, message: Message, effects: &mut Effects) {
        self.send_after(self.hard_state_seq, to, message, effects);
    }

    /// Acknowledges the log through `matched` once it is durable up to there.
    pub(crate) fn acknowledge(&mut self, to: NodeId, round: Round, matched: LogIndex, effects: &mut Effects) {
        let written_by = if matched <= self.durable {
            WriteSeq::ZERO
        } else {
            self.writes.iter().find(|write| write.through >= matched).map_or(self.ordered, |write| write.seq)
        };
        let message = matched_reply(self.hard_state, round, matched);
        self.send_after(written_by.max(self.hard_state_seq), to, message, effects);
    }

    fn send_after(&mut self, after: WriteSeq, to: NodeId, message: Message, effects: &mut Effects) {
        if after <= self.persisted {
            effects.push(Effect::Send { to, message });
        } else {
            self.hold_message(HeldMessage { after, to, message });
        }
    }

    /// Holds a message back. At most one message of each kind is kept per receiver and write, so that a peer that
    /// repeats its requests costs no memory.
    fn hold_message(&mut self, new: HeldMessage) {
        let replaces =
            |old: &HeldMessage| old.to == new.to && old.after == new.after && is_same_kind(&old.message, &new.message);
        if let Some(old) = self.held.iter_mut().rev().find(|old| replaces(old)) {
            old.message = merge_messages(&old.message, new.message);
        } else if self.held.len() < HELD_MAX {
            self.held.push(new);
        }
        // If there is no space left, the message is dropped, as if the network had lost it.
    }

    fn release_messages(&mut self, effects: &mut Effects) {
        if self.held.is_empty() {
            return;
        }
        let first_released = effects.len();
        for held in self.held.extract_if(.., |held| held.after <= self.persisted) {
            // Merge the acknowledgements to one leader that are released together.
            let same = effects.iter_mut_from(first_released).find_map(|effect| {
                let Effect::Send { to, message } = effect else { return None };
                (*to == held.to && is_same_kind(message, &held.message)).then_some(message)
            });
            match same {
                Some(message) => *message = merge_messages(message, held.message),
                None => effects.push(Effect::Send { to: held.to, message: held.message }),
            }
        }
    }

    /// Asks the processor for the memory that the next write needs.
    pub(crate) fn prefetch(&self) {
        prefetch::back(&self.writes);
    }
}

fn matched_reply(HardState { term, damage, .. }: HardState, round: Round, durable: LogIndex) -> Message {
    Message::AppendEntriesReply(AppendEntriesReply { term, round, outcome: AppendOutcome::Matched { durable }, damage })
}

fn is_same_kind(a: &Message, b: &Message) -> bool {
    match (a, b) {
        (Message::AppendEntriesReply(a), Message::AppendEntriesReply(b)) => {
            discriminant(&a.outcome) == discriminant(&b.outcome)
        }
        (a, b) => discriminant(a) == discriminant(b),
    }
}

/// Merges two messages of the same kind to the same peer in the same term.
fn merge_messages(old: &Message, new: Message) -> Message {
    match (old, new) {
        (Message::AppendEntriesReply(old), Message::AppendEntriesReply(new)) => match (old.outcome, new.outcome) {
            (AppendOutcome::Matched { durable: before }, AppendOutcome::Matched { durable }) => {
                let round = old.round.max(new.round);
                let durable = before.max(durable);
                Message::AppendEntriesReply(AppendEntriesReply {
                    round,
                    outcome: AppendOutcome::Matched { durable },
                    ..new
                })
            }
            (_, outcome) => Message::AppendEntriesReply(AppendEntriesReply { outcome, ..new }),
        },
        (_, new) => new,
    }
}

#[cfg(test)]
mod tests;
