//! What the parts of a member may use.
//!
//! A part owns the state of one feature. It can read the core, but it cannot step it, and it cannot reach another part.
//! It queues inputs for the core and [orders](Order) for other parts instead. The member's [loop](super::member) takes them
//! when the part has returned. So no part is ever entered twice, and none sees the core in the middle of a step.

use std::collections::VecDeque;
use std::sync::Arc;

use raft_actor_core::{
    Commands, DesiredMembership, GroupId, Input, Introduction, LocalChange, LogIndex, LogPosition, NodeId, ProposalId,
    Raft, ReadId, Role, Term, Time, WriteSeq,
};

use super::apply::ApplyProgress;
use super::membership::changes::Change;
use super::requests::RequestIds;
use super::requests::leader_request::LeaderRequest;
use super::requests::proposals::OwnEntry;
use super::speed::OwnSpeed;
use super::status::StatusPublisher;
use super::time::lease::LeasePublisher;
use super::time::log_time::LogTime;
use super::{MemberLinks, MemberSetup};
use crate::callers::WaitingCallers;
use crate::envelope::{Body, Envelope, PeerMessage};
use crate::handle::{StopReason, WriteBatch};
use crate::log_storage::GroupSpaceUsage;
use crate::state_machine::Applied;

/// The view that a part has of its member.
pub(super) struct PartContext<'a> {
    pub(super) raft: &'a Raft,
    /// The time of this turn.
    pub(super) now: Time,
    /// Whether the node is behind with the requests of many groups.
    pub(super) is_behind: bool,
    pub(super) links: &'a MemberLinks,
    pub(super) shared: &'a mut SharedState,
    pub(super) queue: &'a mut WorkQueue,
}

/// The state of a member that many of its parts need.
pub(super) struct SharedState {
    pub(super) apply: ApplyProgress,
    pub(super) speed: OwnSpeed,
    pub(super) log_time: LogTime,
    pub(super) lease: LeasePublisher,
    pub(super) status: StatusPublisher,
    pub(super) ids: RequestIds,
    /// Where the log's actor reads how much space this group takes up.
    pub(super) space_usage: Arc<GroupSpaceUsage>,
    /// The highest index that the present leader is known to have. A wrong value only interrupts waiting reads.
    pub(super) leader_has: LogIndex,
    /// Whether a committed configuration has removed this member, in this run.
    pub(super) has_left: bool,
    pub(super) is_shutting_down: bool,
    /// The reads that wait for a new leader's migrations, each with whether it may use the lease. `None` if reads need not wait.
    pub(super) held_reads: Option<Vec<(ReadId, bool)>>,
}

impl SharedState {
    pub(super) fn new(setup: &MemberSetup) -> Self {
        Self {
            apply: ApplyProgress::new(setup.raft.applied()),
            speed: OwnSpeed::new(&setup.raft),
            log_time: LogTime::from_setup(setup),
            lease: LeasePublisher::new(&setup.links.streams.clock),
            status: StatusPublisher::new(setup),
            ids: RequestIds::new(setup.run),
            space_usage: Arc::default(),
            leader_has: LogIndex::ZERO,
            has_left: false,
            is_shutting_down: false,
            held_reads: None,
        }
    }

    /// Notes that the leader has this entry, even if this member does not get or store it.
    pub(super) fn note_leader_entry(&mut self, index: LogIndex) {
        self.leader_has = self.leader_has.max(index);
    }
}

/// The work that a member's loop has yet to do. It takes the stop first, then the inputs, and then the orders. So all
/// inputs that a part has queued are stepped before any part gets the next order.
#[derive(Default)]
pub(super) struct WorkQueue {
    pub(super) stop: Option<StopReason>,
    pub(super) inputs: VecDeque<CoreInput>,
    pub(super) orders: VecDeque<Order>,
}

impl WorkQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.inputs.is_empty() && self.orders.is_empty() && self.stop.is_none()
    }
}

/// The input of one step of the core. Those of every write have variants of their own, because an [`Input`] is slow to move.
#[repr(u8)] // A tag of its own is faster to test.
pub(super) enum CoreInput {
    Propose(ProposalId, Commands),
    Persisted(WriteSeq),
    Applied(LogIndex),
    Other(Box<Input>),
    Local(LocalChange),
    Introduction(NodeId, Box<Introduction>),
}

/// Work for another part, or for the same one after its inputs were stepped.
#[repr(u8)] // A tag of its own is faster to test.
pub(super) enum Order {
    /// Serve this request, or forward it to the leader.
    Dispatch(LeaderRequest),
    /// Try this request again after a moment. It certainly had no effect, or may be repeated.
    ParkForRetry(LeaderRequest),
    /// What parked requests have waited for is over, so try them again.
    RetryParked,
    /// Propose these commands if this member leads in this term.
    ProposeAsLeader(Term, WriteBatch),
    /// Propose an entry for which no caller waits.
    Propose(OwnEntry),
    /// Answer these reads once the entries through this index are applied.
    ReadAt(LogIndex, WaitingCallers),
    /// The state machine has applied entries within a function call.
    Applied(Applied),
    /// The leader of this term will not answer whether it has begun this change.
    ChangeInDoubt(Term, Box<Change>),
    /// This change has begun with the configuration at this position.
    WatchChange(LogPosition, Box<Change>),
    /// Continue with the changes that wait for a check of the members.
    CheckChanges,
    /// The autopilot wants this membership.
    ChangeAutomatically(Box<DesiredMembership>),
    /// Transfer the leadership to this voter or to any other one, in a request with this id.
    HandOver(ProposalId, Option<NodeId>),
    /// Transfer the leadership to the voter that the group selects, unless that is too slow or declines.
    SpreadTo(NodeId),
    /// The core has decided whether to take the snapshot that callers have requested.
    SnapshotRequested,
}

impl PartContext<'_> {
    pub(super) fn node(&self) -> NodeId {
        self.links.streams.node
    }

    pub(super) fn group(&self) -> GroupId {
        self.links.streams.group
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raft.role() == Role::Leader
    }

    /// Returns whether this member leads, or has a leader that is alive. A leader that is cut off steps down by itself.
    pub(super) fn has_contact_with_leader(&self) -> bool {
        self.is_leader() || self.raft.is_quiescent() || self.raft.hears_leader(self.now)
    }

    /// Queues an input for the core.
    #[inline(always)]
    pub(super) fn input(&mut self, input: Input) {
        self.queue.inputs.push_back(match input {
            Input::Propose { id, commands } => CoreInput::Propose(id, commands),
            Input::Persisted(seq) => CoreInput::Persisted(seq),
            Input::Applied(index) => CoreInput::Applied(index),
            other => CoreInput::Other(Box::new(other)),
        });
    }

    /// Queues a change at this node for the core.
    pub(super) fn change(&mut self, change: LocalChange) {
        self.queue.inputs.push_back(CoreInput::Local(change));
    }

    /// Queues the introduction of another member for the core.
    pub(super) fn introduction(&mut self, from: NodeId, introduction: Box<Introduction>) {
        self.queue.inputs.push_back(CoreInput::Introduction(from, introduction));
    }

    pub(super) fn order(&mut self, order: Order) {
        self.queue.orders.push_back(order);
    }

    /// Stops the member for good, before any further step.
    pub(super) fn stop(&mut self, reason: StopReason) {
        self.queue.stop.get_or_insert(reason);
    }

    /// Wakes the group if it is quiescent, because there is a request for it. This member then expects heartbeats from
    /// the leader again.
    pub(super) fn wake_group(&mut self) {
        if self.raft.is_quiescent() {
            self.input(Input::Stirred);
        }
    }

    /// Sends a message to another member. Returns false if the message certainly does not arrive.
    pub(super) fn send(&self, to: NodeId, message: impl Into<PeerMessage>) -> bool {
        let message = message.into();
        self.send_body(to, message.is_urgent(), message.encode(|| self.links.carrier_readers.contains(to)))
    }

    /// Like [`send`](Self::send), for a message that needs no encoding. An urgent one passes the data that waits for the link.
    #[inline]
    pub(super) fn send_body(&self, to: NodeId, is_urgent: bool, body: Body) -> bool {
        let (outbound, envelope) =
            (&self.links.streams.outbound, Envelope { from: self.node(), to, group: self.group(), body });
        if is_urgent { outbound.send_urgent(envelope) } else { outbound.send(envelope) }
    }
}
