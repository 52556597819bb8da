//! Encodes and checks the values that an entity or a wrapper stores within its own.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::encoding::skipped::{self, Unread};
use crate::encoding::{self, CommandError};
use crate::remote::{BadCommand, Malformed, encode_command};
use crate::state_machine::old_state::{OldState, name_fields};
use crate::state_machine::supervision::is_rehearsing_new_entries;

/// Encodes a value that a command carries as binary data. An idempotency key and the command `log` then see the value, not its bytes.
///
/// # Errors
/// If the members would not get all of the value.
pub fn nest<T: Serialize + DeserializeOwned + Send>(mut value: T) -> Result<Bytes, BadCommand> {
    let hash = encoding::hash_command(&mut value).map_err(|_| BadCommand::Malformed(Malformed))?;
    Ok([encoding::NESTED, &hash.to_le_bytes(), &encode_command(value)?].concat().into())
}

/// Encodes a message, a job or an event that a handler passes on.
///
/// # Errors
/// If the value cannot be encoded, or cannot be decoded again. A field that is never written is an error only in the rehearsal of a new
/// entry. Any other entry is in the log, and other members or an earlier build may have applied it, so this member must do the same.
pub fn encode_in_handler<T: Serialize + DeserializeOwned + Send>(value: T) -> Result<Bytes, BadCommand> {
    let encoded = encoding::write_to_exact_buffer(|out| match encoding::encode_command(value, out) {
        Err(CommandError::Unwritten(field)) if !is_rehearsing_new_entries() => {
            crate::log::error!(%field, "a handler has passed on a value without one of its fields. A supervised program refuses such a call");
            Ok(())
        }
        outcome => outcome,
    });
    Ok(encoded?)
}

/// Checks a part of a state before it is saved on its own.
///
/// # Errors
/// If it has a field that is read but never written. The text names the field, and says what to do.
pub fn check_written<T: Serialize + DeserializeOwned>(state: &T) -> Result<(), String> {
    encoding::unwritten::check(state).map_err(|field| field.in_state())
}

/// Decodes a stored value, and checks that its type drops none of the stored fields. `encode` saves the decoded value again.
///
/// # Errors
/// The error of `decode`, or a message that names the dropped fields.
pub fn decode_without_loss<T>(
    stored: &[u8],
    decode: impl Fn(&[u8]) -> Result<T, String>,
    encode: impl Fn(&T) -> Result<Bytes, Malformed>,
) -> Result<T, String> {
    let (decoded, unread) = Unread::during(|| decode(stored));
    let decoded = decoded?;
    if unread.is_empty() {
        return Ok(decoded);
    }
    let again = encode(&decoded).map_err(|error| format!("it cannot save the value again ({error})"))?;
    let read = |saved: &[u8]| decode(saved).map(drop).map_err(std::io::Error::other);
    let dropped = OldState(stored).survey(&again, &read, &unread).map_err(|error| error.to_string())?;
    if dropped.is_empty() {
        return Ok(decoded);
    }
    let names = name_fields(&dropped);
    Err(format!(
        "it would drop the stored values of {names}. Keep the stored name of a field that was moved or renamed"
    ))
}

/// Decodes a value that a command carries as binary data. A check whether that command is read completely then covers this value too.
///
/// # Errors
/// If this build cannot decode the value.
pub fn decode_part<T: Serialize + DeserializeOwned + Send>(stored: &[u8]) -> Result<T, String> {
    let decoded = crate::state_machine::decode_command(stored);
    if let Ok(decoded) = &decoded {
        skipped::inspect_part(stored, decoded);
    }
    decoded
}

/// Returns whether `read` succeeds, and skips no field on the way, unless that is empty, zero or `false`.
pub fn skips_no_value(read: &dyn Fn() -> bool) -> bool {
    skipped::is_read_completely(&[], &|_| read())
}

/// Returns whether a value can be encoded in at most this many bytes. It stops at that size, so a large value costs little.
pub fn is_encoded_size_at_most(value: &impl Serialize, bytes_max: usize) -> bool {
    encoding::is_encoded_size_at_most(value, bytes_max)
}

/// Returns the encoded value in what [`nest`] has returned.
pub fn nested(data: &[u8]) -> Option<&[u8]> {
    encoding::split_nested(data).map(|(_, encoded)| encoded)
}

/// Returns the name of a `HashMap` or a `HashSet` among the parts of this type. Its order differs each time that it is decoded.
pub fn hash_table_within<T: DeserializeOwned>() -> Option<&'static str> {
    crate::attributes::hash_table_within::<T>()
}
