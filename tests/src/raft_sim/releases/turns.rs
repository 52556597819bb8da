//! Checks that the groups of a host take turns with their pauses.

use std::collections::BTreeSet;
use std::time::Duration;

use raft_actor::RaftAdmin;
use raft_actor::consensus::{NodeId, Role};
use raft_simulator::Violation;

use super::operator::Operator;

/// How often the operator looks at the hosts in one tick, while a switch waits for something.
const LOOKS_PER_TICK: u32 = 50;

fn holds_commands(member: &RaftAdmin) -> bool {
    let status = member.status();
    let waits_for = status.builds.as_ref().and_then(|builds| builds.waits_for.as_ref());
    status.role == Role::Leader && waits_for.is_some_and(|why| why.starts_with("writes are paused"))
}

impl Operator<'_> {
    /// Lets this time pass. A status may be a step behind, so two pauses count only if two looks in a row show them.
    pub(super) fn watch_pauses(&mut self, time: Duration) -> Result<(), Violation> {
        let nodes = self.machines.ids();
        if nodes.iter().flat_map(|node| self.builds(*node)).all(|builds| builds.waits_for.is_none()) {
            return self.world.run_for(time);
        }
        let mut before = BTreeSet::new();
        for _ in 0..LOOKS_PER_TICK {
            self.world.run_for(time / LOOKS_PER_TICK)?;
            let now = BTreeSet::from_iter(nodes.iter().copied().filter(|node| self.count_pauses(*node) > 1));
            if !now.is_disjoint(&before) {
                return Err(self.violation("host_pauses_one_group_at_a_time"));
            }
            before = now;
        }
        Ok(())
    }

    fn count_pauses(&self, node: NodeId) -> usize {
        self.process(node).map_or(0, |process| process.host.admins().into_iter().filter(holds_commands).count())
    }
}
