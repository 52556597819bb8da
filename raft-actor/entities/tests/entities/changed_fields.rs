//! Builds that store the values of an entity in other fields.

use actix::Message;
use raft_actor::RaftAdmin;
use raft_actor::collections::Outbox;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityHost, EntityTypes};
use raft_test_support::wait::eventually_async;
use serde::{Deserialize, Serialize};

use crate::builds::{Site, Sum, take_snapshots};
use crate::office::{Outcome, PATIENCE};

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Buy;

macro_rules! build {
    ($types:ident, $name:ident { $chips:ident, budget: $budget:ty }) => {
        #[derive(Clone, Default, Serialize, Deserialize)]
        #[serde(default)]
        struct $name {
            $chips: i64,
            budget: $budget,
        }

        impl Update<Buy> for $name {
            fn update(&mut self, _: Buy, _: &mut ApplyContext<'_>) {
                self.$chips += 100;
            }
        }

        impl Answer<Sum> for $name {
            fn answer(&self, _: Sum, _: &QueryContext) -> i64 {
                Option::<i64>::from(self.budget).map_or(-1, |_| self.$chips)
            }
        }

        replicated_actor!($name { commands { buy: Buy } queries { sum: Sum } });
        entities!($types { player: $name });
    };
}

build!(Casino, Player { chips, budget: i64 });
build!(RenamedCasino, RenamedPlayer { tokens, budget: i64 });
build!(OptionalCasino, OptionalPlayer { chips, budget: Option<i64> });

/// Defines a build whose entity has an outbox, so that its `Default` is in the log.
macro_rules! build_with_outbox {
    ($types:ident, $name:ident { $($added:ident)? }) => {
        #[derive(Clone, Serialize, Deserialize)]
        struct $name {
            chips: i64,
            receipts: Outbox<u64>,
            $(#[serde(default)] $added: i64,)?
            #[serde(skip)]
            is_constructed: bool,
        }

        impl Default for $name {
            fn default() -> Self {
                Self { chips: 0, receipts: Outbox::default(), $($added: 0,)? is_constructed: true }
            }
        }

        impl Update<Buy> for $name {
            fn update(&mut self, _: Buy, _: &mut ApplyContext<'_>) {
                self.chips += 100;
            }
        }

        impl Answer<Sum> for $name {
            fn answer(&self, _: Sum, _: &QueryContext) -> i64 {
                if self.is_constructed { self.chips } else { -1 }
            }
        }

        replicated_actor!($name { commands { buy: Buy } queries { sum: Sum } outboxes { receipts: u64 } });
        entities!($types { player: $name });
    };
}

build_with_outbox!(Club, Member {});
build_with_outbox!(LaterClub, LaterMember { budget });

async fn start<T: EntityTypes>(site: &Site) -> Outcome<(EntityHost<T>, RaftAdmin)> {
    let host = EntityHost::start(site.host(1).allow_mixed_builds(), EntityOptions::new(1)).await?;
    let shard = eventually_async("the shard runs", async || host.admin().host().admins().get(1).cloned()).await;
    Ok((host, shard))
}

/// Returns a stopped host on which Ada has 100 chips.
async fn bought(has_snapshot: bool) -> Outcome<Site> {
    let site = Site::of(1)?;
    let (host, _) = start::<Casino>(&site).await?;
    host.entities().with_timeout(PATIENCE).entity::<Player>("ada").call(Buy).await?;
    if has_snapshot {
        take_snapshots(host.admin().host()).await?;
    }
    host.shutdown().await;
    Ok(site)
}

#[actix_rt::test]
async fn renamed_field_halts_the_shard_and_the_earlier_build_finds_its_data() -> Outcome {
    let site = bought(true).await?;
    let (renamed, shard) = start::<RenamedCasino>(&site).await?;
    let reason = eventually_async("the shard halts", async || shard.status().cannot_apply.clone()).await.reason;
    assert!(reason.contains("field `chips`"), "{reason}");
    renamed.shutdown().await;
    let (earlier, _) = start::<Casino>(&site).await?;
    assert_eq!(earlier.entities().with_timeout(PATIENCE).entity::<Player>("ada").ask(Sum).await?, 100);
    Ok(())
}

#[actix_rt::test]
async fn replay_rebuilds_a_renamed_field() -> Outcome {
    let site = bought(false).await?;
    let (renamed, _) = start::<RenamedCasino>(&site).await?;
    assert_eq!(renamed.entities().with_timeout(PATIENCE).entity::<RenamedPlayer>("ada").ask(Sum).await?, 100);
    Ok(())
}

#[actix_rt::test]
async fn number_that_becomes_an_option_keeps_its_value_with_and_without_a_snapshot() -> Outcome {
    for has_snapshot in [true, false] {
        let site = bought(has_snapshot).await?;
        let (host, _) = start::<OptionalCasino>(&site).await?;
        assert_eq!(host.entities().with_timeout(PATIENCE).entity::<OptionalPlayer>("ada").ask(Sum).await?, 100);
    }
    Ok(())
}

#[actix_rt::test]
async fn new_field_beside_an_outbox_keeps_the_skipped_fields() -> Outcome {
    let site = Site::of(1)?;
    let (host, _) = start::<Club>(&site).await?;
    host.entities().with_timeout(PATIENCE).entity::<Member>("ada").call(Buy).await?;
    host.shutdown().await;
    let (later, _) = start::<LaterClub>(&site).await?;
    let entities = later.entities().with_timeout(PATIENCE);
    entities.entity::<LaterMember>("bob").call(Buy).await?;
    for name in ["ada", "bob"] {
        assert_eq!(entities.entity::<LaterMember>(name).ask(Sum).await?, 100);
    }
    Ok(())
}
