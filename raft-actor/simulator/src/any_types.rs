//! The door between the user's types and the [`Engine`](crate::event_loop::Engine). One simulation has one type of state machine, so
//! each value that the engine hands back has the type that is expected here.

use std::any::Any;
use std::marker::PhantomData;
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use raft_actor::handle::PendingRead;
use raft_actor::internal::disk::Disk;
use raft_actor::{
    GroupError, GroupId, GroupOptions, HostBuilder, LogIndex, NodeId, QueryContext, RaftAdmin, RaftHandle, RaftHost,
    StartError, StateMachine, WriteError,
};

use crate::builds::OtherMachine;
use crate::checker::Verdict;
use crate::client_sessions::SessionCommand;
use crate::clients::{AttemptResult, ClientOutcome, RequestFuture};
use crate::durable::applied_on_disk;
use crate::invariant_checks::{ClusterChecks, StateHashes};
use crate::observed_machine::{CommandWithRequestId, IndexedValue, MachineFactory, ObservedMachine, ObservedQuery};
use crate::oracle::{Oracle, ReportedOutcome};
use crate::replay::{RecordedAnswer, ReplayChecker};
use crate::responses::RecentResponses;
use crate::stable_hash::hash_of;
use crate::{EndedRequest, Outcome, Request, SimRng, StartedRequest, Workload};

const SAME_TYPE: &str = "a simulation has one type of state machine";

pub(crate) fn typed<T: Any>(value: &dyn Any) -> &T {
    value.downcast_ref().expect(SAME_TYPE)
}

pub(crate) fn typed_outcome<S: StateMachine>(outcome: &ClientOutcome) -> Outcome<&S::Response, &S::Answer> {
    match outcome {
        Outcome::Applied(told) => Outcome::Applied(typed(&*told.value)),
        Outcome::Answered(told) => Outcome::Answered(typed(&*told.value)),
        Outcome::Failed => Outcome::Failed,
        Outcome::Unknown => Outcome::Unknown,
    }
}

/// A [`Request`] for any state machine.
pub(crate) struct AnyRequest {
    pub(crate) kind: Request<(), ()>,
    whole: Box<dyn Any>,
}

impl AnyRequest {
    pub(crate) fn of<S: StateMachine>(request: Request<S::Command, S::Query>) -> Self {
        let kind = match request {
            Request::Write(_) => Request::Write(()),
            Request::Read(_) => Request::Read(()),
            Request::ReadLease(_) => Request::ReadLease(()),
            Request::ReadLocal(_) => Request::ReadLocal(()),
        };
        Self { kind, whole: Box::new(request) }
    }
}

/// Which member a state machine belongs to, and how it is checked; see [`ObservedMachine::new`].
pub(crate) struct MachinePlace {
    pub(crate) member: (GroupId, NodeId),
    pub(crate) run: u64,
    pub(crate) checks: ClusterChecks,
    pub(crate) saves_alike: bool,
}

/// Any [`MachineFactory`].
pub(crate) trait MachineType: Send {
    fn is_on_disk(&self) -> bool;
    fn needs_dates(&self) -> bool;
    fn applied_on(&self, disk: &Arc<dyn Disk>) -> LogIndex;
    fn new_replay(&self) -> Box<dyn AnyReplay>;
    /// `build` is an [`OtherMachine`]. `version` gets the state machine's own version, and may return another.
    fn open_observed(
        &self,
        disk: &Arc<dyn Disk>,
        build: Option<&dyn Any>,
        place: MachinePlace,
        version: &mut dyn FnMut(u32) -> Option<u32>,
    ) -> Box<dyn AnyMachine>;
}

impl<S: StateMachine> MachineType for MachineFactory<S> {
    fn is_on_disk(&self) -> bool {
        matches!(self, Self::OnDisk(_))
    }

    fn needs_dates(&self) -> bool {
        S::needs_date_and_random()
    }

    fn applied_on(&self, disk: &Arc<dyn Disk>) -> LogIndex {
        applied_on_disk(&mut self.open(disk))
    }

    fn new_replay(&self) -> Box<dyn AnyReplay> {
        Box::new(ReplayChecker::with_factory(*self))
    }

    fn open_observed(
        &self,
        disk: &Arc<dyn Disk>,
        build: Option<&dyn Any>,
        place: MachinePlace,
        version: &mut dyn FnMut(u32) -> Option<u32>,
    ) -> Box<dyn AnyMachine> {
        let build = build.map(typed::<OtherMachine<S>>).copied();
        let machine = build.map_or_else(|| self.open(disk), |(create, _)| create());
        let version = version(machine.version());
        let observed = ObservedMachine::new(machine, place.member, place.run, place.checks, place.saves_alike);
        Box::new(observed.with_version(version).with_decoder(build.map(|(_, decoder)| decoder)))
    }
}

/// A state machine that does not run yet.
pub(crate) trait AnyMachine {
    fn start(self: Box<Self>, host: HostBuilder) -> LocalBoxFuture<'static, Result<Handle, StartError>>;
    fn start_group(
        self: Box<Self>,
        host: &RaftHost,
        group: GroupId,
        options: GroupOptions,
        is_new: bool,
    ) -> LocalBoxFuture<'_, Result<Handle, GroupError>>;
}

impl<S: StateMachine> AnyMachine for ObservedMachine<S> {
    fn start(self: Box<Self>, host: HostBuilder) -> LocalBoxFuture<'static, Result<Handle, StartError>> {
        Box::pin(async move { host.start(*self).await.map(Handle::of) })
    }

    fn start_group(
        self: Box<Self>,
        host: &RaftHost,
        group: GroupId,
        options: GroupOptions,
        is_new: bool,
    ) -> LocalBoxFuture<'_, Result<Handle, GroupError>> {
        Box::pin(async move {
            let started = if is_new {
                host.create_group(group, *self, options).await
            } else {
                host.open_group(group, *self, options).await
            };
            started.map(Handle::of)
        })
    }
}

/// The handle of a member.
#[derive(Clone)]
pub(crate) struct Handle {
    admin: Rc<RaftAdmin>,
    pub(crate) typed: Rc<dyn AnyHandle>,
}

impl Handle {
    fn of<S: StateMachine>(handle: RaftHandle<ObservedMachine<S>>) -> Self {
        Self { admin: Rc::new(handle.admin()), typed: Rc::new(handle) }
    }
}

impl Deref for Handle {
    type Target = RaftAdmin;

    fn deref(&self) -> &RaftAdmin {
        &self.admin
    }
}

/// Any [`RaftHandle`].
pub(crate) trait AnyHandle: Any {
    fn send(&self, timeout: Duration, request: u64, number: Option<&SessionCommand>, what: AnyRequest)
    -> RequestFuture;
}

impl<S: StateMachine> AnyHandle for RaftHandle<ObservedMachine<S>> {
    fn send(
        &self,
        timeout: Duration,
        request: u64,
        number: Option<&SessionCommand>,
        what: AnyRequest,
    ) -> RequestFuture {
        let handle = self.with_timeout(timeout);
        match (*what.whole.downcast::<Request<S::Command, S::Query>>().expect(SAME_TYPE), number) {
            (Request::Write(command), None) => {
                let pending = handle.write(CommandWithRequestId::new(request, command));
                Box::pin(async move { pending.await.map_or_else(write_outcome, applied_result) })
            }
            (Request::Write(command), Some(number)) => {
                let pending = handle.write_sequenced(number.sequence(), CommandWithRequestId::new(request, command));
                Box::pin(async move { pending.await.map_or_else(write_outcome, applied_result) })
            }
            (Request::Read(query), _) => read_future::<S>(handle.read(ObservedQuery::Read(query))),
            (Request::ReadLease(query), _) => read_future::<S>(handle.read_lease(ObservedQuery::Read(query))),
            (Request::ReadLocal(query), _) => read_future::<S>(handle.read_local(ObservedQuery::Read(query))),
        }
    }
}

fn applied_result<R: Any>(response: IndexedValue<R>) -> AttemptResult {
    (Outcome::Applied(response.erased()), false)
}

fn write_outcome(error: WriteError) -> AttemptResult {
    let outcome = if error.maybe_applied() { Outcome::Unknown } else { Outcome::Failed };
    (outcome, matches!(error, WriteError::SessionExpired { .. }))
}

fn read_future<S: StateMachine>(pending: PendingRead<ObservedMachine<S>>) -> RequestFuture {
    // A read changes nothing, so a failed one certainly had no effect.
    Box::pin(async move { (pending.await.map_or(Outcome::Failed, |answer| Outcome::Answered(answer.erased())), false) })
}

/// Any [`ReplayChecker`].
pub(crate) trait AnyReplay: Any {
    fn restart(&mut self, end: LogIndex);
    fn called(&mut self, request: u64, what: &AnyRequest);
    fn pending_request(&self, request: u64) -> Option<AnyRequest>;
    fn follow(&mut self, oracle: &Oracle, responses: &RecentResponses) -> Verdict;
    fn answered(&mut self, request: u64, at: (LogIndex, QueryContext), answer: &dyn Any) -> Verdict;
    fn unanswered(&mut self, request: u64, may_still_happen: bool);
    fn defer_answer_check(&mut self, index: LogIndex, answered: RecordedAnswer);
    fn finish(&self, oracle: &Oracle, states: &StateHashes) -> Verdict;
    /// Returns the deadline of the latest state's alarm, and the time until then.
    fn next_alarm(&self, oracle: &Oracle) -> Option<(Duration, Duration)>;
    /// Returns an outcome as the [`Oracle`] takes it.
    fn report(&self, at: LogIndex, told: &ClientOutcome) -> ReportedOutcome;
}

impl<S: StateMachine> AnyReplay for ReplayChecker<S> {
    fn restart(&mut self, end: LogIndex) {
        self.restart(end);
    }

    fn called(&mut self, request: u64, what: &AnyRequest) {
        self.called(request, typed(&*what.whole));
    }

    fn pending_request(&self, request: u64) -> Option<AnyRequest> {
        self.pending_request(request).map(AnyRequest::of::<S>)
    }

    fn follow(&mut self, oracle: &Oracle, responses: &RecentResponses) -> Verdict {
        self.follow(oracle, responses)
    }

    fn answered(&mut self, request: u64, at: (LogIndex, QueryContext), answer: &dyn Any) -> Verdict {
        self.answered(request, at, typed(answer))
    }

    fn unanswered(&mut self, request: u64, may_still_happen: bool) {
        self.unanswered(request, may_still_happen);
    }

    fn defer_answer_check(&mut self, index: LogIndex, answered: RecordedAnswer) {
        self.defer_answer_check(index, answered);
    }

    fn finish(&self, oracle: &Oracle, states: &StateHashes) -> Verdict {
        self.finish(oracle, states)
    }

    fn next_alarm(&self, oracle: &Oracle) -> Option<(Duration, Duration)> {
        let (state, ctx) = self.state(oracle)?;
        state.alarm(&ctx).map(|(deadline, _)| (deadline, deadline.saturating_sub(ctx.time())))
    }

    fn report(&self, at: LogIndex, told: &ClientOutcome) -> ReportedOutcome {
        match typed_outcome::<S>(told) {
            Outcome::Applied(response) => ReportedOutcome::Done { index: at, answer: hash_of(response) },
            Outcome::Answered(answer) => ReportedOutcome::Done { index: at, answer: hash_of(answer) },
            Outcome::Failed => ReportedOutcome::Failed,
            Outcome::Unknown => ReportedOutcome::Unknown,
        }
    }
}

/// What a [`StartedRequest`] and an [`EndedRequest`] share.
pub(crate) struct RequestInfo {
    pub(crate) request: u64,
    pub(crate) group: GroupId,
    pub(crate) client: usize,
    pub(crate) node: NodeId,
    pub(crate) at_us: u64,
}

pub(crate) struct TypedWorkload<S, W>(pub(crate) W, pub(crate) PhantomData<S>);

/// Any [`Workload`].
pub(crate) trait AnyWorkload: Send {
    fn next(&mut self, client: usize, chance: &mut SimRng) -> AnyRequest;
    fn called(&mut self, info: RequestInfo, what: &AnyRequest);
    fn returned(&mut self, info: RequestInfo, index: Option<LogIndex>, outcome: &ClientOutcome) -> Result<(), String>;
    fn finished(&mut self) -> Result<(), String>;
}

impl<S: StateMachine, W: Workload<S> + Send> AnyWorkload for TypedWorkload<S, W> {
    fn next(&mut self, client: usize, chance: &mut SimRng) -> AnyRequest {
        AnyRequest::of::<S>(self.0.next(client, chance))
    }

    fn called(&mut self, info: RequestInfo, what: &AnyRequest) {
        let RequestInfo { request, group, client, node, at_us } = info;
        self.0.called(&StartedRequest { request, group, client, node, at_us, what: typed(&*what.whole) });
    }

    fn returned(&mut self, info: RequestInfo, index: Option<LogIndex>, outcome: &ClientOutcome) -> Result<(), String> {
        let RequestInfo { request, group, client, node, at_us } = info;
        self.0.returned(&EndedRequest {
            request,
            group,
            client,
            node,
            at_us,
            index,
            outcome: typed_outcome::<S>(outcome),
        })
    }

    fn finished(&mut self) -> Result<(), String> {
        self.0.finished()
    }
}
