//! Several changes at one index, if conditions hold.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use raft_actor::ApplyContext;
use serde::{Deserialize, Serialize};

use super::{Outcome, Store};
use crate::json_text::item_len;

/// Maximum number and size of the keys that the prefixes of one transaction match. No other command is applied meanwhile, and a watch
/// gets all these changes in one piece.
pub(crate) const DELETED_KEYS_MAX: usize = 100_000;
const DELETED_BYTES_MAX: usize = 8 << 20;
/// Size of the present values in a refusal, after which further ones are left out.
const CURRENT_BYTES_MAX: usize = 2 << 20;

/// What a key must have for a [transaction](super::Command::Transaction) to take effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Condition {
    /// The key.
    pub key: Arc<str>,
    /// Its value. `None` means that the key must be absent.
    #[serde(deserialize_with = "Option::deserialize")]
    pub equals: Option<Arc<str>>,
}

impl Condition {
    /// Returns the condition that a key has this value, or none.
    pub fn equals(key: &str, value: Option<&str>) -> Self {
        Self { key: key.into(), equals: value.map(Arc::from) }
    }
}

/// One step of a [transaction](super::Command::Transaction).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Operation {
    /// Sets a key.
    Put {
        /// The key to set.
        key: Arc<str>,
        /// The new value of the key.
        value: Arc<str>,
        /// After how many milliseconds of log time the key is deleted.
        ttl_ms: Option<u64>,
    },
    /// Removes a key, if it is there.
    Delete {
        /// The key to remove.
        key: Arc<str>,
    },
    /// Removes all keys that begin with a prefix.
    DeletePrefix {
        /// What the keys begin with.
        prefix: Arc<str>,
    },
}

impl Store {
    /// Checks everything before the first change, so that a refusal has nothing to undo.
    pub(super) fn transact(
        &mut self,
        conditions: &[Condition],
        operations: Vec<Operation>,
        ctx: &ApplyContext<'_>,
    ) -> Outcome {
        if let Some(failed) =
            conditions.iter().find(|Condition { key, equals }| self.values.get(key) != equals.as_ref())
        {
            return Outcome::Mismatch {
                current: Some(self.values_as_json([failed].into_iter().chain(conditions)).into()),
            };
        }
        if self.deletes_too_much(&operations) {
            return Outcome::Mismatch { current: None };
        }
        for operation in operations {
            match operation {
                Operation::Put { key, value, ttl_ms } => drop(self.put(key, value, ttl_ms, ctx)),
                Operation::Delete { key } => drop(self.remove(key, false, ctx)),
                Operation::DeletePrefix { prefix } => {
                    for key in Vec::from_iter(self.keys_with(&prefix).cloned()) {
                        self.remove(key, false, ctx);
                    }
                }
            }
        }
        Outcome::Done { index: ctx.index().get(), previous: None }
    }

    fn values_as_json<'a>(&self, conditions: impl Iterator<Item = &'a Condition>) -> String {
        let mut current = BTreeMap::new();
        let mut bytes = 0;
        for Condition { key, .. } in conditions {
            let value = self.values.get(key);
            if bytes <= CURRENT_BYTES_MAX && current.insert(key, value).is_none() {
                bytes += item_len(key, value.map_or("", |value| value));
            }
        }
        serde_json::to_string(&current).expect("texts are JSON")
    }

    fn deletes_too_much(&self, operations: &[Operation]) -> bool {
        let prefixes = operations.iter().filter_map(|operation| match operation {
            Operation::DeletePrefix { prefix } => Some(prefix),
            Operation::Put { .. } | Operation::Delete { .. } => None,
        });
        let keys = prefixes.flat_map(|prefix| self.keys_with(prefix)).take(DELETED_KEYS_MAX + 1);
        let (count, bytes) = keys.fold((0, 0), |(count, bytes), key| (count + 1, bytes + key.len()));
        count > DELETED_KEYS_MAX || bytes > DELETED_BYTES_MAX
    }

    fn keys_with<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Arc<str>> {
        let rest = self.values.range::<_, str>((Bound::Included(prefix), Bound::Unbounded));
        rest.map(|(key, _)| key).take_while(move |key| key.starts_with(prefix))
    }
}
