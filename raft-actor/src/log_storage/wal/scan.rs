//! Reads the records of one segment in order, and verifies each.
//!
//! It reads the file in pieces. Memory for a record is allocated only after its header was verified.

use std::sync::Arc;

use super::record::{self, HEADER_BYTES, RecordHeader};
use super::segment::Segment;
use crate::log_storage::LogError;
use crate::log_storage::error::io_error;

/// Number of bytes that are read with one call.
const WINDOW_BYTES: usize = 1 << 20;

/// Reads a segment from front to back.
#[derive(Debug)]
pub(super) struct SegmentScanner {
    segment: Arc<Segment>,
    length: u64,
    window: Vec<u8>,
    window_start: u64,
}

/// Where the valid records of a segment end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SegmentTail {
    /// Offset after the last valid record.
    pub(super) end: u64,
    /// Offset at which the last batch begins.
    pub(super) batch_start: u64,
    /// Number of the last batch within the segment.
    pub(super) batch: u32,
    /// Whether the last batch is complete: its final record was found.
    pub(super) is_complete: bool,
    /// The header of the last valid record.
    pub(super) last: RecordHeader,
}

impl SegmentTail {
    /// Returns the number of the only batch that the next record can belong to.
    pub(super) const fn next_batch(&self) -> u32 {
        if self.is_complete { self.batch + 1 } else { self.batch }
    }
}

impl SegmentScanner {
    pub(super) fn new(segment: &Arc<Segment>) -> Result<Self, LogError> {
        let length = segment.file.length().map_err(io_error("measure", &segment.path))?;
        Ok(Self { segment: Arc::clone(segment), length, window: Vec::new(), window_start: 0 })
    }

    /// Returns a scanner of `segment`. Keeps the one in `open`, with its buffer, if that reads the same segment.
    pub(super) fn reuse<'a>(open: &'a mut Option<Self>, segment: &Arc<Segment>) -> Result<&'a mut Self, LogError> {
        let same = open.take().filter(|scanner| scanner.segment.number == segment.number);
        Ok(open.insert(same.map_or_else(|| Self::new(segment), Ok)?))
    }

    /// Returns the length of the file in bytes.
    pub(super) const fn length(&self) -> u64 {
        self.length
    }

    /// Reads record after record and passes each to `take`. Stops at `limit`, or where no valid record follows. Returns
    /// `None` if not even the first record is valid.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or if `take` returns an error.
    pub(super) fn for_each_record(
        &mut self,
        limit: u64,
        mut take: impl FnMut(u32, &RecordHeader, &[u8]) -> Result<(), LogError>,
    ) -> Result<Option<SegmentTail>, LogError> {
        let mut tail: Option<SegmentTail> = None;
        loop {
            let (offset, batch) = tail.map_or((0, 0), |tail| (tail.end, tail.next_batch()));
            if offset >= limit {
                return Ok(tail);
            }
            let Ok(place) = u32::try_from(offset) else { return Ok(tail) };
            let Some((header, payload)) = self.record(place)? else { return Ok(tail) };
            if header.batch != batch {
                return Ok(tail);
            }
            take(place, &header, payload)?;
            let batch_start = tail.filter(|tail| !tail.is_complete).map_or(offset, |tail| tail.batch_start);
            let end = offset + header.record_bytes();
            tail = Some(SegmentTail { end, batch_start, batch, is_complete: header.is_last(), last: header });
        }
    }

    /// Reads the record at offset `place`. Returns `None` if there is no valid one.
    pub(super) fn record(&mut self, place: u32) -> Result<Option<(RecordHeader, &[u8])>, LogError> {
        let offset = u64::from(place);
        let epoch = self.segment.number;
        let Some(header) = RecordHeader::decode(self.bytes(offset, HEADER_BYTES)?, place) else { return Ok(None) };
        let length = header.length as usize;
        let available = self.length.saturating_sub(offset);
        if header.epoch != epoch || u64::from(header.length) + HEADER_BYTES as u64 > available {
            return Ok(None);
        }
        let record = self.bytes(offset, HEADER_BYTES + length)?;
        let payload = record.get(HEADER_BYTES..).unwrap_or_default();
        Ok(header.matches_payload(payload).then_some((header, payload)))
    }

    /// Returns the offset of the first header at or after `from` that was written to this segment in batch `batch` or a
    /// later one.
    ///
    /// The header need not follow any other record. It proves that all batches before its own were durable, because a
    /// batch is written only after the sync of the previous one.
    pub(super) fn find_batch(&mut self, from: u64, batch: u32) -> Result<Option<u64>, LogError> {
        let epoch = self.segment.number;
        let mut offset = from.next_multiple_of(8);
        while offset + HEADER_BYTES as u64 <= self.length {
            let bytes = self.bytes(offset, WINDOW_BYTES)?;
            let places = bytes.len().saturating_sub(HEADER_BYTES - 1).div_ceil(8);
            if places == 0 {
                break;
            }
            for place in (0..places).map(|place| place * 8) {
                let candidate = &bytes[place..];
                if !record::may_be_header(candidate, epoch) {
                    continue;
                }
                let at = offset + place as u64;
                let header = u32::try_from(at).ok().and_then(|at| RecordHeader::decode(candidate, at));
                if header.is_some_and(|header| header.batch >= batch) {
                    return Ok(Some(at));
                }
            }
            offset += places as u64 * 8;
        }
        Ok(None)
    }

    /// Returns `length` bytes at `offset`, or fewer if the file ends before.
    pub(super) fn bytes(&mut self, offset: u64, length: usize) -> Result<&[u8], LogError> {
        let available = usize::try_from(self.length.saturating_sub(offset)).unwrap_or(usize::MAX);
        let length = length.min(available);
        let window_end = self.window_start + self.window.len() as u64;
        if offset < self.window_start || offset + length as u64 > window_end {
            self.window.resize(length.max(WINDOW_BYTES).min(available), 0);
            let read = self.segment.file.read_at(&mut self.window, offset);
            let read = read.map_err(io_error("read", &self.segment.path))?;
            self.window.truncate(read);
            self.window_start = offset;
        }
        let start = usize::try_from(offset - self.window_start).unwrap_or(usize::MAX).min(self.window.len());
        let end = start.saturating_add(length).min(self.window.len());
        Ok(&self.window[start..end])
    }
}
