//! Checks that a member's apply record follows the last real commit of its register.
//!
//! The error of a failed commit says what the record may count as applied. The member stores that text in the record, as the reason for
//! its stop. So the next start can compare the two, whatever a power loss has done to the journal meanwhile.

use std::io::{self, ErrorKind};
use std::path::Path;

use raft_actor::internal::disk::Disk;
use serde::Deserialize;

const RECORD: &str = "/data/snapshots/1/written-apply-limit.tmp";
const BOUNDS: &str = "; the last applied entry must be in [";

#[derive(Default, Deserialize)]
struct ApplyRecord {
    applied: u64,
    stop: Option<Stop>,
}

#[derive(Deserialize)]
struct Stop {
    reason: String,
}

/// Follows the commands and commits of one run.
#[derive(Debug)]
pub(super) struct RecordCheck {
    /// What earlier runs have applied stays in the record, even if the journal has lost it.
    applied_before: u64,
    last_committed: u64,
    first_uncommitted: Option<u64>,
}

impl RecordCheck {
    /// Checks the record that an earlier run has left.
    pub(super) fn open(disk: &dyn Disk, last_committed: u64) -> Self {
        let ApplyRecord { applied, stop } = read_record(disk).unwrap_or(ApplyRecord { applied: u64::MAX, stop: None });
        if let Some((min, max)) = stop.and_then(|stop| bounds_in(&stop.reason)) {
            assert!(min <= applied, "the apply record ends at {applied}, but entry {min} was committed");
            assert!(applied <= max, "the apply record ends at {applied}, but nothing after {max} was committed");
        }
        Self { applied_before: applied, last_committed, first_uncommitted: None }
    }

    pub(super) fn on_command(&mut self, index: u64) {
        self.first_uncommitted.get_or_insert(index);
    }

    /// Passes on the outcome of a commit whose last command is `last`.
    pub(super) fn on_commit(&mut self, last: u64, outcome: io::Result<()>) -> io::Result<()> {
        let min = std::mem::replace(&mut self.last_committed, last);
        let max = self.first_uncommitted.take().map_or(u64::MAX, |first| self.applied_before.max(first - 1));
        outcome.map_err(|error| io::Error::new(error.kind(), format!("{error}{BOUNDS}{min}, {max}]")))
    }
}

fn bounds_in(reason: &str) -> Option<(u64, u64)> {
    let (min, max) = reason.split_once(BOUNDS)?.1.split_once(']')?.0.split_once(", ")?;
    min.parse().ok().zip(max.parse().ok())
}

/// Returns `None` if the disk fails or the record is damaged.
fn read_record(disk: &dyn Disk) -> Option<ApplyRecord> {
    let file = match disk.open(Path::new(RECORD)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Some(ApplyRecord::default()),
        opened => opened.ok()?,
    };
    let mut bytes = vec![0; usize::try_from(file.length().ok()?).ok()?];
    file.read_at(&mut bytes, 0).ok()?;
    let (content, _) = bytes.split_last_chunk().filter(|(rest, crc)| crc32fast::hash(rest).to_le_bytes() == **crc)?;
    Some(rmp_serde::from_slice(content.strip_prefix(b"raft-ap\n")?).expect("the record has its documented fields"))
}
