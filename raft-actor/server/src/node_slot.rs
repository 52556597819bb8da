//! Starts and stops a single node, while the other nodes of the same process continue.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError};

use raft_actor::internal::{ProgramFile, found_alone_unless_founded, watch_file};
use raft_actor::transport::Transport;
use raft_actor::{HostBuilder, RaftAdmin, StopReason};
use raft_transport::Tcp;
use raft_transport::tcp::AddressCheck;
use serde::Deserialize;
use tokio::sync::{Mutex, watch};

use super::application::{Application, Task};
use super::failure::Failure;
use super::fault_switch::FaultSwitch;
use super::history::History;
use super::service::{ApplicationPort, Founding, NodePlace, StartedNode, TaskFuture};
use crate::data_dir::{PROGRAM_FILE, write_record};
use crate::http::bodies::NodeCondition;

/// A fault that a user can cause or undo on a node, for demonstrations and tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ChaosAction {
    /// The node ends without notifying the others, as if its process were killed.
    Stop,
    /// The stopped node starts again with the data on its disk.
    Resume,
    /// The node stops and then starts again.
    Restart,
    /// The node hangs, as if its process were stopped by SIGSTOP.
    Pause,
    /// The node continues after a pause.
    Unpause,
    /// All messages from and to the node are lost.
    Isolate,
    /// Messages from and to the node arrive again.
    Heal,
}

/// Opens the node's Raft port.
type BindFn = Box<dyn Fn() -> Result<Tcp, Failure> + Send + Sync>;
/// Returns the settings of the node, except for its transport.
type BuildFn = Box<dyn Fn() -> HostBuilder + Send + Sync>;

/// A node of this process that can be stopped and started again, with everything that a new start needs.
pub(super) struct NodeSlot {
    application: Arc<Application>,
    place: NodePlace,
    bind: BindFn,
    build: BuildFn,
    /// The switch that pauses or cuts off the node. `None` if users may not stop, pause or cut off the node.
    switch: Option<Arc<FaultSwitch>>,
    node: watch::Sender<Option<StartedNode>>,
    /// The node's port if it listens on all interfaces and has no address for the others. Otherwise zero.
    port_without_host: AtomicU16,
    /// Held while the node is being started or stopped. Has the reason if it could not start again, and has to.
    turn: Mutex<Option<Failure>>,
    /// The past of the node, also across its restarts within this process.
    pub(super) history: Arc<History>,
    /// The messages to the recipients of an embedded node that have reached no gateway.
    pub(super) dropped_messages: AtomicU64,
    /// How to begin with new data. Only a node of `dev` has that advice.
    pub(super) fresh_start_advice: Option<Arc<str>>,
    /// The files that the options name, and that each start of the process reads.
    pub(super) files_of_operator: Vec<PathBuf>,
    /// The addresses of `--join` and `--peer`, except those that are known to be this node's.
    pub(super) listed_addresses: Vec<String>,
    /// Belongs to the transport of the latest start.
    address_check: std::sync::Mutex<Option<AddressCheck>>,
}

impl NodeSlot {
    pub(super) fn new(
        application: Arc<Application>,
        place: NodePlace,
        allows_chaos: bool,
        bind: impl Fn() -> Result<Tcp, Failure> + Send + Sync + 'static,
        build: impl Fn() -> HostBuilder + Send + Sync + 'static,
    ) -> Self {
        let bind = Box::new(bind);
        let build = Box::new(build);
        let switch = allows_chaos.then(Arc::default);
        Self {
            application,
            place,
            bind,
            build,
            switch,
            node: watch::Sender::new(None),
            port_without_host: AtomicU16::new(0),
            turn: Mutex::default(),
            history: Arc::default(),
            dropped_messages: AtomicU64::new(0),
            fresh_start_advice: None,
            files_of_operator: Vec::new(),
            listed_addresses: Vec::new(),
            address_check: std::sync::Mutex::default(),
        }
    }

    pub(super) fn id(&self) -> u64 {
        self.place.id
    }

    pub(super) fn allows_chaos(&self) -> bool {
        self.switch.is_some()
    }

    /// Opens the node's Raft port. The caller then passes the port to [`start`](Self::start).
    pub(super) fn bind(&self) -> Result<Tcp, Failure> {
        (self.bind)()
    }

    pub(super) async fn start(&self, tcp: Tcp) -> Result<(), Failure> {
        self.start_with_builder((self.build)(), tcp).await
    }

    /// Checks that the node knows where others reach it, which a founder has to.
    pub(super) fn check_address(&self) -> Result<(), String> {
        match self.port_without_host.load(Ordering::Relaxed) {
            0 => Ok(()),
            port => Err(format!(
                "this node listens on all interfaces, so it does not know where the others reach it. Start it with --peer \
                 {}=HOST:{port} beside --join",
                self.id()
            )),
        }
    }

    pub(super) fn address_check(&self) -> Option<AddressCheck> {
        self.address_check.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Starts the node again, so that it founds a cluster alone, unless `check` objects. If it cannot start, it has
    /// [stopped](Self::stopped).
    pub(super) async fn found_cluster_if(
        &self,
        check: fn(&RaftAdmin) -> Result<(), String>,
        founding: Founding,
    ) -> Result<(), String> {
        let mut turn = self.turn.lock().await;
        let waiting = self.started().ok_or("this node was stopped")?;
        check(&waiting.admin)?;
        if founding.awaits_restore && !self.application.service.has_entities() {
            return Err(
                "only a cluster of entities can wait for a restore. Run raftctl restore FILE --data-dir DIR".to_owned()
            );
        }
        *self.place.founding.lock().unwrap_or_else(PoisonError::into_inner) = Some(founding);
        waiting.shut_down().await;
        let started = async { self.start_with_builder(found_alone_unless_founded((self.build)()), self.bind()?).await };
        started.await.map_err(|failure| {
            self.node.send_replace(None);
            turn.insert(failure).to_string()
        })
    }

    async fn start_with_builder(&self, host: HostBuilder, mut tcp: Tcp) -> Result<(), Failure> {
        *self.address_check.lock().unwrap_or_else(PoisonError::into_inner) = Some(tcp.address_check());
        let Application { service, launch, .. } = &*self.application;
        let anywhere = tcp.address().parse::<SocketAddr>().ok().filter(|address| address.ip().is_unspecified());
        self.port_without_host.store(anywhere.map_or(0, |address| address.port()), Ordering::Relaxed);
        if let Some((path, reason)) = service.pending_restore(&self.place).zip(self.check_address().err()) {
            return Err(Failure::Restore { path, reason });
        }
        let host = match &self.switch {
            Some(switch) => host.transport(switch.wrap_transport(tcp)),
            None => host.transport(tcp),
        };
        let started = service.start(host, self.place.clone(), launch).await?;
        self.keep_files(&started.admin);
        self.node.send_replace(Some(started));
        Ok(())
    }

    /// Writes the record of the program, and lets the node look for the files of its next start.
    fn keep_files(&self, node: &RaftAdmin) {
        let record = self.application.record_text();
        // Ignore an error, because a node has to start on a full disk, too.
        if write_record(&record, &self.place.data_dir).is_ok() {
            watch_file(node, ProgramFile::Own { name: PROGRAM_FILE, content: format!("{record}\n").into_bytes() });
        }
        for path in &self.files_of_operator {
            watch_file(node, ProgramFile::OfOperator(path.clone()));
        }
    }

    /// Returns the application's own port, if it has one.
    pub(super) fn application_port(&self) -> Option<Arc<ApplicationPort>> {
        self.place.port.clone()
    }

    pub(super) fn tasks(&self) -> &[Box<Task>] {
        &self.application.tasks
    }

    pub(super) fn start_task(&self, task: &Task, node: &StartedNode) -> TaskFuture {
        task(node, &self.place)
    }

    pub(super) fn started(&self) -> Option<StartedNode> {
        self.node.borrow().clone()
    }

    /// Returns the handle of the running node, or `None` if people have stopped the node.
    pub(super) fn node(&self) -> Option<RaftAdmin> {
        self.node.borrow().as_ref().map(|node| node.admin.clone())
    }

    /// Returns a receiver for the node's handle. The node has a new handle after each start, and `None` while it is
    /// stopped.
    pub(super) fn watch_node(&self) -> watch::Receiver<Option<StartedNode>> {
        self.node.subscribe()
    }

    /// Waits until the node stops by itself.
    pub(super) async fn stopped(&self) -> Failure {
        let mut node = self.watch_node();
        loop {
            let stopped = node.borrow_and_update().as_ref().map(|node| node.admin.stopped());
            if let Some(stopped) = stopped {
                match stopped.await {
                    // The node was stopped on purpose, so wait until it starts again.
                    StopReason::ShutDown => {}
                    reason => return Failure::Stopped { id: self.place.id, reason },
                }
            }
            if let Some(failure) = self.turn.lock().await.take() {
                return failure;
            }
            if node.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Waits for a start or stop that is under way, and delays the next one until the result is dropped.
    pub(super) async fn between_restarts(&self) -> impl Sized {
        self.turn.lock().await
    }

    /// Waits until the application has shut down the node's only group through its handle.
    pub(super) async fn shut_down_by_handle(&self) {
        let mut starts = self.watch_node();
        loop {
            let node = starts.borrow_and_update().clone().filter(|node| node.host.is_none());
            if let Some(stopped) = node.map(|node| node.admin.stopped())
                && matches!(stopped.await, StopReason::ShutDown)
            {
                // When this slot stops its node, it also replaces it within the same turn.
                let _turn = self.turn.lock().await;
                if matches!(starts.has_changed(), Ok(false)) {
                    return;
                }
            }
            starts.changed().await.expect("this slot has the sender");
        }
    }

    /// Stops the node at the end of the process. It hands over its leadership.
    pub(super) async fn shut_down(&self) {
        if let Some(switch) = &self.switch {
            switch.set_paused(false);
        }
        let _turn = self.turn.lock().await;
        if let Some(node) = self.started() {
            node.shut_down().await;
        }
    }

    pub(super) fn condition(&self) -> NodeCondition {
        NodeCondition {
            node_id: self.place.id.into(),
            is_running: self.node.borrow().is_some(),
            is_paused: self.switch.as_ref().is_some_and(|switch| switch.is_paused()),
            is_isolated: self.switch.as_ref().is_some_and(|switch| switch.is_cut()),
        }
    }

    /// Stops, pauses or isolates the node, or undoes that. Does nothing if the operator has not allowed it, or if the
    /// node already is in the requested condition.
    pub(super) async fn apply_action(&self, act: ChaosAction) -> Result<(), Failure> {
        let Some(switch) = &self.switch else { return Ok(()) };
        let _turn = self.turn.lock().await;
        match act {
            ChaosAction::Stop => self.kill(switch).await,
            ChaosAction::Resume => self.resume().await?,
            ChaosAction::Restart => {
                self.kill(switch).await;
                self.resume().await?;
            }
            ChaosAction::Pause => switch.set_paused(self.node.borrow().is_some()),
            ChaosAction::Unpause => switch.set_paused(false),
            ChaosAction::Isolate => switch.set_cut_off(true),
            ChaosAction::Heal => switch.set_cut_off(false),
        }
        Ok(())
    }

    async fn kill(&self, switch: &FaultSwitch) {
        if let Some(node) = self.node.send_replace(None) {
            switch.cut_for_kill(true);
            switch.set_paused(false);
            node.shut_down().await;
            switch.cut_for_kill(false);
        }
    }

    async fn resume(&self) -> Result<(), Failure> {
        if self.node.borrow().is_none() {
            self.start(self.bind()?).await?;
        }
        Ok(())
    }
}
