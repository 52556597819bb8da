//! Encodes client requests and their answers as payloads. Each item is its length, followed by its bytes.

use bytes::Bytes;

use super::frame::FrameWriter;
use super::payload::{PayloadReader, check_count, write_varint};
use super::{DecodeError, EncodeError, HEADER_BYTES_MAX, REQUESTS_MAX};
use crate::encoding::{decode_record, encode_to_vec};
use crate::envelope::ForwardError;

/// Each outcome is preceded by a number. This bit of it is set if the outcome is an error. The other bits hold the
/// length.
const ERROR: u64 = 1;

pub(super) fn write_requests(requests: &[Bytes], frame: &mut FrameWriter<'_>) -> Result<(), EncodeError> {
    frame.reserve(requests.iter().map(|request| request.len() + 1).sum())?;
    for request in requests {
        write_varint(frame.payload(), request.len() as u64);
        frame.payload().extend_from_slice(request);
    }
    Ok(())
}

pub(super) fn read_requests(count: u32, payload: &[u8]) -> Result<Vec<Bytes>, DecodeError> {
    let copy = copy_payload(payload, count)?;
    let mut region = PayloadReader::new(&copy, count)?;
    let mut requests = Vec::with_capacity(usize::try_from(count).unwrap_or(0));
    for _ in 0..count {
        let length = region.read_varint()?;
        requests.push(copy.slice_ref(region.take(length)?));
    }
    region.finish()?;
    Ok(requests)
}

/// Copies the payload once, so that all items read from it share one allocation. Fails, before it copies, if `count`
/// is too large for the payload or for any message.
fn copy_payload(payload: &[u8], count: u32) -> Result<Bytes, DecodeError> {
    check_count(payload, count, REQUESTS_MAX).map(|()| Bytes::copy_from_slice(payload))
}

pub(super) fn write_outcomes(
    outcomes: &[Result<Bytes, ForwardError>],
    frame: &mut FrameWriter<'_>,
) -> Result<(), EncodeError> {
    frame.reserve(outcomes.iter().map(|outcome| 1 + outcome.as_ref().map_or(0, Bytes::len)).sum())?;
    for outcome in outcomes {
        match outcome {
            Ok(answer) => {
                write_varint(frame.payload(), (answer.len() as u64) << 1);
                frame.payload().extend_from_slice(answer);
            }
            Err(error) => {
                let bytes = encode_to_vec(error).expect("a small enum can be encoded");
                write_varint(frame.payload(), (bytes.len() as u64) << 1 | ERROR);
                frame.payload().extend_from_slice(&bytes);
            }
        }
    }
    Ok(())
}

pub(super) fn read_outcomes(count: u32, payload: &[u8]) -> Result<Vec<Result<Bytes, ForwardError>>, DecodeError> {
    let copy = copy_payload(payload, count)?;
    let mut region = PayloadReader::new(&copy, count)?;
    let mut outcomes = Vec::with_capacity(usize::try_from(count).unwrap_or(0));
    for _ in 0..count {
        let tag = region.read_varint()?;
        let bytes = region.take(tag >> 1)?;
        outcomes.push(if tag & ERROR == 0 {
            Ok(copy.slice_ref(bytes))
        } else if bytes.len() > HEADER_BYTES_MAX {
            Err(ForwardError::Unknown)
        } else {
            // A newer build may send errors that this one does not know. Report those as unknown, which promises
            // nothing about whether the request was applied.
            Err(decode_record(bytes).unwrap_or(ForwardError::Unknown))
        });
    }
    region.finish()?;
    Ok(outcomes)
}
