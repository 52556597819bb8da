//! One file of the log.
//!
//! A segment has a number that is never used again. The number is part of the file's name, and is stored as the epoch
//! in each record. This distinguishes the segment's records from those of the file's earlier use, and from those of a
//! renamed file. A file gets its name only after its first batch, which restates all groups, is durable. So a segment
//! without a valid beginning is damaged.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::log_storage::disk::DiskFile;

/// Format version of all files of the log.
pub(super) const FORMAT_VERSION: u32 = 1;

/// An open segment, shared by the writer, the index and the readers. It can be recycled once only the writer refers to
/// it.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) number: u32,
    pub(super) path: PathBuf,
    pub(super) file: Box<dyn DiskFile>,
}

/// The payload of the first record of a segment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SegmentHeader {
    /// Format version of this segment.
    pub(super) version: u32,
    /// Number of the segment's first batch, counted from the beginning of the log.
    pub(super) first_batch: u64,
    /// Offset at which the previous segment ends; everything after it is ignored. `None` for the first segment of a
    /// log. If there are segments before that one, they are not part of the log.
    pub(super) previous_end: Option<u32>,
    /// Number of records with the state of a group that follow this record.
    pub(super) groups: u64,
}

const PREFIX: &str = "segment-";
const SPARE_PREFIX: &str = "spare-";
const ASIDE_PREFIX: &str = "damaged-";
const SUFFIX: &str = ".wal";

/// The temporary file name of the next segment while it is prepared.
pub(super) const NEXT_NAME: &str = "next.tmp";
/// The name of the file whose space is kept for a full disk.
pub(super) const RESERVE_NAME: &str = "reserve.wal";

/// The kinds of files in the directory, by their names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WalFileName {
    /// The segment with this number.
    Segment(u32),
    /// A file that can be reused, with its last number as a segment.
    Spare(u32),
    /// A damaged segment with this number, set aside when the log was repaired.
    Aside(u32),
    /// A temporary file that was not completed.
    Temporary,
    /// A file that does not belong to the log.
    Foreign,
}

impl WalFileName {
    pub(super) fn parse(name: &str) -> Self {
        if Path::new(name).extension().is_some_and(|extension| extension == "tmp") {
            return Self::Temporary;
        }
        // Accept only the exact name. For example, `segment-1.wal` does not belong to the log.
        let number = |prefix| -> Option<u32> { name.strip_prefix(prefix)?.strip_suffix(SUFFIX)?.parse().ok() };
        if let Some(number) = number(PREFIX).filter(|number| segment_name(*number) == name) {
            return Self::Segment(number);
        }
        if let Some(number) = number(ASIDE_PREFIX).filter(|number| set_aside_name(*number) == name) {
            return Self::Aside(number);
        }
        number(SPARE_PREFIX).filter(|number| spare_name(*number) == name).map_or(Self::Foreign, Self::Spare)
    }
}

pub(super) fn segment_name(number: u32) -> String {
    format!("{PREFIX}{number:010}{SUFFIX}")
}

pub(super) fn spare_name(number: u32) -> String {
    format!("{SPARE_PREFIX}{number:010}{SUFFIX}")
}

pub(super) fn set_aside_name(number: u32) -> String {
    format!("{ASIDE_PREFIX}{number:010}{SUFFIX}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mutated_names_are_foreign_or_exact() {
        let samples = [segment_name(7), spare_name(u32::MAX), set_aside_name(40), NEXT_NAME.to_owned()];
        let mut numbered = 0;
        for bytes in crate::fuzz::mutations(&samples.each_ref().map(String::as_bytes)) {
            let exact = match WalFileName::parse(&String::from_utf8_lossy(&bytes)) {
                WalFileName::Segment(number) => segment_name(number),
                WalFileName::Spare(number) => spare_name(number),
                WalFileName::Aside(number) => set_aside_name(number),
                WalFileName::Temporary | WalFileName::Foreign => continue,
            };
            assert_eq!(exact.into_bytes(), bytes);
            numbered += 1;
        }
        assert!(numbered > 0);
    }
}
