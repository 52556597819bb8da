//! Hosts and clients on TCP.

use futures_util::future::try_join_all;
use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;
use raft_test_clusters::TcpCluster;
use raft_transport::RemoteClient;

use crate::office::*;

/// Starts hosts, of which only one holds each shard.
async fn start(hosts: u64, shards: u32) -> Outcome<TcpCluster<EntityHost<Office>>> {
    let options = || EntityOptions::new(shards).replicas(1);
    let hosts = TcpCluster::new("office", hosts);
    let hosts = hosts.found(async |host| EntityHost::start(host.in_memory(), options()).await).await;
    hosts.host(1).admin().wait_until_balanced().await?;
    Ok(hosts)
}

#[actix_rt::test]
async fn remote_client_finds_all_shards_from_one_address_and_follows_their_moves() -> Outcome {
    let hosts = start(3, 6).await?;
    let client = RemoteClient::<Desk>::connect("office", [hosts.address(1)]).await?;
    let office = Entities::through(&client).await?.with_timeout(PATIENCE);
    under_load(&office, async { Ok(hosts.host(2).admin().remove_host(1).await?) }).await?;
    hosts.host(1).shutdown().await;
    for shard in 0..6 {
        assert_eq!(office.entity::<Desk>(key_in(shard, 6)).call(add(1)).await?, 1);
    }
    Ok(())
}

#[actix_rt::test]
async fn large_results_of_one_batch_reach_another_host() -> Outcome {
    let hosts = start(2, 1).await?;
    for host in hosts.running.values() {
        let desk = host.entities().with_timeout(PATIENCE).entity::<Desk>("a");
        let pages = try_join_all((0..260).map(|_| desk.call(Print(200_000)))).await?;
        assert!(pages.iter().all(|page| page.len() == 200_000));
    }
    Ok(())
}
