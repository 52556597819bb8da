//! Deadlines and delays.

use std::collections::VecDeque;

use raft_actor::consensus::Time;
use tokio::time::Instant;

use super::{NextConnectTarget, PendingRequest, PendingRequests};
use crate::client::deadline_after;
use crate::client::error::{RemoteError, WaitingFor};

/// The instant from which the engine's time counts.
pub(super) struct Epoch(pub(super) Instant);

impl Epoch {
    pub(super) fn time(&self, instant: Instant) -> Time {
        Time::ZERO.after(instant - self.0)
    }

    pub(super) fn instant(&self, time: Time) -> Instant {
        deadline_after(time.since(Time::ZERO), self.0)
    }
}

impl PendingRequests {
    /// Handles all deadlines and delays that have expired. The caller then has to send the waiting requests.
    pub(in crate::client) fn on_timer(&mut self, now: Instant) {
        self.alarm = None;
        if self.retry_at.is_some_and(|at| at <= now) {
            self.requeue_unprocessed();
        }
        self.fail_expired(now);
        self.switch_node_if_silent(now);
        self.send_keep_alives(now);
        self.end_lost_waiting_reads(now);
        self.ping_if_due(now);
        self.schedule_next_wake();
    }

    /// Queues the requests again that nodes have returned unprocessed.
    fn requeue_unprocessed(&mut self) {
        self.retry_at = None;
        self.leader_search.end_pause();
        if std::mem::take(&mut self.leaderless) {
            // The current node knows no leader, but another node may know one.
            self.destination.get_or_insert(NextConnectTarget::Elsewhere);
            self.leave_node();
        }
        for request in std::mem::take(&mut self.parked) {
            self.enqueue(request);
        }
    }

    /// Stops sending requests to the current node.
    pub(super) fn leave_node(&mut self) {
        if let Some(line) = &mut self.line {
            line.leaving = true;
        }
    }

    /// Fails all requests whose deadline has passed.
    fn fail_expired(&mut self, now: Instant) {
        let mut late = Vec::new();
        let connected = self.line.is_some();
        for session in self.sessions.values_mut() {
            take_expired(&mut session.held, now, WaitingFor::Unanswered, &mut late);
        }
        let trouble = if connected { WaitingFor::NoLeader } else { WaitingFor::Unconnected };
        for queue in &mut self.queues {
            take_expired(queue, now, trouble, &mut late);
        }
        for request in self.parked.extract_if(.., |request| request.deadline <= now) {
            let trouble = request.trouble.unwrap_or(WaitingFor::NoLeader);
            late.push((request, trouble));
        }
        for flight in self.flights.values_mut() {
            for place in &mut flight.requests {
                if let Some(request) = place.take_if(|request| request.deadline <= now) {
                    flight.left -= 1;
                    late.push((request, WaitingFor::Unanswered));
                }
            }
        }
        self.flights.retain(|_, flight| flight.left > 0);
        for (request, trouble) in late {
            let maybe_applied = request.attempts.maybe_applied();
            self.complete_request(request, Err(RemoteError::TimedOut { trouble, maybe_applied }), now);
        }
    }

    /// Schedules the background task to wake at the next deadline, or at the end of the next delay.
    fn schedule_next_wake(&mut self) {
        let held = self.sessions.values().filter_map(|session| session.held.iter().map(|r| r.deadline).min());
        let mut earliest: Vec<Instant> = held.collect();
        let keep_alives = self.sessions.values().filter_map(|queue| queue.session.next_keep_alive_time());
        earliest.extend(keep_alives.map(|due| self.epoch.instant(due)));
        earliest.extend(self.queues.iter().flatten().map(|request| request.deadline).min());
        earliest.extend(self.parked.iter().map(|request| request.deadline).min());
        let flying = self.flights.values().flat_map(|flight| flight.requests.iter().flatten());
        earliest.extend(flying.map(|request| request.deadline).min());
        earliest.extend(self.end_of_patience());
        earliest.extend(self.retry_at);
        earliest.into_iter().for_each(|at| self.wake_at(at));
    }
}

fn take_expired(
    queue: &mut VecDeque<PendingRequest>,
    now: Instant,
    trouble: WaitingFor,
    late: &mut Vec<(PendingRequest, WaitingFor)>,
) {
    if queue.iter().all(|request| request.deadline > now) {
        return;
    }
    for request in std::mem::take(queue) {
        if request.deadline <= now {
            let trouble = request.trouble.unwrap_or(trouble);
            late.push((request, trouble));
        } else {
            queue.push_back(request);
        }
    }
}
