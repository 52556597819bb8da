//! An entity that works while it is small also works when it is large.

use std::time::SystemTime;

use actix::Message;
use futures_util::stream;
use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;
use serde::{Deserialize, Deserializer, Serialize};

use crate::backups::back_up;
use crate::builds::{Site, take_snapshots};
use crate::office::{Outcome, PATIENCE};

/// Its `Deserialize` borrows the text.
#[derive(Clone, Serialize)]
struct Mail(String);

impl<'de> Deserialize<'de> for Mail {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        <&str>::deserialize(input).map(|text| Self(text.to_owned()))
    }
}

/// A hash table is written in another order after a load, so the check of a snapshot has to read the entity as a state.
#[derive(Clone, Default, Serialize, Deserialize)]
struct List(Mails);

#[expect(clippy::disallowed_types, reason = "users have entities with a HashMap")]
type Mails = std::collections::HashMap<usize, Mail>;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "usize")]
struct Subscribe(Vec<Mail>);

impl Update<Subscribe> for List {
    fn update(&mut self, Subscribe(mails): Subscribe, _: &mut ApplyContext<'_>) -> usize {
        self.0.extend((self.0.len()..).zip(mails));
        self.0.len()
    }
}

replicated_actor!(List { commands { subscribe: Subscribe } });
entities!(Lists { list: List });

async fn subscribe(host: &EntityHost<Lists>) -> Outcome<usize> {
    let mails = vec![Mail("someone@example.org".to_owned()); 5_000];
    Ok(host.entities().with_timeout(PATIENCE).entity::<List>("news").call(Subscribe(mails)).await?)
}

/// With a limit on the version, a shard is saved as one value.
#[actix_rt::test]
async fn large_entity_with_borrowed_text_is_saved_loaded_and_restored() -> Outcome {
    for version_max in [0, u32::MAX] {
        let start =
            |site: &Site| EntityHost::start(site.host(1).commands_version_max(version_max), EntityOptions::new(1));
        let site = Site::of(1)?;
        let other_site = Site::of(1)?;
        let host = start(&site).await?;
        assert_eq!(subscribe(&host).await?, 5_000);
        take_snapshots(host.admin().host()).await?;
        let backup = back_up(&host.admin().with_timeout(PATIENCE)).await?;
        host.shutdown().await;
        assert_eq!(subscribe(&start(&site).await?).await?, 10_000);

        let restored = start(&other_site).await?;
        restored.admin().with_timeout(PATIENCE).restore(stream::iter([Ok(backup.into())]), SystemTime::now()).await?;
        assert_eq!(subscribe(&restored).await?, 10_000);
    }
    Ok(())
}
