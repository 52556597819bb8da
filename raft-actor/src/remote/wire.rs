//! The messages of clients that run no node of their own.
//!
//! A transport that serves such clients passes their requests to [`Inbound::asked`](crate::transport::Inbound::asked).
//! The functions here encode and decode the commands, queries and answers. The remote client of `raft-transport` does
//! all of this for you.

use bytes::Bytes;
use raft_actor_core::GroupId;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use crate::callers::UNSENDABLE_ANSWER;
pub use crate::callers::observation::{encode_observation, encode_ping};
use crate::callers::{Failure, Refusal, WriteError};
use crate::encoding;
use crate::state_machine::entry::Sequence;
use crate::state_machine::entry::{self, SessionHeader};
use crate::state_machine::sessions;
pub use crate::state_machine::waiters::HOLD_MAX;
pub use crate::transport::client_notice::ClientNotice;

/// The id of the group in a cluster that has only one group.
pub const GROUP: GroupId = crate::host::GROUP;

/// Maximum distance between the sequence of a command and that of the client's first command without an answer. The
/// cluster remembers this many answers of each client.
pub const SESSION_WINDOW: u64 = sessions::ANSWERS_MAX as u64;

/// The error for a command, query or answer that cannot be encoded or decoded, and for a [`Sequence`] with impossible
/// numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "it cannot be encoded, or not be decoded again; check its serde attributes, that all sides run builds that know it, \
     and the client's name and numbers, if it has any"
)]
#[non_exhaustive]
pub struct Malformed;

/// Why a command must not enter the log.
#[derive(Debug, Clone, thiserror::Error)]
pub enum BadCommand {
    /// It cannot be encoded, or cannot be decoded again.
    #[error(transparent)]
    Malformed(Malformed),
    /// It has a field that is read but never written. The text names the field, and says what to do.
    #[error("{0}")]
    UnwrittenField(std::sync::Arc<str>),
}

impl From<encoding::CommandError> for BadCommand {
    fn from(error: encoding::CommandError) -> Self {
        match error {
            encoding::CommandError::Unencodable(_) => Self::Malformed(Malformed),
            encoding::CommandError::Unwritten(field) => Self::UnwrittenField(field.to_string().into()),
        }
    }
}

/// Encodes a command before it is [framed](frame).
///
/// # Errors
/// If the members would not get all of the command.
pub fn encode_command<T: Serialize + DeserializeOwned + Send>(command: T) -> Result<Bytes, BadCommand> {
    Ok(encoding::write_to_exact_buffer(|out| encoding::encode_command(command, out))?)
}

/// Encodes a query.
///
/// # Errors
/// If the value cannot be encoded, or cannot be decoded again.
pub fn encode_request<T: Serialize + DeserializeOwned + Send>(request: T) -> Result<Bytes, Malformed> {
    encoding::write_to_exact_buffer(|out| encoding::encode_request(request, out)).map_err(|_| Malformed)
}

/// Encodes an answer as a node does. The value is unchanged afterwards. The function takes it by mutable reference
/// because it lends a deeply nested value to another thread, which has a larger stack.
///
/// # Errors
/// If the value cannot be encoded, or cannot be decoded again.
pub fn encode_answer<T: Serialize + DeserializeOwned + Send>(answer: &mut T) -> Result<Bytes, Malformed> {
    encoding::encode_answer(answer).map_err(|_| Malformed)
}

/// Decodes an answer of any nesting depth that [`encode_answer`] accepts.
///
/// # Errors
/// If the bytes are not a `T`.
pub fn decode_answer<T: DeserializeOwned + Send>(bytes: &[u8]) -> Result<T, Malformed> {
    encoding::decode(bytes).map_err(|_| Malformed)
}

/// Decodes an answer on the stack of this thread. The stack must be large enough for the nesting of the value;
/// [`decode_answer`] has no such limit.
///
/// # Errors
/// If the bytes are not a `T`.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Malformed> {
    encoding::decode_deep(bytes).map_err(|_| Malformed)
}

/// Returns a hash that equal values share, as that of a [digest](crate::Digest::of) does. The value is unchanged afterwards.
///
/// # Errors
/// If the `Serialize` implementation fails.
pub fn fingerprint<T: Serialize + Send>(value: &mut T) -> Result<u64, Malformed> {
    encoding::hash_value(value).map_err(|_| Malformed)
}

/// Like [`fingerprint`], but the order counts in all collections except hash tables. So it shows whether a value was changed.
///
/// # Errors
/// If the `Serialize` implementation fails.
pub fn fingerprint_in_order<T: Serialize + Sync>(value: &T) -> Result<u64, Malformed> {
    encoding::hash_in_order(value).map_err(|_| Malformed)
}

/// Splits an encoded value into the bytes that name its form, if any, and MessagePack. Behind the same first bytes, each value
/// within it can be decoded alone.
pub fn split_form(encoded: &[u8]) -> (&[u8], &[u8]) {
    encoded.split_at(if matches!(encoded, [encoding::NOT_PLAIN, _, ..]) { 2 } else { 0 })
}

/// Splits MessagePack behind its first value, if that is complete.
pub fn split_value(values: &[u8]) -> Option<(&[u8], &[u8])> {
    values.split_at_checked(encoding::value_length(values)?)
}

/// Returns an encoded value as one line of JSON, with all that is stored of it. It needs no type.
///
/// Binary data, and bytes that are no encoded value, become `{"$utf8":".."}` or `{"$hex":".."}`. But `expand` may return other JSON for
/// binary data. It gets the name of the nearest field or variant around the data.
///
/// | value that JSON lacks | shown as |
/// |---|---|
/// | bytes, a 128-bit number, or data that is no MessagePack | `{"$utf8":"text"}` if it is text, otherwise `{"$hex":"00ff"}` |
/// | a key of a map that is no text | its JSON as a text, such as `"[1,2]"` |
/// | `Some(None)`, `Some(())` | `{"$some":1}`, with the number of `Some` |
/// | a float that is not finite | `"NaN"`, `"inf"`, `"-inf"` |
/// | an extension of MessagePack | `{"$extension":[TYPE,BYTES]}` |
pub fn to_json(encoded: &[u8], expand: &dyn Fn(&str, &[u8]) -> Option<String>) -> String {
    encoding::to_json(encoded, expand)
}

/// Encodes a command as it is stored in the log. With a `sequence` it is a command of a session, which is applied only
/// once.
///
/// # Errors
/// If the client's name is empty or too long, or if `acknowledged` is not less than the sequence.
pub fn frame(sequence: Option<Sequence<'_>>, command: &[u8]) -> Result<Bytes, Malformed> {
    encoding::write_to_exact_buffer(|framed| {
        match sequence {
            None => entry::write_plain_header(framed),
            Some(Sequence { client, sequence, acknowledged, may_open }) => {
                let once = SessionHeader { client, sequence, acknowledged, may_open };
                entry::begin_in_session(&once, framed).ok_or(Malformed)?;
            }
        }
        framed.extend_from_slice(command);
        Ok(())
    })
}

/// Encodes a command with an [idempotency key](crate::RaftHandle::once), as it is stored in the log. The key outlives all attempts
/// within `timeout`.
///
/// # Errors
/// [`WriteError::BadKey`], or [`WriteError::BadRequest`] if the command cannot be encoded. That has a reason only for an unwritten field.
pub fn frame_keyed<T: Serialize + DeserializeOwned + Send>(
    key: &[u8],
    mut command: T,
    timeout: std::time::Duration,
) -> Result<Bytes, WriteError> {
    let hash = encoding::hash_command(&mut command);
    let encoded = encode_command(command).map_err(|error| match error {
        BadCommand::Malformed(_) => WriteError::BadRequest { reason: None },
        BadCommand::UnwrittenField(reason) => WriteError::BadRequest { reason: Some(reason) },
    })?;
    let hash = hash.map_err(|_| WriteError::BadRequest { reason: None })?;
    let header = entry::keyed_header(entry::hash_key(key).ok_or(WriteError::BadKey {})?, hash, timeout);
    Ok([&header[..], &encoded].concat().into())
}

/// Returns the encoded response within a node's answer to a command.
///
/// # Errors
/// If the state machine has refused the command because of its key, or because its handler has [panicked](WriteError::Panicked).
pub fn response_of(answer: &[u8]) -> Result<&[u8], WriteError> {
    Refusal::check(answer).map_err(|refusal| Failure::Refused(refusal).into())
}

/// Encodes a request that keeps an idle session from being forgotten. It is sent in place of a command. The answer is
/// the lifetime of sessions in milliseconds, a `u32`.
///
/// # Errors
/// If the client's name is empty or too long.
pub fn keep_alive(client: &str, acknowledged: u64) -> Result<Bytes, Malformed> {
    let mut framed = Vec::new();
    entry::keep_alive(client, acknowledged, &mut framed).ok_or(Malformed)?;
    Ok(Bytes::from(framed))
}
