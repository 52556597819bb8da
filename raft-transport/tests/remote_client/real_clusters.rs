//! Clients of complete clusters.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_actor::test_counter::Counter;
use raft_actor::transport::Refusal;
use raft_transport::RemoteClient;
use raft_transport::client::{AttemptError, RemoteError};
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
            let (client, stopped, progress) = (client.clone(), stopped.clone(), progress.clone());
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
