//! Drives the core of a server: one input, one step, then its effects in their order.
//!
//! Nothing here decides what Raft does. An effect that completes at once leads to an input, which is handled after the
//! remaining effects.

use std::collections::VecDeque;
use std::sync::Arc;

use raft_actor_core::{
    AppendEntries, Effect, Effects, Input, InstallSnapshot, LogIndex, LogWrite, Message, NodeId, ProposalOutcome, Raft,
    ReadId, Role, SendEntriesOrder, SendSnapshotOrder, SnapshotInput, TransferOutcome, TransferRefusal,
};

use crate::checker::SafetyChecker;
use crate::clients::{Reply, RequestId};
use crate::events::from_core_step::{StateBeforeStep, input_event, role_event, write_events};
use crate::events::{EventKind, EventLog};
use crate::kv_machine::{Answer, Snapshot};
use crate::network::Network;
use crate::paper_rules;
use crate::random::Random;
use crate::run_config::{Rules, Settings};
use crate::server::{CoreInput, Server};

/// The parts of the world that a server uses during a step.
pub(crate) struct ServerEnvironment<'a> {
    pub(crate) now_us: u64,
    pub(crate) settings: &'a Settings,
    pub(crate) rules: Rules,
    pub(crate) network: &'a mut Network,
    pub(crate) random: &'a mut Random,
    pub(crate) judge: &'a mut SafetyChecker,
    pub(crate) events: &'a mut EventLog,
    /// Replies to clients.
    pub(crate) replies: Vec<(RequestId, Reply)>,
    /// Why a change of the membership or a transfer was refused, if it was.
    pub(crate) refusal: Option<String>,
}

impl Server {
    /// Handles an input and everything that follows at once. A suspended process handles it later.
    pub(crate) fn handle_input(&mut self, input: CoreInput, env: &mut ServerEnvironment<'_>) {
        let mut waiting = VecDeque::from([input]);
        while let Some(input) = waiting.pop_front() {
            if let Some(paused_inputs) = &mut self.paused_inputs {
                paused_inputs.push(input);
            } else if let Some(mut core) = self.core.take() {
                self.step(&mut core, input, &mut waiting, env);
                // A core that has found a violation stops.
                self.core = (!core.is_halted()).then_some(core);
            }
        }
        self.disk.begin_sync(env.now_us, env.settings.disk_us);
    }

    fn step(
        &mut self,
        core: &mut Raft,
        CoreInput { mut input, message_id }: CoreInput,
        waiting: &mut VecDeque<CoreInput>,
        env: &mut ServerEnvironment<'_>,
    ) {
        let are_events_on = env.events.is_collecting();
        let mut received = if are_events_on { input_event(self.id, &input, message_id) } else { None };
        if env.rules == Rules::Paper {
            if matches!(input, Input::Deadline) && paper_rules::would_step_down(core, self.clock.read(env.now_us)) {
                return self.repeat_heartbeats(core, env);
            }
            received = received.filter(|_| !paper_rules::is_granted_pre_vote(&input));
            paper_rules::force_vote_request(&mut input);
        }
        let before = StateBeforeStep::capture(core);
        if let Input::Received { from, message } = &input
            && let Some(reason) = core.vote_refusal(*from, message)
        {
            self.refusals.insert(*from, reason);
        }
        let mut effects = Effects::new();
        core.step(self.clock.read(env.now_us), input, &mut effects);
        if let Some(EventKind::MessageReceived { ignored, .. }) = &mut received {
            *ignored = before.ignore_reason(core);
        }
        received.into_iter().for_each(|event| env.emit(core, event));
        for effect in effects.drain() {
            self.execute(core, &before, effect, waiting, env);
        }
        if core.commit() > before.commit {
            env.judge.check_commit(self.id, core.term(), core.log(), before.commit, core.commit());
        }
        if are_events_on {
            before.state_change_events(core).into_iter().for_each(|event| env.emit(core, event));
        }
    }

    /// Lets a leader go on for another heartbeat interval without handling its deadline. A network may repeat any message,
    /// so this is safe. As soon as enough peers reply, the leader passes its next check.
    fn repeat_heartbeats(&mut self, core: &Raft, env: &mut ServerEnvironment<'_>) {
        self.clock.stop_for(env.now_us, env.settings.heartbeat_ms * 1_000);
        for (peer, heartbeat) in self.heartbeats.clone().iter().filter(|(_, message)| message.term() == core.term()) {
            self.send(core, *peer, heartbeat.clone(), env);
        }
    }

    fn execute(
        &mut self,
        core: &Raft,
        before: &StateBeforeStep,
        effect: Effect,
        waiting: &mut VecDeque<CoreInput>,
        env: &mut ServerEnvironment<'_>,
    ) {
        match effect {
            Effect::Persist { seq, hard_state, log } => {
                if env.events.is_collecting() {
                    write_events(hard_state, log.as_ref()).into_iter().for_each(|event| env.emit(core, event));
                }
                self.refuse_overwritten_writes(log.as_ref(), env);
                self.disk.write(seq, hard_state, log);
            }
            Effect::Send { to, message } => {
                match paper_rules::grant_pre_vote(to, &message).filter(|_| env.rules == Rules::Paper) {
                    Some(reply) => {
                        // The first real message of the peer tells its real disk.
                        let meeting = paper_rules::meet(core, to).filter(|_| self.met.get(&to).is_none());
                        waiting.extend(meeting.into_iter().chain([reply]).map(CoreInput::from));
                    }
                    None => self.send(core, to, message, env),
                }
            }
            Effect::Replicate(SendEntriesOrder { peer, term, prev, through, commit, round }) => {
                let entries = self.disk.read(prev.index, through.index);
                let message = AppendEntries { term, prev, entries, commit, round, rest: false, repair: None };
                self.send(core, peer, Message::AppendEntries(message), env);
            }
            Effect::Apply { through } => {
                self.apply(through, env);
                waiting.push_back(Input::Applied(through).into());
            }
            Effect::TakeSnapshot => {
                env.emit(core, EventKind::SnapshotStarted {});
                match self.machine.snapshot() {
                    Some(snapshot) => self.saving = Some((self.snapshot_durable_at_us(env), Arc::new(snapshot))),
                    None => waiting.push_back(Input::Snapshot(SnapshotInput::Failed).into()),
                }
            }
            Effect::SendSnapshot(order) => self.send_snapshot(core, order, env),
            Effect::InstallSnapshot(snapshot) => {
                let received = self.received.remove(&snapshot.position);
                self.installing = received.map(|snapshot| (self.snapshot_durable_at_us(env), snapshot));
            }
            Effect::DropSnapshot { position } => drop(self.received.remove(&position)),
            Effect::Proposed { id, outcome } => self.on_proposal_outcome(id.0, outcome, env),
            Effect::ReadReady { id, index } => {
                if let Some((request, key)) = self.requests.at_core.remove(&id.0) {
                    self.requests.reads.push((index, request, key));
                    self.serve_reads(env);
                }
            }
            Effect::ReadRefused { id: ReadId(id), leader } => {
                self.refuse_request(id, not_leader_reply(self.id, leader), leader, env)
            }
            Effect::MembershipChange { outcome, .. } => {
                if let Err(refusal) = outcome {
                    env.refusal = Some(format!("S{}: {refusal}.", self.id));
                    env.emit(core, EventKind::MembershipRefused { reason: refusal.to_string() });
                }
            }
            Effect::Transfer { outcome, .. } => {
                let (outcome, reason) = match outcome {
                    TransferOutcome::Done { .. } => ("done", None),
                    TransferOutcome::Superseded { .. } => ("superseded", None),
                    TransferOutcome::TimedOut => ("timed_out", None),
                    TransferOutcome::Refused(refusal) => ("refused", Some(refusal)),
                };
                env.refusal = reason.map(|refusal: TransferRefusal| format!("S{}: {refusal}.", self.id));
                env.emit(core, EventKind::TransferEnded { outcome, reason: reason.map(|refusal| refusal.to_string()) });
            }
            Effect::RoleChanged { role, term, leader, noop: _ } => {
                if role == Role::Leader {
                    env.judge.check_leader(self.id, term, core.log());
                }
                env.emit(core, role_event(before.role, role, leader));
            }
            Effect::Halt { violation } => {
                env.judge.report_violation(format!("S{} halts: {violation}", self.id));
                env.emit(core, EventKind::Violation { reason: violation });
            }
        }
    }

    /// Returns when a snapshot will be durable if the disk begins to write it now.
    fn snapshot_durable_at_us(&self, env: &ServerEnvironment<'_>) -> u64 {
        // A snapshot is larger than a few entries, so its sync takes longer.
        env.now_us.saturating_add(self.disk.delay_us.unwrap_or(env.settings.disk_us).saturating_mul(4))
    }

    fn send(&mut self, core: &Raft, to: NodeId, message: Message, env: &mut ServerEnvironment<'_>) {
        let is_refusal = match &message {
            Message::PreVoteReply(reply) => !reply.granted,
            Message::RequestVoteReply(reply) => !reply.granted,
            Message::PreVote(_)
            | Message::RequestVote(_)
            | Message::AppendEntries(_)
            | Message::AppendEntriesReply(_)
            | Message::InstallSnapshot(_)
            | Message::TimeoutNow(_) => false,
        };
        if env.rules == Rules::Paper && matches!(&message, Message::AppendEntries(append) if append.entries.is_empty())
        {
            self.heartbeats.insert(to, message.clone());
        }
        let reason = self.refusals.get(&to).filter(|_| is_refusal).map(|reason| reason.name());
        let summary = env.events.is_collecting().then(|| (&message).into());
        let message_id = env.send((self.id, to), message, None);
        if let Some(message) = summary {
            env.emit(core, EventKind::MessageSent { from: self.id, to, message, message_id, reason });
        }
    }

    fn send_snapshot(&mut self, core: &Raft, order: SendSnapshotOrder, env: &mut ServerEnvironment<'_>) {
        let SendSnapshotOrder { peer, term, round, position: _ } = order;
        let Some(newest) = self.disk.snapshot.clone() else { return };
        let through = newest.meta.position;
        let message = Message::InstallSnapshot(InstallSnapshot { term, round, snapshot: newest.meta.clone() });
        let message_id = env.send((self.id, peer), message, Some(newest));
        env.emit(core, EventKind::SnapshotSent { from: self.id, to: peer, through, message_id });
    }

    /// Applies the entries up to and including `through`, and answers the requests that wait for them.
    fn apply(&mut self, through: LogIndex, env: &mut ServerEnvironment<'_>) {
        for entry in self.disk.written().range(self.machine.applied.index, through) {
            let answer = self.machine.apply(entry);
            env.judge.check_applied(self.id, entry.position.index, self.machine.digest);
            if let Some((term, request)) = self.requests.entries.remove(&entry.position.index) {
                let reply = match answer {
                    Some(answer) if term == entry.position.term => Reply::Answer(answer),
                    Some(_) | None => overwritten_reply(),
                };
                env.replies.push((request, reply));
            }
        }
        self.serve_reads(env);
    }

    /// Answers the reads that have waited for an entry that is now applied.
    pub(crate) fn serve_reads(&mut self, env: &mut ServerEnvironment<'_>) {
        let applied = self.machine.applied.index;
        let data = &self.machine.data;
        let ready = self.requests.reads.extract_if(.., |(index, ..)| *index <= applied);
        let answers =
            ready.map(|(_, request, key)| (request, Reply::Answer(Answer::Read { value: data.get(&key).cloned() })));
        env.replies.extend(answers);
    }

    fn on_proposal_outcome(&mut self, id: u64, outcome: ProposalOutcome, env: &mut ServerEnvironment<'_>) {
        match outcome {
            ProposalOutcome::Appended { first } => {
                if let Some((request, _)) = self.requests.at_core.remove(&id) {
                    self.requests.entries.insert(first.index, (first.term, request));
                }
            }
            ProposalOutcome::NotLeader { leader } => {
                self.refuse_request(id, not_leader_reply(self.id, leader), leader, env)
            }
            ProposalOutcome::Overloaded => {
                self.refuse_request(id, format!("S{} has too much that is not committed.", self.id), None, env);
            }
            ProposalOutcome::HandingOver => {
                self.refuse_request(id, format!("S{} is handing over its leadership.", self.id), None, env);
            }
        }
    }

    fn refuse_request(&mut self, id: u64, error: String, leader: Option<NodeId>, env: &mut ServerEnvironment<'_>) {
        if let Some((request, _)) = self.requests.at_core.remove(&id) {
            let leader = leader.filter(|leader| *leader != self.id);
            env.replies.push((request, Reply::Refused { error, leader }));
        }
    }

    /// Refuses the writes whose log entries are overwritten. Another server may still commit those entries.
    fn refuse_overwritten_writes(&mut self, write: Option<&LogWrite>, env: &mut ServerEnvironment<'_>) {
        let from = match write {
            Some(LogWrite::Replace(entries)) => entries.first_index(),
            Some(LogWrite::Reset { .. }) => Some(LogIndex::ZERO),
            Some(LogWrite::Append(_) | LogWrite::Compact { .. }) | None => None,
        };
        if let Some(from) = from {
            let lost = self.requests.entries.split_off(&from);
            env.replies.extend(lost.map(|(_, (_, request))| (request, overwritten_reply())));
        }
    }
}

fn not_leader_reply(id: NodeId, leader: Option<NodeId>) -> String {
    match leader.filter(|leader| *leader != id) {
        Some(leader) => format!("S{id} does not lead. S{leader} does."),
        None => format!("S{id} does not lead."),
    }
}

fn overwritten_reply() -> Reply {
    Reply::Refused { error: "Another leader has overwritten the entry.".to_owned(), leader: None }
}

impl ServerEnvironment<'_> {
    fn emit(&mut self, core: &Raft, event: EventKind) {
        self.events.emit(core.id(), core.term(), self.now_us, event);
    }

    fn send(&mut self, link: (NodeId, NodeId), message: Message, snapshot: Option<Arc<Snapshot>>) -> u64 {
        self.network.send(self.now_us, self.settings.one_way_us, self.random, link, (message, snapshot))
    }
}
