//! The entry with which a leader tells a database what its commands do not say: the date, a random seed, and the leader's note.
//!
//! It also raises the group's versions, so that a migration and its version take effect in one transaction. Builds before
//! [revision](crate::state_machine::Versions) 3 stop at it. The layout is in `docs/internals/DISK_FORMAT.md`.

use std::time::Duration;

use bytes::{Buf, BufMut};
use raft_actor_core::LogIndex;

use crate::state_machine::Versions;

/// The first byte of the entry. The lower values belong to [commands](crate::state_machine::command).
const PREAMBLE: u8 = 3;
/// Size of everything before the note.
pub(crate) const PREAMBLE_HEAD_BYTES: usize = 1 + 4 + 4 + 8 + 8 + 32;

/// What a leader tells a state machine [on disk](super::OnDisk::apply_preamble) before its commands.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Preamble<'a> {
    /// The index of the entry.
    pub index: LogIndex,
    /// The [log time](crate::ApplyContext::time) of the entry.
    pub time: Duration,
    /// The leader's time since 1970 at that log time. Add the log time that has passed since, to get the date of a command.
    pub unix_time: Duration,
    /// Random bytes from the leader's operating system.
    pub seed: [u8; 32],
    /// The [version](crate::StateMachine::version) that the group begins to use, or 0 if the version stays.
    pub version: u32,
    /// The [revision](crate::revision) that the group uses from this entry on.
    pub revision: u32,
    /// The leader's free space, rounded down to a power of two, if its disk is so low that a deletion might fill it. Only a machine that
    /// [plans its space](super::MachineStart::plan_space) gets this.
    pub scarce_bytes: Option<u64>,
    /// Whether no command and no log time has come before.
    pub is_first: bool,
    /// The leader's [note](super::OnDisk::preamble_note). It is empty if the entry only renews the date and the seed.
    pub note: &'a [u8],
}

/// What a state machine has made of a [`Preamble`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PreambleOutcome {
    /// The version that the state has reached: that of the preamble, or a lower one if a migration was refused. The next leader then
    /// tries again.
    pub version: u32,
    /// Whether later builds may be unable to apply the entries before this one. The member then replaces them by a snapshot.
    pub ends_replay: bool,
}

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

    /// Returns `None` if the entry is of another kind.
    pub(crate) fn decode(framed: &'a [u8]) -> Option<Self> {
        let mut rest = framed.strip_prefix(&[PREAMBLE])?;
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

impl<'a> Preamble<'a> {
    /// Creates the preamble at this index and at log time zero, for a unit test. It is the first one if the index is 1.
    pub fn for_test(index: u64, unix_time: Duration, version: u32, note: &'a [u8]) -> Self {
        let seed = std::array::from_fn(|at| index.to_le_bytes()[at % 8]);
        Self {
            index: LogIndex::new(index),
            time: Duration::ZERO,
            unix_time,
            seed,
            version,
            revision: crate::revision::NEWEST,
            scarce_bytes: None,
            is_first: index == 1,
            note,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::command;

    #[test]
    fn preamble_has_its_documented_bytes_and_is_no_command() {
        let versions = Versions { commands: 2, revision: 3 };
        let entry = PreambleEntry { versions, time_ms: 5, unix_ms: 6, scarcity: 0, seed: [7; 32], note: b"note" };
        let framed = entry.encode();
        let numbers = b"\x03\x02\0\0\0\x03\0\0\0\x05\0\0\0\0\0\0\0\x06\0\0\0\0\0\0\0";
        assert_eq!(framed, [&numbers[..], &[7; 32], b"note"].concat());
        assert_eq!(PreambleEntry::decode(&framed), Some(entry));
        assert!((0..PREAMBLE_HEAD_BYTES).all(|length| PreambleEntry::decode(&framed[..length]).is_none()));
        assert_eq!(
            (command::parse(&framed), command::version_in_entry(&framed)),
            (None, None),
            "older builds stop at it"
        );
        for bytes in crate::fuzz::mutations(&[&framed[..]]) {
            assert!(PreambleEntry::decode(&bytes).is_none_or(|entry| entry.encode() == bytes));
        }
    }
}
