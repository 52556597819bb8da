//! Finds out which fields a struct reads. A *probe* is a few bytes that lead the decoder of a whole value to that struct.

use std::collections::BTreeMap;
use std::sync::Once;

use rmp_serde::decode::Error;

use super::{DECLARED, HEARD, Heard};
use crate::contained_panics::{contain_panic, filter_hook};
use crate::encoding::head::{EMPTY_LIST, EMPTY_MAP, EMPTY_TEXT, NIL};
use crate::encoding::skipped::Unread;
use crate::encoding::walk::{FALSE, ZERO, encode_name};

/// These headers are longer than needed, so that the decoder leaves its shortcuts. Only there does it tell a probe anything.
const MAP_OF_ONE_ENTRY: [u8; 3] = [0xde, 0, 1];
const TEXT_16: u8 = 0xda;

/// Most types of fields accept one of these values.
const BLANKS: [u8; 6] = [NIL, EMPTY_TEXT, ZERO, FALSE, EMPTY_LIST, EMPTY_MAP];
/// How many more numbers of fields are probed than the struct writes.
const FURTHER_NUMBERS: usize = 16;

/// Decodes a whole value, and returns the error.
pub(super) type Decode = fn(&[u8]) -> Option<Error>;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// The struct writes or declares each field that it reads.
    Complete,
    /// It does not write the field with this name and these aliases.
    Unwritten(Vec<String>),
    Unreached,
}

pub(super) struct Probes {
    pub(super) decode: Decode,
    /// The bytes that lead to the struct.
    pub(super) path: Vec<u8>,
}

impl Probes {
    fn run(&self, rest: &[&[u8]]) -> (Heard, Option<Error>) {
        // A handwritten decoder may panic at a probe. That is no fault of the program, so it must not reach the program's hook.
        static HOOK_FILTER: Once = Once::new();
        if !std::thread::panicking() {
            HOOK_FILTER.call_once(|| filter_hook(|_| HEARD.get().is_none() || cfg!(panic = "abort")));
        }
        let bytes = [&self.path[..], &rest.concat()].concat();
        HEARD.set(Some(Heard::default()));
        let (decoded, _) = Unread::during(|| contain_panic(|| (self.decode)(&bytes)));
        (HEARD.take().unwrap_or_default(), decoded.ok().flatten())
    }

    /// The struct's decoder lists the names that it reads, but aliases are among them. A name and its alias give the same variant of the
    /// enum of fields that serde derives.
    pub(super) fn by_names(&self, written: &[&'static str]) -> Finding {
        let hear = |name: &str| {
            let length = u16::try_from(name.len()).unwrap_or(u16::MAX).to_be_bytes();
            self.run(&[&MAP_OF_ONE_ENTRY, &[TEXT_16], &length, name.as_bytes()]).0
        };
        let Some(names) = hear("").names else { return Finding::Unreached };
        if names.iter().all(|name| written.contains(name)) {
            return Finding::Complete;
        }
        let mut fields = BTreeMap::<u64, Vec<&'static str>>::new();
        for name in names {
            let Some(field) = hear(name).field else { return Finding::Unreached };
            fields.entry(field).or_default().push(name);
        }
        let is_kept = |name: &&'static str| written.contains(name) || name.starts_with(DECLARED);
        match fields.into_values().find(|names| !names.iter().any(is_kept)) {
            Some(names) => Finding::Unwritten(names.into_iter().map(str::to_owned).collect()),
            None => Finding::Complete,
        }
    }

    /// Serde reads the content of an enum with `tag` from a buffer, out of the decoder's sight. But a derived struct also takes the number of
    /// a field for its name, and its error names a field that comes twice.
    ///
    /// `tag`: the encoded entry that chooses the variant, or nothing if the struct is no variant.
    pub(super) fn by_numbers(&self, tag: &[u8], written: &[&'static str]) -> Finding {
        let mut is_reached = !tag.is_empty();
        for number in (0..0x80_u8).take(written.len() + FURTHER_NUMBERS) {
            let Some(name) = self.field_of_both(tag, &[number], number) else { continue };
            is_reached = true;
            let is_alias = |other: &str| {
                let mut key = Vec::new();
                encode_name(other, &mut key);
                self.field_of_both(tag, &key, number).as_ref() == Some(&name)
            };
            let is_written = written.iter().any(|other| *other == name) || written.iter().copied().any(is_alias);
            if !is_written && !is_alias(&format!("{DECLARED}{name}")) {
                return Finding::Unwritten(vec![name]);
            }
        }
        if is_reached { Finding::Complete } else { Finding::Unreached }
    }

    /// Returns the encoded entry of the first field, if that is the tag of an enum. A tag must not come twice, but it has no number.
    pub(super) fn as_tag(&self, name: &str, text: &str) -> Option<Vec<u8>> {
        let mut entry = Vec::new();
        encode_name(name, &mut entry);
        encode_name(text, &mut entry);
        let repeats = |second: &[u8]| self.repeated_field(&[&[EMPTY_MAP + 2], &entry, second]).as_deref() == Some(name);
        let is_tag = repeats(&entry) && !repeats(&[ZERO, NIL]);
        is_tag.then_some(entry)
    }

    /// Returns the name of a field, if both this encoded key and this number mean it.
    fn field_of_both(&self, tag: &[u8], key: &[u8], number: u8) -> Option<String> {
        let header = EMPTY_MAP + 2 + u8::from(!tag.is_empty());
        BLANKS.into_iter().find_map(|blank| self.repeated_field(&[&[header], tag, key, &[blank, number, blank]]))
    }

    fn repeated_field(&self, rest: &[&[u8]]) -> Option<String> {
        let error = self.run(rest).1?.to_string();
        // Serde makes a sample, so that its words do not matter.
        let sample = <serde::de::value::Error as serde::de::Error>::duplicate_field("*").to_string();
        let (before, after) = sample.split_once('*')?;
        Some(error.split_once(before)?.1.split_once(after)?.0.to_owned())
    }
}
