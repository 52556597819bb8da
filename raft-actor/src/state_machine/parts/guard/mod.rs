//! Guards a member's state against mistakes in the user's code.
//!
//! | file | guards against | by |
//! |---|---|---|
//! | `first_state` | a changed `Default` | the first state in the log |
//! | `checks` | an `apply` that is not deterministic | digests, which the members compare, and the [verdict](crate::verdict) that lets only one state serve |
//! | `command_comparison` | | a digest after each command, if all members run in one process |
//! | `replay` | a changed rule | a comparison of each replay with the *recorded states*, on which the members have agreed |
//! | `at_stop` | | the state of a clean stop, which is loaded only if the replay differs |
//! | `skipped_fields` | a renamed field | a warning, and a note for the build that reads the field again |
//! | `inherited_log` | a changed rule on a database | a snapshot at the first start of another build |
//! | `lost_fields` | a moved or renamed field | a `survey` of what a loaded state has dropped |
//! | `job_keys` | a moved or renamed outbox | the variants that the state of another build has applied |
//! | `unstable_digest` | a false alarm | several loads of one state, which `comparison` and `checks` ask for after a difference |
//! | `repair` | | the entry at which all members take the state of one |
//! | `development` | | a changed replay that is accepted, because a developer has edited the program |
//!
//! A false alarm is worse than the fault, so only a proven difference stops a member. A start that goes well loads nothing that it
//! would not load otherwise, because `load` wipes the fields that serde skips.
//!
//! The files form the layers below, and use no later layer (`guard_uses_only_lower_layers`). A type has all its methods in its own
//! file, and a type that changes has private fields. So the signature of a function shows what it can read and change.

// Decisions: pure functions, and the values that they need.
mod loss_decision;
mod nested_actors;
mod recorded;
mod replay_decision;
mod replay_refusal;
mod rules;
mod start_decision;

// Tools: access to the state machine and to the node.
mod any_state;
mod command_comparison;
mod development;
mod job_keys;
mod machine;
mod messages;
mod recent_digests;
mod setup;
mod survey;
mod unstable_digest;

// The record: all that the guard remembers across a restart.
mod record;
mod record_writer;

// Parts: one job each. They do not use each other.
mod checks;
mod command_digests;
mod comparison;
mod inherited_log;
mod lost_fields;
mod repair;
pub(crate) mod skipped_fields;

// Stored states that may replace the member's own.
mod at_stop;
mod first_state;

// The check of a replay, which needs most parts.
mod replay;

// The owner of all parts, and the runner's access to it.
mod link;
mod state_guard;

pub(crate) use any_state::AnyState;
pub(crate) use at_stop::{STOP_WAIT_MAX, SaveAtStop, warn_of_large_state, warn_of_unsaved_state};
pub use command_comparison::CommandComparison;
pub(crate) use link::GuardLink;
pub(crate) use lost_fields::{LossRules, LossWatch};
pub(crate) use machine::{Guarded, WriteState};
pub(crate) use messages::{GuardNotice, GuardOrder};
pub(crate) use nested_actors::OwnActors;
pub(crate) use recent_digests::RecentDigests;
pub(crate) use record::{EarlierStates, RecordFile};
pub(crate) use replay::ReplayMode;
pub(crate) use rules::{GuardRules, is_accepted, is_for_development};
pub(crate) use setup::GuardSetup;
pub(crate) use start_decision::{FoundRecord, FoundState, GuardStart, SnapshotLoss, StateAtStart};
pub(crate) use state_guard::StateGuard;
pub(crate) use survey::{judge_foreign_load, survey_snapshot};
pub(crate) use unstable_digest::StabilityTest;
