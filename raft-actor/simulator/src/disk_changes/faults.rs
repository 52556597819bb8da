//! Chooses at random what happens to servers, links and tenants.

use std::collections::BTreeSet;

use raft_actor::{GroupId, NodeId, Settings};

use super::checks::History;
use super::operator::{Action, Tenant};
use super::{Event, ServerId, TenantId, World};
use crate::{FaultKind, SimRng};

/// Maximum number of tenants at the same time.
const TENANTS_MAX: usize = 4;
/// Maximum duration of a partition, a pause or an outage, in microseconds.
const FAULT_US_MAX: u64 = 3_000_000;

/// What a seed chooses for a whole run. Some runs lack a kind of event, because one kind can hide the effects of another.
pub(super) struct Habits {
    pub(super) hosts: u64,
    pub(super) settings: Settings,
    pub(super) lease_drift_percent_max: Option<u8>,
    pub(super) group_threads: usize,
    /// Maximum duration of a sync, and of a message that does not stall.
    pub(super) delay_us_max: u64,
    /// Probability that a message stalls its connection, in parts per million.
    pub(super) stall_parts: u32,
    pub(super) reconnect_us_max: u64,
    pub(super) fault_interval_us_max: u64,
    /// Probability that a member gets a request in a tick.
    pub(super) request_percent: u32,
    /// Probability that the operator looks at the members of a group in a tick.
    pub(super) change_percent: u32,
    /// Probability that a tenant's group is created at each start.
    each_start_percent: u32,
    /// Probability that a replaced server keeps running.
    overlap_percent: u32,
    /// Probability that a tenant is deleted when its turn comes.
    deletion_percent: u32,
    reuses_ids: bool,
    /// Whether disks are replaced even if a group then has no majority. It must still give no wrong answer.
    loses_majorities: bool,
    /// The node that half of the faults hit.
    unlucky: NodeId,
}

impl Habits {
    pub(super) fn draw(chance: &mut SimRng) -> Self {
        let hosts = *chance.pick(&[3, 3, 3, 4, 4, 5]);
        Self {
            hosts,
            settings: Settings {
                election_timeout_ms_min: 300,
                heartbeat_ms: 100,
                snapshot_entries: *chance.pick(&[0, 0, 6]),
                log_tail_entries: 0,
                log_tail_bytes_max: 0,
                append_batch_bytes_max: *chance.pick(&[200, 1 << 20]),
                ..Settings::default()
            },
            lease_drift_percent_max: *chance.pick(&[None, None, Some(10)]),
            group_threads: *chance.pick(&[1, 1, 1, 2]),
            delay_us_max: *chance.pick(&[400, 4_000, 20_000]),
            stall_parts: *chance.pick(&[0, 2_000, 10_000]),
            reconnect_us_max: *chance.pick(&[200_000, 600_000]),
            fault_interval_us_max: *chance.pick(&[300_000, 600_000]),
            request_percent: *chance.pick(&[3, 10, 20]),
            change_percent: *chance.pick(&[2, 8, 30]),
            each_start_percent: *chance.pick(&[0, 50, 100]),
            overlap_percent: *chance.pick(&[0, 70, 100]),
            deletion_percent: *chance.pick(&[0, 40, 100]),
            reuses_ids: *chance.pick(&[false, true, true]),
            loses_majorities: chance.happens(150_000),
            unlucky: NodeId::new(chance.between(1..=hosts)),
        }
    }
}

impl World {
    pub(super) fn disturb(&mut self) {
        let any = NodeId::new(self.chance.between(1..=self.habits.hosts));
        let node = if self.percent(50) { self.habits.unlucky } else { any };
        let servers = self.servers_in_use();
        let one = *self.chance.pick(&servers);
        let other = *self.chance.pick(&servers);
        let until_us = self.end_of_fault();
        let live = self.live_tenants();
        let Some(tenant) = self.pick(&live) else { return self.create_tenant(None) };
        match self.chance.between(0..=19) {
            0..=3 if live.len() < TENANTS_MAX => self.create_tenant(None),
            0..=5 if self.percent(self.habits.deletion_percent) => self.delete_tenant(tenant),
            6..=9 => self.replace_server(node),
            10..=12 => self.cut(self.current(node), other, until_us),
            13 => self.cut(one, other, until_us),
            14 => servers.into_iter().for_each(|other| self.cut(one, other, until_us)),
            15 | 16 => {
                let keeps_power = self.percent(50);
                self.tally.count(if keeps_power { FaultKind::Crash } else { FaultKind::PowerLoss });
                self.crash(one, keeps_power, until_us.midpoint(self.time.now()));
            }
            17 => {
                self.note(one, "is paused until ms", until_us / 1_000);
                self.tally.count(FaultKind::Pause);
                self.servers[one].paused_until_us = until_us;
                self.schedule_at(until_us, one, Event::Alarm);
            }
            18 => self.move_member(tenant, any),
            _ => self.close_incoming(one, |from| from == node),
        }
    }

    fn end_of_fault(&mut self) -> u64 {
        self.time.now() + self.chance.between(1..=FAULT_US_MAX)
    }

    fn servers_in_use(&self) -> Vec<ServerId> {
        (0..self.servers.len()).filter(|server| self.servers[*server].starts_at_us != u64::MAX).collect()
    }

    fn cut(&mut self, one: ServerId, other: ServerId, until_us: u64) {
        if one != other {
            self.note(one, "is cut off from server", other as u64);
            self.tally.count(FaultKind::Partition);
            self.network.cut_until_us.extend([((one, other), until_us), ((other, one), until_us)]);
        }
    }

    /// Creates a tenant, which takes the group id of the `former` one if a host has never used that.
    fn create_tenant(&mut self, former: Option<TenantId>) {
        let mut nodes = self.nodes();
        nodes.sort_by_cached_key(|_| self.chance.number());
        // The trace names no group below 2.
        let mut group = GroupId::new(self.tenants.len() as u64 + 2);
        let mut destroyed_on = BTreeSet::new();
        let size = nodes.len().min(*self.chance.pick(&[3, 3, 3, 3, 5]));
        let mut founders = if self.percent(15) { 1 } else { size };
        if let Some(former) = former.map(|former| &self.tenants[former]) {
            let checks = self.checks.lock();
            let has_used = |node: &NodeId| {
                let server = self.current(*node);
                former.destroyed_on.contains(&server) || checks.members.contains_key(&(server, former.group))
            };
            nodes.sort_by_key(has_used);
            if let unused @ 1.. = nodes.partition_point(|node| !has_used(node)) {
                group = former.group;
                destroyed_on = former.destroyed_on.clone();
                founders = founders.min(unused);
                self.situations.group_id_reused += 1;
            }
        }
        self.add_tenant(group, &nodes[..size], founders, destroyed_on);
    }

    /// A group that can never begin has no data, so the operator destroys it, and gives its nodes a group with another id.
    /// Returns `None` if it has begun, or if none of these nodes is surely a part of the cluster.
    pub(super) fn found_with_other_id(&mut self, id: TenantId) -> Option<TenantId> {
        let nodes = Vec::from_iter(self.tenants[id].wanted.clone());
        let has_first_server = nodes.iter().any(|node| (self.current(*node) as u64) < self.habits.hosts);
        if !has_first_server || self.checks.lock().histories[id].configuration.is_some() {
            return None;
        }
        let new = self.tenants.len();
        self.add_tenant(GroupId::new(new as u64 + 2), &nodes, nodes.len(), BTreeSet::new());
        self.tenants[id].is_deleted = true;
        self.tenants[new].is_created_at_each_start = true;
        self.situations.founded_with_other_id += 1;
        Some(new)
    }

    /// The first of these nodes are its `founders`.
    fn add_tenant(&mut self, group: GroupId, nodes: &[NodeId], founders: usize, destroyed_on: BTreeSet<ServerId>) {
        let mut history = History::default();
        history.founders.extend(nodes[..founders].iter().map(|node| (*node, self.current(*node))));
        self.checks.lock().histories.push(history);
        let tenant = Tenant {
            group,
            founders: self.addresses(nodes[..founders].to_vec()),
            listed: nodes[..founders].iter().copied().collect(),
            waited_ticks: 0,
            to_restart: BTreeSet::new(),
            wanted: nodes.iter().copied().collect(),
            is_created_at_each_start: founders > 1 && self.percent(self.habits.each_start_percent),
            // A blank member of the former tenant may enter this group, and keeps its options.
            adds_nodes: {
                let drawn = self.percent(25);
                self.tenants.iter().find(|former| former.group == group).map_or(drawn, |former| former.adds_nodes)
            },
            is_deleted: false,
            overlooked: BTreeSet::new(),
            destroyed_on,
        };
        self.tenants.push(tenant);
        self.tally.groups_begun += 1;
    }

    fn delete_tenant(&mut self, tenant: TenantId) {
        self.tenants[tenant].is_deleted = true;
        self.tally.groups_destroyed += 1;
        if self.habits.reuses_ids {
            let mut overlooked = BTreeSet::new();
            for server in 0..self.servers.len() {
                if self.percent(35) {
                    overlooked.insert(server);
                }
            }
            self.tenants[tenant].overlooked = overlooked;
            self.create_tenant(Some(tenant));
        }
    }

    /// Moves a member to this node. If the node has one, destroys that without removing it, so that it has to rejoin.
    fn move_member(&mut self, id: TenantId, node: NodeId) {
        let server = self.current(node);
        let tenant = &self.tenants[id];
        if tenant.wanted.contains(&node) {
            let runs = self.running(server).is_some_and(|at| at.program.handles.borrow().contains_key(&tenant.group));
            if runs && self.checks.lock().histories[id].configuration.is_some() && self.can_spare(id, server) {
                self.act(server, id, Action::Destroy);
            }
        } else if !tenant.adds_nodes && self.checks.lock().histories[id].configuration.is_some() {
            let leaving = *self.chance.pick(&Vec::from_iter(tenant.wanted.clone()));
            self.tenants[id].wanted = &tenant.wanted ^ &BTreeSet::from([node, leaving]);
            self.tally.count(FaultKind::MembershipChange);
        }
    }

    fn can_spare(&self, tenant: TenantId, server: ServerId) -> bool {
        // A founder that was left out has no log, and so cannot vote. `has_majority` sees that only after the first commit.
        let Tenant { founders, listed, .. } = &self.tenants[tenant];
        let is_beginning =
            listed.len() < founders.len() && self.checks.lock().histories[tenant].configuration.is_none();
        if is_beginning && listed.contains(&self.servers[server].node) {
            return false;
        }
        // If all listed founders lose their disks, no program can tell its next start from the first one.
        let is_listed = |founder: ServerId| listed.contains(&self.servers[founder].node);
        let stays = |founder: &ServerId| *founder != server && is_listed(*founder) && !self.is_replaced(*founder);
        let is_remembered = self.checks.lock().histories[tenant].founders.values().any(stays);
        (is_remembered || !self.tenants[tenant].is_created_at_each_start)
            && (self.habits.loses_majorities || self.has_majority(tenant, Some(server)))
    }

    /// Gives a node a new server. The old one may keep running, and each of the two may be out of reach for some hosts.
    fn replace_server(&mut self, node: NodeId) {
        let old = self.current(node);
        if !self.live_tenants().into_iter().all(|tenant| self.can_spare(tenant, old)) {
            return;
        }
        self.switch_off_replaced(|replaced| replaced == node);
        let address = self.percent(40).then(|| self.servers[old].address.clone());
        let new = self.add_server(node, address);
        self.note(old, "is replaced by server", new as u64);
        self.tally.count(FaultKind::WipedDisk);
        self.situations.disk_replaced += 1;
        if !self.percent(self.habits.overlap_percent) {
            let keeps_power = self.percent(50);
            self.crash(old, keeps_power, u64::MAX);
        }
        for other in self.servers_in_use() {
            let until_us = self.end_of_fault();
            if let Some(hidden) = *self.chance.pick(&[Some(old), Some(old), Some(new), None]) {
                self.cut(hidden, other, until_us);
            }
        }
    }

    /// A server is often replaced because its links fail, so they may let only a handshake through.
    pub(super) fn on_replaced_admitted(&mut self, replaced: ServerId, by: ServerId) {
        self.situations.replaced_process_admitted += 1;
        if self.percent(60) {
            let until_us = self.end_of_fault().midpoint(self.time.now());
            self.cut(replaced, by, until_us);
        }
    }

    fn switch_off_replaced(&mut self, is_chosen: impl Fn(NodeId) -> bool) {
        for server in self.servers_in_use() {
            if self.is_replaced(server) && is_chosen(self.servers[server].node) {
                self.crash(server, false, u64::MAX);
            }
        }
    }

    pub(super) fn end_faults(&mut self) {
        self.is_calm = true;
        self.network.cut_until_us.clear();
        self.switch_off_replaced(|_| true);
        for server in self.servers_in_use() {
            self.servers[server].starts_at_us = 0;
            self.servers[server].paused_until_us = 0;
        }
    }
}
