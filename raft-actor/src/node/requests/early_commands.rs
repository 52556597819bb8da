//! Keeps a command out of the log until the group uses the version in its `#[since]`, because members with the old build would halt at it.
//!
//! The version never falls, so no copy of a refused command can have been applied before.

use std::rc::Rc;

use crate::callers::Failure;
use crate::handle::WriteBatch;
use crate::node::MemberSetup;
use crate::state_machine::MigrationHooks;
use crate::state_machine::entry::DecodedEntry;

pub(super) struct EarlyCommands(Rc<MigrationHooks>);

impl EarlyCommands {
    /// Returns `None` if the group takes all commands at any version.
    pub(super) fn new(setup: &MemberSetup) -> Option<Self> {
        setup.migration_hooks.needed_versions.is_some().then(|| Self(Rc::clone(&setup.migration_hooks)))
    }

    /// Refuses the commands that come too early for a group with this version, and returns the others, if there are any.
    pub(super) fn refuse(&self, batch: WriteBatch, version: u32) -> Option<WriteBatch> {
        // Only a rollout pays for decoding the commands.
        let Some(needed) = self.0.needed_versions.as_ref().filter(|needed| version < needed.highest) else {
            return Some(batch);
        };
        let is_in_time = |framed: &[u8]| {
            DecodedEntry::decode(framed).command().is_none_or(|command| (needed.of_command)(command.bytes) <= version)
        };
        if batch.commands.iter().all(is_in_time) {
            return Some(batch);
        }
        batch.keep_only(&is_in_time, Failure::UnknownToLeader)
    }
}
