//! The trait that users implement.

use std::time::Duration;

use raft_actor_core::LogIndex;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::apply_context::ApplyContext;
use super::digest::Digest;
use super::hooks::Hooks;
use super::on_disk::OnDisk;
use super::query_context::QueryContext;
use super::reader::Reader;
use super::snapshot::Snapshot;
use super::topics::ChangedTopics;
use super::view::View;

/// A deterministic state machine that the cluster keeps identical on all members.
///
/// `apply` must depend on the state, the command and its context alone: no clock or random generator of its own, no iteration over a
/// `HashMap`, no I/O. Otherwise the states of the members diverge, which their [digests](StateMachine::digest) show.
///
/// Commands, responses, queries and answers travel between nodes as MessagePack with named fields, so a field with
/// `#[serde(default)]` can be added later. Every value that serde can read back is restored exactly, including
/// `Some(None)` and `Some(())`; see [Special values](#special-values). A command
/// that cannot be read back, or is nested deeper than 4 096 levels, is refused with
/// [`BadRequest`](crate::WriteError::BadRequest) before it reaches the log. Every member applies a command as it was
/// decoded from the log, even the node that encoded it.
///
/// # Panics
/// Unless the program is [supervised](crate::HostBuilder::supervised), a panic in `apply` stops the group on this node, with a
/// message such as `the state machine panicked while applying entry 57: ..`. The command stays in the log, so the panic would recur
/// on every restart and on every member. Return an error as the response instead. If it has happened, start all members with a
/// build that responds to this command with an error, or [drop the entry](crate::manual::operate::recovery#a-fatal-entry).
///
/// # Example
/// ```
/// use raft_actor::{ApplyContext, StateMachine};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Default, Serialize, Deserialize)]
/// struct Counter {
///     value: u64,
/// }
///
/// impl StateMachine for Counter {
///     type Command = u64; // add this
///     type Response = u64; // the new value
///     type Query = (); // reads the value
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
/// }
/// ```
///
/// # Typed messages for your own enum
/// To use `call` and `ask` with a handwritten state machine, implement [`HandlesCommand`](crate::messages::HandlesCommand) for each
/// message that writes, and [`HandlesQuery`](crate::messages::HandlesQuery) for each message that reads. Your command enum and your
/// stored data stay unchanged. To tell the caller the log index and the log time of its command, return
/// [`ctx.stamp(value)`](ApplyContext::stamp) from `apply`. A query gets these two values in [`query_at`](Self::query_at).
///
/// # Special values
/// Plain MessagePack would not preserve the following special values, so the library extends the format for them.
///
/// - `Some(None)`, `Some(())` and `Some(Value::Null)` are deserialized unchanged, and do not turn into `None`.
/// - A unit struct inside an enum with `#[serde(untagged)]` is deserialized unchanged.
/// - `IpAddr` is deserialized unchanged, even under the serde attributes `flatten`, `untagged` and `tag = ".."`. So are other types
///   that choose their encoding with serde's `is_human_readable`.
///
/// The library refuses the following values, because it could not deserialize them again:
/// - A 128-bit number is refused inside the serde attributes `flatten`, `untagged` and `tag = ".."`, because serde cannot
///   deserialize it there.
/// - A value is refused if its serde attributes do not fit together. For example, `skip_serializing_if` without `default` omits a
///   field that deserialization then requires.
/// - A value is refused if it is nested too deeply. Lists, maps and structs may be nested 1 023 levels deep. A second limit of 4
///   096 levels also counts each `Option`, newtype and enum variant.
///
/// | the refused value is in | result |
/// |---|---|
/// | a command | the write fails with `BadRequest` before it reaches the log |
/// | a response or an answer | the caller gets an error. If the request was a command, it has still been applied |
/// | the state | the member takes no snapshot, and keeps its log |
///
/// # Fields that are never written
/// A field that serde reads but never writes, as with `#[serde(skip_serializing)]`, would lose its values. So the library refuses it as it
/// refuses the values above, and the error names the field. Only a value that contains the field's struct is refused, and never a command
/// that is in the log. Queries, responses and answers may have such fields, and `skip_serializing_if` is always allowed.
///
/// If the field is meant to keep no value, for example because it only reads the data of an earlier release, declare that with an alias of
/// `unwritten:` and its stored name:
///
/// ```
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct User {
///     #[serde(default, skip_serializing, alias = "unwritten:nickname")]
///     nickname: String,
/// }
/// ```
///
/// Serde hides the following fields from the library, so only [a test](crate::state_machine::assert_survives_snapshot) finds their loss:
///
/// - a field with `#[serde(skip)]`, or one without a name;
/// - a field in an `untagged` enum, in a struct with a flattened field, or within a flattened field;
/// - within an enum with `tag`, a field whose type accepts no empty value, such as `None`, 0 or an empty text;
/// - a field that is more than 64 levels deep, or behind the eighth element of a tuple.
///
/// # The first state
/// The group's first leader writes the first state into the log, so that a later build with another `Default` changes nothing. A
/// member loads that state only if it finds a difference, because loading resets the fields
/// that serde skips.
///
/// - The log lacks the first state if that is larger than 4 MiB, if it has a handwritten [`Snapshot`], or if the group was founded
///   by a release of this library that did not store it. The log also lacks the first value of a field that was added later. In
///   these cases, a changed `Default` counts as a changed rule of `apply`. The same holds for a field that your
///   [`digest`](Self::digest) leaves out.
/// - One executable may give each member its own first values, such as the member's name or the time. Leave these values out of the
///   digest. Otherwise the members continue from the values in the log.
/// - If the state has an outbox or a feed, and its constructor puts several entries into a `HashMap` or a `HashSet`, its bytes
///   differ from run to run. The member then loads the first state from the log.
pub trait StateMachine: Snapshot + Send + 'static {
    /// A request that changes the state. It goes through the log.
    type Command: Serialize + DeserializeOwned + Send + 'static;
    /// The result of [`apply`](StateMachine::apply), returned to the caller that wrote the command.
    type Response: Serialize + DeserializeOwned + Send + 'static;
    /// A request that reads the state without changing it.
    type Query: Serialize + DeserializeOwned + Send + 'static;
    /// The result of [`query`](StateMachine::query).
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// For [extensions](crate::extension) of the library, such as a state machine that contains others.
    const HOOKS: Hooks<Self> = Hooks::DEFAULT;

    /// Applies a committed command. Called once per command, in log order.
    fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: Self::Command) -> Self::Response;

    /// Answers a query from the current state. If it panics, only this query fails.
    fn query(&self, query: Self::Query) -> Self::Answer;

    /// Answers a query that needs the index or the log time of the state. The framework calls this method for every
    /// query, and by default it calls [`query`](Self::query). If it needs the present time, and not that of the last entry, also implement
    /// [`queries_read_time`](Self::queries_read_time).
    fn query_at(&self, ctx: &QueryContext, query: Self::Query) -> Self::Answer {
        let _ = ctx;
        self.query(query)
    }

    /// Returns whether a query decides by [`QueryContext::time`], for example whether a token has expired. `#[handlers]` implements this if a
    /// query calls `ctx.time()`, or passes its context on. A state machine that wraps another one has to pass it on.
    ///
    /// A linearizable read or a lease read then sees a time of at most 0.1 s before its arrival at the leader. If no entry has such a time, the
    /// leader first commits a timestamp, which all reads of the next 0.1 s share. While a release pauses the writes, that time is 1 s.
    ///
    /// All such reads of the group then depend on the leader's state machine, also those at followers and those of other queries. They wait
    /// while it is busy, and time out if the disks are too full for a timestamp. A leader that runs 0.1.6 writes none.
    fn queries_read_time() -> bool {
        false
    }

    /// Returns a number for the part of the state that answers this query, such as the hash of a key. A waiting read with a topic runs
    /// again only after `apply` has added that topic to the [changed ones](Self::changed_topics), and not after each command. So
    /// `apply` must add it whenever the answer or the topic may change. A snapshot or a new version wakes all waiting reads.
    fn topic(&self, query: &Self::Query) -> Option<u64> {
        let _ = query;
        None
    }

    /// Returns where `apply` lists the [topics](Self::topic) that it changes. The node empties the list after each batch of commands.
    /// With `None`, the default, no query has a topic.
    fn changed_topics(&mut self) -> Option<&mut ChangedTopics> {
        None
    }

    /// Returns the state's next deadline in [log time](ApplyContext::time), and the command to write then. Called after
    /// each batch of commands, so it must be quick.
    ///
    /// The leader writes the command when the deadline has come: never earlier, and at most 20 ms later, unless the group
    /// has no leader or the previous alarm is still being committed. The alarm follows from the state, so it survives
    /// failovers, restarts and snapshots. [`Timers`](crate::collections::Timers) keeps many deadlines.
    ///
    /// Other commands may be applied first, so this one must check what is due at its `ctx.time()`, and remove that.
    /// An alarm that its own command leaves due, or sets again without a delay, is logged as a mistake after 100
    /// commands, and then repeated only ten times a second.
    ///
    /// The leader may write the command twice, so it must be idempotent. Schedule "remove the keys that have expired by
    /// `ctx.time()`", and not "remove key x", which a client may just have renewed. The member also calls this method after it has
    /// loaded a snapshot. Return `true` from [`frees_space`](Self::frees_space) for the command. A new alarm is a new command, so
    /// raise [`version`](Self::version), and schedule the alarm only once `ctx.version()` has reached that number.
    ///
    /// [`Timers`](crate::collections::Timers#when-a-timer-fires) says exactly when an alarm can be late.
    ///
    /// ```
    /// use std::time::Duration;
    /// use raft_actor::{ApplyContext, LocalCluster, QueryContext, RaftClient, StateMachine};
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Clone, Default, Serialize, Deserialize)]
    /// struct Light {
    ///     on_until: Option<Duration>,
    /// }
    ///
    /// #[derive(Serialize, Deserialize)]
    /// enum Command {
    ///     SwitchOn(Duration),
    ///     TimeIsUp,
    /// }
    ///
    /// impl StateMachine for Light {
    ///     type Command = Command;
    ///     type Response = ();
    ///     type Query = ();
    ///     type Answer = bool;
    ///
    ///     fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: Command) {
    ///         self.on_until = match command {
    ///             Command::SwitchOn(duration) => Some(ctx.time().saturating_add(duration)),
    ///             Command::TimeIsUp => self.on_until.filter(|until| *until > ctx.time()),
    ///         };
    ///     }
    ///
    ///     fn query(&self, (): ()) -> bool {
    ///         self.on_until.is_some()
    ///     }
    ///
    ///     fn alarm(&self, _: &QueryContext) -> Option<(Duration, Command)> {
    ///         Some((self.on_until?, Command::TimeIsUp))
    ///     }
    /// }
    ///
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let cluster = LocalCluster::<Light>::start(3).await?;
    /// cluster.node(1).write(Command::SwitchOn(Duration::from_millis(50))).await?;
    /// cluster.node(2).wait_for((), |is_on| !is_on).await?;
    /// # Ok(())
    /// # }
    /// ```
    fn alarm(&self, ctx: &QueryContext) -> Option<(Duration, Self::Command)> {
        let _ = ctx;
        None
    }

    /// Returns how many times the leader writes the [alarm](Self::alarm)'s command at this log time: by default once,
    /// and at most 1 024 times. For a command that handles a single deadline, so that each has an index of its own, return
    /// the number of deadlines that have passed.
    ///
    /// The leader writes these commands in one batch, which holds at most 256 KiB.
    fn alarms_due(&self, time: Duration) -> usize {
        let _ = time;
        1
    }

    /// Returns the newest version of its commands that this build understands. Always return the same number. Only if you
    /// [allow mixed builds](crate::HostBuilder::allow_mixed_builds), increase it in each release that adds or removes a command, or that applies an existing one in another way.
    ///
    /// While such a cluster is upgraded, members of both builds apply the same log. So the group [uses](ApplyContext::version)
    /// a version only once all of its members understand it.
    ///
    /// # Snapshots with unknown commands
    /// A member that catches up from a snapshot never sees the commands. An old build could therefore load the state, and silently
    /// lose a field that it does not know, such as `refunds`. To prevent this, each snapshot lists the enum variants of the
    /// commands that have been applied, including nested ones: `Pay(Method::Card)` adds both `Pay` and `Card`.
    ///
    /// If a member does not know a variant in this list, its build is either too old, or has removed the command on purpose. To
    /// find out which, the member compares its own version with the version of the build that applied the command:
    ///
    /// | the member's version is | what the member does |
    /// |---|---|
    /// | lower | It stops, and does not start again until it runs a build that knows the command |
    /// | the same | It stops if it would lose a field of the state, or if its state is on disk. Otherwise the snapshot gives it the right state, and it continues |
    /// | higher | It continues, because its build has removed the command on purpose |
    ///
    /// The check has these gaps:
    ///
    /// - It does not notice a new field in a known command.
    /// - It does not notice a new variant of an enum with `#[serde(untagged)]`.
    /// - It can miss variants in very complex commands. It lists at most 4 096 variants, looks only 16 levels deep into a command,
    ///   and reads only the first 8 elements of a tuple.
    /// - It notices nothing in a snapshot from a release of this library that did not write the list.
    fn version(&self) -> u32 {
        0
    }

    /// Returns whether this command can only make the state smaller, as a deletion does. A leader whose disk is nearly
    /// full still takes such commands, if they have at most 4 KiB. So a cluster whose state has outgrown its disks can
    /// get out of that. By default no command is taken then.
    ///
    /// Return `true` for the commands of [alarms](Self::alarm), and for the [`OutboxStep`](crate::collections::OutboxStep) of an
    /// outbox. A replicated actor does this for you.
    fn frees_space(command: &Self::Command) -> bool {
        let _ = command;
        false
    }

    /// Returns the [revision](ApplyContext::revision) that an existing group should use before a collection has asked for one. By
    /// default, that follows from the collections in the state. A new group begins with the newest revision.
    fn first_revision() -> Option<u32> {
        None
    }

    /// Returns whether `apply` uses [the date or random numbers](crate::date_and_random) of its context. `#[replicated(date_and_random)]`
    /// implements this. A state machine that wraps another one has to pass it on.
    fn needs_date_and_random() -> bool {
        false
    }

    /// Forgets what the state keeps only as a record of the commands through this index, for a [purge](crate::RaftAdmin::purge). Pass
    /// the index to [`Feed::forget_through`](crate::collections::Feed::forget_through), as `replicated_actor!` does for its `feeds`.
    ///
    /// All members call this at the same entries, so it must be deterministic like `apply`. Each purge first calls it with the index 0.
    fn erase_history(&mut self, through: LogIndex) {
        let _ = through;
    }

    /// Returns whether each new snapshot is [read back](Snapshot::check_saved) before the log is compacted, which is the
    /// default. That finds serde attributes that lose data, but builds a second copy of the state in memory, and takes
    /// longer than writing the snapshot. Return `false` for a large state whose tests show that it is loaded as it was
    /// saved. Checksums protect the file either way.
    fn checks_snapshots() -> bool {
        true
    }

    /// Returns the present state in a form that other threads can read while later commands are applied. Queries then run
    /// on the caller's thread. Stale reads, and lease reads at the leader, need no message to the node. Return `None`,
    /// the default, if that would copy much: the state machine's own thread then answers all queries.
    ///
    /// This is worth it for states that are cheap to share: in persistent maps, behind an `Arc`, or in a database with
    /// read transactions. If a clone of the machine is cheap, `Some(View::of(self.clone()))` is enough; see [`View`].
    ///
    /// Called only while callers read: after a snapshot was loaded, and after each batch of commands (for a machine
    /// [on disk](Self::on_disk): after its commit). While there is no view, it is also called after each batch of
    /// queries. A view must contain everything that was applied before. It may also show later commands, but none
    /// of them in part.
    ///
    /// | your state is | return |
    /// |---|---|
    /// | small, or in maps that are cheap to clone, such as [`StateMap`](crate::collections::StateMap) | `Some(View::of(self.clone()))` |
    /// | in a database | a [`View::new`] whose closure uses a read transaction, as in `raft-examples/src/accounts.rs` |
    /// | behind an `Arc` with a lock | a `View::new` with a clone of the `Arc`. Hold the lock during a whole command and a whole [`Snapshot::load`], so that no query sees half of a change |
    /// | a large `BTreeMap` or `HashMap` | `None`, because each batch of commands would copy the map |
    ///
    /// This method should take only microseconds, because the responses of a batch wait for it. A view can take extra memory, so
    /// the member makes none until a read arrives, and drops it after 256 batches without a read.
    ///
    /// Some reads always run on the state machine's thread: those of a `RemoteClient`, [`Read`](crate::handle::Read) messages to
    /// the address, `read_stamped`, `ask_stamped`, and waiting reads.
    fn view(&self) -> Option<View<Self>> {
        None
    }

    /// Returns a function that answers queries on other threads, beside later commands. It suits a database whose queries may take
    /// long, because a [view](Self::view) would block its caller's thread. Called once, when the machine starts.
    ///
    /// Waiting reads, and reads that return the index of their state, still call [`query_at`](Self::query_at).
    fn reader(&self) -> Option<Reader<Self>> {
        None
    }

    /// Returns the present state for a comparison with the other members, which finds an `apply` that is not deterministic.
    /// A state that serde saves needs no code for that. Implement this to leave out parts that may differ, or for another kind of
    /// state: a database begins a read transaction, and passes it to [`Digest::of_bytes`]. An entity can have a digest too.
    ///
    /// No command is applied during this call, as during [`freeze`](Snapshot::freeze). The hash is computed on another thread.
    /// The members compare their digests [from time to time](crate::HostBuilder::check_state_every), and
    /// [on request](crate::RaftAdmin::check_state). A state with a handwritten [`Snapshot`], or on disk, does not start if
    /// this returns `None`, unless it [declares that it cannot be compared](Self::is_comparable).
    fn digest(&self) -> Option<Digest> {
        None
    }

    /// Return `false` to declare that the members cannot compare this state, so that it starts without a [digest](Self::digest). Nothing
    /// then notices if their states differ. A state that has a digest, also that of serde, is compared in any case. A state machine that
    /// wraps another one has to pass both methods on.
    fn is_comparable() -> bool {
        true
    }

    /// Returns the machine itself if it keeps its state on a disk of its own. Such a machine stores the framework's
    /// records in the same transactions as its data, so that no command is applied again after a restart or when a
    /// client repeats a request; see [`OnDisk`]. Returns `None` if the machine lives in memory and is rebuilt from a
    /// snapshot and the log.
    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        None
    }

    /// Returns the last entry whose effects are durable, for a machine that keeps its state on disk. Called once, when
    /// the machine starts. A machine with [`on_disk`](StateMachine::on_disk) need not implement this, because the
    /// framework's records contain the index. If it does, it must not return a higher index than the records contain.
    ///
    /// For a machine that cannot store the records, entries through this index are not applied again. But the answers
    /// that clients received are forgotten when it restarts, so a request that a client repeats after that may be
    /// applied twice. For the first commands after a restart, [`ApplyContext::time`] may also be behind that of other
    /// members. [`ApplyContext::version`] is 0 until the group uses a later version, so `apply` must not depend on it.
    /// The state must not contain timers or an outbox either: the library's rules for them differ between releases, and a restarted
    /// member forgets which rules the group uses. Idempotency keys also require `on_disk`.
    fn durable_through(&self) -> Option<LogIndex> {
        None
    }
}

/// Decodes a command, or returns why that is not possible.
pub(crate) type CommandDecoder<C> = fn(&[u8]) -> Result<C, String>;

/// Decodes a command as it is stored in the log.
pub fn decode_command<C: DeserializeOwned + Send>(bytes: &[u8]) -> Result<C, String> {
    crate::encoding::decode(bytes).map_err(|error| error.to_string())
}
