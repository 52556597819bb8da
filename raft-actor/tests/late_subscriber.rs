//! A host leaves tracing alone if the program has no subscriber. This test has a file of its own, because it sets the global one.

use raft_actor::LocalCluster;
use raft_actor::prelude::*;
use raft_test_support::warnings::Warnings;
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Bell;

impl StateMachine for Bell {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {
        tracing::warn!("the bell rings");
    }

    fn query(&self, (): ()) {}
}

#[tokio::test]
async fn subscriber_that_is_installed_after_the_start_hears_the_threads_of_a_host() {
    let cluster = LocalCluster::<Bell>::builder(1).durable().start(Bell::default).await.expect("starts");
    cluster.node(1).snapshot().await.expect("a snapshot");
    // Once this flag is set, tracing no longer writes to the crate `log`.
    assert!(!tracing::dispatcher::has_been_set());

    let warnings = Warnings::default();
    tracing::subscriber::set_global_default(warnings.clone()).expect("there is no other");
    cluster.node(1).write(()).await.expect("the node runs");
    let lines = warnings.0.lock().expect("no panic").clone();
    assert!(lines.iter().any(|line| line.contains("the bell rings")), "{lines:?}");
    cluster.shutdown().await;
}
