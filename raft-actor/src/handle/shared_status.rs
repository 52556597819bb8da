//! Builds a member's [`Status`] when it is read.
//!
//! Most of a status changes with every write, and most of the time no handle reads it. So the member only stores a few
//! plain [values](StatusValues), which needs no allocation and wakes no task. The next reader makes a `Status` of them.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor_core::{DiskSpace, LogIndex, NodeId, Raft, Role, Term, Time};
use smallvec::SmallVec;
use tokio::sync::watch;

use super::{PeerStatus, Status};

/// The fields of a [`Status`] that can change while the configuration and the terms in the log stay the same.
struct StatusValues {
    role: Role,
    term: Term,
    leader_id: Option<NodeId>,
    voted_for: Option<NodeId>,
    is_quiescent: bool,
    is_damaged: bool,
    disk_space: DiskSpace,
    commit_index: LogIndex,
    last_applied: LogIndex,
    last_log_index: LogIndex,
    durable_index: LogIndex,
    snapshot_index: LogIndex,
    is_snapshot_postponed: bool,
    longest_silence: Duration,
}

impl StatusValues {
    fn of(raft: &Raft) -> Self {
        Self {
            role: raft.role(),
            term: raft.term(),
            leader_id: raft.leader(),
            voted_for: raft.vote(),
            is_quiescent: raft.is_quiescent(),
            is_damaged: raft.is_damaged(),
            disk_space: raft.disk_space(),
            commit_index: raft.commit(),
            last_applied: raft.applied(),
            last_log_index: raft.log().last().index,
            durable_index: raft.durable(),
            snapshot_index: raft.snapshot().map_or(LogIndex::ZERO, |snapshot| snapshot.position.index),
            is_snapshot_postponed: raft.is_snapshot_postponed(),
            longest_silence: raft.longest_silence(),
        }
    }

    fn copy_to(self, status: &mut Status) {
        status.role = self.role;
        status.term = self.term;
        status.leader_id = self.leader_id;
        status.voted_for = self.voted_for;
        status.rests = self.is_quiescent;
        status.damaged = self.is_damaged;
        status.disk_room = self.disk_space;
        status.commit_index = self.commit_index;
        status.last_applied = self.last_applied;
        status.last_log_index = self.last_log_index;
        status.durable_index = self.durable_index;
        status.snapshot_index = self.snapshot_index;
        status.snapshot_postponed = self.is_snapshot_postponed;
        status.longest_silence = self.longest_silence;
    }
}

pub(crate) struct SharedStatus {
    /// The values that the member has stored since `status` was last read.
    newer: Option<StatusValues>,
    /// A leader's view of its peers, from the same moment as `newer`.
    peers: SmallVec<[(NodeId, PeerStatus); 2]>,
    status: Arc<Status>,
}

/// The member's side of its status. Dropping it ends all watches.
pub(crate) struct StatusWriter {
    pub(crate) shared: Arc<Mutex<SharedStatus>>,
    changes: watch::Sender<()>,
}

/// The handles' side of a member's status. All handles share one reader, and each clone counts as a watcher.
#[derive(Clone)]
pub(crate) struct StatusReader {
    shared: Arc<Mutex<SharedStatus>>,
    pub(super) changes: watch::Receiver<()>,
}

/// Returns both sides of a member's status, which begins as `first`.
pub(crate) fn shared_status(first: Status) -> (StatusWriter, StatusReader) {
    let shared = Arc::new(Mutex::new(SharedStatus { newer: None, peers: SmallVec::new(), status: Arc::new(first) }));
    let (sender, receiver) = watch::channel(());
    (StatusWriter { shared: Arc::clone(&shared), changes: sender }, StatusReader { shared, changes: receiver })
}

impl StatusWriter {
    /// Stores the core's present values. `rebuilt` replaces all other fields. Returns whether the status is watched.
    pub(crate) fn store(&self, raft: &Raft, now: Time, rebuilt: Option<Arc<Status>>) -> bool {
        let mut shared = lock(&self.shared);
        if let Some(status) = rebuilt {
            shared.status = status;
        }
        shared.newer = Some(StatusValues::of(raft));
        shared.peers.clear();
        raft.peers().for_each(|(id, peer)| shared.peers.push((id, PeerStatus::new(&peer, raft.is_repairing(id), now))));
        // A new watcher reads the status before it waits. So it either sees these values, or is counted here.
        Arc::strong_count(&self.shared) > 2
    }

    /// Wakes the tasks that wait for a change.
    pub(crate) fn notify_watchers(&self) {
        self.changes.send_replace(());
    }

    /// Returns the status as a handle would read it.
    pub(crate) fn read(&self) -> Arc<Status> {
        lock(&self.shared).read()
    }

    #[cfg(test)]
    pub(crate) fn replace(&self, status: Status) {
        lock(&self.shared).status = Arc::new(status);
        self.notify_watchers();
    }
}

impl StatusReader {
    pub(crate) fn read(&self) -> Arc<Status> {
        lock(&self.shared).read()
    }
}

impl SharedStatus {
    fn read(&mut self) -> Arc<Status> {
        if let Some(values) = self.newer.take() {
            let status = Arc::make_mut(&mut self.status);
            values.copy_to(status);
            status.peers = self.peers.iter().copied().collect();
        }
        Arc::clone(&self.status)
    }
}

impl fmt::Debug for StatusReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.read().fmt(f)
    }
}

fn lock(shared: &Mutex<SharedStatus>) -> MutexGuard<'_, SharedStatus> {
    // No user code runs under this lock, so continue with a poisoned mutex.
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
