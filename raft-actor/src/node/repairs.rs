//! A member's side of a repair (`state_machine/parts/guard/repair.rs`): it passes on the operator's steps, and carries them out.
//!
//! The state of the source travels as a [fetched snapshot](super::snapshot_fetch).

use std::time::Duration;

use actix::Addr;
use raft_actor_core::{LogIndex, LogPosition, NodeId, Time};

use super::MemberSetup;
use super::apply::ApplyProgress;
use super::condition::WayPastRepair;
use super::context::{Order, PartContext};
use super::parts::{Part, RoleChange};
use super::requests::proposals::{self, OwnEntry};
use super::snapshot_fetch::FetchProgress;
use crate::envelope::repair::{MemberForRepair, RepairMessage, RepairStep, StepOutcome};
use crate::handle::{FaultCause, RepairCall, StopReason};
use crate::revision;
use crate::state_machine::StateMachineActor;
use crate::state_machine::guard::GuardOrder;

mod old_state;
mod stranded;

use old_state::OldState;
pub(super) use old_state::OldStateKept;
use stranded::StrandedFollowers;

/// Time between two requests for a step.
const ASK_EVERY: Duration = Duration::from_millis(100);
/// Maximum number of steps that this member waits for.
const CALLS_MAX: usize = 256;

pub(crate) struct Repairs {
    calls: Vec<Call>,
    old_state: OldState,
    stranded: StrandedFollowers,
    proposal: Option<Proposal>,
    /// The last entry that this member has proposed.
    last_entry: LogPosition,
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

impl Call {
    fn is_open(&self) -> bool {
        matches!(self.outcome, None | Some(StepOutcome::Pending))
    }
}

/// The entry that this member has been asked for as the leader.
struct Proposal {
    request: (NodeId, u64),
    position: Option<LogPosition>,
    outcome: StepOutcome,
}

impl Repairs {
    pub(super) fn add_call(&mut self, cx: &mut PartContext<'_>, request: RepairCall) {
        if self.calls.len() >= CALLS_MAX {
            let refusal = StepOutcome::Failed("too many repairs are in progress".to_owned());
            return drop(request.answer.send((Some(refusal), Duration::ZERO)));
        }
        cx.wake_group();
        self.calls.push(Call { id: cx.next_id(), request, began: cx.now, ask_at: cx.now, outcome: None });
    }

    pub(super) fn on_reply(&mut self, id: u64, outcome: StepOutcome) {
        if let Some(call) = self.calls.iter_mut().find(|call| call.id == id && call.is_open()) {
            call.outcome = Some(outcome);
        }
    }

    /// Carries out a step, and replies. `request`: the member that has asked, and the id of its call.
    pub(super) fn on_request(
        &mut self,
        cx: &mut PartContext<'_>,
        apply: &mut ApplyProgress,
        fetch: FetchProgress,
        request: (NodeId, u64),
        step: RepairStep,
    ) {
        let (asker, id) = request;
        let outcome = match step {
            RepairStep::Describe => StepOutcome::Described(self.describe(cx)),
            RepairStep::KeepState => self.old_state.keep(cx, id),
            RepairStep::Resume => self.resume(cx, apply, fetch),
            RepairStep::ResumeIfStopped => return self.resume_if_diverged(cx),
            RepairStep::Propose { source } => self.propose(cx, request, source),
            RepairStep::Await { index } => await_state(cx, fetch, index),
        };
        cx.send_to_any_member(asker, RepairMessage::Reply { id, outcome });
    }

    fn describe(&self, cx: &PartContext<'_>) -> MemberForRepair {
        let service = cx.service();
        MemberForRepair {
            is_held_back: self.is_held_back,
            // A member that cannot apply the log does not campaign, so it still names a leader that was lost long ago.
            has_leader: cx.has_contact_with_leader(),
            awaits_repair: service.fault_of(FaultCause::AwaitsRepair).is_some(),
            is_outvoted: service.has_diverged(),
            halt: service.describe_halt(),
            stranded: self.stranded.list(cx),
        }
    }

    /// This member leads, and a follower needs its snapshot.
    pub(super) fn on_snapshot_ordered(&mut self, cx: &PartContext<'_>, follower: NodeId) {
        self.stranded.on_snapshot_ordered(cx, follower);
    }

    /// Lets the state machine serve again with its own state, because the operator has chosen that one.
    fn resume(&self, cx: &mut PartContext<'_>, apply: &mut ApplyProgress, fetch: FetchProgress) -> StepOutcome {
        if fetch.is_loading || cx.raft.installing().is_some() {
            return StepOutcome::Pending;
        }
        if fetch.awaits_snapshot
            && let Some(entry) = cx.service().fault_of(FaultCause::AwaitsRepair)
        {
            cx.order(Order::EndFetch);
            apply.pause_for_snapshot();
            self.machine.do_send(GuardOrder::Resume(entry.index));
        }
        self.resume_if_diverged(cx);
        StepOutcome::Done
    }

    /// Another member waits at the entry `index` of a repair from `source`. A source that was outvoted may not know that this entry is
    /// committed. All other members wait there, so it has to lead.
    pub(super) fn resume_if_source(&self, cx: &PartContext<'_>, source: Option<NodeId>, index: LogIndex) {
        if source == Some(cx.node()) && cx.raft.applied() < index {
            self.resume_if_diverged(cx);
        }
    }

    fn resume_if_diverged(&self, cx: &PartContext<'_>) {
        if let Some(entry) = cx.service().fault_of(FaultCause::Diverged) {
            self.machine.do_send(GuardOrder::Resume(entry.index));
        }
    }

    /// A request that reaches two leaders writes two entries, which does no harm.
    fn propose(&mut self, cx: &mut PartContext<'_>, request: (NodeId, u64), source: NodeId) -> StepOutcome {
        if let Some(proposal) = &self.proposal
            && proposal.request == request
        {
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

    /// The core has appended the entry at this position, or has refused it.
    pub(super) fn on_proposed(&mut self, position: Option<LogPosition>) {
        let Some(position) = position else {
            self.proposal = None;
            return;
        };
        self.last_entry = position;
        if let Some(proposal) = &mut self.proposal {
            proposal.position = Some(position);
        }
    }

    /// Replies as soon as the entry is committed, because this member then stops leading unless it is the source.
    fn follow_proposal(&mut self, cx: &PartContext<'_>) {
        let Some(proposal) = &mut self.proposal else { return };
        let Some(position) = proposal.position else { return };
        if cx.raft.commit() < position.index {
            return;
        }
        let was_overwritten = cx.raft.term() != position.term && !cx.raft.log().contains(position);
        if was_overwritten {
            self.proposal = None;
            return;
        }
        proposal.position = None;
        proposal.outcome = StepOutcome::Committed(position.index);
        let (asker, id) = proposal.request;
        cx.send_to_any_member(asker, RepairMessage::Reply { id, outcome: proposal.outcome.clone() });
    }

    pub(super) fn on_old_state_kept(&mut self, kept: OldStateKept) {
        self.old_state.on_kept(kept);
    }

    pub(super) fn run(&mut self, cx: &PartContext<'_>) {
        self.follow_proposal(cx);
        let has_ended = |call: &mut Call| !call.is_open() || cx.now.since(call.began) >= call.request.timeout;
        for Call { request, began, outcome, .. } in self.calls.extract_if(.., has_ended) {
            drop(request.answer.send((outcome, cx.now.since(began))));
        }
        for call in self.calls.iter_mut().filter(|call| call.ask_at <= cx.now) {
            call.ask_at = cx.now.after(ASK_EVERY);
            // The verdict of an earlier check may have stopped all members since the repair began.
            if let RepairStep::Propose { source } = call.request.step
                && !cx.has_contact_with_leader()
            {
                cx.send_to_any_member(
                    source,
                    RepairMessage::Request { id: call.id, step: RepairStep::ResumeIfStopped },
                );
            }
            // A step that names no member is for the leader.
            let receiver = if call.request.to.is_some() { call.request.to } else { cx.raft.leader() };
            if let Some(to) = receiver {
                cx.send_to_any_member(to, RepairMessage::Request { id: call.id, step: call.request.step });
            }
        }
    }
}

/// Returns whether this member has the state of the repair at `index`, and begins to fetch that if it would not get it otherwise.
fn await_state(cx: &mut PartContext<'_>, fetch: FetchProgress, index: LogIndex) -> StepOutcome {
    if let Some(snapshot) = cx.raft.snapshot()
        && snapshot.position.index >= index
    {
        return StepOutcome::Done;
    }
    match cx.service().way_past_repair() {
        WayPastRepair::None(entry) => return StepOutcome::Failed(entry.explanation().to_string()),
        WayPastRepair::ByFetching if !fetch.awaits_snapshot => cx.order(Order::FetchFromAny(index)),
        WayPastRepair::ByFetching | WayPastRepair::ByItself => {}
    }
    StepOutcome::Pending
}

impl Part for Repairs {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            calls: Vec::new(),
            old_state: OldState::new(setup),
            stranded: StrandedFollowers::default(),
            proposal: None,
            last_entry: LogPosition::default(),
            is_held_back: setup.start.revision_max < revision::REPAIRS,
            machine: setup.machine.actor.clone(),
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.calls.iter().map(|call| call.ask_at).fold(Time::NEVER, Time::min)
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        matches!(self.proposal, Some(Proposal { position: Some(_), .. }))
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        self.stranded = StrandedFollowers::default();
    }

    fn on_stop(&mut self, _: &StopReason) {
        self.calls.clear();
    }
}
