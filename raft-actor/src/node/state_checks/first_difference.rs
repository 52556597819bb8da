//! Finds where this member's state began to differ from that of another.

use std::collections::BTreeMap;

use raft_actor_core::{LogIndex, NodeId};

use super::RunningCheck;
use crate::envelope::CommandDigest;
use crate::handle::FirstDifference;
use crate::state_machine::guard::TracedCommand;

/// Returns the earliest difference to a member with the same build. `equal_at`: the last check at which each had this member's state.
pub(super) fn find(
    own: NodeId,
    check: &RunningCheck,
    traced: &[TracedCommand],
    equal_at: &BTreeMap<NodeId, LogIndex>,
) -> Option<FirstDifference> {
    let (own_build, own_hash) = check.digests.get(&own)?.ready()?;
    let differs = |(build, hash)| build == own_build && hash != own_hash;
    let others = check.digests.iter().filter(|(_, digest)| digest.ready().is_some_and(differs));
    let found = others.map(|(member, _)| {
        let its = check.command_digests.get(member).map_or(&[][..], Vec::as_slice);
        between(equal_at.get(member).copied().unwrap_or_default(), check.index, traced, its)
    });
    found.min_by_key(|difference| difference.index)
}

/// The states were equal after the entry `after`, and differ at `check`.
fn between(mut after: LogIndex, check: LogIndex, own: &[TracedCommand], other: &[CommandDigest]) -> FirstDifference {
    for TracedCommand { digest, bytes, show } in own {
        if digest.index <= after {
            continue;
        }
        let Ok(at) = other.binary_search_by_key(&digest.index, |its| its.index) else { continue };
        let its = other[at];
        if its.hash != digest.hash {
            let text = || bytes.as_deref().map_or("(too large to show)".to_owned(), show);
            return FirstDifference { after, index: digest.index, command: (digest.previous <= after).then(text) };
        }
        after = digest.index;
    }
    FirstDifference { after, index: check, command: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each command is its index, the index of the command before, and the two hashes.
    fn first(after: u64, commands: &[(u64, u64, u64, u64)]) -> (u64, u64, Option<String>) {
        let digest = |index, previous, hash| CommandDigest {
            index: LogIndex::new(index),
            previous: LogIndex::new(previous),
            hash,
        };
        let bytes = Some(bytes::Bytes::from_static(&[7]));
        let own = commands.iter().map(|its| TracedCommand {
            digest: digest(its.0, its.1, its.2),
            bytes: bytes.clone(),
            show: |bytes| bytes[0].to_string(),
        });
        let other = Vec::from_iter(commands.iter().map(|its| digest(its.0, its.1, its.3)));
        let found = between(LogIndex::new(after), LogIndex::new(20), &Vec::from_iter(own), &other);
        (found.after.get(), found.index.get(), found.command)
    }

    #[test]
    fn command_is_named_only_if_the_state_before_it_was_equal() {
        assert_eq!(first(0, &[(3, 0, 1, 1), (5, 3, 2, 3), (6, 5, 4, 5)]), (3, 5, Some("7".to_owned())));
        assert_eq!(first(0, &[(3, 0, 1, 1), (6, 5, 4, 5)]), (3, 6, None), "command 5 has no digest");
        assert_eq!(first(5, &[(3, 0, 1, 2), (6, 5, 4, 5)]), (5, 6, Some("7".to_owned())), "a later check has agreed");
        assert_eq!(first(2, &[]), (2, 20, None));
    }
}
