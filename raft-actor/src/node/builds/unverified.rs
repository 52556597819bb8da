//! Offers this member's [unverified snapshots](crate::builds::Unverified), and chooses the one that it loads as a standby.

use std::io;
use std::sync::Arc;

use raft_actor_core::LogIndex;

use super::fetching::snapshot_end;
use crate::builds::{Group, Report, Unverified};
use crate::handle::TakeSnapshotError;
use crate::node::context::PartContext;
use crate::node::snapshot_fetch::Offer;
use crate::state_machine::snapshots::{SnapshotError, SnapshotStore};

/// Returns the unverified snapshots that this member names in its report.
pub(super) fn to_report(cx: &PartContext<'_>, store: &SnapshotStore) -> Vec<Unverified> {
    if !cx.service().may_offer_snapshot() {
        return Vec::new();
    }
    let stored = store.unverified();
    stored.iter().filter(|one| cx.raft.log().contains(one.file.id().position)).map(|one| one.describe()).collect()
}

/// Returns the end of the snapshot that this member has loaded or taken last. That of a standby may be unverified.
pub(super) fn loaded_end(cx: &PartContext<'_>) -> LogIndex {
    match cx.service().standby_progress() {
        Some(progress) => progress.loaded_end(snapshot_end(cx)),
        None => snapshot_end(cx),
    }
}

/// Returns the unverified snapshot that this member loads next, if it is a standby. It has to cover the entry `from`.
pub(super) fn best_offer(cx: &PartContext<'_>, group: &Group<'_>, from: LogIndex) -> Option<Offer> {
    let progress = cx.service().standby_progress()?;
    let has_searched_log = cx.raft.log().term_at(progress.scanned) == Some(cx.raft.term());
    if !has_searched_log || cx.condition.stop.is_shutting_down() {
        return None;
    }
    let (giver, end) = group.choose_unverified(cx.node(), progress, snapshot_end(cx))?;
    if end >= from { Some(Offer { giver, end, is_unverified: true }) } else { None }
}

/// Returns why the `leader` has no snapshot that covers the entry `through`, if it has tried to take one and could not read it back.
pub(super) fn failure_of(leader: &Report, through: LogIndex) -> Option<TakeSnapshotError> {
    let failed = leader.unverified.iter().find(|one| one.end >= through && one.is_of(leader.build.executable))?;
    let source = io::Error::other(failed.flaw.error.clone());
    Some(TakeSnapshotError::Failed(Arc::new(SnapshotError::Machine { action: "read back", source })))
}
