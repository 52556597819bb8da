//! The program `raft-sim`: simulates whole clusters from seeds, one at a time or many in parallel.

mod command;
mod date_and_random;
mod entities;
mod event_recording;
mod idempotency_keys;
mod member_replacement;
mod mistakes;
mod options;
mod ordered_calls;
mod panics;
mod releases;
mod remote_clients;
mod replicated_actor;
mod returning_hosts;
mod run_config;
mod seed_range;
mod shrink;
mod single_run;
mod slow_parts;
mod statistics;
mod stopwatch;
mod two_builds;

pub use command::{main, main_with};
pub use date_and_random::run as run_date_and_random;
pub use entities::run as run_entities;
pub use event_recording::EventLogFile;
pub use member_replacement::run as run_member_replacement;
pub use mistakes::run as run_mistakes;
pub use options::{Options, SeedRange};
pub use ordered_calls::run as run_ordered_calls;
pub use panics::run as run_panics;
pub use releases::run as run_releases;
pub use remote_clients::run as run_remote_clients;
pub use returning_hosts::run as run_returning_hosts;
pub use run_config::{Machine, RunConfig};
pub use seed_range::run_all;
pub use shrink::{ShrinkLimits, SmallestRun, shrink};
pub use single_run::{RunFailure, RunResult, attempt, attempt_recorded};
pub use slow_parts::{SCENES as SLOW_SCENES, run as run_slow_parts};
pub use statistics::RunStatistics;
pub use stopwatch::RunTime;

// Former names.
#[doc(hidden)]
pub use self::{EventLogFile as Recording, RunStatistics as Totals};
