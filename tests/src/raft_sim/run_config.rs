//! Everything that determines a simulated run.

use std::fmt;
use std::time::Duration;

use raft_actor::StateMachine;
use raft_simulator::{Fault, FaultKind, Faults, LifecycleEvent, SimCluster, SimRng};

use crate::register::{Command, DiskRegister, Get, Register, Response, Value};

/// The seed and the parameters of a simulated run. Equal values always give the same run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunConfig {
    /// Determines all random choices.
    pub seed: u64,
    /// Whether the state machine keeps its state on the servers' disks.
    pub on_disk: bool,
    /// Number of servers.
    pub nodes: u64,
    /// Number of groups.
    pub groups: u64,
    /// Whether disks and state machines complete their work at once.
    pub no_time: bool,
    /// Whether the servers of the main cluster allow mixed builds, so that no build is in charge.
    pub mixed_builds: bool,
    /// Number of clients for each group.
    pub clients: usize,
    /// How long faults occur, in virtual time.
    pub lasting: Duration,
    /// The kinds of faults.
    pub faults: Faults,
    /// Whether leaders replace voters that are gone, without an operator.
    pub replaces: bool,
    /// Whether the state machine is a replicated actor with timers, an outbox and a feed, instead of the register.
    pub actors: bool,
    /// Whether that actor is only the one with dates, whose leader gets a wrong clock.
    pub dates: bool,
    /// Whether the servers are hosts of entities.
    pub entities: bool,
    /// Whether this is a short run with many changes of disks. Only the seed and the duration apply to it.
    pub disks: bool,
    /// Whether the user's code has mistakes, and an operator deploys, repairs and purges. The number of clients does not apply.
    pub mistakes: bool,
    /// Whether those mistakes are panics in a supervised program.
    pub panics: bool,
    /// Whether those mistakes are releases without a version, of a program that runs one build at a time.
    pub releases: bool,
    /// Whether to leave out the scripted clusters that follow the main one for some seeds.
    pub no_scripts: bool,
    /// If set, only the planned faults with these numbers occur.
    pub only_faults: Option<Vec<usize>>,
}

/// A state machine with the commands and queries of the key-value register: the register itself, or a version with a
/// bug.
pub trait Machine: StateMachine<Command = Command, Response = Response, Query = Get, Answer = Option<Value>> {
    /// Configures clusters of this state machine.
    fn cluster(nodes: u64, seed: u64) -> SimCluster<Self>;
}

impl<S> Machine for S
where
    S: StateMachine<Command = Command, Response = Response, Query = Get, Answer = Option<Value>> + Default,
{
    fn cluster(nodes: u64, _: u64) -> SimCluster<Self> {
        SimCluster::of(nodes)
    }
}

impl Machine for DiskRegister {
    /// The second half of every 400 seeds defers commits.
    fn cluster(nodes: u64, seed: u64) -> SimCluster<Self> {
        SimCluster::on_disk(nodes, if seed % 400 < 200 { Self::open } else { Self::open_deferring })
    }
}

/// Number of spare servers in runs in which leaders replace voters that are gone.
const WAITING: u64 = 2;
/// How long a voter has to be gone before the leader replaces it.
const REPLACED_AFTER: Duration = Duration::from_secs(6);
/// Probability that a run has all kinds of faults, in parts per million.
const ALL_KINDS_PARTS: u32 = 500_000;
/// Probability of each kind of fault in all other runs, in parts per million.
const EACH_KIND_PARTS: u32 = 500_000;
/// Probability that servers run several groups, in parts per million.
const SEVERAL_GROUPS_PARTS: u32 = 250_000;
/// Probability that disks and state machines complete their work at once, in parts per million.
const NO_TIME_PARTS: u32 = 125_000;
/// Probability that the servers allow mixed builds, in parts per million.
const MIXED_BUILDS_PARTS: u32 = 400_000;
/// Probability that the majority is lost for good at the end, and a server is recovered, in parts per million.
const RECOVERY_PARTS: u32 = 100_000;
/// Probability that some disks are so small that the log fills them, in parts per million.
const SMALL_DISKS_PARTS: u32 = 120_000;
/// Probability of each event in the life of a cluster, in parts per million. Some concern only runs with one group, or
/// only those with several.
const LIFE_PARTS: [(LifecycleEvent, u32); 5] = [
    (LifecycleEvent::Growth, 120_000),
    (LifecycleEvent::SecondFounding, 70_000),
    (LifecycleEvent::Restore, 70_000),
    (LifecycleEvent::Recovery, 70_000),
    (LifecycleEvent::DifferentHosts, 400_000),
];
/// Probability that disks are replaced in runs with one of these events, and in all others, in parts per million.
const NEW_DISKS_PARTS: (u32, u32) = (850_000, 60_000);

impl RunConfig {
    /// Returns the run of a seed. The seed determines the size of the cluster, mostly 3 or 5, and whether all or only
    /// some kinds of faults occur. With many kinds, one can hide the effects of another.
    pub fn of(seed: u64) -> Self {
        // Change the seed, so that these choices are independent of those that the run itself makes.
        let mut chance = SimRng::new(seed ^ u64::from_be_bytes(*b"raft-sim"));
        let nodes = *chance.pick(&[3, 3, 3, 3, 5, 5, 5, 5, 4, 7]);
        let clients = usize::try_from(chance.between(4..=8)).expect("they are few");
        let mut faults = Faults::all();
        if !chance.happens(ALL_KINDS_PARTS) {
            faults = Faults::of(faults.kinds().filter(|_| chance.happens(EACH_KIND_PARTS)));
        }
        let on_disk = false;
        let groups = group_count_for(seed);
        let lasting = Duration::from_secs(60);
        if SimRng::new(seed ^ u64::from_be_bytes(*b"recovery")).happens(RECOVERY_PARTS) {
            faults = faults.then_recovery();
        }
        if SimRng::new(seed ^ u64::from_be_bytes(*b"small   ")).happens(SMALL_DISKS_PARTS) {
            faults = faults.on_small_disks();
        }
        let faults = if faults.has_small_disks() { faults } else { with_lifecycle(faults, seed, groups) };
        let no_time = SimRng::new(seed ^ u64::from_be_bytes(*b"no time ")).happens(NO_TIME_PARTS);
        // All groups together have a few more clients than a single group would have.
        let clients = if groups > 1 { clients.div_ceil(2) } else { clients };
        Self {
            seed,
            on_disk,
            nodes,
            groups,
            no_time,
            mixed_builds: SimRng::new(seed ^ u64::from_be_bytes(*b"builds  ")).happens(MIXED_BUILDS_PARTS),
            clients,
            lasting,
            faults,
            replaces: false,
            actors: false,
            dates: false,
            entities: false,
            disks: false,
            mistakes: false,
            panics: false,
            releases: false,
            no_scripts: false,
            only_faults: None,
        }
    }

    /// Returns the run of a seed with entities. In one of eight, shards move without any other fault, so that no call may fail.
    pub fn of_entities(seed: u64) -> Self {
        let drawn = Self::of(seed);
        let faults =
            if seed % 8 == 7 { Faults::of([FaultKind::MembershipChange]) } else { Faults::of(drawn.faults.kinds()) };
        Self {
            entities: true,
            nodes: drawn.nodes.min(5),
            groups: 1,
            clients: 2,
            lasting: Duration::from_secs(15),
            faults,
            ..drawn
        }
    }

    /// Returns the run of a seed with many changes of disks.
    pub fn of_disks(seed: u64) -> Self {
        let faults = Faults::of([FaultKind::WipedDisk]);
        Self { disks: true, groups: 4, lasting: Duration::from_secs(8), faults, ..Self::of(seed) }
    }

    /// Returns the run of a seed with mistakes in the user's code, in one group or in entities.
    pub fn of_mistakes(seed: u64, entities: bool) -> Self {
        let drawn = Self::of(seed);
        let nodes = *SimRng::new(seed ^ u64::from_be_bytes(*b"how many")).pick(&[3, 3, 3, 3, 4, 5]);
        let faults = Faults::of(drawn.faults.kinds());
        Self { mistakes: true, entities, nodes, groups: 1, lasting: Duration::from_secs(12), faults, ..drawn }
    }

    /// Returns the run of a seed with one build at a time.
    pub fn of_releases(seed: u64) -> Self {
        let nodes = *SimRng::new(seed ^ u64::from_be_bytes(*b"how many")).pick(&[1, 2, 3, 3, 3, 3, 4, 5]);
        Self { releases: true, nodes, lasting: Duration::from_secs(8), ..Self::of_mistakes(seed, false) }
    }

    /// Returns the run of a seed with dates and wrong clocks.
    pub fn of_dates(seed: u64) -> Self {
        let nodes = *SimRng::new(seed ^ u64::from_be_bytes(*b"how many")).pick(&[2, 3, 3, 3, 4, 5]);
        Self { actors: true, dates: true, nodes, groups: 1, lasting: Duration::from_secs(6), ..Self::of(seed) }
    }

    pub(super) fn of_mix(seed: u64, entities: bool, disks: bool, mistakes: bool) -> Self {
        match (entities, disks) {
            _ if mistakes => Self::of_mistakes(seed, entities),
            (true, _) => Self::of_entities(seed),
            (false, true) => Self::of_disks(seed),
            (false, false) => Self::of(seed),
        }
    }

    pub(super) fn cluster<S: Machine>(&self) -> SimCluster<S> {
        self.configure(S::cluster(self.nodes, self.seed))
    }

    pub(super) fn configure<S: StateMachine>(&self, cluster: SimCluster<S>) -> SimCluster<S> {
        let cluster = cluster.groups(self.groups).clients(self.clients);
        let cluster = cluster.work_takes_no_time(self.no_time);
        let cluster = cluster.fault_duration(self.lasting);
        let cluster = if self.mixed_builds { cluster.allow_mixed_builds() } else { cluster };
        let cluster = match self.replaces {
            false => cluster.faults(self.faults.clone()),
            true => {
                // Leave out membership changes and wiped disks, because these faults need an operator, and this run has
                // none.
                let is_left_out = |kind| matches!(kind, FaultKind::MembershipChange | FaultKind::WipedDisk);
                let faults = Faults::of(self.faults.kinds().filter(|kind| !is_left_out(*kind)));
                cluster.faults(faults).joiners(WAITING).replace_after(REPLACED_AFTER)
            }
        };
        match &self.only_faults {
            Some(numbers) => cluster.only_faults(numbers.clone()),
            None => cluster,
        }
    }

    /// Returns the same run with all planned faults, not only the selected ones.
    pub(super) fn with_all_faults(&self) -> Self {
        Self { only_faults: None, ..self.clone() }
    }

    /// Returns the faults that will occur.
    pub fn planned(&self) -> Vec<Fault> {
        self.cluster::<Register>().planned(self.seed)
    }
}

/// Adds the events in the life of the cluster that the seed determines.
fn with_lifecycle(faults: Faults, seed: u64, groups: u64) -> Faults {
    let mut chance = SimRng::new(seed ^ u64::from_be_bytes(*b"its life"));
    let drawn = LIFE_PARTS.into_iter().filter(|(_, parts)| chance.happens(*parts)).map(|(event, _)| event);
    let faults =
        drawn.filter(|event| groups > 1 || *event != LifecycleEvent::DifferentHosts).fold(faults, Faults::with);
    let parts = if faults.life().next().is_some() { NEW_DISKS_PARTS.0 } else { NEW_DISKS_PARTS.1 };
    if chance.happens(parts) { faults.with(LifecycleEvent::NewDisks) } else { faults }
}

/// Returns the number of groups that the seed determines, mostly one.
fn group_count_for(seed: u64) -> u64 {
    let mut chance = SimRng::new(seed ^ u64::from_be_bytes(*b"groups  "));
    if chance.happens(SEVERAL_GROUPS_PARTS) { chance.between(2..=4) } else { 1 }
}

/// Formats the command line for this run.
impl fmt::Display for RunConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            seed,
            on_disk,
            nodes,
            groups,
            no_time,
            mixed_builds,
            clients,
            lasting,
            faults,
            replaces,
            actors,
            dates,
            entities,
            disks,
            mistakes,
            panics,
            releases,
            no_scripts,
            only_faults,
        } = self;
        let drawn = if *releases {
            Self::of_releases(*seed)
        } else if *dates {
            Self::of_dates(*seed)
        } else {
            Self::of_mix(*seed, *entities, *disks, *mistakes)
        };
        write!(f, "raft-sim --seed {seed}{}", if *on_disk { " --on-disk" } else { "" })?;
        write!(f, "{}", if *replaces { " --replace" } else { "" })?;
        write!(f, "{}", if *actors { " --actors" } else { "" })?;
        write!(f, "{}", if *dates { " --dates" } else { "" })?;
        write!(f, "{}", if *mistakes && !releases { " --mistakes" } else { "" })?;
        write!(f, "{}", if *panics { " --panics" } else { "" })?;
        write!(f, "{}", if *releases { " --releases" } else { "" })?;
        write!(f, "{}", if *entities { " --entities" } else { "" })?;
        write!(f, "{}", if *disks { " --disks" } else { "" })?;
        write!(f, "{}", if *no_scripts { " --no-scripts" } else { "" })?;
        if *lasting != drawn.lasting {
            write!(f, " --virtual-seconds {}", lasting.as_secs_f64())?;
        }
        if *nodes != drawn.nodes {
            write!(f, " --nodes {nodes}")?;
        }
        if *groups != drawn.groups && !on_disk && !replaces {
            write!(f, " --groups {groups}")?;
        }
        if *no_time != drawn.no_time {
            write!(f, " --no-time {no_time}")?;
        }
        if *mixed_builds != drawn.mixed_builds {
            write!(f, " --mixed-builds {mixed_builds}")?;
        }
        if *clients != drawn.clients {
            write!(f, " --clients {clients}")?;
        }
        if *faults != drawn.faults {
            write!(f, " --faults {faults}")?;
        }
        match only_faults.as_deref() {
            Some([]) => write!(f, " --only-faults none"),
            Some(numbers) => {
                let numbers: Vec<String> = numbers.iter().map(ToString::to_string).collect();
                write!(f, " --only-faults {}", numbers.join(","))
            }
            None => Ok(()),
        }
    }
}
