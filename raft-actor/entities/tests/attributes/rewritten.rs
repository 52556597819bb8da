//! An actor that is rewritten with the attributes opens its old data, and runs beside its old build.

use std::time::Duration;

use raft_actor::transport::LocalNetwork;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{Entity, EntityHost, EntityRef};
use serde::{Deserialize, Serialize};

use crate::{Outcome, PATIENCE};

/// Returns the texts of the timers that have fired, and the lengths of the feed and the outbox.
#[derive(actix::Message, Serialize, Deserialize)]
#[rtype(result = "(Vec<String>, usize, usize)")]
struct Show;

mod old {
    use super::*;

    #[derive(Clone, Default, Serialize, Deserialize)]
    pub(super) struct Desk {
        rung: Vec<String>,
        listed: Timers<Ring>,
        omitted: Timers<Ring>,
        news: Feed<String>,
        mail: Outbox<String>,
    }

    #[derive(actix::Message, Serialize, Deserialize)]
    #[rtype(result = "bool")]
    pub(super) struct Add(pub(super) String);

    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, actix::Message, Serialize, Deserialize)]
    #[rtype(result = "()")]
    struct Ring {
        text: String,
    }

    impl Update<Add> for Desk {
        fn update(&mut self, Add(text): Add, ctx: &mut ApplyContext<'_>) -> bool {
            self.omitted.set(Ring { text: text.to_uppercase() }, Duration::ZERO, ctx);
            self.listed.set(Ring { text: text.clone() }, Duration::from_millis(1), ctx);
            self.news.push(text.clone(), ctx);
            self.mail.push(text, ctx).is_ok()
        }
    }

    impl Update<Ring> for Desk {
        fn update(&mut self, Ring { text }: Ring, _: &mut ApplyContext<'_>) {
            self.rung.push(text);
        }
    }

    impl Answer<Show> for Desk {
        fn answer(&self, _: Show, _: &QueryContext) -> (Vec<String>, usize, usize) {
            (self.rung.clone(), self.news.iter().count(), self.mail.iter().count())
        }
    }

    replicated_actor!(Desk {
        commands { add: Add }
        queries { show: Show }
        timers { listed }
        unmanaged { omitted }
        outboxes { mail: String }
    });
    entities!(pub(super) Office { table: Desk });
}

#[replicated(version = 1)]
#[derive(Default)]
struct Desk {
    rung: Vec<String>,
    listed: Timers<desk::Ring>,
    #[since(1)]
    omitted: Timers<desk::Ring>,
    #[since(1)]
    news: Feed<String>,
    mail: Outbox<String>,
}

#[handlers]
impl Desk {
    #[handler(tuple, name = "add")]
    fn note(&mut self, text: String, ctx: &mut ApplyContext<'_>) -> bool {
        self.omitted.set(desk::Ring { text: text.to_uppercase() }, Duration::ZERO, ctx);
        self.listed.set(desk::Ring { text: text.clone() }, Duration::from_millis(1), ctx);
        self.news.push(text.clone(), ctx);
        self.mail.push(text, ctx).is_ok()
    }

    fn ring(&mut self, text: String) {
        self.rung.push(text);
    }

    #[handler(message)]
    fn show(&self, _: Show) -> (Vec<String>, usize, usize) {
        (self.rung.clone(), self.news.iter().count(), self.mail.iter().count())
    }
}

#[sharded]
struct Office {
    #[entity(name = "table")]
    desk: Desk,
}

async fn plain<S: Entity>(host: HostBuilder) -> Outcome<(RaftHost, RaftHandle<S>)> {
    let (host, actor) = host.start_host_with(S::default()).await?;
    Ok((host, actor.with_timeout(PATIENCE)))
}

async fn entity<S: Entity>(host: HostBuilder) -> Outcome<(RaftHost, EntityRef<S>)> {
    let host = EntityHost::<S::Types>::start(host, EntityOptions::new(1)).await?;
    Ok((host.admin().host().clone(), host.entities().with_timeout(PATIENCE).entity("a")))
}

/// Waits until this many timers have fired.
async fn after_timers(desk: &impl RaftClient<Desk>, count: usize) -> Outcome<(String, usize, usize)> {
    let (rung, news, mail) =
        tokio::time::timeout(PATIENCE, desk.ask_until(Show, |shown| shown.0.len() >= count)).await??;
    Ok((rung.concat(), news, mail))
}

async fn upgrade<Old: RaftClient<old::Desk>, New: RaftClient<Desk>>(
    start_old: impl AsyncFn(HostBuilder) -> Outcome<(RaftHost, Old)>,
    start_new: impl AsyncFn(HostBuilder) -> Outcome<(RaftHost, New)>,
) -> Outcome {
    let network = LocalNetwork::default();
    let data = tempfile::tempdir()?;
    let host = |id: u64| {
        let host = RaftHost::builder().node(id).data_dir(data.path().join(id.to_string())).log_segment_bytes(1 << 20);
        host.transport(network.transport(id)).peers([1, 2].map(|peer| (peer, format!("local:{peer}")))).found_if_empty()
    };
    let (first, _running) = start_old(host(1)).await?;
    let (second, old) = start_old(host(2)).await?;
    assert!(old.call(old::Add("a".into())).await?);
    first.shutdown().await;

    let (first, new) = start_new(host(1)).await?;
    assert!(new.note("b".into()).await? && old.call(old::Add("c".into())).await?);
    // It also leaves snapshots, of which the new build loads that of the old one.
    first.purge(PATIENCE).await?;
    assert_eq!(after_timers(&new, 3).await?, ("abc".into(), 3, 3), "what the list omitted waits for the version");
    assert_eq!(old.ask(Show).await?, new.show(Show).await?);
    second.shutdown().await;

    let (_second, last) = start_new(host(2)).await?;
    assert_eq!(after_timers(&last, 6).await?, ("abcABC".into(), 3, 3));
    first.purge(PATIENCE).await?;
    assert_eq!(after_timers(&new, 6).await?, ("abcABC".into(), 0, 3));
    Ok(())
}

#[actix_rt::test]
async fn plain_actor_is_upgraded_node_by_node() -> Outcome {
    upgrade(plain, plain).await
}

#[actix_rt::test]
async fn entity_is_upgraded_host_by_host() -> Outcome {
    upgrade(entity, entity).await
}
