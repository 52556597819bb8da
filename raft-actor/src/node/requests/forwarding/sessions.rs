//! Finds the commands of a request that can be sent again, because their sessions apply them only once.

use std::ops::Range;

use raft_actor_core::Commands;

use crate::state_machine::entry;

/// Returns the positions of the commands that belong to sessions, as ranges within the request.
pub(super) fn session_command_ranges(commands: &Commands) -> Vec<Range<usize>> {
    let mut runs: Vec<Range<usize>> = Vec::new();
    for (place, _) in commands.iter().enumerate().filter(|(_, framed)| entry::needs_time_stamp(framed)) {
        match runs.last_mut() {
            Some(run) if run.end == place => run.end += 1,
            Some(_) | None => runs.push(place..place + 1),
        }
    }
    runs
}
