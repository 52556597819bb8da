//! A whole cluster inside one process, for tests, demonstrations and benchmarks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{GroupId, NodeId, Settings};

use crate::clock::SkippedTime;
use crate::handle::{RaftAdmin, RaftHandle};
use crate::host::group_options::founded_by_majority;
use crate::host::{
    GROUP, GroupError, GroupOptions, HostBuilder, MemberOptions, NodeThread, Placement, RaftHost, StartError,
    member_option_setters,
};
use crate::log_storage::LogError;
use crate::state_machine::StateMachine;
use crate::transport::LocalNetwork;

mod skipping;
mod test_comparison;

pub use skipping::advance;
pub use test_comparison::TestComparison;

/// A cluster whose nodes all run in this process. Their ids begin at 1.
///
/// The cluster needs no ports. Its nodes share one thread, so their messages wake no other thread. By default their
/// logs are in memory; [`durable`](LocalClusterBuilder::durable) keeps them in a temporary directory, which is deleted
/// together with the cluster. Dropping the cluster stops it. [`shutdown`](LocalCluster::shutdown) also waits until all
/// threads have ended.
///
/// The nodes compare their states after each command. **If a handler is not deterministic, the cluster panics when it is dropped or
/// shut down**, and names that command. So the test fails. [`compare_each_command`](LocalClusterBuilder::compare_each_command) has
/// the limits, and turns that off.
///
/// ```
/// use raft_actor::{ApplyContext, LocalCluster, StateMachine};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Default, Serialize, Deserialize)]
/// struct Counter(u64);
///
/// impl StateMachine for Counter {
///     type Command = u64;
///     type Response = u64;
///     type Query = ();
///     type Answer = u64;
///
///     fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
///         self.0 += add;
///         self.0
///     }
///
///     fn query(&self, (): ()) -> u64 {
///         self.0
///     }
/// }
///
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let cluster = LocalCluster::<Counter>::start(3).await?;
/// cluster.node(1).write(2).await?;
/// cluster.node(2).write(3).await?;
/// assert_eq!(cluster.node(3).read(()).await?, 5);
/// cluster.shutdown().await;
/// # Ok(())
/// # }
/// ```
pub struct LocalCluster<S: StateMachine> {
    network: LocalNetwork,
    thread: NodeThread,
    builder: LocalClusterBuilder,
    machine: Box<dyn Fn() -> S + Send + Sync>,
    /// The members of the groups on the nodes that run.
    members: BTreeMap<(GroupId, NodeId), RaftHandle<S>>,
    /// The hosts of the nodes that run, if there are several groups.
    hosts: BTreeMap<NodeId, RaftHost>,
    /// The nodes that did not found the cluster.
    joined: BTreeSet<NodeId>,
    /// Counts how often a node was started, so that each run gets another seed.
    starts: u64,
    directory: Option<tempfile::TempDir>,
    comparison: Option<TestComparison>,
    skipped: SkippedTime,
}

/// How long a test waits for a comparison of the states.
const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// Size of the log's files in bytes. It is small, so that the clusters of tests do not fill the disk.
const LOG_SEGMENT_BYTES: u64 = 4 << 20;

/// Builds a [`LocalCluster`]. Every node gets the same options.
///
/// Unless you set other [`settings`](LocalClusterBuilder::settings), election timeouts are between 300 and 600 ms, and
/// a leader sends a heartbeat every 50 ms.
#[derive(Debug, Clone)]
#[must_use]
pub struct LocalClusterBuilder {
    nodes: u64,
    groups: u64,
    member: MemberOptions,
    durable: bool,
    data_dir: Option<PathBuf>,
    apply_inline: bool,
    seed: Option<u64>,
    comparison_time_max: Duration,
}

impl LocalClusterBuilder {
    member_option_setters!();

    /// Runs this many groups on every node, each with a state machine of its own. Their ids begin at 1; see
    /// [`LocalCluster::member`]. Default: 1.
    pub fn groups(mut self, groups: u64) -> Self {
        self.groups = groups.max(1);
        self
    }

    /// Keeps the logs in a temporary directory, so that nodes can be restarted.
    pub fn durable(mut self) -> Self {
        self.durable = true;
        self
    }

    /// Keeps the logs in this directory, and does not delete it. Another executable may open it later, so the cluster then runs
    /// [one build at a time](crate::HostBuilder::one_build_at_a_time), like any other.
    pub fn data_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.data_dir = Some(path.into());
        self
    }

    /// See [`HostBuilder::one_build_at_a_time`](crate::HostBuilder::one_build_at_a_time).
    pub fn one_build_at_a_time(mut self) -> Self {
        self.member.builds.is_asked_for = true;
        self
    }

    /// See [`HostBuilder::allow_mixed_builds`](crate::HostBuilder::allow_mixed_builds).
    pub fn allow_mixed_builds(mut self) -> Self {
        self.member.builds.allows_mixed_builds = true;
        self
    }

    /// Sets how long each member may spend on comparing its state after single commands, from one
    /// [state check](Self::check_state_every) to the next. If that has left commands out, the cluster runs a state check at
    /// its end, which cannot name the handler. **Zero turns the comparison off**, as
    /// a benchmark needs, or a test whose members are meant to diverge. Default: 300 ms.
    ///
    /// Each comparison takes a [digest](StateMachine::digest) of the whole state, and lets a database commit. It needs two nodes, and does
    /// not cover the responses. Its message contains the command.
    pub fn compare_each_command(mut self, time_max: Duration) -> Self {
        self.comparison_time_max = time_max;
        self
    }

    /// Runs the state machines on the nodes' thread; see [`Placement::apply_inline`].
    pub fn apply_inline(mut self) -> Self {
        self.apply_inline = true;
        self
    }

    /// Sets the seed of the nodes' random numbers. Default: a random number from the operating system.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Starts the cluster. Each node gets a state machine from `machine`.
    ///
    /// # Errors
    /// Fails for the same reasons as [`HostBuilder::start`](crate::HostBuilder::start).
    pub async fn start<S: StateMachine>(
        mut self,
        machine: impl Fn() -> S + Send + Sync + 'static,
    ) -> Result<LocalCluster<S>, StartError> {
        let comparison = TestComparison::new(self.comparison_time_max);
        self.member.command_comparison = comparison.as_ref().map(|comparison| Arc::clone(comparison.commands()));
        let directory = match (self.durable, &self.data_dir) {
            (true, None) => Some(tempfile::tempdir().map_err(temp_directory_error)?),
            (true | false, Some(_)) | (false, None) => None,
        };
        let mut cluster = LocalCluster {
            network: LocalNetwork::default(),
            thread: NodeThread::spawn("raft-cluster").map_err(StartError::Thread)?,
            machine: Box::new(machine),
            members: BTreeMap::new(),
            hosts: BTreeMap::new(),
            joined: BTreeSet::new(),
            starts: 0,
            directory,
            comparison,
            skipped: SkippedTime::default(),
            builder: self,
        };
        for node in cluster.founders() {
            cluster.restart(node).await?;
        }
        Ok(cluster)
    }
}

/// See [`LocalCluster::assert_same_state`].
fn compare_states(members: Vec<RaftAdmin>) -> impl Future<Output = ()> + Send {
    Box::pin(async move {
        let first = members.first().expect("a node of the cluster runs");
        // A member that replays its log would miss the check.
        for member in members.iter().filter(|member| member.status().members().contains(&member.status().node_id)) {
            member.with_timeout(CHECK_TIMEOUT).read_barrier().await.unwrap_or_else(|error| match error {
                crate::handle::ReadError::CannotApply { reason, .. } => panic!("{reason}"),
                error => panic!("{error}"),
            });
        }
        let check = first.with_timeout(CHECK_TIMEOUT).check_state().await.unwrap_or_else(|error| panic!("{error}"));
        assert!(check.diverged.is_empty(), "{}", check.advice.unwrap_or_default());
        let missed = members.iter().filter_map(|member| check.not_compared.get_key_value(&member.status().node_id));
        let missed = Vec::from_iter(missed);
        assert!(missed.is_empty(), "these nodes were not compared: {missed:?}");
    })
}

fn temp_directory_error(source: std::io::Error) -> StartError {
    StartError::Log(LogError::Io { action: "create a directory in", path: std::env::temp_dir(), source })
}

impl<S: StateMachine> LocalCluster<S> {
    /// Starts a cluster of `nodes` nodes with logs in memory.
    ///
    /// # Errors
    /// Fails for the same reasons as [`HostBuilder::start`](crate::HostBuilder::start).
    pub async fn start(nodes: u64) -> Result<Self, StartError>
    where
        S: Default,
    {
        Self::builder(nodes).start(S::default).await
    }

    /// Returns a builder for a cluster of `nodes` nodes.
    pub fn builder(nodes: u64) -> LocalClusterBuilder {
        let settings = Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() };
        LocalClusterBuilder {
            nodes,
            groups: 1,
            member: MemberOptions { settings: Some(settings), ..MemberOptions::default() },
            durable: false,
            data_dir: None,
            apply_inline: false,
            seed: None,
            comparison_time_max: TestComparison::TIME_MAX,
        }
    }

    /// Returns the ids of all nodes, whether they run or not.
    pub fn ids(&self) -> Vec<NodeId> {
        let founders: BTreeSet<NodeId> = self.founders().collect();
        founders.union(&self.joined).copied().collect()
    }

    fn founders(&self) -> impl Iterator<Item = NodeId> + use<S> {
        (1..=self.builder.nodes).map(NodeId::from)
    }

    /// Starts another node. It waits until you add it with
    /// [`change_membership`](crate::RaftHandle::change_membership). Its address is `local:ID`.
    ///
    /// # Errors
    /// Fails for the same reasons as [`HostBuilder::start`](crate::HostBuilder::start).
    ///
    /// ```
    /// use raft_actor::DesiredMembership;
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let mut cluster = LocalCluster::<Counter>::start(3).await?;
    /// cluster.join(4).await?;
    /// cluster.node(1).change_membership(DesiredMembership::of_voters([1, 2, 3, 4]).address(4, "local:4")).await?;
    /// assert_eq!(cluster.node(4).write(5).await?, 5);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn join(&mut self, id: impl Into<NodeId>) -> Result<(), StartError> {
        let id = id.into();
        if self.founders().all(|founder| founder != id) {
            self.joined.insert(id);
        }
        self.restart(id).await
    }

    /// Returns the handle of a node. With several groups, it is that of the first one.
    ///
    /// # Panics
    /// Panics if the cluster has no node with this id, or if that node does not run.
    pub fn node(&self, id: impl Into<NodeId>) -> &RaftHandle<S> {
        self.member(GROUP, id)
    }

    /// Returns the handle of a group's member on a node.
    ///
    /// # Panics
    /// Panics if the cluster has no such group, or if that node does not run.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let cluster = LocalCluster::<Counter>::builder(3).groups(8).start(Counter::default).await?;
    /// cluster.member(5, 1).write(2).await?;
    /// assert_eq!((cluster.member(5, 3).read(()).await?, cluster.member(6, 3).read(()).await?), (2, 0));
    /// # Ok(())
    /// # }
    /// ```
    pub fn member(&self, group: impl Into<GroupId>, node: impl Into<NodeId>) -> &RaftHandle<S> {
        let group = group.into();
        let node = node.into();
        let groups = self.builder.groups;
        assert!(
            (1..=groups).contains(&group.get()),
            "there is no group {group}; this cluster has the groups 1 to {groups}"
        );
        self.members.get(&(group, node)).unwrap_or_else(|| panic!("node {node} does not run in this cluster"))
    }

    /// Returns the handles of all nodes that run. With several groups, they are those of the first one.
    pub fn running(&self) -> impl Iterator<Item = &RaftHandle<S>> {
        self.members_of(GROUP)
    }

    fn members_of(&self, group: GroupId) -> impl Iterator<Item = &RaftHandle<S>> {
        self.members.range((group, NodeId::new(0))..=(group, NodeId::new(u64::MAX))).map(|(_, handle)| handle)
    }

    /// Waits until the cluster has a leader, and returns its handle. The new leader may not be ready to serve requests
    /// yet. In that case they wait.
    ///
    /// # Panics
    /// Panics if no node of the cluster runs.
    pub async fn leader(&self) -> &RaftHandle<S> {
        self.leader_of(GROUP).await
    }

    /// Like [`leader`](Self::leader), for one of several groups.
    ///
    /// # Panics
    /// Panics if no member of the group runs.
    pub async fn leader_of(&self, group: impl Into<GroupId>) -> &RaftHandle<S> {
        let leading = self.members_of(group.into()).map(|node| {
            let mut watch = node.watch();
            Box::pin(async move {
                match watch.leading().await {
                    Ok(_) => node,
                    // This node has stopped. Another one may be elected.
                    Err(_) => std::future::pending().await,
                }
            })
        });
        futures_util::future::select_all(leading).await.0
    }

    /// Fails a test if the nodes that run have different states, in any group. The message names the first command that they
    /// apply differently, if they have [compared](LocalClusterBuilder::compare_each_command) that one.
    ///
    /// # Panics
    /// Panics if the states differ or cannot be compared, or if a node cannot apply its log.
    pub async fn assert_same_state(&self) {
        for group in (1..=self.builder.groups).map(GroupId::new) {
            let members = Vec::from_iter(self.members_of(group).map(RaftHandle::admin));
            compare_states(members).await;
        }
    }

    /// Lets the [log time](crate::ApplyContext::time) and [the date](crate::date_and_random) of all nodes jump ahead, and waits until the
    /// timers that are then due have fired. No election and no call times out. Only a test's cluster can do this.
    ///
    /// All that counts log time follows: idempotency keys end, feeds age, and a job that is running loses its claim and is repeated. A session
    /// ends only if you have chosen its [lifetime](LocalClusterBuilder::session_lifetime). A handler sees the time after the jump, so a timer that
    /// sets itself again fires once; advance in a loop for each of its turns. A jump of more than 20 days is made in steps of that length.
    /// A [data directory](LocalClusterBuilder::data_dir) keeps the later date.
    ///
    /// # Panics
    /// If a group has no leader for a minute, or `time` is more than a thousand years.
    ///
    /// ```
    /// use raft_actor::prelude::*;
    /// use std::time::Duration;
    ///
    /// #[replicated]
    /// #[derive(Default)]
    /// struct Ticket {
    ///     is_late: bool,
    ///     deadline: Timers<ticket::Escalate>,
    /// }
    ///
    /// #[handlers]
    /// impl Ticket {
    ///     fn open(&mut self, ctx: &mut ApplyContext<'_>) {
    ///         self.deadline.set(ticket::Escalate, Duration::from_secs(4 * 3600), ctx);
    ///     }
    ///
    ///     fn escalate(&mut self) {
    ///         self.is_late = true;
    ///     }
    ///
    ///     fn is_late(&self) -> bool {
    ///         self.is_late
    ///     }
    /// }
    ///
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let cluster = LocalCluster::<Ticket>::start(3).await?;
    /// cluster.node(1).open().await?;
    /// cluster.advance(Duration::from_secs(4 * 3600)).await;
    /// assert!(cluster.node(2).is_late().await?);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn advance(&self, time: Duration) {
        let members_of = |group| self.members_of(GroupId::new(group)).map(RaftHandle::admin).collect();
        advance(&self.skipped, &Vec::from_iter((1..=self.builder.groups).map(members_of)), time).await;
    }

    /// Returns the network between the nodes. You can cut its links.
    pub fn network(&self) -> &LocalNetwork {
        &self.network
    }

    /// Shuts a node down. Does nothing if it does not run.
    ///
    /// This call and [`restart`](Self::restart) borrow the cluster mutably, so clone a handle that you need afterwards:
    /// `let raft = cluster.node(1).clone();`.
    pub async fn stop(&mut self, id: impl Into<NodeId>) {
        let id = id.into();
        let members: Vec<_> = self.members.extract_if(.., |(_, node), _| *node == id).collect();
        match (self.hosts.remove(&id), members.first()) {
            (Some(host), _) => host.shutdown().await,
            (None, Some((_, node))) => node.shutdown().await,
            (None, None) => {}
        }
    }

    /// Starts a node. If it runs, shuts it down first.
    ///
    /// A restarted node has forgotten everything if its log was in memory, so it has no vote. Use
    /// [`durable`](LocalClusterBuilder::durable) to avoid that.
    ///
    /// # Errors
    /// Fails for the same reasons as [`HostBuilder::start`](crate::HostBuilder::start).
    pub async fn restart(&mut self, id: impl Into<NodeId>) -> Result<(), StartError> {
        let id = id.into();
        self.stop(id).await;
        if self.data_dir().is_none()
            && let Some(comparison) = &self.comparison
        {
            comparison.commands().forget_digests();
        }
        let placement = Placement::on_thread(&self.thread);
        let mut member = self.builder.member.clone();
        member.builds.ends_with_process = self.builder.data_dir.is_none();
        let builder = RaftHost::builder()
            .node(id)
            .cluster("local")
            .transport(self.network.transport(id))
            .peers(self.addresses())
            .found_if_empty()
            .member(member)
            .placement(if self.builder.apply_inline { placement.apply_inline() } else { placement });
        let builder = builder.skip_time_with(&self.skipped);
        let builder = if self.joined.contains(&id) { builder.join() } else { builder };
        let builder = match self.data_dir() {
            Some(path) => builder.data_dir(path.join(id.to_string())).log_segment_bytes(LOG_SEGMENT_BYTES),
            None => builder.in_memory(),
        };
        let builder = match self.builder.seed {
            Some(seed) => builder.seed(seed.wrapping_add(self.starts << 32).wrapping_add(id.get())),
            None => builder,
        };
        self.starts += 1;
        if self.builder.groups > 1 {
            return self.start_groups(id, builder).await;
        }
        self.members.insert((GROUP, id), builder.start((self.machine)()).await?);
        Ok(())
    }

    /// Starts a host with all groups.
    async fn start_groups(&mut self, id: NodeId, builder: HostBuilder) -> Result<(), StartError> {
        let host = builder.start_host().await?;
        // Only the first start of a founder founds the groups. If it has lost them since, it has to join them.
        let founds = self.starts <= self.builder.nodes && !self.joined.contains(&id);
        let known = host.groups();
        for group in (1..=self.builder.groups).map(GroupId::new) {
            let machine = (self.machine)();
            let options = GroupOptions::from_member_options(self.builder.member.clone());
            let started = match (known.contains_key(&group), founds) {
                (true, _) => host.open_group(group, machine, options).await,
                // A test may stop a host at once, and the others are to go on.
                (false, true) => {
                    host.create_group(group, machine, founded_by_majority(options, self.addresses())).await
                }
                (false, false) => host.create_group(group, machine, options.join()).await,
            };
            let handle = started.map_err(|error| match error {
                GroupError::Start(error) => error,
                error => StartError::Settings { what: error.to_string() },
            })?;
            self.members.insert((group, id), handle);
        }
        self.hosts.insert(id, host);
        Ok(())
    }

    fn addresses(&self) -> impl Iterator<Item = (NodeId, String)> + use<S> {
        self.founders().map(|peer| (peer, format!("local:{peer}")))
    }

    fn data_dir(&self) -> Option<&Path> {
        self.builder.data_dir.as_deref().or(self.directory.as_ref().map(tempfile::TempDir::path))
    }

    fn finish_comparison(&self) {
        if let Some(comparison) = &self.comparison {
            comparison.finish(&Vec::from_iter(self.members.values().map(RaftHandle::admin)));
        }
    }

    /// Shuts all nodes down, and waits until all threads have ended.
    ///
    /// # Panics
    /// Panics if the nodes have applied a command differently.
    pub async fn shutdown(mut self) {
        self.finish_comparison();
        for node in self.ids() {
            self.stop(node).await;
        }
        self.thread.stop_and_join();
    }
}

impl<S: StateMachine> Drop for LocalCluster<S> {
    fn drop(&mut self) {
        self.finish_comparison();
    }
}
