//! Notes the stored fields that a type does not read, because their values are lost in silence otherwise.
//!
//! The decoder may run deep within the user's or another package's code, so it leaves the names with its thread.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use super::head::{ContentKind, EMPTY_LIST, EMPTY_MAP, EMPTY_TEXT, NIL, ValueHeader};
use super::survey::Survey;
use super::writer::{EncodingForm, Writable, write};
use super::{NOT_PLAIN, SHALLOW};

/// Maximum number of names that are noted, and their maximum size in bytes.
pub(crate) const NAMES_MAX: usize = 64;
pub(super) const NAME_BYTES_MAX: usize = 128;

const ZERO_AND_FALSE: [u8; 2] = [0x00, 0xc2];

thread_local! {
    static SKIPPED: Cell<BTreeSet<String>> = const { Cell::new(BTreeSet::new()) };
    static HAS_BUFFERED: Cell<bool> = const { Cell::new(false) };
    /// Whether a skipped field had another value than zero or `false`.
    static HAS_SKIPPED_VALUE: Cell<bool> = const { Cell::new(false) };
    /// Whether [`is_read_completely`] is running.
    static IS_CHECKING: Cell<bool> = const { Cell::new(false) };
    /// Whether `SURVEY` has a value. Each command asks for that, and this one needs no destructor.
    static IS_SURVEYING: Cell<bool> = const { Cell::new(false) };
    static SURVEY: RefCell<Option<Survey>> = const { RefCell::new(None) };
}

/// What a decoder may not have read.
#[derive(Debug, Clone, Default)]
pub(crate) struct Unread {
    pub(crate) skipped: BTreeSet<String>,
    /// Whether serde has buffered values, as it does in a tagged enum and beside a flattened field. It skips fields unseen there.
    pub(crate) has_buffered: bool,
}

impl Unread {
    /// Returns what this thread has noted since the last call.
    pub(crate) fn take() -> Self {
        Self { skipped: take_skipped(), has_buffered: HAS_BUFFERED.take() }
    }

    /// Adds this to the notes of the thread.
    pub(crate) fn note(&self) {
        self.skipped.iter().for_each(|name| note(name.as_bytes(), None));
        HAS_BUFFERED.set(HAS_BUFFERED.get() || self.has_buffered);
    }

    /// Runs `decode`, and returns what it has not read. The earlier notes of the thread stay.
    pub(crate) fn during<T>(decode: impl FnOnce() -> T) -> (T, Self) {
        let earlier = Self::take();
        let decoded = decode();
        let unread = Self::take();
        earlier.note();
        (decoded, unread)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.skipped.is_empty() && !self.has_buffered
    }
}

/// Shows the survey all values that `decode` reads on this thread. `decode` must not panic.
pub(crate) fn while_surveying<T>(survey: &mut Survey, decode: impl FnOnce() -> T) -> T {
    SURVEY.set(Some(std::mem::take(survey)));
    IS_SURVEYING.set(true);
    let decoded = decode();
    IS_SURVEYING.set(false);
    *survey = SURVEY.take().unwrap_or_default();
    decoded
}

#[inline]
pub(super) fn is_surveying() -> bool {
    IS_SURVEYING.get()
}

#[inline]
pub(super) fn show_to_survey(encoded: &[u8]) {
    if is_surveying() {
        add_to_survey(encoded);
    }
}

#[cold]
fn add_to_survey(encoded: &[u8]) {
    SURVEY.with_borrow_mut(|survey| survey.iter_mut().for_each(|survey| survey.add(encoded)));
}

/// See [`Survey::note_buffered`].
pub(super) fn note_buffered(from_name: &[u8], rest: &[u8]) {
    HAS_BUFFERED.set(true);
    if is_surveying() {
        SURVEY.with_borrow_mut(|survey| survey.iter_mut().for_each(|survey| survey.note_buffered(from_name, rest)));
    }
}

/// Returns the names that this thread has noted since the last call.
pub(crate) fn take_skipped() -> BTreeSet<String> {
    SKIPPED.take()
}

/// Notes a field whose value begins with this byte. A value that is absent or empty is no loss.
#[cold]
pub(super) fn note(name: &[u8], value: Option<u8>) {
    if matches!(value, Some(NIL | EMPTY_TEXT | EMPTY_LIST | EMPTY_MAP)) || name.len() > NAME_BYTES_MAX {
        return;
    }
    if value.is_some_and(|first| !ZERO_AND_FALSE.contains(&first)) {
        HAS_SKIPPED_VALUE.set(true);
    }
    let mut names = SKIPPED.take();
    if names.len() < NAMES_MAX {
        names.insert(String::from_utf8_lossy(name).into_owned());
    }
    SKIPPED.set(names);
}

/// Notes the fields of `stored` that the value which was decoded from it no longer has. That also finds those in a tagged enum or
/// beside a flattened field, which serde drops out of the decoder's sight.
pub(crate) fn note_lost_fields(stored: &[u8], decoded: &dyn Writable) {
    let mut again = Vec::with_capacity(stored.len());
    if stored.first() == Some(&NOT_PLAIN)
        || write(decoded, EncodingForm::Plain, SHALLOW, &mut again).1.is_err()
        || again == stored
    {
        return;
    }
    let mut kept = BTreeMap::<_, usize>::new();
    scalars(&again).for_each(|(scalar, _)| *kept.entry(scalar).or_default() += 1);
    // A name whose value is still there was only changed, as with an alias.
    let mut lost_name = None;
    for (scalar, content) in scalars(stored) {
        let is_lost = kept.get_mut(scalar).filter(|count| **count > 0).map(|count| *count -= 1).is_none();
        match lost_name.take() {
            Some(name) if is_lost => note(name, scalar.first().copied()),
            Some(_) | None => lost_name = (is_lost && scalar[0] & 0xe0 == EMPTY_TEXT).then_some(content),
        }
    }
}

/// Looks at a decoded value.
type Inspect<'a> = &'a dyn Fn(&dyn Writable);

/// Returns whether `decode` reads all of `stored`, except for fields that are empty, zero or `false`. It has to pass the value to its
/// argument, and returns whether it has one.
pub(crate) fn is_read_completely(stored: &[u8], decode: &dyn Fn(Inspect<'_>) -> bool) -> bool {
    let compare = |decoded: &dyn Writable| {
        if HAS_BUFFERED.get() {
            note_lost_fields(stored, decoded);
        }
    };
    HAS_SKIPPED_VALUE.set(false);
    let was_checking = IS_CHECKING.replace(true);
    let is_decoded = Unread::during(|| decode(&compare)).0;
    IS_CHECKING.set(was_checking);
    is_decoded && !HAS_SKIPPED_VALUE.get()
}

/// Lets [`is_read_completely`] examine a value that the decoded one carries as binary data.
pub(crate) fn inspect_part(stored: &[u8], decoded: &dyn Writable) {
    if IS_CHECKING.get() && HAS_BUFFERED.get() {
        note_lost_fields(stored, decoded);
    }
}

/// Returns a hash of an encoded value that does not depend on the order of its maps.
pub(crate) fn hash_of_scalars(encoded: &[u8]) -> u64 {
    let plain = if let [NOT_PLAIN, _, value @ ..] = encoded { value } else { encoded };
    scalars(plain).fold(0, |sum, (scalar, _)| sum.wrapping_add(xxhash_rust::xxh3::xxh3_64(scalar)))
}

/// Returns the values that are neither lists nor maps, each with and without its head.
pub(crate) fn scalars(mut bytes: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || {
        loop {
            let whole = bytes;
            let head = ValueHeader::of(*bytes.split_off_first()?);
            let number = bytes.split_off(..usize::from(head.width))?;
            if head.content == ContentKind::Bytes {
                let count =
                    number.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)) + usize::from(head.fixed);
                let content = bytes.split_off(..count)?;
                return Some((&whole[..whole.len() - bytes.len()], content));
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::encoding::{decode, encode_to_vec, read_state};

    #[derive(Serialize, Deserialize)]
    struct Old<T> {
        key: String,
        text: T,
    }

    #[derive(Serialize, Deserialize)]
    struct Renamed {
        key: String,
        body: Option<String>,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged<T> {
        Put(T),
    }

    fn old<T>(text: T) -> Old<T> {
        Old { key: "a".to_owned(), text }
    }

    fn skipped<New: Serialize + DeserializeOwned + Send>(old: impl Serialize) -> Vec<String> {
        let stored = encode_to_vec(&old).unwrap();
        note_lost_fields(&stored, &decode::<New>(&stored).unwrap());
        Vec::from_iter(take_skipped())
    }

    #[test]
    fn field_is_named_if_its_value_is_lost() {
        #[derive(Serialize, Deserialize)]
        struct Alias {
            key: String,
            #[serde(alias = "text")]
            body: String,
        }
        assert_eq!(skipped::<Renamed>(old("milk")), ["text"]);
        assert_eq!(skipped::<Tagged<Renamed>>(Tagged::Put(old("milk"))), ["text"]);
        assert_eq!(skipped::<Renamed>(old(None::<u8>)), [""; 0]);
        assert_eq!(skipped::<Alias>(old("milk")), [""; 0]);
    }

    #[test]
    fn field_of_a_large_state_is_named() {
        let stored = encode_to_vec(&Vec::from_iter((0..10_000).map(|_| old(old("milk"))))).unwrap();
        assert_eq!(read_state::<Vec<Renamed>>(&mut stored.as_slice()).unwrap().len(), 10_000);
        assert_eq!(Vec::from_iter(take_skipped()), ["text"]);
    }
}
