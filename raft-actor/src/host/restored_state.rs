//! Migrates a state that no build is in charge of, such as a restored backup from before one build at a time.
//!
//! No switch can pass such a state on. But if this node is the only member, and its log ends with the snapshot, no other member can
//! contradict the migration, and no command has to run on either side of it. The result becomes a snapshot before the group runs. After
//! a crash, either that snapshot exists, or the next start finds the same state again.

use std::io;

use raft_actor_core::{LogPosition, NodeId, SnapshotMeta};

use super::StartError;
use super::reconcile_group::OpenedGroup;
use crate::state_machine::snapshots::SnapshotStore;
use crate::state_machine::{SnapshotError, load_sessions};

impl OpenedGroup {
    /// Returns whether it has saved a migrated state. If so, [recover](super::reconcile_group::recover) the log again. `allow` can refuse the
    /// migration before any file changes.
    pub(super) fn migrate_restored_state(
        &mut self,
        node: NodeId,
        allow: &dyn Fn(&SnapshotStore) -> Result<(), StartError>,
    ) -> Result<bool, StartError> {
        let Some(snapshot) = self.snapshots.newest() else { return Ok(false) };
        let is_alone = snapshot.meta().configuration.members().into_iter().eq([node]);
        let has_all_entries = self.recovered.log.last() == snapshot.meta().position && !self.recovered.is_damaged();
        if !is_alone || !has_all_entries {
            return Ok(false);
        }
        let unusable = |source| SnapshotError::Machine { action: "load", source };
        let mut body = snapshot.body();
        let sessions = load_sessions(&mut body)?;
        let own = self.machine.state().schema();
        let (stored, _) = own.split(&mut body).map_err(unusable)?;
        if sessions.charge.release.is_some() || stored == own.number {
            return Ok(false);
        }
        allow(&self.snapshots)?;
        let mut body = snapshot.body();
        load_sessions(&mut body)?;
        self.machine.load_any_schema(&mut body).map_err(|why| unusable(io::Error::other(why)))?;
        // Of two snapshots with one index, a start could choose the old one.
        let LogPosition { term, index } = snapshot.meta().position;
        let covered = SnapshotMeta { position: LogPosition::new(term, index.next()), ..snapshot.meta().clone() };
        self.machine.save(&self.snapshots, covered, &sessions)?;
        crate::log::info!("this node has migrated its state from schema {stored} to schema {}", own.number);
        Ok(true)
    }
}
