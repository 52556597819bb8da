//! The state machine of a shard: its entities, their timers, and the messages from and to other shards.

pub(crate) mod batch;
pub(crate) mod cut;
pub(crate) mod protocol;
pub(crate) mod queues;
mod restore;
pub(crate) mod table;
pub(crate) mod timeline;
pub(crate) mod turn;

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use raft_actor::{ApplyContext, Digest, QueryContext, Snapshot, StateMachine, remote};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::types::{EntityTypes, Key};
use batch::{Assembly, Batch};
use cut::CutCopy;
use protocol::{
    Delivery, DeliveryContent, Layout, Receipt, Refusal, ShardAnswer, ShardCommand, ShardQuery, ShardResponse,
    ShardSummary, Stage,
};
use queues::{Inbox, Queues};
use timeline::Timeline;
use turn::{Deadlines, Turn, TurnProgress};

/// The handlers of delivered messages may fill a queue to this many times its limit. So the work that was accepted goes on, while
/// new calls are refused.
const DELIVERY_ALLOWANCE: u64 = 2;

#[derive(Default)]
pub(crate) struct Shard<T> {
    state: ShardState<T>,
    /// Tells this member's courier that there are new messages.
    pub(crate) has_sent: Arc<Notify>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct ShardState<T> {
    layout: Layout,
    stage: Stage,
    contents: Contents<T>,
    deadlines: Deadlines,
    /// The number of the latest cut, and the copy for it while its backup runs.
    cut: u64,
    copy: Option<CutCopy<T>>,
    /// The beginning of the next page of a restore.
    page: Assembly,
}

/// What a backup holds of a shard.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Contents<T> {
    entities: T,
    queues: Queues,
    inboxes: BTreeMap<u32, Inbox>,
    timeline: Timeline,
}

impl<T: EntityTypes> Shard<T> {
    /// Runs handlers, which may send to queues below this size.
    fn in_turn<R>(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        queue_bytes_max: u64,
        work: impl FnOnce(&mut T, &mut Turn<'_>) -> R,
    ) -> R {
        let ShardState { layout, contents: Contents { entities, queues, timeline, .. }, deadlines, .. } =
            &mut self.state;
        let (shards, progress) = (layout.shards, TurnProgress::default());
        let mut turn = Turn { entry: ctx, timeline, queues, deadlines, shards, queue_bytes_max, progress };
        let result = work(entities, &mut turn);
        let TurnProgress { has_sent, failure, .. } = turn.progress;
        failure.into_iter().for_each(|error| ctx.fail(error));
        if has_sent {
            self.has_sent.notify_one();
        }
        result
    }

    fn prefetch(&self, messages: &[(Key, T::Command)]) {
        for table in self.state.contents.entities.tables().take_while(|_| messages.len() > 1) {
            let name = table.name();
            table.prefetch(
                &mut messages.iter().filter(|(_, command)| T::table_name(command) == name).map(|(key, _)| &**key),
            );
        }
    }

    fn check_serving(&self) -> Result<(), Refusal> {
        match self.state.stage {
            _ if self.state.layout.shards == 0 => Err(Refusal::Malformed),
            Stage::Restoring { .. } => Err(Refusal::Restoring),
            Stage::Unused | Stage::Used | Stage::Restored { .. } => Ok(()),
        }
    }

    fn mark_used(&mut self) -> Result<(), Refusal> {
        self.check_serving()?;
        if self.state.stage == Stage::Unused {
            self.state.stage = Stage::Used;
        }
        Ok(())
    }

    fn call(&mut self, ctx: &mut ApplyContext<'_>, calls: Vec<(Key, T::Command)>) -> Vec<Result<T::Response, Refusal>> {
        if let Err(refusal) = self.mark_used() {
            return calls.iter().map(|_| Err(refusal)).collect();
        }
        self.prefetch(&calls);
        self.in_turn(ctx, self.state.layout.queue_bytes_max, |entities, turn| {
            calls.into_iter().map(|(key, command)| entities.handle(&key, command, turn)).collect()
        })
    }

    fn delivery_bytes_max(&self) -> u64 {
        self.state.layout.queue_bytes_max.saturating_mul(DELIVERY_ALLOWANCE)
    }

    /// Applies those messages that are next, until a handler meets a full queue.
    fn receive(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        delivery: Delivery<Batch<T::Command>>,
    ) -> Result<Receipt, Refusal> {
        self.mark_used()?;
        self.state.make_cut(delivery.cut, ctx);
        let mut inbox = std::mem::take(self.state.contents.inboxes.entry(delivery.from).or_default());
        let messages = match delivery.content {
            DeliveryContent::Batch(batch) => batch.messages,
            DeliveryContent::Piece(_) if delivery.first != inbox.received => Vec::new(),
            DeliveryContent::Piece(piece) => {
                let unknown =
                    |_| ctx.fail(io::Error::other("this build does not know a message between entities; upgrade it"));
                inbox
                    .pieces
                    .add(piece)
                    .and_then(|whole| remote::decode_answer(&whole).map_err(unknown).ok())
                    .into_iter()
                    .collect()
            }
        };
        self.prefetch(&messages);
        let queue_bytes_max = if delivery.breaks_deadlock { u64::MAX } else { self.delivery_bytes_max() };
        self.in_turn(ctx, queue_bytes_max, |entities, turn| {
            for (number, (key, command)) in (delivery.first..u64::MAX).zip(messages) {
                if number != inbox.received {
                    continue;
                }
                match entities.handle(&key, command, turn) {
                    Err(Refusal::QueueFull(full)) => return inbox.blocked_by = Some(full),
                    Ok(_) | Err(_) => inbox = Inbox { received: number + 1, ..Inbox::default() },
                }
            }
        });
        let receipt = Receipt { received: inbox.received, cut: self.state.cut };
        self.state.contents.inboxes.insert(delivery.from, inbox);
        Ok(receipt)
    }

    fn fire_timer(&mut self, ctx: &mut ApplyContext<'_>) {
        let now = self.state.contents.timeline.apply_context(ctx, 0);
        let Some((name, key)) = self.state.deadlines.pop_due(&now) else { return };
        self.in_turn(ctx, self.state.layout.queue_bytes_max, |entities, turn| {
            entities.table_mut(&name).map(|table| table.fire_timer(&key, turn))
        });
    }

    fn try_apply(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        command: ShardCommand<Batch<T::Command>>,
    ) -> Result<ShardResponse<T::Response>, Refusal> {
        match command {
            ShardCommand::Calls(batch) => return Ok(ShardResponse::Calls(self.call(ctx, batch.messages))),
            ShardCommand::Deliver(delivery) => return self.receive(ctx, delivery).map(ShardResponse::Receipt),
            ShardCommand::Found(layout) if self.state.layout.shards == 0 => self.state.layout = layout,
            ShardCommand::Found(_) => {}
            ShardCommand::Acknowledge { cut, received } => {
                self.state.make_cut(cut, ctx);
                self.state.contents.queues.acknowledge(&received);
            }
            ShardCommand::Alarm => {
                self.check_serving()?;
                self.state.copy.take_if(|copy| copy.expires <= ctx.time());
                self.fire_timer(ctx);
            }
            ShardCommand::Cut(cut) => {
                self.check_serving()?;
                self.state.keep_copy(cut, ctx)?;
            }
            ShardCommand::EndCut(cut) => drop(self.state.copy.take_if(|_| cut == self.state.cut)),
            ShardCommand::Restore(restore, step) => self.restore(ctx, restore, step)?,
        }
        Ok(ShardResponse::Done)
    }

    fn try_query(&self, ctx: &QueryContext, query: ShardQuery) -> Result<ShardAnswer, Refusal> {
        let Contents { entities, queues, inboxes, timeline } = &self.state.contents;
        if !matches!(query, ShardQuery::Summary) {
            self.check_serving()?;
        }
        Ok(match query {
            ShardQuery::Entity { name, key, query } => {
                let table = entities.tables().find(|table| table.name() == name).ok_or(Refusal::Malformed)?;
                let answer =
                    table.answer(&key, &query, &timeline.query_context(ctx.index(), ctx.time(), ctx.version()))?;
                ShardAnswer::Entity(
                    answer,
                    matches!(self.state.stage, Stage::Restored { .. }).then(|| timeline.clone()),
                )
            }
            ShardQuery::Summary => ShardAnswer::Summary(ShardSummary {
                entities: entities.tables().map(|table| table.count()).sum(),
                sent_messages: queues.sent_count(),
                waiting_messages: queues.message_count(),
                longest_queue_bytes: queues.longest_bytes(),
                version: ctx.version(),
                stage: self.state.stage,
            }),
            ShardQuery::Pending { skipped, only_full } => {
                ShardAnswer::Pending { cut: self.state.cut, batches: queues.pending(&skipped, only_full) }
            }
            ShardQuery::BlockedBy { from } => {
                let was_full = inboxes.get(&from).and_then(|inbox| inbox.blocked_by);
                ShardAnswer::BlockedBy(was_full.filter(|to| queues.bytes_for(*to) >= self.delivery_bytes_max()))
            }
            ShardQuery::Export { cut, page, offset } => ShardAnswer::Export(self.state.export(cut, page, offset)?),
        })
    }
}

impl<T: EntityTypes> StateMachine for Shard<T> {
    type Command = ShardCommand<Batch<T::Command>>;
    type Response = ShardResponse<T::Response>;
    type Query = ShardQuery;
    type Answer = ShardAnswer;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: Self::Command) -> Self::Response {
        self.try_apply(ctx, command).unwrap_or_else(ShardResponse::Refused)
    }

    fn query(&self, query: ShardQuery) -> ShardAnswer {
        self.query_at(&QueryContext::default(), query)
    }

    fn query_at(&self, ctx: &QueryContext, query: ShardQuery) -> ShardAnswer {
        self.try_query(ctx, query).unwrap_or_else(ShardAnswer::Refused)
    }

    fn alarm(&self, _: &QueryContext) -> Option<(Duration, Self::Command)> {
        self.check_serving().ok()?;
        let timer =
            self.state.deadlines.next_deadline().map(|deadline| self.state.contents.timeline.log_time(deadline));
        Some((timer.into_iter().chain(self.state.copy.as_ref().map(|copy| copy.expires)).min()?, ShardCommand::Alarm))
    }

    fn alarms_due(&self, time: Duration) -> usize {
        self.state.deadlines.count_due(self.state.contents.timeline.time(time))
    }

    fn version(&self) -> u32 {
        self.state.contents.entities.tables().map(|table| table.version()).max().unwrap_or(0)
    }

    fn frees_space(command: &Self::Command) -> bool {
        match command {
            ShardCommand::Calls(batch) => batch.messages.iter().all(|(_, command)| T::is_taken_on_low_disk(command)),
            ShardCommand::Acknowledge { .. } | ShardCommand::Alarm | ShardCommand::Cut(_) | ShardCommand::EndCut(_) => {
                true
            }
            ShardCommand::Found(_) | ShardCommand::Deliver(_) | ShardCommand::Restore(..) => false,
        }
    }

    fn digest(&self) -> Option<Digest> {
        Some(Digest::of(self.state.contents.clone()))
    }
}

impl<T: EntityTypes> Snapshot for Shard<T> {
    type Frozen = ShardState<T>;

    fn freeze(&self) -> ShardState<T> {
        self.state.clone()
    }

    fn save(frozen: ShardState<T>, out: &mut dyn Write) -> io::Result<()> {
        ShardState::save(frozen, out)
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        self.state.load(input).inspect(|()| self.has_sent.notify_one())
    }

    fn check_saved(saved: &mut dyn Read) -> io::Result<()> {
        ShardState::<T>::check_saved(saved)
    }
}
