//! Hashes of the single fields of a state, so that two builds can compare what both of them know.
//!
//! The hash of a whole state contains the names and types of its fields, so every safe change of those changes it. Here each *path*,
//! such as `orders.*.price`, has a hash of all values that it leads to. Two builds compare only the paths that both have. A path that
//! one state lacks because a collection is empty, or an enum has another variant, shows as a difference in the path above it.
//!
//! Only what MessagePack stores counts: not the width of a number, and not whether a value is in an `Option`. Zero and empty values
//! count as absent, because `skip_serializing_if` leaves them out.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Maximum number of paths. A state with more has no hashes of fields.
const PATHS_MAX: usize = 4096;
/// Maximum number of field names in a path, because a recursive type has ever more paths. Deeper values do not count.
const NAMES_MAX: u8 = 8;

/// The hash of a state, and those of its fields if serde has shown them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StateHash {
    pub(crate) whole: u64,
    /// The hash of the values by the hash of their path.
    fields: Option<BTreeMap<u64, u64>>,
    /// The sum over the names of all types and fields, or 0. If two builds have the same one, no change of a type explains another `whole`.
    #[serde(default, skip_serializing_if = "is_zero")]
    types: u64,
}

fn is_zero(types: &u64) -> bool {
    *types == 0
}

/// A size in a state that may depend on the build's encoding. It has no path, so only members with one build compare it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "raft_actor::SizeInBuild")]
pub(crate) struct SizeInBuild(pub(crate) u64);

impl SizeInBuild {
    pub(super) const NAME: &str = "raft_actor::SizeInBuild";
}

/// Whether two hashes are those of one state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    Same,
    Differs,
    /// The hashes differ, which a safe change between two builds might explain.
    Unknown,
}

impl StateHash {
    /// Returns a hash that only the same build can compare.
    pub(crate) fn opaque(whole: u64) -> Self {
        Self { whole, fields: None, types: 0 }
    }

    pub(crate) fn compare(&self, other: &Self, is_same_build: bool) -> Comparison {
        match (&self.fields, &other.fields) {
            _ if self.whole == other.whole => Comparison::Same,
            _ if is_same_build || (self.types != 0 && self.types == other.types) => Comparison::Differs,
            (Some(own), Some(other)) => {
                let differs = own.iter().any(|(path, hash)| other.get(path).is_some_and(|its| its != hash));
                if differs { Comparison::Differs } else { Comparison::Same }
            }
            (None, _) | (_, None) => Comparison::Unknown,
        }
    }

    /// Returns whether the two states have a path in common. Otherwise their comparison says nothing.
    pub(crate) fn shares_fields_with(&self, other: &Self) -> bool {
        self.whole == other.whole || self.paths().any(|path| other.has_path(path))
    }

    pub(crate) fn has_fields_beyond(&self, earlier: &Self) -> bool {
        self.paths().any(|path| !earlier.has_path(path))
    }

    /// Returns whether this state has values in a path that the later one lacks.
    pub(crate) fn has_values_beyond(&self, later: &Self) -> bool {
        self.fields.iter().flatten().any(|(path, hash)| *hash != 0 && !later.has_path(path))
    }

    /// Returns whether this state has other values than both of these, in a path where those agree.
    pub(crate) fn departs_from_both(&self, one: &Self, other: &Self) -> bool {
        let (Some(own), Some(one), Some(other)) = (&self.fields, &one.fields, &other.fields) else { return false };
        own.iter().any(|(path, hash)| one.get(path).is_some_and(|its| its != hash && other.get(path) == Some(its)))
    }

    fn paths(&self) -> impl Iterator<Item = &u64> {
        self.fields.iter().flat_map(BTreeMap::keys)
    }

    fn has_path(&self, path: &u64) -> bool {
        self.fields.as_ref().is_some_and(|fields| fields.contains_key(path))
    }
}

/// Collects the hashes of the fields while serde walks through a state.
#[derive(Default)]
pub(super) struct FieldHashes(RefCell<Sums>);

#[derive(Default)]
struct Sums {
    by_path: BTreeMap<u64, u64>,
    /// The sum of the values of the key that is being hashed.
    key: u64,
}

impl FieldHashes {
    pub(super) fn root(&self) -> Spot<'_> {
        Spot { hashes: Some(self), ..Spot::default() }
    }

    pub(super) fn finish(self, whole: u64, types: u64) -> StateHash {
        StateHash { whole, types, fields: Some(self.0.into_inner().by_path).filter(|all| all.len() <= PATHS_MAX) }
    }
}

/// Where a value is in a state. The default collects nothing.
#[derive(Clone, Copy, Default)]
pub(super) struct Spot<'a> {
    hashes: Option<&'a FieldHashes>,
    path: u64,
    /// The keys and positions that lead to the value.
    place: u64,
    names: u8,
    /// Whether the value belongs to a key, and to no field of it. A key may gain a field, and must then still name the same place.
    identifies: bool,
}

fn mix(seed: u64, value: u64) -> u64 {
    xxh3_64_with_seed(&value.to_le_bytes(), seed)
}

impl Spot<'_> {
    pub(super) fn add(self, value: u64) {
        let Some(mut sums) = self.hashes.map(|hashes| hashes.0.borrow_mut()) else { return };
        let hash = if value == 0 { 0 } else { mix(self.place ^ self.path, value) };
        if self.identifies {
            sums.key = sums.key.wrapping_add(hash);
        }
        if sums.by_path.len() <= PATHS_MAX {
            let sum = sums.by_path.entry(self.path).or_default();
            *sum = sum.wrapping_add(hash);
        }
    }

    pub(super) fn add_number(self, value: i128) {
        self.add(value as u64 ^ ((value >> 64) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    }

    /// Returns a spot that collects nothing, if this is the whole state. So a digest that takes another form has no path of the old one.
    pub(super) fn inner(self) -> Self {
        Self { hashes: self.hashes.filter(|_| self.path != 0 || self.place != 0 || self.identifies), ..self }
    }

    /// Returns the spot of a part that no field names, such as the content of a variant.
    pub(super) fn part(self, step: u64) -> Self {
        Self { path: mix(self.path, step), ..self }
    }

    pub(super) fn field(self, name_hash: u64) -> Self {
        let hashes = self.hashes.filter(|_| self.names < NAMES_MAX);
        Self { hashes, names: self.names.saturating_add(1), identifies: false, ..self.part(name_hash) }
    }

    /// Notes a variant of an enum, and returns the spot of its content.
    pub(super) fn variant(self, name: &str) -> Self {
        let name = xxh3_64(name.as_bytes());
        self.add(name);
        self.part(name)
    }

    /// Returns the spot of the value with this key or position.
    pub(super) fn at(self, key: u64) -> Self {
        Self { place: mix(self.place, key), ..self }
    }

    /// Begins to hash a key. Returns its spot, and what [`end_key`](Self::end_key) needs.
    pub(super) fn begin_key(self) -> (Self, u64) {
        (Self { identifies: true, ..self }, self.hashes.map_or(0, |hashes| hashes.0.borrow().key))
    }

    /// Returns the number that identifies the key.
    pub(super) fn end_key(self, before: u64) -> u64 {
        let Some(mut sums) = self.hashes.map(|hashes| hashes.0.borrow_mut()) else { return 0 };
        let key = sums.key.wrapping_sub(before);
        if !self.identifies {
            sums.key = before;
        }
        key
    }
}

#[cfg(test)]
mod tests;
