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
/// `Some(None)` and `Some(())`; see [STATE_MACHINES](crate::manual::guide::state_machines). A command
/// that cannot be read back, or is nested deeper than 4 096 levels, is refused with
/// [`BadRequest`](crate::WriteError::BadRequest) before it reaches the log. Every member applies a command as it was
/// decoded from the log, even the node that encoded it.
///
/// # Panics
/// A panic in `apply` stops the group on this node, and the error names the index of the entry. The command stays in
/// the log, so the panic would recur on every restart and on every member. Return an error as the response instead.
/// If it has happened, an operator can [drop the entry](crate::manual::operate::recovery#a-fatal-entry).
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
    /// query, and by default it calls [`query`](Self::query).
    fn query_at(&self, ctx: &QueryContext, query: Self::Query) -> Self::Answer {
        let _ = ctx;
        self.query(query)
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
    fn alarms_due(&self, time: Duration) -> usize {
        let _ = time;
        1
    }

    /// Returns the newest version of its commands that this build understands. Always return the same number, and
    /// increase it in each release that adds or removes a command, or that applies an existing one in another way.
    ///
    /// While a cluster is upgraded, members of both builds apply the same log. So the group [uses](ApplyContext::version)
    /// a version only once all of its members understand it.
    fn version(&self) -> u32 {
        0
    }

    /// Returns whether this command can only make the state smaller, as a deletion does. A leader whose disk is nearly
    /// full still takes such commands, if they have at most 4 KiB. So a cluster whose state has outgrown its disks can
    /// get out of that. By default no command is taken then.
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
    /// state: a database begins a read transaction, and passes it to [`Digest::of_bytes`]. A digest of your own makes the program
    /// [strict](crate::HostBuilder::strict).
    ///
    /// No command is applied during this call, as during [`freeze`](Snapshot::freeze). The hash is computed on another thread.
    /// The members compare their digests [from time to time](crate::HostBuilder::check_state_every), and
    /// [on request](crate::RaftAdmin::check_state). If this returns `None` at the start and serde does not save the state, they
    /// never do.
    fn digest(&self) -> Option<Digest> {
        None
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

    // These released methods are the defaults of the `Hooks` with their names.
    #[doc(hidden)]
    fn alarm_at(&self, ctx: &QueryContext, _time: Duration) -> Option<(Duration, Self::Command)> {
        self.alarm(ctx)
    }

    #[doc(hidden)]
    fn is_taken_on_low_disk(command: &Self::Command) -> bool {
        Self::frees_space(command)
    }

    #[doc(hidden)]
    fn needs_revision() -> bool {
        false
    }

    #[doc(hidden)]
    fn pass_on_outboxes(&mut self, _heir: &mut Self) -> bool {
        false
    }

    #[doc(hidden)]
    fn repair_response(_response: &mut Self::Response, _bytes_max: usize) {}

    #[doc(hidden)]
    fn command_decoder(&self) -> CommandDecoder<Self::Command> {
        decode_command
    }
}

/// Decodes a command, or returns why that is not possible.
pub(crate) type CommandDecoder<C> = fn(&[u8]) -> Result<C, String>;

/// Decodes a command as it is stored in the log.
pub fn decode_command<C: DeserializeOwned + Send>(bytes: &[u8]) -> Result<C, String> {
    crate::encoding::decode(bytes).map_err(|error| error.to_string())
}
