//! The interface that users of this crate implement: a [`StateMachine`].
//!
//! The framework replicates commands, and the state machine turns them into a state. Every member applies the same
//! commands in the same order. So all members arrive at the same state, as long as [`apply`](StateMachine::apply)
//! depends only on the state and the command (§2, "replicated state machines").
//!
//! The state machine runs in an actor of its own. However long `apply` takes, it does not delay heartbeats.

// The modules form layers. Each uses only those before it, and none uses the re-exports below.
//
// api/      what users and extensions see: the trait, and the types in its signatures
// formats/  the bytes of entries, and the files of snapshots
// parts/    one job each, with its own fields: sessions, commits to a disk, the guard, supervision, and reads
// runner/   puts the parts around one state machine, and applies entries to it
// actor/    owns the runner, and handles the messages of the node
mod actor;
mod api;
mod formats;
mod parts;
mod runner;

#[cfg(test)]
mod tests;

pub use api::apply_context::ApplyContext;
pub use api::backlog::{FailingMessage, OutboxReport};
pub use api::blocking_runtime::BlockingRuntime;
pub(crate) use api::digest;
pub use api::digest::Digest;
pub use api::initial_state::InitialState;
pub(crate) use api::key_table::KeyLimits;
pub use api::machine::{StateMachine, decode_command};
pub use api::on_disk::{
    DamageReporter, MachineError, MachineStart, OnDisk, Preamble, PreambleOutcome, Records, SpaceNeeds, StateOwner,
    check_on_disk,
};
pub use api::query_context::{QueryContext, Stamped};
pub use api::reader::{ReadCaller, Reader};
pub use api::round_trip::assert_survives_snapshot;
pub use api::snapshot::Snapshot;
pub use api::topics::ChangedTopics;
pub use api::view::View;
pub use formats::snapshots::SnapshotError;

pub(crate) use actor::duty::{ReplayOtherBuild, SyncDatabase};
pub(crate) use actor::machine_actor::{
    EraseDeleted, GetDueAlarm, InlineMachine, Query, RecordApplyLimit, StateMachineActor,
};
pub(crate) use actor::snapshots::{RestoreSnapshot, TakeSnapshot};
pub(crate) use actor::state_size::MeasureState;
pub(crate) use api::backlog::Backlog;
pub(crate) use api::hooks::Declaration;
pub(crate) use api::needs::Needs;
pub(crate) use api::on_disk::{CommandCheck, LastCommit, MigrationHooks};
pub(crate) use api::panics::panic_message;
pub(crate) use api::{
    backlog, date_and_random, dropped_feeds, duplicates, hooks, key_table, nesting, old_rules, old_state,
    query_context, random, rollback, schema, told, variants,
};
pub(crate) use formats::versions::Versions;
pub(crate) use formats::{entry, snapshots};
pub(crate) use parts::alarm::DueAlarm;
#[cfg(test)]
pub(crate) use parts::apply_limit::ApplyStop;
pub(crate) use parts::apply_limit::{ApplyLimit, ApplyRecord, covers};
pub(crate) use parts::apply_note::{ApplyNote, NoteWriter};
pub(crate) use parts::apply_span;
pub(crate) use parts::background::HostBudget;
pub(crate) use parts::backlog::SharedBacklog;
pub(crate) use parts::migrating::{ForeignLoad, load_any_schema};
pub(crate) use parts::replies::BatchCallers;
pub(crate) use parts::requests::{ReadRequests, WriteRequests};
pub(crate) use parts::saving::{check_stored, confirm_loaded, freeze, load_foreign, load_past, load_sessions, save};
pub(crate) use parts::sessions::{Sessions, SharedSessions};
pub(crate) use parts::streaming::StreamedSnapshot;
pub(crate) use parts::{disk_commits, guard, handler_times, sessions, supervision, views, waiters};
pub(crate) use runner::messages::{
    Applied, Apply, DutyNotice, MachineReportRecipients, SnapshotDone, StateMachineStopped,
};
pub(crate) use runner::replay::Replay;
pub(crate) use runner::setup::OwnDuty;
pub(crate) use runner::setup::{LoadedMachineProgress, MachineActorSetup};
