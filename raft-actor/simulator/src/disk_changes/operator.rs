//! The operator, which decides where each tenant's group should run, and the programs, which follow it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::rc::Rc;
use std::time::Duration;

use raft_actor::consensus::Configuration;
use raft_actor::internal::founded_by_majority;
use raft_actor::{DesiredMembership, GroupError, GroupId, GroupOptions, NodeId, RaftHandle, RaftHost};

use super::checks::{Checks, Member};
use super::clients::Journal;
use super::{ServerId, TenantId, World};

/// After so many ticks, the operator stops waiting for a founder. That is short, so the founder is often alive.
const PATIENCE_TICKS: u32 = 5;

/// One use of a group id.
#[derive(Debug)]
pub(super) struct Tenant {
    pub(super) group: GroupId,
    pub(super) founders: BTreeMap<NodeId, String>,
    /// The founders that the operator has not left out. They name only each other until the group has begun.
    pub(super) listed: BTreeSet<NodeId>,
    /// For how many ticks a majority of the founders has waited for the others.
    pub(super) waited_ticks: u32,
    /// The servers that have to start their member again, because the list has changed.
    pub(super) to_restart: BTreeSet<ServerId>,
    /// The voters that the group should have.
    pub(super) wanted: BTreeSet<NodeId>,
    /// Whether the founders make the same call at each start, also with a new disk. Otherwise new disks join.
    pub(super) is_created_at_each_start: bool,
    /// Whether the leaders add hosts and new disks without the operator.
    pub(super) adds_nodes: bool,
    pub(super) is_deleted: bool,
    /// The servers that keep their members after the deletion, until the faults end.
    pub(super) overlooked: BTreeSet<ServerId>,
    /// The servers that have been told to destroy a member with this group id.
    pub(super) destroyed_on: BTreeSet<ServerId>,
}

/// What a program does with one of its groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Open,
    OpenOrCreate,
    Found,
    Join,
    Rejoin,
    Stop,
    Destroy,
}

impl Action {
    fn describe(self) -> &'static str {
        match self {
            Self::Open => "opens group",
            Self::OpenOrCreate => "opens or creates group",
            Self::Found => "founds group",
            Self::Join => "joins group",
            Self::Rejoin => "rejoins group",
            Self::Stop => "stops group",
            Self::Destroy => "destroys group",
        }
    }

    async fn execute(
        self,
        host: &RaftHost,
        group: GroupId,
        options: GroupOptions,
        founders: BTreeMap<NodeId, String>,
    ) -> Result<Option<RaftHandle<Journal>>, GroupError> {
        let machine = Journal::default();
        let options = match self {
            Self::Stop => return Ok(None),
            Self::Destroy => return host.destroy_group(group).await.map(|()| None),
            Self::Open => return host.open_group(group, machine, options).await.map(Some),
            Self::OpenOrCreate => {
                return host.open_or_create_group(group, machine, options.founders(founders)).await.map(Some);
            }
            Self::Found => founded_by_majority(options, founders),
            Self::Join => options.join(),
            Self::Rejoin => options.rejoin(),
        };
        host.create_group(group, machine, options).await.map(Some)
    }
}

impl World {
    pub(super) fn live_tenants(&self) -> Vec<TenantId> {
        (0..self.tenants.len()).filter(|tenant| !self.tenants[*tenant].is_deleted).collect()
    }

    /// Lets the program on a server open, create and destroy its members.
    pub(super) fn manage_groups(&mut self, server: ServerId) {
        let Some(program) = self.running(server).map(|process| Rc::clone(&process.program)) else { return };
        let Some(stored) = program.host.get().map(RaftHost::groups) else { return };
        let latest: BTreeMap<_, _> = self.tenants.iter().enumerate().map(|(id, tenant)| (tenant.group, id)).collect();
        for (group, tenant) in latest {
            if let Some((action, tenant)) = self.next_action(server, tenant, stored.get(&group).copied())
                && self.percent(60)
            {
                self.act(server, tenant, action);
            }
        }
    }

    /// Returns what a server has to do with the group id whose `latest` tenant this is, and for which tenant. `runs` is
    /// `None` if the server has no member.
    fn next_action(&self, server: ServerId, latest: TenantId, runs: Option<bool>) -> Option<(Action, TenantId)> {
        let checks = self.checks.lock();
        let node = self.servers[server].node;
        let group = self.tenants[latest].group;
        let member = if runs.is_some() { checks.members.get(&(server, group)) } else { None };
        let id = member.map_or(latest, |member| member.tenant.unwrap_or(member.created_for));
        let tenant = &self.tenants[id];
        let history = &checks.histories[id];
        let was_destroyed = self.tenants[latest].destroyed_on.contains(&server);
        let is_removed = history.configuration.as_ref().is_some_and(|last| !last.is_member(node));
        let is_still_needed = !is_removed && (runs.is_some() || self.needs_all_members(&checks, id));
        let is_needed = !tenant.is_deleted && (tenant.wanted.contains(&node) || is_still_needed);
        // The operator no longer reaches a server that it has replaced.
        let is_reached = !self.is_replaced(server) && (self.is_calm || !tenant.overlooked.contains(&server));
        // The warning of such a member tells the operator to destroy it, and to rejoin.
        let is_stray =
            member.zip(history.configuration.as_ref()).is_some_and(|(own, last)| own.is_of_other_attempt(last));
        let action = match runs {
            Some(_) if is_reached && (!is_needed || (is_stray && self.is_calm)) => Action::Destroy,
            Some(true) if is_reached && tenant.to_restart.contains(&server) => Action::Stop,
            Some(true) => return None,
            None if !is_reached || !is_needed => return None,
            None if was_destroyed => Action::Rejoin,
            _ if tenant.is_created_at_each_start && tenant.founders.contains_key(&node) => Action::OpenOrCreate,
            Some(false) => Action::Open,
            None if history.founders.get(&node) == Some(&server) => Action::Found,
            None => Action::Join,
        };
        Some((action, id))
    }

    /// Returns whether a group has begun, but has no leader after the faults. The operator then also starts the members that it
    /// wants to remove.
    ///
    /// Only a leader can remove them, and its election may need them. [`has_majority`](Self::has_majority) counts a founder that has
    /// yet to create its member, and a new disk that founds with a majority waits for the answers of all voters. The operator starts no
    /// member on a removed node, so a group that waits for such a node still fails `groups_heal`.
    fn needs_all_members(&self, checks: &Checks, id: TenantId) -> bool {
        let leads = |((server, _), member): (&(ServerId, GroupId), &Member)| {
            member.tenant == Some(id) && member.leads.is_some() && self.running(*server).is_some()
        };
        self.is_calm && checks.histories[id].configuration.is_some() && !checks.members.iter().any(leads)
    }

    pub(super) fn act(&mut self, server: ServerId, id: TenantId, action: Action) {
        let Some(process) = self.running(server) else { return };
        let tenant = &self.tenants[id];
        let program = Rc::clone(&process.program);
        let checks = self.checks.clone();
        let group = tenant.group;
        let Some(host) = program.host.get().cloned() else { return };
        let was_idle = program.busy.borrow_mut().insert(group);
        if !was_idle {
            return;
        }
        self.note(server, action.describe(), group.get());
        let is_new = !host.groups().contains_key(&group);
        if is_new {
            let member = Member { created_for: id, is_damaged: action == Action::Rejoin, ..Member::default() };
            checks.lock().members.insert((server, group), member);
        }
        let options = GroupOptions::default().add_nodes(tenant.adds_nodes);
        let mut founders = tenant.founders.clone();
        if tenant.listed.contains(&self.servers[server].node) && checks.lock().histories[id].configuration.is_none() {
            founders.retain(|node, _| tenant.listed.contains(node));
        }
        process.tasks.spawn(async move {
            let running = program.handles.borrow_mut().remove(&group);
            if action == Action::Stop
                && let Some(member) = &running
            {
                member.shutdown().await;
            }
            match action.execute(&host, group, options, founders).await {
                Ok(Some(handle)) => drop(program.handles.borrow_mut().insert(group, handle)),
                Ok(None) if action == Action::Stop => {}
                Ok(None) => drop(checks.lock().members.remove(&(server, group))),
                // The supervisor judges the reason.
                Err(GroupError::HostStopped) => {}
                Err(error) => {
                    checks.lock().flag("start", server, format!("fails at {action:?} of group {group}: {error}"))
                }
            }
            program.busy.borrow_mut().remove(&group);
        });
        let is_leaving = !self.tenants[id].wanted.contains(&self.servers[server].node);
        self.situations.leaving_member_started += u64::from(is_new && is_leaving);
        self.tenants[id].to_restart.remove(&server);
        let is_founder = self.checks.lock().histories[id].founders.values().any(|founder| *founder == server);
        self.situations.groups_created_again += u64::from(action == Action::OpenOrCreate && is_new && !is_founder);
        self.situations.destroyed_group_rejoined += u64::from(action == Action::Rejoin);
        for tenant in self.tenants.iter_mut().filter(|tenant| tenant.group == group && action == Action::Destroy) {
            tenant.destroyed_on.insert(server);
        }
    }

    /// Returns a majority of the founders that have the same first entry on their present disks, if the group has not begun.
    pub(super) fn agreed_founders(&self, id: TenantId) -> Option<BTreeSet<NodeId>> {
        let checks = self.checks.lock();
        let tenant = &self.tenants[id];
        if !tenant.is_created_at_each_start || checks.histories[id].configuration.is_some() {
            return None;
        }
        let mut by_name = BTreeMap::<_, BTreeSet<_>>::new();
        for (node, server) in tenant.founders.keys().map(|node| (*node, self.current(*node))) {
            if let Some(member) = checks.members.get(&(server, tenant.group))
                && member.tenant == Some(id)
                && !member.is_damaged
                && checks.owner(id, &member.configuration, node) == Some(server)
            {
                by_name.entry(member.configuration.founding().next()).or_default().insert(node);
            }
        }
        by_name.into_values().find(|agreed| 2 * agreed.len() > tenant.founders.len())
    }

    /// Shortens the list of founders, once, if a majority of them waits for the others. One of those must have kept its disk.
    pub(super) fn leave_out_founders(&mut self, id: TenantId) {
        let Some(agreed) = self.agreed_founders(id) else { return };
        let servers: BTreeSet<_> = agreed.iter().map(|node| self.current(*node)).collect();
        let has_first_disk = self.checks.lock().histories[id].founders.values().any(|first| servers.contains(first));
        let tenant = &mut self.tenants[id];
        tenant.waited_ticks += 1;
        let can_shorten = tenant.listed.len() == tenant.founders.len() && agreed != tenant.listed;
        if can_shorten && has_first_disk && tenant.waited_ticks > PATIENCE_TICKS {
            tenant.listed = agreed;
            tenant.to_restart = servers;
            self.situations.founder_left_out += 1;
        }
    }

    /// Returns the running members that take themselves for the leader of this tenant's group.
    fn leaders(&self, tenant: TenantId) -> Vec<ServerId> {
        let checks = self.checks.lock();
        let leaders =
            checks.members.iter().filter(|(_, member)| member.tenant == Some(tenant) && member.leads.is_some());
        leaders.map(|((server, _), _)| *server).filter(|server| self.running(*server).is_some()).collect()
    }

    /// Asks a leader for the next change towards the wanted voters. A voter with a new disk is removed first.
    pub(super) fn change_members(&mut self, id: TenantId) {
        if self.tenants[id].adds_nodes
            && let Some(last) = &self.checks.lock().histories[id].configuration
        {
            // The leaders also add blank members that a former tenant has left behind.
            self.tenants[id].wanted.extend(last.members());
        }
        let percent = if self.is_calm { 30 } else { self.habits.change_percent };
        let Some(leader) = self.pick(&self.leaders(id)) else { return };
        if !self.percent(percent) {
            return;
        }
        // The operator may take a replaced host for one that has only moved.
        let skips_removal = !self.is_calm && self.percent(25);
        let checks = self.checks.lock();
        let tenant = &self.tenants[id];
        let latest = &checks.members[&(leader, tenant.group)].configuration;
        let has_its_disk = |voter: &NodeId| {
            let server = self.current(*voter);
            // A founder that rejoins before its disk was recorded no longer knows that it is one.
            let is_known = latest.directories.contains_key(voter) || !tenant.destroyed_on.contains(&server);
            is_known && checks.owner(id, latest, *voter) == Some(server)
        };
        let kept: BTreeSet<_> = latest.voters.iter().copied().filter(has_its_disk).collect();
        if tenant.adds_nodes || (kept == latest.voters && kept == tenant.wanted && latest.is_settled()) {
            return;
        }
        let voters = if kept == latest.voters || skips_removal { tenant.wanted.clone() } else { kept };
        let wanted =
            DesiredMembership { addresses: self.addresses(voters.clone()), ..DesiredMembership::of_voters(voters) };
        if let Some(process) = self.running(leader)
            && let Some(handle) = process.program.handles.borrow().get(&tenant.group)
        {
            let admin = handle.admin().with_timeout(Duration::from_millis(500));
            // The next look shows whether it has worked.
            process.tasks.spawn(async move { drop(admin.change_membership(wanted).await) });
        }
    }

    /// Returns whether each configuration that may be in force keeps a majority of its disks, even `without` a server.
    pub(super) fn has_majority(&self, id: TenantId, without: Option<ServerId>) -> bool {
        let checks = self.checks.lock();
        let tenant = &self.tenants[id];
        let is_intact = |server: ServerId, configuration: &Configuration| {
            let has_lost_nothing = match checks.members.get(&(server, tenant.group)) {
                Some(member) if member.is_of_other_attempt(configuration) => false,
                Some(_) if self.has_rejoined_unrecorded(&checks, id, server) => false,
                // The others have begun without this founder, because an old process has answered for its node. It has no log yet.
                Some(member)
                    if member.tenant.is_none()
                        && !configuration.directories.is_empty()
                        && checks.histories[id].commit().get() > 0 =>
                {
                    false
                }
                Some(member) => !member.is_damaged && member.tenant.is_none_or(|own| own == id),
                None => !tenant.destroyed_on.contains(&server),
            };
            has_lost_nothing && Some(server) != without && !self.is_replaced(server)
        };
        let history = &checks.histories[id];
        let first = Configuration::of_voters(tenant.founders.clone());
        let later = checks
            .members
            .values()
            .filter(|member| member.tenant == Some(id) && member.configured_at.index > history.commit());
        let mut all =
            later.map(|member| &member.configuration).chain([history.configuration.as_ref().unwrap_or(&first)]);
        all.all(|configuration| checks.is_majority(id, configuration, |server| is_intact(server, configuration)))
    }

    /// Returns whether a founder has destroyed its member, and the log of its new member does not record its disk.
    ///
    /// Only a founding by a majority leaves a founder without a record. After a rejoin, that disk may be in another founding than the one that it has
    /// begun, so it must not claim a founder's vote (`identity.rs` in the core). It has no vote until its log records its disk,
    /// even if that log is repaired. A founder that has a record, or that has kept its member, still has to vote.
    pub(super) fn has_rejoined_unrecorded(&self, checks: &Checks, id: TenantId, server: ServerId) -> bool {
        let node = self.servers[server].node;
        let is_founder = checks.histories[id].founders.get(&node) == Some(&server);
        let Some(member) = checks.members.get(&(server, self.tenants[id].group)) else { return false };
        let lacks_record = member.tenant == Some(id) && !member.configuration.directories.contains_key(&node);
        let has_used_members = !self.tenants[id].is_created_at_each_start;
        is_founder && has_used_members && self.tenants[id].destroyed_on.contains(&server) && lacks_record
    }

    /// Returns whether the founders have to take their group for an existing one, because an old member has reached one first,
    /// or because all have new disks that no group has added.
    pub(super) fn cannot_be_founded(&self, id: TenantId) -> bool {
        let checks = self.checks.lock();
        let tenant = &self.tenants[id];
        let history = &checks.histories[id];
        let has_met_old_member = |node: &NodeId| history.misled.contains(&self.current(*node));
        let is_outside_cluster = |node: &NodeId| {
            let server = self.current(*node);
            server as u64 >= self.habits.hosts
                && checks.members.iter().all(|((at, _), member)| *at != server || member.tenant.is_none())
        };
        tenant.is_created_at_each_start
            && history.configuration.is_none()
            && (tenant.founders.keys().any(has_met_old_member) || tenant.founders.keys().all(is_outside_cluster))
    }

    /// Returns whether the group has the wanted voters with their present disks, and each of them votes and serves.
    pub(super) fn has_healed(&self, id: TenantId) -> bool {
        let checks = self.checks.lock();
        let tenant = &self.tenants[id];
        let Some(last) = checks.histories[id].configuration.as_ref().filter(|last| last.is_settled()) else {
            return false;
        };
        let is_healthy = |voter: &NodeId| {
            let server = self.current(*voter);
            let votes = |member: &Member| member.configuration == *last && member.has_suffrage && !member.is_damaged;
            checks.owner(id, last, *voter) == Some(server)
                && checks.members.get(&(server, tenant.group)).is_some_and(votes)
                && checks.histories[id].served.iter().all(|served| served.contains(&server))
        };
        last.voters == tenant.wanted && last.voters.iter().all(is_healthy)
    }

    pub(super) fn describe(&self, id: TenantId) -> String {
        let checks = self.checks.lock();
        let tenant = &self.tenants[id];
        let mut text = format!("tenant {id} has a majority of its disks, but does not heal: {tenant:?}");
        for (node, server) in self.nodes().into_iter().map(|node| (node, self.current(node))) {
            let Some(member) = checks.members.get(&(server, tenant.group)) else { continue };
            let Member { tenant, leads, configured_at, configuration, is_damaged, has_suffrage, .. } = member;
            let seat = |voter: &NodeId| (voter.get(), checks.owner(id, configuration, *voter));
            let seats: Vec<BTreeMap<_, _>> =
                configuration.voter_sets().map(|set| set.iter().map(seat).collect()).collect();
            let _ = write!(
                text,
                "\n  n{node} on server {server}: tenant {tenant:?}, leads {leads:?}, damaged {is_damaged}, votes {has_suffrage}, \
                 entry {configured_at} has the seats {seats:?} and the learners {:?}",
                configuration.learners
            );
        }
        text
    }
}
