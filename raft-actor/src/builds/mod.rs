//! Lets one build at a time run the commands of a group. All code in this module is pure.
//!
//! The log and each snapshot name the *build in charge*. A member with another build is a *standby*: it votes and stores the log, but
//! runs no command. The state passes to the next build as a snapshot, and a *switch* entry then puts that build in charge.
//!
//! | file | has |
//! |---|---|
//! | `charge` | the names of builds, the switch, and the one rule on which safety depends |
//! | `adoption` | what keeps the first build from taking charge, and when a new group takes no command |
//! | `report` | what the members tell each other |
//! | `plan` | when a leader pauses the writes, and when it appends a switch |
//! | `advice` | the ways on if no stored state has all commands, or if the state is too large |
//! | `standby` | which snapshot a standby needs, what its trial says, and whether it is ready |
//! | `migration` | when a standby that has migrated the state counts for a switch |
//! | `stop` | when a member may stop, so that the last state that is stored has all commands |
//! | `unverified` | how a state passes on that the build in charge cannot read back |
//! | `quiet` | when a member takes a snapshot, so that the crash of a quiet group leaves a state with all commands |
//!
//! `state_machine/runner/duty.rs` applies the first file to the log, `node/snapshots/quiet.rs` drives the last one, and `node/builds` the others.

mod adoption;
mod advice;
mod charge;
#[cfg(feature = "explore")]
pub mod explored;
mod migration;
mod plan;
mod quiet;
mod report;
mod standby;
mod stop;
#[cfg(test)]
mod tests;
mod unverified;

pub(crate) use adoption::{Founders, describe_missing_charge};
pub(crate) use advice::{is_replay_accepted, whole_value};
pub(crate) use charge::{BuildId, Charge, EntryKind, Release, Switch, name_of};
pub(crate) use migration::{MigrationCheck, MigrationFailure};
pub(crate) use plan::{Group, Member, Plan};
pub(crate) use quiet::{LastCommand, QUIET_TIME, QuietBudget, QuietRule};
pub(crate) use report::{Duty, LeaderReport, Report, StandbyReport, Trial};
pub(crate) use standby::{
    KEYS_FOLLOW_THE_SOURCE, LoadOutcome, StandbyProgress, TrialRules, needed_snapshot, why_not_ready,
};
pub(crate) use stop::{StopRule, stop_rule};
pub(crate) use unverified::{Flaw, Unverified, is_needed};
