//! Spreads healthy shards and their leaders evenly. These are pure functions.
//!
//! **Moves end.** Each one puts fewer members of a shard into one zone, or leaves the zones as they are and goes to a host with at least
//! two shards less. That lowers the sum of the squared loads, so no shard goes back and forth.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use raft_actor::NodeId;

use super::plan::Planner;
use crate::protocol::Hosts;

/// The replacement of one member. The first fields order moves by their use.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Move {
    zone_gain: usize,
    load_gain: usize,
    can_begin: bool,
    shard: usize,
    target: Hosts,
}

impl Planner<'_> {
    /// Plans the most useful moves. If the best one has to wait, so do the others, because they might have to be undone. All wait
    /// for the end of a rollout.
    pub(super) fn balance_shards(&mut self) {
        if self.room.is_rolling_out {
            return;
        }
        let mut groups = BTreeMap::<Hosts, Vec<usize>>::new();
        for (shard, placement) in self.shards.iter().enumerate() {
            if placement.target.is_none()
                && placement.lost.is_empty()
                && placement.members.iter().all(|host| self.is_available(*host))
            {
                groups.entry(placement.members.clone()).or_default().push(shard);
            }
        }
        // Shards with the same members have the same moves, so the smallest stands for all.
        groups.values_mut().for_each(|alike| alike.sort_by_key(|shard| Reverse(self.room.size(*shard))));
        while let Some(best) =
            groups.values().filter_map(|alike| self.best_move(*alike.last()?)).max().filter(|best| best.can_begin)
        {
            groups.get_mut(&self.shards[best.shard].members).and_then(Vec::pop);
            self.set_target(best.shard, best.target);
        }
    }

    fn best_move(&self, shard: usize) -> Option<Move> {
        let members = &self.shards[shard].members;
        let replace = |&from: &NodeId| {
            let mut target = members - &Hosts::from([from]);
            let to = self.best_host(Some(shard), &target, members)?;
            let zone_gain = self.zone_mates(from, &target).checked_sub(self.zone_mates(to, &target))?;
            let load_gain = self.load(from).saturating_sub(self.load(to));
            target.insert(to);
            (zone_gain > 0 || load_gain >= 2).then(|| Move {
                zone_gain,
                load_gain,
                can_begin: !self.is_busy(to),
                shard,
                target,
            })
        };
        members.iter().filter_map(replace).max()
    }

    /// Returns the planned members of a shard that have the highest priority among them.
    pub(super) fn preferred_leaders(&self, shard: usize) -> impl Iterator<Item = NodeId> {
        let hosts = self.shards[shard].planned().iter().copied();
        let priority = |host: NodeId| self.members.get(&host).map(|host| host.priority);
        let highest = hosts.clone().map(priority).max().flatten();
        hosts.filter(move |host| priority(*host).is_none_or(|priority| Some(priority) == highest))
    }

    /// Takes the leadership away from hosts with a lower priority, unless an operator has given it to them.
    fn respect_priorities(&mut self) {
        for shard in 0..self.shards.len() {
            let preferred: Vec<NodeId> = self.preferred_leaders(shard).collect();
            let placement = &mut self.shards[shard];
            if !placement.is_leader_pinned && !preferred.is_empty() && !preferred.contains(&placement.leader) {
                placement.leader = preferred[shard % preferred.len()];
            }
        }
    }

    /// Chooses the leaders once no shard moves. A host that is down keeps its share for its return. The shard `chosen` keeps its leader.
    pub(super) fn balance_leaders(&mut self, chosen: Option<usize>) {
        self.respect_priorities();
        if self.shards.iter().any(|placement| placement.is_founded() && placement.target.is_some()) {
            return;
        }
        let mut led = BTreeMap::<NodeId, Vec<usize>>::new();
        for (shard, placement) in self.shards.iter().enumerate() {
            led.entry(placement.leader).or_default().push(shard);
        }
        while let Some(chain) = self.next_hand_overs(&led, chosen) {
            for (shard, to) in chain {
                self.shards[shard].is_leader_pinned = false;
                let from = std::mem::replace(&mut self.shards[shard].leader, to);
                led.entry(from).or_default().retain(|other| *other != shard);
                led.entry(to).or_default().push(shard);
            }
        }
    }

    /// Returns hand-overs that make the hosts more even. They undo an operator's earlier choice only if no other shard can help, and
    /// never the choice of a host with a lower priority.
    fn next_hand_overs(
        &self,
        led: &BTreeMap<NodeId, Vec<usize>>,
        chosen: Option<usize>,
    ) -> Option<Vec<(usize, NodeId)>> {
        let search = |may_move: &dyn Fn(usize) -> bool| {
            let may_move = |shard| Some(shard) != chosen && may_move(shard);
            led.keys().find_map(|host| self.chain_of_hand_overs(*host, led, &may_move))
        };
        let is_unpinned = |shard: usize| !self.shards[shard].is_leader_pinned;
        let has_preferred_leader = |shard| self.preferred_leaders(shard).any(|host| host == self.shards[shard].leader);
        search(&is_unpinned).or_else(|| search(&|shard| is_unpinned(shard) || has_preferred_leader(shard)))
    }

    /// Searches for the fewest hand-overs after which `start` leads one shard less, and a host that leads at least two less has one more.
    fn chain_of_hand_overs(
        &self,
        start: NodeId,
        led: &BTreeMap<NodeId, Vec<usize>>,
        may_move: &dyn Fn(usize) -> bool,
    ) -> Option<Vec<(usize, NodeId)>> {
        let is_goal = |host: &NodeId| led.get(host).map_or(0, Vec::len) + 2 <= led[&start].len();
        self.directory.hosts.keys().find(|host| is_goal(host))?;
        let mut seen = Hosts::from([start]);
        let mut open = VecDeque::from([(start, Vec::new())]);
        while let Some((host, chain)) = open.pop_front() {
            if is_goal(&host) {
                return Some(chain);
            }
            for &shard in led.get(&host).into_iter().flatten().filter(|shard| may_move(**shard)) {
                let others = self.preferred_leaders(shard).filter(|other| seen.insert(*other));
                open.extend(others.map(|other| (other, [&chain[..], &[(shard, other)]].concat())));
            }
        }
        None
    }
}
