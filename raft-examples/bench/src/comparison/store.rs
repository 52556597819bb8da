//! The log and the state machine of an openraft node. They do as little as the crate allows.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::{Stream, TryStreamExt};
use openraft::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::storage::{EntryResponder, IOFlushed, LogState, RaftLogStorage, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftLogReader, RaftSnapshotBuilder};

use super::super::write_counter::{Payload, WriteCounter};
use super::log_file::{Change, LogFile};

openraft::declare_raft_types!(
    /// The types for openraft. The payload and the answer are those of raft-actor's state machine.
    pub(super) Types: D = Payload, R = u64, Node = ()
);

/// openraft requires this for requests, to print them in its log.
impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// The log of a node. All reads come from memory.
pub(super) struct LogStore {
    memory: MemoryLog,
    /// `None` if the log is not durable.
    file: Option<LogFile>,
}

impl LogStore {
    pub(super) fn new(file: Option<LogFile>) -> Self {
        Self { memory: MemoryLog::default(), file }
    }
}

/// The part of a log that is in memory. Clones read the same log.
#[derive(Debug, Clone, Default)]
pub(super) struct MemoryLog(Arc<Mutex<Log>>);

#[derive(Debug, Default)]
struct Log {
    vote: Option<VoteOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    /// The log entries that were not compacted, in order.
    entries: VecDeque<EntryOf<Types>>,
}

impl MemoryLog {
    fn lock(&self) -> MutexGuard<'_, Log> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log {
    /// Returns the number of entries with an index below `index`.
    fn count_before(&self, index: u64) -> usize {
        let first = self.entries.front().map_or(index, |entry| entry.log_id.index());
        usize::try_from(index.saturating_sub(first)).map_or(self.entries.len(), |count| count.min(self.entries.len()))
    }
}

impl RaftLogReader<Types> for MemoryLog {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + fmt::Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        let log = self.lock();
        let from = match range.start_bound() {
            Bound::Included(index) => log.count_before(*index),
            Bound::Excluded(index) => log.count_before(*index + 1),
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(index) => log.count_before(*index + 1),
            Bound::Excluded(index) => log.count_before(*index),
            Bound::Unbounded => log.entries.len(),
        };
        Ok(log.entries.range(from..to.max(from)).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.lock().vote)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = MemoryLog;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let log = self.memory.lock();
        let last = log.entries.back().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: log.purged, last_log_id: last.or(log.purged) })
    }

    async fn get_log_reader(&mut self) -> MemoryLog {
        self.memory.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        if let Some(file) = &self.file {
            file.store(Change::Vote(*vote)).await?;
        }
        self.memory.lock().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        if let Some(file) = &self.file {
            let entries = Vec::from_iter(entries);
            self.memory.lock().entries.extend(entries.iter().cloned());
            return file.submit(Change::Append(entries), flushed).await;
        }
        self.memory.lock().entries.extend(entries);
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        if let Some(file) = &self.file {
            file.store(Change::TruncateAfter(last)).await?;
        }
        let mut log = self.memory.lock();
        let kept = last.map_or(0, |last| log.count_before(last.index() + 1));
        log.entries.truncate(kept);
        Ok(())
    }

    /// The file keeps the entries, because the snapshot that covers them is only in memory.
    async fn purge(&mut self, through: LogIdOf<Types>) -> io::Result<()> {
        let mut log = self.memory.lock();
        let gone = log.count_before(through.index() + 1);
        log.entries.drain(..gone);
        log.purged = Some(through);
        Ok(())
    }
}

/// The state machine of a node. It counts writes, like that of raft-actor.
#[derive(Debug, Clone, Default)]
pub(super) struct Machine {
    state: MachineState,
    /// The number of applied writes, where clients can read it.
    pub(super) writes: Arc<AtomicU64>,
    snapshot: Arc<Mutex<Option<MachineState>>>,
}

/// The contents of the benchmark's openraft state machine. A snapshot is a copy of them.
#[derive(Debug, Clone, Default)]
pub(super) struct MachineState {
    tally: WriteCounter,
    applied: Option<LogIdOf<Types>>,
    membership: StoredMembershipOf<Types>,
}

impl MachineState {
    fn into_snapshot(self) -> SnapshotOf<Types, WriteCounter> {
        let meta = SnapshotMetaOf::<Types> { last_log_id: self.applied, last_membership: self.membership };
        SnapshotOf::<Types, WriteCounter> { meta, snapshot: self.tally }
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = WriteCounter;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        Ok((self.state.applied, self.state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let state = &mut self.state;
            state.applied = Some(entry.log_id);
            let before = state.tally.writes;
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(data) => state.tally.count_write(&data),
                EntryPayload::Membership(membership) => {
                    state.membership = StoredMembershipOf::<Types>::new(state.applied, membership);
                }
            }
            // Store the count before the answer is sent, because a client that has its answer must see its write.
            self.writes.store(state.tally.writes, Ordering::Release);
            if let Some(responder) = responder {
                responder.send(before);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, tally: WriteCounter) -> io::Result<()> {
        self.state = MachineState { tally, applied: meta.last_log_id, membership: meta.last_membership.clone() };
        self.writes.store(tally.writes, Ordering::Release);
        *self.snapshot.lock().unwrap_or_else(PoisonError::into_inner) = Some(self.state.clone());
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, WriteCounter>>> {
        let newest = self.snapshot.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Ok(newest.map(MachineState::into_snapshot))
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = WriteCounter;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, WriteCounter>> {
        *self.snapshot.lock().unwrap_or_else(PoisonError::into_inner) = Some(self.state.clone());
        Ok(self.state.clone().into_snapshot())
    }
}

#[cfg(test)]
mod tests {
    use openraft::StorageError;
    use openraft::testing::log::{StoreBuilder, Suite};
    use tempfile::TempDir;

    use super::*;

    struct EmptyStoreBuilder {
        is_durable: bool,
    }

    impl StoreBuilder<Types, LogStore, Machine, TempDir> for EmptyStoreBuilder {
        async fn build(&self) -> Result<(TempDir, LogStore, Machine), StorageError<Types>> {
            let directory = tempfile::tempdir().expect("a temporary directory");
            let file = self.is_durable.then(|| LogFile::create(directory.path(), 1).expect("a new file"));
            Ok((directory, LogStore::new(file), Machine::default()))
        }
    }

    #[tokio::test]
    async fn store_passes_openraft_test_suite() {
        Suite::test_all(EmptyStoreBuilder { is_durable: false }).await.expect("its own tests of stores hold");
    }

    #[tokio::test]
    async fn durable_store_passes_openraft_test_suite() {
        Suite::test_all(EmptyStoreBuilder { is_durable: true }).await.expect("its own tests of stores hold");
    }
}
