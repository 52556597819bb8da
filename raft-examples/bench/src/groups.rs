//! Measures many groups on the same hosts: what idle groups cost, and the throughput of all of them together.

use std::time::{Duration, Instant};

use futures_util::future::{join_all, try_join_all};
use raft_actor::{GroupOptions, RaftHandle, RaftHost, Role, Snapshot, StateMachine};
use serde::Serialize;

use super::cluster::SLOW_TIMING;
use super::heartbeat_gaps::{HeartbeatGaps, LeaderContact};
use super::host_setup::HostSetup;
use super::load::LoadResult;
use super::options::{LogStorageKind, RaftBench, ThreadLayout, Transport};
use super::report::Report;
use super::resource_usage::ResourceMeter;
use super::result_row::{MeasuredSystem, Row, rounded};
use super::target_system::Target;
use super::write_counter::WriteCounter;
use super::{BenchError, load, resource_usage};

/// How long the idle groups are measured.
const IDLE: Duration = Duration::from_secs(10);

/// How long to wait until all groups are quiescent.
const QUIESCE_TIMEOUT: Duration = Duration::from_secs(5);

/// The cost of idle groups, as JSON.
#[derive(Debug, Clone, Serialize)]
pub(super) struct IdleRow {
    pub(super) system: &'static str,
    pub(super) store: LogStorageKind,
    pub(super) transport: Transport,
    pub(super) nodes: u64,
    pub(super) groups: u64,
    /// The time until all groups had been created on all nodes and had a leader.
    pub(super) created_s: f64,
    /// Resident memory for each group on each node.
    pub(super) bytes_per_group_and_node: u64,
    /// Processor time of all nodes together, as a percentage of one processor.
    pub(super) idle_cpu_percent: f64,
}

/// The measured hosts, each with a node of every Raft group, and their data directory.
pub(super) struct PlainGroups<S: StateMachine = WriteCounter> {
    hosts: Vec<RaftHost>,
    /// For each Raft group, the handles of its nodes.
    groups: Vec<Vec<RaftHandle<S>>>,
    setup: HostSetup,
}

/// Creates the groups, measures them while they are idle, and then lets clients write to all of them.
pub(super) async fn run(
    options: &RaftBench,
    groups: u64,
    threads: usize,
    report: &mut Report,
) -> Result<(), BenchError> {
    report.show_progress(&format!("creating {groups} groups"));
    let mut hosts: PlainGroups = PlainGroups::start(options, threads).await?;
    let before = resource_usage::resident_bytes();
    let begun = Instant::now();
    hosts.create(groups, options).await?;
    hosts.await_leaders().await?;
    let created_s = begun.elapsed().as_secs_f64();
    report.show_progress("waiting until all rest");
    tokio::time::sleep(QUIESCE_TIMEOUT).await;
    let members = groups * options.nodes();
    let bytes_per_group_and_node = resource_usage::resident_bytes().saturating_sub(before) / members;
    let cpu = resource_usage::cpu_seconds();
    let watched = Instant::now();
    tokio::time::sleep(IDLE).await;
    let idle_cpu = (resource_usage::cpu_seconds() - cpu) / watched.elapsed().as_secs_f64();
    report.print_idle(&IdleRow {
        system: "raft-actor",
        store: options.store,
        transport: options.transport,
        nodes: options.nodes(),
        groups,
        created_s: rounded(created_s, 100.0),
        bytes_per_group_and_node,
        idle_cpu_percent: rounded(100.0 * idle_cpu, 100.0),
    });
    for clients in &options.clients {
        let mut runs = Vec::new();
        for run in 1..=options.repeat {
            report.show_progress(&format!("{clients} clients, run {run} of {}", options.repeat));
            runs.push(hosts.measure(options, *clients, |leaders| leaders).await?);
        }
        report.print_row(&Row::median_of(runs));
    }
    hosts.shutdown().await;
    Ok(())
}

impl<S: StateMachine + Snapshot + Default> PlainGroups<S> {
    pub(super) async fn start(options: &RaftBench, group_threads: usize) -> Result<Self, BenchError> {
        let (setup, founders) = HostSetup::new(options, options.settings(SLOW_TIMING), group_threads)?;
        let mut hosts = Vec::new();
        for (node, builder) in (1..).zip(founders) {
            hosts.push(builder.start_host().await.map_err(|source| BenchError::Start { node, source })?);
        }
        Ok(Self { hosts, groups: Vec::new(), setup })
    }

    /// Measures the throughput once. `targets` gets the leaders, and returns what the clients write to.
    pub(super) async fn measure<T: Target + Send>(
        &self,
        options: &RaftBench,
        clients: usize,
        targets: impl FnOnce(Vec<RaftHandle<S>>) -> Vec<T>,
    ) -> Result<Row, BenchError> {
        let memory = resource_usage::MemoryUsage::watch();
        let leaders = self.await_leaders().await?;
        let log_of = leaders[0].admin();
        let log = log_of.log_counts();
        let leaders = targets(leaders);
        let before = self.leader_contacts();
        let result = match options.threads() {
            ThreadLayout::One => self.run_clients_beside_leaders(&leaders, options, clients).await?,
            _ => load::run(&leaders, options, clients, &ResourceMeter::default()).await?,
        };
        let row = Row::new(options, MeasuredSystem::raft_actor(options), clients, &result, memory.read_peak(), None);
        let heartbeats =
            HeartbeatGaps::between(&before, &self.leader_contacts(), options.timing(SLOW_TIMING).election_timeout_ms);
        Ok(row.with_heartbeats(heartbeats).with_log(log, log_of.log_counts()))
    }

    pub(super) async fn shutdown(self) {
        drop(self.groups);
        join_all(self.hosts.iter().map(RaftHost::shutdown)).await;
    }

    /// Creates this many groups on all hosts.
    pub(super) async fn create(&mut self, groups: u64, options: &RaftBench) -> Result<(), BenchError> {
        for group in 1..=groups {
            let mut members = Vec::new();
            for host in &self.hosts {
                let group_options = GroupOptions::default()
                    .founders(self.setup.founders())
                    .queue_limits(options.queue_limits())
                    .snapshot_every(options.entries_between_snapshots());
                members.push(host.create_group(group, S::default(), group_options).await?);
            }
            self.groups.push(members);
        }
        Ok(())
    }

    /// Runs each client on the thread of its group. The hosts have given the groups to their threads in turn.
    async fn run_clients_beside_leaders(
        &self,
        leaders: &[impl Target + Send],
        options: &RaftBench,
        clients: usize,
    ) -> Result<LoadResult, BenchError> {
        let used = self.setup.threads.len().min(leaders.len()).min(clients);
        let runs = self.setup.threads[..used].iter().enumerate().map(|(number, thread)| {
            let own = leaders.iter().skip(number).step_by(self.setup.threads.len()).cloned().collect();
            load::run_on_node_thread(thread, own, options.for_one_of(used), (clients + number) / used)
        });
        Ok(try_join_all(runs).await?.into_iter().reduce(LoadResult::add).expect("there is a thread"))
    }

    /// Returns what the members of each group report about their leader.
    fn leader_contacts(&self) -> Vec<Vec<LeaderContact>> {
        let members =
            |group: &Vec<RaftHandle<S>>| group.iter().map(|raft| LeaderContact::from(&*raft.status())).collect();
        self.groups.iter().map(members).collect()
    }

    /// Waits until each group has a leader, and returns the leaders' handles.
    pub(super) async fn await_leaders(&self) -> Result<Vec<RaftHandle<S>>, BenchError> {
        let mut leaders = Vec::new();
        for members in &self.groups {
            let mut watch = members[0].watch();
            let status = watch.wait_for(|status| status.leader_id.is_some()).await;
            let status = status.map_err(|reason| BenchError::Stopped { node: 1, reason })?;
            let leads = |raft: &&RaftHandle<S>| {
                raft.status().role == Role::Leader || Some(raft.status().node_id) == status.leader_id
            };
            leaders.push(members.iter().find(leads).unwrap_or(&members[0]).clone());
        }
        Ok(leaders)
    }
}
