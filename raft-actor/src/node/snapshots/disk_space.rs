//! What a node does when its disk is nearly full: it frees its log when the log's actor says so, takes no more commands,
//! and transfers the leadership to a voter with more space. The core's module `room` decides whether such a node accepts
//! entries from a leader.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use actix::prelude::*;
use raft_actor_core::{CommandPacker, DiskSpace, Input, Role, Time};

use crate::callers::Failure;
use crate::envelope::ForwardError;
use crate::handle::WriteBatch;
use crate::log_storage::{DiskSpaceNotice, GroupSpaceUsage};
use crate::node::membership::leadership;
use crate::node::parts::{Part, RoleChange};
use crate::node::{NodeSetup, RaftNode, snapshots, status};

/// How long a leader with little space waits before it asks the other voters again whether one of them can lead, in
/// minimum election timeouts.
const ASK_AGAIN_AFTER: u32 = 10;
/// Maximum size of a command that is taken on a nearly full disk because it frees space, in bytes.
const FREEING_BYTES_MAX: usize = 4 << 10;

/// What a node does for the space of its host's disk.
pub(crate) struct NodeDiskSpaceState {
    /// Where the log's actor reads how much space this group takes up.
    usage: Arc<GroupSpaceUsage>,
    /// Whether the log's actor waits for the snapshot that is being taken.
    is_freeing: bool,
    /// When a leader whose disk is nearly full next tries to transfer its leadership.
    transfer_at: Time,
}

impl NodeDiskSpaceState {
    pub(super) fn is_freeing(&self) -> bool {
        self.is_freeing
    }

    pub(super) fn set_snapshot_bytes(&self, bytes: u64) {
        self.usage.snapshot_bytes.store(bytes, Ordering::Relaxed);
    }
}

impl Part for NodeDiskSpaceState {
    fn from_setup(_: &NodeSetup) -> Self {
        Self { usage: Arc::default(), is_freeing: false, transfer_at: Time::ZERO }
    }

    fn next_deadline(&self, node: &RaftNode) -> Time {
        let is_full_leader = node.raft.disk_space() != DiskSpace::Enough && node.raft.role() == Role::Leader;
        if is_full_leader && !node.parts.shutdown.has_begun() { self.transfer_at } else { Time::NEVER }
    }

    /// Transfers the leadership if this node leads and its disk is nearly full. Commands wait meanwhile, for an election
    /// timeout at most. If no other voter takes over, this node keeps leading, answers reads, and tries again later.
    fn poll(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
        if now >= node.parts.disk_space.next_deadline(node) {
            node.parts.disk_space.transfer_at =
                now.after(node.raft.settings().election_timeout_min() * ASK_AGAIN_AFTER);
            leadership::transfer_to_any_voter(node, ctx);
        }
    }

    fn on_role_change(&mut self, change: &RoleChange) {
        if change.role == Role::Leader {
            self.transfer_at = Time::ZERO;
        }
    }
}

/// Tells the log's actor how much log a snapshot would free.
pub(super) fn report_log_size(node: &RaftNode) {
    node.parts.disk_space.usage.log_bytes.store(node.raft.applied_log_bytes(), Ordering::Relaxed);
}

/// Takes a snapshot, unless one is being taken anyway, and purges the log except for a tail of this size.
fn snapshot_and_purge_log(node: &mut RaftNode, tail_bytes_max: u64, ctx: &mut Context<RaftNode>) {
    node.parts.disk_space.is_freeing = true;
    node.raft.limit_log_tail(Some(tail_bytes_max));
    node.step(Input::TakeSnapshot, ctx);
    if !node.raft.is_taking_snapshot() {
        report_log_reclaim_outcome(node, node.raft.installing().is_some());
    }
}

/// Tells the log's actor how the snapshot that it waits for has ended, if there is one.
pub(super) fn report_log_reclaim_outcome(node: &mut RaftNode, has_failed: bool) {
    if std::mem::take(&mut node.parts.disk_space.is_freeing) {
        node.raft.limit_log_tail(None);
        report_log_size(node);
        node.parts.disk_space.usage.report_reclaim_outcome(has_failed);
    }
}

/// Returns the failure for commands that this node does not take, because its disk is nearly full, or because it
/// leads and too many followers could not store them.
pub(crate) fn disk_full_failure(node: &RaftNode) -> Option<Failure> {
    let is_full = node.raft.disk_space() != DiskSpace::Enough || node.raft.needs_full_followers();
    is_full.then(|| Failure::DiskFull { free_bytes: node.storage.disk_free_bytes() })
}

/// Returns whether a leader whose disk is nearly full takes this command. Commands that make the state smaller may use
/// the last free space, but no member's reserve.
pub(crate) fn is_accepted_when_full(node: &RaftNode, command: &[u8]) -> bool {
    let is_low = node.raft.disk_space() == DiskSpace::Low && !node.raft.needs_full_followers();
    is_low && command.len() <= FREEING_BYTES_MAX && node.client_side.queue.frees_space(command)
}

/// Refuses the commands that there is no space for, and returns the others, if there are any.
pub(crate) fn refuse_if_full(node: &RaftNode, batch: WriteBatch) -> Option<WriteBatch> {
    let Some(failure) = disk_full_failure(node) else { return Some(batch) };
    let WriteBatch { commands, mut waiting } = batch;
    let (mut taken, mut their_callers) = (CommandPacker::default(), waiting.split_to(0));
    let mut refused = 0;
    for command in commands.iter() {
        if is_accepted_when_full(node, command) {
            waiting.split_to(std::mem::take(&mut refused)).fail(failure.clone());
            their_callers.append(waiting.split_to(1));
            taken.copy(command);
        } else {
            refused += 1;
        }
    }
    waiting.fail(failure);
    (!taken.is_empty()).then(|| WriteBatch { commands: taken.take(), waiting: their_callers })
}

/// Returns a "disk full" failure for commands that the leader has refused as overloaded, if this node's disk is
/// nearly full. A leader that refuses commands for lack of space only answers that it is overloaded.
pub(crate) fn overload_as_disk_full<T>(node: &RaftNode, outcomes: &[Result<T, ForwardError>]) -> Option<Failure> {
    let is_overloaded = |outcome: &Result<T, ForwardError>| matches!(outcome, Err(ForwardError::Overloaded));
    disk_full_failure(node).filter(|_| outcomes.iter().all(is_overloaded))
}

impl Handler<DiskSpaceNotice> for RaftNode {
    type Result = ();

    fn handle(&mut self, news: DiskSpaceNotice, ctx: &mut Context<Self>) {
        match news {
            DiskSpaceNotice::Watched(usage) => {
                self.parts.disk_space.usage = usage;
                snapshots::report_snapshot_size(self);
                return report_log_size(self);
            }
            DiskSpaceNotice::Allowance(bytes) => return self.raft.set_allowance(bytes),
            DiskSpaceNotice::Changed(room) => {
                self.raft.set_disk_space(room);
                self.parts.disk_space.transfer_at = Time::ZERO;
                status::publish(self);
            }
            DiskSpaceNotice::FreeLog { tail_bytes_max } => {
                snapshot_and_purge_log(self, tail_bytes_max, ctx);
                self.parts.status.mark_stale();
            }
        }
        self.run_timers(ctx);
    }
}
