//! Collects the hashes of the fields while serde walks through a state.

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{PathHash, StateHash};
use crate::encoding::fingerprint::mix_hash;

/// Maximum number of paths. A state with more has no hashes of fields.
const PATHS_MAX: usize = 4096;
/// Maximum number of field names in a path, because a recursive type has ever more paths. Deeper values do not count.
const NAMES_MAX: u8 = 8;

#[derive(Default)]
pub(in crate::encoding) struct FieldHashes(RefCell<Sums>);

#[derive(Default)]
struct Sums {
    by_path: BTreeMap<u64, PathSum>,
    /// The sum of the values of the key that is being hashed.
    key: u64,
    /// See [`StateHash::values`].
    values: u64,
    /// The fields that serde has left out somewhere.
    skipped: BTreeSet<u64>,
    /// Serde does not report what it leaves out of a struct with a flattened field. So these count such structs by their path, and
    /// each of their fields with the path of its struct.
    flat_structs: BTreeMap<u64, u64>,
    flat_fields: BTreeMap<u64, (u64, u64)>,
}

struct PathSum {
    values: u64,
    nones: u64,
    /// The path of the nearest field above, or 0.
    within: u64,
}

impl FieldHashes {
    pub(in crate::encoding) fn root(&self) -> Spot<'_> {
        Spot { hashes: Some(self), ..Spot::default() }
    }

    pub(in crate::encoding) fn finish(self, whole: u64, any_order: u64, types: u64) -> StateHash {
        let mut sums = self.0.into_inner();
        let mut hash = StateHash { types, any_order: Some(any_order), ..StateHash::opaque(whole) };
        if sums.by_path.len() > PATHS_MAX {
            return hash;
        }
        for (field, (owner, count)) in &sums.flat_fields {
            if sums.flat_structs.get(owner).is_some_and(|structs| count < structs) {
                sums.skipped.insert(*field);
            }
        }
        let mut complete = BTreeMap::new();
        for (&path, sum) in &sums.by_path {
            match sums.gaps_above(path) {
                0 => _ = complete.insert(path, sum.values),
                gaps => _ = hash.partial.insert(path, PathHash { values: sum.values, gaps }),
            }
            if sum.nones > 0 {
                hash.nones.insert(path, sum.nones);
            }
        }
        StateHash { fields: Some(complete), values: Some(sums.values), ..hash }
    }
}

impl Sums {
    /// See [`PathHash::gaps`].
    fn gaps_above(&self, path: u64) -> u64 {
        let upwards = std::iter::successors(Some(path), |path| Some(self.by_path.get(path)?.within));
        let fields = upwards.take(usize::from(NAMES_MAX) + 1).take_while(|field| *field != 0);
        fields.filter(|field| self.skipped.contains(field)).fold(0, u64::wrapping_add)
    }
}

/// Where a value is in a state. The default collects nothing.
#[derive(Clone, Copy, Default)]
pub(in crate::encoding) struct Spot<'a> {
    hashes: Option<&'a FieldHashes>,
    path: u64,
    /// The paths of the last field on the way to the value, and of the one before.
    field: u64,
    outer_field: u64,
    /// The keys and positions that lead to the value.
    place: u64,
    names: u8,
    /// Whether the value belongs to a key, and to no field of it. A key may gain a field, and must then still name the same place.
    identifies: bool,
}

fn mix(seed: u64, value: u64) -> u64 {
    xxh3_64_with_seed(&value.to_le_bytes(), seed)
}

impl<'a> Spot<'a> {
    /// Returns the sums, unless this spot collects nothing or the state has too many paths.
    fn sums(self) -> Option<RefMut<'a, Sums>> {
        Some(self.hashes?.0.borrow_mut()).filter(|sums| sums.by_path.len() <= PATHS_MAX)
    }

    pub(in crate::encoding) fn add(self, value: u64) {
        let Some(mut sums) = self.sums() else { return };
        let hash = if value == 0 { 0 } else { mix(self.place ^ self.path, value) };
        if self.identifies {
            sums.key = sums.key.wrapping_add(hash);
        }
        let within = if self.path == self.field { self.outer_field } else { self.field };
        let sum = sums.by_path.entry(self.path).or_insert(PathSum { values: 0, nones: 0, within });
        sum.values = sum.values.wrapping_add(hash);
    }

    /// Adds a number, or the hash of a text or of bytes.
    pub(in crate::encoding) fn add_scalar(self, value: u64) {
        self.add(value);
        if value != 0
            && let Some(mut sums) = self.sums()
        {
            sums.values = sums.values.wrapping_add(mix_hash(0, value));
        }
    }

    pub(in crate::encoding) fn add_number(self, value: i128) {
        self.add_scalar(value as u64 ^ ((value >> 64) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    }

    pub(in crate::encoding) fn add_none(self) {
        self.add(0);
        if let Some(mut sums) = self.sums() {
            sums.by_path.entry(self.path).and_modify(|sum| sum.nones += 1);
        }
    }

    /// Notes that serde has left this field out.
    pub(in crate::encoding) fn skip(self) {
        self.add_none();
        if let Some(mut sums) = self.sums() {
            sums.skipped.insert(self.path);
        }
    }

    /// Counts this field of `owner`, a struct with a flattened field.
    pub(in crate::encoding) fn count_flat_field(self, owner: Self) {
        if let Some(mut sums) = self.sums().filter(|sums| sums.flat_fields.len() <= PATHS_MAX) {
            sums.flat_fields.entry(self.path).or_insert((owner.path, 0)).1 += 1;
        }
    }

    /// Counts this struct with a flattened field.
    pub(in crate::encoding) fn count_flat_struct(self) {
        if let Some(mut sums) = self.sums().filter(|sums| sums.flat_structs.len() <= PATHS_MAX) {
            *sums.flat_structs.entry(self.path).or_default() += 1;
        }
    }

    /// Returns a spot that collects nothing, if this is the whole state. So a digest that takes another form has no path of the old one.
    pub(in crate::encoding) fn inner(self) -> Self {
        let collects = self.path != 0 || self.place != 0 || self.identifies;
        Self { hashes: if collects { self.hashes } else { None }, ..self }
    }

    /// Returns the spot of a part that no field names, such as the content of a variant.
    pub(in crate::encoding) fn part(self, step: u64) -> Self {
        Self { path: mix(self.path, step), ..self }
    }

    pub(in crate::encoding) fn field(self, name_hash: u64) -> Self {
        let hashes = if self.names < NAMES_MAX { self.hashes } else { None };
        let names = self.names.saturating_add(1);
        let path = mix(self.path, name_hash);
        Self { hashes, path, field: path, outer_field: self.field, place: self.place, names, identifies: false }
    }

    /// Notes a variant of an enum, and returns the spot of its content.
    pub(in crate::encoding) fn variant(self, name: &str) -> Self {
        let name = xxh3_64(name.as_bytes());
        self.add(name);
        self.part(name)
    }

    /// Returns the spot of the value with this key or position.
    pub(in crate::encoding) fn at(self, key: u64) -> Self {
        Self { place: mix(self.place, key), ..self }
    }

    /// Begins to hash a key. Returns its spot, and what [`end_key`](Self::end_key) needs.
    pub(in crate::encoding) fn begin_key(self) -> (Self, u64) {
        (Self { identifies: true, ..self }, self.hashes.map_or(0, |hashes| hashes.0.borrow().key))
    }

    /// Returns the number that identifies the key.
    pub(in crate::encoding) fn end_key(self, before: u64) -> u64 {
        let Some(mut sums) = self.hashes.map(|hashes| hashes.0.borrow_mut()) else { return 0 };
        let key = sums.key.wrapping_sub(before);
        if !self.identifies {
            sums.key = before;
        }
        key
    }
}
