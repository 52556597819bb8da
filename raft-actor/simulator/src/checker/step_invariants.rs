//! Checks every step of a member.

use raft_actor::consensus::{Effect, LogIndex, LogPosition, NodeId, Raft, Role, SendEntriesOrder};

use super::ClusterRecords;
use super::disk_interface::Disks;
use super::member_record::{CoreState, InputSummary, MemberRecord, ProcessRunRecord, Step};
use super::snapshots::check_snapshot_order;
use super::violation::{Verdict, ensure};

impl ClusterRecords {
    /// Checks one step of a member, from `before` to the current state of `raft`.
    pub(super) fn check_step(
        &mut self,
        id: NodeId,
        member: &mut MemberRecord,
        raft: &Raft,
        effects: &[Effect],
        disks: &dyn Disks,
    ) -> Verdict {
        let Some(run) = &member.run else {
            ensure!("starts_with_what_is_durable", id, false, "n{id} takes a step, but was not started");
            return Ok(());
        };
        let before = run.state;
        let cause = run.cause;
        let owes = !member.writes.is_empty();
        let after = CoreState::capture(raft);
        let step = Step::new(id, &before, &after);
        if let InputSummary::Persisted(seq) = cause {
            self.check_persisted(id, member, seq, disks)?;
        }
        self.record_writes(step, member, effects, disks)?;
        let Some(run) = &mut member.run else { return Ok(()) };
        check_monotonic_state(step, run)?;
        let is_installed = matches!(cause, InputSummary::Installed(_));
        self.check_snapshot(step, is_installed, disks)?;
        check_durable_index(step, run, disks)?;
        self.check_vote(step, run)?;
        self.check_lease_promise(step, run, cause, effects)?;
        Self::check_no_vote_is_withheld(step, cause, owes, raft, effects)?;
        self.check_input(step, run, cause)?;
        if after.leads() {
            self.check_leader(step, run, raft, disks)?;
            self.forget_sent_to_new_peers(run, &before, &after);
        }
        let waits_since = member.writes.front().map(|write| write.ordered_at);
        self.check_leadership(step, run, waits_since, raft, effects)?;
        for effect in effects {
            self.check_effect(step, run, effect, disks)?;
        }
        self.check_no_commands_during_transfer(step, run)?;
        self.check_configuration(step, run, raft)?;
        self.check_commit(step, run, disks)?;
        self.situations.on_step(run, &member.writes, &before, &after, cause, raft);
        if !after.leads() {
            run.windows.clear();
            run.inherited = None;
        }
        if !after.can_apply {
            run.unable_in = Some(after.term);
        }
        if !after.can_apply || self.has_standbys {
            self.halted_through.entry(id).and_modify(|index| *index = after.commit.max(*index)).or_insert(after.commit);
        }
        run.state = after;
        run.cause = InputSummary::Other;
        Ok(())
    }

    fn check_effect(
        &mut self,
        step: Step<'_>,
        run: &mut ProcessRunRecord,
        effect: &Effect,
        disks: &dyn Disks,
    ) -> Verdict {
        let Step { id, before, after } = step;
        match effect {
            Effect::Halt { violation } => {
                ensure!("halted", id, false, "n{id} has stopped because of a violation: {violation}");
                Ok(())
            }
            Effect::Replicate(order) => {
                check_replication_order(step, run, order)?;
                self.check_inflight_limits(id, run, order)
            }
            Effect::Apply { through } => {
                ensure!(
                    "order_of_indexes",
                    id,
                    *through <= after.commit,
                    "n{id} applies {through} beyond {}",
                    after.commit
                );
                let on_disk = disks.disk(id).and_then(|disk| disk.position_at(*through));
                let is_durable = on_disk.is_some() && on_disk == run.log.position_at(*through);
                ensure!(
                    "applied_is_durable",
                    id,
                    is_durable,
                    "n{id} applies {through}, but its disk holds {on_disk:?}"
                );
                run.apply_ordered = *through;
                Ok(())
            }
            Effect::ReadReady { id: read, index } => {
                let Some(least) = run.reads.remove(read) else {
                    ensure!("reads_are_answered_once", id, false, "n{id} answers read {} twice", read.0);
                    return Ok(());
                };
                ensure!(
                    "reads_see_what_was_committed",
                    id,
                    *index >= least,
                    "n{id} answers read {} from the state at {index}, but {least} was committed before the read \
                     arrived",
                    read.0
                );
                // The read was answered in the step in which it arrived, so no other member was contacted.
                if run.cause == InputSummary::ReadByLease(*read) {
                    self.check_served_by_lease(step, run, disks)?;
                }
                Ok(())
            }
            Effect::ReadRefused { id: read, .. } => {
                let is_open = run.reads.remove(read).is_some();
                ensure!("reads_are_answered_once", id, is_open, "n{id} answers read {} twice", read.0);
                let is_deposed = before.leads() && !after.leads();
                self.situations.read_over_leader_change += u64::from(is_deposed);
                Ok(())
            }
            Effect::RoleChanged { role, term, leader, noop: _ } => {
                let is_so = *role == after.role && *term == after.term;
                ensure!(
                    "announced_as_it_is",
                    id,
                    is_so,
                    "n{id} announces {role:?} in {term}, but its state is {after:?}"
                );
                let is_known = leader.is_none_or(|leader| self.elections.leads(leader, *term));
                ensure!("election_safety", id, is_known, "n{id} follows {leader:?}, which does not lead term {term}");
                Ok(())
            }
            Effect::Transfer { id: transfer, outcome } => self.check_transfer_answer(id, run, *transfer, outcome),
            Effect::InstallSnapshot(snapshot) => self.check_installation(id, run, after, snapshot, disks),
            Effect::SendSnapshot(order) => check_snapshot_order(step, order),
            // These effects are checked elsewhere: when the message is sent, or when the core gets the result as an
            // input.
            Effect::Persist { .. }
            | Effect::Send { .. }
            | Effect::TakeSnapshot
            | Effect::DropSnapshot { .. }
            | Effect::Proposed { .. }
            | Effect::MembershipChange { .. } => Ok(()),
        }
    }

    /// Checks the consequences of the input that caused this step.
    fn check_input(&mut self, step: Step<'_>, run: &mut ProcessRunRecord, cause: InputSummary) -> Verdict {
        let Step { id, after, .. } = step;
        match cause {
            InputSummary::Read(read) | InputSummary::ReadByLease(read) => {
                run.reads.insert(read, self.commits.last().index);
                Ok(())
            }
            InputSummary::FollowerRead { id: read, committed } => {
                run.reads.insert(read, committed);
                Ok(())
            }
            InputSummary::Transfer(transfer) => {
                run.handing_over.insert(transfer);
                Ok(())
            }
            InputSummary::Applied(index) => self.check_applied_report(id, run, index),
            InputSummary::Proposal { commands } => self.check_uncommitted_limit(step, run, commands),
            InputSummary::Matched { peer, durable } => {
                run.record_ack(peer, durable);
                Ok(())
            }
            InputSummary::Refused { peer } | InputSummary::Unreachable { peer } => {
                run.windows.remove(&peer);
                Ok(())
            }
            InputSummary::Installed(position) => self.check_state_after_install(id, run, position),
            InputSummary::Heard { term } => {
                if after.term == term {
                    self.record_lease_promise(id);
                }
                Ok(())
            }
            InputSummary::Deadline
            | InputSummary::Persisted(_)
            | InputSummary::VoteAsked { .. }
            | InputSummary::PreVoteAsked { .. }
            | InputSummary::Other => Ok(()),
        }
    }
}

/// Checks that a member's term, commit index and applied index never decrease, and that its indexes are in the right
/// order.
fn check_monotonic_state(step: Step<'_>, run: &ProcessRunRecord) -> Verdict {
    let Step { id, before, after } = step;
    ensure!("term_never_falls", id, after.term >= before.term, "the term of n{id} decreases: {before:?} to {after:?}");
    let is_same_term = after.term == before.term;
    let is_vote_kept = !is_same_term || before.vote.is_none() || before.vote == after.vote;
    ensure!("one_vote_a_term", id, is_vote_kept, "the vote of n{id} changes: {before:?} to {after:?}");
    let commit_grows = after.commit >= before.commit;
    ensure!("commit_never_falls", id, commit_grows, "the commit index of n{id} decreases: {before:?} to {after:?}");
    let applied_grows = after.applied >= before.applied;
    ensure!("applied_never_falls", id, applied_grows, "the applied index of n{id} decreases: {before:?} to {after:?}");
    let is_ordered = after.base.index <= after.snapshot.index && after.snapshot.index <= after.applied;
    let is_ordered = is_ordered && after.applied <= after.commit && after.commit <= after.last.index;
    ensure!(
        "order_of_indexes",
        id,
        is_ordered,
        "n{id}: base <= snapshot <= applied <= commit <= last does not hold for {after:?}"
    );
    let is_as_written = after.last == run.log.last() && after.base == run.log.base();
    ensure!(
        "log_as_written",
        id,
        is_as_written,
        "n{id} reports that its log goes from {} to {}, but has ordered {} to {}",
        after.base,
        after.last,
        run.log.base(),
        run.log.last()
    );
    let is_own_term = after.last.term <= after.term;
    ensure!("log_matching", id, is_own_term, "n{id}@{} has {} in its log", after.term, after.last);
    let was_candidate = before.leads() || before.role == Role::Candidate;
    ensure!("election_safety", id, !after.leads() || was_candidate, "n{id} leads, but was no candidate: {before:?}");
    Ok(())
}

/// Checks that the entries that a member considers durable are on its disk.
fn check_durable_index(step: Step<'_>, run: &ProcessRunRecord, disks: &dyn Disks) -> Verdict {
    let Step { id, before, after } = step;
    // When a snapshot has just replaced the log, no entry of the new log is durable yet.
    if after.durable == before.durable || after.durable < after.base.index {
        return Ok(());
    }
    let written = run.log.position_at(after.durable);
    let on_disk = disks.disk(id).map_or(Some(LogPosition::ZERO), |disk| disk.position_at(after.durable));
    let is_so = written.is_some() && written == on_disk;
    ensure!(
        "persisted_is_durable",
        id,
        is_so,
        "n{id} reports that its log is durable through {}: it wrote {written:?}, but the disk holds {on_disk:?}",
        after.durable
    );
    Ok(())
}

/// Checks that an order to replicate entries to a peer names only entries that are in the log.
fn check_replication_order(step: Step<'_>, run: &ProcessRunRecord, order: &SendEntriesOrder) -> Verdict {
    let Step { id, before, after } = step;
    let is_there = run.log.contains(order.prev) && run.log.contains(order.through);
    let is_some = order.prev.index < order.through.index;
    ensure!(
        "orders_are_in_the_log",
        id,
        is_there && is_some,
        "n{id} orders {order:?}, but its log ends at {}",
        run.log.last()
    );
    // A leader that was removed sends its last messages in the step in which it steps down.
    let leads = after.leads() || (before.leads() && before.term == after.term);
    let is_own = order.term == after.term && order.commit <= after.commit && leads;
    ensure!("orders_are_in_the_log", id, is_own, "n{id} orders {order:?}, but its state is {after:?}");
    Ok(())
}

/// Returns the step count at which the next full check is due. The longer the log, the less frequent these checks are.
pub(super) fn next_full_check_step(steps: u64, log: LogIndex) -> u64 {
    const STEPS_MIN: u64 = 4096;
    steps + log.get().max(STEPS_MIN)
}
