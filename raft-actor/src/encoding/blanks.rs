//! Decides whether the build in charge may skip a *blank* field of a call: one that is nil, empty, zero or `false`.
//!
//! A build may skip a field that it does not know only if the field has its default. But only the sender's build knows that default, and
//! only the receiver's build knows which fields it skips. So the sender lists the blanks that are [defaults](defaults_if_needed), and the
//! receiver [checks](drops_blank) that it keeps all others.
//!
//! Both ask their type with a *probe*, which is the call with one field hidden under a name that no type has.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::head::{ContentKind, EMPTY_LIST, EMPTY_MAP, EMPTY_TEXT, NIL, ValueHeader};
use super::skipped::{Unread, hash_of_scalars};
use super::survey::{FIELDS_MAX, is_text, split_value};
use super::walk::{FALSE, ZERO};
use super::writer::{EncodingForm, Writable, write};
use super::{NOT_PLAIN, SHALLOW};

/// Maximum number of probes for one call. The outermost fields come first, and a blank without a probe counts as no default.
const PROBES_MAX: usize = 64;
/// Above the minimum number of probes, all of them together have at most this many bytes.
const PROBED_BYTES_MAX: usize = 256 << 10;
const PROBES_MIN: usize = 4;

/// Identifies the fields with one name at one depth: the depth, and the hash of the name. Builds must agree on it.
pub(crate) type FieldId = (usize, u64);

/// Decodes a call, and returns what [`write_again`] makes of it.
pub(crate) type Reread<'a> = &'a dyn Fn(&[u8]) -> Option<Vec<u8>>;

pub(crate) fn write_again(decoded: &dyn Writable) -> Option<Vec<u8>> {
    let mut again = Vec::new();
    write(decoded, EncodingForm::Plain, SHALLOW, &mut again).1.ok().map(|()| again)
}

/// Returns the blank fields of a call that have their default, if it also has a blank field that has not.
pub(crate) fn defaults_if_needed(call: &[u8], reread: Reread<'_>) -> Option<BTreeSet<FieldId>> {
    let mut fields = find_fields(call);
    fields.retain(|_, field| !field.blank_names.is_empty());
    if fields.is_empty() {
        return None;
    }
    let whole = Unread::during(|| reread(call)).0?;
    let probed = fields.iter().take(count_probes(call));
    let defaults: BTreeSet<FieldId> =
        probed.filter(|(_, field)| field.makes_no_difference(call, &whole, reread)).map(|(id, _)| *id).collect();
    (defaults.len() < fields.len()).then_some(defaults)
}

/// Returns whether this build drops a blank field of a call that is not among the sender's `defaults`.
pub(crate) fn drops_blank(call: &[u8], defaults: &BTreeSet<FieldId>, reread: Reread<'_>) -> bool {
    let Some(whole) = Unread::during(|| reread(call)).0 else { return false };
    let kept = find_fields(&whole);
    let mut missing = find_fields(call);
    missing.retain(|id, field| {
        let is_needed = !field.blank_names.is_empty() && !defaults.contains(id);
        is_needed && kept.get(id).map_or(0, |kept| kept.count) < field.count
    });
    // A field that is read under another name, as with an alias, makes a difference. But so does a field of another struct with the same
    // name, so a probe proves nothing if such a field is kept.
    let may_be_dropped =
        |(id, field): (&FieldId, &Field)| kept.contains_key(id) || field.makes_no_difference(call, &whole, reread);
    missing.len() > count_probes(call) || missing.iter().any(may_be_dropped)
}

fn count_probes(call: &[u8]) -> usize {
    (PROBED_BYTES_MAX / call.len().max(1)).clamp(PROBES_MIN, PROBES_MAX)
}

/// The fields of a call that share a [`FieldId`].
#[derive(Default)]
struct Field {
    count: usize,
    /// Where the call has the names of those that are blank.
    blank_names: Vec<Range<usize>>,
}

impl Field {
    /// Returns whether the call is read as `whole` without these blanks too.
    fn makes_no_difference(&self, call: &[u8], whole: &[u8], reread: Reread<'_>) -> bool {
        let mut probe = call.to_vec();
        self.blank_names.iter().for_each(|name| probe[name.clone()].fill(0));
        // A `HashMap` has another order each time.
        let is_same = |read: Vec<u8>| read.len() == whole.len() && hash_of_scalars(&read) == hash_of_scalars(whole);
        Unread::during(|| reread(&probe)).0.is_some_and(is_same)
    }
}

fn find_fields(encoded: &[u8]) -> BTreeMap<FieldId, Field> {
    let mut fields = BTreeMap::<FieldId, Field>::new();
    let mut rest = if let [NOT_PLAIN, _, value @ ..] = encoded { value } else { encoded };
    // For each list or map that has begun: how many values are still to come, and whether it may be a struct.
    let mut open = Vec::<(u64, bool)>::new();
    while let Some((first, count, content)) = split_value(&mut rest) {
        let depth = open.len();
        if let Some((left, may_be_struct)) = open.last_mut() {
            if *may_be_struct && left.is_multiple_of(2) && is_text(first) {
                let field = fields.entry((depth, xxh3_64_with_seed(content, 0))).or_default();
                field.count += 1;
                if matches!(rest.first(), Some(&(NIL | FALSE | ZERO | EMPTY_TEXT | EMPTY_LIST | EMPTY_MAP))) {
                    let end = encoded.len() - rest.len();
                    field.blank_names.push(end - content.len()..end);
                }
            }
            *left -= 1;
        }
        match ValueHeader::of(first).content {
            ContentKind::Bytes => {}
            ContentKind::Elements => open.push((count, false)),
            ContentKind::Entries => open.push((2 * count, count <= FIELDS_MAX)),
        }
        while open.pop_if(|(left, _)| *left == 0).is_some() {}
    }
    fields
}
