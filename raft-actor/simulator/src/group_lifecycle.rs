//! Creates and destroys groups on the simulated hosts while clients send requests and faults occur.
//!
//! The application on a host of several groups has to know which groups to run. Here the simulation takes its place: it
//! tells each process when the process starts, and whenever a group is created or destroyed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_actor::consensus::{GroupId, NodeId};
use raft_actor::internal::founded_by_majority;
use raft_actor::log_storage::LogError;
use raft_actor::state_machine::SnapshotError;
use raft_actor::{GroupError, GroupOptions, StartError, StopReason};

use super::any_types::{AnyMachine, AnyReplay, MachinePlace};
use super::applications::Applications;
use super::checker::Violation;
use super::event_loop::Engine;
use super::latency_check::FaultFreePeriod;
use super::server_process::{HostCommand, Process};

/// Maximum number of groups that are ever created.
pub(super) const GROUPS_MAX: usize = 6;
/// Minimum number of founders of a group, so that one of them can lose its disk.
const FOUNDERS_MIN: usize = 3;
/// Probability that all clients of a group pause after an answer, in parts per million. The first group never pauses.
/// `SLEEP_US` is the duration in microseconds, which is long enough for the group to become quiescent.
const SLEEP_PARTS: u32 = 10_000;
const SLEEP_US: std::ops::RangeInclusive<u64> = 300_000..=6_000_000;

/// A group, as its clients see it.
pub(super) struct Group {
    pub(super) id: GroupId,
    pub(super) founders: BTreeSet<NodeId>,
    /// The founders that still have the disk which they had when the group was created while the hosts ran.
    first_disks: BTreeSet<NodeId>,
    /// The servers that do not host the group until the faults end.
    pub(super) elsewhere: BTreeSet<NodeId>,
    /// A separate state machine that applies the same log. The servers' answers must equal its answers.
    pub(super) replay: Box<dyn AnyReplay>,
    pub(super) applications: Applications,
    /// The servers that have acknowledged a write.
    pub(super) acked_at: BTreeSet<NodeId>,
    /// Whether clients begin no new requests. Clients with sessions still repeat unfinished writes.
    pub(super) is_quiet: bool,
    /// Whether clients send nothing at all, and do not even repeat failed requests.
    pub(super) is_silent: bool,
    /// The current period in which nothing is broken and all members follow one leader. `None` at other times.
    pub(super) calm: Option<FaultFreePeriod>,
    /// Clients send no new requests before this time.
    pub(super) sleeps_until_us: u64,
    /// Progress of the group's destruction, for each server that has to destroy it.
    pub(super) ends: BTreeMap<NodeId, DestroyProgress>,
    /// The server on which the group was stopped. It is opened there again later.
    pub(super) stopped_on: Option<NodeId>,
    /// Whether the group is opened again on that server as soon as it has stopped.
    pub(super) opens_again: bool,
    /// Whether the group is to be destroyed on all servers.
    pub(super) is_over: bool,
}

/// Progress of the destruction of a group on a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DestroyProgress {
    /// The destruction was ordered. The server gets the order again at each start until it confirms the destruction.
    Wanted,
    /// The server has confirmed the destruction, and must remember it.
    Done,
    /// The server need not remember the destruction, because it never had the group or its disk was wiped.
    Forgotten,
}

impl Group {
    /// Returns whether this server hosts the group.
    pub(super) fn runs_on(&self, node: NodeId) -> bool {
        !self.elsewhere.contains(&node) && !self.ends.contains_key(&node)
    }

    /// Returns the words that name this Raft group in error messages. They are empty for the first group.
    pub(super) fn group_label(&self) -> String {
        if self.id.get() == 1 { String::new() } else { format!(" in group {}", self.id) }
    }
}

impl Engine {
    pub(crate) fn select_group(&mut self, group: impl Into<GroupId>) {
        let group = group.into();
        let place = self.groups.iter().position(|known| known.id == group);
        self.selected = place.unwrap_or_else(|| panic!("there is no group {group}"));
    }

    pub(super) fn group(&self) -> &Group {
        &self.groups[self.selected]
    }

    pub(super) fn group_mut(&mut self) -> &mut Group {
        &mut self.groups[self.selected]
    }

    /// Runs `act` while all methods that concern a Raft group refer to the group with this index.
    pub(super) fn with_group<R>(&mut self, group: usize, act: impl FnOnce(&mut Self) -> R) -> R {
        let before = std::mem::replace(&mut self.selected, group);
        let result = act(self);
        self.selected = before;
        result
    }

    /// Adds a Raft group to the simulation. The caller has to order the running hosts to create it.
    pub(super) fn register_group(&mut self, founders: BTreeSet<NodeId>) -> GroupId {
        let id = GroupId::new(self.groups.len() as u64 + 1);
        self.checks.add_group(id);
        self.groups.push(Group {
            id,
            founders,
            first_disks: BTreeSet::new(),
            elsewhere: BTreeSet::new(),
            replay: self.setup.machine.new_replay(),
            applications: Applications::new(&self.setup.applications),
            acked_at: BTreeSet::new(),
            is_quiet: false,
            is_silent: false,
            calm: None,
            sleeps_until_us: 0,
            ends: BTreeMap::new(),
            stopped_on: None,
            opens_again: false,
            is_over: false,
        });
        id
    }

    pub(crate) fn create_group(&mut self, founders: impl IntoIterator<Item = NodeId>) -> GroupId {
        let id = self.register_group(founders.into_iter().collect());
        self.with_group(self.groups.len() - 1, |sim| {
            sim.group_mut().first_disks = sim.group().founders.clone();
            for node in sim.ids() {
                sim.start_hosting_group(node);
            }
        });
        id
    }

    pub(crate) fn destroy_group(&mut self, node: impl Into<NodeId>) {
        let node = node.into();
        if self.group().ends.contains_key(&node) {
            return;
        }
        self.group_mut().ends.insert(node, DestroyProgress::Wanted);
        let id = self.group().id;
        self.checks.on_order_to_destroy_group(id, node);
        self.send_group_command_to_host(node, |_, id, _| HostCommand::Destroy(id));
    }

    pub(crate) fn stop_group(&mut self, node: impl Into<NodeId>) {
        let node = node.into();
        let id = self.group().id;
        self.group_mut().stopped_on = Some(node);
        if let Some(process) = &mut self.node_mut(node).process {
            process.remove_group(id);
        }
    }

    /// Stops the group on this server, whatever is in progress, and opens it again at once in the same process.
    pub(super) fn reopen_group(&mut self, node: NodeId) {
        if self.handle(node).is_some() && self.group().stopped_on.is_none() && !self.group().ends.contains_key(&node) {
            self.stop_group(node);
            self.group_mut().opens_again = true;
        }
    }

    pub(crate) fn open_group(&mut self, node: impl Into<NodeId>) {
        let node = node.into();
        if self.group_mut().stopped_on.take_if(|stopped| *stopped == node).is_some() {
            self.start_hosting_group(node);
        }
    }

    pub(crate) fn is_destroyed(&self, node: impl Into<NodeId>) -> bool {
        self.group().ends.get(&node.into()) == Some(&DestroyProgress::Done)
    }

    /// Sends an order about the current Raft group to a host. A host that does not run gets its orders when it starts.
    fn send_group_command_to_host(&self, node: NodeId, order: impl FnOnce(&Self, GroupId, &Process) -> HostCommand) {
        if let Some(process) = &self.node(node).process {
            process.send_command(order(self, self.group().id, process));
        }
    }

    /// Lets all servers host the groups that ran on only some of them.
    pub(super) fn host_groups_everywhere(&mut self) {
        for group in 0..self.groups.len() {
            self.with_group(group, |sim| {
                let hosts = std::mem::take(&mut sim.group_mut().elsewhere);
                hosts.into_iter().filter(|id| sim.group().runs_on(*id)).for_each(|id| sim.start_hosting_group(id));
            });
        }
    }

    fn start_hosting_group(&self, node: NodeId) {
        if self.group().elsewhere.contains(&node) {
            return;
        }
        self.send_group_command_to_host(node, |sim, id, process| {
            HostCommand::Serve(id, sim.open_machine(node, process), sim.group_options(node))
        });
    }

    fn open_machine(&self, node: NodeId, process: &Process) -> Box<dyn AnyMachine> {
        let member = (self.group().id, node);
        let saves_alike = self.setup.saves_alike;
        let place = MachinePlace { member, run: self.node(node).run, checks: self.checks_of(node), saves_alike };
        self.setup.machine.open_observed(process.disk(), None, place, &mut |_| None)
    }

    /// Returns the options with which a server creates the group. A server that has lost its disk does not found the
    /// group again, except by a mistake of the operator. That mistake is left out for groups that were created later: a
    /// founder that has not met the lost disk since then cannot tell it from a new group on a replaced host.
    fn group_options(&self, node: NodeId) -> GroupOptions {
        let Group { founders, first_disks, .. } = self.group();
        let options =
            founded_by_majority(GroupOptions::default(), founders.iter().map(|id| (*id, format!("sim:{id}"))))
                .session_lifetime(self.setup.session_lifetime)
                .quiesce_after(self.setup.settings.quiesce_after().unwrap_or(Duration::ZERO));
        let is_initial = (self.selected as u64) < self.setup.groups;
        let is_mistake = self.recreates_groups(node) && is_initial;
        let may_found = !self.node(node).is_wiped || first_disks.contains(&node) || is_mistake;
        if founders.contains(&node) && may_found { options } else { options.join() }
    }

    /// Tells a host of several Raft groups, after its start, which of them to run and which to destroy.
    pub(super) fn send_groups_to_host(&mut self, node: NodeId) {
        for group in self.groups.iter_mut().filter(|group| group.stopped_on == Some(node)) {
            group.stopped_on = None;
            group.opens_again = false;
        }
        for group in 0..self.groups.len() {
            self.with_group(group, |sim| match sim.group().ends.get(&node) {
                None => sim.start_hosting_group(node),
                Some(DestroyProgress::Wanted) => {
                    sim.send_group_command_to_host(node, |_, id, _| HostCommand::Destroy(id))
                }
                Some(DestroyProgress::Done) => sim.send_group_command_to_host(node, |sim, id, process| {
                    HostCommand::Revive(id, sim.open_machine(node, process), sim.group_options(node))
                }),
                Some(DestroyProgress::Forgotten) => {}
            });
        }
    }

    /// Checks the groups that a host reports when it starts.
    pub(super) fn check_hosted_groups(&self, node: NodeId, groups: &[GroupId]) {
        for group in &self.groups {
            if group.ends.get(&node) == Some(&DestroyProgress::Done) && groups.contains(&group.id) {
                let what = format!("n{node} had destroyed group {}, but has it when it starts", group.id);
                self.checks.flag_violation("destroyed_for_good", Some(node), what);
            }
        }
    }

    /// Handles a group that has stopped while its host runs. If the simulation did not order that, the group is started
    /// again.
    pub(super) fn on_group_stopped(&mut self, node: NodeId, group: GroupId, reason: &StopReason) {
        self.checks.on_group_stop(group, node);
        self.tally.group_stops += 1;
        let place = super::invariant_checks::group_index(group);
        let is_held = self.groups[place].stopped_on == Some(node);
        self.check_group_stop(node, group, reason, is_held);
        let is_held = is_held && !std::mem::take(&mut self.groups[place].opens_again);
        if !is_held {
            self.groups[place].stopped_on.take_if(|stopped| *stopped == node);
        }
        if !self.node(node).is_leaving && !is_held && !self.groups[place].ends.contains_key(&node) {
            self.with_group(place, |sim| sim.start_hosting_group(node));
        }
    }

    /// Checks that an order or a fault explains why a group has stopped. `is_held` says that its handles were dropped on purpose.
    pub(super) fn check_group_stop(&self, node: NodeId, group: GroupId, reason: &StopReason, is_held: bool) {
        let may_be = match reason {
            StopReason::Log(error) => self.node(node).may_stop_for_log(error),
            StopReason::Snapshot(error) => self.node(node).may_report_snapshot_damage(error),
            StopReason::Machine(_) => self.node(node).disk_has_failed(),
            StopReason::ShutDown => true,
            StopReason::Dropped => is_held,
            _ => false,
        };
        if !may_be {
            self.checks.flag_violation("stop", Some(node), format!("group {group} of n{node} stopped: {reason}"));
        }
    }

    /// Handles a group that cannot start. Returns whether the whole server has to restart.
    pub(super) fn on_group_start_failure(&mut self, node: NodeId, group: GroupId, error: &GroupError) -> bool {
        let damaged = self.node(node).disk_is_damaged;
        let may_be = match error {
            // The group has not failed: a task that waits for the end of a group gets this error when the host stops.
            GroupError::HostStopped => return false,
            GroupError::Start(StartError::Log(LogError::Damaged { .. }) | StartError::NobodyToRepair { .. }) => damaged,
            GroupError::Start(StartError::Snapshot(error)) => self.node(node).may_report_snapshot_damage(error),
            GroupError::Start(StartError::Log(_) | StartError::Machine(_)) => self.node(node).disk_has_failed(),
            _ => false,
        };
        if !may_be {
            self.checks.flag_violation(
                "start",
                Some(node),
                format!("group {group} of n{node} does not start: {error}"),
            );
        }
        let is_refused = matches!(
            error,
            GroupError::Start(
                StartError::Log(LogError::Damaged { .. })
                    | StartError::Snapshot(SnapshotError::Damaged { .. })
                    | StartError::NobodyToRepair { .. }
            )
        );
        self.node_mut(node).is_lost |= is_refused && may_be;
        true
    }

    /// Handles the result of destroying a group. Returns whether the whole server has to restart.
    pub(super) fn on_group_destroyed(&mut self, node: NodeId, group: GroupId, result: Result<(), GroupError>) -> bool {
        let end = match result {
            // The server may crash after destroying the group and before confirming that. The repeated order then fails
            // with `Destroyed`, which counts as success.
            Ok(()) | Err(GroupError::Destroyed { .. }) => {
                self.checks.on_destroyed(group, node);
                self.tally.groups_destroyed += 1;
                DestroyProgress::Done
            }
            // The host never had the group.
            Err(GroupError::Unknown { .. }) => DestroyProgress::Forgotten,
            Err(error) => return self.on_group_start_failure(node, group, &error),
        };
        self.groups[super::invariant_checks::group_index(group)].ends.insert(node, end);
        false
    }

    /// Checks the attempt to create a destroyed group again, which must fail.
    pub(super) fn check_recreation_refused(&self, node: NodeId, group: GroupId, result: Result<(), GroupError>) {
        let what = match result {
            Err(GroupError::Destroyed { .. } | GroupError::HostStopped) => return,
            Err(error) => error.to_string(),
            Ok(()) => "it was created again".to_owned(),
        };
        let what = format!("n{node} had destroyed group {group}, and was asked to create it again: {what}");
        self.checks.flag_violation("destroyed_for_good", Some(node), what);
    }

    /// Records that a server no longer remembers its destroyed groups, nor those that it has founded, because its disk was
    /// emptied.
    pub(super) fn forget_tombstones(&mut self, node: NodeId) {
        for group in &mut self.groups {
            group.first_disks.remove(&node);
        }
        self.groups
            .iter_mut()
            .filter_map(|group| group.ends.get_mut(&node))
            .for_each(|end| *end = DestroyProgress::Forgotten);
    }

    /// Creates a group, or destroys one on some or all servers.
    pub(super) fn create_or_destroy_group(&mut self, victim: NodeId, how: u64) {
        let founders: Vec<NodeId> = self
            .nodes
            .iter()
            .filter(|node| node.id.get() <= self.setup.founders && node.is_intact())
            .map(|node| node.id)
            .collect();
        let alive = self.groups.iter().filter(|group| !group.is_over).count();
        match how % 4 {
            0 | 1 if self.groups.len() < GROUPS_MAX && founders.len() >= FOUNDERS_MIN => {
                self.create_group(founders);
                self.tally.groups_begun += 1;
                self.with_group(self.groups.len() - 1, |sim| sim.add_clients(sim.setup.clients));
            }
            2 if alive > 2 && self.selected > 0 && !self.group().is_over => {
                self.group_mut().is_over = true;
                self.ids().into_iter().for_each(|node| self.destroy_group(node));
            }
            _ if self.selected > 0 && self.has_majority_without(victim) => self.destroy_group(victim),
            _ => {}
        }
    }

    /// Lets all clients of a group pause at random. The first group never pauses.
    pub(super) fn maybe_pause_group_clients(&mut self) {
        if self.selected > 0 && self.chance.happens(SLEEP_PARTS) {
            let until_us = self.now_us() + self.chance.between(SLEEP_US);
            self.group_mut().sleeps_until_us = until_us;
        }
    }

    /// Checks after the faults that all destroyed groups are gone.
    pub(super) fn check_tombstones(&mut self, limit: Duration) -> Result<(), Violation> {
        for place in 0..self.groups.len() {
            self.with_group(place, |sim| {
                sim.check(limit, "a group is destroyed after the faults", |sim| {
                    sim.group()
                        .ends
                        .iter()
                        .all(|(node, end)| *end != DestroyProgress::Wanted || sim.node(*node).is_lost)
                })?;
                let gone = sim.running().into_iter().find(|seen| sim.group().ends.contains_key(&seen.node));
                match gone {
                    None => Ok(()),
                    Some(seen) => {
                        let what = format!("group {} runs where it was destroyed: {seen}", sim.group().id);
                        Err(Violation { invariant: "destroyed_for_good", node: Some(seen.node), what })
                    }
                }
            })?;
        }
        Ok(())
    }
}
