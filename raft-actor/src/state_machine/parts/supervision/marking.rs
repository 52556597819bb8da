//! The request for a rehearsal, and its result: the commands, with a mark wherever a handler has panicked.

use actix::prelude::Message;
use bytes::Bytes;
use raft_actor_core::{Commands, Entries, LogIndex, LogPosition};

use super::handlers::{FailedWork, HandlerId, name_of_command, name_of_timer};
use crate::member_recipient::MemberRecipient;
use crate::state_machine::formats::entry::{self, DecodedEntry, Mark};

/// Asks for the marks of commands that the leader is about to append. The node always gets [`Rehearsed`], unless the group stops.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Rehearse {
    /// The log from the first entry that may not be applied yet.
    pub(crate) unapplied: Entries,
    /// The position after that log.
    pub(crate) first: LogPosition,
    pub(crate) commands: Commands,
    pub(crate) purpose: Purpose,
    /// Whether the commands of the last rehearsal were not appended as rehearsed.
    pub(crate) is_fork_wrong: bool,
    pub(crate) reply_to: MemberRecipient<Rehearsed>,
}

pub(crate) enum Purpose {
    Calls,
    /// No caller waits, and the alarm stays due. So a command that fails as a whole is left out, with all after it.
    Alarm {
        /// The name of a timer to drop if it fails.
        dropped: Option<String>,
    },
}

#[derive(Default)]
pub(crate) struct Rehearsed {
    pub(crate) commands: Commands,
    pub(crate) panics: Vec<HandlerPanic>,
    /// The name of the timer whose command was left out.
    pub(crate) failing_timer: Option<String>,
    pub(crate) has_dropped_timer: bool,
}

pub(crate) struct HandlerPanic {
    pub(crate) index: LogIndex,
    /// The actor and the message.
    pub(crate) name: String,
    pub(crate) text: String,
    pub(crate) place: Option<String>,
}

/// What a panic has done to the commands of a rehearsal.
pub(super) enum Marking {
    /// The panic has failed this handler alone.
    Handler(HandlerId),
    /// The panic has failed its whole command, which now has this entry.
    Command(Bytes),
    /// No mark can avoid the panic, so the rehearsal ends.
    Impossible,
}

impl Rehearsed {
    /// Marks the work that has panicked. `actor`: the type of the state machine.
    pub(super) fn mark(&mut self, request: &Rehearse, actor: &str, work: FailedWork) -> Marking {
        let FailedWork { index, handler, timer, told, panic: (text, place) } = work;
        let offset = index.get().checked_sub(request.first.index.get()).and_then(|at| usize::try_from(at).ok());
        let Some((at, framed)) = offset.and_then(|at| Some((at, self.commands.each().nth(at)?))) else {
            return Marking::Impossible;
        };
        let (mut failed, unmarked) = match DecodedEntry::decode(&framed) {
            DecodedEntry::Marked { mark: Mark::Handlers(numbers), unmarked } => (numbers.to_vec(), unmarked),
            // No code of the user has run.
            DecodedEntry::Marked { mark: Mark::Failed | Mark::Refused, .. } => return Marking::Impossible,
            DecodedEntry::Command(_)
            | DecodedEntry::KeepAlive(_)
            | DecodedEntry::Tick(_)
            | DecodedEntry::InitialState { .. }
            | DecodedEntry::FirstState { .. }
            | DecodedEntry::Check(_) => (Vec::new(), &framed[..]),
            // The format has no mark for these.
            DecodedEntry::Version { .. }
            | DecodedEntry::Preamble(_)
            | DecodedEntry::Date(_)
            | DecodedEntry::Purge { .. }
            | DecodedEntry::Repair { .. }
            | DecodedEntry::Verdict { .. }
            | DecodedEntry::Switch(_)
            | DecodedEntry::Unknown => return Marking::Impossible,
        };
        let name = match timer {
            Some(timer) => name_of_timer(timer, actor),
            None => name_of_command(DecodedEntry::decode(unmarked).command().map(|command| command.bytes), actor),
        };
        let culprit = match told {
            Some(told) => format!("the message to {} that was told at {}, within {name}", told.actor, told.place),
            None => name.clone(),
        };
        self.panics.push(HandlerPanic { index, name: culprit, text, place });
        let mut rest = self.commands.split_off(at);
        // A marked handler does not run. So if it was the last to begin, the code after it has panicked.
        let handler = handler.filter(|number| !failed.contains(number));
        let marked = match (handler, &request.purpose) {
            (Some(number), _) => {
                failed.push(number);
                entry::failed_handlers_entry(&failed, unmarked)
            }
            (None, Purpose::Calls) => entry::failed_entry(unmarked),
            (None, Purpose::Alarm { dropped })
                if dropped.as_ref() == Some(&name) && failed.is_empty() && !self.has_dropped_timer =>
            {
                self.has_dropped_timer = true;
                entry::failed_handlers_entry(&[0], unmarked)
            }
            (None, Purpose::Alarm { .. }) => {
                // The mark of a dropped timer has not kept the handler of a handwritten alarm from running.
                self.has_dropped_timer &= failed.is_empty();
                self.failing_timer = Some(name);
                return Marking::Impossible;
            }
        };
        self.commands.append(Commands::from(vec![marked.clone()]));
        self.commands.append(rest.split_off(1));
        handler.map_or(Marking::Command(marked), |number| Marking::Handler((index, number)))
    }
}
