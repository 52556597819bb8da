//! The format of a command with an idempotency key.
//!
//! The entry begins like the session extension of a client that does not exist. So the leader stamps it, and a member of an earlier
//! build applies nothing, as all members do before revision 4. Then follow: whether the key may be new (u8), the hash of the key (u128),
//! the hash of the command (u64), and the command.
//!
//! From revision 5 on, the lifetime in the stamp is that of the key. For a key in quotes, the hash of the text within them takes the place of
//! the two sequence numbers.

use std::time::Duration;

use bytes::{Buf, BufMut};
use xxhash_rust::xxh3::xxh3_128;

use super::{FLAGS_AT, FramedCommand, KEEP_ALIVE, SESSION_HEAD_BYTES, keep_alive, write_lifetime};
use crate::state_machine::KeyTable;

/// The client's name in the entry.
const CLIENT: &str = "\0key";
/// Offset of the byte that the leader sets if it has capacity for another key.
const MAY_BE_NEW_AT: usize = SESSION_HEAD_BYTES + CLIENT.len();

/// Stands for a key, so that all keys take the same space.
pub(crate) type KeyHash = [u8; 16];

/// The hash of a key as the client has sent it, and that without its quotes if it has any.
pub(crate) type KeyHashes = (KeyHash, Option<KeyHash>);

/// Returns `None` if the key is empty, too long, or no text.
pub(crate) fn hash_key(key: &[u8]) -> Option<KeyHashes> {
    let unquoted = Some(KeyTable::unquote(key)?.as_bytes()).filter(|unquoted| *unquoted != key);
    Some((xxh3_128(key).to_le_bytes(), unquoted.map(|key| xxh3_128(key).to_le_bytes())))
}

/// The parts of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyedCommand<'a> {
    /// Whether the leader had capacity for another key.
    pub(crate) may_be_new: bool,
    pub(crate) key: KeyHash,
    pub(crate) unquoted: Option<KeyHash>,
    pub(crate) lifetime_ms: u32,
    /// The caller's node has computed it, so all members compare the same numbers.
    pub(crate) command_hash: u64,
    pub(crate) command: &'a [u8],
}

/// Returns all that precedes the command. It asks for a lifetime of twice the caller's timeout, so that the key outlives all attempts.
pub(crate) fn header((key, unquoted): KeyHashes, command_hash: u64, timeout: Duration) -> Vec<u8> {
    let mut out = Vec::new();
    keep_alive(CLIENT, 0, &mut out).expect("the name is short");
    write_lifetime(&mut out, timeout.saturating_mul(2));
    (&mut out[FLAGS_AT + 1..]).put_slice(&unquoted.unwrap_or_default());
    out.put_u8(0);
    out.put_slice(&key);
    out.put_u64_le(command_hash);
    out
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
    let FramedCommand { once: Some((once, stamp)), command: None } = super::parse(framed)? else { return None };
    let unquoted = framed[FLAGS_AT + 1..].first_chunk().copied().filter(|hash| *hash != [0; 16]);
    (once.client == CLIENT).then_some(KeyedCommand {
        may_be_new: *may_be_new == 1,
        key: *key,
        unquoted,
        lifetime_ms: stamp.lifetime_ms,
        command_hash,
        command,
    })
}

/// Writes the leader's decision into an entry, if it has a key. The key lives at least as long as its caller has asked for.
pub(crate) fn decide_on_new_key(framed: &mut [u8], lifetime: Duration, has_capacity: impl FnOnce() -> bool) {
    if let Some(KeyedCommand { lifetime_ms: asked_ms, .. }) = parse(framed) {
        framed[MAY_BE_NEW_AT] = has_capacity().into();
        write_lifetime(framed, lifetime.max(Duration::from_millis(asked_ms.into())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::command;

    #[test]
    fn entry_keeps_its_format_and_is_no_command_to_earlier_builds() {
        let mut framed = header(([7; 16], None), 9, Duration::ZERO);
        framed.extend(b"pay");
        let keyed = KeyedCommand {
            may_be_new: false,
            key: [7; 16],
            unquoted: None,
            lifetime_ms: 0,
            command_hash: 9,
            command: b"pay",
        };
        assert_eq!(parse(&framed), Some(keyed));
        decide_on_new_key(&mut framed, Duration::ZERO, || true);
        assert_eq!(parse(&framed), Some(KeyedCommand { may_be_new: true, ..keyed }));
        let head = [&[1][..], &[0; 12], &[2], &[0; 16], b"\x04\0key"].concat();
        assert_eq!(framed, [&head[..], &[1], &[7; 16], b"\x09\0\0\0\0\0\0\0pay"].concat());
        assert_eq!(command::parse(&framed).unwrap().command, None);
        assert!((0..framed.len() - 3).all(|length| parse(&framed[..length]).is_none()));
        assert_eq!(parse(&command::initial_state_entry(&[1; 64])), None);
    }
}
