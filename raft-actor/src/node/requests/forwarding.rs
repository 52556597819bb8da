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
use std::ops::Range;
use std::time::Duration;

use actix::prelude::*;
use bytes::Bytes;
use raft_actor_core::{Commands, Configuration, Input, NodeId, Role, Term, Time};

use crate::callers::{Failure, Waiting};
use crate::envelope::{Body, Forward, ForwardError, ForwardReply};
use crate::handle::{CannotApply, Leadership, StopReason, WriteBatch, change_from_wire, transfer_from_wire};
use crate::node::RaftNode;
use crate::node::membership::leadership::Transfer;
use crate::node::requests::leader_request::LeaderRequest;
use crate::node::requests::pending::decode_read_index;
use crate::node::requests::reply_timeouts::ReplyTimeouts;
use crate::state_machine::command;

/// How long a request waits before it is tried again after the leader has sent it back. Doubles with each attempt that
/// fails, up to the maximum.
const RETRY_AFTER: Duration = Duration::from_millis(20);
const RETRY_AFTER_MAX: Duration = Duration::from_millis(320);

/// Maximum size of the requests in one [`Forward`], well below what a transport accepts as one message.
const FORWARD_BYTES_MAX: usize = 8 << 20;

/// Maximum number of requests in one [`Forward`].
const FORWARD_REQUESTS_MAX: usize = 16_384;

/// A request that was sent to the leader.
struct Forwarded {
    to: NodeId,
    /// The term in which the node `to` leads.
    term: Term,
    request: LeaderRequest,
    /// Whether messages to or from the node `to` were lost since the request was sent.
    is_disconnected: bool,
    /// The time until which this node still waits for the former leader's answer. Set once another node leads.
    abandon_at: Option<Time>,
    sent_at: Time,
    /// The time at which the answer is considered lost.
    overdue_at: Time,
}

/// The requests that wait for a leader, whether their callers are at this node or at another one.
pub(crate) struct Forwarding {
    parked: VecDeque<LeaderRequest>,
    /// The requests that were sent to a leader, by the id of the [`Forward`] that contains them.
    forwarded: BTreeMap<u64, Forwarded>,
    /// The next time at which a caller's deadline may pass, or an answer may be overdue.
    next_deadline: Time,
    /// The latest term whose leader is known to have restarted. The term has no leader any more.
    abandoned_term: Option<Term>,
    /// The time at which the parked requests are tried again, even if no other leader is elected.
    retry_at: Time,
    retry_after: Duration,
    reply_timeouts: ReplyTimeouts,
}

impl Forwarding {
    /// `reply_timeout`: the shortest time after which the answer to commands or reads is considered lost.
    pub(crate) fn new(reply_timeout: Duration) -> Self {
        Self {
            parked: VecDeque::new(),
            forwarded: BTreeMap::new(),
            next_deadline: Time::NEVER,
            abandoned_term: None,
            retry_at: Time::NEVER,
            retry_after: RETRY_AFTER,
            reply_timeouts: ReplyTimeouts::new(reply_timeout),
        }
    }

    /// Returns whether no request waits for a leader.
    pub(crate) fn is_empty(&self) -> bool {
        self.parked.is_empty() && self.forwarded.is_empty()
    }

    /// Returns how many of the requests are of this kind.
    pub(crate) fn count(&self, is_of_kind: impl Fn(&LeaderRequest) -> bool) -> usize {
        let forwarded = self.forwarded.values().map(|forwarded| &forwarded.request);
        self.parked.iter().chain(forwarded).filter(|request| is_of_kind(request)).count()
    }

    /// Keeps a request until it is tried again, at the latest when another leader is elected.
    pub(crate) fn park(&mut self, request: LeaderRequest) {
        self.next_deadline = self.next_deadline.min(request.earliest_deadline());
        self.parked.push_back(request);
    }

    fn keep_forwarded(&mut self, id: u64, forwarded: Forwarded) {
        let deadline = forwarded.request.earliest_deadline().min(forwarded.overdue_at);
        self.next_deadline = self.next_deadline.min(deadline).min(forwarded.abandon_at.unwrap_or(Time::NEVER));
        self.forwarded.insert(id, forwarded);
    }

    /// Removes the forwarded requests for which `is_taken` holds. Their answers will be ignored.
    fn take_forwarded(&mut self, is_taken: impl Fn(&Forwarded) -> bool) -> Vec<LeaderRequest> {
        let taken = self.forwarded.extract_if(.., |_, forwarded| is_taken(forwarded));
        taken.map(|(_, forwarded)| forwarded.request).collect()
    }

    /// Records that `leader` leads now. Former leaders may still answer forwarded requests before `until`. After that,
    /// no answer will come.
    fn leader_changed(&mut self, leader: NodeId, until: Time) {
        for forwarded in self.forwarded.values_mut() {
            if forwarded.to == leader {
                forwarded.abandon_at = None;
            } else {
                let until = if forwarded.is_disconnected { Time::ZERO } else { until };
                let abandon_at = *forwarded.abandon_at.get_or_insert(until);
                self.next_deadline = self.next_deadline.min(abandon_at);
            }
        }
    }

    /// Messages to or from `peer` were lost, possibly its answers. If another node leads by now, this node stops
    /// waiting for these answers.
    fn connection_lost(&mut self, peer: NodeId) {
        for forwarded in self.forwarded.values_mut().filter(|forwarded| forwarded.to == peer) {
            forwarded.is_disconnected = true;
            if let Some(abandon_at) = &mut forwarded.abandon_at {
                *abandon_at = Time::ZERO;
                self.next_deadline = Time::ZERO;
            }
        }
    }

    /// Fails the callers whose deadlines have passed. `leader` and `latest` are the leader and the configuration that
    /// this node knows. Returns the forwarded requests whose answers are overdue, by their ids.
    fn expire(&mut self, now: Time, leader: Option<NodeId>, latest: &Configuration) -> Vec<(u64, Forwarded)> {
        let mut overdue = Vec::new();
        if now < self.next_deadline {
            return overdue;
        }
        self.next_deadline = Time::NEVER;
        for request in std::mem::take(&mut self.parked) {
            if let Some(request) = request.expire_parked(now, leader) {
                self.park(request);
            }
        }
        for (id, forwarded) in std::mem::take(&mut self.forwarded) {
            let Some(request) = forwarded.request.expire_forwarded(now, latest) else { continue };
            let forwarded = Forwarded { request, ..forwarded };
            if forwarded.overdue_at <= now || forwarded.is_abandoned(now) {
                overdue.push((id, forwarded));
            } else {
                self.keep_forwarded(id, forwarded);
            }
        }
        overdue
    }

    /// Returns when [`RaftNode::expire_leader_requests`] and [`RaftNode::retry_parked`] are due.
    pub(crate) fn next_deadline(&self) -> Time {
        self.next_deadline.min(self.retry_at)
    }

    /// Fails all callers, because the node stops.
    pub(crate) fn fail_all(&mut self, reason: &StopReason) {
        let stopped = |maybe_applied| Failure::NodeStopped { reason: reason.clone(), maybe_applied };
        self.parked.drain(..).for_each(|request| request.fail(stopped(false)));
        self.take_forwarded(|_| true).into_iter().for_each(|request| request.fail(stopped(true)));
    }
}

impl Forwarded {
    /// Returns whether to stop waiting for the answer: another node leads now, and the time for late answers is over.
    fn is_abandoned(&self, now: Time) -> bool {
        self.abandon_at.is_some_and(|abandon_at| abandon_at <= now)
    }
}

impl RaftNode {
    /// Serves a request if this node leads. Otherwise forwards it to the leader, or parks it until there is one.
    pub(crate) fn dispatch(&mut self, request: LeaderRequest, ctx: &mut Context<Self>) {
        self.wake_group(ctx);
        match (self.raft.role(), self.known_leader()) {
            (Role::Leader, _) => self.serve(request, ctx),
            // If another node forwarded this request, send it back, because no request is forwarded twice. That node
            // then tries the next leader.
            (Role::Follower | Role::Candidate | Role::Learner, leader) if request.is_remote() => {
                request.fail(Failure::NoLeader { leader });
            }
            // This node was removed and gets no more of the log, so it cannot answer reads. The leader would only tell
            // it the read index.
            (Role::Follower | Role::Candidate | Role::Learner, Some(_)) if request.is_read() && self.is_removed() => {
                request.fail(Failure::NotMember);
            }
            (Role::Follower | Role::Candidate | Role::Learner, Some(leader)) => self.forward(leader, request),
            (Role::Follower | Role::Candidate | Role::Learner, None) => self.park(request),
        }
    }

    /// Returns the leader, unless it is known to have restarted.
    fn known_leader(&self) -> Option<NodeId> {
        self.raft.leader().filter(|_| self.to_leader.abandoned_term != Some(self.raft.term()))
    }

    /// Keeps a request until this node leads or hears of a leader. Refuses it if neither can happen.
    pub(crate) fn park(&mut self, request: LeaderRequest) {
        if let Some(CannotApply { index, .. }) = self.front.cannot_apply
            && self.raft.log().members_from(self.raft.commit()).iter().eq([&self.context.node])
        {
            // This node is the only member, and it cannot lead until it runs a build that understands the entry at
            // `index`.
            request.fail(Failure::CannotApply { index });
        } else if self.raft.role() == Role::Leader || self.will_learn_of_leader() {
            self.to_leader.park(request);
        } else {
            request.fail(Failure::NotMember);
        }
    }

    /// Parks a request that certainly had no effect, or may be repeated, and tries it again after a moment.
    pub(crate) fn park_for_retry(&mut self, request: LeaderRequest) {
        self.park(request);
        self.retry_soon();
    }

    /// Tries the parked requests again after a moment, even if no other leader is elected.
    pub(crate) fn retry_soon(&mut self) {
        let at = self.clock.now().after(self.to_leader.retry_after);
        self.to_leader.retry_at = self.to_leader.retry_at.min(at);
    }

    /// Tries the parked requests again as soon as the current step has ended.
    pub(crate) fn retry_after_this_step(&mut self) {
        self.to_leader.retry_at = Time::ZERO;
    }

    /// Tries the parked requests again, if it is time.
    pub(crate) fn retry_parked(&mut self, now: Time, ctx: &mut Context<Self>) {
        if now < self.to_leader.retry_at {
            return;
        }
        self.to_leader.retry_at = Time::NEVER;
        let Some(leader) = self.raft.leader() else {
            std::mem::take(&mut self.to_leader.parked).into_iter().for_each(|request| self.park(request));
            return;
        };
        self.to_leader.retry_after = (self.to_leader.retry_after * 2).min(RETRY_AFTER_MAX);
        let leadership = Leadership { leader, term: self.raft.term() };
        for request in std::mem::take(&mut self.to_leader.parked) {
            match request {
                // The transfer was requested from a former leader. Another node leads now, and that is the answer to
                // the request.
                LeaderRequest::Transfer(transfer) if transfer.asked.is_some_and(|asked| asked != leader) => {
                    transfer.superseded_by(leadership);
                }
                request => self.dispatch(request, ctx),
            }
        }
    }

    /// Sends a request to the leader, in messages that a transport accepts.
    fn forward(&mut self, leader: NodeId, mut request: LeaderRequest) {
        let mut encoded = request.encode();
        if let LeaderRequest::Write(batch) = &mut request {
            loop {
                let later = encoded.split_off(count_fitting(&encoded));
                if later.is_empty() {
                    break;
                }
                let rest = batch.commands.split_off(encoded.len());
                let commands = std::mem::replace(&mut batch.commands, rest);
                let first = WriteBatch { commands, waiting: batch.waiting.split_to(encoded.len()) };
                self.send_to_leader(leader, LeaderRequest::Write(first), std::mem::replace(&mut encoded, later));
            }
        }
        self.send_to_leader(leader, request, encoded);
    }

    fn send_to_leader(&mut self, leader: NodeId, mut request: LeaderRequest, requests: Vec<Bytes>) {
        if let LeaderRequest::Transfer(transfer) = &mut request {
            transfer.asked = Some(leader);
        }
        let (id, term, sent_at) = (self.requests.next_id(), self.raft.term(), self.clock.now());
        // Round up, so that the deadline passes at this node before it passes at the leader. This node can then give
        // its callers a more exact error than the leader could.
        let timeout_ms = request.latest_deadline().since(sent_at).as_millis() + 1;
        let timeout_ms = u32::try_from(timeout_ms).unwrap_or(u32::MAX);
        let forward = Forward { id, timeout_ms, kind: request.kind(), term: Some(term), requests };
        if self.send(leader, Body::Forward(forward)) {
            let overdue_at = sent_at.after(self.reply_timeout(&request));
            let (is_disconnected, abandon_at) = (false, None);
            let forwarded = Forwarded { to: leader, term, request, is_disconnected, abandon_at, sent_at, overdue_at };
            self.to_leader.keep_forwarded(id, forwarded);
        } else {
            self.park_for_retry(request);
        }
    }

    /// Returns how long this node waits for the leader's answer before it considers the answer lost.
    fn reply_timeout(&self, request: &LeaderRequest) -> Duration {
        match request {
            LeaderRequest::Write(_) | LeaderRequest::Read { .. } => self.to_leader.reply_timeouts.of(request.is_read()),
            // A leadership transfer takes a minimum election timeout at most. A membership change may take longer, but
            // it has begun when this timeout ends.
            LeaderRequest::Change(_) | LeaderRequest::Transfer(_) => self.raft.settings().election_timeout_min() * 2,
        }
    }

    /// Handles the leader's answer to a request that this node forwarded.
    pub(crate) fn forward_answered(&mut self, from: NodeId, reply: ForwardReply, ctx: &mut Context<Self>) {
        let ForwardReply { id, first, outcomes } = reply;
        let Some(mut forwarded) = self.to_leader.forwarded.remove(&id) else { return };
        if forwarded.to != from {
            tracing::debug!(%from, "an answer from a node that was not asked");
            self.to_leader.forwarded.insert(id, forwarded);
            return;
        }
        let has_restarted = outcomes.contains(&Err(ForwardError::Forgotten));
        if has_restarted {
            self.to_leader.abandoned_term = Some(forwarded.term);
        }
        let waited = self.clock.now().since(forwarded.sent_at);
        match forwarded.request {
            LeaderRequest::Write(ref mut batch) => {
                self.to_leader.reply_timeouts.answered(false, waited);
                self.commands_answered(batch, first, outcomes);
                if !batch.waiting.is_empty() {
                    self.to_leader.forwarded.insert(id, forwarded);
                }
            }
            LeaderRequest::Read { waiting, by_lease } => {
                self.to_leader.reply_timeouts.answered(true, waited);
                self.read_index_answered(waiting, by_lease, only_outcome(outcomes), ctx);
            }
            LeaderRequest::Change(change) if has_restarted => self.doubt_change(forwarded.term, change),
            LeaderRequest::Change(change) => match change_from_wire(only_outcome(outcomes)) {
                Some(outcome) => change.answer(outcome),
                None => self.park_for_retry(LeaderRequest::Change(change)),
            },
            LeaderRequest::Transfer(_) if has_restarted => self.park_for_retry(forwarded.request),
            LeaderRequest::Transfer(transfer) => match transfer_from_wire(only_outcome(outcomes)) {
                Some(outcome) => transfer.answer(outcome),
                None => self.park_for_retry(LeaderRequest::Transfer(Transfer { asked: None, ..transfer })),
            },
        }
    }

    /// Passes the leader's answers on to the callers. Commands that were certainly not appended are tried again.
    fn commands_answered(&mut self, batch: &mut WriteBatch, first: u32, outcomes: Vec<Result<Bytes, ForwardError>>) {
        let first = usize::try_from(first).unwrap_or(usize::MAX);
        if let Some(failure) = self.disk_full_at_leader(&outcomes) {
            let end = first.saturating_add(outcomes.len()).min(batch.waiting.len());
            return batch.waiting.take_out(first.min(end)..end).fail(failure);
        }
        let retry = batch.waiting.answer_encoded(first, outcomes).retry;
        if retry.is_empty() {
            self.to_leader.retry_after = RETRY_AFTER;
        }
        for (place, waiting) in retry {
            let mut commands = batch.commands.clone().split_off(place);
            drop(commands.split_off(waiting.len()));
            self.park_for_retry(LeaderRequest::Write(WriteBatch { commands, waiting }));
        }
    }

    /// Handles the read index that the leader has told for reads of this node.
    fn read_index_answered(
        &mut self,
        waiting: Waiting,
        by_lease: bool,
        answer: Result<Bytes, ForwardError>,
        ctx: &mut Context<Self>,
    ) {
        let read_index = answer.and_then(|answer| decode_read_index(&answer).ok_or(ForwardError::Unknown));
        match read_index.map_err(Failure::from_wire) {
            // The log of a removed node does not grow any more.
            Ok((_, index)) if index > self.raft.log().last().index && self.is_removed() => {
                waiting.fail(Failure::NotMember)
            }
            Ok((term, index)) => {
                self.to_leader.retry_after = RETRY_AFTER;
                self.requests.wait_for_index(index, waiting);
                // The leader has committed this index. Tell the core now, so that the reads need not wait for the next
                // heartbeat.
                self.step(Input::Committed { term, through: index }, ctx);
                self.serve_reads();
            }
            Err(Some(failure)) => waiting.fail(failure),
            Err(None) => self.park_for_retry(LeaderRequest::Read { waiting, by_lease }),
        }
    }

    /// Fails the callers whose deadlines have passed, and handles the requests whose answers are overdue.
    pub(crate) fn expire_leader_requests(&mut self, now: Time) {
        let overdue = self.to_leader.expire(now, self.raft.leader(), self.raft.log().configuration());
        let (mut has_reads, mut has_writes) = (false, false);
        for (id, mut forwarded) in overdue {
            let is_abandoned = forwarded.is_abandoned(now);
            match forwarded.request {
                LeaderRequest::Read { .. } | LeaderRequest::Transfer(_) => {
                    has_reads |= forwarded.request.is_read();
                    self.park_for_retry(forwarded.request);
                }
                LeaderRequest::Write(batch) if is_abandoned => batch.waiting.fail(Failure::Unknown),
                LeaderRequest::Write(ref mut batch) => {
                    has_writes = true;
                    for run in session_ranges(&batch.commands) {
                        batch.waiting.take_out(run).fail(Failure::Unknown);
                    }
                    if !batch.waiting.is_empty() {
                        self.to_leader.keep_forwarded(id, Forwarded { overdue_at: Time::NEVER, ..forwarded });
                    }
                }
                LeaderRequest::Change(change) if is_abandoned => self.doubt_change(forwarded.term, change),
                LeaderRequest::Change(change) => {
                    if let Some(change) = self.watch_if_begun(change) {
                        let request = LeaderRequest::Change(change);
                        let overdue_at = now.after(self.reply_timeout(&request));
                        self.to_leader.keep_forwarded(id, Forwarded { request, overdue_at, ..forwarded });
                    }
                }
            }
        }
        if has_reads {
            self.to_leader.reply_timeouts.missed(true);
        }
        if has_writes {
            self.to_leader.reply_timeouts.missed(false);
        }
    }

    /// The group has another leader, or has lost its leader.
    pub(crate) fn leader_changed(&mut self, leader: Option<NodeId>) {
        let Some(leader) = leader else { return };
        self.to_leader.retry_after = RETRY_AFTER;
        let may_repeat = |forwarded: &Forwarded| forwarded.to != leader && forwarded.request.may_repeat();
        self.to_leader.take_forwarded(may_repeat).into_iter().for_each(|request| self.to_leader.park(request));
        // A leader that has transferred its leadership still answers the requests that are in its log, and sends the
        // others back. A leader that was replaced because it was silent probably does neither.
        let until = self.clock.now().after(self.raft.settings().election_timeout_min());
        self.to_leader.leader_changed(leader, until);
        self.retry_after_this_step();
    }

    /// Messages to `peer` were lost. Reads are sent again. Other requests may have arrived at `peer`, so they keep
    /// waiting for the answer.
    pub(crate) fn peer_unreachable(&mut self, peer: NodeId) {
        for request in self.to_leader.take_forwarded(|forwarded| forwarded.to == peer && forwarded.request.is_read()) {
            self.park_for_retry(request);
        }
        self.to_leader.connection_lost(peer);
        if self.is_removed() {
            // This node was removed, so it will not learn from a later leader whether these requests took effect.
            for request in self.to_leader.take_forwarded(|forwarded| forwarded.to == peer) {
                request.fail(Failure::Unknown);
            }
        }
    }

    /// Returns whether this node will hear of the next leader, so that requests may wait here for it.
    fn will_learn_of_leader(&mut self) -> bool {
        if self.is_removed() {
            return false;
        }
        if !self.is_member_in_log() {
            // This node is being added to the group. It gets no message if that fails, so check again after a moment.
            self.retry_soon();
        }
        true
    }

    /// Returns whether this node was removed from the group. A node that is being added, or has lost its log, is not a
    /// member according to its own log either. But it receives messages from a leader.
    pub(crate) fn is_removed(&self) -> bool {
        if self.is_member_in_log() {
            return false;
        }
        // The leader sends a removed member the log up to the configuration without it, and no further.
        let log = self.raft.log();
        let ends_with_removal = self.was_removed && log.last().index == log.configured_at().index;
        ends_with_removal || !self.raft.hears_leader(self.clock.now())
    }

    /// Returns whether the log names this node as a member, or names no members.
    fn is_member_in_log(&self) -> bool {
        let members = self.raft.log().members_from(self.raft.commit());
        members.is_empty() || members.contains(&self.context.node)
    }
}

/// Returns the only outcome in the answer to a read index request, a membership change or a transfer.
fn only_outcome(mut outcomes: Vec<Result<Bytes, ForwardError>>) -> Result<Bytes, ForwardError> {
    outcomes.pop().unwrap_or(Err(ForwardError::Unknown))
}

/// Returns how many of these requests fit into one [`Forward`], at least one.
fn count_fitting(encoded: &[Bytes]) -> usize {
    let mut bytes = 0;
    let fit = encoded.iter().take(FORWARD_REQUESTS_MAX).take_while(|request| {
        bytes += request.len();
        bytes <= FORWARD_BYTES_MAX
    });
    fit.count().clamp(1, encoded.len().max(1)).min(encoded.len())
}

/// Returns the positions of the commands that belong to sessions, as ranges within the request.
fn session_ranges(commands: &Commands) -> Vec<Range<usize>> {
    let mut runs: Vec<Range<usize>> = Vec::new();
    for (place, _) in commands.iter().enumerate().filter(|(_, framed)| command::wants_stamp(framed)) {
        match runs.last_mut() {
            Some(run) if run.end == place => run.end += 1,
            Some(_) | None => runs.push(place..place + 1),
        }
    }
    runs
}

#[cfg(test)]
mod tests;
