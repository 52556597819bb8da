//! A `HashMap` that is saved as a list stops nothing, and hides no other values.
#![expect(clippy::disallowed_types, reason = "users have states with a HashMap")]

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use raft_actor::handle::FaultCause;
use raft_actor::{LocalCluster, RaftClient};
use serde::{Deserialize, Serialize};

use crate::divergence::let_lead;
use crate::rooms::{Room, fields, remove_stop_states, start};
use crate::support::{AnyTill, Data, PATIENCE, refusal, sums};

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<(u64, u64)>", into = "Vec<(u64, u64)>")]
struct Pairs(HashMap<u64, u64>);

impl From<Vec<(u64, u64)>> for Pairs {
    fn from(pairs: Vec<(u64, u64)>) -> Self {
        Self(pairs.into_iter().collect())
    }
}

impl From<Pairs> for Vec<(u64, u64)> {
    fn from(pairs: Pairs) -> Self {
        pairs.0.into_iter().collect()
    }
}

fields!(Seats { seats: Pairs, #[serde(skip)] flaw: u64 } |room, seat| { room.seats.0.insert(seat, seat + room.flaw); } => room.seats.0.values().sum());
fields!(MoreSeats { seats: Pairs, note: String } |room, seat| { room.seats.0.insert(seat, seat); } => room.seats.0.values().sum());
fields!(Queue { queue: Vec<u64>, #[serde(skip)] is_reversed: bool } |room, seat| {
    room.queue.insert(if room.is_reversed { 0 } else { room.queue.len() }, seat)
} => room.queue.iter().sum());

async fn book<S: AnyTill>(cluster: &LocalCluster<S>, seats: u64) {
    let raft = cluster.leader().await.with_timeout(PATIENCE);
    futures_util::future::try_join_all((1..=seats).map(|seat| raft.apply_once(seat))).await.expect("served");
}

async fn assert_healthy<S: AnyTill>(cluster: &LocalCluster<S>, sum: u64) {
    assert_eq!(sums(cluster).await, [(sum, true); 3]);
    let check = cluster.node(1).admin().with_timeout(PATIENCE).check_state().await.expect("served");
    assert!(check.agree && check.advice.is_none(), "{check:?}");
    assert!(cluster.running().all(|raft| raft.status().diverged.is_empty() && raft.status().cannot_apply.is_none()));
}

#[actix_rt::test]
async fn map_that_is_saved_as_a_list_stops_no_check_and_no_replay() {
    // With two entries, two members always have the same order, and would outvote the third.
    for (seats, sum) in [(2, 3), (20, 210)] {
        let data = Data::new();
        let mut cluster = start::<Seats>(data.builder()).await;
        book(&cluster, seats).await;
        assert_healthy(&cluster, sum).await;
        for node in 1..=3 {
            cluster.restart(node).await.expect("starts");
            assert_healthy(&cluster, sum).await;
        }
        cluster.shutdown().await;
        remove_stop_states(&data);
        let crashed = start::<Seats>(data.builder()).await;
        assert_healthy(&crashed, sum).await;
        crashed.shutdown().await;
        assert_healthy(&start::<MoreSeats>(data.builder()).await, sum).await;
    }
}

#[actix_rt::test]
async fn other_value_in_such_a_list_is_still_found() {
    let data = Data::new();
    let is_first = AtomicBool::new(true);
    let room = move || Room::new(Seats { flaw: is_first.swap(false, Ordering::Relaxed).into(), ..Seats::default() });
    let cluster = data.builder().start(room).await.expect("starts");
    let_lead(&cluster, 2).await;
    book(&cluster, 20).await;
    refusal(cluster.node(1), FaultCause::Diverged).await;
    assert_eq!(cluster.node(2).with_timeout(PATIENCE).read(()).await.expect("served"), (210, true));
}

#[actix_rt::test]
async fn other_order_of_a_real_list_is_still_found() {
    let data = Data::new();
    let is_first = AtomicBool::new(true);
    let room = move || Room::new(Queue { is_reversed: is_first.swap(false, Ordering::Relaxed), queue: Vec::new() });
    let cluster = data.builder().start(room).await.expect("starts");
    let_lead(&cluster, 2).await;
    book(&cluster, 5).await;
    let check = cluster.node(2).admin().with_timeout(PATIENCE).check_state().await.expect("served");
    assert_eq!(Vec::from_iter(check.diverged.iter().map(|id| id.get())), [1]);
    refusal(cluster.node(1), FaultCause::Diverged).await;
}
