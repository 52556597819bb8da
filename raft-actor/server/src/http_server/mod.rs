//! The HTTP server of a node.
//!
//! It is put together from the parts of `actix_web::HttpServer`, with the same settings. That type offers no way to
//! close a connection whose reader has stopped, or to limit the number of idle ones, which [`Connection`] does.

use std::fmt::Debug;
use std::future::ready;
use std::io;
use std::net::TcpListener;
use std::rc::Rc;
use std::time::Duration;

use actix_http::{HttpService, KeepAlive, Protocol, Request};
use actix_server::Server;
use actix_service::{IntoServiceFactory, ServiceFactory, ServiceFactoryExt, fn_service, map_config};
use actix_web::body::MessageBody;
use actix_web::dev::{AppConfig, ServiceResponse};
use actix_web::rt::net::TcpStream;

use super::connection_limit::{Admission, ConnectionLimiter};
use super::http::paths::PublicPort;
use super::{http_socket, https};

mod acceptor;
mod app_config;
mod connection;
mod idle;
#[cfg(test)]
mod tests;

use acceptor::acceptor;
use connection::Connection;
pub(crate) use connection::{ConnectionInUse, StalledReaders, is_on_own_server};
pub(crate) use idle::IdleConnections;

/// How long a connection that is being closed may take for that.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the requests in progress may take when the server stops, unless the node is embedded.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// A port, and how its server treats the connections.
pub(crate) struct ServerSetup {
    pub(crate) listener: TcpListener,
    pub(crate) https: Option<https::Config>,
    pub(crate) stalled: StalledReaders,
    pub(crate) idle: IdleConnections,
    pub(crate) threads: usize,
    /// How long the requests in progress may take when the server stops.
    pub(crate) shutdown_timeout: Duration,
    /// Whether this is the port of `--app`.
    pub(crate) is_public: bool,
    /// Each connection gets a clone.
    pub(crate) public_port: Option<PublicPort>,
}

impl ServerSetup {
    /// Returns a setup without HTTPS, on one thread.
    pub(crate) fn new(listener: TcpListener, stalled: StalledReaders, idle: IdleConnections) -> Self {
        Self {
            listener,
            https: None,
            stalled,
            idle,
            threads: 1,
            shutdown_timeout: SHUTDOWN_TIMEOUT,
            is_public: false,
            public_port: None,
        }
    }
}

/// Returns a server that answers with `app`. It runs when it is polled.
pub(super) fn http_server<App, Factory, Body>(
    setup: ServerSetup,
    app: impl Fn() -> App + Clone + Send + 'static,
) -> io::Result<Server>
where
    App: IntoServiceFactory<Factory, Request>,
    Factory: ServiceFactory<Request, Config = AppConfig, Response = ServiceResponse<Body>, Error = actix_web::Error>,
    Factory: 'static,
    Factory::InitError: Debug,
    Body: MessageBody + 'static,
{
    let ServerSetup { listener, https, stalled, idle, threads, shutdown_timeout, is_public, public_port } = setup;
    let server = Server::build().workers(threads).shutdown_timeout(shutdown_timeout.as_secs()).disable_signals();
    let shutdown = server.graceful_shutdown_signal();
    let config = app_config::of_port(https::for_all_clients(https.as_ref()).is_some(), listener.local_addr()?);
    let server = server.listen("http", listener, move || {
        let shutdown = shutdown.clone();
        let config = config.clone();
        let limiter = Rc::new(ConnectionLimiter::new(is_public));
        let marker = Rc::clone(&limiter);
        let public_port = public_port.clone();
        let http = HttpService::build()
            // This turns the timer of actix-http off. Each connection has an `IdleTimer`.
            .keep_alive(KeepAlive::Os)
            .client_disconnect_timeout(DISCONNECT_TIMEOUT)
            .on_connect_ext(move |connection: &Connection, data| {
                data.insert(connection.state());
                if let Some(port) = &public_port {
                    data.insert(port.clone());
                }
                if let Some(socket) = https::socket(connection.stream(), data) {
                    marker.check_connection(socket, data);
                }
            })
            .finish(map_config(app().into_factory(), move |()| config.clone()));
        // A connection that is closed at once must not keep its file descriptor for a handshake of TLS.
        let admit = move |socket: TcpStream| {
            http_socket::prepare(&socket);
            ready(if limiter.admit(&socket) == Admission::Closed { Err(()) } else { Ok(socket) })
        };
        let with_protocol = move |mut connection: Connection| {
            let shutdown = shutdown.clone();
            connection.end_after(async move { shutdown.notified().await });
            async move {
                // The time limit of actix-http for the first request begins when it gets the connection. Pools open connections ahead of
                // need, so that waits for the first byte, unless file descriptors are scarce.
                if connection.socket().is_some_and(|socket| Admission::of(socket, is_public) == Admission::All) {
                    connection.wait_for_request().await.map_err(drop)?;
                }
                let peer = connection.socket().and_then(|socket| socket.peer_addr().ok());
                Ok::<_, ()>((connection, Protocol::Http1, peer))
            }
        };
        fn_service(admit)
            .and_then(acceptor(https.clone(), stalled.clone(), idle.clone()))
            .and_then(fn_service(with_protocol))
            .and_then(http.map_err(drop))
    })?;
    Ok(server.run())
}
