//! The format of a command with an idempotency key.
//!
//! The entry begins like the session extension of a client that does not exist. So the leader stamps it, and a member of an earlier
//! build applies nothing, as all members do before revision 4. Then follow: whether the key may be new (u8), the hash of the key (u128),
//! the hash of the command (u64), and the command.

use bytes::{Buf, BufMut};
use xxhash_rust::xxh3::xxh3_128;

use super::{FLAGS_AT, FramedCommand, KEEP_ALIVE, SESSION_HEAD_BYTES, keep_alive};

/// The client's name in the entry.
const CLIENT: &str = "\0key";
/// Offset of the byte that the leader sets if it has capacity for another key.
const MAY_BE_NEW_AT: usize = SESSION_HEAD_BYTES + CLIENT.len();
/// Maximum length of a key, in bytes.
const KEY_BYTES_MAX: usize = 255;

/// Stands for a key, so that all keys take the same space.
pub(crate) type KeyHash = [u8; 16];

/// Returns the hash of a key, or `None` if the key is empty, too long, or no text.
pub(crate) fn hash_key(key: &[u8]) -> Option<KeyHash> {
    let is_valid = (1..=KEY_BYTES_MAX).contains(&key.len()) && str::from_utf8(key).is_ok();
    is_valid.then(|| xxh3_128(key).to_le_bytes())
}

/// The parts of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyedCommand<'a> {
    /// Whether the leader had capacity for another key.
    pub(crate) may_be_new: bool,
    pub(crate) key: KeyHash,
    /// The caller's node has computed it, so all members compare the same numbers.
    pub(crate) command_hash: u64,
    pub(crate) command: &'a [u8],
}

/// Writes all that precedes the command.
pub(crate) fn write_header(key: KeyHash, command_hash: u64, out: &mut Vec<u8>) {
    keep_alive(CLIENT, 0, out).expect("the name is short");
    out.put_u8(0);
    out.put_slice(&key);
    out.put_u64_le(command_hash);
}

/// Returns the parts of an entry, if it has a key.
pub(crate) fn parse(framed: &[u8]) -> Option<KeyedCommand<'_>> {
    // The leader asks this for every command of a session.
    if framed.get(FLAGS_AT)? & KEEP_ALIVE == 0 {
        return None;
    }
    let (may_be_new, rest) = framed.get(MAY_BE_NEW_AT..)?.split_first()?;
    let (key, mut command) = rest.split_first_chunk()?;
    let command_hash = command.try_get_u64_le().ok()?;
    let FramedCommand { once: Some((once, _)), command: None } = super::parse(framed)? else { return None };
    (once.client == CLIENT).then_some(KeyedCommand { may_be_new: *may_be_new == 1, key: *key, command_hash, command })
}

/// Writes the leader's decision into an entry, if it has a key.
pub(crate) fn decide_on_new_key(framed: &mut [u8], has_capacity: impl FnOnce() -> bool) {
    if parse(framed).is_some() {
        framed[MAY_BE_NEW_AT] = has_capacity().into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::command;

    #[test]
    fn entry_keeps_its_format_and_is_no_command_to_earlier_builds() {
        let mut framed = Vec::new();
        write_header([7; 16], 9, &mut framed);
        framed.extend(b"pay");
        let keyed = KeyedCommand { may_be_new: false, key: [7; 16], command_hash: 9, command: b"pay" };
        assert_eq!(parse(&framed), Some(keyed));
        decide_on_new_key(&mut framed, || true);
        assert_eq!(parse(&framed), Some(KeyedCommand { may_be_new: true, ..keyed }));
        let head = [&[1][..], &[0; 12], &[2], &[0; 16], b"\x04\0key"].concat();
        assert_eq!(framed, [&head[..], &[1], &[7; 16], b"\x09\0\0\0\0\0\0\0pay"].concat());
        assert_eq!(command::parse(&framed).unwrap().command, None);
        assert!((0..framed.len() - 3).all(|length| parse(&framed[..length]).is_none()));
        assert_eq!(parse(&command::initial_state_entry(&[1; 64])), None);
    }
}
