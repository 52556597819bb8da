//! Tasks that run on every server beside its node: those of the user, workers of outboxes, and consumers of feeds.
//!
//! A task starts whenever its group starts on a server, and ends with it. So it meets every fault that the node meets.

use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use futures_util::future::LocalBoxFuture;
use raft_actor::RaftHandle;
use raft_actor::collections::{AskOutbox, FeedPage, OutboxStep};
use raft_actor::consensus::{GroupId, LogIndex, NodeId};
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::nested::ActorField;
use raft_actor::{QueryContext, StateMachine};
use serde::Serialize;

use super::checker::{RareSituationCounts, Verdict, Violation};
use super::cluster::SimCluster;
use super::event_loop::Engine;
use super::invariant_checks::ClusterChecks;
use super::invariant_checks::group_index;
use super::oracle::Oracle;
use super::replay::ReplayChecker;
use super::seeded_rng::SimRng;
use crate::any_types::{AnyReplay, Handle, typed};

mod client;
mod feed_consumers;
mod outbox_owner;
mod outbox_workers;
mod progress;

use client::LostWakeUpAudit;
pub use client::SimClient;
use outbox_owner::{Nested, Root};
use outbox_workers::OutboxWorkers;

/// How long after its deadline the leader may write an alarm, according to the manual.
const ALARM_LATENESS_MAX: Duration = Duration::from_millis(20);
/// After the faults, the simulation waits for alarms that are this near, and for this many of them.
const AWAITED_ALARMS: (Duration, usize) = (Duration::from_secs(10), 120);

/// Whether an outbox has messages that fail in every attempt.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum BadMessages {
    /// Attempts fail by chance, and workers drop the bad messages that are left.
    #[default]
    None,
    /// Most new messages are bad, and the others succeed.
    Arrive,
    /// The same holds, and each message that is bad by now has to be attempted again.
    Stay,
}

/// The tasks of one kind in one group, and what they have seen.
pub(super) trait ApplicationTasks<S> {
    /// Returns the task for a server on which the group has started.
    fn start(&self, client: SimClient<S>, chance: SimRng) -> LocalBoxFuture<'static, Verdict>
    where
        S: StateMachine;

    /// Returns what the tasks on these servers still have to do in this state.
    fn backlog(&self, _state: &S, _ctx: &QueryContext, _nodes: &[NodeId]) -> Option<&'static str> {
        None
    }

    fn set_bad_messages(&self, _phase: BadMessages) {}

    /// Compares what the tasks have seen with the log.
    fn check(&self, _replay: &ReplayChecker<S>, _oracle: &Oracle) -> Verdict
    where
        S: StateMachine,
    {
        Ok(())
    }

    /// A recovery or a restore has lost the end of the log. `has_replaced_commits`: whether a recovered node has
    /// kept entries in the places of others that were committed, so that their ids have two meanings.
    fn on_history_lost(&self, _has_replaced_commits: bool) {}

    fn count(&self, _situations: &mut RareSituationCounts) {}
}

/// What a [`SimClient`] is made of.
pub(super) struct ClientParts<'a> {
    handle: Handle,
    timeout: Duration,
    member: (GroupId, NodeId),
    checks: &'a ClusterChecks,
    audit: &'a Arc<LostWakeUpAudit>,
}

struct TypedTasks<S>(Box<dyn ApplicationTasks<S>>);

/// Any [`ApplicationTasks`].
pub(crate) trait AnyTasks {
    fn start(&self, client: &ClientParts<'_>, chance: SimRng) -> LocalBoxFuture<'static, Verdict>;
    fn backlog(&self, replay: &dyn AnyReplay, oracle: &Oracle, nodes: &[NodeId]) -> Option<&'static str>;
    fn set_bad_messages(&self, phase: BadMessages);
    fn check(&self, replay: &dyn AnyReplay, oracle: &Oracle) -> Verdict;
    fn on_history_lost(&self, has_replaced_commits: bool);
    fn count(&self, situations: &mut RareSituationCounts);
}

impl<S: StateMachine> AnyTasks for TypedTasks<S> {
    fn start(&self, client: &ClientParts<'_>, chance: SimRng) -> LocalBoxFuture<'static, Verdict> {
        let handle = typed::<RaftHandle<_>>(&*client.handle.typed).with_timeout(client.timeout);
        let checks = client.checks.clone();
        let audit = Arc::clone(client.audit);
        self.0.start(SimClient { handle, member: client.member, checks, audit }, chance)
    }

    fn backlog(&self, replay: &dyn AnyReplay, oracle: &Oracle, nodes: &[NodeId]) -> Option<&'static str> {
        let (state, ctx) = typed::<ReplayChecker<S>>(replay).state(oracle)?;
        self.0.backlog(state, &ctx, nodes)
    }

    fn set_bad_messages(&self, phase: BadMessages) {
        self.0.set_bad_messages(phase);
    }

    fn check(&self, replay: &dyn AnyReplay, oracle: &Oracle) -> Verdict {
        self.0.check(typed(replay), oracle)
    }

    fn on_history_lost(&self, has_replaced_commits: bool) {
        self.0.on_history_lost(has_replaced_commits);
    }

    fn count(&self, situations: &mut RareSituationCounts) {
        self.0.count(situations);
    }
}

pub(super) type ApplicationFactory = Arc<dyn Fn() -> Box<dyn AnyTasks> + Send + Sync>;

/// The applications of a group.
pub(super) struct Applications {
    pub(super) all: Vec<Box<dyn AnyTasks>>,
    audit: Arc<LostWakeUpAudit>,
}

impl Applications {
    pub(super) fn new(factories: &[ApplicationFactory]) -> Self {
        Self { all: factories.iter().map(|factory| factory()).collect(), audit: Arc::default() }
    }
}

struct UserTask<F>(F);

impl<S: StateMachine, F: Fn(SimClient<S>) -> T, T: Future<Output = Result<(), String>> + 'static> ApplicationTasks<S>
    for UserTask<F>
{
    fn start(&self, client: SimClient<S>, _: SimRng) -> LocalBoxFuture<'static, Verdict> {
        let node = Some(client.node());
        let task = self.0(client);
        Box::pin(async move { task.await.map_err(|what| Violation { invariant: "application", node, what }) })
    }
}

impl<S: StateMachine> SimCluster<S> {
    /// Runs your task on every server, each time that a group starts there. An error ends the simulation. The task may
    /// start actors, but it must take all time from [`RaftClient::sleep`](raft_actor::RaftClient::sleep), and must stop
    /// writing once the simulated clients have stopped.
    ///
    /// A task gets its server's address from `call_recipient` and `ask_recipient`, as in `tests/src/raft_sim/ordered_calls.rs`.
    /// `tests/src/raft_sim/replicated_actor.rs` shows tasks, workers and consumers together.
    ///
    /// After the random faults, the simulator checks that these tasks, and those of [`outbox`](Self::outbox) and
    /// [`feed`](Self::feed), make progress while a majority is healthy:
    ///
    /// - One follower gets a full disk, a hanging disk or a hanging state machine, and its waiting reads must return or fail within
    ///   seconds. This is skipped if the majority needs every running voter.
    /// - In half of the runs, each outbox gets up to 30 messages that always fail. The workers must keep retrying them, deliver all
    ///   other messages, and drop the failing ones at the end.
    /// - A server is paused within the query of a waiting read, and its waiting reads must still return afterwards. This is tried
    ///   in about 80 % of the runs that have no lease reads, and in which a clock has jumped.
    #[must_use]
    pub fn server_task<T>(mut self, task: impl Fn(SimClient<S>) -> T + Clone + Send + Sync + 'static) -> Self
    where
        T: Future<Output = Result<(), String>> + 'static,
    {
        self.applications.push(Arc::new(move || Box::new(TypedTasks::<S>(Box::new(UserTask(task.clone()))))));
        self
    }

    /// Delivers the outbox with messages of type `M` on every server, to a worker that sometimes is slow, fails,
    /// hangs or panics. After the faults, some messages may fail in every attempt until the workers drop them. Checks that
    /// each other message is delivered meanwhile, that ids are stable, and that no attempt is made twice.
    #[must_use]
    pub fn outbox<M: Serialize + Send + 'static>(mut self) -> Self
    where
        S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    {
        self.applications.push(Arc::new(|| Box::new(TypedTasks::<S>(Box::new(OutboxWorkers::<Root, M>::default())))));
        self
    }

    /// Like [`outbox`](Self::outbox), for the [actor in a field](raft_actor::nested), as in `outbox_of::<lobby::ToLimiter, Flood>()`.
    #[must_use]
    pub fn outbox_of<F, M: Serialize + Send + 'static>(mut self) -> Self
    where
        F: ActorField<Root = S, Actor: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>>,
    {
        self.applications
            .push(Arc::new(|| Box::new(TypedTasks::<S>(Box::new(OutboxWorkers::<Nested<F>, M>::default())))));
        self
    }

    /// Follows a feed with this query on every server, with a consumer that is sometimes slow. Checks that it gets each
    /// event once and in order, or is rightly told that they are compacted.
    #[must_use]
    pub fn feed<Q, E>(mut self, query: fn(LogIndex) -> Q) -> Self
    where
        S: HandlesQuery<Q>,
        Q: Message<Result = FeedPage<E>> + 'static,
        E: Serialize + Send + 'static,
    {
        self.applications
            .push(Arc::new(move || Box::new(TypedTasks::<S>(Box::new(feed_consumers::FeedConsumers::new(query))))));
        self
    }
}

impl Engine {
    /// Starts the applications of a group that has started on this server.
    pub(super) fn start_applications(&mut self, node: NodeId, group: GroupId) {
        let Some(handle) = self.node(node).process.as_ref().and_then(|process| process.handles.get(&group)) else {
            return;
        };
        let Applications { all, audit } = &self.groups[group_index(group)].applications;
        let handle = handle.clone();
        let timeout = self.setup.request_timeout;
        let client = ClientParts { handle, timeout, member: (group, node), checks: &self.checks, audit };
        let tasks: Vec<_> =
            all.iter().map(|application| application.start(&client, SimRng::new(self.chance.number()))).collect();
        for task in tasks {
            let checks = self.checks.clone();
            let Some(process) = &mut self.node_mut(node).process else { return };
            process.spawn_application(group, async move {
                if let Err(Violation { invariant, node, what }) = task.await {
                    checks.flag_violation(invariant, node, what);
                }
            });
        }
    }

    /// Shows the state after the last command that any member has applied. Returns `None` if there is no replay.
    fn with_latest_state<R>(
        &mut self,
        look: impl FnOnce(&dyn AnyReplay, &Oracle, &Applications) -> Option<R>,
    ) -> Option<R> {
        let group = &mut self.groups[self.selected];
        let mut result = None;
        self.checks.check_with_log(group.id, |log, responses| {
            group.replay.follow(log, responses)?;
            result = look(&*group.replay, log, &group.applications);
            Ok(())
        });
        result
    }

    /// Returns the deadline of the group's alarm, and how long after the last command it comes.
    pub(super) fn next_alarm(&mut self) -> Option<(Duration, Duration)> {
        self.with_latest_state(|replay, log, _| replay.next_alarm(log))
    }

    /// Checks that the applications on these servers finish their work, and that alarms ring in time. Nothing may be
    /// broken, and the clients must be quiet.
    pub(super) fn check_applications_finish(&mut self, nodes: &[NodeId], limit: Duration) -> Verdict {
        self.await_no_backlog(nodes, limit)?;
        self.check_alarms_ring()?;
        self.await_no_backlog(nodes, limit)?;
        self.check_no_wake_up_is_lost()
    }

    fn await_no_backlog(&mut self, nodes: &[NodeId], limit: Duration) -> Verdict {
        let backlog = |sim: &mut Self| {
            sim.with_latest_state(|replay, log, tasks| {
                tasks.all.iter().find_map(|task| task.backlog(replay, log, nodes))
            })
        };
        self.run_until(limit, |sim| backlog(sim).is_none())?;
        // Name the work that is left, which gets the same time again.
        backlog(self).map_or(Ok(()), |claim| self.check(limit, claim, |sim| backlog(sim).is_none()))
    }

    fn check_alarms_ring(&mut self) -> Verdict {
        let group = self.group().id;
        let timeout = self.setup.settings.election_timeout_min();
        let mut deadlines = Vec::new();
        while let Some((deadline, due_in)) = self.next_alarm().filter(|(_, due_in)| *due_in <= AWAITED_ALARMS.0)
            && deadlines.len() < AWAITED_ALARMS.1
        {
            let began = self.now();
            let leader = self.leader();
            let (before, _) = self.checks.last_alarm(group);
            // Clocks may still be slow, and a new leader may need to be elected.
            self.check(
                2 * due_in + 20 * timeout,
                "the alarm's command is applied, although no client writes",
                |sim| {
                    sim.checks.last_alarm(group).0 > before || sim.next_alarm().is_none_or(|(now, _)| now != deadline)
                },
            )?;
            let (index, lateness) = self.checks.last_alarm(group);
            // An alarm that rings at once may have waited for the command before it.
            if index > before
                && lateness > ALARM_LATENESS_MAX
                && self.now() - began > timeout
                && self.leader() == leader
            {
                let what =
                    format!("the alarm for {deadline:?} is written {lateness:?} late, although nothing is broken");
                return Err(Violation { invariant: "alarm_is_punctual", node: leader, what });
            }
            deadlines.push(deadline);
        }
        if deadlines.len() == AWAITED_ALARMS.1 && deadlines.first() == deadlines.last() {
            let what = format!("the alarm for {:?} stays due; its command must remove what is due", deadlines[0]);
            return Err(Violation { invariant: "alarm_ends", node: None, what });
        }
        Ok(())
    }

    /// Checks that no read waits although its answer has changed. Nothing may be broken.
    pub(super) fn check_no_wake_up_is_lost(&mut self) -> Verdict {
        if self.group().applications.all.is_empty() {
            return Ok(());
        }
        let audit = Arc::clone(&self.group().applications.audit);
        audit.begin.notify_waiters();
        self.run_for(self.setup.settings.heartbeat())?;
        // A read that a fault has interrupted may wait for its timeout.
        self.check(3 * self.setup.request_timeout, "every waiting read wakes whose answer has changed", |_| {
            Arc::strong_count(&audit.outdated) == 1
        })
    }
}
