//! Applies the entries that raise the versions of a group, and name its history.

use raft_actor_core::LogIndex;

use super::{HaltReason, MachineRunner};
use crate::history::HistoryId;
use crate::revision;
use crate::state_machine::command::{self, LeaderStamp};
use crate::state_machine::guard::GuardNotice;
use crate::state_machine::on_disk::preamble::PreambleEntry;
use crate::state_machine::{MachineError, StateMachine, Versions};

impl<S: StateMachine> MachineRunner<S> {
    /// Fails if this build does not understand these versions.
    pub(super) fn raise_versions(&mut self, versions: Versions, history: HistoryId) -> Result<(), String> {
        versions.check(self.machine.version())?;
        self.sessions.lock().raise_versions(versions);
        if self.history.is_unnamed() && versions.revision >= revision::HISTORIES {
            // A state machine on disk has to store all its first records again.
            self.history = history;
            self.sessions.lock().history = history;
            self.stored = None;
        }
        self.had_commands_at_raise |= self.time_ms > 0;
        if versions.exceeds(self.version) {
            self.waiters.wake_topics(None);
        }
        self.version = self.version.highest(versions);
        Ok(())
    }

    /// Tells the node if a migration is refused, or no longer is.
    pub(super) fn report_refused_migration(&mut self) {
        let (Some(disk), Some(guard)) = (self.machine.on_disk(), &self.guard) else { return };
        let refusal = disk.refused_migration();
        if refusal != self.refused_migration.as_deref() {
            self.refused_migration = refusal.map(Box::from);
            guard.notify(GuardNotice::RefusedMigration(self.refused_migration.clone()));
        }
    }

    pub(super) fn apply_preamble(&mut self, index: LogIndex, framed: &[u8]) -> Result<(), HaltReason> {
        let poison = |error: String| HaltReason::undecodable(index, error);
        let (Some(entry), Some(disk)) = (PreambleEntry::decode(framed), self.machine.on_disk()) else {
            return Err(poison("it is no command, or one of a newer build".to_owned()));
        };
        Versions { commands: 0, ..entry.versions }.check(0).map_err(poison)?;
        let outcome =
            disk.apply_preamble(&entry.at(index, self.time_ms == 0, self.version.revision)).map_err(|source| {
                match source.kind() {
                    std::io::ErrorKind::Unsupported => poison(source.to_string()),
                    _ => HaltReason::Failed(MachineError::Apply { index, source }),
                }
            })?;
        self.raise_versions(
            Versions { commands: outcome.version, ..entry.versions },
            HistoryId::draw(&entry.seed[..8], 0),
        )
        .map_err(poison)?;
        self.ends_replay |= outcome.ends_replay;
        self.time_ms = self.time_ms.max(entry.time_ms);
        self.sessions.keep_alive(&command::tick_header(), LeaderStamp { time_ms: entry.time_ms, lifetime_ms: 0 });
        self.commit().map_err(HaltReason::Failed)
    }
}
