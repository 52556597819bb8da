//! Applies the commands of a shard.

use raft_actor::ApplyContext;

use super::member::ShardCore;
use super::old_rules::OldRule;
use super::queues::Cause;
use super::senders::Senders;
use super::turn::{Messages, Turn};
use crate::protocol::batch::{MESSAGES_MAX, nth_message};
use crate::protocol::{Part, Progress, Refusal, ShardCommand, ShardResponse, Stage};

impl ShardCore {
    /// Applies a command. `messages` are those within it, and keep the results of calls.
    pub(super) fn apply(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        command: ShardCommand,
        messages: &mut dyn Messages,
    ) -> Result<ShardResponse, Refusal> {
        let now = Progress::of_entry(ctx);
        let before = std::mem::replace(&mut self.state.progress, now);
        if (before.version, before.revision) != (now.version, now.revision) {
            self.leave_old_rules(before.revision);
            if !self.state.follows(OldRule::NoUpkeep) {
                self.rebuild_schedule();
            }
        }
        if before.version != now.version && self.state.stage != Stage::Unused {
            self.state.mirrors.on_new_version(self.state.contents.timeline.index_after(now.index.prev()));
            self.changed.add_all();
        }
        let response = self.try_apply(ctx, command, messages);
        let state = &mut self.state;
        state.contents.lives.forget_due(now.time, &state.contents.tables, &mut self.changed);
        if !state.has_full(Cause::Timer) {
            state.senders = Senders::default();
        }
        // Names are left over from an earlier revision, or have come with a page of its backup.
        if !state.follows(OldRule::NamedKeys) && !state.contents.outside.keyed_calls.names.is_empty() {
            state.contents.outside.keyed_calls.names.clear();
        }
        if state.copy.is_none() {
            self.exporter.clear();
        }
        response
    }

    /// Returns a context for the outboxes, after those of all handlers of the entry.
    fn context_of_jobs(&self, entry: &ApplyContext<'_>) -> ApplyContext<'static> {
        self.state.contents.timeline.apply_context(entry, MESSAGES_MAX as u64)
    }

    fn try_apply(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        command: ShardCommand,
        messages: &mut dyn Messages,
    ) -> Result<ShardResponse, Refusal> {
        match command {
            ShardCommand::Calls(batch) => self.apply_calls(ctx, &batch, &[], &[], messages)?,
            ShardCommand::KeyedCalls(batch, keys) => self.apply_calls(ctx, &batch, &keys, &[], messages)?,
            ShardCommand::GuardedCalls(batch, keys, guarded) => {
                self.apply_calls(ctx, &batch, &keys, &guarded, messages)?
            }
            ShardCommand::PauseJobs(name, is_paused) => {
                self.state.contents.outside.jobs.set_paused(&name, is_paused, ctx);
                self.changed.add(Part::Jobs.topic(&name));
            }
            ShardCommand::Scanned(name, early_at) => {
                self.changed.add(Part::Changes.topic(&name));
                self.state.mirrors.on_scan(name, early_at, ctx.version());
            }
            ShardCommand::StepJobs(name, command) => {
                self.check_serving()?;
                let mut of_jobs = self.context_of_jobs(ctx);
                let response = self.state.contents.outside.jobs.step(&name, &command, &mut of_jobs)?;
                self.changed.add(Part::Jobs.topic(&name));
                return Ok(ShardResponse::Stepped(response));
            }
            ShardCommand::FinishJob(entity, number, batch) => {
                self.check_serving()?;
                if messages.count() > 0 && self.state.contents.outside.jobs.takes_result((entity, number)) {
                    Turn::new(self, ctx, Cause::Result).handle_result(entity, messages, nth_message(&batch, 0))?;
                }
                let of_jobs = self.context_of_jobs(ctx);
                self.state.contents.outside.jobs.finish((entity, number), &of_jobs, &mut self.changed);
            }
            ShardCommand::Deliver(delivery) => {
                return self.receive(ctx, delivery, messages).map(ShardResponse::Receipt);
            }
            ShardCommand::Found(layout) if self.state.layout.shards == 0 => {
                self.state.layout = layout;
                self.state.mirrors.scanned = (!self.state.follows(OldRule::UnrecordedScans)).then(Default::default);
                self.changed.add_all();
            }
            ShardCommand::Found(_) => {}
            ShardCommand::Acknowledge { cut, received, were_sent } => {
                self.state.make_cut(cut, ctx);
                // Under the old rules, even a safe change of a message can undo a call that was answered.
                self.acknowledge(ctx, &received, were_sent && !self.state.follows(OldRule::OwnSizes))?;
            }
            ShardCommand::Alarm | ShardCommand::Upkeep(_) => {
                self.check_serving()?;
                self.state.copy.take_if(|copy| copy.expires <= ctx.time());
                let of_jobs = self.context_of_jobs(ctx);
                let outside = &mut self.state.contents.outside;
                outside.jobs.release_due(&of_jobs, &mut self.changed);
                outside.keyed_calls.forget_due(of_jobs.time());
                if self.state.follows(OldRule::NoUpkeep) {
                    self.fire_by_old_rules(ctx, messages);
                } else if let ShardCommand::Upkeep(entry) = command {
                    self.keep_up(ctx, *entry, messages);
                }
            }
            ShardCommand::Order(order, filter) => {
                self.check_serving()?;
                let timers = self.obey_for_timers(order, &filter);
                let contents = &mut self.state.contents;
                contents.inboxes.values_mut().for_each(|inbox| {
                    inbox.blocked_by = None;
                    inbox.needs_shelf = None;
                });
                return contents.set_aside.obey(order, filter).map(|messages| ShardResponse::Count(messages + timers));
            }
            ShardCommand::Cut(cut) => {
                self.check_serving()?;
                self.state.keep_copy(cut, ctx)?;
            }
            ShardCommand::EndCut(cut) => drop(self.state.copy.take_if(|_| cut == self.state.cut)),
            ShardCommand::Restore(restore, step) => {
                self.changed.add_all();
                self.undo.forget_copies();
                self.restore(ctx, restore, step)?;
                self.signal_stage();
            }
        }
        Ok(ShardResponse::Done)
    }
}
