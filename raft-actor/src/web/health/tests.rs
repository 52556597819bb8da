//! What `/health/live` and `/health/ready` say of nodes that lack something.

use std::io;
use std::path::Path;
use std::sync::{Arc, Barrier};

use actix_rt::task::spawn_blocking;
use actix_web::{App, test};
use raft_actor_core::DiskSpace;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::degraded_reason;
use crate::log_storage::disk::{Disk, DiskFile, Lock, RealDisk};
use crate::transport::LocalNetwork;
use crate::web::admin_routes;
use crate::{ApplyContext, HostBuilder, LocalCluster, RaftHandle, RaftHost, StateMachine, Status};

/// A state machine that adds numbers. Applying a zero meets the test twice: to say that it has begun, and to go on.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Sum {
    sum: u64,
    #[serde(skip)]
    go_on: Option<Arc<Barrier>>,
}

impl StateMachine for Sum {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
        if let Some(go_on) = self.go_on.as_ref().filter(|_| add == 0) {
            go_on.wait();
            go_on.wait();
        }
        self.sum = self.sum.checked_add(add).unwrap_or_else(|| panic!("the stored sum is {}", self.sum));
        self.sum
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }
}

fn builder() -> HostBuilder {
    RaftHost::builder().node(1).transport(LocalNetwork::default().transport(1))
}

/// Returns the status and the body of the answers to `/health/live` and to `/health/ready`.
async fn health(raft: &RaftHandle<Sum>, timeout_ms: u64) -> [(u16, Value); 2] {
    let app = test::init_service(App::new().app_data(raft.clone()).configure(admin_routes::<Sum>)).await;
    let ask = async |path: String| {
        let response = test::call_service(&app, test::TestRequest::get().uri(&path).to_request()).await;
        (response.status().as_u16(), test::read_body_json(response).await)
    };
    [ask("/health/live".to_owned()).await, ask(format!("/health/ready?timeout_ms={timeout_ms}")).await]
}

#[actix_rt::test]
async fn node_is_live_and_ready_until_shutdown() {
    let raft = builder().in_memory().peers([(1, "local:1")]).found().start(Sum::default()).await.expect("it starts");
    raft.watch()
        .wait_for(|status| status.builds.as_ref().is_some_and(|its| its.in_charge.is_some()))
        .await
        .expect("it runs");
    let [live, ready] = health(&raft, 60_000).await;
    assert_eq!((live.0, ready.0), (200, 200), "{ready:?}");
    raft.shutdown().await;
    let [live, ready] = health(&raft, 60_000).await;
    assert_eq!((live.0, ready.0), (503, 503));
    assert_eq!((&live.1["error"], &ready.1["error"]), (&"node_stopped".into(), &"node_stopped".into()));
}

#[actix_rt::test]
async fn health_checks_and_callers_get_no_text_of_a_panic() {
    let raft = builder().in_memory().peers([(1, "local:1")]).found().start(Sum::default()).await.expect("it starts");
    raft.write(4111).await.expect("it leads");
    let error = raft.write(u64::MAX).await.expect_err("it panics").to_string();
    assert!(raft.stopped().await.to_string().contains("the stored sum is 4111"));
    let [live, ready] = health(&raft, 60_000).await;
    let text = "this node stopped: its state machine panicked. The log of the process says why, and what to do. Use another node";
    assert_eq!([error.as_str(), live.1["detail"].as_str().unwrap(), ready.1["detail"].as_str().unwrap()], [text; 3]);
}

#[actix_rt::test]
async fn node_without_a_leader_is_live_but_not_ready() {
    let mut cluster = LocalCluster::<Sum>::start(2).await.expect("it starts");
    cluster.leader().await;
    cluster.stop(2).await;
    let [live, ready] = health(cluster.node(1), 50).await;
    assert_eq!((live.0, ready.0), (200, 503));
}

#[actix_rt::test]
async fn joining_node_explains_how_to_add_it() {
    let raft = builder().in_memory().join().start(Sum::default()).await.expect("it starts");
    let [live, ready] = health(&raft, 50).await;
    assert_eq!((live.0, ready.0), (200, 503));
    let detail = ready.1["detail"].as_str().expect("a text");
    assert!(detail.contains("add 1=HOST:PORT"), "{detail}");
}

#[actix_rt::test]
async fn node_behind_commit_index_is_not_ready() {
    let go_on = Arc::new(Barrier::new(2));
    let machine = Sum { sum: 0, go_on: Some(Arc::clone(&go_on)) };
    let has_begun = Arc::clone(&go_on);
    let raft = builder().in_memory().peers([(1, "local:1")]).found().start(machine).await.expect("it starts");
    raft.write(1).await.expect("it leads");
    let slow = actix_rt::spawn(raft.write(0));
    // The status cannot tell this: it may still show the moment before the first write was applied.
    spawn_blocking(move || has_begun.wait()).await.expect("no panic");
    let [live, ready] = health(&raft, 50).await;
    assert_eq!((live.0, ready.0), (200, 503), "{ready:?}");
    go_on.wait();
    assert_eq!(slow.await.expect("no panic").expect("it is applied"), 1);
    assert_eq!(health(&raft, 60_000).await[1].0, 200);
}

/// A disk that never answers when a file named `disk-check` is opened.
#[derive(Debug)]
struct HangingDisk(RealDisk);

impl HangingDisk {
    fn hang_on(path: &Path) {
        while path.ends_with("disk-check") {
            std::thread::park();
        }
    }
}

impl Disk for HangingDisk {
    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.0.create_directory(path)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        self.0.list(directory)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.0.create(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Self::hang_on(path);
        self.0.open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.0.sync_directory(directory)
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        self.0.lock(path)
    }
}

#[actix_rt::test]
async fn node_on_a_disk_that_hangs_is_live_but_not_ready() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let builder = builder().data_dir(directory.path()).disk(Arc::new(HangingDisk(RealDisk)));
    let raft = builder.peers([(1, "local:1")]).found_if_empty().start(Sum::default()).await.expect("it starts");
    raft.write(1).await.expect("the log still works");
    let [live, ready] = health(&raft, 50).await;
    assert_eq!((live.0, ready.0), (200, 503));
    assert_eq!(ready.1["error"], "disk");
}

#[actix_rt::test]
async fn node_with_damaged_log_or_full_disk_is_not_ready() {
    let raft = builder().in_memory().peers([(1, "local:1")]).found().start(Sum::default()).await.expect("it starts");
    let healthy = || Status::clone(&raft.status());
    let error = |status: &Status| degraded_reason(status).map(|(error, _)| error.name());
    assert_eq!(error(&healthy()), None);
    assert_eq!(error(&Status { damaged: true, ..healthy() }), Some("log_damaged"));
    assert_eq!(error(&Status { disk_room: DiskSpace::Full, ..healthy() }), Some("disk_full"));
    assert_eq!(error(&Status { disk_room: DiskSpace::Low, ..healthy() }), None, "it still takes entries of the leader");
}
