//! A build whose number type would round a stored value does not serve, until the operator accepts that.

use std::path::Path;

use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, HostBuilder, RaftHandle, StateMachine};
use raft_test_support::wait::{eventually_async, wait_until};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::support::{LONG_TIMEOUT, host_on_disk, local_peers};

trait Price: Clone + Default + Serialize + DeserializeOwned + Send + 'static {
    const EXECUTABLE: u64;

    fn of(number: u32) -> Self;
}

impl Price for u32 {
    const EXECUTABLE: u64 = 1;

    fn of(number: u32) -> Self {
        number
    }
}

impl Price for f64 {
    const EXECUTABLE: u64 = 2;

    fn of(number: u32) -> Self {
        number.into()
    }
}

impl Price for f32 {
    const EXECUTABLE: u64 = 3;

    fn of(number: u32) -> Self {
        number as f32
    }
}

/// Serde buffers the content of this enum, so the decoder does not see its type.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Offer<P> {
    Open { bid: P },
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Shop<P> {
    price: P,
    offer: Option<Offer<P>>,
}

impl<P: Price> StateMachine for Shop<P> {
    /// The name of a field, and its value.
    type Command = (String, u32);
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: &mut ApplyContext<'_>, (field, number): (String, u32)) {
        if field == "price" {
            self.price = P::of(number);
        } else {
            self.offer = Some(Offer::Open { bid: P::of(number) });
        }
    }

    fn query(&self, (): ()) {}
}

/// The smallest number that an `f32` rounds.
const INEXACT: u32 = (1 << 24) + 1;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Stored {
    ByBuildInCharge,
    InSnapshot,
    InLog,
}

fn host<P: Price>(place: &Path, stored: Stored) -> HostBuilder {
    let host = host_on_disk(&LocalNetwork::default(), place, 1).peers(local_peers([1])).found_if_empty();
    let host = host.executable(P::EXECUTABLE).switch_pause_max(LONG_TIMEOUT);
    if stored == Stored::ByBuildInCharge { host } else { host.allow_mixed_builds() }
}

async fn start<P: Price>(host: HostBuilder) -> RaftHandle<Shop<P>> {
    host.start(Shop::default()).await.expect("it starts").with_timeout(LONG_TIMEOUT)
}

async fn store<P: Price>(place: &Path, stored: Stored, field: &str, number: u32) {
    let old = start::<P>(host::<P>(place, stored)).await;
    if stored == Stored::ByBuildInCharge {
        wait_until(|| old.status().builds.as_ref().is_some_and(|builds| builds.in_charge.is_some())).await;
    }
    old.write((field.to_owned(), number)).await.expect("it leads alone");
    if stored == Stored::InSnapshot {
        old.admin().snapshot().await.expect("it has a state");
    }
    old.shutdown().await;
}

async fn assert_serves(host: HostBuilder) {
    let new = start::<f32>(host).await;
    new.write(("price".to_owned(), 1)).await.expect("the new build serves");
    new.shutdown().await;
}

async fn assert_refused_until_accepted<Old: Price>(stored: Stored, field: &str) {
    let place = tempfile::tempdir().expect("a directory");
    store::<Old>(place.path(), stored, field, INEXACT).await;
    let new = start::<f32>(host::<f32>(place.path(), stored)).await;
    let named = format!("`{field} (rounded)`");
    let reason = eventually_async(&format!("it names {named}, {stored:?}"), async || {
        let status = new.status();
        let halt = status.cannot_apply.as_ref().map(|fault| fault.reason.to_string());
        halt.or(status.builds.as_ref().and_then(|builds| builds.not_ready.clone())).filter(|why| why.contains(&named))
    })
    .await;
    new.shutdown().await;
    let value = reason.split_once("accept_replay to ").expect(&reason).1;
    let value = value.split([' ', ';', '.']).next().expect("it has a first word");
    assert_serves(host::<f32>(place.path(), stored).accept_replay(value)).await;
}

#[actix_rt::test]
async fn rounding_fails_the_trial() {
    assert_refused_until_accepted::<f64>(Stored::ByBuildInCharge, "price").await;
    assert_refused_until_accepted::<u32>(Stored::ByBuildInCharge, "bid").await;
}

#[actix_rt::test]
async fn rounding_of_a_snapshot_halts_a_member() {
    assert_refused_until_accepted::<u32>(Stored::InSnapshot, "price").await;
    assert_refused_until_accepted::<f64>(Stored::InSnapshot, "bid").await;
}

#[actix_rt::test]
async fn rounding_in_a_replay_halts_a_member() {
    assert_refused_until_accepted::<f64>(Stored::InLog, "price").await;
    assert_refused_until_accepted::<u32>(Stored::InLog, "bid").await;
}

#[actix_rt::test]
async fn number_that_the_new_type_holds_exactly_is_no_loss() {
    for stored in [Stored::ByBuildInCharge, Stored::InSnapshot, Stored::InLog] {
        for field in ["price", "bid"] {
            let place = tempfile::tempdir().expect("a directory");
            store::<u32>(place.path(), stored, field, INEXACT + 1).await;
            assert_serves(host::<f32>(place.path(), stored)).await;
        }
    }
}
