//! The parts of a node. Each owns the state of one feature, and has its own deadline.
//!
//! To add a feature, write a struct with private fields, implement [`Part`] for it, and add one line to the list at the
//! end of this file. The node then creates it, wakes it at its deadline, and tells it what happens.

use actix::Context;
use raft_actor_core::{LogIndex, NodeId, Role, Term, Time};

use super::{
    MembersChanged, NodeSetup, RaftNode, apply, commit_notices, initial_state, membership, requests, shutdown,
    snapshots, status, time, versions,
};
use crate::handle::StopReason;
use crate::state_machine::Applied;

/// The state of one feature of a node.
///
/// The `on_` methods only get the part itself, so they cannot step the core or touch another part. Code that does
/// either takes the whole node instead of `self`, because the effects of a step may lead back to the same part.
pub(super) trait Part {
    fn from_setup(setup: &NodeSetup) -> Self;

    /// Returns when the node has to call [`expire`](Self::expire) and [`poll`](Self::poll) at the latest. It also calls
    /// them after every message, so both must be cheap while nothing is due.
    fn next_deadline(&self, _node: &RaftNode) -> Time {
        Time::NEVER
    }

    /// Ends whatever has timed out. All parts do this before the first is polled, so no work begins for a caller whose
    /// deadline has passed.
    fn expire(_node: &mut RaftNode, _now: Time) {}

    /// Does the work that is due.
    fn poll(_node: &mut RaftNode, _now: Time, _ctx: &mut Context<RaftNode>) {}

    /// The node has another role, or the group has another leader.
    fn on_role_change(&mut self, _change: &RoleChange) {}

    /// The log has another latest configuration, or that one is committed now.
    fn on_members_change(&mut self, _change: &MembersChanged) {}

    /// A peer has connected. It may have restarted, even with another build.
    fn on_peer_connected(&mut self, _peer: NodeId) {}

    /// Messages to a peer are being lost.
    fn on_peer_lost(&mut self, _peer: NodeId) {}

    /// The state machine has applied entries. The core learns of it next.
    fn on_applied(&mut self, _applied: &Applied, _now: Time) {}

    /// The state machine has loaded a snapshot from the leader. The core learns of it next.
    fn on_snapshot_installed(&mut self, _applied: &Applied, _now: Time) {}

    /// The node stops for good. The part must answer all its callers.
    fn on_stop(&mut self, _reason: &StopReason) {}
}

/// The role and the leader that a node has from `now` on.
pub(super) struct RoleChange {
    pub(super) role: Role,
    pub(super) term: Term,
    pub(super) leader: Option<NodeId>,
    /// The index of this node's no-op, if it was elected.
    pub(super) noop: Option<LogIndex>,
    pub(super) now: Time,
}

/// Defines `Parts`, which passes each call to all parts, in their order and without dynamic dispatch.
macro_rules! parts {
    ($($field:ident: $part:ty,)*) => {
        /// All parts of a node.
        pub(super) struct Parts {
            $(pub(super) $field: $part,)*
        }

        impl Part for Parts {
            fn from_setup(setup: &NodeSetup) -> Self {
                Self { $($field: Part::from_setup(setup),)* }
            }
            fn next_deadline(&self, node: &RaftNode) -> Time {
                Time::NEVER$(.min(self.$field.next_deadline(node)))*
            }
            fn expire(node: &mut RaftNode, now: Time) {
                $(<$part>::expire(node, now);)*
            }
            fn poll(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
                $(<$part>::poll(node, now, ctx);)*
            }
            fn on_role_change(&mut self, change: &RoleChange) {
                $(self.$field.on_role_change(change);)*
            }
            fn on_members_change(&mut self, change: &MembersChanged) {
                $(self.$field.on_members_change(change);)*
            }
            fn on_peer_connected(&mut self, peer: NodeId) {
                $(self.$field.on_peer_connected(peer);)*
            }
            fn on_peer_lost(&mut self, peer: NodeId) {
                $(self.$field.on_peer_lost(peer);)*
            }
            fn on_applied(&mut self, applied: &Applied, now: Time) {
                $(self.$field.on_applied(applied, now);)*
            }
            fn on_snapshot_installed(&mut self, applied: &Applied, now: Time) {
                $(self.$field.on_snapshot_installed(applied, now);)*
            }
            fn on_stop(&mut self, reason: &StopReason) {
                $(self.$field.on_stop(reason);)*
            }
        }
    };
}

// The order decides which message leaves first, so changing it changes the hashes of simulations. Add new parts before
// the last two: the shutdown waits for the work of the others, and the status shows it.
parts! {
    snapshot_transfers: snapshots::transfers::SnapshotTransfers,
    disk_space: snapshots::disk_space::NodeDiskSpaceState,
    forwarding: requests::forwarding::Forwarding,
    recent_forwards: requests::duplicates::RecentForwards,
    proposals: requests::proposals::Proposals,
    pending: requests::pending::PendingRequests,
    feed: apply::ApplyProgress,
    changes: membership::changes::Changes,
    snapshots: snapshots::Snapshots,
    leadership: membership::leadership::LeadershipTransfers,
    peer_addresses: membership::peer_addresses::PeerAddresses,
    autopilot: membership::autopilot::AutopilotDriver,
    versions: versions::CommandVersions,
    initial_state: initial_state::InitialStateEntry,
    log_time: time::log_time::LogTime,
    suspension: time::suspension::SuspendDetector,
    removal: membership::removal::OwnRemovalState,
    leader_only: requests::leader_only::WritesHeldAtLeader,
    machine_alarm: time::alarm::MachineAlarm,
    waiting_reads: requests::waiting_reads::WaitingReads,
    commit_notices: commit_notices::CommitNoticeSchedule,
    snapshot_turns: snapshots::turns::SnapshotTurns,
    leader_spread: membership::leader_spread::LeaderSpread,
    shutdown: shutdown::Shutdown,
    status: status::StatusPublisher,
}
