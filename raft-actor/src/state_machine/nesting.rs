//! What a state machine needs to give others within itself the same guarantees, as a shard does for its entities.

use std::any::Any;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use serde::Serialize;

use super::ApplyContext;
use crate::history::HistoryId;

/// What the outboxes have done during a command.
#[derive(Debug)]
pub(crate) struct OutboxUse {
    /// The last id that any outbox has given. It stays 0 if each outbox counts for itself.
    last_id: AtomicU64,
    pub(crate) has_stepped: bool,
}

impl OutboxUse {
    pub(super) const fn new() -> Self {
        Self { last_id: AtomicU64::new(0), has_stepped: false }
    }

    /// Returns the id for a new message, which is at least `lowest`.
    pub(crate) fn next_id(&self, lowest: u64) -> u64 {
        let last @ 1.. = self.last_id.load(Ordering::Relaxed) else { return lowest };
        let id = lowest.max(last.saturating_add(1));
        self.last_id.store(id, Ordering::Relaxed);
        id
    }
}

/// The error of [`ApplyContext::halt_at_unknown_command`].
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct UnknownInnerCommand(String);

/// For a state machine that contains others. Applications do not need these methods.
impl ApplyContext<'_> {
    /// Takes the error of [`fail`](Self::fail), for a state machine that has passed this context to one within itself.
    pub fn take_failure(&mut self) -> Option<io::Error> {
        self.failed.take()
    }

    /// Returns the value that an enclosing state machine has attached, as a shard does for its entities.
    pub fn extension(&self) -> Option<&(dyn Any + Send + Sync)> {
        self.extension.as_deref()
    }

    /// Returns the place of the [`extension`](Self::extension). The framework leaves it empty.
    pub fn extension_mut(&mut self) -> &mut Option<Box<dyn Any + Send + Sync>> {
        &mut self.extension
    }

    /// Reports that this build cannot decode a command within this one. The member then applies nothing more, but still votes and
    /// stores the log. A state on disk must be unchanged, because this command is applied again at the next start.
    pub fn halt_at_unknown_command(&mut self, error: String) {
        self.fail(io::Error::other(UnknownInnerCommand(error)));
    }

    /// Adds the variants of a command within this one to the list with which snapshots keep older builds out. The
    /// [decoder](super::StateMachine::command_decoder) has to report serde's error for the beginning of such a command.
    pub fn list_command(&mut self, command: &impl Serialize) {
        self.variants.iter_mut().for_each(|variants| variants.record(command));
    }

    /// Returns that list, for a copy of the state that is no snapshot. It may differ between members.
    pub fn listed_commands(&self) -> Bytes {
        self.variants.as_ref().map(|variants| variants.export()).unwrap_or_default()
    }

    /// Adds the [list](Self::listed_commands) of a copy to this group's.
    ///
    /// # Errors
    /// If this build is too old for one of the commands.
    pub fn adopt_listed_commands(&mut self, listed: &[u8]) -> io::Result<()> {
        self.variants.as_mut().filter(|_| !listed.is_empty()).map_or(Ok(()), |variants| variants.import(listed))
    }

    /// Returns the history of the group at this command.
    pub const fn history(&self) -> HistoryId {
        self.history
    }

    /// Returns the same context in this history.
    #[must_use]
    pub const fn with_history(mut self, history: HistoryId) -> Self {
        self.history = history;
        self
    }

    /// Returns the [origin](crate::collections::Delivery::origin) of the work that this command starts.
    pub fn origin(&self) -> u64 {
        self.history.in_term(self.term()).get()
    }

    /// Returns the place of the last id that an outbox has given. If you set it above 0, all outboxes continue from there.
    pub fn last_outbox_id_mut(&mut self) -> &mut u64 {
        self.outboxes.last_id.get_mut()
    }

    /// Returns whether the command was the [step](crate::collections::Outbox::step) of a worker, for a field under `outboxes`.
    pub fn has_stepped_outbox(&self) -> bool {
        self.outboxes.has_stepped
    }
}
