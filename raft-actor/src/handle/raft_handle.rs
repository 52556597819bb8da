//! The handle through which applications use a node.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use actix::prelude::{Addr, Recipient};
use raft_actor_core::{DesiredMembership, LogIndex, LogPosition, NodeId};

use super::admin::{NodeChannels, RaftAdmin};
use super::events::RaftEvent;
use super::gateway::{FailedMessages, Gateway};
use super::queue::RequestQueue;
use super::session::{SessionState, SessionWrite};
use super::{
    Leadership, MembershipError, ReadError, Status, StatusWatch, StopReason, TakeSnapshotError, TransferError,
    WriteError,
};
use crate::callers::DEFAULT_TIMEOUT;
use crate::callers::slots::CallerFuture;
use crate::events::Events;
use crate::state_machine::StateMachine;
use crate::state_machine::views::Consistency;
use crate::state_machine::{ReadRequests, WriteRequests};

/// The handle of a running node. An application writes and reads through it.
///
/// A handle is cheap to clone, `Send` and `Sync`. The node runs as long as at least one handle of it exists.
///
/// The futures work on any runtime, because they contain no timer and spawn no task. The node enforces the deadlines.
///
/// Change the state with [`apply_once`](crate::RaftClient::apply_once), and read it with [`read`](Self::read). The table
/// [Which call to use](crate#which-call-to-use) has the other jobs. Many calls are methods of the trait
/// [`RaftClient`](crate::RaftClient), which the [prelude](crate::prelude) imports.
///
/// The examples use the `Counter` of [`StateMachine`].
#[must_use = "the node runs as long as there is a handle"]
pub struct RaftHandle<S: StateMachine> {
    shared: Arc<HandleParts<S>>,
    timeout: Duration,
    /// Whether this handle serves a request whose sender relies on `write_once`.
    pub(super) needs_write_once: bool,
}

/// The parts from which the host makes a handle.
pub(crate) struct HandleParts<S: StateMachine> {
    /// The callers' side of the node's queue.
    pub(crate) queue: Arc<RequestQueue<S>>,
    /// A [`Gateway`] to the same queue, once a program has asked for it.
    pub(crate) gateway: Mutex<Option<Addr<Gateway<S>>>>,
    /// Everything that does not depend on the type of the state machine.
    pub(crate) node: Arc<NodeChannels>,
    /// The session that all handles of the node share for commands that are applied once by default.
    pub(crate) session: Arc<SessionState>,
}

impl<S: StateMachine> RaftHandle<S> {
    pub(super) fn queue(&self) -> &Arc<RequestQueue<S>> {
        &self.shared.queue
    }

    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    pub(super) fn shared_session(&self) -> &Arc<SessionState> {
        &self.shared.session
    }

    pub(crate) fn new(parts: HandleParts<S>) -> Self {
        Self { shared: Arc::new(parts), timeout: DEFAULT_TIMEOUT, needs_write_once: false }
    }

    #[cfg(feature = "actix-web")]
    pub(super) fn for_request(&self, needs_write_once: bool) -> Self {
        Self { needs_write_once, ..self.clone() }
    }

    /// Writes in a session that the library numbers.
    pub(super) fn write_in(&self, session: &Arc<SessionState>, command: S::Command) -> SessionWrite<S> {
        if self.needs_write_once {
            return SessionWrite::refused(self.queue(), WriteError::UnsafeRetry {});
        }
        session.write(self.queue(), self.timeout, command)
    }

    /// Replicates a command. Resolves to the state machine's response, once the command is committed and applied.
    ///
    /// It uses no session, so it fails if the leader dies meanwhile. [`apply_once`](crate::RaftClient::apply_once) retries safely.
    ///
    /// The command is in the queue when this method returns, even if the future is never polled. Commands that are
    /// written one after another through one handle are applied in that order, as long as the leader does not change.
    /// Dropping the future does not cancel the command.
    ///
    /// # Errors
    /// See [`WriteError`]. Check its [`maybe_applied`](WriteError::maybe_applied) before you write the command again.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let raft = cluster.node(1);
    /// assert_eq!(raft.write(5).await?, 5);
    /// let a = raft.write(1);
    /// let b = raft.write(2); // both are in progress
    /// assert_eq!((a.await?, b.await?), (6, 8));
    /// # Ok(())
    /// # }
    /// ```
    pub fn write(&self, command: S::Command) -> PendingWrite<S> {
        if self.needs_write_once {
            return PendingWrite { pending: CallerFuture::ready(Err(WriteError::UnsafeRetry {})) };
        }
        PendingWrite { pending: self.shared.queue.write(command, self.timeout) }
    }

    /// Like [`write`](RaftHandle::write), for many commands at once. Returns an outcome for each command, in the order
    /// of the commands. They are queued a few dozen at a time, so the iterator must not wait for the outcome of earlier
    /// commands.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let outcomes = cluster.node(1).write_many([1, 2, 3]).await;
    /// assert_eq!(outcomes.into_iter().collect::<Result<Vec<_>, _>>()?, [1, 3, 6]);
    /// # Ok(())
    /// # }
    /// ```
    pub fn write_many(&self, commands: impl IntoIterator<Item = S::Command>) -> PendingWrites<S> {
        let pending = match self.needs_write_once {
            true => commands.into_iter().map(|command| self.write(command).pending).collect(),
            false => self.shared.queue.write_many(commands, self.timeout),
        };
        PendingWrites { outcomes: Vec::with_capacity(pending.len()), pending }
    }

    /// Answers a query linearizably: the answer reflects every write that was answered before this call, on any node.
    ///
    /// # Errors
    /// See [`ReadError`].
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// cluster.node(1).write(5).await?;
    /// assert_eq!(cluster.node(3).read(()).await?, 5, "every node gives this answer");
    /// # Ok(())
    /// # }
    /// ```
    pub fn read(&self, query: S::Query) -> PendingRead<S> {
        PendingRead { pending: self.shared.queue.read(query, Consistency::Linearizable, self.timeout) }
    }

    /// Answers a query linearizably, like [`read`](RaftHandle::read), but faster if the leader has a lease. The leader
    /// then does not have to ask a majority first, which saves a round trip. Without a lease, this is an ordinary
    /// `read`.
    ///
    /// The cluster must be [founded](crate::HostBuilder::lease_reads) with lease reads, or they must be switched on
    /// with a [change of the membership](crate::DesiredMembership::lease_reads). Both set a bound on how far clocks may
    /// be off. If a clock is off by more, the answer may be stale.
    ///
    /// The leader's clock may be slow while a follower's is fast, so the lease is shorter than the minimum election timeout by
    /// twice the bound. With a timeout of 1000 ms and a bound of 10 %, it lasts 800 ms. With a bound of 1 %, chrony can make that
    /// lease 146 ms too long, if it slows the leader's clock and speeds up those of the followers. A bound of 1 % is enough only if
    /// the NTP daemons of *all* hosts change the clock's speed by at most 0.05 %. That holds for ntpd, for systemd-timesyncd, and
    /// for chrony with `maxslewrate 500` in `chrony.conf`.
    ///
    /// Lease reads can delay an election. A restarted member does not know when it last heard from a leader, so it waits one
    /// minimum election timeout before it votes.
    ///
    /// | situation | lease reads are |
    /// |---|---|
    /// | a process is paused (SIGSTOP, a debugger, swapping) | safe, because the monotonic clock keeps running |
    /// | the machine is suspended | safe on Linux, where the node detects the suspension with a second clock. They are unsafe on other systems |
    /// | a virtual machine is paused, migrated, or restored from a snapshot of its memory | unsafe if the hypervisor stops all the machine's clocks for longer than the bound allows |
    /// | a member runs a build that does not know lease reads | unsafe, so upgrade all members first |
    ///
    /// To switch lease reads on or off in a running cluster, request a membership change with the same members:
    ///
    /// ```
    /// use raft_actor::{DesiredMembership, LeaseReadSettings, LeaseReadsChange};
    ///
    /// let lease_reads = LeaseReadSettings { election_timeout_ms_min: 1000, drift_percent_max: 10 };
    /// let same_members = DesiredMembership::of_voters([1, 2, 3]).lease_reads(LeaseReadsChange::On(lease_reads));
    /// // Pass it to `raft.change_membership`. `LeaseReadsChange::Off` switches lease reads off.
    /// ```
    ///
    /// # Errors
    /// See [`ReadError`].
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// // No clock is off by more than 10 % over the minimum election timeout.
    /// let cluster = LocalCluster::<Counter>::builder(3).lease_reads(10).start(Counter::default).await?;
    /// cluster.node(1).write(5).await?;
    /// assert_eq!(cluster.node(3).read_lease(()).await?, 5, "every node gives this answer");
    /// # Ok(())
    /// # }
    /// ```
    pub fn read_lease(&self, query: S::Query) -> PendingRead<S> {
        PendingRead { pending: self.shared.queue.read(query, Consistency::Lease, self.timeout) }
    }

    /// Answers a query from the present state of this node. It needs neither a majority nor a round trip. But the
    /// answer may be stale, by any amount if the node is cut off from the leader.
    ///
    /// A node that has just started or joined [may know no state yet](crate::manual::guide::reads#after-a-start). The read then waits
    /// until the node has caught up with a leader, and fails at its timeout.
    ///
    /// With [one build at a time](crate::HostBuilder::one_build_at_a_time), a standby does not serve, so it asks the leader. After
    /// the switch, the node needs the leader until its own state has all that those answers have shown.
    ///
    /// # Errors
    /// See [`ReadError`].
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// cluster.node(1).write(5).await?;
    /// let perhaps_stale = cluster.node(3).read_local(()).await?;
    /// assert!(perhaps_stale == 0 || perhaps_stale == 5);
    /// # Ok(())
    /// # }
    /// ```
    pub fn read_local(&self, query: S::Query) -> PendingRead<S> {
        PendingRead { pending: self.shared.queue.read(query, Consistency::Local, self.timeout) }
    }

    /// Returns a handle to the same node with another timeout for its requests. The default is five seconds.
    ///
    /// ```
    /// use std::time::Duration;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let patient = cluster.node(1).with_timeout(Duration::from_secs(60));
    /// assert_eq!(patient.write(5).await?, 5);
    /// # Ok(())
    /// # }
    /// ```
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { shared: Arc::clone(&self.shared), timeout, needs_write_once: self.needs_write_once }
    }

    /// Returns the node as an actor, for programs that consist of actors. Its requests have the default timeout.
    /// All clones of this handle return the same address, whose calls [keep their order](Gateway).
    ///
    /// ```
    /// use raft_actor::{Read, Write};
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let counter = cluster.node(1).addr();
    /// assert_eq!(counter.send(Write(5)).await??, 5);
    /// assert_eq!(counter.send(Read(())).await??, 5);
    /// # Ok(())
    /// # }
    /// ```
    pub fn addr(&self) -> Addr<Gateway<S>> {
        let HandleParts { queue, gateway, node, session } = &*self.shared;
        let mut gateway = gateway.lock().unwrap_or_else(PoisonError::into_inner);
        gateway
            .get_or_insert_with(|| {
                let status = node.status.clone();
                let failed = node
                    .failed_messages
                    .get_or_init(|| Arc::new(FailedMessages::new(status.read().node_id, self.admin().group())));
                let revision = Box::new(move || status.read().revision);
                let addr = Gateway::new(Arc::clone(queue), session, revision, Arc::clone(failed))
                    .start_on_node_thread(&*node.host);
                node.workers.add_gateway(addr.clone().recipient());
                addr
            })
            .clone()
    }

    /// Takes a snapshot of this node's state machine now; see [`RaftAdmin::snapshot`].
    ///
    /// # Errors
    /// See [`TakeSnapshotError`].
    pub fn snapshot(&self) -> impl Future<Output = Result<LogIndex, TakeSnapshotError>> + Send + use<S> {
        self.admin().snapshot()
    }

    /// Changes the members of the cluster; see [`RaftAdmin::change_membership`].
    ///
    /// # Errors
    /// See [`MembershipError`].
    ///
    /// ```
    /// use raft_actor::DesiredMembership;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// cluster.node(1).change_membership(DesiredMembership::of_voters([1, 2]).learners([3])).await?;
    /// cluster.node(1).watch().wait_for(|status| status.voters.len() == 2).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn change_membership(
        &self,
        membership: DesiredMembership,
    ) -> impl Future<Output = Result<LogPosition, MembershipError>> + Send + use<S> {
        self.admin().change_membership(membership)
    }

    /// Makes another node the leader; see [`RaftAdmin::transfer_leadership`].
    ///
    /// # Errors
    /// See [`TransferError`].
    pub fn transfer_leadership(
        &self,
        to: impl Into<Option<NodeId>>,
    ) -> Pin<Box<dyn Future<Output = Result<Leadership, TransferError>> + Send>> {
        self.admin().transfer_leadership(to)
    }

    /// Returns a handle that does not depend on the type of the state machine. Its requests have the same timeout as
    /// those of this handle.
    ///
    /// ```
    /// use raft_actor::RaftAdmin;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let nodes: Vec<RaftAdmin> = cluster.running().map(|raft| raft.admin()).collect();
    /// assert_eq!(nodes.len(), 3);
    /// # Ok(())
    /// # }
    /// ```
    pub fn admin(&self) -> RaftAdmin {
        RaftAdmin::new(Arc::clone(&self.shared.node)).with_timeout(self.timeout)
    }

    /// Returns the latest status that the node has published. Never waits.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let status = cluster.leader().await.status();
    /// println!("node {} leads in term {}", status.node_id, status.term);
    /// assert_eq!(status.leader_id, Some(status.node_id));
    /// # Ok(())
    /// # }
    /// ```
    pub fn status(&self) -> Arc<Status> {
        self.admin().status()
    }

    /// Returns the version of commands that the group uses, as far as this node has applied the log. All members
    /// understand commands of this version, so this node may write them. Never waits.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// assert_eq!(cluster.node(1).version(), 0, "this state machine has no versions");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// See [`StateMachine::version`].
    pub fn version(&self) -> u32 {
        self.status().commands_version
    }

    /// Waits until the group uses this [`version`](Self::version) of commands or a later one. In a new group that takes
    /// a moment, and during an upgrade it takes until the last member has the new build.
    ///
    /// # Errors
    /// If the node stops first, the reason why it stopped.
    pub fn wait_for_version(&self, version: u32) -> impl Future<Output = Result<(), StopReason>> + Send + use<S> {
        let mut watch = self.watch();
        async move { watch.wait_for(|status| status.commands_version >= version).await.map(drop) }
    }

    /// Returns a watch for changes of the status. It begins with the present one.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// cluster.node(2).watch().wait_for(|status| status.leader_id.is_some()).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn watch(&self) -> StatusWatch {
        self.admin().watch()
    }

    /// Sends every event of type `E` to an actor from now on; see [`RaftAdmin::subscribe`].
    ///
    /// ```
    /// use actix::prelude::*;
    /// use raft_actor::{BecameLeader, RaftHandle, StateMachine};
    ///
    /// struct Scheduler;
    /// impl Actor for Scheduler {
    ///     type Context = Context<Self>;
    /// }
    /// impl Handler<BecameLeader> for Scheduler {
    ///     type Result = ();
    ///     fn handle(&mut self, now: BecameLeader, _: &mut Self::Context) {
    ///         println!("mine, in term {}", now.term);
    ///     }
    /// }
    ///
    /// fn watch_leadership<S: StateMachine>(raft: &RaftHandle<S>, scheduler: &Addr<Scheduler>) {
    ///     raft.subscribe::<BecameLeader>(scheduler.clone());
    /// }
    /// ```
    pub fn subscribe<E: RaftEvent>(&self, subscriber: impl Into<Recipient<E>>) {
        self.admin().subscribe(subscriber);
    }

    /// Returns everything that happens in this node from now on; see [`RaftAdmin::events`].
    pub fn events(&self) -> Events {
        self.admin().events()
    }

    /// Stops the node cleanly; see [`RaftAdmin::shutdown`].
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let raft = cluster.node(1).clone();
    /// raft.shutdown().await;
    /// assert!(raft.write(5).await.is_err());
    /// # Ok(())
    /// # }
    /// ```
    pub fn shutdown(&self) -> impl Future<Output = ()> + Send + use<S> {
        self.admin().shutdown()
    }

    /// Waits until the node has stopped, and returns the reason. Use it in a `select!` beside `HttpServer::run`. The
    /// future does not keep the node running.
    ///
    /// ```
    /// use raft_actor::StopReason;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let raft = cluster.node(1).clone();
    /// let stopped = cluster.node(1).stopped();
    /// raft.shutdown().await;
    /// assert!(matches!(stopped.await, StopReason::ShutDown));
    /// # Ok(())
    /// # }
    /// ```
    pub fn stopped(&self) -> impl Future<Output = StopReason> + Send + use<S> {
        self.admin().stopped()
    }
}

impl<S: StateMachine> Clone for RaftHandle<S> {
    fn clone(&self) -> Self {
        self.with_timeout(self.timeout)
    }
}

impl<S: StateMachine> fmt::Debug for RaftHandle<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = self.status();
        f.debug_struct("RaftHandle").field("node", &status.node_id).field("role", &status.role).finish_non_exhaustive()
    }
}

/// A write in progress. Resolves to the state machine's response.
#[must_use = "the command is under way, but only the future knows whether it was applied"]
pub struct PendingWrite<S: StateMachine> {
    pending: CallerFuture<WriteRequests<S>>,
}

/// A read in progress. Resolves to the state machine's answer.
#[must_use = "a read is of no use without its answer"]
pub struct PendingRead<S: StateMachine> {
    pending: CallerFuture<ReadRequests<S>>,
}

/// Several writes in progress. Resolves when all of them have an outcome.
#[must_use = "the commands are under way, but only the future knows whether they were applied"]
pub struct PendingWrites<S: StateMachine> {
    /// The writes without an outcome. Writes are answered in order, so this polls the last one first. Once that has its
    /// answer, the others usually have theirs. So the task is usually woken only once for all of them.
    pending: Vec<CallerFuture<WriteRequests<S>>>,
    /// The outcomes, from the last write to the first.
    outcomes: Vec<Result<S::Response, WriteError>>,
}

impl<S: StateMachine> Future for PendingWrite<S> {
    type Output = Result<S::Response, WriteError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.get_mut().pending).poll(cx)
    }
}

impl<S: StateMachine> Future for PendingRead<S> {
    type Output = Result<S::Answer, ReadError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.get_mut().pending).poll(cx)
    }
}

/// This type never pins its fields, so it is `Unpin` whatever the type of the response is.
impl<S: StateMachine> Unpin for PendingWrites<S> {}

impl<S: StateMachine> Future for PendingWrites<S> {
    type Output = Vec<Result<S::Response, WriteError>>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        while let Some(last) = this.pending.last_mut() {
            this.outcomes.push(ready!(Pin::new(last).poll(cx)));
            this.pending.pop();
        }
        this.outcomes.reverse();
        Poll::Ready(std::mem::take(&mut this.outcomes))
    }
}
