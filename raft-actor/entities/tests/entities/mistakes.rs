//! Handlers that are changed, or are not deterministic.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix::Message;
use futures_util::TryStreamExt;
use futures_util::future::try_join_all;
use raft_actor::RaftAdmin;
use raft_actor::handle::{FaultCause, RepairOptions};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityHost, EntityTypes};
use raft_test_support::wait::{eventually_async, wait_until};
use serde::{Deserialize, Serialize};

use crate::builds::{Site, Sum};
use crate::office::{Outcome, PATIENCE, in_time};

/// Moves one to another entity.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Pay(String);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Credit;

/// `$pays` decides whether a payment happens.
macro_rules! build {
    ($types:ident, $name:ident, $pays:expr $(, version $version:literal)?) => {
        #[derive(Clone, Default, Serialize, Deserialize)]
        struct $name(i64);

        impl Update<Pay> for $name {
            fn update(&mut self, Pay(to): Pay, ctx: &mut ApplyContext<'_>) {
                if $pays(&*to) {
                    self.0 -= 1;
                    ctx.send::<Self>(to, Credit);
                }
            }
        }

        impl Update<Credit> for $name {
            fn update(&mut self, _: Credit, _: &mut ApplyContext<'_>) {
                self.0 += 1;
            }
        }

        impl Answer<Sum> for $name {
            fn answer(&self, _: Sum, _: &QueryContext) -> i64 {
                self.0
            }
        }

        replicated_actor!($name {
            commands { pay: Pay, credit: Credit }
            queries { sum: Sum }
            $(methods { fn version(&self) -> u32 { $version } })?
        });
        entities!($types { account: $name });
    };
}

/// Only the first member that applies a payment to "lucky" makes it. That is nearly always the leader.
static IS_LUCKY: AtomicBool = AtomicBool::new(true);

build!(Bank, Account, |_| true);
build!(FrozenBank, FrozenAccount, |_| false);
build!(NextFrozenBank, NextFrozenAccount, |_| false, version 1);
build!(LuckyBank, LuckyAccount, |to| to != "lucky" || IS_LUCKY.swap(false, Ordering::Relaxed));

async fn start<T: EntityTypes>(site: &Site, hosts: u64) -> Outcome<Vec<EntityHost<T>>> {
    let builders = (1..=hosts).map(|id| site.host(id).allow_mixed_builds());
    Ok(try_join_all(builders.map(|host| EntityHost::start(host, EntityOptions::new(1)))).await?)
}

async fn member<T: EntityTypes>(host: &EntityHost<T>) -> RaftAdmin {
    eventually_async("the shard runs", async || host.admin().host().admins().get(1).cloned()).await
}

/// Returns a stopped host that has paid one from "a" to "b".
async fn paid() -> Outcome<Site> {
    let site = Site::of(1)?;
    let host = start::<Bank>(&site, 1).await?.remove(0);
    host.entities().with_timeout(PATIENCE).entity::<Account>("a").call(Pay("b".into())).await?;
    host.admin().wait_until_delivered().await?;
    host.shutdown().await;
    Ok(site)
}

#[actix_rt::test]
async fn handler_that_no_longer_sends_changes_nothing_after_a_clean_stop() -> Outcome {
    let site = paid().await?;
    let host = start::<FrozenBank>(&site, 1).await?.remove(0);
    let [payer, payee] = ["a", "b"].map(|key| host.entities().with_timeout(PATIENCE).entity::<FrozenAccount>(key));
    assert_eq!([payer.ask(Sum).await?, payee.ask(Sum).await?], [-1, 1]);
    Ok(())
}

#[actix_rt::test]
async fn calls_and_readiness_say_that_no_member_can_apply_the_log() -> Outcome {
    let site = paid().await?;
    site.remove_files(1, "state-at-stop")?;
    let host = start::<FrozenBank>(&site, 1).await?.remove(0);
    let shard = member(&host).await;
    wait_until(|| shard.status().cannot_apply.is_some() && shard.status().leader_id.is_none()).await;
    let payer = host.entities().with_timeout(Duration::from_secs(3)).entity::<FrozenAccount>("a");
    for error in [payer.ask(Sum).await.map(drop), payer.call(Pay("b".into())).await].map(Result::unwrap_err) {
        assert_eq!(error.http_status_and_name(), (503, "cannot_apply"), "{error}");
    }
    let not_ready = host.admin().with_timeout(PATIENCE).check_ready().await.expect_err("no shard serves");
    assert_eq!(not_ready.error, "member_failed", "{not_ready}");
    Ok(())
}

#[actix_rt::test]
async fn version_rises_only_when_the_shards_have_checked_their_replays() -> Outcome {
    let site = paid().await?;
    site.remove_files(1, "state-at-stop")?;
    let refused = start::<NextFrozenBank>(&site, 1).await?.remove(0);
    let shard = member(&refused).await;
    wait_until(|| shard.status().cannot_apply.is_some()).await;
    refused.admin().directory().with_timeout(PATIENCE).check_state().await?;
    assert_eq!(refused.admin().directory().status().commands_version, 0);
    refused.shutdown().await;

    let earlier = start::<Bank>(&site, 1).await?.remove(0);
    assert_eq!(earlier.entities().with_timeout(PATIENCE).entity::<Account>("b").ask(Sum).await?, 1);
    earlier.shutdown().await;
    let upgraded = start::<NextFrozenBank>(&site, 1).await?.remove(0);
    let shard = member(&upgraded).await;
    wait_until(|| shard.status().commands_version == 1).await;
    assert_eq!(upgraded.entities().with_timeout(PATIENCE).entity::<NextFrozenAccount>("b").ask(Sum).await?, 1);
    Ok(())
}

#[actix_rt::test]
async fn salvage_with_a_changed_handler_keeps_the_results_or_refuses() -> Outcome {
    for is_clean in [true, false] {
        let site = Site::of(3)?;
        let hosts = start::<Bank>(&site, 3).await?;
        hosts[0].entities().with_timeout(PATIENCE).entity::<Account>("a").call(Pay("b".into())).await?;
        hosts[0].admin().wait_until_delivered().await?;
        member(&hosts[0]).await.with_timeout(PATIENCE).read_barrier().await?;
        // A host that restarts alone knows the shards from the directory's snapshot.
        hosts[0].admin().directory().with_timeout(PATIENCE).snapshot().await?;
        for host in hosts {
            host.shutdown().await;
        }
        if !is_clean {
            site.remove_files(1, "state-at-stop")?;
        }
        let alone = start::<FrozenBank>(&site, 1).await?.remove(0);
        member(&alone).await;
        let backup: Vec<_> = alone.admin().with_timeout(PATIENCE).salvage().await?.try_collect().await?;
        let new = Site::of(1)?;
        let restored = start::<FrozenBank>(&new, 1).await?.remove(0);
        let bytes = futures_util::stream::iter(backup.into_iter().map(Ok::<_, std::io::Error>));
        let report = restored
            .admin()
            .with_timeout(PATIENCE)
            .restore(bytes, std::time::SystemTime::now())
            .await?
            .salvage
            .ok_or("it is salvaged")?;
        if is_clean {
            assert_eq!(restored.entities().with_timeout(PATIENCE).entity::<FrozenAccount>("b").ask(Sum).await?, 1);
            assert_eq!(restored.entities().with_timeout(PATIENCE).entity::<FrozenAccount>("a").ask(Sum).await?, -1);
        } else {
            assert!(report.shards_lost == [0] && report.notes[0].contains("Start the earlier build"), "{report:?}");
        }
    }
    Ok(())
}

#[actix_rt::test]
async fn repair_from_the_majority_drops_a_message_that_only_the_leader_has_sent() -> Outcome {
    let site = Site::of(3)?;
    let hosts = start::<LuckyBank>(&site, 3).await?;
    let members = futures_util::future::join_all(hosts.iter().map(member)).await;
    let account = |key: &str| hosts[0].entities().with_timeout(PATIENCE).entity::<LuckyAccount>(key);
    account("a").call(Pay("lucky".into())).await?;
    let stop = async || members.iter().find_map(|member| member.status().cannot_apply.clone());
    let stop = eventually_async("a check finds the difference", stop).await;
    assert_eq!(stop.cause, FaultCause::Diverged);
    let is_named = |member: &&RaftAdmin| {
        stop.reason.contains(&format!("Most voters have the state of node {},", member.status().node_id))
    };
    let healthy = members.iter().find(is_named).ok_or("two are a majority")?;

    healthy.with_timeout(PATIENCE).repair(healthy.status().node_id, RepairOptions::default().force(true)).await?;
    assert_eq!(account("a").ask(Sum).await?, 0);
    account("a").call(Pay("b".into())).await?;
    in_time(account("b").ask_until(Sum, |sum| *sum == 1)).await?;
    assert!(healthy.with_timeout(PATIENCE).check_state().await?.agree);
    Ok(())
}

/// The first member that applies a payment to "many" sends three messages, and the others none.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Lavish(i64);

static IS_FIRST: AtomicBool = AtomicBool::new(true);
/// Runs when the first credit arrives, which is before its receipt is in the log.
static AT_FIRST_CREDIT: Mutex<Option<Box<dyn FnOnce() + Send>>> = Mutex::new(None);

impl Update<Pay> for Lavish {
    fn update(&mut self, Pay(to): Pay, ctx: &mut ApplyContext<'_>) {
        let count = if to == "many" { 3 * u8::from(IS_FIRST.swap(false, Ordering::Relaxed)) } else { 1 };
        (0..count).for_each(|_| ctx.send::<Self>(&to, Credit));
    }
}

impl Update<Credit> for Lavish {
    fn update(&mut self, _: Credit, _: &mut ApplyContext<'_>) {
        self.0 += 1;
        AT_FIRST_CREDIT.lock().unwrap().take().into_iter().for_each(|run| run());
    }
}

impl Answer<Sum> for Lavish {
    fn answer(&self, _: Sum, _: &QueryContext) -> i64 {
        self.0
    }
}

replicated_actor!(Lavish { commands { pay: Pay, credit: Credit } queries { sum: Sum } });
entities!(LavishBank { account: Lavish });

#[actix_rt::test]
async fn majority_goes_on_when_a_leader_is_lost_just_after_it_has_delivered_messages_of_its_own() -> Outcome {
    let site = Site::of(3)?;
    let hosts = start::<LavishBank>(&site, 3).await?;
    let shard = member(&hosts[0]).await;
    let leader = eventually_async("the shard has a leader", async || shard.status().leader_id).await;
    assert!(!shard.status().has_unchecked_replay);
    let network = site.network.clone();
    *AT_FIRST_CREDIT.lock().unwrap() = Some(Box::new(move || network.isolate(leader)));
    let other = &hosts[leader.get() as usize % 3];
    let account = |key: &str| other.entities().with_timeout(PATIENCE).entity::<Lavish>(key);
    account("a").call(Pay("many".into())).await?;
    // The first messages of the new leader get numbers that the lost one has used up.
    for _ in 0..4 {
        account("a").call(Pay("b".into())).await?;
        other.admin().with_timeout(PATIENCE).wait_until_delivered().await?;
    }
    assert!(account("b").ask(Sum).await? >= 1);
    Ok(())
}
