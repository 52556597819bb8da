//! The file names of snapshots.

use raft_actor_core::{LogIndex, LogPosition, Term};

pub(crate) use crate::envelope::SnapshotId;

/// The meaning of a file name in the snapshot directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SnapshotFileName {
    /// A complete, durable snapshot.
    Whole(SnapshotId),
    /// A complete, durable snapshot that has failed its check.
    Unverified(SnapshotId),
    /// A snapshot that is being received.
    Received(SnapshotId),
    /// A snapshot that this node is writing from its own state.
    Written,
    /// A file that does not belong to this store.
    Foreign,
}

impl SnapshotId {
    /// Returns the ids of the complete snapshots among these file names, the oldest first.
    pub(super) fn of_whole_files(names: &[String]) -> Vec<Self> {
        let mut ids = Vec::from_iter(names.iter().filter_map(|name| Self::parse(name.strip_suffix(".snapshot")?)));
        Self::sort(&mut ids);
        ids
    }

    /// Sorts snapshots by how much of the log they cover, the oldest first.
    pub(super) fn sort(ids: &mut [Self]) {
        ids.sort_unstable_by_key(|id| (id.position.index, *id));
    }

    /// Returns `INDEX-TERM-SIZE-CHECKSUM`, so that alphabetical order is also the order by age.
    fn stem(&self) -> String {
        let LogPosition { term, index } = self.position;
        format!("{:020}-{}-{}-{:08x}", index.get(), term.get(), self.size_bytes, self.checksum)
    }

    fn parse(stem: &str) -> Option<Self> {
        let mut parts = stem.split('-');
        let mut number = || parts.next()?.parse::<u64>().ok();
        let index = number()?;
        let term = number()?;
        let size_bytes = number()?;
        let checksum = u32::from_str_radix(parts.next()?, 16).ok()?;
        let position = LogPosition::new(Term::new(term), LogIndex::new(index));
        let id = Self { position, size_bytes, checksum };
        // Accept only the exact name that `stem` returns, and no other way to write the same numbers.
        (id.stem() == stem).then_some(id)
    }

    /// Returns the file's name once it is durable.
    pub(super) fn final_name(&self) -> String {
        format!("{}.snapshot", self.stem())
    }

    /// Returns the final name of an unverified snapshot. Releases up to 0.1.5 leave such a file alone.
    pub(super) fn unverified_name(&self) -> String {
        format!("{}.unverified", self.stem())
    }

    /// Returns the file's name while it is being received.
    pub(super) fn name_while_receiving(&self) -> String {
        format!("received-{}.tmp", self.stem())
    }
}

impl SnapshotFileName {
    pub(super) fn parse(name: &str) -> Self {
        if let Some(id) = name.strip_suffix(".snapshot").and_then(SnapshotId::parse) {
            return Self::Whole(id);
        }
        if let Some(id) = name.strip_suffix(".unverified").and_then(SnapshotId::parse) {
            return Self::Unverified(id);
        }
        let Some(stem) = name.strip_suffix(".tmp") else { return Self::Foreign };
        if stem.starts_with("written-")
            && ![APPLY_NOTE_FILE, APPLY_RECORD_FILE, STATE_RECORD_FILE, STOP_STATE_FILE].contains(&name)
        {
            return Self::Written;
        }
        stem.strip_prefix("received-").and_then(SnapshotId::parse).map_or(Self::Foreign, Self::Received)
    }
}

/// The file of the [`ApplyRecord`](crate::state_machine::ApplyRecord). Builds up to version 0.1.2 have to remove it, so it
/// is named like an unfinished snapshot.
pub(crate) const APPLY_RECORD_FILE: &str = "written-apply-limit.tmp";

/// The file of the [`ApplyNote`](crate::state_machine::ApplyNote). Builds up to version 0.1.3 have to remove it.
pub(crate) const APPLY_NOTE_FILE: &str = "written-apply-note.tmp";

/// The files of the [guard](crate::state_machine::guard). Builds up to version 0.1.3 have to remove them.
pub(crate) const STATE_RECORD_FILE: &str = "written-state-record.tmp";
pub(crate) const STOP_STATE_FILE: &str = "written-state-at-stop.tmp";

/// Returns the temporary name of the `n`th file that this process writes.
pub(super) fn name_while_writing(n: u64) -> String {
    format!("written-{n}.tmp")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mutated_names_are_foreign_or_exact() {
        let position = LogPosition::new(Term::new(7), LogIndex::new(100_000));
        let sample = SnapshotId { position, size_bytes: 51_234, checksum: 0x1a2b_3c4d };
        let samples =
            [sample.final_name(), sample.unverified_name(), sample.name_while_receiving(), name_while_writing(3)];
        let mut identified = 0;
        for bytes in crate::fuzz::mutations(&samples.each_ref().map(String::as_bytes)) {
            let exact = match SnapshotFileName::parse(&String::from_utf8_lossy(&bytes)) {
                SnapshotFileName::Whole(id) => id.final_name(),
                SnapshotFileName::Unverified(id) => id.unverified_name(),
                SnapshotFileName::Received(id) => id.name_while_receiving(),
                SnapshotFileName::Written | SnapshotFileName::Foreign => continue,
            };
            assert_eq!(exact.into_bytes(), bytes);
            identified += 1;
        }
        assert!(identified > 0);
    }
}
