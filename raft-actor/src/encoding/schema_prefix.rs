//! The bytes with which a saved state names its [schema](crate::migrations).

use std::io::{self, Cursor, Read};

use super::NOT_PLAIN;

/// It stands where a value names its form, so a build that knows no schemas refuses the state.
const SCHEMA: u8 = 3;
const PREFIX_BYTES: u64 = 6;

/// Returns the bytes that precede a state of this schema. Schema 0 has none.
pub(crate) fn prefix_of(schema: u32) -> Vec<u8> {
    if schema == 0 {
        return Vec::new();
    }
    [&[NOT_PLAIN, SCHEMA][..], &schema.to_be_bytes()].concat()
}

/// Returns the schema of a state that serde has saved, and the bytes after its prefix.
pub(crate) fn split_schema(saved: &[u8]) -> (u32, &[u8]) {
    match saved {
        [NOT_PLAIN, SCHEMA, a, b, c, d, state @ ..] => (u32::from_be_bytes([*a, *b, *c, *d]), state),
        _ => (0, saved),
    }
}

/// A saved state after its prefix.
pub(crate) type StateReader<'a> = io::Chain<Cursor<Vec<u8>>, &'a mut dyn Read>;

/// Like [`split_schema`], for a stream.
pub(crate) fn read_schema(saved: &mut dyn Read) -> io::Result<(u32, StateReader<'_>)> {
    let mut head = Vec::new();
    saved.take(PREFIX_BYTES).read_to_end(&mut head)?;
    let (schema, state) = split_schema(&head);
    Ok((schema, Cursor::new(state.to_vec()).chain(saved)))
}
