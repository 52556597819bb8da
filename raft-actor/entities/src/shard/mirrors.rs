//! From which position on the events of a kind are enough to keep a copy complete. Only queries depend on this.
//!
//! Handlers begin to publish with a version of commands. Until then, they change entities without events. So a copy needs a scan from the
//! first version with such an event, or from the present one if there is none yet. A build that has scanned before its own version began
//! may bring further handlers that publish, so that scan does not count either.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor::LogIndex;
use serde::{Deserialize, Serialize};

use crate::protocol::Key;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct MirrorMarks {
    /// The last index before the present version.
    version_began: LogIndex,
    /// For kinds with events: the positions through this one need a scan.
    incomplete_through: BTreeMap<Key, LogIndex>,
    /// The kinds that a build with a later version has scanned, or may have before shards recorded that.
    pub(super) scanned_early: BTreeSet<Key>,
    /// The kinds that any mirror has scanned, if that is known since the founding. A position for another kind is another cluster's.
    pub(super) scanned: Option<BTreeSet<Key>>,
}

impl MirrorMarks {
    pub(super) fn on_new_version(&mut self, after: LogIndex) {
        self.version_began = after;
        self.incomplete_through.extend(std::mem::take(&mut self.scanned_early).into_iter().map(|kind| (kind, after)));
    }

    pub(super) fn on_first_event(&mut self, kind: &str) {
        self.incomplete_through
            .extend((self.version_began > LogIndex::ZERO).then(|| (kind.into(), self.version_began)));
    }

    /// `early_at`: the version at which a build with a later one begins a scan. `None` for any scan that begins.
    pub(super) fn on_scan(&mut self, kind: Key, early_at: Option<u32>, version: u32) {
        match early_at {
            Some(at) if at < version => _ = self.incomplete_through.insert(kind, self.version_began),
            Some(_) => _ = self.scanned_early.insert(kind),
            None => self.scanned.iter_mut().for_each(|scanned| _ = scanned.insert(kind.clone())),
        }
    }

    pub(super) fn incomplete_through(&self, kind: &str, has_events: bool) -> LogIndex {
        if has_events { self.incomplete_through.get(kind).copied().unwrap_or_default() } else { self.version_began }
    }
}
