//! Compares values by what serde writes for them, because the users' types need not implement `PartialEq`.

use std::io::{self, Write};

use super::head::{ContentKind, ValueHeader};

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

impl Fingerprint {
    pub(super) const fn new() -> Self {
        Self { open: Vec::new(), sum: 0, state: ParseState::Between }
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

    /// Handles the start of a value, once the number after its first byte is complete.
    fn begin_value(&mut self, first: u8, number: u64) {
        let ValueHeader { fixed, content, .. } = ValueHeader::of(first);
        let count = number + u64::from(fixed);
        let left = match content {
            ContentKind::Bytes => {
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
    fn complete_value(&mut self, mut hash: u64) {
        self.state = ParseState::Between;
        while let Some(open) = self.open.last_mut() {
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
        loop {
            left = self.hash_whole_words(left);
            let Some((&byte, rest)) = left.split_first() else { return Ok(bytes.len()) };
            left = rest;
            match self.state {
                ParseState::Between => match ValueHeader::of(byte).width {
                    0 => self.begin_value(byte, 0),
                    left => self.state = ParseState::Number { first: byte, left, number: 0 },
                },
                ParseState::Number { first, left, number } => {
                    let number = number << 8 | u64::from(byte);
                    match left - 1 {
                        0 => self.begin_value(first, number),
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
