//! A remote client counts in the cluster while leaders are killed. No step may be lost or applied twice.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use raft_kv::state_machine::{Command, Kv, Outcome, Query};
use raft_test_clusters::eventually;
use raft_transport::RemoteClient;

use crate::kv;

/// How long a write may take while leaders are killed.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Sets a key to 1, 2, 3, ... and checks the previous value each time. A write that was applied twice or too late would
/// be found by the next one.
async fn write_increasing_values(
    kv: RemoteClient<Kv>,
    key: String,
    stop: Arc<AtomicBool>,
    counted: Arc<AtomicU64>,
) -> u64 {
    let mut last = 0;
    while !stop.load(Ordering::Relaxed) {
        let next = last + 1;
        let outcome = kv.write(Command::Put { key: key.clone(), value: next.to_string() }).await;
        let expected = (last > 0).then(|| Arc::from(last.to_string()));
        match outcome.expect("it is sent again until it is answered") {
            Outcome::Done { previous, .. } => assert_eq!(previous, expected, "{key} was to become {next}"),
            other => panic!("a put does not compare anything: {other:?}"),
        }
        last = next;
        counted.fetch_add(1, Ordering::Relaxed);
    }
    let value = kv.read(Query::Get { key: key.clone() }).await.expect("read");
    assert_eq!(value.as_deref(), Some(&*last.to_string()), "{key}");
    last
}

/// Runs the clients in a plain tokio runtime, because they must also work without an actix System.
fn run_counting_clients(addresses: Vec<String>, stop: &Arc<AtomicBool>, counted: &Arc<AtomicU64>) -> Vec<u64> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let kv = RemoteClient::<Kv>::connect("test", addresses).await.expect("connected").with_timeout(WAIT_MAX);
        let tasks: Vec<_> = (0..16)
            .map(|task| {
                write_increasing_values(kv.clone(), format!("count-{task}"), Arc::clone(stop), Arc::clone(counted))
            })
            .map(tokio::spawn)
            .collect();
        let mut counts = Vec::new();
        for task in tasks {
            counts.push(task.await.expect("it counts on"));
        }
        counts
    })
}

#[test]
fn remote_client_counts_exactly_across_leader_kills() {
    let mut cluster = kv::start(3);
    let addresses = (0..3).map(|at| cluster.ports.raft(at)).collect();
    let stop = Arc::new(AtomicBool::new(false));
    let counted = Arc::new(AtomicU64::new(0));
    let client = {
        let stop = Arc::clone(&stop);
        let counted = Arc::clone(&counted);
        std::thread::spawn(move || run_counting_clients(addresses, &stop, &counted))
    };
    let progress = || {
        let before = counted.load(Ordering::Relaxed);
        eventually("counting goes on", || {
            assert!(!client.is_finished(), "the client failed");
            (counted.load(Ordering::Relaxed) >= before + 100).then_some(())
        });
    };
    for _ in 0..3 {
        progress();
        let leader = cluster.await_leader();
        cluster.nodes[leader].kill();
        progress();
        cluster.nodes[leader].restart();
    }
    // Kill all nodes at once. Answered writes are on the disks, and the client sends the others again.
    progress();
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.nodes.iter_mut().for_each(|node| node.restart());
    progress();
    stop.store(true, Ordering::Relaxed);
    let counts = client.join().expect("all counted right");
    println!("{} steps, each exactly once", counts.iter().sum::<u64>());
}
