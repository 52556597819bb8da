//! Handles the changes at a member's own node.

use super::Raft;
use crate::role::{RoleState, Transition};
use crate::{ChangeOrigin, DirectoryId, DiskSpace, Effect, Effects, LocalChange, NodeId, Time};

impl Raft {
    /// Processes a change at this member's own node. It is a [`step`](Self::step) like any other: it appends its effects,
    /// and the invariants are checked afterwards.
    pub fn step_local(&mut self, now: Time, change: LocalChange, effects: &mut Effects) {
        let Some(first_effect) = self.begin_step(now, effects) else { return };
        self.record_local_change(change);
        if change == LocalChange::CannotApply {
            self.role.wake(&mut self.common);
            self.stop_campaign_unless_applying(effects);
        }
        if matches!(change, LocalChange::DiskBound { .. } | LocalChange::Joined(_) | LocalChange::GroupIsNew) {
            self.act_on_identities(effects);
        }
        if let LocalChange::FollowerNotice { from, term, notice } = change {
            self.receive_notice(from, term, notice, effects);
        }
        if let (LocalChange::CheckReplication, RoleState::Leader(leader)) = (change, &mut self.role) {
            let transition = leader.check_replication(&mut self.common).into();
            self.change_role(transition, effects);
        }
        if let LocalChange::FollowerRead { id, .. } | LocalChange::ClientRead { id } = change {
            self.role.wake(&mut self.common);
            match &mut self.role {
                RoleState::Leader(leader) => {
                    if let LocalChange::FollowerRead { from, term, .. } = change {
                        leader.read_for_follower(&self.common, id, (from, term), effects);
                    } else {
                        leader.read_for_client(&self.common, id);
                    }
                }
                RoleState::Follower(_) | RoleState::Candidate(_) => {
                    effects.push(Effect::ReadRefused { id, leader: self.leader() });
                }
            }
        }
        self.end_step(Ok(()), effects, first_effect);
    }

    /// A leader that cannot apply the log needs no such rule: it hands over its leadership at the end of the step.
    pub(super) fn stop_campaign_unless_applying(&mut self, effects: &mut Effects) {
        if !self.common.can_apply && matches!(self.role, RoleState::Candidate(_)) {
            self.change_role(Transition::BecomeFollower, effects);
        }
    }

    fn record_local_change(&mut self, change: LocalChange) {
        let common = &mut self.common;
        match change {
            LocalChange::CannotApply => common.can_apply = false,
            LocalChange::CanApply => common.can_apply = true,
            LocalChange::DiskBound { peer, directory } => {
                if peer != common.id {
                    common.identities.bind(peer, directory);
                }
            }
            LocalChange::Joined(has_joined) => common.identities.has_joined = has_joined,
            LocalChange::ReplacesDisk => common.identities.replaces_disk = true,
            LocalChange::GroupIsNew => common.identities.searches_group = false,
            LocalChange::PeerBuild { peer, sends_introductions } => {
                common.identities.set_build(peer, sends_introductions)
            }
            LocalChange::DiskSpace(level) => {
                if std::mem::replace(&mut common.space.level, level) != level {
                    common.space.set_allowance(common.settings.uncommitted_bytes_max / 2);
                }
            }
            LocalChange::FullDiskAllowance(bytes) => common.space.set_allowance(bytes),
            LocalChange::LogTailLimit(bytes_max) => common.compaction.tail_bytes_max = bytes_max,
            LocalChange::PostponeSnapshots(log_bytes_min) => common.compaction.counted_bytes_min = log_bytes_min,
            LocalChange::CheckPresenceBeforePromotions => common.checks_presence = true,
            LocalChange::SnapshotSize(bytes) => common.compaction.snapshot_bytes = bytes,
            LocalChange::FarBehind(is_far_behind) => common.is_far_behind = is_far_behind,
            // These can have effects, so `step_local` handles them.
            LocalChange::FollowerNotice { .. }
            | LocalChange::CheckReplication
            | LocalChange::FollowerRead { .. }
            | LocalChange::ClientRead { .. } => {}
            LocalChange::Precedence { from, precedence } => {
                let members = common.log().configuration().members();
                common.precedences.record(from, precedence, common.now, |id| members.contains(&id));
            }
            LocalChange::EntriesProgress { peer, at } => match &mut self.role {
                RoleState::Leader(leader) => leader.record_entries_progress(peer, at.min(common.now)),
                // Only a leader sends entries.
                RoleState::Follower(_) | RoleState::Candidate(_) => {}
            },
            LocalChange::Successor { voter, rank } => match &mut self.role {
                RoleState::Leader(leader) => leader.rank_successor(voter, rank),
                // Only a leader hands over.
                RoleState::Follower(_) | RoleState::Candidate(_) => {}
            },
            LocalChange::NextChangeOrigin(origin) => match &mut self.role {
                RoleState::Leader(leader) => leader.set_change_origin(origin),
                // Only a leader begins a change.
                RoleState::Follower(_) | RoleState::Candidate(_) => {}
            },
        }
    }
}
