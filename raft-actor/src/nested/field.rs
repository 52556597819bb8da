//! What the attributes say about a field with `#[actor]`.

use crate::state_machine::StateMachine;

/// Names a field with `#[actor]`. For the field `limiter` of `Lobby`, the attributes implement this for `lobby::ToLimiter`.
pub trait ActorField: 'static {
    /// The actor that has the field, and that the node runs.
    type Root: StateMachine;
    /// The actor in the field.
    type Actor: StateMachine;
    /// The name of the field.
    const NAME: &'static str;

    /// The number in the field's `#[since]`, or 0.
    #[doc(hidden)]
    const SINCE: u32;
    /// Returns the value that a stored state without the field gives the actor, if that is known.
    #[doc(hidden)]
    const IF_MISSING: fn() -> Option<Self::Actor> = || None;
    /// The full names of the actor's outboxes, with a space after each.
    #[doc(hidden)]
    const OUTBOXES: &'static str;

    /// Returns the root's command for one of the actor.
    fn wrap_command(command: Command<Self::Actor>) -> Command<Self::Root>;
    /// Returns the actor's response within one of the root, or `None` if another actor has given it.
    fn unwrap_response(response: Response<Self::Root>) -> Option<Response<Self::Actor>>;
    /// Returns the root's query for one of the actor.
    fn wrap_query(query: Query<Self::Actor>) -> Query<Self::Root>;
    /// Returns the actor's answer within one of the root, or `None` if another actor has given it.
    fn unwrap_answer(answer: Answer<Self::Root>) -> Option<Answer<Self::Actor>>;
}

/// The commands of an actor.
pub type Command<S> = <S as StateMachine>::Command;
/// Its responses.
pub type Response<S> = <S as StateMachine>::Response;
/// Its queries.
pub type Query<S> = <S as StateMachine>::Query;
/// Its answers.
pub type Answer<S> = <S as StateMachine>::Answer;
