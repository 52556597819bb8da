//! Escapes texts for JSON. Most of a state is text, so this looks at eight bytes at once.

/// A word whose bytes are all 1.
const ONES: u64 = u64::MAX / 0xff;
const HIGH_BITS: u64 = ONES << 7;
/// The first byte of the characters U+0080 to U+00BF, half of which are control characters.
const LATIN_LEAD: u8 = 0xc2;

/// Maximum length of a text that [`is_plain_ascii`] looks at.
pub(super) const SHORT_BYTES: usize = 32;

/// Sets the high bit of the lowest byte that is less than `limit`. Higher bytes get any value.
#[inline]
fn bytes_below(word: u64, limit: u8) -> u64 {
    word.wrapping_sub(ONES * u64::from(limit)) & !word
}

/// Sets the high bit of the lowest byte that may need an escape, and no lower bit.
#[inline]
fn special_bytes(word: u64) -> u64 {
    let equal_to = |byte: u8| bytes_below(word ^ (ONES * u64::from(byte)), 1);
    (bytes_below(word, b' ') | equal_to(b'"') | equal_to(b'\\') | equal_to(0x7f) | equal_to(LATIN_LEAD)) & HIGH_BITS
}

/// Returns whether the first `length` bytes are ASCII, and need no escape.
#[inline]
pub(super) fn is_plain_ascii(bytes: &[u8; SHORT_BYTES], length: usize) -> bool {
    let mut checked = 0;
    for word in bytes.as_chunks().0 {
        let word = u64::from_le_bytes(*word);
        let found = special_bytes(word) | (word & HIGH_BITS);
        checked += found.trailing_zeros() as usize / 8;
        if checked >= length {
            return true;
        }
        if found != 0 {
            break;
        }
    }
    false
}

/// Returns the number of bytes before the first one that may need an escape.
fn plain_length(bytes: &[u8]) -> usize {
    let (words, rest) = bytes.as_chunks();
    for (number, word) in words.iter().enumerate() {
        let found = special_bytes(u64::from_le_bytes(*word));
        if found != 0 {
            return 8 * number + found.trailing_zeros() as usize / 8;
        }
    }
    8 * words.len() + rest.iter().take_while(|byte| special_bytes(u64::from(**byte)) & 0x80 == 0).count()
}

/// Appends UTF-8 without quotes around it. It escapes all control characters, so that a client's text cannot steer a terminal.
pub(super) fn push_escaped(out: &mut Vec<u8>, mut text: &[u8]) {
    loop {
        let (plain, rest) = text.split_at(plain_length(text));
        out.extend_from_slice(plain);
        text = match *rest {
            [] => return,
            [LATIN_LEAD, control @ ..0xa0, ref rest @ ..] => {
                push_escape(out, control);
                rest
            }
            [LATIN_LEAD, ref rest @ ..] => {
                out.push(LATIN_LEAD);
                rest
            }
            [special, ref rest @ ..] => {
                push_escape(out, special);
                rest
            }
        };
    }
}

fn push_escape(out: &mut Vec<u8>, character: u8) {
    match character {
        b'"' | b'\\' => out.extend([b'\\', character]),
        b'\n' => out.extend(b"\\n"),
        _ => {
            out.extend(b"\\u00");
            push_hex(out, &[character]);
        }
    }
}

/// Appends two hexadecimal digits for each byte.
pub(super) fn push_hex(out: &mut Vec<u8>, bytes: &[u8]) {
    let digit = |half: u8| half + if half < 10 { b'0' } else { b'a' - 10 };
    let start = out.len();
    out.resize(start + 2 * bytes.len(), 0);
    for (digits, byte) in out[start..].as_chunks_mut().0.iter_mut().zip(bytes) {
        *digits = [digit(byte >> 4), digit(byte & 0x0f)];
    }
}
