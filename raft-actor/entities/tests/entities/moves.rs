//! Shards that move while they serve.

use std::time::Duration;

use raft_actor_entities::AdminError;
use raft_actor_entities::prelude::*;
use raft_test_support::wait::wait_until;

use crate::office::*;

fn shards_on(cluster: &Cluster, host: u64) -> usize {
    cluster.admin(1).shards().iter().filter(|shard| shard.members.contains(&host.into())).count()
}

#[actix_rt::test]
async fn cluster_grows_from_one_host_and_shards_return_to_their_old_hosts() -> Outcome {
    let mut cluster = Cluster::start(1, EntityOptions::new(4)).await?;
    assert!(matches!(cluster.admin(1).remove_host(1).await, Err(AdminError::LastHost(_))));
    let waiter = actix_rt::spawn(office(&cluster, 1).entity::<Desk>("end").ask_until(Balance, |balance| *balance > 0));
    under_load(&office(&cluster, 1), async {
        for host in 2..=4 {
            cluster.add_host(host).await?;
        }
        // Each host keeps the directory and three shards.
        wait_until(|| {
            (1..=4).all(|host| shards_on(&cluster, host) == 3 && cluster.admin(host).host().groups().len() == 4)
        })
        .await;
        cluster.admin(1).remove_host(4).await?;
        assert_eq!([1, 2, 3, 4].map(|host| shards_on(&cluster, host)), [4, 4, 4, 0]);
        Ok(())
    })
    .await?;
    office(&cluster, 2).entity::<Desk>("end").call(add(7)).await?;
    assert_eq!(in_time(waiter).await??, 7);
    check_payments(&cluster, 3).await
}

#[actix_rt::test]
async fn shards_of_a_dead_host_are_rebuilt_and_it_gets_a_share_when_it_returns() -> Outcome {
    let mut cluster = Cluster::start(4, EntityOptions::new(4).rebuild_after(Duration::from_secs(3))).await?;
    under_load(&office(&cluster, 1), async {
        cluster.network().isolate(4);
        wait_until(|| shards_on(&cluster, 4) == 0).await;
        cluster.stop(4).await;
        cluster.network().rejoin(4);
        cluster.restart(4).await?;
        wait_until(|| shards_on(&cluster, 4) == 3).await;
        Ok(())
    })
    .await?;
    check_payments(&cluster, 4).await
}

#[actix_rt::test]
async fn requests_go_on_while_the_directory_has_no_leader() -> Outcome {
    let mut cluster = Cluster::start(4, EntityOptions::new(4).replicas(1)).await?;
    let hosts: Vec<_> = cluster.admin(1).shards().iter().map(|shard| shard.members[0]).collect();
    let founded = cluster.admin(hosts[0]).directory().status().last_applied;
    cluster.admin(hosts[0]).wait_until_balanced().await?;
    wait_until(|| cluster.admin(hosts[0]).directory().status().snapshot_index >= founded).await;
    cluster.stop(hosts[2]).await;
    cluster.stop(hosts[3]).await;
    wait_until(|| cluster.admin(hosts[0]).directory().status().leader_id.is_none()).await;
    cluster.restart(hosts[0]).await?;
    let [payee, payer] = [0, 1].map(|shard| office(&cluster, hosts[0]).entity::<Desk>(key_in(shard, 4)));
    payer.call(pay(payee.key())).await?;
    assert_eq!(in_time(payee.ask_until(Balance, |balance| *balance > 0)).await?, 1);
    Ok(())
}

#[actix_rt::test]
async fn dead_host_that_never_joined_holds_up_only_the_caller_that_added_it() -> Outcome {
    let cluster = Cluster::start(2, EntityOptions::new(1).rebuild_after(Duration::from_secs(3))).await?;
    cluster.admin(1).add_host(3, "local:3").await?;
    cluster.admin(2).wait_until_balanced().await?;
    assert!(cluster.admin(1).with_timeout(Duration::from_millis(500)).wait_until_balanced().await.is_err());
    Ok(())
}
