//! What a node does when its disk is nearly full: it frees its log when the log's actor says so, takes no more commands,
//! and transfers the leadership to a voter with more space. The core's module `room` decides whether such a node accepts
//! entries from a leader.

use std::sync::atomic::Ordering;

use raft_actor_core::{DiskInput, DiskSpace, Input, SnapshotInput, Time};

use crate::callers::Failure;
use crate::envelope::ForwardError;
use crate::handle::{ClientQueue, WriteBatch};
use crate::log_storage::{GroupSpaceUsage, LogCounters};
use crate::node::context::PartContext;
use crate::node::membership::leadership;

/// How long a leader with little space waits before it asks the other voters again whether one of them can lead, in
/// minimum election timeouts.
const ASK_AGAIN_AFTER: u32 = 10;
/// Maximum size of a command that is taken on a nearly full disk because it frees space, in bytes.
const FREEING_BYTES_MAX: usize = 4 << 10;

/// What a node does for the space of its host's disk.
#[derive(Default)]
pub(super) struct SpaceRecovery {
    /// Whether the log's actor waits for the snapshot that is being taken.
    is_freeing: bool,
    /// When a leader whose disk is nearly full next tries to transfer its leadership.
    transfer_at: Time,
}

impl SpaceRecovery {
    pub(super) fn is_freeing(&self) -> bool {
        self.is_freeing
    }

    pub(super) fn next_deadline(&self, cx: &PartContext<'_>) -> Time {
        let is_full_leader = cx.raft.disk_space() != DiskSpace::Enough && cx.is_leader();
        if is_full_leader && !cx.condition.stop.is_shutting_down() { self.transfer_at } else { Time::NEVER }
    }

    /// Transfers the leadership if this node leads and its disk is nearly full. Commands wait meanwhile, for an election
    /// timeout at most. If no other voter takes over, this node keeps leading, answers reads, and tries again later.
    pub(super) fn transfer_if_due(&mut self, cx: &mut PartContext<'_>) {
        if cx.now >= self.next_deadline(cx) {
            self.transfer_at = cx.now.after(cx.raft.settings().election_timeout_min() * ASK_AGAIN_AFTER);
            leadership::transfer_to_any_voter(cx);
        }
    }

    /// Lets the next transfer begin without a delay, because the role or the free space has changed.
    pub(super) fn forget_last_transfer(&mut self) {
        self.transfer_at = Time::ZERO;
    }

    /// Takes a snapshot, unless one is being taken anyway, and compacts the log except for a tail of this size.
    pub(super) fn begin_freeing(&mut self, cx: &mut PartContext<'_>, tail_bytes_max: u64) {
        self.is_freeing = true;
        cx.input(Input::Disk(DiskInput::LogTailLimit(Some(tail_bytes_max))));
        cx.input(Input::Snapshot(SnapshotInput::Requested));
    }

    /// Tells the log's actor how the snapshot that it waits for has ended, if there is one.
    pub(super) fn end_freeing(&mut self, cx: &mut PartContext<'_>, usage: &GroupSpaceUsage, has_failed: bool) {
        if std::mem::take(&mut self.is_freeing) {
            cx.input(Input::Disk(DiskInput::LogTailLimit(None)));
            report_log_size(cx, usage);
            usage.report_reclaim_outcome(has_failed);
        }
    }
}

/// Tells the log's actor how much log a snapshot would free.
pub(in crate::node) fn report_log_size(cx: &PartContext<'_>, usage: &GroupSpaceUsage) {
    usage.log_bytes.store(cx.raft.applied_log_bytes(), Ordering::Relaxed);
}

/// Returns whether this node takes no commands, because its disk is nearly full, or because it leads and too many followers
/// could not store them.
pub(in crate::node) fn is_full(cx: &PartContext<'_>) -> bool {
    cx.raft.disk_space() != DiskSpace::Enough || cx.raft.needs_full_followers()
}

fn disk_full_failure(cx: &PartContext<'_>, counters: &LogCounters) -> Option<Failure> {
    is_full(cx).then(|| Failure::DiskFull { free_bytes: counters.read().disk_free_bytes })
}

/// Returns whether a leader whose disk is nearly full takes this command. Commands that make the state smaller may use
/// the last free space, but no member's reserve.
pub(in crate::node) fn is_accepted_when_full(cx: &PartContext<'_>, queue: &ClientQueue, command: &[u8]) -> bool {
    command.len() <= FREEING_BYTES_MAX && may_use_last_space(cx, queue, command)
}

/// Like [`is_accepted_when_full`], for a command of any size. The command of an alarm may list many timers.
pub(in crate::node) fn may_use_last_space(cx: &PartContext<'_>, queue: &ClientQueue, command: &[u8]) -> bool {
    has_last_space(cx) && queue.frees_space(command)
}

/// Returns whether this leader's disk is nearly full, but a majority can still store a small entry.
pub(in crate::node) fn has_last_space(cx: &PartContext<'_>) -> bool {
    cx.raft.disk_space() == DiskSpace::Low && !cx.raft.needs_full_followers()
}

/// Refuses the commands that there is no space for, and returns the others, if there are any.
pub(in crate::node) fn refuse_if_full(
    cx: &PartContext<'_>,
    queue: &ClientQueue,
    counters: &LogCounters,
    batch: WriteBatch,
) -> Option<WriteBatch> {
    let Some(failure) = disk_full_failure(cx, counters) else { return Some(batch) };
    batch.keep_only(&|command| is_accepted_when_full(cx, queue, command), failure)
}

/// Returns a "disk full" failure for commands that the leader has refused as overloaded, if this node's disk is
/// nearly full. A leader that refuses commands for lack of space only answers that it is overloaded.
pub(in crate::node) fn overload_as_disk_full<T>(
    cx: &PartContext<'_>,
    counters: &LogCounters,
    outcomes: &[Result<T, ForwardError>],
) -> Option<Failure> {
    let is_overloaded = |outcome: &Result<T, ForwardError>| matches!(outcome, Err(ForwardError::Overloaded));
    let failure = disk_full_failure(cx, counters)?;
    if outcomes.iter().all(is_overloaded) { Some(failure) } else { None }
}
