//! The query of an entity gets a recent log time, also in an idle shard.

use std::time::Duration;

use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;

use crate::builds::Site;
use crate::office::{Outcome, PATIENCE};

const LIFETIME: Duration = Duration::from_millis(50);

#[replicated]
#[derive(Default)]
struct Login {
    end: Duration,
}

#[handlers]
impl Login {
    fn renew(&mut self, ctx: &mut ApplyContext<'_>) {
        self.end = ctx.time() + LIFETIME;
    }

    fn is_valid(&self, ctx: &QueryContext) -> bool {
        ctx.time() < self.end
    }
}

#[replicated]
#[derive(Default)]
struct Profile(u64);

#[handlers]
impl Profile {
    fn name(&self, ctx: &QueryContext) -> String {
        format!("{} {}", ctx.key(), self.0)
    }
}

#[sharded]
struct Users {
    profile: Profile,
    login: Login,
}

#[actix_rt::test]
async fn login_expires_in_an_idle_shard() -> Outcome {
    assert!(!Profile::queries_read_time(), "its query only needs its key");
    let site = Site::of(1)?;
    let host = EntityHost::<Users>::start(site.host(1), EntityOptions::new(1)).await?;
    host.admin().wait_until_balanced().await?;
    let users = host.entities().with_timeout(PATIENCE);
    users.login("ada").renew().await?;
    // The login has to grow old.
    tokio::time::sleep(LIFETIME + Duration::from_millis(200)).await;
    assert!(!users.login("ada").is_valid().await?);
    host.shutdown().await;
    Ok(())
}
