//! Marks a nested actor that still equals its default, so that a build without that actor does not count it as a lost value.
//!
//! An empty outbox has a capacity, so such an actor is not blank. It cannot be left out either: an edit of its `Default` would then
//! change stored values. So it is written in full, and the mark is a header of 32 bits for its map or list, where a shorter one would do.
//! Every reader of MessagePack takes that header, and the hash of a state does not see it.
//!
//! An outbox or a feed that equals its default needs no mark, because its bytes are known. Timers and maps are stored as empty collections.

use serde::Serialize;

use super::head::{EMPTY_LIST, EMPTY_MAP};

/// The name of the newtype that asks the writer for the mark.
pub(crate) const NAME: &str = "raft_actor::Unused";

const LIST_16: u8 = 0xdc;
const LIST_32: u8 = 0xdd;
const MAP_16: u8 = 0xde;
const MAP_32: u8 = 0xdf;

/// How `Outbox::default()` and `Feed::default()` are stored.
const DEFAULT_OUTBOX: &[u8] =
    b"\x86\xa8capacity\xce\0\x01\0\0\xa6pushed\0\xa7last_id\0\xa8messages\x80\xa5ready\x90\xa7delayed\x90";
const DEFAULT_FEED: &[u8] =
    b"\x85\xaaevents_max\xcd\x80\0\xa9bytes_max\xce\x02\0\0\0\xa6events\x90\xa5bytes\0\xa9compacted\0";

/// Marks the value that begins at this position, if it is a map or a list.
pub(super) fn mark(bytes: &mut Vec<u8>, at: usize) {
    let header: &[u8] = match bytes[at] {
        first @ EMPTY_MAP..EMPTY_LIST => &[MAP_32, 0, 0, 0, first - EMPTY_MAP],
        first @ EMPTY_LIST..=0x9f => &[LIST_32, 0, 0, 0, first - EMPTY_LIST],
        MAP_16 => &[MAP_32, 0, 0],
        LIST_16 => &[LIST_32, 0, 0],
        _ => return,
    };
    bytes.splice(at..=at, header.iter().copied());
}

/// Returns whether these bytes begin with a marked value, or with an outbox or a feed that was never used.
pub(super) fn is_unused(value: &[u8]) -> bool {
    matches!(value, [MAP_32 | LIST_32, 0, 0, ..])
        || value.starts_with(DEFAULT_OUTBOX)
        || value.starts_with(DEFAULT_FEED)
}

/// Returns whether serde writes the same for both values. It stops at the size of `default`, so a large value costs little.
pub(crate) fn is_equal<T: Serialize>(value: &T, default: &T) -> bool {
    let size = usize::try_from(super::encoded_size(default)).unwrap_or(usize::MAX);
    let hash = |value: &T| {
        super::is_encoded_size_at_most(value, size).then(|| super::state_hash::hash_shallow_in_order(value))?
    };
    hash(value).is_some_and(|own| Some(own) == hash(default))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;
    use crate::encoding::skipped::Unread;
    use crate::encoding::{decode, encode_to_vec, hash_value};

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct Limiter {
        order: Vec<u8>,
    }

    #[derive(Serialize)]
    #[serde(rename = "raft_actor::Unused")]
    struct Marked<T>(T);

    #[derive(Serialize, Deserialize)]
    struct Root<T> {
        limiter: T,
    }

    #[derive(Deserialize)]
    struct OldRoot {}

    fn is_lost(limiter: impl Serialize) -> bool {
        let stored = encode_to_vec(&Root { limiter }).unwrap();
        !Unread::during(|| decode::<OldRoot>(&stored).unwrap()).1.is_empty()
    }

    #[test]
    fn marked_actor_has_its_documented_bytes_and_its_plain_hash() {
        let limiter = Limiter { order: vec![7] };
        let stored = b"\x81\xa7limiter\xdf\0\0\0\x01\xa5order\x91\x07";
        assert_eq!(encode_to_vec(&Root { limiter: Marked(&limiter) }).unwrap(), stored);
        assert_eq!(decode::<Root<Limiter>>(stored).unwrap().limiter, limiter);
        let marked = hash_value(Root { limiter: Marked(&limiter) }).unwrap();
        assert_eq!(marked, hash_value(Root { limiter: &limiter }).unwrap());
    }

    #[test]
    fn only_a_marked_value_may_be_dropped() {
        let many = BTreeMap::from_iter((0..20).map(|key| (key, 1)));
        assert!(!is_lost(Marked(&many)) && !is_lost(Marked((1, 2))) && !is_lost(Marked([1; 20])));
        assert!(is_lost(&many) && is_lost((1, 2)));
        assert!(is_lost(vec![1; 1 << 16]), "it needs the long header");
    }

    #[test]
    fn another_order_is_another_value() {
        let default = Limiter { order: vec![1, 2] };
        assert!(is_equal(&default.clone(), &default));
        assert!(!is_equal(&Limiter { order: vec![2, 1] }, &default));
        assert!(!is_equal(&Limiter { order: vec![1, 2, 3] }, &default));
    }
}
