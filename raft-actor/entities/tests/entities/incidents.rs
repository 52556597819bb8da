//! What the cluster shows when something has gone wrong, and the ways out.

use std::time::Duration;

use futures_util::TryStreamExt;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{AdminError, ClusterView, EntityAdmin, HostProblem, SalvageReport, ShardProblem};
use raft_test_support::wait::{eventually_async, wait_until};

use crate::backups::{back_up, restore};
use crate::office::*;

async fn view_when(admin: &EntityAdmin, holds: impl Fn(&ClusterView) -> bool) -> ClusterView {
    eventually_async("the view is as expected", async || admin.view().await.ok().filter(&holds)).await
}

fn is_healthy(view: &ClusterView) -> bool {
    view.shards.iter().all(|shard| shard.problems.is_empty()) && view.hosts.iter().all(|host| host.problem.is_none())
}

pub(crate) async fn salvage(admin: &EntityAdmin) -> Outcome<Vec<u8>> {
    Ok(admin.salvage().await?.try_collect::<Vec<_>>().await?.concat())
}

/// Salvages a cluster of two shards through host 1, and restores it.
async fn salvage_and_restore(old: Cluster) -> Outcome<(Cluster, SalvageReport)> {
    let backup = salvage(old.admin(1)).await?;
    old.shutdown().await;
    let new = Cluster::start(1, EntityOptions::new(2)).await?;
    let report = restore(&new, &backup).await?.salvage.ok_or("the backup has no report")?;
    Ok((new, report))
}

async fn balances(cluster: &Cluster) -> Outcome<[i64; 2]> {
    cluster.admin(1).wait_until_delivered().await?;
    let balance = |shard| office(cluster, 1).entity::<Desk>(key_in(shard, 2)).ask(Balance);
    Ok([balance(0).await?, balance(1).await?])
}

#[actix_rt::test]
async fn salvage_applies_the_whole_log_of_a_host_that_has_restarted_alone() -> Outcome {
    let mut old = Cluster::start(3, EntityOptions::new(2)).await?;
    for _ in 0..3 {
        office(&old, 1).entity::<Desk>(key_in(0, 2)).call(pay(&key_in(1, 2))).await?;
    }
    old.admin(1).wait_until_delivered().await?;
    for member in old.admin(1).host().admins() {
        member.with_timeout(PATIENCE).read_barrier().await?;
    }
    old.admin(1).directory().with_timeout(PATIENCE).snapshot().await?;
    old.stop(2).await;
    old.stop(3).await;
    old.restart(1).await?;
    let (new, report) = salvage_and_restore(old).await?;
    assert_eq!((report.shards_possibly_old, report.messages_in_doubt, report.silent_hosts.len()), (vec![0, 1], 0, 2));
    assert_eq!(balances(&new).await?, [-3, 3]);
    Ok(())
}

#[actix_rt::test]
async fn restored_cluster_goes_on_after_the_messages_of_a_lost_shard() -> Outcome {
    let mut old = Cluster::start(2, EntityOptions::new(2).replicas(1)).await?;
    let [kept, lost] = if old.admin(1).shards()[0].members == [1.into()] { [0, 1] } else { [1, 0] };
    let transfer =
        |cluster: &Cluster, from, to| office(cluster, 1).entity::<Desk>(key_in(from, 2)).call(pay(&key_in(to, 2)));
    for (from, to) in [(kept, lost), (kept, lost), (lost, kept)] {
        transfer(&old, from, to).await?;
    }
    old.admin(1).wait_until_delivered().await?;
    old.stop(2).await;
    transfer(&old, kept, lost).await?;
    let view =
        view_when(old.admin(1), |view| view.shards[kept as usize].problems.contains(&ShardProblem::OldMessage)).await;
    assert_eq!(
        (view.shards[kept as usize].oldest_message_to, view.shards[lost as usize].available),
        (Some(lost), false)
    );

    let (new, report) = salvage_and_restore(old).await?;
    let doubts = Vec::from_iter(report.doubts.iter().map(|doubt| (doubt.from, doubt.lost, doubt.unsent)));
    assert!(doubts.contains(&(kept, 2, 0)) && doubts.contains(&(lost, 0, 1)), "{doubts:?}");
    assert_eq!((report.shards_lost, report.shards_possibly_old, report.messages_in_doubt), (vec![lost], vec![], 3));
    transfer(&new, lost, kept).await?;
    let balances = balances(&new).await?;
    assert_eq!(
        [balances[kept as usize], balances[lost as usize]],
        [-1, 0],
        "the waiting payment and the new one arrive once"
    );
    Ok(())
}

#[actix_rt::test]
async fn panic_stops_one_shard_and_no_host_and_a_salvage_ends_in_front_of_it() -> Outcome {
    let old = Cluster::start(3, EntityOptions::new(2)).await?;
    let desk = old.node(1).with_timeout(Duration::from_secs(2)).entity::<Desk>(key_in(1, 2));
    office(&old, 1).entity::<Desk>(desk.key()).call(add(7)).await?;
    view_when(old.admin(1), is_healthy).await;
    assert!(desk.call(add(i64::MAX)).await.is_err() && old.admin(1).failed_calls() == 1);
    let view =
        view_when(old.admin(1), |view| view.shards[1].missing.len() == 3 && view.shards[0].problems.is_empty()).await;
    assert_eq!(view.shards[1].problems[0], ShardProblem::Stopped);
    assert!(view.shards[1].detail.as_ref().is_some_and(|detail| detail.contains("the sum fits")), "{view:?}");
    for host in 1..=3 {
        old.admin(host).check_ready().await?;
    }
    assert!(
        matches!(old.admin(2).wait_for_share(2).await, Err(AdminError::ShardsUnavailable { shards, .. }) if shards == [1])
    );
    drop(desk);
    let (new, report) = salvage_and_restore(old).await?;
    assert_eq!((report.shards_possibly_old, balances(&new).await?), (vec![1], [0, 7]));
    Ok(())
}

#[actix_rt::test]
async fn salvage_sets_the_message_aside_that_has_stopped_its_receiver() -> Outcome {
    let old = Cluster::start(1, EntityOptions::new(2)).await?;
    office(&old, 1).entity::<Desk>(key_in(1, 2)).call(add(7)).await?;
    office(&old, 1).entity::<Desk>(key_in(0, 2)).call(Steps(vec![Step::Send(key_in(1, 2), add(i64::MAX).0)])).await?;
    view_when(old.admin(1), |view| view.shards[1].problems.contains(&ShardProblem::Stopped)).await;
    let (new, report) = salvage_and_restore(old).await?;
    assert!(report.notes[0].contains("the sum fits") && report.notes[0].contains("aside"), "{report:?}");
    assert_eq!((balances(&new).await?, new.admin(1).activity(1).await?.set_aside_messages), ([0, 7], 1));
    Ok(())
}

#[actix_rt::test]
async fn salvage_at_a_host_that_has_missed_moves_finds_the_later_replicas() -> Outcome {
    let mut old = Cluster::start(3, EntityOptions::new(2).rebuild_after(Duration::from_secs(2))).await?;
    view_when(old.admin(3), is_healthy).await;
    old.admin(3).directory().with_timeout(PATIENCE).snapshot().await?;
    old.stop(3).await;
    old.add_host(4).await?;
    view_when(old.admin(4), |view| {
        view.shards.iter().all(|shard| shard.voters.contains(&4.into()) && shard.moving_to.is_none())
    })
    .await;
    office(&old, 4).entity::<Desk>(key_in(1, 2)).call(add(7)).await?;
    for member in old.admin(4).host().admins() {
        member.with_timeout(PATIENCE).read_barrier().await?;
    }
    old.stop(1).await;
    old.stop(2).await;
    old.restart(3).await?;
    view_when(old.admin(4), |view| view.hosts.iter().any(|host| host.id == 3.into() && host.answers)).await;
    let backup = match old.admin(3).salvage().await {
        Err(AdminError::OutdatedPlan { host, .. }) => salvage(old.admin(host)).await?,
        pages => pages?.try_collect::<Vec<_>>().await?.concat(),
    };
    let new = Cluster::start(1, EntityOptions::new(2)).await?;
    restore(&new, &backup).await?;
    assert_eq!(balances(&new).await?, [0, 7]);
    Ok(())
}

#[actix_rt::test]
async fn directory_chooses_a_leader_that_reaches_all_hosts() -> Outcome {
    let cluster = Cluster::start(3, EntityOptions::new(1)).await?;
    let leader = view_when(cluster.admin(1), |view| view.directory.leader_id.is_some())
        .await
        .directory
        .leader_id
        .ok_or("none")?;
    let [other, third] = [1, 2].map(|step| NodeId::from((leader.get() + step - 1) % 3 + 1));
    cluster.network().cut(leader, other);
    cluster.network().cut(other, leader);
    view_when(cluster.admin(other), |view| view.directory.leader_id == Some(third)).await;
    Ok(())
}

#[actix_rt::test]
async fn impatient_probe_does_not_declare_a_disk_hung() -> Outcome {
    let cluster = Cluster::start(3, EntityOptions::new(1)).await?;
    view_when(cluster.admin(1), is_healthy).await;
    for _ in 0..20 {
        let _ = cluster.admin(1).with_timeout(Duration::ZERO).check_ready().await;
        assert_ne!(cluster.admin(1).view().await?.hosts[0].problem, Some(HostProblem::DiskHangs));
    }
    Ok(())
}

#[actix_rt::test]
async fn backups_need_no_directory() -> Outcome {
    let old = Cluster::start(3, EntityOptions::new(2)).await?;
    view_when(old.admin(1), is_healthy).await;
    for host in 2..=3 {
        old.admin(host).directory().shutdown().await;
    }
    wait_until(|| old.admin(1).directory().status().leader_id.is_none()).await;
    assert_eq!(old.admin(1).view().await?.directory.leader_id, None);
    for balance in 1..=2 {
        office(&old, 1).entity::<Desk>(key_in(1, 2)).call(add(1)).await?;
        let new = Cluster::start(1, EntityOptions::new(2)).await?;
        restore(&new, &back_up(old.admin(1)).await?).await?;
        assert_eq!(balances(&new).await?, [0, balance]);
    }
    Ok(old.admin(1).check_ready().await?)
}

#[actix_rt::test]
async fn calls_and_messages_go_around_a_cut_link() -> Outcome {
    let cluster = Cluster::start(3, EntityOptions::new(2).replicas(1)).await?;
    let [one, other] = [0, 1].map(|shard| cluster.admin(1).shards()[shard].members[0]);
    cluster.network().cut(one, other);
    cluster.network().cut(other, one);
    let [payer, payee] = [0, 1].map(|shard| office(&cluster, one).entity::<Desk>(key_in(shard, 2)));
    payer.call(pay(payee.key())).await?;
    assert_eq!(in_time(payee.ask_until(Balance, |balance| *balance > 0)).await?, 1);
    assert_eq!(payee.call(add(1)).await?, 2);
    let detours = |view: &ClusterView| view.hosts.iter().filter_map(|host| host.reached_through).count();
    view_when(cluster.admin(one), |view| detours(view) == 1 && view.shards.iter().all(|shard| shard.available)).await;
    cluster.network().heal(one, other);
    cluster.network().heal(other, one);
    view_when(cluster.admin(one), |view| detours(view) == 0).await;
    Ok(())
}

#[actix_rt::test]
async fn host_that_never_joined_holds_up_no_other_addition() -> Outcome {
    let mut cluster = Cluster::start(1, EntityOptions::new(2)).await?;
    cluster.admin(1).add_host(9, "local:9").await?;
    cluster.restart(2).await?;
    assert_eq!(cluster.admin(2).check_ready().await.map_err(|fault| fault.error), Err("not_member"));
    cluster.admin(1).add_host(2, "local:2").await?;
    cluster.admin(1).wait_for_share(2).await?;
    assert!(cluster.admin(1).shards().iter().all(|shard| shard.members == [1, 2].map(NodeId::from)));
    Ok(())
}

#[actix_rt::test]
async fn operator_moves_a_shard_and_chooses_its_leader() -> Outcome {
    let cluster = Cluster::start(4, EntityOptions::new(4)).await?;
    let members = view_when(cluster.admin(1), is_healthy).await.shards.remove(0).voters;
    let to = (1..=4).map(NodeId::from).find(|host| !members.contains(host)).ok_or("all hosts hold it")?;
    assert!(matches!(cluster.admin(1).choose_leader(0, to).await, Err(AdminError::CannotPlace { .. })));
    cluster.admin(1).move_shard(0, members[0], to).await?;
    cluster.admin(1).wait_until_balanced().await?;
    view_when(cluster.admin(1), is_healthy).await;
    cluster.admin(1).choose_leader(0, to).await?;
    cluster.admin(1).wait_until_balanced().await?;
    let view =
        view_when(cluster.admin(1), |view| view.hosts.iter().all(|host| (host.shards, host.leads) == (3, 1))).await;
    assert!(view.shards[0].leader_id == Some(to) && !view.shards[0].voters.contains(&members[0]), "{view:?}");
    Ok(())
}
