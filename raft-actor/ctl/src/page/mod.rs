//! `raftctl page`: serves the status page on loopback, and passes its requests on to the nodes with the user's credentials.
//!
//! A browser can neither use a secret nor read the local one. It gets a random token instead, which is worthless once this process
//! has ended. The proxy sends only `GET`, only for the routes that the page reads, and only to nodes that the cluster has named.

mod nodes;
mod wire;

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use raft_actor::internal::ErrorCode;
use raft_actor::internal::local_secret::{is_same_token, new_token};
use raft_actor::internal::web::page_behind_proxy;
use serde_json::json;
use ureq::http::{Method, StatusCode};

use self::nodes::KnownNodes;
use self::wire::{PageRequest, Reply};
use super::connection::Connection;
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
/// Maximum size of an answer, or of one event.
const ANSWER_BYTES_MAX: u64 = 16 << 20;
/// How long a node may take to answer, or to begin its events.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// How long to wait after the system has refused a connection, for example for lack of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

struct Proxy {
    token: String,
    /// The origin of the page, which alone may read the other ports.
    origin: String,
    page: String,
    /// The content security policy that keeps the page's requests at the proxy.
    policy: String,
    nodes: KnownNodes,
}

/// Prints the link, and serves until the process is ended.
pub(super) fn serve(node: &NodeClient, out: Printer) -> Result<(), Failure> {
    // A wrong address or credential is easier to read here than in a browser.
    let cluster = node.clone().for_group(None).status()?.cluster.clone();
    let listen = |_| {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        Ok((listener.local_addr()?.port(), listener))
    };
    let listening: io::Result<(Vec<u16>, Vec<TcpListener>)> = (0..PORTS).map(listen).collect();
    let (ports, listeners) = listening.map_err(Failure::PageProxy)?;
    let origins = Vec::from_iter(ports.iter().map(|port| format!("http://127.0.0.1:{port}")));
    let proxy = Arc::new(Proxy {
        token: new_token(),
        origin: origins[0].clone(),
        page: page_behind_proxy(&ports),
        policy: format!("connect-src {}; frame-ancestors 'none'", origins.join(" ")),
        nodes: KnownNodes::new(node.url(), node.credentials().clone())?,
    });

    let group = node.group().map(|group| format!("?group={group}")).unwrap_or_default();
    let link = format!("{}/{group}#token={}", proxy.origin, proxy.token);
    raft_actor_server::internal::restrict_stdout();
    out.print(
        || format!("{link}\nThis link shows cluster {cluster:?} until you press Ctrl-C"),
        [json!({ "link": link })],
    )?;
    thread::scope(|scope| {
        for listener in &listeners {
            scope.spawn(|| accept_requests(listener, &proxy));
        }
    });
    Ok(())
}

fn accept_requests(listener: &TcpListener, proxy: &Arc<Proxy>) {
    for browser in listener.incoming() {
        match browser {
            // Each request holds a reference. The page repeats a request that was dropped.
            Ok(_) if Arc::strong_count(proxy) > REQUESTS_MAX => {}
            Ok(browser) => {
                let proxy = Arc::clone(proxy);
                let _ = thread::Builder::new().spawn(move || proxy.answer(&browser));
            }
            Err(_) => thread::sleep(ACCEPT_PAUSE),
        }
    }
}

impl Proxy {
    /// Answers the one request of a connection. An error means that one side has gone, which the other notices by the end.
    fn answer(&self, browser: &TcpStream) -> io::Result<()> {
        let request = PageRequest::read(browser)?;
        let reply = Reply { browser, origin: &self.origin };
        let route = request.target.split('?').next().unwrap_or_default();
        match (request.method.as_str(), route) {
            ("GET", "/") => {
                let headers = [("Content-Type", "text/html; charset=utf-8"), ("Content-Security-Policy", &self.policy)];
                reply.whole(StatusCode::OK, &headers, self.page.as_bytes())
            }
            // The browser asks whether the page may send its token to another port.
            ("OPTIONS", _) => {
                let headers =
                    [("Access-Control-Allow-Headers", "authorization, raft-node"), ("Access-Control-Max-Age", "600")];
                reply.whole(StatusCode::OK, &headers, b"")
            }
            _ if !is_same_token(&request.token, &self.token) => {
                let detail = "this proxy takes only the token in the link that raftctl page has printed";
                reply.refusal(StatusCode::UNAUTHORIZED, ErrorCode::TokenUnknown.name(), detail)
            }
            ("GET", route) if ROUTES.contains(&route) => match self.nodes.connection(request.node.as_deref()) {
                Ok(node) => self.pass_on(&node, &request.target, route == EVENTS, &reply),
                Err(detail) => reply.refusal(StatusCode::FORBIDDEN, "not_passed_on", &detail),
            },
            _ => reply.refusal(StatusCode::FORBIDDEN, "not_passed_on", "this proxy passes on only what the page reads"),
        }
    }

    fn pass_on(&self, node: &Connection, target: &str, is_stream: bool, reply: &Reply<'_>) -> io::Result<()> {
        let sent = node.send(&Method::GET, target, |agent, request| {
            let config = agent.configure_request(request.body(())?).max_redirects(0);
            let config = config.timeout_recv_response(Some(ANSWER_TIMEOUT));
            agent.run(config.timeout_global((!is_stream).then_some(ANSWER_TIMEOUT)).build())
        });
        let response = match sent {
            Ok(response) => response,
            Err(failure) => return reply.refusal(StatusCode::BAD_GATEWAY, "not_passed_on", &failure.to_string()),
        };
        // With 401, the page would ask for another token, although the node has refused the credential of raftctl.
        let status =
            if response.status() == StatusCode::UNAUTHORIZED { StatusCode::FORBIDDEN } else { response.status() };
        let mut body = BufReader::new(response.into_body().into_reader());
        // Whatever a node sends, no browser may take it for a page of this origin.
        let headers = [("Content-Type", "text/plain; charset=utf-8")];
        let mut piece = Vec::new();
        if !is_stream {
            body.take(ANSWER_BYTES_MAX).read_to_end(&mut piece)?;
            self.nodes.learn(&piece);
            return reply.whole(status, &headers, &piece);
        }
        let mut browser = reply.head(status, &headers)?;
        // A quiet node still sends a comment every ten seconds, so a stream that the page has ended does not stay.
        while body.by_ref().take(ANSWER_BYTES_MAX).read_until(b'\n', &mut piece)? > 0 {
            if let Some(event) = piece.strip_prefix(b"data: ") {
                self.nodes.learn(event);
            }
            browser.write_all(&piece)?;
            piece.clear();
        }
        Ok(())
    }
}
