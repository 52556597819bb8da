//! A node with more connections than it may open files, and several large responses on one connection.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use raft_test_clusters::{Client, DEADLINE, PendingResponse, Process, ProcessCluster, eventually};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::json;

use crate::kv;

/// Maximum number of open files of the node.
const FILES_MAX: u64 = 200;
/// Number of clients that connect.
const LISTENERS: usize = 240;
/// Just below the time for which a [`Client`] waits.
const WRITE_TIMEOUT_MS: u64 = 25_000;

fn limit_open_files(node: &Process) {
    let pid = Pid::from_raw(i32::try_from(node.id()).expect("the number of a process"));
    let limit = Rlimit { current: Some(FILES_MAX), maximum: Some(FILES_MAX) };
    prlimit(pid, Resource::Nofile, limit).expect("a lower limit is always allowed");
}

/// A node refuses HTTP clients before it runs out of file descriptors, because its log, the other nodes, and people who
/// look for the cause need some as well.
#[test]
fn node_out_of_descriptors_refuses_new_clients() {
    let mut cluster = ProcessCluster::new(kv::program(), kv::STEADY_TIMEOUT_MS).with_founders(3, "").elected();
    let at = cluster.await_leader();
    limit_open_files(&cluster.nodes[at]);
    let leader = cluster.clients[at].clone();
    assert_eq!(leader.put("x", "before", WRITE_TIMEOUT_MS).expect("it leads").status, 200);
    // The pool of this client drops a connection that is idle for 15 seconds, and it would then be a newcomer.
    let regular = leader.clone();
    let (stop, stopped) = mpsc::channel::<()>();
    let regular = std::thread::spawn(move || {
        loop {
            let is_last = stopped.recv_timeout(Duration::from_millis(200)) != Err(RecvTimeoutError::Timeout);
            let answer = regular.put("x", "by a client that was there", WRITE_TIMEOUT_MS).expect("it is still served");
            assert_eq!(answer.status, 200, "{answer:?}");
            if is_last {
                return;
            }
        }
    });
    let listeners: Vec<PendingResponse> =
        (0..LISTENERS).map(|_| PendingResponse::get(&leader, "/raft/events")).collect();

    let newcomer = || Client::new(leader.base());
    let refused = eventually("a newcomer is refused", || newcomer().put("x", "refused", WRITE_TIMEOUT_MS).ok());
    assert_eq!((refused.status, &refused.json()["error"]), (503, &json!("overloaded")), "{refused:?}");
    assert!(!refused.maybe_applied());
    let live = eventually("a supervisor is answered", || newcomer().send("GET", "/health/live", b"").ok());
    assert_eq!(live.status, 200, "{live:?}");
    drop(stop);
    regular.join().expect("the client that was there is served all the time");
    let other = &cluster.clients[(at + 1) % 3];
    assert_eq!(other.put("x", "by another node", WRITE_TIMEOUT_MS).expect("it forwards the write").status, 200);

    drop(listeners);
    eventually("newcomers are served again", || {
        newcomer().put("x", "after", WRITE_TIMEOUT_MS).ok().filter(|answer| answer.status == 200)
    });
    assert!(cluster.nodes.iter_mut().all(Process::is_running));
}

/// Idle connections stay open for minutes, but they cannot keep new clients out for so long.
#[test]
fn idle_connections_keep_a_quarter_of_the_descriptors() {
    let cluster = kv::start(1);
    limit_open_files(&cluster.nodes[0]);
    let request = b"GET /health/live HTTP/1.1\r\nHost: node\r\n\r\n";
    let is_open = |mut connection: &TcpStream| loop {
        match connection.read(&mut [0; 4096]) {
            Ok(1..) => {}
            end => return end.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock),
        }
    };
    let connect = |_| {
        let mut connection = TcpStream::connect(cluster.ports.http(0)).expect("the node listens");
        connection.write_all(request).and(connection.set_nonblocking(true)).expect("a socket");
        connection
    };
    let mut idle: Vec<TcpStream> = (0..FILES_MAX / 2).map(connect).collect();
    eventually("those without a place are closed", || {
        idle.retain(is_open);
        (idle.len() as u64 <= FILES_MAX / 4).then_some(())
    });
    let mut kept = idle.first().expect("the others have outlasted them");
    kept.set_nonblocking(false).and(kept.set_read_timeout(Some(DEADLINE))).and(kept.write_all(request)).expect("open");
    let mut status = [0; 12];
    kept.read_exact(&mut status).expect("an answer");
    assert_eq!(&status, b"HTTP/1.1 200");
}

/// Returns how many bytes wait in the node's socket, or `None` while the client's socket can take more.
fn bytes_waiting_for(client: &TcpStream) -> Option<u64> {
    /// The timer that runs while the receiver's window is closed.
    const ZERO_WINDOW_PROBE: &str = "04:";
    let port = |address: std::io::Result<std::net::SocketAddr>| format!(":{:04X}", address.expect("a socket").port());
    let node = port(client.peer_addr());
    let client = port(client.local_addr());
    std::fs::read_to_string("/proc/net/tcp").expect("Linux lists its sockets").lines().find_map(|line| {
        let [_, local, remote, _, queues, timer, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let is_blocked = local.ends_with(&node) && remote.ends_with(&client) && timer.starts_with(ZERO_WINDOW_PROBE);
        u64::from_str_radix(queues.split_once(':')?.0, 16).ok().filter(|_| is_blocked)
    })
}

/// The client asks for many large values before it reads the first one. They do not fit into the buffers of the
/// operating system, so the node has to wait for the client.
#[test]
fn large_responses_arrive_complete_and_in_order() {
    let dev = kv::start_dev(1);
    let values: Vec<String> = ('a'..='l').map(|letter| letter.to_string().repeat(1 << 20)).collect();
    for (at, value) in values.iter().enumerate() {
        assert_eq!(dev.clients[0].put(&at.to_string(), value, 20_000).expect("an answer").status, 200);
    }
    let address = dev.clients[0].base().strip_prefix("http://").expect("a plain address");
    let mut connection = TcpStream::connect(address).expect("the node listens");
    connection.set_read_timeout(Some(DEADLINE)).expect("a socket");
    for at in 0..values.len() {
        let end = if at + 1 == values.len() { "Connection: close\r\n" } else { "" };
        write!(connection, "GET /kv/{at} HTTP/1.1\r\nHost: node\r\n{end}\r\n").expect("a socket");
    }
    let mut unsent_before = None;
    eventually("the client's buffer is full, and the node adds nothing to its own", || {
        let unsent = bytes_waiting_for(&connection)?;
        (unsent_before.replace(unsent) == Some(unsent)).then_some(())
    });
    let mut answers = String::new();
    connection.read_to_string(&mut answers).expect("all answers, and the end of the connection");
    let places: Vec<Option<usize>> = values.iter().map(|value| answers.find(value.as_str())).collect();
    assert!(places.iter().all(Option::is_some) && places.is_sorted(), "{places:?} of {} bytes", answers.len());
    assert_eq!(answers.matches("HTTP/1.1 200").count(), values.len());
}
