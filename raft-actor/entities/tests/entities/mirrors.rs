//! A mirror that says it is current is complete.

use std::collections::BTreeMap;
use std::error::Error;
use std::future::{pending, ready};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Instant, SystemTime};

use actix::Message;
use futures_util::future::try_join_all;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityHost, MirrorPosition, MirrorUpdate};
use raft_test_support::wait::wait_until;
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;

use crate::backups::back_up;
use crate::builds::Site;
use crate::office::{Outcome, PATIENCE, in_time, key_in};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Page<const VERSION: u32>(u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Visit;

#[derive(Serialize, Deserialize)]
struct Visits<const VERSION: u32>(u64);

impl<const VERSION: u32> Update<Visit> for Page<VERSION> {
    fn update(&mut self, _: Visit, ctx: &mut ApplyContext<'_>) {
        self.0 += 1;
        match (VERSION, ctx.version()) {
            (0, _) | (_, 0) => {}
            (1, _) => ctx.publish(Visits::<1>(self.0)),
            _ => ctx.publish(Visits::<2>(self.0)),
        }
    }
}

/// A visit that has an event only from version 2 on.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Preview;

impl Update<Preview> for Page<2> {
    fn update(&mut self, _: Preview, ctx: &mut ApplyContext<'_>) {
        self.0 += 1;
        if ctx.version() >= 2 {
            ctx.publish(Visits::<2>(self.0));
        }
    }
}

replicated_actor!(Page<0> { commands { visit: Visit } });
replicated_actor!(Page<1> { commands { visit: Visit } methods { fn version(&self) -> u32 { 1 } } });
replicated_actor!(Page<2> { commands { visit: Visit, preview: Preview } methods { fn version(&self) -> u32 { 2 } } });
entities!(Old { page: Page<0> });
entities!(New { page: Page<1> } changes { visits: Visits<1> });
entities!(Newer { page: Page<2> } changes { visits: Visits<2> });

#[derive(Default)]
struct Tables {
    positions: [MirrorPosition; 3],
    rows: BTreeMap<(u32, String), u64>,
    /// For each update: whether it replaces all rows, its number of events, and whether it has a position.
    updates: Vec<(bool, usize, bool)>,
    is_down: bool,
    refusals: u32,
}

impl Tables {
    fn store<const VERSION: u32>(
        &mut self,
        update: MirrorUpdate<Visits<VERSION>>,
    ) -> Result<(), Box<dyn Error + Send + Sync>> {
        let position = &mut self.positions[update.shard as usize];
        if self.is_down || *position != MirrorPosition::new(update.old_history, update.old_position) {
            self.refusals += 1;
            return Err("the transaction has failed".into());
        }
        *position = MirrorPosition::new(update.new_history, update.new_position);
        self.updates.push((update.replaces_all, update.events.len(), update.new_position > 0));
        self.rows.retain(|(shard, _), _| !update.replaces_all || *shard != update.shard);
        self.rows.extend(update.events.into_iter().map(|(key, visits)| ((update.shard, key), visits.0)));
        Ok(())
    }
}

#[derive(Clone, Default)]
struct Database(Arc<Mutex<Tables>>);

impl Database {
    fn lock(&self) -> MutexGuard<'_, Tables> {
        self.0.lock().expect("no panic")
    }

    fn has(&self, visits: &[u64]) -> bool {
        self.lock().rows.values().eq(visits)
    }

    /// Runs a mirror whose parts have two events.
    fn mirror(&self, pages: &Entities<New>) -> JoinHandle<Result<(), EntityError>> {
        let reader = self.clone();
        let writer = self.clone();
        let position = move |shard: u32| ready(Ok(reader.lock().positions[shard as usize]));
        let store = move |update| ready(writer.lock().store(update));
        actix_rt::spawn(pages.with_timeout(PATIENCE).mirror_in_parts(
            2,
            |page: Page<1>| Visits::<1>(page.0),
            position,
            store,
        ))
    }
}

async fn start() -> Outcome<(LocalEntityCluster<New>, Entities<New>)> {
    let cluster = LocalEntityCluster::<New>::start(1, EntityOptions::new(1)).await?;
    let pages = cluster.node(1).with_timeout(PATIENCE);
    in_time(pages.wait_for_version(1)).await?;
    visit_five(&pages).await?;
    Ok((cluster, pages))
}

async fn visit_five(pages: &Entities<New>) -> Outcome {
    for key in ["a", "b", "c", "d", "e"] {
        pages.entity::<Page<1>>(key).call(Visit).await?;
    }
    Ok(())
}

#[actix_rt::test]
async fn mirror_gets_bounded_parts_and_scans_again_for_a_position_without_a_history() -> Outcome {
    let (cluster, pages) = start().await?;
    let database = Database::default();
    let catch_up = async |visits| {
        let mirror = database.mirror(&pages);
        let is_current = || cluster.admin(1).mirrors().iter().any(|report| report.stalled_for.is_zero());
        wait_until(|| database.has(&[visits; 5]) && is_current()).await;
        mirror.abort();
        assert!(mirror.await.is_err());
        std::mem::take(&mut database.lock().updates)
    };
    let scan = [(true, 2, false), (false, 2, false), (false, 1, true)];
    assert_eq!(catch_up(1).await, scan);
    visit_five(&pages).await?;
    assert_eq!(catch_up(2).await, [(false, 2, true), (false, 2, true), (false, 1, true)]);

    let history = database.lock().positions[0].history;
    database.lock().positions[0].history = 0;
    database.lock().rows.insert((0, "foreign".into()), 9);
    assert_eq!(catch_up(2).await, scan);
    assert_eq!((database.lock().positions[0].history, (1..1 << 53).contains(&history)), (history, true));
    Ok(())
}

/// The store marks its rows. Its first scan is interrupted after one part, and an entity of that part is gone before the second.
#[actix_rt::test]
async fn scan_hides_no_live_row_and_deletes_the_others_at_its_end() -> Outcome {
    #[derive(Default)]
    struct Marked {
        position: MirrorPosition,
        scan_ids: BTreeMap<String, u64>,
        /// The keys of the rows after each update.
        seen: Vec<String>,
    }

    let (_cluster, pages) = start().await?;
    let scan_ids = ["a", "b", "c", "d", "e", "x"].map(|key| (key.to_owned(), 0)).into();
    let database = Arc::new(Mutex::new(Marked { scan_ids, ..Marked::default() }));
    let reader = Arc::clone(&database);
    let writer = Arc::clone(&database);
    let position = move |_| ready(Ok(reader.lock().expect("no panic").position));
    let store = move |update: MirrorUpdate<Visits<1>>| {
        let Marked { position, scan_ids, seen } = &mut *writer.lock().expect("no panic");
        *position = MirrorPosition::new(update.new_history, update.new_position);
        scan_ids.extend(update.events.into_iter().map(|(key, _)| (key, update.scan_id)));
        if seen.is_empty() {
            scan_ids.insert("y".to_owned(), update.scan_id);
        }
        if update.ends_scan {
            scan_ids.retain(|_, scan_id| *scan_id == update.scan_id);
        }
        seen.push(scan_ids.keys().cloned().collect());
        ready(if seen.len() == 1 { Err("the answer is lost".into()) } else { Ok(()) })
    };
    actix_rt::spawn(pages.mirror_in_parts(2, |page: Page<1>| Visits::<1>(page.0), position, store));
    wait_until(|| database.lock().expect("no panic").position.position > 0).await;
    assert_eq!(database.lock().expect("no panic").seen, ["abcdexy", "abcdexy", "abcdexy", "abcde"]);
    Ok(())
}

#[actix_rt::test]
async fn failing_mirror_is_reported_as_stalled_until_it_stores() -> Outcome {
    let (cluster, pages) = start().await?;
    let database = Database::default();
    let stalls =
        || Vec::from_iter(cluster.admin(1).mirrors().iter().map(|it| (it.event, it.shard, !it.stalled_for.is_zero())));
    database.mirror(&pages);
    wait_until(|| database.has(&[1; 5]) && stalls() == [("visits", 0, false)]).await;
    database.lock().is_down = true;
    visit_five(&pages).await?;
    wait_until(|| database.lock().refusals >= 2).await;
    assert_eq!(stalls(), [("visits", 0, true)]);
    database.lock().is_down = false;
    wait_until(|| database.has(&[2; 5]) && stalls() == [("visits", 0, false)]).await;
    Ok(())
}

#[actix_rt::test]
async fn mirror_added_in_a_rolling_upgrade_misses_no_write() -> Outcome {
    let site = Site::of(3)?;
    let database = Database::default();
    let keys = [0, 1, 2].map(|shard| key_in(shard, 3));
    let old = try_join_all((1..=3).map(|id| EntityHost::<Old>::start(site.host(id), EntityOptions::new(3)))).await?;
    let mut new: Vec<EntityHost<New>> = Vec::new();
    for (id, host) in (1..).zip(old) {
        host.admin().wait_until_balanced().await?;
        wait_until(|| new.is_empty() || new.iter().any(|host| !host.admin().mirrors().is_empty())).await;
        // These writes have no events, though a mirror runs.
        let pages = host.entities().with_timeout(PATIENCE);
        try_join_all(keys.iter().map(|key| pages.entity::<Page<0>>(key).call(Visit))).await?;
        host.shutdown().await;
        let upgraded = EntityHost::start(site.host(id), EntityOptions::new(3)).await?;
        database.mirror(upgraded.entities());
        new.push(upgraded);
    }
    wait_until(|| database.has(&[3; 3])).await;
    new[0].entities().with_timeout(PATIENCE).entity::<Page<1>>(&keys[1]).call(Visit).await?;
    wait_until(|| database.has(&[3, 4, 3])).await;
    Ok(())
}

/// The early mirror ends after its scan, or before it learns that the scan is stored.
#[actix_rt::test]
async fn mirror_that_scanned_before_its_version_scans_again() -> Outcome {
    let catch_up = async |host: &EntityHost<Newer>, database: &Database, hangs: bool, visits| {
        let reader = database.clone();
        let writer = database.clone();
        let position = move |_| ready(Ok(reader.lock().positions[0]));
        let store = move |update| {
            let stored = writer.lock().store(update);
            async move { if hangs { pending().await } else { stored } }
        };
        let pages = host.entities().with_timeout(PATIENCE);
        let mirror = actix_rt::spawn(pages.mirror_in_parts(9, |page: Page<2>| Visits::<2>(page.0), position, store));
        let is_current = || host.admin().mirrors().iter().any(|report| report.stalled_for.is_zero());
        wait_until(|| database.has(&[visits, 1, 1, 1, 1]) && (hangs || is_current())).await;
        mirror.abort();
        assert!(mirror.await.is_err());
    };
    for hangs in [false, true] {
        let site = Site::of(1)?;
        let early = Database::default();
        let host = EntityHost::<New>::start(site.host(1), EntityOptions::new(1)).await?;
        in_time(host.entities().wait_for_version(1)).await?;
        visit_five(&host.entities().with_timeout(PATIENCE)).await?;
        host.shutdown().await;

        let host = EntityHost::<Newer>::start(site.host(1).commands_version_max(1), EntityOptions::new(1)).await?;
        catch_up(&host, &early, hangs, 1).await;
        host.entities().with_timeout(PATIENCE).entity::<Page<2>>("a").call(Preview).await?;
        host.shutdown().await;

        let host = EntityHost::<Newer>::start(site.host(1), EntityOptions::new(1)).await?;
        in_time(host.entities().wait_for_version(2)).await?;
        catch_up(&host, &Database::default(), false, 2).await;
        catch_up(&host, &early, false, 2).await;
        assert_eq!(early.lock().updates, [(true, 5, true); 2], "the first store hangs: {hangs}");
        host.shutdown().await;
    }
    Ok(())
}

#[actix_rt::test]
async fn mirror_of_an_unused_shard_is_behind_until_a_foreign_position_is_deleted() -> Outcome {
    let site = Site::of(1)?;
    let database = Database::default();
    let host = EntityHost::<New>::start(site.host(1), EntityOptions::new(1)).await?;
    database.lock().positions[0] = MirrorPosition::new(7, 7);
    database.lock().rows.insert((0, "foreign".into()), 9);
    database.mirror(host.entities());
    wait_until(|| host.admin().mirrors().iter().any(|report| report.stalled_for.as_secs() > 0)).await;
    assert!(database.has(&[9]), "a restore may still come");
    database.lock().positions[0] = MirrorPosition::default();
    wait_until(|| database.has(&[]) && host.admin().mirrors().iter().any(|report| report.stalled_for.is_zero())).await;
    Ok(())
}

#[actix_rt::test]
async fn mirror_keeps_the_rows_that_a_backup_lacks_until_its_position_is_deleted() -> Outcome {
    for has_history in [true, false] {
        let database = Database::default();
        let mirror = |pages: &Entities<New>| {
            if has_history {
                return database.mirror(pages);
            }
            let reader = database.clone();
            let writer = database.clone();
            let position = move |_| ready(Ok(reader.lock().positions[0].position));
            let store = move |update| ready(writer.lock().store(update));
            actix_rt::spawn(pages.mirror(|page: Page<1>| Visits::<1>(page.0), position, store))
        };
        let (old, pages) = start().await?;
        let backup = back_up(old.admin(1)).await?;
        pages.entity::<Page<1>>("late").call(Visit).await?;
        let first = mirror(&pages);
        wait_until(|| database.has(&[1; 6])).await;
        first.abort();
        assert!(first.await.is_err());

        let new = LocalEntityCluster::<New>::start(1, EntityOptions::new(1)).await?;
        let restored = new.node(1).with_timeout(PATIENCE);
        in_time(restored.wait_for_version(1)).await?;
        new.admin(1).restore(futures_util::stream::iter([Ok(backup.into())]), SystemTime::now()).await?;
        mirror(&restored);
        let is_waiting = || new.admin(1).mirrors().iter().any(|report| report.stalled_for.as_secs() > 0);
        wait_until(|| is_waiting() || !database.has(&[1; 6])).await;
        assert!(database.has(&[1; 6]), "the last copy of a row is gone; the store has a history: {has_history}");
        database.lock().positions[0] = MirrorPosition::default();
        wait_until(|| database.has(&[1; 5])).await;
    }
    Ok(())
}

#[actix_rt::test]
async fn each_stored_part_of_a_batch_ends_a_stall() -> Outcome {
    let (cluster, pages) = start().await?;
    let database = Database::default();
    let stall = || cluster.admin(1).mirrors().first().map(|report| report.stalled_for);
    let first = database.mirror(&pages);
    wait_until(|| database.has(&[1; 5]) && stall().is_some_and(|stall| stall.is_zero())).await;
    first.abort();
    assert!(first.await.is_err());
    visit_five(&pages).await?;
    let (sender, mut parts) = tokio::sync::mpsc::unbounded_channel();
    // An update ends when the test drops its guard.
    let store = move |_| {
        let (guard, dropped) = tokio::sync::oneshot::channel::<()>();
        drop(sender.send(guard));
        async { dropped.await.or(Ok(())) }
    };
    let position = move |_| ready(Ok(database.lock().positions[0]));
    actix_rt::spawn(pages.mirror_in_parts(2, |page: Page<1>| Visits::<1>(page.0), position, store));
    let part = in_time(parts.recv()).await;
    wait_until(|| stall().is_some_and(|stall| stall.as_millis() > 100)).await;
    let stored_at = Instant::now();
    drop(part);
    let _next = in_time(parts.recv()).await;
    assert!(stall().ok_or("it runs")? <= stored_at.elapsed(), "the stall begins after the stored part");
    Ok(())
}
