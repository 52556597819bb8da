//! Checks that simulations find bugs, by breaking one rule of this project's code at a time.
//!
//! `tests/mutations` contains the list. Each mutation replaces some text. `raft-mutants` does that in a copy of the
//! workspace, builds `raft-sim` there, and counts the seeds until a check fails. A mutation that survives shows a gap
//! in the checks or in the simulated events.
//!
//! | file | content |
//! |---|---|
//! | `mutation_list` | reading the mutations, and applying them to a text |
//! | `workspace_copy` | the copy of the workspace, and its builds |
//! | `switches` | putting all mutations into one build |
//! | `seed_search` | running more and more seeds until one fails |
//! | `options`, `command`, `report` | the command line, the actions and the output of `raft-mutants` |

mod command;
mod mutation_list;
mod options;
mod report;
mod seed_search;
mod switches;
mod workspace_copy;

pub use command::main;
pub use mutation_list::{ListError, Mutation, Replacement, StaleMutation, disabled_self_checks, mutations, parse};
pub use options::Options;
pub use report::MutationResult;
pub use seed_search::{Outcome, SearchLimits};
pub use workspace_copy::{WorkspaceCopy, WorkspaceCopyError};

use std::path::{Path, PathBuf};

/// Returns the directory of the workspace.
pub fn workspace() -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().expect("the crate of the tests is in a directory of the workspace").to_owned()
}
