//! Lets the processor load the data of several members at once, before their turns.
//!
//! Without this, a write of `raft-bench --groups 1000 --clients 1024` takes 1.7 times the processor time. Without the member's queues
//! and handles alone, it takes 1.15 times. These are medians of seven rounds, in which the variants shared one processor.

use std::sync::Arc;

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
        prefetch::back(&machine.progress.inflight);
        prefetch::value(&**space_usage);
        prefetch::value(&*links.streams.cache);
        prefetch::line(&*links.streams.outbound);
        prefetch::value(&links.handles.events.shared.is_heard);
        prefetch::value(&*status.writer().shared);
        machine.inline.iter().for_each(|machine| prefetch::line(&**machine));
        if raft.leader() == Some(raft.id()) {
            prefetch::value(&*links.handles.queue.queue);
            // The reference count, which a waker changes, lies just before the state.
            prefetch::line(Arc::as_ptr(&links.address.state).wrapping_byte_sub(2 * size_of::<usize>()));
            prefetch::value(&*links.address.state);
            prefetch::back(&pending.proposed);
            prefetch::back(&pending.applying);
            prefetch::back(&proposals.commit_times.appended);
            prefetch::value(&*proposals.commit_times.times);
        }
    }
    // A leader that waits for its followers usually has nothing to write.
    log.prefetch(members.iter().filter(|member| !member.is_busy()).map(|member| member.links.streams.group));
    for Member { raft, links, machine, .. } in members {
        raft.prefetch_indirect();
        prefetch::back(&links.streams.cache.borrow().pieces);
        machine.inline.iter().for_each(|machine| machine.prefetch());
    }
    members.iter().flat_map(|member| &member.machine.inline).for_each(|machine| machine.prefetch_indirect());
}
