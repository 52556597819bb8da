//! Encodes commands, responses, queries, answers and states as MessagePack with named fields, so that old and new
//! builds can read each other's data.
//!
//! Some values cannot be read back from plain MessagePack; see [`writer`]. Only those are written in another [`EncodingForm`].
//! It begins with a byte that no MessagePack value begins with, followed by a byte for the form. While a value is
//! written, the writer notes constructs that plain MessagePack may lose. A value with such constructs is then read back
//! and compared, because many of them survive in the plain form. A value that cannot be read back in any form is
//! refused.
//!
//! The compiler generates one encoder and one decoder for each type. All other code sees a value as an [`Encodable`] object, or
//! fills it through a [`Decode`] function.

use std::cell::Cell;
use std::io::Write;

use bytes::Bytes;
use rmp_serde::{decode, encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub(crate) mod blanks;
#[cfg(test)]
mod borrowing_tests;
mod content_size;
mod field_hashes;
mod fingerprint;
mod head;
mod json;
mod large_stack;
#[cfg(test)]
mod oracle_tests;
mod reader;
pub(crate) mod rounding;
pub(crate) mod schema_prefix;
pub(crate) mod skipped;
mod state_hash;
mod stream;
pub(crate) mod survey;
#[cfg(test)]
mod tests;
mod tokens;
pub(crate) mod unused;
pub(crate) mod unwritten;
pub(crate) mod walk;
pub(crate) mod writer;

pub(crate) use content_size::content_size;
pub(crate) use field_hashes::{Comparison, SizeInBuild, StateHash};
use fingerprint::Fingerprint;
use head::is_nested_less_than;
pub(crate) use head::value_length;
pub(crate) use json::{path_of_variant, split_variant, to_json, variant_of};
use large_stack::on_large_stack;
use reader::Reader;
pub(crate) use state_hash::{NESTED, ValueToHash, hash_command, hash_in_order, hash_value, split_nested};
pub(crate) use stream::{check, is_undecodable, read_state, write_state};
use tokens::{Dialect, Tokens};
use unwritten::UnwrittenField;
use writer::{EncodingForm, LossyConstructs, Writable, write, write_stream};

use crate::contained_panics::contain_panic;

/// Maximum capacity of the scratch buffer that a thread keeps.
const SCRATCH_BYTES_MAX: usize = 64 * 1024;
/// Maximum nesting depth of a value that can be written and read on the stack of any thread.
const SHALLOW: u16 = 64;
/// Maximum nesting depth of a value, in serde's levels. serde also counts an `Option`, a newtype and an enum's variant
/// as a level.
const DEPTH_MAX: u16 = 4_096;
/// Maximum nesting of lists and maps when decoding. It is higher than [`DEPTH_MAX`], the limit for encoding, because
/// released builds wrote deeper values.
const LEVELS_MAX: usize = 8_192;

/// Maximum nesting depth of the framework's own values, in serde's levels. They use about ten.
const RECORD_DEPTH_MAX: u16 = 64;

/// The first byte of every value that is not in the plain form. No plain value begins with it.
pub(crate) const NOT_PLAIN: u8 = 0xc1;
const EXACT: u8 = 1;
const READABLE: u8 = 2;
/// Stored instead of the byte that identifies the form of encoding, if an answer cannot be read back in any form.
const NO_FORM: u8 = 0;

thread_local! {
    /// The buffer of [`with_scratch`]. If a `Serialize` implementation encodes something itself, it finds the `Cell`
    /// empty. A `RefCell` would be borrowed at that time.
    static SCRATCH: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Calls `work` with this thread's scratch buffer, which is empty. The buffer keeps its capacity between calls, so that
/// encoding rarely allocates.
pub(crate) fn with_scratch<T>(work: impl FnOnce(&mut Vec<u8>) -> T) -> T {
    let mut scratch = SCRATCH.take();
    scratch.clear();
    let result = work(&mut scratch);
    if scratch.capacity() <= SCRATCH_BYTES_MAX {
        SCRATCH.set(scratch);
    }
    result
}

/// Returns what `write` writes, in a buffer of exactly that size.
pub(crate) fn write_to_exact_buffer<E>(write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>) -> Result<Bytes, E> {
    with_scratch(|scratch| {
        write(scratch)?;
        Ok(Bytes::copy_from_slice(scratch))
    })
}

/// A value of any of the users' types.
pub(crate) trait Encodable: Writable + Send {
    /// Decodes another value of this type, and returns what `compare` says of it.
    fn read_back(
        &self,
        bytes: &[u8],
        depth_max: u16,
        compare: &dyn Fn(&dyn Writable) -> bool,
    ) -> Result<bool, decode::Error>;
}

impl<T: Serialize + DeserializeOwned + Send> Encodable for T {
    fn read_back(
        &self,
        bytes: &[u8],
        depth_max: u16,
        compare: &dyn Fn(&dyn Writable) -> bool,
    ) -> Result<bool, decode::Error> {
        Ok(compare(&decode_on_this_stack::<T>(bytes, depth_max)?))
    }
}

/// Decodes bytes with a limit of nesting, and keeps the value for its caller.
type Decode<'a> = dyn FnMut(&[u8], u16) -> Result<(), decode::Error> + Send + 'a;

/// Whether a value is read back before it is sent or stored, to check that nothing was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReadBackPolicy {
    /// Only values that plain MessagePack may lose are read back.
    Doubtful,
    /// All values are read back, because every member must be able to read a committed command.
    None,
}

/// Appends one of the framework's own values to `out`. They are plain data, which MessagePack keeps without loss.
pub(crate) fn encode_into(value: &dyn Writable, out: &mut Vec<u8>) -> Result<(), encode::Error> {
    write(value, EncodingForm::Plain, u16::MAX, out).1
}

/// Like [`encode_into`], in a vector of its own.
pub(crate) fn encode_to_vec(value: &dyn Writable) -> Result<Vec<u8>, encode::Error> {
    let mut out = Vec::with_capacity(128);
    encode_into(value, &mut out).map(|()| out)
}

/// Encodes a value in the form in which types such as a UUID are texts.
pub(crate) fn encode_readable(value: &dyn Writable) -> Result<Vec<u8>, encode::Error> {
    let mut out = vec![NOT_PLAIN, READABLE];
    write(value, EncodingForm::Readable, SHALLOW, &mut out).1.map(|()| out)
}

/// Like [`encode_into`], in a buffer of its own.
pub(crate) fn encode_to_bytes(value: &dyn Writable) -> Result<Bytes, encode::Error> {
    write_to_exact_buffer(|out| encode_into(value, out))
}

/// Reads one of the framework's own values. This build or an earlier one wrote it with [`encode_into`].
///
/// # Errors
/// If the bytes are not a `T`, or are nested deeper than the framework's values. The bytes may come from anywhere.
pub(crate) fn decode_record<'de, T: Deserialize<'de>>(bytes: &'de [u8]) -> Result<T, decode::Error> {
    T::deserialize(&mut Reader::<false>(Tokens::new(bytes, Dialect::Record, RECORD_DEPTH_MAX)))
}

/// Encodes a response or an answer. If there is no large stack, the value is encoded on this one. An
/// error would make this member remember another answer than the other members.
///
/// # Errors
/// If the value cannot be encoded, or if plain MessagePack may lose it and no other form keeps it.
pub(crate) fn encode_answer(answer: &mut dyn Encodable) -> Result<Bytes, encode::Error> {
    with_encoded_answer(answer, Bytes::copy_from_slice)
}

/// Like [`encode_answer`], but a panic in the user's `Serialize` is an error too.
pub(crate) fn encode_for_caller(answer: &mut dyn Encodable) -> Result<Bytes, encode::Error> {
    let panicked = |_| Err(encode::Error::Syntax("its Serialize has panicked".to_owned()));
    contain_panic(|| encode_answer(answer)).unwrap_or_else(panicked)
}

/// Like [`encode_answer`], but only lends the bytes to `look`.
pub(crate) fn with_encoded_answer<R>(
    answer: &mut dyn Encodable,
    look: impl FnOnce(&[u8]) -> R,
) -> Result<R, encode::Error> {
    with_scratch(|out| encode(answer, ReadBackPolicy::Doubtful, out).map(|()| look(out)))
}

/// Returns how many bytes a value has in plain MessagePack. Counting ends at a part that is nested too deeply for any
/// thread's stack.
pub(crate) fn encoded_size(value: &dyn Writable) -> u64 {
    let mut bytes = ByteCounter(0);
    drop(write_stream(value, EncodingForm::Plain, SHALLOW, &mut bytes));
    bytes.0
}

/// Returns whether a value can be written in plain MessagePack with at most this many bytes. It stops at that size.
pub(crate) fn is_encoded_size_at_most(value: &dyn Writable, bytes_max: usize) -> bool {
    let (notes, written) = write_stream(value, EncodingForm::Plain, SHALLOW, &mut LimitedSink(bytes_max));
    written.is_ok() && !notes.is_too_deep
}

/// Why a command must not enter the log.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    #[error(transparent)]
    Unencodable(encode::Error),
    /// The command was encoded, but without the values of this field.
    #[error(transparent)]
    Unwritten(Box<UnwrittenField>),
}

impl CommandError {
    /// Returns the text for the caller. It has no words of the encoder or the decoder, which may quote a value.
    #[cold]
    pub(crate) fn for_callers(&self) -> String {
        match self {
            Self::Unencodable(_) => "check its serde attributes; the log of this node has the error".to_owned(),
            Self::Unwritten(field) => field.to_string(),
        }
    }
}

/// Like [`encode_request`], for a command that is not in the log yet.
///
/// # Errors
/// Also if the command has a field that is [never written](unwritten).
pub(crate) fn encode_command<T: Serialize + DeserializeOwned + Send>(
    command: T,
    out: &mut Vec<u8>,
) -> Result<(), CommandError> {
    let begin = out.len();
    unwritten::clear_doubt();
    let is_encoded = try_encode(&command, ReadBackPolicy::None, SHALLOW, out).is_ok();
    if is_encoded && !unwritten::has_doubt() {
        Ok(())
    } else {
        finish_doubtful_command(command, is_encoded, begin, out)
    }
}

#[inline(never)] // Most commands never get here.
fn finish_doubtful_command<T: Serialize + DeserializeOwned + Send>(
    command: T,
    is_encoded: bool,
    begin: usize,
    out: &mut Vec<u8>,
) -> Result<(), CommandError> {
    let checked = unwritten::check(&command);
    if !is_encoded {
        out.truncate(begin);
        encode_request(command, out).map_err(CommandError::Unencodable)?;
    }
    checked.map_err(CommandError::Unwritten)
}

/// Appends an encoded query, or another value that has to be decoded again, to `out`. It takes the value, because dropping a deeply nested one also needs a
/// large stack.
///
/// # Errors
/// If the value cannot be encoded, or cannot be decoded again.
pub(crate) fn encode_request<T: Encodable>(request: T, out: &mut Vec<u8>) -> Result<(), encode::Error> {
    let begin = out.len();
    match try_encode(&request, ReadBackPolicy::None, SHALLOW, out) {
        Err(encode::Error::DepthLimitExceeded) => {
            out.truncate(begin);
            encode_on_large_stack(Box::new(move || {
                let outcome = try_encode(&request, ReadBackPolicy::None, DEPTH_MAX, out);
                drop(request);
                outcome
            }))
        }
        outcome => outcome,
    }
}

fn encode(value: &mut dyn Encodable, trust: ReadBackPolicy, out: &mut Vec<u8>) -> Result<(), encode::Error> {
    let begin = out.len();
    match try_encode(value, trust, SHALLOW, out) {
        Err(encode::Error::DepthLimitExceeded) => {
            out.truncate(begin);
            let mut again = || {
                out.truncate(begin);
                // Lend the value with a mutable reference, because it may not be `Sync`.
                let value: &mut dyn Encodable = &mut *value;
                try_encode(value, trust, DEPTH_MAX, out)
            };
            let outcome = on_large_stack(&mut again).unwrap_or_else(|_| again());
            outcome.map_err(too_deep)
        }
        outcome => outcome,
    }
}

/// Runs `work`, which encodes a value, on a large stack.
fn encode_on_large_stack(
    work: Box<dyn FnOnce() -> Result<(), encode::Error> + Send + '_>,
) -> Result<(), encode::Error> {
    let no_stack = |error| format!("there is no stack for a value that is nested so deeply: {error}");
    let outcome = on_large_stack(work).map_err(|error| encode::Error::Syntax(no_stack(error)))?;
    outcome.map_err(too_deep)
}

fn too_deep(error: encode::Error) -> encode::Error {
    match error {
        encode::Error::DepthLimitExceeded => {
            encode::Error::Syntax(format!("it is nested deeper than {DEPTH_MAX} levels, or than 1023 lists and maps"))
        }
        error => error,
    }
}

/// Appends the encoded `value` to `out`, in the plain form unless that loses something.
fn try_encode(
    value: &dyn Encodable,
    trust: ReadBackPolicy,
    depth_max: u16,
    out: &mut Vec<u8>,
) -> Result<(), encode::Error> {
    let begin = out.len();
    let (notes, written) = write(value, EncodingForm::Plain, depth_max, out);
    if notes.is_too_deep {
        return Err(encode::Error::DepthLimitExceeded);
    }
    written?;
    if !notes.may_be_lossy()
        && (trust == ReadBackPolicy::Doubtful || value.read_back(&out[begin..], depth_max, &|_| true).is_ok())
    {
        return Ok(());
    }
    encode_losslessly(value, &notes, depth_max, begin, out)
}

/// Writes the value in the first form that loses nothing. `out` already contains the plain form, from `begin` on.
fn encode_losslessly(
    value: &dyn Encodable,
    notes: &LossyConstructs,
    depth_max: u16,
    begin: usize,
    out: &mut Vec<u8>,
) -> Result<(), encode::Error> {
    let plain = &out[begin..];
    // Values that are written with the same bytes are equal. This check is faster than `serializes_equally`.
    let is_equal = |read: &dyn Writable| {
        reencodes_equally(plain, value, read, notes, depth_max) || serializes_equally(value, read, depth_max)
    };
    let mut why = match value.read_back(plain, depth_max, &is_equal) {
        Ok(true) => return Ok(()),
        Ok(false) => None,
        Err(decode::Error::DepthLimitExceeded) => return Err(encode::Error::DepthLimitExceeded),
        Err(error) => Some(error),
    };
    for (form, name) in [(EncodingForm::Exact, EXACT), (EncodingForm::Readable, READABLE)] {
        out.truncate(begin);
        out.extend([NOT_PLAIN, name]);
        write(value, form, depth_max, out).1?;
        match value.read_back(&out[begin..], depth_max, &|read| serializes_equally(value, read, depth_max)) {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(decode::Error::DepthLimitExceeded) => return Err(encode::Error::DepthLimitExceeded),
            Err(error) => why = Some(error),
        }
    }
    out.truncate(begin);
    let why = why.map_or_else(|| "it is read back as another value".to_owned(), |error| error.to_string());
    Err(encode::Error::Syntax(format!("serde cannot read it back: {why}")))
}

/// Returns whether serde writes the same for both values. It compares fingerprints instead of bytes, because the values
/// may be whole states that are too large to be held in memory twice.
fn serializes_equally(one: &dyn Writable, other: &dyn Writable, depth_max: u16) -> bool {
    let fingerprint = |value, form| {
        let mut fingerprint = Fingerprint::new();
        write_stream(value, form, depth_max, &mut fingerprint).1.ok()?;
        fingerprint.end()
    };
    let exact = fingerprint(one, EncodingForm::Exact);
    exact.is_some()
        && exact == fingerprint(other, EncodingForm::Exact)
        && fingerprint(one, EncodingForm::Readable) == fingerprint(other, EncodingForm::Readable)
}

/// Returns whether the decoded copy `read` is encoded to exactly the same bytes as the original `value`, in every form
/// of encoding that matters. `plain` is `value` in plain MessagePack. If the result is `false`, the values may still be
/// equal.
fn reencodes_equally(
    plain: &[u8],
    value: &dyn Writable,
    read: &dyn Writable,
    notes: &LossyConstructs,
    depth_max: u16,
) -> bool {
    let written = |value, form| {
        let mut bytes = Vec::with_capacity(plain.len());
        write(value, form, depth_max, &mut bytes).1.ok().map(|()| bytes)
    };
    !notes.has_some_around_nil
        && plain.len() <= SCRATCH_BYTES_MAX
        && written(read, EncodingForm::Plain).is_some_and(|again| again == plain)
        && (!notes.has_two_forms.get()
            || written(value, EncodingForm::Readable) == written(read, EncodingForm::Readable))
}

/// Returns the bytes that members remember of an answer, given its encoding. Members forget clients when the remembered
/// answers take too many bytes. All members must count the same, and earlier builds store every answer in the plain
/// form. So an answer in another form is followed by the length of its plain form.
pub(crate) fn bytes_to_remember(answer: &mut dyn Encodable, encoded: Result<Bytes, encode::Error>) -> Bytes {
    let encoded = match encoded {
        Ok(encoded) if encoded.first() != Some(&NOT_PLAIN) => return encoded,
        Ok(encoded) => encoded,
        // The answer cannot be sent again to a client that retries, but its size still counts.
        Err(_) => Bytes::from_static(&[NOT_PLAIN, NO_FORM]),
    };
    let mut plain = ByteCounter(0);
    let mut outcome = write_stream(answer, EncodingForm::Plain, SHALLOW, &mut plain);
    if outcome.0.is_too_deep {
        plain = ByteCounter(0);
        let mut again = || {
            let answer: &mut dyn Encodable = &mut *answer;
            write_stream(answer, EncodingForm::Plain, DEPTH_MAX, &mut plain).1
        };
        outcome.1 = on_large_stack(&mut again).unwrap_or_else(|_| again());
    }
    let length = if outcome.1.is_ok() { plain.0 } else { 0 };
    [&encoded[..], &length.to_le_bytes()].concat().into()
}

/// Returns the size of a remembered answer as all members count it, given the bytes from [`bytes_to_remember`].
pub(crate) fn accounted_answer_size(remembered: &[u8]) -> u64 {
    match (remembered.first(), remembered.last_chunk()) {
        // The bytes may come from another member's snapshot. No answer has a terabyte, and sums must not overflow.
        (Some(&NOT_PLAIN), Some(length)) => u64::from_le_bytes(*length).min(1 << 40),
        _ => remembered.len() as u64,
    }
}

/// Counts the bytes that are written to it.
struct ByteCounter(u64);

impl Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0 += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Drops what is written to it, and fails after this many bytes.
struct LimitedSink(usize);

impl Write for LimitedSink {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0 = self.0.checked_sub(bytes.len()).ok_or(std::io::ErrorKind::WriteZero)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Reads a value that this build or an earlier one encoded.
pub(crate) fn decode<T: DeserializeOwned + Send>(bytes: &[u8]) -> Result<T, decode::Error> {
    skipped::show_to_survey(bytes);
    if is_plain_and_shallow(bytes) {
        return decode_on_this_stack(bytes, SHALLOW);
    }
    let mut value = None;
    decode_on_fitting_stack(bytes, &mut |bytes, depth_max| {
        value = Some(decode_on_this_stack(bytes, depth_max)?);
        Ok(())
    })?;
    Ok(value.expect("it was decoded"))
}

/// Like [`decode`], but a panic in the user's `Deserialize` is an error too.
pub(crate) fn decode_for_caller<T: DeserializeOwned + Send>(answer: &[u8]) -> Result<T, decode::Error> {
    let panicked = |_| Err(decode::Error::Syntax("its Deserialize has panicked".to_owned()));
    contain_panic(|| decode(answer)).unwrap_or_else(panicked)
}

/// Returns whether the stack of any thread is known to be large enough for decoding these bytes.
fn is_plain_and_shallow(bytes: &[u8]) -> bool {
    bytes.first() != Some(&NOT_PLAIN)
        && (bytes.len() < usize::from(SHALLOW) || is_nested_less_than::<{ SHALLOW as usize }>(bytes))
}

fn decode_on_fitting_stack(bytes: &[u8], decode: &mut Decode<'_>) -> Result<(), decode::Error> {
    if bytes.first() == Some(&NOT_PLAIN) {
        match decode(bytes, SHALLOW) {
            Err(decode::Error::DepthLimitExceeded) => {}
            outcome => return outcome,
        }
    }
    let mut deep = || check_levels(bytes).and_then(|()| decode(bytes, DEPTH_MAX));
    // If there is no large stack, decode on this one. Failing would be worse: a member that
    // cannot decode a command applies nothing any more.
    on_large_stack(&mut deep).unwrap_or_else(|_| deep())
}

/// Reads a value on this thread, for types that cannot be sent to another one. The stack must be large enough for the
/// nesting of the value.
pub(crate) fn decode_deep<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, decode::Error> {
    check_levels(bytes)?;
    decode_on_this_stack(bytes, DEPTH_MAX)
}

fn check_levels(bytes: &[u8]) -> Result<(), decode::Error> {
    if is_nested_less_than::<LEVELS_MAX>(bytes) { Ok(()) } else { Err(decode::Error::DepthLimitExceeded) }
}

/// Reads a value on this stack. `depth_max` does not apply to the plain form.
fn decode_on_this_stack<T: DeserializeOwned>(bytes: &[u8], depth_max: u16) -> Result<T, decode::Error> {
    let (dialect, body) = match bytes {
        [NOT_PLAIN, form, body @ ..] => (dialect_of(*form)?, body),
        _ => (Dialect::Plain, bytes),
    };
    let mut reader = Reader::<true>(Tokens::new(body, dialect, depth_max));
    let value = T::deserialize(&mut reader);
    if reader.0.is_too_deep { Err(decode::Error::DepthLimitExceeded) } else { value }
}

fn dialect_of(form: u8) -> Result<Dialect, decode::Error> {
    match form {
        EXACT => Ok(Dialect::Exact),
        READABLE => Ok(Dialect::Readable),
        _ => Err(decode::Error::Syntax(format!("its form {form} is unknown here; a newer build wrote it"))),
    }
}
