//! A state machine with its sessions, snapshots and views: applies entries and answers queries.

use std::any::type_name;
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{Entries, LogIndex, LogPosition, SameTermRun, SnapshotMeta, Time, prefetch};

use super::actor::{
    Applied, Apply, MachineActorSetup, MachineReportRecipients, StateMachineStopped, TypeErasedMachine,
};
use super::command::{self, LeaderStamp, SessionHeader};
use super::guard::{SaveAtStop, StateGuard, Verdict, repair};
use super::on_disk::{DamageReporter, LastCommit, MachineError, StateOwner, StoredRecordTracker};
use super::queries::{run_encoded_query, run_query, topic_of};
use super::reader::ReadThreads;
use super::replies::{BatchReplies, CommandOutcome, encode_response};
use super::saving::{self, SnapshotFuture};
use super::sessions::{DuplicateCheck, SharedSessions};
use super::snapshots::{ReceivedSnapshot, SnapshotError, SnapshotStore};
use super::streaming::StreamedSnapshot;
use super::supervision::{Fork, Handlers, mark};
use super::variants::{ProbeDecoder, VariantRecorder};
use super::waiters::Waiters;
use super::{
    ApplyContext, ApplyLimit, Digest, DueAlarm, Needs, QueryContext, ReadRequests, StateMachine, Versions, alarm,
};
use crate::callers::{AnswerSink, Failure, StopReason};
use crate::clock::Clock;
use crate::encoding::bytes_to_remember;
use crate::history::{HistoryId, IndexGaps};
use crate::latency::Histogram;
use crate::state_machine::views::{ViewPublisher, Views};

mod batch;
mod commits;
mod guarded;
mod halt_reason;
mod keyed;
mod supervised;
mod versions;

use halt_reason::HaltReason;

/// The user's state machine, with its sessions, snapshots and views.
pub(super) struct MachineRunner<S: StateMachine> {
    pub(super) owner: StateOwner,
    pub(super) machine: S,
    /// What a snapshot taken now would cover. Its position is that of the last entry applied or currently being
    /// applied.
    pub(super) covered: SnapshotMeta,
    pub(super) sessions: SharedSessions,
    /// The log time of the entry that is being applied, in milliseconds. This copy of the time in `sessions` can be
    /// read without locking them.
    time_ms: u64,
    /// The version of commands and the revision that the group uses at the entry that is being applied. Copied from
    /// `sessions`, like `time_ms`.
    version: Versions,
    needs: Needs,
    /// See [`Applied::had_commands_at_raise`].
    had_commands_at_raise: bool,
    ends_replay: bool,
    variants: VariantRecorder,
    /// Why the state machine has stopped at a command that it could not decode, if it has.
    pub(super) undecodable: Option<String>,
    /// The applied entry and the configuration that a state machine on disk has last stored.
    pub(super) stored: Option<StoredRecordTracker>,
    /// The gaps in the group's indexes. Copied from `sessions`, like `time_ms`.
    gaps: IndexGaps,
    history: HistoryId,
    /// `None` if no member runs this state machine.
    backlog: Option<Arc<super::SharedBacklog>>,
    /// Whether the last report had anything.
    has_backlog: bool,
    /// The log time of the last view. The gauges of keys need to know when it has moved.
    published_time_ms: u64,
    pub(super) snapshots: SnapshotStore,
    pub(super) saves_here: bool,
    /// `None` only while it works on this runner.
    guard: Option<Box<StateGuard>>,
    /// What a write needs of the guard.
    watch: guarded::Watch,
    /// See [`Applied::is_unchecked`].
    pub(super) is_unchecked: bool,
    /// Set while the state differs from that of the majority. The state machine applies entries, but callers get this error.
    diverged: Option<Failure>,
    /// Whether the last entry at which it has halted is that of a repair. The state before that entry is sound.
    pub(super) has_halted_for_repair: bool,
    commits_each_command: bool,
    halts_at_panic: bool,
    /// `None` unless this is a fork, or the entry that is being applied has marks.
    handlers: Option<Box<Handlers>>,
    /// Responses of a state machine on disk wait for the end of their batch, because its commit may fail on every member.
    is_on_disk: bool,
    /// Whether it has [deferred](super::OnDisk::commit_or_defer) its last commit.
    has_deferred_commit: bool,
    last_commit: LastCommit,
    /// The first command that the machine has got since this runner has last seen it commit.
    first_uncommitted: Option<LogIndex>,
    /// Where an earlier run of a machine on disk has failed. No commands share a commit up to there, so that a second failure names the
    /// command that causes it, and so that commands pass which were only too large together.
    commits_alone_through: LogIndex,
    /// The [refusal](super::OnDisk::refused_migration) of which the node knows.
    refused_migration: Option<Box<str>>,
    limit: Option<Box<ApplyLimit>>,
    notes: Option<Box<super::NoteWriter>>,
    /// Set when the state machine must not be used any more. Every later caller gets this error.
    pub(super) halted: Option<Failure>,
    pub(super) feedback: MachineReportRecipients,
    pub(super) clock: Clock,
    apply_times: Arc<Histogram>,
    pub(super) waiters: Waiters,
    read_threads: Option<Box<ReadThreads<S>>>,
    /// Declared after `machine`, because fields are dropped in the order of their declaration. So the channel that tells
    /// whether the state machine exists closes only when it no longer does.
    pub(super) publisher: ViewPublisher<S>,
}

impl<S: StateMachine> MachineRunner<S> {
    pub(super) fn new(mut machine: S, views: Arc<Views<S>>, parts: MachineActorSetup) -> Self {
        let MachineActorSetup { owner, covered, sessions, stored, snapshots, saves_here, feedback, clock, .. } = parts;
        let (time_ms, version) = sessions.time_and_version();
        let gaps = sessions.lock().gaps.clone();
        let history = sessions.lock().history;
        if !saves_here && S::loader_of_new_state().is_some() {
            snapshots.preload_with(saving::preload::<S>);
        }
        let mut limit = parts.limit;
        limit.iter_mut().for_each(|limit| limit.attach(&parts.exists));
        if let Some(disk) = machine.on_disk() {
            disk.report_damage_to(damage_reporter(&feedback));
        }
        let is_on_disk = machine.on_disk().is_some();
        let failed_at = limit.as_ref().and_then(|limit| limit.stop_index()).filter(|_| is_on_disk);
        Self {
            read_threads: machine.reader().filter(|_| !saves_here).map(|reader| Box::new(ReadThreads::new(reader))),
            variants: VariantRecorder::new(
                sessions.clone(),
                machine.version(),
                ProbeDecoder::of((const { S::HOOKS.command_decoder })(&machine)),
            ),
            needs: Needs::default(),
            had_commands_at_raise: false,
            ends_replay: false,
            undecodable: None,
            watch: guarded::Watch::of(&parts.guard),
            diverged: parts.guard.divergence().map(|entry| entry.failure(true)),
            is_unchecked: parts.guard.starts_unchecked(),
            guard: Some(parts.guard),
            has_halted_for_repair: false,
            halts_at_panic: parts.halts_at_panic,
            handlers: None,
            commits_each_command: machine.on_disk().is_some_and(|disk| disk.commits_each_command()),
            is_on_disk,
            has_deferred_commit: false,
            last_commit: if is_on_disk { LastCommit::tracked() } else { LastCommit::default() },
            first_uncommitted: None,
            commits_alone_through: failed_at.unwrap_or(LogIndex::ZERO),
            refused_migration: None,
            limit,
            notes: parts.notes,
            owner,
            machine,
            covered,
            sessions,
            time_ms,
            version,
            stored,
            gaps,
            history,
            backlog: parts.backlog,
            has_backlog: false,
            published_time_ms: 0,
            snapshots,
            saves_here,
            halted: None,
            feedback,
            clock,
            apply_times: parts.apply_times,
            waiters: Waiters::new(),
            publisher: ViewPublisher::new(views, parts.exists),
        }
    }

    fn applied(&self) -> LogIndex {
        self.covered.position.index
    }

    /// Returns a value that makes a group that stops wait until it is dropped, as for the state machine itself.
    pub(super) fn existence_guard(&self) -> impl Send + use<S> {
        self.publisher.existence_guard()
    }

    fn follow_loaded_sessions(&mut self) {
        self.variants.reset();
        (self.time_ms, self.version) = self.sessions.time_and_version();
        self.gaps = self.sessions.lock().gaps.clone();
        self.history = self.sessions.lock().history;
    }

    pub(super) fn query_context(&self) -> QueryContext {
        let mut ctx = QueryContext::new(self.applied(), Duration::from_millis(self.time_ms), self.version.commands);
        ctx.history = self.history;
        ctx.with_revision(self.version.revision)
    }

    /// Applies the entries in order, and stops at the first one that cannot be applied. A panic in the user's code
    /// propagates to the caller.
    fn apply(&mut self, entries: &Entries, replies: &mut BatchReplies<S>) -> Result<(), HaltReason> {
        // Skip earlier entries. A state machine on disk or a loaded snapshot already contains them, or they were sent
        // twice.
        let next = self.applied().next();
        let rest = (entries.first_index() != Some(next)).then(|| entries.range(next, LogIndex::new(u64::MAX)));
        for run in rest.as_ref().unwrap_or(entries).runs() {
            let mut position = run.first();
            match run {
                SameTermRun::Commands(_, commands) => {
                    for command in commands.iter() {
                        let before = std::mem::replace(&mut self.covered.position, position);
                        if let Err(halt) = self.apply_command(position, command, replies) {
                            // This entry was not applied, so do not report it as applied.
                            self.covered.position = before;
                            return Err(halt);
                        }
                        position.index = position.index.next();
                    }
                }
                // The state machine does not see no-ops. They only matter to the log.
                SameTermRun::Noop(_) => self.covered.position = position,
                // The state machine does not see configurations either, but a snapshot has to contain the members.
                SameTermRun::Configuration(_, configuration) => {
                    self.covered.position = position;
                    self.covered.configuration.clone_from(configuration);
                    self.covered.configured_at = position;
                }
            }
        }
        Ok(())
    }

    fn apply_command(
        &mut self,
        position: LogPosition,
        command: &[u8],
        replies: &mut BatchReplies<S>,
    ) -> Result<(), HaltReason> {
        let poison = |error: String| HaltReason::undecodable(position.index, error);
        if let Some((version, history)) = command::version_in_entry(command) {
            return self.raise_versions(version, history).map_err(poison);
        }
        let Some(framed) = command::parse(command) else {
            return match (super::purge::index_in_entry(command), repair::source_in_entry(command)) {
                (Some(through), _) => self.apply_purge(through).map_err(HaltReason::Failed),
                (None, Some(source)) => self.apply_repair(position.index, source),
                (None, None) => match mark::split(command) {
                    Some(parts) => self.apply_marked(position, parts, replies),
                    None => self.apply_preamble(position.index, command),
                },
            };
        };
        // Log time is 0 before the first entry with a time stamp. Later, an initial state would undo commands.
        if self.time_ms == 0 {
            self.adopt_initial_state(command).map_err(poison)?;
        }
        // Decode the command from the log's bytes even on the node that encoded it. If the encoding loses something,
        // all members then still apply the same command.
        let entry = command;
        if self.handlers.as_mut().is_some_and(|it| !it.begin_command(position.index, entry, type_name::<S>())) {
            return Ok(());
        }
        let command = framed.command.map(|stored| self.decode(position.index, stored)).transpose().map_err(poison)?;
        if let Some((_, stamp)) = &framed.once {
            self.time_ms = self.time_ms.max(stamp.time_ms);
        }
        let outcome = match (framed.once, command) {
            (None, Some(command)) => CommandOutcome::Response(self.apply_to_machine(position, command)?, None),
            (Some((once, stamp)), Some(command)) => {
                self.apply_deduplicated(&once, stamp, position, command, replies.has_callers())?
            }
            (Some((once, stamp)), None) => match (self.sessions.keep_alive(&once, stamp), command::keyed::parse(entry))
            {
                (_, Some(keyed)) => self.apply_keyed(position, &keyed)?,
                (true, None) => CommandOutcome::KeptAlive(stamp),
                (false, None) => {
                    if once.client == command::CHECK {
                        self.begin_check()?;
                    } else if once.client == command::OWN_FIRST {
                        self.with_guard(|guard, _| guard.on_own_first_state());
                    }
                    CommandOutcome::Failed(Failure::SessionExpired)
                }
            },
            (None, None) => return Err(poison("neither a command nor a session".to_owned())),
        };
        if position.index <= self.commits_alone_through {
            self.commit().map_err(HaltReason::Failed)?;
        } else if self.commits_each_command && framed.command.is_some() {
            self.commit_or_defer().map_err(HaltReason::Failed)?;
        }
        if self.watch.traces_commands {
            self.trace_command(entry)?;
        }
        replies.reply_to(position.index, outcome);
        Ok(())
    }

    /// Answers the next caller, unless it has a plain query. Returns that one.
    fn take_plain_query(&self, ctx: &QueryContext, callers: &mut AnswerSink) -> Option<S::Query> {
        if let Some(query) = callers.next_observed_query() {
            match run_encoded_query(&self.machine, (ctx, &self.gaps), &query, 0)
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

    fn apply_to_machine(&mut self, position: LogPosition, command: S::Command) -> Result<S::Response, HaltReason> {
        self.variants.record(&command);
        self.first_uncommitted.get_or_insert(position.index);
        let mut ctx = ApplyContext::new(position, Duration::from_millis(self.time_ms), self.version.commands);
        ctx.revision = self.version.revision;
        ctx.nesting.variants = Some(&mut self.variants);
        ctx.nesting.handlers = self.handlers.as_deref_mut();
        ctx.history = self.history;
        self.is_unchecked = true;
        let span = self.watch.enter_span(self.owner.group, position.index);
        let response = self.machine.apply(&mut ctx, command);
        drop(span);
        self.needs.add(Needs(*ctx.needs.get_mut()));
        match ctx.nesting.failed {
            None => Ok(response),
            Some(source) => Err(HaltReason::of_apply(position.index, source)),
        }
    }

    /// Applies a command of a session, unless it was applied before. `is_awaited`: whether a caller may wait for it.
    fn apply_deduplicated(
        &mut self,
        once: &SessionHeader<'_>,
        stamp: LeaderStamp,
        position: LogPosition,
        command: S::Command,
        is_awaited: bool,
    ) -> Result<CommandOutcome<S>, HaltReason> {
        Ok(match self.sessions.look_up(once, stamp) {
            DuplicateCheck::New => {
                let mut response = self.apply_to_machine(position, command)?;
                let answer = encode_response::<S>(&mut response);
                let for_caller = answer.as_ref().ok().filter(|_| is_awaited).cloned();
                // An answer that cannot be encoded cannot be repeated. A client that retries is told that the outcome
                // is unknown.
                let answer = bytes_to_remember(&mut response, answer);
                let mut sessions = self.sessions.lock();
                sessions.remember(once.client, once.sequence, answer);
                self.needs.add(Needs::rules_of(sessions.wanted_revision()));
                if once.is_ordered() {
                    self.needs.add(Needs::ORDERED_CALLS);
                }
                CommandOutcome::Response(response, for_caller)
            }
            DuplicateCheck::Answered(answer) => CommandOutcome::repeated(&answer, Failure::Unknown),
            DuplicateCheck::Forgotten => CommandOutcome::Failed(Failure::SessionExpired),
        })
    }

    /// Lets the entries through `applied` become visible. Stops the group and returns `false` if they must not.
    fn advance_limit(&mut self, applied: LogPosition) -> bool {
        let advanced = self.limit.as_mut().map_or(Ok(()), |limit| limit.advance(applied));
        advanced.map_err(|error| self.stop(StopReason::Log(Arc::new(error)))).is_ok()
    }

    fn record_stop(&mut self, index: LogIndex, reason: &str) {
        self.limit.iter_mut().for_each(|limit| limit.record_stop(index, reason));
    }

    fn report(&mut self) -> Applied {
        Applied {
            through: self.applied(),
            time_ms: self.time_ms,
            version: self.version,
            needs: self.needs,
            had_commands_at_raise: self.had_commands_at_raise,
            ends_replay: std::mem::take(&mut self.ends_replay),
            is_unchecked: self.is_unchecked,
            alarm_ms: alarm::deadline_ms(&self.machine, &self.query_context()),
        }
    }

    /// Stops the group because the state machine's own storage failed.
    pub(super) fn fail(&mut self, error: MachineError) {
        tracing::error!(%error, "the state machine cannot go on; this group stops");
        self.stop(StopReason::Machine(Arc::new(error)));
    }

    pub(super) fn stop(&mut self, reason: StopReason) {
        let failure = Failure::NodeStopped { reason: reason.clone(), maybe_applied: true };
        self.halt(failure, StateMachineStopped::Failed(reason));
    }

    /// Stops using the state machine for good.
    pub(super) fn halt(&mut self, failure: Failure, news: StateMachineStopped) {
        self.halted = Some(failure);
        self.publisher.withdraw();
        self.waiters.interrupt();
        self.feedback.stopped.do_send(news);
    }
}

impl<S: StateMachine> TypeErasedMachine for MachineRunner<S> {
    fn publish_view(&mut self) {
        self.report_refused_migration();
        if self.diverged.is_some() || self.is_unproven() {
            return self.publisher.withdraw();
        }
        let ctx = self.query_context();
        self.publisher.publish(&self.machine, ctx);
        let mut backlog = super::Backlog::default();
        (const { S::HOOKS.report_backlog })(&self.machine, &ctx, &mut backlog);
        let have_keys_aged = std::mem::replace(&mut self.published_time_ms, self.time_ms) != self.time_ms
            && self.sessions.lock().has_keys();
        if (std::mem::replace(&mut self.has_backlog, !backlog.is_empty()) || self.has_backlog || have_keys_aged)
            && let Some(shared) = &self.backlog
        {
            shared.publish(backlog, &ctx);
        }
    }

    fn apply_limit(&mut self) -> Option<&mut ApplyLimit> {
        self.limit.as_deref_mut()
    }

    fn note_rehearsal(&mut self) -> Option<super::apply_note::HandlerNotes> {
        self.notes.as_mut()?.begin_rehearsal(self.clock.now(), &self.snapshots)
    }

    fn prefetch(&self) {
        prefetch::value(self);
    }

    fn prefetch_indirect(&self) {
        prefetch::value(&*self.sessions.0);
        prefetch::value(&self.publisher.views.is_read);
        prefetch::value(&*self.apply_times);
    }

    fn waiters(&mut self) -> &mut Waiters {
        &mut self.waiters
    }

    fn check_waiters(&mut self) -> Time {
        if self.is_unproven() {
            return Time::NEVER;
        }
        let ctx = self.query_context();
        let has_topics = self.machine.changed_topics().is_some();
        let observe = |query: &[u8], seen| run_encoded_query(&self.machine, (&ctx, &self.gaps), query, seen);
        self.waiters.check(ctx.index(), &self.clock, &observe, &|query| {
            if has_topics { topic_of(&self.machine, query) } else { None }
        })
    }

    fn due_alarm(&self, time: Duration) -> Option<DueAlarm> {
        alarm::due_alarm(&self.machine, &self.query_context(), time)
    }

    fn publish_missing_view(&mut self) {
        if !self.publisher.has_view() && self.halted.is_none() {
            self.publish_view();
        }
    }

    fn apply_and_answer(&mut self, apply: Apply) -> Option<Applied> {
        self.apply_batch(apply)
    }

    fn answer_queries(&mut self, callers: &mut AnswerSink) {
        let ctx = self.query_context();
        if let Some(threads) = &self.read_threads {
            for mut caller in callers.take_each() {
                if let Some(query) = self.take_plain_query(&ctx, &mut caller.sink) {
                    threads.answer(query, caller, self.existence_guard());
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
            match run_query(|| self.machine.query_at(&ctx, query)) {
                Ok(answer) => callers.answer::<ReadRequests<S>>(answer),
                Err(failure) => callers.fail_next(&failure),
            }
        }
    }

    fn begin_snapshot(&mut self, in_memory: Option<SnapshotStore>) -> Result<SnapshotFuture, SnapshotError> {
        self.start_saving(in_memory)
    }

    fn stream_snapshot(&mut self, guard: Box<dyn Send>) -> Result<StreamedSnapshot, SnapshotError> {
        self.start_streaming(guard)
    }

    fn restore(&mut self, received: ReceivedSnapshot) -> Result<LogPosition, StopReason> {
        self.adopt(received)
    }

    fn restored(&mut self, outcome: Result<LogPosition, StopReason>) {
        match outcome {
            Ok(position) if !self.advance_limit(position) => {}
            Ok(position) => {
                self.halted = None;
                self.undecodable = None;
                self.on_state_replaced();
                self.follow_loaded_sessions();
                self.waiters.state_replaced();
                self.publish_view();
                self.feedback.restored(position);
            }
            Err(reason) => self.stop(reason),
        }
    }

    fn erase_deleted(&mut self) -> std::io::Result<()> {
        self.erase_files()
    }

    fn halt_reason(&self) -> Option<&Failure> {
        self.halted.as_ref()
    }

    fn refusal(&self) -> Option<&Failure> {
        self.halted.as_ref().or(self.diverged.as_ref())
    }

    fn on_verdict(&mut self, index: LogIndex, verdict: Verdict) {
        self.follow_verdict(index, verdict);
    }

    fn resume(&mut self, index: LogIndex) {
        self.pass_repair(index);
    }

    fn freeze_at_stop(&mut self) -> Option<SaveAtStop> {
        self.halted.is_none().then(|| self.with_guard(|guard, machine| guard.freeze_at_stop(machine)))?
    }

    fn fork(&self) -> Option<Box<dyn Fork>> {
        self.new_fork()
    }

    fn digest(&self) -> Digest {
        Digest::of_machine(&self.machine)
    }

    fn stop_group(&mut self, reason: StopReason) {
        self.stop(reason);
    }
}

fn damage_reporter(feedback: &MachineReportRecipients) -> DamageReporter {
    let node = feedback.stopped.clone();
    DamageReporter(Arc::new(move |error| {
        node.do_send(StateMachineStopped::Failed(StopReason::Machine(Arc::new(error))))
    }))
}
