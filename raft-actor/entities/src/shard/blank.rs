//! Recognises a new entity that its first handler has left as it was, so that the shard need not keep it.
//!
//! **Nothing is lost**, because an unknown key stands for just that state.
//!
//! **Members agree.** Each compares two of its own encodings, so a field that only one build has is in both or in neither. Equal values can
//! have other bytes only if a map or a set in them has a random order. A type whose default has such a one keeps all its entities.

use bytes::Bytes;
use raft_actor::QueryContext;

use super::ShardCore;
use super::table::{Place, SharedEntity};
use crate::types::Key;

const REVISION_WITHOUT_BLANKS: u32 = 4;
/// How many default entities are compared. Even a set of two items has one order in all of them only once in 2^63 times.
const SAMPLES: usize = 64;

fn bytes_of(entity: SharedEntity) -> Option<Bytes> {
    entity.encode(Key::default()).ok()
}

impl ShardCore {
    pub(super) fn is_blank(&mut self, Place { table: number, position }: Place, ctx: &QueryContext) -> bool {
        let table = &self.state.contents.tables[number];
        self.state.progress.revision >= REVISION_WITHOUT_BLANKS
            && table.get(position).deadline(ctx).is_none()
            && bytes_of(table.share(position)).is_some_and(|now| Some(now) == bytes_of(table.new_entity()))
            && *self.has_stable_default.entry(number).or_insert_with(|| {
                let empty = (self.types.empty_tables)().swap_remove(number);
                let first = bytes_of(empty.new_entity());
                (1..SAMPLES).all(|_| bytes_of(empty.new_entity()) == first)
            })
    }
}
