//! The ports of an embedded node, for the server of this crate.

use std::net::SocketAddr;

use crate::application::Application;
use crate::config::{Origin, Setting};
use crate::failure::Failure;
use crate::http::paths::PublicPort;
use crate::http_server::{IdleConnections, ServerSetup};
use crate::options::{HttpOptions, Node};
use crate::serve::{HttpPort, is_open, listen};
use crate::{https, open_ports};

/// Maximum number of connections that wait to be accepted. `HttpServer::backlog` does not apply to a port that is open already.
pub(crate) const BACKLOG: i32 = 2048;

/// What the options say about the HTTP server. When the node starts, nobody knows yet whether the program brings its own.
pub(crate) struct PortOptions {
    http: HttpOptions,
    app: Option<SocketAddr>,
    /// The options that are not at their defaults.
    given: Vec<Setting>,
}

impl PortOptions {
    /// Takes `--app` out of `node`, so that the start of the node does not open it.
    pub(crate) fn take(application: &Application, node: &mut Node, mut settings: Vec<Setting>) -> Self {
        settings.retain(|setting| setting.origin != Origin::Default);
        Self { http: node.host.http(application.host_context(1)), app: node.app.take(), given: settings }
    }

    /// Fails if an option cannot have its effect with an `HttpServer` of the application.
    pub(crate) fn check_for_foreign_server(&self, port: &HttpPort) -> Result<(), String> {
        const ADVICE: &str =
            "because this program runs an HttpServer of its own; let it call EmbeddedNode::serve in place of run";
        let origin_of =
            |name: &str| self.given.iter().find(|setting| setting.name == name).map(|setting| &setting.origin);
        if let Some(origin) = origin_of("http-idle-timeout") {
            crate::log::warn!("--http-idle-timeout has no effect, {ADVICE} (given by: {origin})");
        }
        if port.https.as_ref().is_some_and(|https| https.is_optional) {
            return Err(format!(
                "--secret protects the routes for operators only together with --https, {ADVICE}, or add --https"
            ));
        }
        match origin_of("app") {
            Some(origin) => Err(format!("--app cannot be served, {ADVICE} (given by: {origin})")),
            None => Ok(()),
        }
    }

    pub(crate) fn idle_connections(&self) -> IdleConnections {
        IdleConnections::new(self.http.idle_timeout)
    }

    /// Opens `--app`, and returns the setup of a server for each port. `port` is that of `--http`.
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
        let is_open = is_open(&public, &data.access, https.as_ref())?;
        let https = https::for_all_clients(https.as_ref());
        crate::log::info!("the application's routes and the health checks are also on {address} (--app)");
        if data.access.tokens.is_some() && https.is_none() {
            open_ports::warn_of_plain_tokens(address, "--app");
        }
        let for_operators = ServerSetup { threads: 1, ..setup(listener) };
        let public_port = Some(PublicPort { is_open });
        Ok(vec![for_operators, ServerSetup { https, is_public: true, public_port, ..setup(public) }])
    }
}
