//! Adds, removes, upgrades and loses hosts amid the faults. It compares the hosts that it wants with the committed members of the
//! directory, and repeats its requests until they agree.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::internal::remote::GROUP;
use raft_simulator::internal::programs::World;
use raft_simulator::{FaultKind, Faults, Violation};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::hosts::{Hosts, RunningHost};
use super::placement_checks::require;
use super::plan::RunPlan;

/// No host is removed or dies while there are only this many.
const HOSTS_MIN: usize = 3;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Operator {
    hosts: Rc<Hosts>,
    /// The hosts that should be members. They include dead ones that the operator has not removed.
    wanted: BTreeSet<NodeId>,
    /// The members of the directory at the last look.
    members: BTreeSet<NodeId>,
    /// The hosts that are wanted, alive and complete members, and are not being drained.
    pub(super) ready: BTreeSet<NodeId>,
    /// The hosts without power, and when it returns. `None` if they are dead for good.
    off: BTreeMap<NodeId, Option<Duration>>,
    /// The hosts that the operator has ever asked to add.
    added: BTreeSet<NodeId>,
    requests: BTreeMap<NodeId, oneshot::Receiver<()>>,
    slow_link: Option<(NodeId, NodeId)>,
    next_change_at: Duration,
    trial: Option<Trial>,
    /// The process that a rolling restart has last asked to stop.
    restarting: Weak<RunningHost>,
}

/// An upgrade that can still be undone.
#[derive(Clone, Copy)]
struct Trial {
    /// The host that keeps the old build until all others have the new one, and the version of that old build.
    last: NodeId,
    version: u32,
    /// Until when other hosts go back and forth.
    until: Duration,
}

impl Operator {
    pub(super) fn new(hosts: Rc<Hosts>, founders: u64) -> Self {
        let wanted: BTreeSet<_> = (1..=founders).map(NodeId::new).collect();
        let (ready, off, added, requests, slow_link, next_change_at) = Default::default();
        Self {
            hosts,
            members: wanted.clone(),
            wanted,
            ready,
            off,
            added,
            requests,
            slow_link,
            next_change_at,
            trial: None,
            restarting: Weak::new(),
        }
    }

    /// Returns the hosts that should hold shards in the end.
    pub(super) fn lasting(&self) -> BTreeSet<NodeId> {
        self.wanted.iter().copied().filter(|host| self.off.get(host) != Some(&None)).collect()
    }

    /// Returns what the operator still waits for.
    pub(super) fn unfinished(&self) -> Option<String> {
        let Self { wanted, members, ready, off, requests, .. } = self;
        let is_done = members.is_subset(wanted) && *ready == self.lasting() && requests.is_empty();
        (!is_done).then(|| {
            format!("the hosts should be {wanted:?}, but are {members:?}; ready are {ready:?}, and off {off:?}")
        })
    }

    /// Makes a random change, if it is time for one.
    pub(super) fn disturb(&mut self, world: &mut World, RunPlan { faults, options, .. }: &RunPlan) {
        if world.now() < self.next_change_at {
            return;
        }
        self.next_change_at = world.now() + Duration::from_millis(self.hosts.between(100..=1_500));
        let Some(host) = self.hosts.pick(world.ids().into_iter().filter(|host| !world.is_lost(*host))) else { return };
        let may_leave = self.trial.is_none_or(|trial| trial.last != host)
            && self.ready.contains(&host)
            && self.ready.len() > HOSTS_MIN.max(options.replicas);
        let changes = faults.contains(FaultKind::MembershipChange);
        let loses = faults.contains(FaultKind::WipedDisk);
        match self.hosts.between(0..=15) {
            0..=7 if changes && !self.wanted.contains(&host) => {
                world.note(host, "is to be added");
                self.wanted.insert(host);
            }
            0..=4 if changes && may_leave => {
                world.note(host, "is to be removed");
                self.wanted.remove(&host);
            }
            8 if loses && world.can_spare(host) => world.join_with_new_disk(host),
            9 if loses && may_leave && world.can_spare(host) => {
                world.note(host, "dies for good");
                world.situations_mut().entity_host_died += 1;
                // An addition that can never be completed has to be called off.
                let is_registered =
                    |own: Rc<RunningHost>| own.admin.router.directory.latest().hosts.contains_key(&host);
                let is_half_added = self.added.contains(&host) && !self.hosts.get(host).is_some_and(is_registered);
                self.switch_off(world, host, None);
                if self.hosts.between(0..=1) == 0 || is_half_added {
                    self.wanted.remove(&host);
                }
            }
            10 if faults.contains(FaultKind::PowerLoss) && self.off.values().all(Option::is_none) => {
                let outage = options.rebuild_after.min(Duration::from_secs(600))
                    + Duration::from_millis(self.hosts.between(0..=3_000));
                self.switch_off(world, host, Some(outage));
            }
            11 | 12 if faults.contains(FaultKind::Delay) => self.slow_down_link(world, host),
            _ => self.upgrade_one(world, faults),
        }
    }

    /// Restarts a host of a settled cluster, or makes another change.
    pub(super) fn roll(&mut self, world: &mut World, plan: &RunPlan) {
        if self.restarting.strong_count() > 0 {
            self.next_change_at = world.now() + REQUEST_TIMEOUT;
        } else if world.now() < self.next_change_at || self.hosts.between(0..=2) == 0 {
            self.disturb(world, plan);
        } else if let Some(host) = self.hosts.pick(self.ready.clone())
            && let Some(running) = self.hosts.get(host)
            && world.shut_down(host)
        {
            world.note(host, "is restarted as planned");
            world.situations_mut().entity_host_restarted += 1;
            self.restarting = Rc::downgrade(&running);
            self.next_change_at = world.now() + 2 * REQUEST_TIMEOUT;
        }
    }

    pub(super) fn switch_off(&mut self, world: &mut World, host: NodeId, outage: Option<Duration>) {
        world.switch_off(host);
        self.off.insert(host, outage.map(|outage| world.now() + outage));
    }

    fn slow_down_link(&mut self, world: &mut World, from: NodeId) {
        let next = self.hosts.pick(world.ids()).map(|to| (from, to));
        if let Some((from, to)) = std::mem::replace(&mut self.slow_link, next) {
            world.set_bandwidth(from, to, None);
        }
        if let Some((from, to)) = next {
            world.set_bandwidth(from, to, Some(self.hosts.between(5_000..=50_000)));
        }
    }

    /// Starts all founders with the old build.
    pub(super) fn begin_upgrade(&mut self, version: u32, fault_duration: Duration) {
        self.hosts.not_upgraded.replace(self.wanted.clone());
        let until = fault_duration / 8 * self.hosts.between(0..=8) as u32;
        self.trial = self.hosts.pick(self.wanted.clone()).map(|last| Trial { last, version, until });
    }

    /// Checks that a rollback is possible while one host has the old build.
    pub(super) fn check_version(&self, world: &World) -> Result<(), Violation> {
        let Some(Trial { last, version, .. }) = self.trial else { return Ok(()) };
        let mut members =
            world.ids().into_iter().filter_map(|host| self.hosts.get(host)).flat_map(|host| host.admin.host().admins());
        let ahead = members.find(|member| member.status().commands_version > version).map(|member| member.group());
        require(ahead.is_none(), "cluster_has_one_version", || {
            format!("{ahead:?} uses a version that n{last} does not know")
        })
    }

    pub(super) fn remove_dead_hosts(&mut self) {
        self.wanted = self.lasting();
    }

    /// Upgrades a host, or rolls one back.
    fn upgrade_one(&mut self, world: &mut World, faults: &Faults) {
        let Some(Trial { last, until, .. }) = self.trial else { return };
        let among = if world.now() < until { self.wanted.clone() } else { self.hosts.not_upgraded.borrow().clone() };
        let host = self.hosts.pick(among.into_iter().filter(|host| *host != last)).unwrap_or(last);
        self.trial.take_if(|_| host == last);
        if self.hosts.not_upgraded.borrow_mut().remove(&host) {
            world.note(host, "is upgraded");
        } else {
            self.hosts.not_upgraded.borrow_mut().insert(host);
            world.note(host, "is rolled back");
            world.situations_mut().entity_host_rolled_back += 1;
        }
        if (faults.contains(FaultKind::Crash) && self.hosts.between(0..=3) == 0) || !world.shut_down(host) {
            world.crash(host);
            world.start(host);
        }
    }

    /// Ends the outages, and completes the upgrade.
    pub(super) fn end_faults(&mut self, world: &mut World) {
        self.off.values_mut().flatten().for_each(|until| *until = Duration::ZERO);
        while self.trial.is_some() {
            self.upgrade_one(world, &Faults::none());
        }
    }

    /// Sends the requests that bring the cluster to the wanted hosts.
    pub(super) fn reconcile(&mut self, world: &mut World) {
        let now = world.now();
        self.off
            .extract_if(.., |_, until| until.is_some_and(|until| until <= now))
            .for_each(|(host, _)| world.switch_on(host));
        for host in world.ids() {
            // Such a host refuses to start with its damaged disk.
            if world.is_lost(host) && !self.off.contains_key(&host) {
                world.join_with_new_disk(host);
            }
        }
        let directory = world.observe_group(GROUP);
        let members: BTreeSet<_> = directory.configurations[0].members().into_iter().collect();
        if members.is_empty() {
            return;
        }
        for host in &members ^ &self.members {
            world.count_fault(FaultKind::MembershipChange);
            let seen = world.situations_mut();
            *(if members.contains(&host) { &mut seen.entity_host_added } else { &mut seen.entity_host_removed }) += 1;
        }
        let is_staying = |host: &NodeId| self.hosts.get(*host).is_some_and(|own| !own.admin.draining().contains(host));
        let complete = &members & &directory.complete;
        self.ready = (&self.wanted & &complete).into_iter().filter(is_staying).collect();
        self.members = members;

        self.requests.retain(|_, request| request.try_recv() == Err(TryRecvError::Empty));
        for host in world.ids() {
            let is_missing =
                self.wanted.contains(&host) && !self.ready.contains(&host) && self.hosts.get(host).is_some();
            let is_surplus = self.members.contains(&host) && !self.wanted.contains(&host);
            if (is_missing || is_surplus) && !self.requests.contains_key(&host) {
                let request = self.hosts.spawn(world, &complete, async move |asked| {
                    let admin = asked.admin.with_timeout(REQUEST_TIMEOUT);
                    // The next look shows whether it has worked.
                    let _ = if is_missing {
                        admin.add_host(host, &format!("sim:{host}")).await
                    } else {
                        admin.remove_host(host).await
                    };
                    admin.router.sleep(REQUEST_TIMEOUT / 4).await;
                });
                self.added.extend(is_missing.then_some(host));
                self.requests.insert(host, request);
            }
        }
    }
}
