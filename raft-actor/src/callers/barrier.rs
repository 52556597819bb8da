//! Callers without a query, which only wait until this node is up to date.

use super::error::ReadError;
use super::request::RequestKind;

/// A read barrier: confirmed like a linearizable read, but it runs no query. It is answered when the state machine has
/// applied all entries that such a read would have to see.
pub(crate) enum ReadBarrier {}

impl RequestKind for ReadBarrier {
    type Input = ();
    type Output = ();
    type Error = ReadError;
}
