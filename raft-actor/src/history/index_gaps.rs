//! The ranges of indexes that restores and recoveries have left behind.
//!
//! A consumer of a feed names its position by an index. After a restore or a recovery, that index may stand for commands
//! that the group no longer has. So every new history continues above all indexes of the old one, and records the gap
//! between the last index that both certainly share and its own beginning. A position in a gap is refused.

use raft_actor_core::LogIndex;
use serde::{Deserialize, Serialize};

/// Maximum number of gaps. Beyond it, the oldest two become one, which only refuses more positions.
const GAPS_MAX: usize = 8;

/// The gaps in a group's history, oldest first. Each holds the indexes after its first number, through its second.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct IndexGaps(Vec<(LogIndex, LogIndex)>);

impl IndexGaps {
    /// Records a new history that shares the entries through `shared` with the old one, and continues above `above`.
    pub(crate) fn add(&mut self, shared: LogIndex, above: LogIndex) {
        if shared < above {
            self.0.push((shared, above));
        }
        if self.0.len() > GAPS_MAX {
            self.0[0].1 = self.0.remove(1).1;
        }
    }

    /// Returns whether a consumer may have got this index from a history that is lost.
    pub(crate) fn contains(&self, index: LogIndex) -> bool {
        self.0.iter().any(|(shared, above)| *shared < index && index <= *above)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_are_bounded_and_never_forget_an_index() {
        let mut gaps = IndexGaps::default();
        (0..10).for_each(|history| gaps.add(LogIndex::new(10 * history + 4), LogIndex::new(10 * history + 10)));
        assert_eq!(gaps.0.len(), GAPS_MAX);
        let refused: Vec<u64> = (0..=45).filter(|index| gaps.contains(LogIndex::new(*index))).collect();
        assert_eq!(refused, (5..=30).chain(35..=40).chain([45]).collect::<Vec<_>>());
    }
}
