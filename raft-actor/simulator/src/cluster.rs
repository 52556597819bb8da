//! Configures and runs simulated clusters.

use std::collections::BTreeSet;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::internal::disk::Disk;
use raft_actor::{Settings, StateMachine};

use super::any_types::TypedWorkload;
use super::applications::ApplicationFactory;
use super::checker::{RareSituationCounts, Violation};
use super::clients::Request;
use super::clock_faults::ClockErrorBound;
use super::event_listener::{Listener, Notification};
use super::faults::{self, Fault, FaultKind, FaultTally, Faults};
use super::lifecycle::{self, LifecycleEvent};
use super::observed_machine::MachineFactory;
use super::script::Sim;
use super::seeded_rng::SimRng;
use super::sim_setup::{AutopilotSetup, SimSetup};
use super::small_disks;
use super::whole_run::{self, Storm};
use super::workload::Workload;

/// Configures simulated clusters of a state machine. The actors are the same as in production, on a simulated network,
/// simulated disks and simulated clocks. The same seed gives the same run on every machine.
///
/// ```
/// use raft_actor::{ApplyContext, StateMachine};
/// use raft_simulator::{Faults, Request, SimCluster};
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
/// let report = SimCluster::<Counter>::of(3)
///     .faults(Faults::all())
///     .fault_duration(std::time::Duration::from_secs(5))
///     .run(7, |_client: usize, chance: &mut raft_simulator::SimRng| match chance.between(0..=3) {
///         0 => Request::Read(()),
///         add => Request::Write(add),
///     })?;
/// assert!(report.acked_writes > 0);
/// # Ok::<(), Box<raft_simulator::Failure>>(())
/// ```
///
/// # Choosing the faults
/// | option | effect |
/// |---|---|
/// | `"net,clock".parse::<Faults>()` | injects only these families or kinds of faults. The run's [`Report`] counts the faults that happened |
/// | `Faults::all().with(LifecycleEvent::Growth)` | adds an event from a cluster's life, here its growth |
/// | `Faults::all().then_recovery()` | ends the run with a disaster recovery: the majority is lost, and one server continues alone. It has no effect with several groups |
/// | `.joiners(2).replace_after(time)` | starts two spare servers, which replace voters that have been down for that time |
/// | `.only_faults(numbers)` | keeps only these faults from the list `planned(seed)`. To shrink a failing run, leave out one fault after another |
///
/// With about half of the seeds, the nodes take frequent snapshots. If your state machine has a [version](StateMachine::version), a
/// run also performs a rolling upgrade. All nodes run your current code, but the initial members report the previous version until
/// they restart. A [script](Sim) can run two real builds.
///
/// # Speed
/// With `opt-level = 1` in the Cargo profile, one core simulates about 300 seconds of a cluster's time in one real second. That was
/// measured with `raft-examples/examples/simulate.rs`, which has three servers, six clients and all faults. A build without
/// optimisation is much slower. Memory use grows with the length of a run. Runs share nothing, so you can run one seed on each
/// core.
pub struct SimCluster<S> {
    nodes: u64,
    joiners: Option<u64>,
    groups: u64,
    work_takes_no_time: bool,
    clients: usize,
    faults: Faults,
    left_out: Option<Vec<usize>>,
    lasting: Duration,
    pub(super) settings: Option<Settings>,
    lease_drift_percent_max: Option<u8>,
    session_lifetime: Option<Duration>,
    autopilot: AutopilotSetup,
    saves_alike: bool,
    spreads_leaders: bool,
    allows_mixed_builds: bool,
    piece_bytes_max: Option<u64>,
    traced: bool,
    listener: Option<Listener>,
    pub(super) applications: Vec<ApplicationFactory>,
    machine: MachineFactory<S>,
}

/// Statistics of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The seed of the run.
    pub seed: u64,
    /// Virtual time that passed, including the recovery at the end.
    pub lasted: Duration,
    /// Number of events processed.
    pub events: u64,
    /// Number of steps that the consensus cores took.
    pub steps: u64,
    /// Number of writes that were acknowledged.
    pub acked_writes: u64,
    /// Number of reads that were answered.
    pub answered_reads: u64,
    /// Number of faults of each kind.
    pub tally: FaultTally,
    /// How often each rare situation occurred.
    pub situations: RareSituationCounts,
    /// A hash of all events. Two runs have the same hash if and only if all their events are the same.
    pub hash: u64,
}

/// The report on a run in which a check failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct Failure {
    /// The seed. The same seed fails in the same way.
    pub seed: u64,
    /// The virtual time of the failure.
    pub at: Duration,
    /// The property that was violated, with a description.
    pub violation: Violation,
    /// The faults that were planned to begin before the failure.
    pub faults: Vec<Fault>,
    /// The last events before the failure.
    pub trace: Vec<String>,
    /// The statistics of the run up to the failure.
    pub report: Report,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {} fails at {:.6}s: {}", self.seed, self.at.as_secs_f64(), self.violation)?;
        for line in &self.trace {
            writeln!(f, "  {line}")?;
        }
        Ok(())
    }
}

/// How much of the log servers keep in memory: all of it, or so little that they read most entries from disk before
/// they send or apply them.
const LOG_CACHE_BYTES: [u64; 3] = [16 << 20, 4_000, 0];

/// Sizes of the messages that carry snapshots. With the small ones, even a small state takes many messages.
const PIECE_BYTES_MAX: [u64; 3] = [1_100, 1_300, 1 << 20];

/// Clock drift that lease reads allow, in percent. Half of the clusters use lease reads.
const LEASE_DRIFTS_PERCENT: [Option<u8>; 8] = [None, None, None, None, Some(5), Some(10), Some(25), Some(30)];

/// Fraction of clients that write in sessions, in parts per million.
const SESSION_PARTS: [u32; 6] = [0, 0, 500_000, 500_000, 500_000, 1_000_000];

/// Session lifetimes from which a run chooses one at random.
const LIFETIMES: [Duration; 3] = [Duration::from_secs(10), Duration::from_secs(16), LONG_LIFETIMES[0]];
/// Session lifetimes in runs with large clock jumps. A jump of the leader's clock makes sessions expire earlier. So a
/// short lifetime could pass while a client is still opening its session, and that client would fail for good.
const LONG_LIFETIMES: [Duration; 1] = [Duration::from_secs(3_600)];

impl<S: StateMachine + Default> SimCluster<S> {
    /// Configures clusters of `nodes` servers, each with a state machine that begins as `S::default()`.
    pub fn of(nodes: u64) -> Self {
        Self::with(nodes, S::default)
    }
}

impl<S: StateMachine> SimCluster<S> {
    /// Configures clusters of `nodes` servers. `machine` creates the state machine of each.
    pub fn with(nodes: u64, machine: fn() -> S) -> Self {
        Self::with_factory(nodes, MachineFactory::InMemory(machine))
    }

    /// Configures clusters of `nodes` servers whose state machines keep their state on the server's simulated disk. The
    /// log is on the same disk, so disk faults affect both. `machine` opens the state that it finds there, outside of
    /// the directory `/data`. If that fails, it still returns a state machine, whose
    /// [`records`](raft_actor::OnDisk::records) must then return the error.
    ///
    /// The state machine's [`durable_through`](StateMachine::durable_through) must return the index of the last command
    /// that is in the state.
    ///
    /// `tests/src/register/on_disk.rs` in the repository is an example.
    pub fn on_disk(nodes: u64, machine: fn(Arc<dyn Disk>) -> S) -> Self {
        Self::with_factory(nodes, MachineFactory::OnDisk(machine))
    }

    fn with_factory(nodes: u64, machine: MachineFactory<S>) -> Self {
        Self {
            nodes,
            joiners: None,
            groups: 1,
            work_takes_no_time: false,
            clients: 6,
            faults: Faults::none(),
            left_out: None,
            lasting: Duration::from_secs(60),
            settings: None,
            lease_drift_percent_max: None,
            session_lifetime: None,
            autopilot: AutopilotSetup::default(),
            saves_alike: true,
            spreads_leaders: false,
            allows_mixed_builds: false,
            piece_bytes_max: None,
            traced: false,
            listener: None,
            applications: Vec::new(),
            machine,
        }
    }

    /// Sets whether disks sync and state machines apply without delay. No fault slows them down then. A server
    /// completes this work within the step that ordered it, instead of waiting for other actors, as it does with a log
    /// in memory. Default: both take time.
    #[must_use]
    pub fn work_takes_no_time(mut self, takes_none: bool) -> Self {
        self.work_takes_no_time = takes_none;
        self
    }

    /// Sets the number of groups. All groups of a server share its log and its connections. Their state machines are of
    /// the same kind, and each group has its own clients and checks. With several groups, more of them are created and
    /// destroyed while the membership changes. Default: 1, and none is created or destroyed.
    #[must_use]
    pub fn groups(mut self, groups: u64) -> Self {
        self.groups = groups.max(1);
        self
    }

    /// Sets the maximum size of the messages that carry snapshots. Otherwise most seeds choose tiny ones, whose headers take
    /// most of a [limited link](Sim::set_bandwidth).
    #[must_use]
    pub fn snapshot_message_bytes_max(mut self, bytes: u64) -> Self {
        self.piece_bytes_max = Some(bytes);
        self
    }

    /// Lets the servers [spread their leaders](raft_actor::HostBuilder::spread_leaders) in every run.
    #[must_use]
    pub fn spread_leaders(mut self) -> Self {
        self.spreads_leaders = true;
        self
    }

    /// Lets the servers [mix builds](raft_actor::HostBuilder::allow_mixed_builds). Call it if your program does. Otherwise one build
    /// at a time runs the commands, as in production.
    #[must_use]
    pub fn allow_mixed_builds(mut self) -> Self {
        self.allows_mixed_builds = true;
        self
    }

    /// Sets the number of clients for each group. Default: 6.
    #[must_use]
    pub fn clients(mut self, clients: usize) -> Self {
        self.clients = clients;
        self
    }

    /// Sets how many additional servers wait to be added. Default: two if the faults include membership changes,
    /// otherwise none.
    #[must_use]
    pub fn joiners(mut self, joiners: u64) -> Self {
        self.joiners = Some(joiners);
        self
    }

    /// Sets the faults. Default: none.
    #[must_use]
    pub fn faults(mut self, faults: Faults) -> Self {
        self.faults = faults;
        self
    }

    /// Runs only the planned faults with these numbers, to find out which of them a failure needs.
    #[must_use]
    pub fn only_faults(mut self, numbers: Vec<usize>) -> Self {
        self.left_out = Some(numbers);
        self
    }

    /// Sets how long faults occur, in virtual time. Default: one minute.
    #[must_use]
    pub fn fault_duration(mut self, lasting: Duration) -> Self {
        self.lasting = lasting;
        self
    }

    /// Sets the timing and the limits of the protocol. Default: drawn from the seed.
    #[must_use]
    pub fn settings(mut self, settings: Settings) -> Self {
        self.settings = Some(settings);
        self
    }

    /// Founds the cluster with lease reads, for clocks that drift by at most this percentage of an election timeout.
    /// The simulated clocks stay within this limit. Default: drawn from the seed, unless [settings](Self::settings) are
    /// given.
    #[must_use]
    pub fn lease_reads(mut self, drift_percent_max: impl Into<Option<u8>>) -> Self {
        self.lease_drift_percent_max = drift_percent_max.into();
        self
    }

    /// Sets whether equal states have equal snapshots, so that the states of members can be compared. Default: true.
    /// Set it to false for a state machine with a `HashMap`, whose order varies. Responses are compared in any case.
    #[must_use]
    pub fn compare_states(mut self, saves_alike: bool) -> Self {
        self.saves_alike = saves_alike;
        self
    }

    /// Sets how long a session is remembered after its last command. The time is that of
    /// [`ApplyContext::time`](raft_actor::ApplyContext::time), which passes only while there is a leader. Default:
    /// drawn from the seed.
    #[must_use]
    pub fn session_lifetime(mut self, lifetime: Duration) -> Self {
        self.session_lifetime = Some(lifetime);
        self
    }

    /// Lets the leader add servers that wait to join the cluster, without an operator. Default: false.
    #[must_use]
    pub fn add_nodes(mut self, allowed: bool) -> Self {
        self.autopilot.adds_nodes = allowed;
        self
    }

    /// Lets a server that waits to join the cluster replace a voter that has been gone for this time. Default: never.
    #[must_use]
    pub fn replace_after(mut self, time: impl Into<Option<Duration>>) -> Self {
        self.autopilot.replaces_after = time.into();
        self
    }

    /// Records every event, not only the last ones before a failure.
    #[must_use]
    pub fn traced(mut self) -> Self {
        self.traced = true;
        self
    }

    /// Calls `listener` with everything that the nodes report during a run, and with the virtual time. This does not
    /// change the run. Default: no listener.
    #[must_use]
    pub fn listener(mut self, listener: impl Fn(Duration, Notification<'_>) + Send + Sync + 'static) -> Self {
        self.listener = Some(Arc::new(listener));
        self
    }

    pub(super) fn setup(&self, seed: u64) -> SimSetup {
        let is_drawn = self.settings.is_none();
        let settings = self.settings.clone().unwrap_or_else(|| random_settings(&mut SimRng::for_purpose(seed, 2)));
        let settings =
            if self.faults.has_small_disks() { small_disks::small_disk_settings(settings) } else { settings };
        let mut chance = SimRng::for_purpose(seed, 4);
        let drawn = self.settings.is_none().then(|| *chance.pick(&LEASE_DRIFTS_PERCENT)).flatten();
        let lease_drift_percent_max = self.lease_drift_percent_max.or(drawn);
        let clock_bound = lease_drift_percent_max.map(|percent| ClockErrorBound::draw(percent, &settings, &mut chance));
        let members_change = self.faults.contains(FaultKind::MembershipChange);
        let clocks_leap = clock_bound.is_none() && self.faults.contains(FaultKind::ClockJump);
        let mut chance = SimRng::for_purpose(seed, 6);
        let session_parts = *chance.pick(&SESSION_PARTS);
        let drawn = *chance.pick(if clocks_leap { &LONG_LIFETIMES } else { &LIFETIMES });
        let session_lifetime = self.session_lifetime.unwrap_or(drawn);
        let is_short = session_lifetime < LONG_LIFETIMES[0];
        let mut scale = SimRng::for_purpose(seed, 8);
        let has_groups = is_drawn && self.groups > 1;
        SimSetup {
            seed,
            groups: self.groups,
            clients: self.clients,
            founders: self.nodes,
            joiners: self.joiners.unwrap_or(if members_change { 2 } else { 0 }),
            members_change,
            work_takes_no_time: self.work_takes_no_time,
            majority_may_be_lost: self.faults.majority_may_be_lost(),
            life: BTreeSet::new(),
            settings,
            lease_drift_percent_max,
            clock_bound,
            log_cache_bytes: *SimRng::for_purpose(seed, 7).pick(if is_drawn {
                &LOG_CACHE_BYTES[..]
            } else {
                &LOG_CACHE_BYTES[..1]
            }),
            piece_bytes_max: self.piece_bytes_max.unwrap_or(*SimRng::for_purpose(seed, 3).pick(&PIECE_BYTES_MAX)),
            group_threads: if has_groups { *scale.pick(&[1, 2, 3]) } else { 1 },
            staggers_snapshots: is_drawn && *scale.pick(&[false, false, true]),
            spreads_leaders: (has_groups && *scale.pick(&[false, false, true])) || self.spreads_leaders,
            allows_mixed_builds: self.allows_mixed_builds,
            streams_backups: is_drawn && *scale.pick(&[false, true]),
            machine: Box::new(self.machine),
            saves_alike: self.saves_alike,
            request_timeout: Duration::from_secs(2),
            session_parts,
            session_lifetime,
            autopilot: self.autopilot,
            session_silence_us: is_short.then(|| micros(session_lifetime)),
            upgrades: false,
            runs_program: false,
            listener: self.listener.clone(),
            applications: self.applications.clone(),
        }
    }

    /// Returns the events of the cluster's life, if it can have an operator.
    fn lifecycle_events(&self) -> BTreeSet<LifecycleEvent> {
        let is_automatic = self.autopilot.adds_nodes || self.autopilot.replaces_after.is_some();
        let has_operator = self.nodes >= 3 && !is_automatic && !self.faults.majority_may_be_lost();
        let concerns_it = |event: &LifecycleEvent| match event {
            LifecycleEvent::DifferentHosts => self.groups > 1,
            LifecycleEvent::Restore | LifecycleEvent::Recovery => self.groups == 1,
            LifecycleEvent::Growth | LifecycleEvent::NewDisks | LifecycleEvent::SecondFounding => true,
        };
        self.faults.life().filter(|event| has_operator && concerns_it(event)).collect()
    }

    /// Returns the faults planned for this seed.
    pub fn planned(&self, seed: u64) -> Vec<Fault> {
        let mut planned = faults::plan(seed, &self.faults, micros(self.lasting));
        planned.extend(lifecycle::plan_lost_disks(seed, &self.lifecycle_events(), micros(self.lasting)));
        planned.sort_by_key(|fault| fault.at_us);
        if let Some(wanted) = &self.left_out {
            planned.retain(|fault| wanted.contains(&fault.number));
        }
        planned
    }

    /// Runs the simulation once. Clients send requests while faults occur. After the faults, the cluster must recover
    /// and serve.
    ///
    /// The run has its own thread, so any thread can call this method.
    ///
    /// # Errors
    /// If the run violates a property that the simulator checks.
    pub fn run(&self, seed: u64, workload: impl Workload<S> + Send) -> Result<Report, Box<Failure>> {
        let faults = self.planned(seed);
        let clients = self.clients;
        let lasting = self.lasting;
        let planned = faults.clone();
        let clocks_are_off = self.faults.contains(FaultKind::ClockDrift);
        let loses_its_majority = self.faults.ends_with_a_recovery() && self.groups == 1;
        let has_small_disks = self.faults.has_small_disks() && self.lifecycle_events().is_empty();
        let [setup, earlier] =
            [(); 2].map(|()| SimSetup { upgrades: true, ..self.setup(seed) }.with_lifecycle(self.lifecycle_events()));
        let storm = Storm {
            earlier,
            planned,
            servers: self.nodes,
            clients,
            lasting,
            clocks_are_off,
            loses_its_majority,
            has_small_disks,
        };
        self.run_on_own_thread(setup, seed, workload, move |sim| sim.engine.run_storm(storm)).map_err(|mut failure| {
            failure.faults = faults;
            failure
        })
    }

    /// Runs a script once. When the script begins, all servers have been told to start, but none has run yet.
    ///
    /// # Errors
    /// If a check fails, or the script returns an error.
    pub fn run_script(
        &self,
        seed: u64,
        script: impl FnOnce(&mut Sim<S>) -> Result<(), Violation> + Send,
    ) -> Result<Report, Box<Failure>>
    where
        S::Query: Default,
    {
        let workload = |_: usize, _: &mut SimRng| Request::Read(S::Query::default());
        self.run_on_own_thread(self.setup(seed), seed, workload, script)
    }

    /// Like [`run_script`](Self::run_script), for a state machine whose queries have no default. The script sends all
    /// requests itself.
    ///
    /// # Errors
    /// If a check fails, or the script returns an error.
    ///
    /// # Panics
    /// If the script [adds clients](Sim::add_clients), because they would have nothing to request.
    pub fn script(
        &self,
        seed: u64,
        script: impl FnOnce(&mut Sim<S>) -> Result<(), Violation> + Send,
    ) -> Result<Report, Box<Failure>> {
        let workload = |_: usize, _: &mut SimRng| -> Request<S::Command, S::Query> {
            panic!("clients need `run` or `run_script`, not `script`")
        };
        self.run_on_own_thread(self.setup(seed), seed, workload, script)
    }

    pub(super) fn run_on_own_thread(
        &self,
        setup: SimSetup,
        seed: u64,
        workload: impl Workload<S> + Send,
        script: impl FnOnce(&mut Sim<S>) -> Result<(), Violation> + Send,
    ) -> Result<Report, Box<Failure>> {
        let script = |engine| {
            let mut sim = Sim { engine, machine: PhantomData };
            (script(&mut sim), sim.engine)
        };
        whole_run::run(setup, (seed, self.traced), Box::new(TypedWorkload(workload, PhantomData)), Box::new(script))
    }
}

/// Chooses random election timeouts that are short enough for many elections within a minute.
fn random_settings(chance: &mut SimRng) -> Settings {
    let election_timeout_ms_min = *chance.pick(&[150, 300, 500, 1000]);
    Settings {
        election_timeout_ms_min,
        heartbeat_ms: election_timeout_ms_min / *chance.pick(&[3, 5, 10]),
        inflight_appends_max: *chance.pick(&[1, 2, 8]),
        append_batch_bytes_max: *chance.pick(&[200, 2_000, 1 << 20]),
        ..random_compaction(chance)
    }
}

/// Chooses at random how often snapshots are taken. In about half of the runs, they are so frequent that a member needs
/// one after a short absence.
fn random_compaction(chance: &mut SimRng) -> Settings {
    Settings {
        snapshot_entries: *chance.pick(&[0, 0, 0, 12, 30, 60]),
        log_tail_entries: *chance.pick(&[0, 4, 20]),
        // With 0 bytes, the log keeps no entries that a snapshot covers, so a member that was away needs the snapshot.
        log_tail_bytes_max: *chance.pick(&[0, Settings::default().log_tail_bytes_max]),
        ..random_quiescence(chance)
    }
}

/// Chooses at random when Raft groups become quiescent. In half of the runs, they do so after a short time without
/// requests.
fn random_quiescence(chance: &mut SimRng) -> Settings {
    Settings { rest_after_ms: *chance.pick(&[0, 0, 20, 100]), rest_ms_max: 20_000, ..Settings::default() }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
