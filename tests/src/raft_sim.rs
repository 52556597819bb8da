//! The program `raft-sim`: simulates whole clusters from seeds, one at a time or many in parallel.

mod attempt;
mod autopilot;
mod options;
mod program;
mod range;
mod recording;
mod run;
mod run_time;
mod shrink;
mod totals;

pub use attempt::{RunFailure, RunResult, attempt, attempt_recorded};
pub use options::{Options, SeedRange};
pub use program::{main, main_with};
pub use range::run_all;
pub use recording::Recording;
pub use run::{Machine, RunConfig};
pub use run_time::RunTime;
pub use shrink::{ShrinkLimits, SmallestRun, shrink};
pub use totals::Totals;
