//! The entry with all that a shard's leader decides, because it may depend on the build: the timers, the sizes of messages, whether
//! released messages can be read, and the limits of new entities. It is the command of the shard's alarm.

use std::time::Duration;

use bytes::Bytes;
use raft_actor::internal::KeyLimits;
use raft_actor::{ApplyContext, QueryContext};

use super::any_table::{SharedEntity, Tables};
use super::member::ShardCore;
use super::old_rules::OldRule;
use super::queues::Cause;
use super::set_aside::Shelf;
use super::turn::{Messages, Turn};
use crate::protocol::batch::{MESSAGES_MAX, batch_length};
use crate::protocol::{InitialEntities, Redelivery, Refusal, ShardCommand, Upkeep};

impl InitialEntities {
    pub(super) fn install(&self, tables: &mut Tables) -> Result<(), String> {
        for table in tables {
            let logged = self.by_type.iter().find(|(name, _)| name == table.name()).map(|(_, encoded)| encoded);
            let own = logged.and_then(|_| table.encode_default());
            let other = logged.filter(|encoded| own.as_ref() != Some(encoded));
            let entity = other.map(|encoded| table.decode(encoded)).transpose().map_err(|error| {
                format!(
                    "the initial state of {} cannot be loaded ({error}); new fields need #[serde(default)]",
                    table.name()
                )
            })?;
            // An earlier build may have logged the same values with other fields. Only `Default` fills the fields that serde skips.
            let differing = entity.and_then(|(key, entity)| {
                let is_default = SharedEntity::clone(&entity).encode(key).is_ok_and(|saved| Some(saved) == own);
                (!is_default).then_some(entity)
            });
            table.set_initial(differing);
        }
        Ok(())
    }
}

impl ShardCore {
    /// This also brings about the first entry of each version, at which the schedule is rebuilt.
    fn lacks_initial_entities(&self, version: u32) -> bool {
        self.state.initial.as_ref().is_none_or(|initial| initial.version < version)
    }

    fn better_key_limits(&self, ctx: &QueryContext) -> Option<KeyLimits> {
        Some(self.own_key_limits)
            .filter(|own| *own != self.state.key_limits && !OldRule::NamedKeys.holds_at(ctx.revision()))
    }

    fn can_redeliver(&self) -> bool {
        let set_aside = &self.state.contents.set_aside;
        !set_aside.released.is_empty() && set_aside.blocked_by.is_none_or(|to| !self.state.is_full(to, Cause::Message))
    }

    /// Returns the log time at which the leader has to write an entry.
    pub(super) fn next_deadline(&self, ctx: &QueryContext) -> Option<Duration> {
        self.check_serving().ok()?;
        let contents = &self.state.contents;
        let is_due_now = !OldRule::NoUpkeep.holds_at(ctx.revision())
            && (self.lacks_initial_entities(ctx.version())
                || self.can_redeliver()
                || self.has_date_come(ctx)
                || self.better_key_limits(ctx).is_some()
                || contents.outside.keyed_calls.better_verdict(self.state.key_limits.bytes_max).is_some()
                || contents.outside.jobs.better_fills(ctx.revision(), self.job_bytes_max).next().is_some()
                || contents.queues.better_gauges(self.state.layout.queue_bytes_max).next().is_some());
        let copy = self.state.copy.as_ref().map(|copy| copy.expires);
        let [jobs, keys] = [contents.outside.jobs.next_deadline(), contents.outside.keyed_calls.next_deadline()]
            .map(|deadline| Some(contents.timeline.log_time(deadline?)));
        let others = [self.next_timer(), self.next_retry(), copy, contents.lives.next_deadline(), jobs, keys];
        if is_due_now { Some(Duration::ZERO) } else { others.into_iter().flatten().min() }
    }

    /// Returns the entry for this log time, and the log time before which it must not be applied.
    pub(super) fn alarm_to_write(&self, ctx: &QueryContext, time: Duration) -> Option<(Duration, ShardCommand)> {
        let deadline = self.next_deadline(ctx)?;
        // An `Alarm` also begins the new rules, before which the entry would be written many times.
        if self.state.follows(OldRule::NoUpkeep) || deadline > time {
            return Some((deadline, ShardCommand::Alarm));
        }
        let contents = &self.state.contents;
        let initial = self.lacks_initial_entities(ctx.version()).then(|| {
            let by_type =
                contents.tables.iter().filter_map(|table| Some((table.name().into(), table.encode_default()?)));
            InitialEntities { version: ctx.version(), by_type: by_type.collect() }
        });
        let redelivery = self.can_redeliver().then(|| {
            let first = contents.set_aside.released.iter().map(|(_, message, _)| message).take(MESSAGES_MAX / 2);
            let batch = first.clone().take(batch_length(first.map(Bytes::len)));
            let readable = batch.take_while(|message| (self.types.check_message)(message).is_ok()).count();
            Redelivery { changes: contents.set_aside.changes, readable }
        });
        let gauges = contents.queues.better_gauges(self.state.layout.queue_bytes_max).collect();
        let are_keys_full = contents.outside.keyed_calls.better_verdict(self.state.key_limits.bytes_max);
        let mut entry = Upkeep { after: ctx.index(), initial, redelivery, gauges, are_keys_full, ..Upkeep::default() };
        entry.job_fills = contents.outside.jobs.better_fills(ctx.revision(), self.job_bytes_max).collect();
        entry.key_limits = self.better_key_limits(ctx);
        entry.retries = self.next_retry().is_some_and(|at| at <= time);
        let room = MESSAGES_MAX - redelivery.map_or(0, |redelivery| redelivery.readable);
        Some((self.choose_timers(time, room, &mut entry), ShardCommand::Upkeep(Box::new(entry))))
    }

    pub(super) fn keep_up(&mut self, ctx: &mut ApplyContext<'_>, entry: Upkeep, messages: &mut dyn Messages) {
        if let Some(initial) = entry.initial.filter(|initial| self.lacks_initial_entities(initial.version)) {
            if let Err(error) = initial.install(&mut self.state.contents.tables) {
                return ctx.nesting.halt_at_unknown_command(error);
            }
            self.state.initial = Some(initial);
            self.changed.add_all();
            self.state.contents.set_aside.release_unreadable();
        }
        self.state.contents.queues.set_gauges(&entry.gauges);
        self.state.contents.outside.jobs.set_fills(&entry.job_fills);
        self.state.key_limits = entry.key_limits.unwrap_or(self.state.key_limits);
        if let Some(is_full) = entry.are_keys_full {
            if is_full {
                crate::log::warn!(
                    "the table of idempotency keys is full, so new keys are refused; see docs/reference/METRICS.md#keys-fill-up"
                );
            }
            self.state.contents.outside.keyed_calls.is_full = is_full;
        }
        self.schedule_dates_that_have_come();
        entry.unwritable.iter().for_each(|(name, position)| self.postpone(name, *position));
        if entry.retries {
            self.state.contents.set_aside.release_stalled();
        }
        let mut turn = Turn::new(self, ctx, Cause::Timer);
        turn.fire_timers(messages, &entry.timers, &entry.dropped_timers);
        let changes = turn.shard.state.contents.set_aside.changes;
        let Some(Redelivery { readable, .. }) = entry.redelivery.filter(|verdict| verdict.changes == changes) else {
            return;
        };
        if readable == 0 {
            turn.shard.state.contents.set_aside.pop_released(Some(Shelf::Unreadable));
        }
        turn.cause = Cause::Message;
        for _ in 0..readable.min(MESSAGES_MAX.saturating_sub(messages.count())) {
            let Some((_, message, _)) = turn.shard.state.contents.set_aside.released.front().cloned() else { return };
            if turn.shard.state.contents.set_aside.skip_released() {
                continue;
            }
            turn.entry.nesting.identify_next_handler(&|| Some(message.clone()));
            let outcome = turn.handle_encoded(&message, messages);
            match turn.name_if_failed(outcome, || &message) {
                Ok(()) => turn.shard.state.contents.set_aside.pop_released(None),
                Err(Refusal::Panicked) => turn.shard.stall_released(turn.entry.time()),
                Err(Refusal::Full(to)) => return turn.shard.state.contents.set_aside.blocked_by = Some(to),
                Err(_) => return,
            }
        }
    }
}
