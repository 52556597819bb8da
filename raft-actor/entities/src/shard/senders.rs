//! Decides which entities are cloned before their handlers, while a queue is full.
//!
//! Only a clone can undo a handler that sends to a full queue. But it costs as much as the entity is large, and most handlers do not use
//! that queue. So a handler runs without one if its entity has *earned* that, by a row of handlers that needed none. If it uses the
//! full queue after all, it *overfills* it: its messages are taken.
//!
//! **That is bounded.** Each overfill doubles the row that the entities of its type need. So among n handlers, at most 5 + log2(n) of
//! a type overfill. All this is forgotten when no queue is full.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::protocol::{EntityId, Key};

/// How often a type may overfill before entities that never have are cloned too.
const FREE_OVERFILLS: u32 = 4;
/// Maximum number of entities whose rows are counted.
const ROWS_MAX: usize = 4_096;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Senders {
    /// By the name of the type.
    overfills: BTreeMap<Key, u32>,
    have_overfilled: BTreeSet<EntityId>,
    rows: BTreeMap<EntityId, u64>,
}

impl Senders {
    pub(super) fn needs_clone(&self, name: &str, entity: EntityId) -> bool {
        let row = 1_u64 << self.overfills.get(name).map_or(0, |count| 48.min(*count));
        let needed = if self.have_overfilled.contains(&entity) { row << FREE_OVERFILLS } else { row >> FREE_OVERFILLS };
        self.rows.get(&entity).copied().unwrap_or(0) < needed
    }

    pub(super) fn record_overfill(&mut self, name: &str, entity: EntityId) {
        *self.overfills.entry(name.into()).or_default() += 1;
        self.have_overfilled.insert(entity);
        self.record_refusal(entity);
    }

    pub(super) fn record_refusal(&mut self, entity: EntityId) {
        self.rows.remove(&entity);
    }

    /// Beyond the limit, all rows get shorter, so that those of the busiest entities stay (Misra and Gries).
    pub(super) fn record_other_handler(&mut self, entity: EntityId) {
        *self.rows.entry(entity).or_default() += 1;
        if self.rows.len() > ROWS_MAX {
            self.rows.retain(|_, row| std::mem::replace(row, *row - 1) > 1);
        }
    }
}
