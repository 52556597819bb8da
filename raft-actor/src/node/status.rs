//! How a node reports its role to subscribers, and its status to handles.

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use raft_actor_core::{Input, LogIndex, NodeId, Role, Term, Time};

use super::RaftNode;
use crate::callers::CANNOT_APPLY_ADVICE as ADVICE;
use crate::events::EventKind;
use crate::handle::{BecameCandidate, BecameFollower, BecameLeader, CannotApply, ListenFromStatus};

/// Minimum interval between two updates of a busy node's status.
const STATUS_EVERY: Duration = Duration::from_millis(10);

impl RaftNode {
    pub(super) fn role_changed(&mut self, role: Role, term: Term, leader: Option<NodeId>, noop: Option<LogIndex>) {
        tracing::info!(node = %self.context.node, group = %self.group, %term, ?role, leader = ?leader.map(NodeId::get), "role");
        if self.raft.is_storage_stuck() {
            let (node, group) = (self.context.node, self.group);
            tracing::warn!(%node, %group, "the disk has not confirmed a write for too long: until it does, this node neither leads nor votes");
        }
        self.log_time.leader_changed(noop, self.clock.now());
        self.commit_times.clear();
        self.versions.leader_changed();
        self.unapplied_noop = noop.map(|index| (term, index));
        self.status_is_stale = true;
        self.status_published_at = Time::ZERO;
        match role {
            // Subscribers learn of a new leader later, when its no-op is applied. Only then can it serve all requests.
            Role::Leader => {
                self.new_sessions.becomes_leader();
                self.transfer_at = Time::ZERO;
            }
            Role::Follower | Role::Learner => self.front.follows(&BecameFollower { term, leader }),
            Role::Candidate => self.front.campaigns(&BecameCandidate { term }),
        }
        self.stop_sending_snapshots(role);
        self.leader_changed(leader);
    }

    /// Tells the subscribers that this node leads, once its no-op is applied here (§8).
    pub(super) fn announce_leadership(&mut self, applied: LogIndex) {
        if let Some((term, _)) = self.unapplied_noop.take_if(|(_, noop)| *noop <= applied) {
            self.front.leads(&BecameLeader { term });
            // Commands have waited for the no-op.
            if !self.to_leader.is_empty() {
                self.retry_after_this_step();
            }
        }
    }

    /// Logs a warning if the last step has shown that a member has lost entries.
    pub(super) fn warn_of_loss(&mut self, now: Time) {
        let Some(loss) = self.raft.latest_loss().filter(|loss| loss.number > self.losses_reported) else { return };
        self.losses_reported = loss.number;
        self.status_is_stale = true;
        tracing::warn!(node = %self.context.node, group = %self.group, peer = %loss.member,
            acknowledged = %loss.acknowledged, holds = %loss.holds,
            "node {} has lost entries of its log: it had acknowledged entry {} and now holds {} at most. This leader sends \
             them again; until that is done, node {} neither votes nor counts. Check its disk, and that nothing puts back \
             older copies of its data directory",
            loss.member, loss.acknowledged, loss.holds, loss.member);
        let (acknowledged_index, holds_index) = (loss.acknowledged, loss.holds);
        let lost = EventKind::EntriesLost { peer: loss.member, acknowledged_index, holds_index };
        self.front.events.tell(self.raft.term(), now, vec![lost]);
    }

    /// This build does not understand a committed entry. The node continues as a follower, because its log and its vote
    /// are still useful.
    pub(super) fn cannot_apply(&mut self, index: LogIndex, reason: Arc<str>, ctx: &mut Context<Self>) {
        tracing::error!(node = %self.context.node, group = %self.group, %index, %reason,
            "this node cannot decode entry {index} and applies nothing any more. It leaves leading to the others. {ADVICE}");
        let kind = EventKind::CannotApply { index, reason: reason.to_string() };
        self.front.cannot_apply = Some(CannotApply::new(index, reason));
        self.front.events.tell(self.raft.term(), self.clock.now(), vec![kind]);
        self.machine_halted(ctx);
        self.raft.cannot_apply();
        self.step(Input::Stirred, ctx);
        // If no other member can lead, requests that wait for a leader must fail.
        self.retry_soon();
        self.publish_status_now();
    }

    pub(super) fn publish_status(&mut self, now: Time) {
        if now >= self.status_due() {
            self.publish_status_now();
        }
    }

    pub(super) fn publish_status_now(&mut self) {
        let now = self.clock.now();
        self.status_is_stale = false;
        self.status_published_at = now;
        self.front.publish_status(&self.raft, now);
    }

    pub(super) fn status_due(&self) -> Time {
        if !self.status_is_stale {
            return Time::NEVER;
        }
        self.status_published_at.after(STATUS_EVERY)
    }
}

/// Returns the status and all events after it. The node does this between two steps of the core. So the status contains
/// the effect of an event, or the event is sent after the status, but never both.
impl Handler<ListenFromStatus> for RaftNode {
    type Result = ();

    fn handle(&mut self, ListenFromStatus { answer }: ListenFromStatus, _: &mut Context<Self>) {
        let events = self.front.events.listen();
        self.publish_status_now();
        let status = Arc::clone(&self.front.status.borrow());
        // The receiver may have been dropped. Ignore the error.
        drop(answer.send((status, events)));
    }
}
