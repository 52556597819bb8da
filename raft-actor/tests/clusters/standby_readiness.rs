//! What `/health/ready` says of a node that learns only during the probe that it is a standby.

use std::fs;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use actix_web::{App, test};
use futures_util::FutureExt;
use raft_actor::RaftHost;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::web::admin_routes;

const OLD: u64 = 1;
const NEW: u64 = 2;
const TIMEOUT: Duration = Duration::from_secs(60);

#[replicated]
#[derive(Default)]
struct Counter(u64);

#[handlers]
impl Counter {
    fn add(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

async fn start(network: &LocalNetwork, data: &Path, node: u64, executable: u64) -> RaftHandle<Counter> {
    let builder = RaftHost::builder()
        .node(node)
        .transport(network.transport(node))
        .peers([(1, "local:1"), (2, "local:2"), (3, "local:3")])
        .found_if_empty()
        .data_dir(data.join(node.to_string()))
        .executable(executable)
        .one_build_at_a_time();
    builder.start(Counter::default()).await.expect("it starts").with_timeout(TIMEOUT)
}

async fn wait_until_in_charge(raft: &RaftHandle<Counter>) {
    let is_in_charge =
        || raft.status().builds.as_ref().is_some_and(|its| !its.is_standby && its.in_charge.as_ref() == Some(&its.own));
    raft_test_support::wait::wait_until(is_in_charge).await;
}

pub(crate) fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir(to).expect("the name is free");
    for entry in fs::read_dir(from).expect("it is a directory") {
        let path = entry.expect("it can be listed").path();
        let copy = to.join(path.file_name().expect("it has a name"));
        if path.is_dir() {
            copy_directory(&path, &copy);
        } else {
            fs::copy(&path, &copy).expect("it can be copied");
        }
    }
}

/// A node is killed just after a switch, and is rolled back. Its snapshot still has the old build in charge, so it starts as no standby.
#[actix_rt::test]
async fn node_that_becomes_a_standby_during_the_probe_is_not_ready() {
    let data = tempfile::tempdir().expect("a directory");
    let network = LocalNetwork::default();
    let mut nodes = Vec::new();
    for node in 1..=3 {
        nodes.push(start(&network, data.path(), node, OLD).await);
    }
    for raft in &nodes {
        wait_until_in_charge(raft).await;
    }
    for raft in nodes.iter().rev() {
        raft.shutdown().await;
    }
    let first = start(&network, data.path(), 1, NEW).await;
    let own_data = data.path().join("3");
    let before_switch = data.path().join("before-switch");
    copy_directory(&own_data, &before_switch);
    let second = start(&network, data.path(), 2, NEW).await;
    let third = start(&network, data.path(), 3, NEW).await;
    wait_until_in_charge(&first).await;
    wait_until_in_charge(&third).await;
    assert_eq!(first.add().await.expect("the new build serves"), 1);
    assert_eq!(third.add().await.expect("the new build serves"), 2);
    second.shutdown().await;
    third.shutdown().await;
    first.shutdown().await;
    // As after such a kill, only the state record knows of the switch.
    let record = "snapshots/1/written-state-record.tmp";
    fs::copy(own_data.join(record), before_switch.join(record)).expect("the node has a state record");
    fs::remove_dir_all(&own_data).expect("the node has stopped");
    fs::rename(&before_switch, &own_data).expect("the name is free");

    let rolled_back = start(&network, data.path(), 3, OLD).await;
    assert_eq!(rolled_back.status().builds.as_ref().map(|builds| builds.is_standby), Some(false));
    let app = test::init_service(App::new().app_data(rolled_back.clone()).configure(admin_routes::<Counter>)).await;
    let request = test::TestRequest::get().uri("/health/ready?timeout_ms=60000").to_request();
    let mut probe = pin!(test::call_service(&app, request));
    assert!(probe.as_mut().now_or_never().is_none());
    let _only_serving_voter = start(&network, data.path(), 1, NEW).await;

    let response = probe.await;
    assert_eq!(response.status().as_u16(), 503, "{:?}", rolled_back.status().builds);
    let body: serde_json::Value = test::read_body_json(response).await;
    assert_eq!(body["error"], "standby", "{body}");
}
