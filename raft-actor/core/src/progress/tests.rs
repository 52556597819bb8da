use super::*;
use crate::testing::{at, entries};
use crate::{Configuration, Entry, Payload};

const MS: Duration = Duration::from_millis(1);

/// A leader's replication state of one peer, with the other values of the leader that it depends on.
struct Peer {
    progress: Progress,
    log: Log,
    settings: Settings,
    now: Time,
    last_round: Round,
}

impl Peer {
    fn of(terms: &[u64]) -> Self {
        let mut log = Log::new(LogPosition::ZERO, Configuration::default());
        log.append(&entries(1, terms));
        let settings = Settings { heartbeat_ms: 10, inflight_appends_max: 4, ..Settings::default() };
        let progress = Progress::new(log.last().index, Round::ZERO, Time::ZERO);
        Self { progress, log, settings, now: Time::ZERO, last_round: Round::ZERO }
    }

    /// Returns a peer that has acknowledged the leader's whole log, so that it is sent several messages at a time
    /// (state *replicate*). The log begins with entries of these terms.
    fn streaming(terms: &[u64]) -> Self {
        let mut peer = Self::of(terms);
        peer.append(1);
        assert!(peer.send().is_some());
        assert!(peer.acknowledge(peer.log.last().index.get(), peer.last_round.get()));
        assert_eq!(peer.progress.state, PeerState::Replicate);
        peer
    }

    fn append(&mut self, count: u64) {
        for _ in 0..count {
            let last = self.log.last();
            let position = LogPosition::new(last.term, last.index.next());
            self.log.push(&Entry { position, payload: Payload::Noop });
        }
    }

    fn send(&mut self) -> Option<(u64, u64)> {
        let batch = self.progress.next_batch(&self.log, &self.settings, self.now)?;
        self.last_round = self.last_round.next();
        self.progress.record_sent(&batch, self.last_round, self.now);
        self.check();
        Some((batch.prev.index.get(), batch.through.index.get()))
    }

    fn acknowledge(&mut self, durable: u64, round: u64) -> bool {
        self.progress.record_reply(Round::new(round), self.now, self.now);
        let durable = LogIndex::new(durable);
        let round = Round::new(round);
        let has_moved =
            self.progress.record_ack(durable, round, self.last_round, &self.log, &Settings::DEFAULT, self.now);
        self.check();
        has_moved
    }

    fn refuse(&mut self, refused: u64, hint: LogPosition, round: u64) -> RejectionAction {
        self.progress.record_reply(Round::new(round), self.now, self.now);
        let refused = LogIndex::new(refused);
        let round = Round::new(round);
        let refusal = self.progress.record_refusal(refused, hint, round, self.last_round, &self.log);
        self.check();
        refusal
    }

    fn check(&self) {
        assert_eq!(self.progress.broken_invariant(self.log.last().index), None);
    }
}

#[test]
fn probing_sends_one_message_at_a_time() {
    let mut peer = Peer::of(&[1, 1]);
    peer.append(1);
    assert_eq!(peer.send(), Some((2, 3)));
    peer.append(1);
    assert_eq!(peer.send(), None);
    peer.acknowledge(3, 1);
    assert_eq!(peer.send(), Some((3, 4)), "the guess was right, so the leader pipelines");
}

#[test]
fn refusal_backs_up_to_end_of_hinted_term() {
    let mut peer = Peer::of(&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6]);
    peer.append(1);
    assert_eq!(peer.send(), Some((10, 11)));
    assert_eq!(peer.refuse(10, at(3, 9), 1), RejectionAction::Used);
    assert_eq!(peer.send(), Some((3, 11)), "up to index 9 the leader has no entry of term 2 or 3");
}

#[test]
fn refusals_of_one_window_count_once() {
    let mut peer = Peer::streaming(&[1]);
    for _ in 0..2 {
        peer.append(1);
        assert!(peer.send().is_some());
    }
    assert_eq!(
        peer.refuse(3, at(1, 2), 3),
        RejectionAction::Used,
        "the second message was lost, so the third one is refused"
    );
    assert_eq!(peer.send(), Some((2, 4)));
    assert_eq!(peer.refuse(3, at(1, 2), 3), RejectionAction::Late);
    assert_eq!(peer.send(), None, "the probe is in flight");
}

#[test]
fn stale_replies_never_lower_match_index() {
    let mut peer = Peer::streaming(&[1, 1, 1]);
    assert!(!peer.acknowledge(4, 1), "a repeated reply");
    assert!(!peer.acknowledge(1, 1), "an older reply");
    assert_eq!(peer.refuse(3, at(1, 1), 1), RejectionAction::Late, "the refusal was sent before the match was known");
    assert_eq!(peer.progress.matched(), LogIndex::new(4));
}

/// Nothing is sent while the window is full. The next free slot covers all entries that wait.
#[test]
fn full_window_defers_entries_to_one_later_send() {
    let mut peer = Peer::streaming(&[1]);
    let mut sent = 0;
    for _ in 0..20 {
        peer.append(1);
        peer.now = peer.now.after(MS);
        sent += i32::from(peer.send().is_some());
    }
    assert_eq!(sent, 4);
    peer.acknowledge(3, 2);
    assert_eq!(peer.send(), Some((6, 22)));
}

#[test]
fn inflight_window_is_limited_in_bytes() {
    let mut peer = Peer::streaming(&[1]);
    peer.settings.append_batch_bytes_max = 48;
    peer.settings.inflight_bytes_max = 60;
    peer.append(9);
    assert_eq!((peer.send(), peer.send(), peer.send()), (Some((2, 4)), Some((4, 6)), None));
}

/// Two messages may always be in flight. Further ones are paced.
#[test]
fn sends_are_paced_over_the_round_trip() {
    let mut peer = Peer::streaming(&[1]);
    // With a round trip of 8 ms and a window of four, one message may be sent every 2 ms.
    peer.append(1);
    peer.send();
    peer.now = peer.now.after(8 * MS);
    peer.acknowledge(3, 2);
    peer.append(1);
    assert!(peer.send().is_some());
    peer.append(1);
    assert!(peer.send().is_some(), "two messages may always be in flight");
    peer.append(1);
    assert_eq!(peer.send(), None);
    peer.now = peer.now.after(2 * MS);
    assert!(peer.send().is_some());
}

#[test]
fn overdue_entries_are_probed_once_per_heartbeat() {
    let mut peer = Peer::streaming(&[1]);
    peer.append(1);
    peer.send();
    let wants = |peer: &Peer| peer.progress.should_probe(&peer.settings, peer.now);
    assert!(!wants(&peer));
    peer.now = peer.now.after(10 * MS);
    assert!(wants(&peer));
    peer.progress.record_probe(Round::new(7), &Settings::DEFAULT, peer.now);
    assert!(!wants(&peer));
    peer.now = peer.now.after(10 * MS);
    assert!(wants(&peer));
}

#[test]
fn long_pause_delays_the_next_probe_by_one_election_timeout() {
    let mut peer = Peer::streaming(&[1]);
    peer.append(1);
    peer.send();
    peer.now = peer.now.after(600_000 * MS);
    peer.acknowledge(3, 2);
    peer.append(1);
    peer.send();
    let timeout = peer.settings.election_timeout_min();
    assert!(!peer.progress.should_probe(&peer.settings, peer.now.after(timeout - MS)));
    assert!(peer.progress.should_probe(&peer.settings, peer.now.after(timeout)));
}

#[test]
fn peer_with_slow_disk_is_not_sent_entries_again() {
    let mut peer = Peer::of(&[1, 1]);
    peer.append(1);
    peer.send();
    peer.now = peer.now.after(10 * MS);
    peer.progress.record_probe(Round::new(2), &Settings::DEFAULT, peer.now);
    peer.acknowledge(0, 2);
    assert_eq!(peer.progress.state, PeerState::Replicate, "the peer has the entries, but not on its disk yet");
    peer.append(1);
    assert_eq!(peer.send(), Some((3, 4)));
}

#[test]
fn unreachable_peer_is_paused_until_it_replies() {
    let mut peer = Peer::streaming(&[1]);
    peer.append(2);
    peer.send();
    peer.progress.mark_unreachable(peer.last_round);
    assert_eq!(peer.send(), None);
    peer.acknowledge(2, 3);
    assert_eq!(peer.send(), Some((2, 4)), "the leader continues after the match");
}

#[test]
fn peer_behind_compaction_waits_for_snapshot() {
    let mut peer = Peer::of(&[]);
    peer.log = Log::new(at(3, 50), Configuration::default());
    peer.log.append(&entries(51, &[3, 3]));
    peer.progress = Progress::new(LogIndex::new(51), Round::ZERO, Time::ZERO);
    assert_eq!(peer.send(), Some((51, 52)));
    assert_eq!(peer.refuse(51, at(2, 20), 1), RejectionAction::Used);
    assert_eq!((peer.progress.status().state, peer.send()), (PeerState::Snapshot, None));
}

/// Returns a peer that lags behind: it holds the first three of six entries, and the leader has compacted the first five.
fn peer_behind_compaction() -> Peer {
    let mut peer = Peer::streaming(&[1, 1]);
    peer.append(3);
    assert_eq!(peer.send(), Some((3, 6)));
    peer.log.compact(LogIndex::new(5));
    peer
}

fn wants_snapshot(peer: &mut Peer) -> bool {
    assert_eq!(peer.send(), None);
    peer.progress.wants_snapshot()
}

fn send_snapshot(peer: &mut Peer, covered: u64) -> u64 {
    assert!(wants_snapshot(peer));
    peer.last_round = peer.last_round.next();
    peer.progress.record_snapshot_sent(LogIndex::new(covered), peer.last_round);
    assert!(!wants_snapshot(peer), "a snapshot is sent only once");
    let needed = peer.progress.needed_after();
    assert_eq!(needed, LogIndex::new(covered), "the peer needs the entries after the snapshot next");
    peer.last_round.get()
}

#[test]
fn compacting_in_flight_entries_does_not_lose_them() {
    let mut peer = peer_behind_compaction();
    assert!(!wants_snapshot(&mut peer), "the compacted entries are already in flight");
    assert!(peer.acknowledge(6, peer.last_round.get()));
    assert_eq!(peer.progress.state, PeerState::Replicate);
}

#[test]
fn peer_behind_compaction_is_sent_one_snapshot() {
    let mut peer = peer_behind_compaction();
    peer.progress.mark_unreachable(peer.last_round);
    assert!(!wants_snapshot(&mut peer), "the peer is unreachable");
    assert!(!peer.acknowledge(3, 1), "the peer replies again");
    let round = send_snapshot(&mut peer, 5);
    peer.append(1);
    assert_eq!(peer.send(), None, "no entries are sent during the snapshot");
    assert!(!peer.acknowledge(3, round), "this reply only answers a heartbeat");
    assert_eq!(peer.progress.state, PeerState::Snapshot);
    assert_eq!(
        peer.refuse(6, at(1, 3), round),
        RejectionAction::Late,
        "no entries were sent that the peer could refuse"
    );
    assert!(peer.acknowledge(5, round));
    assert_eq!(peer.send(), Some((5, 7)), "the leader continues after the snapshot");
}

#[test]
fn snapshot_that_does_not_arrive_is_sent_again() {
    let mut peer = peer_behind_compaction();
    peer.progress.mark_unreachable(peer.last_round);
    peer.acknowledge(3, 1);
    send_snapshot(&mut peer, 5);
    peer.progress.mark_unreachable(peer.last_round);
    assert!(!wants_snapshot(&mut peer), "the snapshot is sent again only after the peer replies");
    peer.acknowledge(3, 1);
    send_snapshot(&mut peer, 5);
}

#[test]
fn peer_with_older_snapshot_gets_the_newest() {
    let mut peer = peer_behind_compaction();
    peer.progress.mark_unreachable(peer.last_round);
    peer.acknowledge(3, 1);
    let round = send_snapshot(&mut peer, 5);
    assert!(peer.acknowledge(4, round - 1), "this reply answers an earlier message");
    assert!(!peer.progress.wants_snapshot());
    peer.progress.matched = LogIndex::new(3);
    assert!(peer.acknowledge(4, round + 1));
    send_snapshot(&mut peer, 5);
}

#[test]
fn peer_overtaken_by_compaction_gets_next_snapshot() {
    let mut peer = peer_behind_compaction();
    peer.progress.mark_unreachable(peer.last_round);
    peer.acknowledge(3, 1);
    let round = send_snapshot(&mut peer, 5);
    peer.append(2);
    peer.log.compact(LogIndex::new(7));
    assert!(peer.acknowledge(5, round));
    let round = send_snapshot(&mut peer, 8);
    assert!(peer.acknowledge(8, round));
    assert_eq!(peer.progress.state, PeerState::Replicate);
}
