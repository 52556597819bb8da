//! Checks that simulations find bugs, by breaking one rule of this project's code at a time.
//!
//! `tests/mutations` contains the list. Each mutation replaces some text. `raft-mutants` does that in a copy of the
//! workspace, builds `raft-sim` there, and counts the seeds until a check fails. A mutation that survives shows a gap
//! in the checks or in the simulated events.
//!
//! | file | content |
//! |---|---|
//! | `list` | reading the mutations, and applying them to a text |
//! | `workspace_copy` | the copy of the workspace, and its builds |
//! | `search` | running more and more seeds until one fails |
//! | `options`, `program`, `report` | the command line, the actions and the output of `raft-mutants` |

mod list;
mod options;
mod program;
mod report;
mod search;
mod workspace_copy;

pub use list::{ListError, Mutation, Replacement, StaleMutation, disabled_self_checks, mutations, parse};
pub use options::Options;
pub use program::main;
pub use report::Row;
pub use search::{Outcome, SearchLimits};
pub use workspace_copy::{WorkspaceCopy, WorkspaceCopyError};

use std::path::{Path, PathBuf};

/// Returns the directory of the workspace.
pub fn workspace() -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().expect("the crate of the tests is in a directory of the workspace").to_owned()
}
