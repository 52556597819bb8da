//! A field changes between `BTreeMap` and `StateMap` without a migration, and the guards see what they would see without that change.

use std::collections::BTreeMap;

use raft_actor::collections::StateMap;
use raft_actor::handle::FaultCause;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, HostBuilder, RaftAdmin, RaftHandle, RaftHost, Role, StateMachine};
use raft_test_support::wait::eventually_async;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::support::{Data, PATIENCE, refusal};

trait Map: Clone + Default + Extend<(u32, u32)> + IntoIterator<Item = (u32, u32)> + Serialize + Send + 'static {}

impl Map for BTreeMap<u32, u32> {}
impl Map for StateMap<u32, u32> {}

/// Keeps `FEE` of each price.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Hall<M, const FEE: u32 = 0> {
    prices: M,
    bookings: u32,
}

#[derive(Serialize, Deserialize)]
struct Book<M> {
    prices: M,
}

impl<M: Map + DeserializeOwned, const FEE: u32> StateMachine for Hall<M, FEE> {
    type Command = Book<M>;
    type Response = u32;
    type Query = ();
    type Answer = u32;

    fn apply(&mut self, _: &mut ApplyContext<'_>, Book { prices }: Book<M>) -> u32 {
        self.prices.extend(prices.into_iter().map(|(seat, price)| (seat, price - FEE)));
        self.bookings += 1;
        self.bookings
    }

    fn query(&self, (): ()) -> u32 {
        self.prices.clone().into_iter().map(|(_, price)| price).sum()
    }
}

type Plain = Hall<BTreeMap<u32, u32>>;
type Shared<const FEE: u32 = 0> = Hall<StateMap<u32, u32>, FEE>;

/// Books these seats for 10 each, with an idempotency key. Returns the number of the booking.
async fn book<M: Map + DeserializeOwned>(raft: &RaftHandle<Hall<M>>, key: &str, seats: std::ops::Range<u32>) -> u32 {
    let mut prices = M::default();
    prices.extend(seats.map(|seat| (seat, 10)));
    raft.once(Some(key)).apply_once(Book { prices }).await.expect("served")
}

struct Site {
    data: Data,
    network: LocalNetwork,
}

impl Site {
    fn host(&self, id: u64, executable: u64) -> HostBuilder {
        let host = RaftHost::builder()
            .allow_mixed_builds()
            .node(id)
            .data_dir(self.data.of_node(id))
            .transport(self.network.transport(id));
        host.peers((1..=3).map(|id| (id, format!("local:{id}")))).found_if_empty().executable(executable).supervised()
    }

    async fn start<S: StateMachine + Default>(&self, id: u64, executable: u64) -> RaftHandle<S> {
        self.host(id, executable).start(S::default()).await.expect("starts").with_timeout(PATIENCE)
    }
}

/// Lets this node lead, and waits until all three members have given the same digest.
async fn lead_and_agree(admin: RaftAdmin) {
    let agrees = async || {
        drop(admin.transfer_leadership(Some(admin.status().node_id)).await);
        admin.check_state().await.ok().filter(|check| check.agree && admin.status().role == Role::Leader)
    };
    eventually_async("the node leads, and all members agree", agrees).await;
}

#[actix_rt::test]
async fn maps_switch_in_a_rolling_upgrade_and_back() {
    let site = Site { data: Data::new(), network: LocalNetwork::default() };
    let mut old = Vec::new();
    for id in 1..=3 {
        old.push(site.start::<Plain>(id, 1).await);
    }
    assert_eq!((book(&old[0], "none", 0..0).await, book(&old[0], "first", 0..100).await), (1, 2));
    // Node 3 will load a snapshot of the other map, and the others will replay their logs.
    old[2].read(()).await.expect("served");
    old[2].snapshot().await.expect("it is taken");

    let mut new = Vec::new();
    while let Some(stopped) = old.pop() {
        stopped.shutdown().await;
        let raft = site.start::<Shared>(old.len() as u64 + 1, 2).await;
        lead_and_agree(raft.admin()).await;
        assert_eq!((book(&raft, "none", 0..0).await, book(&raft, "first", 0..100).await), (1, 2), "both are retries");
        let seat = 100 + new.len() as u32;
        book(&raft, &seat.to_string(), seat..seat + 1).await;
        for other in &old {
            assert_eq!(other.read(()).await.expect("served"), 10 * (seat + 1));
        }
        new.push(raft);
    }

    new[0].read(()).await.expect("served");
    new[0].snapshot().await.expect("it is taken");
    new.remove(0).shutdown().await;
    let back = site.start::<Plain>(3, 1).await;
    lead_and_agree(back.admin()).await;
    assert_eq!((book(&back, "102", 102..103).await, back.read(()).await.expect("served")), (5, 1_030));
    back.shutdown().await;
    for raft in new {
        raft.shutdown().await;
    }
}

#[actix_rt::test]
async fn switch_after_a_crash_replays_and_hides_no_changed_rule() {
    let data = Data::new();
    let old = data.start::<Plain>().await;
    book(&old.node(1).with_timeout(PATIENCE), "first", 0..100).await;
    let data = data.crash_after_check(old).await;

    let copy = data.copy();
    let changed = copy.start::<Shared<1>>().await;
    refusal(changed.node(1), FaultCause::ReplayDiffers).await;
    changed.shutdown().await;

    let switched = data.start::<Shared>().await;
    assert_eq!(switched.node(1).with_timeout(PATIENCE).read(()).await.expect("served"), 1_000);
    switched.assert_same_state().await;
    switched.shutdown().await;
}
