//! What is stored: the bytes of entries, and the files of snapshots. `docs/internals/DISK_FORMAT.md` describes both.

pub(crate) mod entry;
pub(crate) mod snapshots;
pub(crate) mod versions;
