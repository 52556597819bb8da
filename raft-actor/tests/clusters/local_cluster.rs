//! A cluster in one process, under each kind of test function and runtime.

use std::time::Duration;

use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{BecameLeader, LocalCluster, RaftHost, ReadError, Role, StopReason, WriteError};

use crate::support::restart_all;

async fn add_through_every_node(cluster: LocalCluster<Counter>) {
    for (id, expected) in [(1, 1), (2, 2), (3, 3)] {
        assert_eq!(cluster.node(id).write(1).await.expect("a majority runs"), expected);
    }
    for id in cluster.ids() {
        assert_eq!(cluster.node(id).read(()).await.expect("a majority runs"), 3);
    }
    cluster.shutdown().await;
}

#[test]
fn any_node_takes_writes_and_reads_in_a_plain_test() {
    block_on(async {
        add_through_every_node(LocalCluster::start(3).await.expect("starts")).await;
    });
}

#[actix_rt::test]
async fn any_node_takes_writes_and_reads_in_an_actix_test() {
    add_through_every_node(LocalCluster::start(3).await.expect("starts")).await;
}

#[tokio::test]
async fn any_node_takes_writes_and_reads_in_a_tokio_test() {
    add_through_every_node(LocalCluster::start(3).await.expect("starts")).await;
}

/// A minimal executor. The handle needs no runtime.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    struct ThreadWaker(std::thread::Thread);
    impl std::task::Wake for ThreadWaker {
        fn wake(self: std::sync::Arc<Self>) {
            self.0.unpark();
        }
    }
    let waker = std::sync::Arc::new(ThreadWaker(std::thread::current())).into();
    let mut future = std::pin::pin!(future);
    loop {
        if let std::task::Poll::Ready(done) = future.as_mut().poll(&mut std::task::Context::from_waker(&waker)) {
            return done;
        }
        std::thread::park();
    }
}

#[tokio::test]
async fn single_node_cluster_serves_requests() {
    let cluster = LocalCluster::<Counter>::start(1).await.expect("starts");
    assert_eq!(cluster.node(1).write(7).await.expect("it is the majority"), 7);
    assert_eq!(cluster.node(1).read(()).await.expect("it is the majority"), 7);
    cluster.shutdown().await;
}

#[tokio::test]
async fn without_majority_only_stale_reads_succeed() {
    let mut cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    cluster.node(1).write(5).await.expect("a majority runs");
    assert_eq!(cluster.node(1).read(()).await.expect("a majority runs"), 5);
    cluster.stop(2).await;
    cluster.stop(3).await;
    let alone = cluster.node(1).with_timeout(Duration::from_millis(400));
    let write = alone.write(1).await.expect_err("no majority");
    let lacks_majority =
        matches!(write, WriteError::NoLeader { .. } | WriteError::TimedOut { .. } | WriteError::Unknown { .. });
    assert!(lacks_majority, "{write:?}");
    let read = alone.read(()).await.expect_err("no majority");
    assert!(matches!(read, ReadError::NoLeader { .. } | ReadError::TimedOut { .. }), "{read:?}");
    assert_eq!(alone.read_local(()).await.expect("needs nobody"), 5);
    cluster.shutdown().await;
}

#[tokio::test]
async fn isolated_leader_is_replaced() {
    let cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    let old = cluster.leader().await.status().node_id;
    cluster.node(old).write(1).await.expect("a majority runs");
    cluster.network().isolate(old);
    let other = cluster.ids().into_iter().find(|id| *id != old).expect("there are three");
    assert_eq!(cluster.node(other).write(1).await.expect("the others are a majority"), 2);
    let mut watch = cluster.node(old).watch();
    watch.wait_for(|status| status.role != Role::Leader).await.expect("it runs on");
    cluster.network().rejoin(old);
    assert_eq!(cluster.node(old).read(()).await.expect("it is back"), 2);
    cluster.shutdown().await;
}

#[tokio::test]
async fn many_clients_are_all_answered() {
    let cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    let tasks: Vec<_> = (0..64)
        .map(|client| {
            let node = cluster.node(client % 3 + 1).clone();
            tokio::spawn(async move {
                for _ in 0..50 {
                    node.write(1).await.expect("a majority runs");
                }
            })
        })
        .collect();
    for task in tasks {
        task.await.expect("no client fails");
    }
    assert_eq!(cluster.node(2).read(()).await.expect("a majority runs"), 64 * 50);
    cluster.shutdown().await;
}

#[tokio::test]
async fn acked_writes_survive_restart_of_all_nodes() {
    let mut cluster = LocalCluster::<Counter>::builder(3).durable().start(Counter::default).await.expect("starts");
    for expected in 1..=20 {
        assert_eq!(cluster.node(expected % 3 + 1).write(1).await.expect("a majority runs"), expected);
    }
    restart_all(&mut cluster).await;
    assert_eq!(cluster.node(1).read(()).await.expect("a majority runs"), 20);
    assert_eq!(cluster.node(2).write(1).await.expect("a majority runs"), 21);
    cluster.shutdown().await;
}

#[tokio::test]
async fn returning_node_catches_up() {
    let mut cluster = LocalCluster::<Counter>::builder(3).durable().start(Counter::default).await.expect("starts");
    cluster.node(1).write(1).await.expect("a majority runs");
    cluster.stop(3).await;
    let writes = cluster.node(1).write_many((0..500).map(|_| 1)).await;
    assert!(writes.iter().all(Result::is_ok), "two of three are a majority");
    cluster.restart(3).await.expect("its directory is free and whole");
    let back = cluster.node(3);
    back.watch().wait_for(|status| status.last_applied.get() > 500).await.expect("it runs");
    assert_eq!(back.read_local(()).await.expect("needs nobody"), 501);
    cluster.shutdown().await;
}

#[tokio::test]
async fn node_stops_with_its_last_handle() {
    let network = LocalNetwork::default();
    let host = RaftHost::builder()
        .node(1)
        .in_memory()
        .transport(network.transport(1))
        .peers([(1, "local:1")])
        .found_if_empty();
    let raft = host.start(Counter::default()).await.expect("starts");
    raft.write(1).await.expect("it is the majority");
    let stopped = raft.stopped();
    drop(raft);
    assert!(matches!(stopped.await, StopReason::Dropped));
}

#[derive(Default)]
struct LeaderSubscriber {
    terms: Vec<u64>,
    heard: Option<tokio::sync::mpsc::UnboundedSender<u64>>,
}

impl actix::Actor for LeaderSubscriber {
    type Context = actix::Context<Self>;
}

impl actix::Handler<BecameLeader> for LeaderSubscriber {
    type Result = ();

    fn handle(&mut self, now: BecameLeader, _: &mut Self::Context) {
        self.terms.push(now.term.get());
        if let Some(heard) = &self.heard {
            heard.send(now.term.get()).expect("the test waits for it");
        }
    }
}

/// A late subscriber learns of the current leader at once.
#[actix_rt::test]
async fn subscribed_actor_learns_of_every_leader() {
    use actix::Actor;
    let mut cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    let first = cluster.leader().await.status();
    cluster.node(first.node_id).write(1).await.expect("it serves, so it has announced itself");
    let (heard, mut terms) = tokio::sync::mpsc::unbounded_channel();
    let herald = LeaderSubscriber { heard: Some(heard), ..LeaderSubscriber::default() }.start();
    for node in cluster.running() {
        node.subscribe::<BecameLeader>(herald.clone());
    }
    assert_eq!(terms.recv().await, Some(first.term.get()));
    cluster.stop(first.node_id).await;
    let next = terms.recv().await.expect("the others elect one of them");
    assert!(next > first.term.get());
    cluster.shutdown().await;
}

/// A busy-polling thread leaves some work until its other tasks have had their turns. While another runtime runs on
/// this thread, these tasks get no turns.
#[test]
fn second_runtime_on_polling_thread_gets_responses() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let first = runtime();
    let second = runtime();
    let here = tokio::task::LocalSet::new();
    here.spawn_local(raft_actor::busy_poll(Duration::from_secs(3_600)));
    let cluster = here.block_on(&first, async {
        let cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
        cluster.node(1).write(1).await.expect("a majority runs");
        cluster
    });
    second.block_on(async {
        let write = |_| {
            let raft = cluster.node(1).clone();
            tokio::spawn(async move { raft.write(1).await })
        };
        for write in (0..64).map(write).collect::<Vec<_>>() {
            write.await.expect("no panic").expect("a majority runs");
        }
        assert_eq!(cluster.node(1).read(()).await.expect("a majority runs"), 65);
    });
    here.block_on(&first, cluster.shutdown());
}
