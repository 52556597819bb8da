//! Records which groups a host has, and which of them run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use litemap::LiteMap;
use raft_actor_core::GroupId;
use tokio::sync::watch;

use super::GroupError;
use crate::handle::{NodeChannels, RaftAdmin, StopReason};
use crate::transport::ClientRequest;
use crate::transport::client_notice::ClientNotice;

/// The state of a group on this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GroupState {
    /// The log contains the group, and it does not run.
    Closed,
    /// The group is being created, opened or destroyed.
    Busy {
        /// Whether the group's node still runs. That is possible only while the group is being destroyed.
        is_running: bool,
    },
    /// The group runs.
    Running,
    /// The group was told to stop and still runs. The caller that wanted to destroy it has given up.
    Stopping,
    /// The group was destroyed on this host. Only rejoining ends this state.
    Destroyed,
}

/// The states of all groups of a host. Shared by the host and its handles.
#[derive(Debug, Default)]
pub(super) struct GroupTable {
    states: Mutex<LiteMap<GroupId, GroupState>>,
    /// The latest handle of each group that was started. It does not keep the group running.
    handles: Mutex<LiteMap<GroupId, Weak<NodeChannels>>>,
    /// Each thread that prepares the start of a group, for example by loading its state machine, holds a receiver. So a
    /// stopping host can wait for these threads.
    preparations: watch::Sender<()>,
    /// The task that deletes the snapshots and records of a destroyed group holds a receiver.
    cleanups: Mutex<LiteMap<GroupId, watch::Sender<()>>>,
}

impl GroupTable {
    pub(super) fn new(states: LiteMap<GroupId, GroupState>) -> Self {
        Self { states: Mutex::new(states), ..Self::default() }
    }

    fn lock(&self) -> MutexGuard<'_, LiteMap<GroupId, GroupState>> {
        // Every change is a single insertion or removal, so continue with a poisoned mutex.
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the groups that exist, and whether each of them runs.
    pub(super) fn existing_groups(&self) -> BTreeMap<GroupId, bool> {
        let states = self.lock();
        let runs = |state: &GroupState| match state {
            GroupState::Closed => Some(false),
            GroupState::Running | GroupState::Stopping => Some(true),
            GroupState::Busy { .. } | GroupState::Destroyed => None,
        };
        states.iter().filter_map(|(group, state)| Some((*group, runs(state)?))).collect()
    }

    /// Returns the groups that were destroyed here, and all others, whatever their state.
    pub(super) fn destroyed_and_kept(&self) -> (Vec<GroupId>, Vec<GroupId>) {
        let states = self.lock();
        states.keys().copied().partition(|group| states.get(group) == Some(&GroupState::Destroyed))
    }

    pub(super) fn record_handle(&self, group: GroupId, handle: &Arc<NodeChannels>) {
        self.handles.lock().unwrap_or_else(PoisonError::into_inner).insert(group, Arc::downgrade(handle));
    }

    /// See [`RaftHost::admins`](super::RaftHost::admins).
    pub(super) fn admins(&self) -> Vec<RaftAdmin> {
        let handles = self.handles.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let handles = handles.iter().filter(|(group, _)| self.lock().get(group) != Some(&GroupState::Destroyed));
        let is_wanted = |node: &Arc<NodeChannels>| !matches!(*node.stopped.borrow(), Some(StopReason::ShutDown));
        handles.filter_map(|(_, handle)| handle.upgrade()).filter(is_wanted).map(RaftAdmin::new).collect()
    }

    /// Claims a group that does not exist, so that only the caller can create it.
    pub(super) fn claim_to_create(self: &Arc<Self>, group: GroupId) -> Result<GroupClaim, GroupError> {
        let mut states = self.lock();
        match states.get(&group) {
            None => {}
            Some(GroupState::Closed | GroupState::Running | GroupState::Stopping) => {
                return Err(GroupError::Exists { group });
            }
            Some(GroupState::Busy { .. }) => return Err(GroupError::Busy { group }),
            Some(GroupState::Destroyed) => return Err(GroupError::Destroyed { group }),
        }
        states.insert(group, GroupState::Busy { is_running: false });
        Ok(GroupClaim { groups: Arc::clone(self), group, on_drop: None })
    }

    /// Claims a group that does not exist or was destroyed, so that only the caller can create it.
    pub(super) fn claim_to_rejoin(self: &Arc<Self>, group: GroupId) -> Result<GroupClaim, GroupError> {
        if let Some(state @ GroupState::Destroyed) = self.lock().get_mut(&group) {
            *state = GroupState::Busy { is_running: false };
            return Ok(GroupClaim { groups: Arc::clone(self), group, on_drop: Some(GroupState::Destroyed) });
        }
        match self.claim_to_create(group) {
            // Another caller has destroyed the group just now.
            Err(GroupError::Destroyed { group }) => Err(GroupError::Busy { group }),
            claimed => claimed,
        }
    }

    /// Claims a group that exists and does not run, so that only the caller can open it.
    pub(super) fn claim_to_open(self: &Arc<Self>, group: GroupId) -> Result<GroupClaim, GroupError> {
        let mut states = self.lock();
        match states.get(&group) {
            Some(GroupState::Closed) => {}
            Some(GroupState::Running) => return Err(GroupError::Running { group }),
            None => return Err(GroupError::Unknown { group }),
            Some(GroupState::Busy { .. } | GroupState::Stopping) => return Err(GroupError::Busy { group }),
            Some(GroupState::Destroyed) => return Err(GroupError::Destroyed { group }),
        }
        states.insert(group, GroupState::Busy { is_running: false });
        Ok(GroupClaim { groups: Arc::clone(self), group, on_drop: Some(GroupState::Closed) })
    }

    /// Claims a group that exists, so that only the caller can destroy it. Also returns whether it runs.
    pub(super) fn claim_to_destroy(self: &Arc<Self>, group: GroupId) -> Result<(GroupClaim, bool), GroupError> {
        let mut states = self.lock();
        let is_running = match states.get(&group) {
            Some(GroupState::Closed) => false,
            Some(GroupState::Running | GroupState::Stopping) => true,
            None => return Err(GroupError::Unknown { group }),
            Some(GroupState::Busy { .. }) => return Err(GroupError::Busy { group }),
            Some(GroupState::Destroyed) => return Err(GroupError::Destroyed { group }),
        };
        states.insert(group, GroupState::Busy { is_running });
        Ok((GroupClaim { groups: Arc::clone(self), group, on_drop: Some(GroupState::Closed) }, is_running))
    }

    /// Returns whether a group was told to stop and still runs.
    pub(super) fn is_stopping(&self, group: GroupId) -> bool {
        self.lock().get(&group) == Some(&GroupState::Stopping)
    }

    /// Returns whether this host has no data of a group.
    pub(super) fn lacks(&self, group: GroupId) -> bool {
        matches!(self.lock().get(&group), None | Some(GroupState::Destroyed))
    }

    /// Tells a remote client whose group does not run here whether it is of no use to wait for it on this host.
    pub(super) fn explain_absence(&self, request: &ClientRequest) {
        let state = self.lock().get(&request.group).copied();
        match state {
            None => request.notify(ClientNotice::GroupUnknown),
            Some(GroupState::Destroyed) => request.notify(ClientNotice::GroupDestroyed),
            Some(GroupState::Closed | GroupState::Busy { .. } | GroupState::Running | GroupState::Stopping) => {}
        }
    }

    /// Returns a guard for a thread that prepares a group. A stopping host keeps its directory until the guard is
    /// dropped.
    pub(super) fn preparation_guard(&self) -> watch::Receiver<()> {
        self.preparations.subscribe()
    }

    /// Waits until no thread prepares a group any more.
    pub(super) async fn wait_until_prepared(&self) {
        self.preparations.closed().await;
    }

    /// Waits until the destruction of a group deletes nothing any more, because it would hit a new member as well.
    pub(super) async fn wait_until_cleaned_up(&self, group: GroupId) {
        let cleanup = self.cleanups.lock().unwrap_or_else(PoisonError::into_inner).get(&group).cloned();
        if let Some(cleanup) = cleanup {
            cleanup.closed().await;
        }
    }

    /// Records that a group runs.
    pub(super) fn mark_started(&self, group: GroupId) {
        self.lock().insert(group, GroupState::Running);
    }

    /// Records that a group no longer runs.
    pub(super) fn mark_stopped(&self, group: GroupId) {
        self.lock().entry(group).and_modify(|state| match state {
            GroupState::Running | GroupState::Stopping => *state = GroupState::Closed,
            GroupState::Busy { is_running } => *is_running = false,
            GroupState::Closed | GroupState::Destroyed => {}
        });
    }
}

/// The exclusive right to create, open or destroy a group. If it is dropped before that has succeeded, the group
/// returns to the state that it really has.
#[derive(Debug)]
pub(super) struct GroupClaim {
    groups: Arc<GroupTable>,
    group: GroupId,
    /// The state that the group gets when this claim is dropped. `None` if the group does not exist.
    on_drop: Option<GroupState>,
}

impl GroupClaim {
    /// Records that the log contains the group now, even if starting it fails.
    pub(super) fn mark_created(&mut self) {
        self.on_drop = Some(GroupState::Closed);
    }

    /// Records that the log says that the group was destroyed. It cannot return until the result is dropped.
    pub(super) fn mark_destroyed(&mut self) -> watch::Receiver<()> {
        self.on_drop = Some(GroupState::Destroyed);
        let (cleanup, guard) = watch::channel(());
        let mut cleanups = self.groups.cleanups.lock().unwrap_or_else(PoisonError::into_inner);
        cleanups.retain(|_, earlier| !earlier.is_closed());
        cleanups.insert(self.group, cleanup);
        guard
    }

    /// Returns whether the log says that the group was destroyed.
    pub(super) fn is_destroyed(&self) -> bool {
        self.on_drop == Some(GroupState::Destroyed)
    }
}

impl Drop for GroupClaim {
    fn drop(&mut self) {
        let mut states = self.groups.lock();
        let Some(GroupState::Busy { is_running }) = states.get(&self.group) else { return };
        match self.on_drop {
            // The caller gave up while the group was stopping. The group can only be opened again after it has stopped.
            Some(GroupState::Closed) if *is_running => states.insert(self.group, GroupState::Stopping),
            Some(state) => states.insert(self.group, state),
            None => states.remove(&self.group),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cancelled_destroy_keeps_group_busy_until_stopped() {
        let group = GroupId::new(7);
        let groups = Arc::new(GroupTable::new(LiteMap::from_iter([(group, GroupState::Closed)])));
        groups.mark_started(group);
        drop(groups.claim_to_destroy(group).expect("it runs"));
        assert!(matches!(groups.claim_to_open(group), Err(GroupError::Busy { .. })) && groups.is_stopping(group));
        groups.mark_stopped(group);
        drop(groups.claim_to_open(group).expect("it has stopped"));
        // The group's node stops after the caller has claimed the group, and before the caller gives up.
        groups.mark_started(group);
        let claimed = groups.claim_to_destroy(group).expect("it runs");
        groups.mark_stopped(group);
        drop(claimed);
        drop(groups.claim_to_open(group).expect("it has stopped"));
    }
}
