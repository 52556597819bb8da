//! Applies the entries that only the old rules have, and ends these rules.

use std::time::Duration;

use raft_actor::ApplyContext;
use raft_actor::internal::is_unknown_variant;

use super::OldRule;
use crate::protocol::Stage;
use crate::protocol::batch::{Assembly, Piece};
use crate::shard::member::ShardCore;
use crate::shard::queues::Cause;
use crate::shard::schedule::Slot;
use crate::shard::state::Inbox;
use crate::shard::timers::COUNTED_MAX;
use crate::shard::turn::{Messages, Turn};

/// Each outbox has counted its ids for itself, and may be ahead of the index. The shard's count begins this far ahead.
const OUTBOX_IDS_AHEAD_MAX: u64 = 1 << 28;
/// How long a timer waits after its handler has met a full queue.
const RETRY_DELAY: Duration = Duration::from_secs(1);

impl ShardCore {
    /// Makes up for what the rules of the revision `before` have not recorded. A new version or revision has begun.
    pub(in crate::shard) fn leave_old_rules(&mut self, before: u32) {
        let state = &mut self.state;
        if OldRule::NoLives.holds_at(before) && !state.follows(OldRule::NoLives) && state.stage != Stage::Unused {
            state.contents.last_job = state.query_context().index().get().saturating_add(OUTBOX_IDS_AHEAD_MAX);
        }
        if OldRule::UnrecordedScans.holds_at(before) {
            state.mirrors.scanned_early.extend(state.contents.outside.changes.keys().cloned());
        }
    }

    /// Without an upkeep, each timer needs an entry of its own.
    pub(in crate::shard) fn alarms_due(&self, log_time: Duration) -> usize {
        let contents = &self.state.contents;
        let is_old = self.state.follows(OldRule::NoUpkeep);
        let time = contents.timeline.time(log_time);
        let due = self.schedule.all().take_while(|slot| is_old && slot.deadline() <= time).take(COUNTED_MAX);
        let entities = due.map(Slot::place).map(|place| contents.tables[place.table].get(place.position));
        entities.map(|entity| entity.count_due(time).clamp(1, COUNTED_MAX)).sum()
    }

    pub(in crate::shard) fn fire_by_old_rules(&mut self, entry: &mut ApplyContext<'_>, messages: &mut dyn Messages) {
        let ctx = self.state.query_context();
        let Some(place) = self.schedule.all().next().filter(|slot| slot.deadline() <= ctx.time()).map(Slot::place)
        else {
            return;
        };
        self.schedule.cancel(place);
        let Some((_, message)) = self.alarm_message(place, &ctx, ctx.time()) else { return };
        if Turn::new(self, entry, Cause::Timer).handle_encoded(&message, messages).is_err() {
            self.schedule.set(place, ctx.time().saturating_add(RETRY_DELAY), None);
        }
    }
}

impl Inbox {
    pub(in crate::shard) fn add_unhashed(&mut self, piece: Piece, turn: &mut Turn<'_, '_>, into: &mut dyn Messages) {
        let Some(whole) = self.pieces.add(piece) else { return };
        if (turn.shard.types.check_message)(&whole).is_err_and(|error| !is_unknown_variant(&error)) {
            // These pieces may be of two encodings. The courier sends them again.
            self.pieces = Assembly::default();
        } else {
            self.record(turn.handle_encoded(&whole, into), turn);
        }
    }
}
