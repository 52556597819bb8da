//! Applies the entries that the library writes for itself. The runner's position is already that of the entry.

use std::io::{self, ErrorKind};

use raft_actor_core::{LogIndex, NodeId};

use super::entry_error::EntryError;
use super::machine_runner::MachineRunner;
use crate::history::HistoryId;
use crate::revision;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::on_disk::MachineError;
use crate::state_machine::api::schema::OwnSchema;
use crate::state_machine::formats::entry::{DateEntry, PreambleEntry, Tick};
use crate::state_machine::formats::versions::Versions;
use crate::state_machine::parts::disk_commits::erase_derived;
use crate::state_machine::parts::guard::StateGuard;
use crate::state_machine::parts::replies::{BatchReplies, CommandOutcome};
use crate::verdict::Verdict;

impl<S: StateMachine> MachineRunner<S> {
    /// Moves the log time on. The outcome is `Done`, unless a client has [taken the entry's name](Tick::as_keep_alive). The entry then is
    /// only that client's keep-alive.
    pub(super) fn apply_tick(&mut self, tick: &Tick<'_>) -> CommandOutcome<S> {
        let has_extended_session = self.state.sessions.tick(tick);
        if has_extended_session { CommandOutcome::KeptAlive(tick.stamp()) } else { CommandOutcome::Done }
    }

    /// Continues from the saved state, unless commands may have come before, which that would undo.
    pub(super) fn apply_initial_state(
        &mut self,
        tick: &Tick<'_>,
        saved: &[u8],
    ) -> Result<CommandOutcome<S>, EntryError> {
        let saved = OwnSchema::of::<S>().open_first_state(saved);
        let saved = saved.map_err(|reason| EntryError::undecodable(self.applied(), reason))?;
        if !self.state.sessions.has_time_begun()
            && let Err(error) = self.guard.with(|guard| guard.load_first_state(&mut self.state, saved))
        {
            let reason =
                format!("the group's initial state cannot be loaded ({error}); new fields need #[serde(default)]");
            return Err(EntryError::undecodable(self.applied(), reason));
        }
        Ok(self.apply_tick(tick))
    }

    /// Like [`apply_initial_state`](Self::apply_initial_state), but the guard decides whether to load the state.
    pub(super) fn apply_first_state(
        &mut self,
        tick: &Tick<'_>,
        encoded: &[u8],
    ) -> Result<CommandOutcome<S>, EntryError> {
        if !self.state.sessions.has_time_begun() {
            let adopted = self.guard.with(|guard| guard.adopt_first_state(&mut self.state, encoded));
            adopted.map_err(|reason| EntryError::undecodable(self.applied(), reason))?;
        }
        Ok(self.apply_tick(tick))
    }

    pub(super) fn apply_check(&mut self, tick: &Tick<'_>) -> Result<CommandOutcome<S>, EntryError> {
        let outcome = self.apply_tick(tick);
        if let CommandOutcome::Done = outcome {
            self.guard.begin_check(&mut self.state)?;
        }
        Ok(outcome)
    }

    /// Stops or resumes serving. The callers of the rest of the batch get no result from a state that has stopped.
    pub(super) fn apply_verdict(
        &mut self,
        tick: &Tick<'_>,
        verdict: &Verdict,
        replies: &mut BatchReplies<S>,
    ) -> Result<(), EntryError> {
        self.state.sessions.tick(tick);
        // The operator has chosen the state of an accepted replay for all members.
        if !self.is_in_accepted_replay() {
            self.follow_guard(|guard, state| guard.apply_verdict(state, verdict));
        }
        self.state.rollbacks.has_diverged = !self.service.serves();
        self.fail_waiting_callers(replies);
        // A database that has committed this entry would never meet it again.
        if self.state.machine.on_disk().is_some() && !self.guard.with(StateGuard::ensure_stop_is_stored) {
            let source =
                io::Error::other("the state record cannot be written; check the disk, and start this node again");
            return Err(MachineError::Failed { action: "record that a check has stopped it", source }.into());
        }
        Ok(self.state.commit_if_alone()?)
    }

    /// Fails if this build does not understand these versions.
    pub(super) fn raise_versions(&mut self, versions: Versions, history: HistoryId) -> Result<(), EntryError> {
        versions
            .check(self.state.machine.version())
            .map_err(|reason| EntryError::undecodable(self.applied(), reason))?;
        let sessions = &mut self.state.sessions;
        if sessions.raise_versions(versions) {
            self.waiters.wake_topics(None);
        }
        if sessions.history().is_unnamed() && versions.revision >= revision::HISTORIES {
            sessions.name_history(history);
            self.state.commits.rewrite_records();
        }
        self.news.had_commands_at_raise |= sessions.has_time_begun();
        Ok(())
    }

    pub(super) fn apply_preamble(&mut self, entry: &PreambleEntry<'_>) -> Result<(), EntryError> {
        let index = self.applied();
        let Some(disk) = self.state.machine.on_disk() else { return Err(EntryError::unknown_entry(index)) };
        let revision_only = Versions { commands: 0, ..entry.versions };
        revision_only.check(0).map_err(|reason| EntryError::undecodable(index, reason))?;
        let sessions = &self.state.sessions;
        let preamble = entry.at(index, !sessions.has_time_begun(), sessions.versions().revision);
        let outcome = disk.apply_preamble(&preamble).map_err(|source| match source.kind() {
            ErrorKind::Unsupported => EntryError::essential(index, source.to_string()),
            _ => EntryError::Storage(MachineError::Apply { index, source }),
        })?;
        let reached = Versions { commands: outcome.version, ..entry.versions };
        self.raise_versions(reached, HistoryId::draw(&entry.seed[..8], 0))?;
        self.news.ends_replay |= outcome.ends_replay;
        self.state.sessions.tick(&Tick::at(entry.time_ms));
        Ok(self.state.commit()?)
    }

    /// Stores the date and the seed even if this build needs neither, because the next build may continue from its snapshot.
    pub(super) fn apply_date(&mut self, entry: &DateEntry) -> Result<(), EntryError> {
        self.state.sessions.apply_date(entry);
        self.state.commits.rewrite_records();
        Ok(self.state.commit_if_alone()?)
    }

    /// Erases what the state keeps of its past.
    ///
    /// A purge writes two entries into the log of each group. The first has the index 0, and erases nothing: it lets the consumers of
    /// feeds move on. The second has the index of the first, and erases the history up to there, and all kept responses. The sequence
    /// numbers of those stay, so no retry is applied again.
    pub(super) fn apply_purge(&mut self, through: LogIndex) -> Result<(), EntryError> {
        let ctx = self.state.query_context();
        (const { S::HOOKS.erase_history })(&mut self.state.machine, &ctx, through);
        self.guard.note_change();
        self.waiters.wake_topics(None);
        if through > LogIndex::ZERO {
            self.state.sessions.shared().lock().erase_answers();
            self.state.machine.on_disk().map_or(Ok(()), erase_derived)?;
        }
        Ok(self.state.commit()?)
    }

    /// Passes the entry of a repair if this member has the state of its source, and halts otherwise.
    pub(super) fn apply_repair(&mut self, source: NodeId) -> Result<(), EntryError> {
        let index = self.applied();
        self.follow_guard(|guard, _| guard.apply_repair(index, source))?;
        self.guard.note_change();
        Ok(())
    }
}
