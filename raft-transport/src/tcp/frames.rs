//! Splits a stream into frames. The memory for a frame grows with the data that has arrived.

use std::io;

use bytes::{Buf, BytesMut};
use raft_actor::internal::frame::LENGTH_BYTES;
use tokio_util::codec::Decoder;

use super::receive::READ_BUFFER_BYTES;

/// Splits a stream into frames of at most this size, and removes their length fields.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FrameDecoder {
    bytes_max: usize,
}

/// The result of looking for the next frame in a buffer of received bytes.
#[derive(Debug)]
pub(super) enum FrameSplitResult {
    /// A complete frame, removed from the buffer.
    Whole(BytesMut),
    /// An incomplete frame, and the number of further bytes to reserve in the buffer. The length field could be wrong,
    /// so this is at most the size of a small buffer or twice the data that has arrived.
    Part(usize),
}

/// The error for a frame that is longer than allowed.
#[derive(Debug, thiserror::Error)]
#[error("a frame of {bytes} bytes, of which {bytes_max} are allowed")]
pub(crate) struct FrameTooLarge {
    bytes: usize,
    bytes_max: usize,
}

impl FrameDecoder {
    pub(crate) fn new(frame_bytes_max: u32) -> Self {
        Self { bytes_max: usize::try_from(frame_bytes_max).unwrap_or(usize::MAX) }
    }

    pub(super) fn split_frame(self, buffer: &mut BytesMut) -> Result<FrameSplitResult, FrameTooLarge> {
        let Some(length) = buffer.first_chunk::<LENGTH_BYTES>() else {
            return Ok(FrameSplitResult::Part(READ_BUFFER_BYTES));
        };
        let bytes = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        if bytes > self.bytes_max {
            return Err(FrameTooLarge { bytes, bytes_max: self.bytes_max });
        }
        let missing = bytes.saturating_add(LENGTH_BYTES).saturating_sub(buffer.len());
        if missing > 0 {
            return Ok(FrameSplitResult::Part(missing.min(buffer.len().max(READ_BUFFER_BYTES))));
        }
        buffer.advance(LENGTH_BYTES);
        Ok(FrameSplitResult::Whole(buffer.split_to(bytes)))
    }
}

impl Decoder for FrameDecoder {
    type Item = BytesMut;
    type Error = io::Error;

    fn decode(&mut self, buffer: &mut BytesMut) -> io::Result<Option<BytesMut>> {
        match self.split_frame(buffer).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))? {
            FrameSplitResult::Whole(frame) => Ok(Some(frame)),
            FrameSplitResult::Part(room) => {
                buffer.reserve(room);
                Ok(None)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_buffer_grows_with_received_bytes_only() {
        let announced = 32 << 20;
        let mut frames = FrameDecoder::new(32 << 20);
        let mut buffer = BytesMut::from(&u32::to_be_bytes(announced)[..]);
        loop {
            let arrived = buffer.len();
            match frames.decode(&mut buffer).expect("not too large") {
                Some(frame) => break assert_eq!(frame.len(), 32 << 20),
                None => assert!(buffer.capacity() <= 4 * arrived.max(READ_BUFFER_BYTES), "{arrived}"),
            }
            let room = (buffer.capacity() - buffer.len()).min((32 << 20) + LENGTH_BYTES - buffer.len());
            buffer.resize(buffer.len() + room, 7);
        }
        assert!(buffer.is_empty());
    }

    #[test]
    fn frames_are_split_and_refused_by_length() {
        let mut frames = FrameDecoder::new(3);
        let mut buffer = BytesMut::from(&[0, 0, 0, 2, 8, 9, 0, 0, 0, 0, 0, 0, 0, 4][..]);
        assert_eq!(frames.decode(&mut buffer).unwrap().unwrap(), [8, 9][..]);
        assert_eq!(frames.decode(&mut buffer).unwrap().unwrap(), [][..]);
        let refused = frames.decode(&mut buffer).unwrap_err();
        assert!(refused.get_ref().is_some_and(|error| error.is::<FrameTooLarge>()));
    }
}
