//! How a node reports its role to subscribers, and its status to handles.

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::{LogPosition, NodeId, Role, Time};

use super::parts::{Part, RoleChange};
use super::{MembersChanged, NodeSetup, RaftNode};
use crate::events::EventKind;
use crate::handle::{BecameCandidate, BecameFollower, Status, SubscribeWithStatus};

/// Maximum age of a status that is outdated, and the minimum interval between two updates for a watcher.
const STATUS_EVERY: Duration = Duration::from_millis(10);
/// Number of updates within [`STATUS_EVERY`] if there is no watcher. They cover the steps of a single write. So a group
/// with few writes publishes while its data is in the processor's caches, and is not woken for that later.
const UNWATCHED_UPDATES_MAX: u8 = 6;

/// Decides when the handles get a new status.
pub(super) struct StatusPublisher {
    is_stale: bool,
    /// The earliest time for the next status. A host's clock may begin at zero, so no time counts as "long ago".
    next_at: Time,
    /// How many more updates may be published before `next_at`.
    updates_left: u8,
    /// The log positions of the configuration in the status, and of the beginning of the log. `None` before the first
    /// status was published. The beginning matters because a snapshot may bring another founding configuration, in
    /// which the addresses differ. Last comes the first entry of the latest term, which determines all earlier terms (§5.3).
    published_for: Option<(LogPosition, LogPosition, Option<LogPosition>)>,
    /// The core numbers each case in which another member has lost entries. This is the last one that was reported.
    losses_reported: u64,
}

impl StatusPublisher {
    /// Publishes the status within [`STATUS_EVERY`].
    pub(super) fn mark_stale(&mut self) {
        self.is_stale = true;
    }

    /// Publishes the status at the end of this handler.
    pub(super) fn mark_urgent(&mut self) {
        (self.is_stale, self.next_at) = (true, Time::ZERO);
    }

    fn record_published(&mut self, now: Time, is_watched: bool) {
        if now >= self.next_at || is_watched {
            (self.next_at, self.updates_left) = (now.after(STATUS_EVERY), UNWATCHED_UPDATES_MAX);
        }
        self.is_stale = false;
        self.updates_left = if is_watched { 0 } else { self.updates_left.saturating_sub(1) };
    }

    fn due_at(&self) -> Time {
        match (self.is_stale, self.updates_left) {
            (false, _) => Time::NEVER,
            (true, 0) => self.next_at,
            (true, _) => Time::ZERO,
        }
    }
}

impl Part for StatusPublisher {
    fn from_setup(_: &NodeSetup) -> Self {
        Self { is_stale: true, next_at: Time::ZERO, updates_left: 0, published_for: None, losses_reported: 0 }
    }

    fn next_deadline(&self, _: &RaftNode) -> Time {
        self.due_at()
    }

    fn poll(node: &mut RaftNode, now: Time, _: &mut Context<RaftNode>) {
        if now >= node.parts.status.next_deadline(node) {
            publish(node);
        }
    }

    fn on_role_change(&mut self, _: &RoleChange) {
        self.mark_urgent();
    }

    fn on_members_change(&mut self, _: &MembersChanged) {
        self.mark_urgent();
    }
}

/// Logs the node's new role, and tells the subscribers.
pub(super) fn announce_role(node: &RaftNode, &RoleChange { role, term, leader, .. }: &RoleChange) {
    let (id, group) = (node.context.node, node.group);
    // Without a leader, the field is left out.
    tracing::info!(node = %id, %group, %term, ?role, leader = leader.map(NodeId::get), "role");
    if node.raft.is_storage_stuck() {
        tracing::warn!(node = %id, %group,
            "the disk has not confirmed a write for too long: until it does, this node neither leads nor votes");
    }
    match role {
        // Subscribers learn of a new leader later, when its no-op is applied. Only then can it serve all requests.
        Role::Leader => {}
        Role::Follower | Role::Learner => node.client_side.subscriptions.publish(&BecameFollower { term, leader }),
        Role::Candidate => node.client_side.subscriptions.publish(&BecameCandidate { term }),
    }
}

/// Logs a warning if the last step has shown that a member has lost entries.
pub(super) fn warn_of_data_loss(node: &mut RaftNode, now: Time) {
    let status = &mut node.parts.status;
    let Some(loss) = node.raft.latest_loss().filter(|loss| loss.number > status.losses_reported) else { return };
    status.losses_reported = loss.number;
    status.mark_stale();
    tracing::warn!(node = %node.context.node, group = %node.group, peer = %loss.member,
        acknowledged = %loss.acknowledged, holds = %loss.holds,
        "node {} has lost entries of its log: it had acknowledged entry {} and now holds {} at most. This leader sends \
         them again; until that is done, node {} neither votes nor counts. Check its disk, and that nothing puts back \
         older copies of its data directory",
        loss.member, loss.acknowledged, loss.holds, loss.member);
    let (acknowledged_index, holds_index) = (loss.acknowledged, loss.holds);
    let lost = EventKind::EntriesLost { peer: loss.member, acknowledged_index, holds_index };
    node.client_side.events.publish(node.raft.term(), now, vec![lost]);
}

/// Publishes the status at once.
pub(super) fn publish(node: &mut RaftNode) {
    let RaftNode { raft, parts, client_side, clock, .. } = node;
    let now = clock.now();
    let positions = Some((raft.log().configured_at(), raft.log().base(), raft.log().terms().last()));
    let has_same_lists = std::mem::replace(&mut parts.status.published_for, positions) == positions;
    let versions = (parts.versions.in_use(), parts.versions.own());
    let refresh = |status: &mut Status| {
        status.refresh(raft, parts.feed.cannot_apply(), versions.0, now);
        status.was_removed = parts.removal.is_reported();
    };
    let fresh = || {
        let mut status = Status::new(Arc::clone(&client_side.cluster), &raft.status(), versions, now);
        status.set_log_terms(raft.log());
        refresh(&mut status);
        status
    };
    let update = |status: &mut Arc<Status>| match Arc::get_mut(status) {
        // Usually no handle holds the last status and the members and terms are the same, so update it in place.
        Some(status) if has_same_lists => {
            refresh(status);
            // In debug builds, check the updated status against a newly built one, but only at some steps. At every
            // step, this would take a tenth of a simulation's time.
            if cfg!(debug_assertions) && now.as_micros().is_multiple_of(8) {
                assert_eq!(*status, fresh());
            }
        }
        Some(_) | None => *status = Arc::new(fresh()),
    };
    // The handles share one receiver, which never waits. A new watcher reads the status before it waits, so it either
    // sees this update or is counted here, under the channel's lock.
    let is_watched = client_side.status.send_if_modified(|status| {
        update(status);
        client_side.status.receiver_count() > 1
    });
    parts.status.record_published(now, is_watched);
}

/// Returns the status and all events after it. The node does this between two steps of the core. So the status contains
/// the effect of an event, or the event is sent after the status, but never both.
impl Handler<SubscribeWithStatus> for RaftNode {
    type Result = ();

    fn handle(&mut self, SubscribeWithStatus { answer }: SubscribeWithStatus, _: &mut Context<Self>) {
        let events = self.client_side.events.listen();
        publish(self);
        let status = Arc::clone(&self.client_side.status.borrow());
        // The receiver may have been dropped. Ignore the error.
        drop(answer.send((status, events)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publisher() -> StatusPublisher {
        StatusPublisher {
            is_stale: true,
            next_at: Time::ZERO,
            updates_left: 0,
            published_for: None,
            losses_reported: 0,
        }
    }

    #[test]
    fn unwatched_status_is_due_at_once_for_a_few_updates() {
        let mut status = publisher();
        for _ in 0..UNWATCHED_UPDATES_MAX {
            assert_eq!(status.due_at(), Time::ZERO);
            status.record_published(Time::from_millis(1), false);
            status.mark_stale();
        }
        assert_eq!(status.due_at(), Time::from_millis(11));
    }

    #[test]
    fn urgent_status_is_due_at_once_on_a_new_host() {
        let mut status = publisher();
        status.record_published(Time::from_millis(1), true);
        status.mark_stale();
        assert_eq!(status.due_at(), Time::from_millis(11));
        status.mark_urgent();
        assert_eq!(status.due_at(), Time::ZERO);
    }
}
