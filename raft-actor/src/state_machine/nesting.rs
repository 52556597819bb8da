//! What a state machine needs to give others within itself the same guarantees, as a shard does for its entities.

use std::any::Any;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use raft_actor_core::LogIndex;
use serde::Serialize;

use super::ApplyContext;
use super::supervision::Handlers;
use super::variants::VariantRecorder;

/// The part of an [`ApplyContext`] for a state machine that contains others.
#[derive(Debug)]
pub struct Nesting<'a> {
    /// A value that the enclosing state machine attaches, as a shard does for its entities. The framework leaves it empty.
    pub extension: Option<Box<dyn Any + Send + Sync>>,
    pub(super) index: LogIndex,
    pub(super) failed: Option<io::Error>,
    /// Only the framework's own contexts have it.
    pub(super) variants: Option<&'a mut VariantRecorder>,
    /// `None` unless the entry has marks, or is rehearsed.
    pub(super) handlers: Option<&'a mut Handlers>,
    pub(super) drops_timer: bool,
    /// The last id that any outbox has given. It stays 0 if each outbox counts for itself.
    last_outbox_id: AtomicU64,
    pub(crate) has_stepped_outbox: bool,
}

/// The error of [`Nesting::halt_at_unknown_command`].
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct UnknownInnerCommand(String);

impl Nesting<'_> {
    pub(super) const fn new(index: LogIndex) -> Self {
        Self {
            extension: None,
            index,
            failed: None,
            variants: None,
            handlers: None,
            drops_timer: false,
            last_outbox_id: AtomicU64::new(0),
            has_stepped_outbox: false,
        }
    }

    /// Returns the id for a new message, which is at least `lowest`.
    pub(crate) fn next_outbox_id(&self, lowest: u64) -> u64 {
        let last @ 1.. = self.last_outbox_id.load(Ordering::Relaxed) else { return lowest };
        let id = lowest.max(last.saturating_add(1));
        self.last_outbox_id.store(id, Ordering::Relaxed);
        id
    }

    /// Takes the error of [`fail`](ApplyContext::fail), for a state machine that has passed this context to one within itself.
    pub fn take_failure(&mut self) -> Option<io::Error> {
        self.failed.take()
    }

    /// Reports that this build cannot decode a command within this one. The member then applies nothing more, but still votes and
    /// stores the log. A state on disk must be unchanged, because this command is applied again at the next start.
    pub fn halt_at_unknown_command(&mut self, error: String) {
        self.failed.get_or_insert_with(|| io::Error::other(UnknownInnerCommand(error)));
    }

    /// Adds the variants of a command within this one to the list with which snapshots keep older builds out. The
    /// [decoder](super::Hooks::command_decoder) has to report serde's error for the beginning of such a command.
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

    /// Returns the place of the last id that an outbox has given. If you set it above 0, all outboxes continue from there.
    pub fn last_outbox_id_mut(&mut self) -> &mut u64 {
        self.last_outbox_id.get_mut()
    }

    /// Returns whether the command was the [step](crate::collections::Outbox::step) of a worker, for a field under `outboxes`.
    pub fn has_stepped_outbox(&self) -> bool {
        self.has_stepped_outbox
    }
}

#[doc(hidden)]
impl ApplyContext<'_> {
    #[deprecated(note = "use the field `nesting`")]
    pub fn take_failure(&mut self) -> Option<io::Error> {
        self.nesting.take_failure()
    }

    #[deprecated(note = "use the field `nesting`")]
    pub fn extension(&self) -> Option<&(dyn Any + Send + Sync)> {
        self.nesting.extension.as_deref()
    }

    #[deprecated(note = "use the field `nesting`")]
    pub fn extension_mut(&mut self) -> &mut Option<Box<dyn Any + Send + Sync>> {
        &mut self.nesting.extension
    }

    #[deprecated(note = "use the field `nesting`")]
    pub fn halt_at_unknown_command(&mut self, error: String) {
        self.nesting.halt_at_unknown_command(error);
    }

    #[deprecated(note = "use the field `nesting`")]
    pub fn list_command(&mut self, command: &impl Serialize) {
        self.nesting.list_command(command);
    }

    #[deprecated(note = "use the field `nesting`")]
    pub fn listed_commands(&self) -> Bytes {
        self.nesting.listed_commands()
    }

    #[deprecated(note = "use the field `nesting`")]
    pub fn adopt_listed_commands(&mut self, listed: &[u8]) -> io::Result<()> {
        self.nesting.adopt_listed_commands(listed)
    }

    #[deprecated(note = "use the field `nesting`")]
    pub fn last_outbox_id_mut(&mut self) -> &mut u64 {
        self.nesting.last_outbox_id_mut()
    }

    #[deprecated(note = "use the field `nesting`")]
    pub fn has_stepped_outbox(&self) -> bool {
        self.nesting.has_stepped_outbox
    }
}
