//! A node within an application that has its own `main` and `App`.

use std::fmt::{self, Debug};
use std::io::{self, Write};
use std::marker::PhantomData;
use std::panic::Location;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use actix::{Actor, Context, Handler, Message, Recipient};
use actix_http::{Request, Response};
use actix_service::IntoServiceFactory;
use actix_web::body::MessageBody;
use actix_web::dev::{AppConfig, ServiceFactory, ServiceRequest, ServiceResponse};
use actix_web::http::Uri;
use actix_web::{App, HttpServer};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use raft_actor::handle::Gateway;
use raft_actor::{RaftHandle, StateMachine};
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;

use crate::application::Application;
use crate::config::ConfigError;
use crate::connection_limit::ConnectionLimiter;
use crate::embedded_ports::{BACKLOG, PortOptions};
use crate::failure::Failure;
use crate::http::client_end;
use crate::http::port_data::PortData;
use crate::http_server::{IdleConnections, ServerSetup, http_server};
use crate::node_context::RunningNode;
use crate::node_options::NodeOptions;
use crate::options::Command;
use crate::output::{LineSender, Output, log_for_application};
use crate::relay::RelayAddress;
use crate::serve::{HttpPort, Serving};
use crate::server::Server;
use crate::service::StartedNode;
use crate::{commands, http_socket, https, node};

/// How long the application may take from `embed` to `run` without a warning.
const RUNS_WITHIN: Duration = Duration::from_secs(5);

impl<S: 'static> Server<S> {
    /// Starts one node for an application that has its own `main` and `App`. The routes for operators and the page lie
    /// below `scope`, so `"/admin"` gives `raftctl --node http://HOST:PORT/admin`.
    /// [EMBEDDING](raft_actor::manual::guide::embedding) has a whole program. One node runs [all actors](raft_actor::nested) of an application.
    ///
    /// The node takes over SIGTERM, Ctrl-C and SIGHUP, and logs as [`run`](Self::run) does. So set a subscriber of your own before this
    /// call. The process exits with code 0 after `--check`, or if it is asked to stop before [`EmbeddedNode::serve`].
    ///
    /// The node takes snapshots by itself.
    ///
    /// With the scope `"/admin"`, the node takes the paths `/admin`, `/admin/` and `/admin/raft-page`, and all paths below `/admin/raft/` and
    /// `/admin/health/`.
    ///
    /// # Errors
    /// If the options are wrong, or the node cannot start.
    ///
    /// # Panics
    /// If `scope` is no plain path, or if the server has a [port for the application](Self::serve).
    #[track_caller]
    pub fn embed(
        self,
        options: impl Into<NodeOptions>,
        scope: &str,
    ) -> impl Future<Output = Result<EmbeddedNode<S>, EmbeddedError>> {
        let place = Location::caller();
        async move {
            let log_target = self.log_target;
            let options = options.into();
            let started =
                Shared::start(self.into_application(()), options.clone(), plain_scope(scope), log_target, place).await;
            let shared = started
                .map_err(|error| EmbeddedError { message: error.message + &options.note_of_prefixes(), ..error })?;
            Ok(EmbeddedNode { shared, state: PhantomData })
        }
    }
}

/// Returns the scope with a slash before each segment. The checks compare it as text, so the router must not see a pattern in it.
fn plain_scope(scope: &str) -> String {
    let is_plain = scope.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-_.".contains(&byte));
    assert!(is_plain, "the scope {scope:?} is no plain path; write one like \"/admin\"");
    scope.split('/').filter(|segment| !segment.is_empty()).flat_map(|segment| ["/", segment]).collect()
}

/// A node that [`Server::embed`] has started. `S` is its state machine, or its `Entities`. Clones are cheap.
#[must_use = "call serve"]
pub struct EmbeddedNode<S> {
    shared: Arc<Shared>,
    state: PhantomData<fn() -> S>,
}

impl<S> Clone for EmbeddedNode<S> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), state: PhantomData }
    }
}

impl<S: StateMachine> EmbeddedNode<S> {
    /// Returns the node's present handle, for code outside of a request. Call this for each use, because `raftctl init` restarts
    /// the node, and its old handle then fails. An actor can keep a [`recipient`](Self::recipient) instead.
    pub fn raft(&self) -> RaftHandle<S> {
        self.running().raft().clone()
    }

    /// Returns a recipient for `Call<M>` or `Ask<Q>` that also works after `raftctl init` has restarted the node.
    ///
    /// All recipients of a node pass their messages to [`RaftHandle::addr`] in one order. Those before the restart fail, because there is no
    /// cluster yet. During it, up to 65 536 wait. Further ones are dropped, logged, and counted in `raft_recipient_messages_dropped_total`.
    pub fn recipient<M: Message<Result: Send> + Send + 'static>(&self) -> Recipient<M>
    where
        Gateway<S>: Handler<M> + Actor<Context = Context<Gateway<S>>>,
    {
        let Shared { relay, data, .. } = &*self.shared;
        relay.get_or_init(|| RelayAddress::start::<S>(Arc::clone(&data.slots.own))).typed::<S>().recipient()
    }
}

impl<S> EmbeddedNode<S> {
    pub(crate) fn running(&self) -> RunningNode<S> {
        let Shared { data, first_start, .. } = &*self.shared;
        let handle = data.slots.own.started().map_or_else(|| Arc::clone(&first_start.handle), |node| node.handle);
        RunningNode { handle, options: Arc::default(), access: Arc::clone(&data.access), state: PhantomData }
    }

    /// Returns an `App` with the routes for operators. Use it in place of `App::new()`.
    ///
    /// The handlers that you add can take the node's `RaftHandle<S>` or `Entities<T>` as an argument, and are protected like
    /// [those of a server](Server::routes).
    ///
    /// Middleware of the `App` runs before these checks, and also for the routes for operators. So middleware that calls the actor belongs
    /// on a scope, where it can take the handle as an argument. On the `App`, it would fail the probes and `raftctl` while there is no leader.
    pub fn app(
        &self,
    ) -> App<
        impl ServiceFactory<
            ServiceRequest,
            Config = (),
            Response = ServiceResponse<impl MessageBody + use<S>>,
            Error = actix_web::Error,
            InitError = (),
        > + use<S>,
    > {
        self.shared.has_app.store(true, Ordering::SeqCst);
        self.shared.data.app()
    }

    /// Asks [`serve`](Self::serve) or [`run`](Self::run) to stop the node and the server, as SIGTERM does.
    pub fn stop(&self) {
        self.shared.stop.notify_one();
    }

    /// Serves the application at the address of `--http`, and runs the [tasks](Server::task). `factory` gets this node, and returns its
    /// [`app`](Self::app) with your routes, as in `node.serve(|node| node.app().service(book))`. It runs once for each thread
    /// (`--host-threads`), so create the data that all requests share outside of it.
    ///
    /// The server is that of [`Server::main`], with its [limits on connections](crate::http) and on [large answers](crate::http::answers).
    /// It speaks HTTP/1.1, and HTTPS if the options ask for it.
    ///
    /// With `--app HOST:PORT`, it also serves your routes and the health checks at that address, with the same tokens and HTTPS. All other
    /// routes for operators answer 404 there. `--http` keeps all routes, and gets one thread of its own.
    ///
    /// At SIGTERM, Ctrl-C, [`stop`](Self::stop) or [`RaftHandle::shutdown`], the node hands over its leadership and stops.
    /// Open requests then have the rest of `--stop-timeout`.
    ///
    /// # Errors
    /// If `factory` does not use [`app`](Self::app), the port of `--app` is taken, the node stops by itself, or a task or the server fails.
    /// The other parts are then stopped in the same order.
    ///
    /// # Panics
    /// If this node has been served or run before.
    pub async fn serve<F, T, B>(&self, factory: F) -> Result<(), EmbeddedError>
    where
        S: 'static,
        F: Fn(&Self) -> App<T> + Send + Clone + 'static,
        T: ServiceFactory<ServiceRequest, Config = (), Response = ServiceResponse<B>> + 'static,
        T: ServiceFactory<ServiceRequest, Error = actix_web::Error, InitError = ()>,
        B: MessageBody + 'static,
    {
        let node = self.clone();
        let app = move || factory(&node);
        let serving = self.shared.serve(&mut |setup| http_server(setup, app.clone()));
        serving.await
    }

    /// Like [`serve`](Self::serve), with an `HttpServer` of your own, for example for HTTP/2. For the address of `--http`, the node replaces
    /// the server's `on_connect`. Addresses that you have bound yourself stay as they are. Such a server has these limits:
    ///
    /// - An idle connection ends after the server's `keep_alive`, which is five seconds by default. `--http-idle-timeout` has no effect.
    /// - A client that has stopped reading keeps its connection, and delays a stop until `--stop-timeout`. Large answers have no budget.
    /// - Each connection at `--http` has a second file descriptor, through which the node notices a closed tab. With HTTP/2, and at
    ///   addresses that you have bound yourself, a stream notices that only when it sends something, such as a heartbeat.
    /// - A client whose machine has vanished is noticed after 30 s. But while bytes wait for it, that takes as long as the operating system does.
    /// - There is no `--app`, and `--host-threads` does not set its workers.
    ///
    /// # Errors
    /// Those of `serve`, and an error if `--app` is given, or `--secret` without HTTPS.
    ///
    /// # Panics
    /// If this node has been served or run before.
    pub async fn run<F, I, A, B>(&self, server: HttpServer<F, I, A, B>) -> Result<(), EmbeddedError>
    where
        F: Fn() -> I + Send + Clone + 'static,
        I: IntoServiceFactory<A, Request>,
        A: ServiceFactory<Request, Config = AppConfig> + 'static,
        A::Error: Into<actix_web::Error>,
        A::InitError: Debug,
        A::Response: Into<Response<B>>,
        B: MessageBody + 'static,
    {
        let (port, serving) = self.shared.end_wait();
        if let Err(message) = self.shared.ports.check_for_foreign_server(&port) {
            return self.shared.refuse_options(serving, message).await;
        }
        let limiter = ConnectionLimiter::new(false);
        let server = server.disable_signals().on_connect(move |connection, data| {
            if let Some(socket) = https::socket(connection, data) {
                http_socket::prepare(socket);
                limiter.check_connection(socket, data);
                client_end::observe(socket, data);
            }
        });
        let server = match port.https {
            None => server.listen(port.listener),
            #[cfg(feature = "tls")]
            Some(https) => server.listen_rustls_0_23(port.listener, https.tls),
        };
        self.shared.run(serving, Ok(vec![server.map_err(Failure::from)?.run()]), None).await
    }
}

/// An embedded node without the application's types.
struct Shared {
    data: PortData,
    ports: PortOptions,
    data_dir: PathBuf,
    /// Its handle refuses all requests while the node is stopped on its page.
    first_start: StartedNode,
    /// `None` once the server runs.
    waiting: Mutex<Option<Waiting>>,
    /// Whether the application has called `app`.
    has_app: AtomicBool,
    stop: Notify,
    relay: OnceLock<RelayAddress>,
    out: Output,
    log: LastingLog,
}

/// A node between `embed` and `run`.
struct Waiting {
    port: HttpPort,
    until_run: oneshot::Sender<()>,
    /// The task that serves the signals until `until_run` is dropped.
    serving: JoinHandle<Serving>,
}

impl Waiting {
    fn start(serving: Serving, port: HttpPort, log: LineSender, embedded_at: &'static Location<'_>) -> Self {
        let (until_run, mut runs) = oneshot::channel();
        let runs = async move {
            if tokio::time::timeout(RUNS_WITHIN, &mut runs).await.is_err() {
                crate::log::warn!(
                    %embedded_at,
                    "this program has not called EmbeddedNode::run or serve yet, so it serves no HTTP, not even for raftctl init. If it \
                     waits for the cluster, move that work into Server::task. If this is a second node for a second actor, remove its \
                     embed, and put that actor into a field of the first, with #[actor]; see docs/guide/SEVERAL_ACTORS.md"
                );
                let _ = runs.await;
            }
        };
        let serving = serving.wait_for(runs).map(|serving| serving.unwrap_or_else(|| LastingLog(log).exit()));
        Self { port, until_run, serving: tokio::spawn(serving) }
    }
}

/// A log that stays open, because the application may outlive its node.
struct LastingLog(LineSender);

impl LastingLog {
    fn start(log_target: &str) -> Self {
        let lines = log_for_application(&commands::default_filter(false, log_target));
        if let Some(filter) = lines.filter() {
            filter.cover_log_crate();
        }
        Self(lines)
    }

    fn exit(self) -> ! {
        drop(self);
        std::process::exit(0)
    }
}

impl Drop for LastingLog {
    fn drop(&mut self) {
        self.0.wait_until_written();
    }
}

impl Shared {
    fn start(
        mut application: Application,
        options: NodeOptions,
        scope: String,
        log_target: &'static str,
        place: &'static Location<'static>,
    ) -> BoxFuture<'static, Result<Arc<Self>, EmbeddedError>> {
        assert!(
            application.program.port.is_none(),
            "an embedded node has no Server::serve; open that port in your main"
        );
        application.embedded_at = Some(scope);
        Box::pin(async move {
            let config = options.read(&application)?;
            let log = LastingLog::start(log_target);
            if let Command::Node(node) = &config.command {
                options.warn_of_renamed_protections(node);
            }
            if config.is_check() {
                commands::check(&config, &application)?;
                let _ = writeln!(io::stdout(), "{}", config.overview());
                log.exit();
            }
            let out = Output::stdout();
            let Command::Node(mut options) = config.command else { unreachable!("`read` names this command") };
            let ports = PortOptions::take(&application, &mut options, config.settings);
            for peer in &mut options.http_peers {
                if peer.url.parse::<Uri>().is_ok_and(|url| url.path() == "/") {
                    peer.url = format!("{}{}", peer.url.trim_end_matches('/'), application.scope());
                }
            }
            let data_dir = options.data_dir.clone();
            let application = Arc::new(application.restricted_by(options.builds));
            let started = node::start(application, options, Some(log.0.clone()), &out).await;
            let Some(mut serving) = started.map_err(|failure| EmbeddedError::at(&data_dir, &failure))? else {
                log.exit()
            };
            let port = serving.ports.pop().expect("each node has the port of --http");
            socket2::SockRef::from(&port.listener).listen(BACKLOG).map_err(Failure::from)?;
            let data = port.data.clone();
            let first_start = data.slots.own.started().expect("no request could stop it yet");
            let waiting = Mutex::new(Some(Waiting::start(serving, port, log.0.clone(), place)));
            let (has_app, stop, relay) = Default::default();
            Ok(Arc::new(Self { data, ports, data_dir, first_start, waiting, has_app, stop, relay, out, log }))
        })
    }

    /// Waits until the application asks for the end. Fails at once if its server lacks the node's checks.
    async fn end(&self) -> Result<(), Failure> {
        if !self.has_app.load(Ordering::SeqCst) {
            let advice = "this HttpServer checks no tokens and has no routes for raftctl; use EmbeddedNode::app() in place of App::new()";
            return Err(io::Error::other(advice).into());
        }
        tokio::select! {
            () = self.stop.notified() => Ok(()),
            () = self.data.slots.own.shut_down_by_handle() => Ok(()),
        }
    }

    fn end_wait(&self) -> (HttpPort, JoinHandle<Serving>) {
        let waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Waiting { port, until_run, serving } = waiting.expect("an embedded node runs one HttpServer, once");
        drop(until_run);
        (port, serving)
    }

    /// `start` returns the server for one port.
    fn serve(
        &self,
        start: &mut dyn FnMut(ServerSetup) -> io::Result<actix_server::Server>,
    ) -> BoxFuture<'_, Result<(), EmbeddedError>> {
        let (port, serving) = self.end_wait();
        let idle = self.ports.idle_connections();
        let setups = self.ports.setups(port, &idle);
        let servers = setups.and_then(|setups| Ok(setups.into_iter().map(start).collect::<io::Result<_>>()?));
        self.run(serving, servers, Some(idle))
    }

    /// Stops the node, and returns an error about the options.
    fn refuse_options(
        &self,
        serving: JoinHandle<Serving>,
        message: String,
    ) -> BoxFuture<'_, Result<(), EmbeddedError>> {
        let stopped = self.run(serving, Err(io::Error::other(message.clone()).into()), None);
        stopped.map(|_| Err(EmbeddedError { message, exit_code: 2 })).boxed()
    }

    /// Runs the node with these servers. If they could not start, it stops the node.
    fn run(
        &self,
        serving: JoinHandle<Serving>,
        servers: Result<Vec<actix_server::Server>, Failure>,
        idle: Option<IdleConnections>,
    ) -> BoxFuture<'_, Result<(), EmbeddedError>> {
        Box::pin(async move {
            let serving = serving.await.map_err(|error| Failure::System(error.into()))?;
            let (mut servers, mut early_end) = match servers {
                Ok(servers) => (servers, None),
                Err(failure) => (Vec::new(), Some(Err(failure))),
            };
            // The first poll returns when each worker has built its `App`.
            servers.retain_mut(|server| {
                let Some(ended) = server.now_or_never() else { return true };
                early_end = Some(ended.map_err(Failure::from));
                false
            });
            let end = match early_end {
                Some(outcome) => std::future::ready(outcome).boxed(),
                None => self.end().boxed(),
            };
            let flush = async {
                if let Some(relay) = self.relay.get() {
                    relay.flush().await;
                }
            };
            let outcome = serving.run_with(servers, idle, end, flush).await;
            // Another thread may hold a clone of the node until the process ends.
            self.out.lines().wait_until_written();
            self.log.0.wait_until_written();
            outcome.map_err(|failure| EmbeddedError::at(&self.data_dir, &failure))
        })
    }
}

/// Why an embedded node cannot start or continue. `Debug` prints the same advice as `Display`, so that `main` can return it.
#[derive(thiserror::Error)]
#[error("{message}")]
pub struct EmbeddedError {
    message: String,
    exit_code: u8,
}

impl EmbeddedError {
    fn at(data_dir: &std::path::Path, failure: &Failure) -> Self {
        Self { message: failure.last_message_of_node(data_dir), exit_code: failure.exit_code() }
    }

    /// Returns the exit code that a [`Server`] would have: 2 if the options are wrong, otherwise 1.
    pub fn exit_code(&self) -> u8 {
        self.exit_code
    }
}

impl Debug for EmbeddedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<Failure> for EmbeddedError {
    fn from(failure: Failure) -> Self {
        Self { message: failure.to_string(), exit_code: failure.exit_code() }
    }
}

impl From<ConfigError> for EmbeddedError {
    fn from(error: ConfigError) -> Self {
        Self {
            message: error.to_string().trim_start_matches("error: ").trim_end().to_owned(),
            exit_code: error.exit_code(),
        }
    }
}
