//! Releases without a version: each shard switches to the next build alone.

use std::cell::Cell;
use std::time::Duration;

use actix::Message;
use futures_util::future::{join_all, try_join_all};
use raft_actor::handle::BuildStatus;
use raft_actor::{HostBuilder, revision};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{
    ClusterView, EntityAdmin, EntityHost, EntityRef, EntityTypes, HostProblem, MessageState, ShardProblem,
};
use raft_test_support::wait::{eventually_async, wait_until};
use serde::{Deserialize, Serialize};

use crate::backups::back_up;
use crate::builds::{Site, Sum};
use crate::incidents::salvage;
use crate::office::{Outcome, PATIENCE, in_time, key_in};

const OLD: u64 = 0xa;
const NEW: u64 = 0xb;
const LOSSY: u64 = 0xc;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "i64")]
enum Act {
    /// Credits an amount to another account, and returns the fee.
    Pay(String, u32),
    /// Sends the message that only this build has.
    SendOwn(String),
    PushJob,
    /// Panics in the old build.
    Fail,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<u32>")]
struct Credits;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Own;

/// The credit that [`Own`] gives.
const OWN: u32 = 999;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Badge(u8);

impl Update<Own> for Badge {
    fn update(&mut self, _: Own, _: &mut ApplyContext<'_>) {
        self.0 += 1;
    }
}

replicated_actor!(Badge { commands { own: Own } });

macro_rules! build {
    ($build:ident, fee $fee:literal, version $version:literal, $own:ident, $fees:ident, $jobs:ident $(, with $bonus:ident)? $(; $badge:ident)?) => {
        mod $build {
            use super::*;

            #[derive(Clone, Default, Serialize, Deserialize)]
            #[serde(default)]
            pub(super) struct Account {
                $fees: i64,
                credits: Vec<u32>,
                #[serde(rename = "jobs")]
                $jobs: Outbox<u64>,
            }

            /// Serde drops the unknown fields of a tagged enum unseen.
            #[derive(Message, Serialize, Deserialize)]
            #[rtype(result = "()")]
            #[serde(tag = "kind")]
            pub(super) enum Credit {
                Of { amount: u32, $(#[serde(default)] $bonus: u32,)? },
            }

            #[derive(Message, Serialize, Deserialize)]
            #[rtype(result = "usize")]
            pub(super) struct Count {
                $(#[serde(default)] pub(super) $bonus: u32,)?
            }

            impl Update<Act> for Account {
                fn update(&mut self, act: Act, ctx: &mut ApplyContext<'_>) -> i64 {
                    match act {
                        // Only a large payment gets a bonus.
                        Act::Pay(to, amount) => ctx.send::<Self>(to, Credit::Of { amount, $($bonus: amount / 100)? }),
                        Act::SendOwn(to) => ctx.send::<Self>(to, Own),
                        Act::PushJob => return self.$jobs.push(1, ctx).map_or(-1, |_| 0),
                        Act::Fail if $fee == 1 => std::panic::resume_unwind(Box::new("a planted panic")),
                        Act::Fail => {}
                    }
                    self.$fees += $fee;
                    $fee
                }
            }

            impl Update<Credit> for Account {
                fn update(&mut self, Credit::Of { amount, $($bonus)? }: Credit, _: &mut ApplyContext<'_>) {
                    self.credits.push(amount $(+ $bonus)?);
                }
            }

            impl Update<Own> for Account {
                fn update(&mut self, _: Own, _: &mut ApplyContext<'_>) {
                    self.credits.push(OWN);
                }
            }

            impl Answer<Sum> for Account {
                fn answer(&self, _: Sum, _: &QueryContext) -> i64 {
                    self.$fees
                }
            }

            impl Answer<Credits> for Account {
                fn answer(&self, _: Credits, _: &QueryContext) -> Vec<u32> {
                    self.credits.clone()
                }
            }

            impl Answer<Count> for Account {
                fn answer(&self, _: Count, _: &QueryContext) -> usize {
                    self.credits.len()
                }
            }

            replicated_actor!(Account {
                commands { act: Act, credit: Credit, $own: Own }
                queries { sum: Sum, credits: Credits, count: Count }
                outboxes { $jobs: u64 }
                methods { fn version(&self) -> u32 { $version } }
            });
            entities!(pub(super) Bank { account: Account, $($badge: Badge)? });
        }
    };
}

build!(old, fee 1, version 0, gift, fees, jobs; badge);
build!(new, fee 10, version 0, refund, fees, jobs, with bonus);
build!(lossy, fee 10, version 1, gift, charges, tasks);

async fn start<T: EntityTypes>(host: HostBuilder, options: &EntityOptions) -> Outcome<EntityHost<T>> {
    Ok(EntityHost::start(host, options.clone()).await?)
}

fn account<E: raft_actor_entities::Entity>(host: &EntityHost<E::Types>, key: &str) -> EntityRef<E> {
    host.entities().with_timeout(PATIENCE).entity(key)
}

/// Returns what each of a host's members of shards knows of the builds.
fn builds(admin: &EntityAdmin) -> Vec<BuildStatus> {
    let members = admin.host().admins();
    members.iter().filter_map(|member| member.status().builds.as_deref().cloned()).collect()
}

async fn wait_until_in_charge(admin: &EntityAdmin) {
    let is_in_charge = |its: &BuildStatus| !its.is_standby && its.in_charge.as_ref() == Some(&its.own);
    wait_until(|| !builds(admin).is_empty() && builds(admin).iter().all(is_in_charge)).await;
}

async fn wait_until_ready(admin: &EntityAdmin) {
    eventually_async("the host is ready", async || admin.with_timeout(PATIENCE).check_ready().await.ok()).await;
}

async fn view_when(admin: &EntityAdmin, holds: impl Fn(&ClusterView) -> bool) -> ClusterView {
    eventually_async("the view is as expected", async || admin.view().await.ok().filter(&holds)).await
}

/// Returns the hosts of a new cluster, of whose shards the old build is in charge.
async fn found(site: &Site, hosts: u64, options: &EntityOptions) -> Outcome<Vec<EntityHost<old::Bank>>> {
    found_hosts((1..=hosts).map(|id| site.host(id)), options).await
}

async fn found_hosts(
    builders: impl Iterator<Item = HostBuilder>,
    options: &EntityOptions,
) -> Outcome<Vec<EntityHost<old::Bank>>> {
    let hosts = try_join_all(builders.map(|builder| start(builder.executable(OLD), options))).await?;
    for host in &hosts {
        host.admin().wait_until_balanced().await?;
        wait_until_in_charge(host.admin()).await;
    }
    Ok(hosts)
}

/// Stops the last of these hosts, and starts the builder's in its place.
async fn replace_last<T: EntityTypes>(
    hosts: &mut Vec<EntityHost<old::Bank>>,
    next: HostBuilder,
    options: &EntityOptions,
) -> Outcome<EntityHost<T>> {
    hosts.pop().ok_or("no old host is left")?.shutdown().await;
    start(next, options).await
}

#[actix_rt::test]
async fn changed_fee_rolls_out_under_load_and_changes_no_result() -> Outcome {
    let site = Site::of(3)?;
    let options = EntityOptions::new(3);
    let mut old = found(&site, 3, &options).await?;
    let first = replace_last::<new::Bank>(&mut old, site.host(3).executable(NEW), &options).await?;
    let is_done = Cell::new(false);
    let payers = try_join_all((0..3).map(async |shard| -> Outcome<Vec<i64>> {
        let payer = account::<new::Account>(&first, &key_in(shard, 3));
        let mut fees = Vec::new();
        while !is_done.get() || fees.last() != Some(&10) {
            fees.push(payer.call(Act::Pay(key_in((shard + 1) % 3, 3), 1)).await?);
            assert_eq!(payer.ask(Sum).await?, fees.iter().sum::<i64>());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(fees)
    }));
    let rollout = async {
        wait_until_ready(first.admin()).await;
        let view = view_when(first.admin(), |view| view.shards.iter().all(|shard| shard.problems.is_empty())).await;
        assert!(view.shards.iter().all(|shard| shard.standbys == [3.into()] && shard.build_in_charge.is_some()));
        back_up(first.admin()).await?;
        let mut replaced = Vec::new();
        for id in [2, 1] {
            eventually_async("the host may stop", async || first.admin().can_stop(id).await.ok()).await;
            replaced.push(replace_last::<new::Bank>(&mut old, site.host(id).executable(NEW), &options).await?);
            wait_until_ready(replaced[replaced.len() - 1].admin()).await;
            assert!(builds(replaced[0].admin()).iter().all(|its| its.in_charge.as_ref() == Some(&its.own)));
        }
        is_done.set(true);
        Outcome::Ok(replaced)
    };
    let (fees, _replaced) = tokio::try_join!(payers, rollout)?;
    first.admin().wait_until_delivered().await?;
    for (shard, fees) in (0..).zip(fees) {
        assert!(fees.is_sorted() && fees[0] == 1, "{fees:?}");
        let payee = account::<new::Account>(&first, &key_in((shard + 1) % 3, 3));
        assert_eq!(payee.ask(Credits).await?.len(), fees.len());
    }
    for member in first.admin().host().admins() {
        assert!(member.with_timeout(PATIENCE).check_state().await?.diverged.is_empty());
    }
    Ok(())
}

#[actix_rt::test]
async fn request_that_the_build_in_charge_cannot_read_whole_is_refused() -> Outcome {
    let site = Site::of(3)?;
    let options = EntityOptions::new(1);
    let mut old = found(&site, 3, &options).await?;
    let canary = replace_last::<new::Bank>(&mut old, site.host(3).executable(NEW), &options).await?;
    let ada = account::<new::Account>(&canary, "ada");
    let credit = |bonus| ada.call(new::Credit::Of { amount: 1, bonus });
    let (plain, with_bonus, unknown) = tokio::join!(credit(0), credit(5), ada.call(Own));
    plain?;
    for outcome in [with_bonus, unknown, ada.ask(new::Count { bonus: 5 }).await.map(drop)] {
        assert_eq!(outcome.map_err(|error| error.http_status_and_name()), Err((503, "unknown_to_leader")));
    }
    assert_eq!(ada.ask(new::Count { bonus: 0 }).await?, 1);

    wait_until_ready(canary.admin()).await;
    let second = replace_last::<new::Bank>(&mut old, site.host(2).executable(NEW), &options).await?;
    wait_until_in_charge(second.admin()).await;
    credit(5).await?;
    assert_eq!(ada.ask(Credits).await?, [1, 6]);
    Ok(())
}

/// Returns a key of the shard on each of two hosts.
fn keys_by_host(admin: &EntityAdmin) -> [String; 2] {
    let of_first = u32::from(admin.shards()[1].members == [1.into()]);
    [of_first, 1 - of_first].map(|shard| key_in(shard, 2))
}

/// Waits until the operator is told that a message has waited for long, and checks that none is set aside.
async fn wait_for_old_message(admin: &EntityAdmin) {
    let is_late = |view: &ClusterView| view.shards.iter().any(|it| it.problems.contains(&ShardProblem::OldMessage));
    let view = view_when(admin, is_late).await;
    assert!(view.shards.iter().all(|shard| shard.set_aside_messages.unwrap_or(0) == 0));
}

#[actix_rt::test]
async fn message_for_an_earlier_build_waits_in_its_order_and_arrives_whole() -> Outcome {
    let site = Site::of(2)?;
    let options = EntityOptions::new(2).replicas(1);
    let mut old = found(&site, 2, &options).await?;
    let [to, from] = keys_by_host(old[0].admin());
    let second = replace_last::<new::Bank>(&mut old, site.host(2).executable(NEW), &options).await?;
    let [sender, receiver] = [&from, &to].map(|key| account::<new::Account>(&second, key));
    for act in [Act::Pay(to.clone(), 1), Act::Pay(to.clone(), 200), Act::SendOwn(to.clone()), Act::Pay(to.clone(), 2)] {
        sender.call(act).await?;
    }
    wait_for_old_message(second.admin()).await;
    assert_eq!(receiver.ask(Credits).await?, [1]);

    let _first = replace_last::<new::Bank>(&mut old, site.host(1).executable(NEW), &options).await?;
    assert_eq!(in_time(receiver.ask_until(Credits, |credits| credits.len() == 4)).await?, [1, 202, OWN, 2]);
    Ok(())
}

#[actix_rt::test]
async fn message_of_a_removed_handler_is_set_aside_once_both_shards_have_one_build() -> Outcome {
    let site = Site::of(2)?;
    let options = EntityOptions::new(2).replicas(1);
    let mut old = found(&site, 2, &options).await?;
    let [from, to] = keys_by_host(old[0].admin());
    let second = replace_last::<new::Bank>(&mut old, site.host(2).executable(NEW), &options).await?;
    for act in [Act::SendOwn(to.clone()), Act::Pay(to.clone(), 1)] {
        account::<new::Account>(&second, &from).call(act).await?;
    }
    wait_for_old_message(second.admin()).await;
    let receiver = account::<new::Account>(&second, &to);
    assert_eq!(receiver.ask(Credits).await?, [0; 0]);

    let _first = replace_last::<new::Bank>(&mut old, site.host(1).executable(NEW), &options).await?;
    assert_eq!(in_time(receiver.ask_until(Credits, |credits| !credits.is_empty())).await?, [1]);
    let kept = second.admin().messages(raft_actor_entities::shard_of(&to, 2)).await?.groups.remove(0);
    assert_eq!((kept.state, &*kept.kind), (MessageState::Unreadable, "gift"));
    Ok(())
}

#[actix_rt::test]
async fn shards_that_fail_their_trials_keep_serving_and_stop_the_rollout() -> Outcome {
    let site = Site::of(3)?;
    let options = EntityOptions::new(4);
    let mut old = found(&site, 3, &options).await?;
    let keys = [0, 1, 2].map(|shard| key_in(shard, 4));
    account::<old::Account>(&old[0], &keys[0]).call(Act::Pay(keys[0].clone(), 1)).await?;
    account::<Badge>(&old[0], &keys[1]).call(Own).await?;
    let with_job = account::<old::Account>(&old[0], &keys[2]);
    with_job.call(Act::PushJob).await?;
    let (attempted, mut attempts) = tokio::sync::mpsc::unbounded_channel();
    let worker = actix::spawn(with_job.deliver_to(DeliveryOptions::default(), move |_: Delivery<u64>| {
        _ = attempted.send(());
        std::future::ready(Err(Retry))
    }));
    in_time(attempts.recv()).await;
    worker.abort();

    let bad = replace_last::<lossy::Bank>(&mut old, site.host(3).executable(LOSSY), &options).await?;
    let causes = ["drop the stored values of `fees`", "the type badge", "the new name `tasks`", "the switch needs 2"];
    let names_all = |view: &ClusterView| {
        let mut waits = view.shards.iter().map(|shard| shard.switch_waits.as_deref().unwrap_or_default()).zip(causes);
        waits.all(|(text, cause)| text.contains(cause))
    };
    let view = view_when(old[0].admin(), |view| names_all(view) && view.shards.iter().all(|it| it.available)).await;
    assert_eq!(view.hosts[2].problem, Some(HostProblem::Standby));
    let not_ready = bad.admin().with_timeout(PATIENCE).check_ready().await.expect_err("the rollout must not go on");
    assert_eq!(not_ready.error, "standby", "{not_ready}");

    // An operator goes on nevertheless. Only the shard without a loss switches.
    let worse = replace_last::<lossy::Bank>(&mut old, site.host(2).executable(LOSSY), &options).await?;
    let standbys = |view: &ClusterView| Vec::from_iter(view.shards.iter().map(|shard| shard.standbys.len()));
    view_when(old[0].admin(), |view| standbys(view) == [2, 2, 2, 1]).await;
    assert!(old[0].admin().can_stop(1).await.is_err(), "it has the last member of the build in charge");
    assert_eq!(account::<lossy::Account>(&worse, &keys[0]).call(Act::Pay(keys[0].clone(), 1)).await?, 1);
    assert_eq!(account::<lossy::Account>(&worse, &key_in(3, 4)).call(Act::Pay(keys[0].clone(), 1)).await?, 10);
    Ok(())
}

#[actix_rt::test]
async fn earlier_build_starts_again_after_a_restart_with_one_that_would_lose_values() -> Outcome {
    let site = Site::of(1)?;
    let options = EntityOptions::new(2);
    let mut old = found(&site, 1, &options).await?;
    let [used, unused] = [0, 1].map(|shard| key_in(shard, 2));
    account::<old::Account>(&old[0], &used).call(Act::Pay(used.clone(), 1)).await?;
    let bad = replace_last::<lossy::Bank>(&mut old, site.host(1).executable(LOSSY), &options).await?;
    assert_eq!(account::<lossy::Account>(&bad, &unused).ask(Sum).await?, 0);
    let says_why = |view: &ClusterView| view.shards[0].detail.as_ref().is_some_and(|text| text.contains("`fees`"));
    assert!(view_when(bad.admin(), says_why).await.shards[0].problems.contains(&ShardProblem::CannotApply));
    assert_eq!(bad.admin().directory().status().commands_version, 0);
    bad.shutdown().await;

    let earlier = start::<old::Bank>(site.host(1).executable(OLD), &options).await?;
    assert_eq!(account::<old::Account>(&earlier, &used).ask(Sum).await?, 1);
    assert_eq!(account::<old::Account>(&earlier, &unused).call(Act::Pay(used, 1)).await?, 1);
    Ok(())
}

#[actix_rt::test]
async fn restart_of_all_hosts_lets_each_shard_switch_and_the_version_rise() -> Outcome {
    let site = Site::of(3)?;
    let options = EntityOptions::new(3);
    let old = found(&site, 3, &options).await?;
    account::<old::Account>(&old[0], "ada").call(old::Credit::Of { amount: 7 }).await?;
    join_all(old.iter().map(EntityHost::shutdown)).await;
    let next = try_join_all((1..=3).map(|id| start::<lossy::Bank>(site.host(id).executable(LOSSY), &options))).await?;
    // The stored fees are zero, and their field is renamed.
    let value = eventually_async("a shard names the value that accepts the loss", async || {
        let reason =
            builds(next[0].admin()).into_iter().filter_map(|its| its.not_ready).find(|it| it.contains("`fees`"));
        let is_settled = builds(next[0].admin()).iter().all(|its| !its.is_standby);
        reason.and_then(|text| Some(text.rsplit(' ').next()?.to_owned())).or(is_settled.then(String::new))
    })
    .await;
    join_all(next.iter().map(EntityHost::shutdown)).await;
    let accepting =
        (1..=3).map(|id| start::<lossy::Bank>(site.host(id).executable(LOSSY).accept_replay(&value), &options));
    let next = try_join_all(accepting).await?;
    in_time(next[0].entities().with_timeout(PATIENCE).wait_for_version(1)).await?;
    assert_eq!(account::<lossy::Account>(&next[0], "ada").ask(Credits).await?, [7]);
    join_all(next.iter().map(|host| wait_until_ready(host.admin()))).await;
    Ok(())
}

#[actix_rt::test]
async fn shard_that_has_panicked_is_handed_over_to_a_corrected_build() -> Outcome {
    let site = Site::of(3)?;
    let options = EntityOptions::new(2);
    let old = found(&site, 3, &options).await?;
    let keys = [0, 1].map(|shard| key_in(shard, 2));
    for key in &keys {
        account::<old::Account>(&old[0], key).call(Act::Pay(key.clone(), 1)).await?;
    }
    let failing = old[0].entities().with_timeout(Duration::from_secs(2)).entity::<old::Account>(&keys[0]);
    assert!(failing.call(Act::Fail).await.is_err());
    let view = view_when(old[0].admin(), |view| view.shards[0].problems.contains(&ShardProblem::Stopped)).await;
    let name = view.shards[1].build_in_charge.clone().unwrap_or_else(|| builds(old[0].admin())[0].own.clone());
    let has_failed = |host: &EntityHost<old::Bank>| {
        host.admin()
            .host()
            .admins()
            .iter()
            .any(|member| futures_util::FutureExt::now_or_never(member.stopped()).is_some())
    };
    let giver =
        eventually_async("a member has failed", async || (1..).zip(&old).find(|(_, host)| has_failed(host))).await.0;
    join_all(old.iter().map(EntityHost::shutdown)).await;

    let handing_over = start::<old::Bank>(site.host(giver).executable(OLD).only_hand_over(), &options).await?;
    let others = (1..=3).filter(|id| *id != giver);
    let corrected = others.map(|id| start::<new::Bank>(site.host(id).executable(NEW).accept_replay(&name), &options));
    let corrected = try_join_all(corrected).await?;
    let fees = try_join_all(keys.iter().map(|key| account::<new::Account>(&corrected[0], key).ask(Sum))).await?;
    assert_eq!(fees, [11, 1], "only the failed command has the new fee");
    drop(handing_over);
    Ok(())
}

#[actix_rt::test]
async fn salvage_at_a_standby_runs_no_command_of_the_build_in_charge() -> Outcome {
    let site = Site::of(3)?;
    let options = EntityOptions::new(1);
    // The standby would fetch a quiet snapshot, and then lack no command.
    let mut old = found_hosts((1..=3).map(|id| site.host(id).snapshot_every(1_000_000)), &options).await?;
    let canary = replace_last::<new::Bank>(&mut old, site.host(3).executable(NEW), &options).await?;
    wait_until_ready(canary.admin()).await;
    let member = canary.admin().host().admins().remove(1);
    let before = member.status().last_log_index;
    account::<old::Account>(&old[0], "ada").call(Act::Pay("ada".into(), 1)).await?;
    old[0].admin().wait_until_delivered().await?;
    let last = old[0].admin().host().admins()[1].status().last_log_index;
    wait_until(|| member.status().last_log_index >= last.max(before.next())).await;
    canary.admin().directory().with_timeout(PATIENCE).snapshot().await?;
    canary.shutdown().await;
    join_all(old.iter().map(EntityHost::shutdown)).await;

    let alone = start::<new::Bank>(site.host(3).executable(NEW), &options).await?;
    let refusal = salvage(&alone.admin().with_timeout(PATIENCE)).await.err().ok_or("the standby has given a state")?;
    assert!(refusal.to_string().contains("Start this host with that build"), "{refusal}");
    alone.shutdown().await;
    let earlier = start::<old::Bank>(site.host(3).executable(OLD), &options).await?;
    let backup = salvage(&earlier.admin().with_timeout(PATIENCE)).await?;
    let restored = LocalEntityCluster::<new::Bank>::start(1, options).await?;
    let pieces = futures_util::stream::iter([Ok(backup.into())]);
    let report = restored.admin(1).restore(pieces, std::time::SystemTime::now()).await?.salvage.ok_or("no report")?;
    assert!(report.shards_lost.is_empty(), "{report:?}");
    assert_eq!(restored.node(1).with_timeout(PATIENCE).entity::<new::Account>("ada").ask(Sum).await?, 1);
    Ok(())
}

#[actix_rt::test]
async fn rollout_pauses_the_balancing_but_not_the_removal_of_a_host() -> Outcome {
    let site = Site::of(3)?;
    let options = EntityOptions::new(4);
    let mut old = found(&site, 3, &options).await?;
    let canary = replace_last::<new::Bank>(&mut old, site.host(3).executable(NEW).hold_switch(), &options).await?;
    wait_until_ready(canary.admin()).await;
    let admin = old[0].admin().with_timeout(PATIENCE);
    let added = start::<new::Bank>(site.host(4).join().executable(NEW), &options).await?;
    admin.add_host(4, "local:4").await?;
    admin.wait_for_share(4).await?;
    assert!(admin.shards().iter().all(|shard| !shard.members.contains(&4.into()) && shard.moving_to.is_none()));

    admin.remove_host(2).await?;
    let has_moved = |view: &ClusterView| view.shards.iter().all(|shard| shard.standbys == [3.into(), 4.into()]);
    view_when(&admin, has_moved).await;
    assert_eq!(account::<new::Account>(&added, "ada").call(Act::Pay("bob".into(), 1)).await?, 1);
    Ok(())
}

#[actix_rt::test]
async fn existing_shards_get_their_first_build_in_charge_when_the_limit_is_lifted() -> Outcome {
    let site = Site::of(1)?;
    let options = EntityOptions::new(2);
    let held = start::<old::Bank>(site.host(1).executable(OLD).commands_version_max(0), &options).await?;
    account::<old::Account>(&held, "ada").call(Act::Pay("bob".into(), 1)).await?;
    assert!(builds(held.admin()).iter().all(|its| its.in_charge.is_none()));
    held.shutdown().await;
    let host = start::<old::Bank>(site.host(1).executable(OLD), &options).await?;
    wait_until_in_charge(host.admin()).await;
    let directory = host.admin().directory().status();
    assert!(directory.builds.is_none() && directory.revision == revision::ONE_BUILD_BY_DEFAULT);
    Ok(())
}
