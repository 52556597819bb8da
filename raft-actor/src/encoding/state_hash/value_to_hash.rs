//! A value of any type that is hashed later, as a whole state or as a part of one.

use std::any::type_name;
use std::cell::Cell;
use std::io;

use serde::de::value::Error;
use serde::ser::{Error as _, Serialize, Serializer};

use super::{Hashes, Purpose, ValueHasher};
use crate::encoding::field_hashes::{FieldHashes, StateHash};
use crate::encoding::on_large_stack;

type Hash<'a> = dyn FnOnce(ValueHasher<'_>) -> Result<Hashes, Error> + Send + 'a;

thread_local! {
    /// Serde has no way to give a value without its type to a serializer, so that value waits here for one call.
    static INNER: Cell<Option<Box<Hash<'static>>>> = const { Cell::new(None) };
}

pub(crate) struct ValueToHash<'a> {
    type_name: &'static str,
    hash: Box<Hash<'a>>,
}

impl<'a> ValueToHash<'a> {
    pub(crate) fn new<T: Serialize + Send + 'a>(value: T) -> Self {
        Self { type_name: type_name::<T>(), hash: Box::new(move |hasher| value.serialize(hasher)) }
    }

    /// Returns the hash of the value, with those of its fields. Fails early once `is_needed` returns false.
    pub(crate) fn hash(self, is_needed: &(dyn Fn() -> bool + Sync)) -> io::Result<StateHash> {
        let Self { type_name: root, hash } = self;
        let hash_root = move || {
            let fields = FieldHashes::default();
            let types = Cell::new(0);
            let hasher =
                ValueHasher { types: Some(&types), ..ValueHasher::new(Purpose::State, is_needed).at(fields.root()) };
            // The fields of a struct say more than its name.
            let is_standard = root.starts_with("core::") || root.starts_with("alloc::") || !root.contains("::");
            hasher.note_name(if is_standard { root } else { "" });
            hash(hasher).map(|whole| fields.finish(whole.exact, whole.any_order, types.get()))
        };
        on_large_stack(hash_root)?.map_err(io::Error::other)
    }
}

impl ValueToHash<'static> {
    /// The name of the unit struct that stands for an inner value.
    pub(super) const NAME: &'static str = "raft_actor::ValueToHash";

    /// Gives the value to a serializer that hashes a larger one. The hashes are the same as if the value itself stood there.
    pub(crate) fn hash_within<S: Serializer>(self, serializer: S) -> Result<S::Ok, S::Error> {
        INNER.set(Some(self.hash));
        let hashed = serializer.serialize_unit_struct(Self::NAME);
        if INNER.take().is_some() { Err(S::Error::custom("a digest can only be hashed")) } else { hashed }
    }

    pub(super) fn hash_inner(hasher: ValueHasher<'_>) -> Result<Hashes, Error> {
        let hash = INNER.take().ok_or_else(|| Error::custom("a type has a name that the library reserves"))?;
        hash(hasher)
    }
}
