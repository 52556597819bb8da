//! What a rehearsal needs of a state machine, and of its copy.

use raft_actor_core::{Entries, LogPosition};

use super::handlers::Handlers;
use crate::state_machine::api::digest::Digest;
use crate::state_machine::parts::apply_note::HandlerNotes;

/// The state machine whose state the callers see.
pub(crate) trait Original {
    /// Returns a copy, unless the state cannot be copied or applies no more entries.
    fn fork(&self) -> Option<Box<dyn Fork>>;
    fn digest(&self) -> Digest;
    /// Returns the notes for a rehearsal, if it gets any.
    fn note_rehearsal(&mut self) -> Option<HandlerNotes>;
}

/// A copy of a state machine with its sessions, which no caller sees.
pub(crate) trait Fork {
    /// Applies those entries that it lacks. Returns `false` if it cannot go on. A panic propagates.
    fn apply(&mut self, entries: &Entries) -> bool;
    /// Returns the last entry that it has applied, or begun to apply.
    fn position(&self) -> LogPosition;
    fn handlers(&mut self) -> &mut Handlers;
    fn type_name(&self) -> &'static str;
}
