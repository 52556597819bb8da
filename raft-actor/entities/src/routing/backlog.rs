//! Keeps requests on this host while the link to another host is full. This is pure code.
//!
//! The transport sends its queue in order, and knows no deadlines. If that queue took longer than a timeout, every request would arrive
//! too late, and a full link would serve no call. So only a window of bytes is on its way, and the other requests wait here. A link
//! keeps the order of its messages, so any reply shows that all earlier messages have arrived. A link that reorders them only gets more.
//!
//! The way back can be full too, so a request also reserves the usual size of an answer. A later reply says nothing about that answer,
//! which may not be computed yet. But a group that is slow to answer reserves nothing, so that it does not keep the others waiting.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use raft_actor::GroupId;
use raft_actor::consensus::Time;
use raft_actor::envelope::ForwardKind;
use raft_actor::internal::HostExtension;

use super::attempt::Attempt;

/// The window of a link that has carried little lately.
pub(super) const WINDOW_BYTES_MIN: usize = 32 << 10;
/// What a request costs on the link besides its own bytes.
const OVERHEAD_BYTES: usize = 64;
/// The size that is assumed for an answer until some have arrived.
const FIRST_ANSWER_BYTES: usize = 512;

struct SentMessage {
    id: u64,
    bytes: usize,
    at: Time,
}

/// The room for the answers to one message that have yet to arrive.
struct Reservation {
    id: u64,
    group: GroupId,
    answers: usize,
    bytes_per_answer: usize,
    at: Time,
}

/// The requests to one host that are on their way, and those that wait for them.
pub(super) struct Backlog {
    /// The election timeout.
    unit: Duration,
    /// The messages that are not known to have arrived, oldest first, and the sum of their bytes.
    sent: VecDeque<SentMessage>,
    sent_bytes: usize,
    /// The reservations, oldest first, and the sum of their bytes.
    reserved: VecDeque<Reservation>,
    reserved_bytes: usize,
    /// The groups that have had an overdue answer, and none in time since.
    slow_groups: BTreeSet<GroupId>,
    /// The id of the last message, even if it was too small to count.
    last_id: u64,
    /// When how many bytes were confirmed in the last quarter of an election timeout, and their sum.
    arrived: VecDeque<(Time, usize)>,
    arrived_bytes: usize,
    last_arrival: Option<Time>,
    /// The average sizes of the recent answers to reads and to writes. They are kept apart, because the small answers to probes and
    /// queries would leave no room for the results of a batch.
    read_answer_bytes: usize,
    write_answer_bytes: usize,
    /// The requests that wait, with the time at which each came.
    waiting: VecDeque<(Time, Attempt)>,
    /// The requests that have waited for a third of their time. The others go first, because they can still succeed.
    late: Vec<(Time, Attempt)>,
    /// The id and the time of the last ping, until the host has answered it or a later message.
    ping: Option<(u64, Time)>,
}

impl Backlog {
    pub(super) fn new(unit: Duration) -> Self {
        Self {
            unit,
            sent: VecDeque::new(),
            sent_bytes: 0,
            reserved: VecDeque::new(),
            reserved_bytes: 0,
            slow_groups: BTreeSet::new(),
            last_id: 0,
            arrived: VecDeque::new(),
            arrived_bytes: 0,
            last_arrival: None,
            read_answer_bytes: FIRST_ANSWER_BYTES,
            write_answer_bytes: FIRST_ANSWER_BYTES,
            waiting: VecDeque::new(),
            late: Vec::new(),
            ping: None,
        }
    }

    pub(super) fn push(&mut self, attempt: Attempt, now: Time) {
        self.waiting.push_back((now, attempt));
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty() || !self.late.is_empty()
    }

    fn reservation(&self, attempt: &Attempt) -> usize {
        if may_be_held(attempt) || self.slow_groups.contains(&attempt.group) {
            0
        } else if attempt.kind == ForwardKind::Write {
            self.write_answer_bytes
        } else {
            self.read_answer_bytes
        }
    }

    /// The window is twice what has arrived in a quarter of an election timeout. So it grows until the link is full, and a request then
    /// takes about half an election timeout. Like TCP, it begins small again after a pause, because the link may have turned narrow.
    pub(super) fn window_bytes(&mut self, now: Time) -> usize {
        self.forget_old_arrivals(now);
        WINDOW_BYTES_MIN.max(2 * self.arrived_bytes)
    }

    /// Moves the requests that fit into the window to `leaving`.
    pub(super) fn release(&mut self, now: Time, leaving: &mut Vec<Attempt>) {
        let mut free_bytes = self.window_bytes(now).saturating_sub(self.sent_bytes + self.reserved_bytes);
        while free_bytes > 0
            && let Some((came_at, mut attempt)) = self.next_to_leave(now)
        {
            if !attempt.outcome.is_closed() {
                attempt.timeout = attempt.timeout.saturating_sub(now.since(came_at));
                free_bytes = free_bytes.saturating_sub(request_bytes(&attempt) + self.reservation(&attempt));
                leaving.push(attempt);
            }
        }
    }

    fn next_to_leave(&mut self, now: Time) -> Option<(Time, Attempt)> {
        while let Some((came_at, attempt)) = self.waiting.pop_front() {
            if now.since(came_at) <= attempt.timeout / 3 {
                return Some((came_at, attempt));
            }
            self.late.push((came_at, attempt));
        }
        self.late.pop()
    }

    /// Forgets the waiting requests whose senders have given up.
    pub(super) fn sweep(&mut self) {
        self.waiting.retain(|(_, attempt)| !attempt.outcome.is_closed());
        self.late.retain(|(_, attempt)| !attempt.outcome.is_closed());
    }

    /// Records a message, with those of its requests that count for the window. Ids rise.
    pub(super) fn record_sent<'a>(&mut self, id: u64, counted: impl Iterator<Item = &'a Attempt> + Clone, now: Time) {
        self.last_id = id;
        let Some(first) = counted.clone().next() else { return };
        let bytes = counted.clone().map(request_bytes).sum();
        self.sent.push_back(SentMessage { id, bytes, at: now });
        self.sent_bytes += bytes;
        if !may_be_held(first) {
            let answers = counted.count();
            let bytes_per_answer = self.reservation(first);
            self.reserved.push_back(Reservation { id, group: first.group, answers, bytes_per_answer, at: now });
            self.reserved_bytes += answers * bytes_per_answer;
        }
    }

    /// Returns whether to ping the host. Its members may be slow to answer, and the reply to a ping shows at once that the window is free.
    pub(super) fn needs_ping(&self, now: Time) -> bool {
        let would_free = !self.sent.is_empty() || self.has_overdue_answer(now);
        self.has_waiting() && would_free && self.ping.is_none_or(|(_, at)| now.since(at) >= self.unit / 2)
    }

    /// Returns whether a healthy member would have computed the oldest reserved answer by this time.
    fn has_overdue_answer(&self, time: Time) -> bool {
        self.reserved.front().is_some_and(|oldest| time.since(oldest.at) >= self.unit / 4)
    }

    pub(super) fn record_ping(&mut self, id: u64, now: Time) {
        self.last_id = id;
        self.ping = Some((id, now));
    }

    /// Records the size of the answer to a request that has used the window.
    pub(super) fn record_answer(&mut self, kind: ForwardKind, bytes: usize) {
        let average =
            if kind == ForwardKind::Write { &mut self.write_answer_bytes } else { &mut self.read_answer_bytes };
        *average = (3 * *average + bytes) / 4;
    }

    /// Records a reply with this many answers, which have `answer_bytes` in all. A message may get several replies. Notices, and replies to
    /// an earlier run of this host, have ids that this run has not used.
    pub(super) fn record_reply(&mut self, id: u64, answers: usize, answer_bytes: usize, now: Time) {
        if id > self.last_id {
            return;
        }
        let pinged_at = self.ping.take_if(|(ping, _)| *ping <= id).map(|(_, at)| at);
        let reserved_at = self.release_reservation(id, answers);
        if let Some(asked_at) = reserved_at.or(pinged_at) {
            self.find_slow_groups(asked_at);
        }
        let count = self.sent.iter().take_while(|message| message.id <= id).count();
        let Some(sent_at) = (if count > 0 { Some(self.sent[0].at) } else { reserved_at }) else { return };
        let confirmed: usize = self.sent.drain(..count).map(|message| message.bytes).sum();
        self.sent_bytes -= confirmed;
        self.record_arrival(confirmed + answer_bytes, sent_at, now);
    }

    /// Frees the room of these answers. Returns when their message was sent, if it had a reservation.
    fn release_reservation(&mut self, id: u64, answers: usize) -> Option<Time> {
        let position = self.reserved.binary_search_by_key(&id, |reservation| reservation.id).ok()?;
        let reservation = &mut self.reserved[position];
        let answers = answers.min(reservation.answers);
        reservation.answers -= answers;
        self.reserved_bytes -= answers * reservation.bytes_per_answer;
        self.slow_groups.remove(&reservation.group);
        let sent_at = reservation.at;
        if reservation.answers == 0 {
            self.reserved.remove(position);
        }
        Some(sent_at)
    }

    /// A message of this time has got its reply, which would have come after any overdue answer. So such an answer waits for a slow member,
    /// and not for the link.
    fn find_slow_groups(&mut self, asked_at: Time) {
        while self.has_overdue_answer(asked_at)
            && let Some(reservation) = self.reserved.pop_front()
        {
            self.reserved_bytes -= reservation.answers * reservation.bytes_per_answer;
            self.slow_groups.insert(reservation.group);
        }
    }

    fn record_arrival(&mut self, mut bytes: usize, sent_at: Time, now: Time) {
        let took = now.since(sent_at.max(self.last_arrival.unwrap_or(Time::ZERO)));
        // Only a part of a slow message has arrived lately. If all of it counted, a large one would keep the window large.
        if took > self.unit / 4 {
            bytes = (bytes as f64 * (self.unit / 4).div_duration_f64(took)) as usize;
        }
        self.forget_old_arrivals(now);
        self.arrived.push_back((now, bytes));
        self.arrived_bytes += bytes;
        self.last_arrival = Some(now);
    }

    fn forget_old_arrivals(&mut self, now: Time) {
        while let Some(&(at, bytes)) = self.arrived.front()
            && now.since(at) > self.unit / 4
        {
            self.arrived.pop_front();
            self.arrived_bytes -= bytes;
        }
    }

    /// Returns whether the link is full, but moves. A late answer is then no sign of a loss, and a repeat would only fill the link more.
    pub(super) fn is_full_and_moves(&self, now: Time) -> bool {
        let waiting = self.waiting.front().into_iter().chain(self.late.first()).map(|(came_at, _)| *came_at);
        let oldest = waiting.chain(self.sent.front().map(|message| message.at)).min();
        oldest.is_some_and(|at| now.since(at) >= self.unit / 4)
            && self.last_arrival.is_some_and(|at| now.since(at) < self.unit)
    }
}

/// A member holds a waiting read until its answer changes. Requests that a host relays have the same kind.
fn may_be_held(attempt: &Attempt) -> bool {
    attempt.kind == ForwardKind::ReadLocal && attempt.group != HostExtension::HOST
}

fn request_bytes(attempt: &Attempt) -> usize {
    attempt.request.len() + OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;
    use crate::routing::attempt::Outcome;

    /// A link with an election timeout of one second. Each request travels in a message of its own.
    struct Link {
        backlog: Backlog,
        callers: Vec<oneshot::Receiver<Outcome>>,
    }

    impl Link {
        fn with_answers_of(answer_bytes: usize) -> Self {
            let mut backlog = Backlog::new(Duration::from_secs(1));
            backlog.read_answer_bytes = answer_bytes;
            backlog.write_answer_bytes = answer_bytes;
            Self { backlog, callers: Vec::new() }
        }

        fn add_requests(&mut self, count: usize, kind: ForwardKind, ms: u64) {
            for _ in 0..count {
                let (outcome, caller) = oneshot::channel();
                self.callers.push(caller);
                let timeout = Duration::from_secs(60);
                let attempt = Attempt { host: 2.into(), group: 1.into(), kind, request: "a".into(), timeout, outcome };
                self.backlog.push(attempt, Time::from_millis(ms));
            }
        }

        /// Returns how many requests leave.
        fn send(&mut self, ms: u64) -> usize {
            let mut leaving = Vec::new();
            self.backlog.release(Time::from_millis(ms), &mut leaving);
            for attempt in &leaving {
                self.backlog.record_sent(self.backlog.last_id + 1, [attempt].into_iter(), Time::from_millis(ms));
            }
            leaving.len()
        }

        fn ping(&mut self, ms: u64) {
            assert!(self.backlog.needs_ping(Time::from_millis(ms)));
            let id = self.backlog.last_id + 1;
            self.backlog.record_ping(id, Time::from_millis(ms));
            self.backlog.record_reply(id, 1, 0, Time::from_millis(ms));
        }
    }

    #[test]
    fn answer_keeps_its_room_until_it_arrives_or_its_group_is_slow() {
        let mut link = Link::with_answers_of(WINDOW_BYTES_MIN / 2);
        link.add_requests(10, ForwardKind::Read, 0);
        assert_eq!(link.send(0), 2);
        link.ping(1);
        assert_eq!(link.send(1), 0);
        assert!(!link.backlog.needs_ping(Time::from_millis(2)));
        link.backlog.record_reply(2, 1, 100, Time::from_millis(10));
        assert_eq!(link.send(10), 1);
        link.ping(260);
        assert_eq!(link.send(260), 7, "the group is slow");
        link.backlog.record_reply(link.backlog.last_id, 1, 100, Time::from_millis(261));
        link.add_requests(10, ForwardKind::Read, 261);
        assert_eq!(link.send(261), 2, "it has answered in time");
    }

    #[test]
    fn small_answers_to_reads_leave_the_room_for_the_results_of_writes() {
        let mut link = Link::with_answers_of(FIRST_ANSWER_BYTES);
        (0..30).for_each(|_| link.backlog.record_answer(ForwardKind::Write, WINDOW_BYTES_MIN / 2));
        (0..30).for_each(|_| link.backlog.record_answer(ForwardKind::Read, 200));
        link.add_requests(16, ForwardKind::Read, 0);
        assert_eq!(link.send(0), 16);
        link.add_requests(16, ForwardKind::Write, 0);
        assert_eq!(link.send(0), 2);
    }

    #[test]
    fn held_reads_reserve_nothing() {
        let mut link = Link::with_answers_of(WINDOW_BYTES_MIN);
        link.add_requests(100, ForwardKind::ReadLocal, 0);
        assert_eq!(link.send(0), 100);
    }

    #[test]
    fn window_begins_small_again_after_a_pause() {
        let mut link = Link::with_answers_of(WINDOW_BYTES_MIN / 2);
        link.add_requests(1, ForwardKind::Read, 0);
        link.send(0);
        link.backlog.record_reply(1, 1, 1 << 20, Time::from_millis(1));
        assert!(link.backlog.window_bytes(Time::from_millis(250)) >= 2 << 20);
        link.add_requests(100, ForwardKind::Read, 2_000);
        assert_eq!(link.send(2_000), 2);
    }

    #[test]
    fn each_reply_to_a_message_frees_and_counts_its_own_answers() {
        let mut link = Link::with_answers_of(WINDOW_BYTES_MIN / 4);
        link.add_requests(10, ForwardKind::Read, 0);
        let mut message = Vec::new();
        link.backlog.release(Time::ZERO, &mut message);
        assert_eq!(message.len(), 4);
        link.backlog.record_sent(1, message.iter(), Time::ZERO);
        link.backlog.record_reply(1, 1, WINDOW_BYTES_MIN / 4, Time::from_millis(900));
        assert_eq!(link.send(900), 1);
        link.backlog.record_reply(1, 1, WINDOW_BYTES_MIN / 4, Time::from_millis(1_800));
        assert!(link.backlog.is_full_and_moves(Time::from_millis(2_500)));
    }
}
