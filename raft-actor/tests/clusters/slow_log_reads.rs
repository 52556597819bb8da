//! A leader whose log takes longer to read than the leader waits for a follower's acknowledgement.
#![allow(clippy::disallowed_methods, reason = "the log is read on another thread, in real time")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use raft_actor::consensus::Entries;
use raft_actor::internal::test_counter::Counter;
use raft_actor::log_storage::{GroupWrite, LogError, LogReader, LogStorage, MemoryLog, RecoveredGroup};
use raft_actor::transport::LocalNetwork;
use raft_actor::{DesiredMembership, GroupId, LogIndex, RaftHost, Settings};

use crate::support::{LONG_TIMEOUT, single_host};

static READS_OF_FIRST_ENTRY: AtomicU64 = AtomicU64::new(0);

struct SlowLog(MemoryLog);

impl LogStorage for SlowLog {
    fn groups(&self) -> Vec<GroupId> {
        self.0.groups()
    }

    fn recover(&mut self, group: GroupId) -> Result<RecoveredGroup, LogError> {
        self.0.recover(group)
    }

    fn write(&mut self, writes: &[GroupWrite]) -> Result<(), LogError> {
        self.0.write(writes)
    }

    fn sync(&mut self) -> Result<(), LogError> {
        self.0.sync()
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        Arc::new(SlowReader(self.0.reader()))
    }
}

struct SlowReader(Arc<dyn LogReader>);

impl LogReader for SlowReader {
    fn read(&self, group: GroupId, from: LogIndex, through: LogIndex, bytes_max: u64) -> Result<Entries, LogError> {
        if from == LogIndex::new(1) {
            READS_OF_FIRST_ENTRY.fetch_add(1, Relaxed);
            std::thread::sleep(Duration::from_millis(300));
        }
        self.0.read(group, from, through, bytes_max)
    }
}

#[tokio::test]
async fn entries_are_not_taken_for_lost_while_they_are_read() -> Result<(), Box<dyn std::error::Error>> {
    let network = LocalNetwork::default();
    let settings = Settings { heartbeat_ms: 20, ..Settings::default() };
    let leader = single_host(&network)
        .settings(settings)
        .log_storage(SlowLog(MemoryLog::new()))
        .allow_mixed_builds()
        .log_cache_bytes(0);
    // The first switch would replace the first entry by a snapshot.
    let leader = leader.allow_mixed_builds().start(Counter::default()).await?.with_timeout(LONG_TIMEOUT);
    for _ in 0..10 {
        leader.write(1).await?;
    }
    let joiner = RaftHost::builder().node(2).in_memory().transport(network.transport(2)).join();
    let joiner = joiner.start(Counter::default()).await?;

    READS_OF_FIRST_ENTRY.store(0, Relaxed);
    leader.change_membership(DesiredMembership::of_voters([1, 2]).address(2, "local:2")).await?;
    assert_eq!(READS_OF_FIRST_ENTRY.load(Relaxed), 1);
    tokio::join!(leader.shutdown(), joiner.shutdown());
    Ok(())
}
