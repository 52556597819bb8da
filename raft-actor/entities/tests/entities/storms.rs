//! Messages that the operator sets aside.

use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use raft_actor_entities::prelude::*;
use raft_actor_entities::{MessageFilter, MessageState};

use crate::office::*;

#[actix_rt::test]
async fn storm_stops_at_the_ceiling_and_the_operator_ends_it() -> Outcome {
    let mut cluster = Cluster::start(1, EntityOptions::new(1).queue_bytes_max(50_000)).await?;
    office(&cluster, 1).entity::<Desk>("bot").call(Steps(vec![Step::Echo(vec!["bot".into(); 3])])).await?;
    let mut looks_at_ceiling = 0;
    while looks_at_ceiling < 20 {
        let bytes = cluster.admin(1).activity(0).await?.longest_queue_bytes;
        assert!(bytes < 210_000, "the queue has {bytes} bytes");
        looks_at_ceiling += u32::from(bytes >= 200_000);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    cluster.restart(1).await?;
    let admin = cluster.admin(1);
    let ada = office(&cluster, 1).entity::<Desk>("ada");
    let bot = MessageFilter::default().key("bot");
    assert!(matches!(ada.call(pay("grace")).await, Err(EntityError::QueueFull { .. })));
    let most = admin.messages(0).await?.groups.remove(0);
    assert_eq!(
        (most.state, &*most.entity_type, &*most.kind, &*most.keys[0].0),
        (MessageState::QueueFull, "desk", "steps", "bot")
    );

    admin.set_aside(bot.clone()).await?;
    admin.wait_until_delivered().await?;
    assert_eq!(ada.call(pay("grace")).await?, -1);
    let held = admin.activity(0).await?.set_aside_messages;
    assert!(held > 1_000 && admin.drop_set_aside(MessageFilter::default().kind("print")).await? == 0);
    assert_eq!([admin.drop_set_aside(bot.clone()).await?, admin.deliver_set_aside(bot).await?], [held, 0]);
    ada.call(pay("bot")).await?;
    admin.wait_until_delivered().await?;
    assert_eq!(office(&cluster, 1).entity::<Desk>("bot").ask(Balance).await?, 1);
    Ok(())
}

#[actix_rt::test]
async fn released_messages_keep_their_order() -> Outcome {
    let cluster = Cluster::start(3, EntityOptions::new(2)).await?;
    let admin = cluster.admin(2);
    let archives = MessageFilter::default().entity_type("archive");
    let file = |lengths: Vec<usize>| {
        office(&cluster, 1)
            .entity::<Desk>("ada")
            .call(Steps(lengths.into_iter().map(|length| Step::File("a".into(), 0, length)).collect()))
    };
    let held = Vec::from_iter((1..900).chain([600_000]));
    admin.set_aside(archives.clone()).await?;
    file(held.clone()).await?;
    admin.wait_until_delivered().await?;
    assert_eq!(admin.deliver_set_aside(archives).await?, 900);
    file(vec![0]).await?;
    let filed = office(&cluster, 3)
        .entity::<Archive>("a")
        .follow(LogIndex::ZERO, PapersAfter)
        .map_ok(|paper| paper.event.len());
    assert_eq!(in_time(filed.take(901).try_collect::<Vec<_>>()).await?, [held, vec![0]].concat());
    for member in admin.host().admins() {
        assert!(member.with_timeout(PATIENCE).check_state().await?.agree);
    }
    Ok(())
}

#[actix_rt::test]
async fn finite_work_that_multiplies_in_full_queues_ends() -> Outcome {
    let cluster = Cluster::start(1, EntityOptions::new(2).queue_bytes_max(4_000)).await?;
    let counters = [key_in(0, 2), key_in(1, 2)];
    let replies = Vec::from_iter(counters.iter().cycle().take(4).map(|to| Step::Send(to.clone(), add(1).0)));
    let broadcast = (0..1_000).map(|number| Step::Send(format!("user {number}"), replies.clone()));
    office(&cluster, 1).entity::<Desk>("room").call(Steps(broadcast.collect())).await?;
    cluster.admin(1).wait_until_delivered().await?;
    for counter in counters {
        assert_eq!(office(&cluster, 1).entity::<Desk>(counter).ask(Balance).await?, 2_000);
    }
    Ok(())
}
