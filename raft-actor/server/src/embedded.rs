//! A node within an application that has its own `main` and `HttpServer`.

use std::fmt::{self, Debug};
use std::io::{self, Write};
use std::marker::PhantomData;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use actix_http::{Request, Response};
use actix_service::IntoServiceFactory;
use actix_web::body::MessageBody;
use actix_web::dev::{AppConfig, ServiceFactory, ServiceRequest, ServiceResponse};
use actix_web::{App, HttpServer};
use futures_util::future::BoxFuture;
use raft_actor::{RaftHandle, StateMachine};
use raft_actor_entities::{Entities, EntityTypes};

use crate::advice::with_data_dir;
use crate::application::Application;
use crate::config::ConfigError;
use crate::connection_limit::ConnectionLimiter;
use crate::failure::Failure;
use crate::http::port_data::PortData;
use crate::node_context::RunningNode;
use crate::node_options::NodeOptions;
use crate::options::Command;
use crate::output::{LineSender, Output, log_to_stderr};
use crate::serve::{HttpPort, Serving};
use crate::server::Server;
use crate::service::StartedNode;
use crate::{commands, https, node};

impl<S: 'static> Server<S> {
    /// Starts one node for an application that has its own `main` and `HttpServer`. The routes for operators and the page lie
    /// below `scope`, so `"/admin"` gives `raftctl --node http://HOST:PORT/admin`.
    /// [EMBEDDING](raft_actor::manual::guide::embedding) has a whole program.
    ///
    /// The node takes over SIGTERM, Ctrl-C and SIGHUP, and logs as [`run`](Self::run) does. So set a subscriber of your own before this
    /// call. The process exits with code 0 after `--check`, or if it is asked to stop while the node loads its data.
    ///
    /// # Errors
    /// If the options are wrong, or the node cannot start.
    ///
    /// # Panics
    /// If `scope` is no plain path, or if the server has a [port for the application](Self::serve).
    pub async fn embed(self, options: NodeOptions, scope: &str) -> Result<EmbeddedNode<S>, EmbeddedError> {
        let log_target = self.log_target;
        let shared = Shared::start(self.into_application(()), options, plain_scope(scope), log_target).await?;
        Ok(EmbeddedNode { shared, state: PhantomData })
    }
}

/// Returns the scope with a slash before each segment. The checks compare it as text, so the router must not see a pattern in it.
fn plain_scope(scope: &str) -> String {
    let is_plain = scope.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-_.".contains(&byte));
    assert!(is_plain, "the scope {scope:?} is no plain path; write one like \"/admin\"");
    scope.split('/').filter(|segment| !segment.is_empty()).flat_map(|segment| ["/", segment]).collect()
}

/// A node that [`Server::embed`] has started. `S` is its state machine, or its `Entities`. Clones are cheap.
#[must_use = "call run"]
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
    /// the node, and its old handle then fails.
    pub fn raft(&self) -> RaftHandle<S> {
        self.running().raft().clone()
    }
}

impl<T: EntityTypes> EmbeddedNode<Entities<T>> {
    /// Returns the entities of the whole cluster. Like [`raft`](Self::raft), call this for each use.
    pub fn entities(&self) -> Entities<T> {
        self.running().entities().clone()
    }
}

impl<S> EmbeddedNode<S> {
    fn running(&self) -> RunningNode<S> {
        let Shared { data, first_start, .. } = &*self.shared;
        let handle = data.slots.own.started().map_or_else(|| Arc::clone(&first_start.handle), |node| node.handle);
        RunningNode { handle, options: Arc::default(), access: data.guard.clone(), state: PhantomData }
    }

    /// Returns an `App` with the routes for operators. Use it in place of `App::new()`.
    ///
    /// The handlers that you add can take the node's `RaftHandle<S>` or `Entities<T>` as an argument, and are protected like
    /// [those of a server](Server::routes). Opening a WebSocket counts as a change. Middleware of the `App` runs before these checks.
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
        self.shared.data.app()
    }

    /// Runs `server` at the address of `--http`, with HTTPS if the options ask for it, and runs the [tasks](Server::task). For that
    /// address, the node replaces the server's `on_connect`. Addresses that you have bound yourself stay as they are.
    ///
    /// At SIGTERM or Ctrl-C, the node hands over its leadership and stops. Open requests then have the rest of `--stop-timeout`.
    ///
    /// # Errors
    /// If the node stops by itself, or a task or the server fails. The other parts are then stopped in the same order.
    ///
    /// # Panics
    /// If it is called a second time for this node.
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
        let waiting = self.shared.waiting.lock().unwrap_or_else(PoisonError::into_inner).take();
        let (serving, port) = waiting.expect("an embedded node runs one HttpServer, once");
        let limiter = ConnectionLimiter::default();
        let server = server.disable_signals().on_connect(move |connection, data| {
            if let Some(socket) = https::socket(connection, data) {
                limiter.check_connection(socket, data);
            }
        });
        let server = match port.https {
            None => server.listen(port.listener),
            #[cfg(feature = "tls")]
            Some(config) => server.listen_rustls_0_23(port.listener, config),
        };
        self.shared.run(serving, server.map_err(Failure::from)?.run()).await
    }
}

/// An embedded node without the application's types.
struct Shared {
    data: PortData,
    data_dir: PathBuf,
    /// Its handle refuses all requests while the node is stopped on its page.
    first_start: StartedNode,
    /// `None` once the server runs.
    waiting: Mutex<Option<(Serving, HttpPort)>>,
    out: Output,
    log: LastingLog,
}

/// A log that stays open, because the application may outlive its node.
struct LastingLog(LineSender);

impl LastingLog {
    fn start(log_target: &str) -> Self {
        let lines = std::mem::ManuallyDrop::new(log_to_stderr(&commands::default_filter(false, log_target))).lines();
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
        log_target: &str,
    ) -> BoxFuture<'_, Result<Arc<Self>, EmbeddedError>> {
        assert!(application.program.port.is_none(), "an embedded node has no --app; open that port in your main");
        application.embedded_at = Some(scope);
        Box::pin(async move {
            let (config, log) = (options.read(&application)?, LastingLog::start(log_target));
            if config.is_check() {
                commands::check(&config, &application)?;
                let _ = writeln!(io::stdout(), "{}", config.overview());
                log.exit();
            }
            let (more, out) = (config.more_options(&application).map_err(Failure::from)?, Output::stdout());
            let Command::Node(options) = config.command else { unreachable!("`read` names this command") };
            let data_dir = options.data_dir.clone();
            let started = node::start(Arc::new(application), options, more, Some(log.0.clone()), &out).await;
            let Some(mut serving) = started.map_err(|failure| EmbeddedError::at(&data_dir, &failure))? else {
                log.exit()
            };
            let port = serving.ports.pop().expect("each node has the port of --http");
            let data = port.data.clone();
            let first_start = data.slots.own.started().expect("no request could stop it yet");
            Ok(Arc::new(Self { data, data_dir, first_start, waiting: Mutex::new(Some((serving, port))), out, log }))
        })
    }

    fn run(&self, serving: Serving, server: actix_server::Server) -> BoxFuture<'_, Result<(), EmbeddedError>> {
        Box::pin(async move {
            let outcome = serving.run_with(vec![server], None).await;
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
        Self { message: with_data_dir(failure, data_dir), exit_code: failure.exit_code() }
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
