//! When a member may stop, so that a stop of all members leaves a state with all commands.
//!
//! Each member takes a snapshot before it stops, or syncs its database. But a leader that loses its majority is left with commands that it cannot commit. A later
//! leader commits them, and by then no member may have the build to run them. So a voter asks its leader before it goes. If the leader needs
//! that voter, it holds further commands, and lets it go when its whole log is committed.
//!
//! A voter may have crashed just before, and the leader may not have noticed yet. So it counts only the voters that have reported since
//! the last stop began. It asks them at once, so a healthy group holds its commands for one round trip.

/// What a leader does while members stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StopRule {
    pub(crate) holds_commands: bool,
    pub(crate) lets_members_stop: bool,
}

/// `goes_on`: whether the leader serves, and does not stop itself. `staying`: the number of voters that have reported since the last
/// stop began and do not stop, including itself.
pub(crate) fn stop_rule(goes_on: bool, staying: usize, voters: usize, is_log_committed: bool) -> StopRule {
    let can_commit_later = goes_on && 2 * staying > voters;
    StopRule { holds_commands: !can_commit_later, lets_members_stop: can_commit_later || is_log_committed }
}
