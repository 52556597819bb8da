//! The members of a group take turns with their snapshots.

use std::io::{self, Read, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, RwLock};
use std::time::Duration;

use raft_actor::clock::Clock;
use raft_actor::{ApplyContext, LocalCluster, Settings, Snapshot, StateMachine};

use crate::support::{LONG_TIMEOUT, wait_until};

/// What the state machines of all members share.
#[derive(Default)]
struct Saves {
    begun: AtomicU64,
    /// No snapshot is completed while a test holds this for writing.
    gate: RwLock<()>,
}

/// A state machine without a state.
struct Gated(Arc<Saves>);

impl StateMachine for Gated {
    type Command = String;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, _: String) {}

    fn query(&self, (): ()) {}
}

impl Snapshot for Gated {
    type Frozen = Arc<Saves>;

    fn freeze(&self) -> Arc<Saves> {
        Arc::clone(&self.0)
    }

    fn save(saves: Arc<Saves>, _: &mut dyn Write) -> io::Result<()> {
        saves.begun.fetch_add(1, Ordering::Relaxed);
        drop(saves.gate.read());
        Ok(())
    }

    fn load(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }
}

/// A command of this size makes a snapshot due.
const DUE_BYTES: usize = 10_000;
const HEARTBEAT: Duration = Duration::from_millis(500);

/// Starts three nodes, makes their snapshots due, and waits until `expected` of them have begun and no further one does.
/// Then runs `meanwhile`, while none can be completed. All must be completed afterwards.
async fn hold_snapshots(from_bytes: u64, expected: u64, meanwhile: impl AsyncFnOnce(&LocalCluster<Gated>, &Saves)) {
    let saves = Arc::new(Saves::default());
    let (shared, gate) = (Arc::clone(&saves), saves.gate.write());
    let settings = Settings { heartbeat_ms: 500, election_timeout_ms_min: 2_000, ..Settings::default() };
    let builder = LocalCluster::<Gated>::builder(3).settings(settings).snapshot_every_bytes(DUE_BYTES as u64);
    let cluster = builder.stagger_snapshots_from(from_bytes).start(move || Gated(Arc::clone(&shared))).await;
    let cluster = cluster.expect("starts");
    cluster.node(1).with_timeout(LONG_TIMEOUT).write("x".repeat(DUE_BYTES)).await.expect("all nodes run");
    wait_until(|| saves.begun.load(Ordering::Relaxed) >= expected).await;
    Clock::start().sleep(3 * HEARTBEAT).await;
    assert_eq!(saves.begun.load(Ordering::Relaxed), expected);
    meanwhile(&cluster, &saves).await;
    drop(gate);
    wait_until(|| (1..=3).all(|id| cluster.node(id).status().snapshot_index.get() > 0)).await;
    cluster.shutdown().await;
}

#[actix_rt::test]
async fn one_of_three_members_writes_at_a_time() {
    hold_snapshots(0, 1, async |_, _| {}).await;
}

#[actix_rt::test]
async fn small_snapshots_wait_for_no_turn() {
    hold_snapshots(10 * DUE_BYTES as u64, 3, async |_, _| {}).await;
}

#[actix_rt::test]
async fn member_stops_waiting_when_its_log_has_doubled() {
    hold_snapshots(0, 1, async |cluster, saves| {
        cluster.node(1).with_timeout(LONG_TIMEOUT).write("x".repeat(2 * DUE_BYTES)).await.expect("all nodes run");
        wait_until(|| saves.begun.load(Ordering::Relaxed) == 3).await;
    })
    .await;
}

#[actix_rt::test]
async fn requested_snapshot_waits_for_no_turn() {
    hold_snapshots(0, 1, async |cluster, saves| {
        let requested = (1..=3).map(|id| actix_rt::spawn(cluster.node(id).admin().snapshot())).collect::<Vec<_>>();
        wait_until(|| saves.begun.load(Ordering::Relaxed) == 3).await;
        drop(requested);
    })
    .await;
}
