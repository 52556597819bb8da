//! Clients of complete clusters.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::Refusal;
use raft_transport::RemoteClient;
use raft_transport::client::{AttemptError, ClientOptions, RemoteError};
use tokio::io::{copy, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::sum_hosts::{client_of, cluster_of, counter};

const WAIT_MAX: Duration = Duration::from_secs(60);

#[tokio::test]
async fn client_finds_and_follows_leader_from_any_node() {
    let hosts = cluster_of(3).found(counter).await;
    let mut written = 0;
    for address in hosts.addresses() {
        let client = RemoteClient::<Counter>::connect("sum", [address]).await.unwrap().with_timeout(WAIT_MAX);
        written += 1;
        assert_eq!(client.write(1).await.unwrap(), written);
        assert_eq!(client.read(()).await.unwrap(), written);
        assert_eq!(client.read_lease(()).await.unwrap(), written, "without a lease it is the same");
        assert_eq!(client.read_local(()).await.unwrap(), written, "the leader has applied what it answered");
        assert_eq!(client.without_session().write(1).await.unwrap(), written + 1);
        written += 1;
        assert_eq!(client.connected_to().map(|node| node.get()), Some(hosts.leader().await));
    }
    hosts.shut_down().await;
}

#[tokio::test]
async fn thousands_of_pipelined_commands_are_answered() {
    let hosts = cluster_of(3).found(counter).await;
    let client = client_of(&hosts).await.with_timeout(WAIT_MAX);
    // A session may not have that many commands in progress. The client sends the rest later, and the caller does not
    // notice the limit.
    let outcomes = client.write_many((0..5_000).map(|_| 1)).await;
    let sums: BTreeSet<u64> = outcomes.into_iter().map(Result::unwrap).collect();
    assert_eq!(sums, (1..=5_000).collect());
    let other = client.session();
    let (a, b) = tokio::join!(client.write_many([1; 1_000]), other.write_many([1; 1_000]));
    assert!(a.iter().chain(&b).all(Result::is_ok));
    assert_eq!(client.read(()).await.unwrap(), 7_000);
    hosts.shut_down().await;
}

/// Tasks that add 1 repeatedly until they are stopped. Each returns how often it has done so.
struct Writers {
    stop: watch::Sender<bool>,
    tasks: Vec<tokio::task::JoinHandle<u64>>,
    written: watch::Receiver<u64>,
}

impl Writers {
    fn start(client: &RemoteClient<Counter>, count: usize) -> Self {
        let (stop, stopped) = watch::channel(false);
        let (progress, written) = watch::channel(0);
        let tasks = (0..count).map(|_| {
            let client = client.clone();
            let stopped = stopped.clone();
            let progress = progress.clone();
            tokio::spawn(async move {
                let mut count = 0;
                while !*stopped.borrow() {
                    client.write(1).await.expect("it is sent again until it is answered");
                    count += 1;
                    progress.send_modify(|all| *all += 1);
                }
                count
            })
        });
        Self { tasks: tasks.collect(), stop, written }
    }

    async fn await_progress(&mut self) {
        let before = *self.written.borrow();
        self.written.wait_for(|written| *written >= before + 50).await.unwrap();
    }

    async fn stop_and_count(self) -> u64 {
        self.stop.send_replace(true);
        let mut all = 0;
        for task in self.tasks {
            all += task.await.unwrap();
        }
        all
    }
}

#[tokio::test]
async fn commands_apply_once_across_leader_deaths() {
    let mut hosts = cluster_of(3).found(counter).await;
    let client = client_of(&hosts).await.with_timeout(WAIT_MAX);
    let mut writers = Writers::start(&client, 16);
    for _ in 0..2 {
        writers.await_progress().await;
        let leader = hosts.leader().await;
        hosts.crash(leader).await;
        writers.await_progress().await;
        hosts.start(leader, counter).await;
    }
    // Also shut down a leader without a crash, so that it transfers its leadership.
    let leader = hosts.leader().await;
    hosts.stop(leader).await;
    writers.await_progress().await;
    let written = writers.stop_and_count().await;
    assert_eq!(client.read(()).await.unwrap(), written);
    hosts.shut_down().await;
}

/// Commands that it sends meanwhile are applied once.
#[tokio::test]
async fn client_survives_restart_of_all_nodes() {
    let mut hosts = cluster_of(3).found(counter).await;
    let client = client_of(&hosts).await.with_timeout(WAIT_MAX);
    assert_eq!(client.write(1).await.unwrap(), 1);
    for id in 1..=3 {
        hosts.crash(id).await;
    }
    let waiting = client.write_many([1; 100]);
    let read = client.read(());
    let impatient = client.with_timeout(Duration::from_millis(50)).write(1).await.unwrap_err();
    assert!(matches!(impatient, RemoteError::TimedOut { .. }), "{impatient}");
    for id in 1..=3 {
        hosts.start(id, counter).await;
    }
    assert!(waiting.await.iter().all(Result::is_ok));
    assert!(read.await.unwrap() >= 1);
    let sum = client.read(()).await.unwrap();
    assert_eq!(sum, 101 + u64::from(sum == 102 && impatient.maybe_applied()));
    hosts.shut_down().await;
}

#[tokio::test]
async fn client_of_another_cluster_is_refused_at_once() {
    let hosts = cluster_of(3).found(counter).await;
    let refused = RemoteClient::<Counter>::connect("product", hosts.addresses()).await.unwrap_err();
    assert_eq!(refused.attempts().len(), 3);
    for (_, error) in refused.attempts() {
        assert!(matches!(error, AttemptError::Refused(Refusal::Cluster { ours }) if ours == "sum"), "{error}");
    }
    assert!(refused.to_string().contains("sum"), "{refused}");
    hosts.shut_down().await;
}

/// The table has space for two keys.
#[tokio::test]
async fn clients_and_handles_share_idempotency_keys() {
    let hosts = cluster_of(1).found(async |host| counter(host.key_bytes_max(2 * 46)).await).await;
    let one = client_of(&hosts).await.with_timeout(WAIT_MAX);
    let other = client_of(&hosts).await.with_timeout(WAIT_MAX);
    for sum in [1, 2] {
        assert_eq!(one.once(None::<&str>).apply_once(1).await.unwrap(), sum);
    }
    assert_eq!(one.once(Some("a")).apply_once(5).await.unwrap(), 7);
    assert_eq!(hosts.host(1).with_timeout(WAIT_MAX).once(Some("b")).apply_once(5).await.unwrap(), 12);
    let write = |key: &str, amount| other.once(Some(key)).apply_once(amount);
    for (key, first) in [("a", 7), ("\"a\"", 7), ("b", 12)] {
        assert_eq!(write(key, 5).await.unwrap(), first, "{key}");
    }
    assert!(matches!(write("a", 6).await, Err(RemoteError::KeyReused { .. })));
    assert!(matches!(write("", 5).await, Err(RemoteError::BadKey { .. })));
    assert!(matches!(write("c", 5).await, Err(RemoteError::TooManyKeys { .. })));
    assert_eq!(one.read(()).await.unwrap(), 12);
    hosts.shut_down().await;
}

#[tokio::test]
async fn key_outlives_a_lifetime_below_the_timeout_of_its_call() {
    const LIFETIME: Duration = Duration::from_secs(1);
    let hosts = cluster_of(1).found(async |host| counter(host.key_lifetime(LIFETIME)).await).await;
    let client = client_of(&hosts).await.with_timeout(WAIT_MAX);
    assert_eq!(client.once(Some("a")).apply_once(5).await.unwrap(), 5);
    tokio::time::sleep(2 * LIFETIME).await;
    assert_eq!(client.once(Some("a")).apply_once(5).await.unwrap(), 5);
    hosts.shut_down().await;
}

/// A relay withholds the first response of a session for longer than the cluster's lifetime of sessions, and then closes the connection.
#[tokio::test]
async fn retry_after_a_short_session_lifetime_is_not_applied_again() {
    const LIFETIME: Duration = Duration::from_millis(100);
    let hosts = cluster_of(1).found(async |host| counter(host.session_lifetime(LIFETIME)).await).await;
    let direct = client_of(&hosts).await.with_timeout(WAIT_MAX);
    assert_eq!(direct.read(()).await.unwrap(), 0);
    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let accept = async || (relay.accept().await.unwrap().0, TcpStream::connect(hosts.address(1)).await.unwrap());
    let options = ClientOptions {
        timeout: WAIT_MAX,
        connect_timeout: WAIT_MAX,
        handshake_timeout: WAIT_MAX,
        patience: WAIT_MAX,
        stall_timeout: WAIT_MAX,
        ..ClientOptions::default()
    };
    let address = relay.local_addr().unwrap().to_string();
    let connecting = tokio::spawn(RemoteClient::<Counter>::connect_with("sum", [address], options));
    let (mut near, mut far) = accept().await;
    let client = tokio::select! {
        client = connecting => client.unwrap().unwrap(),
        ended = copy_bidirectional(&mut near, &mut far) => panic!("{ended:?}"),
    };
    let written = client.write(5);
    tokio::select! {
        () = async { while direct.read(()).await.unwrap() == 0 {} } => {}
        ended = copy(&mut near, &mut far) => panic!("{ended:?}"),
    }
    tokio::time::sleep(3 * LIFETIME).await;
    assert_eq!(direct.write(1).await.unwrap(), 6, "this command moves the log time");
    drop((near, far));
    let relay_all = async {
        let (mut near, mut far) = accept().await;
        copy_bidirectional(&mut near, &mut far).await
    };
    tokio::select! {
        first = written => assert_eq!(first.unwrap(), 5),
        ended = relay_all => panic!("{ended:?}"),
    }
    assert_eq!(direct.read(()).await.unwrap(), 6);
    hosts.shut_down().await;
}
