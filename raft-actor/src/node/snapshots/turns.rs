//! Lets the members of a group take turns with their snapshots.
//!
//! All members apply the same entries, so their snapshots are due at the same moment. Writing one takes a processor and
//! the disk, and if a majority does that, every request waits. So a member [asks](PeerQuestion::SnapshotTurn) its leader
//! first, which gives turns to a minority at a time. The member asks again with each heartbeat interval while it waits or
//! writes, and its turn ends when it has stopped asking.
//!
//! Only latency depends on this. A member does not wait if it has no leader that answers, if the snapshot is small or is
//! needed now, or once its log has doubled.

use std::time::Duration;

use actix::Context;
use litemap::LiteMap;
use raft_actor_core::{NodeId, Time};

use crate::envelope::{Body, ForwardReply};
use crate::node::parts::{Part, RoleChange};
use crate::node::questions::PeerQuestion;
use crate::node::{NodeSetup, RaftNode};
use crate::state_machine::TakeSnapshot;

/// A turn ends when its member has not asked for this many heartbeat intervals.
const TURN_HEARTBEATS: u32 = 2;
/// Maximum time that a member waits for its turn, even if its log does not grow.
const WAIT_MAX: Duration = Duration::from_secs(300);
/// The answers of a leader.
const WAIT: u8 = 0;
const GO: u8 = 1;

/// This member's turn, and on a leader those of all members.
pub(crate) struct SnapshotTurns {
    /// The size from which a snapshot waits for its turn.
    bytes_min: u64,
    waiting: Option<WaitingSnapshot>,
    /// When to ask next. [`Time::NEVER`] unless this member waits for a turn or has one.
    ask_at: Time,
    /// The id of the questions about the present turn.
    question: Option<u64>,
    /// The members that this leader has given a turn, with the end of it.
    given: LiteMap<NodeId, Time>,
}

/// A snapshot that the core has ordered, and that has not begun.
struct WaitingSnapshot {
    since: Time,
    /// When the leader last told this member to wait, or when the wait began.
    answered_at: Time,
    /// The size of the applied log when the snapshot was ordered.
    log_bytes: u64,
}

impl SnapshotTurns {
    /// Returns whether this is the id of this member's question.
    pub(crate) fn has_asked(&self, id: u64) -> bool {
        self.question == Some(id)
    }

    /// Gives up this member's turn, because its snapshot is written or has failed.
    pub(super) fn end(&mut self) {
        (self.ask_at, self.question) = (Time::NEVER, None);
    }
}

impl Part for SnapshotTurns {
    fn from_setup(setup: &NodeSetup) -> Self {
        let bytes_min = setup.staggers_snapshots_from_bytes;
        Self { bytes_min, waiting: None, ask_at: Time::NEVER, question: None, given: LiteMap::new() }
    }

    fn next_deadline(&self, _: &RaftNode) -> Time {
        self.ask_at
    }

    fn poll(node: &mut RaftNode, now: Time, _: &mut Context<RaftNode>) {
        if node.parts.snapshot_turns.waiting.as_ref().is_some_and(|waiting| must_begin(node, waiting, now)) {
            begin(node);
        }
        if now >= node.parts.snapshot_turns.ask_at {
            ask(node, now);
        }
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        self.given.clear();
    }
}

/// Begins a snapshot when it is this member's turn.
pub(super) fn take_in_turn(node: &mut RaftNode) {
    let (now, log_bytes) = (node.stepped_at, node.raft.applied_log_bytes());
    let expected_bytes = node.context.snapshots.newest().map_or(log_bytes, |newest| newest.id().size_bytes);
    let turns = &mut node.parts.snapshot_turns;
    turns.waiting = Some(WaitingSnapshot { since: now, answered_at: now, log_bytes });
    if expected_bytes < turns.bytes_min {
        return begin(node);
    }
    (turns.ask_at, turns.question) = (now, Some(node.ids.next_id()));
}

/// Begins the snapshot that waits for its turn, if there is one.
pub(super) fn begin(node: &mut RaftNode) {
    if node.parts.snapshot_turns.waiting.take().is_some() {
        node.machine.take_snapshot.do_send(TakeSnapshot::ForLog);
    }
}

fn must_begin(node: &RaftNode, waiting: &WaitingSnapshot, now: Time) -> bool {
    !node.parts.snapshots.callers.is_empty()
        || node.parts.disk_space.is_freeing()
        || node.raft.leader().is_none()
        || now.since(waiting.answered_at) >= node.raft.settings().election_timeout_min()
        || now.since(waiting.since) >= WAIT_MAX
        || node.raft.applied_log_bytes() / 2 >= waiting.log_bytes
}

/// Asks the leader for a turn, or tells it that this member is still writing.
fn ask(node: &mut RaftNode, now: Time) {
    let (own, interval) = (node.context.node, node.raft.settings().heartbeat());
    let turns = &mut node.parts.snapshot_turns;
    turns.ask_at = now.after(interval);
    let question = if turns.waiting.is_some() { PeerQuestion::SnapshotTurn } else { PeerQuestion::KeepSnapshotTurn };
    match (node.raft.leader(), turns.question) {
        (Some(leader), _) if leader == own => {
            let answer = answer(node, own, question);
            follow(node, answer);
        }
        (Some(leader), Some(id)) => drop(node.send(leader, Body::Forward(question.encode(id, interval)))),
        (None, _) | (_, None) => {}
    }
}

/// Decides whether a member may write its snapshot. One that is writing already counts, even if too many do. Learners
/// need no turn, because no request waits for them.
pub(crate) fn answer(node: &mut RaftNode, member: NodeId, question: PeerQuestion) -> u8 {
    let (now, configuration) = (node.clock.now(), node.raft.log().configuration());
    if configuration.learners.contains(&member) {
        return GO;
    }
    let given = &mut node.parts.snapshot_turns.given;
    given.retain(|other, until| *other != member && *until > now);
    let minority = configuration.voters.len().saturating_sub(1) / 2;
    if question == PeerQuestion::SnapshotTurn && given.len() >= minority.max(1) {
        return WAIT;
    }
    given.insert(member, now.after(node.raft.settings().heartbeat() * TURN_HEARTBEATS));
    GO
}

/// Handles the leader's answer to this member's question.
pub(crate) fn receive_answer(node: &mut RaftNode, reply: &ForwardReply) {
    match reply.outcomes.first().map(|outcome| outcome.as_deref()) {
        Some(Ok(&[answer])) => follow(node, answer),
        // The leader's build gives no turns.
        Some(_) | None => {
            begin(node);
            node.parts.snapshot_turns.end();
        }
    }
}

fn follow(node: &mut RaftNode, answer: u8) {
    match &mut node.parts.snapshot_turns.waiting {
        Some(waiting) if answer == WAIT => waiting.answered_at = node.clock.now(),
        Some(_) | None => begin(node),
    }
}
