//! Snapshots of whole hosts: they are taken while clients write, loaded at the next start, and the log is compacted up to
//! them.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use raft_actor::{
    ApplyContext, DesiredMembership, LocalCluster, LogIndex, RaftHandle, Settings, Snapshot, SnapshotError, StartError,
    StateMachine, TakeSnapshotError,
};
use tokio::sync::Notify;

use crate::support::LONG_TIMEOUT;

/// Adds up the amounts that it receives. It also counts the commands that this process has applied; that count is not
/// part of its state.
#[derive(Default)]
struct Ledger {
    sum: u64,
    lines: u64,
    applied_here: Arc<AtomicU64>,
    cannot_save: bool,
}

/// An amount, and text that makes the command larger.
type PaddedAmount = (u64, String);

impl StateMachine for Ledger {
    type Command = PaddedAmount;
    type Response = u64;
    type Query = ();
    type Answer = (u64, u64);

    fn apply(&mut self, _: &mut ApplyContext<'_>, (amount, _): PaddedAmount) -> u64 {
        self.applied_here.fetch_add(1, Ordering::Relaxed);
        self.sum = self.sum.wrapping_mul(31).wrapping_add(amount);
        self.lines += 1;
        self.lines
    }

    fn query(&self, (): ()) -> (u64, u64) {
        (self.sum, self.lines)
    }

    fn is_comparable() -> bool {
        false
    }
}

impl Snapshot for Ledger {
    type Frozen = Option<[u64; 2]>;

    fn freeze(&self) -> Self::Frozen {
        (!self.cannot_save).then_some([self.sum, self.lines])
    }

    fn save(frozen: Self::Frozen, out: &mut dyn Write) -> io::Result<()> {
        let numbers = frozen.ok_or_else(|| io::Error::other("asked to"))?;
        numbers.iter().try_for_each(|number| out.write_all(&number.to_le_bytes()))
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        let mut numbers = [[0; 8]; 2];
        numbers.iter_mut().try_for_each(|number| input.read_exact(number))?;
        [self.sum, self.lines] = numbers.map(u64::from_le_bytes);
        Ok(())
    }
}

async fn write(raft: &RaftHandle<Ledger>, lines: std::ops::Range<u64>, bytes: usize) {
    let raft = raft.with_timeout(LONG_TIMEOUT);
    let outcomes = raft.write_many(lines.map(|line| (line, "x".repeat(bytes)))).await;
    outcomes.into_iter().collect::<Result<Vec<_>, _>>().expect("everything is written");
}

/// Waits until this node has applied all entries through an index.
async fn wait_until_applied(raft: &RaftHandle<Ledger>, through: LogIndex) {
    raft.watch().wait_for(|status| status.last_applied >= through).await.expect("it runs");
}

#[tokio::test]
async fn restart_from_snapshot_skips_applied_entries() {
    const WRITES: u64 = 3_000;
    let applied = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&applied);
    let machine = move || Ledger { applied_here: Arc::clone(&counter), ..Ledger::default() };
    let builder = LocalCluster::<Ledger>::builder(3).durable().snapshot_every(50).log_tail(20);
    let mut cluster = builder.start(machine).await.expect("starts");
    for part in 0..WRITES / 100 {
        write(cluster.node(1 + part % 3), part * 100..(part + 1) * 100, 10).await;
    }
    let state = cluster.node(1).with_timeout(LONG_TIMEOUT).read(()).await.expect("a majority runs");
    assert_eq!(state.1, WRITES);
    let mut last = LogIndex::ZERO;
    for id in cluster.ids() {
        let node = cluster.node(id);
        wait_until_applied(node, LogIndex::new(WRITES)).await;
        // Snapshots have a low priority. If they have fallen behind, the next one would wait for another entry.
        node.watch().wait_for(|status| status.snapshot_index > LogIndex::ZERO).await.expect("it runs");
        if node.status().snapshot_index.get() <= WRITES - 500 {
            node.with_timeout(LONG_TIMEOUT).snapshot().await.expect("it is taken");
        }
        let status = node.watch().wait_for(|status| status.snapshot_index.get() > WRITES - 500).await.expect("it runs");
        assert!(status.first_log_index > LogIndex::new(1), "the log was compacted: {status:?}");
        assert!(status.first_log_index <= status.snapshot_index, "with a tail: {status:?}");
        last = last.max(status.last_log_index);
    }
    for id in cluster.ids() {
        cluster.stop(id).await;
    }
    applied.store(0, Ordering::Relaxed);
    for id in cluster.ids() {
        cluster.restart(id).await.expect("its directory is free and whole");
    }
    for id in cluster.ids() {
        wait_until_applied(cluster.node(id), last).await;
        assert_eq!(cluster.node(id).read_local(()).await.expect("it runs"), state, "on node {id}");
    }
    let again = AtomicU64::load(&applied, Ordering::Relaxed);
    assert!(again < 3 * 600, "{again} of {} were applied again", 3 * WRITES);
    write(cluster.node(2), WRITES..WRITES + 100, 10).await;
    assert_eq!(cluster.node(3).with_timeout(LONG_TIMEOUT).read(()).await.expect("a majority runs").1, WRITES + 100);
    cluster.shutdown().await;
}

/// The log must be a multiple of the last snapshot's size, also after a restart.
#[tokio::test]
async fn snapshot_waits_for_log_to_outgrow_last_one() {
    // A snapshot has a few hundred bytes, so the log grows to a few hundred kilobytes.
    let builder = LocalCluster::<Ledger>::builder(1).durable().snapshot_every(10).snapshot_expansion(1_000);
    let mut cluster = builder.start(Ledger::default).await.expect("starts");
    write(cluster.node(1), 0..1, 10).await;
    let first = cluster.node(1).with_timeout(LONG_TIMEOUT).snapshot().await.expect("it is taken");
    for _ in 0..2 {
        for line in 0..200 {
            write(cluster.node(1), line..line + 1, 10).await;
        }
        assert!(cluster.node(1).status().snapshot_postponed);
        cluster.stop(1).await;
        cluster.restart(1).await.expect("its directory is free and whole");
        assert_eq!(cluster.node(1).status().snapshot_index, first);
    }
    write(cluster.node(1), 0..20, 100_000).await;
    cluster.node(1).watch().wait_for(|status| status.snapshot_index > first).await.expect("it runs");
    cluster.shutdown().await;
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the test's own deadline")]
async fn snapshots_keep_disk_usage_bounded() {
    let place = tempfile::tempdir().expect("a directory");
    let builder = LocalCluster::<Ledger>::builder(1).data_dir(place.path()).snapshot_every(500).log_tail(100);
    let cluster = builder.start(Ledger::default).await.expect("starts");
    let node = cluster.node(1);
    // Write 40 MiB to a log whose segments have 4 MiB each.
    for part in 0..20 {
        write(node, part * 500..(part + 1) * 500, 4 << 10).await;
        // Snapshots have a low priority, so on a busy computer they fall behind. The next one begins with the next
        // entry, so write small ones until they have caught up.
        let catch_up = async {
            while node.status().snapshot_index.get() + 1_000 < node.status().last_applied.get() {
                write(node, 0..1, 0).await;
            }
        };
        tokio::time::timeout(LONG_TIMEOUT, catch_up).await.expect("the snapshots catch up");
        let (bytes, files) = directory_size(&place.path().join("1/wal"));
        assert!(bytes <= 24 << 20, "{bytes} bytes in {files} files after {part} parts");
        let directory = place.path().join("1/snapshots/1");
        let bytes = directory_size(&directory).0;
        let snapshots = snapshots_in(&directory).count();
        assert!(bytes < 4096 && snapshots <= 2, "{bytes} bytes, with {snapshots} snapshots");
    }
    assert!(node.status().snapshot_index > LogIndex::new(5_000));
    cluster.shutdown().await;
}

fn snapshot_in(directory: &Path) -> std::path::PathBuf {
    snapshots_in(directory).next().expect("there is one")
}

fn snapshots_in(directory: &Path) -> impl Iterator<Item = std::path::PathBuf> {
    let files = directory.read_dir().expect("it is there").map(|file| file.expect("readable").path());
    files.filter(|path| path.extension().is_some_and(|end| end == "snapshot"))
}

fn directory_size(directory: &Path) -> (u64, usize) {
    let files = directory.read_dir().expect("it is there");
    // Ignore files that are renamed or removed meanwhile.
    let sizes: Vec<u64> = files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).collect();
    (sizes.iter().sum(), sizes.len())
}

/// If no entry was applied since the last one, the caller gets that snapshot again.
#[tokio::test]
async fn requested_snapshot_covers_all_applied_entries() {
    let cluster = LocalCluster::<Ledger>::builder(1).start(Ledger::default).await.expect("starts");
    let node = cluster.node(1);
    write(node, 0..10, 1).await;
    let applied = node.status().last_applied;
    let (first, second) = tokio::join!(node.snapshot(), node.snapshot());
    let first = first.expect("it is in memory");
    assert!(first >= applied && first.get() >= 10, "{first}");
    assert_eq!(second.expect("it is in memory"), first);
    assert_eq!(node.snapshot().await.expect("nothing to do"), first);
    assert_eq!(node.status().snapshot_index, first);
    write(node, 10..11, 1).await;
    assert!(node.snapshot().await.expect("it is in memory") > first);
    let admin = node.admin();
    cluster.shutdown().await;
    let error = admin.snapshot().await.expect_err("it does not run");
    assert!(matches!(error, TakeSnapshotError::NodeStopped { .. }), "{error}");
}

#[tokio::test]
async fn failed_snapshot_is_reported_and_node_serves() {
    let machine = || Ledger { cannot_save: true, ..Ledger::default() };
    let cluster = LocalCluster::<Ledger>::builder(1).snapshot_every(10).start(machine).await.expect("starts");
    let node = cluster.node(1);
    write(node, 0..100, 1).await;
    let error = node.snapshot().await.expect_err("it cannot be saved");
    let TakeSnapshotError::Failed(reason) = &error else { panic!("{error}") };
    assert!(matches!(**reason, SnapshotError::Machine { action: "save", .. }), "{reason}");
    write(node, 100..200, 1).await;
    assert_eq!(node.status().snapshot_index, LogIndex::ZERO);
    assert_eq!(node.status().first_log_index, LogIndex::new(1), "nothing is compacted that no snapshot covers");
    cluster.shutdown().await;
}

#[tokio::test]
async fn damaged_or_missing_snapshot_is_refused_by_name() {
    let place = tempfile::tempdir().expect("a directory");
    let builder = LocalCluster::<Ledger>::builder(1).data_dir(place.path()).log_tail(0).allow_mixed_builds();
    let mut cluster = builder.start(Ledger::default).await.expect("starts");
    write(cluster.node(1), 0..100, 1).await;
    cluster.node(1).snapshot().await.expect("it is taken");
    write(cluster.node(1), 100..110, 1).await;
    let state = cluster.node(1).read(()).await.expect("it decides alone");
    cluster.stop(1).await;
    let directory = place.path().join("1/snapshots/1");
    let file = snapshot_in(&directory);
    let whole = std::fs::read(&file).expect("it is there");

    let mut bytes = whole.clone();
    bytes[40] ^= 1;
    std::fs::write(&file, &bytes).expect("room");
    let Err(StartError::Snapshot(SnapshotError::Damaged { path, .. })) = cluster.restart(1).await else {
        panic!("a damaged snapshot must not be loaded")
    };
    assert_eq!(path, file);

    std::fs::remove_file(&file).expect("it is there");
    let Err(error) = cluster.restart(1).await else { panic!("the log lacks what the snapshot held") };
    assert!(matches!(error, StartError::SnapshotMissing { .. }), "{error}");
    assert!(error.to_string().contains("put the snapshot back"), "{error}");

    std::fs::write(&file, &whole).expect("room");
    cluster.restart(1).await.expect("all is well again");
    assert_eq!(cluster.node(1).with_timeout(LONG_TIMEOUT).read(()).await.expect("it decides alone"), state);
    cluster.shutdown().await;
}

/// Writes so much that a member that was stopped, or a new one, needs a snapshot: it lacks more entries than the log
/// keeps.
async fn assert_catch_up_by_snapshot(durable: bool) {
    let applied = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&applied);
    let machine = move || Ledger { applied_here: Arc::clone(&counter), ..Ledger::default() };
    // The leader keeps log entries for a follower that lacks them, but only up to the size `log_tail_bytes_max`.
    let settings =
        Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, log_tail_bytes_max: 1 << 10, ..Settings::default() };
    let builder = LocalCluster::<Ledger>::builder(3).settings(settings).snapshot_every(50).log_tail(10);
    let builder = if durable { builder.durable() } else { builder };
    let mut cluster = builder.start(machine).await.expect("starts");
    write(cluster.node(1), 0..200, 10).await;
    if durable {
        cluster.stop(3).await;
    }
    for part in 2..20 {
        write(cluster.node(1), part * 100..(part + 1) * 100, 10).await;
    }
    // The snapshots that the nodes take by themselves may be far behind, because they have a low priority.
    for node in 1..=if durable { 2 } else { 3 } {
        cluster.node(node).with_timeout(LONG_TIMEOUT).read(()).await.expect("a majority runs");
        cluster.node(node).with_timeout(LONG_TIMEOUT).snapshot().await.expect("it is taken");
    }
    let before = AtomicU64::load(&applied, Ordering::Relaxed);
    let late = if durable { 3 } else { 4 };
    if durable {
        cluster.restart(late).await.expect("its directory is free and whole");
    } else {
        cluster.join(late).await.expect("starts");
        let membership = DesiredMembership::of_voters([1, 2, 3]).learners([4]).address(4, "local:4");
        let admin = cluster.node(1).admin().with_timeout(LONG_TIMEOUT);
        admin.change_membership(membership).await.expect("a majority runs");
    }
    // Each of the 2 000 lines has an entry of its own, and the log also contains an entry of the leader.
    let mut leader = cluster.leader().await.watch();
    let through = leader.wait_for(|status| status.commit_index.get() > 2_000).await.expect("it runs").commit_index;
    wait_until_applied(cluster.node(late), through).await;
    let state = cluster.node(1).with_timeout(LONG_TIMEOUT).read(()).await.expect("a majority runs");
    assert_eq!(cluster.node(late).read_local(()).await.expect("it runs"), state);
    let status = cluster.node(late).status();
    assert!(status.snapshot_index.get() > 1_000, "{status:?}");
    let again = AtomicU64::load(&applied, Ordering::Relaxed) - before;
    assert!(again < 1_000, "{again} were applied after it came");
    // The member continues after the received snapshot, and takes further ones itself.
    write(cluster.node(late), 2_000..2_200, 10).await;
    let state = cluster.node(late).with_timeout(LONG_TIMEOUT).read(()).await.expect("a majority runs");
    assert_eq!(state.1, 2_200);
    if durable {
        cluster.restart(late).await.expect("its directory is free and whole");
        let read = cluster.node(late).with_timeout(LONG_TIMEOUT).read(()).await;
        assert_eq!(read.expect("a majority runs"), state);
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn long_absent_member_gets_and_keeps_snapshot() {
    assert_catch_up_by_snapshot(true).await;
}

#[tokio::test]
async fn joiner_gets_snapshot_in_memory_only_cluster() {
    assert_catch_up_by_snapshot(false).await;
}

/// The log has been compacted, and nothing was applied since the snapshot. So a new snapshot can only come from the
/// running state machine.
#[tokio::test]
async fn leader_retakes_damaged_snapshot_and_sends_it() {
    let place = tempfile::tempdir().expect("a directory");
    let settings = Settings { log_tail_bytes_max: 0, ..Settings::default() };
    let builder = LocalCluster::<Ledger>::builder(3).settings(settings).data_dir(place.path()).log_tail(0);
    let mut cluster = builder.allow_mixed_builds().start(Ledger::default).await.expect("starts");
    cluster.leader().await;
    cluster.stop(3).await;
    write(cluster.node(1), 0..500, 10).await;
    let leader = cluster.leader().await.clone();
    let covered = leader.snapshot().await.expect("it is taken");
    let directory = place.path().join(format!("{}/snapshots/1", leader.status().node_id));
    let file = snapshot_in(&directory);
    let whole = std::fs::read(&file).expect("it is there");
    let mut bytes = whole.clone();
    let end = bytes.len() - 20;
    bytes[end] ^= 1;
    std::fs::write(&file, &bytes).expect("room");

    cluster.restart(3).await.expect("its directory is free and whole");
    let mut watch = cluster.node(3).watch();
    watch.wait_for(|status| status.snapshot_index >= covered).await.expect("it runs");
    let state = leader.with_timeout(LONG_TIMEOUT).read(()).await.expect("a majority runs");
    assert_eq!(cluster.node(3).with_timeout(LONG_TIMEOUT).read(()).await.expect("it is served"), state);
    // The new snapshot is intact, because the next start can load it.
    let id = leader.status().node_id;
    drop(leader);
    cluster.stop(id).await;
    cluster.restart(id).await.expect("nothing damaged is left");
    assert_eq!(cluster.node(id).with_timeout(LONG_TIMEOUT).read(()).await.expect("it is served"), state);
    cluster.shutdown().await;
}

/// A state whose loading can be delayed.
#[derive(Default)]
struct SlowLoader {
    lines: u64,
    /// Counts the existing instances of this type.
    _exists: Arc<()>,
    loads: Arc<SnapshotLoadGate>,
}

#[derive(Default)]
struct SnapshotLoadGate {
    begun: Notify,
    may_end: AtomicBool,
}

impl StateMachine for SlowLoader {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {
        self.lines += 1;
    }

    fn query(&self, (): ()) -> u64 {
        self.lines
    }

    fn is_comparable() -> bool {
        false
    }
}

impl Snapshot for SlowLoader {
    type Frozen = u64;

    fn freeze(&self) -> u64 {
        self.lines
    }

    fn save(frozen: u64, out: &mut dyn Write) -> io::Result<()> {
        out.write_all(&frozen.to_le_bytes())
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        self.loads.begun.notify_one();
        while !self.loads.may_end.load(Ordering::Relaxed) {
            std::thread::yield_now();
        }
        let mut lines = [0; 8];
        input.read_exact(&mut lines)?;
        self.lines = u64::from_le_bytes(lines);
        Ok(())
    }
}

/// Returns a cluster whose second node is about to load a snapshot from the leader, and the last index that the
/// snapshot covers.
async fn cluster_with_loading_node(
    loads: &Arc<SnapshotLoadGate>,
    exists: &Arc<()>,
) -> (LocalCluster<SlowLoader>, LogIndex) {
    let loads_too = Arc::clone(loads);
    let exists = Arc::clone(exists);
    let machine = move || SlowLoader { lines: 0, _exists: Arc::clone(&exists), loads: Arc::clone(&loads_too) };
    let builder = LocalCluster::<SlowLoader>::builder(1).apply_inline().log_tail(0);
    let mut cluster = builder.start(machine).await.expect("starts");
    cluster.node(1).write(()).await.expect("it decides alone");
    let covered = cluster.node(1).snapshot().await.expect("it is taken");
    cluster.join(2).await.expect("starts");
    let membership = DesiredMembership::of_voters([1]).learners([2]).address(2, "local:2");
    cluster.node(1).admin().change_membership(membership).await.expect("it decides alone");
    loads.begun.notified().await;
    (cluster, covered)
}

fn finish_load_after(time: Duration, loads: Arc<SnapshotLoadGate>) {
    std::thread::spawn(move || {
        std::thread::sleep(time);
        loads.may_end.store(true, Ordering::Relaxed);
    });
}

/// A host that is restarted at once must not find the old state machine still using its files.
#[tokio::test]
async fn shutdown_waits_for_snapshot_load() {
    let (loads, exists) = <(Arc<SnapshotLoadGate>, Arc<()>)>::default();
    let (mut cluster, _) = cluster_with_loading_node(&loads, &exists).await;
    let before = Arc::strong_count(&exists);
    // The state machine ends its loading long after the rest of the node has ended.
    finish_load_after(Duration::from_millis(500), loads);
    cluster.stop(2).await;
    assert_eq!(Arc::strong_count(&exists), before - 1, "it is gone");
    cluster.shutdown().await;
}

#[tokio::test]
async fn snapshot_requested_during_load_is_not_older() {
    let (loads, exists) = <(Arc<SnapshotLoadGate>, Arc<()>)>::default();
    let (cluster, covered) = cluster_with_loading_node(&loads, &exists).await;
    finish_load_after(Duration::from_millis(100), loads);
    assert!(cluster.node(2).snapshot().await.expect("it is in memory") >= covered);
    cluster.shutdown().await;
}
