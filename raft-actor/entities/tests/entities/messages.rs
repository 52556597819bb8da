//! Messages between entities.

use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use raft_actor_entities::prelude::*;

use crate::office::*;

#[actix_rt::test]
async fn messages_of_any_size_arrive_in_order_across_restarts() -> Outcome {
    let mut cluster = Cluster::start(3, EntityOptions::new(3).queue_bytes_max(64 << 20)).await?;
    let office = office(&cluster, 1);
    let to = key_in(1, 3);
    let papers: Vec<_> =
        (0..1_200).map(|number| (number as u8, if number % 500 == 7 { 1_500_000 } else { 1 + number / 256 })).collect();
    for (papers, host) in papers.chunks(400).zip([2, 3, 2]) {
        let steps = papers.iter().map(|(byte, length)| Step::File(to.clone(), *byte, *length));
        office.entity::<Desk>(key_in(2, 3)).call(Steps(steps.collect())).await?;
        cluster.restart(host).await?;
    }
    let filed = office
        .entity::<Archive>(to)
        .follow(LogIndex::ZERO, PapersAfter)
        .map_ok(|paper| (paper.event[0], paper.event.len()));
    assert_eq!(in_time(filed.take(papers.len()).try_collect::<Vec<_>>()).await?, papers);
    Ok(())
}

#[actix_rt::test]
async fn full_queue_undoes_the_handler_and_holds_up_no_other_shard() -> Outcome {
    let mut cluster = Cluster::start(3, EntityOptions::new(3).replicas(1).queue_bytes_max(1_000)).await?;
    let [own, _, down] = [0, 1, 2].map(|shard| cluster.admin(1).shards()[shard].members[0]);
    let [payer, near, far] = [0, 1, 2].map(|shard| office(&cluster, own).entity::<Desk>(key_in(shard, 3)));
    cluster.stop(down).await;
    let mut paid = 0;
    let refusal = loop {
        match payer.call(Steps([pay(near.key()).0, pay(far.key()).0].concat())).await {
            Ok(_) => paid += 1,
            Err(EntityError::QueueFull { shard: 1, .. }) => {}
            Err(refusal) => break refusal,
        }
        assert!(paid < 20, "the queue has a limit");
    };
    assert!(matches!(refusal, EntityError::QueueFull { shard: 2, .. }) && !refusal.maybe_applied(), "{refusal}");
    assert_eq!(payer.ask(Balance).await?, -2 * paid);
    let timers = [far.key(), near.key()].map(|to| Step::After(Duration::ZERO, pay(to).0));
    payer.call(Steps(timers.into_iter().rev().collect())).await?;
    in_time(near.ask_until(Balance, |balance| *balance > paid)).await?;

    cluster.restart(down).await?;
    in_time(far.ask_until(Balance, |balance| *balance > paid)).await?;
    cluster.wait_until_delivered().await?;
    assert_eq!(
        [payer.ask(Balance).await?, near.ask(Balance).await?, far.ask(Balance).await?],
        [-2 * (paid + 1), paid + 1, paid + 1]
    );
    Ok(())
}

#[actix_rt::test]
async fn full_queues_that_wait_for_each_other_drain() -> Outcome {
    let cluster = Cluster::start(1, EntityOptions::new(2).queue_bytes_max(500)).await?;
    let [a, b] = [0, 1].map(|shard| key_in(shard, 2));
    let rally = [&a, &b, &b, &a, &b].into_iter().fold(add(1).0, |steps, to| vec![Step::Send(to.clone(), steps)]);
    let desk = office(&cluster, 1).entity::<Desk>(a);
    desk.call(Steps(vec![rally; 300].concat())).await?;
    cluster.wait_until_delivered().await?;
    assert_eq!(desk.ask(Balance).await?, 300);
    Ok(())
}

#[actix_rt::test]
async fn quiet_shard_acknowledges_small_messages_together() -> Outcome {
    let cluster = Cluster::start(1, EntityOptions::new(2)).await?;
    let [payer, payee] = [0, 1].map(|shard| office(&cluster, 1).entity::<Desk>(key_in(shard, 2)));
    let group = cluster.admin(1).shards()[0].group;
    let shard = cluster.admin(1).host().admins().into_iter().find(|it| it.group() == group).expect("the host has it");
    let entries = || shard.status().commit_index.get();
    payer.call(add(0)).await?;
    let before = entries();
    let began = std::time::Instant::now();
    for paid in 1..=10 {
        payer.call(pay(payee.key())).await?;
        in_time(payee.ask_until(Balance, |balance| *balance == paid)).await?;
        actix_rt::time::sleep(Duration::from_millis(60)).await;
    }
    cluster.wait_until_delivered().await?;
    // Besides the calls, the log has the first and the last acknowledgement, and may have a check with its result. Each second that has
    // begun may add an acknowledgement and a timestamp. None of this depends on the number of calls.
    let others = entries() - before - 10;
    let seconds_begun = began.elapsed().as_secs() + 1;
    assert!(others <= 4 + 2 * seconds_begun, "{others} entries besides the calls");
    Ok(())
}
