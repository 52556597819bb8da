//! Decides whether a log can be cut in front of a fatal entry without the loss of an acknowledged write.
//!
//! A *fatal entry* is a committed command at which the state machine fails on every member, at every start.
//!
//! **The rule:** let *K* be the last entry that any member is known to have applied. The log is cut after *K* if
//!
//! 1. the state machine of the recovered member has failed at an entry after *K*,
//! 2. no member may ever have applied the entry after *K*, and
//! 3. there is evidence of every member from that entry on, from the data directory with which it was a member.
//!
//! **Nothing that was acknowledged is dropped.** A write is acknowledged only by a leader that has applied it, and a
//! read sees only applied entries. Members apply in order, so by (2) none has applied anything after *K*.
//! `state_machine/parts/apply_limit.rs` shows why a member's limit holds for all its runs, and `evidence.rs` why it stays true.
//!
//! **No leader is overlooked.** The recovered member has the committed log beyond *K*, so it knows the members there.
//! A later configuration is committed only if a majority of the voters before it has it in their logs. These voters
//! give evidence, which names the members of that configuration, and so on. A node that only an uncommitted
//! configuration names has acknowledged nothing, because its first commit as a leader would commit that configuration.
//!
//! **All that is kept was committed**, because by (1) the recovered member was told to apply it.
//!
//! A member need not have failed itself. It is enough that it has never got as far as the entry. The recovery that
//! follows is an ordinary one: it replaces the membership, and continues above all terms and indexes of the old cluster.

use std::collections::BTreeSet;

use raft_actor_core::{LogIndex, LogPosition};

use super::CutRefusal;
use super::evidence::{Evidence, MemberDisk};
use crate::state_machine::covers;

/// Returns the first entry that the member has not applied, if its state machine has failed there or in a batch that
/// begins there.
pub(super) fn first_unapplied(own: &Evidence) -> Result<LogIndex, CutRefusal> {
    let node = own.node;
    let applied = own.record.applied;
    match &own.record.stop {
        None => Err(CutRefusal::NotStopped { node }),
        Some(stop) if stop.index <= applied => Err(CutRefusal::Applied { node, index: stop.index }),
        Some(_) => Ok(applied.next()),
    }
}

/// Returns the first entry to drop from the log of the member `own`. `first` is the position of its
/// [first unapplied entry](first_unapplied), and `members` may have answered that entry.
pub(super) fn decide(
    own: &Evidence,
    (first, mut members): (LogPosition, BTreeSet<MemberDisk>),
    others: &[Evidence],
) -> Result<LogIndex, CutRefusal> {
    let stop = own.record.stop.as_ref().ok_or(CutRefusal::NotStopped { node: own.node })?.index;
    for other in others {
        other.check_is_current(own, first.index)?;
    }
    let all = || others.iter().chain([own]);
    if let Some(ahead) = all().find(|member| member.record.applied >= stop) {
        return Err(CutRefusal::Applied { node: ahead.node, index: stop });
    }
    // After a failed commit, another member may have got further, because it has formed other batches.
    let index = all().map(|member| member.record.applied.next()).fold(first.index, LogIndex::max);
    // The entry has this term or a higher one. A limit that does not cover this position covers neither.
    if let Some(unsure) = all().find(|member| covers(member.record.limit, LogPosition::new(first.term, index))) {
        return Err(CutRefusal::MayHaveApplied { node: unsure.node, index });
    }
    let later = all().flat_map(|member| &member.later_members).filter(|(at, _)| *at >= first.index);
    members.extend(later.flat_map(|(_, later)| later));
    let mut nodes = BTreeSet::new();
    for (node, directory) in members {
        let mut shown = all().filter(|member| member.node == node).peekable();
        if shown.peek().is_none() {
            nodes.insert(node);
        } else if !shown.any(|member| directory.is_none_or(|directory| directory == member.record.directory)) {
            return Err(CutRefusal::OtherDirectory { node });
        }
    }
    if nodes.is_empty() { Ok(index) } else { Err(CutRefusal::EvidenceMissing { index: first.index, nodes }) }
}

#[cfg(test)]
mod tests;
