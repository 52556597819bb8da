//! Brings the log, the snapshots and the state machine of a group into agreement before the group starts.
//!
//! A crash may have interrupted the installation of a snapshot, the log may be damaged, and a state machine on disk may
//! have applied more or less than the newest snapshot covers. After [`recover`], no entry is missing between the newest
//! snapshot and the log. After [`OpenedGroup::load`], the state machine can continue with the log's entries.

use std::collections::BTreeSet;

use raft_actor_core::{
    DamageId, GroupId, Log, LogIndex, LogPosition, LogSnapshotRelation, LogWrite, NodeId, SnapshotMeta,
};

use super::StartError;
use super::any_machine::AnyMachine;
use super::open_storage::StorageLocation;
use crate::builds::LoadOutcome;
use crate::log_storage::{GroupWrite, LogStorage, RecoveredGroup, is_configured_in_snapshot};
use crate::state_machine::disk_commits::{self, StoredRecordTracker, StoredState};
use crate::state_machine::guard::judge_foreign_load;
use crate::state_machine::snapshots::{SnapshotFile, SnapshotStore};
use crate::state_machine::{
    ForeignLoad, LastCommit, LoadedMachineProgress, MachineError, Sessions, StateOwner, confirm_loaded,
};

/// Reads a group's log. If a crash prevented the log from being reset to the newest snapshot, resets it first.
pub(super) fn recover(
    storage: &mut dyn LogStorage,
    group: GroupId,
    home: &StorageLocation,
    snapshots: &SnapshotStore,
) -> Result<RecoveredGroup, StartError> {
    let recovered = storage.recover(group)?;
    let newest = snapshots.newest();
    let covered = newest.as_ref().map(SnapshotFile::meta);
    check_repairable(&recovered, covered, home)?;
    match LogSnapshotRelation::of(&recovered.log, covered) {
        LogSnapshotRelation::Continues => Ok(recovered),
        LogSnapshotRelation::LacksSnapshot { reset_to } => reset_log_to_snapshot(storage, group, reset_to),
        LogSnapshotRelation::BeginsAboveSnapshot => Err(StartError::SnapshotMissing {
            path: home.path.clone().unwrap_or_default(),
            node: home.node,
            log_base: recovered.log.base().index,
            snapshot: newest_snapshot_end(snapshots),
        }),
    }
}

/// Returns the last entry that the newest snapshot covers. Zero if there is none.
pub(super) fn newest_snapshot_end(snapshots: &SnapshotStore) -> LogIndex {
    let Some(newest) = snapshots.newest() else { return LogIndex::ZERO };
    newest.meta().position.index
}

/// Refuses a damaged log if this host is known to be the only voter, because no other member could restore the lost
/// entries. The log is cut, so it does not say who the voters are now; see `log_storage/wal/repair_sources.rs`.
fn check_repairable(
    recovered: &RecoveredGroup,
    snapshot: Option<&SnapshotMeta>,
    home: &StorageLocation,
) -> Result<(), StartError> {
    let Some(damage) = recovered.hard_state.damage else { return Ok(()) };
    if damage == DamageId::GIVEN_UP || !damage.is_fault() {
        return Ok(());
    }
    let is_configured_in_log = !recovered.log.configuration().voters.is_empty();
    let last = if is_configured_in_log {
        recovered.log.configuration()
    } else if let Some(snapshot) = snapshot {
        &snapshot.configuration
    } else {
        return Ok(());
    };
    let is_only_voter = |set: &BTreeSet<NodeId>| set.len() == 1 && set.contains(&home.node);
    if !last.voter_sets().any(is_only_voter) {
        return Ok(());
    }
    if !is_configured_in_log && is_configured_in_snapshot(damage) {
        return Err(StartError::NobodyToRepair { path: home.path.clone().unwrap_or_default(), node: home.node });
    }
    crate::log::warn!(
        "what is left of the log is from a time when this node was the only voter; it waits for the voters that were \
         added since. Only if there are none: restore a backup (raftctl restore), or keep what is left (raftctl recover)"
    );
    Ok(())
}

/// Resets the log to the snapshot that was installed last (Figure 13, rule 7), because a crash came before that.
fn reset_log_to_snapshot(
    storage: &mut dyn LogStorage,
    group: GroupId,
    to: LogPosition,
) -> Result<RecoveredGroup, StartError> {
    crate::log::info!(%group, %to, "the log is reset to the snapshot that was installed last");
    storage.write(&[GroupWrite { group, hard_state: None, log: Some(LogWrite::Reset { to }) }])?;
    storage.sync()?;
    Ok(storage.recover(group)?)
}

/// A group whose log was recovered, with the state machine that will continue it.
pub(super) struct OpenedGroup {
    pub(super) machine: AnyMachine,
    pub(super) owner: StateOwner,
    pub(super) recovered: RecoveredGroup,
    pub(super) snapshots: SnapshotStore,
    /// Whether [`load`](Self::load) has found the state machine empty, or older than the snapshot.
    pub(super) is_emptied: bool,
}

impl OpenedGroup {
    /// Saves a snapshot of a state machine on disk, if that has applied entries that a damaged log has lost. The log
    /// can then continue from this snapshot, as if the leader had sent it.
    ///
    /// Returns whether it saved one. If so, [`recover`] the log again.
    pub(super) fn snapshot_lost_entries(&mut self) -> Result<bool, StartError> {
        let Self { machine, owner, recovered, snapshots, .. } = self;
        if recovered.hard_state.damage.is_none() {
            return Ok(false);
        }
        let Some(StoredState { covered, sessions }) = stored_state(machine, owner)? else { return Ok(false) };
        let newest = newest_snapshot_end(snapshots);
        // The state machine has applied only committed entries. If the log holds an entry of another term at this
        // index, that entry is outdated, and the committed one that replaced it is among the lost entries.
        if covered.position.index <= newest || recovered.log.contains(covered.position) {
            return Ok(false);
        }
        crate::log::info!(position = %covered.position, "the state machine holds what the damaged log has lost");
        if let Some(disk) = machine.on_disk() {
            disk_commits::sync(disk)?;
        }
        machine.save(snapshots, covered, &sessions)?;
        Ok(true)
    }

    /// Loads the newest snapshot into the state machine, unless the state machine has stored at least as much itself.
    /// Fails if the log does not contain the entries that the state machine needs next.
    pub(super) fn load(&mut self) -> Result<LoadedMachineProgress, StartError> {
        let has_given_up = self.has_discarded_entries();
        let Self { machine, owner, recovered, snapshots, is_emptied } = self;
        let newest = snapshots.newest();
        let snapshot = newest.as_ref().map(SnapshotFile::meta);
        let snapshot_index = newest_snapshot_end(snapshots);
        let held = stored_state(machine, owner)?;
        let stored = held.as_ref().map(|held| StoredRecordTracker::of(&held.covered));
        let applied = match &held {
            Some(held) => held.covered.position.index,
            None => machine.durable_through().unwrap_or(LogIndex::ZERO),
        };
        let executable = machine.loads().executable;
        let is_trial_of_other = held.as_ref().is_some_and(|held| held.sessions.is_trial_of_other(executable));
        if is_trial_of_other && newest.is_none() {
            let source = std::io::Error::other(
                "another build has overwritten the database in a trial, and the snapshot of that trial is missing. Remove the \
                 database, and start the node again",
            );
            return Err(MachineError::Failed { action: "continue", source }.into());
        }
        let needs_snapshot = applied < snapshot_index || is_trial_of_other;
        *is_emptied = needs_snapshot || applied == LogIndex::ZERO;
        let (held, mut sessions) = match held {
            Some(StoredState { covered, sessions }) => (Some(covered), sessions),
            None => (None, Sessions::default()),
        };
        if machine.on_disk().is_some() {
            sessions.start_tracking_changes();
        }
        if needs_snapshot && let Some(file) = &newest {
            if !has_given_up {
                check_not_from_before_restore(file.meta(), &recovered.log, held.as_ref(), applied)?;
            }
            sessions.replace(machine.load(&mut file.body())?);
            let mut trial = machine.loads().foreign.take();
            let must_commit = confirm_loaded(machine.on_disk(), file.meta(), &mut sessions, &mut trial)?;
            machine.loads().foreign = trial;
            // The state machine may have replaced its files, and its records with them.
            let mut loaded = LoadedMachineProgress { covered: file.meta().clone(), sessions, stored: None };
            if must_commit {
                loaded.persist_loaded_snapshot(machine, owner)?;
            }
            return Ok(loaded);
        }
        // A switch may rest on this database alone, and the process that has written it may have been killed.
        if executable.is_some_and(|own| sessions.charge.excludes(own))
            && let Some(disk) = machine.on_disk()
        {
            disk_commits::sync(disk)?;
        }
        if has_given_up
            && applied == snapshot_index
            && let Some(file) = &newest
        {
            let mut loaded = LoadedMachineProgress { covered: file.meta().clone(), sessions, stored };
            loaded.persist_loaded_snapshot(machine, owner)?;
            return Ok(loaded);
        }
        let has_found_damage = matches!(recovered.hard_state.damage, Some(damage) if damage.is_found_by_storage());
        let covered = match held {
            Some(held) => check_log_holds_applied(held, recovered)?,
            // This state machine has only stored the index of its last entry, not the term. So nothing shows whether
            // the damaged log holds the same entry at that index, or an outdated one whose replacement is lost.
            None if has_found_damage && !has_given_up && snapshot_index < applied => {
                return Err(machine_mismatch_error(&recovered.log, applied));
            }
            None => applied_meta(&recovered.log, snapshot, applied)?,
        };
        Ok(LoadedMachineProgress { covered, sessions, stored })
    }

    /// Returns what this build has made of a state of which another one is in charge.
    pub(super) fn judge_foreign_state(&mut self) -> LoadOutcome {
        // Nothing was loaded if a database stays in place, or a recovery has saved the state with this build.
        let load = self.machine.loads().foreign.take().unwrap_or(ForeignLoad::Plain(Ok(Default::default())));
        match self.snapshots.newest() {
            Some(snapshot) => judge_foreign_load(self.machine.state(), &snapshot, load),
            None => LoadOutcome::Loaded { dropped: BTreeSet::new() },
        }
    }
}

impl LoadedMachineProgress {
    /// Makes a loaded snapshot durable in a state machine on disk. Does nothing for a state machine in memory.
    pub(super) fn persist_loaded_snapshot(
        &mut self,
        machine: &mut AnyMachine,
        owner: &StateOwner,
    ) -> Result<(), MachineError> {
        let Some(disk) = machine.on_disk() else { return Ok(()) };
        disk_commits::commit(disk, owner, &self.covered, &mut self.sessions, &mut self.stored, &LastCommit::default())?;
        disk_commits::sync(disk)
    }
}

/// Returns the position and the sessions that a state machine on disk has stored. `None` if the state machine is in
/// memory, is new, or stores no such records.
pub(super) fn stored_state(machine: &mut AnyMachine, owner: &StateOwner) -> Result<Option<StoredState>, MachineError> {
    let Some(disk) = machine.on_disk() else { return Ok(None) };
    let Some(mut held) = disk_commits::read_stored(disk, owner)? else { return Ok(None) };
    machine.check_stored(&mut held.sessions).map_err(|source| MachineError::Failed { action: "continue", source })?;
    let records = held.covered.position.index;
    match machine.durable_through() {
        Some(machine) if machine > records => Err(MachineError::Apart { machine, records }),
        Some(_) | None => Ok(Some(held)),
    }
}

/// Fails unless the log contains the last entry that the state machine has applied, because the state machine continues
/// after that entry.
fn check_log_holds_applied(held: SnapshotMeta, recovered: &RecoveredGroup) -> Result<SnapshotMeta, StartError> {
    let log = &recovered.log;
    let applied = held.position;
    match log.term_at(applied.index) {
        Some(term) if term == applied.term => Ok(held),
        Some(term) => Err(StartError::MachineDiverges { applied, in_log: LogPosition::new(term, applied.index) }),
        None => Err(machine_mismatch_error(log, applied.index)),
    }
}

/// Refuses the database of the old cluster at the first start after a restore. The snapshot would overwrite it, although
/// it may be the only copy of what was written after the backup.
///
/// A state machine is behind the beginning of the log only if the snapshot came from a leader or from a backup, and an
/// only voter has no leader. The position of the snapshot's configuration is then that of the backup's last entry.
fn check_not_from_before_restore(
    snapshot: &SnapshotMeta,
    log: &Log,
    held: Option<&SnapshotMeta>,
    applied: LogIndex,
) -> Result<(), StartError> {
    let SnapshotMeta { position, configuration, configured_at } = snapshot;
    let is_restored = configuration.members().len() == 1
        && (log.base(), log.last()) == (*position, *position)
        && configured_at.term == position.term;
    match held {
        Some(held) if is_restored && applied >= configured_at.index && held.position.term != position.term => {
            let in_log = LogPosition::new(position.term, applied);
            Err(StartError::MachineDiverges { applied: held.position, in_log })
        }
        None if is_restored && applied > configured_at.index => Err(machine_mismatch_error(log, applied)),
        Some(_) | None => Ok(()),
    }
}

fn machine_mismatch_error(log: &Log, applied: LogIndex) -> StartError {
    StartError::MachineMismatch { applied, log_base: log.base().index, log_last: log.last().index }
}

/// Returns the position and the configuration of a state machine that has applied all entries through `applied`. Finds
/// them in the log and the newest snapshot. Fails if that index is after the end of the log, or before its beginning,
/// because the state machine would miss entries.
fn applied_meta(log: &Log, snapshot: Option<&SnapshotMeta>, applied: LogIndex) -> Result<SnapshotMeta, StartError> {
    if let Some(snapshot) = snapshot
        && snapshot.position.index == applied
    {
        return Ok(snapshot.clone());
    }
    let log_base = log.base().index;
    let term = log.term_at(applied).ok_or_else(|| machine_mismatch_error(log, applied))?;
    let position = LogPosition::new(term, applied);
    // If the log contains no configuration up to this index, the one from before the beginning of the log still
    // applies. The snapshot contains it, if there is a snapshot.
    let in_log = log.configurations(log_base.next(), applied).filter(|(index, _)| *index > log_base).last();
    Ok(match (in_log, snapshot) {
        (Some((index, configuration)), _) => {
            let configured_at = LogPosition::new(log.term_at(index).unwrap_or(term), index);
            SnapshotMeta { position, configuration: configuration.clone(), configured_at }
        }
        (None, Some(snapshot)) => SnapshotMeta { position, ..snapshot.clone() },
        (None, None) => {
            let configuration = log.configurations(log_base, log_base).last().map(|(_, last)| last.clone());
            SnapshotMeta { position, configuration: configuration.unwrap_or_default(), configured_at: log.base() }
        }
    })
}

#[cfg(test)]
mod tests;
