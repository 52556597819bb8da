//! Judges the digests of a check.

use std::collections::{BTreeMap, BTreeSet};

use raft_actor_core::{Configuration, LogIndex, NodeId};

use super::ruling::Ruling;
use crate::envelope::{MemberDigest, ReadyDigest, VerdictStatus};

/// The digests of one check, as its leader sees them.
pub(crate) struct Evidence<'a> {
    pub(crate) digests: &'a BTreeMap<NodeId, MemberDigest>,
    pub(crate) configuration: &'a Configuration,
    pub(crate) leader: NodeId,
}

/// The last check at which another member had this member's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Equality {
    pub(crate) check: LogIndex,
    /// The [lineage](ReadyDigest::lineage) of that member's state at the time.
    pub(crate) lineage: u64,
}

/// Returns whether these members are more than half of all voters, in both sets of a joint configuration.
pub(crate) fn is_majority(configuration: &Configuration, members: &BTreeSet<NodeId>) -> bool {
    configuration.voter_sets().all(|voters| 2 * voters.intersection(members).count() > voters.len())
}

impl Evidence<'_> {
    fn answers(&self) -> impl Iterator<Item = (NodeId, ReadyDigest)> {
        self.digests.iter().filter_map(|(member, digest)| Some((*member, digest.ready()?)))
    }

    pub(crate) fn digest_of(&self, member: NodeId) -> Option<ReadyDigest> {
        self.digests.get(&member)?.ready()
    }

    fn members_with(&self, wanted: impl Fn(ReadyDigest) -> bool) -> BTreeSet<NodeId> {
        self.answers().filter(|(_, digest)| wanted(*digest)).map(|(member, _)| member).collect()
    }

    /// Returns the members with the leader's state, or `None` if the leader has given no digest of a state that serves.
    pub(crate) fn members_like_leader(&self) -> Option<BTreeSet<NodeId>> {
        let own = self.digest_of(self.leader).filter(|own| !own.status.has_stopped())?;
        Some(self.members_with(|its| its.hash == own.hash))
    }

    /// Returns the majority that agrees against the leader, if there is one. Members that have stopped for good do not count, because
    /// two of them may replay their logs to one state by chance.
    pub(crate) fn majority_against_leader(&self) -> Option<BTreeSet<NodeId>> {
        let own = self.digest_of(self.leader)?;
        let counts = |its: ReadyDigest| its.hash != own.hash && its.status != VerdictStatus::Stopped;
        let mut states = self.answers().map(|(_, one)| self.members_with(|its| counts(its) && its.hash == one.hash));
        states.find(|members| is_majority(self.configuration, members))
    }

    /// Returns what the check has found, and a member with the state that this names. Returns `None` if the members agree, or if the
    /// check only pages. A majority against the leader gives [`Ruling::AllStop`], because only the leader knows what it has answered.
    pub(crate) fn finding(&self) -> Option<(Ruling, NodeId)> {
        let alike = self.members_like_leader()?;
        let own = self.digest_of(self.leader)?;
        let may_differ = self.answers().any(|(_, its)| its.build != own.build || its.status == VerdictStatus::Exempt);
        if may_differ || alike.len() == self.answers().count() {
            return None;
        }
        if is_majority(self.configuration, &alike) {
            return Some((Ruling::Majority, self.leader));
        }
        if let Some(majority) = self.majority_against_leader() {
            let voter = majority.into_iter().find(|member| self.configuration.is_voter(*member))?;
            return Some((Ruling::AllStop, voter));
        }
        let have_all_answered = self.configuration.voter_sets().flatten().all(|voter| self.digest_of(*voter).is_some());
        Some((if have_all_answered { Ruling::LeaderOnly } else { Ruling::Undecided }, self.leader))
    }

    /// Returns the ruling that the leader has to append, and a member with the named state. Returns `None` if a verdict would change
    /// nothing for the members that have answered, because it would only stop the absent ones.
    ///
    /// `answered_at`: an entry that the leader has answered, such that no check lies between it and the last one that it has answered.
    pub(crate) fn ruling(
        &self,
        answered_at: Option<LogIndex>,
        equalities: &BTreeMap<NodeId, Equality>,
    ) -> Option<(Ruling, NodeId)> {
        let alike = self.members_like_leader()?;
        let has_differing =
            |status| self.answers().any(|(member, its)| !alike.contains(&member) && its.status == status);
        match self.finding() {
            Some((Ruling::AllStop, source)) if self.has_majority_all_results(answered_at, equalities) => {
                Some((Ruling::LeaderOutvoted, source))
            }
            found @ Some((Ruling::AllStop, _)) => found,
            found @ Some(_) if has_differing(VerdictStatus::Serves) => found,
            found @ Some((Ruling::Majority | Ruling::LeaderOnly, _)) if has_differing(VerdictStatus::Undecided) => {
                found
            }
            Some(_) | None => {
                let has_returned =
                    self.answers().any(|(member, its)| alike.contains(&member) && its.status.has_stopped());
                has_returned.then_some((Ruling::Agrees, self.leader))
            }
        }
    }

    /// Returns whether the majority against the leader has each result that the leader has answered.
    ///
    /// That a majority has agreed since then is not enough. Its members may have been replaced, or may have crashed before they had
    /// recorded that state. So one of them must still have the very state that was equal.
    fn has_majority_all_results(&self, answered_at: Option<LogIndex>, equalities: &BTreeMap<NodeId, Equality>) -> bool {
        let Some(answered_at) = answered_at else { return true };
        let is_witness = |member: &NodeId| match (equalities.get(member), self.digest_of(*member)) {
            (Some(equal), Some(its)) => equal.check > answered_at && equal.lineage == its.lineage,
            (None, _) | (_, None) => false,
        };
        self.majority_against_leader().is_some_and(|majority| majority.iter().any(is_witness))
    }
}
