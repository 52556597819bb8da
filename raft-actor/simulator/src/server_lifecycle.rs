//! Starts, stops, crashes and pauses servers.

use std::sync::Arc;

use raft_actor::consensus::NodeId;
use raft_actor::internal::clock::Clock;
use raft_actor::log_storage::LogError;
use raft_actor::state_machine::SnapshotError;
use raft_actor::{Placement, RaftHost, StartError, StopReason};

use super::any_types::{Handle, MachinePlace};
use super::disk_readers::GROUP;
use super::event_loop::{Engine, Event, Node, node_index};
use super::faults::{FaultKind, FaultTally};
use super::server_process::{Process, ProcessReport};

/// The server's data directory on its simulated disk.
pub(super) const DATA_DIRECTORY: &str = "/data";
/// Maximum size of a log segment. It is small, so that a short run uses many segments.
pub(super) const SEGMENT_BYTES: u64 = 64 << 10;
/// How long the supervisor of a process takes to start it again, in microseconds.
const RESTART_DELAY_US: std::ops::RangeInclusive<u64> = 5_000..=400_000;
/// Probability that a server stays down for a long time before it restarts, in parts per million. It applies only if
/// leaders replace absent voters.
const LONG_ABSENCE_PARTS: u32 = 200_000;

impl Node {
    pub(super) fn is_up(&self) -> bool {
        self.process.is_some()
    }

    /// Returns whether this server's disk has lost nothing.
    pub(super) fn is_intact(&self) -> bool {
        !self.is_lost && !self.is_wiped && !self.disk_is_damaged && !self.rot.has_damaged_snapshot()
    }

    /// Returns whether this server has lost data that its peers can restore.
    pub(super) fn may_be_repaired(&self) -> bool {
        self.disk_is_damaged && !self.is_lost && !self.is_wiped
    }

    pub(super) fn is_runnable(&self) -> bool {
        self.pauses == 0 && self.process.as_ref().is_some_and(Process::is_runnable)
    }
}

impl Engine {
    pub(crate) fn ids(&self) -> Vec<NodeId> {
        self.nodes.iter().map(|node| node.id).collect()
    }

    /// Returns whether there are more groups than a seed chooses by itself.
    pub(super) fn has_many_groups(&self) -> bool {
        self.setup.groups > 4
    }

    pub(crate) fn is_up(&self, node: impl Into<NodeId>) -> bool {
        self.node(node.into()).is_up()
    }

    pub(crate) fn is_lost(&self, node: impl Into<NodeId>) -> bool {
        self.node(node.into()).is_lost
    }

    pub(crate) fn exit_reason(&self, node: impl Into<NodeId>) -> Option<&str> {
        self.node(node.into()).exit_reason.as_deref()
    }

    pub(crate) fn start(&mut self, node: impl Into<NodeId>) {
        self.start_in(node, "simulated");
    }

    pub(crate) fn start_in(&mut self, node: impl Into<NodeId>, cluster: &str) {
        self.start_process(node.into(), cluster);
    }

    fn start_process(&mut self, id: NodeId, cluster: &str) {
        if self.node(id).is_up() || self.node(id).is_lost || (self.setup.runs_program && self.program.is_none()) {
            return;
        }
        let seed = self.chance.number();
        let (founders, joins) = self.start_options(id);
        let peers: Vec<_> = founders.into_iter().map(|peer| (peer, format!("sim:{peer}"))).collect();
        let checks = self.checks_of(id);
        let observer = self.observer_of(id);
        let node = &mut self.nodes[node_index(id)];
        node.run += 1;
        node.failures_before = node.disk_failure_count();
        node.rot.on_process_start();
        let run = node.run;
        let disk = node.disk.process();
        checks.on_start(id, run);
        let is_upgraded_later = self.setup.upgrades && node.run == 1 && !joins;
        node.old_build = None;
        let mut machine = |disk| {
            let place =
                MachinePlace { member: (GROUP, id), run, checks: checks.clone(), saves_alike: self.setup.saves_alike };
            self.setup.machine.open_observed(disk, node.build.machine.as_deref(), place, &mut |own| {
                let runs_old_build = is_upgraded_later && node.version.is_none();
                node.old_build = if runs_old_build { own.checked_sub(1) } else { None };
                node.version.or(node.old_build)
            })
        };
        let machine = (self.setup.groups == 1 && !self.setup.runs_program).then(|| machine(&disk));
        let builder = RaftHost::builder()
            .node(id)
            .cluster(cluster)
            .transport(self.network.with_checks(checks.clone()).transport(id, node.run, self.setup.piece_bytes_max))
            .peers(peers)
            .found_if_empty()
            .disk(Arc::clone(&disk))
            .data_dir(DATA_DIRECTORY)
            .log_segment_bytes(SEGMENT_BYTES)
            .log_cache_bytes(self.setup.log_cache_bytes)
            .clock(Clock::of(Arc::clone(&node.clock) as _))
            .observer(observer)
            .settings(self.setup.settings.clone())
            .election_priority(node.build.priority.unwrap_or(self.setup.settings.election_priority))
            .lease_reads(self.setup.lease_drift_percent_max)
            .session_lifetime(self.setup.session_lifetime)
            .add_nodes(self.setup.autopilot.adds_nodes)
            .replace_after(self.setup.autopilot.replaces_after)
            .stagger_snapshots_from(if self.setup.staggers_snapshots { 0 } else { u64::MAX })
            .spread_leaders(self.setup.spreads_leaders)
            .placement(Placement::current_thread().group_threads(self.setup.group_threads))
            .executable(node.build.number)
            .index_after_recovery(Some(self.checks.history_begins_after(GROUP)).filter(|index| index.get() > 0))
            .seed(seed);
        let interval = std::time::Duration::from_secs(if self.setup.runs_program { 4 } else { 1 });
        let builder = if self.keeps_default_state_checks { builder } else { builder.check_state_every(interval) };
        let builder = if node.build.holds_revision { builder.commands_version_max(u32::MAX - 1) } else { builder };
        let builder = self.setup.configure_builds(builder);
        let builder = if joins { builder.join() } else { builder };
        node.process = Some(match (machine, &self.program) {
            (_, Some(program)) => Process::with_program(program(id, builder), disk),
            (Some(machine), None) => Process::new(builder, disk, machine),
            (None, None) => Process::with_groups(builder, disk),
        });
        if self.setup.groups > 1 {
            self.send_groups_to_host(id);
        }
        // The connections of an earlier run are closed. Connect this server to all others, and all others to this one.
        for other in self.ids() {
            if other != id {
                self.network.request_connection((id, other));
                self.network.request_connection((other, id));
            }
        }
    }

    pub(crate) fn install_version(&mut self, node: impl Into<NodeId>, version: u32) {
        self.node_mut(node.into()).version = Some(version);
    }

    pub(crate) fn crash(&mut self, node: impl Into<NodeId>) {
        let id = node.into();
        if self.node(id).is_up() {
            self.node(id).disk.kill_process();
            self.end_process(id, true);
        }
    }

    /// Upgrades the servers that were no members when the group began a later version, as an operator would before adding
    /// them again. Their old build could not apply the log.
    pub(super) fn upgrade_non_members(&mut self) {
        for at in 0..self.nodes.len() {
            let Node { id, old_build, .. } = self.nodes[at];
            if old_build.is_some_and(|version| self.is_up(id) && version < self.checks.version_in_use(GROUP)) {
                self.crash(id);
                self.start(id);
            }
        }
    }

    pub(crate) fn crash_in_silence(&mut self, node: impl Into<NodeId>) {
        let id = node.into();
        if self.node(id).is_up() {
            self.node(id).disk.kill_process();
            self.end_process(id, false);
        }
    }

    pub(crate) fn shut_down(&mut self, node: impl Into<NodeId>) -> bool {
        let id = node.into();
        let Some(process) = self.node(id).process.as_ref().filter(|process| process.has_started()) else {
            return false;
        };
        process.shut_down();
        self.node_mut(id).is_leaving = true;
        true
    }

    pub(crate) fn crash_machine(&mut self, node: impl Into<NodeId>) {
        let id = node.into();
        self.node(id).disk.crash_machine();
        self.checks.trace_event(Some(id), "loses its power", 0);
        self.end_process(id, false);
    }

    pub(crate) fn wipe(&mut self, node: impl Into<NodeId>) {
        let id = node.into();
        let had_vote = id.get() <= self.setup.founders || self.checks.is_voter(id);
        let node = self.node_mut(id);
        node.is_wiped = true;
        node.has_lost_its_vote |= had_vote;
        self.end_process(id, true);
        self.node(id).disk.wipe();
        self.checks.on_wipe(id);
        self.forget_tombstones(id);
        self.drop_messages_of(id);
    }

    /// Returns the handle to the group's member on this server. Returns `None` if no member runs there, or if the
    /// server has the disk of another history.
    pub(super) fn handle(&self, id: NodeId) -> Option<Handle> {
        if self.is_foreign(id) {
            return None;
        }
        self.node(id).process.as_ref()?.handles.get(&self.group().id).cloned()
    }

    /// Adds the failures that occurred on the simulated disks to `tally`.
    pub(super) fn count_disk_faults(&self, tally: &mut FaultTally) {
        for node in &self.nodes {
            let happened = node.disk.happened();
            tally.add(FaultKind::FailedSync, happened.failed_syncs);
            tally.add(FaultKind::FailedRead, happened.failed_reads);
            tally.add(FaultKind::FullDisk, happened.full_writes);
            tally.add(FaultKind::BitFlip, happened.flipped_bits);
            tally.add(FaultKind::WipedDisk, happened.wipes);
            tally.lost_sectors += happened.lost_sectors;
        }
    }

    /// Ends a process. Its disk and its network are disconnected before or right after this, so nothing that it still
    /// does has an effect.
    pub(super) fn end_process(&mut self, id: NodeId, peers_are_told: bool) {
        self.forward_exit(id);
        self.disconnect(id, peers_are_told);
        self.checks.on_crash(id);
        let node = &mut self.nodes[node_index(id)];
        let process = node.process.take();
        drop(process);
        node.is_leaving = false;
        node.clock.drop_timers();
        node.pauses = 0;
    }

    pub(crate) fn pause(&mut self, node: impl Into<NodeId>) {
        self.node_mut(node.into()).pauses += 1;
    }

    pub(crate) fn resume(&mut self, node: impl Into<NodeId>) {
        let node = self.node_mut(node.into());
        node.pauses = node.pauses.saturating_sub(1);
    }

    /// Schedules a restart of the server after a random delay.
    pub(super) fn schedule_restart(&mut self, id: NodeId) {
        if self.node(id).start_is_planned || self.node(id).is_lost {
            return;
        }
        self.node_mut(id).start_is_planned = true;
        let mut delay = self.chance.between(RESTART_DELAY_US);
        if let Some(after) = self.setup.autopilot.replaces_after
            && self.chance.happens(LONG_ABSENCE_PARTS)
        {
            // Stay down for so long that the leader may replace this server with another one.
            delay += self.chance.between(1..=3) * after.as_micros() as u64;
        }
        self.schedule_in(delay, Event::Start { node: id });
    }

    /// Handles what has happened while a node's process ran, for example that it has started or stopped.
    pub(super) fn handle_reports(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let id = node.id;
        if node.process.is_some() && node.disk.was_killed_as_scheduled() {
            node.exit_reason = Some("it died in the middle of a change to its disk".to_owned());
            self.tally.count(FaultKind::Crash);
            return self.restart_failed_process(id);
        }
        // After its peers have restored what it had lost, the disk counts as healthy.
        node.disk_is_damaged = node.disk_is_damaged && (node.rot.has_damaged_log() || !self.checks.is_intact(id));
        self.forget_rot_of_replaced_snapshot(id);
        while let Some(report) = self.nodes[at].process.as_mut().and_then(Process::take_report) {
            if self.is_foreign(id) { self.on_foreign_report(id, report) } else { self.on_report(id, report) }
        }
        self.watch_new_members(at);
    }

    /// Ends a process that cannot continue, and schedules its restart.
    fn restart_failed_process(&mut self, id: NodeId) {
        self.end_process(id, true);
        self.schedule_restart(id);
    }

    fn on_report(&mut self, id: NodeId, report: ProcessReport) {
        match report {
            ProcessReport::Started(_) if self.setup.runs_program => self.checks.on_log_opened(id),
            ProcessReport::GroupStopped(group, reason) if self.setup.runs_program => {
                self.on_member_stopped(id, group, &reason)
            }
            ProcessReport::Started(groups) => self.check_hosted_groups(id, &groups),
            ProcessReport::Fails(error) => {
                self.on_start_failure(id, &error);
                self.restart_failed_process(id);
            }
            ProcessReport::Stopped(reason) => self.on_stopped(id, &reason),
            ProcessReport::Runs(group, handle) => {
                if let Some(process) = &mut self.node_mut(id).process {
                    process.handles.insert(group, handle);
                }
                self.listen(id, group);
                self.start_applications(id, group);
            }
            ProcessReport::GroupStopped(group, reason) => {
                if let Some(process) = &mut self.node_mut(id).process {
                    process.remove_group(group);
                }
                self.on_group_stopped(id, group, &reason);
            }
            ProcessReport::GroupFails(group, error) => {
                if self.on_group_start_failure(id, group, &error) {
                    self.node_mut(id).exit_reason = Some(error.to_string());
                    self.node(id).disk.kill_process();
                    self.restart_failed_process(id);
                }
            }
            ProcessReport::Destroyed(group, result) => {
                if self.on_group_destroyed(id, group, result) {
                    self.node(id).disk.kill_process();
                    self.restart_failed_process(id);
                }
            }
            ProcessReport::Revived(group, result) => self.check_recreation_refused(id, group, result),
        }
    }

    fn on_start_failure(&mut self, id: NodeId, error: &StartError) {
        let node = &mut self.nodes[node_index(id)];
        let is_refused = matches!(
            &error,
            StartError::Log(LogError::Damaged { .. })
                | StartError::Snapshot(SnapshotError::Damaged { .. })
                | StartError::NobodyToRepair { .. }
        );
        let may_be = match &error {
            StartError::Log(LogError::Damaged { .. }) | StartError::NobodyToRepair { .. } => node.disk_is_damaged,
            StartError::Snapshot(error) => node.may_report_snapshot_damage(error) || node.build.may_refuse(error),
            StartError::Log(_) | StartError::Machine(_) => node.disk_has_failed(),
            // The host has stopped while the program opened its groups.
            StartError::Crashed if self.setup.runs_program => node.disk_has_failed(),
            // The program's operator has to follow this advice.
            StartError::SecondExecutable { .. } => self.setup.runs_program,
            _ => false,
        };
        if !may_be {
            self.checks.flag_violation("start", Some(id), format!("n{id} does not start: {error}"));
        }
        node.is_lost |= is_refused && may_be;
        node.exit_reason = Some(error.to_string());
    }

    pub(super) fn on_stopped(&mut self, id: NodeId, reason: &StopReason) {
        let node = &mut self.nodes[node_index(id)];
        let may_be = match &reason {
            StopReason::Log(error) => node.may_stop_for_log(error),
            StopReason::Snapshot(error) => node.may_report_snapshot_damage(error) || node.build.may_refuse(error),
            StopReason::Machine(_) => node.disk_has_failed(),
            StopReason::ShutDown => true,
            _ => false,
        };
        let is_for_rot = matches!(&reason, StopReason::Log(error) if matches!(**error, LogError::Damaged { .. }));
        self.tally.stops_for_rot += u64::from(is_for_rot);
        if !may_be {
            self.checks.flag_violation("stop", Some(id), format!("n{id} stopped: {reason}"));
        }
        self.tally.stops += 1;
        self.tally.add(FaultKind::CleanShutdown, u64::from(matches!(reason, StopReason::ShutDown)));
        node.exit_reason = Some(reason.to_string());
        node.disk.kill_process();
        self.restart_failed_process(id);
    }
}
