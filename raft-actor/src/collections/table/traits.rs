//! The traits of the standard library and of serde. All of them see only the rows.

use std::any::type_name;
use std::fmt;
use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Indexed, Table, TableError, TableKey};
use crate::collections::StateMap;
use crate::collections::state_map::Iter;
use crate::encoding::{encode_to_vec, to_json};
use crate::state_machine::duplicates;

impl<K, V> Clone for Table<K, V> {
    fn clone(&self) -> Self {
        Self { rows: self.rows.clone(), indexes: Arc::clone(&self.indexes) }
    }
}

impl<K: TableKey, V: Indexed<K>> Default for Table<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Ord + fmt::Debug, V: fmt::Debug> fmt::Debug for Table<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rows.fmt(f)
    }
}

impl<K: Ord, V: PartialEq> PartialEq for Table<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.rows == other.rows
    }
}

impl<K: Ord, V: Eq> Eq for Table<K, V> {}

impl<'a, K: Ord, V> IntoIterator for &'a Table<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Iter<'a, K, V> {
        self.rows.iter()
    }
}

/// Builds the indexes, for example in a migration.
impl<K: TableKey, V: Indexed<K>> TryFrom<StateMap<K, V>> for Table<K, V> {
    type Error = TableError;

    fn try_from(rows: StateMap<K, V>) -> Result<Self, TableError> {
        Self::with_rows(rows).map_err(|(index, _)| TableError::Duplicate { index: index.to_owned() })
    }
}

impl<K, V> From<Table<K, V>> for StateMap<K, V> {
    fn from(table: Table<K, V>) -> Self {
        table.rows
    }
}

impl<K: Ord + Serialize, V: Serialize> Serialize for Table<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.rows.serialize(serializer)
    }
}

/// Fails if two rows break a unique index. The error names their keys.
impl<'de, K, V> Deserialize<'de> for Table<K, V>
where
    K: TableKey + Serialize + Deserialize<'de>,
    V: Indexed<K> + Deserialize<'de>,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::with_rows(StateMap::deserialize(deserializer)?).map_err(|(index, twins)| {
            duplicates::note();
            let [one, other] = twins.map(|key| to_json(&encode_to_vec(&key).unwrap_or_default(), &|_, _| None));
            let row = type_name::<V>();
            D::Error::custom(format_args!(
                "the rows {one:.200} and {other:.200} have the same key in the unique index {index} of {row}"
            ))
        })
    }
}
