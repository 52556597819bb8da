//! The actor that owns the parts of a host, and takes them down in order.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use futures_util::future::{Either, select};
use raft_actor_core::{GroupId, NodeId};
use tokio::sync::{oneshot, watch};

use super::connect::UnstartedTransport;
use super::file_watch::FileWatch;
use super::group_table::GroupTable;
use super::group_threads::GroupThreads;
use super::inbound::HostInbound;
use super::liveness::Liveness;
use super::outbound::Relay;
use super::pulse::Pulses;
use super::purge::{PurgeEvent, PurgeState};
use super::threads::{JOIN_MAX, OwnedThreads};
use crate::clock::Clock;
use crate::handle::disk_check::DiskCheck;
use crate::handle::{HostShutdownHandle, PurgeCaller, StopReason};
use crate::log_storage::{CloseLog, ForgetLogReplyRecipients, LogCounters, LogReader, LogStorageActor};
use crate::node::{GroupStopped, MemberAddress, MembersChanged, StopMember, Timer};
use crate::observer::Observer;
use crate::state_machine::snapshots::SnapshotStore;
use crate::transport::{AddressOwner, AddressRule, MetricSource, Outbound, Probe};

/// Maximum number of times that a stopping host yields to the other tasks on its thread, while it waits until the nodes
/// and streams have dropped their references to the transport. Only an unresponsive disk needs more.
const TURNS_MAX: usize = 1000;

/// The name of the log's actor in a [`StopReason::Lost`].
const LOG: &str = "LogStorage";

/// Stops the host and all its groups.
#[derive(Debug, Clone, Message)]
#[rtype(result = "()")]
pub(crate) struct Shutdown {
    pub(crate) reason: StopReason,
}

/// Closes the connections with these hosts. Connects again to those that have an address here.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Disconnect(pub(super) BTreeMap<NodeId, Option<String>>);

/// Runs a function on the host's actor. Once the host is stopping, the function is dropped instead.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct RunOnHost(pub(super) HostTask);

pub(super) type HostTask = Box<dyn FnOnce(&mut HostActor, &mut Context<HostActor>) + Send>;

/// What all groups of a host share.
pub(super) struct SharedHostResources {
    pub(super) program_name: Option<Arc<str>>,
    pub(super) transport_metrics: Option<MetricSource>,
    /// `None` if the transport reports no arrivals.
    pub(super) link_monitor: Option<crate::transport::LinkMonitor>,
    pub(super) node: NodeId,
    pub(super) cluster: Arc<str>,
    pub(super) clock: Clock,
    pub(super) observer: Option<Arc<dyn Observer>>,
    pub(super) log: LogAccess,
    /// Whether the host runs entirely on the caller's thread, and may start no other.
    pub(super) is_on_one_thread: bool,
    pub(super) budget: Arc<crate::state_machine::HostBudget>,
    pub(super) handler_times: Arc<crate::state_machine::handler_times::HandlerTimes>,
    /// The addresses of other hosts that the operator has configured.
    pub(super) peers: BTreeMap<NodeId, String>,
    pub(super) message_bytes_max: u64,
    pub(super) snapshot_message_bytes_max: u64,
    pub(super) address_rule: Option<AddressRule>,
    pub(super) disk_check: Option<DiskCheck>,
    /// `None` if the host has no files that could be lost.
    pub(super) file_checks: Option<Arc<crate::log_storage::lost_files::FileChecks>>,
    pub(super) data_dir: Option<(Arc<dyn crate::log_storage::disk::Disk>, std::path::PathBuf)>,
    /// The hash of the executable, unless that cannot be read.
    pub(super) executable: Option<u64>,
    pub(super) groups: Arc<GroupTable>,
}

/// What nodes and replication streams need to read the host's log.
pub(super) struct LogAccess {
    pub(super) reader: Arc<dyn LogReader>,
    pub(super) counters: Arc<LogCounters>,
    /// Whether the log runs on the nodes' thread, because it needs no disk or because no thread may be started.
    pub(super) is_inline: bool,
}

/// A group that runs on this host.
pub(super) struct RunningGroup {
    pub(super) node: MemberAddress,
    /// The number of the thread that the node runs on.
    pub(super) thread: usize,
    /// The group's snapshot store. It is closed when the group stops, which cancels snapshots that are being written or
    /// loaded.
    pub(super) snapshots: SnapshotStore,
    /// This channel closes when the state machine has been dropped, because the state machine's actor owns the sender.
    pub(super) machine: watch::Receiver<()>,
    /// Tells the group's handles that the group has stopped. `None` for the host's only group: its handles wait for the
    /// host.
    pub(super) stopped: Option<watch::Sender<Option<StopReason>>>,
}

/// Owns the parts of a host.
pub(super) struct HostActor {
    pub(super) resources: Arc<SharedHostResources>,
    pub(super) inbound: Arc<HostInbound>,
    /// The transport, until it is started. `None` after that.
    pub(super) transport: Option<UnstartedTransport>,
    /// The started transport. `None` once the host winds down. The transport stops when the last reference is dropped.
    /// Nodes and streams have references, too, so they must end first.
    pub(super) outbound: Option<Rc<dyn Outbound>>,
    pub(super) relay: Relay,
    pub(super) storage: Addr<LogStorageActor>,
    pub(super) groups: BTreeMap<GroupId, RunningGroup>,
    /// Sends and receives signs of life on behalf of quiescent groups.
    pub(super) liveness: Liveness,
    pub(super) pulse_timer: Timer,
    pub(super) purges: Rc<PurgeState>,
    pub(super) workers_of_extension: Option<Arc<crate::client::Workers>>,
    /// Set once the host accepts no more groups. The host then stops together with its last group.
    pub(super) is_ending: bool,
    /// Set when the last group has stopped.
    pub(super) is_winding_down: bool,
    pub(super) group_threads: GroupThreads,
    pub(super) threads: OwnedThreads,
    /// Tells the handles that the host has stopped. Another host may then use its data directory.
    pub(super) stopped: watch::Sender<Option<StopReason>>,
    pub(super) reason: Option<StopReason>,
}

impl Actor for HostActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.spawn(Pulses);
        FileWatch::start(self, ctx);
    }
}

impl Handler<Shutdown> for HostActor {
    type Result = ();

    fn handle(&mut self, Shutdown { reason }: Shutdown, ctx: &mut Context<Self>) {
        if matches!(reason, StopReason::ShutDown) { self.stop_as_planned(ctx) } else { self.end(reason, ctx) }
    }
}

impl Handler<Disconnect> for HostActor {
    type Result = ();

    fn handle(&mut self, Disconnect(hosts): Disconnect, _: &mut Context<Self>) {
        let Some(outbound) = &self.outbound else { return };
        for (host, address) in hosts {
            outbound.forget(host);
            let addresses =
                address.iter().flat_map(|address| [address].into_iter().chain(self.resources.peers.get(&host)));
            addresses.filter(|address| !address.is_empty()).for_each(|address| outbound.set_address(host, address));
        }
    }
}

impl Handler<RunOnHost> for HostActor {
    type Result = ();

    fn handle(&mut self, RunOnHost(work): RunOnHost, ctx: &mut Context<Self>) {
        // Once the host is ending, drop the function without calling it. Its caller then sees a closed reply channel,
        // and knows that the host is stopping.
        if !self.is_ending {
            work(self, ctx);
        }
    }
}

impl Handler<GroupStopped> for HostActor {
    type Result = ();

    fn handle(&mut self, GroupStopped { group, reason }: GroupStopped, ctx: &mut Context<Self>) {
        let Some(running) = self.groups.get(&group) else { return };
        self.inbound.groups.remove(&group);
        self.storage.do_send(ForgetLogReplyRecipients(group));
        running.snapshots.close();
        let mut machine = running.machine.clone();
        let clock = self.resources.clock.clone();
        let dropped = async move {
            // The sender never sends anything. So `changed` only returns when the sender is dropped together with the
            // state machine.
            if !wait_for_exit(machine.changed(), &clock).await {
                crate::log::error!(%group, "the state machine of a stopped group does not end; it is left behind");
            }
        };
        self.liveness.record_group_stopped(group, self.resources.clock.now());
        self.send_pulse_if_due();
        ctx.spawn(dropped.into_actor(self).map(move |(), host, ctx| host.notify_group_stopped(group, reason, ctx)));
    }
}

/// Waits for at most [`JOIN_MAX`], because user code or a disk may never return. Returns whether the future has ended.
async fn wait_for_exit(future: impl Future, clock: &Clock) -> bool {
    matches!(select(pin!(future), pin!(clock.sleep(JOIN_MAX))).await, Either::Left(_))
}

impl Handler<MembersChanged> for HostActor {
    type Result = ();

    fn handle(&mut self, changed: MembersChanged, _: &mut Context<Self>) {
        let replaced = self.inbound.gate.on_members_changed(&changed);
        self.inbound.joining_hosts.on_members_changed(&changed);
        self.reconnect(replaced, &changed.addresses);
        self.update_pulse_peers(&changed.members);
    }
}

impl HostActor {
    /// Disconnects from nodes whose ids were used with two disks, so that both introduce themselves again. The host that is
    /// connected may have the wrong disk, and the host with the right one may have been refused.
    pub(super) fn reconnect(&self, peers: BTreeSet<NodeId>, addresses: &BTreeMap<NodeId, String>) {
        let Some(outbound) = &self.outbound else { return };
        for peer in peers {
            outbound.forget(peer);
            self.inbound.joining_hosts.record_disconnected(peer);
            for address in [addresses, &self.resources.peers].into_iter().filter_map(|known| known.get(&peer)) {
                outbound.set_address(peer, address);
            }
        }
    }

    /// Tells the handles that a group has stopped. Their owner may open the group again at once, so its snapshots and
    /// its state machine must no longer be in use.
    fn notify_group_stopped(&mut self, group: GroupId, reason: StopReason, ctx: &mut Context<Self>) {
        let Some(running) = self.groups.remove(&group) else { return };
        self.resources.groups.mark_stopped(group);
        self.group_threads.record_stop(running.thread);
        let log_is_lost = matches!(reason, StopReason::Log(_) | StopReason::Lost { part: LOG });
        match running.stopped {
            Some(stopped) => {
                stopped.send_replace(Some(reason.clone()));
                if log_is_lost && !self.is_ending {
                    self.end(reason.clone(), ctx);
                }
            }
            None => self.is_ending = true,
        }
        if self.is_ending {
            self.reason.get_or_insert(reason);
            self.wind_down_if_empty(ctx);
        }
    }

    /// Stops all groups, and then the host.
    pub(super) fn end(&mut self, reason: StopReason, ctx: &mut Context<Self>) {
        self.is_ending = true;
        for running in self.groups.values() {
            running.node.do_send(StopMember { reason: reason.clone() });
        }
        // A host with several groups records `reason` as the reason why it stops. A host with only one group takes over
        // the reason of that group once the group has stopped.
        if self.groups.values().all(|running| running.stopped.is_some()) {
            self.reason.get_or_insert(reason);
        }
        self.wind_down_if_empty(ctx);
    }

    fn wind_down_if_empty(&mut self, ctx: &mut Context<Self>) {
        if self.groups.is_empty() && !std::mem::replace(&mut self.is_winding_down, true) {
            self.finish_shutdown(ctx);
        }
    }

    /// Waits until no thread uses the data directory, closes the log, waits until the nodes and streams on this thread
    /// have released the transport, and stops this actor. After that, the host can be started again at once with the
    /// same data directory and address.
    fn finish_shutdown(&mut self, ctx: &mut Context<Self>) {
        let storage = self.storage.clone();
        let clock = self.resources.clock.clone();
        let groups = Arc::clone(&self.resources.groups);
        let outbound = self.outbound.take();
        let parts_gone = async move {
            if !wait_for_exit(groups.wait_until_prepared(), &clock).await {
                crate::log::error!(
                    "a group that is being opened does not become ready; its state machine is left behind"
                );
            }
            // Wait for the reply, whether the log's actor runs on this thread or on another. An actor skips a request
            // whose sender no longer waits, and if its thread is stopped too early, it never reads the request. An
            // error means that the log's actor has already stopped, after logging the reason.
            if !wait_for_exit(storage.send(CloseLog), &clock).await {
                crate::log::error!("the log does not close, because its disk does not answer; it is left unsealed");
            }
            for _ in 0..TURNS_MAX {
                if outbound.as_ref().is_none_or(|outbound| Rc::strong_count(outbound) == 1) {
                    return;
                }
                tokio::task::yield_now().await;
            }
        };
        ctx.spawn(parts_gone.into_actor(self).map(|(), _, ctx| ctx.stop()));
    }
}

/// Also runs after a panic. Joins the host's threads on another thread, because this may be one of them.
impl Drop for HostActor {
    fn drop(&mut self) {
        self.transport = None;
        self.outbound = None;
        // Close the snapshots before the handles learn that this host has stopped, because another host may then use
        // the data directory.
        for running in self.groups.values() {
            running.snapshots.close();
        }
        let threads = std::mem::take(&mut self.threads);
        let has_threads = !threads.is_empty();
        let inbound = Arc::clone(&self.inbound);
        let stopped = self.stopped.clone();
        let reason = self.reason.take().unwrap_or(StopReason::Lost { part: "RaftHost" });
        let take_down = move || {
            threads.stop_and_join();
            inbound.gate.close();
            stopped.send_replace(Some(reason));
        };
        if !has_threads {
            return take_down();
        }
        if let Err(error) = crate::tasks::spawn_detached("raft-undertaker", Box::new(take_down)) {
            crate::log::error!(%error, "no thread to take the host down with; its threads end by themselves");
        }
    }
}

/// Keeps the host running. All handles share it, and dropping the last one stops the host.
pub(super) struct HostLifetimeGuard {
    pub(super) host: Addr<HostActor>,
    pub(super) stopped: watch::Receiver<Option<StopReason>>,
}

/// Runs a probe of the host's transport, until it ends or its receiver is dropped. A host that is stopping drops the sender.
pub(super) fn run_probe<T: Send + 'static>(
    host: &Addr<HostActor>,
    begin: impl FnOnce(&dyn Outbound) -> Probe<T> + Send + 'static,
) -> oneshot::Receiver<T> {
    let (mut answer, answered) = oneshot::channel();
    host.do_send(RunOnHost(Box::new(move |actor, _| {
        let Some(outbound) = &actor.outbound else { return };
        let probe = begin(&**outbound);
        actix_rt::spawn(async move {
            let found = tokio::select! {
                biased;
                found = probe => found,
                () = answer.closed() => return,
            };
            // The caller may have given up.
            let _ = answer.send(found);
        });
    })));
    answered
}

impl HostShutdownHandle for HostLifetimeGuard {
    fn shutdown(&self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.host.do_send(Shutdown { reason: StopReason::ShutDown });
        let mut stopped = self.stopped.clone();
        Box::pin(async move {
            // Ignore an error. It means that the sender was dropped, which also happens only after everything has
            // stopped.
            let _ = stopped.wait_for(Option::is_some).await;
        })
    }

    fn purge(&self, timeout: Duration, caller: PurgeCaller) {
        self.host.do_send(PurgeEvent::Requested(timeout, caller));
    }

    fn run(&self, task: Box<dyn FnOnce() + Send>) {
        self.host.do_send(RunOnHost(Box::new(|_, _| task())));
    }

    fn identify(&self, address: String) -> oneshot::Receiver<AddressOwner> {
        run_probe(&self.host, move |outbound| outbound.identify(&address))
    }
}

impl Drop for HostLifetimeGuard {
    fn drop(&mut self) {
        self.host.do_send(Shutdown { reason: StopReason::Dropped });
    }
}
