//! Text files, as editors and shells save them.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Maximum size of a file with options or tokens. That is enough for a hundred thousand tokens.
const FILE_BYTES_MAX: usize = 16 << 20;

/// Reads a file in UTF-8, with or without a byte order mark, or in UTF-16 with one, as PowerShell writes it.
pub fn read_text_file(path: &Path) -> io::Result<String> {
    decode(&read_bytes(path)?).ok_or_else(|| io::Error::other("it is not text in UTF-8; save it in that encoding"))
}

/// Like [`read_text_file`], but replaces the bytes that are no text.
pub(crate) fn read_text_file_lossy(path: &Path) -> io::Result<String> {
    let bytes = read_bytes(path)?;
    Ok(decode(&bytes).unwrap_or_else(|| String::from_utf8_lossy(&bytes).into_owned()))
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(io::Error::other("it has more than 16 MiB"));
    }
    Ok(bytes)
}

fn decode(bytes: &[u8]) -> Option<String> {
    let (unit, rest): (fn([u8; 2]) -> u16, _) = match bytes {
        [0xff, 0xfe, rest @ ..] => (u16::from_le_bytes, rest),
        [0xfe, 0xff, rest @ ..] => (u16::from_be_bytes, rest),
        _ => return String::from_utf8(strip_byte_order_mark(bytes).to_vec()).ok(),
    };
    let (units, []) = rest.as_chunks() else { return None };
    char::decode_utf16(units.iter().copied().map(unit)).collect::<Result<_, _>>().ok()
}

/// Returns a text in UTF-8 without the byte order mark at its beginning.
pub(crate) fn strip_byte_order_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_chooses_the_encoding() {
        for bytes in [&b"a\xc3\xa4"[..], b"\xef\xbb\xbfa\xc3\xa4", b"\xff\xfea\0\xe4\0", b"\xfe\xff\0a\0\xe4"] {
            assert_eq!(decode(bytes).as_deref(), Some("aä"), "{bytes:?}");
        }
        assert_eq!([decode(b"a\xe4"), decode(b"\xff\xfea")], [None, None]);
    }
}
