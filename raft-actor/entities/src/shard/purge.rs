//! Erases what a shard keeps of its past. Jobs and messages that still wait are live data, and stay.

use raft_actor::{LogIndex, QueryContext};

use super::member::ShardCore;
use super::state::Contents;
use crate::protocol::Progress;

impl ShardCore {
    /// See [`StateMachine::erase_history`](raft_actor::StateMachine::erase_history).
    pub(super) fn erase_history(&mut self, ctx: &QueryContext, entry: LogIndex) {
        self.undo.forget_copies();
        let Contents { tables, timeline, lives, outside, .. } = &mut self.state.contents;
        let ctx = &timeline.query_context(Progress::of_query(ctx));
        let erases = entry > LogIndex::ZERO;
        let through = if erases { timeline.index_after(entry) } else { LogIndex::ZERO };
        for table in tables.iter_mut() {
            (0..table.keys().count()).for_each(|position| table.get_mut(position).erase_through(ctx, through));
        }
        if erases {
            outside.changes.values_mut().for_each(|feed| feed.forget_through(through));
            outside.keyed_calls.erase_contents();
            lives.erase_history(ctx, through, tables, (self.types.empty_tables)(), &mut self.changed);
            // A backup that still needs this copy fails.
            self.state.copy = None;
            self.exporter.clear();
            // An empty feed has no deadline.
            self.rebuild_schedule();
        }
    }
}
