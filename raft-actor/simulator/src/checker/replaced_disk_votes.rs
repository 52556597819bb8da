//! Checks that a disk votes and counts in a group only if that group gave it its vote.
//!
//! A server gets its vote with the first of the consecutive configurations in which it is a voter. When it loses its
//! disk, all configurations that exist by then have given the vote to a disk that is gone. So the next disk counts only
//! under a configuration whose vote was given later. This does not look at the directory ids in configurations.

use std::collections::BTreeSet;

use raft_actor::consensus::{Configuration, LogPosition, NodeId};

use super::member_record::ProcessRunRecord;
use super::violation::{Verdict, ensure};
use super::{Checker, ClusterRecords};

/// For each server, the configurations in which an earlier disk of it was a voter.
pub(super) type LostVotingRights = BTreeSet<(NodeId, LogPosition)>;

impl Checker {
    /// Records that a server with a new disk creates the group again, instead of joining it. It cannot know that it has
    /// forgotten something, so it may vote and campaign. The other members must not count that.
    pub(crate) fn record_group_recreation(&mut self, node: NodeId) {
        self.known.forgetful.remove(&node);
    }

    /// Returns the last committed configuration, and the later ones that may still be committed.
    pub(crate) fn configurations(&self) -> impl Iterator<Item = &Configuration> {
        let ClusterRecords { written, commits, .. } = &self.known;
        let committed = written.configurations().rev().find(|at| commits.contains(*at));
        let later = written.configurations().rev().take_while(|at| *at > commits.last());
        std::iter::once(committed).chain(later.map(Some)).map(|at| written.configuration(at))
    }
}

impl ClusterRecords {
    /// Records that the disk of a server is gone, with the votes that it was given.
    pub(super) fn record_lost_voting_rights(&mut self, id: NodeId) {
        let as_voter = self.written.configurations().filter(|at| self.written.configuration(Some(*at)).is_voter(id));
        self.lost_grants.extend(as_voter.map(|at| (id, at)));
    }

    /// Returns whether the configuration at `at` in this log has given its vote to the present disk of `voter`.
    fn has_voting_right(&self, voter: NodeId, run: &ProcessRunRecord, at: LogPosition) -> bool {
        let is_purged = |at: &LogPosition| at.index <= run.log.base().index && self.commits.contains(*at);
        let of_log = self.written.configurations().rev().filter(|other| run.log.contains(*other) || is_purged(other));
        let as_voter = |at: &LogPosition| self.written.configuration(Some(*at)).is_voter(voter);
        let granted = of_log.skip_while(|other| *other > at).take_while(as_voter).last();
        granted.is_none_or(|granted| !self.lost_grants.contains(&(voter, granted)))
    }

    /// Checks that a decision of the leader `id` under the configuration at `at` has a majority without the disks that
    /// were given no vote. `agrees` says whether the present disk of a voter agrees, and whether a lost one did.
    pub(super) fn check_voting_rights(
        &self,
        (id, run): (NodeId, &ProcessRunRecord),
        at: Option<LogPosition>,
        decision: &str,
        agrees: impl Fn(NodeId) -> (bool, bool),
    ) -> Verdict {
        let Some(at) = at.filter(|_| !self.lost_grants.is_empty()) else { return Ok(()) };
        for set in self.written.configuration(Some(at)).voter_sets() {
            let counts = |voter: &&NodeId| {
                let (present, lost) = agrees(**voter);
                lost || (present && self.has_voting_right(**voter, run, at))
            };
            let counted: Vec<&NodeId> = set.iter().filter(counts).collect();
            ensure!(
                "only_granted_disks_count",
                id,
                counted.len() * 2 > set.len(),
                "n{id} {decision} with a new disk that this group has given no vote: of {set:?}, only {counted:?} count"
            );
        }
        Ok(())
    }
}
