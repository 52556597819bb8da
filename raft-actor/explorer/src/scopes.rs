//! The named searches, each with its bounds and with the things that have to happen in it.

mod builds;
mod identities;
mod verdicts;

use raft_actor_core::{DiskInput, DiskSpace, Input, MachineInput, SnapshotInput};

use crate::cluster::Budget::{
    Changes, Crashes, Damages, Heartbeats, LocalChanges, Reads, Rejoins, Snapshots, Transfers, Wipes, Writes,
};
use crate::cluster::{self, Bounds, Network, NodeSet};
use crate::models;
use crate::models::autopilot::AutomaticMembership;
use crate::models::builds::{BuildBounds, Builds};
use crate::models::foundings::Foundings;
use crate::models::identities::{Identities, IdentityBounds};
use crate::models::log_time::{LogTime, LogTimeBounds};
use crate::models::specification::{Specification, SpecificationBounds};
use crate::models::verdicts::{VerdictBounds, Verdicts};
use crate::search::{self, Report, SearchOptions};

/// One exhaustive search.
#[derive(Debug, Clone, Copy)]
pub struct Scope {
    /// The name for `raft-verify --scope`.
    pub name: &'static str,
    /// What happens in it, in a sentence.
    pub about: &'static str,
    /// How long it takes.
    pub size: ScopeSize,
    /// What has to happen somewhere in the search. Otherwise the bounds are too narrow to check anything.
    pub witnesses: &'static [&'static str],
    subject: Subject,
}

/// How long a scope takes, and so where it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScopeSize {
    /// Seconds even without optimisation. `cargo test` runs these.
    Small,
    /// Seconds in a release build. `raft-verify` runs these and the small ones.
    Medium,
    /// Minutes and gigabytes. These run only by name.
    Long,
    /// It fails at once, on purpose, to show a counterexample. It runs only by name.
    Example,
}

#[derive(Debug, Clone, Copy)]
enum Subject {
    Cluster(Bounds),
    Specification(SpecificationBounds),
    LogTime(LogTimeBounds),
    Identities(IdentityBounds),
    Builds(BuildBounds),
    Verdicts(VerdictBounds),
    Foundings { wipes: u8 },
    AutomaticMembership { seconds: u8, faults: u8 },
}

impl Scope {
    /// Runs the search.
    pub fn explore(&self, options: SearchOptions<'_>) -> Report {
        match self.subject {
            Subject::Cluster(bounds) => cluster::explore(&bounds, options),
            Subject::Specification(bounds) => models::explore(Specification::new(bounds), options),
            Subject::LogTime(bounds) => models::explore(LogTime::new(bounds), options),
            Subject::Identities(bounds) => search::explore(&Identities::new(bounds), options),
            Subject::Builds(bounds) => models::explore(Builds::new(bounds), options),
            Subject::Verdicts(bounds) => models::explore(Verdicts::new(bounds), options),
            Subject::Foundings { wipes } => models::explore(Foundings::new(wipes), options),
            Subject::AutomaticMembership { seconds, faults } => {
                models::explore(AutomaticMembership::new(seconds, faults), options)
            }
        }
    }

    /// Returns the witnesses that have not happened in a search.
    pub fn missing_witnesses(&self, report: &Report) -> Vec<&'static str> {
        self.witnesses.iter().copied().filter(|witness| !report.witnesses.contains(witness)).collect()
    }
}

const ALL: NodeSet = NodeSet::of(&[1, 2, 3]);
const CLUSTER: Bounds = Bounds::SMALLEST;
/// Rules that need many steps are explored from a running cluster, whose writes are durable at once.
const RUNNING: Bounds = Bounds { begins_with_leader: true, has_slow_disks: false, ..CLUSTER };
const SPECIFICATION: SpecificationBounds = SpecificationBounds {
    terms: 2,
    entries: 2,
    has_rivals: false,
    changes_voters: false,
    snapshots: 0,
    damages: 0,
    reads: 0,
};

const COMMITS: &str = "the last term commits";
const OVERWRITES: &str = "an entry is overwritten";
const CRASHES: &str = "a crash loses a write";
const CHANGES: &str = "a change is complete";
const INSTALLS: &str = "a snapshot replaces a log";
const REPAIRS: &str = "a log is repaired";
const READS: &str = "a read is answered";

/// Returns all scopes.
pub fn scopes() -> Vec<Scope> {
    [SPECIFICATION_SCOPES, CORE_SCOPES, SURROUNDING_SCOPES, identities::SCOPES, builds::SCOPES, verdicts::SCOPES]
        .concat()
}

const SPECIFICATION_SCOPES: &[Scope] = &[
    Scope {
        name: "spec_elections",
        about: "The specification alone: two terms with rival candidates, one entry",
        size: ScopeSize::Small,
        witnesses: &[COMMITS],
        subject: Subject::Specification(SpecificationBounds { entries: 1, has_rivals: true, ..SPECIFICATION }),
    },
    Scope {
        name: "spec_replication",
        about: "The specification alone: two terms with rival candidates, two entries",
        size: ScopeSize::Medium,
        witnesses: &[COMMITS, OVERWRITES],
        subject: Subject::Specification(SpecificationBounds { has_rivals: true, ..SPECIFICATION }),
    },
    Scope {
        name: "spec_joint_change",
        about: "The specification alone: voter 1 is replaced by 2 and 3, three entries",
        size: ScopeSize::Medium,
        witnesses: &[CHANGES],
        subject: Subject::Specification(SpecificationBounds { entries: 3, changes_voters: true, ..SPECIFICATION }),
    },
    Scope {
        name: "spec_snapshot",
        about: "The specification alone: a snapshot",
        size: ScopeSize::Medium,
        witnesses: &[INSTALLS],
        subject: Subject::Specification(SpecificationBounds { snapshots: 1, ..SPECIFICATION }),
    },
    Scope {
        name: "spec_damage",
        about: "The specification alone: a log loses entries",
        size: ScopeSize::Medium,
        witnesses: &[COMMITS],
        subject: Subject::Specification(SpecificationBounds { damages: 1, ..SPECIFICATION }),
    },
    Scope {
        name: "spec_read",
        about: "The specification alone: a read",
        size: ScopeSize::Medium,
        witnesses: &[READS],
        subject: Subject::Specification(SpecificationBounds { reads: 1, ..SPECIFICATION }),
    },
];

const CORE_SCOPES: &[Scope] = &[
    Scope {
        name: "two_terms",
        about: "Two terms, with refusals and late timers",
        size: ScopeSize::Small,
        witnesses: &[COMMITS, OVERWRITES],
        subject: Subject::Cluster(Bounds { has_refusals: true, ..CLUSTER }),
    },
    Scope {
        name: "removal",
        about: "A joint change from three voters to one",
        size: ScopeSize::Small,
        witnesses: &[CHANGES, OVERWRITES],
        subject: Subject::Cluster(Bounds { budgets: &[(Changes, 1)], changes: &[NodeSet::of(&[1])], ..RUNNING }),
    },
    Scope {
        name: "one_term_any_messages",
        about: "Rival candidates in one term, with any number of messages in flight",
        size: ScopeSize::Small,
        witnesses: &[COMMITS],
        subject: Subject::Cluster(Bounds {
            terms: 1,
            first_candidates: NodeSet::of(&[1, 2]),
            network: Network::KeepsAll,
            ..CLUSTER
        }),
    },
    Scope {
        name: "progress",
        about: "From every state of two_terms, a run without further faults commits",
        size: ScopeSize::Medium,
        witnesses: &[COMMITS, OVERWRITES],
        subject: Subject::Cluster(Bounds { has_refusals: true, checks_progress: true, ..CLUSTER }),
    },
    Scope {
        name: "three_terms",
        about: "Three terms, as in Figure 8",
        size: ScopeSize::Medium,
        witnesses: &[COMMITS, OVERWRITES],
        subject: Subject::Cluster(Bounds { terms: 3, first_candidates: ALL, ..CLUSTER }),
    },
    Scope {
        name: "four_terms_instant_disks",
        about: "Four terms, with writes that are durable at once",
        size: ScopeSize::Medium,
        witnesses: &[COMMITS, OVERWRITES],
        subject: Subject::Cluster(Bounds { terms: 4, has_slow_disks: false, ..CLUSTER }),
    },
    Scope {
        name: "two_messages",
        about: "Two terms, with two messages in flight",
        size: ScopeSize::Medium,
        witnesses: &[COMMITS, OVERWRITES],
        subject: Subject::Cluster(Bounds { network: Network::Holds(2), ..CLUSTER }),
    },
    Scope {
        name: "any_messages",
        about: "Two terms, with any number of messages in flight",
        size: ScopeSize::Medium,
        witnesses: &[COMMITS, OVERWRITES],
        subject: Subject::Cluster(Bounds { network: Network::KeepsAll, ..CLUSTER }),
    },
    Scope {
        name: "crash",
        about: "Two terms, a crash and a heartbeat",
        size: ScopeSize::Medium,
        witnesses: &["a crash tears a write", COMMITS, CRASHES],
        subject: Subject::Cluster(Bounds { budgets: &[(Crashes, 1), (Heartbeats, 1)], ..CLUSTER }),
    },
    Scope {
        name: "crash_any_messages",
        about: "One term, a write and a crash, with any number of messages in flight",
        size: ScopeSize::Medium,
        witnesses: &[COMMITS, CRASHES],
        subject: Subject::Cluster(Bounds {
            terms: 1,
            first_candidates: ALL,
            network: Network::KeepsAll,
            has_refusals: true,
            budgets: &[(Crashes, 1), (Writes, 1)],
            ..CLUSTER
        }),
    },
    Scope {
        name: "read",
        about: "Two terms, a write and a read",
        size: ScopeSize::Medium,
        witnesses: &[READS, "a read is refused"],
        subject: Subject::Cluster(Bounds { budgets: &[(Reads, 1), (Writes, 1)], ..CLUSTER }),
    },
    Scope {
        name: "transfer",
        about: "Two terms, a write and a transfer of the leadership",
        size: ScopeSize::Medium,
        witnesses: &["a transfer succeeds"],
        subject: Subject::Cluster(Bounds { budgets: &[(Transfers, 1), (Writes, 1)], ..CLUSTER }),
    },
    Scope {
        name: "joint_change",
        about: "Voters 1 and 2 become 2 and 3, with a crash",
        size: ScopeSize::Medium,
        witnesses: &[CHANGES],
        subject: Subject::Cluster(Bounds {
            voters: NodeSet::of(&[1, 2]),
            appends: 24,
            budgets: &[(Changes, 1), (Heartbeats, 2), (Crashes, 1)],
            changes: &[NodeSet::of(&[2, 3])],
            ..RUNNING
        }),
    },
    Scope {
        name: "two_changes",
        about: "Three voters become 1 and 2, then 1 and 3, with slow disks",
        size: ScopeSize::Medium,
        witnesses: &[CHANGES, OVERWRITES],
        subject: Subject::Cluster(Bounds {
            has_slow_disks: true,
            budgets: &[(Changes, 2), (Heartbeats, 1)],
            changes: &[NodeSet::of(&[1, 2]), NodeSet::of(&[1, 3])],
            ..RUNNING
        }),
    },
    Scope {
        name: "change_rolled_back",
        about: "A change of the voters over three terms",
        size: ScopeSize::Medium,
        witnesses: &[CHANGES, OVERWRITES],
        subject: Subject::Cluster(Bounds {
            terms: 3,
            budgets: &[(Changes, 1)],
            changes: &[NodeSet::of(&[1, 2])],
            ..RUNNING
        }),
    },
    Scope {
        name: "snapshot",
        about: "A snapshot in two terms, also over a conflicting log",
        size: ScopeSize::Medium,
        witnesses: &[INSTALLS, OVERWRITES],
        subject: Subject::Cluster(Bounds {
            appends: 10,
            budgets: &[(Snapshots, 1), (Heartbeats, 2), (Writes, 1)],
            ..RUNNING
        }),
    },
    Scope {
        name: "two_snapshots",
        about: "Two snapshots and a crash, with slow disks",
        size: ScopeSize::Medium,
        witnesses: &["a server takes a snapshot after another", INSTALLS, CRASHES],
        subject: Subject::Cluster(Bounds {
            terms: 1,
            has_slow_disks: true,
            budgets: &[(Snapshots, 2), (Heartbeats, 2), (Writes, 1), (Crashes, 1)],
            ..RUNNING
        }),
    },
    Scope {
        name: "repair",
        about: "Any log loses entries and is repaired",
        size: ScopeSize::Medium,
        witnesses: &[REPAIRS, COMMITS],
        subject: Subject::Cluster(Bounds {
            appends: 10,
            budgets: &[(Damages, 1), (Heartbeats, 1), (Writes, 1)],
            ..RUNNING
        }),
    },
    Scope {
        name: "two_repairs",
        about: "A log loses entries twice",
        size: ScopeSize::Medium,
        witnesses: &["a log is repaired for the second time", REPAIRS, COMMITS],
        subject: Subject::Cluster(Bounds {
            appends: 11,
            damageable: NodeSet::of(&[3]),
            budgets: &[(Damages, 2), (Heartbeats, 2), (Writes, 1)],
            ..RUNNING
        }),
    },
    Scope {
        name: "four_terms",
        about: "Four terms, with any first candidate and slow disks",
        size: ScopeSize::Long,
        witnesses: &[COMMITS, OVERWRITES],
        subject: Subject::Cluster(Bounds { terms: 4, first_candidates: ALL, ..CLUSTER }),
    },
];

/// The rules around the core.
const SURROUNDING_SCOPES: &[Scope] = &[
    Scope {
        name: "cannot_apply",
        about: "Two terms and a write, while any server stops applying the log",
        size: ScopeSize::Medium,
        witnesses: &["a leader that cannot apply hands over", COMMITS],
        subject: Subject::Cluster(Bounds {
            appends: 10,
            budgets: &[(LocalChanges, 1), (Heartbeats, 1), (Writes, 1)],
            local_changes: &[Input::Machine(MachineInput::CannotApply)],
            ..RUNNING
        }),
    },
    Scope {
        name: "full_disk",
        about: "Two terms and a write, while disks fill up, use up their allowance, or are freed",
        size: ScopeSize::Medium,
        witnesses: &["a follower with a full disk answers", COMMITS],
        subject: Subject::Cluster(Bounds {
            appends: 8,
            budgets: &[(LocalChanges, 2), (Heartbeats, 1), (Writes, 1)],
            local_changes: &[
                Input::Disk(DiskInput::Space(DiskSpace::Full)),
                Input::Disk(DiskInput::Space(DiskSpace::Enough)),
                Input::Disk(DiskInput::FullDiskAllowance(0)),
            ],
            ..RUNNING
        }),
    },
    Scope {
        name: "snapshot_limits",
        about: "A snapshot and a write, while any server limits its log's tail or postpones snapshots",
        size: ScopeSize::Medium,
        witnesses: &[INSTALLS],
        subject: Subject::Cluster(Bounds {
            terms: 1,
            appends: 10,
            budgets: &[(LocalChanges, 1), (Snapshots, 1), (Heartbeats, 2), (Writes, 1)],
            local_changes: &[
                Input::Disk(DiskInput::LogTailLimit(Some(0))),
                Input::Snapshot(SnapshotInput::Postpone(u64::MAX)),
            ],
            ..RUNNING
        }),
    },
    Scope {
        name: "wiped_founder",
        about: "A founder gets a new disk, and joins or creates the group again",
        size: ScopeSize::Medium,
        witnesses: &[COMMITS],
        subject: Subject::Cluster(Bounds {
            knows_disks: true,
            budgets: &[(Wipes, 1), (Heartbeats, 2), (Writes, 1)],
            ..RUNNING
        }),
    },
    Scope {
        name: "wiped_new_voter",
        about: "A server is added as a voter, and gets a new disk at any moment",
        size: ScopeSize::Medium,
        witnesses: &[CHANGES, COMMITS],
        subject: Subject::Cluster(Bounds {
            voters: NodeSet::of(&[1, 3]),
            knows_disks: true,
            budgets: &[(Wipes, 1), (Changes, 1), (Heartbeats, 1)],
            changes: &[ALL],
            ..RUNNING
        }),
    },
    Scope {
        name: "rejoin",
        about: "Any voter destroys the group and rejoins it, without having been removed",
        size: ScopeSize::Medium,
        witnesses: &[REPAIRS, COMMITS],
        subject: Subject::Cluster(Bounds {
            appends: 8,
            budgets: &[(Rejoins, 1), (Heartbeats, 1), (Writes, 1)],
            ..RUNNING
        }),
    },
    Scope {
        name: "two_rejoins",
        about: "A voter destroys the group and rejoins it twice, with a write",
        size: ScopeSize::Medium,
        witnesses: &[REPAIRS, COMMITS],
        subject: Subject::Cluster(Bounds {
            appends: 8,
            damageable: NodeSet::of(&[3]),
            budgets: &[(Rejoins, 2), (Heartbeats, 1), (Writes, 1)],
            ..RUNNING
        }),
    },
    Scope {
        name: "rejoin_and_changes",
        about: "One of two voters rejoins while it is being removed and added again",
        size: ScopeSize::Medium,
        witnesses: &[REPAIRS, COMMITS],
        subject: Subject::Cluster(Bounds {
            voters: NodeSet::of(&[1, 2]),
            appends: 14,
            knows_disks: true,
            damageable: NodeSet::of(&[2]),
            budgets: &[(Rejoins, 1), (Changes, 2), (Heartbeats, 1)],
            changes: &[NodeSet::of(&[1]), NodeSet::of(&[1, 2])],
            ..RUNNING
        }),
    },
    Scope {
        name: "foundings",
        about: "Founders are wiped and found a second cluster, while a disk of the first remains",
        size: ScopeSize::Medium,
        witnesses: &["a disk of another founding is refused"],
        subject: Subject::Foundings { wipes: 1 },
    },
    Scope {
        name: "log_time",
        about: "Log time over three leaders, with a restart and a reading",
        size: ScopeSize::Medium,
        witnesses: &["a reading is adopted", "log time advances under the last leader"],
        subject: Subject::LogTime(LogTimeBounds { seconds: 1, elections: 3, writes: 2, restarts: 1, readings: 1 }),
    },
    Scope {
        name: "automatic_membership",
        about: "Three faults or requests in eight seconds, while a spare server waits",
        size: ScopeSize::Medium,
        witnesses: &["a voter is replaced", "a replacement is called off", "a removal is refused"],
        subject: Subject::AutomaticMembership { seconds: 8, faults: 3 },
    },
    Scope {
        name: "example_unknown_disks",
        about: "Fails on purpose: a disk is wiped, and the cores are not told the ids of disks",
        size: ScopeSize::Example,
        witnesses: &[],
        subject: Subject::Cluster(Bounds { budgets: &[(Wipes, 1)], ..RUNNING }),
    },
];
