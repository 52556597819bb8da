//! Runs the handlers of entities.
//!
//! **A handler is never half done.** It only collects its messages, and the shard queues them when it has returned. While any queue
//! is at its limit, the shard first clones the entity, and puts the clone back if the handler has sent to such a queue. A handler
//! changes nothing but its entity, so that undoes it. A queue below the limit takes all messages of a handler, so no clone is needed then.

use std::any::{Any, TypeId};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use bytes::Bytes;
use raft_actor::collections::Timers;
use raft_actor::{ApplyContext, QueryContext, remote};

use super::batch::BYTES_MAX;
use super::protocol::Refusal;
use super::queues::Queues;
use super::table::Table;
use super::timeline::Timeline;
use crate::context::HandlerScope;
use crate::types::{Entity, Key};

/// How long a timer waits after its handler has met a full queue.
const TIMER_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The next deadline of each entity that has one, by the name of its type and its key.
pub(crate) type Deadlines = Timers<(Key, Key)>;

/// The parts of a shard that handlers affect, while one entry is applied.
pub struct Turn<'a> {
    pub(super) entry: &'a ApplyContext<'a>,
    pub(super) timeline: &'a Timeline,
    pub(super) queues: &'a mut Queues,
    pub(super) deadlines: &'a mut Deadlines,
    pub(super) shards: u32,
    /// The size from which a queue counts as full.
    pub(super) queue_bytes_max: u64,
    pub(super) progress: TurnProgress,
}

#[derive(Default)]
pub(super) struct TurnProgress {
    handled: u64,
    /// The [`HandlerScope`] of the last handler, which the next one uses again.
    scope: Option<Box<dyn Any + Send + Sync>>,
    pub(super) has_sent: bool,
    pub(super) failure: Option<io::Error>,
}

impl Turn<'_> {
    /// Applies a command to an entity, which is created if needed. After a refusal, nothing has changed.
    pub fn handle<E: Entity>(
        &mut self,
        table: &mut Table<E>,
        key: &str,
        command: E::Command,
    ) -> Result<E::Response, Refusal> {
        let found = table.position(key);
        let position = found.unwrap_or_else(|| table.push(key.into(), E::default()));
        let entity = &mut table.at_mut(position).1;
        let before = (found.is_some() && self.queues.longest_bytes() >= self.queue_bytes_max).then(|| entity.clone());
        let mut ctx = self.begin(TypeId::of::<E::Types>(), key);
        let response = catch_unwind(AssertUnwindSafe(|| entity.apply(&mut ctx, command)))
            .unwrap_or_else(|panic| resume_with_name(&*panic, E::NAME, key));
        match self.finish(&mut ctx) {
            Ok(Fate::Stays) => self.follow_alarm(key, entity),
            Ok(Fate::Deleted) => {
                table.remove(position);
                self.set_deadline(E::NAME, key, None);
            }
            Err(refusal) => {
                match before {
                    Some(before) => *entity = before,
                    None => table.remove(position),
                }
                return Err(refusal);
            }
        }
        Ok(response)
    }

    fn begin(&mut self, types: TypeId, key: &str) -> ApplyContext<'static> {
        let mut ctx = self.timeline.apply_context(self.entry, self.progress.handled);
        self.progress.handled += 1;
        *ctx.extension_mut() = Some(self.progress.scope.take().unwrap_or_else(|| Box::new(HandlerScope::default())));
        let scope = HandlerScope::of(&mut ctx);
        (scope.types, scope.key, scope.deletes) = (Some(types), key.into(), false);
        ctx
    }

    /// Queues all messages of a handler, or none.
    fn finish(&mut self, ctx: &mut ApplyContext<'_>) -> Result<Fate, Refusal> {
        self.progress.failure = self.progress.failure.take().or(ctx.take_failure());
        let scope = HandlerScope::of(ctx);
        let mut receivers = scope.sent.iter().map(|(hash, _)| hash.shard(self.shards));
        if let Some(full) = receivers.find(|to| self.queues.bytes_for(*to) >= self.queue_bytes_max) {
            return Err(Refusal::QueueFull(full));
        }
        for (hash, message) in scope.sent.drain(..) {
            self.queues.push(hash.shard(self.shards), self.entry.version(), message);
            self.progress.has_sent = true;
        }
        let fate = if scope.deletes { Fate::Deleted } else { Fate::Stays };
        self.progress.scope = ctx.extension_mut().take();
        Ok(fate)
    }

    fn query_context(&self) -> QueryContext {
        self.timeline.query_context(self.entry.index(), self.entry.time(), self.entry.version())
    }

    fn follow_alarm<E: Entity>(&mut self, key: &str, entity: &E) {
        self.set_deadline(E::NAME, key, entity.alarm(&self.query_context()).map(|(deadline, _)| deadline));
    }

    fn set_deadline(&mut self, name: &str, key: &str, deadline: Option<Duration>) {
        if deadline.is_none() && self.deadlines.is_empty() {
            return;
        }
        let entity = (name.into(), key.into());
        match deadline {
            _ if self.deadlines.deadline(&entity) == deadline => {}
            Some(deadline) => {
                self.deadlines.set(entity, deadline, &ApplyContext::for_test(0, Duration::ZERO).with_revision(1))
            }
            None => _ = self.deadlines.cancel(&entity),
        }
    }
}

/// Lets the panic of a handler stop the member, and adds the entity to its message.
#[cold]
fn resume_with_name(panic: &(dyn Any + Send), name: &str, key: &str) -> ! {
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    resume_unwind(Box::new(format!("{} (in the entity {name} {:?})", text.unwrap_or("a panic"), format!("{key:.200}"))))
}

/// What becomes of an entity after its handler.
enum Fate {
    Stays,
    Deleted,
}

/// The entities of any one type.
pub trait AnyTable {
    /// Returns the name of the type.
    fn name(&self) -> &'static str;
    /// Returns the number of entities.
    fn count(&self) -> u64;
    /// Returns the latest version of commands that the type knows.
    fn version(&self) -> u32;
    /// Answers an encoded query. An entity that does not exist answers as a new one would.
    fn answer(&self, key: &str, query: &[u8], ctx: &QueryContext) -> Result<Bytes, Refusal>;
    /// Prepares the lookup of these keys.
    fn prefetch(&self, keys: &mut dyn Iterator<Item = &str>);
    /// Applies the next timer of an entity.
    fn fire_timer(&mut self, key: &str, turn: &mut Turn<'_>);
    /// Encodes the entities from this position on, as many as fill a page of a backup.
    fn export(&self, position: u32) -> Result<Vec<Bytes>, Refusal>;
    /// Adds an entity from a backup.
    fn import(&mut self, encoded: &[u8], turn: &mut Turn<'_>) -> Result<(), Refusal>;
}

impl<E: Entity> AnyTable for Table<E> {
    fn name(&self) -> &'static str {
        E::NAME
    }

    fn count(&self) -> u64 {
        self.length().into()
    }

    fn version(&self) -> u32 {
        E::default().version()
    }

    fn answer(&self, key: &str, query: &[u8], ctx: &QueryContext) -> Result<Bytes, Refusal> {
        let query = remote::decode_answer(query).map_err(|_| Refusal::Malformed)?;
        let answer = catch_unwind(AssertUnwindSafe(|| match self.get(key) {
            Some(entity) => entity.query_at(ctx, query),
            None => E::default().query_at(ctx, query),
        }));
        answer.ok().and_then(|mut answer| remote::encode_answer(&mut answer).ok()).ok_or(Refusal::QueryFailed)
    }

    fn prefetch(&self, keys: &mut dyn Iterator<Item = &str>) {
        self.load_into_caches(keys);
    }

    fn fire_timer(&mut self, key: &str, turn: &mut Turn<'_>) {
        let ctx = turn.query_context();
        let Some((_, command)) = self.get(key).and_then(|entity| entity.alarm(&ctx)) else { return };
        if turn.handle(self, key, command).is_err() {
            turn.set_deadline(E::NAME, key, Some(ctx.time().saturating_add(TIMER_RETRY_DELAY)));
        }
    }

    fn export(&self, position: u32) -> Result<Vec<Bytes>, Refusal> {
        let (mut page, mut bytes) = (Vec::new(), 0);
        for entry in self.iter_from(position) {
            let encoded = remote::encode_request(entry.clone()).map_err(|_| Refusal::QueryFailed)?;
            bytes += encoded.len();
            page.push(encoded);
            if bytes >= BYTES_MAX / 4 {
                break;
            }
        }
        Ok(page)
    }

    fn import(&mut self, encoded: &[u8], turn: &mut Turn<'_>) -> Result<(), Refusal> {
        let (key, entity): (Key, E) = remote::decode_answer(encoded).map_err(|_| Refusal::OtherBuild)?;
        if self.position(&key).is_none() {
            turn.follow_alarm(&key, &entity);
            self.push(key, entity);
        }
        Ok(())
    }
}
