//! [`Table`], with its indexes and selections.
//!
//! **A conflict changes nothing.** Each write first checks the new row against all unique indexes, and only then changes the indexes and
//! the rows. **Indexes are never stored.** They follow from the rows, so a load builds them again, and no digest sees them.

use std::borrow::Borrow;
use std::ops::RangeBounds;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::prefix::place_in_range;
use super::state_map::{Iter, Keys, Range, Values};
use super::{HasPrefix, StateMap};

mod index;
mod owners;
mod selection;
#[cfg(test)]
mod tests;
mod traits;

use index::{AnyEntries, Entries};
pub use index::{Index, IndexList, Indexed, TableKey};
pub use selection::{Found, Selection};

/// A sorted map that keeps its own indexes. [`#[indexes]`](crate::attributes::indexes) declares them on the type of its rows.
///
/// It is as cheap to clone as a [`StateMap`], and has the same stored bytes and digests. So a release can turn one into the other, or add
/// an index, without a migration. [TABLES](crate::manual::guide::tables) is its guide.
///
/// ```
/// use raft_actor::prelude::*;
///
/// #[derive(Clone)]
/// struct User {
///     mail: String,
///     team: u32,
/// }
///
/// #[indexes(key = u64)]
/// impl User {
///     #[index(unique)]
///     fn by_mail(&self) -> String {
///         self.mail.to_lowercase()
///     }
///
///     fn by_team(&self) -> u32 {
///         self.team
///     }
/// }
///
/// let mut users = Table::new();
/// users.insert(1, User { mail: "ada@example.com".into(), team: 7 })?;
/// let twin = users.insert(2, User { mail: "Ada@example.com".into(), team: 8 });
/// assert_eq!(twin.unwrap_err().to_string(), "another row has the same key in the unique index by_mail");
/// users.update(&1, |user| user.team = 9)?;
/// assert_eq!(users.by(User::BY_MAIL).get("ada@example.com").map(|found| *found.key), Some(1));
/// assert_eq!(users.by(User::BY_TEAM).equal(&9).count(), 1);
/// # Ok::<(), TableError>(())
/// ```
pub struct Table<K, V> {
    rows: StateMap<K, V>,
    indexes: Arc<Vec<Box<dyn AnyEntries<K, V>>>>,
}

/// Why a [`Table`] has refused a write. The table is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum TableError {
    /// No row has this key.
    #[error("the table has no row with this key")]
    NotFound,
    /// A row has this key already. [`upsert`](Table::upsert) would replace it.
    #[error("the table has a row with this key already")]
    KeyTaken,
    /// The row would break a unique index.
    #[error("another row has the same key in the unique index {index}")]
    Duplicate {
        /// The name of the index's method.
        index: String,
    },
}

impl<K: TableKey, V: Indexed<K>> Table<K, V> {
    /// Returns an empty table.
    #[must_use]
    pub fn new() -> Self {
        Self { rows: StateMap::new(), indexes: Arc::new(V::declare_indexes(IndexList::new()).into_entries()) }
    }

    /// Returns the number of rows.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns whether the table has no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the row with this key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.rows.get(key)
    }

    /// Returns whether a row has this key.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.rows.contains_key(key)
    }

    /// Returns the rows with their keys, in the order of the keys.
    pub fn iter(&self) -> Iter<'_, K, V> {
        self.rows.iter()
    }

    /// Returns the keys, in their order.
    pub fn keys(&self) -> Keys<'_, K, V> {
        self.rows.keys()
    }

    /// Returns the rows, in the order of their keys.
    pub fn values(&self) -> Values<'_, K, V> {
        self.rows.values()
    }

    /// Returns the rows whose keys are in a range. A range that starts after its end has none. `range(..)` pages through all rows.
    pub fn range(&self, range: impl RangeBounds<K>) -> Range<'_, K, V> {
        self.rows.select(&|key| place_in_range(key, &range))
    }

    /// Returns the rows whose keys [begin with](HasPrefix) `prefix`.
    pub fn prefix<P: ?Sized>(&self, prefix: &P) -> Range<'_, K, V>
    where
        K: HasPrefix<P>,
    {
        self.rows.prefix(prefix)
    }

    /// Returns all rows in the order of an index. A row comes once for each key that it has there.
    pub fn by<I: TableKey, const IS_UNIQUE: bool>(
        &self,
        index: Index<K, V, I, IS_UNIQUE>,
    ) -> Selection<'_, K, V, I, IS_UNIQUE> {
        let entries: &Entries<K, V, I> = index.find_in(&self.indexes);
        Selection::new(&self.rows, entries.owners(), index.keys_of)
    }

    /// Adds a row with a new key.
    ///
    /// # Errors
    /// If the key is taken, or the row would break a unique index.
    pub fn insert(&mut self, key: K, row: V) -> Result<(), TableError> {
        if self.rows.contains_key(&key) {
            return Err(TableError::KeyTaken);
        }
        self.upsert(key, row).map(drop)
    }

    /// Adds a row, or replaces the one with its key. Returns the replaced row.
    ///
    /// # Errors
    /// If the row would break a unique index.
    pub fn upsert(&mut self, key: K, row: V) -> Result<Option<V>, TableError> {
        // A key that is only equal to the stored one must not reach the indexes, because a load would build them from the stored one.
        let stored = self.rows.get_key_value(&key);
        let (kept_key, old) = (stored.map_or(&key, |(key, _)| key), stored.map(|(_, old)| old));
        if let Some(index) = self.indexes.iter().find(|index| index.has_conflict(kept_key, &row)) {
            return Err(TableError::Duplicate { index: index.name().to_owned() });
        }
        for index in Arc::make_mut(&mut self.indexes) {
            index.replace(kept_key, old, Some(&row));
        }
        Ok(self.rows.insert(key, row))
    }

    /// Lets `change` change a clone of a row, which then replaces that row. Returns the result of `change`.
    ///
    /// # Errors
    /// If no row has the key, or the changed row would break a unique index.
    pub fn update<Q: Ord + ?Sized, R>(&mut self, key: &Q, change: impl FnOnce(&mut V) -> R) -> Result<R, TableError>
    where
        K: Borrow<Q>,
    {
        let (key, row) = self.rows.get_key_value(key).ok_or(TableError::NotFound)?;
        let mut row = row.clone();
        let result = change(&mut row);
        self.upsert(key.clone(), row)?;
        Ok(result)
    }

    /// Removes the row with this key, and returns it.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (key, row) = self.rows.remove_entry(key)?;
        for index in Arc::make_mut(&mut self.indexes) {
            index.replace(&key, Some(&row), None);
        }
        Some(row)
    }

    /// Removes the rows that [`range`](Self::range) selects, and returns them in the order of their keys.
    pub fn remove_range(&mut self, range: impl RangeBounds<K>) -> Vec<(K, V)> {
        self.remove_all(self.range(range).map(|(key, _)| key.clone()).collect())
    }

    /// Removes the rows that [`prefix`](Self::prefix) selects, and returns them in the order of their keys.
    pub fn remove_prefix<P: ?Sized>(&mut self, prefix: &P) -> Vec<(K, V)>
    where
        K: HasPrefix<P>,
    {
        self.remove_all(self.prefix(prefix).map(|(key, _)| key.clone()).collect())
    }

    /// Removes the rows that `select` chooses in an index, and returns them in its order:
    /// `users.remove_by(User::BY_TEAM, |all| all.equal(&7))`.
    pub fn remove_by<I: TableKey, const IS_UNIQUE: bool>(
        &mut self,
        index: Index<K, V, I, IS_UNIQUE>,
        select: impl FnOnce(Selection<'_, K, V, I, IS_UNIQUE>) -> Selection<'_, K, V, I, IS_UNIQUE>,
    ) -> Vec<(K, V)> {
        self.remove_all(select(self.by(index)).map(|found| found.key.clone()).collect())
    }

    /// Keeps only the rows for which `keep` returns true. It sees all rows, in the order of their keys.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &V) -> bool) {
        self.remove_all(self.iter().filter(|(key, row)| !keep(key, row)).map(|(key, _)| key.clone()).collect());
    }

    /// Removes all rows.
    pub fn clear(&mut self) {
        *self = Self::new();
    }

    fn remove_all(&mut self, keys: Vec<K>) -> Vec<(K, V)> {
        keys.into_iter().filter_map(|key| self.remove(&key).map(|row| (key, row))).collect()
    }

    /// Builds the indexes of these rows. Fails with the name of a unique index, and the keys of two rows that break it.
    fn with_rows(rows: StateMap<K, V>) -> Result<Self, (&'static str, [K; 2])> {
        let mut indexes = V::declare_indexes(IndexList::new()).into_entries();
        for index in &mut indexes {
            index.fill(&rows).map_err(|twins| (index.name(), twins))?;
        }
        Ok(Self { rows, indexes: Arc::new(indexes) })
    }
}
