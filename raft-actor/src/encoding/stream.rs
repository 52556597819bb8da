//! Encodes and decodes whole states as streams, because a state and its encoding may be too large to be in memory
//! together.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::scope;

use rmp_serde::decode;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::fingerprint::Fingerprint;
use super::large_stack::{join, on_large_stack, spawn_with_large_stack};
use super::reader::Reader;
use super::skipped::{self, Unread};
use super::tokens::{Dialect, Loans, Tokens};
use super::writer::{EncodingForm, Writable, write_stream};
use super::{DEPTH_MAX, EXACT, Encodable, NOT_PLAIN, READABLE, ReadBackPolicy, SHALLOW, dialect_of, encode};

/// Size of the pieces in which a state is read. A smaller state is decoded in one piece.
const PIECE_BYTES: usize = 64 << 10;
/// Maximum number of pieces that are read ahead of the decoding.
const PIECES_MAX: usize = 4;

/// Writes a state, in the plain form unless that loses something.
///
/// # Errors
/// If `out` fails, if the state cannot be encoded, or if plain MessagePack may lose something and no other form keeps
/// it.
pub(crate) fn write_state(state: &mut dyn Encodable, out: &mut dyn Write) -> io::Result<()> {
    // First write the state to nowhere, only to find out whether the plain form may lose something. What has been
    // written to `out` could not be replaced by another form.
    let (notes, written) = write_stream(state, EncodingForm::Plain, SHALLOW, &mut io::sink());
    if notes.is_too_deep || notes.may_be_lossy() {
        let mut encoded = Vec::new();
        encode(state, ReadBackPolicy::Doubtful, &mut encoded).map_err(io::Error::other)?;
        return out.write_all(&encoded);
    }
    written.map_err(io::Error::other)?;
    write_stream(state, EncodingForm::Plain, SHALLOW, out).1.map_err(io::Error::other)?;
    out.flush()
}

/// Reads a state that [`write_state`] of this build or an earlier one wrote.
///
/// # Errors
/// If `input` cannot be read, or does not contain a `T`.
pub(crate) fn read_state<T: DeserializeOwned + Send>(input: &mut dyn Read) -> io::Result<T> {
    read_whole(input, false)
}

/// `names_field`: whether an error has to name the field.
fn read_whole<T: DeserializeOwned + Send>(input: &mut dyn Read, names_field: bool) -> io::Result<T> {
    let mut first = read_chunk(input)?;
    if skipped::is_surveying() {
        input.read_to_end(&mut first)?;
    }
    let mut failure = None;
    if first.len() < PIECE_BYTES || skipped::is_surveying() {
        match super::decode(&first) {
            // Only a stream knows in which field it fails.
            Err(error) if names_field => failure = Some(error),
            decoded => return decoded.map_err(io::Error::other),
        }
    }
    let mut decoded = None;
    decode_on_large_stack(first, input, &mut |input| decoded = Some(decode_stream(input, names_field)));
    let state = decoded.expect("the state was decoded, or could not be").map_err(io::Error::other)?;
    // A start makes only the first attempt, so a success on another thread does not count.
    failure.map_or(Ok(state), |error| Err(io::Error::other(error)))
}

/// Calls `decode` with the whole input, of which `first` has been read. The nesting depth is not known before the whole
/// state has been read, so `decode` runs on a thread with a large stack. If none can be started, it runs on this one.
fn decode_on_large_stack(first: Vec<u8>, input: &mut dyn Read, decode: &mut (dyn FnMut(&mut dyn Read) + Send)) {
    let (pieces, received) = sync_channel(PIECES_MAX);
    let mut unread = Unread::default();
    let not_read = scope(|scope| {
        let decode = &mut *decode;
        let unread = &mut unread;
        let work = move || {
            decode(&mut ChunkReader { received, piece: Vec::new(), read: 0 });
            *unread = Unread::take();
        };
        let Ok(reader) = spawn_with_large_stack(scope, Box::new(work)) else { return Some(first) };
        let mut next = Some(first);
        loop {
            let outcome = next.take().map_or_else(|| read_chunk(input), Ok);
            let is_last = outcome.as_ref().map_or(true, Vec::is_empty);
            // The decoder drops its receiver when it has the state, or cannot read it.
            if pieces.send(outcome).is_err() || is_last {
                break;
            }
        }
        drop(pieces);
        join(reader);
        None
    });
    unread.note();
    if let Some(first) = not_read {
        decode(&mut first.as_slice().chain(input));
    }
}

/// Reads the next piece. It is smaller than [`PIECE_BYTES`] only at the end.
fn read_chunk(input: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut piece = Vec::new();
    input.take(PIECE_BYTES as u64).read_to_end(&mut piece)?;
    Ok(piece)
}

/// The pieces that the reading thread sends to the decoding thread.
struct ChunkReader {
    received: Receiver<io::Result<Vec<u8>>>,
    piece: Vec<u8>,
    /// The number of bytes of `piece` that have been read.
    read: usize,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.read == self.piece.len() {
            let Ok(piece) = self.received.recv() else { return Ok(0) };
            self.piece = piece?;
            self.read = 0;
        }
        let count = (&self.piece[self.read..]).read(buffer)?;
        self.read += count;
        Ok(count)
    }
}

fn decode_stream<T: DeserializeOwned>(input: &mut dyn Read, names_field: bool) -> Result<T, decode::Error> {
    let mut loans = Loans::default();
    let mut reader = Reader::<true>(open_stream(input)?.with_loans(&mut loans));
    T::deserialize(&mut reader).map_err(|error| if names_field { reader.0.name_field_in(error) } else { error })
}

fn open_stream(input: &mut dyn Read) -> Result<Tokens<'_>, decode::Error> {
    let mut input = BufReader::new(input);
    let first = input.fill_buf().map_err(decode::Error::InvalidDataRead)?.first().copied();
    if first != Some(NOT_PLAIN) {
        return Ok(Tokens::from_stream(input, Dialect::Plain, DEPTH_MAX));
    }
    let mut head = [0; 2];
    input.read_exact(&mut head).map_err(decode::Error::InvalidDataRead)?;
    Ok(Tokens::from_stream(input, dialect_of(head[1])?, DEPTH_MAX))
}

/// Reads a state and checks that it equals the one that was written. Writing it again must give the same bytes, apart
/// from the order of the items in lists and maps.
///
/// # Errors
/// The errors of [`read_state`], and an error if the state that was read differs from the one that was written.
pub(crate) fn check<T: Serialize + DeserializeOwned + Send + 'static>(input: &mut dyn Read) -> io::Result<()> {
    check_with(input, |input| Ok(Box::new(read_whole::<T>(input, true)?)))
}

fn check_with(input: &mut dyn Read, read: fn(&mut dyn Read) -> io::Result<Box<dyn Encodable>>) -> io::Result<()> {
    let mut seen = FingerprintReader { input, fingerprint: Fingerprint::with_fields(), head: [0; 2], read: 0 };
    let mut state = read(&mut seen).map_err(|error| io::Error::new(error.kind(), Undecodable(error)))?;
    io::copy(&mut seen, &mut io::sink())?;
    let expected = seen.fingerprint;
    let head = seen.head;
    let mut found = reencoded_hash(&*state, head, SHALLOW);
    if found.is_none() {
        // The state may be nested too deeply for this thread.
        let state = &mut *state;
        found = on_large_stack(move || reencoded_hash(&*state, head, DEPTH_MAX))?;
    }
    let field = match &found {
        Some(found) if found.end() == expected.end() => return Ok(()),
        Some(found) => found.differing_field(&expected),
        None => None,
    };
    let place = match field {
        Some(field) => format!(", with other values in the field `{field}`"),
        None => String::new(),
    };
    Err(io::Error::other(format!(
        "it is read back as another state{place}; check its serde attributes, such as skip_serializing_if without the default \
         that belongs to it"
    )))
}

/// The error of a [`check`] that has decoded no state at all.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct Undecodable(io::Error);

/// Returns whether a [`check`] has failed because it could decode no state, and not because it has read another one.
pub(crate) fn is_undecodable(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<Undecodable>())
}

/// Encodes a state again and returns the hash of that encoding, or `None` if the state cannot be encoded. `head`, the
/// first two bytes of the original encoding, selects the form of encoding.
fn reencoded_hash(state: &dyn Writable, head: [u8; 2], depth_max: u16) -> Option<Fingerprint> {
    let mut fingerprint = Fingerprint::with_fields();
    let form = match head {
        [NOT_PLAIN, EXACT] => EncodingForm::Exact,
        [NOT_PLAIN, READABLE] => EncodingForm::Readable,
        _ => EncodingForm::Plain,
    };
    if form != EncodingForm::Plain {
        fingerprint.write_all(&head).ok()?;
    }
    write_stream(state, form, depth_max, &mut fingerprint).1.ok()?;
    fingerprint.end()?;
    Some(fingerprint)
}

/// Computes the fingerprint of the bytes that are read through it.
struct FingerprintReader<'a> {
    input: &'a mut dyn Read,
    fingerprint: Fingerprint,
    /// The first two bytes of the input.
    head: [u8; 2],
    /// The number of bytes of `head` that have been read.
    read: usize,
}

impl Read for FingerprintReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        for (place, byte) in self.head[self.read..].iter_mut().zip(&buffer[..count]) {
            *place = *byte;
            self.read += 1;
        }
        self.fingerprint.write_all(&buffer[..count])?;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[test]
    fn check_fails_although_only_its_first_attempt_does() {
        thread_local!(static FAILS: std::cell::Cell<bool> = const { std::cell::Cell::new(false) });
        #[derive(Serialize, Deserialize)]
        struct Moody(#[serde(deserialize_with = "read")] u8);
        fn read<'de, D: serde::Deserializer<'de>>(from: D) -> Result<u8, D::Error> {
            if FAILS.get() { Err(serde::de::Error::custom("not on this thread")) } else { u8::deserialize(from) }
        }
        FAILS.set(true);
        assert!(is_undecodable(&check::<Moody>(&mut [7].as_slice()).unwrap_err()));
    }

    #[test]
    fn failed_check_names_the_field_that_has_the_wrong_type() {
        #[derive(Clone, Serialize, Deserialize)]
        struct Order {
            id: u64,
            #[serde(serialize_with = "as_text")]
            total: u64,
        }
        fn as_text<S: serde::Serializer>(total: &u64, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_str(total)
        }
        for count in [1, PIECE_BYTES] {
            let saved = crate::encoding::encode_to_vec(&vec![Order { id: 1, total: 2 }; count]).unwrap();
            let error = check::<Vec<Order>>(&mut saved.as_slice()).unwrap_err();
            assert!(error.to_string().ends_with("in or after the field `total`"), "{error}");
            assert!(is_undecodable(&error));
        }
    }
}
