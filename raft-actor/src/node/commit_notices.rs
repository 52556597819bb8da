//! Tells followers of a commit when no further entries carry the news, so that they need not wait for a heartbeat.
//!
//! A notice only repeats what the next AppendEntries would say, and the core checks it against the term and the part of
//! the log that it has verified. So it may be lost, late or repeated. It needs no reply. It travels as a reply to a
//! request that does not exist, so builds that know no notices ignore it.
//!
//! For a client that writes one command after another, notices would add half as many messages again, just before its
//! next command says the same. So they wait a moment in a busy group. If a follower has waiting reads, the first few commits
//! of a burst are exempt, and so are the next few whenever a waiter arrives. Waiters whose answers stay the same thus cost
//! a long burst almost nothing. A thread that is behind with many groups sends notices only for waiting reads.
//!
//! Heartbeats do not tell a follower that it lacks committed entries. So if a follower with waiting reads lacks some, the
//! leader answers its request with a notice. The follower then ends its waiting reads unless it applies entries.

use std::time::Duration;

use actix::Context;
use bytes::{Buf, Bytes};
use raft_actor_core::{Input, LogIndex, NodeId, PeerState, PeerStatus, Role, Term, Time};

use super::parts::{Part, RoleChange};
use super::{NodeSetup, RaftNode};
use crate::envelope::{Body, ForwardReply};

/// The id of a notice. Its one outcome is the leader's term and commit index, both as `u64` in little-endian.
pub(super) const NOTICE_ID: u64 = u64::MAX - 1;
/// The id with which a follower asks for notices without a delay. It has no outcome.
pub(super) const HAS_WAITERS_ID: u64 = u64::MAX - 2;

/// A group counts as busy for this long after a commit.
const BUSY_FOR: Duration = Duration::from_millis(2);
/// How many commits in a row get their notices without a delay, if a follower has waiting reads.
const URGENT_COMMITS: u64 = 16;
/// How often a follower with waiting reads asks for notices without a delay. The leader remembers that three times as long.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// When the leader sends the next notice, and when a follower asks for them again.
pub(super) struct CommitNoticeSchedule {
    /// The leader's commit index when it last looked, and when that has moved.
    commit: (LogIndex, Time),
    send_at: Time,
    /// Until when a follower is known to have waiting reads.
    urgent_until: Time,
    /// Number of commits since the group was idle, or since a follower has asked.
    burst: u64,
    ask_at: Time,
    /// The commit index and the number of waiters that had arrived when this follower last asked.
    asked: (LogIndex, u64),
    /// Whether a notice was sent in this leadership. The first one also goes to peers that have not answered yet.
    has_sent: bool,
    /// Whether the last notice was left out, because the thread was behind.
    is_withheld: bool,
}

impl Part for CommitNoticeSchedule {
    fn from_setup(_: &NodeSetup) -> Self {
        Self {
            commit: (LogIndex::ZERO, Time::ZERO),
            send_at: Time::NEVER,
            urgent_until: Time::ZERO,
            burst: 0,
            ask_at: Time::ZERO,
            asked: (LogIndex::ZERO, 0),
            has_sent: false,
            is_withheld: false,
        }
    }

    fn next_deadline(&self, _: &RaftNode) -> Time {
        self.send_at
    }

    fn poll(node: &mut RaftNode, now: Time, _: &mut Context<RaftNode>) {
        if node.raft.role() == Role::Leader {
            send_if_due(node, now);
        } else if node.parts.waiting_reads.has_waiters() {
            ask_if_due(node, now);
        }
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        (self.send_at, self.ask_at, self.has_sent) = (Time::NEVER, Time::ZERO, false);
    }
}

fn ask_if_due(node: &mut RaftNode, now: Time) {
    let (notices, commit, arrived) =
        (&mut node.parts.commit_notices, node.raft.commit(), node.parts.waiting_reads.arrived);
    let needs_more =
        arrived > notices.asked.1 && commit.get().saturating_sub(notices.asked.0.get()) >= URGENT_COMMITS / 2;
    if (now >= notices.ask_at || needs_more)
        && let Some(leader) = node.raft.leader().filter(|_| !node.raft.is_quiescent())
    {
        (notices.ask_at, notices.asked) = (now.after(ASK_INTERVAL), (commit, arrived));
        node.send(leader, Body::ForwardReply(ForwardReply { id: HAS_WAITERS_ID, first: 0, outcomes: Vec::new() }));
    }
}

fn send_if_due(node: &mut RaftNode, now: Time) {
    let (notices, commit) = (&mut node.parts.commit_notices, node.raft.commit());
    if commit > notices.commit.0 {
        notices.burst = if now.since(notices.commit.1) < BUSY_FOR { notices.burst + 1 } else { 0 };
        let exempt = if now < notices.urgent_until { URGENT_COMMITS } else { 0 };
        notices.send_at = if notices.burst > exempt { now.after(BUSY_FOR) } else { now };
        notices.commit = (commit, now);
    }
    if commit < node.raft.log().last().index {
        // More entries are under way. Either they carry this commit index, or their own commit follows soon.
        notices.send_at = Time::NEVER;
    }
    if now < notices.send_at {
        return;
    }
    notices.send_at = Time::NEVER;
    let is_first = !std::mem::replace(&mut notices.has_sent, true);
    notices.is_withheld = !is_first && now >= notices.urgent_until && node.scheduler.is_behind();
    if notices.is_withheld {
        return;
    }
    send_notice(node, |_, status| is_first || status.state == PeerState::Replicate);
}

/// Sends this leader's commit index to the peers for which `needs_it` holds.
fn send_notice(node: &RaftNode, needs_it: impl Fn(NodeId, &PeerStatus) -> bool) {
    let notice = Bytes::from([node.raft.term().get(), node.raft.commit().get()].map(u64::to_le_bytes).concat());
    for (peer, _) in node.raft.peers().filter(|(peer, status)| needs_it(*peer, status)) {
        node.send(
            peer,
            Body::ForwardReply(ForwardReply { id: NOTICE_ID, first: 0, outcomes: vec![Ok(notice.clone())] }),
        );
    }
}

pub(super) fn receive_notice(node: &mut RaftNode, from: NodeId, reply: &ForwardReply, ctx: &mut Context<RaftNode>) {
    if let Some(Ok(bytes)) = reply.outcomes.first()
        && let Some(mut bytes) = bytes.get(..16).filter(|_| node.raft.leader() == Some(from))
    {
        let (term, through) = (Term::new(bytes.get_u64_le()), LogIndex::new(bytes.get_u64_le()));
        node.parts.waiting_reads.note_leader_entry(through);
        node.step(Input::Committed { term, through }, ctx);
    }
}

pub(super) fn record_follower_waiters(node: &mut RaftNode, from: NodeId) {
    send_notice(node, |peer, status| peer == from && status.matched < node.raft.commit());
    let (notices, now) = (&mut node.parts.commit_notices, node.clock.now());
    (notices.urgent_until, notices.burst) = (now.after(3 * ASK_INTERVAL), 0);
    if std::mem::take(&mut notices.is_withheld) && node.raft.role() == Role::Leader {
        notices.send_at = now;
    }
}
