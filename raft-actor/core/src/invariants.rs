//! Invariants that are checked after every step.
//!
//! They state what must hold of a member after any input, and are written independently: this file never calls the code
//! that it checks. It only compares values before and after a step, and looks at the effects in between. The cheap
//! checks always run. The expensive ones, which compute majorities again, run only in debug builds, and so in all
//! tests.
//!
//! A violation means that a bug or the storage has broken this member's own state. The member stops at once and reports
//! the values ([`Effect::Halt`]): a server that is down does no harm, but one that goes on with a broken state does.

use std::collections::BTreeSet;
use std::fmt::Debug;

use crate::role::RoleState;
use crate::{
    AppendOutcome, Configuration, Effect, HardState, Log, LogIndex, LogPosition, LogWrite, Message, NodeId, Raft, Role,
    WriteSeq,
};

/// The values of a member that the invariants refer to, copied at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InvariantState {
    id: NodeId,
    role: Role,
    hard_state: HardState,
    hard_state_durable: HardState,
    /// Whether this damaged member knows the position that a candidate's log must reach to get its vote.
    has_pledge: bool,
    /// The number of the last write ordered from the storage, and of the last one that it has confirmed.
    ordered: WriteSeq,
    persisted: WriteSeq,
    base: LogPosition,
    /// The last entry that the newest snapshot covers.
    snapshot: LogPosition,
    /// Whether the log holds the last entry that the snapshot covers, or begins right after it.
    has_snapshot: bool,
    /// Whether a snapshot is being installed or waits to be.
    is_installing: bool,
    applied: LogIndex,
    apply_ordered: LogIndex,
    /// The commit index and the term of the entry there, to check that a committed entry never changes.
    commit: LogPosition,
    durable: LogIndex,
    last: LogPosition,
    /// The position of the latest configuration.
    configuration: LogPosition,
    /// Whether this member leads without a vote in the latest configuration.
    is_removed_leader: bool,
    /// The voter to which a leader is handing over its leadership, if any.
    hands_over_to: Option<NodeId>,
    /// Whether the member is quiescent.
    is_quiescent: bool,
}

impl InvariantState {
    #[inline(always)]
    pub(crate) fn of(raft: &Raft) -> Self {
        let common = &raft.common;
        let log = raft.common.log();
        let commit_term = log.term_at(common.commit()).unwrap_or_default();
        let role = raft.role();
        let snapshot = common.compaction.snapshot_position();
        Self {
            id: common.id,
            role,
            hard_state: common.outbox.hard_state(),
            hard_state_durable: common.outbox.hard_state_durable(),
            has_pledge: common.last_acked_upper_bound().is_some(),
            ordered: common.outbox.last_write_seq(),
            persisted: common.outbox.persisted_through(),
            base: log.base(),
            snapshot,
            has_snapshot: log.term_at(snapshot.index) == Some(snapshot.term),
            is_installing: common.installation.is_some(),
            applied: common.applied,
            apply_ordered: common.apply_ordered,
            commit: LogPosition::new(commit_term, common.commit()),
            durable: common.outbox.durable(),
            last: log.last(),
            configuration: log.configured_at(),
            is_removed_leader: role == Role::Leader && !common.is_voter,
            hands_over_to: raft.transfer_target(),
            is_quiescent: raft.is_quiescent(),
        }
    }
}

/// Returns an error that names the condition and its values, if the condition is false.
macro_rules! ensure {
    ($condition:expr, $($values:expr),+ $(,)?) => {
        if !$condition {
            return Err(describe(stringify!($condition), &[$((stringify!($values), &$values)),+]));
        }
    };
}

#[cold]
fn describe(condition: &str, values: &[(&str, &dyn Debug)]) -> String {
    values.iter().fold(condition.to_owned(), |text, (name, value)| format!("{text}; {name} = {value:?}"))
}

/// Checks the state `after` a step against the state `before` it.
pub(crate) fn check(
    before: &InvariantState,
    after: &InvariantState,
    raft: &Raft,
    effects: &[Effect],
) -> Result<(), String> {
    check_state(after)?;
    check_step(before, after, raft)?;
    if !effects.is_empty() {
        check_effects(after, effects)?;
        check_timeout_now_target(after, raft, effects)?;
    }
    if cfg!(debug_assertions) {
        check_expensive_invariants(before, after, raft)?;
    }
    Ok(())
}

/// Checks what holds for a member at any moment.
fn check_state(now: &InvariantState) -> Result<(), String> {
    // compacted <= snapshot <= applied <= ordered to apply <= committed <= last. Only entries that are durable on this
    // member, in the log or in the snapshot, are applied.
    ensure!(now.base.index <= now.snapshot.index, now);
    ensure!(now.snapshot.index <= now.applied, now);
    // The snapshot and the log belong to the same history: the log continues the snapshot.
    ensure!(now.has_snapshot, now);
    ensure!(now.applied <= now.apply_ordered, now);
    ensure!(now.apply_ordered <= now.commit.index, now);
    ensure!(now.commit.index <= now.last.index, now);
    ensure!(now.apply_ordered <= now.durable.max(now.snapshot.index), now);
    ensure!(now.durable <= now.last.index, now);
    ensure!(now.persisted <= now.ordered, now);
    ensure!(now.last.term <= now.hard_state.term, now);
    ensure!(now.hard_state_durable.term <= now.hard_state.term, now);
    let is_same_term = now.hard_state_durable.term == now.hard_state.term;
    let is_vote_kept = now.hard_state_durable.vote.is_none() || now.hard_state_durable.vote == now.hard_state.vote;
    ensure!(!is_same_term || is_vote_kept, now);
    // A damaged member neither leads nor campaigns.
    ensure!(now.hard_state.damage.is_none() || matches!(now.role, Role::Follower | Role::Learner), now);
    if now.role == Role::Leader {
        // A leader's vote for itself is durable, and its log ends with an entry of its own term.
        ensure!(now.hard_state.vote == Some(now.id), now);
        ensure!(now.hard_state_durable == now.hard_state, now);
        ensure!(now.last.term == now.hard_state.term, now);
        // A quiescent leader has committed its whole log.
        ensure!(!now.is_quiescent || now.commit.index == now.last.index, now);
        // A removed leader leads only until its removal is committed (dissertation 4.2.2).
        ensure!(!now.is_removed_leader || now.configuration.index > now.commit.index, now);
    }
    Ok(())
}

/// Checks that the step made no forbidden change.
fn check_step(before: &InvariantState, after: &InvariantState, raft: &Raft) -> Result<(), String> {
    // Term, commit index and applied index never decrease, nor do the durable term and the number of writes.
    ensure!(before.hard_state.term <= after.hard_state.term, before, after);
    ensure!(before.hard_state_durable.term <= after.hard_state_durable.term, before, after);
    ensure!(before.commit.index <= after.commit.index, before, after);
    ensure!(before.applied <= after.applied, before, after);
    ensure!(before.apply_ordered <= after.apply_ordered, before, after);
    ensure!(before.snapshot.index <= after.snapshot.index && before.base.index <= after.base.index, before, after);
    // While the state machine loads a snapshot, no entries are given to it.
    ensure!(!after.is_installing || before.apply_ordered == after.apply_ordered, before, after);
    ensure!(before.persisted <= after.persisted && before.ordered <= after.ordered, before, after);
    let is_same_term = before.hard_state.term == after.hard_state.term;
    let is_vote_kept = before.hard_state.vote.is_none() || before.hard_state.vote == after.hard_state.vote;
    ensure!(!is_same_term || is_vote_kept, before, after);
    // While a member runs, its log is marked as damaged only when its leader reports lost entries. The damage is cleared
    // only while the member follows a leader. One damage id never replaces another.
    let has_changed = before.hard_state.damage != after.hard_state.damage;
    let is_one_damage = before.hard_state.damage.is_none() || after.hard_state.damage.is_none();
    let has_leader = raft.leader().is_some_and(|leader| leader != after.id);
    ensure!(!has_changed || (is_one_damage && has_leader), before, after);
    // A committed entry never changes.
    let log = raft.log();
    let still_committed = log.term_at(before.commit.index);
    ensure!(still_committed == Some(before.commit.term) || before.commit.index < after.base.index, before, after);
    if before.role == Role::Leader && is_same_term {
        // Leader Append-Only (Figure 3).
        ensure!(log.term_at(before.last.index) == Some(before.last.term), before, after);
        // A leader that is handing over its leadership appends nothing (dissertation 3.10).
        let hands_over = before.hands_over_to.is_some() && after.hands_over_to.is_some();
        ensure!(!hands_over || after.last == before.last, before, after);
        // A leader commits only entries of its own term by counting replicas (§5.4.2).
        let is_own = after.commit.term == after.hard_state.term;
        ensure!(after.commit.index == before.commit.index || is_own, before, after);
        if before.configuration != after.configuration {
            check_change(before, after, log)?;
        }
    }
    // Only a candidate becomes a leader.
    ensure!(after.role != Role::Leader || matches!(before.role, Role::Leader | Role::Candidate), before, after);
    Ok(())
}

/// Checks that a leader followed the rules for membership changes (§6, dissertation chapter 4).
fn check_change(before: &InvariantState, after: &InvariantState, log: &Log) -> Result<(), String> {
    // A leader makes one change at a time, and none before it has committed an entry of its own term.
    ensure!(before.configuration.index <= after.commit.index, before, after);
    ensure!(after.commit.term == after.hard_state.term, before, after);
    let old = log.configuration_through(before.configuration.index);
    let new = log.configuration();
    let Some(old) = old else { return Err(format!("the log has no configuration at {}", before.configuration)) };
    ensure!(!new.voters.is_empty() && new.voters.is_disjoint(&new.learners), new);
    let is_member = |of: &Configuration, id| of.voters.contains(&id) || of.learners.contains(&id);
    let is_next = match (old.voters_outgoing.is_empty(), new.voters_outgoing.is_empty()) {
        (true, true) => new.voters == old.voters,
        // Every new voter was already a member, so it has caught up as a learner and has a configuration in its log
        // (dissertation 4.2.1).
        (true, false) => new.voters_outgoing == old.voters && new.voters.iter().all(|id| is_member(old, *id)),
        (false, true) => new.voters == old.voters && new.learners == old.learners,
        // A joint configuration never follows another one directly, because their majorities need not overlap.
        (false, false) => false,
    };
    ensure!(is_next, old, new);
    Ok(())
}

/// Checks that no effect comes too early: most of them need certain entries, terms or votes to be durable or committed
/// first.
fn check_effects(now: &InvariantState, effects: &[Effect]) -> Result<(), String> {
    let durable = now.hard_state_durable;
    for effect in effects {
        match effect {
            Effect::Send { to, message } => {
                ensure!(*to != now.id, effect, now);
                check_message(now, *to, message)?;
            }
            Effect::Replicate(order) => {
                ensure!(order.term == durable.term && order.peer != now.id, order, now);
                ensure!(order.prev.index < order.through.index && order.through.index <= now.last.index, order, now);
                ensure!(order.commit <= now.commit.index, order, now);
            }
            Effect::Apply { through } => {
                ensure!(*through <= now.commit.index && *through <= now.durable, effect, now);
            }
            Effect::Persist { log: Some(LogWrite::Compact { through }), .. } => {
                // Only entries that a snapshot covers are compacted.
                ensure!(*through <= now.snapshot.index && *through == now.base.index, effect, now);
            }
            Effect::Persist { log: Some(LogWrite::Reset { to }), .. } => {
                ensure!(*to == now.snapshot && *to == now.base, effect, now);
            }
            Effect::TakeSnapshot => {
                // The new snapshot may cover the same entries as the newest one, because it may replace one that cannot
                // be read.
                let is_of_use = now.applied >= now.snapshot.index && now.applied > LogIndex::ZERO;
                ensure!(is_of_use && !now.is_installing, effect, now);
            }
            Effect::SendSnapshot(order) => {
                ensure!(order.term == durable.term && order.peer != now.id, order, now);
                ensure!(order.position == now.snapshot && now.snapshot != LogPosition::ZERO, order, now);
            }
            Effect::InstallSnapshot(snapshot) => {
                // The snapshot's term must be durable first. Otherwise a crash could keep the snapshot but lose the
                // term.
                ensure!(snapshot.position.index > now.applied && snapshot.position.term <= durable.term, effect, now);
            }
            Effect::Persist { log: Some(LogWrite::Append(_) | LogWrite::Replace(_)) | None, .. }
            | Effect::DropSnapshot { .. }
            | Effect::Proposed { .. }
            | Effect::MembershipChange { .. }
            | Effect::Transfer { .. }
            | Effect::ReadReady { .. }
            | Effect::ReadRefused { .. }
            | Effect::RoleChanged { .. }
            | Effect::Halt { .. } => {}
        }
    }
    Ok(())
}

/// Checks that a message promises only what is durable (Figure 2: stable storage before responding).
fn check_message(now: &InvariantState, to: NodeId, message: &Message) -> Result<(), String> {
    let durable = now.hard_state_durable;
    match message {
        Message::PreVote(m) => ensure!(m.term == durable.term.next(), message, now),
        Message::PreVoteReply(m) => {
            ensure!(m.granted || m.term == durable.term, message, now);
            ensure!(!m.granted || durable.damage.is_none() || now.has_pledge, message, now);
        }
        Message::RequestVote(m) => ensure!(m.term == durable.term && durable.vote == Some(now.id), message, now),
        Message::RequestVoteReply(m) => {
            ensure!(m.term == durable.term && (!m.granted || durable.vote == Some(to)), message, now);
            ensure!(!m.granted || durable.damage.is_none() || now.has_pledge, message, now);
        }
        Message::AppendEntries(m) => ensure!(m.term == durable.term && m.commit <= now.commit.index, message, now),
        // The core never sends InstallSnapshot. The receiver's node creates it when the snapshot has arrived.
        Message::InstallSnapshot(_) => ensure!(false, message, now),
        Message::AppendEntriesReply(m) => {
            ensure!(m.term == durable.term, message, now);
            // A damaged member reports its damage in each reply, so that the leader does not count the reply as an
            // acknowledgement.
            ensure!(durable.damage.is_none() || m.damage == durable.damage, message, now);
            match m.outcome {
                AppendOutcome::Matched { durable: matched } => ensure!(matched <= now.durable, message, now),
                AppendOutcome::Conflict { refused, hint } => ensure!(hint.index < refused, message, now),
                AppendOutcome::Stale => {}
            }
        }
        Message::TimeoutNow(m) => {
            ensure!(m.term == durable.term && now.hands_over_to == Some(to), message, now);
        }
    }
    Ok(())
}

/// Checks that a leader sends TimeoutNow only to a voter whose durable log equals the leader's (dissertation 3.10).
fn check_timeout_now_target(now: &InvariantState, raft: &Raft, effects: &[Effect]) -> Result<(), String> {
    for effect in effects {
        let Effect::Send { to, message: Message::TimeoutNow(_) } = effect else { continue };
        let RoleState::Leader(leader) = &raft.role else { return Err(format!("{effect:?} by {now:?}")) };
        let matched = leader.peers().find(|(peer, _)| peer == to).map(|(_, progress)| progress.matched());
        ensure!(matched == Some(now.last.index), effect, matched, now);
        ensure!(raft.log().configuration().voters.contains(to), effect, raft.log().configuration());
    }
    Ok(())
}

/// Checks that are too expensive to run after every step in production.
fn check_expensive_invariants(before: &InvariantState, now: &InvariantState, raft: &Raft) -> Result<(), String> {
    let configuration = raft.log().configuration();
    // A server always uses the latest configuration in its log (§6).
    let Configuration { voters, voters_outgoing, learners, .. } = configuration;
    let counted = &raft.common.quorum;
    ensure!(
        counted.voters().eq(voters.iter().chain(voters_outgoing.difference(voters)).copied()),
        counted,
        configuration
    );
    ensure!(raft.common.is_voter == configuration.is_voter(now.id), now, configuration);
    if let RoleState::Leader(leader) = &raft.role {
        let served = || leader.peers().map(|(peer, _)| peer).collect::<Vec<_>>();
        let serves = |id: NodeId| leader.peers().any(|(peer, _)| peer == id);
        let sets = [voters, voters_outgoing, learners];
        let serves_all_others = sets.into_iter().flatten().all(|id| serves(*id) != (*id == now.id));
        let serves_members_only = leader.peers().all(|(peer, _)| sets.iter().any(|set| set.contains(&peer)));
        ensure!(serves_all_others && serves_members_only, served(), now.id, configuration);
        for (peer, progress) in leader.peers() {
            if let Some(violation) = progress.broken_invariant(now.last.index) {
                return Err(format!("peer {peer}: {violation}"));
            }
        }
        let matched_of = |id: NodeId| match leader.peers().find(|(peer, _)| *peer == id) {
            Some((_, progress)) => progress.matched(),
            None if id == now.id => now.durable,
            None => LogIndex::ZERO,
        };
        if now.commit.index > before.commit.index && before.role == Role::Leader {
            // The leader may have appended a new configuration in this step, after it had counted the replicas of these
            // entries. So count with the configuration before that one.
            let counted = raft.log().configuration_through(before.last.index).unwrap_or(configuration);
            // The leader no longer knows which entries a removed member holds. So skip a voter set that contains one.
            let knows = |set: &BTreeSet<NodeId>| set.iter().all(|id| *id == now.id || serves(*id));
            let is_held = is_held_by_majorities(counted, knows, |id| matched_of(id) >= now.commit.index);
            ensure!(is_held, now, counted);
        }
    }
    Ok(())
}

fn is_held_by_majorities(
    configuration: &Configuration,
    knows: impl Fn(&BTreeSet<NodeId>) -> bool,
    holds: impl Fn(NodeId) -> bool,
) -> bool {
    let sets = [&configuration.voters, &configuration.voters_outgoing];
    let mut counted = sets.into_iter().filter(|set| !set.is_empty() && knows(set));
    counted.all(|set| set.iter().filter(|id| holds(**id)).count() * 2 > set.len())
}

#[cfg(test)]
mod tests;
