//! Measures how slow this member is. In a healthy member, that costs a few comparisons in each turn.

use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{Input, LogIndex, MachineInput, NodeId, Raft, Time};

use super::arrivals::CommitWatch;
use super::rules::{NOTICED, SAMPLE_EVERY};
use crate::envelope::SpeedReport;
use crate::latency::WorkTimer;
use crate::log_storage::LogCounters;
use crate::node::apply::ApplyProgress;
use crate::node::context::PartContext;

/// How long an idle disk and an idle state machine still count as slow. Nothing shows that they have recovered.
const DISK_VALID_FOR: Duration = Duration::from_secs(10);
const MACHINE_VALID_FOR: Duration = Duration::from_secs(2);
/// A shorter rehearsal does not count, because the next leader would have to rehearse as well.
const STUCK_REHEARSAL: Duration = Duration::from_secs(5);

/// How long the committed entries of this member wait for its state machine.
pub(in crate::node) struct OwnSpeed {
    /// The entry whose wait is being measured.
    timed: Option<LogIndex>,
    machine: WorkTimer,
    check_at: Time,
    commits: CommitWatch,
    /// When the state machine was asked for a rehearsal that it has not answered. It commits nothing meanwhile, so no entry waits.
    pub(in crate::node) rehearses_since: Option<Time>,
    /// The end of the log with which this member was started.
    replays_through: LogIndex,
    /// What the core was last told.
    is_far_behind: bool,
    /// Has the duration of the syncs of the log.
    log_counters: Arc<LogCounters>,
}

impl OwnSpeed {
    pub(in crate::node) fn new(raft: &Raft, log_counters: Arc<LogCounters>) -> Self {
        let machine = WorkTimer::default();
        let replays_through = raft.log().last().index;
        Self {
            timed: None,
            machine,
            check_at: Time::ZERO,
            commits: CommitWatch::default(),
            rehearses_since: None,
            replays_through,
            is_far_behind: false,
            log_counters,
        }
    }

    /// Follows the state machine at the end of a turn. From time to time, returns true if something seems slow.
    pub(in crate::node) fn measure(&mut self, cx: &PartContext<'_>, apply: &ApplyProgress) -> bool {
        let backlog = backlog(cx, apply);
        if self.timed.take_if(|timed| backlog.is_none() || *timed <= cx.raft.applied()).is_some() {
            self.machine.end(cx.now);
        }
        if self.timed.is_none() && backlog.is_some() {
            self.timed = backlog;
            self.machine.begin(cx.now);
        }
        cx.now >= self.check_at && self.seems_slow(cx)
    }

    fn seems_slow(&mut self, cx: &PartContext<'_>) -> bool {
        self.check_at = cx.now.after(SAMPLE_EVERY);
        self.commits.is_stalled(cx)
            || self.sample(cx).delay() >= NOTICED
            || cx.raft.peers().any(|(peer, _)| ack_delay(cx, peer) >= SAMPLE_EVERY)
    }

    /// Returns how slow the disk and the state machine are, as far as that is known.
    pub(super) fn sample(&self, cx: &PartContext<'_>) -> SpeedReport {
        let disk = self.log_counters.sync_timer().delay(cx.now, DISK_VALID_FOR);
        let machine = self.machine.delay(cx.now, MACHINE_VALID_FOR).max(self.stuck_for(cx.now));
        SpeedReport { disk, machine, declines_for: Duration::ZERO }
    }

    /// Returns whether the disk or the state machine has worked slowly since the last sample.
    pub(super) fn is_slow_now(&self, cx: &PartContext<'_>) -> bool {
        let timers = [*self.log_counters.sync_timer(), self.machine];
        timers.iter().any(|timer| timer.delay(cx.now, SAMPLE_EVERY) >= NOTICED) || !self.stuck_for(cx.now).is_zero()
    }

    fn stuck_for(&self, now: Time) -> Duration {
        self.rehearses_since.map(|since| now.since(since)).filter(|time| *time >= STUCK_REHEARSAL).unwrap_or_default()
    }

    /// Tells the core whether the state machine is far behind. Call this before an input that can make the member campaign.
    pub(in crate::node) fn report_backlog(&mut self, cx: &mut PartContext<'_>, apply: &ApplyProgress) {
        let waited = backlog(cx, apply).map(|_| self.machine.age(cx.now));
        let is_far_behind = waited.is_some_and(|waited| waited >= cx.raft.settings().election_timeout_min() / 2);
        // The same rules suit a member that stops: it refuses transfers, and leads only if no other member can.
        let is_far_behind = is_far_behind || cx.condition.stop.is_announced();
        if std::mem::replace(&mut self.is_far_behind, is_far_behind) != is_far_behind {
            cx.input(Input::Machine(MachineInput::FarBehind(is_far_behind)));
        }
    }

    /// Returns whether it is too early to say if the state machine is far behind. A leader that hands over appends nothing, and
    /// repeats its TimeoutNow. So a member that ignores one has soon either caught up, or knows that it has to refuse.
    pub(in crate::node) fn may_be_far_behind(&self, cx: &PartContext<'_>, apply: &ApplyProgress) -> bool {
        backlog(cx, apply).is_some()
            && !self.is_far_behind
            && (cx.raft.applied() < self.replays_through || self.machine.age(cx.now) >= NOTICED)
    }
}

/// Returns the last entry that waits for the state machine, if any does.
fn backlog(cx: &PartContext<'_>, apply: &ApplyProgress) -> Option<LogIndex> {
    apply.target().filter(|target| *target > cx.raft.applied())
}

/// Returns how long this leader has waited for a peer to acknowledge entries.
pub(super) fn ack_delay(cx: &PartContext<'_>, peer: NodeId) -> Duration {
    cx.raft.oldest_inflight(peer).map_or(Duration::ZERO, |sent_at| cx.now.since(sent_at))
}
