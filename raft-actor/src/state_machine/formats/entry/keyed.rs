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

use super::session::{FLAGS_AT, KEEP_ALIVE, SESSION_HEAD_BYTES, SessionEntry, keep_alive, write_lifetime};
use super::tags::KEY;
use crate::state_machine::api::key_table::KeyTable;

/// Offset of the byte that the leader sets if it has capacity for another key.
const MAY_BE_NEW_AT: usize = SESSION_HEAD_BYTES + KEY.len();

/// Stands for a key, so that all keys take the same space.
pub(crate) type KeyHash = [u8; 16];

/// The hash of a key as the client has sent it, and that without its quotes if it has any.
pub(crate) type KeyHashes = (KeyHash, Option<KeyHash>);

/// Returns `None` if the key is empty, too long, or no text.
pub(crate) fn hash_key(key: &[u8]) -> Option<KeyHashes> {
    let unquoted = Some(KeyTable::unquote(key)?.as_bytes()).filter(|unquoted| *unquoted != key);
    Some((xxh3_128(key).to_le_bytes(), unquoted.map(|key| xxh3_128(key).to_le_bytes())))
}

/// The idempotency key of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CommandKey {
    /// Whether the leader had capacity for another key.
    pub(crate) may_be_new: bool,
    pub(crate) key: KeyHash,
    pub(crate) unquoted: Option<KeyHash>,
    pub(crate) lifetime_ms: u32,
    /// The caller's node has computed it, so all members compare the same numbers.
    pub(crate) command_hash: u64,
}

impl CommandKey {
    /// Reads the key and the command from an entry with the reserved name.
    pub(super) fn read<'a>(entry: &SessionEntry<'a>) -> Option<(Self, &'a [u8])> {
        let (may_be_new, rest) = entry.rest.split_first()?;
        let (key, mut command) = rest.split_first_chunk()?;
        let command_hash = command.try_get_u64_le().ok()?;
        let header = entry.session.header;
        let unquoted = u128::from(header.sequence) | u128::from(header.acknowledged) << 64;
        let key = Self {
            may_be_new: *may_be_new == 1,
            key: *key,
            unquoted: (unquoted != 0).then(|| unquoted.to_le_bytes()),
            lifetime_ms: entry.session.stamp.lifetime_ms,
            command_hash,
        };
        Some((key, command))
    }
}

/// Returns all that precedes the command. It asks for a lifetime of twice the caller's timeout, so that the key outlives all attempts.
pub(crate) fn keyed_header((key, unquoted): KeyHashes, command_hash: u64, timeout: Duration) -> Vec<u8> {
    let mut out = Vec::new();
    keep_alive(KEY, 0, &mut out).expect("the name is short");
    write_lifetime(&mut out, timeout.saturating_mul(2));
    (&mut out[FLAGS_AT + 1..]).put_slice(&unquoted.unwrap_or_default());
    out.put_u8(0);
    out.put_slice(&key);
    out.put_u64_le(command_hash);
    out
}

/// Returns the key of an entry, if it has one.
pub(super) fn key_of(framed: &[u8]) -> Option<CommandKey> {
    // The leader asks this for every command of a session.
    if framed.get(FLAGS_AT)? & KEEP_ALIVE == 0 {
        return None;
    }
    let entry = SessionEntry::read(framed).filter(|entry| entry.session.header.client == KEY)?;
    CommandKey::read(&entry).map(|(key, _)| key)
}

/// Writes the leader's decision into an entry, if it has a key. The key lives at least as long as its caller has asked for.
pub(crate) fn decide_on_new_key(framed: &mut [u8], lifetime: Duration, has_capacity: impl FnOnce() -> bool) {
    if let Some(CommandKey { lifetime_ms: asked_ms, .. }) = key_of(framed) {
        framed[MAY_BE_NEW_AT] = has_capacity().into();
        write_lifetime(framed, lifetime.max(Duration::from_millis(asked_ms.into())));
    }
}
