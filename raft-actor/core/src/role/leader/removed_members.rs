//! How a leader notifies the members that it has removed (dissertation 4.2.2, 4.2.3).
//!
//! A member that is not in the latest configuration no longer counts. It is not among the leader's peers, so no commit,
//! contact with a quorum, lease or read can rely on it. But it should learn that it was removed, and be able to report
//! it. It may even have received the request for this change itself. So the leader keeps sending to it until it has
//! acknowledged the configuration *and* that this is committed, or until two minimum election timeouts have passed
//! after the commit:
//!
//! - The leader sends it the log up to that configuration.
//! - With each heartbeat it sends a *removal notice*: an AppendEntries without entries, right after the configuration.
//!   If the configuration was lost, the notice fails the log check, and the leader finds out where to continue (§5.3).
//!
//! Another disk under the id of a removed member gets none of this: it was never a member, and waits to become one.
//!
//! Safety does not depend on these messages. A removed member that is unreachable during that time, or that would need
//! a snapshot, does not learn of its removal. It cannot disturb the cluster: pre-vote stops it, and members that hear a
//! leader ignore it (dissertation 4.2.3). The operator who removed it may switch it off.
//!
//! A new leader also notifies the members that are removed by configurations above its commit index, because it cannot
//! know whether its predecessor has done so. If the removal was known to be committed when the new leader was elected,
//! notifying was the predecessor's task.

use super::heartbeats::{HeartbeatFields, send_empty};
use super::{Leader, ReplicatedPeer};
use crate::common_state::CommonState;
use crate::progress::Progress;
use crate::{Effect, Effects, LogIndex, LogPosition, NodeId, Round, Time};

/// A member that was removed.
#[derive(Debug, Clone)]
pub(super) struct RemovedMember {
    pub(super) peer: ReplicatedPeer,
    /// The position of the configuration that removed the member.
    removed_by: LogPosition,
    /// Set once the removal is committed: the number of the first message that told the member so, and when to stop
    /// notifying it.
    notified: Option<(Round, Time)>,
}

#[cfg(feature = "explore")]
crate::state_key::key_fields!(RemovedMember { relative: [peer, notified], exact: [removed_by] });

impl RemovedMember {
    fn new(peer: ReplicatedPeer, removed_by: LogPosition) -> Self {
        Self { peer, removed_by, notified: None }
    }

    /// Returns whether the member knows of its committed removal, after it acknowledged the log through `durable` in
    /// reply to message number `round`.
    fn knows_of_removal(&self, durable: LogIndex, round: Round) -> bool {
        durable >= self.removed_by.index && self.notified.is_some_and(|(notified, _)| round >= notified)
    }

    fn send_notice(&self, leader: &mut Leader, common: &mut CommonState, effects: &mut Effects) {
        let LogPosition { index, .. } = self.removed_by;
        send_empty(
            &mut leader.rounds,
            common,
            self.peer.id,
            (self.removed_by, index),
            HeartbeatFields::default(),
            effects,
        );
    }
}

/// Returns the removed members that a new leader, whose log ends at `last`, must notify. They are in a configuration
/// that other members may still use, but not in the latest one.
pub(super) fn removed_by_predecessors(common: &CommonState, last: LogIndex) -> Vec<RemovedMember> {
    let log = common.log();
    let removed_by = log.configured_at();
    let configuration = log.configuration();
    let members = log.members_from(common.commit()).into_iter();
    let removed =
        members.filter(|id| *id != common.id && !configuration.is_member(*id) && !has_other_disk(common, *id));
    let peer = |id| ReplicatedPeer { id, progress: Progress::new(last, Round::ZERO, common.now) };
    removed.map(|id| RemovedMember::new(peer(id), removed_by)).collect()
}

/// Returns whether a server was last met with another disk than it had in the committed configuration.
fn has_other_disk(common: &CommonState, id: NodeId) -> bool {
    let committed = common.log().configuration_through(common.commit());
    committed.is_some_and(|committed| common.identities.check_disk(id, committed).is_err())
}

impl Leader {
    /// Returns whether the leader still expects replies from the removed member `id`.
    pub(crate) fn still_notifies(&self, id: NodeId) -> bool {
        self.removed.iter().any(|member| member.peer.id == id)
    }

    pub(super) fn removed_progress_mut(&mut self, id: NodeId) -> Option<&mut Progress> {
        self.removed.iter_mut().find(|member| member.peer.id == id).map(|member| &mut member.peer.progress)
    }

    /// Stops notifying a removed member, because another disk answers under its id.
    pub(super) fn forget_removed(&mut self, id: NodeId) {
        self.removed.retain(|member| member.peer.id != id);
    }

    /// Moves the peers that are not in the latest configuration from `known` to the removed members.
    pub(super) fn track_removed_peers(&mut self, common: &CommonState, known: &mut Vec<ReplicatedPeer>) {
        let removed_by = common.log().configured_at();
        let configuration = common.log().configuration();
        // A member that was added again starts with a new replication state. Its replies to messages from before belong
        // to its earlier membership.
        self.removed.retain(|member| !configuration.is_member(member.peer.id));
        let removed = known.extract_if(.., |peer| !configuration.is_member(peer.id));
        let removed = removed.filter(|peer| !has_other_disk(common, peer.id));
        self.removed.extend(removed.map(|peer| RemovedMember::new(peer, removed_by)));
    }

    /// Tells the removed members as soon as their removal is committed. From then on they do not campaign (dissertation
    /// 4.2.2).
    pub(super) fn notify_removed_members(&mut self, common: &mut CommonState, effects: &mut Effects) {
        if self.removed.is_empty() {
            return;
        }
        let until = common.now.after(common.settings.election_timeout_min() * 2);
        let mut all = std::mem::take(&mut self.removed);
        for member in &mut all {
            if member.notified.is_none() && common.commit() >= member.removed_by.index {
                member.notified = Some((self.rounds.last().next(), until));
                member.send_notice(self, common, effects);
            }
        }
        self.removed = all;
    }

    /// Repeats the removal notice with each heartbeat, because a message may be lost. This ends after a while, because
    /// the member may be gone. One more notice is sent after the deadline, because this process may have been paused
    /// until then.
    pub(super) fn send_removal_notices(&mut self, common: &mut CommonState, effects: &mut Effects) {
        let mut all = std::mem::take(&mut self.removed);
        all.iter().for_each(|member| member.send_notice(self, common, effects));
        all.retain(|member| member.notified.is_none_or(|(_, until)| common.now < until));
        self.removed = all;
    }

    /// Sends the removed members the entries that they lack, up to the configuration that removed them.
    pub(super) fn replicate_to_removed(&mut self, common: &CommonState, effects: &mut Effects) {
        let mut all = std::mem::take(&mut self.removed);
        for RemovedMember { peer: ReplicatedPeer { id, progress }, removed_by, .. } in &mut all {
            while progress.next() <= removed_by.index
                && let Some(batch) = progress.next_batch(common.log(), &common.settings, common.now)
            {
                let order = self.order_replication(common, *id, &batch);
                progress.record_sent(&batch, order.round, common.now);
                effects.push(Effect::Replicate(order));
            }
        }
        self.removed = all;
    }

    /// Handles an acknowledgement of the log through `durable`, in reply to message number `round`. Stops notifying the
    /// member if it now knows of its removal.
    pub(super) fn forget_if_notified(&mut self, from: NodeId, durable: LogIndex, round: Round) {
        self.removed.retain(|member| member.peer.id != from || !member.knows_of_removal(durable, round));
    }
}
