//! Runs a program on each server that starts the host and manages its groups itself. The feature `sim` of `raft-actor-entities` is built
//! on this. It is no part of the API.
//!
//! The faults and the checks of Raft are those of every run. The checks of state machines and clients are left to the program.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use raft_actor::backup::BackupStream;
use raft_actor::consensus::{Configuration, GroupId, LogIndex, NodeId, Term};
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::{ApplyContext, HostBuilder, RaftHost, StartError, StateMachine, StopReason};
use serde::{Deserialize, Serialize};

use super::event_loop::Engine;
use crate::disk_readers::GROUP;
use crate::event_loop::{Event, Node};
use crate::server_lifecycle::DATA_DIRECTORY;
use crate::server_process::ProcessReport;
use crate::sim_setup::SimSetup;
use crate::{
    Failure, Fault, FaultKind, ObservedState, RareSituationCounts, Report, Request, Sim, SimCluster, SimRng, Violation,
};

/// Starts a host. The builder has the server's network, disk and clock.
pub type Program = Box<dyn Fn(NodeId, HostBuilder) -> LocalBoxFuture<'static, Result<RaftHost, StartError>>>;

/// Servers that run a program.
pub type World = Sim<NoMachine>;

/// Takes the place of the state machine, because the program brings its own.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct NoMachine;

impl StateMachine for NoMachine {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}

    fn query(&self, (): ()) {}
}

/// What the checks have seen of a group, in its steps and on the disks.
#[derive(Debug)]
pub struct ObservedGroup {
    /// The last committed configuration, and the later ones that may still be committed.
    pub configurations: Vec<Configuration>,
    /// The members that run.
    pub running: Vec<ObservedState>,
    /// The last committed entry, as far as any server has known.
    pub committed: LogIndex,
    /// The committed verdicts of state checks, in MessagePack, with their indexes.
    pub verdicts: Vec<(LogIndex, Vec<u8>)>,
    /// The latest term that has had a leader, however briefly.
    pub led_through: Term,
    /// The servers whose disks hold a member.
    pub stored: BTreeSet<NodeId>,
    /// The servers whose members have entries, and have lost none that the group counts on.
    pub complete: BTreeSet<NodeId>,
    pub(crate) with_suffrage: BTreeSet<NodeId>,
    /// A server that has destroyed its member while that was a voter.
    pub destroyed_voter: Option<NodeId>,
}

impl SimCluster<NoMachine> {
    /// Runs a script, which has to [install](World::install_program) the program.
    pub fn run_program(
        &self,
        seed: u64,
        script: impl FnOnce(&mut World) -> Result<(), Violation> + Send,
    ) -> Result<Report, Box<Failure>> {
        let mut setup = SimSetup { runs_program: true, members_change: false, ..self.setup(seed) };
        if self.settings.is_none() {
            // Programs have many groups, whose heartbeats and tiny chunks would take most of the run. They also count in election timeouts.
            let timeout_ms = setup.settings.election_timeout_ms_min.clamp(300, 500);
            setup.settings.election_timeout_ms_min = timeout_ms;
            setup.settings.heartbeat_ms = timeout_ms / 3;
            setup.piece_bytes_max += 1_000;
            setup.group_threads = *SimRng::for_purpose(seed, 8).pick(&[1, 1, 2]);
        }
        setup.lease_drift_percent_max = None;
        setup.clock_bound = None;
        setup.session_lifetime = Duration::from_secs(3_600);
        self.run_on_own_thread(setup, seed, |_: usize, _: &mut SimRng| Request::Read(()), script)
    }
}

impl World {
    /// Starts the program on all servers, and schedules the faults. The script has to change the members and to wipe disks itself.
    pub fn install_program(&mut self, program: Program, faults: &[Fault]) {
        self.engine.program = Some(program);
        self.engine.checks.expect_program();
        self.engine.plan_faults(faults);
        self.engine.ids().into_iter().for_each(|id| self.engine.start(id));
    }

    /// Schedules further faults, each this much later than planned.
    pub fn add_faults(&mut self, faults: &[Fault], delay: Duration) {
        let delayed = |fault: &Fault| Fault { at_us: fault.at_us + delay.as_micros() as u64, ..fault.clone() };
        self.engine.plan_faults(&Vec::from_iter(faults.iter().map(delayed)));
    }

    /// Sets no interval for state checks on the servers that start from now on.
    pub fn keep_default_state_checks(&mut self) {
        self.engine.keeps_default_state_checks = true;
    }

    /// Tells the checks that the servers run different builds, one at a time.
    pub fn expect_standbys(&mut self) {
        self.engine.checks.expect_standbys();
    }

    /// Returns a cell that tells a state machine on which server it runs.
    pub fn running_server(&self) -> Rc<Cell<NodeId>> {
        Rc::clone(&self.engine.running_server)
    }

    /// Returns a server's disk, to look at it.
    pub fn disk(&self, node: NodeId) -> SimDisk {
        self.engine.node(node).disk.clone()
    }

    /// Removes the files with this prefix from the data directory of a running server. A failing disk may keep them.
    pub fn remove_files(&self, node: NodeId, prefix: &str) {
        let Some(process) = &self.engine.node(node).process else { return };
        let disk = process.disk();
        let directory = Path::new(DATA_DIRECTORY);
        for name in disk.list(directory).into_iter().flatten().filter(|name| name.starts_with(prefix)) {
            drop(disk.remove(&directory.join(name)));
        }
    }

    /// Returns a function that tells the virtual time.
    pub fn true_clock(&self) -> Box<dyn Fn() -> Duration> {
        let time = self.engine.time.clone();
        Box::new(move || Duration::from_micros(time.now()))
    }

    /// Sets by how many seconds a server's calendar is ahead of the [true date](Self::true_date). Its monotonic clock stays as it is.
    pub fn set_calendar_error(&mut self, node: NodeId, seconds: i64) {
        self.engine.node(node).clock.set_calendar_error(seconds);
    }

    /// Returns what a correct calendar shows.
    pub fn true_date(&self) -> std::time::SystemTime {
        let start = Duration::from_secs(crate::virtual_time::CALENDAR_START_S);
        std::time::UNIX_EPOCH + start + Duration::from_micros(self.engine.time.now())
    }

    /// Returns what a server's calendar shows.
    pub fn calendar(&self, node: NodeId) -> std::time::SystemTime {
        std::time::UNIX_EPOCH
            + raft_actor::internal::clock::TimeSource::calendar_since_1970(&*self.engine.node(node).clock)
    }

    /// Runs a task in a server's process. It is dropped when that ends.
    pub fn spawn_on(&self, node: NodeId, task: LocalBoxFuture<'static, ()>) {
        if let Some(process) = &self.engine.node(node).process {
            process.spawn(task);
        }
    }

    /// Adds a line to the trace.
    pub fn note(&self, node: NodeId, what: &'static str) {
        self.engine.checks.trace_event(Some(node), what, 0);
    }

    /// Returns the counts of rare situations, so that the script can add its own.
    pub fn situations_mut(&mut self) -> &mut RareSituationCounts {
        &mut self.engine.situations
    }

    /// Counts a fault that the script has caused.
    pub fn count_fault(&mut self, kind: FaultKind) {
        self.engine.tally.count(kind);
    }

    /// Returns what the checks have seen of a group.
    pub fn observe_group(&self, group: GroupId) -> ObservedGroup {
        self.engine.checks.observe_group(group, &self.engine.ids())
    }

    /// Returns whether each group keeps a majority if this server is lost for good.
    pub fn can_spare(&self, node: NodeId) -> bool {
        self.engine.all_groups_can_spare(node)
    }

    /// Returns whether no server is shutting down, or is still at work that a fault has made slow, and whether the messages from before
    /// [`heal_all`](Self::heal_all) have arrived. A slow link may hold a write for seconds after its caller has given up.
    pub fn is_calm(&self) -> bool {
        let Engine { nodes, schedule, sent_amid_faults, .. } = &self.engine;
        let is_old_message =
            |event: &Event| matches!(event, Event::Deliver { number, .. } if number <= sent_amid_faults);
        nodes.iter().all(|node| !node.is_leaving && node.clock.work_time_left() < Duration::from_millis(1))
            && !schedule.events().any(is_old_message)
    }

    /// Cuts a server's power, until it is [switched on](Self::switch_on).
    pub fn switch_off(&mut self, node: NodeId) {
        self.engine.crash_machine(node);
        self.engine.node_mut(node).is_lost = true;
    }

    /// Starts a server that was switched off.
    pub fn switch_on(&mut self, node: NodeId) {
        self.engine.node_mut(node).is_lost = false;
        self.engine.start(node);
    }

    /// Starts a server with an empty disk, and with the option to join.
    pub fn join_with_new_disk(&mut self, id: NodeId) {
        self.engine.wipe(id);
        self.engine.checks.on_log_opened(id);
        self.engine.configure_to_join(id);
        let node = self.engine.node_mut(id);
        (node.is_wiped, node.disk_is_damaged, node.rot) = Default::default();
        self.switch_on(id);
    }

    /// Empties all disks, and starts one server from a backup of the only group.
    pub fn restore_onto(&mut self, node: NodeId, backup: BackupStream) -> Result<(), Violation> {
        self.engine.restore_alone(node, backup)
    }

    /// Restarts the servers that have not found the flipped bits on their disks yet.
    pub fn restart_damaged_servers(&mut self) {
        for id in self.engine.ids() {
            if self.engine.node(id).rot.has_damaged_log() || self.engine.node(id).rot.has_damaged_snapshot() {
                self.engine.crash(id);
                self.engine.start(id);
            }
        }
    }
}

impl Engine {
    pub(super) fn all_groups_can_spare(&self, victim: NodeId) -> bool {
        let can_spare = |group| {
            let seen = self.checks.observe_group(group, &self.ids());
            let stays = |id: &&NodeId| {
                **id != victim
                    && self.node(**id).is_intact()
                    && seen.complete.contains(id)
                    && seen.with_suffrage.contains(id)
            };
            let wishes = seen.configurations.iter().filter_map(|next| Some(&next.wish.as_ref()?.voters));
            let mut sets = seen.configurations.iter().flat_map(Configuration::voter_sets).chain(wishes);
            (group != GROUP && seen.stored.is_empty())
                || sets.all(|voters| 2 * voters.iter().filter(stays).count() > voters.len())
        };
        // A group may yet move to a server that has not found the damage on its disk.
        let hides_damage = |node: &Node| !node.is_lost && !node.is_intact();
        self.node(victim).is_intact()
            && !self.nodes.iter().any(hides_damage)
            && self.checks.groups().into_iter().all(can_spare)
    }

    /// Waits for the end of each member that a program has started, because the checks must know of it before the next one starts.
    pub(super) fn watch_new_members(&self, at: usize) {
        let Node { id, process: Some(process), .. } = &self.nodes[at] else { return };
        let node = *id;
        let Some(host) = process.host.get() else { return };
        for group in self.checks.take_new_members(node) {
            let Some(admin) = host.admins().into_iter().find(|admin| admin.group() == group) else {
                self.checks.on_member_end(group, node);
                continue;
            };
            let stopped = admin.stopped();
            let checks = self.checks.clone();
            process.spawn_report(async move {
                let reason = stopped.await;
                checks.on_member_end(group, node);
                ProcessReport::GroupStopped(group, reason)
            });
        }
    }

    /// A program starts its members again by itself, except for that of the first group, without which it ends.
    pub(super) fn on_member_stopped(&mut self, node: NodeId, group: GroupId, reason: &StopReason) {
        if group == GROUP && !matches!(reason, StopReason::ShutDown) {
            self.on_stopped(node, reason);
        } else {
            self.check_group_stop(node, group, reason, false);
        }
    }
}
