//! A log does not grow in silence.

use raft_actor::LocalCluster;
use raft_test_support::wait::eventually_async;

use crate::support::{PATIENCE, Till};
use raft_test_support::warnings::Warnings;

#[actix_rt::test]
async fn node_takes_snapshots_unless_it_is_told_otherwise() {
    let warnings = Warnings::default();
    let _collecting = tracing::subscriber::set_default(warnings.clone());
    let builder = || LocalCluster::<Till<0>>::builder(1);
    let [by_default, never] = [builder(), builder().snapshot_every(0)].map(|builder| builder.start(Till::<0>::default));
    let clusters = [never.await.expect("starts"), by_default.await.expect("starts")];
    for cluster in &clusters {
        let raft = cluster.leader().await.with_timeout(PATIENCE);
        for _ in 0..101 {
            futures_util::future::try_join_all((0..1_000).map(|_| raft.write(1))).await.expect("served");
        }
    }
    eventually_async("the log is compacted", async || {
        (clusters[1].node(1).status().first_log_index.get() > 1).then_some(())
    })
    .await;
    assert_eq!(clusters[0].node(1).status().snapshot_index.get(), 0);
    let told = || warnings.0.lock().unwrap().iter().filter(|line| line.contains("the log is long")).count();
    assert_eq!(eventually_async("the other node warns", async || Some(told()).filter(|lines| *lines > 0)).await, 1);
}
