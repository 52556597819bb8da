//! The segment that records are written to.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use super::batch::{RecordBatch, RecordContentFields};
use super::files::{SpareFile, WalDirectory};
use super::index::WalIndex;
use super::record::{HEADER_BYTES, LAST, RecordHeader, RecordKind};
use super::segment::{FORMAT_VERSION, Segment, SegmentHeader};
use crate::encoding::encode_to_vec;
use crate::log_storage::LogError;
use crate::log_storage::disk::DiskFile;
use crate::log_storage::error::{io_error, is_out_of_space_error};

/// How far zeros are written ahead of small batches, at least. A sync into blocks that were written before takes much less time
/// than a sync that makes the file grow. The next sync also waits for the zeros, so more of them would be a longer pause.
const ZERO_AHEAD_BYTES: u64 = 256 << 10;
/// The zeros also suffice for this many further batches of the same size.
const ZERO_AHEAD_BATCHES: u64 = 8;
/// Minimum size of a large batch, in bytes. A large batch makes the file grow, because writing its bytes twice would take longer.
const SMALL_BATCH_BYTES: usize = 128 << 10;

/// A buffer of zeros. Files are filled with zeros in pieces of at most this size.
pub(super) static ZEROS: [u8; 256 << 10] = [0; 256 << 10];

/// The last segment of the log, and where to write next.
#[derive(Debug)]
pub(super) struct ActiveSegment {
    pub(super) segment: Arc<Segment>,
    /// Length of the file in bytes. All of them were written before, as zeros or when the file was an earlier segment.
    pub(super) length: u64,
    /// Offset after the last record.
    pub(super) end: u64,
    /// Number of the segment's first batch, counted from the beginning of the log.
    pub(super) first_batch: u64,
    /// Number of the next batch, counted within the segment.
    pub(super) next_batch: u32,
    /// The resource that the operating system has refused, if any. The log then writes only what is necessary, and
    /// nothing in advance.
    pub(super) shortage: MissingResource,
}

/// A resource that the operating system has refused to a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum MissingResource {
    /// No resource was refused.
    #[default]
    None,
    /// The disk has no more space.
    Disk,
    /// The file may not grow beyond this many bytes.
    FileSize(u64),
}

impl MissingResource {
    /// Returns which resource was short when a write failed with `error`. `bytes` is the largest size that the file can
    /// have.
    fn of(error: &LogError, bytes: u64) -> Self {
        match error {
            LogError::Io { source, .. } if source.kind() == ErrorKind::FileTooLarge => Self::FileSize(bytes),
            _ => Self::Disk,
        }
    }
}

/// How a new segment continues the log.
#[derive(Debug, Clone, Copy)]
pub(super) struct SegmentContinuation {
    /// The number of the new segment.
    pub(super) number: u32,
    /// The offset at which the previous segment ends, if there is one.
    pub(super) previous_end: Option<u32>,
    /// The number of the new segment's first batch, counted from the beginning of the log.
    pub(super) first_batch: u64,
}

/// A record to copy from an old segment: the fields of its header that describe the content, and its payload.
pub(super) type RecordToCopy = (RecordContentFields, Vec<u8>);

impl ActiveSegment {
    /// Creates a segment with two batches: the encoded `beginning`, and one with the records `carried`. Returns the
    /// segment and the second batch in encoded form. Both are durable before the file gets its final name.
    pub(super) fn begin(
        files: &WalDirectory,
        spare: Option<SpareFile>,
        link: SegmentContinuation,
        beginning: &[u8],
        carried: &[RecordToCopy],
    ) -> Result<(Self, Vec<u8>), LogError> {
        let prepared = Self::prepare(files, spare, link, beginning, carried)?;
        files.publish_next_segment(link.number)?;
        Ok(prepared)
    }

    /// Like [`begin`](Self::begin), but keeps the temporary name, so that the segment is not part of the log yet.
    pub(super) fn prepare(
        files: &WalDirectory,
        spare: Option<SpareFile>,
        link: SegmentContinuation,
        beginning: &[u8],
        carried: &[RecordToCopy],
    ) -> Result<(Self, Vec<u8>), LogError> {
        let path = files.segment_path(link.number);
        let too_large = |_| too_large(&path);
        let end = u64::from(u32::try_from(beginning.len()).map_err(too_large)?);
        let (file, length) = files.prepare_next_segment(spare)?;
        file.write_at(beginning, 0).map_err(io_error("write to", &path))?;
        let segment = Arc::new(Segment { number: link.number, path, file });
        let length = length.max(end);
        let first_batch = link.first_batch;
        let mut active = Self { segment, length, end, first_batch, next_batch: 1, shortage: MissingResource::None };
        let mut buffer = Vec::new();
        if !carried.is_empty() {
            active.encode(&mut buffer, &|batch| {
                carried.iter().for_each(|(label, payload)| batch.record(*label, payload));
            });
            match active.write(&buffer, 0)? {
                None => {}
                Some(no_room) => return Err(no_room),
            }
        }
        active.sync()?;
        Ok((active, buffer))
    }

    /// Encodes the next batch into `buffer`. `fill` adds its records. If it adds none, the buffer stays empty.
    pub(super) fn encode(&self, buffer: &mut Vec<u8>, fill: &dyn Fn(&mut RecordBatch<'_>)) {
        let mut batch = RecordBatch::begin(buffer, self.end, self.segment.number, self.next_batch);
        fill(&mut batch);
        batch.finish();
    }

    /// Returns whether a batch of this size fits into the segment, with space for the seal that ends the segment. The
    /// first batch of a segment may exceed `limit_bytes`.
    pub(super) fn has_space_for(&self, bytes: usize, limit_bytes: u64) -> bool {
        let end = self.end + bytes as u64 + HEADER_BYTES as u64;
        let limit_bytes = match self.shortage {
            MissingResource::FileSize(bytes) => limit_bytes.min(bytes),
            MissingResource::None | MissingResource::Disk => limit_bytes,
        };
        end <= limit_bytes || (self.next_batch == 1 && end <= u64::from(u32::MAX))
    }

    /// Writes an encoded batch. If the file has to grow, also writes zeros ahead of it, up to `limit_bytes`. Returns
    /// `Some` if there is no space for the batch, which is then not part of the log; see
    /// [`undo_partial_write`](Self::undo_partial_write).
    pub(super) fn write(&mut self, batch: &[u8], limit_bytes: u64) -> Result<Option<LogError>, LogError> {
        match self.segment.file.write_at(batch, self.end).map_err(io_error("write to", &self.segment.path)) {
            Err(error) if error.is_out_of_space() => return Ok(Some(error)),
            written => written?,
        }
        self.end += batch.len() as u64;
        self.next_batch += 1;
        if self.end > self.length {
            self.length = self.end;
            if batch.len() < SMALL_BATCH_BYTES && self.shortage == MissingResource::None {
                self.extend(ZERO_AHEAD_BYTES.max(ZERO_AHEAD_BATCHES * batch.len() as u64), limit_bytes)?;
            }
        }
        Ok(None)
    }

    /// Appends up to `bytes` zeros to the file, but not beyond `limit_bytes`. Returns whether the file has grown. If
    /// there is no space for the zeros, the log continues without them.
    pub(super) fn extend(&mut self, bytes: u64, limit_bytes: u64) -> Result<bool, LogError> {
        let before = self.length;
        match write_zeros(self.segment.file.as_ref(), &self.segment.path, before, bytes, limit_bytes) {
            Ok(length) => self.length = length,
            Err(error) if error.is_out_of_space() => self.mark_out_of_space(&error)?,
            Err(error) => return Err(error),
        }
        Ok(self.length > before)
    }

    /// Records that there was no space for zeros in advance, and frees the space of those that were written.
    pub(super) fn mark_out_of_space(&mut self, error: &LogError) -> Result<(), LogError> {
        let Segment { path, file, .. } = self.segment.as_ref();
        self.shortage = MissingResource::of(error, file.length().map_err(io_error("measure", path))?);
        crate::log::warn!(%error, "the log goes on without room prepared ahead; free space, or raise the quota");
        truncate(file.as_ref(), path, self.length)
    }

    /// Removes what was written of a batch of `batch_bytes` bytes that did not fit. The next batch gets the same
    /// number, so the remains of this one could otherwise be mistaken for a part of it.
    pub(super) fn undo_partial_write(&mut self, batch_bytes: usize, error: &LogError) -> Result<(), LogError> {
        let Segment { path, file, .. } = self.segment.as_ref();
        // If the file has reached its maximum size, recording that makes the log continue in the next segment.
        self.shortage = MissingResource::of(error, self.end);
        truncate(file.as_ref(), path, self.end)?;
        // Not every file system can truncate, so overwrite the remains with zeros.
        let left = file.length().map_err(io_error("measure", path))?.saturating_sub(self.end);
        write_zeros(file.as_ref(), path, self.end, left.min(batch_bytes as u64), u64::MAX)?;
        self.length = self.end;
        self.sync()
    }

    /// Shortens the file to `ahead` bytes after the last record.
    pub(super) fn shorten(&mut self, ahead: u64) -> Result<(), LogError> {
        let length = self.end + ahead;
        if length < self.length {
            self.segment.file.truncate(length).map_err(io_error("truncate", &self.segment.path))?;
            self.length = length;
        }
        Ok(())
    }

    pub(super) fn sync(&self) -> Result<(), LogError> {
        self.segment.file.sync_data().map_err(io_error("sync", &self.segment.path))
    }

    /// Returns how the next segment continues the log.
    pub(super) fn next_segment_link(&self) -> SegmentContinuation {
        SegmentContinuation {
            number: self.segment.number.checked_add(1).expect("four thousand million segments outlast any disk"),
            previous_end: Some(u32::try_from(self.end).expect("a batch beyond 4 GiB is refused")),
            first_batch: self.first_batch + u64::from(self.next_batch),
        }
    }
}

/// Frees the space after the first `length` bytes. Does nothing if even that needs space, as on copy-on-write file
/// systems.
fn truncate(file: &dyn DiskFile, path: &Path, length: u64) -> Result<(), LogError> {
    match file.truncate(length) {
        Err(error) if !is_out_of_space_error(&error) => Err(io_error("truncate", path)(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Appends up to `bytes` zeros to a file of the given `length`, but not beyond `limit_bytes`. Returns the new length.
pub(super) fn write_zeros(
    file: &dyn DiskFile,
    path: &Path,
    length: u64,
    bytes: u64,
    limit_bytes: u64,
) -> Result<u64, LogError> {
    let end = (length + bytes).min(limit_bytes);
    let mut at = length;
    while at < end {
        let count = usize::try_from(end - at).unwrap_or(usize::MAX).min(ZEROS.len());
        file.write_at(&ZEROS[..count], at).map_err(io_error("write to", path))?;
        at += count as u64;
    }
    Ok(at)
}

/// Writes a seal at the end of a segment. It says that another segment follows. If that one is missing, the log is
/// damaged.
pub(super) fn write_seal(segment: &Segment, end: u32, batch: u32) -> Result<(), LogError> {
    let header = RecordHeader {
        payload_crc: 0,
        length: 0,
        epoch: segment.number,
        batch,
        kind: RecordKind::Seal,
        flags: LAST,
        group: 0,
        term: 0,
        index: u64::from(segment.number) + 1,
    };
    match segment.file.write_at(&header.encode(end), u64::from(end)) {
        Ok(()) => segment.file.sync_data().map_err(io_error("sync", &segment.path)),
        // Ignore the lack of space. The log does not depend on the seal, the record that ends a segment, and the next
        // opening writes it again.
        Err(error) if is_out_of_space_error(&error) => Ok(()),
        Err(error) => Err(io_error("write to", &segment.path)(error)),
    }
}

/// Encodes the first batch of a segment: how the segment continues the log, and the state of all groups.
pub(super) fn encode_first_batch(link: SegmentContinuation, index: &WalIndex) -> Vec<u8> {
    let beginning = SegmentHeader {
        version: FORMAT_VERSION,
        first_batch: link.first_batch,
        previous_end: link.previous_end,
        groups: index.groups.len() as u64,
    };
    let encoded = encode_to_vec(&beginning).expect("numbers can be encoded");
    let mut buffer = Vec::new();
    let mut batch = RecordBatch::begin(&mut buffer, 0, link.number, 0);
    batch.record(RecordContentFields::for_segment(RecordKind::Segment, u64::from(link.number)), &encoded);
    for (id, group) in &index.groups {
        let encoded = encode_to_vec(&group.shape).expect("a shape is plain data");
        let label =
            RecordContentFields { group: id.get(), ..RecordContentFields::for_segment(RecordKind::GroupState, 0) };
        batch.record(label, &encoded);
    }
    batch.finish();
    buffer
}

/// Creates the error for a batch that does not fit into any segment.
pub(super) fn too_large(path: &Path) -> LogError {
    let source = std::io::Error::new(std::io::ErrorKind::FileTooLarge, "a batch of 4 GiB or more");
    LogError::Io { action: "write to", path: path.to_owned(), source }
}
