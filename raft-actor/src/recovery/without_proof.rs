//! Drops an entry at which the members abort or hang, by the rules of [`unproven_entry`](super::unproven_entry).

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use litemap::LiteMap;
use raft_actor_core::{GroupId, LogIndex, LogPosition, NodeId, Payload, Term};

use super::directory_contents::DirectoryContents;
use super::evidence::{Evidence, GROUP};
use super::plan::{Cut, RecoveryPlan};
use super::recover::{open, open_to_read, recover_at, remove_if_present};
use super::unproven_entry::Case;
use super::unproven_entry::UnprovenEntry;
use super::{CutRefusal, RecoveryError, RecoveryReport};
use crate::log_storage::directory::evidence_file;
use crate::log_storage::disk::{Disk, HostDisk, ReadOnlyDisk};
use crate::log_storage::{Identity, KeptGroup, LogStorage, SealedFile, TOMBSTONE, Wal, WalOptions, io_error, rewrite};
use crate::state_machine::entry::{self, DecodedEntry};
use crate::state_machine::snapshots::{APPLY_NOTE_FILE, APPLY_RECORD_FILE};

/// What [`drop_without_proof`] does.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DroppedEntries {
    /// The group of the entries.
    pub group: GroupId,
    /// The first and the last of the entries that are lost. `None` if an earlier call has cut the log.
    pub dropped: Option<(LogIndex, LogIndex)>,
    /// The recovery of a host with one group. `None` for a host with several.
    pub recovery: Option<RecoveryReport>,
    /// For a host with several groups, the other members on which the same call is needed.
    pub other_members: BTreeSet<NodeId>,
}

impl DroppedEntries {
    fn of_recovery(recovery: RecoveryReport) -> Self {
        let dropped = recovery.fatal_entry.as_ref().and_then(|entry| entry.dropped);
        Self { group: GROUP, dropped, recovery: Some(recovery), other_members: BTreeSet::new() }
    }
}

/// Returns what [`drop_without_proof`] would do, without changing anything. The node must not run.
///
/// # Errors
/// As for [`drop_without_proof`].
pub fn plan_without_proof(
    path: impl AsRef<Path>,
    entry: &UnprovenEntry,
    evidence: &[PathBuf],
) -> Result<DroppedEntries, RecoveryError> {
    let path = path.as_ref();
    let others = Evidence::read_all(evidence)?;
    let (_lock, identity, origin) = open_to_read(path)?;
    let survey = DirectoryContents::read(&ReadOnlyDisk, path)?;
    if Evidence::of(&survey, &identity)?.has_several_groups() {
        return Ok(plan_mark((&survey, &identity), entry, &others)?.0);
    }
    let mut plan = RecoveryPlan::of(&survey, (&identity, &origin), None)?;
    plan.drop_fatal_entry(Cut::Unproven(&others, entry))?;
    Ok(DroppedEntries::of_recovery(plan.report()))
}

/// Like [`recover_past_fatal_entry`](crate::internal::recovery::recover_past_fatal_entry), if nothing proves that no member has applied the entry, as after an
/// abort or an endless loop. **The dropped entries may have been acknowledged.**
///
/// The entry and all later ones of its group are lost. A host with one group is recovered. A host with several groups is not, and its other
/// groups stay as they are. Call this on every member of the entry's group then, and start them as before.
/// In that case, the call is refused if the group's members have changed after the entry.
///
/// The node's next start and [`inspect`](crate::internal::recovery::inspect) name the unfinished entry. If the host has applied more than about 250 entries a
/// second, or applies them inline, they may name it only after one more start has reached it.
///
/// # Errors
/// [`RecoveryError::Cut`] if a member is known to have applied the entry, if evidence is missing, or if another entry could be lost.
/// Otherwise as for [`recover`](super::recover).
#[expect(clippy::disallowed_methods, reason = "the new incarnation and terms must differ from all others")]
pub fn drop_without_proof(
    path: impl AsRef<Path>,
    entry: &UnprovenEntry,
    evidence: &[PathBuf],
    names: &[&str],
) -> Result<DroppedEntries, RecoveryError> {
    let disk: Arc<dyn Disk> = Arc::new(HostDisk::default());
    let others = Evidence::read_all(evidence)?;
    drop_at(&disk, path.as_ref(), (rand::random(), Some(SystemTime::now())), names, (entry, &others))
}

pub(super) fn drop_at(
    disk: &Arc<dyn Disk>,
    path: &Path,
    (seed, now): (u64, Option<SystemTime>),
    copied: &[&str],
    (entry, others): (&UnprovenEntry, &[Evidence]),
) -> Result<DroppedEntries, RecoveryError> {
    let (directory, identity) = open(disk, path)?;
    let survey = DirectoryContents::read(disk.as_ref(), path)?;
    let own = Evidence::of(&survey, &identity)?;
    if !own.has_several_groups() {
        drop(directory);
        let cut = Some(Cut::Unproven(others, entry));
        return recover_at(disk, path, seed, now, copied, cut).map(DroppedEntries::of_recovery);
    }
    let (dropped, Replacement { term, marked }) = plan_mark((&survey, &identity), entry, others)?;
    // The other groups go on with their terms and votes, so remove a torn write exactly as a start does.
    let options = WalOptions { create: false, repair: false, ..WalOptions::default() };
    Wal::open_on(Arc::clone(disk), directory.wal_path(), options)?.close()?;
    let log = DirectoryContents::read(disk.as_ref(), path)?.log;
    let mut kept = LiteMap::new();
    for (id, group) in &log.groups {
        let (base, through) =
            if group.is_destroyed() { (TOMBSTONE, TOMBSTONE.index) } else { (group.base, group.last_index()) };
        let mut next = KeptGroup { hard_state: group.hard_state, base, source: (&log, group), through, added: None };
        if *id == dropped.group {
            next.hard_state.term = term;
            next.hard_state.vote = Some(identity.node);
            if let Some(marked) = &marked {
                next.through = entry.index.prev();
                next.added = Some(Payload::Command(marked.clone()));
            }
        }
        kept.insert(*id, next);
    }
    rewrite(disk, &directory.wal_path(), &kept)?;
    // The node starts without its evidence, so that goes only after the rewrite. The other members still need a copy, which this one
    // cannot write once it has run. The note goes last, because a rerun may need it.
    let name = evidence_file(identity.node);
    let groups = own.groups.iter().copied().filter(|progress| progress.group == dropped.group).collect();
    Evidence { entry: entry.index, groups, ..own }.store(disk.as_ref(), path, &format!("used-{name}"))?;
    remove_if_present(disk.as_ref(), &path.join(name))?;
    disk.sync_directory(path).map_err(io_error("sync", path))?;
    for name in [APPLY_RECORD_FILE, APPLY_NOTE_FILE] {
        remove_if_present(disk.as_ref(), &directory.snapshots_path(dropped.group).join(name))?;
    }
    Ok(dropped)
}

/// The term with which a member goes on, and the entry that takes the place of the fatal one if its log has that.
struct Replacement {
    term: Term,
    marked: Option<Bytes>,
}

fn plan_mark(
    (survey, identity): (&DirectoryContents, &Identity),
    entry: &UnprovenEntry,
    others: &[Evidence],
) -> Result<(DroppedEntries, Replacement), RecoveryError> {
    let case = Case::new((survey, identity), &Evidence::of(survey, identity)?, others, entry)?;
    let (position @ LogPosition { index, .. }, term) = case.position_and_next_term()?;
    let other_members = &(&case.configuration.members() - &entry.lost) - &[identity.node].into();
    let dropped = Some((index, case.last_lost()));
    let marked = Cell::new(None);
    let mark = |_, stored: &[u8]| {
        let (_, unmarked) = DecodedEntry::split_mark(stored);
        marked.set(Some(entry::failed_entry(unmarked)));
        can_be_dropped(unmarked)
    };
    // A member without the entry gets the marked one from its leader.
    if case.log.position_at(index) == Some(position)
        && !survey.log.has_command(case.log, (index.prev(), index), &mark)?
    {
        return Err(CutRefusal::NoCommand { node: identity.node, index }.into());
    }
    let dropped = DroppedEntries { group: case.group, dropped, recovery: None, other_members };
    Ok((dropped, Replacement { term, marked: marked.take() }))
}

/// Only a command of the application can be dropped, because the group relies on the effects of the library's own entries.
fn can_be_dropped(unmarked: &[u8]) -> bool {
    match DecodedEntry::decode(unmarked) {
        DecodedEntry::Command(_) => true,
        DecodedEntry::KeepAlive(_)
        | DecodedEntry::Tick(_)
        | DecodedEntry::InitialState { .. }
        | DecodedEntry::FirstState { .. }
        | DecodedEntry::Check(_)
        | DecodedEntry::Version { .. }
        | DecodedEntry::Preamble(_)
        | DecodedEntry::Date(_)
        | DecodedEntry::Purge { .. }
        | DecodedEntry::Repair { .. }
        | DecodedEntry::Verdict { .. }
        | DecodedEntry::Switch(_)
        | DecodedEntry::Marked { .. }
        | DecodedEntry::Unknown => false,
    }
}
