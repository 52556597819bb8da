//! The errors of state machines and their snapshots. Callers get them too, so they are below both modules.

pub(crate) mod on_disk;
pub(crate) mod snapshot;
