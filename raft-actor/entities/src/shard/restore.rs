//! Fills an unused shard with the pages of a backup.
//!
//! Until its last step, the shard answers no call, sends and receives no message, and fires no timer. So a restore that has failed
//! can begin again, even if other shards serve already.

use raft_actor::{ApplyContext, remote};

use super::batch::Assembly;
use super::cut::Page;
use super::protocol::{Refusal, RestoreStep, Stage};
use super::queues::Inbox;
use super::{Shard, ShardState};
use crate::types::EntityTypes;

impl<T: EntityTypes> Shard<T> {
    pub(super) fn restore(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        restore: u64,
        step: RestoreStep,
    ) -> Result<(), Refusal> {
        let pages = match (self.state.stage, &step) {
            (Stage::Restored { backup: done }, RestoreStep::Finish { backup, .. }) if done == *backup => return Ok(()),
            (Stage::Used | Stage::Restored { .. }, _) => return Err(Refusal::NotEmpty),
            (Stage::Restoring { restore: running, .. }, _) if running > restore => return Err(Refusal::Superseded),
            (Stage::Restoring { restore: running, pages }, _) if running == restore => pages,
            (Stage::Unused | Stage::Restoring { .. }, RestoreStep::Begin) => {
                // Backups and restores draw their numbers together. So no earlier backup can copy this shard afterwards.
                let (layout, cut) = (self.state.layout, self.state.cut.max(restore));
                self.state =
                    ShardState { layout, cut, stage: Stage::Restoring { restore, pages: 0 }, ..ShardState::default() };
                return Ok(());
            }
            (Stage::Unused | Stage::Restoring { .. }, _) => return Err(Refusal::Malformed),
        };
        match step {
            RestoreStep::Page { number, piece } if number == pages => {
                if let Some(page) = self.state.page.add(piece) {
                    self.import(ctx, remote::decode_answer(&page).map_err(|_| Refusal::OtherBuild)?)?;
                    (self.state.page, self.state.stage) =
                        (Assembly::default(), Stage::Restoring { restore, pages: pages + 1 });
                }
            }
            // These steps were applied before.
            RestoreStep::Begin | RestoreStep::Page { .. } => {}
            RestoreStep::Finish { backup, unix_time } => {
                self.state.contents.timeline.resume(ctx.time(), unix_time);
                self.state.stage = Stage::Restored { backup };
                self.has_sent.notify_one();
            }
        }
        Ok(())
    }

    fn import(&mut self, ctx: &mut ApplyContext<'_>, page: Page) -> Result<(), Refusal> {
        let contents = &mut self.state.contents;
        match page {
            Page::Head { version, .. } if version > ctx.version() => return Err(Refusal::OtherBuild),
            Page::Head { timeline, received, version: _ } => {
                contents.timeline = timeline;
                contents.inboxes = received
                    .into_iter()
                    .map(|(from, received)| (from, Inbox { received, ..Inbox::default() }))
                    .collect();
            }
            Page::Queues(queues) => contents.queues.import(queues),
            Page::Entities { name, entities } => self.in_turn(ctx, u64::MAX, |tables, turn| {
                let table = tables.table_mut(&name).ok_or(Refusal::OtherBuild)?;
                entities.iter().try_for_each(|entity| table.import(entity, turn))
            })?,
        }
        Ok(())
    }
}
