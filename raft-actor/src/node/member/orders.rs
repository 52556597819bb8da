//! Passes each order to the part that it is meant for, and each request to the part that serves it.

use std::time::Duration;

use raft_actor_core::{Input, Role, Term};

use super::Member;
use crate::callers::Failure;
use crate::handle::{ClientBatch, WriteBatch};
use crate::node::Turn;
use crate::node::context::Order;
use crate::node::membership::{autopilot, removal};
use crate::node::requests::leader_request::LeaderRequest;
use crate::node::requests::proposals::OwnEntry;
use crate::node::requests::reads;
use crate::state_machine::Applied;

impl Member {
    pub(super) fn carry_out(&mut self, order: Order, turn: &mut Turn) {
        let cx = context!(self, turn);
        match order {
            Order::Propose(OwnEntry::Alarm(due))
                if self.versions.delays_alarm() || self.proposals.awaits_first_date(cx.condition) =>
            {
                self.parts.machine_alarm().on_proposed(cx, &self.log_time, due, false)
            }
            Order::Propose(OwnEntry::Alarm(due)) if self.proposals.are_rehearsed(&self.versions) => {
                self.parts.rehearsals().add_alarm(due)
            }
            Order::Propose(OwnEntry::Time) if self.versions.awaits_first_version() => {}
            Order::Rehearse => self.advance_rehearsals(turn),
            Order::Dispatch(request) => self.dispatch(request, turn),
            Order::ParkForRetry(request) => self.parts.forwarding().park_for_retry(cx, request),
            Order::FailReadsAfterRemoval => reads::fail_reads_after_removal(cx, &mut self.pending),
            Order::RetryParked => self.parts.forwarding().retry_at_once(),
            Order::ProposeAsLeader(term, batch) => {
                if !cx.is_leader() || cx.raft.term() != term {
                    batch.waiting.fail(Failure::NotLeading { term });
                } else if let Some(batch) = self.propose(batch, Some(term), turn) {
                    self.parts.leader_only().push(term, batch);
                }
            }
            Order::Propose(entry) => {
                self.proposals.propose_own(cx, &self.links.handles.queue, &mut self.log_time, entry)
            }
            Order::ReadAt(index, waiting) => {
                self.pending.wait_for_index(index, waiting);
                self.machine.serve_confirmed_reads(&mut self.pending);
            }
            Order::Applied(applied) => self.on_applied(&applied, turn),
            Order::ChangeInDoubt(term, change) => self.parts.changes().mark_in_doubt(cx, term, change),
            Order::WatchChange(first, change) => self.parts.changes().watch(first, change),
            Order::CheckChanges => self.parts.changes().continue_checks(cx),
            Order::ChangeAutomatically(wanted) => {
                if !self.parts.changes().is_checking_automatic_change() {
                    let change = autopilot::automatic_change(cx, *wanted);
                    cx.wake_group();
                    self.parts.changes().begin(cx, change);
                }
            }
            Order::HandOver(id, to) => {
                self.parts.speeds().rank_successors(cx);
                cx.input(Input::TransferLeadership { id, to });
            }
            Order::SpreadTo(voter) => {
                if self.parts.speeds().is_willing(cx, voter) {
                    self.parts.leader_spread().attempt(cx, voter);
                }
            }
            Order::ReplanSpread => self.parts.leader_spread().replan(),
            Order::SnapshotRequested => self.parts.snapshots().answer_covered_callers(cx),
            Order::CompactThrough(index) => self.parts.snapshots().compact_with_tail(cx, index),
            Order::SetBuildCondition(builds) => self.set_build_condition(*builds),
            Order::CheckState => self.parts.state_checks().begin_soon(cx, &self.links.handles.queue),
            Order::CompareClocks => self.parts.clock_poll().want_verdict(),
            Order::SetClockVerdict(verdict) => self.set_clock_verdict(verdict, turn),
            Order::FetchOffered(offer) => self.parts.snapshot_fetch().fetch_offered(cx, offer),
            Order::FetchFromAny(index) => self.parts.snapshot_fetch().fetch_from_any(cx, index),
            Order::EndFetch => self.parts.snapshot_fetch().end_wait(),
            Order::TakeSnapshot(answer) => {
                self.parts.snapshots().add_caller(cx, &self.machine.progress, Duration::MAX, answer);
                self.parts.snapshots().turns.is_urgent = true;
            }
        }
    }

    /// Accepts the requests of local callers, of remote clients or of another member.
    pub(super) fn accept_batch(&mut self, batch: ClientBatch, turn: &mut Turn) {
        let ClientBatch { writes, reads, lease_reads, local_reads } = batch;
        let cx = context!(self, turn);
        if let Some(waiting) = local_reads {
            if cx.service().passes_queries_on() || self.links.handles.queue.is_state_behind() {
                cx.order(Order::Dispatch(LeaderRequest::Read { waiting, by_lease: true }));
            } else if let Some(index) = self.machine.progress.awaited_proof() {
                self.pending.wait_for_index(index, waiting);
            } else {
                self.machine.query(&mut self.pending, vec![waiting]);
            }
        }
        if let Some(writes) = writes {
            cx.order(Order::Dispatch(LeaderRequest::Write(writes)));
        }
        if let Some(waiting) = reads {
            cx.order(Order::Dispatch(LeaderRequest::Read { waiting, by_lease: false }));
        }
        if let Some(waiting) = lease_reads {
            cx.order(Order::Dispatch(LeaderRequest::Read { waiting, by_lease: true }));
        }
        self.work(turn);
    }

    /// Serves a request if this member leads. Otherwise forwards it to the leader, or parks it until there is one.
    fn dispatch(&mut self, request: LeaderRequest, turn: &mut Turn) {
        let cx = context!(self, turn);
        cx.wake_group();
        if request.is_read()
            && !request.is_remote()
            && !cx.service().passes_queries_on()
            && let Some(entry) = cx.service().cannot_apply()
        {
            // No leader can help, because this member would have to answer the read.
            return request.fail(entry.failure(false));
        } else if cx.raft.role() == Role::Leader {
            return self.serve(request, turn);
        }
        let forwarding = self.parts.forwarding();
        match forwarding.known_leader(cx) {
            // No request is forwarded twice. So send it back to the node that forwarded it, which tries the next leader.
            leader if request.is_remote() => request.fail(Failure::NoLeader { leader }),
            // This node was removed and gets no more of the log, so it cannot answer reads. The leader would only tell it
            // the read index.
            Some(_) if request.is_read() && removal::is_removed(cx) => request.fail(Failure::NotMember),
            Some(leader) => forwarding.forward(cx, leader, request),
            None => forwarding.park(cx, request),
        }
    }

    /// Serves a request. Only called on the leader.
    fn serve(&mut self, request: LeaderRequest, turn: &mut Turn) {
        let cx = context!(self, turn);
        match request {
            LeaderRequest::Write(batch)
                if cx.condition.holds_commands_until_its_end() && cx.raft.transfer_target().is_none() =>
            {
                batch.waiting.fail(Failure::ShuttingDown)
            }
            // A standby leads only until a member with a state does.
            LeaderRequest::Read { .. } if !cx.service().may_act_as_leader() => {
                self.parts.forwarding().keep_parked(request)
            }
            LeaderRequest::Write(batch) => {
                if let Some(batch) = self.propose(batch, None, turn) {
                    self.parts.forwarding().keep_parked(LeaderRequest::Write(batch));
                }
            }
            LeaderRequest::Read { waiting, by_lease } => {
                self.reads.serve(cx, &self.log_time, &mut self.pending, waiting, by_lease)
            }
            LeaderRequest::Change(change) => self.parts.changes().begin(cx, change),
            LeaderRequest::Transfer(transfer) => self.parts.leadership().begin(cx, transfer),
        }
    }

    #[cold]
    pub(super) fn advance_time_for_reads(&mut self, turn: &mut Turn) {
        let is_rehearsing = self.parts.rehearsals().is_asked;
        self.reads.advance_time(context!(self, turn), &self.log_time, &self.pending, is_rehearsing);
        self.work(turn);
    }

    /// Proposes the commands of callers. Returns them if this leader cannot take them at the moment.
    fn propose(&mut self, mut batch: WriteBatch, only_in: Option<Term>, turn: &mut Turn) -> Option<WriteBatch> {
        if self.awaits_clocks() {
            return Some(batch);
        }
        let cx = context!(self, turn);
        if self.proposals.must_wait(cx, &self.links.handles.queue, &batch) {
            return Some(batch);
        }
        if self.versions.delays_first_command() {
            return self.proposals.refuse_if_full(cx, &self.links.handles.queue, batch);
        }
        if self.versions.has_preambles() {
            batch = self.proposals.prepare_for_database(cx, &self.versions, batch)?;
        }
        batch = self.proposals.refuse_early_commands(cx, &self.versions, batch)?;
        if self.proposals.are_rehearsed(&self.versions) {
            self.parts.rehearsals().add_batch(batch, only_in);
        } else {
            self.proposals.propose(cx, &self.links.handles.queue, &mut self.log_time, batch);
        }
        None
    }

    /// The state machine has applied entries, and has answered their callers.
    pub(super) fn on_applied(&mut self, applied: &Applied, turn: &mut Turn) {
        let cx = context!(self, turn);
        cx.input(Input::Applied(applied.through));
        self.machine.progress.applied(applied.through);
        if self.log_time.on_applied(applied, cx.now) {
            self.parts.machine_alarm().set_deadline(applied.alarm_ms, applied.awaited_date_ms);
            self.parts.rehearsals().failing.on_alarm_moved();
        }
        if applied.ends_replay || self.versions.ends_rules_by_bytes(applied) {
            self.parts.snapshots().compact_through(applied.through);
            self.parts.new_members().on_replay_ended(applied.through);
        }
        if applied.through >= self.machine.measures_log_at {
            self.machine.measures_log_at = self.parts.snapshots().warn_of_long_log(cx, applied.through);
        }
        self.proposals.applied(applied.through);
        self.pending.applied(applied.through);
        self.resume_after_apply(applied, turn);
    }

    /// Continues the work that has waited for the state machine to get this far, by entries or by a snapshot.
    pub(super) fn resume_after_apply(&mut self, applied: &Applied, turn: &mut Turn) {
        let cx = context!(self, turn);
        self.versions.on_applied(applied, &mut self.status);
        self.proposals.on_versions(applied.version);
        if std::mem::replace(&mut self.machine.is_unchecked, applied.is_unchecked) != applied.is_unchecked {
            self.parts.state_checks().set_unchecked(applied.is_unchecked, cx.now);
        }
        if cx.service().may_act_as_leader()
            && self.proposals.announce_leadership(&self.links.handles.subscriptions, applied.through)
        {
            self.proposals.write_date_if_due(cx);
            // Commands and alarms have waited for the no-op.
            cx.order(Order::RetryParked);
            self.parts.mark_all();
        }
        self.machine.send_entries(cx, &mut self.log_time, &mut self.pending);
    }
}
