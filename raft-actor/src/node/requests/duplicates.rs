//! Detects a [`Forward`](crate::envelope::Forward) that arrives twice, so that the node does not serve it twice.

use std::collections::VecDeque;

use litemap::LiteMap;
use raft_actor_core::NodeId;

/// How many forwards the node remembers of each sender. No network delivers a copy after so many later messages.
const REMEMBERED_MAX: usize = 256;

/// The ids of the latest forwards of every sender.
#[derive(Debug, Default)]
pub(crate) struct RecentForwards {
    of: LiteMap<NodeId, VecDeque<u64>>,
}

impl RecentForwards {
    /// Remembers a forward. Returns whether it has arrived for the first time.
    pub(crate) fn is_new(&mut self, origin: NodeId, id: u64) -> bool {
        let ids = self.of.entry(origin).or_default();
        // A copy usually follows soon after the original, so search from the end.
        if ids.iter().rev().any(|seen| *seen == id) {
            return false;
        }
        if ids.len() == REMEMBERED_MAX {
            ids.pop_front();
        }
        ids.push_back(id);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_forward_is_detected_per_origin() {
        let mut seen = RecentForwards::default();
        let a = NodeId::from(1);
        let b = NodeId::from(2);
        assert!([5, 7, 6].into_iter().all(|id| seen.is_new(a, id)));
        assert!(!seen.is_new(a, 5));
        assert!(!seen.is_new(a, 6));
        assert!(seen.is_new(b, 5));
    }

    #[test]
    fn duplicate_filter_is_bounded() {
        let mut seen = RecentForwards::default();
        assert!((0..10_000).all(|id| seen.is_new(NodeId::from(1), id)));
        assert_eq!(seen.of.values().map(VecDeque::len).sum::<usize>(), REMEMBERED_MAX);
    }
}
