//! Runs the HTTP servers of the nodes in this process, and shuts everything down at the end.

use std::future::{pending, ready};
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use actix_server::Server;
use futures_util::FutureExt;
use futures_util::future::{join_all, select_all, try_join_all};
use raft_actor::log_storage::LogError;
use raft_actor::web::PageOptions;
use raft_actor::{HostBuilder, StartError};
use raft_transport::{Tcp, descriptors};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::access::ReloadableAccessList;
use super::access_rules::AccessRules;
use super::application::Application;
use super::certificates::Certificates;
use super::failure::Failure;
use super::http::answers::AnswerBudget;
use super::http::chaos;
use super::http::host_names::HostNames;
use super::http::port_data::PortData;
use super::http_server::{IdleConnections, ServerSetup, StalledReaders, http_server};
use super::https;
use super::node_slot::NodeSlot;
use super::open_ports::is_loopback;
use super::options::HttpOptions;
use super::program::PortServer;
use super::signals::{Request, Signals};
use super::tasks;
use crate::output::LineSender;

/// How long the tasks of the application may go on after their node has stopped.
const TASKS_END_WITHIN: Duration = Duration::from_secs(1);

/// A node, and the socket for its HTTP requests.
pub(super) struct ServedNode {
    pub(super) slot: Arc<NodeSlot>,
    pub(super) listener: TcpListener,
    pub(super) page: PageOptions,
    pub(super) certificates: Certificates,
    pub(super) host_names: HostNames,
    /// Whether `--allow-origin` names any origin.
    pub(super) has_front_ends: bool,
}

/// Takes over the signals, and raises the limit of open files. Also makes sure that the process survives if a file reaches
/// the maximum size.
pub(super) fn prepare_process() -> Result<Signals, Failure> {
    let signals = Signals::new()?;
    if let Err(error) = descriptors::raise_limit() {
        crate::log::warn!(%error, "cannot raise the limit of open files; it stays as it is");
    }
    #[cfg(unix)]
    {
        use tokio::signal::unix::{SignalKind, signal};
        // Without a handler, a write beyond the maximum size of a file (ulimit -f) kills the process. With one, the
        // write fails, and the log continues in its next file.
        if let Err(error) = signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw())) {
            crate::log::warn!(%error, "a limit of the size of files will end this process without a word");
        }
    }
    Ok(signals)
}

/// Opens an HTTP port. This is the first step of a start, so if it fails, nothing has to be undone.
pub(super) fn listen(address: SocketAddr, option: &'static str) -> Result<TcpListener, Failure> {
    TcpListener::bind(address).map_err(|source| Failure::Port { address, option, source })
}

/// Checks a node's settings and data directory, and then its ports, as a start does. Ports may be in use if the node runs.
pub(super) fn check_start(
    id: u64,
    host: HostBuilder,
    (raft, option): (SocketAddr, &'static str),
    other_ports: impl Iterator<Item = (SocketAddr, &'static str)>,
) -> Result<(), Failure> {
    // The settings include a transport, and the node's own port may be in use.
    let transport = Tcp::bind(SocketAddr::new(raft.ip(), 0));
    let runs =
        match host.transport(transport.map_err(|source| Failure::Port { address: raft, option, source })?).check() {
            Ok(()) => false,
            Err(StartError::Log(LogError::Locked { .. })) => true,
            Err(source) => return Err(Failure::Start { id, source }),
        };
    let mut opened = Vec::new();
    for (address, option) in other_ports.chain([(raft, option)]) {
        match listen(address, option) {
            Err(Failure::Port { source, .. }) if runs && source.kind() == ErrorKind::AddrInUse => {}
            listener => opened.push(listener?),
        }
    }
    Ok(())
}

/// Returns whether only its address keeps foreign pages from a port. Tokens and certificates, its credentials, do that by themselves.
pub(super) fn is_open(
    listener: &TcpListener,
    access: &AccessRules,
    https: Option<&https::Config>,
) -> std::io::Result<bool> {
    let has_credentials = access.tokens.is_some() || https::for_all_clients(https).is_some();
    Ok(!has_credentials && is_loopback(listener.local_addr()?))
}

/// An open HTTP port of a node.
pub(super) struct HttpPort {
    pub(super) listener: TcpListener,
    pub(super) https: Option<https::Config>,
    pub(super) data: PortData,
}

/// The nodes of this process after their start, with the ports that wait for a server.
pub(super) struct Serving {
    pub(super) ports: Vec<HttpPort>,
    slots: Vec<Arc<NodeSlot>>,
    certificates: Vec<Certificates>,
    guard: Option<Arc<ReloadableAccessList>>,
    options: HttpOptions,
    signals: Signals,
    /// These tasks end when it is dropped.
    background: JoinSet<()>,
}

impl Serving {
    pub(super) fn new(
        application: &Arc<Application>,
        nodes: Vec<ServedNode>,
        log: Option<LineSender>,
        access: Arc<AccessRules>,
        options: HttpOptions,
        signals: Signals,
    ) -> Result<Self, Failure> {
        let mut background = JoinSet::new();
        let guard = access.tokens.clone();
        if let Some(guard) = guard.clone() {
            background.spawn(guard.reload_on_change().map(drop));
        }
        if let Some(filter) = log.as_ref().and_then(LineSender::filter) {
            background.spawn(async move { filter.expire_temporary_levels().map(drop).await });
        }
        let slots: Vec<Arc<NodeSlot>> = nodes.iter().map(|node| Arc::clone(&node.slot)).collect();
        let certificates = nodes.iter().map(|node| node.certificates.clone()).collect();
        let mut ports = Vec::new();
        for ServedNode { slot, listener, page, certificates, host_names, has_front_ends } in nodes {
            let recorded = Arc::clone(&slot);
            background.spawn(super::history::record(Arc::clone(&slot.history), move || recorded.node(), log.clone()));
            let history = Arc::clone(&slot.history);
            let page = page.discover_removed_nodes(move || history.removed_urls());
            let https = certificates.start_https();
            let answers = AnswerBudget::default();
            let stalled = StalledReaders::default();
            let mut listeners = vec![(listener, None)];
            if let Some(port) = slot.application_port()
                && application.program.port == Some(PortServer::Node)
            {
                listeners.push((port.listener.try_clone()?, Some(port)));
            }
            let slots = chaos::NodeSlots { own: slot, all: slots.clone() };
            // Both ports get their data and their checks here, so that no protection covers only one of them.
            for (listener, application_port) in listeners {
                let https =
                    if application_port.is_some() { https::for_all_clients(https.as_ref()) } else { https.clone() };
                let is_open = is_open(&listener, &access, https.as_ref())?;
                let data = PortData {
                    application: Arc::clone(application),
                    slots: slots.clone(),
                    page: page.clone(),
                    log: log.clone(),
                    certificates: certificates.clone(),
                    access: Arc::clone(&access),
                    host_names: host_names.clone().checked_for_all_requests(is_open),
                    answers: answers.clone(),
                    stalled: stalled.clone(),
                    application_port,
                    varies_by_origin: has_front_ends && application.has_default_cors,
                };
                ports.push(HttpPort { listener, https, data });
            }
        }
        Ok(Self { ports, slots, certificates, guard, options, signals, background })
    }

    /// Serves all ports with the server of this crate.
    pub(super) async fn run(mut self) -> Result<(), Failure> {
        let HttpOptions { idle_timeout, app_threads, route_threads, .. } = self.options;
        let mut servers = Vec::new();
        let idle = IdleConnections::new(idle_timeout);
        for HttpPort { listener, https, data } in self.ports.drain(..) {
            let is_public = data.application_port.is_some();
            let threads = if is_public { app_threads } else { route_threads };
            let setup = ServerSetup {
                https,
                threads,
                is_public,
                ..ServerSetup::new(listener, data.stalled.clone(), idle.clone())
            };
            servers.push(http_server(setup, move || data.app())?);
        }
        self.run_with(servers, Some(idle), pending(), ready(())).await
    }

    /// Serves only the signals until `ready`. Returns `None` if one of them has stopped the nodes.
    pub(super) async fn wait_for(mut self, ready: impl Future) -> Option<Self> {
        tokio::select! {
            _ = ready => return Some(self),
            () = reload_until_stopped(&mut self.signals, self.guard.clone(), self.certificates.clone()) => {}
        }
        let stop = join_all(self.slots.iter().map(|slot| slot.shut_down()));
        stop_within(self.options.stop_timeout, stop).await;
        None
    }

    /// Runs these servers and the application's tasks until `end`, until the process is asked to stop, or until a node or a server
    /// stops by itself. The nodes stop after `before_stop`.
    pub(super) async fn run_with(
        self,
        servers: Vec<Server>,
        idle: Option<IdleConnections>,
        end: impl Future<Output = Result<(), Failure>>,
        before_stop: impl Future<Output = ()>,
    ) -> Result<(), Failure> {
        let Self { slots, certificates, guard, options, mut signals, background: _background, .. } = self;
        let handles: Vec<_> = servers.iter().map(Server::handle).collect();
        let mut servers: JoinSet<_> = servers.into_iter().collect();
        let stopped = slots.iter().map(|slot| Box::pin(slot.stopped()));
        let is_ending = watch::Sender::new(false);
        let mut tasks = Box::pin(try_join_all(slots.iter().map(|slot| tasks::run(slot, is_ending.subscribe()))).fuse());
        let result = tokio::select! {
            outcome = end => outcome,
            () = reload_until_stopped(&mut signals, guard, certificates) => Ok(()),
            (failure, _, _) = select_all(stopped) => Err(failure),
            outcome = &mut tasks => outcome.map(drop),
            Some(ended) = servers.join_next() => ended.unwrap_or_else(|panic| Err(panic.into())).map_err(Failure::from),
        };

        // Stop the nodes first. They answer all waiting requests, so that the servers do not have to wait for any.
        is_ending.send_replace(true);
        let stop = async {
            before_stop.await;
            let nodes_stopped = join_all(slots.iter().map(|slot| slot.shut_down())).shared();
            tokio::select! {
                _ = tasks => {}
                () = nodes_stopped.clone().then(|_| tokio::time::sleep(TASKS_END_WITHIN)) => {}
            }
            nodes_stopped.await;
            if let Some(idle) = idle {
                idle.close_all().await;
            }
            join_all(handles.iter().map(|handle| handle.stop(true))).await;
            while servers.join_next().await.is_some() {}
        };
        stop_within(options.stop_timeout, stop).await;
        result
    }
}

async fn stop_within(timeout: Duration, stop: impl Future) {
    if tokio::time::timeout(timeout, stop).await.is_err() {
        crate::log::warn!(
            "the stop has taken all of --stop-timeout, so the program ends now. No acknowledged write is lost"
        );
    }
}

/// Reads the tokens and certificates again at each SIGHUP, until the process is asked to stop.
async fn reload_until_stopped(
    signals: &mut Signals,
    guard: Option<Arc<ReloadableAccessList>>,
    certificates: Vec<Certificates>,
) {
    while signals.next().await == Request::Reload {
        crate::log::info!("SIGHUP: reading tokens and certificates again; other options need a restart");
        let guard = guard.clone();
        let certificates = certificates.clone();
        // Reading can take long, for example from a network drive.
        tokio::task::spawn_blocking(move || {
            guard.iter().for_each(|guard| guard.reload());
            certificates.iter().for_each(Certificates::reload);
        });
    }
}
