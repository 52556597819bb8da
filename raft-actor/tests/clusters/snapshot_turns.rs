//! The members of a group take turns with their snapshots.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Waker;
use std::time::Duration;

use raft_actor::consensus::Time;
use raft_actor::internal::clock::{Clock, SimulatedWork, TimeSource};
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, RaftHandle, Snapshot, StateMachine};

use crate::support::{LONG_TIMEOUT, host_on_this_thread, in_virtual_time};

/// A command of this size makes a snapshot due.
const DUE_BYTES: usize = 10_000;
/// How long writing a snapshot takes.
const SAVE_TIME: Duration = Duration::from_secs(10);

/// A clock by which snapshots are slow.
struct SlowSaves(Clock);

impl TimeSource for SlowSaves {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn wake_at(&self, time: Time, waker: &Waker) {
        let clock = self.0.clone();
        let waker = waker.clone();
        actix_rt::spawn(async move {
            clock.sleep_until(time).await;
            waker.wake();
        });
    }

    fn duration_of(&self, work: SimulatedWork) -> Duration {
        if work == SimulatedWork::Save { SAVE_TIME } else { Duration::ZERO }
    }
}

/// A state machine without a state. It counts the snapshots that all members have begun.
struct Counted(Arc<AtomicU64>);

impl StateMachine for Counted {
    type Command = String;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, _: String) {}

    fn query(&self, (): ()) {}

    fn is_comparable() -> bool {
        false
    }
}

impl Snapshot for Counted {
    type Frozen = ();

    fn freeze(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn save((): (), _: &mut dyn Write) -> io::Result<()> {
        Ok(())
    }

    fn load(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }
}

/// Starts three nodes, makes their snapshots due, and runs `meanwhile`. `expected` is how many snapshots have begun in the
/// middle of each of the next three [`SAVE_TIME`]s. All members must have a snapshot afterwards.
fn check_turns(from_bytes: u64, expected: [u64; 3], meanwhile: impl AsyncFnOnce(&[RaftHandle<Counted>])) {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let clock = Clock::start();
        let mut nodes = Vec::new();
        let begun = Arc::<AtomicU64>::default();
        for id in 1..=3 {
            let host = host_on_this_thread(&network, id, 3).clock(Clock::of(Arc::new(SlowSaves(clock.clone()))));
            // The first switch would take snapshots of its own.
            let host =
                host.allow_mixed_builds().snapshot_every_bytes(DUE_BYTES as u64).stagger_snapshots_from(from_bytes);
            nodes.push(host.start(Counted(Arc::clone(&begun))).await.expect("starts").with_timeout(LONG_TIMEOUT));
        }
        nodes[0].write("x".repeat(DUE_BYTES)).await.expect("all nodes run");
        clock.sleep(SAVE_TIME / 4).await;
        meanwhile(&nodes).await;
        clock.sleep(SAVE_TIME / 4).await;
        let mut counts = [0; 3];
        for count in &mut counts {
            *count = AtomicU64::load(&begun, Ordering::Relaxed);
            clock.sleep(SAVE_TIME).await;
        }
        assert_eq!(counts, expected);
        assert!(nodes.iter().all(|node| node.status().snapshot_index.get() > 0));
    });
}

#[test]
fn one_of_three_members_writes_at_a_time() {
    check_turns(0, [1, 2, 3], async |_| {});
}

#[test]
fn small_snapshots_wait_for_no_turn() {
    check_turns(10 * DUE_BYTES as u64, [3, 3, 3], async |_| {});
}

/// The member that had the first turn needs a second snapshot for the later command.
#[test]
fn member_stops_waiting_when_its_log_has_doubled() {
    check_turns(0, [3, 4, 4], async |nodes| nodes[0].write("x".repeat(2 * DUE_BYTES)).await.expect("all nodes run"));
}

#[test]
fn requested_snapshot_waits_for_no_turn() {
    check_turns(0, [3, 3, 3], async |nodes| {
        nodes.iter().for_each(|node| drop(actix_rt::spawn(node.admin().snapshot())));
    });
}
