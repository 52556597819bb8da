//! Programs that are sound keep serving with the fields of their constructors.

use std::io::{self, Read, Write};
use std::sync::atomic::{AtomicU64, Ordering};

use raft_actor::handle::FaultCause;
use raft_actor::prelude::Feed;
use raft_actor::{ApplyContext, Digest, LocalCluster, Snapshot, StateMachine};
use raft_test_support::wait::eventually_async;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::support::{AnyTill, Data, Till, pay_ten, refusal, sums};

/// Defines a build of [`Till<1>`] with other fields. `$more` runs for each payment.
macro_rules! till {
    ($name:ident { $($(#[$attribute:meta])* $field:ident: $type:ty = $first:expr),* $(,)? } |$till:ident| $more:block $($method:item)*) => {
        #[derive(Clone, Serialize, Deserialize)]
        struct $name {
            $($(#[$attribute])* $field: $type,)*
            sum: u64,
            #[serde(skip)]
            is_constructed: bool,
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $first,)* sum: 0, is_constructed: true }
            }
        }

        impl StateMachine for $name {
            type Command = u64;
            type Response = u64;
            type Query = ();
            type Answer = (u64, bool);

            fn apply(&mut self, _: &mut ApplyContext<'_>, cents: u64) -> u64 {
                let $till = self;
                $more;
                $till.sum += cents - 1;
                $till.sum
            }

            fn query(&self, (): ()) -> (u64, bool) {
                (self.sum, self.is_constructed)
            }

            $($method)*
        }
    };
}

#[expect(clippy::disallowed_types, reason = "users have states with a HashSet")]
type Notes = std::collections::HashSet<u8>;

/// Stands for the time of day.
fn clock() -> u64 {
    static NOW: AtomicU64 = AtomicU64::new(1);
    NOW.fetch_add(1, Ordering::Relaxed)
}

till!(
    WithField {
        #[serde(default)]
        limit: u32 = 50,
    } | till
        | {}
);
till!(WithOption { limit: Option<u64> = Some(50), notes: Notes = (0..50).collect(), } |till| {});
till!(WithNews { news: Feed<u8> = Feed::default(), } |till| {});
till!(WithNewsAndField { news: Feed<u8> = Feed::default(), #[serde(default)] limit: u32 = 0, } |till| {});
till!(
    WithSeats { paid_at: u64 = 0, seats: u64 = 0 } | till | {
        till.paid_at = clock();
        till.sum += till.seats
    }
);
till!(
    WithOtherSeats { paid_at: u64 = 0, seats: u64 = 5 } | till | {
        till.paid_at = clock();
        till.sum += till.seats
    }
);
till!(ShowsStartTime { started_at: u64 = clock() } | till | {});
till!(Undecided { is_open: Option<bool> = None, } |till| {});
till!(Closed { is_open: Option<bool> = None, } |till| { till.is_open = Some(false) });
till!(WithStartTime { started_at: u64 = clock(), } |till| {} fn digest(&self) -> Option<Digest> { Some(Digest::of(self.sum)) });
till!(OwnBytes {} |till| {} fn digest(&self) -> Option<Digest> { Some(bytes(format!("{}", self.sum))) });
till!(OtherBytes {} |till| {} fn digest(&self) -> Option<Digest> { Some(bytes(format!("{} 0", self.sum))) });

fn bytes(text: String) -> Digest {
    Digest::of_bytes(move |out| out.write_all(text.as_bytes()))
}

/// Has never loaded a snapshot, so it can do without one.
#[derive(Default)]
struct WithStub<const BUILD: u8>(u64);

impl<const BUILD: u8> Snapshot for WithStub<BUILD> {
    type Frozen = ();

    fn freeze(&self) {}

    fn save((): (), _: &mut dyn Write) -> io::Result<()> {
        Ok(())
    }

    fn load(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Err(io::Error::other("this program loads no snapshot"))
    }
}

impl<const BUILD: u8> StateMachine for WithStub<BUILD> {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = (u64, bool);

    fn apply(&mut self, _: &mut ApplyContext<'_>, cents: u64) -> u64 {
        self.0 += cents - 1;
        self.0
    }

    fn query(&self, (): ()) -> (u64, bool) {
        (self.0, true)
    }

    fn digest(&self) -> Option<Digest> {
        Some(Digest::of(self.0))
    }
}

async fn assert_sound<S: AnyTill>(cluster: &LocalCluster<S>) {
    assert_eq!(sums(cluster).await, [(990, true); 3]);
    cluster.assert_same_state().await;
    assert!(cluster.running().all(|raft| raft.status().diverged.is_empty() && raft.status().cannot_apply.is_none()));
}

/// Replaces a build by another one, after a crash and after a clean stop.
async fn upgrade<Old: AnyTill + Default, New: AnyTill + Default>() {
    let stopped = Data::new();
    let old = stopped.builder().start(Old::default).await.expect("starts");
    assert_eq!(pay_ten(&old).await, 990);
    let crashed = stopped.crash_after_check(old).await;
    for data in [crashed, stopped] {
        let mut new = data.builder().start(New::default).await.expect("starts");
        assert_sound(&new).await;
        new.restart(1).await.expect("starts");
        assert_sound(&new).await;
    }
}

#[actix_rt::test]
async fn fields_may_be_added_and_removed() {
    upgrade::<Till<1>, WithField>().await;
    upgrade::<WithField, Till<1>>().await;
}

#[actix_rt::test]
async fn fields_may_be_added_and_removed_beside_a_feed() {
    upgrade::<WithNews, WithNewsAndField>().await;
    upgrade::<WithNewsAndField, WithNews>().await;
}

#[actix_rt::test]
async fn field_may_become_an_option_beside_a_new_hash_set() {
    upgrade::<WithField, WithOption>().await;
}

#[actix_rt::test]
async fn digest_may_write_other_bytes() {
    upgrade::<OwnBytes, OtherBytes>().await;
}

#[actix_rt::test]
async fn stub_of_save_is_never_loaded() {
    upgrade::<WithStub<1>, WithStub<2>>().await;
}

#[actix_rt::test]
async fn field_that_the_digest_leaves_out_may_differ_from_the_start() {
    let data = Data::new();
    let mut cluster = data.start::<WithStartTime>().await;
    assert_eq!(pay_ten(&cluster).await, 990);
    for node in 1..=3 {
        cluster.restart(node).await.expect("starts");
    }
    assert_sound(&cluster).await;
}

#[actix_rt::test]
async fn time_of_the_start_comes_from_the_log_unless_a_digest_leaves_it_out() {
    let data = Data::new();
    let cluster = data.start::<ShowsStartTime>().await;
    assert_eq!(pay_ten(&cluster).await, 990);
    cluster.assert_same_state().await;
    assert_eq!(sums(&cluster).await.iter().filter(|(_, is_constructed)| *is_constructed).count(), 1);
}

#[actix_rt::test]
async fn late_founder_causes_no_snapshot() {
    let data = Data::new();
    let mut cluster = data.start::<Till<1>>().await;
    cluster.stop(3).await;
    assert_eq!(pay_ten(&cluster).await, 990);
    cluster.restart(3).await.expect("starts");
    assert_sound(&cluster).await;
    cluster.shutdown().await;
    assert_sound(&data.start::<Till<1>>().await).await;
}

#[actix_rt::test]
async fn zero_in_place_of_none_is_no_safe_change() {
    let data = Data::new();
    let old = data.start::<Undecided>().await;
    pay_ten(&old).await;
    old.assert_same_state().await;
    old.shutdown().await;
    assert_eq!(sums(&data.start::<Closed>().await).await, [(990, false); 3], "each member loads the state of its stop");
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Receipt {
    number: u8,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct LongerReceipt {
    number: u8,
    #[serde(default)]
    text: String,
}

/// Keeps an event for each payment.
#[derive(Clone, Default, Serialize, Deserialize)]
struct WithFeed<E: Clone + Serialize>(u64, Feed<E>);

impl<E: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static> StateMachine for WithFeed<E> {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = (u64, bool);

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, cents: u64) -> u64 {
        self.1.push(E::default(), ctx);
        self.0 += cents - 1;
        self.0
    }

    fn query(&self, (): ()) -> (u64, bool) {
        (self.0, true)
    }
}

/// Under the first revision, a feed stores the encoded size of each event.
#[actix_rt::test]
async fn new_field_of_an_event_is_no_difference() {
    let data = Data::new();
    let old = data.builder().commands_version_max(0).start(WithFeed::<Receipt>::default).await.expect("starts");
    pay_ten(&old).await;
    let data = data.crash_after_check(old).await;
    let new = data.builder().commands_version_max(0).start(WithFeed::<LongerReceipt>::default).await.expect("starts");
    assert_eq!(sums(&new).await, [(990, true); 3]);
}

#[actix_rt::test]
async fn zero_in_place_of_none_is_found_after_a_crash() {
    let data = Data::new();
    let old = data.start::<Undecided>().await;
    pay_ten(&old).await;
    let data = data.crash_after_check(old).await;
    refusal(data.start::<Closed>().await.node(1), FaultCause::ReplayDiffers).await;
}

#[actix_rt::test]
async fn clock_in_apply_does_not_let_a_changed_default_through() {
    let data = Data::new();
    let old = data.start::<WithSeats>().await;
    assert_eq!(pay_ten(&old).await, 990);
    for raft in old.running() {
        eventually_async("the alert fires", async || (raft.status().diverged.len() == 3).then_some(())).await;
    }
    old.shutdown().await;
    assert_eq!(sums(&data.start::<WithOtherSeats>().await).await, [(990, false); 3]);
}
