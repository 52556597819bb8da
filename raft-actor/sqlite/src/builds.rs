//! Decides what the call of a function does while the members run different builds.
//!
//! **Only a program that allows mixed builds needs this, or one before its first switch.** While a build is in charge, no member
//! [may wait](raft_actor::internal::Nesting::may_await_snapshot) for another build, so each keeps the outcome of its own code.
//!
//! The log has the name of a function, and not its code. So if a function misses a column of a pending migration, a member that lacks
//! that migration has other code, which may succeed. The leader's note says how many migrations the leader lists, and whether a connected
//! member lists fewer. A function may have missed the schema if a statement does not compile, if rows do not parse, or if it panics. Its
//! member then compares the note with its own list:
//!
//! | this member lists | it |
//! |---|---|
//! | no pending migration | keeps the outcome, because no migration can be the reason |
//! | the leader's pending migrations, as all connected members do | keeps the outcome, as they all do |
//! | any other pending migrations, or the leader has seen an older build | rolls back, halts, and takes the snapshot of a member that has applied the call |
//!
//! **Absent members.** In the second case, a stopped member may return with the older build. The log does not tell it which calls the
//! others have refused. So it runs no call under a note that does not count it, and takes a snapshot instead. Version 0.1.4 lacks that
//! rule, so the first such refusal also replaces the log by a snapshot.
//!
//! **Progress.** By the note, some member runs each call: an older one if the note counts one, and otherwise the leader. If those get
//! another build before they apply the call, all members halt at the same entry. They notice that, and keep the outcome of their own code.

use raft_actor::internal::Rollback;
use raft_actor::state_machine::MachineStart;
use raft_actor::{ApplyContext, revision};

use crate::errors::Cause;
use crate::settings::{KnownBuilds, Note, Settings};
use crate::{SqlError, Sqlite, Statement, calls, old_rules};

/// Returns whether all connected members list this many migrations, by the leader's note.
fn is_shared_by_all(listed: usize, builds: Option<KnownBuilds>) -> bool {
    builds.is_some_and(|builds| builds.migrations == listed && !builds.has_older_build)
}

/// Returns whether all members that were connected to the leader list more than this many migrations.
fn is_older_than_all(listed: usize, builds: KnownBuilds) -> bool {
    builds.migrations > listed && !builds.has_older_build
}

impl Sqlite {
    /// Tells the framework which calls must not enter the log, and what the functions need.
    pub(crate) fn announce_functions(&self, start: &mut MachineStart) {
        let functions = self.writer.functions.clone();
        start.check_commands(move |statements: &Vec<Statement>| functions.check_arguments(statements));
        let since = self.own.engine.functions.clone();
        start.refuse_early_keys(move |statements: &Vec<Statement>, version| {
            let mut calls = statements.iter().filter_map(Statement::as_call);
            calls.any(|(name, _)| since.get(name).is_none_or(|since| *since > version))
        });
        start.set_note_beside_older_builds(self.encode_note(true));
        if !self.own.engine.functions.is_empty() {
            start.need_revision(revision::TEXT_COLUMNS);
        }
    }

    pub(crate) fn encode_note(&self, has_older_build: bool) -> Vec<u8> {
        let is_provisional = self.settings.as_ref().is_some_and(|settings| settings.is_provisional);
        let schema = if is_provisional { self.own.schema.clone() } else { None };
        let note = Note { schema, requires_schema: is_provisional, has_older_build, ..self.own.clone() };
        rmp_serde::to_vec_named(&note).expect("a note has only texts and numbers")
    }

    /// Returns why all members refuse the calls among these statements, if they do. Fails if only this build cannot run the command.
    pub(crate) fn judge_build(
        &self,
        ctx: &mut ApplyContext<'_>,
        statements: &[Statement],
    ) -> Result<Option<String>, String> {
        let leader = self.settings.as_ref().and_then(|settings| settings.leader.as_ref()).unwrap_or(&self.own.engine);
        self.own.engine.check_fits(leader).inspect_err(|reason| ctx.nesting.halt_for_other_engine(reason.clone()))?;
        let mut calls = statements.iter().filter_map(Statement::as_call);
        let refusal = calls.clone().find_map(|(name, arguments)| match leader.functions.get(name) {
            _ if !old_rules::has_functions(ctx.revision()) => Some(
                "a function needs all members to run version 0.1.4 or later, with no limit on the version of \
                 commands; see docs/operate/UPGRADING.md"
                    .to_owned(),
            ),
            Some(_) if arguments.is_empty() => {
                Some(format!("the arguments of {name} cannot be encoded; check their serde attributes"))
            }
            Some(&since) => (since as usize > self.applied_migrations).then(|| self.readers.too_early(name, since)),
            None => Some(calls::unknown(name, "the leader's build")),
        });
        if refusal.is_some() {
            return Ok(refusal);
        }
        match calls.find(|(name, _)| !self.own.engine.functions.contains_key(*name)) {
            Some((name, _)) => Err(calls::unknown(name, "this build")),
            None => self.writer.functions.check_arguments(statements).map(|()| None),
        }
    }

    /// Halts at a call that the newer builds may have refused, and returns the reason.
    pub(crate) fn halt_at_call_of_newer_builds(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        statements: &[Statement],
    ) -> Option<String> {
        let listed = self.own.migrations.len();
        let builds = self.settings.as_mut()?.builds.as_mut().filter(|builds| is_older_than_all(listed, **builds))?;
        let (name, _) = statements.iter().find_map(Statement::as_call)?;
        if !ctx.nesting.may_await_snapshot() {
            // No member has the note's build any more, so the further calls under this note need not wait either.
            builds.has_older_build = true;
            self.has_unwritten_settings = true;
            return None;
        }
        let reason = format!("the members that list migration {} may have refused {name}", builds.migrations);
        ctx.nesting.halt_until_snapshot(reason.clone());
        Some(reason)
    }

    fn has_pending_migration(&self) -> bool {
        self.own.migrations.len() > self.applied_migrations
    }

    /// Returns whether a function of this build may need a migration that another member's function does not need.
    pub(crate) fn may_differ_from_other_builds(&self) -> bool {
        let is_mixed = |settings: &Settings| !is_shared_by_all(self.own.migrations.len(), settings.builds);
        self.has_pending_migration() && self.settings.as_ref().is_some_and(is_mixed)
    }

    /// Tells the framework what a refusal means, and returns the error for the caller.
    pub(crate) fn conclude_refusal(&mut self, ctx: &mut ApplyContext<'_>, mut refusal: SqlError) -> SqlError {
        let cause = refusal.cause.take();
        let refusal = self.readers.explain(refusal);
        ctx.nesting.report_rollback(cause.map(|cause| match cause {
            Cause::StatementMissesSchema | Cause::FunctionMissesSchema => Rollback::TooEarly,
            Cause::Panic => Rollback::Panicked,
        }));
        let may_miss_schema = matches!(cause, Some(Cause::FunctionMissesSchema | Cause::Panic));
        let may_need_migration = may_miss_schema && self.has_pending_migration();
        let may_differ = self.may_differ_from_other_builds();
        if !may_need_migration {
            return refusal;
        }
        let Some(settings) = self.settings.as_mut() else { return refusal };
        if may_differ {
            let next = self.applied_migrations + 1;
            ctx.nesting.halt_until_snapshot(format!(
                "a function may not fit the tables before migration {next}, and then has to test db.version() \
                 ({refusal})"
            ));
        } else if settings.early_call_at != Some(self.applied_migrations) {
            settings.early_call_at = Some(self.applied_migrations);
            self.has_unwritten_settings = true;
            ctx.nesting.end_replay();
        }
        refusal
    }
}
