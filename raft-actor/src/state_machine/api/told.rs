//! The messages that the handlers of one log entry have [told](crate::nested::Tell) other actors.

use std::any::{Any, TypeId};
use std::collections::VecDeque;
use std::panic::Location;

use sync_wrapper::SyncWrapper;

/// Maximum number of messages of one log entry. All members must fail at the same message, so it can never be lowered.
const TOLD_MAX: usize = 65_536;

type AnyMessage = Box<dyn Any + Send>;

#[derive(Debug, Default)]
pub(crate) struct Told {
    waiting: VecDeque<ToldMessage>,
    /// The number of messages that were ever added.
    count: usize,
    /// Whether the root is applying these messages. Their handlers then only add further ones.
    pub(crate) is_being_applied: bool,
}

/// The numbers of the waiting messages, and of all that were added.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ToldMark(usize, usize);

#[derive(Debug)]
pub(crate) struct ToldMessage {
    pub(crate) actor: TypeId,
    pub(crate) actor_name: &'static str,
    /// The field whose actor the root has passed the telling command to.
    pub(crate) sender: Option<&'static str>,
    /// The user's call of `tell`.
    pub(crate) place: &'static Location<'static>,
    /// The wrapper keeps the context `Sync`.
    message: SyncWrapper<AnyMessage>,
    into_command: fn(AnyMessage) -> Box<dyn Any>,
}

impl ToldMessage {
    #[track_caller]
    pub(crate) fn new(
        (actor, actor_name): (TypeId, &'static str),
        sender: Option<&'static str>,
        message: AnyMessage,
        into_command: fn(AnyMessage) -> Box<dyn Any>,
    ) -> Self {
        Self { actor, actor_name, sender, place: Location::caller(), message: SyncWrapper::new(message), into_command }
    }

    /// Returns the message as a command of its actor.
    pub(crate) fn into_command(self) -> Box<dyn Any> {
        (self.into_command)(self.message.into_inner())
    }
}

impl Told {
    #[track_caller]
    pub(crate) fn push(&mut self, message: ToldMessage) {
        self.count += 1;
        assert!(
            self.count <= TOLD_MAX,
            "one command has told more than {TOLD_MAX} messages. If actors tell each other in a cycle, end it. Otherwise leave the rest \
             of the work to a timer"
        );
        self.waiting.push_back(message);
    }

    pub(crate) fn mark(&self) -> ToldMark {
        ToldMark(self.waiting.len(), self.count)
    }

    /// No message leaves while a handler runs, so those of the handler are the last ones.
    pub(crate) fn rewind(&mut self, ToldMark(waiting, count): ToldMark) {
        self.waiting.truncate(waiting);
        self.count = count;
    }

    pub(crate) fn pop(&mut self) -> Option<ToldMessage> {
        self.waiting.pop_front()
    }

    pub(crate) fn take_all<M: 'static>(&mut self) -> Vec<M> {
        let mut taken = Vec::new();
        for mut told in std::mem::take(&mut self.waiting) {
            match told.message.into_inner().downcast() {
                Ok(message) => taken.push(*message),
                Err(other) => {
                    told.message = SyncWrapper::new(other);
                    self.waiting.push_back(told);
                }
            }
        }
        taken
    }

    /// Panics if a message is left after its command, because it would be lost in silence.
    #[cold]
    pub(crate) fn refuse_leftover(&self) {
        if let Some(ToldMessage { actor_name, place, .. }) = self.waiting.front() {
            panic!(
                "the message to {actor_name} at {place} cannot arrive, because only a #[replicated] actor passes on told messages. \
                 Call the handler as a method instead"
            );
        }
    }
}
