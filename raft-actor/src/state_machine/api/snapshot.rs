//! How a state machine is written to a snapshot and read from it.

use std::io::{self, Read, Write};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::digest::Digest;
use super::initial_state;
use super::initial_state::InitialState;
use crate::encoding;

type LoadNew<S> = fn(&mut dyn Read) -> io::Result<S>;

/// A state that can be written to a snapshot and loaded from it. `freeze` takes a read-only copy, so that commands can
/// be applied while the copy is saved.
///
/// Every type that is `Clone + Serialize + DeserializeOwned + Send` implements this trait automatically. Freezing
/// clones the state, and saving writes it as MessagePack with named fields. Every value that serde can read back is
/// restored exactly; see [STATE_MACHINES](crate::manual::guide::state_machines).
///
/// # What it costs
/// No command is applied and no query is answered while `freeze` runs. With the automatic implementation, that is the
/// time of a clone: some hundred milliseconds for a map of a million small strings. The state is in memory twice until
/// it is saved and read back. Heartbeats and elections do not wait for this, nor for `save` and `check_saved`, which
/// run on a thread of their own.
///
/// If the pause is too long, keep the state in a [`StateMap`](crate::collections::StateMap). Its clone
/// shares all data and takes no time, with the same automatic implementation. Or implement the trait yourself: a
/// machine [on disk](crate::OnDisk) freezes a read transaction, and loads within the transaction that its next commit
/// ends.
///
/// Import this trait only where you implement it. Nearly every type has its methods, so in its scope `load` of an
/// `Arc<AtomicU64>` means `Snapshot::load`. The [prelude](crate::prelude) leaves it out.
///
/// # Example
/// ```
/// use raft_actor::Snapshot;
///
/// let mut file = Vec::new();
/// let state = vec![1_u64, 2, 3];
/// <Vec<u64> as Snapshot>::save(state.freeze(), &mut file)?;
///
/// let mut restored: Vec<u64> = Vec::new();
/// Snapshot::load(&mut restored, &mut file.as_slice())?;
/// assert_eq!(restored, state);
/// # Ok::<(), std::io::Error>(())
/// ```
pub trait Snapshot: Sized {
    /// The state at one moment. Commands that are applied later do not affect it.
    type Frozen: Send + 'static;

    /// Returns the current state. Runs on the state machine's actor, so nothing is applied meanwhile.
    fn freeze(&self) -> Self::Frozen;

    /// Writes a frozen state. Runs on another thread than the state machine's actor. On Linux, that thread has a low
    /// priority, which threads that it starts inherit.
    ///
    /// # Errors
    /// If `out` fails, or if the state cannot be encoded.
    fn save(frozen: Self::Frozen, out: &mut dyn Write) -> io::Result<()>;

    /// Replaces the state by a saved one. Runs either before the state machine's actor starts, or on another thread
    /// while the actor waits.
    ///
    /// # Errors
    /// If `input` cannot be read or is not such a state. The state must then be unchanged. The member stops, because it
    /// cannot continue without the saved state.
    fn load(&mut self, input: &mut dyn Read) -> io::Result<()>;

    /// Reads back what [`save`](Snapshot::save) has just written, to verify that [`load`](Snapshot::load) would restore
    /// the same state. After that, the log is compacted through the snapshot. Runs on another thread than the state
    /// machine's actor, and without a machine. A state machine can [turn this off](crate::StateMachine::checks_snapshots).
    ///
    /// The automatic implementation loads a second copy of the state, and compares what this copy would write with what
    /// was written. If you implement the trait yourself, load `saved` into another machine or into a transaction that
    /// you abort, and compare what you can. The default only reads the bytes.
    ///
    /// # Errors
    /// If `saved` cannot be loaded or is another state. The snapshot is then discarded, and the log is not compacted.
    fn check_saved(saved: &mut dyn Read) -> io::Result<()> {
        io::copy(saved, &mut io::sink()).map(drop)
    }

    /// Returns a function that loads a state without a machine. Only the automatic implementation has one.
    #[doc(hidden)]
    fn loader_of_new_state() -> Option<LoadNew<Self>> {
        None
    }

    /// Returns the digest of a state machine that has none of its own. Only the automatic implementation has one.
    #[doc(hidden)]
    fn digest_by_serde(&self) -> Option<Digest> {
        None
    }

    /// Saves a state that has applied nothing, and looks for collections in it. Only the automatic implementation can do that.
    fn describe_initial_state(&self) -> InitialState {
        InitialState::default()
    }

    /// Continues from the initial state that a leader has written into the log.
    fn adopt_initial_state(&mut self, saved: &[u8]) -> io::Result<()> {
        initial_state::adopt(self, saved)
    }

    /// Returns a copy whose changes do not affect this state, on which a [supervised](crate::HostBuilder::supervised) leader rehearses
    /// commands. Without one, a panic halts the members. A state that gets its snapshots from serde returns its clone.
    fn fork(&self) -> Option<Self> {
        None
    }
}

impl<T> Snapshot for T
where
    T: Clone + Serialize + DeserializeOwned + Send + 'static,
{
    type Frozen = T;

    fn freeze(&self) -> T {
        self.clone()
    }

    fn save(mut frozen: T, out: &mut dyn Write) -> io::Result<()> {
        encoding::write_state(&mut frozen, out)
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        *self = encoding::read_state(input)?;
        Ok(())
    }

    fn check_saved(saved: &mut dyn Read) -> io::Result<()> {
        encoding::check::<T>(saved)
    }

    fn loader_of_new_state() -> Option<LoadNew<T>> {
        Some(|input| encoding::read_state(input))
    }

    fn fork(&self) -> Option<T> {
        Some(self.clone())
    }

    fn digest_by_serde(&self) -> Option<Digest> {
        Some(Digest::of(self.clone()).lenient())
    }

    fn describe_initial_state(&self) -> InitialState {
        InitialState::describe(self)
    }
}
