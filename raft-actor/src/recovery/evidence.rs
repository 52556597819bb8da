//! What a stopped member can say about a fatal entry, and the file in which the operator carries that to another
//! machine.
//!
//! The evidence stays true only while the member applies nothing. So no node starts while its own file is in its data
//! directory. That also keeps the other members from continuing the old cluster after the recovery.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_actor_core::{Configuration, GroupId, LogIndex, LogPosition, NodeId, Term};
use serde::{Deserialize, Serialize};

use super::directory_contents::DirectoryContents;
use super::kept_range::GroupRecoveryOutcome;
use super::plan::awaits_repair;
use super::{CutRefusal, RecoveryError};
use crate::log_storage::directory::evidence_file;
use crate::log_storage::disk::{Disk, HostDisk, ReadOnlyDisk};
use crate::log_storage::{DataDirectory, Identity, SalvagedGroup, SealedFile};
use crate::state_machine::{ApplyRecord, entry};
use crate::transport::{ClusterIncarnationId, DirectoryId};

/// The group of a host that has only one.
pub(super) const GROUP: GroupId = GroupId::new(1);

/// A member, and its data directory if that is known.
pub(super) type MemberDisk = (NodeId, Option<DirectoryId>);

/// What the data directory of a stopped member shows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Evidence {
    pub(super) cluster: String,
    pub(super) incarnation: ClusterIncarnationId,
    pub(super) node: NodeId,
    /// The entry that the operator has asked about.
    pub(super) entry: LogIndex,
    /// The member's record, completed by its snapshots and the end of its log.
    pub(super) record: ApplyRecord,
    /// The members of each configuration that follows the last applied entry, with the index of the configuration.
    pub(super) later_members: Vec<(LogIndex, BTreeSet<MemberDisk>)>,
    /// Version 0.1.3 has left this out.
    #[serde(default)]
    pub(super) groups: Vec<Progress>,
}

/// How far a member is known to have got in one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) group: GroupId,
    pub(super) term: Term,
    /// The end of the log.
    pub(super) last: LogPosition,
    /// The last configuration in the log, or zero.
    pub(super) configured_at: LogIndex,
    /// The member has applied at least the entries up to this one.
    pub(super) applied: LogIndex,
    /// A later entry that it has begun to apply, and that is therefore committed.
    pub(super) unfinished: Option<LogPosition>,
}

impl Progress {
    pub(super) fn of(survey: &DirectoryContents, group: GroupId, log: &SalvagedGroup) -> Self {
        let note = survey.notes.get(&group).copied().unwrap_or_default();
        let record = if group == GROUP { survey.apply_record.as_ref() } else { None };
        let snapshots = survey.snapshots.get(&group).into_iter().flatten().map(|snapshot| snapshot.id.position.index);
        let applied = snapshots.chain(record.map(|record| record.applied)).fold(note.applied, LogIndex::max);
        let stop = record.and_then(|record| log.position_at(record.stop.as_ref()?.index));
        let unfinished = note.unfinished.or(stop).filter(|entry| entry.index > applied);
        let GroupRecoveryOutcome { choice, term, .. } = GroupRecoveryOutcome::of(survey, group, log);
        let last = choice.map_or(log.base, |kept| kept.last());
        let configured_at = log.configurations().keys().next_back().copied().unwrap_or_default();
        Self { group, term, last, configured_at, applied, unfinished }
    }
}

impl SealedFile for Evidence {
    const MAGIC: &[u8; 8] = b"raft-ev\n";
}

/// Writes a small file into the data directory of a stopped member, and returns its path. The file shows how far the
/// member has ever applied its log. [`recover_past_fatal_entry`](crate::internal::recovery::recover_past_fatal_entry) needs a copy of it.
/// `entry` is the index that [`CutRefusal::EvidenceMissing`] names.
///
/// **The node does not start while the file is there**, so that the copies stay true. To give up the recovery, delete
/// the file and its copies.
///
/// # Errors
/// If the directory is in use or cannot be written to, or if it is damaged.
pub fn write_evidence(path: impl AsRef<Path>, entry: LogIndex) -> Result<PathBuf, RecoveryError> {
    let path = path.as_ref();
    let disk: Arc<dyn Disk> = Arc::new(HostDisk::default());
    let (_lock, identity) = super::recover::open(&disk, path)?;
    let survey = DirectoryContents::read(disk.as_ref(), path)?;
    let name = evidence_file(identity.node);
    Evidence { entry, ..Evidence::of(&survey, &identity)? }.store(disk.as_ref(), path, &name)?;
    Ok(path.join(name))
}

impl Evidence {
    pub(super) fn read_all(files: &[PathBuf]) -> Result<Vec<Self>, RecoveryError> {
        let unreadable = |path: &PathBuf| CutRefusal::Unreadable { path: path.clone() }.into();
        files.iter().map(|path| Self::read(&ReadOnlyDisk, path)?.ok_or_else(|| unreadable(path))).collect()
    }

    /// Returns the evidence of a data directory, about the entry after the last one that it has applied.
    pub(super) fn of(survey: &DirectoryContents, identity: &Identity) -> Result<Self, CutRefusal> {
        let Identity { node, directory, incarnation, .. } = *identity;
        let live = || survey.log.groups.iter().filter(|(_, log)| !log.is_destroyed());
        let groups = live().map(|(group, log)| Progress::of(survey, *group, log)).collect();
        let cluster = identity.cluster.clone();
        let later_members = Vec::new();
        // This record proves nothing, because its member may have applied any entry.
        let limit = LogPosition::new(Term::new(u64::MAX), LogIndex::new(u64::MAX));
        let record = ApplyRecord { directory, applied: LogIndex::ZERO, limit, stop: None };
        let evidence = Self { cluster, incarnation, node, entry: LogIndex::ZERO, record, later_members, groups };
        if evidence.has_several_groups() {
            let is_intact = survey.log.damage.is_empty() && !live().any(|(_, log)| awaits_repair(log.hard_state));
            return if is_intact { Ok(evidence) } else { Err(CutRefusal::Damaged { node }) };
        }
        let blank = SalvagedGroup::default();
        let log = survey.log.groups.get(&GROUP).unwrap_or(&blank);
        let outcome = GroupRecoveryOutcome::of(survey, GROUP, log);
        let is_intact = survey.log.damage.is_empty() && !awaits_repair(log.hard_state) && !log.is_destroyed();
        let is_whole = is_intact && outcome.lost.is_none() && !outcome.may_have_lost_more;
        if !is_whole {
            return Err(CutRefusal::Damaged { node });
        }
        let limit = outcome.choice.ok_or(CutRefusal::Damaged { node })?.last();
        let unrecorded = ApplyRecord { directory, applied: LogIndex::ZERO, limit, stop: None };
        let mut record = survey.apply_record.clone().unwrap_or(unrecorded);
        let snapshots = survey.snapshots.get(&GROUP).into_iter().flatten();
        record.applied = snapshots.map(|snapshot| snapshot.id.position.index).fold(record.applied, LogIndex::max);
        let entry = record.applied.next();
        let later = log.configurations().range(entry..);
        let later_members = later.map(|(index, later)| (*index, disks(later.members(), later, identity))).collect();
        Ok(Self { entry, record, later_members, ..evidence })
    }

    pub(super) fn has_several_groups(&self) -> bool {
        self.groups.iter().any(|progress| progress.group != GROUP)
    }

    /// Checks that this evidence belongs to the cluster of `own`, which has not applied the entries from `first` on.
    pub(super) fn check_is_current(&self, own: &Self, first: LogIndex) -> Result<(), CutRefusal> {
        // A node that has never heard a leader does not know the incarnation.
        let is_blank = self.record.limit == LogPosition::ZERO && self.incarnation == Default::default();
        if self.cluster != own.cluster || (self.incarnation != own.incarnation && !is_blank) {
            return Err(CutRefusal::OtherCluster { node: self.node });
        }
        // The cluster has passed the entry that this evidence is about, so its member may have run again.
        if self.entry < first {
            return Err(CutRefusal::Outdated { node: self.node, index: self.entry });
        }
        Ok(())
    }
}

/// Returns the position of an entry of the intact log, and the members that may have answered it.
///
/// These are the members of the configuration in force. But a removed voter may lead until it knows that its removal is
/// committed (dissertation 4.2.2). So the voters of the configuration before count too, unless an entry up to this one
/// shows that its leader knew of that commit. A removed voter never gets such an entry, so it cannot be elected later.
pub(super) fn members_at(
    survey: &DirectoryContents,
    identity: &Identity,
    entry: LogIndex,
) -> Result<(LogPosition, BTreeSet<MemberDisk>), RecoveryError> {
    let not_stopped = || CutRefusal::NotStopped { node: identity.node };
    let log = survey.log.groups.get(&GROUP).ok_or_else(not_stopped)?;
    let position = log.position_at(entry).ok_or_else(not_stopped)?;
    let snapshot = survey.newest_intact_snapshot(GROUP);
    let mut in_log = log.configurations().range(..entry).rev().map(|(index, found)| (*index, found));
    let in_snapshot = snapshot.map(|meta| (meta.configured_at.index, &meta.configuration));
    let (since, current) = in_log.next().or(in_snapshot).ok_or_else(not_stopped)?;
    let mut members = disks(current.members(), current, identity);
    let shows_commit = |index: LogIndex, framed: &[u8]| {
        entry::commit_lag(framed).is_some_and(|lag| index.get().saturating_sub(lag) >= since.get())
    };
    let after = since.max(log.base.index);
    if since > LogIndex::new(1) && !survey.log.has_command(log, (after, entry), &shows_commit)? {
        let before = log.configuration(since.prev());
        if since <= log.base.index || before.voters.is_empty() {
            return Err(CutRefusal::MembersUnknown { node: identity.node }.into());
        }
        let removed = before.voter_sets().flatten().copied().filter(|voter| !current.is_member(*voter));
        members.extend(disks(removed.collect(), before, identity));
    }
    Ok((position, members))
}

/// Returns these members of a configuration with their data directories.
pub(super) fn disks(
    members: BTreeSet<NodeId>,
    configuration: &Configuration,
    identity: &Identity,
) -> BTreeSet<MemberDisk> {
    // A configuration may lack the directory of a founder, but the founders have recorded each other's.
    let of_founder = |node| if configuration.is_voter(node) { identity.peers.get(&node) } else { None };
    members.into_iter().map(|node| (node, configuration.directories.get(&node).or(of_founder(node)).copied())).collect()
}

/// Reads the record of the group [`GROUP`].
pub(super) fn read_record(
    disk: &dyn Disk,
    path: &Path,
    identity: &Identity,
) -> Result<Option<ApplyRecord>, RecoveryError> {
    Ok(ApplyRecord::find(disk, &DataDirectory::snapshot_directory(path, GROUP), identity.directory)?)
}
