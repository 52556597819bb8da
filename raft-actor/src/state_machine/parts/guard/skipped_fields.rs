//! Warns of stored values that this build does not read.

use std::fmt::Display;

use raft_actor_core::LogIndex;

use super::StateGuard;
use crate::encoding::skipped::{NAMES_MAX, Unread};

/// Runs `load`, which decodes a snapshot, and warns of the fields that it skips.
pub(crate) fn while_loading<T>(load: impl FnOnce() -> T) -> (T, Unread) {
    let (loaded, unread) = Unread::during(load);
    unread.skipped.iter().for_each(|name| warn(&"a stored state", name));
    (loaded, unread)
}

impl StateGuard {
    /// Warns once of each of these fields, which commands in this range of entries have.
    pub(super) fn warn_of_skipped(
        &mut self,
        names: impl IntoIterator<Item = String>,
        from: LogIndex,
        through: LogIndex,
    ) {
        for name in names {
            if self.skipped_fields.len() < NAMES_MAX && !self.skipped_fields.contains_key(&name) {
                warn(&format_args!("a command in entries {from} to {through}"), &name);
                // In a rolling upgrade, an old build skips the new fields of new entries. That is no rename.
                if !self.replay.is_running() && self.follows_other_build && from <= self.setup.replays_through.index {
                    self.record.skipped.insert(name.clone(), from);
                }
                self.skipped_fields.insert(name, from);
            }
        }
    }
}

fn warn(place: &dyn Display, name: &str) {
    tracing::warn!(
        "{place} has a value for the field `{name}`, which this build does not read. If the field was renamed or moved, keep its \
         stored name, as with #[serde(rename = \"{name}\")]. If it is new, upgrade this node. Otherwise the value is gone with the next snapshot"
    );
}
