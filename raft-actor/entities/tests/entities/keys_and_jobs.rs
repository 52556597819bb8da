//! What handlers know of their keys, which commands create entities, and the limits and the removal of jobs.
#![allow(clippy::disallowed_types, clippy::box_collection, reason = "users have such entities")]

use std::collections::{BTreeSet, HashMap, HashSet};

use actix::Message;
use bytes::Bytes;
use futures_util::TryStreamExt;
use raft_actor::messages::HandlesCommand;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{AdminError, Done, Job};
use serde::{Deserialize, Serialize};

use crate::office::{Outcome, PATIENCE, in_time};

#[derive(Clone, Default, Serialize, Deserialize)]
struct User {
    points: usize,
}

/// Its default has other bytes each time.
#[derive(Clone, Serialize, Deserialize)]
struct Seats(HashSet<u8>, Box<HashMap<u8, u8>>, imbl::HashSet<u8>, imbl::Vector<u8>);

impl Default for Seats {
    fn default() -> Self {
        Self([1, 2].into(), Box::new([(1, 1), (2, 2)].into()), imbl::hashset![1, 2], imbl::vector![1, 2])
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
enum Act {
    Add(usize),
    TellSelf,
    Upload(usize),
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
struct Upload(Bytes);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "(String, usize)")]
struct Show;

impl Update<Act> for User {
    fn update(&mut self, act: Act, ctx: &mut ApplyContext<'_>) {
        match act {
            Act::Add(points) => self.points += points,
            Act::TellSelf => ctx.send::<User>(ctx.key(), Act::Add(1)),
            Act::Upload(bytes) => _ = ctx.start(Upload(vec![0; bytes].into())),
        }
    }
}

impl Update<Done<Upload>> for User {
    fn update(&mut self, done: Done<Upload>, _: &mut ApplyContext<'_>) {
        self.points += done.result;
    }
}

impl Update<Act> for Seats {
    fn update(&mut self, act: Act, _: &mut ApplyContext<'_>) {
        *self = Self::default();
        if let Act::Add(1) = act {
            self.3.swap(0, 1);
        }
    }
}

impl Answer<Show> for User {
    fn answer(&self, _: Show, ctx: &QueryContext) -> (String, usize) {
        (ctx.key(), self.points)
    }
}

replicated_actor!(User { commands { act: Act, uploaded: Done<Upload> } queries { show: Show } });
replicated_actor!(Seats { commands { act: Act } });
entities!(Site { user: User, seats: Seats } jobs { upload: Upload });

async fn start() -> Outcome<(LocalEntityCluster<Site>, Entities<Site>)> {
    let cluster = LocalEntityCluster::<Site>::start(1, EntityOptions::new(1)).await?;
    let site = cluster.node(1).with_timeout(PATIENCE);
    Ok((cluster, site))
}

#[actix_rt::test]
async fn handlers_and_queries_know_their_key() -> Outcome {
    let (_cluster, site) = start().await?;
    let ada = site.entity::<User>("ada");
    assert_eq!(ada.ask(Show).await?, ("ada".into(), 0));
    ada.call(Act::TellSelf).await?;
    in_time(ada.ask_until(Show, |shown| *shown == ("ada".into(), 1))).await?;
    for sequence in [1, 1, 2] {
        ada.write_once("till", sequence, User::wrap_command(Act::Add(10))).await?;
    }
    assert_eq!(site.scan::<User>().ask(Show).try_next().await?, Some(("ada".into(), ("ada".into(), 21))));
    Ok(())
}

#[actix_rt::test]
async fn command_without_any_effect_creates_no_entity() -> Outcome {
    let (_cluster, site) = start().await?;
    for (key, act) in [("none", Act::Add(0)), ("state", Act::Add(1)), ("state", Act::Add(0)), ("job", Act::Upload(0))] {
        site.entity::<User>(key).call(act).await?;
    }
    assert_eq!(site.scan::<User>().keys().try_collect::<BTreeSet<_>>().await?, ["job".into(), "state".into()].into());
    for hall in 0..30 {
        site.entity::<Seats>(hall.to_string()).call(Act::Add(hall)).await?;
    }
    assert_eq!(site.scan::<Seats>().keys().try_collect::<Vec<_>>().await?, ["1"], "only the order of the list counts");
    Ok(())
}

#[actix_rt::test]
async fn large_jobs_fill_their_kind_until_a_worker_takes_them() -> Outcome {
    let (cluster, site) = start().await?;
    let upload = |user: u64, bytes| site.entity::<User>(user.to_string()).call(Act::Upload(bytes));
    for user in 0..64 {
        upload(user, 4 << 20).await?;
    }
    let mut users = 64;
    let error = loop {
        let Err(error) = upload(users, 1).await else {
            users += 1;
            continue;
        };
        break error;
    };
    assert!(matches!(error, EntityError::TooManyJobs { .. }) && users < 65_536, "{error} after {users}");
    assert_eq!(cluster.admin(1).jobs(0).await?[0].count, users);
    actix_rt::spawn(site.work(DeliveryOptions::default(), async |_: Job<Upload>| Ok(1)));
    in_time(async { while upload(users, 1).await.is_err() {} }).await;
    Ok(())
}

#[actix_rt::test]
async fn dropping_a_failing_job_lets_the_next_one_run() -> Outcome {
    let (cluster, site) = start().await?;
    let admin = cluster.admin(1);
    let ada = site.entity::<User>("ada");
    ada.call(Act::Upload(13)).await?;
    ada.call(Act::Upload(2)).await?;
    let fails_at_13 = async |job: Job<Upload>| Some(job.message.0.len()).filter(|bytes| *bytes != 13).ok_or(Retry);
    actix_rt::spawn(site.work(DeliveryOptions::default(), fails_at_13));
    in_time(async { while admin.activity(0).await.is_ok_and(|shard| shard.failing_jobs == 0) {} }).await;
    let report = admin.jobs(0).await?.remove(0);
    let failing = &report.oldest_failing[0];
    assert_eq!((&*report.job, report.count, report.failing, &*failing.key), ("upload", 2, 1, "ada"));
    admin.drop_job(&failing.id).await?;
    assert_eq!(in_time(ada.ask_until(Show, |(_, points)| *points > 0)).await?.1, 2);
    for id in [&*failing.id, "1-5", "0-", ""] {
        assert!(matches!(admin.drop_job(id).await, Err(AdminError::UnknownName { .. })), "{id}");
    }
    Ok(())
}
