//! Calls that panic again and again cost few clones of a large state. A clone takes virtual time here, so the counts are exact.
#![expect(clippy::disallowed_methods, reason = "it sleeps in virtual time")]

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use raft_actor::handle::Call;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{Placement, WriteError};

use crate::support::PATIENCE;
use raft_test_support::warnings::Warnings;

const CLONE_TIME: Duration = Duration::from_millis(600);
/// A test sends this many calls that panic, twenty a second.
const ROUNDS: u64 = 400;
/// The pauses take 20 s, and allow a clone in each 2.4 s. The others are the first clones, and those for digests.
const CLONES_MAX: u64 = 9 + 8;

/// Stands for a large collection, and counts its clones.
#[derive(Default)]
struct Ballast(Arc<AtomicU64>);

impl Clone for Ballast {
    fn clone(&self) -> Self {
        self.0.fetch_add(1, Ordering::Relaxed);
        // The first poll moves the clock.
        tokio::time::advance(CLONE_TIME).now_or_never();
        Self(Arc::clone(&self.0))
    }
}

#[replicated]
#[derive(Default)]
struct Hall {
    taken: BTreeSet<u64>,
    guests: u64,
    #[serde(skip)]
    ballast: Ballast,
}

#[handlers]
impl Hall {
    /// Seats from 1 000 on always panic.
    fn book(&mut self, seat: u64) -> u64 {
        self.taken.insert(seat);
        assert!(seat < 1_000, "there is no such seat");
        self.taken.len() as u64
    }

    /// A large party panics, and then so does each other party on the half-changed state.
    fn admit(&mut self, party: u64) -> u64 {
        self.guests += party;
        assert!(self.guests < 1_000, "the hall is full");
        self.guests
    }

    /// Panics for a free seat, but not again on the half-changed state.
    fn swap(&mut self, seat: u64) -> u64 {
        assert!(!self.taken.insert(seat), "the seat was free");
        seat
    }
}

/// Runs a test with one node. It also gets the number of clones.
fn with_hall(test: impl AsyncFnOnce(RaftHandle<Hall>, &dyn Fn() -> u64)) {
    let paused = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    actix_rt::System::with_tokio_rt(paused).block_on(async {
        let hall = Hall::default();
        let clones = Arc::clone(&hall.ballast.0);
        let host = RaftHost::builder().node(1).in_memory().transport(LocalNetwork::default().transport(1));
        let host = host.peers([(1, "local:1")]).found_if_empty().placement(Placement::current_thread());
        let raft = host.check_state_every(Duration::ZERO).start(hall).await.unwrap().with_timeout(PATIENCE);
        raft.admit(0).await.unwrap();
        clones.store(0, Ordering::Relaxed);
        test(raft, &|| clones.load(Ordering::Relaxed)).await;
    });
}

fn is_refused<T>(result: &Result<T, WriteError>) -> bool {
    matches!(result, Err(error @ WriteError::Overloaded { .. }) if !error.maybe_applied())
}

fn has_failed<T>(result: &Result<T, WriteError>) -> bool {
    is_refused(result) || matches!(result, Err(WriteError::Panicked { .. }))
}

/// Sends a bad and a healthy call in each round. The healthy one has to return the number of its round.
async fn run_rounds<B, H>(bad: impl Fn(u64) -> B, healthy: impl Fn(u64) -> H)
where
    B: Future<Output = Result<u64, WriteError>>,
    H: Future<Output = Result<u64, WriteError>>,
{
    for round in 1..=ROUNDS {
        let (bad, healthy) = join(bad(round), healthy(round)).await;
        assert!(has_failed(&bad), "round {round}: {bad:?}");
        assert_eq!(healthy.unwrap(), round);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[test]
fn different_calls_that_panic_cost_few_clones() {
    with_hall(async |raft, clones| {
        run_rounds(|round| raft.book(1_000 + round), |round| raft.book(round)).await;
        assert!(clones() <= CLONES_MAX, "{}", clones());
    });
}

#[test]
fn healthy_calls_are_served_although_they_panic_on_the_sieve() {
    with_hall(async |raft, clones| {
        run_rounds(|_| raft.admit(1_000), |_| raft.admit(1)).await;
        assert!(clones() <= CLONES_MAX, "{}", clones());
    });
}

#[test]
fn panic_that_does_not_recur_on_the_sieve_costs_few_clones() {
    with_hall(async |raft, clones| {
        run_rounds(|_| raft.swap(7), |_| raft.admit(1)).await;
        assert!(clones() <= CLONES_MAX, "{}", clones());
    });
}

#[test]
fn address_keeps_its_order_and_its_healthy_calls() {
    with_hall(async |raft, clones| {
        let address = raft.addr();
        let seats = (1..=ROUNDS).flat_map(|round| [1_000 + round, round]);
        let results = join_all(seats.map(|seat| address.send(Call(hall::Book { seat })).map(Result::unwrap))).await;
        for (round, pair) in (1..).zip(results.chunks(2)) {
            assert!(has_failed(&pair[0]) && pair[1].as_ref().ok() == Some(&round), "round {round}: {pair:?}");
        }
        assert!(clones() <= CLONES_MAX, "{}", clones());
    });
}

#[test]
fn refusal_leaves_its_key_unused_and_ends_with_the_panics() {
    with_hall(async |raft, _| {
        for _ in 0..2 {
            assert!(matches!(raft.book(1_000).await, Err(WriteError::Panicked { .. })));
        }
        assert!(is_refused(&raft.once(Some("ticket")).book(1_000).await));
        assert!(matches!(raft.admit(1_000).await, Err(WriteError::Panicked { .. })), "this panic is a new one");
        for _ in 0..2 {
            assert_eq!(raft.once(Some("ticket")).admit(1).await.unwrap(), 1);
        }
        tokio::time::sleep(20 * CLONE_TIME).await;
        assert!(matches!(raft.book(1_000).await, Err(WriteError::Panicked { .. })));
    });
}

#[test]
fn slow_clone_is_reported_once() {
    let warnings = Warnings::default();
    let _subscribed = tracing::subscriber::set_default(warnings.clone());
    with_hall(async |raft, _| assert!(has_failed(&raft.book(1_000).await)));
    assert_eq!(warnings.0.lock().unwrap().iter().filter(|line| line.contains("StateMap")).count(), 1);
}
