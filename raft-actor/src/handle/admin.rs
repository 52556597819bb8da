//! The operator's handle of a node. It does not depend on the type of the state machine.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::Recipient;
use raft_actor_core::{ChangeOrigin, DesiredMembership, GroupId, LogIndex, LogPosition, NodeId};
use tokio::sync::{Semaphore, oneshot, watch};

use super::HostDescription;
use super::conflict::ConflictSource;
use super::disk_check::{DiskCheck, DiskCheckError};
use super::events::{RaftEvent, Subscriptions};
use super::membership::{ChangeMembership, ChangePurpose, check_addresses};
use super::responder::Responder;
use super::shared_status::StatusReader;
use super::transfer::{Leadership, TransferLeadership};
use super::{
    DirectRequest, JoiningNode, MembershipError, ReadError, Status, StatusWatch, StopReason, TakeSnapshotError,
    TransferError,
};
use crate::callers::DEFAULT_TIMEOUT;
use crate::events::{EventPublisher, Events};
use crate::latency::{GroupLatencies, Latencies};
use crate::log_storage::{LogCounters, LogCounts};
use crate::member_recipient::MemberRecipient;
use crate::state_machine::waiters::WaiterLimit;
use crate::transport::{AddressOwner, AddressRule, MetricSource};

/// Lets the handles shut down their host. When the last handle is dropped, the host stops at once, without a clean
/// shutdown.
pub(crate) trait HostShutdownHandle: Send + Sync + 'static {
    /// Starts the clean shutdown, unless it has started already. Resolves when the threads have ended and the data
    /// directory is free.
    fn shutdown(&self) -> Pin<Box<dyn Future<Output = ()> + Send>>;

    /// Runs a task on the thread of the node. Once the host is stopping, the task is dropped instead.
    fn run(&self, task: Box<dyn FnOnce() + Send>);

    /// Asks the transport what listens at an address.
    #[cfg_attr(not(feature = "actix-web"), allow(dead_code, reason = "only a route asks"))]
    fn identify(&self, address: String) -> oneshot::Receiver<AddressOwner>;

    /// Begins a [purge](RaftAdmin::purge).
    fn purge(&self, timeout: Duration, caller: super::PurgeCaller);
}

/// The parts of a node that a handle uses.
pub(crate) struct NodeChannels {
    /// The id of the group, unless it is the only group of its host.
    pub(crate) group: Option<GroupId>,
    /// See [`HostBuilder::program_name`](crate::HostBuilder::program_name).
    pub(crate) program_name: Option<Arc<str>>,
    pub(crate) transport_metrics: Option<MetricSource>,
    /// The status of the member.
    pub(crate) status: StatusReader,
    /// The reason why the node stopped; `None` while it runs. The node drops the sender of this channel last of all. If
    /// it drops the sender without a reason, it has ended unexpectedly.
    pub(crate) stopped: watch::Receiver<Option<StopReason>>,
    /// The counters of the host's log.
    pub(crate) log: Arc<LogCounters>,
    /// Histograms of how long this group takes to commit entries and to apply them.
    pub(crate) latencies: GroupLatencies,
    /// The same for the handlers in all groups of the host.
    pub(crate) handler_times: Arc<crate::state_machine::handler_times::HandlerTimes>,
    /// Returns the size of the newest snapshot.
    pub(crate) snapshot_bytes: Box<dyn Fn() -> u64 + Send + Sync>,
    /// Returns the initial members of a new cluster that this host still waits for, or `None` if that is unknown at the
    /// moment.
    pub(crate) waiting_for: Box<dyn Fn() -> Option<Vec<u64>> + Send + Sync>,
    /// The nodes that wait to be added to the group.
    pub(crate) joining: Box<dyn Fn() -> Vec<JoiningNode> + Send + Sync>,
    /// The descriptions of all hosts that this one has met, and its own.
    pub(crate) descriptions: Box<dyn Fn() -> BTreeMap<NodeId, HostDescription> + Send + Sync>,
    /// The host's conflicts with hosts of other clusters.
    pub(crate) conflicts: Arc<dyn ConflictSource>,
    /// The member, for requests that do not go through the queue.
    pub(crate) requests: MemberRecipient<DirectRequest>,
    /// The actors that have subscribed to events. The node publishes the events to them.
    pub(crate) subscriptions: Subscriptions,
    /// The node's event streams. The node publishes the events to them.
    pub(crate) events: EventPublisher,
    /// How the host's transport parses addresses.
    pub(crate) address_rule: Option<AddressRule>,
    /// The disk of the host, or `None` if its log is in memory.
    pub(crate) disk: Option<DiskCheck>,
    /// `None` if the host has no files that could be lost.
    pub(crate) file_checks: Option<Arc<crate::log_storage::lost_files::FileChecks>>,
    pub(crate) waiter_limit: WaiterLimit,
    pub(crate) workers: Arc<crate::client::Workers>,
    /// Set when the gateway starts.
    pub(crate) failed_messages: std::sync::OnceLock<Arc<super::gateway::FailedMessages>>,
    pub(crate) backlog: Arc<crate::state_machine::SharedBacklog>,
    pub(crate) queue: Arc<dyn super::queue::TypeErasedQueue>,
    /// A semaphore with one permit, so that only one backup is made at a time.
    pub(crate) backups: Arc<Semaphore>,
    /// Keeps the host running and can shut it down. The host's own actors must not hold this, or the host would never
    /// stop.
    pub(crate) host: Arc<dyn HostShutdownHandle>,
}

impl NodeChannels {
    /// Sends a request to the member at once, and [waits](Self::wait_for_answer) for its answer.
    pub(crate) fn ask<O, F: FnOnce(oneshot::Sender<O>) -> DirectRequest>(
        &self,
        request: F,
    ) -> impl Future<Output = Result<O, StopReason>> + use<O, F> {
        let (answer, answered) = oneshot::channel();
        self.requests.do_send(request(answer));
        self.wait_for_answer(answered)
    }

    /// Waits for the node's answer. If the node drops the request, waits until the host is down, and returns the reason why
    /// the node stopped.
    pub(super) fn wait_for_answer<O>(
        &self,
        answer: oneshot::Receiver<O>,
    ) -> impl Future<Output = Result<O, StopReason>> + use<O> {
        let mut stopped = self.stopped.clone();
        async move {
            match answer.await {
                Ok(outcome) => Ok(outcome),
                Err(_) => Err(wait_for_stop(&mut stopped).await),
            }
        }
    }
}

/// The handle of a node for operators: status, membership, leadership, snapshots and shutdown. It does not depend on
/// the type of the state machine.
///
/// Like a [`RaftHandle`](super::RaftHandle), it keeps the node running.
///
/// ```
/// use raft_actor::RaftAdmin;
/// # use raft_actor::LocalCluster;
/// # use raft_actor::internal::test_counter::Counter;
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = LocalCluster::<Counter>::start(3).await?;
/// let node: RaftAdmin = cluster.leader().await.admin();
/// println!("{:?}", node.status());
/// node.shutdown().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct RaftAdmin {
    pub(crate) node: Arc<NodeChannels>,
    pub(super) timeout: Duration,
}

/// Opens any number of event streams of a node, without keeping the node running.
#[derive(Clone)]
pub(crate) struct EventStreamFactory {
    node: MemberRecipient<DirectRequest>,
    status: StatusReader,
    events: EventPublisher,
    channels: std::sync::Weak<NodeChannels>,
}

impl EventStreamFactory {
    /// Returns a handle of the node, unless all handles were dropped.
    #[cfg_attr(not(feature = "actix-web"), allow(dead_code))]
    pub(crate) fn admin(&self) -> Option<RaftAdmin> {
        self.channels.upgrade().map(RaftAdmin::new)
    }

    /// See [`RaftAdmin::status_and_events`].
    pub(crate) fn listen(&self) -> impl Future<Output = (Arc<Status>, Events)> + Send + use<> {
        let (answer, answered) = oneshot::channel();
        self.node.do_send(DirectRequest::StatusAndEvents(answer));
        let Self { status, events, .. } = self.clone();
        async move {
            let of_a_stopped_node = |_| (status.read(), events.listen());
            answered.await.unwrap_or_else(of_a_stopped_node)
        }
    }
}

impl RaftAdmin {
    pub(crate) fn new(node: Arc<NodeChannels>) -> Self {
        Self { node, timeout: DEFAULT_TIMEOUT }
    }

    /// Returns a handle to the same node with another timeout for its requests. The default is five seconds.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { node: Arc::clone(&self.node), timeout }
    }

    /// Returns the status as it was when the node last finished a batch of work. Never waits.
    pub fn status(&self) -> Arc<Status> {
        self.node.status.read()
    }

    /// Returns the id of this member's group.
    pub fn group(&self) -> GroupId {
        self.node.group.unwrap_or(GroupId::new(1))
    }

    /// Returns the present [log time](crate::ApplyContext::time), which also advances while no entry is written. That of a
    /// follower may be behind by about a heartbeat interval.
    ///
    /// # Errors
    /// If the node has stopped.
    pub fn log_time(&self) -> impl Future<Output = Result<Duration, ReadError>> + Send + use<> {
        let answer = self.node.ask(DirectRequest::LogTime);
        async move { answer.await.map_err(|reason| ReadError::NodeStopped { reason }) }
    }

    /// Returns the first members that this node still waits for. A new cluster begins only after all first members have
    /// run at the same time, and each has confirmed the data directory of every other one.
    ///
    /// The list is empty from then on, and always for a node that [joins](crate::HostBuilder::join). It is also empty
    /// while the host is writing to disk which peer it has met. Never waits.
    ///
    /// For a new group of an existing cluster, returns the [founders](crate::GroupOptions::founders) that have yet to answer.
    pub fn waiting_for(&self) -> Vec<NodeId> {
        let of_cluster: Vec<_> = (self.node.waiting_for)().into_iter().flatten().map(NodeId::from).collect();
        if of_cluster.is_empty() { self.status().awaited_founders.clone() } else { of_cluster }
    }

    /// Returns the nodes that wait to be added to the group, as far as this node has met them. A node that was started
    /// with [`join`](crate::HostBuilder::join) connects to the members that it knows, and waits. Add it with
    /// [`change_membership`](Self::change_membership). Never waits.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let mut cluster = LocalCluster::<Counter>::start(3).await?;
    /// cluster.join(4).await?;
    /// let waiting = cluster.node(1).admin().joining();
    /// assert_eq!((waiting[0].node_id.get(), &*waiting[0].address), (4, "local:4"));
    /// # Ok(())
    /// # }
    /// ```
    pub fn joining(&self) -> Vec<JoiningNode> {
        (self.node.joining)()
    }

    /// Returns how many entries, writes and syncs the host's log has made durable since the host started, for all
    /// groups together.
    pub fn log_counts(&self) -> LogCounts {
        self.node.log.read()
    }

    /// Returns how long commits, syncs of the log and the state machine have taken since the host started.
    pub fn latencies(&self) -> Latencies {
        let GroupLatencies { commit, apply } = &self.node.latencies;
        Latencies { commit: commit.read(), sync: self.node.log.sync_times.read(), apply: apply.read() }
    }

    /// Returns how many [waiting reads](crate::RaftClient::wait_for) this member holds, including those of remote clients.
    pub fn waiters(&self) -> u64 {
        self.node.waiter_limit.count()
    }

    /// Returns a watch for changes of the status. It begins with the present one. It reports a change of the role or
    /// of the members at once, and progress within ten milliseconds.
    pub fn watch(&self) -> StatusWatch {
        StatusWatch::new(self.node.status.clone(), self.node.stopped.clone())
    }

    /// Sends every event of type `E` to an actor from now on. If the latest event of the node is an `E`, the actor gets
    /// it at once. The subscription ends with the actor and does not keep it alive.
    pub fn subscribe<E: RaftEvent>(&self, subscriber: impl Into<Recipient<E>>) {
        self.node.subscriptions.subscribe(subscriber.into());
    }

    /// Returns everything that happens in this node from now on: messages, commits, elections and more. These are many
    /// events. A listener that is too slow loses some of them and is told how many. See [`events`](crate::events).
    pub fn events(&self) -> Events {
        self.node.events.listen()
    }

    /// Returns the status of this node and all events after it. No event between the two is missing, and the status
    /// contains the effect of none of the events. Waits until the node has time to answer. If the node has stopped,
    /// returns its last status and no events.
    ///
    /// ```
    /// use raft_actor::events::EventKind;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let node = cluster.leader().await;
    /// let (status, mut events) = node.admin().status_and_events().await;
    /// node.write(5).await?;
    /// while let Some(event) = events.next().await {
    ///     if let EventKind::Committed { index, .. } = event.kind {
    ///         assert!(index > status.commit_index);
    ///         break;
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn status_and_events(&self) -> impl Future<Output = (Arc<Status>, Events)> + Send + use<> {
        self.event_stream_factory().listen()
    }

    /// Returns a value that opens event streams of this node, but does not keep the node running.
    pub(crate) fn event_stream_factory(&self) -> EventStreamFactory {
        let NodeChannels { requests, status, events, .. } = &*self.node;
        let node = requests.clone();
        let channels = Arc::downgrade(&self.node);
        EventStreamFactory { node, status: status.clone(), events: events.clone(), channels }
    }

    /// Changes the members of the cluster while it serves requests (§6). Any number of members can change at once, and
    /// any node accepts the request.
    ///
    /// Name all voters and learners that the cluster shall have, not only the difference. Give the address of each
    /// member that is new or has moved. New voters first receive the log as learners. When all of them have caught up,
    /// they get their votes, and former voters that are not named lose theirs. Resolves to the position of the new
    /// configuration in the log, once it is committed.
    ///
    /// A new member is a host that was started with [`join`](crate::HostBuilder::join), before this call or after it. A
    /// member that is no longer named receives nothing more and can be shut down. The leader may remove itself.
    ///
    /// The leader refuses a change after which the voters that are present would not be a majority; see
    /// [`can_stop`](Self::can_stop) and [`force_membership`](Self::force_membership).
    ///
    /// Dropping the future does not cancel the change. If new voters do not catch up before the deadline, the change
    /// continues. To cancel it, request the former membership.
    ///
    /// To replace the disk of a member, call this twice: first without that member, and then with it.
    ///
    /// # Guarantees
    /// - A change causes no split brain, whichever nodes crash. The cluster passes through a joint configuration, in which each decision
    ///   needs a majority of the old voters and a majority of the new voters.
    /// - A change completes even if the leader dies, and it is safe to repeat the request.
    /// - A learner becomes a voter only if it answers the leader after your request, so a dead learner is not promoted.
    /// - A leader that is removed transfers the leadership to a remaining voter.
    /// - One change runs at a time. While it waits for new voters to catch up, a second change replaces it. After that stage, a second
    ///   change is refused until the first has ended.
    ///
    /// # Errors
    /// See [`MembershipError`]. Its [`maybe_applied`](MembershipError::maybe_applied) says whether the change may have
    /// happened.
    ///
    /// ```
    /// use std::time::Duration;
    /// use raft_actor::DesiredMembership;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let mut cluster = LocalCluster::<Counter>::start(3).await?;
    /// cluster.join(4).await?; // a host that waits until it is added
    /// let admin = cluster.node(1).admin().with_timeout(Duration::from_secs(30));
    /// let membership = DesiredMembership::of_voters([1, 2, 4]).learners([3]).address(4, "local:4");
    /// admin.change_membership(membership).await?;
    /// cluster.node(4).write(5).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn change_membership(
        &self,
        membership: DesiredMembership,
    ) -> impl Future<Output = Result<LogPosition, MembershipError>> + Send + use<> {
        self.request_membership(membership, None, ChangePurpose::Change(ChangeOrigin::Operator))
    }

    /// Like [`change_membership`](Self::change_membership), but only if the voters and learners are still those of
    /// `former`, or are already being changed to those. Suppose that two operators look at the membership at the same
    /// time, and each adds a node. With this method, the second one gets an error instead of removing the first one's
    /// node. Repeating a request that has succeeded is no error.
    ///
    /// # Errors
    /// [`MembershipError::Outdated`] if the present membership is not `former`, and the errors of `change_membership`.
    ///
    /// ```
    /// use raft_actor::{DesiredMembership, MembershipError};
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let admin = cluster.node(1).admin();
    /// let seen = DesiredMembership::of_voters([1, 2, 3]);
    /// admin.replace_membership(seen.clone(), DesiredMembership::of_voters([1, 2])).await?;
    /// let late = admin.replace_membership(seen, DesiredMembership::of_voters([1, 3])).await;
    /// assert!(matches!(late, Err(MembershipError::Outdated { .. })));
    /// # Ok(())
    /// # }
    /// ```
    pub fn replace_membership(
        &self,
        former: DesiredMembership,
        membership: DesiredMembership,
    ) -> impl Future<Output = Result<LogPosition, MembershipError>> + Send + use<> {
        self.request_membership(membership, Some(former), ChangePurpose::Change(ChangeOrigin::Operator))
    }

    pub(super) fn request_membership(
        &self,
        wanted: DesiredMembership,
        instead_of: Option<DesiredMembership>,
        purpose: ChangePurpose,
    ) -> impl Future<Output = Result<LogPosition, MembershipError>> + Send + use<> {
        let (responder, answer) = Responder::local();
        let check = |rule| check_addresses(&wanted, &self.status().addresses, rule);
        let checked = self.node.address_rule.map_or(Ok(()), check);
        let is_asked = checked.is_ok() && self.node.requests.is_running();
        if is_asked {
            let change = ChangeMembership { wanted, instead_of, purpose, timeout: self.timeout, responder };
            self.node.requests.do_send(DirectRequest::ChangeMembership(Box::new(change)));
        }
        let answer = self.node.wait_for_answer(answer);
        async move {
            checked?;
            answer.await.map_err(|reason| MembershipError::NodeStopped { reason, maybe_applied: is_asked })?
        }
    }

    /// Waits until this node has applied everything that was committed when this method was called, as a linearizable
    /// read does. After that, its status and its local reads are at least that fresh.
    ///
    /// # Errors
    /// The errors of a linearizable read.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// cluster.node(1).write(5).await?;
    /// let other = cluster.node(2);
    /// other.admin().read_barrier().await?;
    /// assert_eq!(other.read_local(()).await?, 5);
    /// # Ok(())
    /// # }
    /// ```
    pub fn read_barrier(&self) -> impl Future<Output = Result<(), ReadError>> + Send + use<> {
        let listen = self.node.requests.clone();
        let timeout = self.timeout;
        let passed = self.node.ask(move |answer| DirectRequest::Barrier { timeout, answer });
        async move {
            passed.await.map_err(|reason| ReadError::NodeStopped { reason })??;
            // The state machine may have answered before its node has learned what it has applied. After this barrier, the
            // status has to be as new as the applied state, so wait for the node.
            let (answer, published) = oneshot::channel();
            listen.do_send(DirectRequest::StatusAndEvents(answer));
            // If the node has stopped, it has published its last status.
            let _ = published.await;
            Ok(())
        }
    }

    /// Waits until the disk of this host has confirmed the write of a small file. Returns at once if the log is in
    /// memory.
    ///
    /// This is for health checks, because a follower on a disk that hangs may serve reads for a long time. On such a
    /// disk this method waits for ever, so use it with a timeout of your runtime.
    ///
    /// # Errors
    /// If the disk refuses the write.
    pub fn check_disk(&self) -> impl Future<Output = Result<(), DiskCheckError>> + Send + use<> {
        let disk = self.node.disk.clone();
        async move {
            match disk {
                Some(disk) => disk.check().await,
                None => Ok(()),
            }
        }
    }

    /// Takes a snapshot of this node's state machine now, whatever the settings say, and then compacts the log that it
    /// covers. The log keeps as many of these entries for slow followers as the settings say.
    ///
    /// Resolves to the last index that the snapshot covers, once the snapshot is durable. It covers at least everything
    /// that this node had applied when this method was called. If nothing has been applied since the last snapshot,
    /// returns the index of that one.
    ///
    /// # Errors
    /// See [`TakeSnapshotError`]. The log then stays as it is.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let node = cluster.node(1);
    /// node.write(5).await?;
    /// let through = node.admin().snapshot().await?;
    /// assert_eq!(node.status().snapshot_index, through);
    /// # Ok(())
    /// # }
    /// ```
    pub fn snapshot(&self) -> impl Future<Output = Result<LogIndex, TakeSnapshotError>> + Send + use<> {
        let timeout = self.timeout;
        let taken = self.node.ask(move |answer| DirectRequest::Snapshot(timeout, answer));
        async move { taken.await.map_err(|reason| TakeSnapshotError::NodeStopped { reason })? }
    }

    /// Makes another node the leader (dissertation 3.10). With `None`, the leader [chooses a voter](crate::manual::internals::faults#who-gets-the-leadership)
    /// that is up to date, is not slow, and has the highest priority. Any node accepts the request.
    /// Resolves when the former leader hears that the other node leads.
    ///
    /// During the transfer, the leader delays writes and serves reads. If the other node does not take over within one
    /// election timeout, the former leader continues. A delayed write fails only if the connection to the former leader is lost.
    /// Lease reads take a round trip to a majority meanwhile.
    ///
    /// It is safe to repeat a failed transfer. After [`TimedOut`](TransferError::TimedOut) or
    /// [`NodeStopped`](TransferError::NodeStopped), the other node may still become the leader.
    ///
    /// Dropping the future does not cancel the transfer.
    ///
    /// # Errors
    /// See [`TransferError`].
    ///
    /// ```
    /// use raft_actor::NodeId;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let admin = cluster.node(1).admin();
    /// let new = admin.transfer_leadership(NodeId::from(3)).await?;
    /// assert_eq!(new.leader, NodeId::from(3));
    /// admin.transfer_leadership(None).await?; // to any other voter
    /// # Ok(())
    /// # }
    /// ```
    pub fn transfer_leadership(
        &self,
        to: impl Into<Option<NodeId>>,
    ) -> Pin<Box<dyn Future<Output = Result<Leadership, TransferError>> + Send>> {
        let (responder, answer) = Responder::local();
        let transfer = TransferLeadership { to: to.into(), timeout: self.timeout, responder };
        self.node.requests.do_send(DirectRequest::TransferLeadership(transfer));
        let answer = self.node.wait_for_answer(answer);
        Box::pin(async move { answer.await.map_err(|reason| TransferError::NodeStopped { reason })? })
    }

    /// Stops the node cleanly. A leader first transfers its leadership, and workers get their
    /// [grace period](crate::HostBuilder::stop_grace). Resolves when every request has an answer,
    /// everything acknowledged is on the disk, and the data directory is free for the next start. Dropping the future
    /// does not cancel the shutdown.
    pub fn shutdown(&self) -> impl Future<Output = ()> + Send + use<> {
        self.node.host.shutdown()
    }

    /// Waits until the node has stopped for any reason, and returns the reason.
    pub fn stopped(&self) -> impl Future<Output = StopReason> + Send + use<> {
        let mut stopped = self.node.stopped.clone();
        async move { wait_for_stop(&mut stopped).await }
    }
}

pub(super) async fn wait_for_stop(stopped: &mut watch::Receiver<Option<StopReason>>) -> StopReason {
    let reason = stopped.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
    reason.unwrap_or(StopReason::Lost { part: "node" })
}

impl fmt::Debug for RaftAdmin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = self.status();
        f.debug_struct("RaftAdmin").field("node", &status.node_id).field("role", &status.role).finish_non_exhaustive()
    }
}
