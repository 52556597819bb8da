//! The handle of a host that serves several groups.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use actix::prelude::*;
use futures_util::future::BoxFuture;
use raft_actor_core::{Configuration, GroupId, NodeId};
use sync_wrapper::SyncFuture;
use tokio::sync::oneshot;

use super::actor::{HostActor, HostLifetimeGuard, RunOnHost};
use super::any_machine::{AnyMachine, StartedGroup, erase};
use super::builder::HostBuilder;
use super::group_options::GroupOptions;
use super::group_table::{GroupClaim, GroupTable};
use super::member_options::{MemberConfig, MemberOptions};
use super::open_storage::{StorageLocation, found_group, join_group};
use super::start_group::GroupLifetime;
use super::{GroupError, StartError};
use crate::handle::{HostShutdownHandle, RaftAdmin, RaftHandle, StopReason};
use crate::log_storage::{LogStorage, RunOnLog, tombstone};
use crate::state_machine::StateMachine;

/// One server of a cluster, with any number of groups. Begin with [`RaftHost::builder`].
///
/// Each group is a Raft cluster of its own, with its own leader, log and state machine. The state machines may have
/// different types. The groups of a host share its log (one sync for everything that was written meanwhile), one
/// connection to each peer, and its [threads](crate::Placement::group_threads). [GROUPS](crate::manual::guide::groups)
/// describes the costs.
///
/// A `RaftHost` is cheap to clone, `Send` and `Sync`. The host runs as long as there is a handle of it or of one of its
/// groups.
///
/// A remote client talks to one group, and `client.group(id)` returns a client for another group on the same connections. In a test,
/// `LocalCluster::<Counter>::builder(3).groups(8).start(Counter::default)` runs eight groups on three hosts.
///
/// # Example
/// ```
/// use raft_actor::transport::LocalNetwork;
/// use raft_actor::{GroupOptions, RaftHost};
/// # use raft_actor::internal::test_counter::Counter;
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let network = LocalNetwork::default();
/// let peers = [(1, "local:1"), (2, "local:2"), (3, "local:3")];
/// let mut hosts = Vec::new();
/// for id in 1..=3 {
///     let builder = RaftHost::builder().node(id).in_memory().transport(network.transport(id)).peers(peers).found();
///     hosts.push(builder.start_host().await?);
/// }
/// let mut members = Vec::new();
/// for host in &hosts {
///     let options = GroupOptions::default().founders(peers);
///     members.push(host.open_or_create_group(7, Counter::default(), options).await?);
/// }
/// assert_eq!(members[0].write(5).await?, 5);
/// for host in &hosts {
///     host.destroy_group(7).await?;
///     assert!(host.groups().is_empty());
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct RaftHost {
    pub(super) shared: Arc<HostState>,
}

pub(super) struct HostState {
    pub(super) home: StorageLocation,
    pub(super) groups: Arc<GroupTable>,
    log: Recipient<RunOnLog>,
    /// Whether the host runs entirely on the caller's thread, and may start no other.
    pub(super) is_on_one_thread: bool,
    pub(super) executable: Option<u64>,
    pub(super) defaults: GroupDefaults,
    /// Counts the groups that were started, so that each gets another seed.
    pub(super) starts: AtomicU64,
    pub(super) hold: Arc<HostLifetimeGuard>,
}

/// Options for groups that set none of their own, and the transport's limit on the size of messages.
pub(super) struct GroupDefaults {
    pub(super) member: MemberOptions,
    pub(super) message_bytes_max: u64,
    pub(super) seed: u64,
}

enum GroupStart {
    OpenOrCreate,
    Create,
    Open,
}

impl RaftHost {
    /// Returns a builder for a host. It needs at least a [`node`](HostBuilder::node) id, a place for the log, a
    /// [`transport`](HostBuilder::transport), and the [`peers`](HostBuilder::peers).
    pub fn builder() -> HostBuilder {
        HostBuilder::default()
    }

    pub(super) fn new(
        host: &HostActor,
        address: &Addr<HostActor>,
        home: StorageLocation,
        defaults: GroupDefaults,
    ) -> Self {
        let hold = HostLifetimeGuard { host: address.clone(), stopped: host.stopped.subscribe() };
        let shared = HostState {
            home,
            groups: Arc::clone(&host.resources.groups),
            log: host.storage.clone().recipient(),
            is_on_one_thread: host.resources.is_on_one_thread,
            executable: host.resources.executable,
            defaults,
            starts: AtomicU64::new(0),
            hold: Arc::new(hold),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Returns the id of this server.
    pub fn node(&self) -> NodeId {
        self.shared.home.node
    }

    /// Returns the groups of this host, and whether each of them runs. None runs after a restart of the host, so
    /// [open](Self::open_group) those that you need.
    pub fn groups(&self) -> BTreeMap<GroupId, bool> {
        self.shared.groups.existing_groups()
    }

    /// Returns the operator's handle of each group that runs, in the order of their [ids](RaftAdmin::group). A group that
    /// has [stopped](RaftAdmin::stopped) because of an error is among them while the application keeps its handle.
    pub fn admins(&self) -> Vec<RaftAdmin> {
        self.shared.groups.admins()
    }

    /// [Opens](Self::open_group) a group if this host has it, and [creates](Self::create_group) it otherwise. A program can call
    /// this for each of its groups at every start, also after a lost disk.
    ///
    /// # Errors
    /// Those of the two functions. [`GroupError::Start`] unless the options have [`founders`](GroupOptions::founders) or
    /// [`join`](GroupOptions::join).
    pub async fn open_or_create_group<S: StateMachine>(
        &self,
        group: impl Into<GroupId>,
        machine: S,
        options: GroupOptions,
    ) -> Result<RaftHandle<S>, GroupError> {
        Ok(self.start_any(GroupStart::OpenOrCreate, group.into(), erase(machine), options).await?.into_handle())
    }

    /// Creates a group that this host does not have, and starts it with this state machine. Returns when the group
    /// runs, even if it has no leader yet. Requests wait for a leader.
    ///
    /// The options must say whether the host [founds](GroupOptions::founders) the group or [joins](GroupOptions::join) it.
    ///
    /// The group runs until its last handle is dropped, it is shut down, or the host stops.
    ///
    /// # Errors
    /// [`GroupError::Exists`], [`GroupError::Destroyed`] or [`GroupError::Busy`] if this host has, had, or is creating
    /// such a group. [`rejoin`](GroupOptions::rejoin) accepts a destroyed one, or fails with [`GroupError::CannotRejoin`].
    /// [`GroupError::Start`] if the options do not say how it begins, or if it cannot start. [`GroupError::HostStopped`].
    pub async fn create_group<S: StateMachine>(
        &self,
        group: impl Into<GroupId>,
        machine: S,
        options: GroupOptions,
    ) -> Result<RaftHandle<S>, GroupError> {
        Ok(self.start_any(GroupStart::Create, group.into(), erase(machine), options).await?.into_handle())
    }

    /// Starts a group that this host has, from an earlier run of the host or of the group. The state machine continues
    /// with its previous state. The group's log contains the members.
    ///
    /// # Errors
    /// [`GroupError::Unknown`], [`GroupError::Running`], [`GroupError::Destroyed`] or [`GroupError::Busy`] if the group
    /// cannot be opened. [`GroupError::Start`] if it cannot start. [`GroupError::HostStopped`].
    pub async fn open_group<S: StateMachine>(
        &self,
        group: impl Into<GroupId>,
        machine: S,
        options: GroupOptions,
    ) -> Result<RaftHandle<S>, GroupError> {
        Ok(self.start_any(GroupStart::Open, group.into(), erase(machine), options).await?.into_handle())
    }

    fn start_any(
        &self,
        start: GroupStart,
        group: GroupId,
        machine: AnyMachine,
        options: GroupOptions,
    ) -> SyncFuture<BoxFuture<'_, Result<StartedGroup, GroupError>>> {
        // The public futures are `Sync` if the state machine is.
        SyncFuture::new(match start {
            GroupStart::OpenOrCreate => Box::pin(self.open_or_create(group, machine, options)),
            GroupStart::Create => Box::pin(self.create(group, machine, options)),
            GroupStart::Open => Box::pin(async move {
                let claim = self.claim(group, GroupTable::claim_to_open).await?;
                self.start_group(group, machine, self.resolve_config(&options)?, claim, GroupLifetime::OfItsOwn).await
            }),
        })
    }

    async fn open_or_create(
        &self,
        group: GroupId,
        machine: AnyMachine,
        options: GroupOptions,
    ) -> Result<StartedGroup, GroupError> {
        if !options.is_unanimous && !options.join {
            return Err(unknown_beginning(group).into());
        }
        match self.claim(group, GroupTable::claim_to_open).await {
            Ok(claim) => {
                self.start_group(group, machine, self.resolve_config(&options)?, claim, GroupLifetime::OfItsOwn).await
            }
            Err(GroupError::Unknown { .. } | GroupError::Destroyed { .. }) => {
                self.create(group, machine, options).await
            }
            Err(error) => Err(error),
        }
    }

    async fn create(
        &self,
        group: GroupId,
        machine: AnyMachine,
        options: GroupOptions,
    ) -> Result<StartedGroup, GroupError> {
        let claim = if options.rejoin { GroupTable::claim_to_rejoin } else { GroupTable::claim_to_create };
        let claim = self.claim(group, claim).await?;
        let founders = self.founders(group, &options)?;
        let config = self.resolve_config(&options)?;
        config.check_lease_reads()?;
        let lease_reads = config.lease_reads;
        let create = move |log: &mut dyn LogStorage, claim: &mut GroupClaim| {
            match founders {
                Some(founders) => found_group(log, group, &founders, lease_reads),
                None => join_group(log, group),
            }?;
            claim.mark_created();
            Ok(())
        };
        let claim = if claim.is_destroyed() {
            self.replace_tombstone(group, claim).await?
        } else {
            self.create_or_destroy_in_log(claim, create).await?
        };
        self.start_group(group, machine, config, claim, GroupLifetime::OfItsOwn).await
    }

    /// Starts the group that is founded or joined together with the cluster.
    pub(super) async fn start_first_group(
        &self,
        machine: AnyMachine,
        config: MemberConfig,
        lifetime: GroupLifetime,
    ) -> Result<StartedGroup, GroupError> {
        let claim = self.shared.groups.claim_to_open(super::GROUP)?;
        self.start_group(super::GROUP, machine, config, claim, lifetime).await
    }

    /// Destroys a group on this host. If the group runs, stops it first, like
    /// [`shutdown`](RaftHandle::shutdown). Then deletes its log and its snapshots, and returns when that is durable.
    ///
    /// The host always remembers that the group existed. It may have voted there, so neither a late message nor an
    /// operator can found or join the group again. It returns only with [`GroupOptions::rejoin`].
    ///
    /// For the other members, this host is then one that is down. Remove it from the
    /// [membership](RaftHandle::change_membership) first, or destroy the group on all members.
    ///
    /// If you drop this future, the group is destroyed only if the log has already been told. You can find out by
    /// opening the group: that succeeds, or fails with [`GroupError::Destroyed`].
    ///
    /// # Errors
    /// [`GroupError::Unknown`], [`GroupError::Destroyed`] or [`GroupError::Busy`] if the group cannot be destroyed.
    /// [`GroupError::HostStopped`].
    pub async fn destroy_group(&self, group: impl Into<GroupId>) -> Result<(), GroupError> {
        let group = group.into();
        let (claim, is_running) = self.claim(group, GroupTable::claim_to_destroy).await?;
        if is_running {
            self.stop(group).await?;
        }
        let home = self.shared.home.clone();
        let host = self.shared.hold.host.clone();
        let (done, is_forgotten) = oneshot::channel();
        let destroy = move |log: &mut dyn LogStorage, claim: &mut GroupClaim| {
            tombstone::destroy(log, group)?;
            let cleanup = claim.mark_destroyed();
            // The snapshots must now be deleted as well, even if the caller does not wait for that.
            host.do_send(RunOnHost(Box::new(move |host, ctx| host.forget_group(group, home, cleanup, done, ctx))));
            Ok(())
        };
        self.create_or_destroy_in_log(claim, destroy).await?;
        is_forgotten.await.map_err(|_| GroupError::HostStopped)
    }

    /// Stops the host and all its groups in order: leaders first hand over their leadership, and every request is
    /// answered. Ready when the directory is free, so that the host can be started again at once.
    ///
    /// The host also stops if you drop the returned future.
    pub fn shutdown(&self) -> impl Future<Output = ()> + Send + use<> {
        self.shared.hold.shutdown()
    }

    /// Waits until the host has stopped, for any reason. The returned future does not keep the host running.
    pub fn stopped(&self) -> impl Future<Output = StopReason> + Send + use<> {
        let mut stopped = self.shared.hold.stopped.clone();
        async move {
            let reason = stopped.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
            reason.unwrap_or(StopReason::Lost { part: "RaftHost" })
        }
    }

    /// Returns the founders of a group. `None` if its log begins blank on this host.
    fn founders(&self, group: GroupId, options: &GroupOptions) -> Result<Option<BTreeMap<NodeId, String>>, StartError> {
        if options.join || options.is_unanimous {
            return Ok(None);
        }
        let founders = options.founders.as_ref().ok_or_else(|| unknown_beginning(group))?;
        if !founders.contains_key(&self.shared.home.node) {
            let peers = founders.keys().map(|peer| peer.get()).collect();
            return Err(StartError::NotAPeer { node: self.shared.home.node, peers });
        }
        Ok(Some(founders.clone()))
    }

    /// Completes the options of a group with those of the host, and checks them.
    fn resolve_config(&self, options: &GroupOptions) -> Result<MemberConfig, StartError> {
        let defaults = &self.shared.defaults;
        let mut config = options.member.for_one_of_many(&defaults.member);
        if options.is_unanimous
            && let Some(founders) = &options.founders
        {
            config.founders.extend(founders.keys());
            if !options.join && founders.contains_key(&self.shared.home.node) {
                config.founds = Some(Configuration::of_voters(founders.clone()).with_lease_reads(config.lease_reads));
            }
        }
        config.check(defaults.message_bytes_max)?;
        Ok(config)
    }

    /// Takes the exclusive right to create, open or destroy a group. An earlier caller may have given up while the log
    /// or the host was still working on the group. In that case, waits for that work and tries again.
    async fn claim<T>(
        &self,
        group: GroupId,
        claim: fn(&Arc<GroupTable>, GroupId) -> Result<T, GroupError>,
    ) -> Result<T, GroupError> {
        let groups = &self.shared.groups;
        match claim(groups, group) {
            Err(GroupError::Busy { .. }) => {}
            claimed => return claimed,
        }
        if groups.is_stopping(group) {
            self.stop(group).await?;
        }
        self.run_on_log(|_| ()).await?;
        claim(groups, group)
    }

    /// Stops a group, and waits until it has stopped.
    async fn stop(&self, group: GroupId) -> Result<(), GroupError> {
        if let Some(mut stopped) = self.run_on_host(move |host, _| host.stop_group(group)).await? {
            // An error means that the whole host has stopped.
            let _ = stopped.wait_for(Option::is_some).await;
        }
        Ok(())
    }

    /// Creates or destroys a group in the log. The log's thread owns the claim meanwhile and records the outcome in it,
    /// even if the caller no longer waits. If the caller gives up before that thread begins with this work, nothing is
    /// written.
    pub(super) async fn create_or_destroy_in_log(
        &self,
        mut claim: GroupClaim,
        write: impl FnOnce(&mut dyn LogStorage, &mut GroupClaim) -> Result<(), StartError> + Send + 'static,
    ) -> Result<GroupClaim, GroupError> {
        let (done, result) = oneshot::channel();
        self.shared.log.do_send(RunOnLog(Box::new(move |log| {
            if !done.is_closed() {
                let outcome = write(log, &mut claim);
                let _ = done.send(outcome.map(|()| claim));
            }
        })));
        Ok(result.await.map_err(|_| GroupError::HostStopped)??)
    }

    /// Runs a function on the host's thread. If the caller gives up, its result is dropped.
    pub(super) async fn run_on_host<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut HostActor, &mut Context<HostActor>) -> T + Send + 'static,
    ) -> Result<T, GroupError> {
        let (done, result) = oneshot::channel();
        self.shared.hold.host.do_send(RunOnHost(Box::new(move |host, ctx| {
            let _ = done.send(work(host, ctx));
        })));
        result.await.map_err(|_| GroupError::HostStopped)
    }

    /// Runs a function with the log, on the log's thread, after everything that was ordered before.
    pub(super) async fn run_on_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut dyn LogStorage) -> T + Send + 'static,
    ) -> Result<T, GroupError> {
        let (done, result) = oneshot::channel();
        self.shared.log.do_send(RunOnLog(Box::new(move |log| {
            let _ = done.send(work(log));
        })));
        result.await.map_err(|_| GroupError::HostStopped)
    }
}

fn unknown_beginning(group: GroupId) -> StartError {
    StartError::Settings {
        what: format!("say how group {group} begins, with GroupOptions::founders or GroupOptions::join"),
    }
}

impl fmt::Debug for RaftHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftHost").field("node", &self.shared.home.node).finish_non_exhaustive()
    }
}
