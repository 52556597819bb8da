//! Restarts the checks with a new history, after a server was recovered from the loss of the majority.

use raft_actor::consensus::{GroupId, LogIndex, LogPosition, NodeId};
use raft_actor::log_storage::sim_disk::SimDisk;

use super::{DiskReaders, Judge, unreadable};
use crate::checker::Durable as _;
use crate::groups::GROUPS_MAX;
use crate::lost_majority::Source;

impl Judge {
    /// Creates a checker that ignores all violations. It observes a server that belongs to another history.
    pub(crate) fn deaf() -> Self {
        let judge = Self::default();
        judge.state_of_things().is_deaf = true;
        (1..=GROUPS_MAX as u64).for_each(|group| judge.begins(GroupId::new(group)));
        judge
    }

    /// Begins a new history of the first group after `node` was recovered or restored, with the disks of all servers. Returns the
    /// last command that has survived. `is_damaged` says whether the node's disk had lost data before. `applied` is the
    /// last entry in the state that the node's state machine keeps on disk.
    pub(crate) fn begins_anew<'a>(
        &self,
        (node, source): (NodeId, Source),
        disks: impl Iterator<Item = (NodeId, &'a SimDisk)>,
        is_damaged: bool,
        applied: LogIndex,
    ) -> LogIndex {
        self.note(Some(node), "was recovered", 0);
        let state = &mut *self.state_of_things();
        let case = state.of(GroupId::new(1));
        case.disks = DiskReaders::default();
        disks.for_each(|(id, disk)| case.disks.add(id, disk));
        let read = case.disks.follow(node).map(|_| ()).map_err(|damage| unreadable(node, &damage));
        let verdict = read.and_then(|()| match (case.disks.reader(node), source) {
            (Some(disk), Source::OwnDisk) => case.checker.begins_anew_with_state(node, disk, is_damaged, applied),
            (Some(disk), Source::Backup(end)) => {
                case.checker.begins_from_backup(node, end, disk.snapshot(), disk.snapshot_configuration())
            }
            (None, _) => Ok(()),
        });
        case.oracle.begins_anew(|position| case.checker.is_committed(position));
        let end = case.oracle.end();
        case.seen.clear();
        case.machines.clear();
        case.states.split_off(&end.next());
        case.words.go_back_to(end);
        state.rule(verdict);
        end
    }

    /// Returns whether the log of the first group on this server's disk contains or has contained an entry.
    pub(crate) fn has_log(&self, node: NodeId) -> bool {
        let state = &mut *self.state_of_things();
        state.of(GroupId::new(1)).disks.reader(node).is_some_and(|disk| disk.last() != LogPosition::ZERO)
    }
}
