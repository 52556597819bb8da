//! The nginx configuration of `docs/operate/SECURITY.md`, with a real nginx.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver};
use std::thread;

use actix_web::HttpResponse;
use actix_web::web::{self, Bytes};
use actix_ws::{AggregatedMessage, WebSocket};
use clap::Parser;
use futures_util::{StreamExt, stream};
use raft_actor::prelude::*;
use raft_actor_server::http::EventStream;
use raft_actor_server::{EmbeddedError, NodeOptions, Server};
use raft_test_clusters::{
    Client, PendingResponse, PortBlock, Process, ProcessCluster, Program, eventually, service_args,
};
use raft_test_support::tools;
use serde_json::json;

use crate::chat::{Socket, start_and_init};
use crate::deployment_files::parts;
use crate::raftctl;

const PAGE: &str = include_str!("../../../docs/operate/SECURITY.md");
const TEST: &str = "nginx::rolling_restart_fails_no_read";
/// The place in a block of ports that nginx gets. The nodes have the first ones.
const PROXY: usize = 7;
/// Twice of what nginx takes by default.
const BODY_BYTES: usize = 2 << 20;

/// Starts nginx with this content of its block `http`, and waits until it listens.
pub(crate) fn start_nginx(program: &Path, dir: &Path, address: &str, http: &str) -> Process {
    let places = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};"));
    let places = places.concat();
    let whole =
        format!("daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {places} {http} }}");
    std::fs::write(dir.join("nginx.conf"), whole).expect("a temporary directory");
    let args = ["-p", &dir.to_string_lossy(), "-c", "nginx.conf", "-e", "stderr"].map(str::to_owned);
    let mut nginx = Process::new(Program::plain(program), args.into(), dir, "nginx");
    nginx.restart();
    eventually("nginx listens", || {
        assert!(nginx.is_running(), "{}", nginx.printed());
        TcpStream::connect(address).ok()
    });
    nginx
}

/// Starts the manual's nginx before the first three ports for applications.
fn start_as_printed(program: &Path, dir: &Path, ports: &PortBlock) -> Process {
    let mut recipe = parts(PAGE, "```nginx\n", "```")[0].replace("listen 80", &format!("listen {}", ports.app(PROXY)));
    for at in 0..3 {
        recipe = recipe.replace(&format!("10.0.0.{}:8080", at + 1), &ports.app(at));
    }
    // This stands for nginx's default of a minute, which the recipe has to raise.
    start_nginx(program, dir, &ports.app(PROXY), &format!("proxy_read_timeout 1ms; {recipe}"))
}

#[replicated]
#[derive(Default)]
struct Board {
    notes: Feed<String>,
}

#[handlers]
impl Board {
    fn pin(&mut self, note: String, ctx: &mut ApplyContext<'_>) {
        self.notes.push(note, ctx);
    }

    fn notes(&self, after: LogIndex) -> FeedPage<String> {
        self.notes.after(after, |_| true)
    }
}

async fn read(board: RaftHandle<Board>) -> actix_web::Result<&'static str> {
    board.notes(LogIndex::ZERO).await?;
    Ok("read")
}

async fn pin(board: RaftHandle<Board>, note: String) -> actix_web::Result<&'static str> {
    board.pin(note).await?;
    Ok("pinned")
}

/// Answers when the board has a note.
async fn wait_for_note(board: RaftHandle<Board>) -> HttpResponse {
    let mut notes = std::pin::pin!(board.follow(LogIndex::ZERO, |after| board::Notes { after }));
    match notes.next().await {
        Some(Ok(note)) => HttpResponse::Ok().body(note.event),
        Some(Err(_)) | None => HttpResponse::ServiceUnavailable().finish(),
    }
}

async fn follow(board: RaftHandle<Board>, events: EventStream) -> HttpResponse {
    events.after(LogIndex::ZERO).follow(&board, |after| board::Notes { after }).await
}

/// A stream of the application's own, which tells nginx nothing about buffering.
async fn own_stream() -> HttpResponse {
    let first = stream::iter([Ok::<_, actix_web::Error>(Bytes::from("first piece"))]);
    HttpResponse::Ok().streaming(first.chain(stream::pending()))
}

async fn echo_frames(WebSocket { mut session, mut stream, response, .. }: WebSocket) -> HttpResponse {
    actix::spawn(async move {
        while let Some(Ok(AggregatedMessage::Text(text))) = stream.next().await {
            let _ = session.text(text).await;
        }
    });
    response
}

fn routes(app: &mut web::ServiceConfig) {
    app.app_data(web::PayloadConfig::new(BODY_BYTES))
        .route("/notes", web::get().to(read))
        .route("/notes", web::post().to(pin))
        .route("/wait", web::get().to(wait_for_note))
        .route("/events", web::get().to(follow))
        .route("/own-stream", web::get().to(own_stream))
        .route("/socket", web::get().to(echo_frames))
        .route("/echo", web::route().to(async |body: Bytes| body));
}

#[actix_web::main]
async fn run(options: NodeOptions) -> Result<(), EmbeddedError> {
    let node = Server::new("board", |_| Ok(Board::default())).embed(options, "/admin").await?;
    node.serve(|node| node.app().configure(routes)).await
}

fn assert_carries_bodies_and_websockets(public: &Client) {
    let large = "x".repeat(BODY_BYTES);
    for method in ["POST", "PUT"] {
        // A browser names the page's origin, which the node compares with the header `Host`.
        let answer = public.send_with(method, "/echo", large.as_bytes(), &[("Origin", public.base())]);
        let answer = answer.expect("an answer");
        assert!(answer.status == 200 && answer.text == large, "{method}: {:.200}", answer.text);
    }
    let mut socket = Socket::open(public.base().trim_start_matches("http://"), "/socket").expect("a WebSocket");
    socket.say("one").expect("it is open");
    assert_eq!(socket.receive(), Some(json!({ "id": "one", "text": "hello" })));
}

/// Follows the steps of `docs/operate/OPERATING.md`, and calls `while_stopped` while the node is down.
fn restart(cluster: &mut ProcessCluster, at: usize, while_stopped: impl FnOnce()) {
    let can_stop = ["--node", cluster.clients[0].base(), "can-stop", &(at + 1).to_string()];
    eventually("the node can stop", || raftctl::run(&can_stop).status.success().then_some(()));
    cluster.terminate(at);
    while_stopped();
    cluster.nodes[at].restart();
    cluster.clients[at].served("GET", "/health/ready", "", &[]);
}

/// Ends the readers, also if the test fails.
struct EndsAtDrop<'a>(&'a AtomicBool);

impl Drop for EndsAtDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

#[test]
fn rolling_restart_fails_no_read() {
    if let Some(args) = service_args() {
        return run(NodeOptions::parse_from(args)).expect("it runs until SIGTERM");
    }
    let Some(nginx) = tools::find("nginx") else { return };
    let mut cluster = ProcessCluster::new(Program::test(TEST), 1_000);
    let all = [0, 1, 2].map(|at| cluster.ports.raft(at)).join(",");
    for at in 0..3 {
        let options = format!("--join {all} --app {}", cluster.ports.app(at));
        cluster.add(&options).args.remove(0);
    }
    let mut cluster = start_and_init(cluster);
    let _nginx = start_as_printed(&nginx, &cluster.dir, &cluster.ports);
    let public = cluster.ports.app_client(PROXY);
    let leader = cluster.await_leader();
    // Some of these are at each node when that stops.
    let long_reads = Vec::from_iter((0..12).map(|_| PendingResponse::get(&public, "/wait")));

    let has_ended = AtomicBool::new(false);
    let reads = AtomicUsize::new(0);
    thread::scope(|scope| {
        let _ends = EndsAtDrop(&has_ended);
        let reader = scope.spawn(|| {
            while !has_ended.load(Ordering::SeqCst) {
                let answer = public.send("GET", "/notes", b"").expect("an answer");
                assert_eq!((answer.status, answer.text.as_str()), (200, "read"));
                reads.fetch_add(1, Ordering::SeqCst);
            }
        });
        for at in [leader + 1, leader + 2, leader].map(|at| at % 3) {
            restart(&mut cluster, at, || {
                let before = reads.load(Ordering::SeqCst);
                assert_carries_bodies_and_websockets(&public);
                let has_read = || reader.is_finished() || reads.load(Ordering::SeqCst) > before + 3;
                eventually("reads go on", || has_read().then_some(()));
            });
        }
    });

    // This stream never ends, so it would delay the stop of its node.
    PendingResponse::get(&public, "/own-stream").read_response("first piece");
    let mut events = PendingResponse::get(&public, "/events");
    assert_eq!(public.send("POST", "/notes", b"at last").expect("an answer").text, "pinned");
    events.read_response("at last");
    for answer in long_reads.into_iter().map(PendingResponse::answer) {
        assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("at last"), "{answer}");
    }
}

/// Starts servers that read requests with a body of one line, and treat them as their paths say. Returns the lines that arrive.
fn start_failing_nodes(addresses: [String; 2]) -> Receiver<String> {
    let (sender, bodies) = mpsc::channel();
    for address in addresses {
        let listener = TcpListener::bind(address).expect("a reserved port");
        let sender = sender.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head = Vec::from_iter(lines.by_ref().take_while(|line| !line.is_empty()));
                if sender.send(lines.next().unwrap_or_default()).is_err() {
                    return;
                }
                let status = head[0].split([' ', '/']).nth(2).expect("a path");
                if status != "crash" {
                    write!(&stream, "HTTP/1.1 {status} \r\nContent-Length: 0\r\n\r\n").expect("nginx waits");
                }
            }
        });
    }
    bodies
}

#[test]
fn write_reaches_exactly_one_node() {
    let Some(nginx) = tools::find("nginx") else { return };
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ports = PortBlock::reserve();
    // The third node is down.
    let bodies = start_failing_nodes([ports.app(0), ports.app(1)]);
    let _nginx = start_as_printed(&nginx, dir.path(), &ports);
    let public = ports.app_client(PROXY);
    for method in ["POST", "PATCH", "PUT", "DELETE"] {
        for (path, status) in [("/200", 200), ("/503", 503), ("/crash", 502)] {
            // nginx takes the nodes in turn.
            for _ in 0..3 {
                let answer = public.send(method, path, b"write\n").expect("an answer");
                assert_eq!(answer.status, status, "{method} {path}");
                assert_eq!(Vec::from_iter(bodies.try_iter()), ["write"], "{method} {path}");
            }
        }
    }
}
