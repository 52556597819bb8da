//! The entry with which a leader tells a database what its commands do not say: the date, a random seed, and the leader's note.
//!
//! It also raises the group's versions, so that a migration and its version take effect in one transaction. Builds before
//! [revision](crate::revision) 3 stop at it. The layout is in `docs/internals/DISK_FORMAT.md`.

use std::time::Duration;

use bytes::{Buf, BufMut};
use raft_actor_core::LogIndex;

use super::tags::PREAMBLE;
use crate::state_machine::api::on_disk::Preamble;
use crate::state_machine::formats::versions::Versions;

/// Size of everything before the note.
pub(crate) const PREAMBLE_HEAD_BYTES: usize = 1 + 4 + 4 + 8 + 8 + 32;

/// A preamble as the log holds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PreambleEntry<'a> {
    pub(crate) versions: Versions,
    pub(crate) time_ms: u64,
    pub(crate) unix_ms: u64,
    /// The number of binary digits of [`Preamble::scarce_bytes`], or 0.
    pub(crate) scarcity: u8,
    pub(crate) seed: [u8; 32],
    pub(crate) note: &'a [u8],
}

impl<'a> PreambleEntry<'a> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut framed = vec![PREAMBLE];
        framed.put_u32_le(self.versions.commands);
        framed.put_u32_le(self.versions.revision);
        framed.put_u64_le(self.time_ms);
        framed.put_uint_le(self.unix_ms, 7);
        framed.put_u8(self.scarcity);
        [&framed[..], &self.seed, self.note].concat()
    }

    /// Reads what follows the first byte.
    pub(super) fn read(mut rest: &'a [u8]) -> Option<Self> {
        let versions = Versions { commands: rest.try_get_u32_le().ok()?, revision: rest.try_get_u32_le().ok()? };
        let time_ms = rest.try_get_u64_le().ok()?;
        let unix_ms = rest.try_get_uint_le(7).ok()?;
        let scarcity = rest.try_get_u8().ok()?;
        let (seed, note) = rest.split_first_chunk()?;
        Some(Self { versions, time_ms, unix_ms, scarcity, seed: *seed, note })
    }

    pub(crate) fn at(&self, index: LogIndex, is_first: bool, revision_before: u32) -> Preamble<'a> {
        Preamble {
            index,
            time: Duration::from_millis(self.time_ms),
            unix_time: Duration::from_millis(self.unix_ms),
            seed: self.seed,
            version: self.versions.commands,
            revision: self.versions.revision.max(revision_before),
            scarce_bytes: self.scarcity.checked_sub(1).and_then(|power| 1_u64.checked_shl(power.into())),
            is_first,
            note: self.note,
        }
    }
}
