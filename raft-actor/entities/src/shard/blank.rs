//! Recognises a new entity that its first handler has left as it was, so that the shard need not keep it.
//!
//! **Nothing is lost**, because an unknown key stands for just that state.
//!
//! **Members agree.** Each compares the same value before and after the handler, so a field that only its build has does not matter. Nor
//! does the order in a hash table that the handler has rebuilt.

use raft_actor::QueryContext;

use super::any_table::{AnyTable, SharedEntity};
use crate::protocol::ids::Key;

/// The hash takes `0` and `false` in an untagged enum for equal, and the bytes do not.
fn sorted_bytes(entity: SharedEntity) -> Option<Vec<u8>> {
    let mut bytes = Vec::from(entity.encode(Key::default()).ok()?);
    bytes.sort_unstable();
    Some(bytes)
}

pub(super) fn is_blank(table: &dyn AnyTable, position: u32, hash_before: u64, ctx: &QueryContext) -> bool {
    table.get(position).deadline(ctx).is_none()
        && table.get(position).state_hash() == Some(hash_before)
        && sorted_bytes(table.share(position)).is_some_and(|now| Some(now) == sorted_bytes(table.new_entity()))
}
