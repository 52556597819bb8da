//! Commands of sessions are applied once, even if leaders and nodes fail.

use std::time::Duration;

use raft_actor::internal::clock::Clock;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, LocalCluster, StateMachine, WriteError};
use serde::{Deserialize, Serialize};

use crate::support::{host_on_this_thread, in_virtual_time, single_host};

/// Each leader fails while commands are in progress. The sum shows whether a command was applied twice or was lost.
#[tokio::test]
async fn session_commands_apply_once_across_failovers() {
    let mut cluster = LocalCluster::<Counter>::builder(3).durable().start(Counter::default).await.expect("starts");
    let mut sum = 0;
    for round in 1..=6_u64 {
        let leader = cluster.leader().await.status().node_id;
        let survivor = cluster.ids().into_iter().find(|id| *id != leader).expect("there are three");
        let session = cluster.node(survivor).with_timeout(Duration::from_secs(30)).session();
        let pending: Vec<_> = (1..=50).map(|amount| session.write(amount * round)).collect();
        cluster.stop(leader).await;
        for write in pending {
            write.await.unwrap_or_else(|error| panic!("round {round}: {error}"));
        }
        sum += (1..=50).sum::<u64>() * round;
        assert_eq!(cluster.node(survivor).read(()).await.expect("two run"), sum, "round {round}");
        cluster.restart(leader).await.expect("it starts again");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn duplicate_gets_first_response_at_every_node() {
    let cluster = LocalCluster::<Counter>::start(3).await.expect("starts");
    assert_eq!(cluster.node(1).write_once("till-7", 1, 5).await.expect("a majority runs"), 5);
    assert_eq!(cluster.node(1).write_once("till-7", 2, 5).await.expect("a majority runs"), 10);
    for id in cluster.ids() {
        assert_eq!(cluster.node(id).write_once("till-7", 1, 5).await.expect("a majority runs"), 5);
    }
    let stranger = cluster.node(2).write_once("till-8", 2, 5).await.expect_err("nobody knows it");
    assert!(matches!(stranger, WriteError::SessionExpired { .. }) && stranger.maybe_applied(), "{stranger}");
    let nameless = cluster.node(2).write_once("", 1, 5).await.expect_err("it has no name");
    assert!(matches!(nameless, WriteError::BadRequest { .. }), "{nameless}");
    assert_eq!(cluster.node(3).read(()).await.expect("a majority runs"), 10);
    cluster.shutdown().await;
}

#[tokio::test]
async fn session_outlives_a_restart_from_a_snapshot() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let start =
        || single_host(&network).data_dir(place.path()).snapshot_every(20).log_tail(0).start(Counter::default());
    let host = start().await.expect("starts");
    assert_eq!(host.write_once("till-7", 1, 5).await.expect("it decides alone"), 5);
    for _ in 0..100 {
        host.write(1).await.expect("it decides alone");
    }
    host.snapshot().await.expect("there is something to cover");
    host.shutdown().await;
    let host = start().await.expect("starts again");
    assert_eq!(host.write_once("till-7", 1, 5).await.expect("it decides alone"), 5, "the first answer");
    assert_eq!(host.read(()).await.expect("it decides alone"), 105, "not applied again");
    assert!(host.status().first_log_index.get() > 2, "the entry itself is gone");
    host.shutdown().await;
}

#[tokio::test]
async fn idle_session_expires_with_an_error() {
    // How long the cluster remembers a session without commands. The first command of a session must succeed within
    // half of this time.
    const LIFETIME: Duration = Duration::from_secs(1);
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let builder = single_host(&network).data_dir(place.path()).session_lifetime(LIFETIME);
    let host = builder.start(Counter::default()).await.expect("starts");
    let idle = host.session();
    idle.write(1).await.expect("it decides alone");
    let mut pause = LIFETIME;
    let error = loop {
        #[expect(clippy::disallowed_methods, reason = "this test runs in real time")]
        let pause_is_over = tokio::time::sleep(pause);
        pause_is_over.await;
        // The cluster's log time advances with every command. So send one in another session.
        host.session().write(0).await.expect("it decides alone");
        // If the cluster still remembers the session, this command extends its lifetime. So wait longer the next time.
        match host.write_once(&idle.client(), 2, 1).await {
            Ok(_) => pause *= 2,
            Err(error) => break error,
        }
    };
    assert!(matches!(error, WriteError::SessionExpired { .. }), "{error}");
    host.shutdown().await;
}

/// The first command asks for the long lifetime of its own node. The second one gets the short lifetime of the leader.
#[test]
fn granted_lifetime_never_shrinks() {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let short = Duration::from_secs(30);
        let start =
            |id, lifetime| host_on_this_thread(&network, id, 2).session_lifetime(lifetime).start(Counter::default());
        let (leader, follower) = tokio::try_join!(start(1, short), start(2, 10 * short)).expect("they start");
        leader.with_timeout(short).transfer_leadership(leader.status().node_id).await.expect("both run");
        for (raft, client, sequence) in [(&follower, "long", 1), (&leader, "long", 2), (&leader, "short", 1)] {
            raft.write_once(client, sequence, 5).await.expect("both run");
        }
        Clock::start().sleep(4 * short).await;
        assert!(matches!(leader.write_once("short", 2, 5).await, Err(WriteError::SessionExpired { .. })));
        assert_eq!(follower.write_once("long", 1, 5).await.expect("both run"), 5, "the first answer");
        assert_eq!(leader.read(()).await.expect("both run"), 15, "not applied again");
    });
}

/// A state machine whose commands say how long the response has to be.
#[derive(Clone, Default, Serialize, Deserialize)]
struct SizedResponses(usize);

impl StateMachine for SizedResponses {
    type Command = usize;
    type Response = String;
    type Query = ();
    type Answer = usize;

    fn apply(&mut self, _: &mut ApplyContext<'_>, bytes: usize) -> String {
        self.0 += 1;
        "x".repeat(bytes)
    }

    fn query(&self, (): ()) -> usize {
        self.0
    }
}

/// The cluster remembers up to 64 MiB of answers. If a client's answer is forgotten because of this limit, the client
/// gets an error. The cluster cannot know whether the command was applied, so it must not treat it as new.
#[tokio::test]
async fn evicted_client_gets_error_and_no_reapply() {
    let mut cluster = LocalCluster::<SizedResponses>::start(3).await.expect("starts");
    let leader = cluster.leader().await.status().node_id;
    let raft = cluster.node(leader).with_timeout(Duration::from_secs(60));
    // If the first two commands come within the same millisecond, the client whose name sorts first is forgotten.
    for (client, bytes) in [("a small one", 1), ("large", 33 << 20), ("larger", 33 << 20)] {
        assert_eq!(raft.write_once(client, 1, bytes).await.expect("a majority runs").len(), bytes);
    }
    let again = raft.write_once("a small one", 1, 1).await.expect_err("it made room");
    assert!(matches!(again, WriteError::SessionExpired { .. }), "{again}");
    drop(raft);
    // The next leader has forgotten the same client.
    cluster.stop(leader).await;
    let next = cluster.ids().into_iter().find(|id| *id != leader).expect("there are three");
    let raft = cluster.node(next).with_timeout(Duration::from_secs(60));
    let again = raft.write_once("a small one", 1, 1).await.expect_err("it made room");
    assert!(matches!(again, WriteError::SessionExpired { .. }), "{again}");
    assert_eq!(raft.read(()).await.expect("a majority runs"), 3, "each command was applied once");
    cluster.shutdown().await;
}
