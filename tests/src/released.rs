//! Data directories of released builds, which every later build must be able to open.
//!
//! `raft-released` writes them to `tests/released/BUILD/` with the build that it belongs to. For each [`Scenario`], it
//! writes the packed disks of the hosts, and a JSON file with their content and the answers to clients. It also writes
//! one frame for each kind of [`messages`], the frames of a [`Rollout`], and the [`greeting`] of a host with labels.
//! The test `released` opens copies of all of them with the current build. After a change of a format, add another
//! directory that is written with the new build. Existing directories never change, so older ones lack the later scenarios.
//!
//! | scenario | hosts | special features |
//! |---|---|---|
//! | `members` | voters 1 to 3, learner 4 | addresses, lease reads, a snapshot and the log after it; shut down in order |
//! | `groups` | 1 | a group in memory, one with a state machine on disk, one that was destroyed; the process was killed |
//! | `grown` | voters 1, 5 and 6 | node 1 was the only founder; the disk of node 6 was replaced |
//! | `restored` | voters 1 and 5; node 3 of the old cluster | node 1 was restored from the backup that is on the disk of node 3 |
//! | `recovered` | voters 1 and 5; node 3 of the old cluster | node 1 was recovered |
//! | `shared_groups` | 1 to 3 | four groups, of which three were created with `members`; a backup of each |
//! | `entities` | 1 to 3 | two shards with messages on their way, and their backup |
//! | `keys` | 1 | idempotency keys in a snapshot, in the log, and in the records of a state machine on disk |
//! | `jobs` | 1 | a shard with jobs, changes and idempotency keys, and its backup |
//! | `fatal_entry` | 1 and 2 | apply records; node 1 has stopped at an entry, and has the evidence of node 2 |
//! | `guard` | 1 | first states, the snapshot of a repair, a failed command, state records and the states of a stop |
//! | `entry_kinds` | 1 | the entries of revision 5, and the snapshot that their replay has to give; the process was killed |
//! | `nested_actors` | four disks of 1 | a nested actor with its jobs, dates, and one build at a time: in the log, in a snapshot, and after a stop |
//! | `date_timers` | two clusters of 3 | an actor with timers at dates; one cluster was killed, and one was stopped |
//! | `entity_date_timers` | two clusters of 3 | the same actor as entities; killed and stopped |
//! | `migrated` | two clusters of 3 | one build at a time, and a state that was migrated to schema 1; killed and stopped |
//! | `unverified` | 1 to 3 | one build at a time, whose stop has left unverified snapshots |
//! | `on_disk` | two clusters of 3 | a state machine on disk; killed and stopped |
//! | `sqlite_function` | two processes with 3 nodes | SQLite with a Rust function; killed and stopped; see [`write_sqlite_function`] |
//! | `sqlite` | a process of `sqlite_service` | a database, a snapshot and a backup; the process was killed; see [`NotesService`] |
//! | `actor_log`, `actor_snapshot`, `actor_restored` | 1 | a replicated actor with timers, an outbox and a feed; see [`ActorScenario`] |
//! | `kv` | a process of `raft-kv` | times to live and a history, in a snapshot and the log after it; see [`KvView`] |

use std::collections::BTreeMap;

use raft_actor::internal::sim_disk::SimDisk;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

mod actor_fixture;
mod client_answers;
mod data_dir_contents;
mod date_timers_fixtures;
mod disk_archive;
mod entity_fixture;
mod entry_kinds_fixture;
mod example_fixture;
mod fatal_entry_fixture;
mod grown_cluster_fixtures;
mod guard_fixture;
mod jobs_fixture;
mod join_handshake;
mod keys_fixture;
mod kv_fixture;
mod multi_group_fixture;
mod nested_actors_fixture;
mod on_disk_fixture;
mod one_build_fixtures;
mod raffle;
mod rollout;
mod sample_messages;
mod shared_groups_fixture;
mod shop;
mod single_group_fixture;
mod snapshot_contents;
mod sqlite_fixture;
mod sqlite_function_fixture;
mod three_hosts;

pub use actor_fixture::{ActorScenario, ActorView};
pub use client_answers::{AnyRegister, ClientView};
pub use data_dir_contents::{commands, contents, is_within};
pub use date_timers_fixtures::{LoansKind, continue_date_timers};
pub use disk_archive::{pack, unpack, unpack_directory};
pub use entity_fixture::continue_entities;
pub use entry_kinds_fixture::continue_entry_kinds;
pub use example_fixture::{continue_examples, write_examples};
pub use fatal_entry_fixture::continue_past_fatal_entry;
pub use grown_cluster_fixtures::{IN_BACKUP, restore_backup};
pub use guard_fixture::continue_guarded;
pub use jobs_fixture::continue_jobs;
pub use join_handshake::{LABELS, greeted_host, greeting};
pub use keys_fixture::continue_keys;
pub use kv_fixture::KvView;
pub use multi_group_fixture::RunningGroups;
pub use nested_actors_fixture::continue_nested_actors;
pub use on_disk_fixture::continue_on_disk;
pub use one_build_fixtures::{continue_migrated, continue_unverified};
pub use rollout::{Rollout, carried};
pub use sample_messages::{frame_bytes, frame_digits, messages};
pub use shared_groups_fixture::continue_shared_groups;
pub use single_group_fixture::RunningHosts;
pub use sqlite_fixture::NotesService;
pub use sqlite_function_fixture::{continue_sqlite_function, write_sqlite_function};

/// The disk of each host, by its node id.
pub type Disks = BTreeMap<u64, SimDisk>;

/// A cluster setup whose data directories are kept to test later builds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scenario {
    /// Four hosts with one group.
    Members,
    /// One host with several groups.
    Groups,
    /// A cluster that has grown from one founder.
    Grown,
    /// A cluster that has grown from a backup.
    Restored,
    /// A cluster that has grown from a recovered node.
    Recovered,
    /// Three hosts with several groups.
    SharedGroups,
    /// Three hosts of entities.
    Entities,
    /// One host with idempotency keys.
    Keys,
    /// One host of entities with jobs and changes.
    Jobs,
    /// Two hosts that have stopped at a fatal entry.
    FatalEntry,
    /// One host with first states, a repair, marks and the states of a stop.
    Guard,
    /// One host with ordered calls, keys with lifetimes, failed handlers, a state check, a purge and a repair in its logs.
    EntryKinds,
    /// Four disks of one host with a nested actor, dates, and one build at a time.
    NestedActors,
    /// A killed and a stopped cluster of an actor with timers at dates.
    DateTimers,
    /// A killed and a stopped cluster of entities with timers at dates.
    EntityDateTimers,
    /// A killed and a stopped cluster with one build at a time, whose state was migrated.
    Migrated,
    /// A stopped cluster with one build at a time, whose last state is only in unverified snapshots.
    Unverified,
    /// A killed and a stopped cluster of a state machine on disk.
    OnDisk,
}

impl Scenario {
    /// All scenarios for which data directories are written.
    pub const ALL: [Self; 18] = [
        Self::Members,
        Self::Groups,
        Self::Grown,
        Self::Restored,
        Self::Recovered,
        Self::SharedGroups,
        Self::Entities,
        Self::Keys,
        Self::Jobs,
        Self::FatalEntry,
        Self::Guard,
        Self::EntryKinds,
        Self::NestedActors,
        Self::DateTimers,
        Self::EntityDateTimers,
        Self::Migrated,
        Self::Unverified,
        Self::OnDisk,
    ];

    /// Returns the name of the scenario's files, without `.pack` and `.json`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Members => "members",
            Self::Groups => "groups",
            Self::Grown => "grown",
            Self::Restored => "restored",
            Self::Recovered => "recovered",
            Self::SharedGroups => "shared_groups",
            Self::Entities => "entities",
            Self::Keys => "keys",
            Self::Jobs => "jobs",
            Self::FatalEntry => "fatal_entry",
            Self::Guard => "guard",
            Self::EntryKinds => "entry_kinds",
            Self::NestedActors => "nested_actors",
            Self::DateTimers => "date_timers",
            Self::EntityDateTimers => "entity_date_timers",
            Self::Migrated => "migrated",
            Self::Unverified => "unverified",
            Self::OnDisk => "on_disk",
        }
    }

    /// Writes new data with this build. Returns the disks and their expected content.
    pub async fn write(self) -> (Disks, Expected) {
        let (disks, told) = match self {
            Self::Members => single_group_fixture::write().await,
            Self::Groups => multi_group_fixture::write().await,
            Self::Grown => grown_cluster_fixtures::write_founded().await,
            Self::Restored => grown_cluster_fixtures::write_restored().await,
            Self::Recovered => grown_cluster_fixtures::write_recovered().await,
            Self::SharedGroups => shared_groups_fixture::write().await,
            Self::Entities => (entity_fixture::write().await, BTreeMap::new()),
            Self::Keys => (keys_fixture::write().await, BTreeMap::new()),
            Self::Jobs => (jobs_fixture::write().await, BTreeMap::new()),
            Self::FatalEntry => (fatal_entry_fixture::write().await, BTreeMap::new()),
            Self::Guard => (guard_fixture::write().await, BTreeMap::new()),
            Self::EntryKinds => (entry_kinds_fixture::write().await, BTreeMap::new()),
            Self::NestedActors => (nested_actors_fixture::write().await, BTreeMap::new()),
            Self::DateTimers => (date_timers_fixtures::write(LoansKind::Actor).await, BTreeMap::new()),
            Self::EntityDateTimers => (date_timers_fixtures::write(LoansKind::Entities).await, BTreeMap::new()),
            Self::Migrated => (one_build_fixtures::write_migrated().await, BTreeMap::new()),
            Self::Unverified => (one_build_fixtures::write_unverified().await, BTreeMap::new()),
            Self::OnDisk => on_disk_fixture::write().await,
        };
        let contents = disks.iter().map(|(node, disk)| (*node, contents(disk))).collect();
        (disks, Expected { contents, told })
    }
}

/// The expected content of the disks of a scenario.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Expected {
    /// For each host, its identity, and the hard state and the log of each group.
    pub contents: BTreeMap<u64, Json>,
    /// For each group, its members, its state and the answers to clients. [`IN_BACKUP`] stands for the backup.
    pub told: BTreeMap<u64, ClientView>,
}
