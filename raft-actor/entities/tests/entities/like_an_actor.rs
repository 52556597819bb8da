//! The guarantees of a replicated actor. Each test runs with a plain group, and with an entity.

use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Entity, EntityHost};
use raft_test_support::wait::wait_until;

use crate::builds::{Act, Events, Refund, Site, Sum, first, second, take_snapshots, third};
use crate::office::{Outcome, PATIENCE, in_time};

trait Home {
    async fn start<S: Entity>(site: &Site) -> Outcome<(RaftHost, impl RaftClient<S>)>;
}

struct Plain;
struct Sharded;

impl Home for Plain {
    async fn start<S: Entity>(site: &Site) -> Outcome<(RaftHost, impl RaftClient<S>)> {
        let (host, actor) = site.host(1).start_host_with(S::default()).await?;
        Ok((host, actor.with_timeout(PATIENCE)))
    }
}

impl Home for Sharded {
    async fn start<S: Entity>(site: &Site) -> Outcome<(RaftHost, impl RaftClient<S>)> {
        let host = EntityHost::<S::Types>::start(site.host(1), EntityOptions::new(1)).await?;
        Ok((host.admin().host().clone(), host.entities().with_timeout(PATIENCE).entity::<S>("shop")))
    }
}

macro_rules! in_both_homes {
    ($($test:ident,)*) => {$(
        mod $test {
            #[actix_rt::test]
            async fn plain() -> super::Outcome {
                super::in_time(super::$test::<super::Plain>(&super::Site::of(1)?)).await
            }

            #[actix_rt::test]
            async fn entity() -> super::Outcome {
                super::in_time(super::$test::<super::Sharded>(&super::Site::of(1)?)).await
            }
        }
    )*};
}

in_both_homes!(
    timers_survive_a_snapshot_and_fire_in_the_order_of_set,
    newly_listed_timer_fires_without_a_command,
    timer_that_sets_itself_is_slowed_and_stops_no_other,
    other_limits_and_longer_events_do_not_change_the_past,
    snapshot_with_an_unknown_command_keeps_the_old_build_out,
    listed_feed_forgets_old_events_without_a_write,
    failed_job_returns_with_its_id,
    outbox_message_has_an_age_until_it_is_delivered,
);

async fn timers_survive_a_snapshot_and_fire_in_the_order_of_set<H: Home>(site: &Site) -> Outcome {
    let (host, shop) = H::start::<first::Shop>(site).await?;
    shop.call(Act::RingLater(600)).await?;
    take_snapshots(&host).await?;
    host.shutdown().await;
    let (_host, shop) = H::start::<first::Shop>(site).await?;
    let rung: Vec<raft_actor::collections::FeedEvent<first::Note>> =
        shop.follow(LogIndex::ZERO, Events::after).take(600).try_collect().await?;
    assert!(rung.iter().map(|ring| ring.event.number).eq((0..600).rev()) && rung.iter().all(|ring| ring.ends_command));
    Ok(())
}

async fn newly_listed_timer_fires_without_a_command<H: Home>(site: &Site) -> Outcome {
    let (host, shop) = H::start::<first::Shop>(site).await?;
    shop.call(Act::RingUnlisted).await?;
    assert_eq!(shop.ask(Sum).await?, 0);
    host.shutdown().await;
    let (_host, shop) = H::start::<third::Shop>(site).await?;
    assert_eq!(shop.ask_until(Sum, |sum| *sum > 0).await?, 1);
    Ok(())
}

async fn timer_that_sets_itself_is_slowed_and_stops_no_other<H: Home>(site: &Site) -> Outcome {
    let (_host, shop) = H::start::<first::Shop>(site).await?;
    shop.call(Act::Spin).await?;
    shop.ask_until(Sum, |spins| *spins > 115).await?;
    assert!(
        shop.ask_stamped(Sum).await?.time > Duration::from_secs(1),
        "only 100 repetitions follow each other at once"
    );
    shop.call(Act::RingLater(1)).await?;
    shop.ask_until(AskOutbox::<u64>::default(), |jobs| jobs.pushed == 1).await?;
    Ok(())
}

async fn other_limits_and_longer_events_do_not_change_the_past<H: Home>(site: &Site) -> Outcome {
    let (host, shop) = H::start::<first::Shop>(site).await?;
    shop.call(Act::RingLater(1_100)).await?;
    shop.ask_until(Sum, |sum| *sum == 1_100).await?;
    let oldest = shop.ask(Events::after(LogIndex::ZERO)).await?.into_events().expect_err("the feed is full").oldest;
    host.shutdown().await;
    let (_host, shop) = H::start::<second::Shop>(site).await?;
    assert_eq!(shop.ask(Sum).await?, 1_100);
    assert_eq!(shop.ask(Events::after(oldest.prev())).await?.into_events()?.len(), 1_000);
    Ok(())
}

async fn snapshot_with_an_unknown_command_keeps_the_old_build_out<H: Home>(site: &Site) -> Outcome {
    let (host, shop) = H::start::<second::Shop>(site).await?;
    shop.call(Refund).await?;
    take_snapshots(&host).await?;
    host.shutdown().await;
    let refusal = H::start::<first::Shop>(site).await.err().ok_or("the old build has started")?;
    assert!(refusal.to_string().contains("unknown variant `refund`"), "{refusal}");
    Ok(())
}

async fn listed_feed_forgets_old_events_without_a_write<H: Home>(site: &Site) -> Outcome {
    let (_host, shop) = H::start::<first::Shop>(site).await?;
    let index = shop.call_stamped(Act::Ring(1)).await?.index;
    shop.call(Act::Age).await?;
    let page = shop
        .ask_until(Events::after(LogIndex::ZERO), |page: &FeedPage<first::Note>| page.clone().into_events().is_err())
        .await?;
    assert!(page.into_events().is_err_and(|compacted| compacted.oldest == index.next()));
    Ok(())
}

async fn failed_job_returns_with_its_id<H: Home>(site: &Site) -> Outcome {
    let (_host, shop) = H::start::<first::Shop>(site).await?;
    let (seen, mut attempts) = tokio::sync::mpsc::unbounded_channel();
    // The first leader has term 2, and each term adds 16 000.
    let id = shop.call_stamped(Act::Ring(7)).await?.index.get() + 32_000;
    actix::spawn(shop.deliver_to(DeliveryOptions::default(), move |job: Delivery<u64>| {
        seen.send((job.id, job.attempt, job.message)).expect("the test listens");
        async move { if job.attempt < 3 { Err(Retry) } else { Ok(()) } }
    }));
    for attempt in 1..=3 {
        assert_eq!(attempts.recv().await, Some((id, attempt, 7)));
    }
    shop.ask_until(AskOutbox::<u64>::default(), |jobs| jobs.pending == 0).await?;
    Ok(())
}

async fn outbox_message_has_an_age_until_it_is_delivered<H: Home>(site: &Site) -> Outcome {
    let has_age = |host: &RaftHost| host.admins().iter().any(|member| !member.oldest_job_age().is_zero());
    let (host, shop) = H::start::<first::Shop>(site).await?;
    shop.call(Act::Ring(7)).await?;
    wait_until(|| has_age(&host)).await;
    take_snapshots(&host).await?;
    host.shutdown().await;
    let (host, shop) = H::start::<first::Shop>(site).await?;
    wait_until(|| has_age(&host)).await;
    actix::spawn(shop.deliver_to(DeliveryOptions::default(), async |_: Delivery<u64>| Ok(())));
    wait_until(|| !has_age(&host)).await;
    Ok(())
}
