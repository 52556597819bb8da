//! What a script can do with a simulated cluster. All of it is passed on to the [`Engine`].

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::envelope::Envelope;
use raft_actor::internal::sim_disk::{DiskFaultCounts, KeepUnsynced};
use raft_actor::remote::Sequence;
use raft_actor::transport::Refusal;
use raft_actor::{DesiredMembership, GroupId, NodeId, StateMachine, Status};
use serde::de::DeserializeOwned;

use crate::any_types::{AnyRequest, typed_outcome};
use crate::builds::{CommandDecoder, decode};
use crate::durable::{DiskFormatError, DurableReader};
use crate::event_loop::Engine;
use crate::script_requests::EXPECTED_WITHIN;
use crate::{InterceptAction, ObservedState, Outcome, RareSituationCounts, Request, ScriptRequestId, Violation};

/// A simulated cluster of servers with their clients, determined by one seed.
///
/// Every fault is a method here. Scripts call these methods in any order, and a [storm](super::SimCluster::faults)
/// calls them at random. The checks run all the time.
///
/// # Scripts
/// In [`run_script`](crate::SimCluster::run_script), only the faults that your script injects happen. This script checks that the
/// write at an isolated leader is lost, and that its client is not told otherwise:
///
/// ```
/// # use raft_actor::prelude::*;
/// use raft_simulator::{Outcome, SimCluster};
/// # #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// # struct Counter(u64);
/// # impl StateMachine for Counter {
/// #     type Command = u64;
/// #     type Response = u64;
/// #     type Query = ();
/// #     type Answer = u64;
/// #     fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
/// #         self.0 = self.0.wrapping_add(add);
/// #         self.0
/// #     }
/// #     fn query(&self, (): ()) -> u64 {
/// #         self.0
/// #     }
/// # }
///
/// SimCluster::<Counter>::of(3).run_script(1, |sim| {
///     let leader = sim.await_leader()?;
///     // A leader appends no command before it has applied its own first entry.
///     sim.expect("the leader serves", |sim| sim.observed_state(leader).is_some_and(|seen| seen.applied == seen.last))?;
///     sim.isolate(leader);
///     let lost = sim.write(leader, 5).expect("it runs");
///     sim.expect("the others elect another leader", |sim| sim.leader() != Some(leader))?;
///     let other = sim.await_leader()?;
///     let kept = sim.write(other, 7).expect("it runs");
///     sim.expect("the write is answered", |sim| sim.is_done(kept))?;
///     sim.require(sim.outcome(kept) == Some(Outcome::Applied(&7)), "seven it is")?;
///     sim.heal_network();
///     sim.expect("the first client is told", |sim| sim.is_done(lost))?;
///     sim.require(!matches!(sim.outcome(lost), Some(Outcome::Applied(_))), "that it was not applied")
/// })?;
/// # Ok::<(), Box<raft_simulator::Failure>>(())
/// ```
///
/// The folder `tests/tests/scenarios` of the repository has many more scripts. These are the main methods:
///
/// | to | use |
/// |---|---|
/// | send requests, and look at the results | `write`, `read`, `outcome`, `leader`, `observed_state`, `status`, `durable` |
/// | let time pass | `run_for`, `run_until`, `expect` (which fails after a simulated minute) |
/// | crash and pause servers | `crash`, `crash_machine`, `start`, `pause`, `resume` |
/// | cut connections; lose, hold or copy single messages | `cut`, `isolate`, `intercept`, `held`, `send_held` |
/// | break disks | `slow_disk`, `fail_next_sync`, `fill_disk`, `damage_disk`, `wipe` |
/// | change clocks, speed and latency | `jump_clock`, `slow_machine`, `set_distance`, `set_bandwidth`, `link_backlog`, `limit_frames`, `kill_connections_in_silence`, `set_election_priority`, `set_request_timeout` |
/// | change members and groups | `change_membership`, `create_group`, `stop_group`, `open_group`, `destroy_group` |
/// | add random clients | `add_clients`, `stop_new_requests` |
///
/// # Testing a rolling upgrade
/// Give a server another implementation of your actor with `install_build`, and restart it. For an upgrade of the library itself,
/// `hold_revision(server, true)` keeps a server's timers and outboxes at the rules of revision 0 from its next start, and
/// `hold_revision(server, false)` ends that.
///
/// As in production, a server with another build is a standby until most voters have that build, and then the state passes to it.
/// To test [versions](StateMachine::version), call [`allow_mixed_builds`](crate::SimCluster::allow_mixed_builds), so that both builds
/// apply commands. For example, `tests/src/raft_sim/two_builds.rs` runs two builds with different timers, commands and limits.
/// It checks that all members that apply a command reach the same state, even if a new command is sent too early.
/// `cargo run --release -p raft-tests --bin raft-sim -- --actors --seeds 0..100` runs it for about 75 % of the seeds.
pub struct Sim<S: StateMachine> {
    pub(crate) engine: Engine,
    pub(crate) machine: PhantomData<S>,
}

/// Defines methods that call the engine's method with the same name.
macro_rules! pass_to_engine {
    ($($(#[$docs:meta])* fn $name:ident $parameters:tt $(-> $result:ty)?;)*) => {
        $(pass_to_engine!(@one $(#[$docs])* $name $parameters $($result)?);)*
    };
    (@one $(#[$docs:meta])* $name:ident (&self $(, $argument:ident: $type:ty)*) $($result:ty)?) => {
        $(#[$docs])* pub fn $name(&self $(, $argument: $type)*) $(-> $result)? { self.engine.$name($($argument),*) }
    };
    (@one $(#[$docs:meta])* $name:ident (&mut self $(, $argument:ident: $type:ty)*) $($result:ty)?) => {
        $(#[$docs])* pub fn $name(&mut self $(, $argument: $type)*) $(-> $result)? { self.engine.$name($($argument),*) }
    };
}

impl<S: StateMachine> Sim<S> {
    /// Runs the simulation until `wanted` holds. Returns whether it did within `limit`.
    ///
    /// # Errors
    /// The first violation that a check finds.
    pub fn run_until(&mut self, limit: Duration, mut wanted: impl FnMut(&mut Self) -> bool) -> Result<bool, Violation> {
        let end = self.engine.begin_wait(limit)?;
        while !wanted(self) {
            if !self.engine.advance_towards(end)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Sends a request to a server. Returns `None` if no process runs there.
    pub fn send(&mut self, node: impl Into<NodeId>, what: Request<S::Command, S::Query>) -> Option<ScriptRequestId> {
        self.engine.send(node.into(), AnyRequest::of::<S>(what))
    }

    /// Sends a command of a session to a server. Returns `None` if no process runs there.
    pub fn write_sequenced(
        &mut self,
        node: impl Into<NodeId>,
        sequence: Sequence<'_>,
        command: S::Command,
    ) -> Option<ScriptRequestId> {
        self.engine.write_sequenced(node.into(), sequence, AnyRequest::of::<S>(Request::Write(command)))
    }

    /// Sends a command to a server. Returns `None` if no process runs there.
    pub fn write(&mut self, node: impl Into<NodeId>, command: S::Command) -> Option<ScriptRequestId> {
        self.send(node, Request::Write(command))
    }

    /// Sends a query to a server, for a linearizable answer. Returns `None` if no process runs there.
    pub fn read(&mut self, node: impl Into<NodeId>, query: S::Query) -> Option<ScriptRequestId> {
        self.send(node, Request::Read(query))
    }

    /// Sends a query to a server. The leader answers by its lease, if it has one.
    pub fn read_lease(&mut self, node: impl Into<NodeId>, query: S::Query) -> Option<ScriptRequestId> {
        self.send(node, Request::ReadLease(query))
    }

    /// Returns the outcome of a request, or `None` while it is in progress.
    pub fn outcome(&self, ticket: ScriptRequestId) -> Option<Outcome<&S::Response, &S::Answer>> {
        self.engine.outcome(ticket).map(typed_outcome::<S>)
    }

    /// Runs the simulation until `wanted` holds.
    ///
    /// # Errors
    /// If it does not hold within a minute of virtual time, or a check fails meanwhile.
    pub fn expect(&mut self, claim: &str, wanted: impl FnMut(&mut Self) -> bool) -> Result<(), Violation> {
        let holds = self.run_until(EXPECTED_WITHIN, wanted)?;
        if holds { Ok(()) } else { Err(self.engine.missed(EXPECTED_WITHIN, claim)) }
    }

    /// Installs another build on a server. From its next start on, `machine` creates its state machine, and it applies only
    /// the commands that can be decoded as a `C`. It may refuse snapshots. Only for clusters with one group.
    pub fn install_build<C: DeserializeOwned>(&mut self, node: impl Into<NodeId>, machine: fn() -> S) {
        let decoder: CommandDecoder<S::Command> = |bytes| decode::<C>(bytes).and_then(|_| decode(bytes));
        let node = node.into();
        let number = self.engine.number_of_build(machine as usize);
        if !self.engine.setup.allows_mixed_builds {
            self.engine.checks.expect_standbys();
        }
        let build = &mut self.engine.node_mut(node).build;
        build.machine = Some(Box::new((machine, decoder)));
        build.number = number;
    }

    pass_to_engine! {
        /// Returns the virtual time since the beginning.
        fn now(&self) -> Duration;

        /// Runs the simulation for this long.
        ///
        /// # Errors
        /// The first violation that a check finds.
        fn run_for(&mut self, duration: Duration) -> Result<(), Violation>;

        /// Sets how long requests may take from now on. The default is two seconds.
        fn set_request_timeout(&mut self, timeout: Duration);

        /// Sends a [command of a session](Self::write_sequenced) to this server again, under the same sequence number. The
        /// outcome of the previous attempt is discarded. Returns whether the server is running.
        fn retry_sequenced(&mut self, ticket: ScriptRequestId, node: impl Into<NodeId>) -> bool;

        /// Returns whether a request has ended.
        fn is_done(&self, ticket: ScriptRequestId) -> bool;

        /// Drops everything that `from` sends to `to`. If a link was cut several times, it works again after as many calls
        /// of [`heal`](Self::heal).
        fn cut(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>);

        /// Undoes one [`cut`](Self::cut).
        fn heal(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>);

        /// Closes the connections between two servers, which then connect again.
        fn close_connections(&mut self, one: impl Into<NodeId>, other: impl Into<NodeId>);

        /// Cuts all links from and to a server.
        fn isolate(&mut self, node: impl Into<NodeId>);

        /// Restores all links.
        fn heal_network(&mut self);

        /// Returns the state of the group's members on all running servers.
        fn running(&self) -> Vec<ObservedState>;

        /// Returns the state of the group's member on a server, or `None` if it does not run.
        fn observed_state(&self, node: impl Into<NodeId>) -> Option<ObservedState>;

        /// Returns the status that a server reports, or `None` if it does not run.
        fn status(&self, node: impl Into<NodeId>) -> Option<Arc<Status>>;

        /// Returns how often each rare situation has occurred so far.
        fn situations(&self) -> RareSituationCounts;

        /// Returns what is durable on a server's disk now, so that it would survive any crash.
        ///
        /// # Errors
        /// If the disk holds data that a correct log could not have left there.
        fn durable(&self, node: impl Into<NodeId>) -> Result<DurableReader, DiskFormatError>;

        /// Returns why `to` refused the connection of `from`, if that was its last answer.
        fn refusal(&self, from: impl Into<NodeId>, to: impl Into<NodeId>) -> Option<Refusal>;

        /// Waits for a leader that a majority follows, and returns it.
        ///
        /// # Errors
        /// If there is none after a minute of virtual time, or a check fails meanwhile.
        fn await_leader(&mut self) -> Result<NodeId, Violation>;

        /// Checks a condition of the script.
        ///
        /// # Errors
        /// If the condition is false.
        fn require(&self, holds: bool, claim: &str) -> Result<(), Violation>;

        /// Returns the ids of all servers, running or not.
        fn ids(&self) -> Vec<NodeId>;

        /// Returns whether a process runs on this server.
        fn is_up(&self, node: impl Into<NodeId>) -> bool;

        /// Returns whether this server cannot start because its disk is damaged and its peers cannot repair it. Only an
        /// operator could help.
        fn is_lost(&self, node: impl Into<NodeId>) -> bool;

        /// Returns why this server's process last ended by itself or refused to start.
        fn exit_reason(&self, node: impl Into<NodeId>) -> Option<&str>;

        /// Starts a server's process, if it does not run.
        fn start(&mut self, node: impl Into<NodeId>);

        /// Starts a server's process with the name of another cluster and the addresses of this one, as if an operator had
        /// confused them.
        fn start_in(&mut self, node: impl Into<NodeId>, cluster: &str);

        /// Installs another build on a server: from its next start on, its state machine understands commands up to this
        /// [`version`](StateMachine::version). Only for clusters with one group.
        fn install_version(&mut self, node: impl Into<NodeId>, version: u32);

        /// Kills the process, as with SIGKILL. The page cache survives.
        fn crash(&mut self, node: impl Into<NodeId>);

        /// Kills the process like [`crash`](Self::crash), but its peers are not notified, as if the network to it had
        /// failed as well.
        fn crash_in_silence(&mut self, node: impl Into<NodeId>);

        /// Asks the process to stop, as with SIGTERM. Its supervisor will start it again. Returns whether one runs.
        fn shut_down(&mut self, node: impl Into<NodeId>) -> bool;

        /// Crashes the whole machine. Any part of the unsynced data may be lost.
        fn crash_machine(&mut self, node: impl Into<NodeId>);

        /// Erases the server's disk. The server is empty when it is started again.
        fn wipe(&mut self, node: impl Into<NodeId>);

        /// Pauses the process, as with SIGSTOP, while time goes on. If a process was paused several times, it continues
        /// after as many calls of [`resume`](Self::resume).
        fn pause(&mut self, node: impl Into<NodeId>);

        /// Undoes one [`pause`](Self::pause).
        fn resume(&mut self, node: impl Into<NodeId>);

        /// Limits the link from one server to another to this many bytes in a second, or removes its limit. Messages wait in the
        /// order of their sending, except for [urgent](raft_actor::transport::Outbound::send_urgent) ones.
        fn set_bandwidth(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>, bytes_per_second: Option<u64>);

        /// Returns how long a [limited](Self::set_bandwidth) link needs for the messages that wait for it.
        fn link_backlog(&self, from: impl Into<NodeId>, to: impl Into<NodeId>) -> Duration;

        /// Lets no frame above this size pass from one server to another, as behind a wrong MTU, or removes that limit. Later messages
        /// wait behind such a frame, except for urgent ones, until the sender gives the connection up after three election timeouts.
        fn limit_frames(&mut self, from: impl Into<NodeId>, to: impl Into<NodeId>, bytes_max: Option<u64>);

        /// Lets the connections between two servers carry nothing more, as if a firewall had lost its state. The servers give
        /// them up after three election timeouts, and new ones work.
        fn kill_connections_in_silence(&mut self, one: impl Into<NodeId>, other: impl Into<NodeId>);

        /// Sets the election priority of a server from its next start on.
        fn set_election_priority(&mut self, node: impl Into<NodeId>, priority: u8);

        /// Sets whether a server, from its next start on, keeps timers and outboxes at the rules of version 0.1.1 of the
        /// library, as a server with that version does.
        fn hold_revision(&mut self, node: impl Into<NodeId>, holds: bool);

        /// Adds clients of the group. Each sends one request at a time.
        fn add_clients(&mut self, count: usize);

        /// Stops the clients of the group from beginning new requests.
        fn stop_new_requests(&mut self);

        /// Ends all faults, and starts every server that can run.
        fn heal_all(&mut self);

        /// Returns the server that leads in the latest term.
        fn leader(&self) -> Option<NodeId>;

        /// Makes all methods that concern a group (`leader`, `write`, `observed_state` and others) refer to this group from
        /// now on. At the beginning they refer to the first one.
        ///
        /// # Panics
        /// If the simulation has no Raft group with this id.
        fn select_group(&mut self, group: impl Into<GroupId>);

        /// Creates a group with these founders while the hosts run. The other servers wait to be added. Returns its id.
        ///
        /// The cluster must have several [groups](super::SimCluster::groups).
        fn create_group(&mut self, founders: impl IntoIterator<Item = NodeId>) -> GroupId;

        /// Destroys the group on this server as soon as the server runs. This cannot be undone.
        fn destroy_group(&mut self, node: impl Into<NodeId>);

        /// Stops the group on this server at once, until it is [opened](Self::open_group) again. The process continues. The
        /// cluster must have several [groups](super::SimCluster::groups).
        fn stop_group(&mut self, node: impl Into<NodeId>);

        /// Opens a group again after [`stop_group`](Self::stop_group).
        fn open_group(&mut self, node: impl Into<NodeId>);

        /// Returns whether this server has confirmed that the group is destroyed there.
        fn is_destroyed(&self, node: impl Into<NodeId>) -> bool;

        /// Asks a server to change the members of the cluster. [`voters`](Self::voters) shows the result. Returns whether
        /// that server is running.
        fn change_membership(&mut self, node: impl Into<NodeId>, membership: DesiredMembership) -> bool;

        /// Like [`change_membership`](Self::change_membership), but the leader does not check first that enough voters are
        /// present. So even a leader that is cut off begins the change.
        fn force_membership(&mut self, node: impl Into<NodeId>, membership: DesiredMembership) -> bool;

        /// Asks a server to transfer the leadership to this server, or to any. Returns whether a process runs there.
        fn transfer_leadership(&mut self, node: impl Into<NodeId>, to: Option<NodeId>) -> bool;

        /// Returns the voters that the leader knows, or the cluster's initial voters if there is no leader.
        fn voters(&self) -> BTreeSet<NodeId>;

        /// Sets the rule that decides what happens to each message when it is sent, unless a [cut](Self::cut) link drops
        /// it. It replaces the previous rule.
        fn intercept(&mut self, rule: impl FnMut(&Envelope) -> InterceptAction + 'static);

        /// Removes the script's rule for intercepting messages, so that all messages arrive. Messages that are already held
        /// back are not released.
        fn intercept_nothing(&mut self);

        /// Returns the messages that are held back, in the order in which they were sent.
        fn held(&self) -> impl Iterator<Item = &Envelope>;

        /// Sends all messages that are held back. From now on, they take as long to arrive as any other message.
        fn send_held(&mut self);

        /// Sends those of the held messages that are `wanted`.
        fn send_held_if(&mut self, wanted: impl FnMut(&Envelope) -> bool);

        /// Sends the newest of the held messages.
        fn send_newest_held(&mut self);

        /// Drops the messages that are held back.
        fn discard_held(&mut self);

        /// Ends all faults, and checks that each group recovers. A leader must be elected, and every healthy server must
        /// serve a new write. The leader must keep the leadership, and be replaced when it crashes. The clients' last
        /// requests must end, and all servers must agree.
        ///
        /// # Errors
        /// If that does not happen within `limit` of virtual time, or another check fails.
        fn recover(&mut self, limit: Duration) -> Result<(), Violation>;

        /// Moves two servers apart. From now on, each message between them takes this much longer, in both directions. Each also
        /// notices later that the other's process has ended.
        fn set_distance(&mut self, one: impl Into<NodeId>, other: impl Into<NodeId>, one_way: Duration);

        /// Returns how often this server has synced a file since the beginning, with snapshots.
        fn syncs(&self, node: impl Into<NodeId>) -> u64;

        /// Sets how long each sync of this server's disk takes from now on. It does not affect the current one.
        fn slow_disk(&mut self, node: impl Into<NodeId>, sync: Duration);

        /// Kills the process after this many more changes to its disk, in the middle of its work.
        fn kill_after(&mut self, node: impl Into<NodeId>, changes: u32);

        /// Makes the next sync of this server's disk fail.
        fn fail_next_sync(&mut self, node: impl Into<NodeId>);

        /// Limits the free space on this server's disk to this many bytes. A write that exceeds it is written partially.
        fn fill_disk(&mut self, node: impl Into<NodeId>, room_bytes: u64);

        /// Sets the size of this server's disk in bytes, or removes its limit. The server knows how much of it is free, if it
        /// has a size when the server starts.
        fn set_disk_size(&mut self, node: impl Into<NodeId>, bytes: Option<u64>);

        /// Ends all faults of a disk: it is no longer slow, full or about to fail. Lost data stays lost.
        fn heal_disk(&mut self, node: impl Into<NodeId>);

        /// Kills the process, then flips a bit in a durable log record. Records of the last batch are spared, because
        /// damage there looks like a write that a crash has interrupted. Returns whether there was a record to damage.
        ///
        /// The server is then started again. Either its peers repair it, or it refuses to run: see
        /// [`is_lost`](Self::is_lost).
        fn damage_disk(&mut self, node: impl Into<NodeId>) -> bool;

        /// Flips a bit in a durable log entry while the process runs. Entries of the last batch are spared, as in
        /// [`damage_disk`](Self::damage_disk). The damaged entry is the oldest of the last `among` entries before that
        /// batch. The process finds the damage when it reads the entry, or at the next start. Returns whether there is such
        /// an entry.
        fn corrupt_log_entry(&mut self, node: impl Into<NodeId>, among: usize) -> bool;

        /// Flips a bit in the newest snapshot of a server, whether or not a process runs. Returns whether it has a
        /// snapshot.
        fn corrupt_snapshot(&mut self, node: impl Into<NodeId>) -> bool;

        /// Crashes the machine like [`crash_machine`](Self::crash_machine), but `keep` decides what remains of the unsynced
        /// data.
        fn crash_machine_keeping(&mut self, node: impl Into<NodeId>, keep: KeepUnsynced);

        /// Returns how often each kind of failure of this server's disk has occurred so far.
        fn disk_fault_counts(&self, node: impl Into<NodeId>) -> DiskFaultCounts;

        /// Moves this server's clock forward. All timers that are due by then expire at once.
        fn jump_clock(&mut self, node: impl Into<NodeId>, by: Duration);

        /// Sets how long this server's state machine takes for each command from now on.
        fn slow_machine(&mut self, node: impl Into<NodeId>, apply: Duration);
    }
}
