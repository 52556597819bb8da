//! A rolling upgrade that adds an entity type.

use actix::Message;
use raft_actor::Settings;
use raft_actor::transport::LocalNetwork;
use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;
use serde::{Deserialize, Serialize};

use crate::office::{Outcome, PATIENCE, in_time};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Page<const VERSION: u32>(u64);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Total(u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
struct Visit;

impl<const VERSION: u32> Update<Visit> for Page<VERSION> {
    fn update(&mut self, _: Visit, ctx: &mut ApplyContext<'_>) -> u64 {
        if VERSION >= 1 && ctx.version() >= 1 {
            ctx.send::<Total>("all", Visit);
        }
        self.0 += 1;
        self.0
    }
}

impl Update<Visit> for Total {
    fn update(&mut self, _: Visit, _: &mut ApplyContext<'_>) -> u64 {
        self.0 += 1;
        self.0
    }
}

replicated_actor!(Page<0> { commands { visit: Visit } });
replicated_actor!(Page<1> { commands { visit: Visit } methods { fn version(&self) -> u32 { 1 } } });
replicated_actor!(Total { commands { visit: Visit } });
entities!(Old { page: Page<0> });
entities!(New { total: Total, page: Page<1> });

#[actix_rt::test]
async fn new_type_gets_messages_once_all_hosts_know_it() -> Outcome {
    let network = LocalNetwork::default();
    let data = tempfile::tempdir()?;
    let builder = |id: u64| {
        let host = RaftHost::builder().node(id).data_dir(data.path().join(id.to_string())).log_segment_bytes(1 << 20);
        let host = host.settings(Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() });
        host.transport(network.transport(id))
            .peers((1..=3).map(|peer| (peer, format!("local:{peer}"))))
            .found_if_empty()
    };
    let mut old = Vec::new();
    let mut new = Vec::new();
    for id in 1..=3 {
        old.push(EntityHost::<Old>::start(builder(id), EntityOptions::new(3)).await?);
    }
    for (id, host) in (1..).zip(old) {
        host.admin().wait_until_balanced().await?;
        assert_eq!(host.entities().with_timeout(PATIENCE).entity::<Page<0>>("/").call(Visit).await?, id);
        host.shutdown().await;
        new.push(EntityHost::<New>::start(builder(id), EntityOptions::new(3)).await?);
    }
    let site = new[0].entities().with_timeout(PATIENCE);
    in_time(site.wait_for_version(1)).await?;
    assert_eq!(site.entity::<Page<1>>("/").call(Visit).await?, 4);
    new[0].admin().wait_until_delivered().await?;
    assert_eq!(site.entity::<Total>("all").call(Visit).await?, 2, "one message, and this call");
    Ok(())
}
