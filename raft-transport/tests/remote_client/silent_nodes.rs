//! Clients of nodes and connections that fall silent, and of nodes that are of no use although they answer.

use std::thread;
use std::time::Duration;

use raft_actor::envelope::{ForwardError, ForwardKind};
use raft_actor::internal::test_counter::Counter;
use raft_transport::RemoteClient;
use raft_transport::client::ClientOptions;

use super::fake_node::{FakeNode, spawn_scripted_node};

/// The only request has expired long before the client's patience ends.
#[tokio::test]
async fn silence_outlasts_the_requests() {
    let hanging = FakeNode::new(1);
    let other = FakeNode::new(2);
    let addresses = [hanging.address(), other.address()];
    let nodes = thread::spawn(move || {
        let mut line = hanging.admit();
        assert_eq!(line.next_request().kind, ForwardKind::Read);
        line.wait_closed();
        other.admit()
    });
    let options = ClientOptions { patience: Duration::from_millis(300), ..ClientOptions::default() };
    let client = RemoteClient::<Counter>::connect_with("sum", addresses, options).await.unwrap();
    client.with_timeout(Duration::from_millis(1)).read(()).await.unwrap_err();
    tokio::task::spawn_blocking(|| nodes.join().unwrap()).await.unwrap();
}

#[tokio::test]
async fn silent_connection_is_closed_although_an_idle_group_holds_it() {
    let (address, node) = spawn_scripted_node(|node, mut dead| {
        let lost = dead.next_request();
        dead.wait_closed();
        let mut line = node.admit();
        assert_eq!(line.answer_next(Ok(5)).requests, lost.requests);
        line
    });
    let options = ClientOptions { timeout: Duration::from_secs(60), ..ClientOptions::default() };
    let idle = RemoteClient::<Counter>::connect_with("sum", [address], options).await.unwrap();
    assert_eq!(idle.group::<Counter>(2).write(5).await.unwrap(), 5);
    node.join().unwrap();
}

#[tokio::test]
async fn local_reads_do_not_keep_a_client_at_a_node_without_a_leader() {
    let removed = FakeNode::new(1);
    let leader = FakeNode::new(2);
    let addresses = [removed.address(), leader.address()];
    let nodes = thread::spawn(move || {
        let mut line = removed.admit();
        let write = line.next_request();
        let read = line.next_request();
        line.answer_all(&write, Err(ForwardError::NotLeader { leader: None }));
        line.answer_all(&read, Ok(0));
        line.wait_closed();
        let mut line = leader.admit();
        assert_eq!(line.answer_next(Ok(5)).requests, write.requests);
        line
    });
    let long = Duration::from_secs(60);
    let retry_delay_min = Duration::from_millis(500);
    let options = ClientOptions { timeout: long, patience: long, retry_delay_min, ..ClientOptions::default() };
    let client = RemoteClient::<Counter>::connect_with("sum", addresses, options).await.unwrap();
    let written = client.write(5);
    let _read = client.read_local(());
    assert_eq!(written.await.unwrap(), 5);
    nodes.join().unwrap();
}
