//! `raftctl page`: serves the status page on loopback, and passes its requests on to the nodes with the user's credentials.
//!
//! A browser can neither use a secret nor read the local one. It gets a random token instead, which is worthless once this process
//! has ended. The proxy sends only `GET`, only for the routes that the page reads, and only to nodes that the cluster has named.

mod nodes;
mod relay;

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;

use actix_web::dev::Server;
use actix_web::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_MAX_AGE, AUTHORIZATION, CACHE_CONTROL,
    CONTENT_SECURITY_POLICY, ContentType, X_CONTENT_TYPE_OPTIONS,
};
use actix_web::http::{KeepAlive, StatusCode};
use actix_web::middleware::DefaultHeaders;
use actix_web::rt::System;
use actix_web::web::{self, Bytes, Data};
use actix_web::{App, HttpRequest, HttpResponse, HttpServer};
use raft_actor::internal::ErrorCode;
use raft_actor::internal::local_secret::{is_same_token, new_token, token_in};
use raft_actor::internal::web::page_behind_proxy;
use serde_json::json;
use tokio::sync::Semaphore;

use self::nodes::KnownNodes;
use self::relay::{BROWSER_TIMEOUT, Relay};
use super::errors::Failure;
use super::node_client::NodeClient;
use super::printer::Printer;

/// The routes that the page reads.
const ROUTES: [&str; 6] =
    ["/raft/status", "/raft/cluster", "/raft/metrics", "/raft/metrics/history", "/health/ready", EVENTS];
const EVENTS: &str = "/raft/events";
/// Number of ports. A browser opens only six connections to each, and needs up to three for a node.
const PORTS: usize = 16;
/// Maximum number of requests at a time, each of which has a thread and two sockets.
const REQUESTS_MAX: usize = 400;
/// The error code of the proxy's own refusals.
const NOT_PASSED_ON: &str = "not_passed_on";

struct Proxy {
    token: String,
    /// The origin of the page, which alone may read the other ports.
    origin: String,
    page: Bytes,
    /// The content security policy that keeps the page's requests at the proxy.
    policy: String,
    nodes: Arc<KnownNodes>,
    /// Each request to a node holds a permit.
    threads: Arc<Semaphore>,
}

/// Prints the link, and serves until the process is ended.
pub(super) fn serve(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    // A wrong address or credential is easier to read here than in a browser.
    let cluster = node.clone().for_group(None).status()?.cluster.clone();
    let listen = |_| {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        // The connections inherit this, so the kernel closes one whose browser has stopped reading.
        #[cfg(target_os = "linux")]
        socket2::SockRef::from(&listener).set_tcp_user_timeout(Some(BROWSER_TIMEOUT))?;
        Ok((listener.local_addr()?.port(), listener))
    };
    let listening: io::Result<(Vec<u16>, Vec<TcpListener>)> = (0..PORTS).map(listen).collect();
    let (ports, listeners) = listening.map_err(Failure::PageProxy)?;
    let origins = Vec::from_iter(ports.iter().map(|port| format!("http://127.0.0.1:{port}")));
    let proxy = Data::new(Proxy {
        token: new_token(),
        origin: origins[0].clone(),
        page: page_behind_proxy(&ports).into(),
        policy: format!("connect-src {}; frame-ancestors 'none'", origins.join(" ")),
        nodes: Arc::new(KnownNodes::new(node.url(), node.credentials().clone())?),
        threads: Arc::new(Semaphore::new(REQUESTS_MAX)),
    });

    let group = node.group().map(|group| format!("?group={group}")).unwrap_or_default();
    let link = format!("{}/{group}#token={}", proxy.origin, proxy.token);
    raft_actor_server::internal::restrict_stdout();
    out.print(
        || format!("{link}\nThis link shows cluster {cluster:?} until you press Ctrl-C"),
        [json!({ "link": link })],
    )?;
    System::new().block_on(async { server(listeners, proxy)?.await }).map_err(Failure::PageProxy)
}

/// Returns a server that answers one request on each connection. actix-web limits the size of a request's head.
fn server(listeners: Vec<TcpListener>, proxy: Data<Proxy>) -> io::Result<Server> {
    let app = move || {
        let headers = DefaultHeaders::new()
            .add((CACHE_CONTROL, "no-store"))
            .add((X_CONTENT_TYPE_OPTIONS, "nosniff"))
            .add((ACCESS_CONTROL_ALLOW_ORIGIN, proxy.origin.as_str()));
        App::new().app_data(proxy.clone()).wrap(headers).default_service(web::to(answer))
    };
    let server = HttpServer::new(app)
        .workers(1)
        .max_connections(REQUESTS_MAX)
        .worker_max_blocking_threads(REQUESTS_MAX)
        .client_request_timeout(BROWSER_TIMEOUT)
        .keep_alive(KeepAlive::Disabled)
        .h1_allow_half_closed(false)
        .tcp_nodelay(true)
        .disable_signals();
    Ok(listeners.into_iter().try_fold(server, HttpServer::listen)?.run())
}

async fn answer(request: HttpRequest, proxy: Data<Proxy>) -> HttpResponse {
    let token = request.headers().get(AUTHORIZATION).map_or("", |header| token_in(header.as_bytes()));
    match (request.method().as_str(), request.path()) {
        ("GET", "/") => HttpResponse::Ok()
            .content_type(ContentType::html())
            .insert_header((CONTENT_SECURITY_POLICY, proxy.policy.as_str()))
            .body(proxy.page.clone()),
        // The browser asks whether the page may send its token to another port.
        ("OPTIONS", _) => HttpResponse::Ok()
            .insert_header((ACCESS_CONTROL_ALLOW_HEADERS, "authorization, raft-node"))
            .insert_header((ACCESS_CONTROL_MAX_AGE, "600"))
            .finish(),
        _ if !is_same_token(token, &proxy.token) => {
            let detail = "this proxy takes only the token in the link that raftctl page has printed";
            refusal(StatusCode::UNAUTHORIZED, ErrorCode::TokenUnknown.name(), detail)
        }
        ("GET", route) if ROUTES.contains(&route) => pass_on(&request, &proxy).await,
        _ => refusal(StatusCode::FORBIDDEN, NOT_PASSED_ON, "this proxy passes on only what the page reads"),
    }
}

async fn pass_on(request: &HttpRequest, proxy: &Proxy) -> HttpResponse {
    // A thread may outlast its connection, so the limit on connections does not bound the threads.
    let Ok(permit) = Arc::clone(&proxy.threads).try_acquire_owned() else {
        return refusal(StatusCode::SERVICE_UNAVAILABLE, NOT_PASSED_ON, "this proxy has too many requests; try later");
    };
    let node = request.headers().get("raft-node").map(|url| String::from_utf8_lossy(url.as_bytes()).into_owned());
    let target = request.uri().path_and_query().map(ToString::to_string).unwrap_or_default();
    let relay = Relay { nodes: Arc::clone(&proxy.nodes), node, target, is_stream: request.path() == EVENTS };
    match relay.start(permit).await {
        // Whatever a node sends, no browser may take it for a page of this origin.
        Ok((status, body)) => HttpResponse::build(status).content_type(ContentType::plaintext()).streaming(body),
        Err((status, detail)) => refusal(status, NOT_PASSED_ON, &detail),
    }
}

/// Returns an error in the form of a node's errors.
fn refusal(status: StatusCode, error: &str, detail: &str) -> HttpResponse {
    HttpResponse::build(status).json(json!({ "error": error, "detail": detail }))
}
