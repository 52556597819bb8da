//! The example `chat`: three embedded nodes, and clients with WebSockets.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use raft_test_clusters::{Client, DEADLINE, PendingResponse, ProcessCluster, Program, eventually};
use serde_json::{Value, json};

use crate::examples::example_path;
use crate::tab::Tab;
use crate::{kv, raftctl};

fn start() -> ProcessCluster {
    start_embedded("chat")
}

/// Starts three nodes of an embedded example, and founds their cluster.
pub(crate) fn start_embedded(example: &str) -> ProcessCluster {
    let mut cluster = ProcessCluster::new(Program::server(example_path(example)), kv::ELECTION_TIMEOUT_MS);
    let all = [0, 1, 2].map(|at| cluster.ports.raft(at)).join(",");
    for _ in 0..3 {
        cluster.add(&format!("--join {all} --stop-timeout 1h")).args.remove(0);
    }
    start_and_init(cluster)
}

/// Starts three embedded nodes that wait to join, and founds their cluster. The routes for operators are below `/admin`.
pub(crate) fn start_and_init(mut cluster: ProcessCluster) -> ProcessCluster {
    for at in 0..3 {
        cluster.clients[at] = Client::new(&format!("http://{}/admin", cluster.ports.http(at)));
    }
    let mut cluster = cluster.started();
    cluster.expect("the nodes have met", |cluster| {
        (cluster.clients[0].status().ok()?["joining"].as_array()?.len() == 2).then_some(())
    });
    let init = raftctl::run(&["--node", cluster.clients[0].base(), "init"]);
    assert!(init.status.success(), "{init:?}");
    cluster
}

/// As much of a WebSocket as the chat needs (RFC 6455).
pub(crate) struct Socket(BufReader<TcpStream>);

impl Socket {
    pub(crate) fn open(address: &str, path: &str) -> io::Result<Self> {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(DEADLINE))?;
        let upgrade = "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                       Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==";
        write!(stream, "GET {path} HTTP/1.1\r\nHost: node\r\n{upgrade}\r\n\r\n")?;
        let mut stream = BufReader::new(stream);
        let mut head = String::new();
        while stream.read_line(&mut head)? > 2 {}
        assert!(head.starts_with("HTTP/1.1 101"), "{head}");
        Ok(Self(stream))
    }

    pub(crate) fn say(&mut self, id: &str) -> io::Result<()> {
        let line = json!({ "id": id, "text": "hello" }).to_string();
        let head = [0x81, 0x80 | u8::try_from(line.len()).expect("a short line"), 0, 0, 0, 0];
        self.0.get_mut().write_all(&[&head, line.as_bytes()].concat())
    }

    /// Returns `None` when the connection has ended.
    pub(crate) fn receive(&mut self) -> Option<Value> {
        let mut pair = || {
            let mut pair = [0; 2];
            self.0.read_exact(&mut pair).ok().map(|()| pair)
        };
        let [0x81, length] = pair()? else { return None };
        let length = if length == 126 { u16::from_be_bytes(pair()?) } else { length.into() };
        serde_json::from_reader(self.0.by_ref().take(length.into())).ok()
    }
}

/// A client that follows the example's instructions.
#[derive(Default)]
struct Guest {
    own: Vec<String>,
    seen: Vec<String>,
    position: u64,
}

impl Guest {
    /// Sends all lines that have not come back, and listens until it has seen `count` lines. It reconnects as often as needed.
    fn talk(&mut self, address: &str, count: usize) -> Socket {
        eventually("the lines arrive", || {
            let mut socket = Socket::open(address, &format!("/rooms/lobby?after={}", self.position)).ok()?;
            self.own.iter().filter(|id| !self.seen.contains(id)).try_for_each(|id| socket.say(id)).ok()?;
            while self.seen.len() < count {
                let batch = socket.receive()?;
                self.position = batch["position"].as_u64().expect("a position");
                let lines = batch["lines"].as_array().expect("lines").iter();
                self.seen.extend(lines.map(|line| line["id"].as_str().expect("an id").to_owned()));
            }
            Some(socket)
        })
    }
}

#[test]
fn lines_arrive_once_and_in_order_after_the_leader_is_killed() {
    let mut cluster = start();
    let leader = cluster.await_leader();
    let [first, second, third] = [0, 1, 2].map(|step| cluster.ports.http((leader + step) % 3));
    let [mut ada, mut bob] = ["ada", "bob"]
        .map(|name| Guest { own: (0..100).map(|number| format!("{name}-{number}")).collect(), ..Guest::default() });
    let mut elsewhere = Socket::open(&third, "/rooms/kitchen").expect("the node serves");
    // An id is unique only within its room.
    elsewhere.say("ada-1").expect("it is open");

    // Both have lines on their way at the kill, and some of Ada's are applied that she has not seen.
    let sockets = (ada.talk(&first, 5), bob.talk(&second, 30));
    cluster.nodes[leader].kill();
    drop(sockets);
    std::thread::scope(|threads| {
        threads.spawn(|| ada.talk(&second, 200));
        bob.talk(&third, 200);
    });
    assert_eq!(ada.seen, bob.seen);
    for guest in [&ada, &bob] {
        assert!(guest.seen.iter().filter(|id| guest.own.contains(id)).eq(&guest.own), "{:?}", guest.seen);
    }

    cluster.nodes[leader].restart();
    let mut late = Guest { own: vec!["ada-0".into(), "last".into()], ..Guest::default() };
    late.talk(&first, 201);
    assert_eq!(late.seen, [&ada.seen[..], &["last".to_owned()]].concat());
}

#[test]
fn operators_reach_all_nodes_below_the_scope() {
    let mut cluster = start();
    let leader = cluster.await_leader();
    let node = cluster.clients[leader].clone();
    let address = cluster.ports.http(leader);
    let urls =
        json!({ "1": cluster.clients[0].base(), "2": cluster.clients[1].base(), "3": cluster.clients[2].base() });
    eventually("the members announce their scope", || (node.status().ok()?["http"] == urls).then_some(()));
    assert!(raftctl::expect_success_on(&node, &["log-level", "info,chat=debug"]).contains("chat=debug"));
    assert!(raftctl::run_expecting_failure(&["--node", &address, "status"]).contains("needs its scope"));
    for end in ["", "/"] {
        let Some(mut tab) = Tab::navigate(&format!("{}{end}", node.base()), 1280, 800) else { break };
        tab.wait_for(
            "document.querySelectorAll('[data-node][data-role=follower]:not([data-silent=true])').length === 2",
        );
    }

    let [backup, data] = ["backup", "restored"].map(|name| cluster.path(name).display().to_string());
    raftctl::expect_success_on(&node, &["backup", &backup]);
    let said = raftctl::run_expecting_success(&["restore", &backup, "--data-dir", &data]);
    assert!(said.contains("  chat --id ") && said.contains("/admin add "), "{said}");

    // A stream ends in order only if the node stops before the server gives up on its connections.
    let mut events = PendingResponse::get(&cluster.ports.client(leader), "/admin/raft/events");
    events.read_response("status");
    let _socket = Socket::open(&address, "/rooms/lobby").expect("the node serves");
    cluster.terminate(leader);
    assert!(events.answer().ends_with("\r\n0\r\n\r\n"));

    // The printed command starts a copy with paused jobs.
    cluster.nodes.iter_mut().for_each(raft_test_clusters::Process::kill);
    let copy = cluster.path("copy").display().to_string();
    let said = raftctl::run_expecting_success(&["restore", &backup, "--data-dir", &copy, "--cluster", "laptop"]);
    cluster.nodes[0].restart_with(crate::backup::printed_start(&said, &cluster.ports));
    eventually("the copy leads alone", || cluster.leader_among([0]));
    assert!(cluster.nodes[0].printed().contains(crate::backup::JOBS_ARE_PAUSED));
}

#[cfg(target_os = "linux")]
#[test]
fn events_end_if_a_program_stops_its_server_before_its_node() {
    let mut cluster = ProcessCluster::new(Program::plain(example_path("web_service")), kv::ELECTION_TIMEOUT_MS);
    cluster.add_command(&format!("1 {} {} --init", cluster.ports.http(0), cluster.ports.raft(0)));
    let mut cluster = cluster.elected();
    let token = raft_test_clusters::local_bearer();
    let request =
        format!("GET /raft/events HTTP/1.1\r\nHost: node\r\nAuthorization: {token}\r\nConnection: close\r\n\r\n");
    let mut events = PendingResponse::send(&cluster.clients[0], &request);
    let first = events.read_response("status");
    cluster.terminate(0);
    assert!((first + &events.answer()).ends_with("\r\n0\r\n\r\n"), "the server has cut the connection at its timeout");
}
