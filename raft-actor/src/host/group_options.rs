//! The options of one of several groups on a host.

use std::collections::BTreeMap;

use raft_actor_core::NodeId;

use super::member_options::{MemberOptions, member_option_setters};

/// Options of one of several groups on a host; see [`RaftHost::create_group`](super::RaftHost::create_group).
///
/// By default, the [peers](super::HostBuilder::peers) of the host found the group, and most options are those of the
/// host's builder. [`settings`](Self::settings) replaces all settings of the host, including those for snapshots.
/// [`queue_limits`](Self::queue_limits) and [`session_lifetime`](Self::session_lifetime) are not taken from the host.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct GroupOptions {
    /// The first members of the group. `None`: the peers that were set for the host.
    pub(super) founders: Option<BTreeMap<NodeId, String>>,
    pub(super) join: bool,
    pub(super) rejoin: bool,
    pub(super) member: MemberOptions,
}

impl GroupOptions {
    pub(crate) fn from_member_options(member: MemberOptions) -> Self {
        Self { member, ..Self::default() }
    }

    /// Sets the first members of the group with their addresses, including this host. The list must be the same on all
    /// of them. It has an effect only when the group is created; after that, the group's log contains the members.
    pub fn members<I, N, A>(mut self, members: I) -> Self
    where
        I: IntoIterator<Item = (N, A)>,
        N: Into<NodeId>,
        A: Into<String>,
    {
        self.founders = Some(members.into_iter().map(|(id, address)| (id.into(), address.into())).collect());
        self
    }

    /// Makes this host join a group that runs on other hosts, instead of founding one. It waits until it is added to
    /// the group.
    pub fn join(mut self) -> Self {
        self.join = true;
        self
    }

    /// Like [`join`](Self::join), but also accepts a group that this host has [destroyed](super::RaftHost::destroy_group).
    /// The host gets a new member with an empty log, so pass an empty state machine.
    ///
    /// This is safe even if the host was never removed from the members. But the new member counts only once a leader has
    /// brought it up to date, so the others must be able to elect one without it.
    pub fn rejoin(mut self) -> Self {
        self.rejoin = true;
        self.join()
    }

    member_option_setters!();
}
