//! The state machine as the guard sees it. The guard does not know its type, so the guard's functions are compiled once.

use std::io::{self, Read};

use raft_actor_core::{LogIndex, SnapshotMeta};

use super::any_state::AnyState;
use crate::state_machine::api::digest::Digest;
use crate::state_machine::api::initial_state::InitialState;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::formats::snapshots::{SnapshotError, SnapshotStore};
use crate::state_machine::parts::sessions::Sessions;

/// Writes the sessions and the state that were frozen together.
pub(crate) type WriteState = Box<dyn FnOnce(&mut dyn io::Write) -> io::Result<()> + Send>;

/// What the guard needs of a state machine with its sessions.
pub(crate) trait Guarded {
    fn covered(&self) -> &SnapshotMeta;
    fn snapshots(&self) -> &SnapshotStore;
    fn state(&self) -> &dyn AnyState;
    /// Returns the digest of the present state, and a value that a stopping group waits for.
    fn digest(&self) -> (Digest, Box<dyn Send>);
    /// Lets a state machine on disk commit, because its read transactions see only what is committed.
    fn commit(&mut self) -> Result<(), MachineError>;
    /// Returns the version of the snapshot's format, and the function that writes its content.
    fn freeze(&self) -> Result<(u32, WriteState), SnapshotError>;
    /// Returns the function that reads such content back, as for every snapshot.
    fn check_of_saved(&self) -> fn(&mut dyn Read) -> Result<(), SnapshotError>;
    /// Loads the content of a snapshot into another machine, and returns its digest. Only a state that serde saves can do that.
    fn digest_of_saved(&self, body: &mut dyn Read) -> Option<io::Result<Digest>>;
    /// Loads the state of a snapshot, and returns its sessions.
    fn load(&mut self, body: &mut dyn Read) -> Result<Sessions, SnapshotError>;
    /// Takes the rest of a snapshot whose state was loaded.
    fn continue_from(&mut self, covered: SnapshotMeta, sessions: Sessions);
    fn describe_initial_state(&self) -> InitialState;
    fn adopt_initial_state(&mut self, saved: &[u8]) -> io::Result<()>;
}

/// Returns the last entry that the machine's newest snapshot covers. Zero if it has none.
pub(super) fn newest_snapshot_end(machine: &dyn Guarded) -> LogIndex {
    let Some(newest) = machine.snapshots().newest() else { return LogIndex::ZERO };
    newest.id().position.index
}
