//! How a member reports its role to subscribers, and its status to handles.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{LogIndex, LogPosition, NodeId, Precedence, Role, Term, Time};

use super::context::PartContext;
use super::parts::RoleChange;
use crate::events::{EventKind, EventPublisher, Events};
use crate::handle::BuildStatus;
use crate::handle::{BecameCandidate, BecameFollower, Slowness, Status, StatusWriter, Subscriptions, UncountedMember};
use crate::state_machine::Versions;

/// Minimum time between two notifications of the watchers, unless the change is urgent.
const NOTIFY_EVERY: Duration = Duration::from_millis(10);

/// Decides when the status is stored and built again, and when its watchers are woken.
pub(super) struct StatusPublisher {
    writer: StatusWriter,
    cluster: Arc<str>,
    /// Whether the core has taken a step since the status was stored.
    has_changed: bool,
    /// The log positions of the configuration in the status and of the beginning of the log, and the last term in the log,
    /// which determines all earlier terms (§5.3). The beginning matters because a snapshot may bring another founding
    /// configuration, in which the addresses differ. `None` if the status has to be built again anyway.
    built_for: Option<(LogPosition, LogPosition, Term)>,
    /// Whether watchers have yet to learn of a change.
    must_notify: bool,
    /// The earliest time for that. A host's clock may begin at zero, so no time counts as "long ago".
    notify_at: Time,
    /// The version of commands that the group uses, and the one that this member understands.
    versions: (u32, u32),
    revision: u32,
    refused_migration: Option<Box<str>>,
    was_removed: bool,
    has_unchecked_replay: bool,
    results_kept_through: Option<LogIndex>,
    /// The core numbers each case in which another member has lost entries. This is the last one that was reported.
    losses_reported: u64,
    slow: Vec<Slowness>,
    precedences: Box<[(NodeId, Precedence)]>,
    diverged: Box<[NodeId]>,
    handler_panics: u64,
    failing_timer: Option<Box<str>>,
    date_stands_still: bool,
    snapshot_failure: Option<Box<str>>,
    uncounted: Box<[UncountedMember]>,
    awaited_founders: Box<[NodeId]>,
    builds: Option<Box<BuildStatus>>,
    /// The term that this member leads.
    led_term: Option<Term>,
}

impl StatusPublisher {
    pub(super) fn new(
        writer: StatusWriter,
        cluster: Arc<str>,
        in_use: Versions,
        commands_version_max: u32,
        has_unchecked_replay: bool,
        results_kept_through: Option<LogIndex>,
    ) -> Self {
        Self {
            writer,
            cluster,
            has_changed: true,
            built_for: None,
            must_notify: false,
            notify_at: Time::ZERO,
            versions: (in_use.commands, commands_version_max),
            revision: in_use.revision,
            refused_migration: None,
            was_removed: false,
            has_unchecked_replay,
            results_kept_through,
            losses_reported: 0,
            slow: Vec::new(),
            precedences: Box::default(),
            diverged: Box::default(),
            handler_panics: 0,
            failing_timer: None,
            date_stands_still: false,
            snapshot_failure: None,
            uncounted: Box::default(),
            awaited_founders: Box::default(),
            builds: None,
            led_term: None,
        }
    }

    /// Builds the status again at the end of this turn, and wakes the watchers at once.
    pub(super) fn mark_urgent(&mut self) {
        self.has_changed = true;
        self.built_for = None;
        self.notify_at = Time::ZERO;
    }

    pub(super) fn set_versions(&mut self, in_use: Versions) {
        self.versions.0 = in_use.commands;
        self.revision = in_use.revision;
        self.mark_urgent();
    }

    pub(super) fn set_refused_migration(&mut self, reason: Option<Box<str>>) {
        self.refused_migration = reason;
        self.mark_urgent();
    }

    pub(super) fn set_slow(&mut self, slow: Vec<Slowness>) {
        if self.slow != slow {
            self.slow = slow;
            self.mark_urgent();
        }
    }

    /// Returns whether the precedences have changed.
    pub(super) fn set_precedences(&mut self, precedences: Box<[(NodeId, Precedence)]>) -> bool {
        let has_changed = self.precedences != precedences;
        if has_changed {
            self.precedences = precedences;
            self.mark_urgent();
        }
        has_changed
    }

    pub(super) fn set_diverged(&mut self, members: &BTreeSet<NodeId>) {
        if !members.iter().eq(&self.diverged) {
            self.diverged = members.iter().copied().collect();
            self.mark_urgent();
        }
    }

    pub(super) fn set_failing_handlers(&mut self, panics: u64, timer: Option<&str>) {
        if (self.handler_panics, self.failing_timer.as_deref()) != (panics, timer) {
            self.handler_panics = panics;
            self.failing_timer = timer.map(Box::from);
            self.mark_urgent();
        }
    }

    pub(super) fn set_date_stands_still(&mut self, stands_still: bool) {
        if std::mem::replace(&mut self.date_stands_still, stands_still) != stands_still {
            self.mark_urgent();
        }
    }

    pub(super) fn set_snapshot_failure(&mut self, error: Option<String>) {
        if self.snapshot_failure.as_deref() != error.as_deref() {
            self.snapshot_failure = error.map(Box::from);
            self.mark_urgent();
        }
    }

    pub(super) fn set_uncounted(&mut self, uncounted: Vec<UncountedMember>, awaited_founders: Vec<NodeId>) {
        if *self.uncounted != uncounted || *self.awaited_founders != awaited_founders {
            self.uncounted = uncounted.into();
            self.awaited_founders = awaited_founders.into();
            self.mark_urgent();
        }
    }

    pub(super) fn set_builds(&mut self, builds: Option<BuildStatus>) {
        self.builds = builds.map(Box::new);
        self.mark_urgent();
    }

    pub(super) fn set_removed(&mut self, was_removed: bool) {
        if std::mem::replace(&mut self.was_removed, was_removed) != was_removed {
            self.mark_urgent();
        }
    }

    /// Logs the member's new role, and tells the subscribers.
    pub(super) fn announce_role(
        &mut self,
        cx: &PartContext<'_>,
        subscriptions: &Subscriptions,
        &RoleChange { role, term, leader, .. }: &RoleChange,
    ) {
        self.mark_urgent();
        let id = cx.node();
        let group = cx.group();
        // Without a leader, the field is left out.
        crate::log::info!(node = %id, %group, %term, ?role, leader = leader.map(NodeId::get), "role");
        if let Some(led) = std::mem::replace(&mut self.led_term, (role == Role::Leader).then_some(term)) {
            self.log_step_down(cx, led == term);
        }
        if role != Role::Leader && cx.raft.is_storage_stuck() {
            crate::log::warn!(node = %id, %group,
                "the disk has not confirmed a write for too long: until it does, this node neither leads nor votes");
        }
        match role {
            // Subscribers learn of a new leader later, when its no-op is applied. Only then can it serve all requests.
            Role::Leader => {}
            Role::Follower | Role::Learner => subscriptions.publish(&BecameFollower { term, leader }),
            Role::Candidate => subscriptions.publish(&BecameCandidate { term }),
        }
    }

    /// Logs why this member no longer leads. `is_own_decision`: whether no later term has ended its leadership.
    fn log_step_down(&self, cx: &PartContext<'_>, is_own_decision: bool) {
        let node = cx.node();
        let group = cx.group();
        let reason = if !is_own_decision {
            return crate::log::info!(%node, %group, "this leader steps down, because another member has begun a later term");
        } else if cx.raft.role() == Role::Learner {
            return crate::log::info!(%node, %group, "this leader steps down, because it is no voter any more");
        } else if !cx.raft.can_apply() {
            "its state machine cannot apply the log"
        } else if cx.raft.is_storage_stuck() {
            "its disk has not confirmed a write for too long"
        } else if cx.raft.has_just_given_way() {
            "its entries reach too few voters, although its heartbeats arrive. Check whether the network drops this node's large packets, \
             for example because of a wrong MTU. This node now lets the others lead for a while"
        } else if cx.condition.stop.is_shutting_down() {
            // This is no fault if the whole cluster stops.
            return crate::log::info!(%node, %group, "this leader steps down, because it shuts down and too few voters answer");
        } else {
            "too few voters have answered it within an election timeout. Check the network, and whether the nodes run and get processor time"
        };
        let slow: String = self.slow.iter().map(|slow| format!("; {slow}")).collect();
        crate::log::warn!(%node, %group, "this leader steps down, because {reason}{slow}");
    }

    /// Notes that the core has taken a step. Logs a warning if that has shown that a member has lost entries.
    pub(super) fn note_step(&mut self, cx: &PartContext<'_>, events: &EventPublisher) {
        self.has_changed = true;
        let Some(loss) = cx.raft.latest_loss().filter(|loss| loss.number > self.losses_reported) else { return };
        self.losses_reported = loss.number;
        crate::log::warn!(node = %cx.node(), group = %cx.group(), peer = %loss.member,
            acknowledged = %loss.acknowledged, holds = %loss.holds,
            "node {} has lost entries of its log: it had acknowledged entry {} and now holds {} at most. This leader sends \
             them again; until that is done, node {} neither votes nor counts. Check its disk, and that nothing puts back \
             older copies of its data directory",
            loss.member, loss.acknowledged, loss.holds, loss.member);
        let acknowledged_index = loss.acknowledged;
        let holds_index = loss.holds;
        let lost = EventKind::EntriesLost { peer: loss.member, acknowledged_index, holds_index };
        events.publish(cx.raft.term(), cx.now, vec![lost]);
    }

    /// Stores the status if it has changed, and wakes the watchers if that is due. Returns when to call this again.
    pub(super) fn publish_if_changed(&mut self, cx: &PartContext<'_>) -> Time {
        if self.has_changed {
            self.publish(cx);
        }
        if self.must_notify && cx.now >= self.notify_at {
            self.must_notify = false;
            self.notify_at = cx.now.after(NOTIFY_EVERY);
            self.writer.notify_watchers();
        }
        if self.must_notify { self.notify_at } else { Time::NEVER }
    }

    /// Stores the status at once, for a caller that may read it as soon as it has its answer.
    pub(super) fn publish(&mut self, cx: &PartContext<'_>) {
        let log = cx.raft.log();
        let positions = Some((log.configured_at(), log.base(), log.last().term));
        let rebuilt = (std::mem::replace(&mut self.built_for, positions) != positions).then(|| self.build(cx));
        self.must_notify = self.writer.store(cx.raft, cx.now, rebuilt);
        self.has_changed = false;
    }

    fn build(&self, cx: &PartContext<'_>) -> Arc<Status> {
        let cluster = Arc::clone(&self.cluster);
        let mut status = Status::new(cluster, &cx.raft.status(), self.versions, cx.now);
        status.revision = self.revision;
        status.refused_migration = self.refused_migration.as_deref().map(String::from);
        status.set_log_terms(cx.raft.log());
        status.cannot_apply = cx.service().cannot_apply().cloned();
        status.was_removed = self.was_removed;
        status.builds.clone_from(&self.builds);
        status.has_unchecked_replay = self.has_unchecked_replay;
        status.results_kept_through = self.results_kept_through;
        status.slow.clone_from(&self.slow);
        status.precedences = self.precedences.iter().copied().collect();
        status.diverged = self.diverged.to_vec();
        status.handler_panics = self.handler_panics;
        status.failing_timer = self.failing_timer.as_deref().map(String::from);
        status.date_stands_still = self.date_stands_still;
        status.snapshot_failure = self.snapshot_failure.as_deref().map(String::from);
        status.uncounted = self.uncounted.to_vec();
        status.awaited_founders = self.awaited_founders.to_vec();
        Arc::new(status)
    }

    /// Returns the status and all events after it. The member does this between two steps of the core. So the status contains
    /// the effect of an event, or the event is sent after the status, but never both.
    pub(super) fn subscribe(&mut self, cx: &PartContext<'_>, events: &EventPublisher) -> (Arc<Status>, Events) {
        let events = events.listen();
        self.publish(cx);
        (self.writer.read(), events)
    }

    pub(super) fn writer(&self) -> &StatusWriter {
        &self.writer
    }
}
