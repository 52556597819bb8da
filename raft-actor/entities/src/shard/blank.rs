//! Recognises a new entity that its first handler has left as it was, so that the shard need not keep it.
//!
//! **Nothing is lost**, because an unknown key stands for just that state. No comparison sees a field that is never written, so an
//! entity with such a field stays.
//!
//! **Members agree.** Each compares the same value before and after the handler, so a field that only its build has does not matter. Nor
//! does the order in a hash table that the handler has rebuilt. An entity with a digest has values that may differ, so it always stays.

use super::any_table::{Place, SharedEntity};
use super::old_rules::OldRule;
use super::state::ShardState;
use crate::protocol::Key;

/// The hash takes `0` and `false` in an untagged enum for equal, and the bytes do not.
fn sorted_bytes(entity: SharedEntity) -> Option<Vec<u8>> {
    let mut bytes = Vec::from(entity.encode(Key::default()).ok()?);
    bytes.sort_unstable();
    Some(bytes)
}

/// The place and the hash of a new entity before its first handler.
pub(super) struct Blank(Place, u64);

impl Blank {
    /// Returns `None` if the shard has to keep the entity in any case.
    pub(super) fn at(place: Place, state: &ShardState) -> Option<Self> {
        let table = (!state.follows(OldRule::BlankEntities)).then_some(&state.contents.tables[place.table])?;
        let entity = table.get(place.position);
        if !state.follows(OldRule::BlankEntitiesWithDigests) && entity.has_digest() {
            return None;
        }
        Some(Self(place, entity.state_hash()?))
    }

    pub(super) fn has_stayed(&self, state: &ShardState) -> bool {
        let &Self(Place { table, position }, hash_before) = self;
        let table = &state.contents.tables[table];
        table.get(position).deadline(&state.query_context()).is_none()
            && table.get(position).state_hash() == Some(hash_before)
            && sorted_bytes(table.share(position)).is_some_and(|now| Some(now) == sorted_bytes(table.new_entity()))
            && table.get(position).check_written().is_ok()
    }
}
