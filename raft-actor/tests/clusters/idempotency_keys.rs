//! A command with an idempotency key is applied once, at whichever nodes it is repeated.

#![expect(clippy::disallowed_types, reason = "users have commands with a HashMap")]

use std::collections::HashMap;
use std::time::Duration;

use raft_actor::test_counter::Counter;
use raft_actor::{ApplyContext, Bytes, LocalCluster, RaftHandle, StateMachine, WriteError};
use serde::{Deserialize, Serialize};

use crate::support::restart_all;

const PATIENCE: Duration = Duration::from_secs(120);

/// Returns the response, or the status and the name of the error. Waits for the revision, which a busy machine may delay.
async fn write<S: StateMachine<Command: Clone>>(
    raft: &RaftHandle<S>,
    key: &str,
    command: S::Command,
) -> Result<S::Response, (u16, &'static str)> {
    for _ in 0..60 {
        match raft.with_timeout(PATIENCE).once(Some(key)).apply_once(command.clone()).await {
            Err(WriteError::KeysNeedUpgrade { .. }) => {}
            outcome => return outcome.map_err(|error| error.http_status_and_name()),
        }
    }
    panic!("the revision is not raised");
}

#[tokio::test]
async fn keys_outlive_their_leader_snapshots_and_restarts() {
    let mut cluster = LocalCluster::<Counter>::builder(3).durable().start(Counter::default).await.expect("starts");
    assert_eq!(write(cluster.node(1), "a", 5).await, Ok(5));
    let leader = cluster.leader().await.status().node_id;
    cluster.node(leader).snapshot().await.expect("there is space");
    let survivor = cluster.ids().into_iter().find(|id| *id != leader).expect("there are three");
    let pending = [(); 20].map(|()| cluster.node(survivor).with_timeout(PATIENCE).once(Some("b")).apply_once(1));
    cluster.stop(leader).await;
    for response in pending {
        assert_eq!(response.await.expect("two run"), 6);
    }
    cluster.restart(leader).await.expect("it starts again");
    restart_all(&mut cluster).await;
    for raft in cluster.running() {
        assert_eq!([write(raft, "a", 5).await, write(raft, "b", 1).await], [Ok(5), Ok(6)]);
        assert_eq!(write(raft, "a", 6).await, Err((422, "key_reused")));
        assert_eq!(raft.read(()).await.expect("all run"), 6);
    }
    cluster.shutdown().await;
}

/// Responds with the number of its commands, and with as many bytes as the values of the command add up to.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Filler(u64);

impl StateMachine for Filler {
    type Command = HashMap<usize, usize>;
    type Response = (u64, Bytes);
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, sizes: Self::Command) -> Self::Response {
        self.0 += 1;
        (self.0, vec![0; sizes.values().sum()].into())
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

#[tokio::test]
async fn full_table_refuses_new_keys_and_recognises_equal_commands() {
    let cluster = LocalCluster::<Filler>::start(1).await.expect("starts");
    let fill = async |key: u64| {
        let sizes = (0..16).map(|part| (part, 1 << 20)).collect();
        write(cluster.node(1), &key.to_string(), sizes).await.map(|(count, _)| count)
    };
    for key in 1..=16 {
        assert_eq!(fill(key).await, Ok(key));
    }
    assert_eq!([fill(17).await, fill(1).await], [Err((503, "too_many_keys")), Ok(1)]);
    assert_eq!(cluster.node(1).write(HashMap::new()).await.expect("it needs no key").0, 17);
    cluster.shutdown().await;
}
