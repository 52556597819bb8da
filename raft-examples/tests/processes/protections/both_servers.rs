//! One application behind `Server::main`, behind `EmbeddedNode::serve`, and behind an `HttpServer` of its own.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use actix_web::web::{self, Bytes, Json, Path, ServiceConfig};
use actix_web::{HttpResponse, HttpServer};
use clap::Parser;
use futures_util::{StreamExt, stream};
use raft_actor::prelude::*;
use raft_actor_server::http::EventStream;
use raft_actor_server::{EmbeddedError, NodeOptions, Server};
use raft_test_clusters::{
    Client, DEADLINE, PendingResponse, Process, ProcessCluster, Program, eventually, service_args,
};

use super::Site;
use super::services::send;
use crate::kv;

const TEST: &str = "protections::both_servers::idle_connection_ends_only_at_its_timeout";
const KIND_VARIABLE: &str = "KIND_OF_SERVER";
/// The kinds that use the server of the library.
const OWN_SERVERS: [&str; 2] = ["main", "serve"];

const PAGE: &str = r#"<!doctype html><link rel="icon" href="data:,"><script>
    window.notes = [];
    const source = new EventSource("/notes/news");
    source.onmessage = (message) => notes.push(JSON.parse(message.data)[1]);
    source.onopen = () => { window.raft = true; };
    window.positions = 0;
    source.addEventListener("position", () => { positions += 1; });
    window.messages = [];
    window.listen = (path) => { new EventSource(path).onmessage = (message) => messages.push(message.data); return true; };
    window.statusOf = async (headers) => {
        const answer = await fetch("/notes/quiet", { headers });
        await (answer.ok ? answer.body.cancel() : answer.text());
        return answer.status;
    };
</script>"#;

#[replicated]
#[derive(Default)]
struct Board {
    notes: Feed<(String, String)>,
}

#[handlers]
impl Board {
    fn pin(&mut self, topic: String, notes: Vec<String>, ctx: &mut ApplyContext<'_>) {
        notes.into_iter().for_each(|note| self.notes.push((topic.clone(), note), ctx));
    }

    fn notes(&self, topic: String, after: LogIndex) -> FeedPage<(String, String)> {
        self.notes.after(after, |(its_topic, _)| *its_topic == topic)
    }
}

async fn pin(
    board: RaftHandle<Board>,
    request: actix_web::HttpRequest,
    topic: Path<String>,
    notes: String,
) -> actix_web::Result<Json<()>> {
    let notes = serde_json::from_str(&notes)?;
    Ok(Json(board.once(request.headers().get("Idempotency-Key")).pin(topic.into_inner(), notes).await?))
}

async fn watch(board: RaftHandle<Board>, events: EventStream, topic: Path<String>) -> HttpResponse {
    events.follow(&board, move |after| board::Notes { topic: topic.clone(), after }).await
}

/// Reads the state before it follows the feed, so it fails by itself without a majority.
async fn watch_from_read(board: RaftHandle<Board>, events: EventStream) -> actix_web::Result<HttpResponse> {
    let query = |after| board::Notes { topic: String::new(), after };
    let first = board.with_timeout(Duration::from_millis(100)).ask_stamped(query(LogIndex::ZERO)).await?;
    Ok(events.after(first.index).follow(&board, query).await)
}

/// Sends one event and a half, and breaks at the first note of the topic `break`. A client that resumes is told its id.
async fn break_within_event(board: RaftHandle<Board>, request: actix_web::HttpRequest) -> HttpResponse {
    let mut response = HttpResponse::Ok();
    response.content_type("text/event-stream");
    if let Some(id) = request.headers().get("Last-Event-ID").and_then(|id| id.to_str().ok()) {
        return response.body(format!("retry: 3600000\ndata: resumed after {id}\n\n"));
    }
    let notes = board.follow(LogIndex::ZERO, |after| board::Notes { topic: "break".to_owned(), after });
    let begun = stream::iter([Ok(Bytes::from("retry: 100\nid: 1\ndata: whole\n\nid: 2\ndata: ha"))]);
    response.streaming(begun.chain(notes.map(|_| Err("the stream breaks"))))
}

/// A stream of the application's own, without heartbeats.
async fn stay_silent() -> HttpResponse {
    HttpResponse::Ok().streaming(stream::iter([std::io::Result::Ok(Bytes::from("hello\n\n"))]).chain(stream::pending()))
}

async fn answer_slowly() -> &'static str {
    tokio::time::sleep(Duration::from_millis(300)).await;
    "at last"
}

fn routes(app: &mut ServiceConfig) {
    app.service(web::resource("/notes/{topic}").get(watch).post(pin));
    app.route("/after-read", web::get().to(watch_from_read)).route("/slow", web::get().to(answer_slowly));
    app.route("/broken", web::get().to(break_within_event)).route("/silent", web::get().to(stay_silent));
    app.route("/large", web::get().to(async || vec![b'x'; 7 << 20]));
    app.route("/page", web::get().to(async || HttpResponse::Ok().content_type("text/html").body(PAGE)));
}

#[actix_web::main]
async fn run_board(mut args: Vec<std::ffi::OsString>) -> Result<(), EmbeddedError> {
    let server = Server::new("board", |_| Ok(Board::default()));
    let kind = std::env::var(KIND_VARIABLE).expect("the test sets it");
    if kind == "main" {
        let server = server.routes(|app| app.configure(routes));
        let (config, ()) = server.read_config(args, Vec::new()).expect("valid");
        return server.run_config(config, (), None).await.map_err(EmbeddedError::from);
    }
    args.remove(1);
    let node = server.embed(NodeOptions::parse_from(args), "").await?;
    if kind == "serve" {
        return node.serve(|node| node.app().configure(routes)).await;
    }
    let shared = node.clone();
    node.run(HttpServer::new(move || shared.app().configure(routes)).workers(1)).await
}

pub(super) fn board(site: &Site, kind: &str, more: &str) -> Process {
    let mut board = site.node(Program::test(TEST), more);
    board.variables.insert(KIND_VARIABLE.into(), kind.into());
    board
}

/// Returns a cluster of boards that has a leader.
pub(super) fn board_cluster(size: usize) -> ProcessCluster {
    let mut cluster = ProcessCluster::new(Program::test(TEST), kv::ELECTION_TIMEOUT_MS).with_founders(size, "");
    cluster.nodes.iter_mut().for_each(|node| _ = node.variables.insert(KIND_VARIABLE.into(), "serve".into()));
    cluster.elected()
}

pub(super) fn metric(node: &Client, name: &str) -> u64 {
    node.send("GET", "/raft/metrics", b"").expect("an answer").metric(name).expect("the node has this metric")
}

/// Sends a request on this connection, and reads the head of its answer.
fn ask_whether_live(connection: &mut TcpStream) -> std::io::Result<String> {
    connection.set_read_timeout(Some(DEADLINE))?;
    connection.write_all(b"HEAD /health/live HTTP/1.1\r\nHost: node\r\n\r\n")?;
    let mut head = [0; 1024];
    let length = connection.read(&mut head)?;
    Ok(String::from_utf8_lossy(&head[..length]).into_owned())
}

#[test]
fn idle_connection_ends_only_at_its_timeout() -> std::io::Result<()> {
    if let Some(args) = service_args() {
        if let Err(error) = run_board(args) {
            eprintln!("{error}");
            std::process::exit(error.exit_code().into());
        }
        return Ok(());
    }
    let open = |kind, more| {
        let site = Site::new();
        let node = board(&site, kind, more).serving();
        let mut connection = TcpStream::connect(site.cluster.ports.http(0))?;
        assert!(ask_whether_live(&mut connection)?.starts_with("HTTP/1.1 200"));
        let unused = TcpStream::connect(site.cluster.ports.http(0))?;
        std::io::Result::Ok(([connection, unused], node, site))
    };
    let patient = OWN_SERVERS.map(|kind| open(kind, ""));
    // These connections are younger, and end later than those of an `HttpServer` would.
    for hasty in OWN_SERVERS.map(|kind| open(kind, "--http-idle-timeout 7s")) {
        let (connections, _node, _site) = hasty?;
        for mut connection in connections {
            connection.set_read_timeout(Some(DEADLINE))?;
            assert_eq!(connection.read(&mut [0; 1024])?, 0);
        }
    }
    for patient in patient {
        let (connections, _node, _site) = patient?;
        for mut connection in connections {
            assert!(ask_whether_live(&mut connection)?.starts_with("HTTP/1.1 200"));
        }
    }
    Ok(())
}

#[test]
fn stalled_readers_share_a_budget_and_give_it_back() {
    for kind in OWN_SERVERS {
        let site = Site::new();
        let _node = board(&site, kind, "").serving();
        let node = site.client();
        let stall = |status| {
            let mut reader = PendingResponse::get(&node, "/large");
            assert!(reader.read_response("\r\n\r\n").starts_with(status), "{kind}");
            reader
        };
        let stalled = ["HTTP/1.1 200", "HTTP/1.1 200", "HTTP/1.1 503"].map(stall);
        assert_eq!(metric(&node, "raft_http_waiting_answer_bytes"), 14 << 20, "{kind}");
        drop(stalled);
        eventually("the budget is returned", || (metric(&node, "raft_http_waiting_answer_bytes") == 0).then_some(()));
    }
}

#[test]
fn closed_tab_frees_its_socket_and_its_read_and_no_other_route_is_cancelled() -> std::io::Result<()> {
    for kind in ["main", "serve", "run"] {
        let site = Site::new();
        let process = board(&site, kind, "").serving();
        let node = site.client();
        node.served("POST", "/notes/other", "[]", &[("Idempotency-Key", "first")]);
        let descriptors = || std::fs::read_dir(format!("/proc/{}/fd", process.id())).expect("Linux lists them").count();
        let before = descriptors();
        let open = |path| {
            let mut tab = PendingResponse::get(&node, path);
            tab.read_response("\n\n");
            tab
        };
        let mut tabs = Vec::from(["/notes/quiet"; 30].map(open));
        // These end only after a silence, so one kind of server has them.
        if kind == "run" {
            tabs.extend(["/silent"; 30].map(open));
        }
        assert_eq!(metric(&node, "raft_http_watches"), 30, "{kind}");
        drop(tabs);
        eventually("the tabs are freed", || {
            (metric(&node, "raft_http_watches") == 0 && descriptors() < before + 10).then_some(())
        });

        let mut half_closed = TcpStream::connect(site.cluster.ports.http(0))?;
        half_closed.write_all(b"GET /slow HTTP/1.1\r\nHost: node\r\n\r\n")?;
        half_closed.shutdown(std::net::Shutdown::Write)?;
        assert!(std::io::read_to_string(half_closed)?.ends_with("at last"), "{kind}");
    }
    Ok(())
}

#[test]
fn browser_is_never_told_that_a_stream_is_unavailable() {
    for kind in ["main", "serve", "run"] {
        let site = Site::new();
        let _node = board(&site, kind, "--join").serving();
        assert_eq!(send(&site.client(), "GET", "/after-read", "", &[]), "503 no_leader", "{kind}");
        let answer = send(&site.client(), "GET", "/after-read", "", &[("Accept", "text/event-stream")]);
        assert!(answer.starts_with("200 retry: "), "{kind}: {answer}");
    }
}
