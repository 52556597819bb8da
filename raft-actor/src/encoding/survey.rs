//! Finds the stored values that a build drops when it loads a state, and whether the state lacks fields of that build.
//!
//! A survey sees the encoded values twice: as they were stored, and as this build saves them again. It sums up the values of each name
//! of a field. That needs neither the types nor the format of the snapshot, so it also works for the entities of a shard.
//!
//! **A name that this build itself writes at the same place is not lost.** Such a field has `skip_deserializing`, so every load resets it,
//! also that of the build which has stored it. A moved or renamed field leaves its place, so this rule hides neither. Several
//! types can share a place, as the entities of a shard do, so the name has to be there as often as before.

use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::head::{BINARY_8, ContentKind, EMPTY_TEXT, NIL, ValueHeader};
use super::rounding::{self, Precision};
use super::skipped::NAME_BYTES_MAX;
use super::{NOT_PLAIN, READABLE};

/// Maximum number of entries of a map that may be a struct.
pub(super) const FIELDS_MAX: u64 = 256;
/// Maximum number of names. The keys of small maps look like names, so a state may have many. Further ones do not count.
const NAMES_MAX: usize = 1 << 18;
/// Maximum number of places. Further ones count as one place for each name.
const PLACES_MAX: usize = 1 << 16;
/// Maximum number of elements of a list that may be a tuple.
const TUPLE_ELEMENTS_MAX: u64 = 16;

const FALSE: u8 = 0xc2;
const FLOAT_32: u8 = 0xca;
const FLOAT_64: u8 = 0xcb;

/// What a build makes of a stored state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Dropped {
    /// The stored fields whose values the loaded state has nowhere. Zero, `false` and empty values count only if a new field has
    /// another value. A field whose numbers are [rounded](rounding) counts too.
    pub(crate) fields: BTreeSet<String>,
    /// Whether the loaded state has a field that the stored one lacks.
    pub(crate) lacks_fields: bool,
}

#[derive(Default)]
pub(crate) struct Survey {
    /// By the hash of the name and of its depth.
    names: BTreeMap<u64, Name>,
    /// The places of the stored fields, by the hash of the path that leads to them.
    places: BTreeMap<u64, Place>,
    /// For the hash of each name, whether serde has buffered it. It then skips an unknown field out of the decoder's sight.
    buffered: BTreeMap<u64, bool>,
    is_saved_again: bool,
    /// Whether a value is in the readable form, where a text may stand for a struct.
    has_readable_form: bool,
}

struct Name {
    text: String,
    /// The key of the name above it.
    within: Option<u64>,
    stored: Tally,
    saved_again: Tally,
    /// Whether the stored state has this name at some place more often than this build writes it there.
    has_left_a_place: bool,
}

struct Place {
    /// The key of the field's name.
    name: u64,
    /// How often the name was stored here, less how often it was saved again.
    missing: u64,
}

#[derive(Clone, Copy, Default)]
struct Tally {
    count: u64,
    /// The sum over the hashes of the values.
    values: u64,
    /// Of the numbers that have no other name between them and this one: how many an `f32` would round, and how many an `f64` would.
    beyond_f32: u64,
    beyond_f64: u64,
    /// How many of those numbers are an `f32`, and how many an `f64`.
    f32_count: u64,
    f64_count: u64,
}

impl Name {
    /// Returns whether floats have replaced numbers that they cannot hold. Where serde buffers a value, the decoder does not see that.
    fn is_rounded(&self) -> bool {
        let Self { stored, saved_again: again, .. } = self;
        (again.f32_count > stored.f32_count && again.beyond_f32 < stored.beyond_f32)
            || (again.f64_count > stored.f64_count && again.beyond_f64 < stored.beyond_f64)
    }
}

/// A list or a map that has begun and not ended.
struct Unfinished {
    /// The number of elements, keys and values that are still to come.
    left: u64,
    may_be_struct: bool,
    may_be_tuple: bool,
    /// The hash of the names and of the positions in tuples that lead to this value.
    path: u64,
    /// The name above this value, and that of its next field.
    within: Option<u64>,
    next: Option<u64>,
    hash: u64,
    /// Whether it is an [unused](super::unused) actor, outbox or feed, which counts as blank.
    is_unused: bool,
}

impl Unfinished {
    /// Returns the hash of the path to the next item.
    fn path_of_next(&self) -> u64 {
        let step = if self.may_be_tuple { self.left } else { self.next.unwrap_or(0) };
        xxh3_64_with_seed(&step.to_le_bytes(), self.path)
    }
}

impl Survey {
    /// The following values are those that this build has saved.
    pub(crate) fn begin_saved_again(&mut self) {
        self.is_saved_again = true;
    }

    /// Adds an encoded value.
    pub(super) fn add(&mut self, encoded: &[u8]) {
        self.has_readable_form |= encoded.starts_with(&[NOT_PLAIN, READABLE]);
        let mut rest = if let [NOT_PLAIN, _, value @ ..] = encoded { value } else { encoded };
        let mut unfinished = Vec::<Unfinished>::new();
        while let (is_unused, Some((first, count, content))) = (super::unused::is_unused(rest), split_value(&mut rest))
        {
            let kind = ValueHeader::of(first).content;
            let left = match kind {
                ContentKind::Bytes => 0,
                ContentKind::Elements => count,
                ContentKind::Entries => 2 * count,
            };
            if left > 0 {
                unfinished.push(Unfinished {
                    left,
                    may_be_struct: kind == ContentKind::Entries && count <= FIELDS_MAX,
                    may_be_tuple: kind == ContentKind::Elements && count <= TUPLE_ELEMENTS_MAX,
                    path: unfinished.last().map_or(0, Unfinished::path_of_next),
                    within: unfinished.last().and_then(|outer| outer.next.or(outer.within)),
                    next: None,
                    hash: left,
                    is_unused,
                });
                continue;
            }
            if let Some(key) = unfinished.last().and_then(|outer| outer.next.or(outer.within)) {
                self.add_number(key, first, content);
            }
            let mut text = is_text(first).then_some(content);
            let mut hash = hash_of_scalar(first, content);
            while let Some(mut outer) = unfinished.pop() {
                self.add_item(&mut outer, unfinished.len(), hash, text.take());
                if outer.left > 0 {
                    unfinished.push(outer);
                    break;
                }
                hash = if outer.is_unused { 0 } else { outer.hash };
            }
        }
    }

    /// Counts a scalar below the name with this key, if it is a float or a wide integer.
    fn add_number(&mut self, key: u64, first: u8, content: &[u8]) {
        let precision = Precision::of_encoded(first, content);
        let counts = precision > Precision::Single || matches!(first, FLOAT_32 | FLOAT_64);
        if counts && let Some(name) = self.names.get_mut(&key) {
            let tally = if self.is_saved_again { &mut name.saved_again } else { &mut name.stored };
            tally.beyond_f32 += u64::from(precision > Precision::Single);
            tally.beyond_f64 += u64::from(precision > Precision::Double);
            tally.f32_count += u64::from(first == FLOAT_32);
            tally.f64_count += u64::from(first == FLOAT_64);
        }
    }

    /// Adds a complete element, key or value to a list or a map at this depth.
    fn add_item(&mut self, outer: &mut Unfinished, depth: usize, hash: u64, text: Option<&[u8]>) {
        let is_name = outer.may_be_struct && outer.left.is_multiple_of(2);
        outer.left -= 1;
        outer.hash = outer.hash.wrapping_add(hash);
        if is_name {
            outer.next = text.and_then(|text| self.add_name(text, depth, outer.within));
        } else if let Some(key) = outer.next {
            self.add_field(key, outer.path_of_next(), hash);
            outer.next = None;
        }
    }

    /// Adds the value of a field, whose name has this key.
    fn add_field(&mut self, key: u64, path: u64, hash: u64) {
        let Some(name) = self.names.get_mut(&key) else { return };
        let tally = if self.is_saved_again { &mut name.saved_again } else { &mut name.stored };
        tally.count += 1;
        tally.values = tally.values.wrapping_add(hash);
        let has_own_place = self.places.len() < PLACES_MAX || self.places.contains_key(&path);
        let path = if has_own_place { path } else { key };
        if !self.is_saved_again {
            self.places.entry(path).or_insert(Place { name: key, missing: 0 }).missing += 1;
        } else if let Some(place) = self.places.get_mut(&path) {
            place.missing = place.missing.saturating_sub(1);
        }
    }

    /// Returns the key of a name, unless there is no room for it.
    fn add_name(&mut self, text: &[u8], depth: usize, within: Option<u64>) -> Option<u64> {
        let key = xxh3_64_with_seed(text, depth as u64);
        if self.names.contains_key(&key) {
            return Some(key);
        }
        if self.names.len() >= NAMES_MAX || text.len() > NAME_BYTES_MAX {
            return None;
        }
        self.buffered.entry(xxh3_64(text)).or_default();
        let text = String::from_utf8_lossy(text).into_owned();
        let blank = Tally::default();
        self.names.insert(key, Name { text, within, stored: blank, saved_again: blank, has_left_a_place: false });
        Some(key)
    }

    /// Serde buffers the value at the start of `rest`. `from_name`: the input from the last name of a field on.
    pub(super) fn note_buffered(&mut self, from_name: &[u8], rest: &[u8]) {
        let mut after_name = from_name;
        let name = split_value(&mut after_name);
        let own_name = if after_name.len() == rest.len() { name } else { None };
        // The value itself may be a name within a buffered struct.
        let value = split_value(&mut { rest });
        for (_, _, text) in own_name.into_iter().chain(value).filter(|(first, ..)| is_text(*first)) {
            self.buffered.entry(xxh3_64(text)).and_modify(|is_buffered| *is_buffered = true);
        }
    }

    /// `skipped`: the names that the decoder has seen this build skip.
    pub(crate) fn finish(mut self, skipped: &BTreeSet<String>) -> Dropped {
        for place in self.places.values().filter(|place| place.missing > 0) {
            self.names.entry(place.name).and_modify(|name| name.has_left_a_place = true);
        }
        let grown = self.names.values().filter(|name| name.saved_again.count > name.stored.count);
        let gained = BTreeSet::from_iter(grown.map(|name| name.saved_again.values.wrapping_sub(name.stored.values)));
        let mut dropped = Dropped { fields: skipped.clone(), lacks_fields: false };
        dropped.fields.retain(|name| !self.buffered.contains_key(&xxh3_64(name.as_bytes())));
        if !rounding::has_rounded(skipped) {
            let rounded = self.names.values().filter(|name| name.is_rounded());
            dropped.fields.extend(rounded.map(|name| rounding::mark(name.text.as_bytes())));
        }
        let has_new_values = self.has_new_values();
        for name in self.names.values() {
            dropped.lacks_fields |= name.stored.count == 0;
            // An alias, a conversion or an equal default gives the values to a new field.
            let lost = name.stored.values.wrapping_sub(name.saved_again.values);
            let has_lost_values = name.stored.values != 0 && lost != 0 && !gained.contains(&lost);
            let is_blank_and_gone = name.stored.values == 0 && name.saved_again.count == 0;
            let is_lost = name.has_left_a_place && (has_lost_values || (is_blank_and_gone && has_new_values));
            if is_lost && (skipped.contains(&name.text) || self.is_skipped_in_buffer(name)) {
                dropped.fields.insert(name.text.clone());
                // The field has moved to another struct at the same depth.
                dropped.lacks_fields |= name.saved_again.count >= name.stored.count && name.saved_again.values == 0;
            }
        }
        dropped
    }

    /// Returns whether a field that the stored state lacks has a value that is not blank. Of a struct, only its fields count.
    fn has_new_values(&self) -> bool {
        let structs: BTreeSet<u64> = self.names.values().filter_map(|name| name.within).collect();
        self.names
            .iter()
            .any(|(key, name)| name.stored.count == 0 && name.saved_again.values != 0 && !structs.contains(key))
    }

    fn is_skipped_in_buffer(&self, name: &Name) -> bool {
        let is_gone = |name: &Name| name.saved_again.count == 0;
        let is_outermost = !name.within.and_then(|key| self.names.get(&key)).is_some_and(is_gone);
        let is_buffered = self.buffered.get(&xxh3_64(name.text.as_bytes())) == Some(&true);
        is_buffered && is_gone(name) && is_outermost && !self.has_readable_form
    }
}

/// Splits off a scalar, or the head of a list or a map. Returns its first byte, its length, and the content of a scalar.
pub(super) fn split_value<'a>(bytes: &mut &'a [u8]) -> Option<(u8, u64, &'a [u8])> {
    let first = *bytes.split_off_first()?;
    let head = ValueHeader::of(first);
    let number = bytes.split_off(..usize::from(head.width))?;
    let count = number.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)) + u64::from(head.fixed);
    let content_bytes = if head.content == ContentKind::Bytes { usize::try_from(count).ok()? } else { 0 };
    Some((first, count, bytes.split_off(..content_bytes)?))
}

pub(super) fn is_text(first: u8) -> bool {
    matches!(first, EMPTY_TEXT..=0xbf | 0xd9..=0xdb)
}

/// Returns 0 for nil, zero, `false` and all that is empty.
fn hash_of_scalar(first: u8, content: &[u8]) -> u64 {
    let is_blank = match first {
        0 | NIL | FALSE | EMPTY_TEXT => true,
        BINARY_8 | FLOAT_32 | FLOAT_64 => content.iter().all(|byte| *byte == 0),
        _ => ValueHeader::of(first).content != ContentKind::Bytes,
    };
    if is_blank { 0 } else { xxh3_64_with_seed(content, first.into()) }
}

#[cfg(test)]
mod tests;
