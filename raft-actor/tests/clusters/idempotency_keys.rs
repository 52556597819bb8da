//! A command with an idempotency key is applied once, at whichever nodes it is repeated.

#![expect(clippy::disallowed_types, reason = "users have commands with a HashMap")]

use std::collections::HashMap;
use std::time::Duration;

use raft_actor::internal::clock::Clock;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, Bytes, LocalCluster, RaftHandle, StateMachine, WriteError};
use serde::{Deserialize, Serialize};

use crate::support::{gauge, host_on_this_thread, in_virtual_time, restart_all};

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

/// Each key takes 45 bytes, and its response about 390. Equal commands are recognised in any order of their maps.
#[test]
fn full_table_erases_large_responses_before_it_refuses_keys() {
    in_virtual_time(async {
        let host = host_on_this_thread(&LocalNetwork::default(), 1, 1).key_bytes_max(22 * 45);
        let raft = host.start(Filler::default()).await.expect("starts");
        let fill = async |key: u64| {
            // Keys of the same millisecond are equally old, and lose their responses in any order.
            Clock::start().sleep(Duration::from_secs(1)).await;
            let sizes = (0..16).map(|part| (part, 16)).collect();
            write(&raft, &key.to_string(), sizes).await.map(|(count, _)| count)
        };
        let erased = Err((410, "result_erased"));
        assert_eq!([fill(1).await, fill(2).await, fill(1).await], [Ok(1), Ok(2), Ok(1)]);
        assert_eq!([fill(3).await, fill(2).await, fill(1).await], [Ok(3), Ok(2), erased]);
        for key in 4..=22 {
            assert_eq!(fill(key).await, Ok(key));
        }
        assert_eq!([fill(23).await, fill(22).await], [Err((503, "too_many_keys")), erased]);
        assert_eq!(raft.write(HashMap::new()).await.expect("it needs no key").0, 23);
    });
}

/// Each key takes 46 bytes with its response.
#[test]
fn keys_fill_the_gauges_until_their_lifetime_ends() {
    in_virtual_time(async {
        let lifetime = 5 * PATIENCE;
        let host = host_on_this_thread(&LocalNetwork::default(), 1, 1).key_bytes_max(2 * 46).key_lifetime(lifetime);
        let raft = host.start(Counter::default()).await.expect("starts");
        let gauges = || {
            ["keys", "key_bytes", "key_fill_percent"]
                .map(|name| gauge(&raft.admin(), &format!("raft_idempotency_{name}")))
        };
        assert_eq!(write(&raft, "a", 1).await, Ok(1));
        Clock::start().sleep(lifetime * 3 / 4).await;
        assert_eq!((write(&raft, "a", 1).await, gauges()), (Ok(1), [1, 46, 50]));
        assert_eq!((write(&raft, "b", 1).await, gauges()), (Ok(2), [2, 92, 100]));
        assert_eq!([write(&raft, "c", 1).await, write(&raft, "a", 1).await], [Err((503, "too_many_keys")), Ok(1)]);
        Clock::start().sleep(lifetime / 2).await;
        assert_eq!(gauges(), [1, 46, 50], "a key also ends in an idle group");
        assert_eq!(
            [write(&raft, "c", 1).await, write(&raft, "b", 1).await],
            [Ok(3), Ok(2)],
            "only the first has ended"
        );
        Clock::start().sleep(2 * lifetime).await;
        assert_eq!((write(&raft, "a", 1).await, gauges()), (Ok(4), [1, 46, 50]));
    });
}

#[test]
fn key_lives_for_twice_the_timeout_of_its_call() {
    in_virtual_time(async {
        let host = host_on_this_thread(&LocalNetwork::default(), 1, 1).key_lifetime(Duration::from_secs(1));
        let raft = host.start(Counter::default()).await.expect("starts");
        for sum in [1, 1, 2] {
            assert_eq!(write(&raft, "a", 1).await, Ok(sum));
            Clock::start().sleep(PATIENCE * 3 / 2).await;
        }
    });
}
