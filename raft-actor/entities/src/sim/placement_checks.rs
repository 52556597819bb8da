//! Checks where the shards are. It takes their members and leaders from the logs and the disks, and shares no code with the planner.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::internal::remote::GROUP;
use raft_actor::{GroupId, NodeId, Role};
use raft_simulator::internal::programs::World;
use raft_simulator::{FaultKind, Violation};

use super::hosts::Hosts;
use super::plan::RunPlan;
use crate::api::admin::ShardPlacement;

pub(super) fn require(holds: bool, invariant: &'static str, what: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { invariant, node: None, what: what() }) }
}

#[derive(Default)]
pub(super) struct PlacementChecks {
    /// The committed voters of each founded shard.
    pub(super) voters: BTreeMap<GroupId, BTreeSet<NodeId>>,
}

impl PlacementChecks {
    /// Checks what must hold at all times.
    pub(super) fn follow(&mut self, world: &mut World, hosts: &Hosts, plan: &RunPlan) -> Result<(), Violation> {
        if let Some(host) = hosts.pick(world.ids()).and_then(|node| hosts.get(node)) {
            let founded: Vec<_> = host.admin.shards().into_iter().filter(|shard| !shard.members.is_empty()).collect();
            founded.iter().for_each(|shard| _ = self.voters.entry(shard.group).or_default());
            // Amid other faults, a move that is stuck may make room for another one.
            if plan.faults.kinds().all(|kind| kind == FaultKind::MembershipChange) {
                world.ids().into_iter().try_for_each(|node| check_pace(&founded, node, plan.options.moves_max))?;
            }
            for admin in host.admin.host().admins() {
                let group = admin.group();
                let diverged = &admin.status().diverged;
                require(diverged.is_empty(), "equal_states", || {
                    format!("{diverged:?} have another state of group {group}: a handler is not deterministic")
                })?;
            }
        }
        let cluster = world.observe_group(GROUP).configurations.swap_remove(0);
        for (group, known) in &mut self.voters {
            let mut seen = world.observe_group(*group);
            let voters = seen.configurations.swap_remove(0).voters;
            let destroyed = seen.destroyed_voter;
            require(destroyed.is_none(), "no_voter_is_destroyed", || {
                format!("{destroyed:?} has destroyed its voter of group {group}")
            })?;
            require(voters.iter().all(|voter| cluster.is_member(*voter)), "drained_before_removed", || {
                format!("group {group} has the voters {voters:?}, but the hosts are {:?}", cluster.members())
            })?;
            world.situations_mut().entity_shard_moved += u64::from(!known.is_empty() && *known != voters);
            *known = voters;
        }
        Ok(())
    }

    /// Checks what must hold some time after the faults, when these hosts are left.
    pub(super) fn check_settled(
        &self,
        world: &World,
        hosts: &BTreeSet<NodeId>,
        plan: &RunPlan,
    ) -> Result<(), Violation> {
        let all = &self.voters;
        require(all.len() == plan.options.shards as usize, "shards_are_founded", || format!("the shards are {all:?}"))?;
        let zone = |host: &NodeId| plan.zones.map(|zones| host.get() % zones);
        let zones = |hosts: &BTreeSet<NodeId>| hosts.iter().map(zone).collect::<BTreeSet<_>>().len();
        let replicas = plan.options.replicas.min(hosts.len());
        let mut leaders = Vec::new();
        for (group, voters) in all {
            let seen = world.observe_group(*group);
            let describe = || format!("the hosts are {hosts:?}, and group {group} is {seen:?}");
            let is_final = seen.configurations.iter().all(|next| next.members().iter().eq(voters));
            let running: BTreeSet<_> = seen.running.iter().map(|member| member.node).collect();
            let is_healthy = [hosts, &seen.complete, &running].iter().all(|able| voters.is_subset(able));
            require(is_final && is_healthy && voters.len() == replicas, "shards_have_their_members", describe)?;
            require(&seen.stored & hosts == *voters, "moved_shards_are_deleted", describe)?;
            require(zones(voters) == zones(hosts).min(replicas), "members_are_in_different_zones", describe)?;
            let leader =
                seen.running.iter().find(|member| member.role == Role::Leader && voters.contains(&member.node));
            require(leader.is_some(), "shards_have_leaders", describe)?;
            leaders.extend(leader.map(|leader| leader.node));
        }
        let held = |host| all.values().filter(|voters| voters.contains(host)).count();
        let led = |host| leaders.iter().filter(|leader| *leader == host).count();
        for (one, other) in hosts.iter().flat_map(|one| hosts.iter().map(move |other| (one, other))) {
            let describe =
                || format!("n{one} has more than n{other}: the shards are {all:?}, and their leaders {leaders:?}");
            // Zones come first, so a host in a small zone may have more.
            require(zone(one) != zone(other) || held(one) <= held(other) + 1, "shards_spread_evenly", describe)?;
            require(plan.zones.is_some() || led(one) <= led(other) + 1, "leaders_spread_evenly", describe)?;
        }
        Ok(())
    }
}

fn check_pace(shards: &[ShardPlacement], host: NodeId, moves_max: usize) -> Result<(), Violation> {
    let arrives =
        |shard: &&ShardPlacement| !shard.members.contains(&host) && shard.moving_to.iter().any(|to| to.contains(&host));
    require(shards.iter().filter(arrives).count() <= moves_max, "moves_are_paced", || {
        format!("more than {moves_max} shards move to n{host}: {shards:?}")
    })
}
