//! Lets the processor load the data of several members at once, before their turns.

use raft_actor_core::prefetch;

use super::Member;
use crate::log_storage::LogWriter;

/// Asks for the memory that a write needs. Each pass follows the pointers that the one before has loaded, and covers all
/// members, so that none of them has to wait.
pub(in crate::node) fn prefetch_members(members: &[&Member], log: &LogWriter) {
    if members.is_empty() {
        return;
    }
    members.iter().for_each(|member| prefetch::value(*member));
    for Member { raft, machine, status, space_usage, links, pending, proposals, .. } in members {
        raft.prefetch();
        machine.progress.prefetch();
        prefetch::value(&**space_usage);
        prefetch::value(&*links.streams.cache);
        prefetch::line(&*links.streams.outbound);
        links.handles.events.prefetch();
        status.writer().prefetch();
        machine.inline.iter().for_each(|machine| prefetch::line(&**machine));
        if raft.leader() == Some(raft.id()) {
            links.handles.queue.prefetch();
            links.address.prefetch();
            pending.prefetch();
            proposals.prefetch();
        }
    }
    // A leader that waits for its followers usually has nothing to write.
    log.prefetch(members.iter().filter(|member| !member.is_busy()).map(|member| member.links.streams.group));
    for Member { raft, links, machine, .. } in members {
        raft.prefetch_indirect();
        links.streams.cache.borrow().prefetch();
        machine.inline.iter().for_each(|machine| machine.prefetch());
    }
    members.iter().flat_map(|member| &member.machine.inline).for_each(|machine| machine.prefetch_indirect());
}
