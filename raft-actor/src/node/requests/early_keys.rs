//! Keeps a command out of the log if it has a new idempotency key, and needs a later build or a later migration.
//!
//! Before revision 6, the refusal of such a command would be the response under its key, also for a repeat after the upgrade.

use std::rc::Rc;

use crate::callers::{Failure, Refusal};
use crate::handle::WriteBatch;
use crate::node::MemberSetup;
use crate::state_machine::entry::{Command, DecodedEntry, Deduplication};
use crate::state_machine::{MigrationHooks, SharedSessions};

pub(super) struct EarlyKeys {
    hooks: Rc<MigrationHooks>,
    sessions: SharedSessions,
}

impl EarlyKeys {
    pub(super) fn new(setup: &MemberSetup) -> Self {
        Self { hooks: Rc::clone(&setup.migration_hooks), sessions: setup.sessions.clone() }
    }

    /// Refuses the commands that come too early for a group with this version, and returns the others, if there are any.
    pub(super) fn refuse(&self, batch: WriteBatch, version: u32) -> Option<WriteBatch> {
        if !batch.commands.iter().any(|framed| self.is_too_early(framed, version)) {
            return Some(batch);
        }
        batch.keep_only(&|framed| !self.is_too_early(framed, version), Failure::UnknownToLeader)
    }

    fn is_too_early(&self, framed: &[u8], version: u32) -> bool {
        let Some(is_too_early) = &self.hooks.is_too_early else { return false };
        let Some(Command { bytes, deduplication: Deduplication::Key { key, .. } }) =
            DecodedEntry::decode(framed).command()
        else {
            return false;
        };
        // Another leader's build may have applied the command. A repeat then has to get that response.
        is_too_early(bytes, version)
            && matches!(self.sessions.lock().look_up_key(&key), Ok(None) | Err(Refusal::TooManyKeys))
    }
}
