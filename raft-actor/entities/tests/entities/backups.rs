//! Backups of all shards, and restores.

use std::time::SystemTime;

use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{AdminError, BackupSummary, EntityAdmin};

use crate::office::*;

pub(crate) async fn back_up(admin: &EntityAdmin) -> Outcome<Vec<u8>> {
    Ok(admin.backup().await?.try_collect::<Vec<_>>().await?.concat())
}

pub(crate) async fn restore(cluster: &Cluster, backup: &[u8]) -> Result<BackupSummary, AdminError> {
    let chunks = backup.chunks(9_999).map(|chunk| Ok(Bytes::copy_from_slice(chunk)));
    cluster.admin(1).restore(stream::iter(chunks), SystemTime::now()).await
}

#[actix_rt::test]
async fn backup_under_load_restores_onto_another_number_of_hosts() -> Outcome {
    let old = Cluster::start(3, EntityOptions::new(5)).await?;
    let archive = office(&old, 1).entity::<Archive>("a");
    let large = Bytes::from(vec![7; 2_000_000]);
    archive.call(Paper(large.clone())).await?;
    let backup = under_load(&office(&old, 1), back_up(old.admin(2))).await?;
    let lost = archive.call_stamped(Paper("lost".into())).await?.index;
    assert!(matches!(restore(&old, &backup).await, Err(AdminError::NotEmpty { has_this_backup: false, .. })));
    old.shutdown().await;

    for hosts in [1, 4] {
        let new = Cluster::start(hosts, EntityOptions::new(5)).await?;
        assert_eq!(restore(&new, &backup).await?.size_bytes, backup.len() as u64);
        assert!(matches!(restore(&new, &backup).await, Err(AdminError::NotEmpty { has_this_backup: true, .. })));
        check_payments(&new, hosts).await?;
        let archive = office(&new, 1).entity::<Archive>("a");
        assert!(archive.call_stamped(Paper("new".into())).await?.index > lost);
        let papers = archive.follow(LogIndex::ZERO, PapersAfter).take(2).map_ok(|paper| paper.event);
        assert!(in_time(papers.try_collect::<Vec<_>>()).await? == [large.clone(), "new".into()]);
        assert!(matches!(
            in_time(archive.follow(lost, PapersAfter).next()).await,
            Some(Err(FollowError::Compacted(_)))
        ));
        new.shutdown().await;
    }
    Ok(())
}

#[actix_rt::test]
async fn failed_restore_serves_nothing_and_can_be_repeated() -> Outcome {
    let start = |shards| Cluster::start(1, EntityOptions::new(shards));
    let (old, new, other) = tokio::try_join!(start(2), start(2), start(3))?;
    office(&old, 1).entity::<Desk>("ada").call(add(5)).await?;
    let earlier = old.admin(1).backup().await?;
    let backup = back_up(old.admin(1)).await?;
    assert!(matches!(earlier.try_collect::<Vec<_>>().await, Err(AdminError::Superseded { .. })));
    assert!(matches!(restore(&other, &backup).await, Err(AdminError::OtherShardCount { backup: 2, cluster: 3, .. })));

    assert!(matches!(restore(&new, &backup[..backup.len() - 1]).await, Err(AdminError::BadBackup { .. })));
    let ada = office(&new, 1).entity::<Desk>("ada");
    assert!(matches!(ada.call(add(1)).await, Err(EntityError::Restoring { .. })));
    assert_eq!(restore(&new, &backup).await?.entities, 1);
    assert_eq!(ada.ask(Balance).await?, 5);
    Ok(())
}

#[actix_rt::test]
async fn restore_that_races_with_calls_changes_all_or_nothing() -> Outcome {
    let old = Cluster::start(1, EntityOptions::new(8)).await?;
    let keys = Vec::from_iter((0..8).rev().map(|shard| key_in(shard, 8)));
    try_join_all(keys.iter().map(|key| office(&old, 1).entity::<Desk>(key).call(add(100)))).await?;
    let backup = back_up(old.admin(1)).await?;
    for reads_first in [0, 2, 4, 8, 16] {
        let new = Cluster::start(1, EntityOptions::new(8)).await?;
        let desks = Vec::from_iter(keys.iter().map(|key| office(&new, 1).entity::<Desk>(key)));
        let client = async {
            let mut was_closed = false;
            for _ in 0..reads_first {
                was_closed |= desks[7].ask(Balance).await.is_err();
            }
            (was_closed, desks[0].call(add(1)).await.is_ok())
        };
        let (restored, (was_closed, was_accepted)) = tokio::join!(restore(&new, &backup), client);
        assert!(restored.is_ok() || (was_accepted && !was_closed), "{restored:?}");
        let sum: i64 = try_join_all(desks.iter().map(|desk| desk.ask(Balance))).await?.iter().sum();
        assert_eq!(sum, 800 * i64::from(restored.is_ok()) + i64::from(was_accepted));
    }
    Ok(())
}
