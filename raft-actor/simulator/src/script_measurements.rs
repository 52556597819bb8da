//! Lets test scripts measure a simulated cluster: adds latency between servers, and counts slow operations such as
//! syncs.

use std::time::Duration;

use raft_actor::consensus::NodeId;

use super::event_loop::Engine;
use super::network::Link;

impl Engine {
    pub(crate) fn set_distance(&mut self, one: impl Into<NodeId>, other: impl Into<NodeId>, one_way: Duration) {
        let one = one.into();
        let other = other.into();
        let one_way_us = u64::try_from(one_way.as_micros()).unwrap_or(u64::MAX / 4);
        self.distances.insert((one, other), one_way_us);
        self.distances.insert((other, one), one_way_us);
    }

    pub(crate) fn syncs(&self, node: impl Into<NodeId>) -> u64 {
        self.node(node.into()).clock.sync_count()
    }

    /// Returns how long a message takes on this link in microseconds, and whether it counts as late.
    pub(super) fn link_delay(&mut self, link: Link, is_about_an_election: bool) -> (u64, bool) {
        let (delay, is_late) = self.delay(is_about_an_election);
        (delay + self.distances.get(&link).copied().unwrap_or(0), is_late)
    }
}
