//! What a node does when its disk is nearly full: it frees its log when the log's actor says so, takes no more commands,
//! and transfers the leadership to a voter with more space. The core's module `room` decides whether such a node accepts
//! entries from a leader.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use actix::prelude::*;
use raft_actor_core::{CommandPacker, Input, ProposalId, Role, Room, Time};

use crate::callers::Failure;
use crate::envelope::ForwardError;
use crate::handle::WriteBatch;
use crate::log_storage::{RoomNews, Usage};
use crate::node::RaftNode;

/// How long a leader with little space waits before it asks the other voters again whether one of them can lead, in
/// minimum election timeouts.
const ASK_AGAIN_AFTER: u32 = 10;
/// Maximum size of a command that is taken on a nearly full disk because it frees space, in bytes.
const FREEING_BYTES_MAX: usize = 4 << 10;

/// What a node does for the space of its host's disk.
#[derive(Default)]
pub(crate) struct DiskUsage {
    /// Where the log's actor reads how much space this group takes up.
    usage: Arc<Usage>,
    /// Whether the log's actor waits for the snapshot that is being taken.
    is_freeing: bool,
}

impl DiskUsage {
    pub(crate) fn set_snapshot_bytes(&self, bytes: u64) {
        self.usage.snapshot_bytes.store(bytes, Ordering::Relaxed);
    }
}

impl RaftNode {
    /// Tells the log's actor how much log a snapshot would free.
    pub(crate) fn report_log_size(&self) {
        self.snapshots.space.usage.log_bytes.store(self.raft.applied_log_bytes(), Ordering::Relaxed);
    }

    /// Takes a snapshot, unless one is being taken anyway, and purges the log except for a tail of this size.
    fn free_log(&mut self, tail_bytes_max: u64, ctx: &mut Context<Self>) {
        self.snapshots.space.is_freeing = true;
        self.raft.limit_log_tail(Some(tail_bytes_max));
        self.step(Input::TakeSnapshot, ctx);
        if !self.raft.is_taking_snapshot() {
            self.end_freeing_log(self.raft.installing().is_some());
        }
    }

    /// Tells the log's actor how the snapshot that it waits for has ended, if there is one.
    pub(crate) fn end_freeing_log(&mut self, has_failed: bool) {
        if std::mem::take(&mut self.snapshots.space.is_freeing) {
            self.raft.limit_log_tail(None);
            self.report_log_size();
            self.snapshots.space.usage.attempt_ended(has_failed);
        }
    }

    /// Returns the failure for commands that this node does not take, because its disk is nearly full, or because it
    /// leads and too many followers could not store them.
    pub(crate) fn disk_full_failure(&self) -> Option<Failure> {
        let is_full = self.raft.room() != Room::Enough || self.raft.needs_full_followers();
        is_full.then(|| Failure::DiskFull { free_bytes: self.storage.disk_free_bytes() })
    }

    /// Refuses the commands that there is no space for, and returns the others, if there are any. Commands that make the
    /// state smaller may use the last free space, but no member's reserve.
    pub(crate) fn refuse_what_does_not_fit(&self, batch: WriteBatch) -> Option<WriteBatch> {
        let Some(failure) = self.disk_full_failure() else { return Some(batch) };
        let is_low = self.raft.room() == Room::Low && !self.raft.needs_full_followers();
        let WriteBatch { commands, mut waiting } = batch;
        let (mut taken, mut their_callers) = (CommandPacker::default(), waiting.split_to(0));
        let mut refused = 0;
        for command in commands.iter() {
            if is_low && command.len() <= FREEING_BYTES_MAX && self.front.queue.frees_space(command) {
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
    pub(crate) fn disk_full_at_leader<T>(&self, outcomes: &[Result<T, ForwardError>]) -> Option<Failure> {
        let is_overloaded = |outcome: &Result<T, ForwardError>| matches!(outcome, Err(ForwardError::Overloaded));
        self.disk_full_failure().filter(|_| outcomes.iter().all(is_overloaded))
    }

    /// Transfers the leadership if this node leads and its disk is nearly full. Commands wait meanwhile, for an election
    /// timeout at most. If no other voter takes over, this node keeps leading, answers reads, and tries again later.
    pub(crate) fn transfer_if_full(&mut self, now: Time, ctx: &mut Context<Self>) {
        if now < self.next_transfer() {
            return;
        }
        self.transfer_at = now.after(self.raft.settings().election_timeout_min() * ASK_AGAIN_AFTER);
        let id = ProposalId(self.requests.next_id());
        self.step(Input::TransferLeadership { id, to: None }, ctx);
    }

    /// Returns when to call [`transfer_if_full`](Self::transfer_if_full).
    pub(crate) fn next_transfer(&self) -> Time {
        let is_due = self.raft.room() != Room::Enough && self.raft.role() == Role::Leader && self.shutdown.is_none();
        if is_due { self.transfer_at } else { Time::NEVER }
    }
}

impl Handler<RoomNews> for RaftNode {
    type Result = ();

    fn handle(&mut self, news: RoomNews, ctx: &mut Context<Self>) {
        match news {
            RoomNews::Watched(usage) => {
                self.snapshots.space.usage = usage;
                self.report_snapshot_size();
                return self.report_log_size();
            }
            RoomNews::Allowance(bytes) => return self.raft.set_allowance(bytes),
            RoomNews::Changed(room) => {
                self.raft.set_room(room);
                self.transfer_at = Time::ZERO;
                self.publish_status_now();
            }
            RoomNews::FreeLog { tail_bytes_max } => {
                self.free_log(tail_bytes_max, ctx);
                self.status_is_stale = true;
            }
        }
        self.run_timers(ctx);
    }
}
