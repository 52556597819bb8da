//! The program `raft-sim`: simulates whole clusters from seeds, one at a time or many in parallel.

mod attempt;
mod automatic;
mod effort;
mod options;
mod program;
mod range;
mod recording;
mod run;
mod shrink;
mod totals;

pub use attempt::{Attempt, Failed, attempt, attempt_recorded};
pub use effort::Effort;
pub use options::{Options, Seeds};
pub use program::{main, main_with};
pub use range::run_all;
pub use recording::Recording;
pub use run::{Machine, Run};
pub use shrink::{Budget, Shrunk, shrink};
pub use totals::Totals;
