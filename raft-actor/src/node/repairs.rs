//! A member's side of a repair (`state_machine/parts/guard/repair.rs`): it passes on the operator's steps, carries them out, and
//! fetches or sends the state.
//!
//! The state travels as a snapshot, but not through the core, whose log lacks nothing. A member that waits asks the others in turn. It
//! takes only a snapshot whose entries it has committed and stored, so the core sees it as one that the member has taken itself.

use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use litemap::LiteMap;
use raft_actor_core::{LogIndex, LogPosition, NodeId, Round, SendSnapshotOrder, SnapshotMeta, Time};

use super::MemberSetup;
use super::apply::ApplyProgress;
use super::context::{Order, PartContext};
use super::parts::Part;
use super::requests::proposals::{self, OwnEntry};
use crate::envelope::repair::{MemberForRepair, RepairMessage, RepairStep, StepOutcome};
use crate::envelope::{Carried, SnapshotChunk, SnapshotReply};
use crate::handle::{CannotApplyCause, RepairCall, StopReason};
use crate::member_recipient::{Deliver, MemberRecipient};
use crate::replication::{OutgoingTransfer, SnapshotReceived, SnapshotReceiverHandle, StreamContext};
use crate::revision;
use crate::state_machine::guard::GuardOrder;
use crate::state_machine::snapshots::ReceivedSnapshot;
use crate::state_machine::{RestoreSnapshot, StateMachineActor};
use crate::transport::FlowControlCredit;

mod common_halt;
mod old_state;

use old_state::OldState;

/// Time between two requests for a step, or for the state.
const ASK_EVERY: Duration = Duration::from_millis(100);
/// After this many requests for the state, a member asks a tenth as often.
const QUICK_ATTEMPTS: usize = 600;
/// Maximum number of steps that this member waits for.
const CALLS_MAX: usize = 256;

/// The result of work that a repair has started.
pub(crate) enum RepairNotice {
    Kept(u64, StepOutcome),
    Received(Box<ReceivedSnapshot>),
}

pub(crate) struct Repairs {
    calls: Vec<Call>,
    old_state: OldState,
    proposal: Option<Proposal>,
    /// The last entry that this member has proposed.
    last_entry: LogPosition,
    awaited: Option<AwaitedState>,
    /// The source of the entry at which the state machine has stopped.
    source: Option<NodeId>,
    /// The snapshot that the state machine loads.
    loading: Option<SnapshotMeta>,
    sendings: LiteMap<NodeId, OutgoingTransfer>,
    streams: StreamContext,
    is_held_back: bool,
    machine: Addr<StateMachineActor>,
}

/// A step that this member has asked another one for.
struct Call {
    id: u64,
    request: RepairCall,
    began: Time,
    ask_at: Time,
    outcome: Option<StepOutcome>,
}

/// The entry that this member has been asked for as the leader.
struct Proposal {
    request: (NodeId, u64),
    position: Option<LogPosition>,
    outcome: StepOutcome,
}

struct AwaitedState {
    /// The entry of the repair.
    index: LogIndex,
    ask_at: Time,
    attempts: usize,
    reception: Option<SnapshotReceiverHandle>,
    /// The members that have asked for the state after the same entry.
    also_waiting: Vec<NodeId>,
    /// The member that has offered a standby its snapshot. A repair asks all members in turn.
    giver: Option<NodeId>,
}

fn send(cx: &PartContext<'_>, to: NodeId, message: RepairMessage) {
    if to == cx.node() {
        cx.address().do_send(message);
    } else {
        cx.send(to, Carried::Repair(Box::new(message)));
    }
}

/// The operator's steps.
impl Repairs {
    pub(super) fn add_call(&mut self, cx: &mut PartContext<'_>, request: RepairCall) {
        if self.calls.len() >= CALLS_MAX {
            let refusal = StepOutcome::Failed("too many repairs are in progress".to_owned());
            return drop(request.answer.send((Some(refusal), Duration::ZERO)));
        }
        cx.wake_group();
        self.calls.push(Call { id: cx.next_id(), request, began: cx.now, ask_at: cx.now, outcome: None });
    }

    pub(super) fn receive(
        &mut self,
        cx: &mut PartContext<'_>,
        apply: &mut ApplyProgress,
        from: NodeId,
        message: RepairMessage,
    ) {
        if !cx.raft.log().configuration().is_member(from) {
            return;
        }
        match message {
            RepairMessage::Request { id, step } => {
                let outcome = self.carry_out(cx, apply, (from, id), step);
                send(cx, from, RepairMessage::Reply { id, outcome });
            }
            RepairMessage::Reply { id, outcome } => {
                let is_open =
                    |call: &&mut Call| call.id == id && matches!(call.outcome, None | Some(StepOutcome::Pending));
                self.calls.iter_mut().find(is_open).into_iter().for_each(|call| call.outcome = Some(outcome.clone()));
            }
            RepairMessage::WantsState { from: first, through, source } => {
                if source == Some(cx.node()) && cx.raft.applied() < first {
                    self.resume_as_source(cx);
                }
                self.offer_state(cx, from, first, through);
                self.resume_if_all_wait(cx, apply, from, first);
            }
        }
    }

    fn carry_out(
        &mut self,
        cx: &mut PartContext<'_>,
        apply: &mut ApplyProgress,
        request: (NodeId, u64),
        step: RepairStep,
    ) -> StepOutcome {
        let problem = cx.condition.cannot_apply.as_ref();
        let cause = problem.map(|entry| entry.cause);
        let halt = problem.filter(|_| cx.condition.is_halted());
        match step {
            RepairStep::Describe => StepOutcome::Described(MemberForRepair {
                is_held_back: self.is_held_back,
                // A member that cannot apply the log does not campaign, so it still names a leader that was lost long ago.
                has_leader: cx.has_contact_with_leader(),
                awaits_repair: cause == Some(CannotApplyCause::AwaitsRepair),
                is_outvoted: cause == Some(CannotApplyCause::Diverged),
                halt: halt
                    .map(|entry| entry.explanation().to_string())
                    .or(cx.condition.is_standby.then(|| "it is a standby".to_owned())),
            }),
            RepairStep::KeepState => self.old_state.keep(cx, request.1),
            RepairStep::Resume if self.loading.is_some() || cx.raft.installing().is_some() => StepOutcome::Pending,
            RepairStep::Resume => {
                let is_waiting = cause == Some(CannotApplyCause::AwaitsRepair) && self.awaited.take().is_some();
                if is_waiting {
                    apply.pause_for_snapshot();
                }
                if let Some(entry) = problem.filter(|entry| is_waiting || entry.cause == CannotApplyCause::Diverged) {
                    self.machine.do_send(GuardOrder::Resume(entry.index));
                }
                StepOutcome::Done
            }
            RepairStep::Propose { source } => self.propose(cx, request, source),
            RepairStep::Await { index } if cx.raft.snapshot().is_some_and(|its| its.position.index >= index) => {
                StepOutcome::Done
            }
            RepairStep::Await { index } => match halt {
                Some(entry) if entry.cause == CannotApplyCause::Undecodable => {
                    StepOutcome::Failed(entry.explanation().to_string())
                }
                // This member will never reach the entry by itself.
                Some(entry)
                    if matches!(entry.cause, CannotApplyCause::ReplayDiffers | CannotApplyCause::Panicked)
                        && self.awaited.is_none() =>
                {
                    self.await_state(cx, index);
                    StepOutcome::Pending
                }
                Some(_) | None => StepOutcome::Pending,
            },
        }
    }

    /// A request that reaches two leaders writes two entries, which does no harm.
    fn propose(&mut self, cx: &mut PartContext<'_>, request: (NodeId, u64), source: NodeId) -> StepOutcome {
        if let Some(proposal) = self.proposal.as_ref().filter(|proposal| proposal.request == request) {
            return proposal.outcome.clone();
        }
        // A leader that has applied an entry of its own term knows the log time and all earlier entries.
        let is_ready = cx.is_leader() && cx.raft.log().term_at(cx.raft.applied()) == Some(cx.raft.term());
        // A source stops at the entry of the next repair, so it has to take its snapshot before.
        let is_repairing = self.last_entry.term == cx.raft.term() && cx.raft.applied() < self.last_entry.index;
        if is_ready
            && !is_repairing
            && !cx.raft.is_taking_snapshot()
            && cx.raft.can_apply()
            && proposals::may_propose_own(cx)
        {
            self.proposal = Some(Proposal { request, position: None, outcome: StepOutcome::Pending });
            cx.order(Order::Propose(OwnEntry::Repair(source)));
        }
        StepOutcome::Pending
    }

    pub(super) fn on_proposed(&mut self, position: Option<LogPosition>) {
        self.last_entry = position.unwrap_or(self.last_entry);
        self.proposal =
            self.proposal.take().zip(position).map(|(proposal, at)| Proposal { position: Some(at), ..proposal });
    }

    /// Replies as soon as the entry is committed, because this member then stops leading unless it is the source.
    fn follow_proposal(&mut self, cx: &PartContext<'_>) {
        let Some(proposal) = &mut self.proposal else { return };
        let Some(position) = proposal.position.take_if(|position| position.index <= cx.raft.commit()) else { return };
        if cx.raft.term() != position.term && !cx.raft.log().contains(position) {
            self.proposal = None;
            return;
        }
        proposal.outcome = StepOutcome::Committed(position.index);
        send(
            cx,
            proposal.request.0,
            RepairMessage::Reply { id: proposal.request.1, outcome: proposal.outcome.clone() },
        );
    }

    pub(super) fn on_notice(&mut self, cx: &PartContext<'_>, apply: &mut ApplyProgress, notice: RepairNotice) {
        match notice {
            RepairNotice::Kept(id, outcome) => self.old_state.on_kept(id, outcome),
            RepairNotice::Received(snapshot) => self.load(cx, apply, *snapshot),
        }
    }

    pub(in crate::node) fn run(&mut self, cx: &PartContext<'_>, apply: &ApplyProgress) {
        self.follow_proposal(cx);
        let has_ended = |call: &mut Call| {
            !matches!(call.outcome, None | Some(StepOutcome::Pending))
                || cx.now.since(call.began) >= call.request.timeout
        };
        for Call { request, began, outcome, .. } in self.calls.extract_if(.., has_ended) {
            drop(request.answer.send((outcome, cx.now.since(began))));
        }
        for call in self.calls.iter_mut().filter(|call| call.ask_at <= cx.now) {
            call.ask_at = cx.now.after(ASK_EVERY);
            if let Some(to) = call.request.to.or(cx.raft.leader()) {
                send(cx, to, RepairMessage::Request { id: call.id, step: call.request.step });
            }
        }
        self.ask_for_state(cx, apply);
    }
}

/// The transfer of the state.
impl Repairs {
    /// The state machine goes on only with a snapshot that covers this entry.
    pub(super) fn await_state(&mut self, cx: &PartContext<'_>, index: LogIndex) {
        self.awaited = Some(AwaitedState {
            index,
            ask_at: cx.now,
            attempts: 0,
            reception: None,
            also_waiting: Vec::new(),
            giver: None,
        });
    }

    /// Fetches the snapshot that a member has offered, and that ends at this entry. `None` ends an earlier order.
    pub(super) fn fetch(&mut self, cx: &PartContext<'_>, offer: Option<(NodeId, LogIndex)>) {
        self.awaited.take_if(|awaited| awaited.giver.is_some());
        if let Some((giver, index)) = offer {
            self.await_state(cx, index);
            self.awaited.iter_mut().for_each(|awaited| awaited.giver = Some(giver));
        }
    }

    pub(super) fn is_loading(&self) -> bool {
        self.loading.is_some()
    }

    pub(super) fn set_source(&mut self, source: NodeId) {
        self.source = Some(source);
    }

    /// A source that was outvoted may not know that its entry is committed. All other members wait at that entry, so it has to lead.
    fn resume_as_source(&self, cx: &PartContext<'_>) {
        if let Some(entry) = cx.condition.cannot_apply.as_ref().filter(|_| cx.condition.has_diverged()) {
            self.machine.do_send(GuardOrder::Resume(entry.index));
        }
    }

    fn ask_for_state(&mut self, cx: &PartContext<'_>, apply: &ApplyProgress) {
        let Some(awaited) = self.awaited.as_mut().filter(|awaited| awaited.ask_at <= cx.now) else { return };
        let pause = if awaited.attempts < QUICK_ATTEMPTS { ASK_EVERY } else { 10 * ASK_EVERY };
        awaited.ask_at = cx.now.after(pause);
        awaited.attempts += 1;
        awaited.reception = None;
        let others = Vec::from_iter(cx.raft.log().configuration().members().into_iter().filter(|id| *id != cx.node()));
        // An only member asks itself, and so learns that all members wait.
        let member = awaited.giver.or(others.get(awaited.attempts % others.len().max(1)).copied()).unwrap_or(cx.node());
        if self.loading.is_none() {
            send(
                cx,
                member,
                RepairMessage::WantsState { from: awaited.index, through: apply.allowed(), source: self.source },
            );
        }
    }

    fn offer_state(&mut self, cx: &mut PartContext<'_>, peer: NodeId, from: LogIndex, through: LogIndex) {
        // If a member that waits for a later repair gave nothing, the sources of two repairs would wait for each other.
        let is_unfit = cx.condition.cannot_apply.as_ref().is_some_and(|its| !its.cause.leaves_sound_state());
        if is_unfit || cx.raft.applied() < from {
            return;
        }
        // The peer may have to learn of later entries first.
        cx.wake_group();
        match self.streams.snapshots.newest().filter(|file| file.id().position.index >= from) {
            Some(file) if file.id().position.index <= through => {
                let order = SendSnapshotOrder {
                    peer,
                    term: cx.raft.term(),
                    round: Round::default(),
                    position: file.id().position,
                };
                self.sendings.insert(peer, OutgoingTransfer::start(self.streams.clone(), order, file));
            }
            Some(_) => {}
            None => cx.order(Order::CompactThrough(from)),
        }
    }

    pub(super) fn accept_reply(&self, from: NodeId, reply: SnapshotReply) {
        self.sendings.get(&from).into_iter().for_each(|sending| sending.accept_reply(reply));
    }

    /// Returns whether a snapshot that ends with this entry ends the wait.
    pub(super) fn wants(&self, apply: &ApplyProgress, end: LogPosition) -> bool {
        self.awaited.as_ref().is_some_and(|awaited| (awaited.index..=apply.allowed()).contains(&end.index))
    }

    pub(super) fn receive_chunk(
        &mut self,
        cx: &PartContext<'_>,
        from: NodeId,
        chunk: SnapshotChunk,
        credit: FlowControlCredit,
    ) {
        let Some(awaited) = &mut self.awaited else { return };
        awaited.ask_at = cx.now.after(self.streams.snapshot_limits.give_up_after);
        let notices = || MemberRecipient::new(Arc::new(ReceivedForRepair(cx.address().recipient())));
        let start = || SnapshotReceiverHandle::start(self.streams.clone(), notices());
        awaited.reception.get_or_insert_with(start).accept_chunk(from, chunk, credit);
    }

    /// A snapshot that comes at a bad moment is dropped, and its sender sends it again.
    fn load(&mut self, cx: &PartContext<'_>, apply: &mut ApplyProgress, snapshot: ReceivedSnapshot) {
        let is_busy = self.loading.is_some() || cx.raft.is_taking_snapshot() || cx.raft.installing().is_some();
        if !is_busy && self.wants(apply, snapshot.meta().position) && cx.raft.log().contains(snapshot.meta().position) {
            self.loading = Some(snapshot.meta().clone());
            apply.pause_for_snapshot();
            self.machine.do_send(RestoreSnapshot { snapshot });
        }
    }

    /// The state machine has loaded a snapshot. Returns what it covers, if it is that of a repair.
    pub(super) fn on_restored(&mut self) -> Option<SnapshotMeta> {
        self.awaited = None;
        self.source = None;
        self.loading.take()
    }
}

/// Keeps the snapshots of a repair apart from those for the core, which would take their sender for a leader.
struct ReceivedForRepair(MemberRecipient<RepairNotice>);

impl Deliver<SnapshotReceived> for ReceivedForRepair {
    fn deliver(&self, received: SnapshotReceived) {
        self.0.do_send(RepairNotice::Received(Box::new(received.snapshot)));
    }

    fn is_running(&self) -> bool {
        self.0.is_running()
    }
}

impl Part for Repairs {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            calls: Vec::new(),
            old_state: OldState::new(setup),
            proposal: None,
            last_entry: LogPosition::default(),
            awaited: None,
            source: None,
            loading: None,
            sendings: LiteMap::new(),
            streams: setup.links.streams.clone(),
            is_held_back: setup.revision_max < revision::REPAIRS,
            machine: setup.machine.actor.clone(),
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        let calls = self.calls.iter().map(|call| call.ask_at);
        calls.chain(self.awaited.as_ref().map(|awaited| awaited.ask_at)).fold(Time::NEVER, Time::min)
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        self.proposal.as_ref().is_some_and(|proposal| proposal.position.is_some())
    }

    fn on_peer_lost(&mut self, _: NodeId) {
        // The peer may return with another build, and give its state to those that have waited.
        self.awaited.iter_mut().for_each(|awaited| awaited.also_waiting.clear());
    }

    fn on_members_change(&mut self, change: &super::MembersChanged) {
        self.sendings.retain(|peer, _| !change.is_gone(*peer));
    }

    fn on_stop(&mut self, _: &StopReason) {
        (self.calls, self.awaited, self.sendings) = Default::default();
    }
}
