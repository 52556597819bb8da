//! Measures how slow this member is. In a healthy member, that costs a few comparisons in each turn.

use std::time::Duration;

use raft_actor_core::{LocalChange, LogIndex, NodeId, Raft, Time};

use super::rules::{NOTICED, SAMPLE_EVERY};
use crate::envelope::SpeedReport;
use crate::latency::WorkTimer;
use crate::node::context::PartContext;

/// How long an idle disk and an idle state machine still count as slow. Nothing shows that they have recovered.
const DISK_VALID_FOR: Duration = Duration::from_secs(10);
const MACHINE_VALID_FOR: Duration = Duration::from_secs(2);

/// How long the committed entries of this member wait for its state machine.
pub(in crate::node) struct OwnSpeed {
    /// The entry whose wait is being measured.
    timed: Option<LogIndex>,
    machine: WorkTimer,
    check_at: Time,
    /// The end of the log with which this member was started.
    replays_through: LogIndex,
    /// What the core was last told.
    is_far_behind: bool,
}

impl OwnSpeed {
    pub(in crate::node) fn new(raft: &Raft) -> Self {
        let (machine, replays_through) = (WorkTimer::default(), raft.log().last().index);
        Self { timed: None, machine, check_at: Time::ZERO, replays_through, is_far_behind: false }
    }
}

/// Follows the state machine at the end of a turn. From time to time, returns true if something seems slow.
#[inline]
pub(in crate::node) fn measure(cx: &mut PartContext<'_>) -> bool {
    let (backlog, own) = (backlog(cx), &mut cx.shared.speed);
    if own.timed.take_if(|timed| backlog.is_none() || *timed <= cx.raft.applied()).is_some() {
        own.machine.end(cx.now);
    }
    if own.timed.is_none() && backlog.is_some() {
        own.timed = backlog;
        own.machine.begin(cx.now);
    }
    cx.now >= own.check_at && seems_slow(cx)
}

#[cold]
fn seems_slow(cx: &mut PartContext<'_>) -> bool {
    cx.shared.speed.check_at = cx.now.after(SAMPLE_EVERY);
    sample(cx).delay() >= NOTICED || cx.raft.peers().any(|(peer, _)| ack_delay(cx, peer) >= SAMPLE_EVERY)
}

/// Returns the last entry that waits for the state machine, if any does.
fn backlog(cx: &PartContext<'_>) -> Option<LogIndex> {
    cx.shared.apply.target().filter(|target| *target > cx.raft.applied())
}

/// Returns how slow the disk and the state machine are, as far as that is known.
pub(super) fn sample(cx: &PartContext<'_>) -> SpeedReport {
    let disk = cx.links.log_counters.sync_timer().delay(cx.now, DISK_VALID_FOR);
    let machine = cx.shared.speed.machine.delay(cx.now, MACHINE_VALID_FOR);
    SpeedReport { disk, machine, declines_for: Duration::ZERO }
}

/// Returns whether the disk or the state machine has worked slowly since the last sample.
pub(super) fn is_slow_now(cx: &PartContext<'_>) -> bool {
    let timers = [*cx.links.log_counters.sync_timer(), cx.shared.speed.machine];
    timers.iter().any(|timer| timer.delay(cx.now, SAMPLE_EVERY) >= NOTICED)
}

/// Returns how long this leader has waited for a peer to acknowledge entries.
pub(super) fn ack_delay(cx: &PartContext<'_>, peer: NodeId) -> Duration {
    cx.raft.oldest_inflight(peer).map_or(Duration::ZERO, |sent_at| cx.now.since(sent_at))
}

/// Tells the core whether the state machine is far behind. Call this before an input that can make the member campaign.
pub(in crate::node) fn report_backlog(cx: &mut PartContext<'_>) {
    let waited = backlog(cx).map(|_| cx.shared.speed.machine.age(cx.now));
    let is_far_behind = waited.is_some_and(|waited| waited >= cx.raft.settings().election_timeout_min() / 2);
    if std::mem::replace(&mut cx.shared.speed.is_far_behind, is_far_behind) != is_far_behind {
        cx.change(LocalChange::FarBehind(is_far_behind));
    }
}

/// Returns whether it is too early to say if the state machine is far behind. A leader that hands over appends nothing, and
/// repeats its TimeoutNow. So a member that ignores one has soon either caught up, or knows that it has to refuse.
pub(in crate::node) fn may_be_far_behind(cx: &PartContext<'_>) -> bool {
    let own = &cx.shared.speed;
    backlog(cx).is_some()
        && !own.is_far_behind
        && (cx.raft.applied() < own.replays_through || own.machine.age(cx.now) >= NOTICED)
}
