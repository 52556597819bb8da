//! The state machine of the measured clusters. It does as little as possible.

use bytes::Bytes;
use raft_actor::{ApplyContext, StateMachine, View};
use serde::{Deserialize, Serialize};

/// Counts the writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WriteCounter {
    /// The number of writes.
    pub(super) writes: u64,
    /// The total size of the data of all writes, in bytes.
    pub(super) bytes: u64,
}

/// The data of a write. It is encoded as binary data, not as a list of numbers.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Payload(pub(super) Bytes);

impl WriteCounter {
    /// Counts a write.
    pub(super) fn count_write(&mut self, data: &Payload) {
        self.bytes += data.0.len() as u64;
        self.writes += 1;
    }
}

impl StateMachine for WriteCounter {
    type Command = Payload;
    type Response = u64; // the number of writes before this one
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, data: Payload) -> u64 {
        self.count_write(&data);
        self.writes - 1
    }

    fn query(&self, (): ()) -> u64 {
        self.writes
    }

    fn view(&self) -> Option<View<Self>> {
        Some(View::of(*self))
    }
}
