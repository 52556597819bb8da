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
/// [restored exactly](crate::StateMachine#special-values). Loading resets the fields that serde skips.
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
///
/// # When a member takes a snapshot
/// By default, a member takes one after 100 000 entries if they are four times as large as the last snapshot, and after 1 GiB of entries
/// at the latest. [`snapshot_every`](crate::HostBuilder::snapshot_every) changes that. A handwritten `save` may be a stub, so such a state
/// in memory gets this default only if its program is [supervised](crate::HostBuilder::supervised), or calls
/// [`one_build_at_a_time`](crate::HostBuilder::one_build_at_a_time).
///
/// # How a member takes a snapshot
/// A member takes a snapshot in three steps. If one fails, it keeps its log, and tries again after the usual interval.
///
/// 1. [`freeze`](Self::freeze) clones the state between two batches of commands.
/// 2. On another thread, [`save`](Self::save) writes the clone, and [`check_saved`](Self::check_saved) verifies that it can be
///    loaded.
/// 3. The member deletes the entries that the snapshot covers. It keeps the [latest ones](crate::HostBuilder::log_tail) and those
///    that an active follower still needs, up to `log_tail_bytes_max`, so that a follower that lags a little needs no snapshot. A
///    new build drops these entries at its start, so that no other member applies them by changed rules.
///
/// `save` fails if the state has a field that is [read but never written](crate::StateMachine#fields-that-are-never-written).
///
/// A node without a data directory keeps its snapshots in memory. A node that takes no regular snapshots takes one only when its
/// disk is short of space, or for the [next build](crate::HostBuilder::one_build_at_a_time). It warns when its log has 100 000 entries or 1 GiB, and each time that the log has doubled after that.
///
/// A snapshot of [4 MiB or more](crate::HostBuilder::stagger_snapshots_from) slows a member down, so the leader lets only a
/// minority of the voters write one at the same time. A voter waits for its turn for at most five minutes. It also stops waiting
/// when its log has doubled in size, or when the leader has not answered for an election timeout. It does not wait if you have
/// requested the snapshot, or if its disk is full. A host with several groups writes at most two snapshots at a time, and freezes a
/// state only when its turn has come.
///
/// # Memory
/// The verification needs as much memory as the whole state, even if the state is cheap to clone. You can
/// [skip it](crate::StateMachine::checks_snapshots).
///
/// A state with [special values such as `Some(None)`](crate::StateMachine#special-values) cannot be streamed to the disk, so its
/// serialized form needs memory too. Loading and verifying also keep the texts and bytes that a type may borrow, until the whole
/// state is read. These are the ones inside `flatten`, `untagged` and `tag = ".."`, and those that a `Deserialize` asks for with
/// `deserialize_str`, `deserialize_bytes` or `deserialize_any`. Elsewhere, `String`, `Bytes` and `serde_json::Value` need no such
/// memory.
///
/// # Changing the fields of the state
/// [COMPATIBILITY](crate::manual::guide::compatibility#changing-the-state) has the rules. These are the special cases:
///
/// - If the state has an outbox or a feed, and a new field has another value in the constructor than in its `#[serde(default)]`,
///   the member loads the first state from the log. That resets the fields that serde skips.
/// - You may add `skip_serializing_if` for a field's default value if the previous release has `#[serde(default)]` on that field.
///   Otherwise that release cannot load the new snapshots, for example in a rollback. Add no field in the same release, because an
///   older member could mistake the two changes for a rename, and halt.
/// - If you turn a number into an `Option`, the stored values become `Some`. So let your code, and the `Default` of an entity, keep
///   writing `Some(0)` where it wrote 0, until a new [version](crate::StateMachine::version). Let your constructor give `Some(0)`
///   too. Otherwise the member loads the first state from the log.
///
/// # How a lost field is detected
/// The trial of a new build fails if that skips any stored value. With mixed builds, a
/// member serves nothing if it skips stored values of the previous build, and also has a
/// field that the previous build's state lacks. A stored zero counts as a value if the new field has another value. If the member
/// skips any other stored field, it only warns, once for each name. If its replay of the log then gives other values in the
/// remaining fields, that counts as a changed rule.
///
/// A stored number that a new `f32` or `f64` would round is a loss too, unless the previous build has rounded it alike. The limits for a
/// renamed field in the last two rows apply to it as well.
///
/// | case | what happens |
/// |---|---|
/// | The replay of the log rebuilds the values of a renamed field | The member continues, unless the release also adds a field with a value. It warns that it has not compared these values |
/// | The member has no record of the previous build's state, for example because it has received the snapshot | It judges by the snapshot alone. So it misses a new field that `skip_serializing_if` leaves out, and it treats a snapshot from two releases ago as one of the last release |
/// | A field is renamed in a state with a handwritten `load`, or in an entity of a backup that you restore | The values are lost. There is a warning only if one of the library's decoders reads them |
/// | A field is renamed in an enum with `tag` or `untagged`, or beside a field with `flatten` | A member finds the loss in its own files, but not in a snapshot that it receives. Such a field in a command does cause a warning |
pub trait Snapshot: Sized {
    /// The state at one moment. Commands that are applied later do not affect it.
    type Frozen: Send + 'static;

    /// Returns the current state. Runs on the state machine's actor, so nothing is applied meanwhile.
    fn freeze(&self) -> Self::Frozen;

    /// Writes a frozen state. Runs on another thread than the state machine's actor. On Linux, that thread has a low
    /// priority, which threads that it starts inherit.
    ///
    /// # Errors
    /// If `out` fails, or if the state cannot be encoded without a loss.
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
    /// If `saved` cannot be loaded or is another state. The snapshot then replaces no other one, and the log is not compacted.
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
        // Every copy of a state begins here, so none exists without these values: no snapshot, verified or not, no state of a stop,
        // and no backup. Only a snapshot lets a member delete entries, so the log keeps the commands that have made the values.
        encoding::unwritten::check(&frozen).map_err(|field| io::Error::other(field.in_state()))?;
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
        Some(Digest::of(self.clone()))
    }

    fn describe_initial_state(&self) -> InitialState {
        InitialState::describe(self)
    }
}
