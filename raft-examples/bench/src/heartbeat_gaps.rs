//! Checks whether the followers heard from their leader regularly during a measurement. If not, its results are not
//! reliable. The nodes measure this themselves, and report it in their status.

use raft_actor::Status;
use serde::Serialize;

/// The part of a node's status that shows how regularly it heard from its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LeaderContact {
    pub(super) term: u64,
    /// The longest time that the node has waited for a message from its leader, since it started.
    pub(super) longest_silence_ms: u64,
}

impl From<&Status> for LeaderContact {
    fn from(status: &Status) -> Self {
        let longest_silence_ms = u64::try_from(status.longest_silence.as_millis()).unwrap_or(u64::MAX);
        Self { term: status.term.get(), longest_silence_ms }
    }
}

/// How regularly the followers heard from their leader during a run and its warm-up. The run's row of results contains
/// these fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct HeartbeatGaps {
    /// The longest time that a follower heard nothing from its leader. Zero if it had waited as long before the run,
    /// because a node reports only its longest wait.
    pub(super) longest_silence_ms: u64,
    /// The number of elections, counted as new terms.
    pub(super) elections: u64,
    /// The minimum election timeout of the nodes.
    pub(super) election_timeout_ms: u64,
}

impl HeartbeatGaps {
    /// Compares what the nodes of each Raft group reported before and after the run. Both lists have the same order.
    pub(super) fn between(
        before: &[Vec<LeaderContact>],
        after: &[Vec<LeaderContact>],
        election_timeout_ms: u64,
    ) -> Self {
        let term = |group: &[LeaderContact]| group.iter().map(|node| node.term).max().unwrap_or(0);
        let groups = || before.iter().zip(after);
        let nodes = groups().flat_map(|(before, after)| before.iter().zip(after));
        let grown = nodes.filter(|(before, after)| after.longest_silence_ms > before.longest_silence_ms);
        Self {
            longest_silence_ms: grown.map(|(_, after)| after.longest_silence_ms).max().unwrap_or(0),
            elections: groups().map(|(before, after)| term(after).saturating_sub(term(before))).sum(),
            election_timeout_ms,
        }
    }

    /// Combines the values of two runs.
    pub(super) fn merge(self, other: Self) -> Self {
        Self {
            longest_silence_ms: self.longest_silence_ms.max(other.longest_silence_ms),
            elections: self.elections + other.elections,
            election_timeout_ms: self.election_timeout_ms,
        }
    }

    /// Returns whether the cluster lost its leader, or was silent for more than half an election timeout.
    pub(super) fn is_irregular(self) -> bool {
        self.elections > 0 || self.longest_silence_ms > self.election_timeout_ms / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader_contact(term: u64, longest_silence_ms: u64) -> LeaderContact {
        LeaderContact { term, longest_silence_ms }
    }

    #[test]
    fn only_events_during_the_run_count() {
        let before = [vec![leader_contact(1, 0), leader_contact(1, 900), leader_contact(1, 10)]];
        let after = [vec![leader_contact(1, 0), leader_contact(1, 900), leader_contact(1, 110)]];
        let heartbeats = HeartbeatGaps::between(&before, &after, 1000);
        assert_eq!((heartbeats.longest_silence_ms, heartbeats.elections), (110, 0));
        assert!(!heartbeats.is_irregular());
    }

    /// A silence is long from half an election timeout on.
    #[test]
    fn election_or_long_silence_is_irregular() {
        let calm = [vec![leader_contact(1, 0)], vec![leader_contact(4, 0)]];
        let elected = HeartbeatGaps::between(&calm, &[vec![leader_contact(1, 0)], vec![leader_contact(6, 0)]], 1000);
        assert_eq!(elected.elections, 2);
        assert!(elected.is_irregular());
        for (silence_ms, irregular) in [(500, false), (501, true)] {
            let heartbeats =
                HeartbeatGaps::between(&calm, &[vec![leader_contact(1, silence_ms)], vec![leader_contact(4, 0)]], 1000);
            assert_eq!(heartbeats.is_irregular(), irregular, "{silence_ms} ms");
        }
        assert!(elected.merge(HeartbeatGaps::between(&calm, &calm, 1000)).is_irregular(), "of several runs");
    }
}
