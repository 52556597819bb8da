//! Starts a group for the first time after an operator's [recovery](crate::recovery).
//!
//! The old cluster may have committed entries that this node lacks. Clients hold their indexes as positions in feeds, as
//! ids of messages and as fencing tokens, so the new history must not use them again. A log has no holes, but a snapshot
//! can stand for any index. So the state machine applies the log that was kept, and its state is saved as a snapshot far
//! above all old indexes, in the term of the recovery. The log continues from there. No other member can contradict
//! that, because the group begins anew with this node. The recovery itself cannot do this, because it has no state
//! machine. After a crash, either the snapshot exists, or the next start does the same again.
//!
//! A damaged log ends in front of its damage, and a state machine on disk may have applied entries after that. They are
//! committed, so its state is better than what the log can rebuild, and the snapshot is taken of it as it is.

use std::io;

use raft_actor_core::{DamageId, GroupId, HardState, LogIndex, LogPosition, Payload, SnapshotMeta};

use super::StartError;
use super::open_storage::StorageLocation;
use super::reconcile_group::{OpenedGroup, newest_snapshot_end, stored_state};
use crate::builds::{LoadOutcome, StandbyProgress};
use crate::clock::Clock;
use crate::history::{TERMS_APART, index_above};
use crate::log_storage::{GroupWrite, LogReader, LogStorage};
use crate::state_machine::guard::is_accepted;
use crate::state_machine::{LoadedMachineProgress, MachineError, SnapshotError, disk_commits, entry};

/// Maximum size of the entries that are read and applied at a time.
const BATCH_BYTES_MAX: u64 = 4 << 20;

impl OpenedGroup {
    /// Returns whether an operator's recovery has discarded entries of the log since the last start.
    pub(super) fn has_discarded_entries(&self) -> bool {
        self.recovered.hard_state.damage == Some(DamageId::GIVEN_UP)
    }

    /// Returns whether the log ends with the configuration of a completed recovery. A leader begins its term with a
    /// no-op, so no other configuration is the first entry of such a high term.
    pub(super) fn is_just_recovered(&self, home: &StorageLocation) -> bool {
        let log = &self.recovered.log;
        let last = self.recovered.log.last();
        last == log.configured_at()
            && last.index > log.base().index
            && last.term.get() >= TERMS_APART
            && log.term_at(last.index.prev()) < Some(last.term)
            && log.configuration().directories.iter().eq([(&home.node, &home.directory)])
    }

    /// Brings the state machine to the end of the old history, and saves the snapshot with which the new one begins.
    /// [Recover](super::reconcile_group::recover) the log again afterwards.
    pub(super) fn begin_new_history(
        mut self,
        home: &StorageLocation,
        reader: &dyn LogReader,
        clock: Clock,
        (executable, accepts_replay_of): (u64, Option<&str>),
    ) -> Result<(Self, LoadedMachineProgress), StartError> {
        let (mut loaded, committed);
        match self.state_with_discarded_entries()? {
            Some(ahead) => {
                committed = ahead.covered.position.index;
                loaded = ahead;
            }
            None => {
                (self, loaded, committed) = self.apply_kept_log(home, reader, clock, (executable, accepts_replay_of))?
            }
        }
        let Self { machine, owner, recovered, snapshots, .. } = &mut self;
        let configuration = recovered.log.configuration().clone();
        let configured_at = recovered.log.configured_at();
        let last = loaded.covered.position.index.max(configured_at.index);
        let above = home.index_after_recovery.unwrap_or_else(|| index_above(configured_at.term, last));
        let covered =
            SnapshotMeta { position: LogPosition::new(configured_at.term, above), configuration, configured_at };
        let mut sessions = loaded.sessions.frozen();
        sessions.gaps.add(committed, above);
        sessions.history = sessions.history.in_term(configured_at.term);
        if let Some(disk) = machine.on_disk() {
            disk_commits::sync(disk)?;
        }
        match machine.save(snapshots, covered.clone(), &sessions) {
            Ok(_) => {}
            // Another attempt would fail too, and the data would be out of reach.
            Err(error @ SnapshotError::Machine { .. }) if loaded.covered.position == configured_at => {
                crate::log::error!(%error, "the recovered state cannot be saved, so the indexes of lost entries are used again; \
                    consumers of feeds have to read the state again, and new messages may get ids that were used");
                return Ok((self, loaded));
            }
            Err(error) => return Err(error.into()),
        }
        crate::log::info!(group = %owner.group, %above, "the recovered group continues above all indexes that it has used");
        loaded.covered = covered;
        loaded.sessions.gaps = sessions.gaps;
        loaded.stored = None;
        loaded.sessions.history = sessions.history;
        loaded.persist_loaded_snapshot(machine, owner)?;
        Ok((self, loaded))
    }

    /// Returns the progress of a state machine on disk that has applied entries which the recovery has discarded.
    fn state_with_discarded_entries(&mut self) -> Result<Option<LoadedMachineProgress>, StartError> {
        if !self.has_discarded_entries() {
            return Ok(None);
        }
        let Self { machine, owner, recovered, snapshots, .. } = self;
        let held = stored_state(machine, owner)?;
        let applied = match &held {
            Some(held) => held.covered.position.index,
            None => machine.durable_through().unwrap_or(LogIndex::ZERO),
        };
        let newest = newest_snapshot_end(snapshots);
        let log = &recovered.log;
        let configured_at = recovered.log.configured_at();
        // The recovery has appended the latest configuration. Entries that were applied at its index or later are not
        // in the log. Nor is an entry whose place holds one of another term: the log was kept from before a truncation.
        let is_in_log = match &held {
            Some(held) => log.contains(held.covered.position),
            None => applied < configured_at.index,
        };
        if applied <= newest || is_in_log {
            return Ok(None);
        }
        let mut sessions = held.map(|held| held.sessions).unwrap_or_default();
        if machine.on_disk().is_some() {
            sessions.start_tracking_changes();
        }
        // Only the index of this position is known, and used.
        let covered = SnapshotMeta {
            position: LogPosition::new(LogPosition::ZERO.term, applied),
            configuration: log.configuration().clone(),
            configured_at,
        };
        Ok(Some(LoadedMachineProgress { covered, sessions, stored: None }))
    }

    /// Loads the state machine and applies the whole log. Also returns an index through which the old cluster has
    /// certainly committed this log. At later ones it may have committed other entries, if this node was cut off.
    fn apply_kept_log(
        mut self,
        home: &StorageLocation,
        reader: &dyn LogReader,
        clock: Clock,
        (executable, accepts_replay_of): (u64, Option<&str>),
    ) -> Result<(Self, LoadedMachineProgress, LogIndex), StartError> {
        let loaded = self.load()?;
        let mut standby = None;
        if loaded.sessions.charge.excludes(executable) {
            let load = self.judge_foreign_state();
            // The state is saved again, so it must be whole.
            let is_whole = match &load {
                LoadOutcome::Loaded { dropped } => dropped.is_empty(),
                LoadOutcome::Migrated { .. } => true,
                LoadOutcome::Failed(_)
                | LoadOutcome::NotMigrated(_)
                | LoadOutcome::ChangesKeys(_)
                | LoadOutcome::HasDuplicates(_)
                | LoadOutcome::Diverged => false,
            };
            let progress = StandbyProgress::new(load, loaded.covered.position.index, false);
            standby = Some(StandbyProgress { is_blocked: !is_whole, ..progress });
        }
        let may_replay = matches!(&standby, None | Some(StandbyProgress { load: LoadOutcome::Loaded { .. }, .. }));
        let replays_all = may_replay && is_accepted(accepts_replay_of, &loaded.sessions.charge.name());
        let Self { machine, owner, recovered, snapshots, .. } = self;
        let group = owner.group;
        let last = recovered.log.last().index;
        // A state machine on disk may have applied uncommitted entries in an earlier attempt, so it proves nothing.
        let mut committed = newest_snapshot_end(&snapshots);
        let mut next = committed.next();
        let mut setup = loaded.into_replay_setup(owner.clone(), snapshots.clone(), clock);
        setup.duty.executable = Some(executable);
        if replays_all {
            setup.duty.replays_through = last;
        } else {
            setup.standby = standby;
        }
        setup.notes = home.apply_notes(group, recovered.log.last());
        let (machine, loaded) = machine.replay(setup, &mut || {
            if next > last {
                return Ok(None);
            }
            let entries = reader.read(group, next, last, BATCH_BYTES_MAX)?;
            if entries.is_empty() {
                let source = io::Error::other(format!("the log does not return its entry {next}"));
                return Err(MachineError::Failed { action: "apply its log", source }.into());
            }
            for entry in entries.iter() {
                if let Payload::Command(framed) = &entry.payload
                    && let Some(lag) = entry::commit_lag(framed)
                {
                    committed = committed.max(LogIndex::new(next.get().saturating_sub(lag)));
                }
                next = next.next();
            }
            Ok(Some(entries))
        })?;
        Ok((Self { machine, owner, recovered, snapshots, is_emptied: false }, loaded, committed))
    }
}

/// Clears the hard state's note that entries were discarded, after the state machine and the log agree. Returns the new
/// hard state.
pub(super) fn clear_discarded_note(
    storage: &mut dyn LogStorage,
    group: GroupId,
    hard_state: HardState,
) -> Result<HardState, StartError> {
    let hard_state = HardState { damage: None, ..hard_state };
    storage.write(&[GroupWrite { group, hard_state: Some(hard_state), log: None }])?;
    storage.sync()?;
    Ok(hard_state)
}
