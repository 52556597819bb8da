//! An entity says with a digest which of its values may differ between the members.

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use raft_actor::Digest;
use raft_actor_entities::LocalEntityCluster;
use raft_actor_entities::prelude::*;

use crate::office::{Outcome, PATIENCE};

/// Stands for the time of day.
fn clock() -> u64 {
    static NOW: AtomicU64 = AtomicU64::new(1);
    NOW.fetch_add(1, Ordering::Relaxed)
}

#[replicated]
#[derive(Default)]
struct Door {
    visits: u64,
    visited_at: u64,
}

#[handlers]
impl Door {
    fn visit(&mut self) {
        self.visits += 1;
        self.visited_at = clock();
    }

    /// Leaves the default value on every second member.
    fn glance(&mut self) {
        static GLANCES: AtomicU64 = AtomicU64::new(0);
        self.visited_at = GLANCES.fetch_add(1, Ordering::Relaxed) % 2;
    }

    fn guess(&mut self) {
        self.visits = clock();
    }

    #[state_machine]
    fn digest(&self) -> Option<Digest> {
        Some(Digest::of(self.visits))
    }
}

#[sharded]
struct House {
    door: Door,
}

/// Returns whether a state check finds that all members of the shard agree.
async fn agree(cluster: &LocalEntityCluster<House>) -> Outcome<bool> {
    let members = (1..=3).map(|host| cluster.admin(host).host().admins()[1].with_timeout(PATIENCE));
    let members = Vec::from_iter(members);
    for member in &members {
        member.read_barrier().await?;
    }
    Ok(members[0].check_state().await?.agree)
}

#[actix_rt::test]
async fn check_compares_only_the_digest_of_an_entity() -> Outcome {
    let cluster = LocalEntityCluster::<House>::start_comparing_for(3, EntityOptions::new(1), Duration::ZERO).await?;
    let house = cluster.node(1).with_timeout(PATIENCE);
    house.door("front").visit().await?;
    house.door("cellar").glance().await?;
    assert!(agree(&cluster).await?);
    house.door("front").guess().await?;
    assert!(!agree(&cluster).await?);
    cluster.shutdown().await;
    Ok(())
}

#[actix_rt::test]
async fn test_fails_with_the_handler_that_is_not_deterministic() -> Outcome {
    let cluster = LocalEntityCluster::<House>::start(3, EntityOptions::new(1)).await?;
    let house = cluster.node(1).with_timeout(PATIENCE);
    house.door("front").visit().await?;
    house.door("back").guess().await?;
    let panic = AssertUnwindSafe(cluster.shutdown()).catch_unwind().await.expect_err("the members differ");
    let message = panic.downcast_ref::<String>().ok_or("it is a text")?;
    assert!(message.contains("guess") && message.contains("back") && !message.contains("front"), "{message}");
    Ok(())
}

#[actix_rt::test]
async fn message_has_the_last_call_of_a_batch() -> Outcome {
    let cluster = LocalEntityCluster::<House>::start_comparing_for(3, EntityOptions::new(1), PATIENCE).await?;
    let house = cluster.node(1).with_timeout(PATIENCE);
    let visits = futures_util::future::try_join_all(
        (0..100).map(async |number| house.door(format!("door {number}")).visit().await),
    );
    futures_util::future::try_join(visits, async { house.door("back").guess().await }).await?;
    let panic = AssertUnwindSafe(cluster.shutdown()).catch_unwind().await.expect_err("the members differ");
    let message = panic.downcast_ref::<String>().ok_or("it is a text")?;
    assert!(message.contains("guess"), "{message}");
    Ok(())
}
