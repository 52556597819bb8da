//! Linearizable reads without a log entry (§8, dissertation 6.4).
//!
//! A leader may serve a read from its state machine under two conditions. (1) It still led after the read arrived: a
//! quorum has answered a heartbeat that was *sent* later. (2) It knows all entries that were committed by then: its own
//! no-op is committed, and the state machine has applied the entries up to the read index. One heartbeat to all peers
//! confirms all reads that arrived before it.
//!
//! Under load, reads that arrive while an earlier one is being confirmed share the next heartbeat. They do not wait for a
//! heartbeat that was sent anyway. Between distant members, one of those is nearly always in flight. There, waiting for the earlier
//! confirmation would double the latency, so the next heartbeat also leaves when a read has waited for a moment.

use std::collections::VecDeque;
use std::time::Duration;

use crate::{LogIndex, ReadId, Round};

/// A read may wait for its heartbeat for this part of the usual time between heartbeats.
const READ_WAITS_PER_HEARTBEAT: u32 = 20;
/// About this many heartbeats for reads are in flight at most. More would fill a narrow link, and delay the replies until the leader steps down.
const ROUNDS_PER_ROUND_TRIP: u32 = 10;

/// The reads that wait for confirmation by a quorum.
#[derive(Debug, Clone, Hash, Default)]
pub(crate) struct ReadIndex {
    waiting: VecDeque<PendingRead>,
    /// The number of the first message of the last heartbeat broadcast. Each peer's message has its own number.
    asked: Round,
    /// The number of the first message of the last heartbeat broadcast that was sent to confirm reads.
    asked_for_reads: Round,
}

#[derive(Debug, Clone, Hash)]
struct PendingRead {
    id: ReadId,
    /// The read index: the commit index when the read arrived.
    index: LogIndex,
    /// The number of the last message that was sent before the read arrived. Only an answer to a later one confirms the
    /// read.
    after: Round,
}

impl ReadIndex {
    /// Returns how long a read waits for a heartbeat while an earlier one has no replies.
    pub(crate) fn wait_for_round(&self, heartbeat: Duration, round_trip: Duration) -> Duration {
        let usual = heartbeat / READ_WAITS_PER_HEARTBEAT;
        // Each heartbeat in flight has a waiting read, so a few reads cannot fill the link.
        let are_few = u32::try_from(self.waiting.len()).is_ok_and(|reads| reads <= ROUNDS_PER_ROUND_TRIP);
        if are_few { usual } else { usual.max(round_trip / ROUNDS_PER_ROUND_TRIP) }
    }

    /// Adds a read. `index` is the commit index (or the index of the leader's no-op, if that is not committed yet), and
    /// `last_round` the number of the last message sent.
    pub(crate) fn add_read(&mut self, id: ReadId, index: LogIndex, last_round: Round) {
        self.waiting.push_back(PendingRead { id, index, after: last_round });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Records that a heartbeat is being sent to all peers. `first_round` is the number of the first of these messages.
    pub(crate) fn on_round_started(&mut self, first_round: Round) {
        self.asked = first_round;
    }

    /// Returns whether to send a heartbeat to all peers now. That is so if a read has arrived since the last heartbeat
    /// was sent, and a quorum has answered the last one that was sent because of reads.
    pub(crate) fn wants_round(&self, confirmed: Round) -> bool {
        self.lacks_round() && confirmed >= self.asked_for_reads
    }

    /// Returns whether a read has arrived since the last heartbeat was sent.
    pub(crate) fn lacks_round(&self) -> bool {
        self.waiting.back().is_some_and(|read| read.after >= self.asked)
    }

    /// Records that the last heartbeat was sent because of reads.
    pub(crate) fn mark_heartbeat_as_for_reads(&mut self) {
        self.asked_for_reads = self.asked;
    }

    /// Removes and returns the next read, if it arrived before message number `confirmed` was sent. A quorum has
    /// answered that message or a later one.
    pub(crate) fn take_confirmed(&mut self, confirmed: Round) -> Option<(ReadId, LogIndex)> {
        if confirmed <= self.waiting.front()?.after {
            return None;
        }
        self.waiting.pop_front().map(|read| (read.id, read.index))
    }

    /// Removes and returns all reads, because this member no longer leads.
    pub(crate) fn refuse_all(&mut self) -> impl Iterator<Item = ReadId> {
        self.waiting.drain(..).map(|read| read.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add_read_after_round(reads: &mut ReadIndex, id: u64, last_round: u64) {
        reads.add_read(ReadId(id), LogIndex::new(7), Round::new(last_round));
    }

    #[test]
    fn only_a_later_round_confirms_a_read() {
        let mut reads = ReadIndex::default();
        add_read_after_round(&mut reads, 1, 4);
        assert_eq!(reads.take_confirmed(Round::new(4)), None, "round 4 was sent before the read arrived");
        assert_eq!(reads.take_confirmed(Round::new(5)), Some((ReadId(1), LogIndex::new(7))));
        assert_eq!(reads.take_confirmed(Round::new(5)), None, "a read is confirmed only once");
    }

    #[test]
    fn reads_batch_while_a_round_is_in_flight() {
        let mut reads = ReadIndex::default();
        add_read_after_round(&mut reads, 1, 4);
        assert!(reads.wants_round(Round::new(4)), "no heartbeat is in flight");
        reads.on_round_started(Round::new(5));
        reads.mark_heartbeat_as_for_reads();
        assert!(!reads.wants_round(Round::new(4)), "round 5 will confirm the read");
        add_read_after_round(&mut reads, 2, 6);
        add_read_after_round(&mut reads, 3, 6);
        assert!(!reads.wants_round(Round::new(4)), "further reads wait until round 5 is answered");
        assert!(reads.wants_round(Round::new(5)));
        reads.on_round_started(Round::new(7));
        let confirmed: Vec<_> = std::iter::from_fn(|| reads.take_confirmed(Round::new(7))).collect();
        assert_eq!(confirmed.len(), 3, "one round confirms all reads that arrived before it");
        assert!(!reads.wants_round(Round::new(7)));
    }

    #[test]
    fn read_does_not_wait_for_heartbeat_in_flight() {
        let mut reads = ReadIndex::default();
        reads.on_round_started(Round::new(5));
        add_read_after_round(&mut reads, 1, 6);
        assert!(reads.wants_round(Round::new(4)), "rounds 5 and 6 were sent before the read arrived");
        reads.on_round_started(Round::new(7));
        assert!(!reads.wants_round(Round::new(4)), "round 7 will confirm the read, whatever it was sent for");
    }

    #[test]
    fn all_waiting_reads_are_refused_at_once() {
        let mut reads = ReadIndex::default();
        add_read_after_round(&mut reads, 1, 4);
        add_read_after_round(&mut reads, 2, 4);
        assert_eq!(reads.refuse_all().collect::<Vec<_>>(), [ReadId(1), ReadId(2)]);
        assert_eq!(reads.take_confirmed(Round::new(9)), None);
    }
}
