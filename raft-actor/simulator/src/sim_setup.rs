//! The settings of one run, as [`SimCluster`](crate::SimCluster) hands them to the simulated world.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_actor::Settings;

use super::any_types::MachineType;
use super::applications::ApplicationFactory;
use super::clock_faults::ClockErrorBound;
use super::event_listener::Listener;
use super::lifecycle::LifecycleEvent;

/// The configuration of a simulated cluster.
pub(super) struct SimSetup {
    pub(super) seed: u64,
    /// Number of Raft groups at the beginning. If it is 1, no other group is ever created.
    pub(super) groups: u64,
    /// Number of clients for each group that is created later.
    pub(super) clients: usize,
    pub(super) founders: u64,
    /// Number of servers that are not initial members, and wait to be added to the cluster.
    pub(super) joiners: u64,
    /// Whether membership changes are planned.
    pub(super) members_change: bool,
    /// Whether syncing and applying take no time.
    pub(super) work_takes_no_time: bool,
    pub(super) majority_may_be_lost: bool,
    /// What an operator does with the cluster while faults occur.
    pub(super) life: BTreeSet<LifecycleEvent>,
    pub(super) settings: Settings,
    /// The maximum clock drift for lease reads, if the cluster is founded with them.
    pub(super) lease_drift_percent_max: Option<u8>,
    /// The limit on clock errors, if lease reads rely on clocks.
    pub(super) clock_bound: Option<ClockErrorBound>,
    /// How much of the log a server keeps in memory.
    pub(super) log_cache_bytes: u64,
    /// Maximum size of the messages that carry snapshots.
    pub(super) piece_bytes_max: u64,
    /// Number of threads that each server pretends to spread its groups over.
    pub(super) group_threads: usize,
    /// Whether the members take turns with their snapshots, however small these are.
    pub(super) staggers_snapshots: bool,
    pub(super) spreads_leaders: bool,
    pub(super) allows_mixed_builds: bool,
    pub(super) streams_backups: bool,
    pub(super) machine: Box<dyn MachineType>,
    pub(super) saves_alike: bool,
    pub(super) request_timeout: Duration,
    /// Probability that a client writes in a session, in parts per million.
    pub(super) session_parts: u32,
    pub(super) session_lifetime: Duration,
    pub(super) autopilot: AutopilotSetup,
    /// How long a client may pause in its session, in microseconds, so that the session may expire. `None` if sessions
    /// live too long for that.
    pub(super) session_silence_us: Option<u64>,
    /// Whether the first members begin with the previous version of commands, and are upgraded when they restart.
    pub(super) upgrades: bool,
    /// Whether the servers run a [program](crate::programs) that creates their groups.
    pub(super) runs_program: bool,
    pub(super) listener: Option<Listener>,
    pub(super) applications: Vec<ApplicationFactory>,
}

/// The membership changes that leaders may make without an operator: adding nodes and replacing absent voters.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct AutopilotSetup {
    pub(super) adds_nodes: bool,
    pub(super) replaces_after: Option<Duration>,
}
