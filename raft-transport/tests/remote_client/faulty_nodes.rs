//! Clients of nodes that lose answers, refuse requests, hang or give wrong information.

use std::net::TcpListener;
use std::thread;
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::envelope::{ForwardError, ForwardKind};
use raft_actor::internal::test_counter::Counter;
use raft_transport::RemoteClient;
use raft_transport::client::{AttemptError, ClientOptions, RemoteError, WaitingFor};

use super::fake_node::{FakeNode, session_header, spawn_scripted_node};

fn options() -> ClientOptions {
    ClientOptions { timeout: Duration::from_secs(20), patience: Duration::from_secs(20), ..ClientOptions::default() }
}

async fn connect(addresses: impl IntoIterator<Item = String>, options: ClientOptions) -> RemoteClient<Counter> {
    RemoteClient::connect_with("sum", addresses, options).await.unwrap()
}

#[tokio::test]
async fn lost_response_is_retried_with_same_sequence() {
    let (address, node) = spawn_scripted_node(|node, mut line| {
        let first = line.next_request();
        drop(line);
        let mut line = node.admit();
        let again = line.answer_next(Ok(7));
        (first.requests, again.requests, line)
    });
    let client = connect([address], options()).await;
    assert_eq!(client.write(7).await.unwrap(), 7);
    let (first, again, _line) = node.join().unwrap();
    assert_eq!(first, again);
    let (flags, sequence, acknowledged, name) = session_header(&first[0]);
    assert_eq!((flags, sequence, acknowledged, name.len()), (1, 1, 0, 32));
}

/// Without a session, a lost response is an unknown outcome, and the command is not sent again.
#[tokio::test]
async fn lost_response_without_session_is_not_retried() {
    let (address, node) = spawn_scripted_node(|node, mut line| {
        let lost = line.next_request();
        assert_eq!(lost.requests[0][0], 0, "a plain command");
        drop(line);
        let mut line = node.admit();
        let read = line.next_request();
        assert_eq!(read.kind, ForwardKind::Read);
        line.answer_all(&read, Ok(3));
        line
    });
    let client = connect([address], options()).await.without_session();
    let lost = client.write(7).await.unwrap_err();
    assert!(matches!(lost, RemoteError::Unknown { maybe_applied: true, .. }) && lost.maybe_applied(), "{lost}");
    assert_eq!(client.read(()).await.unwrap(), 3);
    node.join().unwrap();
}

#[tokio::test]
async fn client_follows_leader_hint() {
    let follower = FakeNode::new(1);
    let leader = FakeNode::new(2);
    let address = follower.address();
    let nodes = thread::spawn(move || {
        let mut line = follower.admit_with_members(&[&leader]);
        let asked = line.answer_next(Err(ForwardError::NotLeader { leader: Some(NodeId::from(2)) }));
        line.wait_closed();
        let mut line = leader.admit();
        let again = line.answer_next(Ok(5));
        (asked.requests, again.requests, line)
    });
    let client = connect([address], options()).await;
    assert_eq!(client.write(5).await.unwrap(), 5);
    assert_eq!(client.connected_to(), Some(NodeId::from(2)));
    let (asked, again, _line) = nodes.join().unwrap();
    assert_eq!(asked, again);
}

#[tokio::test]
async fn client_leaves_hung_leader_for_another_node() {
    let hanging = FakeNode::new(1);
    let other = FakeNode::new(2);
    let addresses = [hanging.address(), other.address()];
    let nodes = thread::spawn(move || {
        let mut line = hanging.admit();
        let first = line.next_request();
        let mut line_to_other = other.admit();
        let again = line_to_other.answer_next(Ok(5));
        assert_eq!(first.requests, again.requests);
        (line, line_to_other)
    });
    let client = connect(addresses, ClientOptions { patience: Duration::from_millis(50), ..options() }).await;
    assert_eq!(client.write(5).await.unwrap(), 5);
    nodes.join().unwrap();
}

#[tokio::test]
async fn redirect_loop_backs_off() {
    let a = FakeNode::new(1);
    let b = FakeNode::new(2);
    let addresses = [a.address(), b.address()];
    let nodes = thread::spawn(move || {
        let nodes = [(&a, &b, 2), (&b, &a, 1)];
        // After a few redirects, the client waits before it sends the request to the same node again.
        for (node, other, leader) in nodes.into_iter().cycle().take(3) {
            let mut line = node.admit_with_members(&[other]);
            line.answer_next(Err(ForwardError::NotLeader { leader: Some(NodeId::from(leader)) }));
            line.wait_closed();
        }
        let mut line = b.admit_with_members(&[&a]);
        line.answer_next(Err(ForwardError::NotLeader { leader: Some(NodeId::from(1)) }));
        line
    });
    let delay = Duration::from_secs(3_600);
    let options = ClientOptions { retry_delay_min: delay, retry_delay_max: delay, ..options() };
    let client = connect(addresses, options).await;
    let error = client.with_timeout(Duration::from_secs(2)).write(5).await.unwrap_err();
    let no_leader = matches!(error, RemoteError::TimedOut { trouble: WaitingFor::NoLeader, maybe_applied: false, .. });
    assert!(no_leader, "{error}");
    nodes.join().unwrap();
}

#[tokio::test]
async fn expired_session_fails_once_then_reopens() {
    let (address, node) = spawn_scripted_node(|_, mut line| {
        let known = line.answer_next(Ok(1));
        let forgotten = line.answer_next(Err(ForwardError::SessionExpired));
        let new = line.answer_next(Ok(3));
        [known, forgotten, new].map(|forward| session_header(&forward.requests[0]))
    });
    let client = connect([address], options()).await;
    assert_eq!(client.write(1).await.unwrap(), 1);
    let expired = client.write(1).await.unwrap_err();
    assert!(matches!(expired, RemoteError::SessionExpired { maybe_applied: false, .. }), "it was sent once: {expired}");
    assert_eq!(client.write(1).await.unwrap(), 3);
    let [known, forgotten, new] = node.join().unwrap();
    assert_eq!(known.3, forgotten.3);
    assert_eq!((forgotten.0, forgotten.1, forgotten.2), (0, 2, 1), "it cannot open the session again");
    assert_ne!(known.3, new.3);
    assert_eq!((new.0, new.1, new.2), (1, 1, 0));
}

#[tokio::test]
async fn idle_session_sends_keep_alive() {
    let (address, node) = spawn_scripted_node(|_, mut line| {
        let write = line.answer_next(Ok(1));
        let sign = line.next_request();
        let mut lifetime_ms: u32 = 300;
        line.answer_with(&sign, vec![Ok(raft_actor::internal::remote::encode_answer(&mut lifetime_ms).unwrap())]);
        let next = line.next_request();
        [write, sign, next].map(|forward| session_header(&forward.requests[0]))
    });
    let client = connect([address], options()).await;
    assert_eq!(client.write(1).await.unwrap(), 1);
    let [write, sign, next] = tokio::task::spawn_blocking(|| node.join().unwrap()).await.unwrap();
    assert_eq!((sign.0, sign.2, &sign.3), (2, 1, &write.3), "of the same session, with all answers here");
    assert_eq!(sign, next, "as often as the lifetime wants");
}

#[tokio::test]
async fn timeout_reports_maybe_applied() {
    let (address, node) = spawn_scripted_node(|_, mut line| {
        line.next_request();
        line.wait_closed();
    });
    let client = connect([address], options()).await;
    let error = client.with_timeout(Duration::from_millis(50)).write(1).await.unwrap_err();
    let unanswered =
        matches!(error, RemoteError::TimedOut { trouble: WaitingFor::Unanswered, maybe_applied: true, .. });
    assert!(unanswered, "{error}");
    drop(client);
    // The runtime must keep running, because the client's task closes the connection.
    tokio::task::spawn_blocking(|| node.join().unwrap()).await.unwrap();
}

#[tokio::test]
async fn hung_handshake_does_not_block_other_nodes() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let node = FakeNode::new(1);
    let silent_address = silent.local_addr().unwrap().to_string();
    let options = ClientOptions { handshake_timeout: Duration::from_millis(50), ..options() };
    let addresses = [silent_address.clone(), node.address()];
    let node = thread::spawn(move || node.admit());
    let client = connect(addresses, options.clone()).await;
    assert_eq!(client.connected_to(), Some(NodeId::from(1)));
    node.join().unwrap();

    let options = ClientOptions { timeout: Duration::from_millis(200), ..options };
    let nobody = RemoteClient::<Counter>::connect_with("sum", [silent_address], options).await.unwrap_err();
    assert!(matches!(nobody.attempts(), [(_, AttemptError::Unanswered(_))]), "{nobody}");
}

#[tokio::test]
async fn client_refuses_requests_over_capacity() {
    let (address, node) = spawn_scripted_node(|_, mut line| {
        let first = line.next_request();
        let second = line.next_request();
        line.answer_all(&first, Ok(1));
        line.answer_all(&second, Ok(2));
        line
    });
    let client = connect([address], ClientOptions { requests_max: 2, ..options() }).await;
    let first = client.write(1);
    let second = client.write(1);
    let too_many = client.write(1).await.unwrap_err();
    assert!(matches!(too_many, RemoteError::Overloaded { .. }), "{too_many}");
    assert_eq!((first.await.unwrap(), second.await.unwrap()), (1, 2));
    node.join().unwrap();
}

#[test]
fn client_without_runtime_fails_all_callers() {
    let (address, node) = spawn_scripted_node(|_, mut line| {
        line.next_request();
        line.wait_closed();
    });
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let first = runtime();
    let client = first.block_on(connect([address], options()));
    let waiting = client.write(1);
    drop(first);
    let other = runtime();
    let lost = other.block_on(waiting).unwrap_err();
    assert!(matches!(lost, RemoteError::Closed { maybe_applied: true, .. }), "{lost}");
    let late = other.block_on(client.write(1)).unwrap_err();
    assert!(matches!(late, RemoteError::Closed { maybe_applied: false, .. }), "{late}");
    node.join().unwrap();
}

/// Users set `Duration::MAX` for "no deadline". Adding that to the current time would panic.
#[tokio::test]
async fn client_without_any_deadline_is_served() {
    let (address, node) = spawn_scripted_node(|_, mut line| {
        for answer in [7, 8] {
            line.answer_next(Ok(answer));
        }
        line
    });
    let never = Duration::MAX;
    let options = ClientOptions {
        timeout: never,
        connect_timeout: never,
        handshake_timeout: never,
        retry_delay_min: never,
        retry_delay_max: never,
        patience: never,
        stall_timeout: never,
        ..ClientOptions::default()
    };
    let client = connect([address], options).await;
    assert_eq!(client.write(7).await.unwrap(), 7);
    assert_eq!(client.with_timeout(never).write(1).await.unwrap(), 8);
    drop(node.join().unwrap());
}
