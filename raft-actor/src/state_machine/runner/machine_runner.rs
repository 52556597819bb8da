//! A state machine with its parts, and what it reports to its node.

use std::sync::Arc;

use raft_actor_core::{LogIndex, LogPosition};

use super::messages::{Applied, MachineReportRecipients, StateMachineStopped};
use super::service_state::ServiceState;
use super::setup::MachineActorSetup;
use super::setup::OwnDuty;
use super::state::{MachineState, Rollbacks};
use crate::callers::{Fault, FaultCause, StopReason};
use crate::clock::Clock;
use crate::latency::Histogram;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::needs::Needs;
use crate::state_machine::api::on_disk::{DamageReporter, MachineError};
use crate::state_machine::api::variants::{ProbeDecoder, VariantRecorder};
use crate::state_machine::parts::apply_limit::ApplyLimit;
use crate::state_machine::parts::apply_note::NoteWriter;
use crate::state_machine::parts::backlog::BacklogPublisher;
use crate::state_machine::parts::disk_commits::DiskCommits;
use crate::state_machine::parts::guard::GuardLink;
use crate::state_machine::parts::handler_times::{HandlerTimes, Recording};
use crate::state_machine::parts::read_threads::ReadThreads;
use crate::state_machine::parts::sessions::CachedSessions;
use crate::state_machine::parts::slow_clones::SlowClones;
use crate::state_machine::parts::supervision::Supervision;
use crate::state_machine::parts::views::{ViewPublisher, Views};
use crate::state_machine::parts::waiters::Waiters;
use crate::state_machine::parts::{alarm, saving};

/// Applies entries to the user's state machine, and answers queries from it.
pub(crate) struct MachineRunner<S: StateMachine> {
    pub(super) state: MachineState<S>,
    pub(super) service: ServiceState,
    pub(super) duty: OwnDuty,
    pub(super) guard: GuardLink,
    pub(super) supervision: Supervision,
    pub(super) limit: Option<Box<ApplyLimit>>,
    pub(super) notes: Option<Box<NoteWriter>>,
    pub(super) backlog: BacklogPublisher,
    pub(super) news: NewsForNode,
    pub(super) feedback: MachineReportRecipients,
    pub(super) clock: Clock,
    pub(super) apply_times: Arc<Histogram>,
    /// `None` in a fork and in a recovery.
    pub(super) handler_times: Option<Arc<HandlerTimes>>,
    /// See [`MachineActorSetup::saves_here`].
    pub(super) saves_here: bool,
    pub(super) waiters: Waiters,
    pub(super) read_threads: Option<Box<ReadThreads<S>>>,
    /// Declared last, because fields are dropped in the order of their declaration. So the channel that tells whether the state machine
    /// exists closes only when it no longer does.
    pub(super) publisher: ViewPublisher<S>,
}

/// What the node has to learn of the applied entries, and the state does not show.
#[derive(Default)]
pub(super) struct NewsForNode {
    /// See [`Applied::needs`].
    pub(super) needs: Needs,
    /// See [`Applied::had_commands_at_raise`].
    pub(super) had_commands_at_raise: bool,
    /// See [`Applied::ends_replay`].
    pub(super) ends_replay: bool,
    /// The [refusal](crate::OnDisk::refused_migration) of which the node already knows.
    pub(super) refused_migration: Option<Box<str>>,
}

impl<S: StateMachine> MachineRunner<S> {
    pub(crate) fn new(mut machine: S, views: Arc<Views<S>>, setup: MachineActorSetup) -> Self {
        let MachineActorSetup { owner, covered, stored, snapshots, saves_here, feedback, clock, mut limit, .. } = setup;
        if !saves_here && S::loader_of_new_state().is_some() {
            snapshots.preload_with(saving::preload::<S>);
        }
        if let Some(limit) = &mut limit {
            limit.attach(&setup.exists);
        }
        if let Some(disk) = machine.on_disk() {
            disk.report_damage_to(damage_reporter(&feedback));
        }
        let read_threads = match machine.reader() {
            Some(reader) if !saves_here => Some(Box::new(ReadThreads::new(reader))),
            Some(_) | None => None,
        };
        let sessions = CachedSessions::new(setup.sessions);
        let decoder = ProbeDecoder::of((const { S::HOOKS.command_decoder })(&machine));
        let variants = VariantRecorder::new(sessions.shared().variants(), machine.version(), decoder);
        let group = owner.group;
        let failed_at = limit.as_ref().and_then(|limit| limit.stop_index());
        let commits = DiskCommits::new(machine.on_disk(), owner, stored, failed_at);
        if let Some(times) = &setup.handler_times {
            views.handler_times.get_or_init(|| Arc::clone(times));
        }
        let publisher = ViewPublisher::new(views, setup.exists);
        let exists = publisher.existence_guard();
        let service = match (setup.standby, setup.guard.loss()) {
            (Some(progress), _) => ServiceState::Standby(Box::new(progress)),
            (None, Some(loss)) => ServiceState::stopped_at(loss),
            (None, None) => ServiceState::running(setup.guard.divergence()),
        };
        Self {
            state: MachineState {
                machine,
                covered,
                sessions,
                variants,
                commits,
                snapshots,
                exists,
                rollbacks: Rollbacks::default(),
                slow_clones: Box::new(SlowClones::new(clock.clone())),
            },
            service,
            duty: setup.duty,
            guard: GuardLink::new(setup.guard, group),
            supervision: Supervision::new(setup.halts_at_panic),
            limit,
            notes: setup.notes,
            backlog: BacklogPublisher::new(setup.backlog),
            news: NewsForNode::default(),
            feedback,
            clock,
            apply_times: setup.apply_times,
            handler_times: setup.handler_times,
            saves_here,
            waiters: Waiters::new(),
            read_threads,
            publisher,
        }
    }

    pub(super) fn applied(&self) -> LogIndex {
        self.state.applied()
    }

    /// Lets the handlers that run on this thread count in the metrics.
    pub(super) fn record_handlers(&self) -> Option<Recording> {
        self.handler_times.as_ref().map(HandlerTimes::record_on_this_thread)
    }

    /// Returns whether the state comes from a replay that may yet turn out wrong. It must then be neither shown nor saved.
    pub(super) fn is_unproven(&self) -> bool {
        self.guard.is_unproven(self.applied()) || self.is_in_accepted_replay()
    }

    /// Lets the entries through `applied` become visible. Stops the group and returns `false` if they must not.
    pub(super) fn advance_limit(&mut self, applied: LogPosition) -> bool {
        let advanced = self.limit.as_mut().map_or(Ok(()), |limit| limit.advance(applied));
        advanced.map_err(|error| self.stop(StopReason::Log(Arc::new(error)))).is_ok()
    }

    /// Records for a recovery that the state machine has failed at this entry.
    pub(super) fn record_stop(&mut self, index: LogIndex, reason: &str) {
        if let Some(limit) = &mut self.limit {
            limit.record_stop(index, reason);
        }
    }

    pub(super) fn report(&mut self) -> Applied {
        let has_preamble_ended_replay = std::mem::take(&mut self.news.ends_replay);
        let has_command_ended_replay = std::mem::take(&mut self.state.rollbacks.ends_replay);
        let has_guard_ended_replay = self.guard.take_ends_replay();
        Applied {
            through: self.applied(),
            time_ms: self.state.sessions.time_ms(),
            version: self.state.sessions.versions(),
            needs: self.news.needs,
            had_commands_at_raise: self.news.had_commands_at_raise,
            ends_replay: has_preamble_ended_replay || has_command_ended_replay || has_guard_ended_replay,
            is_unchecked: self.guard.is_unchecked(),
            alarm_ms: alarm::deadline_ms(&self.state.machine, &self.state.query_context()),
            awaited_date_ms: alarm::awaited_date_ms(&self.state.machine, &self.state.query_context()),
        }
    }

    /// Applies nothing from this entry on. The member still votes and stores the log.
    pub(super) fn halt_at(&mut self, entry: Fault) {
        if entry.cause == FaultCause::Undecodable {
            self.record_stop(entry.index, &format!("the command cannot be decoded: {}", entry.reason));
        }
        let report = self.report();
        self.feedback.applied.do_send(report);
        self.stop_serving(ServiceState::stopped_at(entry.clone()));
        self.feedback.stopped.do_send(StateMachineStopped::Halted(entry));
    }

    /// Stops the group because the state machine's own storage failed.
    pub(super) fn fail(&mut self, error: MachineError) {
        crate::log::error!(%error, "the state machine cannot go on; this group stops");
        self.stop(StopReason::Machine(Arc::new(error)));
    }

    /// Stops the group on this node, and never uses the state machine again.
    pub(super) fn stop(&mut self, reason: StopReason) {
        self.stop_serving(ServiceState::Failed(Box::new(reason.clone())));
        self.feedback.stopped.do_send(StateMachineStopped::Failed(reason));
    }

    pub(super) fn stop_serving(&mut self, service: ServiceState) {
        self.service = service;
        self.publisher.withdraw();
        self.waiters.interrupt();
    }
}

fn damage_reporter(feedback: &MachineReportRecipients) -> DamageReporter {
    let node = feedback.stopped.clone();
    DamageReporter(Arc::new(move |error| {
        node.do_send(StateMachineStopped::Failed(StopReason::Machine(Arc::new(error))))
    }))
}
