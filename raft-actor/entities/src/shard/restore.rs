//! Fills an unused shard with the pages of a backup. [`crate::host::restore`] has the order of the steps.
//!
//! Until its last step, the shard answers no call, sends and receives no message, and fires no timer. So a restore that has failed
//! can begin again.

use raft_actor::ApplyContext;
use raft_actor::internal::remote;

use super::any_table::{Place, table_number};
use super::cut::Page;
use super::member::ShardCore;
use super::old_rules::OldRule;
use super::schedule::Schedule;
use super::state::{Contents, Inbox};
use crate::protocol::batch::Assembly;
use crate::protocol::{Refusal, RestoreStep, Stage};

impl ShardCore {
    pub(super) fn restore(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        restore: u64,
        step: RestoreStep,
    ) -> Result<(), Refusal> {
        use {RestoreStep as Step, Stage::*};
        // A later step shows that the leader has read the page that this member has refused. It may have another build by now.
        if let Restoring { restore: own, pages } = self.state.stage
            && own == restore
            && (matches!(step, Step::Seal { .. } | Step::Finish { .. })
                || matches!(step, Step::Page { number, .. } if number > pages))
        {
            let halt = "this build cannot read the backup that is being restored";
            self.import_page(ctx, restore, pages)
                .inspect_err(|_| ctx.nesting.halt_at_unknown_command(halt.to_owned()))?;
        }
        let state = &mut self.state;
        match (state.stage, step) {
            (Unused | Used | Reserved { .. }, Step::CallOff) => {
                state.called_off = state.called_off.max(restore);
                if matches!(state.stage, Reserved { restore: own } if own <= restore) {
                    state.stage = Unused;
                }
            }
            (_, Step::CallOff) => return Err(Refusal::Restoring),
            (Restored { backup: done }, Step::Seal { backup, .. } | Step::Finish { backup, .. }) if done == backup => {}
            (Used | Restored { .. }, _) => return Err(Refusal::NotEmpty),
            _ if restore <= state.called_off => return Err(Refusal::Superseded),
            (Restoring { restore: own, .. } | Loaded { restore: own, .. }, _) if own > restore => {
                return Err(Refusal::Superseded);
            }
            (Unused, Step::Reserve) => state.stage = Reserved { restore },
            (Reserved { restore: own }, Step::Reserve) => state.stage = Reserved { restore: own.max(restore) },
            (Restoring { .. } | Loaded { .. }, Step::Reserve) => {}
            (Restoring { restore: own, pages }, Step::Page { number, piece }) if (own, pages) == (restore, number) => {
                state.whole_page = state.page.add(piece);
                self.import_page(ctx, restore, pages)?;
            }
            (Restoring { restore: own, .. } | Loaded { restore: own, .. }, step) if own == restore => match step {
                Step::Seal { backup, unix_time } => state.stage = Loaded { restore, backup, unix_time },
                Step::Finish { backup, unix_time } => {
                    state.contents.timeline.resume(ctx.time(), unix_time);
                    state.stage = Restored { backup };
                }
                // These steps were applied before.
                Step::Reserve | Step::CallOff | Step::Begin | Step::Page { .. } => {}
            },
            (_, Step::Begin) => {
                // Backups and restores draw their numbers together. So no earlier backup can copy this shard afterwards.
                state.cut = state.cut.max(restore);
                state.copy = None;
                state.page = Assembly::default();
                state.stage = Restoring { restore, pages: 0 };
                self.schedule = Schedule::default();
                state.whole_page = None;
                self.oldest_messages = Schedule::default();
                self.awaited_dates = Schedule::default();
                let jobs = std::mem::take(&mut state.contents.outside.jobs);
                state.contents = Contents { tables: (self.types.empty_tables)(), ..Contents::default() };
                state.contents.outside.jobs.keep_pauses(&jobs, ctx);
                // Mirrors may have scanned the cluster of the backup.
                state.mirrors.scanned = None;
                let installed =
                    state.initial.iter().try_for_each(|initial| initial.install(&mut state.contents.tables));
                installed.expect("they were installed before");
            }
            (_, Step::Page { .. } | Step::Seal { .. } | Step::Finish { .. }) => return Err(Refusal::Malformed),
        }
        Ok(())
    }

    /// Imports the page with this number, if it is complete. That can be repeated after a refusal.
    fn import_page(&mut self, ctx: &mut ApplyContext<'_>, restore: u64, number: u64) -> Result<(), Refusal> {
        let Some(page) = &self.state.whole_page else { return Ok(()) };
        self.import(ctx, remote::decode_answer(page).map_err(|_| Refusal::OtherBuild)?)?;
        (self.state.page, self.state.whole_page) = Default::default();
        self.state.stage = Stage::Restoring { restore, pages: number + 1 };
        Ok(())
    }

    fn import(&mut self, ctx: &mut ApplyContext<'_>, page: Page) -> Result<(), Refusal> {
        let after = self.state.query_context();
        let contents = &mut self.state.contents;
        match page {
            Page::Head { version, .. } if version > ctx.version() => return Err(Refusal::OtherBuild),
            Page::Head { timeline, received, commands, lives, last_job, date, version: _ } => {
                ctx.nesting.adopt_listed_commands(&commands).map_err(|error| other_build(&error))?;
                date.into_iter().for_each(|seen| ctx.nesting.raise_date_to(seen));
                contents.timeline = timeline;
                contents.inboxes =
                    received.into_iter().map(|(from, received)| (from, Inbox::after(received))).collect();
                if !OldRule::NoLives.holds_at(ctx.revision()) {
                    contents.lives = *lives;
                    contents.last_job = last_job;
                }
            }
            Page::Unfinished { .. } if OldRule::FirstFormats.holds_at(ctx.revision()) => {
                return Err(Refusal::OtherBuild);
            }
            Page::Unfinished { set_aside, draining } => {
                contents.set_aside = set_aside;
                contents.draining = draining;
            }
            Page::Outside(outside) => {
                let before = std::mem::replace(&mut contents.outside, *outside);
                contents.outside.jobs.keep_pauses(&before.jobs, ctx);
            }
            Page::Keys(_) if OldRule::NamedKeys.holds_at(ctx.revision()) => {
                return Err(other_build(&"its keys need a cluster without a limit on the version of commands"));
            }
            Page::Keys(page) => contents.outside.keyed_calls.table.import(&page).ok_or(Refusal::Malformed)?,
            Page::JobMessages(page) => contents.outside.jobs.import(page)?,
            Page::KeyedCalls(page) => page.into_iter().for_each(|call| contents.outside.keyed_calls.load_call(call)),
            Page::Queues(queues) => contents.queues.import(queues),
            Page::Entities { name, entities } => {
                let number = table_number(&contents.tables, &name).ok_or(Refusal::OtherBuild)?;
                for encoded in entities {
                    let table = &mut self.state.contents.tables[number];
                    let (key, entity) = table.decode(&encoded).map_err(|error| other_build(&error))?;
                    if table.keys().position(&key).is_none() {
                        let position = table.push(key, entity);
                        self.follow_alarm(Place { table: number, position }, &after);
                    }
                }
            }
        }
        Ok(())
    }
}

fn other_build(error: &dyn std::fmt::Display) -> Refusal {
    crate::log::error!("this build cannot restore the backup: {error}");
    Refusal::OtherBuild
}
