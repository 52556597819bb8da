//! Groups and hosts that stop while their log is busy.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};

use actix_rt::task::yield_now;
use futures_util::future::join_all;
use raft_actor::internal::founded_by_majority;
use raft_actor::internal::test_counter::Counter;
use raft_actor::log_storage::{GroupWrite, LogError, LogReader, LogStorage, RecoveredGroup, Wal, WalOptions};
use raft_actor::transport::LocalNetwork;
use raft_actor::{GroupId, GroupOptions, NodeThread, Placement, RaftHost};
use tokio::sync::oneshot;

use crate::support::single_host;

/// A log on disk that the test can block: while the gate is closed, its syncs wait, and so does its work between
/// writes.
struct BlockableLog {
    wal: Wal,
    gate: Arc<SyncGate>,
}

#[derive(Default)]
struct SyncGate {
    state: Mutex<SyncGateState>,
    changed: Condvar,
    /// Whether the log was closed cleanly.
    is_log_closed: AtomicBool,
}

#[derive(Default)]
struct SyncGateState {
    is_shut: bool,
    /// Whether the log's thread is blocked at the closed gate.
    has_visitor: bool,
}

impl SyncGate {
    fn wait_while_shut(&self) {
        let mut state = self.state.lock().expect("nothing panics with it");
        while state.is_shut {
            state.has_visitor = true;
            self.changed.notify_all();
            state = self.changed.wait(state).expect("nothing panics with it");
        }
        state.has_visitor = false;
    }

    fn shut(&self) {
        self.state.lock().expect("nothing panics with it").is_shut = true;
    }

    fn open(&self) {
        self.state.lock().expect("nothing panics with it").is_shut = false;
        self.changed.notify_all();
    }

    /// Waits until the log's thread is blocked at the closed gate.
    fn wait_until_blocked(&self) {
        let state = self.state.lock().expect("nothing panics with it");
        drop(self.changed.wait_while(state, |state| !state.has_visitor).expect("nothing panics with it"));
    }
}

impl LogStorage for BlockableLog {
    fn groups(&self) -> Vec<GroupId> {
        self.wal.groups()
    }
    fn recover(&mut self, group: GroupId) -> Result<RecoveredGroup, LogError> {
        self.wal.recover(group)
    }
    fn write(&mut self, writes: &[GroupWrite]) -> Result<(), LogError> {
        self.wal.write(writes)
    }
    fn sync(&mut self) -> Result<(), LogError> {
        self.gate.wait_while_shut();
        self.wal.sync()
    }
    fn reader(&self) -> Arc<dyn LogReader> {
        self.wal.reader()
    }
    fn idle(&mut self) -> Result<bool, LogError> {
        self.gate.wait_while_shut();
        self.wal.idle()
    }
    fn close(&mut self) -> Result<(), LogError> {
        self.gate.is_log_closed.store(true, Ordering::Release);
        self.wal.close()
    }
}

/// Starts a host on `thread`. Its log has a thread of its own, and a gate.
async fn start_gated_host(thread: &NodeThread, place: &tempfile::TempDir) -> (RaftHost, Arc<SyncGate>) {
    let gate = Arc::<SyncGate>::default();
    let options = WalOptions { segment_bytes: 64 << 10, ..WalOptions::default() };
    let wal = Wal::open(place.path(), options).expect("an empty directory");
    let host = single_host(&LocalNetwork::default())
        .log_storage(BlockableLog { wal, gate: Arc::clone(&gate) })
        .allow_mixed_builds()
        .placement(Placement::on_thread(thread))
        .start_host();
    (host.await.expect("it starts"), gate)
}

/// Lets the other tasks on the thread run until they can do nothing more without the log.
async fn let_others_run(thread: &NodeThread) {
    let (done, is_done) = oneshot::channel();
    let yields = async move {
        for _ in 0..2000 {
            yield_now().await;
        }
        done.send(()).expect("the test waits");
    };
    assert!(thread.run(move || drop(actix_rt::spawn(yields))));
    is_done.await.expect("the thread lives");
}

/// A log that is closed cleanly has another record after its last batch of entries. Without that record, later damage
/// to the batch would look like an incomplete write, although its entries were acknowledged.
#[actix_rt::test]
async fn busy_log_is_closed_at_shutdown() {
    let thread = NodeThread::spawn("shared").expect("a thread");
    let place = tempfile::tempdir().expect("a directory");
    let (host, gate) = start_gated_host(&thread, &place).await;
    let counter = host
        .create_group(7, Counter::default(), founded_by_majority(GroupOptions::default(), [(1, "local:1")]))
        .await
        .expect("a new group");
    assert_eq!(counter.write(5).await.expect("it decides alone"), 5);
    gate.shut();
    gate.wait_until_blocked();
    let is_down = host.shutdown();
    counter.stopped().await;
    let_others_run(&thread).await;
    gate.open();
    is_down.await;
    assert!(gate.is_log_closed.load(Ordering::Acquire));
}

/// Writes from before the group stopped neither confirm nor overwrite those of the reopened group.
#[actix_rt::test]
async fn old_writes_do_not_affect_reopened_group() {
    const WRITES: u64 = 40;
    let thread = NodeThread::spawn("shared").expect("a thread");
    let place = tempfile::tempdir().expect("a directory");
    let (host, gate) = start_gated_host(&thread, &place).await;
    let mut counter = host
        .create_group(7, Counter::default(), founded_by_majority(GroupOptions::default(), [(1, "local:1")]))
        .await
        .expect("a new group");
    let mut acknowledged = 0;
    for _ in 0..20 {
        let before = counter.write(1).await.expect("it decides alone");
        assert!(acknowledged < before, "{acknowledged} were acknowledged, {before} are there");
        gate.shut();
        let writer = counter.clone();
        let stopped = counter.stopped();
        let writing = actix_rt::spawn(async move { join_all((0..WRITES).map(|_| writer.write(1))).await });
        gate.wait_until_blocked();
        let_others_run(&thread).await;
        // The log is syncing the first writes, and the others wait. Dropping the last handle stops the group at once.
        drop(counter);
        writing.abort();
        assert!(writing.await.is_err_and(|error| error.is_cancelled()), "nothing is acknowledged before the sync");
        stopped.await;
        let reopening = host.clone();
        let next = actix_rt::spawn(async move {
            reopening.open_group(7, Counter::default(), GroupOptions::default()).await.expect("it has stopped")
        });
        let_others_run(&thread).await;
        gate.open();
        counter = next.await.expect("it does not panic");
        let found = counter.read(()).await.expect("it decides alone");
        assert!((before..=before + WRITES).contains(&found), "{found} after {before}");
        for more in 1..=3 {
            assert_eq!(counter.write(1).await.expect("it decides alone"), found + more);
        }
        acknowledged = found + 3;
    }
}
