//! Passes waiting reads to the state machine's actor, and interrupts them when its state may not change any more.
//!
//! To a waiter, a node that is cut off or stuck looks like one whose group is idle. So waiters stay only while the node is
//! in contact with a leader, and applies the entries that it knows of. Otherwise their callers read linearizably, which
//! gets the present state or fails at their timeout. So an interruption without need costs only that read.
//!
//! The second condition does not ask why the node is stuck: its disk may be full or hang, its state machine may hang, it
//! may wait for a snapshot, or its leader may commit nothing. An idle node has applied all entries, and keeps its waiters.

use std::time::Duration;

use actix::Context;
use bytes::Bytes;
use raft_actor_core::{LogIndex, Message, Role, Time};

use crate::callers::observation;
use crate::envelope::ForwardError;
use crate::handle::StopReason;
use crate::node::parts::{Part, RoleChange};
use crate::node::{NodeSetup, RaftNode};
use crate::state_machine::waiters::{HOLD_MAX, RemoteWaiter, Waiter, WaiterLimit, WaitingCaller, WaitingReadsNotice};
use crate::transport::ClientRequest;

/// A node counts as stuck if it lacks entries and applies none for this long, or for two election timeouts if that is longer.
const STUCK_AFTER_MIN: Duration = Duration::from_secs(1);

/// What a node knows of its waiting reads. The state machine's actor keeps them.
pub(crate) struct WaitingReads {
    limit: WaiterLimit,
    /// Whether the actor has got a waiter since the last interruption.
    has_passed_any: bool,
    /// How often waiters have arrived.
    pub(crate) arrived: u64,
    /// The highest index that the present leader is known to have. A wrong value only causes interruptions.
    leader_has: LogIndex,
    /// The last applied entry, and when the node counts as stuck unless it applies another one.
    progress: (LogIndex, Time),
    /// The last applied entry when the node last warned that it is stuck.
    warned_at: Option<LogIndex>,
}

impl WaitingReads {
    pub(crate) fn has_waiters(&self) -> bool {
        self.has_passed_any && self.limit.count() > 0
    }

    /// Notes that the leader has this entry, even if this node does not get or store it.
    pub(crate) fn note_leader_entry(&mut self, index: LogIndex) {
        self.leader_has = self.leader_has.max(index);
    }

    /// Notes the entries that a message of the leader names. Heartbeats name only those that this node has.
    pub(crate) fn note_leader_message(&mut self, message: &Message) {
        if let Message::AppendEntries(append) = message {
            self.note_leader_entry(append.entries.last_position().unwrap_or(append.prev).index);
        }
    }
}

impl Part for WaitingReads {
    fn from_setup(setup: &NodeSetup) -> Self {
        Self {
            limit: setup.waiter_limit.clone(),
            has_passed_any: false,
            arrived: 0,
            leader_has: LogIndex::ZERO,
            progress: (LogIndex::ZERO, Time::NEVER),
            warned_at: None,
        }
    }

    /// The loss of the leader needs no deadline, because the core has one for its election timeout.
    fn next_deadline(&self, _: &RaftNode) -> Time {
        self.progress.1
    }

    fn poll(node: &mut RaftNode, now: Time, _: &mut Context<RaftNode>) {
        if node.parts.waiting_reads.has_passed_any && (!will_learn_of_commits(node, now) || is_stuck(node, now)) {
            let reads = &mut node.parts.waiting_reads;
            (reads.has_passed_any, reads.progress.1) = (false, Time::NEVER);
            reads.limit.interruption.notify_waiters();
            node.machine.waiters.do_send(WaitingReadsNotice::Interrupt);
        }
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        self.leader_has = LogIndex::ZERO;
    }

    fn on_stop(&mut self, _: &StopReason) {
        self.limit.interruption.notify_waiters();
    }
}

/// Follows the node's progress. Returns whether the node has lacked entries and applied none for too long.
fn is_stuck(node: &mut RaftNode, now: Time) -> bool {
    let (reads, applied) = (&mut node.parts.waiting_reads, node.raft.applied());
    let known = reads.leader_has.max(node.raft.log().last().index);
    if applied >= known {
        reads.progress = (applied, Time::NEVER);
    } else if applied > reads.progress.0 || reads.progress.1 == Time::NEVER {
        let patience = STUCK_AFTER_MIN.max(node.raft.settings().election_timeout_min() * 2);
        reads.progress = (applied, now.after(patience));
    }
    let is_stuck = now >= reads.progress.1;
    if is_stuck && reads.has_waiters() && reads.warned_at.replace(applied) != Some(applied) {
        tracing::warn!(node = %node.context.node, group = %node.group, %applied, %known,
            "this node applies no entries, although there are further ones. Its waiting reads fail if they miss a \
             commit. Check its disk and its state machine, and that the leader commits");
    }
    is_stuck
}

/// Returns whether this node will learn of new commits. A leader that is cut off steps down by itself.
fn will_learn_of_commits(node: &RaftNode, now: Time) -> bool {
    let is_in_contact = node.raft.role() == Role::Leader || node.raft.is_quiescent() || node.raft.hears_leader(now);
    is_in_contact && !node.parts.shutdown.has_begun()
}

pub(super) fn add(node: &mut RaftNode, waiters: Vec<Waiter>) {
    node.parts.waiting_reads.has_passed_any = true;
    node.parts.waiting_reads.arrived += 1;
    node.machine.waiters.do_send(WaitingReadsNotice::Add(waiters));
}

/// Accepts a remote client's message with waiting reads. Those that are malformed or too many are refused.
pub(super) fn add_remote(node: &mut RaftNode, ClientRequest { forward, replies, .. }: ClientRequest) {
    let until = node.clock.now().after(HOLD_MAX);
    let accept = |(position, request): (u32, &Bytes)| {
        let (replies, outcome) = (replies.clone(), Err(ForwardError::BadRequest));
        let mut remote = RemoteWaiter { replies, request: (forward.id, position), until, outcome, _permit: None };
        let (seen, query) = observation::decode_wait(request)?;
        remote.outcome = Err(ForwardError::Overloaded);
        remote._permit = Some(node.parts.waiting_reads.limit.admit(query).ok()?);
        remote.outcome = Err(ForwardError::Unknown);
        // Copy the query, so that it does not keep the whole message in memory.
        Some(Waiter { query: Bytes::copy_from_slice(query), seen, caller: WaitingCaller::Remote(remote) })
    };
    let waiters: Vec<Waiter> = (0..).zip(&forward.requests).filter_map(accept).collect();
    if !waiters.is_empty() {
        add(node, waiters);
    }
}
