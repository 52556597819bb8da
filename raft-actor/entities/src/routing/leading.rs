//! Tells tasks which shards this host leads. A standby may lead its group to commit a switch, but does not count.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use raft_actor::{RaftAdmin, Role, Status};
use tokio::sync::Notify;

/// The shards that this host leads, as far as it knows.
#[derive(Default)]
pub(crate) struct Leading {
    pub(crate) shards: Mutex<BTreeSet<u32>>,
    /// This host's members. Their status shows a switch before `shards` does.
    members: Mutex<BTreeMap<u32, RaftAdmin>>,
    has_changed: Notify,
}

/// Lists a member until it is dropped.
pub(crate) struct Membership<'a>(&'a Leading, u32);

pub(crate) fn is_standby(status: &Status) -> bool {
    status.builds.as_ref().is_some_and(|builds| builds.is_standby)
}

/// Returns whether a member leads, and its build may run the commands.
pub(crate) fn leads_in_charge(status: &Status) -> bool {
    status.role == Role::Leader && !is_standby(status)
}

/// Lists a shard as led until it is dropped.
pub(crate) struct Leadership<'a>(&'a Leading, u32);

impl Leading {
    pub(crate) fn shards(&self) -> MutexGuard<'_, BTreeSet<u32>> {
        self.shards.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin(&self, shard: u32) -> Leadership<'_> {
        self.shards().insert(shard);
        self.has_changed.notify_waiters();
        Leadership(self, shard)
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<u32, RaftAdmin>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add_member(&self, shard: u32, member: RaftAdmin) -> Membership<'_> {
        self.members().insert(shard, member);
        Membership(self, shard)
    }

    /// Returns whether this host has a member of the shard, and another build is in charge.
    pub(crate) fn is_standby(&self, shard: u32) -> bool {
        self.members().get(&shard).is_some_and(|member| is_standby(&member.status()))
    }

    fn leads(&self, shard: u32) -> bool {
        !self.is_standby(shard) && self.shards().contains(&shard)
    }

    pub(crate) async fn wait_until(&self, shard: u32, leads: bool) {
        loop {
            let changed = self.has_changed.notified();
            if self.leads(shard) == leads {
                return;
            }
            changed.await;
        }
    }
}

impl Drop for Membership<'_> {
    fn drop(&mut self) {
        self.0.members().remove(&self.1);
    }
}

impl Drop for Leadership<'_> {
    fn drop(&mut self) {
        self.0.shards().remove(&self.1);
        self.0.has_changed.notify_waiters();
    }
}
