//! Lets a read wait for a recent log time, if the state machine's [queries read it](crate::StateMachine::queries_read_time).
//!
//! Only entries move the time of a state on, so a query in an idle group would take a token for valid that expired long ago. The leader
//! therefore asks for a read index only once its own state has a time of at most [`LAG_MAX`] before the read's arrival. The read index is
//! not below what the leader has applied, so the state that answers has that time too, on any member. The query sees a committed time and no
//! member's own count, so no later read or command sees an earlier one.
//!
//! The member that runs the query says whether it needs the time. A barrier never does, so that backups, changes of the members and
//! health checks continue while the leader can write no entry.

use std::collections::VecDeque;
use std::time::Duration;

use raft_actor_core::{ReadId, Time};

use super::pending::PendingRequests;
use super::proposals::OwnEntry;
use crate::node::context::{Order, PartContext};
use crate::node::snapshots::disk_space;
use crate::node::time::log_time::LogTime;

/// How far the time of a query may lie before the arrival of its read. Reads cause at most one entry in this time.
const LAG_MAX: Duration = Duration::from_millis(100);
/// The same while the state passes to another build. The switch waits until the standbys report that they have reached the end of the log.
const LAG_MAX_IN_PAUSE: Duration = Duration::from_secs(1);

/// The content of a follower's request for the read index, if its reads need the time. A leader of 0.1.6 ignores it.
pub(super) const NEEDS_TIME: &[u8] = b"time";

/// A batch of reads that needs a read index.
#[derive(Clone, Copy)]
pub(super) struct IndexRequest {
    pub(super) id: ReadId,
    /// Whether the leader may rely on its lease.
    pub(super) by_lease: bool,
    pub(super) needs_time: bool,
}

/// The reads that wait at a leader for a later time, each with the moment of its arrival, oldest first.
#[derive(Default)]
pub(super) struct ReadsAwaitingTime(VecDeque<(IndexRequest, Time)>);

/// Returns whether a read that has arrived at this moment has to wait. If this leader can write no entry, the read times out.
pub(super) fn must_wait(cx: &PartContext<'_>, log_time: &LogTime, arrived_at: Time) -> bool {
    let lag_max = if cx.condition.builds.holds_commands { LAG_MAX_IN_PAUSE } else { LAG_MAX };
    cx.is_leader() && log_time.applied_lags(arrived_at, lag_max)
}

impl ReadsAwaitingTime {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn push(&mut self, read: IndexRequest, now: Time) {
        self.0.push_back((read, now));
    }

    /// Returns the next read that need not wait any longer. Its callers may have given up.
    pub(super) fn pop_due(
        &mut self,
        cx: &PartContext<'_>,
        log_time: &LogTime,
        pending: &PendingRequests,
    ) -> Option<IndexRequest> {
        let (oldest, arrived_at) = *self.0.front()?;
        let is_due = !pending.is_asked(oldest.id) || !must_wait(cx, log_time, arrived_at);
        if is_due { self.0.pop_front().map(|(read, _)| read) } else { None }
    }

    pub(super) fn take_all(&mut self) -> impl Iterator<Item = IndexRequest> + use<> {
        std::mem::take(&mut self.0).into_iter().map(|(read, _)| read)
    }

    /// Proposes an entry with the time, unless other entries are on their way, which bring one. An entry would also make a rehearsal begin
    /// again, so that frequent reads could keep a slow command out of the log for ever.
    pub(super) fn record_time_if_needed(&self, cx: &mut PartContext<'_>, is_rehearsing: bool) {
        let is_idle = !is_rehearsing && cx.raft.applied() == cx.raft.log().last().index;
        let has_space = !disk_space::is_full(cx) || disk_space::has_last_space(cx);
        if !self.is_empty() && is_idle && has_space && cx.raft.transfer_target().is_none() {
            cx.order(Order::Propose(OwnEntry::Time));
        }
    }
}
