//! Names a handler that aborts or hangs in a rehearsal, and lets the operator have it fail instead.
//!
//! Such a handler never enters the log, so there is no entry to drop. But a timer or a message comes again at every start. So the leader
//! [notes](crate::state_machine::apply_note) the name of each handler before it runs, and its next start logs that name with an id. With
//! [that id](crate::HostBuilder::fail_handler), a rehearsal marks the handler without running it. That is safe, as any wrong rehearsal is.

use std::sync::Arc;

use super::silence::CaughtPanic;
use crate::state_machine::apply_note::{HandlerNotes, handler_id};

/// Sees the handlers of the commands that are being rehearsed.
#[derive(Debug)]
pub(super) struct HandlerWatch {
    pub(super) notes: Option<HandlerNotes>,
    /// The ids of the handlers that have to fail, with commas between them.
    pub(super) failing: Option<Arc<str>>,
}

impl HandlerWatch {
    /// Returns what to report in place of running the handler with this name, if it has to fail.
    pub(super) fn begin(&mut self, name: &str) -> Option<CaughtPanic> {
        if self.failing.as_ref().is_some_and(|ids| ids.split(',').any(|id| id.trim() == handler_id(name))) {
            return Some(("it was not run".to_owned(), Some("the option fail_handler".to_owned())));
        }
        self.notes.iter_mut().for_each(|notes| notes.begin(name));
        None
    }
}
