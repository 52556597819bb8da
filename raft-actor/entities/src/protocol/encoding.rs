//! Encodes requests, and decodes their answers.

use bytes::Bytes;
use raft_actor::internal::{contain_panic, remote};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::EntityError;
use super::refusal::{Refusal, Reply};

/// Maximum size of a call or a query. With its headers, it stays below the 8 MiB of a command.
const REQUEST_BYTES_MAX: usize = 8_000_000;
/// The error for an answer that does not fit its query.
pub(crate) const UNEXPECTED: EntityError = EntityError::BadResponse { maybe_applied: false };

/// Encodes a value of this crate. Unlike a user's command, it need not be read back.
pub(crate) fn encode<V: Serialize + DeserializeOwned + Send>(mut value: V) -> Bytes {
    remote::encode_answer(&mut value).expect("it has only numbers, texts and bytes")
}

pub(crate) fn decode<V: DeserializeOwned + Send>(answer: &[u8]) -> Result<V, EntityError> {
    remote::decode_answer(answer).map_err(|_| UNEXPECTED)
}

/// Decodes the results of calls. Other calls share the task or the entry, so a panic in the user's `Deserialize` is only an error.
pub(crate) fn decode_results<V: DeserializeOwned + Send>(encoded: &[u8]) -> Option<V> {
    contain_panic(|| remote::decode_answer(encoded).ok()).ok()?
}

pub(crate) fn check_size(bytes: usize) -> Result<(), EntityError> {
    if bytes > REQUEST_BYTES_MAX { Err(EntityError::TooLarge { bytes, bytes_max: REQUEST_BYTES_MAX }) } else { Ok(()) }
}

/// A field with its default is not written, so that the bytes stay those of version 0.1.2.
pub(crate) fn is_default<V: Default + PartialEq>(value: &V) -> bool {
    *value == V::default()
}

/// The outcome of a request to a shard. After the outer error, the shard has not replied.
pub(crate) type Replied<V> = Result<Result<V, Refusal>, EntityError>;

pub(crate) fn decode_reply<V: DeserializeOwned + Send>(reply: &[u8]) -> Replied<V> {
    decode(reply).map(|Reply(outcome)| outcome)
}
