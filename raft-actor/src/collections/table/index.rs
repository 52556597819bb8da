//! The declaration of an index, and its entries in one table.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::owners::{Owners, OwnersByKey};
use crate::collections::StateMap;

/// What the key of a [`Table`](super::Table) or of an index needs. Each type with these traits has it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be the key of a table or an index",
    note = "write `#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]` on your types in it, and use no float and no reference"
)]
pub trait TableKey: Ord + Clone + Send + Sync + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Ord + Clone + Send + Sync + 'static> TableKey for T {}

/// The rows of a [`Table`](super::Table) with keys of type `K`. Only [`#[indexes]`](crate::attributes::indexes) implements this trait.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no indexes for a table with the key `{K}`",
    note = "write `#[indexes(key = {K})]` on an `impl` of the row, with a method for each index. Without indexes, use a `StateMap`"
)]
pub trait Indexed<K>: Clone + Send + Sync + 'static {
    #[doc(hidden)]
    fn declare_indexes(list: IndexList<K, Self>) -> IndexList<K, Self>;
}

/// Adds the keys that a row has in an index.
pub(super) type KeysOf<K, V, I> = fn(&V, &K, &mut Vec<I>);

/// Names an index for [`Table::by`](super::Table::by). Its keys have the type `I`. For a method `by_mail` of `User`,
/// [`#[indexes]`](crate::attributes::indexes) makes the constant `User::BY_MAIL`.
pub struct Index<K, V, I, const IS_UNIQUE: bool> {
    name: &'static str,
    /// Its place in the row's [`IndexList`].
    position: usize,
    pub(super) keys_of: KeysOf<K, V, I>,
}

impl<K, V, I, const IS_UNIQUE: bool> Index<K, V, I, IS_UNIQUE> {
    #[doc(hidden)]
    pub const fn declare(name: &'static str, position: usize, keys_of: KeysOf<K, V, I>) -> Self {
        Self { name, position, keys_of }
    }

    /// Returns the name of the index's method, which [`TableError::Duplicate`](super::TableError::Duplicate) has too.
    pub const fn name(&self) -> &'static str {
        self.name
    }
}

impl<K: 'static, V: 'static, I: 'static, const IS_UNIQUE: bool> Index<K, V, I, IS_UNIQUE> {
    pub(super) fn find_in<'a>(&self, indexes: &'a [Box<dyn AnyEntries<K, V>>]) -> &'a Entries<K, V, I> {
        let entries: &dyn Any = &*indexes[self.position];
        entries.downcast_ref().expect("the attribute has numbered the indexes in the order of their list")
    }
}

impl<K, V, I, const IS_UNIQUE: bool> Clone for Index<K, V, I, IS_UNIQUE> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K, V, I, const IS_UNIQUE: bool> Copy for Index<K, V, I, IS_UNIQUE> {}

impl<K, V, I, const IS_UNIQUE: bool> fmt::Debug for Index<K, V, I, IS_UNIQUE> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Index").field(&self.name).finish()
    }
}

/// The empty indexes of a new table.
#[doc(hidden)]
pub struct IndexList<K, V>(Vec<Box<dyn AnyEntries<K, V>>>);

impl<K: TableKey, V: 'static> IndexList<K, V> {
    pub(super) fn new() -> Self {
        Self(Vec::new())
    }

    #[must_use]
    pub fn with<I: TableKey, const IS_UNIQUE: bool>(mut self, index: Index<K, V, I, IS_UNIQUE>) -> Self {
        let Index { name, keys_of, .. } = index;
        self.0.push(Box::new(Entries { name, is_unique: IS_UNIQUE, keys_of, owners: StateMap::new() }));
        self
    }

    pub(super) fn into_entries(self) -> Vec<Box<dyn AnyEntries<K, V>>> {
        self.0
    }
}

/// One index of one table.
pub(super) struct Entries<K, V, I> {
    name: &'static str,
    is_unique: bool,
    keys_of: KeysOf<K, V, I>,
    owners: OwnersByKey<I, K>,
}

/// [`Entries`] with keys of any type.
pub(super) trait AnyEntries<K, V>: Any + Send + Sync {
    fn name(&self) -> &'static str;
    fn boxed_clone(&self) -> Box<dyn AnyEntries<K, V>>;
    /// Returns whether this row would share a key of a unique index with another row.
    fn has_conflict(&self, key: &K, row: &V) -> bool;
    /// Follows a change of the row with this key. `None` stands for no row.
    fn replace(&mut self, key: &K, old: Option<&V>, new: Option<&V>);
    /// Fills an empty index. Fails with the keys of two rows that break it.
    fn fill(&mut self, rows: &StateMap<K, V>) -> Result<(), [K; 2]>;
}

impl<K: 'static, V: 'static> Clone for Box<dyn AnyEntries<K, V>> {
    fn clone(&self) -> Self {
        self.boxed_clone()
    }
}

impl<K, V, I: Ord> Entries<K, V, I> {
    pub(super) fn owners(&self) -> &OwnersByKey<I, K> {
        &self.owners
    }

    /// Returns the keys of a row in their order, each once.
    fn sorted_keys(&self, key: &K, row: Option<&V>) -> Vec<I> {
        let mut keys = Vec::new();
        if let Some(row) = row {
            (self.keys_of)(row, key, &mut keys);
        }
        keys.sort_unstable();
        keys.dedup();
        keys
    }
}

impl<K: TableKey, V: 'static, I: TableKey> AnyEntries<K, V> for Entries<K, V, I> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn boxed_clone(&self) -> Box<dyn AnyEntries<K, V>> {
        Box::new(Self { owners: self.owners.clone(), ..*self })
    }

    fn has_conflict(&self, key: &K, row: &V) -> bool {
        let is_taken =
            |wanted: &I| self.owners.get(wanted).is_some_and(|owners| owners.iter().any(|owner| owner != key));
        self.is_unique && self.sorted_keys(key, Some(row)).iter().any(is_taken)
    }

    fn replace(&mut self, key: &K, old: Option<&V>, new: Option<&V>) {
        let added = self.sorted_keys(key, new);
        let mut stays = vec![false; added.len()];
        for old in self.sorted_keys(key, old) {
            match added.binary_search(&old) {
                Ok(position) => stays[position] = true,
                Err(_) => {
                    if self.owners.get_mut(&old).is_some_and(|owners| !owners.remove(key)) {
                        self.owners.remove(&old);
                    }
                }
            }
        }
        for (new, _) in added.into_iter().zip(stays).filter(|(_, stays)| !stays) {
            match self.owners.get_mut(&new) {
                Some(owners) => owners.add(key.clone()),
                None => _ = self.owners.insert(Arc::new(new), Owners::One(key.clone())),
            }
        }
    }

    fn fill(&mut self, rows: &StateMap<K, V>) -> Result<(), [K; 2]> {
        let mut lists = BTreeMap::<I, Vec<K>>::new();
        for (key, row) in rows {
            for found in self.sorted_keys(key, Some(row)) {
                let list = lists.entry(found).or_insert_with(|| Vec::with_capacity(1));
                if let (true, [twin]) = (self.is_unique, &list[..]) {
                    return Err([twin.clone(), key.clone()]);
                }
                list.push(key.clone());
            }
        }
        self.owners = lists.into_iter().map(|(found, list)| (Arc::new(found), Owners::of(list))).collect();
        Ok(())
    }
}
