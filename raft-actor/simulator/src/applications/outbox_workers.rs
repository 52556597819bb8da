//! Unreliable workers for an outbox, and the checks of what they are given.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, Context, Handler, ResponseFuture};
use futures_util::future::LocalBoxFuture;
use raft_actor::client::DeliveryOptions;
use raft_actor::collections::{AskOutbox, Delivery, OutboxStatus, OutboxStep, Retry};
use raft_actor::consensus::NodeId;
use raft_actor::messages::{HandlesCommand, HandlesQuery};
use raft_actor::{QueryContext, RaftClient};
use serde::Serialize;

use super::{ApplicationTasks, SimClient};
use crate::checker::{RareSituationCounts, Verdict, Violation};
use crate::oracle::Oracle;
use crate::replay::ReplayChecker;
use crate::seeded_rng::SimRng;
use crate::stable_hash::hash_of;

const CLAIM: Duration = Duration::from_millis(700);
/// Probabilities that an attempt fails, and that it takes longer than its claim, in parts per million.
const FAILURE_PARTS: u32 = 200_000;
const SLOW_PARTS: u32 = 30_000;

/// The workers of one outbox on all servers.
pub(super) struct OutboxWorkers<M> {
    seen: Rc<RefCell<SeenDeliveries>>,
    message: PhantomData<M>,
}

#[derive(Default)]
struct SeenDeliveries {
    /// The hash of the message with each id.
    messages: BTreeMap<u64, u64>,
    attempts: BTreeSet<(u64, u32)>,
    /// The messages with which a worker has succeeded.
    done: BTreeSet<u64>,
    repeated: u64,
}

impl<M> Default for OutboxWorkers<M> {
    fn default() -> Self {
        Self { seen: Rc::default(), message: PhantomData }
    }
}

fn status<S: HandlesQuery<AskOutbox<M>>, M>(state: &S, ctx: &QueryContext) -> Option<OutboxStatus> {
    S::unwrap_answer(state.query_at(ctx, S::wrap_query(AskOutbox::default())))
}

impl<S, M> ApplicationTasks<S> for OutboxWorkers<M>
where
    S: HandlesCommand<OutboxStep<M>> + HandlesQuery<AskOutbox<M>>,
    M: Serialize + Send + 'static,
{
    fn start(&self, client: SimClient<S>, mut chance: SimRng) -> LocalBoxFuture<'static, Verdict> {
        let options = DeliveryOptions::default().concurrency(*chance.pick(&[1, 3])).claim_for(CLAIM);
        let options = options.retry_delays(Duration::from_millis(20), Duration::from_millis(500));
        // An actor that holds the client would keep the group running, so the worker only gets its clock.
        let (seen, checks, node) = (Rc::clone(&self.seen), client.checks.clone(), client.node());
        let client = Rc::new(client);
        let sleeper = Rc::downgrade(&client);
        let work = move |delivery: Delivery<M>| -> ResponseFuture<Result<(), Retry>> {
            let Delivery { id, attempt, message, .. } = delivery;
            if let Err((invariant, what)) = seen.borrow_mut().record(id, attempt, hash_of(&message)) {
                checks.flag_violation(invariant, Some(node), what);
            }
            let takes =
                if chance.happens(SLOW_PARTS) { 2 * CLAIM } else { Duration::from_micros(chance.between(0..=5_000)) };
            let (sleep, fails, seen) =
                (sleeper.upgrade().map(|client| client.sleep(takes)), chance.happens(FAILURE_PARTS), Rc::clone(&seen));
            Box::pin(async move {
                sleep.ok_or(Retry)?.await;
                (!fails).then(|| seen.borrow_mut().done.insert(id)).map(drop).ok_or(Retry)
            })
        };
        Box::pin(async move {
            // It only ends when its node stops, which other checks judge.
            let _ = client.deliver_with(Worker(Box::new(work)).start().recipient(), options).await;
            Ok(())
        })
    }

    fn backlog(&self, state: &S, ctx: &QueryContext, _: &[NodeId]) -> Option<&'static str> {
        (status::<S, M>(state, ctx)?.pending > 0).then_some("every message of the outbox is delivered")
    }

    fn check(&self, replay: &ReplayChecker<S>, oracle: &Oracle) -> Verdict {
        let Some(status) = replay.state(oracle).and_then(|(state, ctx)| status::<S, M>(state, &ctx)) else {
            return Ok(());
        };
        let (removed, done) = (status.pushed - status.pending, self.seen.borrow().done.len() as u64);
        if done >= removed {
            return Ok(());
        }
        let what = format!("{removed} messages have left the outbox, but workers have finished only {done}");
        Err(Violation { invariant: "delivered_at_least_once", node: None, what })
    }

    fn on_history_lost(&self) {
        let seen = &mut *self.seen.borrow_mut();
        seen.messages.clear();
        seen.attempts.clear();
    }

    fn count(&self, situations: &mut RareSituationCounts) {
        situations.message_delivered_again += self.seen.borrow().repeated;
    }
}

impl SeenDeliveries {
    fn record(&mut self, id: u64, attempt: u32, message: u64) -> Result<(), (&'static str, String)> {
        self.repeated += u64::from(attempt > 1);
        if *self.messages.entry(id).or_insert(message) != message {
            return Err(("delivery_id_is_stable", format!("two different messages are delivered with the id {id}")));
        }
        if !self.attempts.insert((id, attempt)) {
            return Err(("attempts_rise", format!("attempt {attempt} of message {id} is made twice")));
        }
        Ok(())
    }
}

type Work<M> = dyn FnMut(Delivery<M>) -> ResponseFuture<Result<(), Retry>>;

struct Worker<M>(Box<Work<M>>);

impl<M: 'static> Actor for Worker<M> {
    type Context = Context<Self>;
}

impl<M: 'static> Handler<Delivery<M>> for Worker<M> {
    type Result = ResponseFuture<Result<(), Retry>>;

    fn handle(&mut self, delivery: Delivery<M>, _: &mut Self::Context) -> Self::Result {
        self.0(delivery)
    }
}
