//! The life of one entity.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt};
use raft_actor_entities::prelude::*;

use crate::builds::first::{Mall, Note, Shop};
use crate::builds::{Act, Events, Sum};
use crate::office::*;

#[actix_rt::test]
async fn entity_exists_from_its_first_command_until_it_deletes_itself() -> Outcome {
    let cluster = Cluster::start(3, EntityOptions::new(1)).await?;
    let ada = office(&cluster, 2).entity::<Desk>("ada");
    let count = async || cluster.admin(1).activity(0).await.map(|shard| shard.entities);
    assert_eq!((ada.ask(Balance).await?, count().await?), (0, 0));
    assert_eq!((ada.call(add(5)).await?, count().await?), (5, 1));
    ada.call(Steps(vec![Step::After(Duration::ZERO, add(100).0), Step::Delete])).await?;
    assert_eq!((ada.ask(Balance).await?, count().await?), (0, 0));
    ada.call(Steps(vec![Step::After(Duration::from_millis(50), add(1).0)])).await?;
    assert_eq!(in_time(ada.ask_until(Balance, |balance| *balance > 0)).await?, 1, "the old timer is gone");
    Ok(())
}

#[actix_rt::test]
async fn timers_fire_once_after_all_hosts_have_restarted() -> Outcome {
    let mut cluster = Cluster::start(3, EntityOptions::new(4)).await?;
    let timer = Steps(vec![Step::After(Duration::from_secs(1), pay("sum").0)]);
    try_join_all((0..300).map(|key| office(&cluster, 1).entity::<Desk>(key.to_string()).call(timer.clone()))).await?;
    for host in 1..=3 {
        cluster.stop(host).await;
    }
    for host in 1..=3 {
        cluster.restart(host).await?;
    }
    let sum = office(&cluster, 3).entity::<Desk>("sum");
    in_time(sum.ask_until(Balance, |sum| *sum >= 300)).await?;
    cluster.wait_until_delivered().await?;
    assert_eq!(sum.ask(Balance).await?, 300);
    Ok(())
}

#[actix_rt::test]
async fn each_call_of_a_batch_has_its_own_result_and_index() -> Outcome {
    let cluster = Cluster::start(3, EntityOptions::new(1)).await?;
    let mut results =
        try_join_all((0..2_000).map(|call| office(&cluster, 1 + call % 3).entity::<Desk>("").call_stamped(add(1))))
            .await?;
    results.sort_by_key(|result| result.index);
    results.dedup_by_key(|result| result.index);
    assert!(results.iter().map(|result| result.value).eq(1..=2_000));
    Ok(())
}

#[actix_rt::test]
async fn bad_requests_fail_alone() -> Outcome {
    assert!(
        Cluster::start(1, EntityOptions::new(0))
            .await
            .is_err_and(|error| error.to_string().contains("1 to 4096 shards"))
    );
    let mut cluster = Cluster::start(1, EntityOptions::new(1)).await?;
    let desk = office(&cluster, 1).entity::<Desk>("a");
    let archive = office(&cluster, 1).entity::<Archive>("a");
    assert!(matches!(archive.call(Paper(vec![0; 9_000_000].into())).await, Err(EntityError::TooLarge { .. })));
    archive.call(Paper(vec![0; 7_999_000].into())).await?;
    desk.call(add(i64::MIN)).await?;
    assert!(matches!(desk.ask(Balance).await, Err(EntityError::QueryFailed { .. })));
    assert_eq!(desk.call(add(i64::MAX)).await?, -1);
    cluster.stop(1).await;
    assert!(matches!(desk.call(add(1)).await, Err(EntityError::HostStopped { .. })));
    assert!(matches!(desk.ask(Balance).await, Err(EntityError::HostStopped { .. })));
    Ok(())
}

#[actix_rt::test]
async fn panic_names_its_entity_and_stops_only_its_shard() -> Outcome {
    let cluster = Cluster::start(1, EntityOptions::new(2)).await?;
    let [faulty, other] = [0, 1].map(|shard| office(&cluster, 1).entity::<Desk>(key_in(shard, 2)));
    let stopped = cluster.admin(1).host().admins()[1].stopped();
    drop(faulty.call(Steps(vec![Step::Add(i64::MAX); 2])));
    let reason = in_time(stopped).await.to_string();
    assert!(reason.contains(&format!("the sum fits (in the entity desk {:?})", faulty.key())), "{reason}");
    assert_eq!(other.call(add(1)).await?, 1);
    Ok(())
}

#[actix_rt::test]
async fn events_and_jobs_outlive_their_entity_and_a_restore_repeats_no_id() -> Outcome {
    let start = || LocalEntityCluster::<Mall>::start(1, EntityOptions::new(1));
    let (old, new) = tokio::try_join!(start(), start())?;
    let [shop, restored] = [&old, &new].map(|cluster| cluster.node(1).with_timeout(PATIENCE).entity::<Shop>("a"));
    let opened = shop.call_stamped(Act::Ring(7)).await?.index;
    for act in [Act::Close(2), Act::Ring(8), Act::Close(0)] {
        shop.call(act).await?;
    }
    let seen = shop.follow(opened, Events::<Note>::after).map(|next| match next {
        Ok(note) => Ok(note.event.number),
        Err(error) => Err(matches!(error, FollowError::Compacted(_))),
    });
    assert_eq!(in_time(seen.collect::<Vec<_>>()).await, [Ok(0), Ok(1), Err(true)]);
    assert_eq!((shop.ask(Sum).await?, old.admin(1).activity(0).await?.entities), (0, 0));

    new.admin(1).restore(old.admin(1).backup().await?.map_err(std::io::Error::other), SystemTime::now()).await?;
    assert!(matches!(
        restored.follow(opened, Events::<Note>::after).next().await,
        Some(Err(FollowError::Compacted(_)))
    ));
    let jobs = Arc::new(Mutex::new(BTreeMap::new()));
    let done = Arc::clone(&jobs);
    actix::spawn(restored.deliver_to(DeliveryOptions::default(), move |job: Delivery<u64>| {
        done.lock().unwrap().insert(job.id, job.message);
        async { Ok::<(), Retry>(()) }
    }));
    for _ in 0..3 {
        restored.call(Act::Close(1)).await?;
        in_time(restored.ask_until(AskOutbox::<u64>::default(), |jobs| jobs.pending == 0)).await?;
    }
    assert_eq!(Vec::from_iter(jobs.lock().unwrap().values().copied()), [7, 0, 1, 8, 0, 0, 0]);
    assert_eq!(new.admin(1).activity(0).await?.entities, 0);
    Ok(())
}
