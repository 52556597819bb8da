//! Starts a group for the first time after an operator's recovery has discarded entries of its damaged log.
//!
//! When an operator [recovers](crate::recovery) a node with a damaged log, the log ends in front of the damage. A state
//! machine on disk may have applied entries after that. They are committed, so its state is better than what the log
//! can rebuild, and it is kept: a snapshot of it counts as the state at the same index, or after the configuration that
//! the recovery has appended, in the term of the recovery. The log then continues from this snapshot. No other member can
//! contradict that, because the group begins anew with this node.

use raft_actor_core::{DamageId, GroupId, HardState, LogIndex, LogPosition, SnapshotMeta};

use super::StartError;
use super::reconcile_group::{OpenedGroup, stored_state};
use crate::log_storage::{GroupWrite, LogStorage};
use crate::state_machine::{StateMachine, freeze, on_disk, save};

impl<S: StateMachine> OpenedGroup<S> {
    /// Returns whether an operator's recovery has discarded entries of the log since the last start.
    pub(super) fn has_discarded_entries(&self) -> bool {
        self.recovered.hard_state.damage == Some(DamageId::GIVEN_UP)
    }

    /// Saves a snapshot of a state machine on disk, if that has applied entries that an operator's recovery has
    /// discarded. Returns whether it saved one.
    pub(super) fn snapshot_discarded_entries(&mut self) -> Result<bool, StartError> {
        let Self { machine, owner, recovered, snapshots } = self;
        let held = stored_state(machine, owner)?;
        let applied = match &held {
            Some(held) => held.covered.position.index,
            None => machine.durable_through().unwrap_or(LogIndex::ZERO),
        };
        let newest = snapshots.newest().map_or(LogIndex::ZERO, |file| file.meta().position.index);
        let (log, configured_at) = (&recovered.log, recovered.log.configured_at());
        // The recovery has appended the latest configuration. Entries that were applied at its index or later are not
        // in the log. Nor is an entry whose place holds one of another term: the log was kept from before a truncation.
        let is_replaced = held.as_ref().is_some_and(|held| !log.contains(held.covered.position));
        if applied <= newest || (applied < configured_at.index && !is_replaced) {
            return Ok(false);
        }
        // Choose a position for the snapshot that the log does not contain. Otherwise the log would stay as it is, and
        // members that join could get it from its beginning, without the discarded entries.
        let position = LogPosition::new(configured_at.term, applied.max(configured_at.index.next()));
        tracing::info!(%position, "the state machine holds what was given up with the damaged log");
        let covered = SnapshotMeta { position, configuration: log.configuration().clone(), configured_at };
        machine.on_disk().map_or(Ok(()), on_disk::sync)?;
        let sessions = held.map(|held| held.sessions).unwrap_or_default();
        save::<S>(snapshots, covered, &sessions, freeze(machine)?)?;
        Ok(true)
    }
}

/// Clears the hard state's note that entries were discarded, after the state machine and the log agree. Returns the new
/// hard state.
pub(super) fn clear_discarded_mark(
    storage: &mut dyn LogStorage,
    group: GroupId,
    hard_state: HardState,
) -> Result<HardState, StartError> {
    let hard_state = HardState { damage: None, ..hard_state };
    storage.write(&[GroupWrite { group, hard_state: Some(hard_state), log: None }])?;
    storage.sync()?;
    Ok(hard_state)
}
