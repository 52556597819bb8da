//! Lets a handler send a message to another actor of its node.

use std::any::{Any, TypeId, type_name};

use actix::Message;

use crate::messages::HandlesCommand;
use crate::state_machine::told::ToldMessage;
use crate::state_machine::{ApplyContext, StateMachine};

/// Gives the context of a handler the method [`tell`](Self::tell). Import it by its name.
pub trait Tell: sealed::Sealed {
    /// Lets the actor `A` handle a message after this handler, in the same log entry. So both actors change, or neither does: a panic in
    /// either handler fails the whole call. The result of the message is dropped, even if it is an error.
    ///
    /// `A` is the root, or the type of one of its fields with `#[actor]`. If two fields have that type, tell the root a wrapped message,
    /// as in `ctx.tell::<Lobby>(lobby::ToLimiter(message))`. Messages are handled in the order in which they were told.
    ///
    /// Before the version in the `#[since]` of its actor or its handler, a message is dropped. The previous build sends none either.
    ///
    /// # Panics
    /// If one log entry tells more than 65 536 messages, which ends a cycle. The entry also panics if the node has no actor `A`, or several.
    fn tell<A: StateMachine>(&mut self, message: impl MessageOf<A>);

    /// Removes the told messages of type `M` and returns them, for a unit test that has called a handler as a method.
    fn take_told<M: 'static>(&mut self) -> Vec<M>;
}

impl Tell for ApplyContext<'_> {
    #[track_caller]
    fn tell<A: StateMachine>(&mut self, message: impl MessageOf<A>) {
        let told = told::<A, _>(message, self.nesting.actor_field);
        self.nesting.told.get_or_insert_default().push(told);
    }

    fn take_told<M: 'static>(&mut self) -> Vec<M> {
        self.nesting.told.as_mut().map(|told| told.take_all()).unwrap_or_default()
    }
}

#[track_caller]
fn told<A: StateMachine, M: MessageOf<A>>(message: M, sender: Option<&'static str>) -> ToldMessage {
    let into_command = |message: Box<dyn Any + Send>| -> Box<dyn Any> {
        Box::new(message.downcast::<M>().expect("it was told with this type").into_command())
    };
    ToldMessage::new((TypeId::of::<A>(), type_name::<A>()), sender, Box::new(message), into_command)
}

/// A message for which the actor `A` has a handler with `&mut self`.
#[diagnostic::on_unimplemented(
    message = "`{A}` does not handle the command `{Self}`",
    note = "name the actor that has this handler, as in `ctx.tell::<Lobby>(lobby::Kick {{ player }})`. A query cannot be told"
)]
pub trait MessageOf<A: StateMachine>: Send + 'static {
    /// Returns the command for this message.
    fn into_command(self) -> A::Command;
}

#[diagnostic::do_not_recommend]
impl<A: HandlesCommand<M>, M: Message + Send + 'static> MessageOf<A> for M {
    fn into_command(self) -> A::Command {
        A::wrap_command(self)
    }
}

mod sealed {
    pub trait Sealed {}

    impl Sealed for super::ApplyContext<'_> {}
}
