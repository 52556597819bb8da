//! Consumers of a feed, and the check that they get the events of the log.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use actix::Message;
use futures_util::future::LocalBoxFuture;
use futures_util::{StreamExt, TryStreamExt};
use raft_actor::client::FollowError;
use raft_actor::collections::{FeedEvent, FeedPage};
use raft_actor::consensus::{LogIndex, NodeId};
use raft_actor::messages::HandlesQuery;
use raft_actor::{QueryContext, RaftClient};
use serde::Serialize;

use super::{ApplicationTasks, SimClient};
use crate::checker::{RareSituationCounts, Verdict, Violation};
use crate::oracle::Oracle;
use crate::replay::ReplayChecker;
use crate::seeded_rng::SimRng;
use crate::stable_hash::hash_of;

/// Probability that a consumer pauses after a command, in parts per million, and for how many milliseconds at most.
const PAUSES: (u32, u64) = (10_000, 4_000);
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(300);

/// The consumers of one feed. Each server has one, which remembers its position across restarts, restores and
/// recoveries.
pub(super) struct FeedConsumers<Q> {
    query: fn(LogIndex) -> Q,
    consumers: Rc<RefCell<BTreeMap<NodeId, Consumer>>>,
}

#[derive(Default)]
struct Consumer {
    /// The events that it has got, as index and hash.
    events: Vec<(LogIndex, u64)>,
    /// The ranges that were compacted when it needed them: after the first index, through the second.
    gaps: Vec<(LogIndex, LogIndex)>,
    /// The same for earlier histories.
    skipped_before: Vec<(LogIndex, LogIndex)>,
    cursor: LogIndex,
    /// Whether the cluster has begun a new history, and has not answered this consumer since.
    is_from_old_history: bool,
    /// How often its position was compacted, how often it was lost with a history, and how often it outlasted one.
    counts: [u64; 3],
}

impl Consumer {
    fn receive<E: Serialize>(&mut self, events: &[FeedEvent<E>], position: Option<LogIndex>) {
        self.counts[2] += u64::from(std::mem::take(&mut self.is_from_old_history));
        self.events.extend(events.iter().map(|event| (event.index, hash_of(&event.event))));
        self.cursor = position.unwrap_or(self.cursor);
    }

    /// Continues with the events from `oldest` on. `history_begins_after`: the last index that an older history may have.
    fn skip_to(&mut self, oldest: LogIndex, history_begins_after: LogIndex) {
        if history_begins_after > LogIndex::ZERO && self.cursor <= history_begins_after {
            // A real consumer reads the state again, and forgets what it has seen.
            self.counts[1] += u64::from(std::mem::take(&mut self.is_from_old_history));
            self.events = Vec::new();
            self.gaps = Vec::new();
            self.skipped_before = vec![(LogIndex::ZERO, oldest.prev())];
        } else {
            self.counts[0] += 1;
            self.gaps.push((self.cursor, oldest.prev()));
        }
        self.cursor = oldest.prev();
    }
}

impl<Q> FeedConsumers<Q> {
    pub(super) fn new(query: fn(LogIndex) -> Q) -> Self {
        Self { query, consumers: Rc::default() }
    }

    /// Returns the first page after an index, or `None` if it is compacted.
    fn page<S, E>(&self, state: &S, ctx: &QueryContext, after: LogIndex) -> Option<Vec<(LogIndex, u64)>>
    where
        S: HandlesQuery<Q>,
        Q: Message<Result = FeedPage<E>>,
        E: Serialize,
    {
        let page = S::unwrap_answer(state.query_at(ctx, S::wrap_query((self.query)(after))))?;
        Some(page.into_events().ok()?.iter().map(|event| (event.index, hash_of(&event.event))).collect())
    }
}

impl<S, Q, E> ApplicationTasks<S> for FeedConsumers<Q>
where
    S: HandlesQuery<Q>,
    Q: Message<Result = FeedPage<E>> + 'static,
    E: Serialize + Send + 'static,
{
    fn start(&self, client: SimClient<S>, mut chance: SimRng) -> LocalBoxFuture<'static, Verdict> {
        let query = self.query;
        let consumers = Rc::clone(&self.consumers);
        let node = client.node();
        Box::pin(async move {
            loop {
                let cursor = consumers.borrow_mut().entry(node).or_default().cursor;
                // Half of the consumers are told their positions, and the others take those of their events.
                let mut batches = if node.get().is_multiple_of(2) {
                    client.follow_batches(cursor, query).map_ok(|batch| (Some(batch.position), batch.events)).boxed()
                } else {
                    let as_batch = |event: FeedEvent<E>| (event.ends_command.then_some(event.index), vec![event]);
                    client.follow(cursor, query).map_ok(as_batch).boxed()
                };
                while let Some(next) = batches.next().await {
                    let pause = {
                        let mut consumers = consumers.borrow_mut();
                        let consumer = consumers.entry(node).or_default();
                        match next {
                            Ok((position, events)) => {
                                consumer.receive(&events, position);
                                (position.is_some() && chance.happens(PAUSES.0))
                                    .then(|| Duration::from_millis(chance.between(0..=PAUSES.1)))
                            }
                            Err(FollowError::Compacted(compacted)) => {
                                consumer.skip_to(compacted.oldest, client.checks.history_begins_after(client.group()));
                                Some(Duration::from_millis(1))
                            }
                            Err(FollowError::Read(_)) => Some(PAUSE_AFTER_ERROR),
                        }
                    };
                    if let Some(pause) = pause {
                        client.sleep(pause).await;
                    }
                }
            }
        })
    }

    fn backlog(&self, state: &S, ctx: &QueryContext, nodes: &[NodeId]) -> Option<&'static str> {
        let consumers = self.consumers.borrow();
        let mut cursors = nodes.iter().filter_map(|node| consumers.get(node)).map(|consumer| consumer.cursor);
        // A consumer whose last event is compacted may be further on, so look at what the feed still has.
        let oldest =
            |after| S::unwrap_answer(state.query_at(ctx, S::wrap_query((self.query)(after))))?.into_events().err();
        let has_backlog = |after| {
            let after = oldest(after).map_or(after, |compacted| compacted.oldest.prev());
            self.page(state, ctx, after).is_some_and(|events| !events.is_empty())
        };
        cursors.any(has_backlog).then_some("every consumer gets the last event of the feed")
    }

    /// The events of the log are taken from the feed after each single command, when nothing can be compacted yet.
    fn check(&self, replay: &ReplayChecker<S>, oracle: &Oracle) -> Verdict {
        let Some((last_state, last_ctx)) = replay.state(oracle) else { return Ok(()) };
        let mut all = Vec::new();
        replay.for_each_state(oracle, |state, ctx| {
            all.extend(self.page(state, &ctx, ctx.index().prev()).into_iter().flatten())
        });
        let consumers = self.consumers.borrow();
        let resumed = consumers.iter().filter(|(_, consumer)| !consumer.is_from_old_history);
        for (node, Consumer { events, gaps, skipped_before, .. }) in resumed {
            let violation = |invariant, what| Err(Violation { invariant, node: Some(*node), what });
            if let Some((after, _)) = gaps.iter().find(|(after, _)| self.page(last_state, &last_ctx, *after).is_some())
            {
                return violation(
                    "compacted_is_true",
                    format!("n{node} is told that the events after {after} are compacted"),
                );
            }
            let is_skipped = |index: &LogIndex| {
                gaps.iter().chain(skipped_before).any(|(after, through)| after < index && index <= through)
            };
            let mut wanted = all.iter().filter(|(index, _)| !is_skipped(index));
            if let Some((got, wanted)) =
                events.iter().map(|got| (got, wanted.next())).find(|(got, wanted)| Some(*got) != *wanted)
            {
                let got = got.0;
                let wanted = wanted.map(|wanted| wanted.0.get());
                let what = format!(
                    "the consumer at n{node} gets an event of command {got}, but the next one is that of {wanted:?}"
                );
                return violation("each_event_once_in_order", what);
            }
        }
        Ok(())
    }

    fn on_history_lost(&self, _: bool) {
        for consumer in self.consumers.borrow_mut().values_mut() {
            consumer.is_from_old_history = true;
            // The restored feed may still have the events that this consumer has skipped.
            consumer.skipped_before.append(&mut consumer.gaps);
        }
    }

    fn count(&self, situations: &mut RareSituationCounts) {
        for Consumer { counts: [compacted, lost, kept], .. } in self.consumers.borrow().values() {
            situations.feed_compacted += compacted;
            situations.feed_position_lost += lost;
            situations.feed_position_kept += kept;
        }
    }
}
