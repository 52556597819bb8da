//! Kinds of faults, and the plan of when they happen.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use super::lifecycle::LifecycleEvent;
use super::seeded_rng::SimRng;

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal in $family:ident,)+) => {
        /// A kind of fault.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum FaultKind {
            $($(#[$doc])* $kind,)+
        }

        impl FaultKind {
            /// All kinds of faults.
            pub const ALL: &'static [Self] = &[$(Self::$kind,)+];

            /// Returns the name that reports use.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$kind => $name,)+ }
            }

            /// Returns the group of related faults to which this kind belongs.
            pub const fn family(self) -> FaultFamily {
                match self { $(Self::$kind => FaultFamily::$family,)+ }
            }
        }
    };
}

kinds! {
    /// Messages are lost.
    Loss = "loss" in Network,
    /// Messages arrive twice.
    Repetition = "repetition" in Network,
    /// Messages arrive much later.
    Delay = "delay" in Network,
    /// Messages overtake others.
    Reordering = "reordering" in Network,
    /// The servers are split into two sides that cannot communicate.
    Partition = "partition" in Network,
    /// Messages from one server to another are lost, but not in the other direction.
    OneWayPartition = "partition_one_way" in Network,
    /// The servers are split into two sides, except for one server that communicates with both.
    Bridge = "partition_bridge" in Network,
    /// The leader is cut off.
    LeaderIsolation = "leader_isolation" in Network,
    /// A process dies.
    Crash = "crash" in Crash,
    /// A machine loses power, and with it any part of its unsynced data.
    PowerLoss = "power_loss" in Crash,
    /// All servers crash and restart repeatedly.
    RestartStorm = "restart_storm" in Crash,
    /// A process is paused for some time.
    Pause = "pause" in Crash,
    /// A state machine is slow.
    SlowMachine = "slow_machine" in Crash,
    /// Clients time out early, and repeat failed requests at once.
    RetryStorm = "retry_storm" in Crash,
    /// A sync fails once.
    FailedSync = "sync_failure" in Disk,
    /// A sync takes seconds.
    StalledSync = "sync_stall" in Disk,
    /// A read fails once.
    FailedRead = "read_error" in Disk,
    /// A disk is slow.
    SlowDisk = "slow_disk" in Disk,
    /// A disk is full.
    FullDisk = "disk_full" in Disk,
    /// A bit flips in a durable record or in a snapshot, mostly while a process is running.
    BitFlip = "bit_flip" in Disk,
    /// A server restarts with an empty disk.
    WipedDisk = "wiped_disk" in Disk,
    /// A clock jumps forward.
    ClockJump = "clock_jump" in Clock,
    /// A clock runs fast or slow.
    ClockDrift = "clock_drift" in Clock,
    /// The membership is changed.
    MembershipChange = "membership_change" in Membership,
    /// The leadership is transferred.
    LeadershipTransfer = "leadership_transfer" in Leadership,
    /// A process is asked to stop. If it leads, it transfers the leadership first.
    CleanShutdown = "clean_shutdown" in Leadership,
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Groups of related faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum FaultFamily {
    /// Faults of the network.
    Network,
    /// Faults of disks.
    Disk,
    /// Faults of processes.
    Crash,
    /// Faults of clocks.
    Clock,
    /// Changes of the membership.
    Membership,
    /// Planned changes of the leader.
    Leadership,
}

/// The kinds of faults in a run.
///
/// ```
/// use raft_simulator::{FaultKind, Faults};
///
/// let faults: Faults = "net,clock".parse()?;
/// assert!(faults.contains(FaultKind::Loss) && !faults.contains(FaultKind::Crash));
/// # Ok::<(), raft_simulator::UnknownFault>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Faults {
    kinds: BTreeSet<FaultKind>,
    majority_may_be_lost: bool,
    ends_with_a_recovery: bool,
    life: BTreeSet<LifecycleEvent>,
    has_small_disks: bool,
}

impl Faults {
    /// No faults.
    pub const fn none() -> Self {
        Self {
            kinds: BTreeSet::new(),
            majority_may_be_lost: false,
            ends_with_a_recovery: false,
            has_small_disks: false,
            life: BTreeSet::new(),
        }
    }

    /// All kinds of faults.
    pub fn all() -> Self {
        Self::of(FaultKind::ALL.iter().copied())
    }

    /// Returns faults that wipe and damage disks until only one founding member has an intact disk. No cluster can
    /// tolerate that: it may stop serving, but must give no wrong answer.
    pub fn lost() -> Self {
        let kinds = FaultKind::ALL.iter().copied().filter(|kind| kind.loses_server_data());
        Self { majority_may_be_lost: true, ..Self::of(kinds) }
    }

    /// Returns a set with only these kinds of faults.
    pub fn of(kinds: impl IntoIterator<Item = FaultKind>) -> Self {
        Self { kinds: kinds.into_iter().collect(), ..Self::none() }
    }

    /// Returns a set with all kinds of faults in these families.
    pub fn of_families(families: &[FaultFamily]) -> Self {
        Self::of(FaultKind::ALL.iter().copied().filter(|kind| families.contains(&kind.family())))
    }

    /// Removes one kind of fault from the set.
    #[must_use]
    pub fn without(mut self, kind: FaultKind) -> Self {
        self.kinds.remove(&kind);
        self
    }

    /// Returns whether the set includes this kind of fault.
    pub fn contains(&self, kind: FaultKind) -> bool {
        self.kinds.contains(&kind)
    }

    /// Returns whether the disks of a majority may be lost.
    pub const fn majority_may_be_lost(&self) -> bool {
        self.majority_may_be_lost
    }

    /// Makes the run lose a majority of the disks for good when the other faults end. One of the remaining servers is
    /// [recovered](raft_actor::recovery::recover), and others join it with empty disks. A member of the old cluster
    /// comes back and must be refused. This has no effect on clusters with several groups.
    #[must_use]
    pub fn then_recovery(self) -> Self {
        Self { ends_with_a_recovery: true, ..self }
    }

    /// Returns whether a server is [recovered](Self::then_recovery) at the end.
    pub const fn ends_with_a_recovery(&self) -> bool {
        self.ends_with_a_recovery
    }

    /// Adds an event of a cluster's life, which an operator carries out amid the faults. The cluster then loses one disk
    /// at a time. This has no effect on clusters of fewer than three servers, on those whose leaders change the members by
    /// themselves, and if the [majority may be lost](Self::lost).
    #[must_use]
    pub fn with(mut self, event: LifecycleEvent) -> Self {
        self.life.insert(event);
        self
    }

    /// Returns the events of the cluster's [life](Self::with).
    pub fn life(&self) -> impl Iterator<Item = LifecycleEvent> + '_ {
        self.life.iter().copied()
    }

    /// Gives one server, a majority or all servers disks that the log fills. When the other faults end, servers with a
    /// small state must get their space back by themselves, also after their disks were filled to the last byte. This
    /// has no effect together with the events of a cluster's [life](Self::with).
    #[must_use]
    pub fn on_small_disks(self) -> Self {
        Self { has_small_disks: true, ..self }
    }

    /// Returns whether some disks are [small](Self::on_small_disks).
    pub const fn has_small_disks(&self) -> bool {
        self.has_small_disks
    }

    /// Returns the kinds of faults in the set.
    pub fn kinds(&self) -> impl Iterator<Item = FaultKind> + '_ {
        self.kinds.iter().copied()
    }
}

/// Writes the faults in the form that `from_str` reads.
impl fmt::Display for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words = Vec::new();
        if self.kinds.len() == FaultKind::ALL.len() {
            words.push("all");
        } else {
            for (word, family) in FAMILIES {
                if Self::of_families(&[family]).kinds.is_subset(&self.kinds) {
                    words.push(word);
                    continue;
                }
                // The word "lost" already includes the kinds that cost a server its data, so do not list them again.
                let some = self.kinds().filter(|kind| kind.family() == family);
                let some = some.filter(|kind| !(self.majority_may_be_lost && kind.loses_server_data()));
                words.extend(some.map(FaultKind::name));
            }
        }
        if self.majority_may_be_lost {
            words.push("lost");
        }
        if self.ends_with_a_recovery {
            words.push("recovery");
        }
        words.extend(self.life().map(LifecycleEvent::name));
        if self.has_small_disks {
            words.push("small_disks");
        }
        if words.is_empty() {
            words.push("none");
        }
        f.write_str(&words.join(","))
    }
}

/// The names of the families in lists of faults.
const FAMILIES: [(&str, FaultFamily); 6] = [
    ("net", FaultFamily::Network),
    ("disk", FaultFamily::Disk),
    ("crash", FaultFamily::Crash),
    ("clock", FaultFamily::Clock),
    ("membership", FaultFamily::Membership),
    ("leadership", FaultFamily::Leadership),
];

/// The error for a word that names no faults.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{word:?} names no faults; say all, none, or some of net, disk, crash, clock, membership, leadership, lost, recovery, small_disks, or of: {}",
    fault_names()
)]
pub struct UnknownFault {
    /// The word that is not the name of a fault.
    pub word: String,
}

fn fault_names() -> String {
    FaultKind::ALL
        .iter()
        .map(|kind| kind.name())
        .chain(LifecycleEvent::ALL.iter().map(|event| event.name()))
        .collect::<Vec<_>>()
        .join(", ")
}

impl FromStr for Faults {
    type Err = UnknownFault;

    fn from_str(text: &str) -> Result<Self, UnknownFault> {
        let mut faults = Self::none();
        for word in text.split(',').map(str::trim) {
            if let Some(event) = LifecycleEvent::ALL.iter().find(|event| event.name() == word) {
                faults.life.insert(*event);
                continue;
            }
            let added = match word {
                "none" => Self::none(),
                "all" => Self::all(),
                "lost" => Self::lost(),
                "small_disks" => Self::none().on_small_disks(),
                "recovery" => Self::none().then_recovery(),
                _ => {
                    let family = FAMILIES.iter().find(|(name, _)| *name == word);
                    let kind = || FaultKind::ALL.iter().find(|kind| kind.name() == word);
                    match family {
                        Some((_, family)) => Self::of_families(&[*family]),
                        None => Self::of([*kind().ok_or_else(|| UnknownFault { word: word.to_owned() })?]),
                    }
                }
            };
            faults.kinds.extend(added.kinds);
            faults.has_small_disks |= added.has_small_disks;
            faults.majority_may_be_lost |= added.majority_may_be_lost;
            faults.ends_with_a_recovery |= added.ends_with_a_recovery;
        }
        Ok(faults)
    }
}

/// One planned fault. All faults are planned before the run, so that leaving one out does not change the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The fault's position in the plan of the run, which identifies it.
    pub number: usize,
    /// The kind of fault.
    pub kind: FaultKind,
    /// When the fault begins, in microseconds of virtual time.
    pub at_us: u64,
    /// How long the fault lasts, in microseconds, if its kind has a duration.
    pub duration_us: u64,
    /// Random numbers that select the affected servers and the severity.
    pub(super) rng: [u64; 3],
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, kind, at_us, duration_us, .. } = self;
        let at = *at_us as f64 / 1e6;
        let duration = *duration_us as f64 / 1e6;
        write!(f, "#{number} {kind} at {at:.6}s for {duration:.3}s")
    }
}

/// Time between the beginnings of two faults, in microseconds.
const GAP_US: RangeInclusive<u64> = 50_000..=1_800_000;
/// Duration of a fault, in microseconds.
const DURATION_US: RangeInclusive<u64> = 50_000..=2_500_000;

/// Plans all faults for a run of this length.
pub(super) fn plan(seed: u64, faults: &Faults, length_us: u64) -> Vec<Fault> {
    let mut chance = SimRng::for_purpose(seed, 1);
    let mut kinds: Vec<FaultKind> = faults.kinds().collect();
    if faults.majority_may_be_lost {
        kinds.extend(faults.kinds().filter(|kind| kind.loses_server_data()));
    }
    let mut planned = Vec::new();
    if kinds.is_empty() {
        return planned;
    }
    let mut at_us = chance.between(GAP_US);
    while at_us < length_us {
        let kind = *chance.pick(&kinds);
        let duration_us = chance.between(DURATION_US);
        let rng = [chance.number(), chance.number(), chance.number()];
        // Rarely plan a fault from which a server cannot recover by itself, because the server is lost for the rest of
        // the run.
        if kind.loses_server_data() && !faults.majority_may_be_lost && !chance.happens(80_000) {
            continue;
        }
        planned.push(Fault { number: planned.len(), kind, at_us, duration_us, rng });
        at_us += chance.between(GAP_US);
    }
    planned
}

impl FaultKind {
    /// Returns whether a server that this fault hits cannot recover by itself.
    pub(super) const fn loses_server_data(self) -> bool {
        matches!(self, Self::BitFlip | Self::WipedDisk)
    }

    /// Returns whether a fault of this kind is aimed at one server.
    pub(super) const fn has_victim(self) -> bool {
        match self.family() {
            FaultFamily::Network => matches!(self, Self::OneWayPartition | Self::Bridge | Self::LeaderIsolation),
            FaultFamily::Crash => !matches!(self, Self::RestartStorm | Self::RetryStorm),
            FaultFamily::Disk | FaultFamily::Clock => true,
            FaultFamily::Membership | FaultFamily::Leadership => matches!(self, Self::CleanShutdown),
        }
    }
}

/// How often the network disturbs messages. The probabilities are in parts per million.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NetworkFaultRates {
    pub(super) loss: u32,
    pub(super) repetition: u32,
    pub(super) lateness: u32,
    /// Probability that a message of an election arrives late. Elections have so few messages that the general
    /// probability, `lateness`, would hardly ever affect one.
    pub(super) lateness_in_elections: u32,
    /// Probability that a message of an election is [held back](super::delayed_election_messages) until that election is over.
    pub(super) holding: u32,
    pub(super) late_us_max: u64,
    pub(super) delay_us: RangeInclusive<u64>,
}

/// How long a message travels on a network without faults, in microseconds.
pub(super) const DELAY_US: RangeInclusive<u64> = 60..=300;

impl Default for NetworkFaultRates {
    fn default() -> Self {
        Self {
            loss: 0,
            repetition: 0,
            lateness: 0,
            lateness_in_elections: 0,
            holding: 0,
            late_us_max: 0,
            delay_us: DELAY_US,
        }
    }
}

impl NetworkFaultRates {
    /// Combines these network disturbances with those of `other`.
    pub(super) fn with(self, other: &Self) -> Self {
        let delay_us_max = *self.delay_us.end().max(other.delay_us.end());
        Self {
            loss: self.loss.max(other.loss),
            repetition: self.repetition.max(other.repetition),
            lateness: self.lateness.max(other.lateness),
            lateness_in_elections: self.lateness_in_elections.max(other.lateness_in_elections),
            holding: self.holding.max(other.holding),
            late_us_max: self.late_us_max.max(other.late_us_max),
            delay_us: *DELAY_US.start()..=delay_us_max,
        }
    }
}

/// Counts faults that had an effect. A fault that affected nothing does not count.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FaultTally {
    faults: BTreeMap<FaultKind, u64>,
    /// Messages dropped by cut links.
    pub messages_cut: u64,
    /// Number of times that a node stopped by itself.
    pub stops: u64,
    /// Sectors that were written, but lost in a power loss before they were synced.
    pub lost_sectors: u64,
    /// Bits flipped in logs while a process was running.
    pub rotten_records: u64,
    /// Bits flipped in snapshots.
    pub rotten_snapshots: u64,
    /// Nodes that stopped because of a damaged record.
    pub stops_for_rot: u64,
    /// Damaged snapshots that were replaced by new ones.
    pub snapshots_replaced: u64,
    /// Disks that were wiped or damaged although too few intact ones remained for a majority.
    pub unbearable_losses: u64,
    /// Runs in which no write succeeded at the end.
    pub standstills: u64,
    /// Servers recovered after the majority was lost for good.
    pub recoveries: u64,
    /// Groups created while clients were active.
    pub groups_begun: u64,
    /// Number of times that a server destroyed its part of a Raft group.
    pub groups_destroyed: u64,
    /// Number of times that a group stopped on a server whose process went on.
    pub group_stops: u64,
}

impl FaultTally {
    pub(super) fn count(&mut self, kind: FaultKind) {
        self.add(kind, 1);
    }

    pub(super) fn add(&mut self, kind: FaultKind, times: u64) {
        if times > 0 {
            *self.faults.entry(kind).or_default() += times;
        }
    }

    /// Returns how often a fault of this kind had an effect.
    pub fn of(&self, kind: FaultKind) -> u64 {
        self.faults.get(&kind).copied().unwrap_or(0)
    }

    /// Returns all kinds that had an effect, with their counts.
    pub fn faults(&self) -> impl Iterator<Item = (FaultKind, u64)> + '_ {
        self.faults.iter().map(|(kind, count)| (*kind, *count))
    }

    /// Adds the counts of `other`.
    pub fn merge(&mut self, other: &Self) {
        other.faults().for_each(|(kind, count)| self.add(kind, count));
        self.messages_cut += other.messages_cut;
        self.stops += other.stops;
        self.lost_sectors += other.lost_sectors;
        self.rotten_records += other.rotten_records;
        self.rotten_snapshots += other.rotten_snapshots;
        self.stops_for_rot += other.stops_for_rot;
        self.snapshots_replaced += other.snapshots_replaced;
        self.unbearable_losses += other.unbearable_losses;
        self.standstills += other.standstills;
        self.recoveries += other.recoveries;
        self.groups_begun += other.groups_begun;
        self.groups_destroyed += other.groups_destroyed;
        self.group_stops += other.group_stops;
    }
}

#[cfg(test)]
mod tests {
    use super::Faults;

    #[test]
    fn fault_lists_print_as_they_parse() {
        for text in [
            "none",
            "all",
            "lost",
            "all,lost",
            "net,clock",
            "net,crash,disk_full,lost",
            "disk,lost",
            "all,recovery",
            "crash,small_disks",
            "recovery",
            "net,growth,restore",
        ] {
            let faults: Faults = text.parse().unwrap();
            assert_eq!(faults.to_string().parse(), Ok(faults.clone()), "{text}");
            let words = |text: &str| text.split(',').map(ToOwned::to_owned).collect::<std::collections::BTreeSet<_>>();
            assert_eq!(words(&faults.to_string()), words(text));
        }
        let error = "net,worms".parse::<Faults>().unwrap_err().to_string();
        assert!(error.starts_with("\"worms\" names no faults; say all, none"), "{error}");
    }
}
