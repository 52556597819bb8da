//! Lets a fork undo the panic of a handler, without a clone of any other entity.
//!
//! A new fork would share all entities with the real state, and so clone each one that it changes. But a handler changes nothing but its
//! entity. So the fork goes on, and only has to get that entity back:
//!
//! 1. An entity that has panicked recently has a *spare*, which is a copy that takes its place after a panic. Each handler that has
//!    succeeded runs again on the spare. So a panic costs one clone, and a healthy call costs none.
//! 2. Any other entity is *spoiled* by a panic. When the real state skips the marked handler, it hands its own entity to the fork.
//! 3. If a handler needs a spoiled entity before then, the rehearsal begins again on a new fork.
//!
//! **The fork stays exact.** No handler runs on a spoiled entity. So the entity is due to stay as it was before the handler that has
//! panicked, and that is how the real state has it at the same handler of the same entry. If the log gets another entry there, the leader
//! drops the fork. A spare equals its entity, because handlers are deterministic, and both get the same messages and contexts. The fork
//! drops the spare whenever the entity changes in another way.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use raft_actor::LogIndex;

use super::any_table::SharedEntity;
use crate::protocol::EntityId;

/// How long after its panic an entity has a spare, in log time.
const SPARE_FOR: Duration = Duration::from_secs(60);
/// Maximum number of entities whose panics are remembered.
const RECENT_MAX: usize = 1_024;

/// An entry, the number of a handler within it, and the entity of that handler.
pub(super) type HandlerRun = (LogIndex, u64, EntityId);
/// Gets the entity of the real state.
type Replacement = OnceLock<SharedEntity>;
type Requests = BTreeMap<HandlerRun, Weak<Replacement>>;

/// The state of an entity on a fork.
pub(super) enum Condition {
    Exact,
    /// It is spoiled, and this is its true state.
    Replaceable(SharedEntity),
    Spoiled,
}

/// What a shard or its fork keeps in order to undo panics. No replicated state depends on it.
#[derive(Default)]
pub(super) struct PanicUndo {
    pub(super) is_fork: bool,
    /// The log time of each entity's last panic.
    recent: BTreeMap<EntityId, Duration>,
    /// Only the entities in `recent` have one.
    spares: BTreeMap<EntityId, SharedEntity>,
    spoiled: BTreeMap<EntityId, Arc<Replacement>>,
    /// The replacements for which forks wait. The real state shares this with them.
    requests: Arc<Mutex<Requests>>,
}

impl PanicUndo {
    pub(super) fn fork(&self) -> Self {
        Self {
            is_fork: true,
            recent: self.recent.clone(),
            spares: BTreeMap::new(),
            spoiled: BTreeMap::new(),
            requests: Arc::clone(&self.requests),
        }
    }

    fn requests(&self) -> MutexGuard<'_, Requests> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn record_panic(&mut self, id: EntityId, now: Duration) {
        if self.recent.len() >= RECENT_MAX && !self.recent.contains_key(&id) {
            let oldest = self.recent.iter().min_by_key(|(_, at)| **at).map(|(oldest, _)| *oldest);
            self.forget_panic(oldest.expect("the map is full"));
        }
        self.recent.insert(id, now);
    }

    fn forget_panic(&mut self, id: EntityId) {
        self.recent.remove(&id);
        self.spares.remove(&id);
    }

    pub(super) fn needs_spare(&mut self, id: EntityId, now: Duration) -> bool {
        let Some(panicked_at) = self.recent.get(&id) else { return false };
        let is_recent = now < *panicked_at + SPARE_FOR;
        if !is_recent {
            self.forget_panic(id);
        }
        is_recent
    }

    /// Each handler takes the spare of its entity. So no spare stays behind that has missed a handler.
    pub(super) fn take_spare(&mut self, id: EntityId) -> Option<SharedEntity> {
        self.spares.remove(&id)
    }

    pub(super) fn keep_spare(&mut self, id: EntityId, spare: SharedEntity) {
        self.spares.insert(id, spare);
    }

    /// Records that this handler has panicked on a fork that has no copy of its entity.
    pub(super) fn spoil(&mut self, run: HandlerRun) {
        let (_, _, id) = run;
        let replacement = Arc::default();
        let mut requests = self.requests();
        requests.retain(|_, wanted| wanted.strong_count() > 0);
        requests.insert(run, Arc::downgrade(&replacement));
        drop(requests);
        self.spoiled.insert(id, replacement);
    }

    /// The real state skips this handler. Hands its entity to the fork that waits for it.
    pub(super) fn offer(&self, run: HandlerRun, entity: impl FnOnce() -> SharedEntity) {
        let wanted = self.requests().remove(&run).and_then(|wanted| wanted.upgrade());
        if let Some(replacement) = wanted {
            replacement.get_or_init(entity);
        }
    }

    /// Returns whether a handler may run on this entity. The caller has to install a replacement.
    pub(super) fn take_condition(&mut self, id: EntityId) -> Condition {
        let Some(replacement) = self.spoiled.get(&id) else { return Condition::Exact };
        let Some(entity) = replacement.get().cloned() else { return Condition::Spoiled };
        self.spoiled.remove(&id);
        Condition::Replaceable(entity)
    }

    /// Entities have changed without a handler, so the spares and the replacements would be outdated.
    pub(super) fn forget_copies(&mut self) {
        self.spares.clear();
        self.spoiled.values_mut().for_each(|replacement| *replacement = Arc::default());
    }
}
