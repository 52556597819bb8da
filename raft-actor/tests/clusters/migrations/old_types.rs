//! What a migration makes of the stored bytes, and of the library's collections.

use std::time::Duration;

use raft_actor::backup::{BackupFile, NewCluster, restore, write_from_state};
use raft_actor::extension::Hooks;
use raft_actor::migrations::{ConvertItems, schema};
use raft_actor::prelude::*;
use raft_actor::{Snapshot, StartError};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Cents, Site, await_cents, only_ann};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Sum(u64);

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Cash { euros: u64 },
}

/// Nothing can show whether this type has read all values.
#[derive(Deserialize)]
struct OnlyRead(Tagged);

fn from_tagged(Tagged::Cash { euros }: Tagged) -> Sum {
    Sum(euros * 100)
}

impl StateMachine for Sum {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = u64;

    const HOOKS: Hooks<Self> = {
        let mut hooks = Hooks::<Self>::DEFAULT;
        hooks.schema = schema!(2, migrate(0 = from_tagged, 1 = |old: OnlyRead| from_tagged(old.0)));
        hooks
    };

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

async fn start_from<S: StateMachine + Default>(site: &Site, mut saved: &[u8]) -> Result<RaftHandle<S>, StartError> {
    let path = site.place.path().join("backup");
    write_from_state(&path, "bank", &mut saved).expect("the name is free");
    let backup = BackupFile::open(&path).expect("it is complete");
    restore(&[backup], site.place.path().join("1"), &NewCluster::of(1).address("local:1")).expect("it is new");
    site.host::<S>(1).start(S::default()).await
}

async fn sum_of(prefix: &[u8], state: serde_json::Value) -> Result<u64, String> {
    let mut saved = prefix.to_vec();
    <serde_json::Value as Snapshot>::save(state, &mut saved).expect("it is plain data");
    let site = Site::new(1);
    let node = start_from::<Sum>(&site, &saved).await.map_err(|error| error.to_string())?;
    Ok(node.with_timeout(super::LONG_TIMEOUT).read(()).await.expect("it leads alone"))
}

#[actix_rt::test]
async fn value_that_serde_skips_unseen_fails_the_migration() {
    assert_eq!(sum_of(b"", json!({"kind": "Cash", "euros": 3})).await, Ok(300));
    let error = sum_of(b"", json!({"kind": "Cash", "euros": 3, "fee": 1})).await.expect_err("the fee would be lost");
    assert!(error.contains("does not read the stored values of `fee`"), "{error}");
    let error = sum_of(b"\xc1\x03\0\0\0\x01", json!({"kind": "Cash", "euros": 3})).await.expect_err("it is unchecked");
    assert!(error.contains("Derive Serialize"), "{error}");
}

#[actix_rt::test]
async fn stored_state_with_a_schema_is_loaded_as_it_is() {
    let site = Site::new(1);
    let node =
        start_from::<Cents>(&site, include_bytes!("../../released/schema/wallets.bin")).await.expect("it starts");
    assert_eq!(await_cents(&node).await, (only_ann(5), 5));
}

fn at(index: u64) -> ApplyContext<'static> {
    ApplyContext::for_test(index, Duration::from_secs(index))
}

#[test]
fn converted_timers_keep_their_deadlines_and_their_order() {
    let mut timers = Timers::default();
    for (key, seconds) in [(2, 5), (3, 5), (1, 5), (4, 1)] {
        timers.set(key, Duration::from_secs(seconds), &at(1));
    }
    let converted = timers.clone().convert_items(|key: i32| -key);
    assert!(converted.iter().map(|(key, deadline)| (-key, deadline)).eq(timers.iter().map(|(key, at)| (*key, at))));
    assert!(raft_actor::internal::contain_panic(|| timers.convert_items(|key| key % 2)).is_err());
}

#[test]
fn converted_outbox_and_feed_keep_all_but_their_items() {
    let filled = |unit: u64| {
        let mut outbox = Outbox::with_capacity(7);
        let mut feed = Feed::with_limits(2, 1_000);
        feed.set_age_max(Some(Duration::from_secs(60)), &at(1));
        for index in 1..=3 {
            outbox.push(index * unit, &at(index)).expect("it has capacity");
            feed.push_sized(index * unit, 10, &at(index));
        }
        (outbox, feed)
    };
    let (outbox, feed) = filled(1);
    let in_cents = |euros| euros * 100;
    assert_eq!((outbox.convert_items(in_cents), feed.convert_items(in_cents)), filled(100));
}
