//! The idempotency keys of a shard in a snapshot: as pages of their table, or in the [form of version 0.1.3](keys).

use std::time::Duration;

use bytes::Bytes;
use imbl::Vector;
use raft_actor::internal::KeyTable;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::keyed_calls::{CallId, KeyedCalls, PAGE_BYTES};
use super::old_rules::keys;

impl Serialize for KeyedCalls {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Stored::from(self.clone()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for KeyedCalls {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Stored::deserialize(deserializer).map(Self::from)
    }
}

/// The keys are either in the first three fields, or in `pages`.
#[derive(Serialize, Deserialize)]
struct Stored {
    calls: keys::Calls,
    ends: Vector<(Duration, CallId)>,
    bytes: u64,
    is_full: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pages: Option<Pages>,
}

#[derive(Deserialize)]
#[serde(try_from = "Vec<Bytes>")]
struct Pages(KeyTable);

/// Counting the pages first saves a copy of the whole table.
impl Serialize for Pages {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let starts = Vec::from_iter(std::iter::successors(Some([0; 16]), |first| self.0.export(*first, PAGE_BYTES).1));
        serializer.collect_seq(starts.into_iter().map(|first| self.0.export(first, PAGE_BYTES).0))
    }
}

impl TryFrom<Vec<Bytes>> for Pages {
    type Error = &'static str;

    fn try_from(pages: Vec<Bytes>) -> Result<Self, Self::Error> {
        let mut table = KeyTable::default();
        pages.into_iter().try_for_each(|page| table.import(&page)).ok_or("a page of idempotency keys is malformed")?;
        Ok(Self(table))
    }
}

impl From<KeyedCalls> for Stored {
    fn from(keys: KeyedCalls) -> Self {
        let calls: keys::Calls = keys.saved_calls_from(0).map(|(_, id, call)| (id, call)).collect();
        let bytes = calls.iter().map(|(id, call)| keys::size(id, call)).sum();
        Self {
            calls,
            bytes,
            is_full: keys.is_full,
            pages: keys.lacks_names().then_some(Pages(keys.table)),
            ends: keys.names,
        }
    }
}

impl From<Stored> for KeyedCalls {
    fn from(Stored { mut calls, ends, is_full, pages, .. }: Stored) -> Self {
        let mut keys = Self { table: pages.map(|pages| pages.0).unwrap_or_default(), names: Vector::new(), is_full };
        for (end, id) in ends {
            if let Some(call) = calls.remove(&id) {
                keys.load_call((end, id, call));
            }
        }
        keys
    }
}
