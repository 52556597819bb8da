//! The options of one of several groups on a host.

use std::collections::BTreeMap;

use raft_actor_core::NodeId;

use super::member_options::{MemberOptions, member_option_setters};

/// Options of one of several groups on a host; see [`RaftHost::create_group`](super::RaftHost::create_group).
///
/// Say with [`founders`](Self::founders) or [`join`](Self::join) how the group begins. Without either, a host can only
/// open a group that it has. Most other options default to those of the
/// host's builder. [`settings`](Self::settings) replaces all settings of the host, so set `snapshot_every`,
/// `snapshot_every_bytes`, `log_tail` and `election_priority` again for such a group.
/// [`queue_limits`](Self::queue_limits) and [`session_lifetime`](Self::session_lifetime) are not taken from the host. Each group has
/// its own queue.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct GroupOptions {
    /// The first members of the group.
    pub(super) founders: Option<BTreeMap<NodeId, String>>,
    /// Whether all founders have to agree, and not only a majority.
    pub(super) is_unanimous: bool,
    pub(super) join: bool,
    pub(super) rejoin: bool,
    pub(super) member: MemberOptions,
}

impl GroupOptions {
    pub(crate) fn from_member_options(member: MemberOptions) -> Self {
        Self { member, ..Self::default() }
    }

    /// Sets the hosts that found the group, with their addresses. Pass the same list on every host and at every start, also after
    /// a lost disk, to [`open_or_create_group`](super::RaftHost::open_or_create_group).
    ///
    /// The group is founded only when all these hosts have created it and none of them has had it before. In any other case,
    /// and on a host that the list does not name, this works like [`join`](Self::join). So the group is never founded twice
    /// while one of these hosts keeps its disk. One of them must already belong to the cluster: it has founded the cluster, or is a
    /// member of another group. So hosts whose directories are all empty found no group before the cluster is
    /// [founded](super::HostBuilder::found). If a founder fails before the group has begun, open the group again with a list that leaves it out.
    ///
    /// Founders that may all have new disks, as after a recovery, first look for the group on the other running hosts that they know. If
    /// you move a group away from all its founders, add one of its present hosts to the list. The group is then safe from a second
    /// founding even while its present hosts are down.
    ///
    /// # If a founder is down
    /// A new group waits for all its founders, without a timeout, because a silent host may have the group already. `waiting_for` in the
    /// status names the missing founders, and so does a warning in the log. To begin without one of them:
    ///
    /// 1. Make sure that the group is new. Hosts that have lost their disks wait in the same way, and would found it a second time.
    /// 2. On the other founders, leave that host out of the list, and start the group again. Add no host to the list. From now on, one
    ///    host of this shorter list must keep its disk.
    /// 3. Once the group has a leader, use the full list again. If the missing host had already agreed to the founding, it is a voter:
    ///    remove it, or let it return. Its vote counts once a leader has reached it. If it had not agreed, add it later. If it reports
    ///    `other_founding`, destroy its member, and let it [`rejoin`](Self::rejoin).
    ///
    /// Leave out only a minority, because two lists without a common host can found two groups. If no majority remains, use another group
    /// id. If the host that has founded the cluster dies before the first group has begun, empty the other hosts' directories, and found
    /// the cluster again.
    ///
    /// # Using an id again
    /// Two groups with one id never merge. A host that was down when you destroyed group 7 still has its old member. That member and a
    /// new group 7 ignore each other, log a warning, and report `other_founding` under `uncounted` in their status. Destroy all old
    /// members, and let their hosts [`rejoin`](Self::rejoin) with the founders of the new group.
    ///
    /// To use an id again with the same founders, first destroy the old group everywhere. A host with an empty disk cannot tell that you
    /// mean a new group, so it joins the old group if that still has a leader.
    pub fn founders<I, N, A>(mut self, founders: I) -> Self
    where
        I: IntoIterator<Item = (N, A)>,
        N: Into<NodeId>,
        A: Into<String>,
    {
        self.founders = Some(founders.into_iter().map(|(id, address)| (id.into(), address.into())).collect());
        self.is_unanimous = true;
        self
    }

    /// Makes this host join a group that runs on other hosts, instead of founding one. It waits until it is added to
    /// the group.
    pub fn join(mut self) -> Self {
        self.join = true;
        self
    }

    /// Like [`join`](Self::join), but also accepts a group that this host has [destroyed](super::RaftHost::destroy_group).
    /// The host gets a new member with an empty log, so pass an empty state machine. With [`founders`](Self::founders), it follows
    /// no leftover of an earlier group with the same id.
    ///
    /// This is safe even if the host was never removed from the members. But the new member counts only once a leader has
    /// brought it up to date, so the others must be able to elect one without it.
    ///
    /// So in a group of three, let one host rejoin and catch up before a second host destroys the group. If the host was removed from the
    /// group's members, add it again with `change_membership`.
    pub fn rejoin(mut self) -> Self {
        self.rejoin = true;
        self.join()
    }

    member_option_setters!();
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
