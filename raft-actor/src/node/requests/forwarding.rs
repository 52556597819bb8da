//! The path to the leader, for everything that only a leader can serve: commands, reads, membership changes and
//! leadership transfers.
//!
//! A request that this node cannot serve itself is in one of two places. It is **parked** while this node knows no
//! leader, and **forwarded** while the leader has yet to answer. No node forwards it again. If the receiver does not
//! lead any more it sends the request back, and this node tries the next leader, until the deadlines of the callers.
//!
//! The answer may be lost, or another leader may be elected before it comes. What happens then depends on whether the
//! request may be sent twice:
//! - A **read** is sent again.
//! - A **command** is not, because it may be in the log. If another leader is elected, the callers learn an election
//!   timeout later that the outcome is unknown, unless the former leader answers before. The callers of sessions learn
//!   it as soon as the answer is overdue, because a session may send its command again.
//! - A **membership change** is not sent again either: it could undo a later one. This node's own log shows whether it
//!   has begun.
//! - A **transfer** is sent again, unless another node leads by then. In that case, the caller is told which node
//!   leads.
//!
//! A removed node hears of no new leader, so it parks nothing. It refuses at once what it cannot forward.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::{Configuration, Input, NodeId, Term, Time};

use super::duplicates::RecentForwards;
use super::leader_request::LeaderRequest;
use super::pending::decode_read_index;
use super::read_time::NEEDS_TIME;
use super::reply_timeouts::{ReplyTimeouts, transfer_time};
use crate::callers::{Failure, WaitingCallers};
use crate::envelope::{Carried, Forward, ForwardError, ForwardReply, PeerMessage};
use crate::handle::{ChangePurpose, Leadership, StopReason, WriteBatch, change_from_wire, transfer_from_wire};
use crate::log_storage::LogCounters;
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::membership::leadership::Transfer;
use crate::node::membership::removal;
use crate::node::parts::{Part, RoleChange};
use crate::node::snapshots::disk_space;

mod queries;
mod sessions;
mod sizes;
mod unserved;

use sessions::session_command_ranges;
use sizes::count_fitting_in_forward;

/// How long a request waits before it is tried again after the leader has sent it back. Doubles with each attempt that
/// fails, up to the maximum.
const RETRY_AFTER: Duration = Duration::from_millis(20);
const RETRY_AFTER_MAX: Duration = Duration::from_millis(320);

/// A request that was sent to the leader.
struct ForwardedRequest {
    to: NodeId,
    /// The term in which the node `to` leads.
    term: Term,
    request: LeaderRequest,
    /// Whether the leader answers the queries of these reads, and not only their read index.
    has_queries: bool,
    /// Whether messages to or from the node `to` were lost since the request was sent.
    is_disconnected: bool,
    /// The time until which this node still waits for the former leader's answer. Set once another node leads.
    abandon_at: Option<Time>,
    sent_at: Time,
    /// The time at which the answer is considered lost.
    overdue_at: Time,
}

impl ForwardedRequest {
    /// Returns whether to stop waiting for the answer: another node leads now, and the time for late answers is over.
    fn is_abandoned(&self, now: Time) -> bool {
        self.abandon_at.is_some_and(|abandon_at| abandon_at <= now)
    }
}

/// The requests that wait for a leader, whether their callers are at this node or at another one.
pub(crate) struct Forwarding {
    parked: VecDeque<LeaderRequest>,
    /// The requests that were sent to a leader, by the id of the [`Forward`] that contains them.
    forwarded: BTreeMap<u64, ForwardedRequest>,
    /// The next time at which a caller's deadline may pass, or an answer may be overdue.
    earliest_deadline: Time,
    /// The latest term whose leader is known to have restarted. The term has no leader any more.
    abandoned_term: Option<Term>,
    /// The time at which the parked requests are tried again, even if no other leader is elected.
    retry_at: Time,
    retry_after: Duration,
    reply_timeouts: ReplyTimeouts,
    /// How long a former leader may still answer: a minimum election timeout.
    late_answers_for: Duration,
    /// The requests that other nodes have lately forwarded to this one.
    pub(in crate::node) recent: RecentForwards,
    /// Has the free space of the disk, for the error that it is full.
    log_counters: Arc<LogCounters>,
    queries_read_time: bool,
}

impl Forwarding {
    /// Returns whether no request waits for a leader.
    pub(in crate::node) fn is_empty(&self) -> bool {
        self.parked.is_empty() && self.forwarded.is_empty()
    }

    /// Returns how many of the requests are of this kind.
    pub(in crate::node) fn count(&self, is_of_kind: impl Fn(&LeaderRequest) -> bool) -> usize {
        let forwarded = self.forwarded.values().map(|forwarded| &forwarded.request);
        self.parked.iter().chain(forwarded).filter(|request| is_of_kind(request)).count()
    }

    /// Keeps a request until it is tried again, at the latest when another leader is elected.
    pub(in crate::node) fn keep_parked(&mut self, request: LeaderRequest) {
        self.earliest_deadline = self.earliest_deadline.min(request.earliest_deadline());
        self.parked.push_back(request);
    }

    /// Tries the parked requests again at the end of this turn.
    pub(in crate::node) fn retry_at_once(&mut self) {
        if !self.is_empty() {
            self.retry_at = Time::ZERO;
        }
    }

    fn keep_forwarded(&mut self, id: u64, forwarded: ForwardedRequest) {
        let deadline = forwarded.request.earliest_deadline().min(forwarded.overdue_at);
        self.earliest_deadline = self.earliest_deadline.min(deadline).min(forwarded.abandon_at.unwrap_or(Time::NEVER));
        self.forwarded.insert(id, forwarded);
    }

    /// Removes the forwarded requests for which `is_taken` holds. Their answers will be ignored.
    fn take_forwarded(&mut self, is_taken: impl Fn(&ForwardedRequest) -> bool) -> Vec<LeaderRequest> {
        let taken = self.forwarded.extract_if(.., |_, forwarded| is_taken(forwarded));
        taken.map(|(_, forwarded)| forwarded.request).collect()
    }

    /// Messages to or from `peer` were lost, possibly its answers. If another node leads by now, this node stops
    /// waiting for these answers.
    fn connection_lost(&mut self, peer: NodeId) {
        for forwarded in self.forwarded.values_mut().filter(|forwarded| forwarded.to == peer) {
            forwarded.is_disconnected = true;
            let takes_longer = forwarded.has_queries || matches!(forwarded.request, LeaderRequest::Write(_));
            if takes_longer && forwarded.overdue_at != Time::NEVER {
                // The requests are no longer on their way, so neither their size nor their running time matters.
                forwarded.overdue_at = forwarded.overdue_at.min(forwarded.sent_at.after(self.reply_timeouts.of(false)));
                self.earliest_deadline = self.earliest_deadline.min(forwarded.overdue_at);
            }
            if let Some(abandon_at) = &mut forwarded.abandon_at {
                *abandon_at = Time::ZERO;
                self.earliest_deadline = Time::ZERO;
            }
        }
    }

    /// Fails the callers whose deadlines have passed. Those without a leader get `no_leader`. `latest` is the configuration that
    /// this node knows. Returns the forwarded requests whose answers are overdue, by their ids.
    fn fail_expired(&mut self, now: Time, no_leader: &Failure, latest: &Configuration) -> Vec<(u64, ForwardedRequest)> {
        let mut overdue = Vec::new();
        self.earliest_deadline = Time::NEVER;
        for request in std::mem::take(&mut self.parked) {
            if let Some(request) = request.expire_parked(now, no_leader.clone()) {
                self.keep_parked(request);
            }
        }
        for (id, forwarded) in std::mem::take(&mut self.forwarded) {
            let Some(request) = forwarded.request.expire_forwarded(now, latest) else { continue };
            let forwarded = ForwardedRequest { request, ..forwarded };
            if forwarded.overdue_at <= now || forwarded.is_abandoned(now) {
                overdue.push((id, forwarded));
            } else {
                self.keep_forwarded(id, forwarded);
            }
        }
        overdue
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>) {
        if cx.now >= self.earliest_deadline {
            self.expire_requests(cx);
        }
        if cx.now >= self.retry_at {
            self.retry_parked(cx);
        }
    }
}

impl Part for Forwarding {
    fn from_setup(setup: &MemberSetup) -> Self {
        let election_timeout = setup.raft.settings().election_timeout_min();
        Self {
            parked: VecDeque::new(),
            forwarded: BTreeMap::new(),
            earliest_deadline: Time::NEVER,
            abandoned_term: None,
            retry_at: Time::NEVER,
            retry_after: RETRY_AFTER,
            reply_timeouts: ReplyTimeouts::new(election_timeout / 2),
            late_answers_for: election_timeout,
            recent: RecentForwards::default(),
            log_counters: Arc::clone(&setup.log_counters),
            queries_read_time: setup.start.queries_read_time,
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.earliest_deadline.min(self.retry_at)
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        if self.parked.iter().any(LeaderRequest::is_remote) {
            self.retry_at_once();
        }
        let Some(leader) = change.leader else { return };
        self.retry_after = RETRY_AFTER;
        let may_repeat = |forwarded: &ForwardedRequest| forwarded.to != leader && forwarded.request.may_repeat();
        self.take_forwarded(may_repeat).into_iter().for_each(|request| self.keep_parked(request));
        // A leader that has transferred its leadership still answers the requests that are in its log, and sends the
        // others back. A leader that was replaced because it was silent probably does neither.
        let until = change.now.after(self.late_answers_for);
        for forwarded in self.forwarded.values_mut() {
            if forwarded.to == leader {
                forwarded.abandon_at = None;
            } else {
                let until = if forwarded.is_disconnected { Time::ZERO } else { until };
                self.earliest_deadline = self.earliest_deadline.min(*forwarded.abandon_at.get_or_insert(until));
            }
        }
        self.retry_at_once();
    }

    fn on_stop(&mut self, reason: &StopReason) {
        let stopped = |maybe_applied| Failure::NodeStopped { reason: reason.clone(), maybe_applied };
        self.parked.drain(..).for_each(|request| request.fail(stopped(false)));
        self.take_forwarded(|_| true).into_iter().for_each(|request| request.fail(stopped(true)));
    }
}

impl Forwarding {
    /// Returns the leader, unless it is known to have restarted.
    pub(in crate::node) fn known_leader(&self, cx: &PartContext<'_>) -> Option<NodeId> {
        let has_restarted = self.abandoned_term == Some(cx.raft.term());
        if has_restarted { None } else { cx.raft.leader() }
    }

    /// Keeps a request until this node leads or hears of a leader. Refuses it if neither can happen.
    pub(in crate::node) fn park(&mut self, cx: &PartContext<'_>, request: LeaderRequest) {
        if let Some(entry) = cx.service().cannot_apply()
            && cx.raft.log().members_from(cx.raft.commit()).iter().eq([&cx.node()])
        {
            // This node is the only member, and it cannot lead until it runs a build that applies the log.
            request.fail(entry.failure(false));
        } else if cx.service().has_fault() && request.is_remote() && !cx.is_leader() {
            // There may be no next leader, and the sender would not learn that its request has had no effect.
            request.fail(Failure::NoLeader { leader: None });
        } else if cx.is_leader() || self.will_learn_of_leader(cx) {
            self.keep_parked(request);
        } else {
            request.fail(Failure::NotMember);
        }
    }

    /// Parks a request that certainly had no effect, or may be repeated, and tries it again after a moment.
    pub(in crate::node) fn park_for_retry(&mut self, cx: &PartContext<'_>, request: LeaderRequest) {
        self.park(cx, request);
        self.retry_soon(cx.now);
    }

    /// Tries the parked requests again after a moment, even if no other leader is elected.
    pub(in crate::node) fn retry_soon(&mut self, now: Time) {
        let at = now.after(self.retry_after);
        self.retry_at = self.retry_at.min(at);
    }

    /// Tries the parked requests again.
    fn retry_parked(&mut self, cx: &mut PartContext<'_>) {
        self.retry_at = Time::NEVER;
        let Some(leader) = cx.raft.leader() else {
            std::mem::take(&mut self.parked).into_iter().for_each(|request| self.park(cx, request));
            return;
        };
        self.retry_after = (self.retry_after * 2).min(RETRY_AFTER_MAX);
        let leadership = Leadership { leader, term: cx.raft.term() };
        for request in std::mem::take(&mut self.parked) {
            match request {
                // The transfer was requested from a former leader. Another node leads now, and that is the answer to
                // the request.
                LeaderRequest::Transfer(transfer) if transfer.asked.is_some_and(|asked| asked != leader) => {
                    transfer.answer_superseded(leadership);
                }
                request => cx.order(Order::Dispatch(request)),
            }
        }
    }

    /// Sends a request to the leader, in messages that a transport accepts.
    pub(in crate::node) fn forward(&mut self, cx: &mut PartContext<'_>, leader: NodeId, mut request: LeaderRequest) {
        if unserved::is_useless_to_forward(cx, leader, &request) {
            return self.park_for_retry(cx, request);
        }
        if cx.service().passes_queries_on()
            && let Some(queries) = request.encode_queries()
            && let LeaderRequest::Read { waiting, by_lease } = request
        {
            return self.forward_queries(cx, leader, (waiting, by_lease), queries);
        }
        if self.queries_read_time && matches!(&request, LeaderRequest::Read { waiting, .. } if waiting.has_queries()) {
            return self.send_to_leader(cx, leader, request, vec![Bytes::from_static(NEEDS_TIME)], false);
        }
        let mut encoded = request.encode();
        if let LeaderRequest::Write(batch) = &mut request {
            loop {
                let later = encoded.split_off(count_fitting_in_forward(&encoded));
                if later.is_empty() {
                    break;
                }
                let rest = batch.commands.split_off(encoded.len());
                let commands = std::mem::replace(&mut batch.commands, rest);
                let first = WriteBatch { commands, waiting: batch.waiting.split_to(encoded.len()) };
                self.send_to_leader(
                    cx,
                    leader,
                    LeaderRequest::Write(first),
                    std::mem::replace(&mut encoded, later),
                    false,
                );
            }
        }
        self.send_to_leader(cx, leader, request, encoded, false);
    }

    fn send_to_leader(
        &mut self,
        cx: &mut PartContext<'_>,
        leader: NodeId,
        mut request: LeaderRequest,
        requests: Vec<Bytes>,
        has_queries: bool,
    ) {
        if let LeaderRequest::Transfer(transfer) = &mut request {
            transfer.asked = Some(leader);
        }
        let id = cx.next_id();
        // The reads of this request have begun, and no later one joins it. So this term can confirm them at the leader.
        let term = cx.raft.term();
        let sent_at = cx.now;
        // Round up, so that the deadline passes at this node before it passes at the leader. This node can then give
        // its callers a more exact error than the leader could.
        let timeout_ms = request.latest_deadline().since(sent_at).as_millis() + 1;
        let timeout_ms = u32::try_from(timeout_ms).unwrap_or(u32::MAX);
        let message = if let LeaderRequest::Change(change) = &request
            && let ChangePurpose::AskToStop(member) = change.purpose
        {
            Carried::CanStop { id, timeout_ms, term: Some(term), member }.into()
        } else {
            let mut forward = Forward { id, timeout_ms, kind: request.kind(has_queries), term: Some(term), requests };
            if cx.service().is_standby() {
                cx.client_queue().add_defaults_note(&mut forward);
            }
            PeerMessage::Forward(forward)
        };
        if cx.send(leader, message) {
            // A query may run for long, and sending it again would only keep the leader busy.
            let running_time = Duration::from_millis(if has_queries { u64::from(timeout_ms / 2) } else { 0 });
            let overdue_at = sent_at.after(self.reply_timeout(cx, &request) + running_time);
            let is_disconnected = false;
            let abandon_at = None;
            let forwarded = ForwardedRequest {
                to: leader,
                term,
                request,
                has_queries,
                is_disconnected,
                abandon_at,
                sent_at,
                overdue_at,
            };
            self.keep_forwarded(id, forwarded);
        } else {
            self.park_for_retry(cx, request);
        }
    }

    /// The transport has refused the request with this id after all.
    pub(in crate::node) fn on_not_sent(&mut self, cx: &PartContext<'_>, id: u64) {
        if let Some(forwarded) = self.forwarded.remove(&id) {
            self.park_for_retry(cx, forwarded.request);
        }
    }

    /// Returns how long this node waits for the leader's answer before it considers the answer lost.
    fn reply_timeout(&self, cx: &PartContext<'_>, request: &LeaderRequest) -> Duration {
        match request {
            LeaderRequest::Write(batch) => {
                self.reply_timeouts.of(false) + transfer_time(batch.commands.iter().map(<[u8]>::len).sum())
            }
            LeaderRequest::Read { .. } => self.reply_timeouts.of(true),
            // A leadership transfer takes a minimum election timeout at most. A membership change may take longer, but
            // it has begun when this timeout ends.
            LeaderRequest::Change(_) | LeaderRequest::Transfer(_) => cx.raft.settings().election_timeout_min() * 2,
        }
    }

    /// Handles the leader's answer to a request that this node forwarded.
    pub(in crate::node) fn on_reply(&mut self, cx: &mut PartContext<'_>, from: NodeId, reply: ForwardReply) {
        let ForwardReply { id, first, outcomes } = reply;
        let Some(mut forwarded) = self.forwarded.remove(&id) else {
            return self.reply_timeouts.record_late_reply(id, cx.now);
        };
        if forwarded.to != from {
            crate::log::debug!(%from, "an answer from a node that was not asked");
            self.forwarded.insert(id, forwarded);
            return;
        }
        let has_restarted = outcomes.contains(&Err(ForwardError::Forgotten));
        if has_restarted {
            self.abandoned_term = Some(forwarded.term);
        }
        let waited = cx.now.since(forwarded.sent_at);
        match forwarded.request {
            LeaderRequest::Write(ref mut batch) => {
                self.reply_timeouts.record_reply_time(false, waited);
                self.on_commands_reply(cx, batch, first, outcomes);
                if !batch.waiting.is_empty() {
                    self.forwarded.insert(id, forwarded);
                }
            }
            LeaderRequest::Read { ref mut waiting, by_lease } if forwarded.has_queries => {
                self.reply_timeouts.record_reply_time(true, waited);
                self.on_queries_reply(cx, (waiting, by_lease), first, outcomes);
                if !waiting.is_empty() {
                    self.forwarded.insert(id, forwarded);
                }
            }
            LeaderRequest::Read { waiting, by_lease } => {
                self.reply_timeouts.record_reply_time(true, waited);
                self.on_read_index_reply(cx, from, waiting, by_lease, only_outcome(outcomes));
            }
            LeaderRequest::Change(change) if has_restarted => cx.order(Order::ChangeInDoubt(forwarded.term, change)),
            LeaderRequest::Change(change) => match change_from_wire(only_outcome(outcomes)) {
                Some(outcome) => change.answer(outcome),
                None => self.park_for_retry(cx, LeaderRequest::Change(change)),
            },
            LeaderRequest::Transfer(_) if has_restarted => self.park_for_retry(cx, forwarded.request),
            LeaderRequest::Transfer(transfer) => match transfer_from_wire(only_outcome(outcomes)) {
                Some(outcome) => transfer.answer(outcome),
                None => self.park_for_retry(cx, LeaderRequest::Transfer(Transfer { asked: None, ..transfer })),
            },
        }
    }

    /// Passes the leader's answers on to the callers. Commands that were certainly not appended are tried again.
    fn on_commands_reply(
        &mut self,
        cx: &PartContext<'_>,
        batch: &mut WriteBatch,
        first: u32,
        outcomes: Vec<Result<Bytes, ForwardError>>,
    ) {
        let first = usize::try_from(first).unwrap_or(usize::MAX);
        if let Some(failure) = disk_space::overload_as_disk_full(cx, &self.log_counters, &outcomes) {
            let end = first.saturating_add(outcomes.len()).min(batch.waiting.len());
            return batch.waiting.remove_at(first.min(end)..end).fail(failure);
        }
        let retry = batch.waiting.answer_encoded(first, outcomes);
        if retry.is_empty() {
            self.retry_after = RETRY_AFTER;
        }
        for (place, waiting) in retry {
            let mut commands = batch.commands.clone().split_off(place);
            drop(commands.split_off(waiting.len()));
            self.park_for_retry(cx, LeaderRequest::Write(WriteBatch { commands, waiting }));
        }
    }

    /// Handles the read index that the leader has told for reads of this node.
    fn on_read_index_reply(
        &mut self,
        cx: &mut PartContext<'_>,
        from: NodeId,
        waiting: WaitingCallers,
        by_lease: bool,
        answer: Result<Bytes, ForwardError>,
    ) {
        let read_index = answer.and_then(|answer| decode_read_index(&answer).ok_or(ForwardError::Unknown));
        match read_index.map_err(Failure::from_wire) {
            // The sender may lead another group with this id by now.
            Ok((term, _)) if cx.raft.objection_to_leader(from, term).is_some() => {
                self.park_for_retry(cx, LeaderRequest::Read { waiting, by_lease })
            }
            // The log of a removed node does not grow any more.
            Ok((_, index)) if index > cx.raft.log().last().index && removal::is_removed(cx) => {
                waiting.fail(Failure::NotMember)
            }
            Ok((term, index)) => {
                self.retry_after = RETRY_AFTER;
                // The leader has committed this index. Tell the core now, so that the reads need not wait for the next
                // heartbeat.
                cx.input(Input::Committed { term, through: index });
                cx.order(Order::ReadAt(index, waiting));
            }
            Err(Some(failure)) => waiting.fail(failure),
            Err(None) => self.park_for_retry(cx, LeaderRequest::Read { waiting, by_lease }),
        }
    }

    /// Fails the callers whose deadlines have passed, and handles the requests whose answers are overdue.
    fn expire_requests(&mut self, cx: &mut PartContext<'_>) {
        let now = cx.now;
        let no_leader = unserved::failure_of_parked(cx);
        let overdue = self.fail_expired(now, &no_leader, cx.raft.log().configuration());
        let mut has_reads = false;
        let mut has_writes = false;
        for (id, mut forwarded) in overdue {
            let is_abandoned = forwarded.is_abandoned(now);
            match forwarded.request {
                LeaderRequest::Read { .. } | LeaderRequest::Transfer(_) => {
                    has_reads |= forwarded.request.is_read();
                    self.park_for_retry(cx, forwarded.request);
                }
                LeaderRequest::Write(batch) if is_abandoned => batch.waiting.fail(Failure::Unknown),
                LeaderRequest::Write(ref mut batch) => {
                    has_writes = true;
                    for run in session_command_ranges(&batch.commands) {
                        batch.waiting.remove_at(run).fail(Failure::Unknown);
                    }
                    if batch.waiting.is_empty() {
                        self.reply_timeouts.expect_late_reply(id, forwarded.sent_at);
                    } else {
                        self.keep_forwarded(id, ForwardedRequest { overdue_at: Time::NEVER, ..forwarded });
                    }
                }
                LeaderRequest::Change(change) if is_abandoned => cx.order(Order::ChangeInDoubt(forwarded.term, change)),
                LeaderRequest::Change(ref change) if matches!(change.purpose, ChangePurpose::AskToStop(_)) => {
                    self.park_for_retry(cx, forwarded.request);
                }
                // The answer may have been lost, but this node's log shows that the change has begun.
                LeaderRequest::Change(change) if cx.raft.log().configuration().leads_to(&change.wanted) => {
                    cx.order(Order::WatchChange(cx.raft.log().configured_at(), change));
                }
                // Do not send it again, because that could undo another change that was made since.
                LeaderRequest::Change(_) => {
                    let overdue_at = now.after(self.reply_timeout(cx, &forwarded.request));
                    self.keep_forwarded(id, ForwardedRequest { overdue_at, ..forwarded });
                }
            }
        }
        if has_reads {
            self.reply_timeouts.record_missed_reply(true);
        }
        if has_writes {
            self.reply_timeouts.record_missed_reply(false);
        }
    }

    /// Messages to `peer` were lost. Reads are sent again. Other requests may have arrived at `peer`, so they keep
    /// waiting for the answer.
    pub(in crate::node) fn peer_unreachable(&mut self, cx: &PartContext<'_>, peer: NodeId) {
        for request in self.take_forwarded(|forwarded| forwarded.to == peer && forwarded.request.is_read()) {
            self.park_for_retry(cx, request);
        }
        self.connection_lost(peer);
        if removal::is_removed(cx) {
            // This node was removed, so it will not learn from a later leader whether these requests took effect.
            for request in self.take_forwarded(|forwarded| forwarded.to == peer) {
                request.fail(Failure::Unknown);
            }
        }
    }

    /// Returns whether this node will hear of the next leader, so that requests may wait here for it.
    fn will_learn_of_leader(&mut self, cx: &PartContext<'_>) -> bool {
        if removal::is_removed(cx) {
            return false;
        }
        if !removal::is_member_in_log(cx) {
            // This node is being added to the group. It gets no message if that fails, so check again after a moment.
            self.retry_soon(cx.now);
        }
        true
    }
}

/// Returns the only outcome in the answer to a read index request, a membership change or a transfer.
fn only_outcome(mut outcomes: Vec<Result<Bytes, ForwardError>>) -> Result<Bytes, ForwardError> {
    outcomes.pop().unwrap_or(Err(ForwardError::Unknown))
}

#[cfg(test)]
mod tests;
