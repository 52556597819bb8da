//! Hosts and clients on TCP.

use futures_util::future::try_join_all;
use raft_actor::transport::Transport;
use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;
use raft_transport::{RemoteClient, Tcp};

use crate::office::*;

/// Starts hosts, of which only one holds each shard.
async fn start(hosts: usize, shards: u32) -> Outcome<(Vec<EntityHost<Office>>, Vec<String>)> {
    let ports = (0..hosts).map(|_| Tcp::bind("127.0.0.1:0")).collect::<Result<Vec<_>, _>>()?;
    let addresses: Vec<_> = ports.iter().map(|port| port.address().to_string()).collect();
    let hosts = try_join_all((1..).zip(ports).map(|(id, port)| {
        let host = RaftHost::builder()
            .node(id)
            .cluster("office")
            .in_memory()
            .transport(port)
            .peers((1..).zip(addresses.clone()));
        EntityHost::start(host, EntityOptions::new(shards).replicas(1))
    }))
    .await?;
    hosts[0].admin().wait_until_balanced().await?;
    Ok((hosts, addresses))
}

#[actix_rt::test]
async fn remote_client_finds_all_shards_from_one_address_and_follows_their_moves() -> Outcome {
    let (hosts, addresses) = start(3, 6).await?;
    let client = RemoteClient::<Desk>::connect("office", [addresses[0].clone()]).await?;
    let office = Entities::through(&client).await?.with_timeout(PATIENCE);
    under_load(&office, async { Ok(hosts[1].admin().remove_host(1).await?) }).await?;
    hosts[0].shutdown().await;
    for shard in 0..6 {
        assert_eq!(office.entity::<Desk>(key_in(shard, 6)).call(add(1)).await?, 1);
    }
    Ok(())
}

#[actix_rt::test]
async fn large_results_of_one_batch_reach_another_host() -> Outcome {
    let (hosts, _) = start(2, 1).await?;
    for host in &hosts {
        let desk = host.entities().with_timeout(PATIENCE).entity::<Desk>("a");
        let pages = try_join_all((0..260).map(|_| desk.call(Print(200_000)))).await?;
        assert!(pages.iter().all(|page| page.len() == 200_000));
    }
    Ok(())
}
