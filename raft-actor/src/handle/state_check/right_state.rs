//! Decides which of the states in a check is the right one. These functions are pure.
//!
//! Members that apply a command by another rule than its leader agree with each other, however many they are. So a majority decides only
//! if its state is confirmed. That it has answered writes is not enough: it may have done so before it went wrong, or in the second before
//! the check. `state_machine/parts/guard/origin.rs` says how a member knows its standing.
//!
//! **While some member has all results that clients were told, no check stops that member, and no advice names a state that lacks some of
//! them.** The check either prefers a state with all results, or says that it cannot tell. The scopes `survivor_*` of `raft-verify` explore
//! this property with these functions. docs/internals/VERIFICATION.md lists its known exceptions.
//!
//! **This rule is frozen**, with `Origin` and `Trust`. Each further distinction multiplies the cases that a reader has to check. So a new
//! doubtful case gets no new field and no new level of trust, but the existing answer that the check cannot tell.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{Configuration, NodeId};

use crate::envelope::{MemberDigest, Standing, Trust};

/// The members that have one digest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SharedState {
    pub(super) members: BTreeSet<NodeId>,
    pub(super) builds: BTreeSet<u64>,
    pub(super) standing: Standing,
    /// How many of the members have this state from a snapshot that no check has confirmed since.
    copies: usize,
}

impl SharedState {
    /// Returns whether the two states may be compared, because one build has computed both digests.
    pub(super) fn shares_build_with(&self, other: &Self) -> bool {
        !self.builds.is_disjoint(&other.builds)
    }

    /// Returns whether this state, which most voters have, may stop a member with another one.
    pub(super) fn may_outvote(&self) -> bool {
        self.standing.is_confirmed()
    }

    /// Returns whether this state is confirmed, whatever the members say that have yet to answer.
    pub(super) fn is_settled(&self) -> bool {
        self.standing.is_settled() && self.copies == 0
    }

    /// Returns whether only its copies give this state more members than another one that is as credible. A copy repeats the
    /// mistake of its source, so it cannot decide between the two.
    fn depends_on_copies_against(&self, rival: &Self) -> bool {
        let is_computed = |state: &Self| matches!(state.standing.trust, Trust::Confirmed | Trust::Secondhand);
        let computing_members = |state: &Self| state.members.len() - state.copies;
        let is_rival = rival != self && rival.shares_build_with(self);
        // A secondhand member has only guessed which build has answered the commands, and an unconfirmed one may have been rolled back
        // to that build. So neither is more credible than the other.
        let are_both_unproven = self.standing.trust == Trust::Secondhand && rival.standing.trust == Trust::Unconfirmed;
        let is_rival_credible = is_computed(rival) || rival.standing.trust == Trust::Disputed || are_both_unproven;
        let is_tied = self.copies > 0 && computing_members(self) <= computing_members(rival);
        is_computed(self) && is_rival && is_rival_credible && is_tied
    }

    /// Returns whether clients have seen this state, or it is one that they may have seen.
    fn is_in_use(&self) -> bool {
        self.standing.is_confirmed() || self.standing.has_answered || self.standing.trust == Trust::Disputed
    }
}

/// Groups the members that have given a digest by their states.
pub(super) fn states_of(digests: &BTreeMap<NodeId, MemberDigest>) -> Vec<SharedState> {
    let mut states = BTreeMap::new();
    for (&member, &digest) in digests {
        let MemberDigest::Ready { build, hash, standing, .. } = digest else { continue };
        let empty = SharedState { members: BTreeSet::new(), builds: BTreeSet::new(), standing, copies: 0 };
        let state = states.entry(hash).or_insert(empty);
        if !state.members.is_empty() {
            state.standing = state.standing.merged(standing);
        }
        state.members.insert(member);
        state.builds.insert(build);
        state.copies += usize::from(standing.trust == Trust::Copied);
    }
    let mut judged = Vec::from_iter(states.values().cloned());
    for state in &mut judged {
        if states.values().any(|rival| state.depends_on_copies_against(rival)) {
            state.standing.trust = Trust::Disputed;
        }
    }
    judged
}

/// Returns the state that is right whatever most voters have. It alone has answered writes or is confirmed, and each other state comes from
/// commands that were applied by another build than the one that has answered them.
pub(super) fn only_acknowledged(states: &[SharedState]) -> Option<&SharedState> {
    let mut in_use = states.iter().filter(|state| state.is_in_use());
    let state = in_use.next()?;
    if in_use.next().is_some() {
        return None;
    }
    // A crash lets a member forget that it has answered. The refuted members then remember it. But a copy may come from another state
    // than the one that has refuted them.
    let is_copy = state.standing.trust == Trust::Copied;
    let has_refuted = !is_copy && states.iter().any(|other| other.standing.trust == Trust::Refuted);
    let has_rival = states.iter().any(|other| other != state && other.shares_build_with(state));
    // A check that confirms a state also ends its record of answers.
    let has_answered = state.standing.has_answered || state.standing.trust == Trust::Confirmed || has_refuted;
    let is_served = state.standing.is_confirmed() && state.standing.trust != Trust::Recalled;
    if is_served && has_answered && has_rival { Some(state) } else { None }
}

/// Returns whether this member is a learner that has never been a voter, and so has answered no write.
///
/// A configuration records the disk of each voter, and keeps it when the voter becomes a learner. The absence of that record proves nothing
/// if a voter lacks it too, or if the learner waits for a promotion, which removes the record.
pub(super) fn has_never_voted(configuration: &Configuration, member: NodeId) -> bool {
    let has_record = |id: &NodeId| configuration.directories.contains_key(id);
    let records_voters = configuration.voter_sets().flatten().all(has_record);
    let awaits_promotion = configuration.future_voters().any(|id| id == member);
    configuration.learners.contains(&member) && !has_record(&member) && records_voters && !awaits_promotion
}

/// Returns whether a repair from the state of the `majority` keeps all that clients have seen.
pub(super) fn is_majority_right(majority: &SharedState, states: &[SharedState]) -> bool {
    let has_answering_rival = states.iter().any(|other| other != majority && other.standing.has_answered);
    majority.may_outvote() && !has_answering_rival
}
