//! Snapshots in any role (§7): this member takes them, or installs those of the leader (Figure 13).

use super::Raft;
use crate::role::RoleState;
use crate::snapshot_install::SnapshotInstall;
use crate::{Effect, Effects, LogIndex, LogPosition, SnapshotMeta, compaction};

impl Raft {
    /// Returns whether the next snapshot [waits](crate::SnapshotInput::Postpone) for a larger log.
    pub fn is_snapshot_postponed(&self) -> bool {
        let common = &self.common;
        common.compaction.is_postponed(&common.settings, common.log(), common.applied)
    }

    /// Orders a snapshot if enough entries were applied since the last one.
    pub(super) fn take_snapshot_if_due(&mut self, effects: &mut Effects) {
        let common = &self.common;
        if common.compaction.is_due(&common.settings, common.log(), common.applied) {
            self.take_snapshot(effects);
        }
    }

    /// Orders a snapshot, if it would cover more than the newest one.
    pub(super) fn take_snapshot(&mut self, effects: &mut Effects) {
        if self.common.compaction.tail_bytes_max.is_some() {
            // The tail needs no new snapshot to be compacted, and the snapshot may need its space.
            self.compact(effects);
        }
        let common = &mut self.common;
        // A snapshot that is being installed is newer than any that this member could take now.
        if common.installation.is_none() && common.compaction.may_take_snapshot(common.applied) {
            common.compaction.snapshot_started();
            effects.push(Effect::TakeSnapshot);
        }
    }

    /// Orders a replacement for a snapshot that can no longer be read. The log no longer holds the entries that it
    /// covered, but the state machine has applied them.
    pub(super) fn replace_snapshot(&mut self, effects: &mut Effects) {
        let common = &mut self.common;
        if common.installation.is_none() && common.compaction.may_replace_snapshot(common.applied) {
            common.compaction.snapshot_started();
            effects.push(Effect::TakeSnapshot);
        }
    }

    /// Handles the report that a snapshot of this member's own state machine is durable. Returns an error if such a
    /// snapshot cannot exist, because then this member's node is broken.
    pub(super) fn snapshot_taken(&mut self, snapshot: SnapshotMeta, effects: &mut Effects) -> Result<(), String> {
        let common = &mut self.common;
        common.compaction.on_snapshot_ended();
        if snapshot.position.index <= common.compaction.snapshot_position().index {
            // This snapshot is not needed. Either a newer one was installed meanwhile, and the log may no longer hold
            // the last entry of this one. Or it replaces a snapshot of the same position that could not be read.
            return Ok(());
        }
        let SnapshotMeta { position, configuration, .. } = &snapshot;
        if position.index > common.apply_ordered || !common.log().contains(*position) {
            return Err(format!("a snapshot was taken through {position}, ordered was {}", common.apply_ordered));
        }
        let in_log = common.log().configuration_through(position.index);
        if !in_log.is_some_and(|in_log| crate::own_addresses::is_same_otherwise(in_log, configuration)) {
            // The snapshot holds a configuration that was not in force at its last entry. A member that starts from the
            // snapshot would use that wrong configuration.
            return Err(format!("the snapshot through {position} has another configuration: {configuration:?}"));
        }
        // The snapshot contains these entries, so the state machine has applied them.
        common.applied = common.applied.max(position.index);
        common.compaction.record_snapshot(snapshot);
        self.compact(effects);
        // The entries that were applied meanwhile may be enough for the next snapshot, and no other may follow them.
        self.take_snapshot_if_due(effects);
        Ok(())
    }

    /// Begins a pending installation once the term in which its snapshot arrived is durable.
    pub(super) fn begin_installation(&mut self, effects: &mut Effects) {
        let is_hard_state_durable = self.common.outbox.is_hard_state_durable();
        if let Some(installation) = &mut self.common.installation
            && !installation.is_ordered
            && is_hard_state_durable
        {
            installation.is_ordered = true;
            effects.push(Effect::InstallSnapshot(installation.snapshot.clone()));
        }
    }

    /// Handles the report that a leader's snapshot is durable and loaded. Returns an error if this member did not order
    /// that, or if it leads without the entries that the snapshot covers.
    pub(super) fn snapshot_installed(&mut self, position: LogPosition, effects: &mut Effects) -> Result<(), String> {
        let common = &mut self.common;
        let is_ordered =
            |installation: &mut SnapshotInstall| installation.is_ordered && installation.snapshot.position == position;
        let Some(SnapshotInstall { snapshot, leader, term, round, .. }) = common.installation.take_if(is_ordered)
        else {
            return Err(format!("a snapshot through {position} was installed, which was not ordered"));
        };
        if matches!(self.role, RoleState::Leader(_)) && !common.log().contains(position) {
            // This member was elected meanwhile, so its log holds all committed entries (Leader Completeness, §5.4).
            return Err(format!("a leader lacks {position}, which another has committed"));
        }
        common.install(snapshot, effects);
        if term == common.term() {
            common.outbox.acknowledge(leader, round, position.index, effects);
        }
        self.compact(effects);
        Ok(())
    }

    /// Compacts the log behind the snapshot, except for the entries that are worth keeping.
    fn compact(&mut self, effects: &mut Effects) {
        let common = &mut self.common;
        let (needed_after, transferred) = match &self.role {
            RoleState::Leader(leader) => (leader.needed_after(common), leader.needed_after_snapshot(common)),
            RoleState::Follower(_) | RoleState::Candidate(_) => (None, None),
        };
        let covered = common.compaction.snapshot_position().index;
        let through = compaction::compact_through(common.log(), &common.settings, covered, needed_after);
        let is_kept = |index: &LogIndex| common.compaction.keeps_for_transfer(&common.settings, common.log(), *index);
        let through = transferred.filter(is_kept).map_or(through, |index| index.min(through));
        let for_space =
            common.compaction.tail_bytes_max.map(|bytes| common.log().compaction_point_keeping(bytes, covered));
        common.compact(through.max(for_space.unwrap_or(through)), effects);
    }

    /// Returns the newest durable snapshot of this member.
    pub fn snapshot(&self) -> Option<&SnapshotMeta> {
        self.common.compaction.snapshot()
    }

    /// Returns whether a snapshot was ordered ([`Effect::TakeSnapshot`]) and neither its completion nor its failure was
    /// reported yet.
    pub fn is_taking_snapshot(&self) -> bool {
        self.common.compaction.is_taking_snapshot()
    }

    /// Returns the last entry covered by the leader's snapshot that is being installed, if there is one.
    pub fn installing(&self) -> Option<LogPosition> {
        self.common.installation.as_ref().map(|installation| installation.snapshot.position)
    }
}
