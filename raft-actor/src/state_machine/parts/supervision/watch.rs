//! Names a handler that aborts or hangs in a rehearsal, and lets the operator have it fail instead.
//!
//! Such a handler never enters the log, so there is no entry to drop. But a timer or a message comes again at every start. So the leader
//! [notes](crate::state_machine::parts::apply_note) the name of each handler before it runs, and its next start logs that name with an id. With
//! [that id](crate::HostBuilder::fail_handler), a rehearsal marks the handler without running it. That is safe, as any wrong rehearsal is.

use std::sync::Arc;

use super::silence::CaughtPanic;
use crate::state_machine::parts::apply_note::{HandlerNotes, handler_id};

/// Sees the handlers of the commands that are being rehearsed.
#[derive(Debug)]
pub(super) struct HandlerWatch {
    pub(super) notes: Option<HandlerNotes>,
    /// The ids of the handlers that have to fail, with commas between them.
    pub(super) failing: Option<Arc<str>>,
    /// Tells the next message or timer from others with its name.
    pub(super) next_work: Option<u64>,
}

impl HandlerWatch {
    /// Returns what to report in place of running the handler with this name, if it has to fail.
    pub(super) fn begin(&mut self, name: &str) -> Option<CaughtPanic> {
        let noted = self.next_work.take().map_or_else(|| name.to_owned(), |work| format!("{name}\n{work:x}"));
        let is_own = |id: &str| [name, &noted].map(handler_id).contains(&id.trim().to_owned());
        if self.failing.as_ref().is_some_and(|ids| ids.split(',').any(is_own)) {
            return Some(("it was not run".to_owned(), Some("the option fail_handler".to_owned())));
        }
        self.notes.iter_mut().for_each(|notes| notes.begin(&noted));
        None
    }
}

#[cfg(test)]
mod tests {
    use raft_actor_core::LogIndex;

    use super::*;
    use crate::state_machine::parts::supervision::Supervision;

    fn failing(noted: &str) -> HandlerWatch {
        HandlerWatch { notes: None, failing: Some(handler_id(noted).into()), next_work: None }
    }

    #[test]
    fn id_names_one_piece_of_work_or_all() {
        let fails = |noted| {
            [1, 2].map(|work| HandlerWatch { next_work: Some(work), ..failing(noted) }.begin("a timer").is_some())
        };
        assert_eq!([fails("a timer\n2"), fails("a timer")], [[false, true], [true, true]]);
    }

    #[test]
    fn command_with_the_id_is_not_run() {
        let mut supervision = Supervision::of_fork();
        supervision.handlers().watch = Some(failing("a command of Till"));
        let runs = ["Shelf", "Till"].map(|actor| supervision.begin_command(LogIndex::new(1), &[7], actor));
        assert_eq!(runs, [true, false]);
    }
}
