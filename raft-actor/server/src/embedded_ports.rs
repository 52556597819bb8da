//! The ports of an embedded node, for the server of this crate.

use std::net::SocketAddr;

use crate::config::{HttpOptions, MoreOptions, Origin, ValidatedConfig};
use crate::failure::Failure;
use crate::http::paths::PublicPort;
use crate::http_server::{IdleConnections, ServerSetup};
use crate::options::{APP, HTTP_IDLE_TIMEOUT};
use crate::serve::{HttpPort, is_open, listen};

/// Maximum number of connections that wait to be accepted. `HttpServer::backlog` does not apply to a port that is open already.
pub(crate) const BACKLOG: i32 = 2048;

/// What the options say about the HTTP server. When the node starts, nobody knows yet whether the program brings its own.
pub(crate) struct PortOptions {
    http: HttpOptions,
    app: Option<SocketAddr>,
    /// The error of a variable that only [`setups`](Self::setups) needs.
    wrong_variable: Option<String>,
    /// The options that the command line or the file has set.
    chosen: Vec<String>,
}

impl PortOptions {
    /// Takes `--app` out of `more`, so that the start of the node does not open it.
    pub(crate) fn take(config: &ValidatedConfig, more: &mut MoreOptions, wrong_variable: Option<String>) -> Self {
        let is_chosen = |origin: &Origin| matches!(origin, Origin::CommandLine | Origin::File { .. });
        let chosen = config.settings.iter().filter(|setting| is_chosen(&setting.origin));
        let chosen = chosen.map(|setting| setting.name.clone()).collect();
        Self { http: more.http, app: more.app.take(), wrong_variable, chosen }
    }

    /// Fails if an option cannot have its effect with an `HttpServer` of the application. Variables may be meant for that server.
    pub(crate) fn check_for_foreign_server(&self) -> Result<(), String> {
        const ADVICE: &str =
            "because this program runs an HttpServer of its own; let it call EmbeddedNode::serve in place of run";
        if self.chosen.iter().any(|name| name == HTTP_IDLE_TIMEOUT) {
            tracing::warn!("--{HTTP_IDLE_TIMEOUT} has no effect, {ADVICE}");
        }
        if self.chosen.iter().any(|name| name == APP) {
            Err(format!("--{APP} cannot be served, {ADVICE}"))
        } else {
            Ok(())
        }
    }

    pub(crate) fn wrong_variable(&self) -> Option<&str> {
        self.wrong_variable.as_deref()
    }

    pub(crate) fn idle_connections(&self) -> IdleConnections {
        IdleConnections::new(self.http.idle_timeout)
    }

    /// Opens `--app`, and returns the setup of a server for each port. `port` is that of `--http`.
    #[cfg_attr(not(feature = "tls"), allow(clippy::clone_on_copy, reason = "the settings for TLS are not `Copy`"))]
    pub(crate) fn setups(&self, port: HttpPort, idle: &IdleConnections) -> Result<Vec<ServerSetup>, Failure> {
        let HttpPort { listener, https, data } = port;
        let setup = |listener| ServerSetup {
            https: https.clone(),
            threads: self.http.app_threads,
            shutdown_timeout: self.http.stop_timeout,
            ..ServerSetup::new(listener, data.stalled.clone(), idle.clone())
        };
        let Some(address) = self.app else { return Ok(vec![setup(listener)]) };
        let public = listen(address, "--app")?;
        socket2::SockRef::from(&public).listen(BACKLOG)?;
        let is_open = is_open(&public, data.guard.is_some() || https.is_some())?;
        tracing::info!("the application's routes and the health checks are also on {address} (--app)");
        if data.guard.is_some() && https.is_none() && !address.ip().to_canonical().is_loopback() {
            tracing::warn!(
                "{address} (--app) is not encrypted, so the network can read its data and tokens; --https encrypts it"
            );
        }
        let for_operators = ServerSetup { threads: 1, ..setup(listener) };
        Ok(vec![for_operators, ServerSetup { public_port: Some(PublicPort { is_open }), ..setup(public) }])
    }
}
