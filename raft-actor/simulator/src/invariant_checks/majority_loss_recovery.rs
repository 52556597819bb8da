//! Restarts the checks with a new history, after a server was recovered from the loss of the majority.

use raft_actor::consensus::{GroupId, LogIndex, LogPosition, NodeId};
use raft_actor::internal::sim_disk::SimDisk;

use super::{ClusterChecks, GroupDiskReaders, unreadable_log_violation};
use crate::checker::DurableData as _;
use crate::group_lifecycle::GROUPS_MAX;
use crate::lost_majority::RecoverySource;

impl ClusterChecks {
    /// Creates a checker that ignores all violations. It observes a server that belongs to another history.
    pub(crate) fn ignoring_violations() -> Self {
        let checks = Self::default();
        checks.lock_state().is_muted = true;
        (1..=GROUPS_MAX as u64).for_each(|group| checks.add_group(GroupId::new(group)));
        checks
    }

    /// Begins a new history of the first group after `node` was recovered or restored, with the disks of all servers. Returns the
    /// last command that has survived, and whether the node has kept entries in the places of committed ones.
    /// `is_damaged` says whether the node's disk had lost data before. `applied` is the
    /// last entry in the state that the node's state machine keeps on disk.
    pub(crate) fn begin_new_history<'a>(
        &self,
        (node, source): (NodeId, RecoverySource),
        disks: impl Iterator<Item = (NodeId, &'a SimDisk)>,
        is_damaged: bool,
        applied: LogIndex,
    ) -> (LogIndex, bool) {
        self.trace_event(Some(node), "was recovered", 0);
        let state = &mut *self.lock_state();
        let case = state.group_checks(GroupId::new(1));
        case.disks = GroupDiskReaders::default();
        disks.for_each(|(id, disk)| case.disks.add(id, disk));
        let read = case.disks.follow(node).map(|_| ()).map_err(|damage| unreadable_log_violation(node, &damage));
        let committed = case.checker.committed().index;
        let kept = case.disks.reader(node).and_then(|disk| disk.position_at(committed.min(disk.last().index.prev())));
        let has_replaced_commits = kept.is_some_and(|kept| !case.checker.is_committed(kept));
        let verdict = read.and_then(|()| match (case.disks.reader(node), source) {
            (Some(disk), RecoverySource::OwnDisk { above }) => {
                case.checker.begin_new_history(node, disk, is_damaged, applied)?;
                case.checker.continue_above(node, disk, above)
            }
            (Some(disk), RecoverySource::Backup(end)) => {
                case.checker.begin_from_backup(node, end, disk.snapshot(), disk.snapshot_configuration())
            }
            (None, _) => Ok(()),
        });
        case.history_begins_after = case.checker.committed().index;
        case.oracle.begin_new_history(|position| case.checker.is_committed(position));
        case.oracle.stamps.forget_lost(|position| case.checker.is_committed(position));
        let end = case.oracle.end();
        case.seen.clear();
        case.last_alarm = Default::default();
        case.waited_answers.retain(|(index, _)| *index <= end);
        case.machines.clear();
        case.states.split_off(&end.next());
        case.responses.roll_back_to(end);
        state.record_result(verdict);
        (end, has_replaced_commits)
    }

    /// Returns the highest index that the first group has committed, or that one of its disks holds.
    pub(crate) fn highest_index(&self, nodes: &[NodeId]) -> LogIndex {
        let state = &mut *self.lock_state();
        let case = state.group_checks(GroupId::new(1));
        let stored = nodes.iter().filter_map(|node| case.disks.reader(*node).map(|disk| disk.last().index)).max();
        stored.unwrap_or_default().max(case.checker.committed().index)
    }

    /// Returns the index after which the group's history has begun with a restore or a recovery, or 0.
    pub(crate) fn history_begins_after(&self, group: GroupId) -> LogIndex {
        self.lock_state().group_checks(group).history_begins_after
    }

    /// Returns whether the log of the first group on this server's disk contains or has contained an entry.
    pub(crate) fn has_log(&self, node: NodeId) -> bool {
        let state = &mut *self.lock_state();
        state.group_checks(GroupId::new(1)).disks.reader(node).is_some_and(|disk| disk.last() != LogPosition::ZERO)
    }
}
