//! State machines that keep their state on a disk of their own. The trait [`OnDisk`] states their contract.
//!
//! Such a state machine stores the effects of a batch of commands in one transaction with the [`Records`] that the
//! framework needs after a restart.

use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use raft_actor_core::LogIndex;

mod contract;
mod last_commit;
mod preamble;
mod start;

pub use crate::log_storage::machine_space::SpaceNeeds;
pub use crate::machine_errors::on_disk::{MachineError, StateOwner};
pub use contract::check_on_disk;
pub(crate) use last_commit::LastCommit;
pub use preamble::{Preamble, PreambleOutcome};
pub use start::MachineStart;
pub(crate) use start::{CommandCheck, MigrationHooks};

/// Storage of a state machine that keeps its state in a database or in files of its own.
///
/// [DATABASES](crate::manual::guide::databases) is the guide. The example `on_disk` implements this trait for redb.
///
/// Commands take effect in transactions, one for each batch: [`apply`] and [`load`] begin a transaction if none is
/// open, and [`commit`](OnDisk::commit) ends it. The transaction also contains the framework's [`Records`]: the last
/// applied entry, the members, and the answers given to clients. After a restart the framework reads these records and
/// continues with the next entry. No command that the machine contains is applied again, and a client that repeats a
/// request gets its first answer.
///
/// `load` may also replace the files of the database, outside of any transaction. After a crash, the machine must then have
/// the old files, the new ones, or no records. The next `commit` writes all records again.
///
/// All methods run where the state machine runs, and never at the same time: on its actor, or on another thread
/// while a snapshot is loaded. After an error or a panic in any of them, the framework does not use the machine again
/// and stops its group. Effects that were not committed may be missing at the next start. The member of a failed [trial](#releases)
/// keeps running, but neither commits, syncs, loads nor reads the database again.
///
/// # What else to implement
/// | method | what it must do |
/// |---|---|
/// | [`StateMachine::on_disk`](crate::StateMachine::on_disk) | return `Some(self)` |
/// | [`apply`] | begin a transaction if none is open, and report a failing disk with `ctx.fail(error)` |
/// | [`Snapshot::freeze`](crate::Snapshot::freeze) | begin a read transaction |
/// | [`Snapshot::save`](crate::Snapshot::save) | write the data that this read transaction sees |
/// | [`load`] | replace all data with the snapshot's data. It need not preserve the records, and a `commit` follows it |
/// | [`StateMachine::digest`](crate::StateMachine::digest) | begin a read transaction, and hash its rows. If that is impossible, [declare it](crate::StateMachine::is_comparable) |
/// | [`StateMachine::reader`](crate::StateMachine::reader), optional | answer queries on other threads, beside the commands |
///
/// If you roll back a handler that panics, call [`MachineStart::offer_to_undo_panics`] in [`on_start`](OnDisk::on_start), and
/// `ctx.nesting.report_rollback` in `apply`. [`check_on_disk`] tests your implementation.
///
/// # A refused command must not roll back its batch
/// Your `apply` may refuse a command, for example a withdrawal from an empty account. It must not then roll back the transaction, because
/// each member divides the commands into batches differently. Suppose that command A succeeds, and command B rolls back. A member with A
/// and B in one batch loses A. A member that committed A in an earlier batch keeps it, so the two members diverge.
///
/// To refuse a command safely, validate it before it changes any data, or undo only that command with a savepoint.
///
/// Some databases can abort a whole transaction by themselves, as SQLite does for `INSERT OR ROLLBACK`. For such a database, return `true`
/// from [`commits_each_command`](OnDisk::commits_each_command). Each command then has its own transaction, which is slower.
/// [`commit_or_defer`](OnDisk::commit_or_defer) makes up for that.
///
/// # Failures and crashes
/// If the state machine reports a failed write, its group stops on this node, and the node applies the command at its next start. Callers
/// get their responses only for commands that the database has committed. So a command that no member can commit is never acknowledged,
/// and an operator [can drop it](crate::manual::operate::recovery).
///
/// A crash may lose the latest commits. The node can replay them, because it deletes a log entry only after [`sync`](OnDisk::sync) has
/// made the entry's effect durable. If a crash interrupts the loading of a snapshot, the node loads the snapshot again. A node refuses to
/// start with a database that does not match its log.
///
/// # Releases
/// The records name the [build in charge](crate::manual::operate::deploying), and no other build applies a command.
///
/// - **After a restart of all nodes together, the next build continues with the same files**, without a `load`. So your function that
///   opens them must fail if it cannot use them, and must change nothing that the earlier build needs.
/// - In a rolling restart, the next build loads a snapshot of the earlier one as a *trial*, which overwrites the database. If another
///   build then starts on that node, it loads that snapshot again. So each build must be able to open what a `load` of the next one has
///   left, at least far enough to return the records and to `load`.
/// - A node calls `sync` when it stops, and about five seconds after the last command.
///
/// # Limits and costs
/// - Each change is written twice: to the log and to the database. The log must be on disk too, so give the node a data directory.
/// - If your database allows it, call fsync only in `sync`, and not in `commit`. An fsync in `commit` delays every batch, and also the
///   other state machines on the same thread.
/// - Each snapshot is a complete copy of the state. If `save` or `load` writes temporary files, report their size with
///   [`MachineStart::plan_space`] in `on_start`, and size the disk for them too.
/// - With each batch, the framework stores about 50 bytes of records. It also stores client sessions there when they change, and keeps a
///   copy of them in memory.
/// - Destroying a group does not delete its database.
///
/// # Example
/// ```
/// use std::collections::BTreeMap;
/// use std::fs;
/// use std::io::{self, Read, Write};
/// use std::path::PathBuf;
///
/// use raft_actor::{ApplyContext, OnDisk, RaftHost, Records, Snapshot, StateMachine};
///
/// /// A sum in a file. A database would use a transaction. This one writes a new file and renames it.
/// struct Sum {
///     file: PathBuf,
///     value: u64,
///     records: BTreeMap<Vec<u8>, Vec<u8>>,
/// }
///
/// impl Sum {
///     fn open(file: PathBuf) -> io::Result<Self> {
///         let (value, records): (u64, Vec<_>) = match fs::read(&file) {
///             Ok(bytes) => serde_json::from_slice(&bytes)?,
///             Err(error) if error.kind() == io::ErrorKind::NotFound => Default::default(),
///             Err(error) => return Err(error),
///         };
///         Ok(Self { file, value, records: records.into_iter().collect() })
///     }
/// }
///
/// impl StateMachine for Sum {
///     type Command = u64;
///     type Response = u64;
///     type Query = ();
///     type Answer = u64;
///
///     fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
///         self.value += add;
///         self.value
///     }
///
///     fn query(&self, (): ()) -> u64 {
///         self.value
///     }
///
///     fn digest(&self) -> Option<raft_actor::Digest> {
///         Some(raft_actor::Digest::of(self.value))
///     }
///
///     fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
///         Some(self)
///     }
/// }
///
/// impl OnDisk for Sum {
///     fn commit(&mut self, records: &Records) -> io::Result<()> {
///         for (key, value) in records.iter() {
///             match value {
///                 Some(value) => self.records.insert(key.to_vec(), value.to_vec()),
///                 None => self.records.remove(key),
///             };
///         }
///         let records: Vec<_> = self.records.iter().collect();
///         let new = self.file.with_extension("new");
///         let mut file = fs::File::create(&new)?;
///         serde_json::to_writer(&mut file, &(self.value, records))?;
///         file.sync_data()?;
///         fs::rename(&new, &self.file)
///     }
///
///     fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
///         Ok(self.records.clone().into_iter().collect())
///     }
///
///     fn sync(&mut self) -> io::Result<()> {
///         let directory = self.file.parent().expect("it is in one");
///         fs::File::open(directory)?.sync_all() // the new name
///     }
/// }
///
/// impl Snapshot for Sum {
///     type Frozen = u64;
///
///     fn freeze(&self) -> u64 {
///         self.value
///     }
///
///     fn save(frozen: u64, out: &mut dyn Write) -> io::Result<()> {
///         out.write_all(&frozen.to_le_bytes())
///     }
///
///     fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
///         let mut value = [0; 8];
///         input.read_exact(&mut value)?;
///         self.value = u64::from_le_bytes(value); // on the disk with the `commit` that follows
///         Ok(())
///     }
/// }
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let place = tempfile::tempdir()?;
/// # let file = place.path().join("sum");
/// # actix_rt::System::new().block_on(async {
/// # for (is_first_start, expected) in [(true, 5), (false, 10)] {
/// let host = RaftHost::builder().node(1).data_dir(place.path().join("node")).peers([(1, "-")]);
/// let host = if is_first_start { host.found() } else { host };
/// # let host = host.transport(raft_actor::transport::LocalNetwork::default().transport(1));
/// let raft = host.start(Sum::open(file.clone())?).await?;
/// assert_eq!(raft.write(5).await?, expected); // 5, and 10 after a restart
/// raft.shutdown().await;
/// # }
/// # Ok(())
/// # })
/// # }
/// ```
///
/// [`apply`]: crate::StateMachine::apply
/// [`load`]: crate::Snapshot::load
///
/// # At the start of a node
/// When the node starts, it compares the index of the last entry that the database has applied with the Raft log and the latest
/// snapshot:
///
/// | the database | what happens |
/// |---|---|
/// | is ahead of the snapshot, and within the log | the node continues with the next entry |
/// | is behind the snapshot, because it is empty or an older copy | the node loads the snapshot |
/// | was overwritten by the trial of another build | the node loads the snapshot |
/// | is behind the first entry of the log, and no snapshot fills the gap | `StartError::SnapshotMissing` |
/// | is ahead of the log | `StartError::MachineMismatch`, because the log has lost entries or belongs to another node |
/// | is ahead of a log that is known to be damaged | the node takes a snapshot of the database, and gets the remaining entries from its peers |
/// | has applied a different entry than the log has at that index | `StartError::MachineDiverges` |
/// | belongs to another group or cluster | `MachineError::OtherGroup` |
/// | has records from a later version of the library | `MachineError::Version` |
/// | has incomplete records | `MachineError::Records` |
/// | has records that are older than its data | `MachineError::Apart` |
pub trait OnDisk {
    /// Ends a batch: commits everything since the last call in one transaction, together with these records. Records
    /// are inserted, replaced and removed by their keys. No other data of the machine may use the same keys.
    ///
    /// After a crash, a batch must be found completely or not at all, and never without the batches before it. It need
    /// not be durable when this returns, because [`sync`](OnDisk::sync) does that. Lost batches are applied again from
    /// the log.
    ///
    /// # Errors
    /// If the disk is full or fails. The group stops. The next start continues after the last committed batch.
    fn commit(&mut self, records: &Records) -> io::Result<()>;

    /// Returns all records as the commits have left them, in any order. Called once, when the machine starts.
    ///
    /// # Errors
    /// If the records cannot be read. The group does not start.
    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>>;

    /// Makes all commits durable. Nothing to do if every [`commit`](OnDisk::commit) is durable already. Called before
    /// the log is compacted up to the machine's state, and before another build may continue with it.
    ///
    /// # Errors
    /// As for [`commit`](OnDisk::commit).
    fn sync(&mut self) -> io::Result<()>;

    /// Tells the machine how it is used, and takes what it needs of its group. Called before the first command. A supervised
    /// program that has just been [recovered](crate::recovery::recover) calls it twice, because it first replays its log.
    fn on_start(&mut self, start: &mut MachineStart) {
        let _ = start;
    }

    /// Returns whether each command is a batch of its own, so that a refused command may roll back the whole transaction.
    /// That is slower, above all if each commit syncs. Called once, when the machine starts.
    fn commits_each_command(&self) -> bool {
        false
    }

    /// Takes the place of [`commit`](Self::commit) after each command, if the machine [commits each](Self::commits_each_command). It may
    /// keep the transaction open, and then returns `true`. A `commit` then follows before any caller gets its response. Until then, a
    /// command must see the earlier ones, and a refused command must not undo them.
    ///
    /// A machine that commits deferred commands by itself, for example in `apply`, must [report that](Records::report_committed).
    ///
    /// # Errors
    /// As for [`commit`](OnDisk::commit).
    fn commit_or_defer(&mut self, records: &Records) -> io::Result<bool> {
        self.commit(records).map(|()| false)
    }

    /// Returns what all members must know of this one while it leads, such as its migrations. Called once, when the machine starts.
    /// With `Some`, the group has [preambles](Self::apply_preamble). The note must not be empty, nor larger than a command.
    fn preamble_note(&self) -> Option<Vec<u8>> {
        None
    }

    /// Applies a preamble, in a transaction that [`commit`](Self::commit) ends. Store what later commands need of it.
    ///
    /// A leader writes one before its first command, when the group's [version](crate::StateMachine::version) rises, and when
    /// the date and the seed need renewing. It begins with that when all members understand preambles, which commands see as
    /// [revision](crate::ApplyContext::revision) 3.
    ///
    /// # Errors
    /// As for [`commit`](OnDisk::commit). The kind [`Unsupported`](io::ErrorKind::Unsupported) says that only another build can
    /// apply the preamble, and that nothing has changed. The member then applies nothing more, but still votes.
    fn apply_preamble(&mut self, preamble: &Preamble<'_>) -> io::Result<PreambleOutcome> {
        Ok(PreambleOutcome { version: preamble.version, ends_replay: false })
    }

    /// Lets the machine refuse a state that it has just [loaded](crate::Snapshot::load), before the [`commit`](Self::commit) of that
    /// state. `is_backup` says whether a [restore](crate::backup::restore) has begun the cluster with it.
    ///
    /// # Errors
    /// If this build must not continue from that state. The member stops, or does not start. A standby only fails its trial.
    fn on_loaded(&mut self, is_backup: bool) -> io::Result<()> {
        let _ = is_backup;
        Ok(())
    }

    /// Returns the date that the last preamble gives a command at this log time, as the time since 1970. Called after each batch.
    ///
    /// A leader repeats that date in its preambles while no majority's clocks agree with its own. With `None`, the commands at a new
    /// leader wait for that agreement instead.
    fn date_at(&self, _time: std::time::Duration) -> Option<std::time::Duration> {
        None
    }

    /// Returns why the next migration was refused, for the [status](crate::Status::refused_migration). Called when the machine starts,
    /// and after each batch and each `load`.
    fn refused_migration(&self) -> Option<&str> {
        None
    }

    /// Removes the traces of deleted data that commands can read, such as the words in a full-text index. All members call this at the
    /// same entry of a [purge](crate::RaftAdmin::purge), in a transaction that [`commit`](Self::commit) ends.
    ///
    /// # Errors
    /// As for [`commit`](OnDisk::commit).
    fn erase_derived(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// Durably erases deleted and overwritten data and records from all files of the machine, such as free pages and journals. Each
    /// member calls this during a [purge](crate::RaftAdmin::purge), between two transactions. It must not change the state.
    /// Implement it only if [`save`](crate::Snapshot::save) writes no deleted data either.
    ///
    /// # Errors
    /// After [`WouldBlock`](io::ErrorKind::WouldBlock), it is called again soon. Any other error fails the purge, as the default
    /// does. The machine stays in use.
    fn erase_deleted(&mut self) -> io::Result<()> {
        Err(cannot_erase())
    }

    /// Returns the machine's own type if it is one of this project's, and runs no code of the application. A group with exactly that
    /// type mixes builds by default.
    #[doc(hidden)]
    fn type_without_user_code(&self) -> Option<std::any::TypeId> {
        None
    }

    /// Returns whether the program is [supervised](crate::HostBuilder::supervised) even if its builder does not say so.
    #[doc(hidden)]
    fn asks_for_supervision(&self) -> bool {
        false
    }

    /// Gives the machine a way to stop its member if a query, a digest or a snapshot meets damaged data. Called once, when the
    /// machine starts.
    fn report_damage_to(&mut self, reporter: DamageReporter) {
        let _ = reporter;
    }
}

/// Returns the error of a state machine on disk that cannot erase deleted data.
pub(crate) fn cannot_erase() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "it does not implement OnDisk::erase_deleted")
}

/// Stops the member of a state machine whose data is damaged. It works on any thread.
#[derive(Clone)]
pub struct DamageReporter(pub(crate) Arc<dyn Fn(MachineError) + Send + Sync>);

impl DamageReporter {
    /// Stops the member. The error should tell the operator what to do.
    pub fn report(&self, error: io::Error) {
        (self.0)(MachineError::Failed { action: "read its data", source: error });
    }
}

impl fmt::Debug for DamageReporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DamageReporter").finish_non_exhaustive()
    }
}

/// Changes to the framework's records since the last [`commit`](OnDisk::commit).
///
/// The state machine need not understand the records. Without sessions there is one record, of 50 bytes and the name of
/// the cluster. Each command of a [session](crate::Session) adds two or three records, however much is already stored.
/// A key has at most 160 bytes. A value is at most as long as the longest response, or as the list of the members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Records {
    through: LogIndex,
    changes: RecordChanges,
    last_commit: LastCommit,
}

/// Keys with their new values. `None` means that the record must be removed.
pub(crate) type RecordChanges = Vec<(Vec<u8>, Option<Bytes>)>;

impl Records {
    pub(crate) fn new(through: LogIndex, changes: RecordChanges, last_commit: &LastCommit) -> Self {
        Self { through, changes, last_commit: last_commit.clone() }
    }

    /// Returns no changes, for a unit test that commits the entry with this index.
    pub fn for_test(through: u64) -> Self {
        Self { through: LogIndex::new(through), changes: Vec::new(), last_commit: LastCommit::default() }
    }

    /// Returns the keys to write with their values, and the keys to remove with `None`.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.changes.iter().map(|(key, value)| (key.as_slice(), value.as_deref()))
    }

    /// Returns the last log entry whose effects are in this transaction or in an earlier one. For the machine's own log
    /// messages; it need not be stored.
    pub fn through(&self) -> LogIndex {
        self.through
    }

    /// Reports that the transaction with these records is committed. If the batch fails later, the commands up to here still get their
    /// responses, and no recovery drops them.
    ///
    /// Call this on a clone of [deferred](OnDisk::commit_or_defer) records that the machine has committed by itself, and in a
    /// [`commit`](OnDisk::commit) that can still fail after its transaction has ended. A `commit` that succeeds needs no report.
    pub fn report_committed(&self) {
        self.last_commit.advance(self.through);
    }
}
