//! The search for a leader. Only progress depends on it, because a node that does not lead refuses the request.

use std::time::Duration;

use raft_actor_core::NodeId;

use super::backoff::Backoff;

/// Maximum number of consecutive redirects without a pause. Two nodes may each consider the other one the leader.
const REDIRECTS_MAX: u32 = 3;

/// Paces the search for a leader. A client follows a useful hint at once. Otherwise it pauses, and asks the next node
/// that it knows.
#[derive(Debug)]
pub struct LeaderSearch {
    pauses: Backoff,
    /// Number of hints that were followed since the last pause.
    redirects: u32,
}

impl LeaderSearch {
    /// Begins a search whose pauses grow from `pause_min` to `pause_max`.
    pub fn new(pause_min: Duration, pause_max: Duration) -> Self {
        Self { pauses: Backoff::new(pause_min, pause_max), redirects: 0 }
    }

    /// Returns the node to ask at once, after the node `asked` has named `hint` as the leader.
    pub fn useful_hint(&self, asked: NodeId, hint: Option<NodeId>) -> Option<NodeId> {
        hint.filter(|leader| *leader != asked && self.redirects < REDIRECTS_MAX)
    }

    /// Records that the client follows a hint.
    pub fn on_redirect(&mut self) {
        self.redirects += 1;
    }

    /// Returns how long to pause before the next attempt.
    pub fn begin_pause(&mut self, random: u64) -> Duration {
        self.pauses.next_delay(random)
    }

    /// Records that the pause is over, so that hints count again.
    pub fn end_pause(&mut self) {
        self.redirects = 0;
    }

    /// Records that a node was asked for the first time. The pauses start over, so that a round through many is quick.
    pub fn on_new_node(&mut self) {
        self.pauses.reset();
    }

    /// Records that a leader has answered.
    pub fn on_leader_found(&mut self) {
        self.pauses.reset();
        self.redirects = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn circle_of_hints_is_broken_by_growing_pauses() {
        let one = NodeId::new(1);
        let other = Some(NodeId::new(2));
        let ms = Duration::from_millis;
        let mut search = LeaderSearch::new(ms(10), ms(30));
        assert_eq!(search.useful_hint(one, Some(one)), None, "it has just refused");
        for pause in [10, 20, 30] {
            for _ in 0..REDIRECTS_MAX {
                assert_eq!(search.useful_hint(one, other), other);
                search.on_redirect();
            }
            assert_eq!((search.useful_hint(one, other), search.begin_pause(0)), (None, ms(pause)));
            search.end_pause();
        }
        search.on_leader_found();
        assert_eq!(search.begin_pause(0), ms(10));
    }
}
