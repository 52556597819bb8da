//! Options of hosts and groups that only our own packages set.

use raft_actor_core::NodeId;

use crate::host::{GroupOptions, HostBuilder};

/// Lets a host for development go on after any edit of the rules, as the command `dev` of a service does. Where a member would refuse
/// its replay of the log, it warns instead. **The results of past commands then change, and the members may differ.** A member that can
/// keep its results by the state of a clean stop still does so.
pub fn accept_any_replay(mut host: HostBuilder) -> HostBuilder {
    host.member.accepts_any_replay = true;
    host
}

/// Marks the present value of [`snapshot_every`](HostBuilder::snapshot_every) as the default of a command line. The user has not chosen
/// it, so it does not turn off the snapshots of a quiet node.
pub fn mark_snapshot_every_as_default(mut host: HostBuilder) -> HostBuilder {
    host.member.builds.is_snapshot_interval_chosen = Some(false);
    host
}

/// Like [`GroupOptions::founders`], but a majority of these hosts founds the group, and need not wait for the others.
///
/// A host that has lost its disk must not create the group in this way again: with a member that has missed the founding, it could
/// found a second one. A founder's disk is recorded only after a leader has heard from it. So a founder that destroys its member before
/// that may have no vote after it rejoins, until it is removed and added again.
pub fn founded_by_majority<N: Into<NodeId>, A: Into<String>>(
    options: GroupOptions,
    founders: impl IntoIterator<Item = (N, A)>,
) -> GroupOptions {
    let mut options = options.founders(founders);
    options.is_unanimous = false;
    options
}
