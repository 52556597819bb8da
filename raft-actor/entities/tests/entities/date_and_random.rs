//! Entities get the date and random numbers from the log of their shard.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Waker;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::stream;
use raft_actor::consensus::Time;
use raft_actor::internal::clock::{Clock, SimulatedWork, TimeSource};
use raft_actor_entities::EntityHost;
use raft_actor_entities::prelude::*;

use crate::backups::back_up;
use crate::builds::Site;
use crate::office::{Outcome, PATIENCE, in_time};

/// `WRITE_DATES=1` has written this file. Never write it again.
const STORED_BACKUP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/dates.backup");

type Draw = (SystemTime, u64);

#[replicated(date_and_random, version = 1)]
#[derive(Default)]
struct Die {
    draws: Vec<Draw>,
    timers: Timers<die::Roll>,
}

#[handlers]
impl Die {
    fn roll(&mut self, ctx: &mut ApplyContext<'_>) -> Draw {
        let draw = (ctx.now(), ctx.random().u64());
        self.draws.push(draw);
        draw
    }

    /// Rolls by a timer, and by a message.
    fn roll_twice_later(&mut self, ctx: &mut ApplyContext<'_>) {
        self.timers.set(die::Roll, Duration::from_millis(1), ctx);
        ctx.send::<Die>(ctx.key(), die::Roll);
    }

    fn draws(&self) -> Vec<Draw> {
        self.draws.clone()
    }
}

#[replicated]
#[derive(Default)]
struct Cup(u64);

#[handlers]
impl Cup {
    fn shake(&mut self) {
        self.0 += 1;
    }
}

#[sharded]
struct Game {
    cup: Cup,
    die: Die,
}

mod before {
    use super::*;

    #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
    pub(super) struct Cup(u64);

    replicated_actor!(Cup {});
    entities!(pub(super) Game { cup: Cup });
}

/// The machine's clock, with a calendar that a test sets. Clones share it.
#[derive(Clone)]
pub(crate) struct Calendar(Clock, Arc<AtomicU64>);

impl Calendar {
    pub(crate) fn at(since_1970: Duration) -> Self {
        Self(Clock::start(), Arc::new(AtomicU64::new(since_1970.as_secs())))
    }

    /// Sets what the calendar has shown when it was made.
    pub(crate) fn set(&self, since_1970: Duration) {
        self.1.store(since_1970.as_secs(), Ordering::Relaxed);
    }
}

impl TimeSource for Calendar {
    fn now(&self) -> Time {
        self.0.now()
    }

    fn wake_at(&self, time: Time, waker: &Waker) {
        let clock = self.0.clone();
        let waker = waker.clone();
        tokio::spawn(async move {
            clock.sleep_until(time).await;
            waker.wake();
        });
    }

    fn duration_of(&self, _: SimulatedWork) -> Duration {
        Duration::ZERO
    }

    fn calendar_since_1970(&self) -> Duration {
        Duration::from_secs(self.1.load(Ordering::Relaxed)) + self.now().since(Time::ZERO)
    }
}

async fn start(builder: HostBuilder) -> Outcome<(EntityHost<Game>, Entities<Game>)> {
    let host = EntityHost::<Game>::start(builder, EntityOptions::new(2)).await?;
    host.admin().wait_until_balanced().await?;
    let game = host.entities().with_timeout(PATIENCE);
    Ok((host, game))
}

async fn restore_with_slow_clock(site: &Site, backup: Vec<u8>) -> Outcome<(EntityHost<Game>, Entities<Game>)> {
    let in_1971 = Calendar::at(Duration::from_secs(40_000_000));
    let (host, game) = start(site.host(1).clock(Clock::of(Arc::new(in_1971)))).await?;
    host.admin().restore(stream::iter([Ok(Bytes::from(backup))]), SystemTime::now()).await?;
    Ok((host, game))
}

#[actix_rt::test]
async fn stored_backup_keeps_its_date() -> Outcome {
    let site = Site::of(1)?;
    let (host, game) = restore_with_slow_clock(&site, std::fs::read(STORED_BACKUP)?).await?;
    let (date, _) = game.die("a").roll().await?;
    assert!(matches!(game.die("a").draws().await?[..], [_, (stored, _), _] if stored <= date));
    host.shutdown().await;
    Ok(())
}

#[actix_rt::test]
async fn each_handler_has_its_own_numbers_also_after_a_replay_and_a_restore() -> Outcome {
    let site = Site::of(1)?;
    let (host, game) = start(site.host(1)).await?;
    // These calls share entries, and their shards have equal indexes.
    let mut drawn = try_join_all((0..40).map(|key| game.die(key.to_string()).roll())).await?;
    game.die("a").roll_twice_later().await?;
    let later = in_time(game.die("a").ask_until(die::Draws, |draws| draws.len() == 2)).await?;
    drawn.extend(&later);
    let backup = back_up(host.admin()).await?;
    drawn.push(game.die("b").roll().await?);
    host.shutdown().await;

    let (host, game) = start(site.host(1)).await?;
    assert_eq!(game.die("a").draws().await?, later);
    host.shutdown().await;

    if std::env::var_os("WRITE_DATES").is_some() {
        std::fs::write(STORED_BACKUP, &backup)?;
    }
    let other = Site::of(1)?;
    let (host, game) = restore_with_slow_clock(&other, backup).await?;
    let restored = game.die("a").roll().await?;
    assert!(restored.0 >= later[1].0, "the backup has the date of the shard");
    drawn.extend([restored, game.die("b").roll().await?]);
    assert_eq!(BTreeSet::from_iter(drawn.iter().map(|(_, number)| number)).len(), drawn.len());
    host.shutdown().await;
    Ok(())
}

#[actix_rt::test]
async fn cluster_with_an_earlier_revision_gains_them_with_a_version() -> Outcome {
    let site = Site::of(1)?;
    let old = EntityHost::<before::Game>::start(site.host(1).commands_version_max(0), EntityOptions::new(2)).await?;
    old.admin().wait_until_balanced().await?;
    old.shutdown().await;
    let (host, game) = start(site.host(1)).await?;
    game.wait_for_version(1).await?;
    game.cup("a").shake().await?;
    assert_ne!(game.die("a").roll().await?, game.die("a").roll().await?);
    host.shutdown().await;
    Ok(())
}
