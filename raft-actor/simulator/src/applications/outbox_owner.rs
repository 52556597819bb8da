//! The way from a simulated state machine to the actor that has an outbox.

use std::marker::PhantomData;

use raft_actor::nested::{ActorField, ActorRef};
use raft_actor::{QueryContext, RaftClient, StateMachine};

use super::SimClient;

type QueryOf<A> = <A as StateMachine>::Query;
type AnswerOf<A> = <A as StateMachine>::Answer;

/// `S` is the state machine that the servers run.
pub(super) trait OutboxOwner<S: StateMachine>: 'static {
    type Actor: StateMachine;

    fn client(root: &SimClient<S>) -> impl RaftClient<Self::Actor>;
    fn answer(root: &S, ctx: &QueryContext, query: QueryOf<Self::Actor>) -> Option<AnswerOf<Self::Actor>>;
}

pub(super) struct Root;

impl<S: StateMachine> OutboxOwner<S> for Root {
    type Actor = S;

    fn client(root: &SimClient<S>) -> impl RaftClient<S> {
        root.clone()
    }

    fn answer(root: &S, ctx: &QueryContext, query: S::Query) -> Option<S::Answer> {
        Some(root.query_at(ctx, query))
    }
}

pub(super) struct Nested<F>(PhantomData<F>);

impl<F: ActorField> OutboxOwner<F::Root> for Nested<F> {
    type Actor = F::Actor;

    fn client(root: &SimClient<F::Root>) -> impl RaftClient<F::Actor> {
        ActorRef::<F, _>::new(root.clone())
    }

    fn answer(root: &F::Root, ctx: &QueryContext, query: QueryOf<F::Actor>) -> Option<AnswerOf<F::Actor>> {
        F::unwrap_answer(root.query_at(ctx, F::wrap_query(query)))
    }
}
