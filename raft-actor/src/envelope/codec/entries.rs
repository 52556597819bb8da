//! Encodes log entries as the payload of an AppendEntries.
//!
//! The payload is a sequence of runs of entries with equal terms. A run starts with the difference between its term and
//! the previous one (for the first run, the term of `prev`) and its number of entries. Each entry follows as one
//! number, which holds its length and kind, and its bytes. Indexes are not written, because they follow from `prev`. So
//! the format *cannot express* a gap in the log or a falling term.

use std::ops::ControlFlow;

use raft_actor_core::{Configuration, Entries, EntryPacker, LogIndex, LogPosition, SameTermRun, Term};

use super::frame::FrameWriter;
use super::payload::{PayloadReader, write_varint};
use super::{CONFIGURATION_BYTES_MAX, DecodeError, EncodeError};
use crate::encoding::{decode_record, encode_to_vec};

/// Each entry is preceded by a number. This many of its lowest bits hold the entry's kind, and the other bits its
/// length.
const KIND_BITS: u32 = 2;
const COMMAND: u64 = 0;
const NOOP: u64 = 1;
const CONFIGURATION: u64 = 2;

pub(super) fn write(prev: LogPosition, entries: &Entries, frame: &mut FrameWriter<'_>) -> Result<(), EncodeError> {
    // A batch within the leader's size limit also fits into a frame, because that limit counts each entry as its bytes
    // plus 24. Encoded, an entry takes its bytes, at most 7 more, and its share of what is written once for entries of
    // equal terms.
    frame.reserve(entries.command_bytes() + entries.len())?;
    let mut previous = prev;
    for run in entries.runs() {
        let first = run.first();
        let not_consecutive = EncodeError::NotConsecutive { previous, found: first };
        let delta = first.term.get().checked_sub(previous.term.get()).ok_or(not_consecutive)?;
        if previous.index.get().checked_add(1) != Some(first.index.get()) {
            return Err(not_consecutive);
        }
        previous = run.last();
        let out = frame.payload();
        write_varint(out, delta);
        write_varint(out, run.count() as u64);
        match run {
            SameTermRun::Commands(_, commands) => {
                commands.iter().for_each(|command| write_entry(COMMAND, command, out))
            }
            SameTermRun::Noop(_) => write_entry(NOOP, &[], out),
            SameTermRun::Configuration(_, configuration) => {
                let bytes = encode_to_vec(configuration).expect("sets and maps of numbers and text can be encoded");
                write_entry(CONFIGURATION, &bytes, out);
            }
        }
    }
    Ok(())
}

fn write_entry(kind: u64, bytes: &[u8], out: &mut Vec<u8>) {
    write_varint(out, (bytes.len() as u64) << KIND_BITS | kind);
    out.extend_from_slice(bytes);
}

pub(super) fn read(prev: LogPosition, count: u32, mut region: PayloadReader<'_>) -> Result<Entries, DecodeError> {
    let mut left = u64::from(count);
    let Some(last) = prev.index.get().checked_add(left) else {
        return Err(DecodeError::Payload("the indexes exceed 64 bits"));
    };
    let mut packer = EntryPacker::with_capacity(usize::try_from(count).unwrap_or(0), region.remaining());
    let mut term = prev.term.get();
    let mut configuration_bytes = 0;
    while left > 0 {
        let delta = region.read_varint()?;
        term = term.checked_add(delta).ok_or(DecodeError::Payload("a term exceeds 64 bits"))?;
        let run = region.read_varint()?;
        if run == 0 || run > left {
            return Err(DecodeError::Payload("a run of terms is empty or longer than the batch"));
        }
        for _ in 0..run {
            let position = LogPosition::new(Term::new(term), LogIndex::new(last - left + 1));
            if read_entry(position, &mut region, &mut packer, &mut configuration_bytes)?.is_break() {
                // A leader with large batches may send this many configurations, and would repeat a refused message
                // for ever. The first entries alone are a valid AppendEntries, and the others count as lost.
                return Ok(packer.finish());
            }
            left -= 1;
        }
    }
    region.finish()?;
    Ok(packer.finish())
}

/// Adds the next entry to `packer`. Breaks instead if `configuration_bytes`, the size of the configurations that were
/// read, would exceed its limit.
fn read_entry(
    position: LogPosition,
    region: &mut PayloadReader<'_>,
    packer: &mut EntryPacker,
    configuration_bytes: &mut usize,
) -> Result<ControlFlow<()>, DecodeError> {
    let tag = region.read_varint()?;
    let length = tag >> KIND_BITS;
    let kind = tag & ((1 << KIND_BITS) - 1);
    let bytes = region.take(length)?;
    match kind {
        COMMAND => packer.at(position).copy(bytes),
        NOOP if bytes.is_empty() => packer.noop(position),
        NOOP => return Err(DecodeError::Payload("a no-op carries bytes")),
        CONFIGURATION if bytes.len() > CONFIGURATION_BYTES_MAX => {
            return Err(DecodeError::Payload("a configuration is too large"));
        }
        CONFIGURATION => {
            *configuration_bytes += bytes.len();
            if *configuration_bytes > CONFIGURATION_BYTES_MAX {
                return Ok(ControlFlow::Break(()));
            }
            match decode_record::<Configuration>(bytes) {
                Ok(configuration) => packer.configuration(position, configuration),
                Err(_) => return Err(DecodeError::Payload("a configuration that is none")),
            }
        }
        _ => return Err(DecodeError::Payload("an entry of a kind that this build does not know")),
    }
    Ok(ControlFlow::Continue(()))
}
