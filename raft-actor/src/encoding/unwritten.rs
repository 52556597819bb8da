//! Finds the fields that a type reads but never writes, as with `#[serde(skip_serializing)]`. Encoding a value loses them.
//!
//! A [walk](super::walk) shows which fields each struct writes, or leaves out by `skip_serializing_if`, and [`probes`] show which ones it
//! reads. Both follow from the struct's type, so a thread probes each struct once. But only the value says which structs it has, as in an
//! `Option`, a list or an enum. So each check walks through its value.
//!
//! **Most commands need no walk**, because each one is decoded before it is written, and the decoder notes a *doubt*. If a struct has as many
//! entries as it reads names, and skips none of them, all these names were written. Any other struct is in doubt, and so is a value that serde
//! buffers, because the decoder cannot count its names.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::head::NIL;
use super::walk::{Place, Visitor, encode_name, walk_state};
use super::writer::Writable;
use super::{SHALLOW, decode_on_this_stack, encode_into, is_encoded_size_at_most};

mod probes;
#[cfg(test)]
mod tests;

use probes::{Decode, Finding, Probes};

/// An alias that begins like this declares that its field is meant to keep no value. Users write it, so it never changes.
const DECLARED: &str = "unwritten:";
/// Maximum number of values of one struct at which the probes may fail, before the struct is given up.
const ATTEMPTS_MAX: u8 = 8;
/// Maximum number of verdicts that a thread keeps.
const VERDICTS_MAX: usize = 16_384;
/// Maximum size of a tuple's element, or of a struct's first text, that a probe repeats, in bytes.
const REPEATED_BYTES_MAX: usize = 4_096;
/// Maximum depth of the walk. Any thread's stack has room for that.
const DEPTH_MAX: u8 = 64;

thread_local! {
    static HAS_DOUBT: Cell<bool> = const { Cell::new(false) };
    static VERDICTS: Cell<BTreeMap<StructId, Verdict>> = const { Cell::new(BTreeMap::new()) };
    static HEARD: Cell<Option<Heard>> = const { Cell::new(None) };
}

/// A field that is read but never written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the field `{}` of `{owner}` is read but never written, so its values would be lost. Remove #[serde(skip_serializing)], and answer \
     queries with a type that lacks the field. If the field is meant to keep no value, declare that with #[serde(alias = \"{}{}\")]",
    .names.join("` or `"),
    DECLARED,
    .names[0]
)]
pub(crate) struct UnwrittenField {
    /// The name of the struct, or that of the enum and its variant.
    owner: String,
    /// Its name and its aliases.
    names: Vec<String>,
}

impl UnwrittenField {
    /// Returns why a state with this field is not saved.
    pub(crate) fn in_state(&self) -> String {
        format!("{self}. The log keeps the values; see docs/operate/DEPLOYING.md#a-field-that-is-never-written")
    }
}

/// Fails if a struct in this value has a field that is read but never written, unless the field declares that.
pub(crate) fn check<T: Serialize + DeserializeOwned>(value: &T) -> Result<(), Box<UnwrittenField>> {
    check_with(&|visitor| walk_state(value, visitor), |probe| decode_on_this_stack::<T>(probe, SHALLOW).err())
}

fn check_with(walk: &dyn Fn(&mut dyn Visitor), decode: Decode) -> Result<(), Box<UnwrittenField>> {
    let mut finder = Finder {
        verdicts: VERDICTS.take(),
        decode,
        is_exact: false,
        postponed: BTreeSet::new(),
        earlier: Vec::new(),
        type_name: "",
        open: Vec::new(),
        found: None,
    };
    walk(&mut finder);
    if finder.found.is_none() && !finder.postponed.is_empty() {
        finder.is_exact = true;
        finder.postponed.clear();
        finder.open.clear();
        walk(&mut finder);
    }
    if finder.verdicts.len() <= VERDICTS_MAX {
        VERDICTS.set(finder.verdicts);
    }
    finder.found.map_or(Ok(()), Err)
}

#[inline]
pub(super) fn note_doubt() {
    HAS_DOUBT.set(true);
}

#[inline]
pub(super) fn clear_doubt() {
    HAS_DOUBT.set(false);
}

#[inline]
pub(super) fn has_doubt() -> bool {
    HAS_DOUBT.get()
}

/// What the decoder has told a probe.
#[derive(Clone, Copy, Default)]
struct Heard {
    /// The names that the last struct reads.
    names: Option<&'static [&'static str]>,
    /// The hash of the variant for the last name.
    field: Option<u64>,
}

/// The decoder begins a struct that reads these names, and has not counted its entries.
pub(super) fn note_struct(names: &'static [&'static str]) {
    note_doubt();
    if HEARD.get().is_some() {
        HEARD.set(Some(Heard { names: Some(names), field: None }));
    }
}

/// The decoder has read the name of a field. `hash` shows which field that is.
pub(super) fn note_field(hash: &dyn Fn(&mut DefaultHasher)) {
    let Some(heard) = HEARD.get() else { return };
    let mut hasher = DefaultHasher::new();
    hash(&mut hasher);
    HEARD.set(Some(Heard { field: Some(hasher.finish()), ..heard }));
}

/// Identifies a struct by addresses, which are quicker to compare than names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct StructId {
    type_name: usize,
    variant: usize,
    /// Serde's name and the field around the struct tell apart the wrappers that serde derives, which share the name of their type.
    serde_name: usize,
    outer_field: usize,
    /// The decoder of the whole value.
    root: usize,
    /// The hash of the tag, for a variant of an enum with `#[serde(tag = "..")]`.
    tag: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// The struct writes all that it reads, or was given up.
    Settled,
    /// It is an enum with `tag`, so each text of the tag has its own verdict.
    Tagged,
    /// The probes have not reached this many of its values.
    Unreached(u8),
}

struct Finder {
    verdicts: BTreeMap<StructId, Verdict>,
    decode: Decode,
    /// Whether the probes repeat the tags and the elements of tuples on their way. That is slow, so only a second walk does it.
    is_exact: bool,
    /// The structs that wait for the second walk.
    postponed: BTreeSet<StructId>,
    /// What the probes repeat at each depth.
    earlier: Vec<Vec<u8>>,
    /// The type of the value that the walk has reached.
    type_name: &'static str,
    /// The structs that are probed at their end, the innermost last.
    open: Vec<OpenStruct>,
    found: Option<Box<UnwrittenField>>,
}

struct OpenStruct {
    id: StructId,
    type_name: &'static str,
    serde_name: &'static str,
    variant: Option<&'static str>,
    depth_of_fields: u8,
    written: Vec<&'static str>,
    /// The value of its first field, if that is a text.
    first_text: Option<String>,
    /// Whether its first field is a variant of an enum with the struct's own name. Serde writes an enum with `tag` and `content` like that.
    begins_with_own_variant: bool,
}

impl OpenStruct {
    fn id_with_tag(&self) -> StructId {
        let tag = self.first_text.as_deref().unwrap_or_default();
        StructId { tag: Some(xxhash_rust::xxh3::xxh3_64(tag.as_bytes())), ..self.id }
    }

    fn owner(&self) -> String {
        // The names of the types that serde derives mean nothing to a user.
        let name = if self.type_name.contains("::__") { self.serde_name } else { short_name(self.type_name) };
        self.variant.map_or_else(|| name.to_owned(), |variant| format!("{name}::{variant}"))
    }
}

impl Finder {
    fn needs_probes(&self, id: StructId) -> bool {
        self.verdicts.get(&id) != Some(&Verdict::Settled) && self.found.is_none() && !self.postponed.contains(&id)
    }

    fn earlier_at(&mut self, depth: u8) -> &mut Vec<u8> {
        let depth = usize::from(depth);
        if self.earlier.len() <= depth {
            self.earlier.resize(depth + 1, Vec::new());
        }
        &mut self.earlier[depth]
    }

    /// Lets the probes repeat the first field of a struct, because it may be a tag.
    fn repeat_first_field(&mut self, place: &Place<'_>, text: &str) {
        if self.is_exact {
            let earlier = self.earlier_at(place.depth());
            encode_name(place.last_name(), earlier);
            encode_name(text, earlier);
        }
    }

    /// Returns what the probes find, and the id to which that applies.
    fn probe(&mut self, place: &Place<'_>, open: &OpenStruct, id: StructId) -> (Finding, StructId) {
        // A variant without content leaves out the field for it, and loses nothing.
        if open.begins_with_own_variant && open.written.len() == 1 {
            return (Finding::Complete, id);
        }
        let probes = Probes { decode: self.decode, path: place.encode_with_keys(&self.earlier) };
        let finding = probes.by_names(&open.written);
        if finding != Finding::Unreached || !self.is_exact {
            return (finding, id);
        }
        let first = open.written.first().copied().zip(open.first_text.as_deref());
        let Some(tag) = first.and_then(|(name, text)| probes.as_tag(name, text)) else {
            return (probes.by_numbers(&[], &open.written), id);
        };
        self.verdicts.insert(open.id, Verdict::Tagged);
        (probes.by_numbers(&tag, &open.written), open.id_with_tag())
    }

    fn count_failure(&mut self, id: StructId) {
        let verdict = self.verdicts.entry(id).or_insert(Verdict::Unreached(0));
        *verdict = match *verdict {
            Verdict::Unreached(count) if count + 1 < ATTEMPTS_MAX => Verdict::Unreached(count + 1),
            Verdict::Unreached(_) | Verdict::Settled | Verdict::Tagged => Verdict::Settled,
        };
    }
}

impl Visitor for Finder {
    fn depth_max(&self) -> u8 {
        DEPTH_MAX
    }

    fn part(&mut self, type_name: &'static str) {
        self.type_name = type_name;
    }

    fn first_text(&mut self, place: &Place<'_>, text: &str) {
        if text.len() > REPEATED_BYTES_MAX {
            return;
        }
        self.repeat_first_field(place, text);
        if let Some(open) = self.open.last_mut()
            && open.depth_of_fields == place.depth()
        {
            open.first_text = Some(text.to_owned());
        }
    }

    fn first_variant(&mut self, place: &Place<'_>, enum_name: &'static str, name: &'static str) {
        self.repeat_first_field(place, name);
        if let Some(open) = self.open.last_mut()
            && open.depth_of_fields == place.depth()
        {
            open.begins_with_own_variant = open.serde_name == enum_name;
        }
    }

    fn element(&mut self, depth: u8, is_first: bool, element: &dyn Writable) {
        if !self.is_exact {
            return;
        }
        let earlier = self.earlier_at(depth);
        if is_first {
            earlier.clear();
        }
        if !is_encoded_size_at_most(element, REPEATED_BYTES_MAX) || encode_into(element, earlier).is_err() {
            earlier.push(NIL);
        }
    }

    fn wants_fields(&mut self, place: &Place<'_>, name: &'static str, variant: Option<&'static str>) -> bool {
        let depth_of_fields = place.depth() + 1 + u8::from(variant.is_some());
        if self.is_exact {
            self.earlier_at(depth_of_fields).clear();
        }
        let address = |name: &'static str| name.as_ptr().addr();
        let id = StructId {
            type_name: address(self.type_name),
            variant: variant.map_or(0, address),
            serde_name: address(name),
            outer_field: address(place.last_name()),
            root: (self.decode as *const ()).addr(),
            tag: None,
        };
        if !self.needs_probes(id) {
            return false;
        }
        self.open.push(OpenStruct {
            id,
            type_name: self.type_name,
            serde_name: name,
            variant,
            depth_of_fields,
            written: Vec::new(),
            first_text: None,
            begins_with_own_variant: false,
        });
        true
    }

    fn field(&mut self, name: &'static str) {
        if let Some(open) = self.open.last_mut() {
            open.written.push(name);
        }
    }

    fn end_of_fields(&mut self, place: &Place<'_>) {
        let Some(open) = self.open.pop() else { return };
        let is_tagged = self.verdicts.get(&open.id) == Some(&Verdict::Tagged);
        let id = if is_tagged { open.id_with_tag() } else { open.id };
        if !self.needs_probes(id) {
            return;
        }
        let (finding, id) = self.probe(place, &open, id);
        match finding {
            Finding::Complete => _ = self.verdicts.insert(id, Verdict::Settled),
            Finding::Unwritten(names) => self.found = Some(Box::new(UnwrittenField { owner: open.owner(), names })),
            Finding::Unreached if self.is_exact => self.count_failure(id),
            Finding::Unreached => _ = self.postponed.insert(id),
        }
    }
}

/// Returns the name of a type without its path, and without the references and pointers around it.
fn short_name(type_name: &str) -> &str {
    let mut name = type_name.trim_start_matches('&');
    while name.starts_with("alloc::")
        && let Some((_, content)) = name.split_once('<')
    {
        name = content;
    }
    let path = name.split(['<', '>']).next().unwrap_or(name);
    path.rsplit("::").next().unwrap_or(path)
}
