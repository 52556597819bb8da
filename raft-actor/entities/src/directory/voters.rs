//! Chooses the voters of the directory. These are pure functions.
//!
//! **The directory survives every failure that all shards survive.** So each set of hosts whose loss costs the directory its majority
//! must also cost some shard its own. [`Planner::outlives_shards`] tries all such sets. The members of any one shard pass that test, so
//! there always is a choice while all hosts answer. A learner that is absent cannot get a vote, so the best choice may have to wait.

use std::collections::BTreeSet;

use raft_actor::NodeId;

use super::Placement;
use super::plan::{Health, Planner};
use crate::protocol::Hosts;

/// The number of voters that the directory prefers. The other hosts are learners.
const VOTERS_MAX: usize = 5;
/// The fewest voters that survive a failure.
const VOTERS_MIN: usize = 3;

impl Planner<'_> {
    /// Returns the voters and the learners that the directory should have. Drained hosts leave it.
    pub(crate) fn directory_members(&self, voters: &[NodeId], leader: NodeId) -> (Hosts, Hosts) {
        let stays = |host: &NodeId| !self.is_leaving(*host) || self.directory.has_shards_on(*host);
        let hosts: Hosts = self.members.keys().copied().filter(stays).collect();
        let present: Hosts = voters.iter().copied().collect();
        let ranked = self.rank(hosts.clone(), &present, leader);
        let most = self.most_voters(&ranked, &present);
        let three = ranked.iter().copied().take(VOTERS_MIN).collect();

        // A change is safe only with hosts that answer. The present voters need none.
        let can_vote = |set: &&Hosts| {
            let worst = set.iter().map(|host| self.health(*host)).max().unwrap_or(Health::Dead);
            set.len() >= VOTERS_MIN
                && set.is_subset(&hosts)
                && (worst == Health::Alive || (**set == present && worst < Health::Dead))
        };
        let prefers_three =
            self.options.replicas < VOTERS_MAX && self.survives_zones(&three) && !self.survives_zones(&most);
        let preferred =
            if prefers_three && (present.len() <= VOTERS_MIN || can_vote(&&three)) { &three } else { &most };

        let shards: BTreeSet<&Hosts> = self.shards.iter().map(Placement::planned).collect();
        let mut of_shards: Vec<&Hosts> = shards.iter().copied().collect();
        of_shards.sort_by_key(|members| (members.difference(&present).count(), !members.contains(&leader)));
        // Voters that do their job stay while shards move, because each move may change the best choice.
        let is_moving = self.shards.iter().any(|placement| placement.target.is_some());
        let kept = Some(&present).filter(|present| is_moving && can_vote(present));
        let others = [&present, &three].into_iter().chain(of_shards).filter(can_vote);
        let mut choices = kept.into_iter().chain([preferred]).chain(others);
        let chosen = choices.find(|voters| Self::outlives_shards(voters, &shards)).unwrap_or(preferred);
        let may_return = |host: &NodeId| !self.is_leaving(*host) && self.health(*host) != Health::Dead;
        let voters = if chosen.len() <= VOTERS_MIN && hosts.difference(chosen).any(may_return) {
            self.with_drained_voters(chosen, &(&present - &hosts))
        } else {
            chosen.clone()
        };
        let learners = &hosts - &voters;
        (voters, learners)
    }

    /// Two living voters survive no failure, and one lost disk would end the directory for good. So a drained host keeps its vote as long
    /// as a learner may return to take it, like a member of a shard.
    fn with_drained_voters(&self, chosen: &Hosts, drained: &Hosts) -> Hosts {
        let mut voters = Vec::from_iter(chosen | drained);
        voters.sort_by_key(|host| (self.health(*host) == Health::Dead, drained.contains(host), self.health(*host)));
        voters.into_iter().take(VOTERS_MIN).collect()
    }

    /// Returns the best candidates, the best first. They spread over the zones, and change as few voters as possible.
    fn rank(&self, mut hosts: Hosts, present: &Hosts, leader: NodeId) -> Vec<NodeId> {
        let mut ranked = Vec::new();
        hosts.retain(|host| present.contains(host) || self.is_available(*host));
        while ranked.len() < VOTERS_MAX
            && let Some(best) = hosts.iter().copied().min_by_key(|host| {
                (
                    self.health(*host) == Health::Dead,
                    self.zone_mates(*host, &ranked),
                    !present.contains(host),
                    *host != leader,
                )
            })
        {
            ranked.extend(hosts.take(&best));
        }
        ranked
    }

    /// Three voters survive a failure, but four of which one is down do not. So no change leads to those, and a dead host gives up its seat.
    fn most_voters(&self, ranked: &[NodeId], present: &Hosts) -> Hosts {
        let is_useful = |(seat, host): &(usize, NodeId)| *seat < VOTERS_MIN || self.health(*host) != Health::Dead;
        let mut voters: Hosts = ranked.iter().copied().enumerate().filter(is_useful).map(|(_, host)| host).collect();
        let absent = voters.iter().copied().find(|host| self.health(*host) != Health::Alive);
        if let Some(absent) = absent
            && voters.len() == VOTERS_MIN + 1
            && voters != *present
        {
            voters.remove(&absent);
        }
        voters
    }

    fn survives_zones(&self, voters: &Hosts) -> bool {
        voters.iter().all(|host| 2 * (1 + self.zone_mates(*host, voters)) < voters.len())
    }

    /// Returns whether each smallest failure that stops these voters also stops a shard with one of these sets of members.
    pub(super) fn outlives_shards(voters: &Hosts, shards: &BTreeSet<&Hosts>) -> bool {
        let stops_shard = |failed: u32| {
            let failed = voters.iter().enumerate().filter(|(seat, _)| failed >> seat & 1 == 1).map(|(_, host)| host);
            shards
                .iter()
                .any(|members| 2 * failed.clone().filter(|host| members.contains(host)).count() >= members.len())
        };
        // An operator may have given the directory any number of voters.
        voters.len() <= 7
            && (0..1u32 << voters.len())
                .filter(|failed| failed.count_ones() as usize == voters.len().div_ceil(2))
                .all(stops_shard)
    }
}
