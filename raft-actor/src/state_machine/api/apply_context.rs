//! What a state machine may know while it applies a command.

use std::io;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use raft_actor_core::{LogIndex, LogPosition, Term};

use super::needs::Needs;
use super::nesting::Nesting;
use super::query_context::Stamped;
use crate::history::HistoryId;

/// What a state machine may know while it applies a command. It is the same on every member.
#[derive(Debug)]
pub struct ApplyContext<'a> {
    position: LogPosition,
    time: Duration,
    version: u32,
    revision: u32,
    /// The [`Needs`] that collections have had in vain. It is atomic so that the type is `Sync`.
    needs: AtomicU32,
    /// For [extensions](crate::extension) of the library.
    #[doc(hidden)]
    pub nesting: Nesting<'a>,
    history: HistoryId,
}

impl ApplyContext<'_> {
    pub(crate) const fn new(position: LogPosition, time: Duration, version: u32) -> Self {
        Self {
            position,
            time,
            version,
            revision: crate::revision::NEWEST,
            needs: AtomicU32::new(0),
            nesting: Nesting::new(position.index),
            history: HistoryId::new(0),
        }
    }

    /// Creates the context of a command with this index and log time, in term 1, for a unit test of `apply`.
    pub const fn for_test(index: u64, time: Duration) -> Self {
        let mut ctx = Self::new(LogPosition::new(Term::new(1), LogIndex::new(index)), time, 0);
        ctx.nesting.is_for_test = true;
        ctx
    }

    /// Creates the context of the entry at `position`, at time zero, for applying a command outside of a cluster.
    pub const fn at(position: LogPosition) -> Self {
        Self::new(position, Duration::ZERO, 0)
    }

    /// Like [`at`](Self::at), with a given [`time`](Self::time).
    pub const fn at_time(position: LogPosition, time: Duration) -> Self {
        Self::new(position, time, 0)
    }

    /// Returns the same context with another [`version`](Self::version).
    #[must_use]
    pub const fn with_version(mut self, version: u32) -> Self {
        self.version = version;
        self
    }

    /// Returns the same context with another revision than the newest, for tests and the simulator.
    #[must_use]
    pub const fn with_revision(mut self, revision: u32) -> Self {
        self.revision = revision;
        self
    }

    /// Returns the revision of the library's own rules that the group uses at this command.
    pub const fn revision(&self) -> u32 {
        self.revision
    }

    /// Returns the index of the command in the log. It is higher for every later command, with gaps.
    ///
    /// After a [recovery](crate::recovery::recover) or a restore, the indexes continue above those of the lost commands,
    /// unless the restore was told to [keep them](crate::backup::NewCluster::keep_indexes). The pair of
    /// [`term`](Self::term) and index grows in every case.
    ///
    /// The index can serve as a unique id that clients may guess. It also serves as a *fencing token* for a lock: once a file
    /// server has seen a request from the holder with index 57, it can reject a late request from the former holder with index 40.
    pub const fn index(&self) -> LogIndex {
        self.position.index
    }

    /// Returns the term of the leader that accepted the command.
    pub const fn term(&self) -> Term {
        self.position.term
    }

    /// Returns the group's time, for everything that expires. It counts how long the group has had a leader since it
    /// was created. The leader stamps it when it accepts the command, so all members see the same time, and it never
    /// goes back. It is accurate to 10 ms. It stands still while there is no leader, so nothing expires while all nodes
    /// are stopped. A pause of the leader's process counts. Between two commands it advances no more than the members' clocks do.
    ///
    /// It is not a date. [`date_and_random`](crate::date_and_random) has that.
    ///
    /// A frozen leader shows why a pause counts. Suppose that SIGSTOP or a paused container freezes the leader for a minute, and no
    /// other node is elected. When the leader resumes, a lock of 30 seconds may expire at once, although its client had no chance
    /// to renew it.
    ///
    /// Log time [can fall behind](crate::manual::reference::limits#how-exact-log-time-is). To limit the loss in a power failure,
    /// the leader also writes a timestamp when the group has been idle for 1, 2, 4, 8 minutes, and so on. So if all nodes of an
    /// idle group keep crashing within a minute, no timestamp is written, and its timers may never fire. In a quiescent group,
    /// these timestamps may be late by up to `rest_ms_max` (30 s by default). A [read](crate::StateMachine::queries_read_time) may cause one too.
    ///
    /// A clean shutdown saves the log time, so timers fire even if you restart all nodes every few seconds. The leader writes a
    /// timestamp, unless its disk is nearly full. While a timer or an alarm is pending, a follower that stops asks the leader for a
    /// timestamp too, because it may be the next leader. It waits up to one heartbeat interval for that entry.
    ///
    /// ```
    /// # use std::collections::BTreeMap;
    /// # use std::time::Duration;
    /// # use raft_actor::ApplyContext;
    /// /// Holds a seat for five minutes. Returns whether the seat was free.
    /// fn hold(ends: &mut BTreeMap<u32, Duration>, ctx: &ApplyContext<'_>, seat: u32) -> bool {
    ///     if ends.get(&seat).is_some_and(|end| ctx.time() < *end) {
    ///         return false;
    ///     }
    ///     ends.insert(seat, ctx.time() + Duration::from_secs(300));
    ///     true
    /// }
    /// ```
    pub const fn time(&self) -> Duration {
        self.time
    }

    /// Returns the version of commands that the group uses at this command: the lowest that its members
    /// [understood](crate::StateMachine::version) when the leader last raised it. It is the same on all members and never
    /// falls. The first command of a new group waits for the members' versions, for half an election timeout at most.
    /// If a member has not answered by then, the version is 0 until all members have answered.
    ///
    /// So `apply` may do something else with an existing command from a version on:
    ///
    /// ```
    /// # use raft_actor::ApplyContext;
    /// /// Up to version 1, fees were rounded down.
    /// fn fee(ctx: &ApplyContext<'_>, cents: u64) -> u64 {
    ///     if ctx.version() >= 2 { cents.div_ceil(100) } else { cents / 100 }
    /// }
    /// ```
    pub const fn version(&self) -> u32 {
        self.version
    }

    /// Returns whether the group applies this command by a revision that meets these needs. If not, the leader raises the revision as
    /// soon as all members understand it. So a group that never asks keeps its revision, and can go back to an earlier release.
    #[inline]
    pub(crate) fn meets(&self, needs: Needs) -> bool {
        let is_met = self.revision >= needs.revision();
        if !is_met {
            self.needs.fetch_or(needs.0, Ordering::Relaxed);
        }
        is_met
    }

    /// Returns what the collections have asked for in vain during this command.
    #[inline]
    pub(crate) fn unmet_needs(&mut self) -> Needs {
        Needs(*self.needs.get_mut())
    }

    /// Returns the history of the group at this command.
    pub const fn history(&self) -> HistoryId {
        self.history
    }

    /// Returns the same context in this history.
    #[must_use]
    pub const fn with_history(mut self, history: HistoryId) -> Self {
        self.history = history;
        self
    }

    /// Returns the [origin](crate::collections::Delivery::origin) of the work that this command starts.
    pub fn origin(&self) -> u64 {
        self.history.in_term(self.term()).get()
    }

    /// Returns a result together with the index and the time of this command. A command that a session repeats gets the
    /// same ones again.
    pub const fn stamp<T>(&self, value: T) -> Stamped<T> {
        Stamped::new(value, self.position.index, self.time)
    }

    /// Reports that this machine's disk failed, so the command was not applied on this node. The return value of
    /// `apply` is then ignored, nothing of the batch is committed, and the group stops on this node. The command is
    /// applied at the next start.
    ///
    /// Do not use this for invalid commands. Report those in the response, which is the same on all members.
    pub fn fail(&mut self, error: impl Into<io::Error>) {
        self.nesting.failed.get_or_insert_with(|| error.into());
    }
}
