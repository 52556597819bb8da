//! The nodes of `raft-bench switch`, which are further processes of `raft-bench`.
//!
//! All kinds of state have the same routes. `POST /fill/N` adds the part with this number to the state, and `POST /probe` is the
//! write whose wait is measured.

mod entities;
mod large_values;
mod small_entries;
#[cfg(feature = "sqlite")]
mod sqlite;

use std::process::ExitCode;
use std::time::Duration;

use clap::ValueEnum;

use super::StateKind;

/// Tells these nodes from the other nodes that `raft-bench` runs.
const OPTION: &str = "--measures-switch=";
/// Each part adds about 100 kB to a snapshot.
pub(super) const PARTS_PER_MB: u32 = 10;
/// How long a write or a step of the rollout may take. Their times are the results, so a slow one must not fail.
pub(super) const PATIENCE: Duration = Duration::from_secs(600);

#[derive(clap::Args)]
struct Options {
    /// The kind of the state.
    #[arg(long)]
    measures_switch: String,
}

/// Returns the option of a node with this state.
pub(super) fn option_for(kind: StateKind) -> String {
    format!("{OPTION}{kind}")
}

fn own_kind() -> Option<StateKind> {
    let is_own = |kind: &StateKind| std::env::args_os().any(|argument| argument == option_for(*kind).as_str());
    StateKind::value_variants().iter().copied().find(is_own)
}

/// Returns whether `raft-bench switch` has started this process as one of its nodes.
pub fn is_node() -> bool {
    own_kind().is_some()
}

/// Runs a node of `raft-bench switch`, with the arguments of this process.
pub fn run_node() -> ExitCode {
    match own_kind() {
        Some(StateKind::LargeValues) | None => large_values::serve(),
        Some(StateKind::SmallEntries) => small_entries::serve(),
        Some(StateKind::Entities) => entities::serve(),
        #[cfg(feature = "sqlite")]
        Some(StateKind::Sqlite) => sqlite::serve(),
    }
}
