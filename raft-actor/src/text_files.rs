//! The one reader for text, as editors and shells save it: in UTF-8 with or without a byte order mark, or in UTF-16 with one, as
//! PowerShell writes it.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

/// Maximum size of a text file. That is enough for a hundred thousand tokens, and for all public CAs.
const FILE_BYTES_MAX: usize = 16 << 20;

/// Reads a text file.
///
/// # Errors
/// If the file cannot be read, has more than 16 MiB, or is no text.
pub fn read_text_file(path: &Path) -> io::Result<String> {
    let text = decode(&read_bytes(path)?).map(Cow::into_owned);
    text.ok_or_else(|| io::Error::other("it is not text in UTF-8; save it in that encoding"))
}

/// Like [`read_text_file`], but replaces the bytes that are no text.
///
/// # Errors
/// If the file cannot be read, or has more than 16 MiB.
pub fn read_text_file_lossy(path: &Path) -> io::Result<String> {
    Ok(UTF_8.decode(&read_bytes(path)?).0.into_owned())
}

/// Reads a file of text without decoding it.
///
/// # Errors
/// If the file cannot be read, or has more than 16 MiB.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(io::Error::other("it has more than 16 MiB"));
    }
    Ok(bytes)
}

/// Returns the text in these bytes, or `None` if they are damaged. It copies no UTF-8, not even to replace damaged bytes.
pub fn decode(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let (encoding, mark_bytes) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    encoding.decode_without_bom_handling_and_without_replacement(&bytes[mark_bytes..])
}

/// Returns the bytes that add `text` to a file, in the encoding of the file's first bytes.
pub fn encode_like(beginning: &[u8], text: &str) -> Vec<u8> {
    match Encoding::for_bom(beginning) {
        Some((encoding, _)) if encoding == UTF_16LE => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        Some((encoding, _)) if encoding == UTF_16BE => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        _ => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_chooses_the_encoding() {
        for bytes in [&b"a\xc3\xa4"[..], b"\xef\xbb\xbfa\xc3\xa4", b"\xff\xfea\0\xe4\0", b"\xfe\xff\0a\0\xe4"] {
            assert_eq!(decode(bytes).as_deref(), Some("aä"), "{bytes:?}");
            assert_eq!(decode(&[bytes, &encode_like(bytes, "ö🦀")].concat()).as_deref(), Some("aäö🦀"), "{bytes:?}");
        }
        assert_eq!([decode(b"a\xe4"), decode(b"\xff\xfea"), decode(b"\xff\xfe\0\xd8")], [None, None, None]);
    }
}
