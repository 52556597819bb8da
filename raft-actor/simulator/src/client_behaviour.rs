//! The behaviour of the clients of a simulated cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::QueryContext;
use raft_actor::consensus::{LogIndex, NodeId};
use raft_actor::internal::clock::TimeSource as _;

use super::any_types::{AnyRequest, RequestInfo};
use super::client_sessions::SessionCommand;
use super::clients::{AnswerDeadline, Attempt, ClientOutcome, FinishedRequest, Outcome, Request};
use super::event_loop::{Engine, Event};
use super::faults::FaultKind;
use super::group_lifecycle::Group;
use super::oracle::RequestKind;

/// Time between an answer and the next request of a client, in microseconds.
const THINK_TIME_US: std::ops::RangeInclusive<u64> = 15_000..=200_000;
/// Time between an answer and the next request of a client in a hurry, in microseconds.
const SHORT_THINK_TIME_US: std::ops::RangeInclusive<u64> = 0..=20_000;
/// Time between a failed request and its repetition in a storm of retries, in microseconds.
const RETRY_DELAY_US: std::ops::RangeInclusive<u64> = 0..=2_000;
/// Maximum number of times that a client without a session repeats a request.
const REPEATS_MAX: u32 = 8;
/// How long clients in a hurry wait for an answer, in microseconds.
const SHORT_TIMEOUT_US: u64 = 30_000;
/// How long a client waits beyond the deadline of its request, in microseconds.
const TIMEOUT_MARGIN_US: u64 = 500_000;
/// Maximum time between the deadline of a request and the server's report that the request timed out.
const ANSWERS_WITHIN: Duration = Duration::from_millis(100);

/// Failed requests that clients without a session send again in a storm of retries. Servers cannot recognize such a
/// repetition, so it counts as a new request.
pub(super) struct RetryStorm {
    next: BTreeMap<usize, AnyRequest>,
    /// Number of consecutive failures of each client.
    in_vain: BTreeMap<usize, u32>,
}

impl RetryStorm {
    pub(super) fn new() -> Self {
        Self { next: BTreeMap::new(), in_vain: BTreeMap::new() }
    }
}

impl Engine {
    pub(crate) fn add_clients(&mut self, count: usize) {
        for _ in 0..count {
            let client = self.clients.add(self.selected);
            self.maybe_enable_sessions(client);
            let delay = self.chance.between(THINK_TIME_US);
            self.schedule_in(delay, Event::Ask { client });
        }
    }

    pub(crate) fn stop_new_requests(&mut self) {
        self.group_mut().is_quiet = true;
    }

    pub(super) fn schedule_next_request(&mut self, client: usize) {
        let asks_again = self.sessions.must_retry(client) || self.repeats.next.contains_key(&client);
        let delay = match () {
            () if asks_again && self.retry_storms > 0 => RETRY_DELAY_US,
            () if self.is_in_retry_storm() => SHORT_THINK_TIME_US,
            () => THINK_TIME_US,
        };
        let delay = self.chance.between(delay);
        self.schedule_in(delay, Event::Ask { client });
    }

    /// Sends the next request of a client, mostly to the server that it used last.
    pub(super) fn send_next_request(&mut self, client: usize) {
        if self.group().is_silent {
            return self.abandon_retry(client);
        }
        // If the group is marked as quiet, its clients begin no new requests. Clients with sessions still repeat their
        // unfinished writes.
        let has_nothing_to_do = self.group().is_quiet && !self.sessions.must_retry(client);
        if has_nothing_to_do || self.group().is_over || !self.clients.is_idle(client) {
            return;
        }
        let asks_again = self.repeats.next.contains_key(&client);
        if self.group().sleeps_until_us > self.now_us() && !self.group().is_quiet && !asks_again {
            let sleeps_us = self.group().sleeps_until_us - self.now_us();
            return self.schedule_in(sleeps_us, Event::Ask { client });
        }
        let node = self.pick_server();
        if self.handle(node).is_none() {
            return self.schedule_next_request(client);
        }
        if self.retry(client, node) || self.group().is_quiet {
            return;
        }
        if let Some(what) = self.repeats.next.remove(&client) {
            self.tally.count(FaultKind::RetryStorm);
            self.request_in_session(client, node, what, None);
            return;
        }
        let what = self.workload.next(client, &mut self.chance);
        self.request(client, node, what);
    }

    /// Returns whether clients give up early and ask again at once.
    fn is_in_retry_storm(&self) -> bool {
        self.retry_storms > 0 || self.crowd.is_some()
    }

    /// Chooses a random server for a request. In runs with membership changes it is mostly a voter, because servers
    /// outside the cluster cannot answer.
    fn pick_server(&mut self) -> NodeId {
        if let Some((node, left)) = self.crowd {
            self.crowd = left.checked_sub(1).map(|left| (node, left));
            return node;
        }
        if self.setup.members_change && !self.chance.happens(100_000) {
            let voters: Vec<NodeId> = self.voters().into_iter().collect();
            if !voters.is_empty() {
                return *self.chance.pick(&voters);
            }
        }
        NodeId::from(self.chance.between(1..=self.nodes.len() as u64))
    }

    /// Sends a client's request to a server. Returns its number, or `None` if the server does not run.
    pub(super) fn request(&mut self, client: usize, node: NodeId, what: AnyRequest) -> Option<u64> {
        let now_us = self.now_us();
        let number = match what.kind {
            Request::Write(_) if self.handle(node).is_some() => self.sessions.next_sequence(client, now_us),
            Request::Write(_) | Request::Read(_) | Request::ReadLease(_) | Request::ReadLocal(_) => None,
        };
        self.request_in_session(client, node, what, number)
    }

    /// Sends a client's request to a server like [`request`](Self::request). `number` is the sequence number, if the
    /// client writes in a session.
    pub(super) fn request_in_session(
        &mut self,
        client: usize,
        node: NodeId,
        what: AnyRequest,
        number: Option<SessionCommand>,
    ) -> Option<u64> {
        drop(self.handle(node)?);
        let request = self.clients.next_request_id();
        let at_us = self.now_us();
        let group = self.group().id;
        if !self.workload_is_over {
            self.workload.called(RequestInfo { request, group, client, node, at_us }, &what);
        }
        let kind = match what.kind {
            Request::Write(_) => RequestKind::Write,
            Request::Read(_) | Request::ReadLease(_) => RequestKind::Read,
            Request::ReadLocal(_) => RequestKind::LocalRead(node),
        };
        self.checks.on_request(group, request, kind);
        self.group_mut().replay.called(request, &what);
        self.send_attempt(client, node, request, what, number);
        Some(request)
    }

    /// Sends a request to a server, for the first time or again. Returns whether the server runs.
    pub(super) fn send_attempt(
        &mut self,
        client: usize,
        node: NodeId,
        request: u64,
        what: AnyRequest,
        number: Option<SessionCommand>,
    ) -> bool {
        let Some(handle) = self.handle(node) else { return false };
        let asked = self.node(node);
        let due = asked.clock.now().after(self.setup.request_timeout + ANSWERS_WITHIN);
        let answer_due = AnswerDeadline { run: asked.run, at: due };
        let attempt = self.clients.send(
            client,
            node,
            (&handle, self.setup.request_timeout),
            answer_due,
            Attempt { request, number, what, asked_us: self.now_us() },
        );
        let deadline_us = u64::try_from(self.setup.request_timeout.as_micros()).unwrap_or(u64::MAX / 4);
        let patience = if self.is_in_retry_storm() { SHORT_TIMEOUT_US } else { deadline_us + TIMEOUT_MARGIN_US };
        self.schedule_in(patience, Event::GiveUp { client, attempt });
        true
    }

    /// Makes a client stop waiting for the answer to this attempt of a request. Returns whether it was still waiting.
    pub(super) fn give_up(&mut self, client: usize, attempt: u64) -> bool {
        let Some((request, node, due)) = self.clients.awaited_attempt(client, attempt) else { return false };
        let asked = self.node(node);
        if asked.is_up() && asked.pauses == 0 && asked.run == due.run && asked.clock.now() > due.at {
            let what = format!("n{node} has not answered request {request}, whose deadline has passed");
            self.checks.flag_violation("every_caller_is_answered", Some(node), what);
        }
        if let Some(returned) = self.clients.give_up(client) {
            self.on_request_finished(returned);
        }
        true
    }

    /// Processes the answers that have arrived. Returns whether there were any.
    pub(super) fn process_answers(&mut self) -> bool {
        let mut any = false;
        while let Some(returned) = self.clients.next_finished_request() {
            any = true;
            self.with_group(self.clients.group_of(returned.client), |sim| sim.on_request_finished(returned));
        }
        any
    }

    /// Makes all clients give up their requests, because no server is left that could answer.
    pub(super) fn abandon_all_requests(&mut self) {
        for group in 0..self.groups.len() {
            let clients: Vec<usize> = self.clients.of(group).collect();
            for client in clients {
                self.with_group(group, |sim| {
                    if let Some(returned) = sim.clients.give_up(client) {
                        sim.on_request_finished(returned);
                    }
                    sim.abandon_retry(client);
                });
            }
        }
    }

    fn on_request_finished(&mut self, returned: FinishedRequest) {
        self.check_latency(&returned);
        let FinishedRequest { client, request, number, node, outcome, is_forgotten, .. } = returned;
        let is_numbered = number.is_some();
        let outcome = match number {
            None => Some(outcome),
            Some(_) if self.is_scripted(client) => self.on_script_attempt(request, outcome),
            Some(number) => self.on_attempt_outcome(client, request, number, outcome, is_forgotten),
        };
        if let Some(outcome) = outcome {
            self.finish_request(client, request, node, is_numbered, outcome);
        }
    }

    /// Ends a request: either its client knows the outcome, or it will never know the outcome.
    pub(super) fn finish_request(
        &mut self,
        client: usize,
        request: u64,
        node: NodeId,
        is_numbered: bool,
        outcome: ClientOutcome,
    ) {
        let at_us = self.now_us();
        let index = match &outcome {
            Outcome::Applied(told) => Some(told.index),
            Outcome::Answered(told) => Some(told.index),
            Outcome::Failed | Outcome::Unknown => None,
        };
        match &outcome {
            Outcome::Applied(_) => {
                self.acked_writes += 1;
                self.group_mut().acked_at.insert(node);
            }
            Outcome::Answered(_) => self.answered_reads += 1,
            Outcome::Failed | Outcome::Unknown => self.unanswered += 1,
        }
        let is_answered = matches!(outcome, Outcome::Applied(_) | Outcome::Answered(_));
        let is_over = is_answered || is_numbered || self.retry_storms == 0;
        let again = if is_over { None } else { self.group().replay.pending_request(request) };
        let ctx = if let Outcome::Answered(told) = &outcome { told.context() } else { QueryContext::default() };
        self.check_answer(request, (index.unwrap_or_default(), ctx), &outcome);
        let group = self.group().id;
        if !self.workload_is_over
            && let Err(what) =
                self.workload.returned(RequestInfo { request, group, client, node, at_us }, index, &outcome)
        {
            self.checks.flag_violation("workload", None, what);
        }
        match &mut self.scripted {
            Some(scripted) if scripted.clients.contains(&client) => {
                scripted.answers.insert(request, outcome);
            }
            Some(_) | None => {
                self.maybe_retry_in_storm(client, again);
                self.maybe_pause_group_clients();
                self.schedule_next_request(client);
            }
        }
    }

    /// In a storm of retries, lets a client repeat a request that was not answered.
    fn maybe_retry_in_storm(&mut self, client: usize, what: Option<AnyRequest>) {
        let Some(what) = what else {
            self.repeats.in_vain.remove(&client);
            return;
        };
        let in_vain = self.repeats.in_vain.entry(client).or_default();
        *in_vain += 1;
        if *in_vain <= REPEATS_MAX {
            self.repeats.next.insert(client, what);
        }
    }

    /// Checks an answer against the log and against what the state machine would have answered.
    fn check_answer(&mut self, request: u64, (at, ctx): (LogIndex, QueryContext), told: &ClientOutcome) {
        let Group { id, replay, .. } = &mut self.groups[self.selected];
        self.checks.on_outcome(*id, request, replay.report(at, told));
        self.checks.check_with_log(*id, |log, words| match told {
            Outcome::Applied(_) => replay.follow(log, words),
            Outcome::Answered(answer) => {
                replay.follow(log, words).and_then(|()| replay.answered(request, (at, ctx), &*answer.value))
            }
            Outcome::Failed | Outcome::Unknown => {
                replay.unanswered(request, matches!(told, Outcome::Unknown));
                Ok(())
            }
        });
    }
}
