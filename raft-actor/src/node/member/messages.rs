//! Passes each message for a member to the core, or to the part that it is meant for.

use std::sync::Arc;

use raft_actor_core::{
    IdentityInput, Input, InstallSnapshot, Message as RaftMessage, NodeId, PeerInput, SenderObjection, SnapshotInput,
};

use super::Member;
use crate::catch_up::LeaderProgress;
use crate::envelope::{Carried, CompactMessage, Forward, ForwardKind, PeerAnswer, PeerMessage, PeerQuestion};
use crate::handle::{ChangeMembership, DirectRequest, StopReason, TakeSnapshotError, TransferLeadership};
use crate::log_storage::DiskSpaceNotice;
use crate::node::context::Order;
use crate::node::membership::{changes, introductions, leadership, removal, successors};
use crate::node::messages::{MemberMessage, SendReply};
use crate::node::requests::incoming::{self, AcceptedClientRequest};
use crate::node::requests::leader_request::LeaderRequest;
use crate::node::snapshots::SnapshotDamaged;
use crate::node::{
    ForwardNotSent, HostSilent, PeerExited, PeerMessageReceived, PeerMoved, RemoteClientRequest, StopMember, Turn,
    commit_notices,
};
use crate::replication::{DataForPeerUnreadable, PeerUnreachable, SnapshotReceived};
use crate::state_machine::{SnapshotDone, SnapshotError, StateMachineStopped};
use crate::transport::ClientRequest;

impl Member {
    /// Takes a message out of its place, and handles it.
    pub(in crate::node) fn receive(&mut self, place: &mut Option<MemberMessage>, turn: &mut Turn) {
        if self.stopped.is_some() {
            return;
        }
        let Some(message) = place.take() else { return };
        let cx = context!(self, turn);
        match message {
            MemberMessage::PeerMessageReceived(received) => self.receive_from_peer(received, turn),
            MemberMessage::RemoteClientRequest(RemoteClientRequest { request, credit: _credit }) => {
                self.serve_remote_client(request, turn);
            }
            MemberMessage::ForwardNotSent(ForwardNotSent { id }) => self.parts.forwarding().on_not_sent(cx, id),
            MemberMessage::PeerUnreachable(PeerUnreachable(peer)) => {
                self.on_peer_lost(peer, Input::Peer(PeerInput::Unreachable(peer)), turn)
            }
            MemberMessage::PeerExited(PeerExited(peer)) => {
                self.on_peer_lost(peer, Input::Peer(PeerInput::PeerProcessEnded(peer)), turn)
            }
            // Only quiescent members have to act on a silent host. Others can ignore this message, because it comes again
            // as long as that host is silent.
            MemberMessage::HostSilent(HostSilent(host)) => {
                if cx.raft.is_quiescent() {
                    cx.input(Input::Peer(PeerInput::HostSilent(host)));
                    self.parts.mark_all();
                }
            }
            MemberMessage::PeerIntroduced(connected) => self.on_peer_connected(connected, turn),
            MemberMessage::PeerMoved(PeerMoved(server)) => {
                // The address of a disk that does not count must not replace that of the member.
                if cx.raft.objection_to(server.id).is_none() {
                    self.parts.autopilot().peer_moved(server);
                }
            }
            MemberMessage::VotingPermission(permission) => {
                self.parts.introductions().on_permission(cx, permission);
                if permission.is_granted {
                    cx.input(Input::Identity(IdentityInput::MayVote));
                }
            }
            // The node handles this itself, because there is no member before it.
            MemberMessage::StartMember(_) => {}
            MemberMessage::StopMember(StopMember { reason }) => {
                self.parts.shutdown().on_stop_request(cx, &self.links.handles.queue, &mut self.log_time, reason);
                if self.parts.shutdown().has_begun() {
                    self.condition.stop.begin_shutdown();
                }
                self.parts.mark_all();
            }
            MemberMessage::Persisted(seq) => cx.input(Input::Persisted(seq)),
            MemberMessage::StorageFailed(failed) => {
                cx.stop(match failed.error {
                    Some(error) => StopReason::Log(error),
                    None => StopReason::Lost { part: "LogStorage" },
                });
            }
            MemberMessage::DiskSpaceNotice(notice) => self.on_disk_space_notice(notice, turn),
            MemberMessage::Applied(applied) => self.on_applied(&applied, turn),
            MemberMessage::StateMachineStopped(StateMachineStopped::Failed(reason)) => cx.stop(reason),
            MemberMessage::StateMachineStopped(StateMachineStopped::Halted(entry)) => self.stop_serving(entry, turn),
            MemberMessage::GuardNotice(notice) => self.on_guard_notice(notice, turn),
            MemberMessage::Rehearsed(rehearsed) => self.on_rehearsed(*rehearsed, turn),
            MemberMessage::DutyNotice(notice) => self.on_duty_notice(*notice, turn),
            MemberMessage::RepairMessage(own) => self.on_repair_message(self.raft.id(), *own, turn),
            MemberMessage::OldStateKept(kept) => self.parts.repairs().on_old_state_kept(*kept),
            MemberMessage::SnapshotFetched(fetched) => {
                self.parts.snapshot_fetch().load(cx, &mut self.machine.progress, *fetched)
            }
            MemberMessage::SnapshotDone(done) => self.on_snapshot_done(done, turn),
            MemberMessage::SnapshotReceived(received) => self.on_snapshot_received(*received, turn),
            // Reading the damaged data again would fail again, and the peer that needs it would wait for ever. So stop,
            // and let another member lead. When the node restarts, it repairs its log.
            MemberMessage::DataForPeerUnreadable(DataForPeerUnreadable::Log(error)) => {
                cx.stop(StopReason::Log(Arc::new(error)));
            }
            MemberMessage::DataForPeerUnreadable(DataForPeerUnreadable::Snapshot { id, error }) => {
                self.replace_damaged_snapshot(SnapshotDamaged { id, error: Arc::new(error), caller: None }, turn);
            }
            MemberMessage::DirectRequest(request) => self.on_direct_request(request, turn),
            MemberMessage::SendReply(SendReply { to, reply }) => {
                incoming::send_reply(cx, to, reply, self.links.message_bytes_max)
            }
            MemberMessage::EntriesRead(read) => {
                self.machine.on_read_from_disk(cx, &mut self.log_time, &mut self.pending, read)
            }
            MemberMessage::AlarmAnswered(answer) => {
                self.parts.machine_alarm().on_answer(cx, &self.links.handles.queue, &self.log_time, answer)
            }
            MemberMessage::SnapshotCopied(copied) => self.parts.snapshots().on_copied(copied),
            MemberMessage::SnapshotDamaged(damaged) => self.replace_damaged_snapshot(damaged, turn),
        }
    }

    fn receive_from_peer(&mut self, received: PeerMessageReceived, turn: &mut Turn) {
        let PeerMessageReceived { from, message, credit } = received;
        if let Some(disk) = credit.sender_disk
            && self.raft.disk_of(from) != Some(disk)
        {
            self.on_other_disk(from, disk, turn);
            if self.stopped.is_some() {
                return;
            }
        }
        let cx = context!(self, turn);
        let is_fetched = if let PeerMessage::SnapshotChunk(chunk) = &message
            && !cx.service().applies_entries()
        {
            self.parts.snapshot_fetch().wants(&self.machine.progress, chunk.id)
        } else {
            false
        };
        let objection = match message {
            PeerMessage::Raft(_) => None,
            // Any member may give a snapshot that this one fetches, also one that has never campaigned.
            _ if is_fetched => cx.raft.objection_to_forwarder(from),
            _ => introductions::objection_to(cx.raft, from, &message),
        };
        if let Some(objection) = objection {
            return match objection {
                SenderObjection::NeedsIntroduction => self.parts.introductions().hold(cx, from, message),
                _ => self.parts.introductions().ask(cx, from),
            };
        }
        match message {
            PeerMessage::Raft(message) => self.receive_raft_message(from, message.into(), turn),
            PeerMessage::Forward(forward) => self.serve_forward(from, forward, turn),
            PeerMessage::ForwardReply(reply) => {
                if self.parts.forwarding().awaits_answers(reply.id) {
                    self.parts.local_reads().before_answer_of_leader(&self.links.handles.queue);
                }
                self.parts.forwarding().on_reply(cx, from, reply)
            }
            PeerMessage::SnapshotChunk(chunk) if is_fetched => {
                self.parts.snapshot_fetch().receive_chunk(cx, from, chunk, credit)
            }
            PeerMessage::SnapshotChunk(chunk) => {
                if cx.raft.log().last().index.get() <= 1 {
                    self.parts.introductions().on_leader_found(cx, true);
                }
                self.leader_has = self.leader_has.max(chunk.id.position.index);
                // The sender of the snapshot may send more once its flow control credit is released. So keep the credit
                // until the chunk is written.
                self.parts.snapshot_transfers().receive_chunk(cx, &self.links.streams, from, chunk, credit);
            }
            PeerMessage::SnapshotReply(reply) => {
                let received = reply.received;
                self.parts.snapshot_fetch().accept_reply(from, reply);
                if self.parts.snapshot_transfers().accept_reply(from, reply) {
                    self.parts.autopilot().record_snapshot_progress(from, received);
                }
            }
            PeerMessage::Carried(message) => self.receive_carried(from, message, turn),
        }
    }

    fn receive_carried(&mut self, from: NodeId, message: Carried, turn: &mut Turn) {
        let cx = context!(self, turn);
        match message {
            // A member may repeat a question with the same id, and needs an answer each time.
            Carried::Question { id, question, timeout: _ } => {
                let answer = match question {
                    PeerQuestion::Version => return self.versions.on_question(cx, from, id),
                    PeerQuestion::Membership => removal::answer_whether_removed(cx.raft, from),
                    PeerQuestion::SnapshotTurn | PeerQuestion::KeepSnapshotTurn => {
                        let may_write = self.parts.snapshots().turns.may_write(cx, from, question);
                        PeerAnswer::SnapshotTurn { may_write: Some(may_write) }
                    }
                    PeerQuestion::CanApply if cx.condition.stop.is_announced() => {
                        cx.send(from, Carried::Stopping);
                        return;
                    }
                    PeerQuestion::CanApply => PeerAnswer::CanApply(cx.can_serve()),
                    PeerQuestion::Digest => PeerAnswer::Digest(self.parts.state_checks().own_digest(cx, id)),
                };
                cx.send(from, Carried::Answer { id, answer });
            }
            Carried::Answer { id, answer } => match answer {
                PeerAnswer::Version { commands, revision, migrations } => {
                    self.versions.note_migrations_of(from, id, migrations.unwrap_or(commands));
                    self.versions.on_answer(from, id, commands, revision);
                }
                PeerAnswer::Membership { removed_at } => {
                    self.parts.removal().on_answer(cx, &mut self.status, from, id, removed_at)
                }
                PeerAnswer::SnapshotTurn { may_write } => self.parts.snapshots().turns.on_answer(cx, id, may_write),
                PeerAnswer::CanApply(can_apply) => self.parts.changes().successors.on_answer(from, id, can_apply),
                PeerAnswer::Digest(digest) => self.parts.state_checks().on_answer(from, id, digest, cx.now),
            },
            Carried::LogTime(reading) => self.log_time.receive_reading(cx, from, reading),
            Carried::RecordLogTime => self.log_time.receive_request_to_record(cx, from),
            Carried::CommitNotice(term, through) => {
                commit_notices::receive_notice(cx, &mut self.leader_has, from, term, through)
            }
            Carried::FollowerNotice { term, notice } => {
                cx.input(Input::Peer(PeerInput::FollowerNotice { from, term, notice }))
            }
            Carried::CanStop { id, timeout_ms, term, member } => {
                // The question is accepted or refused like one forwarded change.
                let requests = vec![bytes::Bytes::new()];
                let forward = Forward { id, timeout_ms, kind: ForwardKind::Membership, term, requests };
                if incoming::may_serve_forward(cx, &mut self.parts.forwarding().recent, from, &forward) {
                    let request = changes::question_to_stop(cx, from, &forward, member);
                    self.accept_change(request, turn);
                }
            }
            // The host passes these to its extension.
            Carried::ClientRequest(_) | Carried::ClientReply(_) => {}
            Carried::Introduction { introduction, wants_answer } => {
                self.on_introduction(from, introduction, wants_answer, turn)
            }
            Carried::NoSuchGroup => self.parts.introductions().on_host_without_group(from),
            // The host handles these itself.
            Carried::WaitsToBeAdded | Carried::Ping | Carried::Pong | Carried::Purge(_) => {}
            Carried::Repair(message) => self.on_repair_message(from, *message, turn),
            Carried::Stopping => self.parts.changes().successors.on_stopping(cx, from),
            Carried::Builds { report, commit, wants_answer } => {
                self.parts.builds().on_report(cx, from, *report, commit, wants_answer)
            }
            Carried::Precedence(precedence) => {
                cx.input(Input::Peer(PeerInput::Precedence { from, precedence }));
                self.parts.precedences().on_report(cx.now);
            }
            Carried::AsksClock { id } => self.parts.clock_check().answer(cx, from, id),
            Carried::Clock { id, unix_ms } => {
                self.parts.clock_check().on_answer(cx, from, id, unix_ms);
                self.parts.clock_poll().on_answer(cx, from, id, unix_ms);
            }
            Carried::AsksJobFailures { id, jobs } => self.parts.job_failures().on_question(cx, from, id, &jobs),
            Carried::JobFailures { id, failures } => self.parts.job_failures().on_answer(from, id, failures),
            Carried::AsksLostFile { id } => self.parts.lost_files().on_question(cx, from, id),
            Carried::LostFile { id, loss } => self.parts.lost_files().on_answer(from, id, loss),
            Carried::HasWaiters => self.commit_notices.record_follower_waiters(cx, from),
            Carried::Speed(report) => self.parts.speeds().on_report(cx, from, report),
        }
    }

    fn receive_raft_message(&mut self, from: NodeId, message: RaftMessage, turn: &mut Turn) {
        let cx = context!(self, turn);
        match cx.raft.objection_to_message(from, &message) {
            None => {}
            Some(SenderObjection::NeedsIntroduction) => {
                return self.parts.introductions().hold(
                    cx,
                    from,
                    PeerMessage::Raft(CompactMessage::Other(Box::new(message))),
                );
            }
            Some(objection) => {
                // The sender may have rejoined since its last introduction.
                if objection == SenderObjection::OtherFounding {
                    self.parts.introductions().ask(cx, from);
                }
                // The core drops and counts the message. No part may act on it.
                return cx.input(Input::Received { from, message });
            }
        }
        if cx.raft.log().last().index.get() <= 1
            && let RaftMessage::AppendEntries(append) = &message
        {
            self.parts.introductions().on_leader_found(cx, !append.entries.is_empty());
            self.work(turn);
            if self.stopped.is_some() {
                return;
            }
        }
        let cx = context!(self, turn);
        if cx.raft.is_request_for_whole_log(&message) {
            self.parts.new_members().on_empty_log(cx, from);
        }
        self.precedence.report_if_due(cx, from);
        self.log_time.count_time_if_quiescent(cx.raft, cx.now);
        // Send the reading first, so that a candidate has it before the vote.
        self.log_time.send_reading_if_needed(cx, from, &message);
        if let RaftMessage::AppendEntries(append) = &message
            && cx.raft.leader() == Some(from)
        {
            // Heartbeats name only the entries that this member has.
            self.leader_has = self.leader_has.max(append.entries.last_position().unwrap_or(append.prev).index);
        }
        if self.first_leader.is_none()
            && let RaftMessage::AppendEntries(append) = &message
        {
            self.first_leader = LeaderProgress::heard(cx.raft, append.term, append.commit);
        }
        if matches!(message, RaftMessage::TimeoutNow(_)) {
            self.speed.report_backlog(cx, &self.machine.progress);
            if self.speed.may_be_far_behind(cx, &self.machine.progress) {
                return;
            }
            self.work(turn);
            if self.stopped.is_some() {
                return;
            }
        }
        if let Some(notice) = self.raft.notice_for(from, &message) {
            let cx = context!(self, turn);
            cx.send(from, Carried::FollowerNotice { term: cx.raft.term(), notice });
        }
        context!(self, turn).message(from, message);
        self.work(turn);
        let cx = context!(self, turn);
        self.log_time.on_message_from(from, cx.raft, cx.now);
        self.versions.ask_if_needed(cx, from);
    }

    /// Serves requests that another member has forwarded, or sends them back. They are never forwarded again.
    fn serve_forward(&mut self, origin: NodeId, forward: Forward, turn: &mut Turn) {
        let cx = context!(self, turn);
        if !incoming::may_serve_forward(cx, &mut self.parts.forwarding().recent, origin, &forward) {
            return;
        }
        match forward.kind {
            ForwardKind::Membership => {
                if let Some(request) = changes::decode_forward(cx, origin, &forward) {
                    self.accept_change(request, turn);
                }
            }
            ForwardKind::Transfer => {
                if let Some(request) = leadership::decode_forward(cx, origin, &forward) {
                    self.accept_transfer(request, turn);
                }
            }
            ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex if !cx.service().may_act_as_leader() => {
                incoming::refuse(cx, origin, &forward, crate::envelope::ForwardError::NotLeader { leader: None })
            }
            ForwardKind::ReadIndex | ForwardKind::LeaseReadIndex => {
                let queue = &self.links.handles.queue;
                self.reads.reply_read_index(cx, queue, &self.log_time, &mut self.pending, origin, &forward);
            }
            ForwardKind::Write | ForwardKind::Read | ForwardKind::LeaseRead | ForwardKind::ReadLocal => {
                let batch = incoming::accept_from_node(cx, &self.links.handles.queue, &self.proposals, origin, forward);
                self.accept_batch(batch, turn);
            }
        }
    }

    fn serve_remote_client(&mut self, request: ClientRequest, turn: &mut Turn) {
        let cx = context!(self, turn);
        match incoming::accept_or_refuse(cx, &self.links.handles.queue, &self.proposals, request) {
            Some(AcceptedClientRequest::Batch(batch)) => self.accept_batch(batch, turn),
            Some(AcceptedClientRequest::Waiters(request)) => {
                self.parts.waiting_reads().add_remote(cx, &self.links.handles.queue, request);
            }
            None => {}
        }
    }

    fn on_direct_request(&mut self, request: DirectRequest, turn: &mut Turn) {
        let cx = context!(self, turn);
        let read = |waiting| Order::Dispatch(LeaderRequest::Read { waiting, by_lease: false });
        match request {
            DirectRequest::Barrier { timeout, answer } => {
                if let Some(waiting) = self.links.handles.queue.accept_barrier(timeout, answer) {
                    cx.order(read(waiting));
                }
            }
            DirectRequest::Read(waiting) => cx.order(read(waiting)),
            DirectRequest::ChangeMembership(request) => self.accept_change(*request, turn),
            DirectRequest::TransferLeadership(request) => self.accept_transfer(request, turn),
            DirectRequest::Snapshot(timeout, answer) if cx.service().only_fetches_snapshots() => {
                self.parts.builds().add_snapshot_caller(cx, timeout, answer)
            }
            DirectRequest::Snapshot(timeout, answer) => {
                self.parts.snapshots().add_caller(cx, &self.machine.progress, timeout, answer)
            }
            DirectRequest::SnapshotFile(answer) => self.parts.snapshots().provide_file(cx, answer),
            DirectRequest::SnapshotInMemory(answer) => self.parts.snapshots().copy_into_memory(cx, answer),
            DirectRequest::SnapshotStream(guard, answer) => self.parts.snapshots().provide_stream(guard, answer),
            DirectRequest::StatusAndEvents(answer) => {
                drop(answer.send(self.status.subscribe(cx, &self.links.handles.events)))
            }
            DirectRequest::Purge(request) => self.on_purge_request(request, turn),
            DirectRequest::Repair(call) => self.parts.repairs().add_call(cx, call),
            DirectRequest::DropTimer(timeout, answer) => {
                self.parts.rehearsals().failing.drop_timer(cx, timeout, answer);
                self.parts.machine_alarm().retry_at_once();
            }
            DirectRequest::Wait(waiter) if cx.service().passes_queries_on() => {
                self.parts.waiting_reads().poll_later(cx, waiter)
            }
            DirectRequest::Wait(waiter) => self.parts.waiting_reads().add(vec![waiter]),
            DirectRequest::WriteAsLeader(term, batch) => self.parts.leader_only().push(term, batch),
            DirectRequest::CheckState { timeout, answer } => {
                self.parts.state_checks().add_caller(cx, &self.links.handles.queue, timeout, answer)
            }
            DirectRequest::FollowVersions(versions) => self.versions.follow(versions),
            DirectRequest::SettleRevision(answer) => drop(answer.send(self.versions.raise_revision_without_silent(cx))),
            DirectRequest::StoredBytes(answer) => {
                let snapshot = match self.links.streams.snapshots.newest() {
                    Some(newest) => newest.id().size_bytes,
                    None => 0,
                };
                let _ = answer.send(snapshot + cx.raft.applied_log_bytes());
            }
            DirectRequest::AskLostFile { node, timeout, loss } => self.parts.lost_files().ask(cx, node, timeout, loss),
            DirectRequest::AnnounceStop => {
                successors::announce_stop(cx);
                self.change_condition().stop.announce();
            }
            DirectRequest::JobFailures(jobs, timeout, answer) => {
                self.parts.job_failures().ask(cx, jobs, timeout, answer)
            }
            DirectRequest::FollowSkippedTime(answer) => {
                let is_recorded = cx.is_leader() && self.log_time.record_skips();
                let has_fired = self.parts.machine_alarm().has_caught_up(cx, &self.log_time);
                // The caller may have given up.
                let _ = answer.send(is_recorded && has_fired);
            }
            DirectRequest::LogTime(answer) => drop(answer.send(self.log_time.present_time(cx.raft, cx.now))),
        }
    }

    fn accept_change(&mut self, request: ChangeMembership, turn: &mut Turn) {
        let waiting = self.parts.forwarding().count(|request| matches!(request, LeaderRequest::Change(_)));
        self.parts.changes().accept(context!(self, turn), request, waiting);
    }

    fn accept_transfer(&mut self, request: TransferLeadership, turn: &mut Turn) {
        let waiting = self.parts.forwarding().count(|request| matches!(request, LeaderRequest::Transfer(_)));
        self.parts.leadership().accept(context!(self, turn), request, waiting);
    }

    fn on_peer_lost(&mut self, peer: NodeId, input: Input, turn: &mut Turn) {
        self.versions.forget_peer(peer);
        self.parts.on_peer_lost(peer);
        context!(self, turn).input(input);
        self.work(turn);
        let cx = context!(self, turn);
        self.parts.forwarding().peer_unreachable(cx, peer);
    }

    fn on_disk_space_notice(&mut self, notice: DiskSpaceNotice, turn: &mut Turn) {
        let frees_log = matches!(notice, DiskSpaceNotice::FreeLog { .. });
        self.parts.snapshots().on_disk_space_notice(
            context!(self, turn),
            &mut self.space_usage,
            &mut self.status,
            notice,
        );
        self.work(turn);
        if frees_log {
            self.parts.snapshots().end_freeing_unless_taking(context!(self, turn), &self.space_usage);
        }
    }

    /// A snapshot travels in chunks. The core gets its `InstallSnapshot` once the file is complete.
    fn on_snapshot_received(&mut self, received: SnapshotReceived, turn: &mut Turn) {
        let SnapshotReceived { from, term, round, snapshot } = received;
        // This is the rest of a fetch that has ended. The core would cut the log.
        if snapshot.flaw().is_some() {
            return;
        }
        let message = RaftMessage::InstallSnapshot(InstallSnapshot { term, round, snapshot: snapshot.meta().clone() });
        let cx = context!(self, turn);
        self.parts.snapshots().hold_received(snapshot);
        cx.input(Input::Received { from, message });
    }

    fn on_snapshot_done(&mut self, done: SnapshotDone, turn: &mut Turn) {
        let cx = context!(self, turn);
        self.parts.snapshots().report_size(cx, &self.space_usage);
        let (input, outcome) = match done {
            SnapshotDone::Taken(meta) => {
                self.status.set_snapshot_failure(None);
                let through = meta.position.index;
                (Input::Snapshot(SnapshotInput::Taken(*meta)), Ok(through))
            }
            SnapshotDone::Failed(error) => {
                // Otherwise the state machine has not tried, for example because it is a standby.
                if !matches!(*error, SnapshotError::Over { .. }) {
                    self.status.set_snapshot_failure(Some(error.to_string()));
                }
                (Input::Snapshot(SnapshotInput::Failed), Err(TakeSnapshotError::Failed(error)))
            }
            SnapshotDone::Restored(position) => {
                self.status.set_snapshot_failure(None);
                return self.on_restored(position, turn);
            }
            SnapshotDone::BackupFailed(error) => return self.status.set_snapshot_failure(Some(error)),
        };
        self.parts.snapshots().end_taking();
        self.parts.builds().on_snapshot_ended();
        cx.input(input);
        self.work(turn);
        self.parts.snapshots().answer_callers(context!(self, turn), &self.space_usage, &mut self.status, &outcome);
    }

    fn replace_damaged_snapshot(&mut self, damaged: SnapshotDamaged, turn: &mut Turn) {
        if damaged.report(context!(self, turn), &self.links.streams.snapshots) {
            self.work(turn);
            self.parts.snapshots().turns.begin();
        }
    }
}
