//! Clients whose answers are far larger than the memory that a node has for them.

use std::time::Duration;

use futures_util::future::join_all;
use raft_actor::{ApplyContext, RaftClient, StateMachine, WriteError};
use raft_transport::client::{ClientOptions, RemoteError};
use raft_transport::{RemoteClient, TcpCounterKind};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::sum_hosts::cluster_of;

/// Answers a query with its number, and a text of the length that the last command has set.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Pages(usize);

impl StateMachine for Pages {
    type Command = usize;
    type Response = ();
    type Query = u64;
    type Answer = (u64, String);

    fn apply(&mut self, _: &mut ApplyContext<'_>, bytes: usize) {
        self.0 = bytes;
    }

    fn query(&self, number: u64) -> (u64, String) {
        (number, "x".repeat(self.0))
    }
}

#[tokio::test]
async fn reads_wait_for_room_and_each_gets_its_own_answer() {
    const READS: u64 = 80;
    const PAGE_BYTES: usize = 400_000;
    let long = Duration::from_secs(120);
    let mut hosts = cluster_of(1);
    hosts.options.client_queue_bytes_max = 256 << 10;
    hosts.start(1, async |host| host.in_memory().start(Pages::default()).await).await;
    let counters = &hosts.counters[&1];
    let options = ClientOptions { timeout: long, patience: long, ..ClientOptions::default() };
    let client = RemoteClient::<Pages>::connect_with("sum", hosts.addresses(), options).await.unwrap();
    client.write(0).await.unwrap();
    let connections = counters.get(TcpCounterKind::ClientsAdmitted);

    let (seen, mut answers) = mpsc::unbounded_channel();
    let wait = |number| {
        let seen = seen.clone();
        client.wait_for(number, move |(_, text)| seen.send(()).is_ok() && !text.is_empty())
    };
    let waiters = tokio::spawn(join_all((0..READS).map(wait).collect::<Vec<_>>()));
    for _ in 0..READS {
        answers.recv().await;
    }
    client.write(PAGE_BYTES).await.unwrap();
    let reads = join_all((0..READS).map(|number| client.read(number))).await;
    for pages in [reads, waiters.await.unwrap()] {
        let sizes = pages.into_iter().map(Result::unwrap).map(|(number, text)| (number, text.len()));
        assert!(sizes.eq((0..READS).map(|number| (number, PAGE_BYTES))));
    }
    assert_eq!(counters.get(TcpCounterKind::ClientsAdmitted), connections);
    hosts.shut_down().await;
}

/// Answers a command or a query with a text of that length, and counts the commands.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Texts(u64);

impl StateMachine for Texts {
    type Command = usize;
    type Response = String;
    type Query = usize;
    type Answer = (u64, String);

    fn apply(&mut self, _: &mut ApplyContext<'_>, bytes: usize) -> String {
        self.0 += 1;
        "x".repeat(bytes)
    }

    fn query(&self, bytes: usize) -> (u64, String) {
        (self.0, "x".repeat(bytes))
    }
}

#[tokio::test]
async fn answer_that_fits_into_no_message_is_no_lost_leader() {
    const FRAME_BYTES: usize = 10 << 20;
    let long = Duration::from_secs(120);
    let mut hosts = cluster_of(2);
    hosts.options.frame_bytes_max = FRAME_BYTES as u32;
    let hosts = hosts.found(async |host| host.start(Texts::default()).await).await;
    let options = ClientOptions { timeout: long, patience: long, ..ClientOptions::default() };
    let client = RemoteClient::<Texts>::connect_with("sum", hosts.addresses(), options).await.unwrap();
    let error = client.write(FRAME_BYTES).await.unwrap_err();
    assert!(matches!(error, RemoteError::BadAnswer { maybe_applied: true, .. }), "{error}");
    let error = client.read(FRAME_BYTES).await.unwrap_err();
    assert!(matches!(error, RemoteError::BadAnswer { maybe_applied: false, .. }), "{error}");

    let follower = hosts.host(3 - hosts.leader().await).with_timeout(long);
    let error = follower.apply_once(FRAME_BYTES).await.unwrap_err();
    assert!(matches!(error, WriteError::UnreadableResponse { .. }), "{error}");
    assert_eq!(client.read(1).await.unwrap(), (2, "x".to_owned()));
    hosts.shut_down().await;
}
