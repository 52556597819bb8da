//! All that remains of Raft: one log, whose entries after the commit index an election may keep or drop.

use raft_actor::internal::explore::explored_builds::{ExploredCharge, ExploredEntry};

use super::OLD;
use crate::models::require;
use crate::search::Violation;

/// The first entry has the index 1.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Log {
    /// Each entry, with the build that has run it outside a replay, if it is a command.
    entries: Vec<(ExploredEntry, Option<u8>)>,
    pub(super) commit: u8,
    /// The command with which the old build stores a value that the new one cannot load.
    pub(super) stores_old_variant: Option<u8>,
    /// Whether no build is in charge before the first entry.
    begins_mixed: bool,
}

impl Log {
    pub(super) fn new(begins_mixed: bool) -> Self {
        Self { begins_mixed, ..Self::default() }
    }

    pub(super) fn last(&self) -> u8 {
        self.entries.len() as u8
    }

    pub(super) fn is_committed(&self) -> bool {
        self.commit == self.last()
    }

    pub(super) fn entry(&self, index: u8) -> ExploredEntry {
        self.entries[usize::from(index) - 1].0
    }

    pub(super) fn append(&mut self, entry: ExploredEntry) {
        self.entries.push((entry, None));
    }

    /// Drops the entries after `kept`, and appends the new leader's no-op. The rules treat several no-ops in a row like one.
    pub(super) fn begin_term(&mut self, kept: u8) {
        self.entries.truncate(kept.into());
        self.stores_old_variant.take_if(|index| *index > kept);
        if self.entries.last().is_none_or(|(entry, _)| *entry != ExploredEntry::Neutral) {
            self.append(ExploredEntry::Neutral);
        }
    }

    /// Returns the last switch through this entry, with the member that it tells to replay.
    pub(super) fn switch_through(&self, last: u8) -> (ExploredCharge, Option<u8>) {
        let switch = (1..=last).rev().find_map(|since| match self.entry(since) {
            ExploredEntry::Switch { to, replayed_by } => Some((ExploredCharge { build: Some(to), since }, replayed_by)),
            ExploredEntry::Neutral | ExploredEntry::Command => None,
        });
        let build = if self.begins_mixed { None } else { Some(OLD) };
        switch.unwrap_or((ExploredCharge { build, since: 0 }, None))
    }

    pub(super) fn switch_count(&self) -> usize {
        self.entries.iter().filter(|(entry, _)| matches!(entry, ExploredEntry::Switch { .. })).count()
    }

    pub(super) fn committed_charge(&self) -> ExploredCharge {
        self.switch_through(self.commit).0
    }

    /// Returns a bit for the index of each command through this entry.
    pub(super) fn commands_through(&self, last: u8) -> u32 {
        (1..=last).filter(|index| self.entry(*index) == ExploredEntry::Command).map(|index| 1 << index).sum()
    }

    /// Returns whether only neutral entries lie after `from`, through `last`.
    pub(super) fn reaches(&self, from: u8, last: u8) -> bool {
        (from + 1..=last).all(|index| self.entry(index) == ExploredEntry::Neutral)
    }

    /// Returns whether only neutral entries follow this one.
    pub(super) fn is_complete(&self, applied: u8) -> bool {
        self.reaches(applied, self.last())
    }

    /// Checks that no other build has run this entry, if it is a command and a build is in charge of it.
    pub(super) fn record_run(&mut self, index: u8, build: u8) -> Result<(), Violation> {
        if self.switch_through(index).0.build.is_none() {
            return Ok(());
        }
        let (entry, run_by) = &mut self.entries[usize::from(index) - 1];
        let is_only = *entry != ExploredEntry::Command || *run_by.get_or_insert(build) == build;
        require(is_only, "one_build", "no command is run by two builds, except in an accepted replay")
    }
}
