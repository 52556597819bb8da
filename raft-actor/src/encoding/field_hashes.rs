//! Hashes of the single fields of a state, so that two builds can compare what both of them know.
//!
//! The hash of a whole state contains the names and types of its fields, so every safe change of those changes it. Here each *path*,
//! such as `orders.*.price`, has a hash of all values that it leads to. Two builds compare only the paths that both have. A path that
//! one state lacks because a collection is empty, or an enum has another variant, shows as a difference in the path above it.
//!
//! Only what MessagePack stores counts: not the width of a number, and not whether a value is in an `Option`. Zero and empty values
//! count as absent. `skip_serializing_if` may leave out any other value too, so a path that it has thinned out in only one of the
//! builds proves no difference.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

mod collector;

pub(super) use collector::{FieldHashes, Spot};

/// The hash of a state, and those of its fields if serde has shown them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StateHash {
    pub(crate) whole: u64,
    /// The hash of the values by the hash of their path.
    fields: Option<BTreeMap<u64, u64>>,
    /// The sum over the names of all types and fields, or 0. If two builds have the same one, no change of a type explains another `whole`.
    #[serde(default, skip_serializing_if = "is_zero")]
    types: u64,
    /// The paths of which serde has left out values. They are not in `fields`, where version 0.1.4 would compare them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    partial: BTreeMap<u64, PathHash>,
    /// Like `whole`, but the order of no list counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) any_order: Option<u64>,
    /// The sum over all numbers and texts, wherever they are. So a rename or a move that keeps the values also keeps this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    values: Option<u64>,
    /// How many values of each path are `None` or left out. Only hashes of one build compare that, so it is not stored.
    #[serde(skip)]
    nones: BTreeMap<u64, u64>,
    /// Set if this state is [known](Self::note_variation) to have several hashes.
    #[serde(skip)]
    variation: Option<Variation>,
}

fn is_zero(types: &u64) -> bool {
    *types == 0
}

/// Compares what is stored.
impl PartialEq for StateHash {
    fn eq(&self, other: &Self) -> bool {
        (self.whole, self.types, self.any_order, self.values)
            == (other.whole, other.types, other.any_order, other.values)
            && (&self.fields, &self.partial) == (&other.fields, &other.partial)
    }
}

impl Eq for StateHash {}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct PathHash {
    values: u64,
    /// The sum of the paths of those fields on the way that serde has left out somewhere.
    gaps: u64,
}

/// How the hashes of one state differ from each other.
#[derive(Debug, Clone, Default)]
struct Variation {
    paths: BTreeSet<u64>,
    /// Whether more varies than the order of lists.
    has_other_values: bool,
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
    /// The hashes differ, which a safe change between two builds or an unstable digest might explain.
    Unknown,
}

impl StateHash {
    /// Returns a hash that only the same build can compare.
    pub(crate) fn opaque(whole: u64) -> Self {
        Self {
            whole,
            fields: None,
            types: 0,
            partial: BTreeMap::new(),
            any_order: None,
            values: None,
            nones: BTreeMap::new(),
            variation: None,
        }
    }

    pub(crate) fn compare(&self, other: &Self, is_same_build: bool) -> Comparison {
        if self.whole == other.whole {
            return Comparison::Same;
        }
        if !is_same_build && (self.types == 0 || self.types != other.types) {
            return self.compare_paths(other);
        }
        let Some(variation) = self.variation.as_ref().or(other.variation.as_ref()) else { return Comparison::Differs };
        let in_any_order = if variation.has_other_values { None } else { self.any_order.zip(other.any_order) };
        match in_any_order {
            Some((own, its)) if own == its => Comparison::Same,
            Some(_) => Comparison::Differs,
            None if self.compare_paths(other) == Comparison::Differs => Comparison::Differs,
            None => Comparison::Unknown,
        }
    }

    fn compare_paths(&self, other: &Self) -> Comparison {
        if self.fields.is_none() || other.fields.is_none() {
            return Comparison::Unknown;
        }
        let mut comparison = Comparison::Same;
        for (path, own) in self.paths() {
            let Some(its) = other.path(path).filter(|its| its.values != own.values) else { continue };
            if its.gaps == own.gaps && !self.varies_in(path) && !other.varies_in(path) {
                return Comparison::Differs;
            }
            comparison = Comparison::Unknown;
        }
        comparison
    }

    /// Takes two further hashes of this state. Whatever differs between them proves no difference from now on.
    pub(crate) fn note_variation(&mut self, one: &Self, other: &Self) {
        if one.whole == other.whole {
            return;
        }
        let variation = self.variation.get_or_insert_default();
        variation.has_other_values |= !one.is_equal_in_any_order(other);
        variation
            .paths
            .extend(one.paths().filter(|(path, hash)| other.path(*path) != Some(*hash)).map(|(path, _)| path));
    }

    /// Returns whether this state is known to have several hashes.
    pub(crate) fn varies(&self) -> bool {
        self.variation.is_some()
    }

    /// Returns whether these hashes differ in nothing but the order of lists.
    pub(crate) fn varies_only_in_order(&self) -> bool {
        self.variation.as_ref().is_some_and(|variation| !variation.has_other_values)
    }

    fn varies_in(&self, path: u64) -> bool {
        self.variation.as_ref().is_some_and(|variation| variation.paths.contains(&path))
    }

    pub(crate) fn is_equal_in_any_order(&self, other: &Self) -> bool {
        self.any_order.is_some() && self.any_order == other.any_order
    }

    /// Returns whether the two states have a path in common. Otherwise their comparison says nothing.
    pub(crate) fn shares_fields_with(&self, other: &Self) -> bool {
        self.whole == other.whole || self.paths().any(|(path, _)| other.has_path(path))
    }

    pub(crate) fn has_fields_beyond(&self, earlier: &Self) -> bool {
        self.paths().any(|(path, _)| !earlier.has_path(path))
    }

    /// Returns whether this state has values in a path that the later one lacks.
    pub(crate) fn has_values_beyond(&self, later: &Self) -> bool {
        self.paths().any(|(path, hash)| hash.values != 0 && !later.has_path(path))
    }

    /// Returns whether this state has a new field, lacks one of the earlier build's state at the same entry, and has other values than
    /// that. A zero is lost too if the new field has another value. Returns `None` if a hash shows no fields.
    pub(crate) fn has_lost_values_of(&self, earlier: &Self) -> Option<bool> {
        let has_same_values = self.values.is_some() && self.values == earlier.values;
        let is_replaced = self.has_fields_beyond(earlier) && earlier.has_fields_beyond(self);
        let has_values = earlier.has_values_beyond(self) || self.has_values_beyond(earlier);
        let is_lost = is_replaced && has_values && !has_same_values;
        (self.fields.is_some() && earlier.fields.is_some()).then_some(is_lost)
    }

    /// Returns whether this state has a `None` in a path of the earlier one, whose hash does not tell that from zero.
    pub(crate) fn has_none_in_fields_of(&self, earlier: &Self) -> bool {
        self.nones.keys().any(|path| earlier.has_path(*path))
    }

    /// Returns whether two states of one build have `None` equally often in each path of an earlier build's state.
    pub(crate) fn has_same_nones(&self, other: &Self, earlier: &Self) -> bool {
        earlier.paths().all(|(path, _)| self.nones.get(&path) == other.nones.get(&path))
    }

    /// Returns whether two states of one build are equal in all paths of an earlier build's state.
    pub(crate) fn has_same_fields(&self, other: &Self, earlier: &Self) -> bool {
        let has_same_values = earlier.paths().all(|(path, _)| self.path(path) == other.path(path));
        self.shares_fields_with(earlier) && has_same_values && self.has_same_nones(other, earlier)
    }

    /// Returns whether this state has other values than both of these, in a path where those agree.
    pub(crate) fn departs_from_both(&self, one: &Self, other: &Self) -> bool {
        let mut stable = self.paths().filter(|(path, _)| !self.varies_in(*path) && !other.varies_in(*path));
        stable.any(|(path, own)| {
            let agreed = one.path(path).zip(other.path(path)).filter(|(one, other)| one.values == other.values);
            agreed.is_some_and(|(agreed, _)| agreed.values != own.values)
        })
    }

    fn paths(&self) -> impl Iterator<Item = (u64, PathHash)> {
        let complete =
            self.fields.iter().flatten().map(|(path, values)| (*path, PathHash { values: *values, gaps: 0 }));
        complete.chain(self.partial.iter().map(|(path, hash)| (*path, *hash)))
    }

    fn path(&self, path: u64) -> Option<PathHash> {
        let complete = self.fields.as_ref()?.get(&path).map(|values| PathHash { values: *values, gaps: 0 });
        complete.or_else(|| self.partial.get(&path).copied())
    }

    fn has_path(&self, path: u64) -> bool {
        self.path(path).is_some()
    }
}

#[cfg(test)]
mod tests;
