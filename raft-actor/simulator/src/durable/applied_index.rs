//! Reads how far a state machine on disk has applied the log.

use raft_actor::StateMachine;
use raft_actor::consensus::LogIndex;

/// The key of the state machine's record that contains the last applied position, and the offset of the log index in
/// that record.
const HEAD: [u8; 1] = [0];
const INDEX_AT: usize = 17;

/// Returns the last entry that a state machine has applied and stored. Returns zero for one in memory.
pub(crate) fn applied_on_disk<S: StateMachine>(machine: &mut S) -> LogIndex {
    let of_its_own = machine.durable_through().unwrap_or(LogIndex::ZERO);
    let records = machine.on_disk().and_then(|disk| disk.records().ok()).unwrap_or_default();
    let head = records.iter().find(|(key, _)| *key == HEAD);
    let index = head.and_then(|(_, head)| head.get(INDEX_AT..INDEX_AT + 8)?.try_into().ok());
    index.map_or(of_its_own, |index| LogIndex::new(u64::from_le_bytes(index)).max(of_its_own))
}
