//! Leadership transfers, during which no request fails (dissertation 3.10).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raft_actor::internal::test_counter::Counter;
use raft_actor::{LocalCluster, NodeId, RaftHandle, TransferError};

/// Writes through `raft`, one command after another, until `stop` is set. Every write has to succeed. Returns the
/// number of writes.
async fn keep_writing(raft: RaftHandle<Counter>, stop: Arc<AtomicBool>) -> u64 {
    let mut written = 0;
    while !stop.load(Ordering::Relaxed) {
        raft.write(1).await.expect("no write fails while leadership is handed over");
        written += 1;
    }
    written
}

struct BackgroundWriters {
    stop: Arc<AtomicBool>,
    writers: Vec<actix_rt::task::JoinHandle<u64>>,
}

impl BackgroundWriters {
    fn start(nodes: impl IntoIterator<Item = RaftHandle<Counter>>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let writer = |raft| actix_rt::spawn(keep_writing(raft, Arc::clone(&stop)));
        Self { writers: nodes.into_iter().flat_map(|raft| [raft.clone(), raft]).map(writer).collect(), stop }
    }

    /// Stops the writers, and returns the number of acknowledged writes.
    async fn stop_and_count(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        let mut written = 0;
        for writer in self.writers {
            written += writer.await.expect("a writer does not panic");
        }
        written
    }
}

#[actix_rt::test]
async fn leadership_rotates_under_load_without_failures() {
    let cluster = LocalCluster::<Counter>::start(3).await.unwrap();
    cluster.leader().await;
    let load = BackgroundWriters::start((1..=3).map(|id| cluster.node(id).clone()));
    for round in 0..9_u64 {
        // The node that receives the request changes, and each node becomes the leader in turn.
        let asked = round % 2 + 1;
        let to = NodeId::from(round % 3 + 1);
        let new = cluster.node(asked).transfer_leadership(to).await.unwrap();
        assert_eq!(new.leader, to);
        cluster.node(to.get()).watch().leading().await.unwrap();
        cluster.node(asked).write(1).await.unwrap();
    }
    let written = load.stop_and_count().await + 9;
    assert_eq!(cluster.node(1).read(()).await.unwrap(), written);
}

#[actix_rt::test]
async fn leader_shutdown_hands_over_without_failures() {
    let cluster = LocalCluster::<Counter>::start(3).await.unwrap();
    let leader = cluster.leader().await.status().node_id;
    let term = cluster.node(leader.get()).status().term;
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader.get()).collect();
    let load = BackgroundWriters::start(others.iter().map(|id| cluster.node(*id).clone()));
    cluster.node(leader.get()).shutdown().await;
    let mut watch = cluster.node(others[0]).watch();
    let new = watch.wait_for(|status| status.leader_id.is_some_and(|id| id != leader)).await.unwrap();
    assert_eq!(new.term, term.next(), "nobody had to notice that it was gone: {new:?}");
    for id in &others {
        cluster.node(*id).write(1).await.unwrap();
    }
    let written = load.stop_and_count().await + 2;
    assert_eq!(cluster.node(others[1]).read(()).await.unwrap(), written);
}

#[actix_rt::test]
async fn invalid_transfer_target_is_refused_at_any_node() {
    let cluster = LocalCluster::<Counter>::start(3).await.unwrap();
    cluster.leader().await;
    for id in 1..=3 {
        let stranger = cluster.node(id).transfer_leadership(NodeId::from(9)).await;
        assert!(matches!(stranger, Err(TransferError::NotVoter { to, .. }) if to.get() == 9), "{stranger:?}");
    }
    let alone = LocalCluster::<Counter>::start(1).await.unwrap();
    alone.leader().await;
    let nobody = alone.node(1).transfer_leadership(None).await;
    assert!(matches!(nobody, Err(TransferError::NobodyElse { .. })), "{nobody:?}");
    assert_eq!(alone.node(1).transfer_leadership(NodeId::from(1)).await.unwrap().leader.get(), 1, "it leads already");
}

#[actix_rt::test]
async fn transfer_to_dead_target_keeps_leader_and_writes() {
    let cluster = LocalCluster::<Counter>::start(3).await.unwrap();
    let leader = cluster.leader().await.status().node_id;
    let (down, up) = match leader.get() {
        1 => (2, 3),
        2 => (3, 1),
        _ => (1, 2),
    };
    cluster.node(down).shutdown().await;
    let load = BackgroundWriters::start([cluster.node(leader.get()).clone(), cluster.node(up).clone()]);
    let outcome = cluster.node(up).transfer_leadership(NodeId::from(down)).await;
    assert!(matches!(outcome, Err(TransferError::TimedOut { .. })), "{outcome:?}");
    assert_eq!(cluster.node(up).status().leader_id, Some(leader));
    assert!(load.stop_and_count().await > 0);
}

#[actix_rt::test]
async fn transfer_waits_for_leader_until_deadline() {
    let cluster = LocalCluster::<Counter>::start(3).await.unwrap();
    cluster.leader().await;
    cluster.node(2).shutdown().await;
    cluster.node(3).shutdown().await;
    cluster.node(1).watch().wait_for(|status| status.leader_id.is_none()).await.unwrap();
    let admin = cluster.node(1).admin().with_timeout(Duration::from_millis(50));
    let outcome = admin.transfer_leadership(NodeId::from(1)).await;
    assert!(matches!(outcome, Err(TransferError::NoLeader { .. })), "{outcome:?}");
    cluster.node(1).shutdown().await;
    let outcome = admin.transfer_leadership(None).await;
    assert!(matches!(outcome, Err(TransferError::NodeStopped { .. })), "{outcome:?}");
}
