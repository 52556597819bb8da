//! Compares values by what serde writes for them, because the users' types need not implement `PartialEq`.

use std::io::{self, Write};

use super::head::{ContentKind, ValueHeader};
use super::skipped::{NAME_BYTES_MAX, NAMES_MAX};

/// A hash of the MessagePack that is written to it. The order of the elements of a list and of the entries of a map
/// does not matter, because a `HashMap` or `HashSet` has another order each time it is loaded.
///
/// It holds no large part of the value in memory, so a state of any size can be written to it.
#[derive(Debug)]
pub(super) struct Fingerprint {
    /// The lists and maps that have begun and not ended, the outermost first.
    open: Vec<UnfinishedListOrMap>,
    /// The hash of all complete values outside of lists and maps.
    sum: u64,
    state: ParseState,
    /// The first keys of the outermost map, each with the hash of its value. `None` unless they were asked for.
    fields: Option<Vec<(Vec<u8>, u64)>>,
    /// The number of bytes that the last of those keys still lacks.
    name_bytes_left: usize,
    /// Whether the next value of the outermost map belongs to the last of those keys.
    is_in_field: bool,
}

#[derive(Debug)]
struct UnfinishedListOrMap {
    /// The number of values of this list or map that are still to come.
    left: u64,
    content: ContentKind,
    sum: u64,
    /// In a map, the hash of a key whose value has not come yet.
    key: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
enum ParseState {
    /// The parser is before the first byte of a MessagePack value.
    Between,
    /// The parser is within the length or count that follows the first byte of a value.
    Number { first: u8, left: u8, number: u64 },
    /// The parser is within the content of a text, a number or the like.
    Bytes { left: u64, hash: u64, word: u64 },
}

pub(super) const fn mix_hash(hash: u64, word: u64) -> u64 {
    let product = (hash ^ 0x9e37_79b9_7f4a_7c15) as u128 * (word ^ 0xd1b5_4a32_d192_ed03) as u128;
    (product >> 64) as u64 ^ product as u64 ^ hash.rotate_left(23)
}

/// The header for each first byte. To look one up takes no branch.
const HEADERS: [ValueHeader; 256] = {
    let mut headers = [ValueHeader::of(0); 256];
    let mut first = 0;
    while first < u8::MAX {
        first += 1;
        headers[first as usize] = ValueHeader::of(first);
    }
    headers
};

/// Adds the first `length` bytes to a hash, as the parser does: the rest of a division by eight, and then whole words. Returns `None`
/// if they are too close to the end of `bytes`.
fn hash_short_content(mut hash: u64, length: usize, bytes: &[u8]) -> Option<u64> {
    let rest = length % 8;
    let words = bytes.get(rest..length)?;
    if rest > 0 {
        hash = mix_hash(hash, u64::from_be_bytes(*bytes.first_chunk()?) >> (64 - 8 * rest));
    }
    Some(words.as_chunks().0.iter().fold(hash, |hash, word| mix_hash(hash, u64::from_be_bytes(*word))))
}

impl Fingerprint {
    pub(super) const fn new() -> Self {
        Self {
            open: Vec::new(),
            sum: 0,
            state: ParseState::Between,
            fields: None,
            name_bytes_left: 0,
            is_in_field: false,
        }
    }

    /// Also hashes each field of a struct on its own, so that a message can name the one that differs.
    pub(super) fn with_fields() -> Self {
        Self { fields: Some(Vec::new()), ..Self::new() }
    }

    /// Returns a field that has another value in `other`, or that only one of the two has.
    pub(super) fn differing_field(&self, other: &Self) -> Option<String> {
        let own = self.fields.as_ref()?;
        let others = other.fields.as_ref()?;
        let (name, _) = own.iter().chain(others).find(|field| !own.contains(field) || !others.contains(field))?;
        Some(String::from_utf8_lossy(name).into_owned())
    }

    /// Notes a text of this length, if it is the name of a field.
    fn begin_name(&mut self, first: u8, length: u64, rest: &[u8]) {
        let [UnfinishedListOrMap { content: ContentKind::Entries, key: None, left, .. }] = self.open[..] else {
            return;
        };
        let Some(fields) = &mut self.fields else { return };
        // A larger map is no struct, and two copies of it may begin with different keys.
        if fields.len() as u64 + left / 2 > NAMES_MAX as u64 {
            self.fields = None;
        } else if matches!(first, 0xa0..=0xbf | 0xd9) && length <= NAME_BYTES_MAX as u64 {
            fields.push((Vec::new(), 0));
            self.name_bytes_left = length as usize;
            self.is_in_field = true;
            self.continue_name(rest);
        }
    }

    fn last_field(&mut self) -> Option<&mut (Vec<u8>, u64)> {
        self.fields.as_mut()?.last_mut()
    }

    /// Copies the part of a field's name with which `bytes` begin.
    fn continue_name(&mut self, bytes: &[u8]) {
        let count = self.name_bytes_left.min(bytes.len());
        self.name_bytes_left -= count;
        if let Some((name, _)) = self.last_field() {
            name.extend_from_slice(&bytes[..count]);
        }
    }

    /// Notes the hash of a complete key or value of the outermost map.
    fn complete_field(&mut self, hash: u64) {
        if self.open[0].key.is_some()
            && std::mem::take(&mut self.is_in_field)
            && let Some((_, value)) = self.last_field()
        {
            *value = hash;
        }
    }

    /// Returns the hash, or `None` in the middle of a value.
    pub(super) fn end(&self) -> Option<u64> {
        (self.open.is_empty() && matches!(self.state, ParseState::Between)).then_some(self.sum)
    }

    /// Hashes the bytes of the current text at the start of `bytes`, in whole words of eight bytes. Returns the
    /// remaining bytes. Most bytes of a state are texts, so this decides how long a check takes.
    fn hash_whole_words<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let ParseState::Bytes { left, mut hash, word } = self.state else { return bytes };
        let count = usize::try_from(left).unwrap_or(usize::MAX).min(bytes.len()) & !7;
        if left % 8 != 0 || count == 0 {
            return bytes;
        }
        let (words, rest) = bytes.split_at(count);
        for bytes in words.as_chunks().0 {
            hash = mix_hash(hash, u64::from_be_bytes(*bytes));
        }
        match left - count as u64 {
            0 => self.complete_value(hash),
            left => self.state = ParseState::Bytes { left, hash, word },
        }
        rest
    }

    /// Hashes the short texts and the numbers with which `bytes` begin, without the parser's steps. Returns the remaining bytes.
    /// A state of many small entries has little else.
    fn hash_short_values<'a>(&mut self, mut bytes: &'a [u8]) -> &'a [u8] {
        // The names in the outermost map are noted.
        while self.open.len() > 1
            && let Some((&first, rest)) = bytes.split_first()
            && let ValueHeader { width: 0, fixed, content: ContentKind::Bytes } = HEADERS[usize::from(first)]
            && let Some(hash) = hash_short_content(mix_hash(first.into(), fixed.into()), fixed.into(), rest)
        {
            self.complete_value(hash);
            bytes = &rest[fixed.into()..];
        }
        bytes
    }

    /// Handles the start of a value, once the number after its first byte is complete. `rest`: the bytes after that number.
    fn begin_value(&mut self, first: u8, number: u64, rest: &[u8]) {
        let ValueHeader { fixed, content, .. } = ValueHeader::of(first);
        let count = number + u64::from(fixed);
        let left = match content {
            ContentKind::Bytes => {
                self.begin_name(first, count, rest);
                let hash = mix_hash(u64::from(first), count);
                self.state = ParseState::Bytes { left: count, hash, word: 0 };
                if count == 0 {
                    self.complete_value(hash);
                }
                return;
            }
            ContentKind::Elements => count,
            ContentKind::Entries => 2 * count,
        };
        self.state = ParseState::Between;
        if left == 0 {
            return self.complete_value(mix_hash(u64::from(first), 0));
        }
        self.open.push(UnfinishedListOrMap { left, content, sum: mix_hash(u64::from(first), count), key: None });
    }

    /// Adds a complete value to the list or map that contains it. If that one is now complete as well, adds it to the
    /// next outer one, and so on.
    #[inline(always)]
    fn complete_value(&mut self, mut hash: u64) {
        self.state = ParseState::Between;
        loop {
            if self.open.len() == 1 {
                self.complete_field(hash);
            }
            let Some(open) = self.open.last_mut() else { break };
            open.left -= 1;
            match (open.content, open.key.take()) {
                (ContentKind::Entries, None) => open.key = Some(hash),
                (ContentKind::Entries, Some(key)) => open.sum = open.sum.wrapping_add(mix_hash(key, hash)),
                (ContentKind::Elements | ContentKind::Bytes, _) => open.sum = open.sum.wrapping_add(mix_hash(0, hash)),
            }
            if open.left > 0 {
                return;
            }
            hash = mix_hash(1, open.sum);
            self.open.pop();
        }
        self.sum = mix_hash(self.sum, hash);
    }
}

impl Write for Fingerprint {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut left = bytes;
        self.continue_name(left);
        loop {
            left = self.hash_whole_words(left);
            if let ParseState::Between = self.state {
                left = self.hash_short_values(left);
            }
            let Some((&byte, rest)) = left.split_first() else { return Ok(bytes.len()) };
            left = rest;
            match self.state {
                ParseState::Between => match ValueHeader::of(byte).width {
                    0 => self.begin_value(byte, 0, rest),
                    left => self.state = ParseState::Number { first: byte, left, number: 0 },
                },
                ParseState::Number { first, left, number } => {
                    let number = number << 8 | u64::from(byte);
                    match left - 1 {
                        0 => self.begin_value(first, number, rest),
                        left => self.state = ParseState::Number { first, left, number },
                    }
                }
                ParseState::Bytes { left, hash, word } => {
                    let left = left - 1;
                    let word = word << 8 | u64::from(byte);
                    // Add the bytes to the hash in words of eight. This is unambiguous, because `hash` started with the
                    // number of bytes.
                    let hash = if left % 8 == 0 { mix_hash(hash, word) } else { hash };
                    match left {
                        0 => self.complete_value(hash),
                        left => self.state = ParseState::Bytes { left, hash, word },
                    }
                }
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
