//! Uses the public items of `raft_actor::nested`, which d442502c added.

use std::fmt::Debug;
use std::time::Duration;

use actix::{Addr, Message};
use actix_web::FromRequest;
use raft_actor::handle::{Gateway, KeyedHandle};
use raft_actor::messages::HandlesCommand;
use raft_actor::nested::{ActorField, ActorRef, MessageOf, Tell};
use raft_actor::{ApplyContext, RaftClient, RaftHandle, StateMachine};

use super::super::any;

fn actor_field_api<F, Root: StateMachine, Actor: StateMachine>()
where
    F: ActorField<Root = Root, Actor = Actor>,
{
    let _: &'static str = F::NAME;
    let _: Root::Command = F::wrap_command(any::<Actor::Command>());
    let _: Option<Actor::Response> = F::unwrap_response(any::<Root::Response>());
    let _: Root::Query = F::wrap_query(any::<Actor::Query>());
    let _: Option<Actor::Answer> = F::unwrap_answer(any::<Root::Answer>());
}

fn actor_ref_api<F: ActorField, A1: AsRef<[u8]>>() {
    let _: ActorRef<F, RaftHandle<F::Root>> = any::<ActorRef<F>>();
    let _: ActorRef<F, KeyedHandle<F::Root>> = ActorRef::<F>::once(any::<&ActorRef<F>>(), any::<Option<A1>>());
    let _: ActorRef<F> = ActorRef::<F>::with_timeout(any::<&ActorRef<F>>(), any::<Duration>());
    let _: Addr<Gateway<F::Root>> = ActorRef::<F>::addr(any::<&ActorRef<F>>());
    implements!(ActorRef<F>: FromRequest + Send + Sync);
}

fn actor_ref_new_api<F: ActorField, C: RaftClient<F::Root>>() {
    fn is_client<S: StateMachine>(_: impl RaftClient<S>) {}
    is_client::<F::Actor>(ActorRef::<F, C>::new(any::<C>()));
    implements!(ActorRef<F, C>: Clone + Debug);
}

fn message_of_api<A: HandlesCommand<M>, M: Message + Send + 'static>() {
    let _: A::Command = <M as MessageOf<A>>::into_command(any::<M>());
}

fn tell_api<This: Tell, A: StateMachine, A1: MessageOf<A>, M: 'static>() {
    <This as Tell>::tell::<A>(any::<&mut This>(), any::<A1>());
    let _: Vec<M> = <This as Tell>::take_told::<M>(any::<&mut This>());
    implements!(ApplyContext<'_>: Tell);
}
