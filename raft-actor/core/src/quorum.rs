//! Majorities: the value that a set of voters has reached, and the result of a vote (§5.2, §5.3, joint: §6).
//!
//! These are pure functions. A joint configuration needs a majority of both its sets. A configuration without voters
//! decides nothing.

use smallvec::SmallVec;

use crate::{Configuration, NodeId};

/// The voters of a configuration, copied once so that counting does not allocate.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Quorum {
    voters: SmallVec<[NodeId; 5]>,
    /// The old voters of a joint configuration; empty otherwise.
    voters_outgoing: Vec<NodeId>,
}

/// The state of a vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VoteResult {
    /// A majority of every set has granted its vote.
    Won,
    /// At least one set can no longer reach a majority.
    Lost,
    /// The vote is undecided.
    Pending,
}

/// Maximum number of voters in a set that is counted without an allocation.
const VOTERS_ON_STACK: usize = 16;

impl Quorum {
    pub(crate) fn of(configuration: &Configuration) -> Self {
        Self {
            voters: configuration.voters.iter().copied().collect(),
            voters_outgoing: configuration.voters_outgoing.iter().copied().collect(),
        }
    }

    /// Returns whether these are the voters of `configuration`.
    pub(crate) fn matches_configuration(&self, configuration: &Configuration) -> bool {
        self.voters.iter().eq(&configuration.voters) && self.voters_outgoing.iter().eq(&configuration.voters_outgoing)
    }

    fn voter_sets(&self) -> impl Iterator<Item = &[NodeId]> {
        [self.voters.as_slice(), self.voters_outgoing.as_slice()].into_iter().filter(|set| !set.is_empty())
    }

    /// Returns whether two sets have to agree (§6).
    pub(crate) fn is_joint(&self) -> bool {
        !self.voters_outgoing.is_empty()
    }

    /// Returns whether there are no voters, so that nothing can be decided.
    pub(crate) fn is_empty(&self) -> bool {
        self.voter_sets().next().is_none()
    }

    pub(crate) fn contains(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.voters_outgoing.contains(&id)
    }

    /// Returns whether `id` is the only voter.
    pub(crate) fn is_only_voter(&self, id: NodeId) -> bool {
        !self.is_empty() && self.voter_sets().all(|set| set == [id])
    }

    /// Returns every voter once, the voters of the newer set first.
    pub(crate) fn voters(&self) -> impl Iterator<Item = NodeId> {
        let only_outgoing = self.voters_outgoing.iter().filter(|id| !self.voters.contains(id));
        self.voters.iter().chain(only_outgoing).copied()
    }

    /// Returns the highest value that a majority of every set has reached, or `None` without voters.
    pub(crate) fn quorum_value<T: Copy + Ord>(&self, value_of: impl Fn(NodeId) -> T) -> Option<T> {
        self.voter_sets().map(|set| highest_reached_by_majority(set, &value_of)).min()
    }

    /// Returns the state of a vote. `vote_of` returns whether a voter granted its vote, or `None` if it has not
    /// answered.
    pub(crate) fn vote_result(&self, vote_of: impl Fn(NodeId) -> Option<bool>) -> VoteResult {
        let mut result = if self.is_empty() { VoteResult::Lost } else { VoteResult::Won };
        for set in self.voter_sets() {
            let majority = set.len() / 2 + 1;
            let granted = set.iter().filter(|id| vote_of(**id) == Some(true)).count();
            let denied = set.iter().filter(|id| vote_of(**id) == Some(false)).count();
            if set.len() - denied < majority {
                return VoteResult::Lost;
            }
            if granted < majority {
                result = VoteResult::Pending;
            }
        }
        result
    }
}

/// Returns the highest value that a majority of this non-empty set has reached.
fn highest_reached_by_majority<T: Copy + Ord>(set: &[NodeId], value_of: &impl Fn(NodeId) -> T) -> T {
    let values = set.iter().map(|id| value_of(*id));
    let smallest_majority = set.len() / 2;
    if set.len() <= VOTERS_ON_STACK {
        let mut buffer = [value_of(set[0]); VOTERS_ON_STACK];
        buffer.iter_mut().zip(values).for_each(|(slot, value)| *slot = value);
        nth_highest(&mut buffer[..set.len()], smallest_majority)
    } else {
        nth_highest(&mut values.collect::<Vec<_>>(), smallest_majority)
    }
}

/// Returns the value at position `n` in descending order.
fn nth_highest<T: Copy + Ord>(values: &mut [T], n: usize) -> T {
    values.sort_unstable_by(|a, b| b.cmp(a));
    values[n]
}

#[cfg(test)]
mod tests;
