//! The traits by which a client finds the command or the query for a typed message.

use actix::Message;
use raft_actor_core::LogIndex;

use crate::state_machine::StateMachine;

/// Says which command of a state machine a message is. [`replicated_actor!`](crate::replicated_actor) implements it. A
/// state machine with an enum of its own implements it by hand, and keeps its stored bytes.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not handle the command `{M}`",
    note = "give it a handler with `&mut self`; if it is a query, send it with `ask`",
    note = "in `replicated_actor!`, list it under `commands`, and the field of an outbox under `outboxes`"
)]
pub trait HandlesCommand<M: Message>: StateMachine {
    /// Returns the command for a message.
    fn wrap_command(message: M) -> Self::Command;

    /// Returns the result in a response, or `None` if it is the response to another message.
    fn unwrap_response(response: Self::Response) -> Option<M::Result>;

    /// Returns the message in a command, or `None` if it is another one. Only a unit test that looks at sent messages needs this.
    ///
    /// # Panics
    /// Unless it is implemented.
    fn unwrap_command(_command: Self::Command) -> Option<M> {
        panic!("this test needs HandlesCommand::unwrap_command for {}", std::any::type_name::<M>())
    }

    /// Returns the name of the handler, for the debug event of a call.
    #[doc(hidden)]
    fn command_name() -> &'static str {
        std::any::type_name::<M>()
    }

    /// Returns the index of the command that has given this response, if the response has it.
    #[doc(hidden)]
    fn index_of(_response: &Self::Response) -> Option<LogIndex> {
        None
    }
}

/// Says which query of a state machine a message is, as [`HandlesCommand`] does for commands.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not handle the query `{Q}`",
    note = "give it a handler with `&self`; if it is a command, send it with `call`",
    note = "in `replicated_actor!`, list it under `queries`"
)]
pub trait HandlesQuery<Q: Message>: StateMachine {
    /// Returns the query for a message.
    fn wrap_query(query: Q) -> Self::Query;

    /// Returns the result in an answer, or `None` if it is the answer to another message.
    fn unwrap_answer(answer: Self::Answer) -> Option<Q::Result>;

    /// Returns the name of the handler, for the debug event of a call.
    #[doc(hidden)]
    fn query_name() -> &'static str {
        std::any::type_name::<Q>()
    }
}
