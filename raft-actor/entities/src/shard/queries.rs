//! Answers the queries of callers, couriers and operators.

use std::cell::Cell;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use raft_actor::internal::{contain_panic, skips_no_value};
use raft_actor::{LogIndex, QueryContext};

use super::any_table::{Place, answer, place_of, table_number};
use super::changes::ChangeFeed;
use super::jobs::JobOutbox;
use super::lives::bucket_topic;
use super::member::ShardCore;
use super::old_rules::OldRule;
use super::queues::Cause;
use super::schedule::Slot;
use super::scope::ANSWERING;
use super::state::Contents;
use crate::protocol::{
    EntityId, Key, Life, MirrorStatus, Obstacle, Part, Progress, Refusal, Scanned, ShardAnswer, ShardQuery,
    ShardSummary, Stage, Timeline,
};

/// A page of a scan ends at this number of entities, or when its keys and answers have this size.
pub(crate) const SCANNED_MAX: u32 = 4_096;
pub(crate) const SCANNED_BYTES_MAX: usize = 256 << 10;

impl ShardCore {
    /// Returns what has to change before the answer to a query can. That is its entity, which each of its handlers reports. A follower
    /// of an entity without a life also depends on the deletions in its [bucket](super::lives), so each beginning and end of a life
    /// reports that. A restore and new initial entities wake all.
    pub(super) fn topic(&self, query: &ShardQuery) -> Option<u64> {
        if let ShardQuery::Part(part, name, _) = query {
            return Some(part.topic(name));
        } else if let ShardQuery::Mirror(name) = query {
            return Some(Part::Changes.topic(name));
        }
        let ShardQuery::Entity { name, key, position, .. } = query else { return None };
        let Contents { tables, draining, .. } = &self.state.contents;
        let id = EntityId::of(name, key);
        let waits_for_life = position.is_some() && (place_of(tables, name, key).is_none() || draining.contains(&id));
        Some(if waits_for_life { bucket_topic(name, id) } else { id.0 })
    }

    /// A query to entities may come from a later build, and must not get the answer that it would have without a new field.
    pub(super) fn query(&self, ctx: &QueryContext, query: ShardQuery) -> Result<ShardAnswer, Refusal> {
        let is_of_user =
            matches!(query, ShardQuery::Entity { .. } | ShardQuery::Scan { .. } | ShardQuery::ScanStates { .. });
        match self.answer(ctx, query) {
            Err(Refusal::Malformed) if is_of_user && self.sole_build(ctx.revision()).is_some() => {
                Err(Refusal::OtherBuild)
            }
            outcome => outcome,
        }
    }

    /// Lets an entity answer. Unless the shard mixes builds, its type has to read all of the query.
    fn ask_whole(&self, progress: Progress, ask: &dyn Fn() -> Result<Bytes, Refusal>) -> Result<Bytes, Refusal> {
        if self.sole_build(progress.revision).is_none() {
            return ask();
        }
        let answer = Cell::new(Err(Refusal::Malformed));
        let is_whole = skips_no_value(&|| {
            answer.set(ask());
            true
        });
        if is_whole { answer.into_inner() } else { Err(Refusal::Malformed) }
    }

    fn answer(&self, ctx: &QueryContext, query: ShardQuery) -> Result<ShardAnswer, Refusal> {
        let state = &self.state;
        let progress = Progress::of_query(ctx);
        let Contents { tables, queues, inboxes, set_aside, draining, outside, timeline, .. } = &state.contents;
        if !matches!(query, ShardQuery::Summary) {
            self.check_serving()?;
        } else if queues.message_count() > 0 {
            self.signals.is_watched.store(true, Ordering::Relaxed);
            self.signals.has_sent.notify_one();
        }
        Ok(match query {
            ShardQuery::Entity { name, key, query, position } => {
                self.ask_entity(progress, (&name, &key), &query, position)?
            }
            ShardQuery::Part(part, name, query) => {
                let ctx = timeline.query_context(progress);
                let answer = match part {
                    Part::Jobs => answer(outside.jobs.outbox(&name).unwrap_or(&JobOutbox::default()), &query, &ctx),
                    Part::Changes | Part::CompleteChanges => {
                        answer(outside.changes.get(&name).unwrap_or(&ChangeFeed::default()), &query, &ctx)
                    }
                };
                let mut sent = self.restored_timeline();
                if let Part::CompleteChanges = part {
                    let through = state.mirrors.incomplete_through(&name, outside.changes.contains_key(&name));
                    // A backup does not say which copies were incomplete.
                    sent.get_or_insert_default().lost.push((LogIndex::ZERO, through.max(timeline.restored_at())));
                }
                ShardAnswer::Feed(
                    answer?,
                    sent,
                    if state.stage == Stage::Unused { Life::Unused } else { Life::Present },
                )
            }
            ShardQuery::Scan { name, query, below, entities_max } => {
                self.scan(progress, &name, &Scanned::Answer(query), below, entities_max)?
            }
            ShardQuery::ScanStates { name, below, entities_max } => {
                self.scan(progress, &name, &Scanned::State, below, entities_max)?
            }
            ShardQuery::Summary => ShardAnswer::Summary(ShardSummary {
                entities: tables
                    .iter()
                    .map(|table| u64::from(table.keys().count()))
                    .sum::<u64>()
                    .saturating_sub(draining.len() as u64),
                sent_messages: queues.sent_count(),
                waiting_messages: queues.message_count(),
                longest_queue_bytes: queues.longest_bytes(),
                version: ctx.version(),
                stage: state.stage,
                revision: ctx.revision(),
                full_queues: queues.all().filter(|(to, _)| queues.is_full(*to, state.limit(Cause::Call))).count()
                    as u64,
                set_aside_messages: set_aside.count(),
                jobs: outside.jobs.counts().0,
                failing_jobs: outside.jobs.counts().1,
                lacks_initial_entities: !OldRule::NoUpkeep.holds_at(ctx.revision()) && state.initial.is_none(),
                is_redelivering: !set_aside.released.is_empty(),
                cut: Some(state.cut),
            }),
            ShardQuery::Pending { skipped, only_full } => {
                let build = self.sole_build(ctx.revision()).cloned();
                ShardAnswer::Pending { cut: state.cut, batches: queues.pending(&skipped, only_full), build }
            }
            ShardQuery::BlockedBy { from } => {
                ShardAnswer::BlockedBy(match inboxes.get(&from).and_then(|inbox| inbox.blocked_by) {
                    Some(full @ Obstacle::Queue(to)) => state.is_full(full, Cause::Message).then_some(to),
                    Some(Obstacle::Jobs(_)) | None => None,
                })
            }
            ShardQuery::Queue { to } => {
                ShardAnswer::Queue { bytes: queues.size(to).expected, sent: queues.sent_to(to) }
            }
            ShardQuery::Inbox { from } => {
                ShardAnswer::Inbox(self.inbox_status(from, self.sole_build(ctx.revision()).cloned()))
            }
            ShardQuery::Messages => ShardAnswer::Messages(state.report(self.failing.timers())),
            ShardQuery::Jobs(shard) => ShardAnswer::Jobs(outside.jobs.report(shard, timeline.time(ctx.time()))),
            ShardQuery::JobsAt(shard, time) => {
                ShardAnswer::Jobs(outside.jobs.report(shard, timeline.time(time.max(ctx.time()))))
            }
            ShardQuery::OldestOutbox => {
                let oldest = self.oldest_messages.all().next();
                let oldest = oldest.filter(|slot| outside.jobs.oldest_due_at().is_none_or(|job| slot.deadline() < job));
                ShardAnswer::OldestOutbox(oldest.map(Slot::place).map(|Place { table, position }| {
                    (tables[table].name().into(), tables[table].keys().at(position).clone())
                }))
            }
            ShardQuery::JobOwner(number) => ShardAnswer::JobOwner(outside.jobs.owner_of_due(number, None)),
            ShardQuery::OwnerByOrigin(number, origin) => {
                ShardAnswer::JobOwner(outside.jobs.owner_of_due(number, Some(origin)))
            }
            ShardQuery::Mirror(name) => ShardAnswer::Mirror(MirrorStatus {
                is_unused: state.stage == Stage::Unused,
                has_events: outside.changes.contains_key(&name),
                lacks_scan: state.mirrors.scanned.as_ref().is_some_and(|scanned| !scanned.contains(&name)),
                own_positions: Some((timeline.restored_at().next(), timeline.index_after(progress.index))),
                version: ctx.version(),
                revision: ctx.revision(),
            }),
            ShardQuery::Backlog => {
                let waiting = queues.without_bytes().into_iter().filter(|(_, first, end, _)| first < end);
                ShardAnswer::Backlog {
                    calls: self.calls,
                    queues: waiting.map(|(to, first, end, _)| (to, first, end)).collect(),
                }
            }
            ShardQuery::Export { cut, page, offset } => {
                ShardAnswer::Export(self.exporter.export(state, cut, page, offset)?)
            }
        })
    }

    /// **No entity is missed.** All members have the same positions, and an entity only ever moves to a lower one, when it takes the place
    /// of a removed one. So an entity that the scan has not met yet stays below the scan's position, at any member and at any later time.
    fn scan(
        &self,
        progress: Progress,
        name: &str,
        wanted: &Scanned,
        below: u32,
        entities_max: u32,
    ) -> Result<ShardAnswer, Refusal> {
        let Contents { tables, timeline, draining, .. } = &self.state.contents;
        let table = &tables[table_number(tables, name).ok_or(Refusal::Malformed)?];
        let ctx = timeline.query_context(progress);
        let mut position = below.min(table.keys().count());
        let end = position.saturating_sub(entities_max.clamp(1, SCANNED_MAX));
        let mut page = Vec::new();
        let mut bytes = 0;
        while position > end && bytes < SCANNED_BYTES_MAX {
            position -= 1;
            let key = table.keys().at(position);
            if !draining.is_empty() && draining.contains(&EntityId::of(name, key)) {
                continue;
            }
            let ask = || match wanted {
                Scanned::Answer(None) => Ok(Bytes::new()),
                Scanned::Answer(Some(query)) => {
                    ANSWERING.sync_scope(key.clone(), || table.get(position).answer(query, &ctx))
                }
                Scanned::State => table.share(position).encode(Key::default()).map_err(|_| Refusal::QueryFailed),
            };
            let answer = self.ask_whole(progress, &|| contain_panic(ask).unwrap_or(Err(Refusal::QueryFailed)));
            let answer = answer.inspect_err(|refusal| {
                crate::log::error!(
                    entity_type = name,
                    key = ?format!("{key:.200}"),
                    ?refusal,
                    "an entity cannot answer the query of a scan"
                );
            })?;
            bytes += key.len() + answer.len();
            page.push((key.clone(), answer));
        }
        Ok(ShardAnswer::Scanned(page, position))
    }

    fn restored_timeline(&self) -> Option<Timeline> {
        matches!(self.state.stage, Stage::Restored { .. }).then(|| self.state.contents.timeline.clone())
    }

    /// An entity that does not exist answers as a new one would.
    fn ask_entity(
        &self,
        progress: Progress,
        (name, key): (&str, &str),
        query: &[u8],
        position: Option<LogIndex>,
    ) -> Result<ShardAnswer, Refusal> {
        let Contents { tables, timeline, lives, draining, .. } = &self.state.contents;
        let table = &tables[table_number(tables, name).ok_or(Refusal::Malformed)?];
        let found = table.keys().position(key);
        let ctx = timeline.query_context(progress);
        let life = position.map(|position| {
            let id = EntityId::of(name, key);
            lives.life_at(name, id, position, found.map(|_| !draining.contains(&id)))
        });
        let ask = |ctx: &QueryContext| match (life, found) {
            (Some((_, Some(deleted))), _) => deleted.answer(query, ctx),
            (_, Some(found)) => table.get(found).answer(query, ctx),
            (_, None) => table.new_entity().answer(query, ctx),
        };
        let ask =
            || contain_panic(|| ANSWERING.sync_scope(key.into(), || ask(&ctx))).unwrap_or(Err(Refusal::QueryFailed));
        let answer = self.ask_whole(progress, &ask)?;
        let timeline = self.restored_timeline();
        Ok(match life {
            Some((life, _)) => ShardAnswer::Feed(answer, timeline, life),
            None => ShardAnswer::Entity(answer, timeline),
        })
    }
}
