//! Decides where shards are founded, and replaces the members that they lose. These are pure functions.
//!
//! **A move never costs a majority.** A shard moves only if the hosts that answer are a majority before and after the move. Its leader
//! checks that again, and gives a new member its vote only once that has caught up.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::{GroupId, NodeId};

use super::room::Room;
use super::{Directory, FIRST_GROUP, GROUPS_PER_ATTEMPT, Placement, Plan};
use crate::protocol::{EntityOptions, Hosts};

/// For how long a host has not answered the directory's leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Health {
    Alive,
    /// For a moment. It gets no further shard.
    Late,
    /// For several election timeouts. Moves to it are called off.
    Silent,
    /// For [`EntityOptions::rebuild_after`]. Its shards are rebuilt elsewhere.
    Dead,
}

/// A host that is a member of the directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HostStatus {
    pub(crate) health: Health,
    pub(crate) address: String,
    /// Its election priority.
    pub(crate) priority: u8,
}

pub(crate) struct Planner<'a> {
    pub(super) directory: &'a Directory,
    pub(super) members: &'a BTreeMap<NodeId, HostStatus>,
    pub(super) options: &'a EntityOptions,
    pub(super) room: &'a Room,
    pub(super) shards: Vec<Placement>,
    /// How many shards each host has after the planned moves.
    loads: BTreeMap<NodeId, usize>,
    /// The shards that move to each host.
    arriving: BTreeMap<NodeId, BTreeSet<usize>>,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(
        directory: &'a Directory,
        members: &'a BTreeMap<NodeId, HostStatus>,
        options: &'a EntityOptions,
        room: &'a Room,
    ) -> Self {
        let (shards, loads, arriving) = Default::default();
        let mut planner = Self { directory, members, options, room, shards, loads, arriving };
        directory.shards.iter().enumerate().for_each(|(shard, placement)| planner.set(shard, placement.clone()));
        planner
    }

    /// Returns the next changes of the directory, if there are any.
    pub(crate) fn plan(mut self) -> Option<Plan> {
        let shards = if self.shards.is_empty() { self.options.shards as usize } else { self.shards.len() };
        if self.shards.is_empty() && self.is_anyone_late() {
            return None;
        }
        // Hosts take few shards at a time, so the shards with the fewest copies choose first.
        let mut by_need = Vec::from_iter(0..shards);
        by_need.sort_by_key(|shard| self.shards.get(*shard).map(|placement| self.copies(placement)));
        for shard in by_need {
            match self.shards.get(shard) {
                Some(placement) if placement.target.is_none() => self.replace_members(shard),
                Some(placement) if !self.is_move_broken(placement) => {}
                Some(placement) if placement.is_founded() => self.set_target(shard, self.fallback(placement)),
                Some(_) | None => self.found(shard)?,
            }
        }
        if !(0..shards).any(|shard| self.awaits_copy(shard)) {
            self.balance_shards();
        }
        self.balance_leaders(None);
        self.finish()
    }

    fn is_anyone_late(&self) -> bool {
        self.members.values().any(|host| host.health == Health::Late)
    }

    /// Returns what was planned, if it changes the directory.
    pub(super) fn finish(self) -> Option<Plan> {
        let is_anyone_late = self.is_anyone_late();
        let Self { directory, members, shards, options, .. } = self;
        let awaits_restore = options.awaits_restore && directory.shards.is_empty();
        // A host that has not registered yet will get shards, unless it is dead.
        let awaits_host =
            members.iter().any(|(id, host)| !directory.hosts.contains_key(id) && host.health != Health::Dead);
        let is_balanced = !is_anyone_late && !awaits_host && shards.iter().all(|placement| placement.target.is_none());
        let known = directory.hosts.keys().chain(&directory.draining).copied();
        let forgotten: Hosts =
            known.filter(|host| !members.contains_key(host) && !directory.has_shards_on(*host)).collect();
        let changed: Vec<_> =
            (0..).zip(shards).filter(|(shard, placement)| directory.shard(*shard) != Some(placement)).collect();
        let is_needed = !changed.is_empty() || !forgotten.is_empty() || (is_balanced && !directory.is_balanced);
        is_needed.then_some(Plan { revision: directory.revision, changed, forgotten, is_balanced, awaits_restore })
    }

    fn copies(&self, placement: &Placement) -> usize {
        placement.members.difference(&placement.lost).filter(|host| self.health(**host) != Health::Dead).count()
    }

    /// Returns whether a shard lacks a member that it can get. One that cannot be mended must not keep the others from being balanced.
    fn awaits_copy(&self, shard: usize) -> bool {
        let placement = &self.shards[shard];
        let intact = &placement.members - &placement.lost;
        self.copies(placement) < self.options.replicas
            && self.has_majority(&placement.members, &placement.lost)
            && self.best_host(Some(shard), &intact, &intact).is_some()
    }

    pub(super) fn health(&self, host: NodeId) -> Health {
        self.members.get(&host).map_or(Health::Dead, |host| host.health)
    }

    pub(super) fn is_leaving(&self, host: NodeId) -> bool {
        self.directory.draining.contains(&host) || !self.members.contains_key(&host)
    }

    /// Returns whether a host can take shards.
    pub(super) fn is_available(&self, host: NodeId) -> bool {
        self.health(host) == Health::Alive && !self.is_leaving(host)
    }

    pub(super) fn is_busy(&self, host: NodeId) -> bool {
        self.arriving.get(&host).is_some_and(|moves| moves.len() >= self.options.moves_max)
    }

    pub(super) fn load(&self, host: NodeId) -> usize {
        self.loads.get(&host).copied().unwrap_or(0)
    }

    /// Returns how many others of these hosts are in the zone of a host. A host without that label is a zone of its own.
    pub(super) fn zone_mates<'h>(&self, host: NodeId, hosts: impl IntoIterator<Item = &'h NodeId>) -> usize {
        let zone = |host: &NodeId| self.directory.hosts.get(host)?.zone.as_ref();
        zone(&host)
            .map_or(0, |own| hosts.into_iter().filter(|other| **other != host && zone(other) == Some(own)).count())
    }

    /// A host that was taken out of the directory by force may still run its shards. Their leaders find that out.
    fn has_majority(&self, hosts: &Hosts, lost: &Hosts) -> bool {
        let may_answer = |host: &&NodeId| self.members.get(host).is_none_or(|host| host.health == Health::Alive);
        2 * hosts.difference(lost).filter(may_answer).count() > hosts.len()
    }

    /// Adds a shard to the figures of its hosts, or takes it out. The move of a shard without a majority holds up no other.
    fn count(&mut self, shard: usize, change: isize) {
        let placement = &self.shards[shard];
        let is_moving = change > 0 && self.has_majority(&placement.members, &placement.lost);
        for host in placement.planned() {
            let load = self.loads.entry(*host).or_default();
            let arriving = self.arriving.entry(*host).or_default();
            *load = load.saturating_add_signed(change);
            if is_moving && !placement.members.contains(host) {
                arriving.insert(shard)
            } else {
                arriving.remove(&shard)
            };
        }
    }

    fn set(&mut self, shard: usize, placement: Placement) {
        if shard < self.shards.len() {
            self.count(shard, -1);
            self.shards[shard] = placement;
        } else {
            self.shards.push(placement);
        }
        self.count(shard, 1);
    }

    pub(super) fn set_target(&mut self, shard: usize, target: Hosts) {
        let before = &self.shards[shard];
        if let Some(&leader) = target.get(&before.leader).or(target.first()) {
            let is_leader_pinned = before.is_leader_pinned && leader == before.leader;
            let epoch = before.epoch + 1;
            self.set(shard, Placement { epoch, target: Some(target), leader, is_leader_pinned, ..before.clone() });
        }
    }

    fn has_room(&self, shard: usize, host: NodeId) -> bool {
        let arriving = self.arriving.get(&host).into_iter().flatten().filter(|other| **other != shard);
        self.room.fits(shard, host, arriving.map(|other| self.room.size(*other)).fold(0, u64::saturating_add))
    }

    /// Returns the host that should join these others: from the zone that has the fewest of them, and with the fewest shards. It has
    /// room for the shard, unless that is new.
    pub(super) fn best_host(&self, shard: Option<usize>, others: &Hosts, excluded: &Hosts) -> Option<NodeId> {
        let hosts =
            self.directory.hosts.keys().copied().filter(|host| shard.is_none_or(|shard| self.has_room(shard, *host)));
        let able = hosts.filter(|host| !others.contains(host) && !excluded.contains(host) && self.is_available(*host));
        able.min_by_key(|host| (self.zone_mates(*host, others), self.load(*host), self.is_busy(*host)))
    }

    /// Returns `None` if no host is available, or if the shard would begin with a single copy although another host may still come.
    fn found(&mut self, shard: usize) -> Option<()> {
        let mut target = Hosts::new();
        for _ in 0..self.options.replicas {
            target.extend(self.best_host(None, &target, &target));
        }
        let may_come =
            |host: &NodeId| !target.contains(host) && !self.is_leaving(*host) && self.health(*host) != Health::Dead;
        if target.len() < self.options.replicas.min(2) && self.members.keys().any(may_come) {
            return None;
        }
        let before = self.shards.get(shard);
        let placement = Placement {
            group: GroupId::new(
                before.map_or(FIRST_GROUP + shard as u64, |before| before.group.get() + GROUPS_PER_ATTEMPT),
            ),
            epoch: before.map_or(0, |before| before.epoch + 1),
            founders: target.iter().map(|host| (*host, self.members[host].address.clone())).collect(),
            leader: *target.iter().cycle().nth(shard % self.options.replicas)?,
            is_leader_pinned: false,
            target: Some(target),
            members: Hosts::new(),
            prepared: Hosts::new(),
            lost: Hosts::new(),
        };
        self.set(shard, placement);
        Some(())
    }

    /// Returns the members to which a shard returns if its move is called off. The shard may have completed that move already, and
    /// cannot give a dead host its vote back. So such a host is left out, if the others are a majority.
    fn fallback(&self, placement: &Placement) -> Hosts {
        let mut hosts = &placement.members - &placement.lost;
        if 2 * hosts.iter().filter(|host| self.health(**host) == Health::Alive).count() > hosts.len() {
            hosts.retain(|host| self.may_keep_shards(*host));
        }
        hosts
    }

    /// Returns whether a host stays among the members to which a shard returns. A leaving host is left out once it is silent.
    fn may_keep_shards(&self, host: NodeId) -> bool {
        let too_ill = if self.is_leaving(host) { Health::Silent } else { Health::Dead };
        self.health(host) < too_ill
    }

    /// Returns whether a move cannot end, or would leave too few hosts that answer.
    fn is_move_broken(&self, placement: &Placement) -> bool {
        let target = placement.planned();
        let before = &placement.members - &placement.lost;
        let is_silent = |host: &NodeId| self.health(*host) >= Health::Silent;
        let is_at_risk = *target != before && 2 * target.iter().filter(|host| is_silent(host)).count() >= target.len();
        is_at_risk
            || (target.is_subset(&before) && !target.is_subset(&self.fallback(placement)))
            || !target.is_disjoint(&placement.lost)
            || target.difference(&before).any(|new| is_silent(new) || self.is_leaving(*new))
    }

    /// Brings a shard to its number of members, without those that are lost, dead or leaving.
    fn replace_members(&mut self, shard: usize) {
        let Placement { members, lost, .. } = &self.shards[shard];
        let replicas = self.options.replicas;
        let is_lasting = |host: &NodeId| !self.is_leaving(*host) && self.health(*host) != Health::Dead;
        let (mut target, unwanted): (Hosts, Hosts) = members.difference(lost).copied().partition(is_lasting);
        while target.len() < replicas
            && let Some(host) = self.best_host(Some(shard), &target, members)
        {
            if self.is_busy(host) {
                return;
            }
            target.insert(host);
        }
        while target.len() > replicas
            && let Some(worst) = target
                .iter()
                .copied()
                .max_by_key(|host| (self.health(*host), self.zone_mates(*host, &target), self.load(*host)))
        {
            target.remove(&worst);
        }
        // Without a replacement, a dead host stays, because it may return. A leaving one stays only if a replacement may return.
        let awaits_host = || self.members.keys().any(|host| !target.contains(host) && is_lasting(host));
        let mut kept = Vec::from_iter(unwanted.into_iter().filter(|host| !self.is_leaving(*host) || awaits_host()));
        kept.sort_by_key(|host| (self.health(*host), self.is_leaving(*host)));
        kept.truncate(replicas - target.len());
        target.extend(kept);
        if target != *members && self.has_majority(members, lost) && self.has_majority(&target, lost) {
            self.set_target(shard, target);
        }
    }
}
