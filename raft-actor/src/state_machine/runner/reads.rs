//! Shows the state to its readers: queries, views, waiting reads and metrics.

use std::sync::Arc;

use raft_actor_core::Time;

use super::machine_runner::MachineRunner;
use crate::callers::{AnswerSink, Failure};
use crate::state_machine::api::backlog::Backlog;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::query_context::QueryContext;
use crate::state_machine::parts::guard::GuardNotice;
use crate::state_machine::parts::queries::{run_encoded_query, run_query, topic_of};
use crate::state_machine::parts::requests::ReadRequests;

impl<S: StateMachine> MachineRunner<S> {
    /// Publishes a view and the backlog of the present state, unless the state may be wrong.
    pub(crate) fn publish_state(&mut self) {
        self.report_refused_migration();
        self.publish_database_date();
        if !self.service.serves() || self.is_unproven() {
            return self.publisher.withdraw();
        }
        let ctx = self.state.query_context();
        self.publisher.publish(&self.state.machine, ctx);
        let mut backlog = Backlog::default();
        (const { S::HOOKS.report_backlog })(&self.state.machine, &ctx, &mut backlog);
        self.backlog.publish(backlog, &ctx, self.state.sessions.shared());
    }

    /// Tells the node at which date the database would stand still.
    fn publish_database_date(&mut self) {
        let Some(disk) = self.state.machine.on_disk() else { return };
        let time = std::time::Duration::from_millis(self.state.sessions.time_ms());
        self.backlog.publish_database_date(disk.date_at(time));
    }

    /// Tells the node if a migration is refused, or no longer is.
    fn report_refused_migration(&mut self) {
        let Some(disk) = self.state.machine.on_disk() else { return };
        let refusal = disk.refused_migration();
        if refusal != self.news.refused_migration.as_deref() {
            self.news.refused_migration = refusal.map(Box::from);
            self.guard.get().notify(GuardNotice::RefusedMigration(self.news.refused_migration.clone()));
        }
    }

    pub(super) fn answer_each_query(&mut self, callers: &mut AnswerSink) {
        let _recording = self.record_handlers();
        let ctx = self.state.query_context();
        if let Some(threads) = &self.read_threads {
            for mut caller in callers.take_each() {
                if let Some(query) = self.take_plain_query(&ctx, &mut caller.sink) {
                    threads.answer(query, caller, Arc::clone(&self.state.exists));
                }
            }
        }
        while !callers.is_empty() {
            // Let the caller answer its query from the published view. The view contains everything that was applied,
            // so it is at least as new as the present state.
            if self.publisher.return_query(callers) {
                continue;
            }
            let Some(query) = self.take_plain_query(&ctx, callers) else { continue };
            match run_query(|| self.state.machine.query_at(&ctx, query)) {
                Ok(answer) => callers.answer::<ReadRequests<S>>(answer),
                Err(failure) => callers.fail_next(&failure),
            }
        }
    }

    /// Answers the next caller, unless it has a plain query. Returns that one.
    fn take_plain_query(&self, ctx: &QueryContext, callers: &mut AnswerSink) -> Option<S::Query> {
        if let Some(query) = callers.next_observed_query() {
            match run_encoded_query(&self.state.machine, (ctx, self.state.sessions.gaps()), &query, 0)
                .and_then(|observed| observed.ok_or(Failure::Unknown))
            {
                Ok(observed) => callers.answer_observed(observed),
                Err(failure) => callers.fail_next(&failure),
            }
            return None;
        }
        let query = callers.input::<ReadRequests<S>>();
        if query.is_none() {
            callers.skip();
        }
        query
    }

    /// Lets the waiting reads see what a batch has changed.
    pub(super) fn wake_waiters(&mut self) {
        if let Some(changed) = self.state.machine.changed_topics() {
            self.waiters.wake_topics(changed.listed());
            changed.clear();
        }
        if self.waiters.state_changed() {
            let next = self.check_some_waiters();
            self.waiters.schedule_check(next);
        }
    }

    /// Checks some waiting reads against the present state. Returns when to continue.
    pub(super) fn check_some_waiters(&mut self) -> Time {
        if self.is_unproven() {
            return Time::NEVER;
        }
        let ctx = self.state.query_context();
        let _recording = self.record_handlers();
        let has_topics = self.state.machine.changed_topics().is_some();
        let observe = |query: &[u8], seen| {
            run_encoded_query(&self.state.machine, (&ctx, self.state.sessions.gaps()), query, seen)
        };
        self.waiters.check(ctx.index(), &self.clock, &observe, &|query| {
            if has_topics { topic_of(&self.state.machine, query) } else { None }
        })
    }
}
