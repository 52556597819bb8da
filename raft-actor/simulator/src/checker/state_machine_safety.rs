//! Checks the state machines (§5.4.3).

use raft_actor::consensus::{LogIndex, LogPosition, NodeId};

use super::ClusterRecords;
use super::member_record::ProcessRunRecord;
use super::violation::{Verdict, ensure};
use crate::durable::PayloadKind;

/// The result of a command on the first member that has applied it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AppliedResult {
    position: LogPosition,
    command: u64,
    response: u64,
}

impl ClusterRecords {
    /// Checks State Machine Safety: all members apply the same commands in the same order, with the same results.
    /// `applied` is the last command that this state machine has applied, and `ordered` the last one that it may apply.
    pub(super) fn check_applied(
        &mut self,
        id: NodeId,
        (applied, ordered): (&mut LogIndex, LogIndex),
        position: LogPosition,
        command: u64,
        response: u64,
    ) -> Verdict {
        let index = position.index;
        ensure!("applied_in_order", id, index > *applied, "n{id} applies {position} after {applied}");
        let is_ordered = index <= ordered;
        ensure!(
            "applied_in_order",
            id,
            is_ordered,
            "n{id} applies {position}, but was told to apply through {ordered}"
        );
        let is_committed = self.commits.contains(position);
        ensure!("state_machine_safety", id, is_committed, "n{id} applies {position}, which is not committed");
        self.sessions.advance_to(index, &mut self.situations.seen);
        self.check_applied_once(id, position)?;
        self.check_no_command_skipped(id, *applied, index.prev())?;
        *applied = index;
        let new = AppliedResult { position, command, response };
        let Ok(place) = usize::try_from(index.get()) else { return Ok(()) };
        if self.applied.len() <= place {
            self.applied.resize(place + 1, None);
        }
        let first = *self.applied[place].get_or_insert(new);
        let is_same = (first.position, first.command) == (position, command);
        ensure!("state_machine_safety", id, is_same, "n{id} applies {new:?}, another member has applied {first:?}");
        let same_response = first.response == response;
        ensure!(
            "same_response_everywhere",
            id,
            same_response,
            "n{id} got the result {new:?}, another member got {first:?}"
        );
        Ok(())
    }

    /// Checks a state machine's report to its node that it has applied all commands through `index`.
    pub(super) fn check_applied_report(&mut self, id: NodeId, run: &mut ProcessRunRecord, index: LogIndex) -> Verdict {
        if !self.watches_machines {
            return Ok(());
        }
        self.sessions.advance_to(index, &mut self.situations.seen);
        self.check_no_command_skipped(id, run.machine_applied.max(run.machine_reported), index)?;
        run.machine_reported = run.machine_reported.max(index);
        Ok(())
    }

    /// Checks that `after+1 ..= through` contains no command that state machines have to apply.
    pub(super) fn check_no_command_skipped(&self, id: NodeId, after: LogIndex, through: LogIndex) -> Verdict {
        for index in after.next().get()..=through.get() {
            let Some(commit) = self.commits.at(LogIndex::new(index)) else { continue };
            let is_command = self.written.get(commit.position).is_some_and(|known| known.kind == PayloadKind::Command);
            let is_due = is_command && !self.sessions.is_skipped(commit.position);
            ensure!("applied_in_order", id, !is_due, "n{id} does not apply {}", commit.position);
        }
        Ok(())
    }
}
