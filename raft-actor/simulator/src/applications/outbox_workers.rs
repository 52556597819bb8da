//! Unreliable workers for an outbox, and the checks of what they are given.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::panic::resume_unwind;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use actix::{Actor, Context, Handler, ResponseFuture};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use raft_actor::client::DeliveryOptions;
use raft_actor::collections::{AskOutbox, Delivery, OutboxStatus, OutboxStep, Retry};
use raft_actor::consensus::NodeId;
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::{QueryContext, RaftClient, StateMachine};
use serde::Serialize;

use super::outbox_owner::OutboxOwner;
use super::{ApplicationTasks, BadMessages, SimClient};
use crate::checker::{RareSituationCounts, Verdict, Violation};
use crate::oracle::Oracle;
use crate::replay::ReplayChecker;
use crate::seeded_rng::SimRng;
use crate::stable_hash::hash_of;

const CLAIM: Duration = Duration::from_millis(700);
/// How long a slow attempt takes.
const SLOW: Duration = Duration::from_millis(1_050);
/// Probabilities that an attempt fails at once, that it succeeds after its claim, and that it meets one of the
/// [`TROUBLES`], in parts per million.
const FAILURE_PARTS: u32 = 200_000;
const SLOW_PARTS: u32 = 25_000;
const TROUBLE_PARTS: u32 = 25_000;
/// Maximum number of messages that fail in every attempt. They are enough to keep all workers busy.
const BAD_MAX: usize = 30;
/// Probability that a new message is one of them, while there are such messages, in parts per million.
const BAD_PARTS: u32 = 750_000;

/// What a worker does in one attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Behaviour {
    Succeeds,
    SucceedsSlowly,
    Fails,
    FailsSlowly,
    Hangs,
    /// The handler panics before it returns a future. That stops an actor.
    PanicsAtOnce,
    PanicsLater,
    DropsTheMessage,
}

const TROUBLES: [Behaviour; 6] = {
    use Behaviour::{FailsSlowly, Hangs, PanicsAtOnce, PanicsLater};
    [FailsSlowly, FailsSlowly, Hangs, Hangs, PanicsAtOnce, PanicsLater]
};

/// The workers of one outbox on all servers.
pub(super) struct OutboxWorkers<O, M> {
    seen: Arc<Mutex<SeenDeliveries>>,
    outbox: PhantomData<(O, M)>,
}

#[derive(Default)]
struct SeenDeliveries {
    /// The hash of the message with each id.
    messages: BTreeMap<u64, u64>,
    attempts: BTreeSet<(u64, u32)>,
    /// The messages with which a worker has succeeded, or whose dropping the outbox may not have counted.
    done: BTreeSet<u64>,
    /// All servers have the same kind of worker, so that one kind cannot hide a fault of the other.
    are_workers_actors: Option<bool>,
    phase: BadMessages,
    /// The messages that fail in every attempt, and how.
    bad: BTreeMap<u64, Behaviour>,
    /// The bad messages that have had no attempt since the check of progress began.
    unrepeated: BTreeSet<u64>,
    situations: RareSituationCounts,
}

impl<O, M> Default for OutboxWorkers<O, M> {
    fn default() -> Self {
        Self { seen: Arc::default(), outbox: PhantomData }
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

fn status<S: StateMachine, O, M>(state: &S, ctx: &QueryContext) -> Option<OutboxStatus>
where
    O: OutboxOwner<S, Actor: HandlesQuery<AskOutbox<M>>>,
{
    O::Actor::unwrap_answer(O::answer(state, ctx, O::Actor::wrap_query(AskOutbox::default()))?)
}

impl<S: StateMachine, O, M> ApplicationTasks<S> for OutboxWorkers<O, M>
where
    O: OutboxOwner<S, Actor: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>>,
    M: Serialize + Send + 'static,
{
    fn start(&self, client: SimClient<S>, mut chance: SimRng) -> LocalBoxFuture<'static, Verdict> {
        let options = DeliveryOptions::default()
            .concurrency(*chance.pick(&[1, 1, 3]))
            .claim_for(CLAIM)
            .renew_up_to(Duration::ZERO);
        let options = options.retry_delays(Duration::from_millis(20), Duration::from_millis(250));
        let is_actor = *lock(&self.seen).are_workers_actors.get_or_insert(*chance.pick(&[false, true]));
        // An actor that holds the client would keep the group running, so the worker only has a weak reference.
        let seen = Arc::clone(&self.seen);
        let client = Arc::new(client);
        let chance = Mutex::new(chance);
        let weak = Arc::downgrade(&client);
        let work: Arc<Work<M>> = Arc::new(move |delivery| match weak.upgrade() {
            Some(client) => attempt::<S, O, M>(&client, &seen, &chance, &delivery),
            None => Box::pin(async { Err(Retry) }),
        });
        // It only ends when its node stops, which other checks judge.
        Box::pin(async move {
            let client = O::client(&client);
            if is_actor {
                while client.deliver_with(Worker(Arc::clone(&work)).start().recipient(), options.clone()).await.is_ok()
                {
                }
            } else {
                let _ = client.deliver_to(options, move |delivery| work(delivery)).await;
            }
            Ok(())
        })
    }

    fn backlog(&self, state: &S, ctx: &QueryContext, _: &[NodeId]) -> Option<&'static str> {
        let status = status::<S, O, M>(state, ctx)?;
        let seen = lock(&self.seen);
        match seen.phase {
            BadMessages::None => (status.pending > 0).then_some("every message of the outbox is delivered"),
            // The group still follows the rules of version 0.1.1, which count no failures and promise no turns.
            BadMessages::Arrive | BadMessages::Stay if status.failing == 0 => None,
            BadMessages::Arrive | BadMessages::Stay if status.pending > seen.bad.len() as u64 => {
                Some("every good message of the outbox is delivered, although others keep failing")
            }
            BadMessages::Arrive | BadMessages::Stay => {
                (!seen.unrepeated.is_empty()).then_some("every failing message of the outbox is attempted again")
            }
        }
    }

    fn set_bad_messages(&self, phase: BadMessages) {
        let seen = &mut *lock(&self.seen);
        seen.phase = phase;
        seen.unrepeated = seen.bad.keys().copied().collect();
        seen.situations.outbox_amid_bad_messages += u64::from(phase == BadMessages::Stay && !seen.bad.is_empty());
    }

    fn check(&self, replay: &ReplayChecker<S>, oracle: &Oracle) -> Verdict {
        let Some(status) = replay.state(oracle).and_then(|(state, ctx)| status::<S, O, M>(state, &ctx)) else {
            return Ok(());
        };
        let removed = status.pushed - status.pending - status.dropped;
        let done = lock(&self.seen).done.len() as u64;
        if done < removed {
            let what = format!("{removed} messages have left the outbox, but workers have finished only {done}");
            return Err(Violation { invariant: "delivered_at_least_once", node: None, what });
        }
        check_failures_are_delayed::<S, O, M>(replay, oracle)
    }

    fn on_history_lost(&self, has_replaced_commits: bool) {
        let seen = &mut *lock(&self.seen);
        if has_replaced_commits {
            seen.messages.clear();
        }
        seen.attempts.clear();
        seen.bad.clear();
    }

    fn count(&self, situations: &mut RareSituationCounts) {
        situations.add(&lock(&self.seen).situations);
    }
}

/// Checks that no message is ready right after its first failure. The counts show that only if no other message is failing,
/// and once all messages from the rules of version 0.1.1 have left.
fn check_failures_are_delayed<S: StateMachine, O, M>(replay: &ReplayChecker<S>, oracle: &Oracle) -> Verdict
where
    O: OutboxOwner<S, Actor: HandlesQuery<AskOutbox<M>>>,
{
    let mut last = None::<OutboxStatus>;
    let mut has_counted_failures = false;
    let mut has_new_rules = false;
    let mut verdict = Ok(());
    replay.for_each_state(oracle, |state, ctx| {
        let Some(now) = status::<S, O, M>(state, &ctx) else { return };
        if let Some(before) = last.replace(now)
            && has_new_rules
            && before.failing == 0
            && now.ready > before.ready + (now.pushed - before.pushed)
            && verdict.is_ok()
        {
            let what = format!("command {} makes a message ready without the delay of its failed attempt", ctx.index());
            verdict = Err(Violation { invariant: "failed_attempt_has_its_delay", node: None, what });
        }
        has_counted_failures |= now.failing > 0;
        has_new_rules |= has_counted_failures && now.pending == 0;
    });
    verdict
}

/// Checks a delivery, and begins the worker's attempt.
fn attempt<S: StateMachine, O: OutboxOwner<S, Actor: HandlesCommand<OutboxStep<M>>>, M: Serialize + 'static>(
    client: &SimClient<S>,
    seen: &Arc<Mutex<SeenDeliveries>>,
    chance: &Mutex<SimRng>,
    &Delivery { id, attempt, ref message, .. }: &Delivery<M>,
) -> BoxFuture<'static, Result<(), Retry>> {
    let behaviour = lock(seen).choose_behaviour(id, &mut lock(chance));
    if let Err((invariant, what)) = lock(seen).record(id, attempt, hash_of(message)) {
        client.checks.flag_violation(invariant, Some(client.node()), what);
    }
    let seen = Arc::clone(seen);
    let takes = match behaviour {
        Behaviour::Succeeds | Behaviour::Fails | Behaviour::PanicsLater => {
            Duration::from_micros(lock(chance).between(0..=5_000))
        }
        Behaviour::SucceedsSlowly | Behaviour::FailsSlowly => SLOW,
        Behaviour::Hangs => return Box::pin(std::future::pending()),
        // Unlike `panic!`, this prints nothing.
        Behaviour::PanicsAtOnce => resume_unwind(Box::new("a bad message")),
        Behaviour::DropsTheMessage => {
            let is_new = lock(&seen).done.insert(id);
            let dropped = O::client(client).call(OutboxStep::<M>::drop_message(id));
            return Box::pin(async move {
                if dropped.await.ok().flatten().is_some() && is_new {
                    let seen = &mut *lock(&seen);
                    seen.done.remove(&id);
                    seen.situations.message_dropped += 1;
                }
                Err(Retry)
            });
        }
    };
    let sleep = client.sleep(takes);
    Box::pin(async move {
        sleep.await;
        if behaviour == Behaviour::PanicsLater {
            resume_unwind(Box::new("a bad message"));
        }
        let succeeds = matches!(behaviour, Behaviour::Succeeds | Behaviour::SucceedsSlowly);
        succeeds.then(|| lock(&seen).done.insert(id)).map(drop).ok_or(Retry)
    })
}

impl SeenDeliveries {
    fn choose_behaviour(&mut self, id: u64, chance: &mut SimRng) -> Behaviour {
        let may_be_bad = self.phase != BadMessages::None && !self.messages.contains_key(&id);
        if may_be_bad && self.bad.len() < BAD_MAX && chance.happens(BAD_PARTS) {
            self.bad.insert(id, *chance.pick(&TROUBLES));
        }
        self.unrepeated.remove(&id);
        let behaviour = match (self.phase, self.bad.get(&id)) {
            (BadMessages::None, Some(_)) => Behaviour::DropsTheMessage,
            (BadMessages::None, None) if chance.happens(TROUBLE_PARTS) => *chance.pick(&TROUBLES),
            (BadMessages::None, None) if chance.happens(SLOW_PARTS) => Behaviour::SucceedsSlowly,
            (BadMessages::None, None) if chance.happens(FAILURE_PARTS) => Behaviour::Fails,
            (BadMessages::Arrive | BadMessages::Stay, Some(trouble)) => *trouble,
            // Each good message needs one attempt, so that its wait has a bound. Some outlast every claim.
            (BadMessages::Arrive | BadMessages::Stay, None) if hash_of(&id).is_multiple_of(2) => {
                Behaviour::SucceedsSlowly
            }
            (BadMessages::None | BadMessages::Arrive | BadMessages::Stay, None) => Behaviour::Succeeds,
        };
        match behaviour {
            Behaviour::FailsSlowly => self.situations.worker_failed_slowly += 1,
            Behaviour::Hangs => self.situations.worker_hung += 1,
            Behaviour::PanicsAtOnce | Behaviour::PanicsLater => self.situations.worker_panicked += 1,
            Behaviour::Succeeds | Behaviour::SucceedsSlowly | Behaviour::Fails | Behaviour::DropsTheMessage => {}
        }
        behaviour
    }

    fn record(&mut self, id: u64, attempt: u32, message: u64) -> Result<(), (&'static str, String)> {
        self.situations.message_delivered_again += u64::from(attempt > 1);
        if *self.messages.entry(id).or_insert(message) != message {
            return Err(("delivery_id_is_stable", format!("two different messages are delivered with the id {id}")));
        }
        if !self.attempts.insert((id, attempt)) {
            return Err(("attempts_rise", format!("attempt {attempt} of message {id} is made twice")));
        }
        Ok(())
    }
}

type Work<M> = dyn Fn(Delivery<M>) -> BoxFuture<'static, Result<(), Retry>> + Send + Sync;

struct Worker<M>(Arc<Work<M>>);

impl<M: 'static> Actor for Worker<M> {
    type Context = Context<Self>;
}

impl<M: 'static> Handler<Delivery<M>> for Worker<M> {
    type Result = ResponseFuture<Result<(), Retry>>;

    fn handle(&mut self, delivery: Delivery<M>, _: &mut Self::Context) -> Self::Result {
        self.0(delivery)
    }
}
