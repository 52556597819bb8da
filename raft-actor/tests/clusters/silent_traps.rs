//! Mistakes with nested actors and timers that would otherwise leave no trace in the log.

#![expect(clippy::disallowed_methods, reason = "these tests sleep in virtual time")]

use std::time::Duration;

use raft_actor::Placement;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::nested::Tell;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_test_support::warnings::Warnings;

use crate::support::{LONG_TIMEOUT, in_virtual_time, local_peers};

macro_rules! release {
    ($(#[$serde:meta])? $name:ident, $root:literal, $till:literal, $($fields:tt)*) => {
        mod $name {
            use super::*;

            #[replicated(version = $till)]
            #[derive(Default)]
            pub(super) struct Till {
                pub(super) limit: u64,
            }

            #[handlers]
            impl Till {}

            #[replicated(version = $root)]
            #[derive(Default)]
            $(#[$serde])?
            pub(super) struct Shop {
                pub(super) sales: u64,
                $($fields)*
            }

            #[handlers]
            impl Shop {
                fn sell(&mut self) {
                    self.sales += 1;
                }
            }
        }
    };
}

release!(plain, 0, 0,);
release!(with_till, 1, 0, #[actor] pub(super) till: Till);
release!(#[serde(default)] with_defaults, 1, 0, #[actor] pub(super) till: Till);
release!(only_till_rises, 1, 1, #[actor] pub(super) till: Till);
release!(both_rise, 2, 2, #[actor] pub(super) till: Till);

async fn start<S: StateMachine>(disk: &SimDisk, build: u64, state: S) -> RaftHandle<S> {
    let host = RaftHost::builder()
        .node(1)
        .transport(LocalNetwork::default().transport(1))
        .peers(local_peers(1..=1))
        .found_if_empty();
    let host = host.disk(disk.process()).data_dir("/data").log_segment_bytes(64 << 10).executable(build);
    host.placement(Placement::current_thread()).start(state).await.expect("it starts").with_timeout(LONG_TIMEOUT)
}

/// Runs `scene`, and returns its warnings that have these words.
fn warnings_with(words: &str, scene: impl Future<Output = ()>) -> Vec<String> {
    let warnings = Warnings::default();
    let _guard = tracing::subscriber::set_default(warnings.clone());
    in_virtual_time(scene);
    let all = warnings.0.lock().expect("no panic");
    all.iter().filter(|warning| warning.contains(words)).cloned().collect()
}

/// Starts a build, lets it serve, and stops it.
macro_rules! run {
    ($disk:ident, $build:literal, $name:ident, $state:expr) => {{
        let shop = start(&$disk, $build, $state).await;
        $name::ShopMethods::sell(&shop).await.expect("it serves");
        shop.shutdown().await;
    }};
}

#[test]
fn version_of_a_nested_actor_that_rises_alone_gets_a_warning_that_names_the_root() {
    let warnings = warnings_with("guards nothing", async {
        let disk = SimDisk::new(1);
        run!(disk, 1, with_till, with_till::Shop::default());
        run!(disk, 2, only_till_rises, only_till_rises::Shop::default());
        run!(disk, 3, both_rise, both_rise::Shop::default());
    });
    assert!(
        matches!(&warnings[..], [one] if one.contains("`till`") && one.contains("only_till_rises::Shop")),
        "{warnings:?}"
    );
}

#[test]
fn new_actor_whose_constructor_differs_from_its_default_gets_one_warning() {
    let limited = |limit| with_till::Shop { sales: 0, till: with_till::Till { limit } };
    for (is_added, limit, expected) in [(true, 10, 1), (true, 0, 0), (false, 10, 0)] {
        let warnings = warnings_with("gives it its Default", async {
            let disk = SimDisk::new(1);
            if is_added {
                run!(disk, 1, plain, plain::Shop::default());
            }
            run!(disk, 2, with_till, limited(limit));
            run!(disk, 2, with_till, limited(limit));
        });
        assert_eq!(warnings.len(), expected, "{is_added} {limit}: {warnings:?}");
    }
}

#[test]
fn new_actor_gets_the_warning_also_if_the_root_has_a_default_of_serde() {
    let warnings = warnings_with("gives it its Default", async {
        let disk = SimDisk::new(1);
        run!(disk, 1, plain, plain::Shop::default());
        run!(disk, 2, with_defaults, with_defaults::Shop { sales: 0, till: with_defaults::Till { limit: 10 } });
    });
    assert_eq!(warnings.len(), 1, "{warnings:?}");
}

#[replicated]
#[derive(Default)]
struct Kitchen;

#[handlers]
impl Kitchen {
    fn cook(&mut self) {
        panic!("the oven is cold");
    }
}

#[replicated]
#[derive(Default)]
struct Restaurant {
    #[actor]
    kitchen: Kitchen,
    bills: Timers<restaurant::Charge>,
}

#[handlers]
impl Restaurant {
    fn order(&mut self, ctx: &mut ApplyContext<'_>) {
        ctx.tell::<Kitchen>(kitchen::Cook);
    }

    fn charge_later(&mut self, card: String, ctx: &mut ApplyContext<'_>) {
        self.bills.set(restaurant::Charge { card }, Duration::from_secs(1), ctx);
    }

    fn charge(&mut self, card: String) -> Result<(), String> {
        if card == "valid" { Ok(()) } else { Err(card) }
    }
}

#[test]
fn panic_in_a_told_message_names_its_receiver() {
    let warnings = warnings_with("the oven is cold", async {
        start(&SimDisk::new(1), 1, Restaurant::default()).await.order().await.expect_err("it panics");
    });
    assert!(warnings.iter().any(|one| one.contains("::Kitchen that was told at")), "{warnings:?}");
}

#[test]
fn first_error_of_a_timer_is_logged_without_its_value() {
    let count_for = |cards: &[&str]| {
        let warnings = warnings_with("has returned an error", async {
            let restaurant = start(&SimDisk::new(1), 1, Restaurant::default()).await;
            for card in cards {
                restaurant.charge_later((*card).to_owned()).await.expect("it serves");
            }
            tokio::time::sleep(Duration::from_secs(5)).await;
        });
        assert!(
            warnings.iter().all(|one| one.contains("restaurant::Charge") && !one.contains("secret")),
            "{warnings:?}"
        );
        warnings.len()
    };
    assert_eq!([count_for(&["valid"]), count_for(&["secret 1", "secret 2"])], [0, 1]);
}

/// Its function for missing fields is named without spaces, and it has no `Default`.
#[rustfmt::skip]
#[replicated]
#[serde(default="Canteen::new")]
struct Canteen {
    #[actor]
    kitchen: Kitchen,
}

#[handlers]
impl Canteen {}

impl Canteen {
    fn new() -> Self {
        Self { kitchen: Kitchen }
    }
}

#[test]
fn root_without_a_default_starts_without_a_warning() {
    let warnings = warnings_with("Default", async {
        start(&SimDisk::new(1), 1, Canteen::new()).await.shutdown().await;
    });
    assert_eq!(warnings, [""; 0]);
}
