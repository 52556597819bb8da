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

use actix::Recipient;
use litemap::LiteMap;
use raft_actor_core::{NodeId, Time};

use crate::envelope::{Carried, PeerQuestion};
use crate::node::context::PartContext;
use crate::state_machine::TakeSnapshot;
use crate::state_machine::snapshots::SnapshotStore;

/// A turn ends when its member has not asked for this many heartbeat intervals.
const TURN_HEARTBEATS: u32 = 2;
/// Maximum time that a member waits for its turn, even if its log does not grow.
const WAIT_MAX: Duration = Duration::from_secs(300);

/// This member's turn, and on a leader those of all members.
pub(crate) struct SnapshotTurns {
    pub(super) machine: Recipient<TakeSnapshot>,
    /// The size from which a snapshot waits for its turn.
    bytes_min: u64,
    waiting: Option<WaitingSnapshot>,
    /// Whether a switch, its trial or a stop waits for the next snapshot.
    pub(in crate::node) is_urgent: bool,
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
    pub(super) fn new(machine: Recipient<TakeSnapshot>, bytes_min: u64) -> Self {
        Self {
            machine,
            bytes_min,
            waiting: None,
            is_urgent: false,
            ask_at: Time::NEVER,
            question: None,
            given: LiteMap::new(),
        }
    }

    pub(super) fn next_deadline(&self) -> Time {
        self.ask_at
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.waiting.is_some()
    }

    /// Ends the wait if it is too long or `is_needed_now` holds, and asks the leader again if that is due.
    pub(super) fn run(&mut self, cx: &PartContext<'_>, is_needed_now: bool) {
        if self.waiting.as_ref().is_some_and(|waiting| is_needed_now || waiting.must_begin(cx)) {
            self.begin();
        }
        if cx.now >= self.ask_at {
            self.ask(cx);
        }
    }

    /// Begins a snapshot when it is this member's turn.
    pub(super) fn take_in_turn(&mut self, cx: &mut PartContext<'_>, store: &SnapshotStore) {
        let now = cx.now;
        let log_bytes = cx.raft.applied_log_bytes();
        let expected_bytes = store.newest().map_or(log_bytes, |newest| newest.id().size_bytes);
        self.waiting = Some(WaitingSnapshot { since: now, answered_at: now, log_bytes });
        if expected_bytes < self.bytes_min {
            return self.begin();
        }
        self.ask_at = now;
        self.question = Some(PeerQuestion::SnapshotTurn.id(cx.next_id()));
    }

    /// Begins the snapshot that waits for its turn, if there is one.
    pub(in crate::node) fn begin(&mut self) {
        if self.waiting.take().is_some() {
            self.machine.do_send(if self.is_urgent { TakeSnapshot::Urgent } else { TakeSnapshot::ForLog });
        }
    }

    /// Gives up this member's turn, because its snapshot is written or has failed.
    pub(super) fn end(&mut self) {
        self.ask_at = Time::NEVER;
        self.question = None;
    }

    /// Forgets the turns that this member has given as a leader.
    pub(super) fn on_role_change(&mut self) {
        self.given.clear();
    }

    /// Asks the leader for a turn, or tells it that this member is still writing.
    fn ask(&mut self, cx: &PartContext<'_>) {
        let timeout = cx.raft.settings().heartbeat();
        self.ask_at = cx.now.after(timeout);
        let question = if self.is_waiting() { PeerQuestion::SnapshotTurn } else { PeerQuestion::KeepSnapshotTurn };
        let Some(leader) = cx.raft.leader() else { return };
        let Some(id) = self.question else { return };
        if leader == cx.node() {
            let may_write = self.may_write(cx, leader, question);
            self.on_answer(cx, id, Some(may_write));
        } else {
            cx.send(leader, Carried::Question { id, question, timeout });
        }
    }

    /// Decides whether a member may write its snapshot. One that is writing already counts, even if too many do. Learners
    /// need no turn, because no request waits for them.
    pub(in crate::node) fn may_write(&mut self, cx: &PartContext<'_>, member: NodeId, question: PeerQuestion) -> bool {
        let configuration = cx.raft.log().configuration();
        if configuration.learners.contains(&member) {
            return true;
        }
        self.given.retain(|other, until| *other != member && *until > cx.now);
        let minority = configuration.voters.len().saturating_sub(1) / 2;
        if question == PeerQuestion::SnapshotTurn && self.given.len() >= minority.max(1) {
            return false;
        }
        self.given.insert(member, cx.now.after(cx.raft.settings().heartbeat() * TURN_HEARTBEATS));
        true
    }

    /// Handles the leader's answer to the question with this id. `may_write` is `None` if its build gives no turns.
    pub(in crate::node) fn on_answer(&mut self, cx: &PartContext<'_>, id: u64, may_write: Option<bool>) {
        if self.question != Some(id) {
            return;
        }
        match may_write {
            Some(false) => self.waiting.iter_mut().for_each(|waiting| waiting.answered_at = cx.now),
            Some(true) => self.begin(),
            None => {
                self.begin();
                self.end();
            }
        }
    }
}

impl WaitingSnapshot {
    fn must_begin(&self, cx: &PartContext<'_>) -> bool {
        cx.raft.leader().is_none()
            || cx.now.since(self.answered_at) >= cx.raft.settings().election_timeout_min()
            || cx.now.since(self.since) >= WAIT_MAX
            || cx.raft.applied_log_bytes() / 2 >= self.log_bytes
    }
}
