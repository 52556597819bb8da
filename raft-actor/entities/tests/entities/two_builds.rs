//! Upgrades and rollbacks between builds whose messages differ.

use std::time::SystemTime;

use futures_util::future::{join_all, try_join_all};
use futures_util::stream;
use raft_actor::{HostBuilder, revision};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{AdminError, EntityHost, EntityTypes, MessageState};
use raft_test_support::wait::wait_until;

use crate::backups::back_up;
use crate::builds::{Act, Refund, Site, Sum, first, second, third};
use crate::office::{Outcome, PATIENCE, in_time, key_in};

async fn start<T: EntityTypes>(host: HostBuilder, options: EntityOptions) -> Outcome<(EntityHost<T>, Entities<T>)> {
    let host = EntityHost::start(host, options).await?;
    Ok((host.clone(), host.entities().with_timeout(PATIENCE)))
}

fn short_queue() -> EntityOptions {
    EntityOptions::new(1).queue_bytes_max(1_000)
}

/// Pays with the first build until the queue has been full. Returns how many payments were accepted.
async fn overload(host: HostBuilder) -> Outcome<i64> {
    let (host, mall) = start::<first::Mall>(host, short_queue()).await?;
    let mut results = Vec::new();
    while results.iter().all(Result::is_ok) {
        results.extend(join_all((0..200).map(|_| mall.entity::<first::Shop>("a").call(Act::Pay("b".into())))).await);
    }
    assert!(results.iter().all(|result| matches!(result, Ok(()) | Err(EntityError::QueueFull { .. }))));
    host.admin().wait_until_delivered().await?;
    host.shutdown().await;
    Ok(results.iter().flatten().count() as i64)
}

async fn check_with_second_build(site: &Site, paid: i64) -> Outcome {
    let (host, mall) = start::<second::Mall>(site.host(1), short_queue()).await?;
    let [payer, payee] = ["a", "b"].map(|key| mall.entity::<second::Shop>(key));
    payer.call(Act::Pay("b".into())).await?;
    host.admin().wait_until_delivered().await?;
    assert_eq!([payer.ask(Sum).await?, payee.ask(Sum).await?], [-paid - 1, paid + 1]);
    Ok(())
}

#[actix_rt::test]
async fn longer_messages_undo_no_answered_call() -> Outcome {
    let site = Site::of(1)?;
    check_with_second_build(&site, overload(site.host(1)).await?).await
}

#[actix_rt::test]
async fn log_of_the_old_rules_stops_a_changed_build_and_is_purged_by_the_same_one() -> Outcome {
    let site = Site::of(1)?;
    let paid = overload(site.host(1).commands_version_max(0)).await?;
    // The builds with the old rules have kept no record of their states.
    site.remove_files(1, "state-record")?;
    let (host, _) = start::<second::Mall>(site.host(1), short_queue()).await?;
    let reason = in_time(host.admin().host().admins()[1].stopped()).await.to_string();
    assert!(reason.contains("has lost a part of its history"), "{reason}");
    host.shutdown().await;

    let (host, _) = start::<first::Mall>(site.host(1), short_queue()).await?;
    let shard = host.admin().host().admins().remove(1);
    let end = shard.status().last_log_index;
    wait_until(|| shard.status().revision >= 2 && shard.status().first_log_index >= end.prev().prev()).await;
    host.shutdown().await;
    check_with_second_build(&site, paid).await
}

#[actix_rt::test]
async fn new_cluster_gets_the_newest_revision_and_an_existing_one_only_that_of_its_shards() -> Outcome {
    let new = Site::of(3)?;
    let existing = Site::of(3)?;
    for (site, version_max, expected) in
        [(&new, u32::MAX, revision::NEWEST), (&existing, 0, 0), (&existing, u32::MAX, revision::ONE_BUILD_BY_DEFAULT)]
    {
        let builders = (1..=3).map(|id| site.host(id).commands_version_max(version_max));
        let hosts = try_join_all(builders.map(|host| start::<first::Mall>(host, EntityOptions::new(2)))).await?;
        hosts[0].0.admin().wait_until_balanced().await?;
        let members = Vec::from_iter(hosts.iter().flat_map(|(host, _)| host.admin().host().admins()));
        wait_until(|| members.iter().all(|member| member.status().revision >= expected)).await;
        hosts[0].1.entity::<first::Shop>("a").call(Act::Pay("b".into())).await?;
        assert!(members.iter().all(|member| member.status().revision == expected));
        join_all(hosts.iter().map(|(host, _)| host.shutdown())).await;
    }
    Ok(())
}

#[actix_rt::test]
async fn one_old_host_holds_all_shards_back_and_allows_a_rollback() -> Outcome {
    let site = Site::of(4)?;
    let options = || EntityOptions::new(4);
    let (last, mall) = start::<first::Mall>(site.host(4), options()).await?;
    let pay_all = async |round: i64| -> Outcome {
        try_join_all((0..4).map(|from| mall.entity::<first::Shop>(key_in(from, 4)).call(Act::Pay("b".into())))).await?;
        assert_eq!(in_time(mall.entity::<first::Shop>("b").ask_until(Sum, |sum| *sum >= 4 * round)).await?, 4 * round);
        Ok(())
    };
    let new = try_join_all((1..4).map(|id| start::<third::Mall>(site.host(id), options()))).await?;
    pay_all(1).await?;
    for (host, _) in &new {
        assert!(host.admin().host().admins().iter().all(|member| member.status().commands_version == 0));
        host.shutdown().await;
    }
    let old = try_join_all((1..4).map(|id| start::<first::Mall>(site.host(id), options()))).await?;
    pay_all(2).await?;
    join_all(old.iter().map(|(host, _)| host).chain([&last]).map(EntityHost::shutdown)).await;

    let new = try_join_all((1..=4).map(|id| start::<third::Mall>(site.host(id), options()))).await?;
    in_time(new[0].1.wait_for_version(1)).await?;
    let _late = start::<first::Mall>(site.host(5).join(), options()).await?;
    let admin = new[0].0.admin();
    admin.add_host(5, "local:5").await?;
    assert!(admin.with_timeout(std::time::Duration::from_secs(2)).wait_until_balanced().await.is_err());
    assert!(
        admin.shards().iter().all(|shard| shard
            .moving_to
            .iter()
            .flatten()
            .chain(&shard.members)
            .all(|host| host.get() != 5))
    );
    Ok(())
}

#[actix_rt::test]
async fn unreadable_message_blocks_nothing_and_arrives_after_the_upgrade() -> Outcome {
    let site = Site::of(2)?;
    let options = || EntityOptions::new(2).replicas(1);
    let (new, mall) = start::<third::Mall>(site.host(1), options()).await?;
    let (old, _) = start::<first::Mall>(site.host(2), options()).await?;
    new.admin().wait_until_balanced().await?;
    let to = u32::from(new.admin().shards()[1].members[0].get() == 2);
    let [sender, receiver] = [1 - to, to].map(|shard| mall.entity::<third::Shop>(key_in(shard, 2)));
    try_join_all([Act::Pay, Act::SendRefund, Act::Pay].map(|act| sender.call(act(receiver.key().into())))).await?;
    new.admin().wait_until_delivered().await?;
    let kept = new.admin().messages(to).await?.groups.remove(0);
    assert_eq!(
        (receiver.ask(Sum).await?, kept.state, &*kept.kind, kept.count),
        (2, MessageState::Unreadable, "refund", 1)
    );
    old.shutdown().await;
    let _upgraded = start::<third::Mall>(site.host(2), options()).await?;
    assert_eq!(in_time(receiver.ask_until(Sum, |sum| *sum > 2)).await?, 102);
    Ok(())
}

#[actix_rt::test]
async fn backup_with_an_unknown_command_keeps_the_old_build_out() -> Outcome {
    let new = LocalEntityCluster::<second::Mall>::start(1, short_queue()).await?;
    new.node(1).with_timeout(PATIENCE).entity::<second::Shop>("a").call(Refund).await?;
    let backup = back_up(new.admin(1)).await?;
    let old = LocalEntityCluster::<first::Mall>::start(1, short_queue()).await?;
    let restored = old.admin(1).restore(stream::iter([Ok(backup.into())]), SystemTime::now()).await;
    assert!(matches!(restored, Err(AdminError::OtherBuild { .. })), "{restored:?}");
    Ok(())
}

#[actix_rt::test]
async fn backup_with_new_keys_waits_until_no_host_holds_the_revision_back() -> Outcome {
    let new = LocalEntityCluster::<first::Mall>::start(1, short_queue()).await?;
    let pay = async |mall: &Entities<first::Mall>| {
        mall.entity::<first::Shop>("a").once(Some("bill")).call(Act::Pay("b".into())).await
    };
    pay(&new.node(1).with_timeout(PATIENCE)).await?;
    let backup = back_up(new.admin(1)).await?;
    let site = Site::of(1)?;
    let restore = async |host: &EntityHost<first::Mall>| {
        host.admin().with_timeout(PATIENCE).restore(stream::iter([Ok(backup.clone().into())]), SystemTime::now()).await
    };
    let (held, _) = start::<first::Mall>(site.host(1).commands_version_max(0), short_queue()).await?;
    assert!(matches!(restore(&held).await, Err(AdminError::OtherBuild { .. })));
    held.shutdown().await;

    let (host, mall) = start::<first::Mall>(site.host(1), short_queue()).await?;
    let members = host.admin().host().admins();
    wait_until(|| members.iter().all(|member| member.status().revision >= revision::JOB_CONTROL)).await;
    restore(&host).await?;
    pay(&mall).await?;
    assert_eq!(mall.entity::<first::Shop>("a").ask(Sum).await?, -1);
    Ok(())
}
