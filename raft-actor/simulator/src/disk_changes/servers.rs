//! The servers and their processes.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt;
use raft_actor::internal::clock::Clock;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::{GroupId, NodeId, Placement, RaftHandle, RaftHost, StartError, StopReason};

use super::clients::Journal;
use super::network::Endpoint;
use super::{Event, ServerId, World};
use crate::task_set::TaskSet;
use crate::virtual_time::{NodeClock, WorkDurationRange};

/// A machine with one disk.
pub(super) struct Server {
    pub(super) node: NodeId,
    pub(super) address: String,
    disk: SimDisk,
    clock: Arc<NodeClock>,
    pub(super) process: Option<Process>,
    /// When the process is started, if none runs.
    pub(super) starts_at_us: u64,
    pub(super) paused_until_us: u64,
    /// Whether the machine refuses connections while no process runs, instead of staying silent.
    pub(super) has_power: bool,
    alarm_at_us: Option<u64>,
}

pub(super) struct Process {
    pub(super) program: Rc<Program>,
    pub(super) endpoint: Endpoint,
    pub(super) tasks: TaskSet,
}

/// What the application on a server keeps in memory.
#[derive(Default)]
pub(super) struct Program {
    pub(super) host: OnceCell<RaftHost>,
    pub(super) handles: RefCell<BTreeMap<GroupId, RaftHandle<Journal>>>,
    /// The groups that are being opened, created or destroyed.
    pub(super) busy: RefCell<BTreeSet<GroupId>>,
}

impl Program {
    /// Returns why the host or one of its members has stopped.
    fn stop_reason(&self) -> Option<StopReason> {
        let of_member = || self.handles.borrow().values().find_map(|handle| handle.stopped().now_or_never());
        self.host.get()?.stopped().now_or_never().or_else(of_member)
    }
}

impl World {
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        (1..=self.habits.hosts).map(NodeId::new).collect()
    }

    /// Returns the server that the operator has installed last for this node.
    pub(super) fn current(&self, node: NodeId) -> ServerId {
        self.servers.iter().rposition(|server| server.node == node).expect("each node has a server")
    }

    pub(super) fn is_replaced(&self, server: ServerId) -> bool {
        self.current(self.servers[server].node) != server
    }

    pub(super) fn addresses(&self, nodes: impl IntoIterator<Item = NodeId>) -> BTreeMap<NodeId, String> {
        nodes.into_iter().map(|node| (node, self.servers[self.current(node)].address.clone())).collect()
    }

    /// Returns the process of a server, unless it is paused.
    pub(super) fn running(&self, server: ServerId) -> Option<&Process> {
        let server = &self.servers[server];
        let is_paused = server.paused_until_us > self.time.now();
        if is_paused { None } else { server.process.as_ref() }
    }

    /// Installs a server with an empty disk. It takes over the given address, or gets a new one.
    pub(super) fn add_server(&mut self, node: NodeId, address: Option<String>) -> ServerId {
        let id = self.servers.len();
        let seed = self.chance.number();
        let sync = WorkDurationRange { min_us: 80, max_us: self.habits.delay_us_max };
        self.servers.push(Server {
            node,
            address: address.unwrap_or_else(|| format!("server:{id}")),
            disk: SimDisk::new(seed),
            clock: Arc::new(NodeClock::new(self.time.clone(), seed, sync)),
            process: None,
            starts_at_us: 0,
            paused_until_us: 0,
            has_power: true,
            alarm_at_us: None,
        });
        self.checks.lock().nodes.push(node);
        id
    }

    /// Starts a process whose time has come. Only a replaced server may stop by itself, when the others refuse its disk.
    pub(super) fn supervise(&mut self, id: ServerId) {
        match &self.servers[id].process {
            Some(process) => match process.program.stop_reason() {
                Some(StopReason::SecondFounding { .. }) if self.is_replaced(id) => self.crash(id, true, u64::MAX),
                Some(reason) => self.checks.lock().flag("stop", id, format!("has stopped: {reason}")),
                None => {}
            },
            None if self.servers[id].starts_at_us <= self.time.now() => self.start(id),
            None => {}
        }
    }

    fn start(&mut self, id: ServerId) {
        self.note(id, "starts", 0);
        let server = &self.servers[id];
        let endpoint = Endpoint::default();
        let builder = RaftHost::builder()
            .node(server.node)
            .transport(endpoint.transport(&server.address))
            .peers(self.addresses(self.nodes()))
            .found_if_empty()
            .disk(server.disk.process())
            .data_dir("/data")
            .log_segment_bytes(64 << 10)
            .clock(Clock::of(Arc::clone(&server.clock) as _))
            .observer(self.checks.observer(id))
            .settings(self.habits.settings.clone())
            .lease_reads(self.habits.lease_drift_percent_max)
            .placement(Placement::current_thread().group_threads(self.habits.group_threads))
            .seed(self.chance.number());
        let builder = if id as u64 >= self.habits.hosts { builder.join() } else { builder };
        let process = Process { program: Rc::default(), endpoint, tasks: TaskSet::new() };
        let program = Rc::clone(&process.program);
        let checks = self.checks.clone();
        let is_replaced = self.is_replaced(id);
        process.tasks.spawn(async move {
            match builder.start_host().await {
                Ok(host) => drop(program.host.set(host)),
                Err(StartError::SecondFounding { .. }) if is_replaced => {}
                Err(error) => checks.lock().flag("start", id, format!("does not start: {error}")),
            }
        });
        self.servers[id].process = Some(process);
        self.servers[id].has_power = true;
    }

    /// Kills a server's process, or cuts its power.
    pub(super) fn crash(&mut self, id: ServerId, keeps_power: bool, starts_at_us: u64) {
        self.note(id, if keeps_power { "crashes" } else { "loses its power" }, 0);
        let server = &mut self.servers[id];
        if keeps_power {
            server.disk.kill_process();
        } else {
            server.disk.crash_machine();
        }
        server.has_power = keeps_power;
        server.starts_at_us = starts_at_us;
        server.paused_until_us = 0;
        self.close_incoming(id, |_| true);
        self.servers[id].process = None;
        self.servers[id].clock.drop_timers();
    }

    /// Runs a server's process until it has no work left.
    pub(super) fn run_server(&mut self, id: ServerId) {
        if self.running(id).is_none() {
            return;
        }
        self.servers[id].clock.wake_due_timers();
        while let Some(process) = self.servers[id].process.as_mut().filter(|process| process.tasks.is_runnable()) {
            if process.tasks.run().is_err() {
                return self.checks.lock().flag("rest", id, "never finishes its work".to_owned());
            }
            self.execute_transport_calls(id);
        }
        let server = &mut self.servers[id];
        if let Some(next) = server.clock.next_timer_expiry()
            && server.alarm_at_us.is_none_or(|armed| next < armed || armed <= self.time.now())
        {
            server.alarm_at_us = Some(next);
            self.schedule_at(next, id, Event::Alarm);
        }
    }
}
