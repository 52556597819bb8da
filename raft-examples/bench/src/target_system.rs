//! The systems that the clients send their requests to. The clients are the same for every system.

use std::iter::repeat_n;

use raft_actor::RaftHandle;

use super::options::ReadKind;
use super::write_counter::{Payload, WriteCounter};

/// A system that commits and applies the clients' writes. Clones use the same system.
pub(super) trait Target: Clone + 'static {
    /// Sends a write. Returns when the state machine has answered.
    ///
    /// # Errors
    /// If the write fails. The error is the measured system's message.
    async fn write(&self, data: Payload) -> Result<(), String>;

    /// Submits a number of writes with one call. Returns when all of them have been answered.
    ///
    /// # Errors
    /// The error of one of the writes, as text.
    async fn write_many(&self, data: Payload, writes: usize) -> Result<(), String>;

    /// Sends a read.
    ///
    /// # Errors
    /// If the read fails. The error is the measured system's message.
    async fn read(&self, kind: ReadKind) -> Result<(), String>;
}

impl Target for RaftHandle<WriteCounter> {
    async fn write(&self, data: Payload) -> Result<(), String> {
        RaftHandle::write(self, data).await.map(drop).map_err(|error| error.to_string())
    }

    async fn write_many(&self, data: Payload, writes: usize) -> Result<(), String> {
        let outcomes = RaftHandle::write_many(self, repeat_n(data, writes)).await;
        outcomes.into_iter().try_for_each(|outcome| outcome.map(drop).map_err(|error| error.to_string()))
    }

    async fn read(&self, kind: ReadKind) -> Result<(), String> {
        let answer = match kind {
            ReadKind::Linearizable => RaftHandle::read(self, ()),
            ReadKind::Lease => self.read_lease(()),
            ReadKind::Stale => self.read_local(()),
        };
        answer.await.map(drop).map_err(|error| error.to_string())
    }
}
