//! Options of a host that only our own packages set.

use std::sync::Arc;

use crate::host::HostBuilder;
use crate::host::bootstrap::Bootstrap;
use crate::state_machine::guard::CommandComparison;

/// Lets a host for development go on after any edit of the rules, as the command `dev` of a service does. Where a member would refuse
/// its replay of the log, it warns instead. **The results of past commands then change, and the members may differ.** A member that can
/// keep its results by the state of a clean stop still does so.
pub fn accept_any_replay(mut host: HostBuilder) -> HostBuilder {
    host.member.accepts_any_replay = true;
    host
}

/// Lets the members of this host compare their states after each command with those of the other hosts that have this `comparison`.
pub fn compare_each_command(mut host: HostBuilder, comparison: &Arc<CommandComparison>) -> HostBuilder {
    host.member.command_comparison = Some(Arc::clone(comparison));
    host
}

/// Lets the log time and the date of this host [jump](super::advance) together with those of the other hosts that have this `skipped`.
pub fn skip_time_with(host: HostBuilder, skipped: &crate::clock::SkippedTime) -> HostBuilder {
    host.skip_time_with(skipped)
}

/// Tells the host how the program's command line spells [`accept_replay`](HostBuilder::accept_replay), so that the refusal after a crash
/// ends with words that the user can copy.
pub fn name_replay_option(mut host: HostBuilder, option: &'static str) -> HostBuilder {
    host.member.builds.replay_option = Some(option);
    host
}

/// Marks the present value of [`snapshot_every`](HostBuilder::snapshot_every) as the default of a command line. The user has not chosen
/// it, so it does not turn off the snapshots of a quiet node.
pub fn mark_snapshot_every_as_default(mut host: HostBuilder) -> HostBuilder {
    host.member.builds.is_snapshot_interval_chosen = Some(false);
    host
}

/// Lets the host of a node look for a further file that its next start needs.
pub fn watch_file(node: &crate::RaftAdmin, file: super::ProgramFile) {
    if let Some(checks) = &node.node.file_checks {
        checks.add(file);
    }
}

/// Lets a host found a cluster alone, or start as usual if its cluster is founded. Call this only for a reason that a start on a lost
/// disk would not have: an operator's request, or a backup that waits in the directory.
pub fn found_alone_unless_founded(mut host: HostBuilder) -> HostBuilder {
    host.bootstrap = Bootstrap::AloneUnlessFounded;
    host
}
