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
use raft_actor::internal::Requests;
use raft_actor::{ApplyContext, QueryContext};

use super::any_table::{AnyTable, Place, SharedEntity, place_of, table_number};
use super::blank::Blank;
use super::jobs::DueJob;
use super::lives::{Deletion, bucket_topic};
use super::member::ShardCore;
use super::old_rules::OldRule;
use super::queues::Cause;
use super::scope::HandlerScope;
use super::undo::{Condition, HandlerRun};
use crate::protocol::{EntityId, Obstacle, Part, Refusal};

/// The decoded messages of an entry, for any entity types.
pub(super) trait Messages {
    /// Returns an empty list for the same entity types.
    fn new_list(&self) -> Box<dyn Messages>;
    fn count(&self) -> usize;
    /// Returns the name of the receiver's type, and its key.
    fn receiver(&self, at: usize) -> (&'static str, &str);
    /// Applies a message, at most once. `encoded`: the bytes from which it was decoded.
    fn handle(&mut self, at: usize, encoded: &[u8], turn: &mut Turn<'_, '_>) -> Result<(), Refusal>;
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
    scope: Option<Box<dyn Requests>>,
    /// Is set from the success of a handler until [`update_spare`](Self::update_spare).
    lagging_spare: Option<Box<LaggingSpare>>,
    has_sent: bool,
}

/// A [spare](super::undo) that lacks the last handler of its entity.
struct LaggingSpare {
    id: EntityId,
    entity: SharedEntity,
    /// Equals the context with which that handler has begun.
    ctx: ApplyContext<'static>,
}

type Handler<'a> = dyn FnMut(&mut dyn Any, &mut ApplyContext<'_>) + 'a;

/// The entity whose handler runs.
struct Receiver<'a> {
    name: &'static str,
    key: &'a str,
    id: EntityId,
    place: Place,
    /// Whether it was created for this handler.
    is_new: bool,
}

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
            lagging_spare: None,
            has_sent: false,
        }
    }

    /// Applies a message that the leader can read. A member that cannot has to wait for the leader's build.
    pub(super) fn handle_encoded(&mut self, message: &[u8], messages: &mut dyn Messages) -> Result<(), Refusal> {
        messages
            .push(message)
            .map_err(|error| self.entry.nesting.halt_at_unknown_command(error))
            .map_err(|()| Refusal::OtherBuild)?;
        messages.handle(messages.count() - 1, message, self)
    }

    /// Runs a handler, and carries out all that it has asked for, or nothing.
    pub(super) fn run(&mut self, name: &'static str, key: &str, handler: &mut Handler<'_>) -> Result<(), Refusal> {
        if let Some(spare) = self.lagging_spare.take() {
            return self.run_on_spare(*spare, handler);
        }
        let drops_timer = std::mem::take(&mut self.drops_timer);
        let mut ctx = self.begin(name, key, drops_timer)?;
        let entity = self.find_or_create(name, key)?;
        let is_fork = self.shard.undo.is_fork;
        let mut spare = None;
        if is_fork {
            self.replace_if_spoiled(&entity)?;
            spare = self.shard.undo.take_spare(entity.id);
        }
        let undoes_panic = is_fork && !drops_timer;
        let may_refuse = self.may_refuse(&entity);
        let place = entity.place;
        let needs_spare = undoes_panic && self.shard.undo.needs_spare(entity.id, self.entry.time());
        let needs_copy = !entity.is_new && (may_refuse || needs_spare);
        let before = needs_copy.then(|| spare.unwrap_or_else(|| self.table(place).share(place.position)));
        let blank = entity.is_new.then(|| Blank::at(place, &self.shard.state)).flatten();
        let outcome = self.call(&entity, handler, &mut ctx, undoes_panic);
        let scope = HandlerScope::of(&mut ctx);
        let outcome = outcome.and_then(|()| self.check_room(&entity, scope, may_refuse));
        let can_undo = entity.is_new || needs_copy;
        if outcome.is_err() && !can_undo {
            // A full queue refuses no handler without a copy, so this one has panicked on a fork.
            self.shard.undo.spoil(self.last_run(entity.id));
            self.drop_half_changed(place);
        } else if outcome.is_err()
            || blank.is_some_and(|blank| !scope.has_effects() && blank.has_stayed(&self.shard.state))
        {
            self.undo(place, before, outcome);
        } else {
            if let Some(before) = before
                && needs_spare
            {
                self.hold_spare(&entity, before);
            }
            self.finish(ctx, &entity);
        }
        outcome
    }

    pub(super) fn is_rehearsed_call(&self) -> bool {
        self.shard.undo.is_fork && self.cause == Cause::Call
    }

    /// Identifies the handler that has begun last, which belongs to this entity.
    fn last_run(&self, id: EntityId) -> HandlerRun {
        (self.entry.index(), self.handled - 1, id)
    }

    /// `before`: the entity before the last handler. The shard must not have carried out yet what that handler has asked for.
    #[cold]
    fn hold_spare(&mut self, &Receiver { id, key, .. }: &Receiver<'_>, before: SharedEntity) {
        let ctx = self.context(self.handled - 1, key);
        self.lagging_spare = Some(Box::new(LaggingSpare { id, entity: before, ctx }));
    }

    #[inline]
    pub(super) fn has_lagging_spare(&self) -> bool {
        self.lagging_spare.is_some()
    }

    /// Applies the last message again, which [`run`](Self::run) then gives to the spare. A panic loses the spare, and fails no handler.
    #[cold]
    pub(super) fn update_spare(&mut self, message: &[u8], mut empty: Box<dyn Messages>) {
        let turn = &mut *self;
        _ = catch_unwind(AssertUnwindSafe(move || {
            if empty.push(message).is_ok() {
                _ = empty.handle(0, message, turn);
            }
        }));
        self.lagging_spare = None;
    }

    /// Runs a handler for the second time. The shard has carried out already what it asks for.
    #[cold]
    fn run_on_spare(&mut self, mut spare: LaggingSpare, handler: &mut Handler<'_>) -> Result<(), Refusal> {
        if Arc::strong_count(&spare.entity) > 1 {
            spare.entity = spare.entity.unshared_clone();
        }
        let entity = Arc::get_mut(&mut spare.entity).expect("it is not shared");
        // The `Drop` of a half-changed spare may panic too, which would abort the process if it ran during the unwinding.
        catch_unwind(AssertUnwindSafe(|| handler(entity, &mut spare.ctx))).map_err(|_| Refusal::Panicked)?;
        self.shard.undo.keep_spare(spare.id, spare.entity);
        Ok(())
    }

    /// Gives a fork the true state of an entity that a panic has [spoiled](super::undo). Without that state, no handler may run.
    fn replace_if_spoiled(&mut self, &Receiver { id, place, .. }: &Receiver<'_>) -> Result<(), Refusal> {
        match self.shard.undo.take_condition(id) {
            Condition::Exact => Ok(()),
            Condition::Replaceable(entity) => {
                self.replace_half_changed(place, entity);
                Ok(())
            }
            Condition::Spoiled => {
                self.entry.nesting.restart_rehearsal();
                Err(Refusal::Panicked)
            }
        }
    }

    fn replace_half_changed(&mut self, place: Place, entity: SharedEntity) {
        let half_changed = self.table(place).share(place.position);
        self.table(place).put(place.position, entity);
        // A panic in its `Drop` must fail no further handler.
        _ = catch_unwind(AssertUnwindSafe(|| drop(half_changed)));
    }

    /// Puts a new entity in its place, on which no handler runs. Two half-changed ones that were dropped together could abort the process.
    #[cold]
    fn drop_half_changed(&mut self, place: Place) {
        let new_entity = self.table(place).new_entity();
        self.replace_half_changed(place, new_entity);
    }

    /// Skips the handler that has begun last, because it has panicked in the leader's rehearsal.
    #[cold]
    fn skip(&mut self, name: &str, key: &str) -> Refusal {
        let id = EntityId::of(name, key);
        self.shard.undo.record_panic(id, self.entry.time());
        let tables = &self.shard.state.contents.tables;
        if let Some(place) = place_of(tables, name, key)
            && !self.shard.undo.is_fork
        {
            self.shard.undo.offer(self.last_run(id), || tables[place.table].share(place.position));
        }
        Refusal::Panicked
    }

    /// Returns the context of the next handler, unless that has panicked in the leader's rehearsal.
    fn begin(&mut self, name: &str, key: &str, drops_timer: bool) -> Result<ApplyContext<'static>, Refusal> {
        let cause = self.cause;
        let number = self.handled;
        self.handled += 1;
        let work = || format!("{} of the entity {name} {:?}", cause.name(), format!("{key:.200}"));
        let is_marked = !self.entry.nesting.begin_handler(number as u16, &work);
        if is_marked && !drops_timer {
            return Err(self.skip(name, key));
        }
        let mut ctx = self.context(number, key);
        if is_marked {
            ctx.nesting.drop_next_timer();
        }
        Ok(ctx)
    }

    /// Returns the context of the handler with this number.
    #[inline]
    fn context(&mut self, number: u64, key: &str) -> ApplyContext<'static> {
        let state = &self.shard.state;
        let mut ctx = state.contents.timeline.apply_context(self.entry, number);
        ctx.nesting.set_date_and_seed(self.entry.nesting.date_and_seed());
        if !state.follows(OldRule::NoLives) {
            *ctx.nesting.last_outbox_id_mut() = state.contents.last_job.max(1);
        }
        ctx.nesting.extension = Some(self.scope.take().unwrap_or_else(|| Box::new(HandlerScope::default())));
        let scope = HandlerScope::of(&mut ctx);
        scope.types = Some(self.shard.types.id);
        scope.key = key.into();
        scope.deletes = false;
        scope.shards = state.layout.shards;
        scope.last_job = state.contents.outside.jobs.last_number;
        ctx
    }

    fn table(&mut self, place: Place) -> &mut dyn AnyTable {
        &mut *self.shard.state.contents.tables[place.table]
    }

    fn find_or_create<'k>(&mut self, name: &'static str, key: &'k str) -> Result<Receiver<'k>, Refusal> {
        let contents = &mut self.shard.state.contents;
        let id = EntityId::of(name, key);
        let number = table_number(&contents.tables, name).expect("each type has a table");
        let table = &mut contents.tables[number];
        let (position, is_new) = match table.keys().position(key) {
            Some(_) if self.needs_entity && contents.draining.contains(&id) => return Err(Refusal::NotFound),
            Some(position) => (position, false),
            // An entity can be deleted after the leader has chosen its timer.
            None if self.needs_entity || self.cause == Cause::Timer => return Err(Refusal::NotFound),
            None => (table.push(key.into(), table.new_entity()), true),
        };
        Ok(Receiver { name, key, id, place: Place { table: number, position }, is_new })
    }

    /// Returns whether the handler is undone if it meets a full queue, and does not [overfill](super::senders) it.
    fn may_refuse(&self, &Receiver { name, id, is_new, .. }: &Receiver<'_>) -> bool {
        let state = &self.shard.state;
        state.has_full(self.cause)
            && (is_new || state.follows(OldRule::OwnSizes) || state.senders.needs_clone(name, id))
    }

    /// Calls a handler. A panic that is not undone stops the member, and gets the entity into its message.
    fn call(
        &mut self,
        &Receiver { name, key, id, place, .. }: &Receiver<'_>,
        handler: &mut Handler<'_>,
        ctx: &mut ApplyContext<'_>,
        undoes_panic: bool,
    ) -> Result<(), Refusal> {
        let table = self.table(place);
        let Err(panic) = catch_unwind(AssertUnwindSafe(|| handler(table.get_mut(place.position), ctx))) else {
            ctx.nesting.take_failure().into_iter().for_each(|error| self.entry.fail(error));
            return Ok(());
        };
        if undoes_panic {
            self.entry.nesting.report_undone_panic(&*panic);
            self.shard.undo.record_panic(id, self.entry.time());
            return Err(Refusal::Panicked);
        }
        *self.shard.signals.panicked() = Some((name, key.into(), self.cause));
        let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
        let text = text.unwrap_or("a panic");
        let key = format!("{key:.200}");
        resume_unwind(Box::new(format!("{text} (in the entity {name} {key:?})")))
    }

    /// Returns the number of forks that have led to the messages of a handler.
    fn forks_after(&self, scope: &mut HandlerScope) -> u8 {
        let forks = self.forks.saturating_add(u8::from(scope.sent().len() > 1));
        if self.shard.state.follows(OldRule::OwnSizes) { 0 } else { forks }
    }

    /// Checks that the shard takes the messages and the jobs of a handler.
    fn check_room(&mut self, entity: &Receiver<'_>, scope: &mut HandlerScope, may_refuse: bool) -> Result<(), Refusal> {
        if !self.shard.state.has_full(self.cause) {
            return Ok(());
        }
        let forks = self.forks_after(scope);
        let state = &mut self.shard.state;
        let kinds = scope.started.iter().map(|(kind, ..)| *kind);
        let of_jobs = state.contents.outside.jobs.obstacle(kinds, self.cause, state.progress.revision);
        let receivers = scope.sent().iter().map(|(to, _)| to.shard(state.layout.shards));
        let full_queue = state.contents.queues.obstacle(receivers, forks, state.limit(self.cause));
        match full_queue.map(Obstacle::Queue).or(of_jobs) {
            Some(full) if may_refuse => {
                state.senders.record_refusal(entity.id);
                return Err(Refusal::Full(full));
            }
            Some(_) => state.senders.record_overfill(entity.name, entity.id),
            None if state.follows(OldRule::OwnSizes) => {}
            None => state.senders.record_other_handler(entity.id),
        }
        Ok(())
    }

    /// `before`: the entity before its handler, or `None` if it was created for that.
    fn undo(&mut self, place: Place, before: Option<SharedEntity>, outcome: Result<(), Refusal>) {
        match before {
            Some(before) if outcome == Err(Refusal::Panicked) => self.replace_half_changed(place, before),
            Some(before) => self.table(place).put(place.position, before),
            None if outcome == Err(Refusal::Panicked) => {
                self.drop_half_changed(place);
                self.table(place).swap_remove(place.position);
            }
            None => self.table(place).swap_remove(place.position),
        }
    }

    /// Carries out what a handler has asked for.
    fn finish(&mut self, mut ctx: ApplyContext<'_>, entity: &Receiver<'_>) {
        let &Receiver { name, key, id, place, is_new } = entity;
        let scope = HandlerScope::of(&mut ctx);
        let forks = self.forks_after(scope);
        let state = &mut self.shard.state;
        let contents = &mut state.contents;
        let deletes = scope.deletes;
        for (to, message) in scope.sent().drain(..) {
            contents.queues.push(to.shard(state.layout.shards), self.entry.version(), forks, message);
            self.has_sent = true;
        }
        let started = std::mem::take(&mut scope.started);
        let published = std::mem::take(&mut scope.published);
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
        self.scope = ctx.nesting.extension.take();
        contents.last_job = *ctx.nesting.last_outbox_id_mut();
        if is_new {
            contents.lives.on_added(name, key);
        }
        let was_draining = !contents.draining.is_empty() && contents.draining.remove(&id).is_some();
        self.shard.changed.add(id.0);
        if is_new || was_draining || deletes {
            self.shard.changed.add(bucket_topic(name, id));
        }
        let has_no_life = (is_new || was_draining) && (self.cause == Cause::Timer || ctx.nesting.has_stepped_outbox());
        if deletes || has_no_life {
            self.lagging_spare = None;
        }
        match (state.follows(OldRule::NoLives), deletes) {
            (true, true) => self.remove(place),
            (false, _) if deletes || has_no_life => self.delete(entity, (!has_no_life).then_some(&ctx)),
            (true | false, _) => self.shard.follow_alarm(place, &self.after),
        }
    }

    /// `last`: the handler that has ended the entity's life, if it had one.
    fn delete(&mut self, &Receiver { name, key, id, place, .. }: &Receiver<'_>, last: Option<&ApplyContext<'_>>) {
        let contents = &mut self.shard.state.contents;
        let table = &mut contents.tables[place.table];
        let mut heir = table.new_entity();
        let has_jobs = table.get_mut(place.position).leave_outboxes_to(Arc::get_mut(&mut heir).expect("it is new"));
        if let Some(last) = last {
            let left = table.get(place.position).collections();
            if left.has_pending_messages {
                crate::log::error!(entity_type = name, key = ?format!("{key:.200}"),
                    "a deleted entity had messages in an outbox that it does not pass on. List the field under `outboxes` in \
                     replicated_actor!, or set pass_on_outboxes in StateMachine::HOOKS");
            }
            if left.has_feed {
                let end = last.index().next();
                let at = self.entry.time();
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
        self.shard.awaited_dates.swap_remove(place, table.keys().count());
    }
}

impl Drop for Turn<'_, '_> {
    fn drop(&mut self) {
        if self.has_sent {
            self.shard.signals.has_sent.notify_one();
        }
    }
}
