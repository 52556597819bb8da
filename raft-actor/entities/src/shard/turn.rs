//! Runs the handlers of entities.
//!
//! **A handler is never half done.** It only collects its messages, jobs and events, and the shard queues all of them when it has returned, or none.
//! To refuse them, the shard puts back a [clone](super::senders) of the entity. A handler changes nothing but its entity, so that undoes it.
//!
//! **A deletion loses no job.** The outboxes with pending messages move to a new entity. Unless a command begins its life, that one is
//! *draining*: it only serves the workers, and goes with its last message.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use bytes::Bytes;
use raft_actor::{ApplyContext, QueryContext, revision};

use super::any_table::{AnyTable, Place, SharedEntity, table_number};
use super::blank::is_blank;
use super::jobs::DueJob;
use super::lives::{Deletion, bucket_topic};
use super::member::{ShardCore, Signals};
use super::queues::Cause;
use super::scope::HandlerScope;
use crate::protocol::ids::EntityId;
use crate::protocol::refusal::{Obstacle, Refusal};
use crate::protocol::shard::Part;

/// The decoded messages of an entry, for any entity types.
pub(super) trait Messages {
    fn count(&self) -> usize;
    /// Returns the name of the receiver's type, and its key.
    fn receiver(&self, at: usize) -> (&'static str, &str);
    /// Applies a message, at most once.
    fn handle(&mut self, at: usize, turn: &mut Turn<'_, '_>) -> Result<(), Refusal>;
    /// Decodes a further message, which becomes the last one.
    fn push(&mut self, encoded: &[u8]) -> Result<(), String>;
    /// Returns the result of the last call that was applied. It is empty if it cannot be encoded.
    fn encode_last_result(&mut self) -> Bytes;
    /// Gives the next call a result without applying it.
    fn add_result(&mut self, encoded: Result<&[u8], Refusal>);
}

/// A shard while the handlers of one entry run.
pub struct Turn<'a, 'b> {
    pub(super) shard: &'a mut ShardCore,
    pub(super) entry: &'a mut ApplyContext<'b>,
    pub(super) cause: Cause,
    /// The number of forks that have led to the next message.
    pub(super) forks: u8,
    /// Whether to drop the next timer if it has panicked.
    pub(super) drops_timer: bool,
    /// Whether the next call must not create its entity.
    pub(super) needs_entity: bool,
    /// What queries see after this entry.
    after: QueryContext,
    handled: u64,
    /// The [`HandlerScope`] of the last handler, which the next one uses again.
    scope: Option<Box<dyn Any + Send + Sync>>,
    has_sent: bool,
}

type Handler<'a> = dyn FnMut(&mut dyn Any, &mut ApplyContext<'_>) + 'a;

impl<'a, 'b> Turn<'a, 'b> {
    pub(super) fn new(shard: &'a mut ShardCore, entry: &'a mut ApplyContext<'b>, cause: Cause) -> Self {
        Self {
            after: shard.state.query_context(),
            shard,
            entry,
            cause,
            forks: 0,
            drops_timer: false,
            needs_entity: false,
            handled: 0,
            scope: None,
            has_sent: false,
        }
    }

    /// Applies a message that the leader can read. A member that cannot has to wait for the leader's build.
    pub(super) fn handle_encoded(&mut self, message: &[u8], messages: &mut dyn Messages) -> Result<(), Refusal> {
        messages
            .push(message)
            .map_err(|error| self.entry.halt_at_unknown_command(error))
            .map_err(|()| Refusal::OtherBuild)?;
        messages.handle(messages.count() - 1, self)
    }

    pub(super) fn run(&mut self, name: &'static str, key: &str, handler: &mut Handler<'_>) -> Result<(), Refusal> {
        let cause = self.cause;
        let work = || format!("{} of the entity {name} {:?}", cause.name(), format!("{key:.200}"));
        let (has_panicked, drops_timer) =
            (!self.entry.begin_handler(self.handled as u16, &work), std::mem::take(&mut self.drops_timer));
        if has_panicked && !drops_timer {
            self.handled += 1;
            return Err(Refusal::Panicked);
        }
        let mut ctx = self.begin(key);
        if has_panicked {
            ctx.drop_next_timer();
        }
        let state = &mut self.shard.state;
        let (limit, shards, id) = (state.limit(self.cause), state.layout.shards, || EntityId::of(name, key));
        let number = table_number(&state.contents.tables, name).expect("each type has a table");
        let has_full = state.has_full(self.cause);
        let (table, queues) = (&mut state.contents.tables[number], &state.contents.queues);
        let found = table.keys().position(key);
        if found.is_none() && self.cause == Cause::Timer {
            // The entity was deleted after the leader had chosen its timer.
            return Err(Refusal::Superseded);
        }
        if self.needs_entity && (found.is_none() || state.contents.draining.contains(&id())) {
            return Err(Refusal::NotFound);
        }
        let can_undo = has_full && (found.is_none() || limit.has_old_rules || state.senders.needs_clone(name, id()));
        let undoes_panic = self.entry.undoes_panics() && !drops_timer;
        let before = found.filter(|_| can_undo || undoes_panic).map(|position| table.share(position));
        let position = found.unwrap_or_else(|| table.push(key.into(), table.new_entity()));
        let may_stay_blank = found.is_none() && state.progress.revision >= revision::NO_BLANK_ENTITIES;
        let blank_hash = may_stay_blank.then(|| table.get(position).state_hash()).flatten();
        match catch_unwind(AssertUnwindSafe(|| handler(table.get_mut(position), &mut ctx))) {
            Ok(()) => {}
            Err(panic) if undoes_panic => {
                undo(&mut **table, position, before);
                self.entry.report_undone_panic(&*panic);
                return Err(Refusal::Panicked);
            }
            Err(panic) => resume_with_name(&*panic, (name, key), self.cause, &self.shard.signals),
        }
        ctx.take_failure().into_iter().for_each(|error| self.entry.fail(error));
        let scope = HandlerScope::of(&mut ctx);
        let forks = if limit.has_old_rules { 0 } else { self.forks.saturating_add(u8::from(scope.sent().len() > 1)) };
        if has_full {
            let of_jobs = state.contents.outside.jobs.obstacle(
                scope.started.iter().map(|(kind, ..)| *kind),
                self.cause,
                state.progress.revision,
            );
            match queues
                .obstacle(scope.sent().iter().map(|(to, _)| to.shard(shards)), forks, limit)
                .map(Obstacle::Queue)
                .or(of_jobs)
            {
                Some(full) if can_undo => {
                    undo(&mut **table, position, before);
                    state.senders.record_refusal(id());
                    return Err(Refusal::Full(full));
                }
                Some(_) => state.senders.record_overfill(name, id()),
                None if limit.has_old_rules => {}
                None => state.senders.record_other_handler(id()),
            }
        }
        let place = Place { table: number, position };
        if blank_hash.is_some_and(|hash| !scope.has_effects() && is_blank(&**table, position, hash, &self.after)) {
            table.swap_remove(position);
        } else {
            self.finish(ctx, (name, key), place, found.is_none(), forks);
        }
        Ok(())
    }

    fn begin(&mut self, key: &str) -> ApplyContext<'static> {
        let state = &self.shard.state;
        let mut ctx = state.contents.timeline.apply_context(self.entry, self.handled);
        self.handled += 1;
        if !state.progress.has_old_rules() {
            *ctx.last_outbox_id_mut() = state.contents.last_job.max(1);
        }
        *ctx.extension_mut() = Some(self.scope.take().unwrap_or_else(|| Box::new(HandlerScope::default())));
        let scope = HandlerScope::of(&mut ctx);
        (scope.types, scope.key, scope.deletes) = (Some(self.shard.types.id), key.into(), false);
        (scope.shards, scope.last_job) = (state.layout.shards, state.contents.outside.jobs.last_number);
        ctx
    }

    /// Carries out what a handler has asked for.
    fn finish(&mut self, mut ctx: ApplyContext<'_>, (name, key): (&str, &str), place: Place, is_new: bool, forks: u8) {
        let state = &mut self.shard.state;
        let (contents, scope) = (&mut state.contents, HandlerScope::of(&mut ctx));
        for (to, message) in scope.sent().drain(..) {
            contents.queues.push(to.shard(state.layout.shards), self.entry.version(), forks, message);
            self.has_sent = true;
        }
        let (id, deletes) = (EntityId::of(name, key), scope.deletes);
        let (started, published) = (std::mem::take(&mut scope.started), std::mem::take(&mut scope.published));
        for (kind, number, message) in started {
            let job = DueJob { entity_type: name.into(), key: key.into(), number, message, origin: ctx.origin() };
            contents.outside.jobs.start(kind, job, &ctx, &mut self.shard.changed);
        }
        for (kind, event) in published {
            if !contents.outside.changes.contains_key(kind) {
                state.mirrors.on_first_event(kind);
            }
            contents.outside.changes.entry(kind.into()).or_default().push(key, event, &ctx);
            self.shard.changed.add(Part::Changes.topic(kind));
        }
        if deletes {
            contents.outside.jobs.orphan(id);
            contents.set_aside.orphan_results(id);
            self.shard.failing.forget_timer(id);
        }
        (self.scope, contents.last_job) = (ctx.extension_mut().take(), *ctx.last_outbox_id_mut());
        if is_new {
            contents.lives.on_added(name, key);
        }
        let was_draining = !contents.draining.is_empty() && contents.draining.remove(&id).is_some();
        self.shard.changed.add(id.0);
        if is_new || was_draining || deletes {
            self.shard.changed.add(bucket_topic(name, id));
        }
        let has_no_life = (is_new || was_draining) && (self.cause == Cause::Timer || ctx.has_stepped_outbox());
        match (state.progress.has_old_rules(), deletes) {
            (true, true) => self.remove(place),
            (false, _) if deletes || has_no_life => self.delete((name, key), place, (!has_no_life).then_some(&ctx)),
            (true | false, _) => self.shard.follow_alarm(place, &self.after),
        }
    }

    /// `last`: the handler that has ended the entity's life, if it had one.
    fn delete(&mut self, (name, key): (&str, &str), place: Place, last: Option<&ApplyContext<'_>>) {
        let (contents, id) = (&mut self.shard.state.contents, EntityId::of(name, key));
        let table = &mut contents.tables[place.table];
        let mut heir = table.new_entity();
        let has_jobs = table.get_mut(place.position).leave_outboxes_to(Arc::get_mut(&mut heir).expect("it is new"));
        if let Some(last) = last {
            let left = table.get(place.position).collections();
            if left.has_pending_messages {
                tracing::error!(entity_type = name, key = ?format!("{key:.200}"),
                    "a deleted entity had messages in an outbox that it does not pass on. List the field under `outboxes` in \
                     replicated_actor!, or implement StateMachine::pass_on_outboxes");
            }
            if left.has_feed {
                let (end, at) = (last.index().next(), self.entry.time());
                contents
                    .lives
                    .keep(Deletion { name: name.into(), key: key.into(), end, at }, table.share(place.position));
            }
        }
        if has_jobs {
            table.put(place.position, heir);
            contents.draining.insert(id);
            self.shard.follow_alarm(place, &self.after);
        } else {
            contents.lives.on_removed(name, id);
            self.remove(place);
        }
    }

    fn remove(&mut self, place: Place) {
        let table = &mut self.shard.state.contents.tables[place.table];
        table.swap_remove(place.position);
        self.shard.schedule.swap_remove(place, table.keys().count());
        self.shard.oldest_messages.swap_remove(place, table.keys().count());
    }
}

impl Drop for Turn<'_, '_> {
    fn drop(&mut self) {
        if self.has_sent {
            self.shard.signals.has_sent.notify_one();
        }
    }
}

/// `before`: the entity before its handler, or `None` if it was created for that.
fn undo(table: &mut dyn AnyTable, position: u32, before: Option<SharedEntity>) {
    match before {
        Some(before) => table.put(position, before),
        None => table.swap_remove(position),
    }
}

/// Lets the panic of a handler stop the member, and adds the entity to its message.
fn resume_with_name(panic: &(dyn Any + Send), (name, key): (&'static str, &str), cause: Cause, signals: &Signals) -> ! {
    *signals.panicked() = Some((name, key.into(), cause));
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    resume_unwind(Box::new(format!("{} (in the entity {name} {:?})", text.unwrap_or("a panic"), format!("{key:.200}"))))
}
