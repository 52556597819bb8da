//! The rules of earlier revisions.

pub(crate) mod keys;
pub(crate) mod snapshot;
