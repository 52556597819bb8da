//! Keeps requests on this host while the link to another host is full. This is pure code.
//!
//! The transport sends its queue in order, and knows no deadlines. If that queue took longer than a timeout, every request would arrive
//! too late, and a full link would serve no call. So only a window of bytes is on its way, and the other requests wait here. A link
//! keeps the order of its messages, so any reply shows that all earlier messages have arrived. A link that reorders them only gets more.
//!
//! The way back can be full too, so a request also counts with the usual size of an answer.

use std::collections::VecDeque;
use std::time::Duration;

use raft_actor::consensus::Time;

use super::attempt::Attempt;

/// The window of a link that has carried little lately.
pub(super) const WINDOW_BYTES_MIN: usize = 32 << 10;
/// What a request costs on the link besides its own bytes.
const OVERHEAD_BYTES: usize = 64;

struct SentMessage {
    id: u64,
    bytes: usize,
    at: Time,
}

/// The requests to one host that are on their way, and those that wait for them.
pub(super) struct Backlog {
    /// The election timeout.
    unit: Duration,
    /// The messages that are not known to have arrived, oldest first, and the sum of their bytes.
    sent: VecDeque<SentMessage>,
    sent_bytes: usize,
    /// The id of the last message, even if it was too small to count.
    last_id: u64,
    /// When how many bytes were confirmed in the last quarter of an election timeout, and their sum.
    arrived: VecDeque<(Time, usize)>,
    arrived_bytes: usize,
    last_arrival: Option<Time>,
    /// The average size of the recent answers.
    answer_bytes: usize,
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
            last_id: 0,
            arrived: VecDeque::new(),
            arrived_bytes: 0,
            last_arrival: None,
            answer_bytes: 0,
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

    pub(super) fn bytes_on_link(&self, attempt: &Attempt) -> usize {
        attempt.request.len() + OVERHEAD_BYTES + self.answer_bytes
    }

    /// The window is twice what has arrived in a quarter of an election timeout. So it grows until the link is full, and a request then
    /// takes about half an election timeout.
    pub(super) fn window_bytes(&mut self, now: Time) -> usize {
        self.forget_old_arrivals(now);
        WINDOW_BYTES_MIN.max(2 * self.arrived_bytes)
    }

    /// Moves the requests that fit into the window to `leaving`.
    pub(super) fn release(&mut self, now: Time, leaving: &mut Vec<Attempt>) {
        let mut free_bytes = self.window_bytes(now).saturating_sub(self.sent_bytes);
        while free_bytes > 0
            && let Some((came_at, mut attempt)) = self.next_to_leave(now)
        {
            if !attempt.outcome.is_closed() {
                attempt.timeout = attempt.timeout.saturating_sub(now.since(came_at));
                free_bytes = free_bytes.saturating_sub(self.bytes_on_link(&attempt));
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

    /// Records a message, of which `bytes` count for the window. Ids rise.
    pub(super) fn record_sent(&mut self, id: u64, bytes: usize, now: Time) {
        self.last_id = id;
        if bytes > 0 {
            self.sent.push_back(SentMessage { id, bytes, at: now });
            self.sent_bytes += bytes;
        }
    }

    /// Returns whether to ping the host. Its members may be slow to answer, and the reply to a ping shows at once that the window is free.
    pub(super) fn needs_ping(&self, now: Time) -> bool {
        self.has_waiting() && self.ping.is_none_or(|(_, at)| now.since(at) >= self.unit / 2)
    }

    pub(super) fn record_ping(&mut self, id: u64, now: Time) {
        self.last_id = id;
        self.ping = Some((id, now));
    }

    /// Records the size of the answer to a request that has used the window.
    pub(super) fn record_answer(&mut self, bytes: usize) {
        self.answer_bytes = (3 * self.answer_bytes + bytes) / 4;
    }

    /// Records a reply. Notices, and replies to an earlier run of this host, have ids that this run has not used.
    pub(super) fn record_reply(&mut self, id: u64, now: Time) {
        if id > self.last_id {
            return;
        }
        self.ping.take_if(|(ping, _)| *ping <= id);
        let count = self.sent.iter().take_while(|message| message.id <= id).count();
        if count == 0 {
            return;
        }
        let took = now.since(self.sent[0].at.max(self.last_arrival.unwrap_or(Time::ZERO)));
        let mut bytes: usize = self.sent.drain(..count).map(|message| message.bytes).sum();
        self.sent_bytes -= bytes;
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
