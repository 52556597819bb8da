//! What every part of a member may use.
//!
//! A part owns the state of one feature. It can read the core, but it cannot step it, and it cannot reach another part.
//! It queues inputs for the core and [orders](Order) for other parts instead. The member's [loop](super::member) takes them
//! when the part has returned. So no part is ever entered twice, and none sees the core in the middle of a step.
//!
//! The context leads to nothing else. A part keeps the addresses that it needs in its own fields. What it shares with other
//! parts, such as the status or the log time, is an argument of those functions that use it.

use std::collections::VecDeque;

use raft_actor_core::{
    Commands, DesiredMembership, GroupId, Input, LogIndex, LogPosition, Message, NodeId, ProposalId, Raft, ReadId,
    ReadKind, Role, Term, Time, WriteSeq,
};

use super::condition::{BuildCondition, Condition, Service};
use super::membership::changes::Change;
use super::requests::RequestIds;
use super::requests::leader_request::LeaderRequest;
use super::requests::proposals::OwnEntry;
use super::snapshot_fetch::Offer;
use super::{MemberAddress, MemberLinks};
use crate::callers::WaitingCallers;
use crate::clock_rule::ClockVerdict;
use crate::envelope::repair::RepairMessage;
use crate::envelope::{Body, Carried, CompactMessage, Envelope, PeerMessage};
use crate::handle::{ClientQueue, StopReason, WriteBatch};
use crate::state_machine::Applied;

/// The view that a part has of its member. It can read the core, queue work, and send messages.
pub(super) struct PartContext<'a> {
    pub(super) raft: &'a Raft,
    pub(super) condition: &'a Condition,
    /// The time of this turn.
    pub(super) now: Time,
    links: &'a MemberLinks,
    ids: &'a mut RequestIds,
    queue: &'a mut WorkQueue,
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

/// The input of one step of the core. Those of every write and read have variants of their own, because an [`Input`] is slow to move.
#[repr(u8)] // A tag of its own is faster to test.
pub(super) enum CoreInput {
    Propose(ProposalId, Commands),
    Received(NodeId, CompactMessage),
    Persisted(WriteSeq),
    Applied(LogIndex),
    Read(ReadId, ReadKind),
    Other(Box<Input>),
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
    /// Fail the reads that need entries which this node will not get.
    FailReadsAfterRemoval,
    /// Propose these commands if this member leads in this term.
    ProposeAsLeader(Term, WriteBatch),
    /// Propose an entry for which no caller waits.
    Propose(OwnEntry),
    /// Begin the next rehearsal, or pass on the commands that wait for one.
    Rehearse,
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
    /// The group may select another voter, because a priority has changed.
    ReplanSpread,
    /// The core has decided whether to take the snapshot that callers have requested.
    SnapshotRequested,
    /// Replace the log through this entry by a snapshot.
    CompactThrough(LogIndex),
    /// Let the other parts see this.
    SetBuildCondition(Box<BuildCondition>),
    /// Let the members compare their states.
    CheckState,
    /// Compare this leader's clock with those of the voters.
    CompareClocks,
    /// Let the other parts see the result of that.
    SetClockVerdict(Box<ClockVerdict>),
    /// Fetch this snapshot. `None` ends the wait for an earlier offer.
    FetchOffered(Option<Offer>),
    /// Fetch a snapshot that covers this entry from any member.
    FetchFromAny(LogIndex),
    /// Wait for no snapshot any more.
    EndFetch,
    /// Take a snapshot at once and at the normal priority, and answer with its end.
    TakeSnapshot(tokio::sync::oneshot::Sender<Result<LogIndex, crate::handle::TakeSnapshotError>>),
}

impl<'a> PartContext<'a> {
    pub(super) fn new(
        raft: &'a Raft,
        condition: &'a Condition,
        now: Time,
        links: &'a MemberLinks,
        ids: &'a mut RequestIds,
        queue: &'a mut WorkQueue,
    ) -> Self {
        Self { raft, condition, now, links, ids, queue }
    }

    /// Returns the member's own address, for the results of work on other threads.
    pub(super) fn address(&self) -> &MemberAddress {
        &self.links.address
    }

    pub(super) fn client_queue(&self) -> &ClientQueue {
        &self.links.handles.queue
    }

    /// Returns a new id for a request to the core or to another member.
    pub(super) fn next_id(&mut self) -> u64 {
        self.ids.next_id()
    }

    pub(super) fn node(&self) -> NodeId {
        self.links.streams.node
    }

    pub(super) fn group(&self) -> GroupId {
        self.links.streams.group
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raft.role() == Role::Leader
    }

    pub(super) fn service(&self) -> &'a Service {
        &self.condition.service
    }

    /// Returns whether this member could take commands as a leader. A standby may lead, but takes none.
    pub(super) fn can_serve(&self) -> bool {
        self.raft.can_apply() && self.service().may_act_as_leader()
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
            Input::Read { id, kind } => CoreInput::Read(id, kind),
            other => CoreInput::Other(Box::new(other)),
        });
    }

    /// Queues the message of another member for the core.
    pub(super) fn message(&mut self, from: NodeId, message: Message) {
        self.queue.inputs.push_back(CoreInput::Received(from, message.into()));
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
            self.input(Input::Woken);
        }
    }

    /// Sends a message to another member. Returns false if the message certainly does not arrive.
    pub(super) fn send(&self, to: NodeId, message: impl Into<PeerMessage>) -> bool {
        let message = message.into();
        self.send_body(to, message.is_urgent(), message.encode())
    }

    /// Sends a step of a repair or a request for a snapshot. Its receiver may be this member itself.
    pub(super) fn send_to_any_member(&self, to: NodeId, message: RepairMessage) {
        if to == self.node() {
            self.address().do_send(message);
        } else {
            self.send(to, Carried::Repair(Box::new(message)));
        }
    }

    /// Like [`send`](Self::send), for a message that needs no encoding. An urgent one passes the data that waits for the link.
    #[inline]
    pub(super) fn send_body(&self, to: NodeId, is_urgent: bool, body: Body) -> bool {
        let outbound = &self.links.streams.outbound;
        let envelope = Envelope { from: self.node(), to, group: self.group(), body };
        if is_urgent { outbound.send_urgent(envelope) } else { outbound.send(envelope) }
    }
}
