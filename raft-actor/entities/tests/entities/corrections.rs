//! The correction of a handler that panics rolls out one host at a time.

use actix::Message;
use futures_util::future::try_join_all;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityAdmin, EntityHost, EntityTypes};
use raft_test_support::wait::{eventually_async, wait_until};
use serde::{Deserialize, Serialize};

use crate::builds::{Site, Sum};
use crate::office::{Outcome, PATIENCE};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Account<const IS_CORRECTED: bool>(i64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Credit;

impl<const IS_CORRECTED: bool> Update<Credit> for Account<IS_CORRECTED> {
    fn update(&mut self, _: Credit, _: &mut ApplyContext<'_>) {
        self.0 += 1;
        if !IS_CORRECTED {
            std::panic::resume_unwind(Box::new("a planted panic"));
        }
    }
}

impl<const IS_CORRECTED: bool> Answer<Sum> for Account<IS_CORRECTED> {
    fn answer(&self, _: Sum, _: &QueryContext) -> i64 {
        self.0
    }
}

replicated_actor!(Account<false> { commands { credit: Credit } queries { sum: Sum } });
replicated_actor!(Account<true> { commands { credit: Credit } queries { sum: Sum } });
entities!(Old { account: Account<false> });
entities!(Corrected { account: Account<true> });

async fn start<T: EntityTypes>(site: &Site, id: u64) -> Outcome<EntityHost<T>> {
    Ok(EntityHost::start(site.host(id), EntityOptions::new(1).supervised()).await?)
}

async fn wait_until_ready(admin: &EntityAdmin) {
    eventually_async("the host is ready", async || admin.with_timeout(PATIENCE).check_ready().await.ok()).await;
}

fn has_halted(admin: &EntityAdmin) -> bool {
    admin.host().admins().iter().any(|member| member.status().cannot_apply.is_some())
}

#[actix_rt::test]
async fn hosts_stay_ready_and_may_stop_while_a_corrected_host_leads() -> Outcome {
    let site = Site::of(3)?;
    let mut old = try_join_all((1..=3).map(|id| start::<Old>(&site, id))).await?;
    old[0].admin().wait_until_balanced().await?;
    old.pop().ok_or("there are three")?.shutdown().await;
    let first = start::<Corrected>(&site, 3).await?;
    wait_until_ready(first.admin()).await;
    let shard = first.admin().host().admins().remove(1);
    let account = first.entities().with_timeout(PATIENCE).entity::<Account<true>>("a");
    let credit = async || {
        shard.transfer_leadership(NodeId::new(3)).await.ok()?;
        account.call(Credit).await.ok()
    };
    eventually_async("the corrected host runs the call", credit).await;
    wait_until(|| old.iter().all(|host| has_halted(host.admin()))).await;
    assert!(first.admin().can_stop(3).await.is_err(), "no other host could lead");

    // An old host may also restart before its turn.
    old.pop().ok_or("there are two")?.shutdown().await;
    old.push(start::<Old>(&site, 2).await?);
    wait_until(|| has_halted(old[1].admin())).await;
    for host in &old {
        wait_until_ready(host.admin()).await;
        assert_eq!(host.entities().with_timeout(PATIENCE).entity::<Account<false>>("a").ask(Sum).await?, 1);
    }

    let mut corrected = Vec::new();
    for (id, host) in (1..).zip(old) {
        eventually_async("the host may stop", async || first.admin().can_stop(id).await.ok()).await;
        host.shutdown().await;
        let host = start::<Corrected>(&site, id).await?;
        wait_until_ready(host.admin()).await;
        assert!(!has_halted(host.admin()));
        corrected.push(host);
    }
    assert_eq!(account.ask(Sum).await?, 1);
    Ok(())
}
