//! Tells followers of a commit when no further entries carry the news, so that they need not wait for a heartbeat.
//!
//! A notice only repeats what the next AppendEntries would say, and the core checks it against the term and the part of
//! the log that it has verified. So it may be lost, late or repeated. It needs no reply.
//!
//! For a client that writes one command after another, notices would add half as many messages again, just before its
//! next command says the same. So they wait a moment in a busy group. If a follower has waiting reads, the first few commits
//! of a burst are exempt, and so are the next few whenever a waiter arrives. Waiters whose answers stay the same thus cost
//! a long burst almost nothing. A thread that is behind with many groups sends notices only for waiting reads.
//!
//! Heartbeats do not tell a follower that it lacks committed entries. So if a follower with waiting reads lacks some, the
//! leader answers its request with a notice. The follower then ends its waiting reads unless it applies entries.

use std::time::Duration;

use raft_actor_core::{Input, LogIndex, NodeId, PeerState, PeerStatus, Term, Time};

use super::context::PartContext;
use crate::envelope::Carried;

/// A group counts as busy for this long after a commit.
const BUSY_FOR: Duration = Duration::from_millis(2);
/// How many commits in a row get their notices without a delay, if a follower has waiting reads.
const URGENT_COMMITS: u64 = 16;
/// How often a follower with waiting reads asks for notices without a delay. The leader remembers that three times as long.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// When the leader sends the next notice.
pub(super) struct CommitNoticeSchedule {
    /// The leader's commit index when it last looked, and when that has moved.
    commit: (LogIndex, Time),
    send_at: Time,
    /// Until when a follower is known to have waiting reads.
    urgent_until: Time,
    /// Number of commits since the group was idle, or since a follower has asked.
    burst: u64,
    /// Whether a notice was sent in this leadership. The first one also goes to peers that have not answered yet.
    has_sent: bool,
    /// Whether the last notice was left out, because the thread was behind.
    is_withheld: bool,
}

impl CommitNoticeSchedule {
    pub(super) fn new() -> Self {
        let commit = (LogIndex::ZERO, Time::ZERO);
        let send_at = Time::NEVER;
        Self { commit, send_at, urgent_until: Time::ZERO, burst: 0, has_sent: false, is_withheld: false }
    }

    pub(super) fn next_deadline(&self) -> Time {
        self.send_at
    }

    pub(super) fn on_role_change(&mut self) {
        self.send_at = Time::NEVER;
        self.has_sent = false;
    }

    /// `is_behind`: whether the node is behind with the requests of many groups.
    pub(super) fn send_if_due(&mut self, cx: &PartContext<'_>, is_behind: bool) {
        if !cx.is_leader() {
            return;
        }
        let commit = cx.raft.commit();
        let now = cx.now;
        if commit > self.commit.0 {
            self.burst = if now.since(self.commit.1) < BUSY_FOR { self.burst + 1 } else { 0 };
            let exempt = if now < self.urgent_until { URGENT_COMMITS } else { 0 };
            self.send_at = if self.burst > exempt { now.after(BUSY_FOR) } else { now };
            self.commit = (commit, now);
        }
        if commit < cx.raft.log().last().index {
            // More entries are under way. Either they carry this commit index, or their own commit follows soon.
            self.send_at = Time::NEVER;
        }
        if now < self.send_at {
            return;
        }
        self.send_at = Time::NEVER;
        let is_first = !std::mem::replace(&mut self.has_sent, true);
        self.is_withheld = !is_first && now >= self.urgent_until && is_behind;
        if !self.is_withheld {
            send_notice(cx, |_, status| is_first || status.state == PeerState::Replicate);
        }
    }

    pub(super) fn record_follower_waiters(&mut self, cx: &PartContext<'_>, from: NodeId) {
        send_notice(cx, |peer, status| peer == from && status.matched < cx.raft.commit());
        self.urgent_until = cx.now.after(3 * ASK_INTERVAL);
        self.burst = 0;
        if std::mem::take(&mut self.is_withheld) && cx.is_leader() {
            self.send_at = cx.now;
        }
    }
}

/// When a follower with waiting reads asks for notices without a delay again.
#[derive(Default)]
pub(super) struct NoticeRequests {
    ask_at: Time,
    /// The commit index and the number of waiters that had arrived when this follower last asked.
    asked: (LogIndex, u64),
}

impl NoticeRequests {
    /// `arrived`: how often waiters have arrived at this follower.
    pub(super) fn ask_if_due(&mut self, cx: &PartContext<'_>, arrived: u64) {
        let commit = cx.raft.commit();
        let needs_more =
            arrived > self.asked.1 && commit.get().saturating_sub(self.asked.0.get()) >= URGENT_COMMITS / 2;
        if (cx.now >= self.ask_at || needs_more)
            && !cx.is_leader()
            && !cx.raft.is_quiescent()
            && let Some(leader) = cx.raft.leader()
        {
            self.ask_at = cx.now.after(ASK_INTERVAL);
            self.asked = (commit, arrived);
            cx.send(leader, Carried::HasWaiters);
        }
    }
}

/// Sends this leader's commit index to the peers for which `needs_it` holds.
fn send_notice(cx: &PartContext<'_>, needs_it: impl Fn(NodeId, &PeerStatus) -> bool) {
    for (peer, _) in cx.raft.peers().filter(|(peer, status)| needs_it(*peer, status)) {
        cx.send(peer, Carried::CommitNotice(cx.raft.term(), cx.raft.commit()));
    }
}

pub(super) fn receive_notice(
    cx: &mut PartContext<'_>,
    leader_has: &mut LogIndex,
    from: NodeId,
    term: Term,
    through: LogIndex,
) {
    if cx.raft.leader() == Some(from) {
        *leader_has = through.max(*leader_has);
        cx.input(Input::Committed { term, through });
    }
}
