//! Finds where this member's state began to differ from that of another.

use std::collections::BTreeMap;

use raft_actor_core::{LogIndex, NodeId};

use super::RunningCheck;
use crate::envelope::ReadyDigest;
use crate::handle::FirstDifference;
use crate::state_machine::guard::RecentDigests;
use crate::verdict::Equality;

/// Returns the earliest difference to a member with the same build. `equal_at`: the last check at which each had this member's state.
pub(super) fn find(
    own: NodeId,
    check: &RunningCheck,
    digests: &RecentDigests,
    equal_at: &BTreeMap<NodeId, Equality>,
) -> Option<FirstDifference> {
    let own = check.digests.get(&own)?.ready()?;
    let differs = |its: ReadyDigest| its.build == own.build && its.hash != own.hash;
    let others = check.digests.iter().filter(|(_, digest)| digest.ready().is_some_and(differs));
    let after = others.map(|(member, _)| equal_at.get(member).map_or(LogIndex::ZERO, |equal| equal.check)).min()?;
    let cause = digests.compared_commands().and_then(|compared| compared.cause());
    Some(match cause {
        Some((index, command)) if after < index && index < check.index => {
            FirstDifference { after: index.prev(), index, command: Some(command) }
        }
        Some(_) | None => FirstDifference { after, index: check.index, command: None },
    })
}
