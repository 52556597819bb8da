//! Decodes each entry of a batch, and chooses the function that applies it.

use raft_actor_core::{Entries, LogIndex, LogPosition, SameTermRun};

use super::entry_error::EntryError;
use super::machine_runner::MachineRunner;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::formats::entry::DecodedEntry;
use crate::state_machine::parts::replies::BatchReplies;

impl<S: StateMachine> MachineRunner<S> {
    /// Applies the entries in order, and stops at the first one that cannot be applied. A panic in the user's code
    /// propagates to the caller.
    pub(super) fn apply_entries(&mut self, entries: &Entries, replies: &mut BatchReplies<S>) -> Result<(), EntryError> {
        // Skip earlier entries. A state machine on disk or a loaded snapshot already contains them, or they were sent
        // twice.
        let next = self.applied().next();
        let rest = (entries.first_index() != Some(next)).then(|| entries.range(next, LogIndex::new(u64::MAX)));
        for run in rest.as_ref().unwrap_or(entries).runs() {
            let mut position = run.first();
            match run {
                SameTermRun::Commands(_, commands) => {
                    for framed in commands.iter() {
                        let before = std::mem::replace(&mut self.state.covered.position, position);
                        if let Err(halt) = self.apply_entry(position, framed, replies)
                            && !self.skips_in_accepted_replay(&halt)
                        {
                            // This entry was not applied, so do not report it as applied.
                            self.state.covered.position = before;
                            return Err(halt);
                        }
                        position.index = position.index.next();
                    }
                }
                // The state machine does not see no-ops. They only matter to the log.
                SameTermRun::Noop(_) => self.state.covered.position = position,
                // The state machine does not see configurations either, but a snapshot has to contain the members.
                SameTermRun::Configuration(_, configuration) => {
                    self.state.covered.position = position;
                    self.state.covered.configuration.clone_from(configuration);
                    self.state.covered.configured_at = position;
                }
            }
        }
        Ok(())
    }

    /// Applies one entry, and answers its caller. The kinds that only a leader writes have no caller.
    pub(super) fn apply_entry(
        &mut self,
        position: LogPosition,
        framed: &[u8],
        replies: &mut BatchReplies<S>,
    ) -> Result<(), EntryError> {
        let index = position.index;
        let outcome = match DecodedEntry::decode(framed) {
            DecodedEntry::Command(command) => return self.apply_command(position, &command, replies),
            DecodedEntry::Marked { mark, unmarked } => return self.apply_marked(position, mark, unmarked, replies),

            DecodedEntry::KeepAlive(session) => self.apply_keep_alive(&session),
            DecodedEntry::Tick(tick) => self.apply_tick(&tick),
            DecodedEntry::InitialState { tick, saved } => self.apply_initial_state(&tick, saved)?,
            DecodedEntry::FirstState { tick, encoded } => self.apply_first_state(&tick, encoded)?,
            DecodedEntry::Check(tick) => self.apply_check(&tick)?,

            DecodedEntry::Version { versions, history } => return self.raise_versions(versions, history),
            DecodedEntry::Preamble(preamble) => return self.apply_preamble(&preamble),
            DecodedEntry::Date(date) => return self.apply_date(&date),
            DecodedEntry::Purge { through } => return self.apply_purge(through),
            DecodedEntry::Repair { source } => return self.apply_repair(source),
            DecodedEntry::Verdict { tick, verdict } => return self.apply_verdict(&tick, &verdict, replies),
            DecodedEntry::Switch(switch) => return self.apply_switch(&switch),
            DecodedEntry::Unknown => return Err(EntryError::unknown_entry(index)),
        };
        self.state.commit_if_alone()?;
        replies.reply_to(index, outcome);
        Ok(())
    }
}
