//! A whole cluster of entities in one process.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use raft_actor::internal::clock::SkippedTime;
use raft_actor::internal::{TestComparison, advance, compare_each_command, skip_time_with};
use raft_actor::transport::LocalNetwork;
use raft_actor::{NodeId, RaftHost, Settings};
use tempfile::TempDir;

use super::admin::EntityAdmin;
use super::client::Entities;
use super::host::EntityHost;
use crate::protocol::{AdminError, EntityOptions};
use crate::shard::types::EntityTypes;

/// Hosts of entities in one process, for tests, as [`LocalCluster`](raft_actor::LocalCluster) is for one state machine. They have the ids
/// 1, 2, 3 and so on, short election timeouts, and their data in a temporary directory. The [crate's page](crate) has an example.
///
/// The hosts [compare their states after each command](raft_actor::LocalClusterBuilder::compare_each_command). **If a handler is not
/// deterministic, the cluster panics when it is dropped or shut down**, and names that command.
#[derive(Debug)]
pub struct LocalEntityCluster<T: EntityTypes> {
    hosts: BTreeMap<NodeId, EntityHost<T>>,
    founders: u64,
    options: EntityOptions,
    network: LocalNetwork,
    data: TempDir,
    comparison: Option<TestComparison>,
    skipped: SkippedTime,
}

impl<T: EntityTypes> LocalEntityCluster<T> {
    /// Starts this many hosts, and waits until all shards are founded.
    ///
    /// # Errors
    /// If the options are invalid, or a host cannot start.
    pub async fn start(hosts: u64, options: EntityOptions) -> Result<Self, AdminError> {
        Self::start_comparing_for(hosts, options, TestComparison::TIME_MAX).await
    }

    /// Like [`start`](Self::start), with another [time for the comparison](raft_actor::LocalClusterBuilder::compare_each_command) of
    /// single commands. Zero turns it off.
    ///
    /// # Errors
    /// If the options are invalid, or a host cannot start.
    pub async fn start_comparing_for(
        hosts: u64,
        options: EntityOptions,
        time_max: Duration,
    ) -> Result<Self, AdminError> {
        let comparison = TestComparison::new(time_max);
        let data = tempfile::tempdir()?;
        let network = LocalNetwork::default();
        let skipped = SkippedTime::default();
        let mut cluster = Self { hosts: BTreeMap::new(), founders: hosts, options, network, data, comparison, skipped };
        for id in 1..=hosts {
            cluster.restart(id).await?;
        }
        try_join_all(cluster.hosts.values().map(|host| host.admin().wait_until_balanced())).await?;
        Ok(cluster)
    }

    /// Returns the entities, as this host reaches them.
    ///
    /// # Panics
    /// If the host does not run.
    pub fn node(&self, id: impl Into<NodeId>) -> &Entities<T> {
        self.host(id.into()).entities()
    }

    /// Returns the operator's handle of this host.
    ///
    /// # Panics
    /// If the host does not run.
    pub fn admin(&self, id: impl Into<NodeId>) -> &EntityAdmin {
        self.host(id.into()).admin()
    }

    fn host(&self, id: NodeId) -> &EntityHost<T> {
        self.hosts.get(&id).unwrap_or_else(|| panic!("host {id} does not run in this cluster"))
    }

    fn any_member(&self) -> &EntityAdmin {
        let mut admins = self.hosts.values().map(EntityHost::admin);
        admins
            .find(|admin| admin.directory().status().addresses.contains_key(&admin.router.node))
            .expect("no member of this cluster runs")
    }

    /// Returns the network, whose links a test can cut.
    pub fn network(&self) -> &LocalNetwork {
        &self.network
    }

    /// Starts a further host, adds it, and waits until it has its share of the shards.
    ///
    /// # Errors
    /// If the host cannot start, or too many others are down.
    pub async fn add_host(&mut self, id: impl Into<NodeId>) -> Result<(), AdminError> {
        let id = id.into();
        let admin = self.any_member().clone();
        self.restart(id).await?;
        admin.add_host(id, &format!("local:{id}")).await?;
        admin.wait_until_balanced().await
    }

    /// Stops a host. It keeps its data.
    pub async fn stop(&mut self, id: impl Into<NodeId>) {
        if let Some(host) = self.hosts.remove(&id.into()) {
            host.shutdown().await;
        }
    }

    /// Starts a host with the data that it has. Stops it first if it runs.
    ///
    /// # Errors
    /// If the host cannot start.
    pub async fn restart(&mut self, id: impl Into<NodeId>) -> Result<(), AdminError> {
        let id = id.into();
        self.stop(id).await;
        let builder = RaftHost::builder()
            .node(id)
            .data_dir(self.data.path().join(id.to_string()))
            .log_segment_bytes(1 << 20)
            .transport(self.network.transport(id))
            .settings(Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() })
            .peers((1..=self.founders).map(|peer| (peer, format!("local:{peer}"))))
            .found_if_empty();
        let builder = skip_time_with(builder, &self.skipped);
        let builder = if id.get() > self.founders { builder.join() } else { builder };
        let builder = match &self.comparison {
            Some(comparison) => compare_each_command(builder, comparison.commands()),
            None => builder,
        };
        self.hosts.insert(id, EntityHost::start(builder, self.options.clone()).await?);
        Ok(())
    }

    /// Waits until all messages between entities have arrived, including those that they cause.
    ///
    /// # Errors
    /// If a shard has no leader, or messages still travel after a minute.
    pub async fn wait_until_delivered(&self) -> Result<(), AdminError> {
        self.any_member().wait_until_delivered().await
    }

    /// Lets the log time and the date of all shards jump ahead, as [`LocalCluster::advance`](raft_actor::LocalCluster::advance) does. The
    /// messages that timers send may [still travel](Self::wait_until_delivered) afterwards.
    ///
    /// # Panics
    /// If a shard has no leader for a minute.
    pub async fn advance(&self, time: Duration) {
        let admin = self.any_member();
        let members = Vec::from_iter(self.hosts.values().flat_map(|host| host.admin().host().admins()));
        let groups = admin.shards().into_iter().map(|shard| shard.group).chain([admin.directory().group()]);
        let members_of = |group| members.iter().filter(|member| member.group() == group).cloned().collect();
        advance(&self.skipped, &Vec::from_iter(groups.map(members_of)), time).await;
    }

    fn finish_comparison(&self) {
        if let Some(comparison) = &self.comparison {
            comparison.finish(&Vec::from_iter(self.hosts.values().flat_map(|host| host.admin().host().admins())));
        }
    }

    /// Stops all hosts, and deletes their data.
    ///
    /// # Panics
    /// If the hosts have applied a command differently.
    pub async fn shutdown(mut self) {
        self.finish_comparison();
        join_all(std::mem::take(&mut self.hosts).values().map(EntityHost::shutdown)).await;
    }
}

impl<T: EntityTypes> Drop for LocalEntityCluster<T> {
    fn drop(&mut self) {
        self.finish_comparison();
    }
}
