//! Says what the planner will do next, and makes the plans for an operator's wishes. These are pure functions.

use std::collections::BTreeMap;

use raft_actor::NodeId;

use super::plan::{HostStatus, Planner};
use super::room::Room;
use super::{Directory, DirectoryCommand, Placement, Plan, Report};
use crate::protocol::EntityOptions;

/// A lost member is removed by one plan, and added again by the next. The third one begins to balance.
const PLANS_AHEAD: usize = 3;

/// Returns the directory after the present moves and the next few plans. If any host has yet to get shards, some do.
pub(crate) fn look_ahead(
    directory: &Directory,
    hosts: &BTreeMap<NodeId, HostStatus>,
    options: &EntityOptions,
    room: &Room,
) -> Directory {
    let mut ahead = directory.clone();
    for _ in 0..if directory.is_founded() { PLANS_AHEAD } else { 0 } {
        for (shard, placement) in (0..).zip(ahead.shards.clone()) {
            ahead.record(shard, placement.epoch, Report::Settled);
        }
        let Some(plan) = Planner::new(&ahead, hosts, options, room).plan() else { break };
        ahead.apply(DirectoryCommand::Plan(plan));
    }
    ahead
}

/// What an operator wants for a shard.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Wish {
    Move { from: NodeId, to: NodeId },
    Leader(NodeId),
}

impl Wish {
    pub(crate) fn is_met_by(self, placement: &Placement) -> bool {
        match self {
            Self::Move { from, to } => placement.planned().contains(&to) && !placement.planned().contains(&from),
            Self::Leader(host) => placement.leader == host,
        }
    }
}

/// Returns the plan that meets a wish, and makes up for it with other shards. The cluster is then as balanced as before, so the planner
/// has no reason to undo it. The directory remembers a chosen leader, so that a later wish is made up for with other shards.
/// Returns `None` if no other shard can make up for it.
pub(crate) fn plan_wish(
    directory: &Directory,
    hosts: &BTreeMap<NodeId, HostStatus>,
    options: &EntityOptions,
    room: &Room,
    (shard, wish): (usize, Wish),
) -> Option<Plan> {
    let mut planner = Planner::new(directory, hosts, options, room);
    match wish {
        Wish::Move { from, to } => {
            let others = planner.shards[shard].members.iter().copied().filter(|host| *host != from);
            planner.set_target(shard, others.chain([to]).collect());
        }
        Wish::Leader(host) => {
            planner.shards[shard].leader = host;
            planner.shards[shard].is_leader_pinned = true;
        }
    }
    planner.balance_shards();
    planner.balance_leaders(Some(shard));
    let plan = planner.finish()?;
    let mut changed = directory.clone();
    changed.apply(DirectoryCommand::Plan(plan.clone()));
    wish.is_met_by(&look_ahead(&changed, hosts, options, room).shards[shard]).then_some(plan)
}
