//! Warns of stored values that this build does not read.

use std::collections::BTreeMap;
use std::fmt::Display;

use raft_actor_core::LogIndex;

use super::record::Record;
use crate::encoding::rounding::{ADVICE, is_rounded};
use crate::encoding::skipped::{NAMES_MAX, Unread};

/// Runs `load`, which decodes a snapshot, and warns of the fields that it skips.
pub(crate) fn while_loading<T>(load: impl FnOnce() -> T) -> (T, Unread) {
    let (loaded, unread) = Unread::during(load);
    unread.skipped.iter().for_each(|name| warn(&"a stored state", name));
    (loaded, unread)
}

/// The fields of commands that this run has skipped.
#[derive(Default)]
pub(super) struct SkippedFields {
    /// The fields of which this member has warned, each with the first entry that may have it.
    warned: BTreeMap<String, LogIndex>,
}

impl SkippedFields {
    pub(super) fn all(&self) -> &BTreeMap<String, LogIndex> {
        &self.warned
    }

    /// Warns once of each of these fields, which commands in this range of entries have. `record`: where to note them too.
    pub(super) fn warn_once(
        &mut self,
        names: impl IntoIterator<Item = String>,
        from: LogIndex,
        through: LogIndex,
        mut record: Option<&mut Record>,
    ) {
        for name in names {
            if self.warned.len() < NAMES_MAX && !self.warned.contains_key(&name) {
                warn(&format_args!("a command in entries {from} to {through}"), &name);
                if let Some(record) = &mut record {
                    record.note_skipped(name.clone(), from);
                }
                self.warned.insert(name, from);
            }
        }
    }
}

fn warn(place: &dyn Display, name: &str) {
    if is_rounded(name) {
        crate::log::warn!(
            "{place} has a value for the field `{name}`. {ADVICE}. Otherwise the exact value is gone with the next snapshot"
        );
        return;
    }
    crate::log::warn!(
        "{place} has a value for the field `{name}`, which this build does not read. If the field was renamed or moved, keep its \
         stored name, as with #[serde(rename = \"{name}\")]. If it is new, upgrade this node. Otherwise the value is gone with the next snapshot"
    );
}
