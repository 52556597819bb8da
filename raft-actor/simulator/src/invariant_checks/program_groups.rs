//! Follows groups that come and go without an order of the simulation, because a [program](crate::programs) manages them.

use std::collections::BTreeSet;

use raft_actor::consensus::{GroupId, NodeId};

use super::{ClusterChecks, ClusterChecksState, GroupChecks, unreadable_log_violation};
use crate::checker::Verdict;
use crate::disk_readers::GroupDiskReaders;
use crate::programs::ObservedGroup;

impl ClusterChecksState {
    /// Begins to check another group, and returns its index.
    pub(super) fn add_group(&mut self, group: GroupId) -> usize {
        let disks = self.cases.first().map_or_else(GroupDiskReaders::default, |first| first.disks.for_group(group));
        let mut case = GroupChecks { disks, ..GroupChecks::default() };
        case.checker.at(self.now);
        if self.new_members.is_some() {
            case.checker.allow_moves();
        }
        if self.has_standbys {
            case.checker.expect_standbys();
        }
        self.places.insert(group, self.cases.len());
        self.cases.push(case);
        self.cases.len() - 1
    }

    /// Reads the tombstones that no step has shown, such as those of a group that was given up during its founding.
    pub(super) fn follow_program_groups(&mut self) {
        if self.new_members.is_some() {
            self.check_each_group(GroupChecks::follow_stored_members);
        }
    }
}

impl GroupChecks {
    fn follow_stored_members(&mut self) -> Verdict {
        self.checker.stored_members().into_iter().try_for_each(|node| self.follow(node))
    }
}

impl ClusterChecks {
    /// Lets the servers destroy and rejoin all groups but the first.
    pub(crate) fn expect_program(&self) {
        self.lock_state().new_members = Some(Vec::new());
    }

    /// Lets the members of all groups, including later ones, fetch snapshots that their logs do not need.
    pub(crate) fn expect_standbys(&self) {
        let state = &mut *self.lock_state();
        state.has_standbys = true;
        state.cases.iter_mut().for_each(|group| group.checker.expect_standbys());
    }

    /// Returns the groups whose members have started on this server since the last call, and have not crashed.
    pub(crate) fn take_new_members(&self, node: NodeId) -> BTreeSet<GroupId> {
        let ClusterChecksState { new_members, cases, places, .. } = &mut *self.lock_state();
        let new = new_members.iter_mut().flat_map(|new| new.extract_if(.., |(_, of)| *of == node));
        new.map(|(group, _)| group).filter(|group| cases[places[group]].checker.is_running(node)).collect()
    }

    /// Handles the end of a member. It adds nothing to the trace, because tokio wakes the tasks that wait for it in a random order.
    pub(crate) fn on_member_end(&self, group: GroupId, node: NodeId) {
        let state = &mut *self.lock_state();
        let verdict = state.group_checks(group).on_process_end(node);
        state.record_result(verdict);
    }

    /// Reads a damaged disk again after its host has started, also for the groups that do not run there.
    pub(crate) fn on_log_opened(&self, node: NodeId) {
        self.lock_state().check_each_group(|case| {
            if !case.disks.is_damaged(node) {
                return Ok(());
            }
            case.disks.reread(node).map_err(|damage| unreadable_log_violation(node, &damage))?;
            case.disks.reader(node).map_or(Ok(()), |disk| case.checker.durable_changed(node, disk))
        });
    }

    pub(crate) fn groups(&self) -> Vec<GroupId> {
        self.lock_state().places.keys().copied().collect()
    }

    /// Returns what the checks know of a group on these servers.
    pub(crate) fn observe_group(&self, group: GroupId, servers: &[NodeId]) -> ObservedGroup {
        let state = &mut *self.lock_state();
        // A member that has stopped takes no step at which its tombstone would be read.
        let verdict = state.group_checks(group).follow_stored_members();
        state.record_result(verdict);
        let GroupChecks { checker, seen, .. } = state.group_checks(group);
        ObservedGroup {
            configurations: checker.configurations().cloned().collect(),
            running: seen.values().copied().collect(),
            committed: checker.committed().index,
            verdicts: checker.committed_verdicts(),
            led_through: checker.led_through(),
            stored: checker.stored_members(),
            complete: servers.iter().copied().filter(|node| checker.has_lost_nothing(*node)).collect(),
            with_suffrage: servers.iter().copied().filter(|node| checker.had_suffrage(*node)).collect(),
            destroyed_voter: checker.destroyed_voter(),
        }
    }
}
