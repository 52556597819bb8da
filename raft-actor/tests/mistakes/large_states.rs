//! Calls wait for no work that grows with the state, except for its clone, and a slow clone is reported.
#![expect(clippy::disallowed_methods, reason = "it moves virtual time")]

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::ThreadId;
use std::time::Duration;

use futures_util::FutureExt;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{Placement, WriteError};
use raft_test_support::wait::wait_until;
use serde::{Deserialize, Serialize, Serializer};

use crate::support::PATIENCE;
use raft_test_support::warnings::Warnings;

fn alone() -> HostBuilder {
    let host = RaftHost::builder().node(1).in_memory().transport(LocalNetwork::default().transport(1));
    // The snapshots of one build at a time would clone the state too.
    host.allow_mixed_builds().peers([(1, "local:1")]).found_if_empty().check_state_every(Duration::ZERO)
}

/// Runs a test in virtual time, with a node on the same thread.
fn in_virtual_time(test: impl AsyncFnOnce(HostBuilder)) {
    let paused = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    actix_rt::System::with_tokio_rt(paused).block_on(test(alone().placement(Placement::current_thread())));
}

fn take_time(time: Duration) {
    // The first poll moves the clock.
    tokio::time::advance(time).now_or_never();
}

/// Takes a virtual millisecond to hash, and counts that.
#[derive(Clone, Default, Deserialize)]
struct Seat(#[serde(skip)] Arc<AtomicU64>, u8);

impl Serialize for Seat {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.fetch_add(1, Ordering::Relaxed);
        take_time(Duration::from_millis(1));
        [self.1].serialize(serializer)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Hall {
    seats: StateMap<u32, Seat>,
    #[serde(skip)]
    model: Seat,
    /// A mistake, if a command changes it.
    shared: Arc<Mutex<u32>>,
}

impl Hall {
    fn add_seats(&mut self, count: u32) {
        self.seats.extend((0..count).map(|seat| (seat, self.model.clone())));
    }
}

impl StateMachine for Hall {
    /// The number of seats to add, and of mistakes to make.
    type Command = (u32, u32);
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (seats, mistakes): (u32, u32)) {
        self.add_seats(seats);
        *self.shared.lock().unwrap() += mistakes;
    }

    fn query(&self, (): ()) {}
}

#[test]
fn early_rehearsals_hash_only_a_part_of_a_state_that_has_grown() {
    in_virtual_time(async |host| {
        let hall = Hall::default();
        let hashed = Arc::clone(&hall.model.0);
        let raft = host.supervised().start(hall).await.unwrap().with_timeout(PATIENCE);
        for seats in [5_000, 0, 0, 0] {
            tokio::time::sleep(Duration::from_secs(1)).await;
            raft.write((seats, 0)).await.unwrap();
        }
        assert!((1..500).contains(&hashed.load(Ordering::Relaxed)), "{hashed:?}");
    });
}

#[test]
fn large_first_state_whose_clones_share_data_is_refused() {
    in_virtual_time(async |host| {
        let mut hall = Hall::default();
        hall.add_seats(1_000);
        let raft = host.supervised().start(hall).await.unwrap().with_timeout(PATIENCE);
        let error = raft.write((0, 1)).await.expect_err("it would add twice");
        assert!(format!("{error:?}").contains("shares data"), "{error}");
    });
}

/// Each command panics. The half-changed state records the threads of that command and of its drop.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Fragile {
    #[serde(skip)]
    changed_on: Option<ThreadId>,
    #[serde(skip)]
    threads: Arc<Mutex<Option<[ThreadId; 2]>>>,
}

impl Drop for Fragile {
    fn drop(&mut self) {
        if let Some(changed_on) = self.changed_on {
            *self.threads.lock().unwrap() = Some([changed_on, std::thread::current().id()]);
        }
    }
}

impl StateMachine for Fragile {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {
        self.changed_on = Some(std::thread::current().id());
        panic!("it is fragile");
    }

    fn query(&self, (): ()) {}
}

#[actix_rt::test]
async fn fork_is_freed_on_another_thread() {
    let state = Fragile::default();
    let threads = Arc::clone(&state.threads);
    let raft = alone().supervised().start(state).await.unwrap().with_timeout(PATIENCE);
    assert!(matches!(raft.write(()).await, Err(WriteError::Panicked { .. })));
    wait_until(|| threads.lock().unwrap().is_some()).await;
    let [changed_on, dropped_on] = threads.lock().unwrap().unwrap();
    assert_ne!(changed_on, dropped_on);
}

#[derive(Serialize, Deserialize)]
struct SlowToClone(u8);

impl Clone for SlowToClone {
    fn clone(&self) -> Self {
        take_time(Duration::from_millis(50));
        Self(self.0)
    }
}

impl StateMachine for SlowToClone {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}

    fn query(&self, (): ()) {}
}

#[test]
fn slow_clone_for_a_check_or_a_snapshot_is_reported_once_an_hour() {
    let warnings = Warnings::default();
    let _subscribed = tracing::subscriber::set_default(warnings.clone());
    let count = || warnings.0.lock().unwrap().iter().filter(|line| line.contains("StateMap")).count();
    in_virtual_time(async |host| {
        let raft = host.start(SlowToClone(0)).await.unwrap().with_timeout(PATIENCE);
        for _ in 0..3 {
            raft.write(()).await.unwrap();
            raft.admin().check_state().await.unwrap();
        }
        assert_eq!(count(), 1);
        tokio::time::advance(Duration::from_secs(3_600)).await;
        raft.snapshot().await.unwrap();
        assert_eq!(count(), 2);
    });
}
