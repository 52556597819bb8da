//! Linearizable reads at a follower: the leader returns the read index, and the follower answers from its own state.

use std::sync::atomic::{AtomicU64, Ordering};

use raft_actor::{ApplyContext, Digest, LocalCluster, StateMachine};
use serde::{Deserialize, Serialize};

/// A state machine that adds numbers, and knows which member it belongs to.
#[derive(Clone, Serialize, Deserialize)]
struct SumMachine {
    of: u64,
    value: u64,
}

impl StateMachine for SumMachine {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = (u64, u64);

    fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
        self.value += add;
        self.value
    }

    fn query(&self, (): ()) -> (u64, u64) {
        (self.of, self.value)
    }

    fn digest(&self) -> Option<Digest> {
        Some(Digest::of(self.value))
    }
}

async fn assert_reads_are_fresh(lease_drift_percent: Option<u8>) {
    let count = AtomicU64::new(0);
    let sum = move || SumMachine { of: count.fetch_add(1, Ordering::Relaxed) + 1, value: 0 };
    let builder = LocalCluster::<SumMachine>::builder(3);
    let builder = lease_drift_percent.into_iter().fold(builder, |builder, percent| builder.lease_reads(percent));
    let cluster = builder.start(sum).await.expect("starts");
    for written in 1..200 {
        // Whichever node accepts the write, all nodes have to see it after this.
        cluster.node(written % 3 + 1).write(1).await.expect("applied");
        for node in 1..=3 {
            let raft = cluster.node(node);
            let read = if lease_drift_percent.is_some() { raft.read_lease(()) } else { raft.read(()) };
            assert_eq!(read.await.expect("answered"), (node, written), "by its own state, and nothing is missing");
        }
    }
    cluster.shutdown().await;
}

#[actix_rt::test]
async fn follower_read_is_local_and_linearizable() {
    assert_reads_are_fresh(None).await;
}

#[actix_rt::test]
async fn follower_read_uses_leaders_lease() {
    assert_reads_are_fresh(Some(10)).await;
}
