//! The mirror of one shard: it begins with a scan, follows the changes, and scans again if it has missed some.
//!
//! **The copy misses nothing.** The position is taken before the scan, so each change that the scan has not seen follows as an event. The
//! shard [refuses a position](crate::shard::mirrors) after which a change may have had no event.
//!
//! **Two tasks of a shard do no harm.** Each update names the position that it builds on, and the store refuses it if that has moved. Half
//! a copy has the position 0, in a history of its own. So it never counts as current, and the parts of two scans never mix.
//!
//! **A scan hides no live row.** It marks the rows that it has seen with its id, and its last part deletes the others. A row that was
//! deleted during the scan may stay until its event follows. The rows of an interrupted scan have another id than those of the next.
//!
//! **The rows of another history stay**, because after a restore they may be the last copy of what the backup lacks. A mirror that finds
//! such a position waits until an operator has deleted it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::future::{BoxFuture, Either, select};
use raft_actor::LogIndex;
use raft_actor::client::FollowError;
use raft_actor::collections::HistoryId;

use super::update::{MirrorPosition, MirrorUpdate, Outcome};
use crate::api::changes::{EncodedChanges, encoded_changes, present_position, run_at_leaders};
use crate::api::scan::{PAGE_SIZE, ScanCursor, read_page};
use crate::api::shard_part::ShardPart;
use crate::protocol::{
    EntityError, Key, MirrorStatus, Part, Scanned, ShardAnswer, ShardCommand, ShardQuery, UNEXPECTED,
};
use crate::routing::Router;
use crate::routing::mirror_progress::Progress;
use crate::routing::reader::{Pending, ShardReader};
use crate::shard::old_rules::OldRule;

/// After this many election timeouts without an event, a mirror looks whether its store was emptied or set back.
const CHECK_AFTER: u32 = 10;
/// The pause before a scan doubles with each one that has failed, up to this number of seconds.
const SCAN_PAUSE_SECONDS_MAX: u64 = 60;

/// What the values of an encoded update are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rows {
    Events,
    /// A part of the scan with this id.
    Entities {
        scan_id: u64,
        is_first: bool,
        is_last: bool,
    },
}

type Store = dyn Fn(MirrorUpdate<Bytes>, Rows) -> Outcome<BoxFuture<'static, Outcome>> + Send + Sync;

/// A mirror with any types.
pub(super) struct Mirror {
    pub(super) entity_type: &'static str,
    pub(super) event: &'static str,
    /// `None` if the store knows neither parts nor histories.
    pub(super) part_size: Option<u32>,
    pub(super) position: Box<dyn Fn(u32) -> BoxFuture<'static, Outcome<MirrorPosition>> + Send + Sync>,
    pub(super) store: Box<Store>,
}

impl Mirror {
    pub(super) fn run(self, reader: ShardReader) -> Pending<()> {
        let mirror = Arc::new(self);
        run_at_leaders(
            reader.clone(),
            Arc::new(move |router, shard| {
                let mirror = Arc::clone(&mirror);
                let reader = reader.clone();
                let progress = router.mirrors.add(mirror.event, shard);
                let task = Arc::new(Task { mirror, reader, router: Arc::clone(router), shard, progress });
                Box::new(move || {
                    let task = Arc::clone(&task);
                    Box::pin(async move {
                        task.run().await.map_err(|error| format!("the mirror of {}: {error}", task.mirror.event).into())
                    })
                })
            }),
        )
    }
}

/// Returns whether a position above 0 is from another cluster, or from before a restore. `status` must be read after the position.
fn is_foreign(stored: MirrorPosition, history: u64, status: MirrorStatus) -> bool {
    if status.is_unused {
        return true;
    }
    if stored.history != 0 {
        return stored.history != history;
    }
    // The store names no history. But an own position follows the record of its scan, and lies within the indexes of this history.
    let is_outside = |(first, last): (LogIndex, LogIndex)| !(first.get()..=last.get()).contains(&stored.position);
    status.lacks_scan || status.own_positions.is_some_and(is_outside)
}

struct Task {
    mirror: Arc<Mirror>,
    reader: ShardReader,
    router: Arc<Router>,
    shard: u32,
    progress: Arc<Progress>,
}

impl Task {
    async fn run(&self) -> Outcome {
        self.set_behind(true);
        let mut stored = (self.mirror.position)(self.shard).await?;
        if self.wait_while_foreign(&mut stored).await? {
            self.follow(&mut stored).await?;
        }
        loop {
            self.scan(&mut stored).await?;
            self.follow(&mut stored).await?;
        }
    }

    /// Waits until the store has a position of this history, or none. Returns whether events can follow that position without a scan.
    async fn wait_while_foreign(&self, stored: &mut MirrorPosition) -> Outcome<bool> {
        let shard = self.shard;
        while stored.position > 0 {
            let (status, history) = self.wait_for(&|_| true).await?;
            let history = self.number_of(history);
            if !is_foreign(*stored, history, status) {
                return Ok(!status.lacks_scan && stored.history == history);
            }
            if !self.progress.has_warned_of_foreign_rows.swap(true, Ordering::Relaxed) {
                crate::log::warn!(
                    shard,
                    event = self.mirror.event,
                    "a mirror waits, because its rows are from another cluster or from before a restore. Save the rows that this \
                     cluster lacks. Then delete the mirror's stored position of this shard, and a scan replaces its rows"
                );
            }
            self.router.sleep(self.router.election_timeout() * CHECK_AFTER).await;
            *stored = (self.mirror.position)(shard).await?;
        }
        Ok(false)
    }

    fn set_behind(&self, is_behind: bool) {
        let mut since = self.progress.behind_since();
        *since = is_behind.then(|| since.unwrap_or(self.router.now()));
    }

    fn number_of(&self, history: HistoryId) -> u64 {
        self.mirror.part_size.map_or(0, |_| history.get())
    }

    async fn wait_for(&self, is_done: &(dyn Fn(MirrorStatus) -> bool + Sync)) -> Outcome<(MirrorStatus, HistoryId)> {
        let mut seen = None;
        loop {
            match self
                .reader
                .observe_when_serving(self.shard, ShardQuery::Mirror(self.mirror.event.into()), seen)
                .await?
            {
                (observed, ShardAnswer::Mirror(status)) if is_done(status) => return Ok((status, observed.history())),
                (observed, ShardAnswer::Mirror(_)) => seen = Some(observed.seen()),
                _ => return Err(UNEXPECTED.into()),
            }
        }
    }

    async fn scan(&self, stored: &mut MirrorPosition) -> Outcome {
        let shard = self.shard;
        let Mirror { entity_type, event, part_size, .. } = &*self.mirror;
        let own_version = self.router.options.version;
        let may_scan = |status: MirrorStatus| {
            let may_scan = status.is_unused || status.has_events || status.version >= own_version;
            if !may_scan {
                crate::log::info!(
                    shard,
                    event,
                    "a mirror waits for its first event, or until the cluster uses version {own_version}"
                );
            }
            may_scan
        };
        let (status, _) = self.wait_for(&may_scan).await?;
        let failures = self.progress.unfinished_scans.fetch_add(1, Ordering::Relaxed);
        self.router.sleep(Duration::from_secs((2_u64.saturating_pow(failures) - 1).min(SCAN_PAUSE_SECONDS_MAX))).await;
        let (history, position) = present_position(self.reader.clone(), shard).await?;
        let records_scans = position > LogIndex::ZERO && !OldRule::UnrecordedScans.holds_at(status.revision);
        // These come first, so that no copy is stored without the record of its scan.
        if records_scans && status.version < own_version {
            self.record_scan(Some(status.version)).await?;
        }
        if records_scans && status.lacks_scan {
            self.record_scan(None).await?;
        }
        let scan_id = (xxhash_rust::xxh3::xxh3_64(self.router.new_session_name().as_bytes()) >> 11).max(1);
        let half = MirrorPosition::new(scan_id, 0);
        let mut cursor = ScanCursor::of_shard(shard);
        let mut is_first = true;
        let mut entities = BTreeMap::new();
        loop {
            let (page, next) =
                read_page(&self.reader, entity_type, Scanned::State, cursor, part_size.unwrap_or(PAGE_SIZE)).await?;
            entities.extend(page);
            let Some(next) = next.filter(|next| next.shard() == shard) else { break };
            cursor = next;
            if part_size.is_some() {
                let rows = Rows::Entities { scan_id, is_first, is_last: false };
                self.store(stored, half, rows, Vec::from_iter(std::mem::take(&mut entities))).await?;
                is_first = false;
            }
        }
        self.store(
            stored,
            MirrorPosition::new(self.number_of(history), position.get()),
            Rows::Entities { scan_id, is_first, is_last: true },
            Vec::from_iter(entities),
        )
        .await?;
        self.progress.unfinished_scans.store(0, Ordering::Relaxed);
        Ok(())
    }

    async fn record_scan(&self, early_at: Option<u32>) -> Result<(), EntityError> {
        let command = ShardCommand::Scanned(self.mirror.event.into(), early_at);
        Ok(self.router.write(self.shard, command, self.reader.timeout).await?.map(drop)?)
    }

    /// Returns when the copy needs a scan.
    async fn follow(&self, stored: &mut MirrorPosition) -> Outcome {
        let shard = self.shard;
        let event = self.mirror.event;
        let feed = ShardPart::new(self.reader.clone(), shard, Part::CompleteChanges, event);
        let mut changes = encoded_changes(feed, None, LogIndex::new(stored.position));
        loop {
            let idle = Box::pin(self.router.sleep(self.router.election_timeout() * CHECK_AFTER));
            let next = select(changes.try_next(), idle).await;
            self.set_behind(true);
            match next {
                Either::Right(_) if (self.mirror.position)(shard).await? == *stored => {}
                Either::Right(_) => return Err("its stored position has changed".into()),
                // A shard has the position 0 until its first call or its restore, which may bring entities without events.
                Either::Left((Ok(Some(batch)), _)) if stored.position == 0 && batch.position > LogIndex::ZERO => {
                    return Ok(());
                }
                Either::Left((Ok(batch), _)) => self.store_events(stored, batch.ok_or(UNEXPECTED)?).await?,
                Either::Left((Err(FollowError::Read(error)), _)) => return Err(error.into()),
                Either::Left((Err(FollowError::Compacted(_)), _)) => {
                    crate::log::warn!(shard, event, "a mirror may have missed changes, so a scan replaces its rows");
                    return Ok(());
                }
            }
            self.set_behind(false);
        }
    }

    /// A position lies between two handlers, so the events of one stay together.
    async fn store_events(&self, stored: &mut MirrorPosition, batch: EncodedChanges) -> Outcome {
        let size = self.mirror.part_size.map_or(usize::MAX, |size| size as usize);
        let mut rest = &batch.events[..];
        while let Some(first) = rest.iter().position(|event| event.ends_command) {
            let last = rest.iter().take(size).rposition(|event| event.ends_command).unwrap_or(first);
            let events = rest[..=last].iter().map(|event| event.event.clone()).collect();
            let position = if last + 1 == rest.len() { batch.position } else { rest[last].index };
            self.store(
                stored,
                MirrorPosition::new(self.number_of(batch.history), position.get()),
                Rows::Events,
                events,
            )
            .await?;
            *self.progress.behind_since() = Some(self.router.now());
            rest = &rest[last + 1..];
        }
        Ok(())
    }

    async fn store(
        &self,
        stored: &mut MirrorPosition,
        new: MirrorPosition,
        rows: Rows,
        events: Vec<(Key, Bytes)>,
    ) -> Outcome {
        // The rows may be those of the next build, of which this one would drop values.
        if self.router.leading.is_standby(self.shard) {
            return Err("another build has taken charge of its shard".into());
        }
        let (scan_id, replaces_all, ends_scan) = match rows {
            Rows::Events => (0, false, false),
            Rows::Entities { scan_id, is_first, is_last } => (scan_id, is_first, is_last),
        };
        let update = MirrorUpdate {
            shard: self.shard,
            old_history: stored.history,
            old_position: stored.position,
            new_history: new.history,
            new_position: new.position,
            replaces_all,
            scan_id,
            ends_scan,
            events: events.into_iter().map(|(key, value)| (key.into(), value)).collect(),
        };
        (self.mirror.store)(update, rows)?.await?;
        *stored = new;
        Ok(())
    }
}
